/* test_ctl_merge.c: the answers of several workers become one. */
#include "unit.h"

#include "base/metrics.h"
#include "c_src/ops/ctl/ctl_merge.h"
#include "ops/facts/fact_tables.h"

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

/* A sum would be ignored in a table for which one worker is asked. */
static void the_rules_of_a_table_fit_the_way_of_its_command(void **state)
{
    (void)state;
    for (const struct ctl_command *c = ctl_commands; c < ctl_commands + ctl_commands_count; c++) {
        const struct fact_table *t = c->table ? c->table : fact_table_find(slice_str(c->name));
        enum fact_merge unmerged = c->workers.whom == CTL_ASK_ONE ? FACT_MERGE_SAME : FACT_MERGE_EACH;
        bool has_key = false;
        for (uint32_t i = 0; t && i < t->columns_count; i++) {
            enum fact_merge rule = t->columns[i].merge;
            has_key = has_key || rule == FACT_MERGE_KEY;
            if (c->workers.by_key ? rule == FACT_MERGE_EACH : rule != unmerged)
                fail_msg("ctl %s cannot apply the rule of its column %s", c->name, t->columns[i].name);
        }
        assert_int_equal(has_key, c->workers.by_key);
    }
}

static void a_node_is_down_if_one_worker_lacks_it(void **state)
{
    (void)state;
    assert_merged("nodes", "",
                  "[{'node':'a','up':true,'calls':2},{'node':'a','up':false,'calls':0,'reason':'refused'},"
                  "{'node':'a','up':true,'calls':1},{'node':'b','up':true,'calls':1}]",
                  "[{'node':'a','up':false,'calls':3,'reason':'refused'},{'node':'b','up':true,'calls':1}]");
}

static void each_application_of_a_node_keeps_its_row(void **state)
{
    (void)state;
    assert_merged("applications", "",
                  "[{'node':'a','application':0,'clients':1},{'node':'a','application':1,'clients':20},"
                  "{'node':'a','application':0,'clients':2},{'node':'a','application':1,'clients':30}]",
                  "[{'node':'a','application':0,'clients':3},{'node':'a','application':1,'clients':50}]");
}

static void an_avoided_node_shows_its_highest_share_of_failures(void **state)
{
    (void)state;
    assert_merged("avoided", "",
                  "[{'function':'f','node':'a','failed_percent':40,'workers':1},"
                  "{'function':'f','node':'a','failed_percent':90,'workers':1}]",
                  "[{'function':'f','node':'a','failed_percent':90,'workers':2}]");
}

static void a_link_is_as_old_as_its_newest_connection(void **state)
{
    (void)state;
    assert_merged("links", "", "[{'node':'a','up_ms':900,'bytes_in':1},{'node':'a','up_ms':5,'bytes_in':2}]",
                  "[{'node':'a','up_ms':5,'bytes_in':3}]");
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
        cmocka_unit_test(the_rules_of_a_table_fit_the_way_of_its_command),
        cmocka_unit_test(a_node_is_down_if_one_worker_lacks_it),
        cmocka_unit_test(each_application_of_a_node_keeps_its_row),
        cmocka_unit_test(an_avoided_node_shows_its_highest_share_of_failures),
        cmocka_unit_test(a_link_is_as_old_as_its_newest_connection),
        cmocka_unit_test(top_ranks_the_sums),
        cmocka_unit_test(top_refuses_an_order_that_it_does_not_know),
        cmocka_unit_test(a_gauge_has_one_rule_under_both_its_names),
        cmocka_unit_test(health_is_that_of_the_worst_worker),
        cmocka_unit_test(stats_add_what_is_not_a_copy),
    };
    return cmocka_run_group_tests_name("ctl_merge", tests, NULL, NULL);
}
