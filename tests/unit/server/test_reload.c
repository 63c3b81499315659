/* test_reload.c: what differs between two configurations, and a server that takes a new one while it runs. */
#include "unit.h"

#include <stdio.h>

#include "c_src/server/server_state.h"

#define HEAD "node: {name: r@127.0.0.1, listen_address: 127.0.0.1, epmd: false}\nlisten: {port: 0}\n" \
             "sockets: [{path: /s, user_id_param: u, channels: [{topic: a}]}]\n"
#define SERVICE(name, node) "{service: " name ", nodes: [\"" node ":9\"], module: M, function: f}"

static struct server_config *parse(const char *text)
{
    struct config_report report;
    config_report_init(&report);
    struct server_config *c = config_parse("FILE", slice_str(text), &report);
    if (!c)
        fail_msg("%.*s", (int)report.text.len, (char *)report.text.data);
    config_report_fini(&report);
    return c;
}

/* ---- differences --------------------------------------------------------------------------------------- */

static void note(void *ctx, const char *path, bool live)
{
    buf_printf(ctx, "%s%s ", path, live ? "*" : "");
}

static void expect_diff(const char *a, const char *b, const char *want)
{
    struct buf got;
    struct server_config *x = parse(a), *y = parse(b);
    buf_init(&got, 0);
    config_diff(x, y, note, &got);
    buf_putc(&got, '\0');
    assert_string_equal((char *)got.data, want);
    buf_fini(&got);
    config_free(x);
    config_free(y);
}

static void equal_files_do_not_differ(void **state)
{
    (void)state;
    expect_diff(HEAD, HEAD "log: {level: info}\n", ""); /* the default, written out */
}

static void each_difference_is_named_with_whether_it_can_be_taken(void **state)
{
    (void)state;
    expect_diff(HEAD, HEAD "log: {level: debug}\ndrain: {batch: 3}\nlimits: {max_functions: 9}\n",
                "limits.max_functions log.level* drain.batch* ");
    expect_diff(HEAD, HEAD "push: {token: a}\n", "push.token* ");
}

static void lists_differ_as_a_whole_by_length_and_else_by_item(void **state)
{
    (void)state;
    expect_diff(HEAD "services: [" SERVICE("a", "x@h") "]", HEAD, "services* ");
    expect_diff(HEAD "services: [" SERVICE("a", "x@h") "]", HEAD "services: [" SERVICE("a", "y@h") "]",
                "services[0].nodes* ");
    expect_diff(HEAD "security: {mfa_allowlist: [A]}", HEAD "security: {mfa_allowlist: [A, B]}",
                "security.mfa_allowlist* ");
    expect_diff(HEAD "services: [{service: a, nodes: [\"x@h:9\"], module: M, function: f, args: [5]}]",
                HEAD "services: [{service: a, nodes: [\"x@h:9\"], module: M, function: f, args: [\"5\"]}]",
                "services[0].args* ");
}

/* ---- a server ------------------------------------------------------------------------------------------ */

struct file {
    const char *text;
};

static struct server_config *load(void *ctx, struct config_report *report)
{
    const struct file *f = ctx;
    return config_parse("FILE", slice_str(f->text), report);
}

struct running {
    struct file file;
    struct server_config *config;
    struct server *server;
    struct reload_report report;
};

static void start(struct running *r, const char *text)
{
    struct err e = {0};
    log_set_level(LOG_ERROR);
    r->file.text = text;
    r->config = parse(text);
    r->server = server_new(r->config, "cookie", false, &e);
    if (!r->server)
        fail_msg("%s", e.text);
    server_set_source(r->server, &(struct settings_source){load, &r->file});
    reload_report_init(&r->report);
}

static int reload(struct running *r, const char *text)
{
    reload_report_fini(&r->report);
    reload_report_init(&r->report);
    r->file.text = text;
    return server_reload(r->server, &r->report);
}

