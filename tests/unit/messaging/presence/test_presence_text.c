/* test_presence_text.c: what clients and applications are told of presences (T-001, T-004, T-006). */
#include "messaging/presence/presence_text.h"
#include "term_text.h"

enum { PEOPLE = 4 };

struct people {
    struct presence_budget budget;
    struct presence_replica *r;
    struct presence *all[PEOPLE];
};

static void on_changed(void *ctx, struct presence *p, bool joined)
{
    (void)ctx;
    (void)p;
    (void)joined;
}

/* Two devices of u1, with u0 and "u between them. */
static void people_init(struct people *p)
{
    static const char *const keys[PEOPLE] = {"u1", "u0", "\"u", "u1"};
    static const char *const metas[PEOPLE] = {"%{phx_ref: \"a\"}", "%{phx_ref: \"b\"}", "%{phx_ref: \"c\"}",
                                              "%{phx_ref: \"d\"}"};
    struct buf meta = {0}, pid = {0};
    *p = (struct people){.budget = {.max_bytes = 1 << 16}};
    const struct presence_replica_options o = {
        .node = SLICE_LIT("gw@h"), .creation = 1, .vsn = 1, .silence_us = 1, .budget = &p->budget, .changed = on_changed};
    p->r = presence_replica_new(&o);
    assert_non_null(p->r);
    term_put_pid(&pid, &(struct term_pid){o.node, 1, 1, 1});
    for (unsigned i = 0; i < PEOPLE; i++) {
        p->all[i] = presence_replica_join(p->r, buf_slice(&pid), SLICE_LIT("t"), slice_str(keys[i]), term_of(&meta, metas[i]));
        assert_non_null(p->all[i]);
    }
    presence_sort(p->all, PEOPLE);
    buf_fini(&meta);
    buf_fini(&pid);
}

static void people_fini(struct people *p)
{
    presence_replica_free(p->r);
    assert_int_equal(p->budget.bytes, 0);
}

static void json_is(const struct people *p, const char *want)
{
    struct buf out = {0};
    presence_put_json(p->all, PEOPLE, &out);
    assert_slice_is(buf_slice(&out), want);
    buf_fini(&out);
}

static void those_with_one_key_are_one_entry(void **state)
{
    (void)state;
    struct people p;
    struct buf out = {0}, want = {0};
    people_init(&p);
    json_is(&p, "{\"\\\"u\":{\"metas\":[{\"phx_ref\":\"c\"}]},\"u0\":{\"metas\":[{\"phx_ref\":\"b\"}]},"
                "\"u1\":{\"metas\":[{\"phx_ref\":\"a\"},{\"phx_ref\":\"d\"}]}}");
    presence_put_json(p.all, 0, &out);
    assert_slice_is(buf_slice(&out), "{}");
    buf_reset(&out);
    presence_put_term(&p.all[1], PEOPLE - 1, &out);
    assert_true(term_equal(buf_slice(&out), term_of(&want, "%{\"u0\" => %{metas: [%{phx_ref: \"b\"}]}, "
                                                           "\"u1\" => %{metas: [%{phx_ref: \"a\"}, %{phx_ref: \"d\"}]}}")));
    buf_fini(&out);
    buf_fini(&want);
    people_fini(&p);
}

static void diff_is(const struct people *p, bool joined, const char *want)
{
    struct presence_change changes[PEOPLE];
    struct buf out = {0};
    for (unsigned i = 0; i < PEOPLE; i++)
        changes[i] = (struct presence_change){p->all[i], joined};
    presence_put_diff(changes, PEOPLE, &out);
    assert_slice_is(buf_slice(&out), want);
    buf_fini(&out);
}

static void what_fetch_returns_replaces_the_metas(void **state)
{
    (void)state;
    struct people p;
    people_init(&p);
    static const char reordered[] = "{\"u1\":{\"metas\":[{\"n\":2,\"phx_ref\":\"d\"},{\"phx_ref\":\"a\",\"n\":1}]}}";
    static const char without_refs[] = "{\"u1\":{\"metas\":[{\"n\":1},{\"n\":2}]}}";
#define U1 "{\"u1\":{\"metas\":[{\"phx_ref\":\"a\",\"n\":1},{\"phx_ref\":\"d\",\"n\":2}]}}"
    assert_true(presence_take_fetched(p.all, PEOPLE, slice_str(reordered)));
    diff_is(&p, true, "{\"joins\":" U1 ",\"leaves\":{}}");
    assert_true(presence_take_fetched(p.all, PEOPLE, slice_str(without_refs)));
    diff_is(&p, false, "{\"joins\":{},\"leaves\":" U1 "}");
    p.budget.max_bytes = 0;
    assert_true(presence_take_fetched(p.all, PEOPLE, slice_str(reordered)));
    assert_int_equal(p.all[PEOPLE - 1]->view, PRESENCE_REF_ONLY);
    people_fini(&p);
}

static void what_fetch_adds_is_told(void **state)
{
    (void)state;
    struct people p;
    people_init(&p);
    static const char fetched[] =
        " {\"u1\":{\"metas\":[{},{}],\"user\":{\"name\":\"Ann\"},\"age\":5}, \"u0\":{\"metas\":[{}]},\"x\":{\"a\":1}}";
    assert_true(presence_take_fetched(p.all, PEOPLE, slice_str(fetched)));
    json_is(&p, "{\"\\\"u\":{\"metas\":[{\"phx_ref\":\"c\"}]},\"u0\":{\"metas\":[{\"phx_ref\":\"b\"}]},"
                "\"u1\":{\"metas\":[{\"phx_ref\":\"a\"},{\"phx_ref\":\"d\"}],\"user\":{\"name\":\"Ann\"},\"age\":5}}");
    static const char *const wrong[] = {"", "[]", "{\"u0\":", "{\"u0\":1}", "{} {}"};
    for (size_t i = 0; i < ARRAY_SIZE(wrong); i++)
        assert_false(presence_take_fetched(p.all, PEOPLE, slice_str(wrong[i])));
    people_fini(&p);
}

/* T-006 */
static void an_answer_shows_only_its_own_keys_and_metas(void **state)
{
    (void)state;
    struct people p;
    people_init(&p);
    assert_true(presence_take_fetched(p.all, PEOPLE, SLICE_LIT("{\"u\":{},\"u00\":{},\"u10\":{}}")));
    diff_is(&p, true, "{\"joins\":{},\"leaves\":{}}");
    diff_is(&p, false, "{\"joins\":{},\"leaves\":{}}");
    assert_true(presence_take_fetched(p.all, PEOPLE, SLICE_LIT("{\"u1\":{\"metas\":[{\"phx_ref\":\"d\"}]}}")));
    diff_is(&p, true, "{\"joins\":{\"u1\":{\"metas\":[{\"phx_ref\":\"d\"}]}},\"leaves\":{}}");
    people_fini(&p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(those_with_one_key_are_one_entry),
        cmocka_unit_test(what_fetch_returns_replaces_the_metas),
        cmocka_unit_test(what_fetch_adds_is_told),
        cmocka_unit_test(an_answer_shows_only_its_own_keys_and_metas),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
