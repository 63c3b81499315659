/* test_change_rules.c: which changes replace each other, in a fleet (W-2601) and among workers (W-054). */
#include "shared_rig.h"

#include "c_src/server/workers/change_rules.h"
#include "term_text.h"

#define DB "Elixir.PhoenixGenApi.ConfigDb"
#define LIMITER "Elixir.PhoenixGenApi.RateLimiter"
#define RECEIVER "Elixir.PhoenixGenApi.ConfigReceiver"

enum { ARGS_MAX = 3 };

/* The changes of one group are about the same subject. */
static const struct row {
    unsigned group;
    const char *module, *function, *args[ARGS_MAX];
} rows[] = {
    {1, DB, "disable", {"\"shop\"", "\"buy\"", "\"1.0.0\""}},
    {1, DB, "enable", {":shop", "\"buy\"", "\"1.0.0\""}},
    {2, DB, "enable", {"\"shop2\"", "\"buy\"", "\"1.0.0\""}},
    {3, DB, "enable", {"\"shop\"", "\"buy2\"", "\"1.0.0\""}},
    {4, DB, "enable", {"\"shop\"", "\"buy\"", "\"1.0.1\""}},
    {5, DB, "enable", {"\"shopb\"", "\"uy\"", "\"1.0.0\""}},
    {6, DB, "delete", {"\"shop\"", "\"buy\"", "\"1.0.0\""}},
    {6, DB, "add", {"%{service: \"shop\", request_type: \"buy\", version: \"1.0.0\"}"}},
    {7, DB, "add", {"%{service: \"shop\", request_type: \"buy\", version: \"1.0.1\"}"}},
    {8, RECEIVER, "push", {"%{service: \"shop\", config_version: \"1\"}"}},
    {8, RECEIVER, "delete_pushed_service", {":shop"}},
    {9, RECEIVER, "push", {"%{service: \"shop2\", config_version: \"1\"}"}},
    {10, "Elixir.Beamgate", "cordon", {":\"a@h\""}},
    {10, "Elixir.Beamgate", "uncordon", {"\"a@h\""}},
    {11, "Elixir.Beamgate", "uncordon", {":\"a@h2\""}},
    {12, LIMITER, "add_global_limit", {"%{key: :user_id, max_requests: 5}"}},
    {12, LIMITER, "remove_global_limit", {":user_id"}},
    {13, LIMITER, "remove_global_limit", {":device_id"}},
};

/* A row as a call, whose arguments lie in terms. */
struct row_call {
    struct rpc_call call;
    enum change_kind kind;
    struct slice argv[ARGS_MAX];
    struct buf terms[ARGS_MAX];
};

static void row_call_init(struct row_call *c, const struct row *row)
{
    *c = (struct row_call){.call = {slice_str(row->module), slice_str(row->function), c->argv}};
    c->call.caller_node = SLICE_LIT("svc@h");
    for (unsigned i = 0; i < ARGS_MAX && row->args[i]; i++, c->call.argc++)
        c->argv[i] = term_of(&c->terms[i], row->args[i]);
    c->kind = change_kind_of(&(struct rpc_entry){.module = row->module, .function = row->function});
    assert_int_not_equal(c->kind, CHANGE_NONE);
}

static void row_call_fini(struct row_call *c)
{
    for (size_t i = 0; i < ARGS_MAX; i++)
        buf_fini(&c->terms[i]);
}

static uint64_t subject_of(const struct row *row)
{
    struct row_call c;
    row_call_init(&c, row);
    uint64_t subject = change_topic_of(c.kind, &c.call, false).subject;
    row_call_fini(&c);
    return subject;
}

static void changes_that_differ_in_one_name_do_not_replace_each_other(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        for (size_t k = 0; k < i; k++)
            if ((subject_of(&rows[i]) == subject_of(&rows[k])) != (rows[i].group == rows[k].group))
                fail_msg("rows %zu and %zu", k, i);
}

/* ---- the workers' journal ---- */

#define TRACER "Elixir.PhoenixGenApi.Tracer"
#define ACCEPTED "{:ok, :accepted}"
#define REFUSED "{:error, :not_allowed}"
#define PUSH(service) "%{service: \"" service "\", config_version: \"1\"}"