static void end(struct running *r)
{
    reload_report_fini(&r->report);
    server_free(r->server);
    config_free(r->config);
    log_set_level(LOG_ERROR);
}

static unsigned services(const struct server *s)
{
    struct config_puller_status status;
    unsigned n = 0;
    for (size_t pos = 0; config_puller_next(s->puller, &pos, &status);)
        n++;
    return n;
}

static void what_can_change_is_taken_and_the_rest_is_told(void **state)
{
    (void)state;
    struct running r;
    start(&r, HEAD "log: {level: error}\n");
    assert_int_equal(reload(&r, HEAD "log: {level: warning}\ndrain: {batch: 7}\nlimits: {max_functions: 5}\n"), BG_OK);
    assert_int_equal(log_level_now(), LOG_WARNING);
    assert_int_equal(r.server->live->drain.batch, 7);
    assert_int_equal(r.report.changed_count, 2);
    assert_true(slice_is(buf_slice(&r.report.restart), "limits.max_functions\n"));
    /* What needs a restart is told until then; what was taken is not told again. */
    assert_int_equal(reload(&r, r.file.text), BG_OK);
    assert_int_equal(r.report.changed_count, 0);
    assert_int_equal(r.report.restart_count, 1);
    end(&r);
}

static void a_wrong_file_changes_nothing_and_says_why_line_by_line(void **state)
{
    (void)state;
    struct running r;
    start(&r, HEAD "log: {level: error}\n");
    assert_int_equal(reload(&r, HEAD "log: {level: debug}\npull: {interval_ms: x}\nnope: 1\n"), BG_EINVAL);
    assert_int_equal(log_level_now(), LOG_ERROR);
    assert_ptr_equal(r.server->live, r.config);
    assert_int_equal(r.report.messages.errors, 2);
    buf_putc(&r.report.messages.text, '\0');
    assert_non_null(strstr((char *)r.report.messages.text.data, "FILE:5: pull.interval_ms"));
    assert_non_null(strstr((char *)r.report.messages.text.data, "FILE:6: unknown key"));
    end(&r);
}

static void services_come_change_and_go(void **state)
{
    (void)state;
    struct running r;
    start(&r, HEAD "services: [" SERVICE("a", "x@127.0.0.1") "]\n");
    assert_int_equal(reload(&r, HEAD "services: [" SERVICE("b", "x@127.0.0.1") ", " SERVICE("a", "y@127.0.0.1") "]\n"),
                     BG_OK);
    assert_int_equal(services(r.server), 2);
    assert_int_equal(reload(&r, HEAD), BG_OK);
    assert_int_equal(services(r.server), 0);
    end(&r);
}

static bool says(struct running *r, const char *text)
{
    buf_putc(&r->report.messages.text, '\0');
    return strstr((char *)r->report.messages.text.data, text) != NULL;
}

/* N-9600 */
static void a_service_that_a_start_would_refuse_fails_the_reload(void **state)
{
    (void)state;
    struct running r;
    start(&r, HEAD "log: {level: error}\n");
    assert_int_equal(reload(&r, HEAD "log: {level: debug}\nservices: [" SERVICE("a", "x@127.0.0.1") ", "
                                     "{service: b, module: M, function: f, nodes_module: os, nodes_function: cmd}]"),
                     BG_EINVAL);
    assert_true(says(&r, "service \"b\": nodes is no list, and no function that may be called"));
    assert_ptr_equal(r.server->live, r.config);
    assert_int_equal(services(r.server), 0);
    assert_int_equal(r.report.changed.len, 0);
    end(&r);
}

