/* test_named_schemas.c: which of the nodes' named schemas one document gets. */
#include "unit.h"

#include "fake_world.h"
#include "functions/services/named_schemas.h"

#define REF(name) "{\"$ref\":\"#/components/schemas/" name "\"}"
#define FUNCTION(name)                                                                                                 \
    "\"f/0\":{\"result\":{\"type\":\"object\"},\"named\":{\"result\":" REF(                                            \
        name) ",\"errors\":["                                                                                          \
              "{\"reason\":\"not_found\",\"payload\":" REF("Missing") "},{\"reason\":\"odd\",\"payload\":" REF(        \
                  "Inner") "}]}},"                                                                                     \
                           "\"Missing\":{},\"Inner\":{}"

/* The answers for the modules A, B and C. The nodes of A and B differ in a type that lies deeper. */
static const char *const answers[] = {
    "{" FUNCTION("User") ",\"User\":{\"anyOf\":[" REF("User") "," REF("Role") "]},\"Role\":{\"const\":\"a\"}}",
    "{" FUNCTION("Team") ",\"Team\":" REF("User") ",\"User\":{\"anyOf\":[" REF("User") "," REF(
        "Role") "]},"
                "\"Role\":{\"const\":\"b\"}}",
    "{" FUNCTION("Hidden") ",\"Hidden\":{}}",
};

static struct fake_world world;

static void answer_all(void)
{
    for (uint32_t i = 0; i < world.calls; i++) {
        struct fake_call *c = &world.call[i];
        struct buf text = {0}, json = {0};
        term_inspect(buf_slice(&c->terms), &text, 100);
        term_put_text(&json, answers[((const char *)memchr(text.data, '{', text.len))[1] - 'A']);
        c->open = false;
        c->done(c->owner, c->tag, CALL_RETURN, buf_slice(&json));
        buf_fini(&text);
        buf_fini(&json);
    }
}

static struct slice result_of(struct named_schemas *all, const struct function_docs *docs, const char *name)
{
    struct fun_config *fc;
    assert_int_equal(config_db_find(world.db, SLICE_LIT("svc"), slice_str(name), SLICE_NONE, &fc), CONFIG_FOUND);
    return named_schemas_take(all, docs, fc).result;
}

static void test_one_document(void **state)
{
    const struct call_ops call = {
        .ctx = &world, .node_up = fake_node_up, .begin = fake_begin, .commit = fake_commit, .cancel = fake_cancel};
    struct named_schemas all = {0};
    struct buf names = {0};
    (void)state;
    fake_world_init(&world, NULL);
    world.tells_specs = true;
    fake_function(&world, "a", ", mfa: {A, :f, []}");
    fake_function(&world, "b", ", mfa: {B, :f, []}");
    fake_function(&world, "c", ", mfa: {C, :f, []}, result_encoder: {E, :public}");
    struct function_docs *docs =
        function_docs_new(&call, world.db, &world.timers, (struct docs_options){.typed_errors = true});
    assert_false(function_docs_refresh(docs, NULL));
    timers_run(&world.timers, world.timers.now_us + 1, 1);
    assert_int_equal(world.calls, 3);
    answer_all();

    assert_slice_is(result_of(&all, docs, "a"), REF("User"));
    assert_slice_is(result_of(&all, docs, "b"), "{\"type\":\"object\"}");
    assert_int_equal(result_of(&all, docs, "c").len, 0);
    assert_slice_is(result_of(&all, docs, "a"), REF("User"));
    for (const struct named_schema *s = all.first; s; s = s->next)
        buf_printf(&names, "%.*s ", (int)s->name.len, s->name.ptr);
    assert_slice_is(buf_slice(&names), "User Missing Role ");

    buf_fini(&names);
    named_schemas_fini(&all);
    function_docs_free(docs);
    fake_world_fini(&world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_one_document)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