/* Returns the number of the row's entry. */
static uint64_t settle(struct shared_journal *j, const struct row *row, const char *answer)
{
    struct row_call c;
    struct buf term = {0};
    row_call_init(&c, row);
    const uint64_t number = shared_journal_add(j, SLICE_LIT("entry"), true);
    change_settle(j, &memory, c.kind, number, &c.call, term_of(&term, answer));
    row_call_fini(&c);
    buf_fini(&term);
    return number;
}

static bool is_kept(struct shared_journal *j, uint64_t number)
{
    struct buf text = {0};
    const int rc = shared_journal_read(j, &number, number, &text);
    buf_fini(&text);
    return rc == BG_OK;
}

static void a_successor_finds_each_change_until_one_about_the_same_has_succeeded(void **state)
{
    static const struct row disable = {0, DB, "disable", {"\"shop\"", "\"buy\"", "\"1.0.0\""}};
    static const struct row cordon = {0, "Elixir.Beamgate", "cordon", {":\"a@h\""}};
    static const struct row push = {0, RECEIVER, "push", {PUSH("shop")}};
    static const struct row trace = {0, TRACER, "set_enabled", {"true"}};
    static const struct {
        const struct row *first;
        struct row second;
        bool replaces;
    } pairs[] = {
        {&disable, {0, DB, "enable", {"\"shop\"", "\"buy\"", "\"1.0.0\""}}, true},
        {&disable, {0, DB, "enable", {"\"shop2\"", "\"buy\"", "\"1.0.0\""}}, false},
        {&disable, {0, DB, "enable", {"\"shop\"", "\"buy2\"", "\"1.0.0\""}}, false},
        {&disable, {0, DB, "enable", {"\"shop\"", "\"buy\"", "\"1.0.1\""}}, false},
        {&disable, {0, DB, "delete", {"\"shop\"", "\"buy\"", "\"1.0.0\""}}, false},
        {&cordon, {0, "Elixir.Beamgate", "uncordon", {"\"a@h\""}}, true},
        {&cordon, {0, "Elixir.Beamgate", "uncordon", {":\"a@h2\""}}, false},
        {&push, {0, RECEIVER, "push", {PUSH("shop")}}, true},
        {&push, {0, RECEIVER, "push", {PUSH("shop2")}}, false},
        {&push, {0, RECEIVER, "delete_pushed_service", {":shop"}}, true},
        {&push, {0, RECEIVER, "delete_pushed_service", {":sho"}}, false},
        {&trace, {0, TRACER, "set_enabled", {"false"}}, true},
    };
    struct shared_journal *j = shared_journal_open(&memory, 1 << 20, NULL);
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(pairs); i++) {
        const uint64_t first = settle(j, pairs[i].first, ACCEPTED);
        assert_false(is_kept(j, settle(j, &pairs[i].second, REFUSED)));
        assert_true(is_kept(j, first));
        assert_true(is_kept(j, settle(j, &pairs[i].second, ACCEPTED)));
        if (is_kept(j, first) == pairs[i].replaces)
            fail_msg("pair %zu", i);
    }
    shared_journal_close(j);
}

static void a_reload_takes_each_change_of_limits_away_and_no_other(void **state)
{
    static const struct row limits[] = {
        {0, LIMITER, "set_global_limits", {"[]"}},
        {0, LIMITER, "add_global_limit", {"%{key: :user_id}"}},
        {0, LIMITER, "remove_global_limit", {":device_id"}},
        {0, LIMITER, "update_config", {"%{}"}},
        {0, "Elixir.PhoenixGenApi", "set_global_limits", {"[]"}},
        {0, "Elixir.PhoenixGenApi", "update_rate_limit_config", {"%{}"}},
    };
    struct shared_journal *j = shared_journal_open(&memory, 1 << 20, NULL);
    (void)state;
    const uint64_t other = settle(j, &rows[0], ":ok");
    for (size_t i = 0; i < ARRAY_SIZE(limits); i++) {
        const uint64_t number = settle(j, &limits[i], ":ok");
        assert_true(is_kept(j, number));
        change_forget_limits(j);
        assert_false(is_kept(j, number));
    }
    assert_true(is_kept(j, other));
    shared_journal_close(j);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(changes_that_differ_in_one_name_do_not_replace_each_other),
        cmocka_unit_test(a_successor_finds_each_change_until_one_about_the_same_has_succeeded),
        cmocka_unit_test(a_reload_takes_each_change_of_limits_away_and_no_other),
    };
    return cmocka_run_group_tests_name("change_rules", tests, shared_setup, shared_teardown);
}