/* N-9600 */
static void a_reload_that_runs_out_of_room_fails_and_reports_no_change(void **state)
{
    (void)state;
    struct running r;
    struct buf text = {0};
    buf_puts(&text, HEAD "pubsub: {nodes: [");
    for (unsigned i = 0; i <= 1024; i++)
        buf_printf(&text, "\"n%u@127.0.0.1:9\",", i);
    buf_add(&text, "]}", sizeof("]}"));
    start(&r, HEAD);
    assert_int_equal(reload(&r, (char *)text.data), BG_ELIMIT);
    assert_true(r.report.is_partial && says(&r, "cannot stay connected to so many nodes"));
    assert_int_equal(r.report.changed.len, 0);
    /* The next ones cannot tell what is missing, but still take what they can. */
    assert_int_equal(reload(&r, r.file.text), BG_ELIMIT);
    assert_int_equal(reload(&r, HEAD "log: {level: warning}\n"), BG_ELIMIT);
    assert_true(says(&r, "an earlier reload"));
    assert_int_equal(log_level_now(), LOG_WARNING);
    end(&r);
    buf_fini(&text);
}

/* N-9600 */
static void a_new_node_may_rely_on_a_new_discovery_port(void **state)
{
    (void)state;
    struct running r;
    start(&r, HEAD);
    assert_int_equal(reload(&r, HEAD "discovery: {port: 9}\n"
                                     "services: [{service: a, nodes: [x@127.0.0.1], module: M, function: f}]"),
                     BG_OK);
    assert_true(cluster_knows(r.server->cluster, SLICE_LIT("x@127.0.0.1")));
    end(&r);
}

#define APP(node, more) "{nodes: [\"" node "@127.0.0.1:9\"], " more "}"
#define APPS(first, second) HEAD "applications: [" first ", " second "]"
#define HOST(name) "endpoint: A, hosts: [" name ".test]"
#define SHOP "endpoint: A, paths: [/shop]"
#define ADMIN "endpoint: B, paths: [/admin]"

/* N-9610 */
static void two_applications_on_one_node_each_get_their_own_nodes(void **state)
{
    (void)state;
    static const char *const with_endpoints = APPS(APP("a", SHOP), APP("a", ADMIN));
    static const char *const with_hosts = APPS(APP("a", HOST("x")), APP("a", HOST("y")));
    const struct {
        const char *start, *file, *nodes;
        bool needs_restart;
    } rows[] = {
        {with_endpoints, APPS(APP("b", SHOP), APP("a", ADMIN)), "ba", false},
        {with_endpoints, APPS(APP("a", SHOP), APP("b", ADMIN)), "ab", false},
        {with_endpoints, APPS(APP("a", ADMIN), APP("b", SHOP)), "ba", true},
        {with_endpoints, APPS(APP("b", "endpoint: B, paths: [/b]"), APP("c", "endpoint: A, paths: [/a]")), "cb", true},
        {with_endpoints, APPS(APP("b", "endpoint: C, paths: [/shop]"), APP("c", ADMIN)), "ac", true},
        {with_hosts, APPS(APP("b", HOST("x")), APP("a", HOST("y"))), "ba", false},
        {with_hosts, APPS(APP("b", HOST("y")), APP("c", HOST("z"))), "cb", true},
        {with_hosts, APPS(APP("b", HOST("v")), APP("c", HOST("w"))), "aa", true},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct running r;
        start(&r, rows[i].start);
        assert_int_equal(reload(&r, rows[i].file), BG_OK);
        const char nodes[] = {r.config->applications[0].nodes[0][0], r.config->applications[1].nodes[0][0], '\0'};
        assert_string_equal(nodes, rows[i].nodes);
        assert_int_equal(r.report.changed_count, (nodes[0] != 'a') + (nodes[1] != 'a'));
        assert_int_equal(r.report.restart_count > 0, rows[i].needs_restart);
        end(&r);
    }
}

