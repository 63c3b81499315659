/* test_ctl_merge.c: the answers of several workers become one. */
#include "unit.h"

#include "base/metrics.h"
#include "c_src/ops/ctl/ctl_merge.h"

/* Single quotes stand for double ones. */
static json_t *parse(const char *text)
{
    char copy[1024];
    slice_cstr(slice_str(text), copy, sizeof(copy));
    for (char *quote = copy; (quote = strchr(quote, '\''));)
        *quote = '"';
    json_t *v = json_loads(copy, 0, NULL);
    assert_non_null(v);
    return v;
}

/* answers is a list of rows, or of values. */
static void assert_merged(const char *command, const char *by, const char *answers, const char *want)
{
    const struct ctl_command *rule = ctl_find(slice_str(command));
    json_t *given = parse(answers), *wanted = parse(want), *rows = json_object(), *got = NULL;
    for (size_t i = 0; i < json_array_size(given); i++) {
        if (rule->workers.by_key)
            ctl_merge_row(rule, rows, json_array_get(given, i));
        else
            ctl_merge_value(rule, &got, json_array_get(given, i));
    }
    if (rule->workers.by_key)
        got = ctl_merge_list(rule, rows, slice_str(by));
    if (!json_equal(got, wanted))
        fail_msg("got %s", json_dumps(got, JSON_COMPACT));
    json_decref(given);
    json_decref(wanted);
    json_decref(rows);
    json_decref(got);
}

static void a_node_is_down_if_one_worker_lacks_it(void **state)
{
    (void)state;
    assert_merged("nodes", "",
                  "[{'node':'a','up':true,'calls':2},{'node':'a','up':false,'calls':0,'reason':'refused'},"
                  "{'node':'a','up':true,'calls':1},{'node':'b','up':true,'calls':1}]",
                  "[{'node':'a','up':false,'calls':3,'reason':'refused'},{'node':'b','up':true,'calls':1}]");
}

#define TOP(type, requests, mean, p99)                                                                                 \
    "{'service':'s','request_type':'" type "','requests':" requests ",'mean_us':" mean ",'p99_us':" p99 "}"

static void top_ranks_the_sums(void **state)
{
    (void)state;
    assert_merged("top", "requests",
                  "[" TOP("a", "3", "10", "50") "," TOP("b", "3", "100", "250") "," TOP("b", "1", "500", "500") "]",
                  "[" TOP("b", "4", "200", "500") "," TOP("a", "3", "10", "50") "]");
}

static void top_refuses_an_order_that_it_does_not_know(void **state)
{
    (void)state;
    json_t *rows = json_object();
    assert_null(ctl_merge_list(ctl_find(SLICE_LIT("top")), rows, SLICE_LIT("size")));
    json_decref(rows);
}

static void a_gauge_has_one_rule_under_both_its_names(void **state)
{
    (void)state;
    assert_int_equal(metric_merge_rule(SLICE_LIT("health_errors")), MERGE_LARGEST);
    assert_int_equal(metric_merge_rule(SLICE_LIT("health_findings")), MERGE_LARGEST);
    assert_merged("stats", "",
                  "[{'beamgate':{'metrics':{'tls_certificate_days':80,'configs':3,'channel_joined':1}}},"
                  "{'beamgate':{'metrics':{'tls_certificate_days':2,'configs':4,'channel_joined':1}}}]",
                  "{'beamgate':{'metrics':{'tls_certificate_days':2,'configs':4,'channel_joined':2}}}");
}

static void health_is_that_of_the_worst_worker(void **state)
{
    (void)state;
    assert_merged("health", "", "[{'status':'ok'},{'status':'error','node':'b'},{'status':'degraded'}]",
                  "{'status':'error','node':'b'}");
}

static void stats_add_what_is_not_a_copy(void **state)
{
    (void)state;
    assert_merged("stats", "",
                  "[{'node':'a','beamgate':{'connections':1,'metrics':{'configs':9,'client_connected':1}}},"
                  "{'node':'b','beamgate':{'connections':2,'metrics':{'configs':9,'client_connected':2,'traces':1}}}]",
                  "{'node':'a','beamgate':{'connections':3,'metrics':{'configs':9,'client_connected':3,'traces':1}}}");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_node_is_down_if_one_worker_lacks_it),
        cmocka_unit_test(top_ranks_the_sums),
        cmocka_unit_test(top_refuses_an_order_that_it_does_not_know),
        cmocka_unit_test(a_gauge_has_one_rule_under_both_its_names),
        cmocka_unit_test(health_is_that_of_the_worst_worker),
        cmocka_unit_test(stats_add_what_is_not_a_copy),
    };
    return cmocka_run_group_tests_name("ctl_merge", tests, NULL, NULL);
}
