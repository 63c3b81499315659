/* test_change_rules.c: which changes of a fleet replace each other (W-2601). */
#include "unit.h"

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

static uint64_t subject_of(const struct row *row)
{
    struct buf terms[ARGS_MAX] = {0};
    struct slice argv[ARGS_MAX] = {0};
    struct rpc_call call = {.module = slice_str(row->module), .function = slice_str(row->function), .argv = argv};
    for (; call.argc < ARGS_MAX && row->args[call.argc]; call.argc++)
        argv[call.argc] = term_of(&terms[call.argc], row->args[call.argc]);
    enum change_kind kind = change_kind_of(&(struct rpc_entry){.module = row->module, .function = row->function});
    assert_int_not_equal(kind, CHANGE_NONE);
    uint64_t subject = change_topic_of(kind, &call, false).subject;
    for (size_t i = 0; i < ARGS_MAX; i++)
        buf_fini(&terms[i]);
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

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(changes_that_differ_in_one_name_do_not_replace_each_other)};
    return cmocka_run_group_tests_name("change_rules", tests, NULL, NULL);
}