/* N-9600 */
static void an_http_api_that_waits_for_its_removal_keeps_its_list(void **state)
{
    (void)state;
    struct running r;
    start(&r, HEAD "http_api: {path: /api, functions: [a/b]}\n");
    assert_int_equal(reload(&r, HEAD), BG_OK);
    assert_true(slice_is(buf_slice(&r.report.restart), "http_api.path\n"));
    assert_int_equal(r.report.changed_count, 0);
    assert_int_equal(r.server->live->http_api.functions_count, 1);
    assert_string_equal(r.server->live->http_api.functions[0], "a/b");
    end(&r);
}

static void put_mfa(struct buf *b, const char *key, const char *module)
{
    term_put_atom(b, key);
    term_put_tuple(b, 3);
    term_put_atom(b, module);
    term_put_atom(b, "f");
    term_put_nil(b);
}

/* A function named Mod:f, as pushed by nobody in particular. The field, unless it is NULL, names Helper:f. */
static void put_function(struct server *s, const char *module, const char *field)
{
    struct buf b;
    struct fun_config_reasons why;
    buf_init(&b, 0);
    term_put_map(&b, field ? 7 : 6);
    const char *const texts[][2] = {{"request_type", module}, {"service", "svc"}, {"version", "1.0.0"}};
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        term_put_atom(&b, texts[i][0]);
        term_put_text(&b, texts[i][1]);
    }
    term_put_atom(&b, "nodes");
    term_put_list(&b, 1);
    term_put_text(&b, "n@h");
    term_put_nil(&b);
    term_put_atom(&b, "timeout");
    term_put_int(&b, 5000);
    put_mfa(&b, "mfa", module);
    if (field)
        put_mfa(&b, field, "Elixir.Helper");
    struct fun_config *fc = fun_config_from_term(buf_slice(&b), SLICE_NONE, &why);
    if (!fc)
        fail_msg("%s", why.text[0]);
    assert_int_equal(config_db_put(s->db, fc, SLICE_LIT("svc")), BG_OK);
    fun_config_unref(fc);
    buf_fini(&b);
}

/* S-081 */
static void a_stricter_allow_list_removes_functions_at_once(void **state)
{
    (void)state;
    struct running r;
    start(&r, HEAD);
    put_function(r.server, "Elixir.A", NULL);
    put_function(r.server, "Elixir.B", NULL);
    put_function(r.server, "Elixir.C", NULL);
    assert_int_equal(reload(&r, HEAD "security: {mfa_allowlist: [B]}\n"), BG_OK);
    assert_int_equal(config_db_count(r.server->db), 1);
    struct fun_config *fc;
    assert_int_equal(config_db_find(r.server->db, SLICE_LIT("svc"), SLICE_LIT("Elixir.B"), SLICE_NONE, &fc), CONFIG_FOUND);
    end(&r);
}

/* S-081 */
static void a_function_goes_when_its_hook_callback_or_encoder_is_forbidden(void **state)
{
    (void)state;
    static const char *const fields[] = {"before_execute", "after_execute", "permission_callback", "result_encoder"};
    for (size_t i = 0; i < ARRAY_SIZE(fields); i++) {
        struct running r;
        start(&r, HEAD);
        put_function(r.server, "Elixir.A", fields[i]);
        assert_int_equal(reload(&r, HEAD "security: {mfa_allowlist: [A, Helper]}\n"), BG_OK);
        assert_int_equal(config_db_count(r.server->db), 1);
        assert_int_equal(reload(&r, HEAD "security: {mfa_allowlist: [A, \"Helper:g\"]}\n"), BG_OK);
        assert_int_equal(config_db_count(r.server->db), 0);
        end(&r);
    }
}

static void rate_limits_are_replaced(void **state)
{
    (void)state;
    struct running r;
    struct rate_limit_view v;
    size_t pos = 0;
    start(&r, HEAD "rate_limiter: {global_limits: [{key: user_id, max_requests: 5, window_ms: 1000}]}\n");
    assert_int_equal(
        reload(&r, HEAD "rate_limiter: {global_limits: [{key: user_id, max_requests: 6, window_ms: 1000}]}\n"), BG_OK);
    assert_true(rate_limiter_next_limit(r.server->limiter, &pos, &v));
    assert_int_equal(v.limit->max_requests, 6);
    assert_false(rate_limiter_next_limit(r.server->limiter, &pos, &v));
    end(&r);
}

