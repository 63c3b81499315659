/* test_function_docs.c: the questions about modules that a slow node gets (S-8101). */
#include "unit.h"

#include "fake_world.h"
#include "functions/services/function_docs.h"

enum { SECOND_US = 1000000 };

static struct fake_world world;
static struct function_docs *docs;

static void run_s(unsigned seconds)
{
    for (unsigned i = 0; i < seconds * 10; i++)
        timers_run(&world.timers, world.timers.now_us + SECOND_US / 10, 0);
}

static struct fun_config *function(const char *name)
{
    struct fun_config *fc;
    assert_int_equal(config_db_find(world.db, SLICE_LIT("svc"), slice_str(name), SLICE_NONE, &fc), CONFIG_FOUND);
    return fc;
}

static void answer(uint32_t call, const char *doc)
{
    struct fake_call *c = &world.call[call];
    struct buf json = {0}, term = {0};
    assert_true(call < world.calls && c->open);
    buf_printf(&json, "{\"f/0\":{\"doc\":\"%s\"}}", doc);
    term_put_binary(&term, buf_slice(&json));
    c->open = false;
    c->done(c->owner, c->tag, CALL_RETURN, buf_slice(&term));
    buf_fini(&json);
    buf_fini(&term);
}

/* Returns the number that ends the arguments of a call. */
static unsigned long long reading_of(uint32_t call)
{
    struct buf text = {0};
    term_inspect(buf_slice(&world.call[call].terms), &text, 100);
    buf_putc(&text, '\0');
    unsigned long long reading = strtoull(strrchr((const char *)text.data, ' '), NULL, 10);
    buf_fini(&text);
    return reading;
}

static int setup(void **state)
{
    const struct call_ops call = {
        .ctx = &world, .node_up = fake_node_up, .begin = fake_begin, .commit = fake_commit, .cancel = fake_cancel};
    (void)state;
    fake_world_init(&world, NULL);
    world.tells_specs = true;
    fake_function(&world, "a", ", mfa: {A, :f, []}");
    docs = function_docs_new(&call, world.db, &world.timers, (struct docs_options){0});
    assert_false(function_docs_refresh(docs, NULL));
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    function_docs_free(docs);
    for (uint32_t i = 0; i < world.calls; i++)
        assert_false(world.call[i].open);
    fake_world_fini(&world);
    return 0;
}

static void a_question_is_not_repeated_while_the_node_works_on_it(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 5; i++) {
        run_s(10);
        (void)function_docs_refresh(docs, NULL);
    }
    assert_int_equal(world.calls, 1);
    assert_int_equal(world.call[0].timeout_us, 60ULL * SECOND_US);
    assert_true(function_docs_is_awaited(docs, function("a")));
}

static void an_answer_counts_although_its_round_has_ended(void **state)
{
    (void)state;
    run_s(30);
    assert_int_equal(function_docs_state(docs, function("a")), DOCS_UNREACHABLE);
    answer(0, "late");
    assert_int_equal(function_docs_state(docs, function("a")), DOCS_KNOWN);
    assert_slice_is(function_docs_find(docs, function("a")).description, "\"late\"");
    assert_false(function_docs_is_awaited(docs, function("a")));
}

static void a_later_round_does_not_end_with_an_earlier_rounds_answer(void **state)
{
    (void)state;
    run_s(30);
    assert_false(function_docs_refresh(docs, NULL));
    run_s(1);
    answer(0, "old");
    run_s(1);
    assert_false(function_docs_refresh(docs, NULL));
    answer(1, "new");
    run_s(1);
    assert_true(function_docs_refresh(docs, NULL));
    assert_slice_is(function_docs_find(docs, function("a")).description, "\"new\"");
}

static void only_the_questions_of_one_round_share_a_reading(void **state)
{
    (void)state;
    fake_function(&world, "b", ", mfa: {B, :f, []}");
    run_s(1);
    answer(0, "a");
    answer(1, "b");
    run_s(10);
    assert_false(function_docs_refresh(docs, NULL));
    run_s(1);
    assert_int_equal(world.calls, 4);
    assert_true(reading_of(0) == reading_of(1) && reading_of(1) != reading_of(2));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    log_set_level(LOG_ERROR);
    const struct CMUnitTest tests[] = {
        TEST(a_question_is_not_repeated_while_the_node_works_on_it),
        TEST(an_answer_counts_although_its_round_has_ended),
        TEST(a_later_round_does_not_end_with_an_earlier_rounds_answer),
        TEST(only_the_questions_of_one_round_share_a_reading),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