/* Returns how many more calls of shop/buy the user may make, up to 100. */
static unsigned calls_left(const struct running *r, const char *user)
{
    const struct rate_subject who = {{SLICE_LIT("shop"), SLICE_LIT("buy")}, slice_str(user), .args = SLICE_LIT("{}")};
    struct rate_result result;
    unsigned calls = 0;
    while (calls < 100 && rate_limiter_check(r->server->limiter, r->server->timers.now_us, &who, &result) == RATE_ALLOWED)
        calls++;
    return calls;
}

#define LIMIT(calls) "key: user_id, window_ms: 60000, max_requests: " #calls
#define GLOBAL(calls) "global_limits: [{" LIMIT(calls) "}]"
#define OF_FUNCTION(calls) "api_limits: [{service: shop, request_type: buy, " LIMIT(calls) "}]"

static void a_reload_gives_nobody_a_new_budget_and_ends_the_limits_that_it_removes(void **state)
{
    (void)state;
    struct running r;
    start(&r, HEAD "rate_limiter: {" GLOBAL(5) "}\n");
    assert_int_equal(calls_left(&r, "ann"), 5);
    assert_int_equal(reload(&r, HEAD "rate_limiter: {" GLOBAL(5) ", " OF_FUNCTION(2) "}\n"), BG_OK);
    assert_int_equal(calls_left(&r, "ann"), 0);
    assert_int_equal(calls_left(&r, "bob"), 2);
    assert_int_equal(reload(&r, HEAD "rate_limiter: {" OF_FUNCTION(2) "}\n"), BG_OK);
    assert_int_equal(calls_left(&r, "ann"), 2);
    assert_int_equal(calls_left(&r, "bob"), 0);
    assert_int_equal(reload(&r, HEAD), BG_OK);
    assert_int_equal(calls_left(&r, "bob"), 100);
    end(&r);
}

static void a_server_without_a_file_says_so(void **state)
{
    (void)state;
    struct running r;
    start(&r, HEAD);
    server_set_source(r.server, &(struct settings_source){NULL, NULL});
    assert_int_equal(server_reload(r.server, &r.report), BG_EINVAL);
    assert_int_equal(r.report.messages.errors, 1);
    end(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(equal_files_do_not_differ),
        cmocka_unit_test(each_difference_is_named_with_whether_it_can_be_taken),
        cmocka_unit_test(lists_differ_as_a_whole_by_length_and_else_by_item),
        cmocka_unit_test(what_can_change_is_taken_and_the_rest_is_told),
        cmocka_unit_test(a_wrong_file_changes_nothing_and_says_why_line_by_line),
        cmocka_unit_test(services_come_change_and_go),
        cmocka_unit_test(a_service_that_a_start_would_refuse_fails_the_reload),
        cmocka_unit_test(a_reload_that_runs_out_of_room_fails_and_reports_no_change),
        cmocka_unit_test(a_new_node_may_rely_on_a_new_discovery_port),
        cmocka_unit_test(two_applications_on_one_node_each_get_their_own_nodes),
        cmocka_unit_test(an_http_api_that_waits_for_its_removal_keeps_its_list),
        cmocka_unit_test(a_stricter_allow_list_removes_functions_at_once),
        cmocka_unit_test(a_function_goes_when_its_hook_callback_or_encoder_is_forbidden),
        cmocka_unit_test(rate_limits_are_replaced),
        cmocka_unit_test(a_server_without_a_file_says_so),
        cmocka_unit_test(a_reload_gives_nobody_a_new_budget_and_ends_the_limits_that_it_removes),
    };
    return cmocka_run_group_tests_name("reload", tests, NULL, NULL);
}
