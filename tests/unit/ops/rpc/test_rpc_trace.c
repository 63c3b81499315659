/* test_rpc_trace.c: tracing by rpc (O-095..O-097): what is refused, and what is on. What works needs a node that asks:
 * see diagnostics.test.js. */
#include "fake_world.h"

#include "ops/rpc/tracer.h"
#include "rpc_rig.h"

static struct server_config settings;
static struct node_identity self;
static struct process_table *processes;
static struct tracer *tracer;
static struct facts facts;
static struct trace_api api;
static struct fake_world clients;

static void with_trace(struct gateway_options *o)
{
    o->trace = tracer_ops(tracer);
}

static int start(void **state)
{
    (void)state;
    settings = (struct server_config){0};
    snprintf(self.name, sizeof(self.name), "gw@127.0.0.1");
    self.creation = 7;
    processes = process_table_new(&self, NULL, &clients.metrics, 100);
    const struct tracer_options o = {&self, NULL, processes, &clients.timers, &clients.metrics};
    tracer = tracer_new(&o);
    fake_world_init(&clients, with_trace);
    tracer_set_gateway(tracer, clients.gw);
    facts = (struct facts){
        .config = &settings, .self = &self, .metrics = &clients.metrics, .processes = processes, .db = clients.db};
    api = (struct trace_api){tracer, &facts};
    const struct rpc_group groups[] = {rpc_trace(&api), rpc_tracer(&api)};
    log_set_level(LOG_ERROR);
    rpc_rig_start(groups, ARRAY_SIZE(groups));
    return 0;
}

static int stop(void **state)
{
    (void)state;
    rpc_rig_stop();
    tracer_free(tracer);
    process_table_free(processes);
    fake_world_fini(&clients);
    return 0;
}

static void tracing_is_denied_unless_the_configuration_allows_it(void **state)
{
    (void)state;
    expect_term(rig_answer("trace_processes", "[:all]"), "{:error, :admin_action_denied}");
    expect_term(rig_answer("trace_processes", "[1, 2]"), "{:error, :admin_action_denied}");
    expect_term(rig_answer("trace_functions", "[{:a, :b}]"), "{:error, :admin_action_denied}");
    expect_term(rig_answer("stop_trace", "[]"), "{:error, :admin_action_denied}");
    expect_term(rig_answer("stop_trace_functions", "[]"), "{:error, :admin_action_denied}");
}

static char enable[] = "enable_tracing", disable[] = "disable_tracing";
static char *both_actions[] = {enable, disable};

static void allow_tracing(void)
{
    settings.security.admin_actions = both_actions;
    settings.security.admin_actions_count = 2;
}

/* A caller without a connection, as here, has no process that could be told. */
static void a_tracer_must_be_a_process_of_the_asking_node(void **state)
{
    (void)state;
    allow_tracing();
    expect_term(rig_answer("trace_processes", "[:all]"), "{:error, :invalid_tracer}");
    expect_term(rig_answer("trace_processes", "[:all, [tracer: :x]]"), "{:error, :invalid_tracer}");
    rig_refuses("trace_processes", "[:all, :x]");
    rig_refuses("trace_functions", "[:all, [1]]");
}

static void stopping_what_is_not_on_stops_nothing(void **state)
{
    (void)state;
    allow_tracing();
    expect_term(rig_answer("stop_trace", "[]"),
                "{:ok, %{flags: [:call, :return_to, :procs], targets: [:all], results: %{\":all\" => 0}}}");
    expect_term(rig_answer("stop_trace", "[[], [flags: [:call]]]"),
                "{:ok, %{flags: [:call], targets: [], results: %{}}}");
    expect_term(rig_answer("stop_trace", "[[:all, :all]]"),
                "{:ok, %{flags: [:call, :return_to, :procs], targets: [:all], results: %{\":all\" => 0}}}");
    expect_term(rig_answer("stop_trace", "[:x]"), "{:error, :invalid_trace_target}");
    expect_term(rig_answer("stop_trace", "[[:all | :x]]"), "{:error, :invalid_trace_target}");
    expect_term(rig_answer("stop_trace", "['all']"), "{:error, :invalid_trace_target}");
    expect_term(rig_answer("stop_trace", "[:all, [flags: [:fast]]]"), "{:error, :invalid_trace_flag}");
    expect_term(rig_answer("stop_trace", "[:all, [flags: :call]]"), "{:error, :invalid_trace_flag}");
}

/* Two that are the same to the library are one: they become keys of a map. */
static void functions_to_stop_are_read_and_named_once(void **state)
{
    (void)state;
    allow_tracing();
    expect_term(rig_answer("stop_trace_functions", "[]"),
                "{:ok, %{mfas: [{:_, :_, :_}], results: %{\"{:_, :_, :_}\" => 0}}}");
    expect_term(rig_answer("stop_trace_functions", "[[{:a, :b}, {:a, :b, :_}, {:a, :b, 2}]]"),
                "{:ok, %{mfas: [{:a, :b, :_}, {:a, :b, 2}], results: %{\"{:a, :b, :_}\" => 0, \"{:a, :b, 2}\" => 0}}}");
    static const char *const bad[] = {"[{:a}]", "[{:a, 1}]", "[{:a, :b, -1}]",   "[{:a, :b, :c}]",  "[\"x\"]",
                                      "[[1]]",  "['ab']",    "[{:a, :b, 1, 2}]", "[[{:a, :b} | 1]]"};
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        expect_term(rig_answer("stop_trace_functions", bad[i]), "{:error, :invalid_mfa}");
}

static void the_traces_that_are_on_are_listed(void **state)
{
    (void)state;
    struct trace_wanted w;
    struct err e;
    uint32_t id;
    expect_term(rig_answer("traces", "[]"), "[]");
    trace_wanted_init(&w);
    w.filter.module = SLICE_LIT("Elixir.MyApp");
    w.filter.function = SLICE_LIT("get");
    w.to_log = false;
    assert_int_equal(tracer_start(tracer, &w, &id, &e), BG_OK);
    struct term_reader r = term_reader(rig_answer("traces", "[]"));
    struct slice one;
    uint32_t n;
    assert_int_equal(term_read_list(&r, &n), BG_OK);
    assert_int_equal(n, 1);
    assert_int_equal(term_skip(&r, &one), BG_OK);
    expect_keys(one, "",
                "id service request_type user_id topic request_id module function channel messages dropped "
                "expires_in_ms tracer log");
    expect_at(one, "function", "\"get\"");
    allow_tracing();
    expect_term(rig_answer("stop_trace_functions", "[{:\"Elixir.MyApp\", :get}]"),
                "{:ok, %{mfas: [{MyApp, :get, :_}], results: %{\"{MyApp, :get, :_}\" => 1}}}");
    expect_term(rig_answer("traces", "[]"), "[]");
}

/* Traces that somebody has started without a receiver, each with one thing in its filter. */
static void trace(const char *module, handle_t channel)
{
    struct trace_wanted w;
    struct err e;
    uint32_t id;
    trace_wanted_init(&w);
    w.filter.module = module ? slice_str(module) : SLICE_NONE;
    w.filter.channel = channel;
    w.to_log = false;
    assert_int_equal(tracer_start(tracer, &w, &id, &e), BG_OK);
}

static unsigned traces_on(void)
{
    struct trace_info info;
    unsigned n = 0;
    for (unsigned pos = 0; tracer_next(tracer, &pos, &info);)
        n++;
    return n;
}

/* A pid of this node's name from before it was restarted. */
static void stop_trace_of_former_pid(void)
{
    const struct term_pid pid = {.node = slice_str(self.name), .id = 5, .serial = 1, .creation = self.creation - 1};
    struct rpc_call call = {.module = SLICE_LIT(DIAG), .function = SLICE_LIT("stop_trace")};
    bool known;
    buf_reset(&term);
    buf_reset(&out);
    term_put_list(&term, 1);
    term_put_pid(&term, &pid);
    term_put_nil(&term);
    assert_int_equal(rpc_run(&table, &call, buf_slice(&term), &out, &known), RPC_RETURN);
    assert_non_null(strstr(shown(buf_slice(&out)), "{:ok, "));
}

static void a_target_that_is_not_here_stops_nothing(void **state)
{
    (void)state;
    static const char *const targets[] = {"[:existing]", "[[:ports, :new]]"};
    allow_tracing();
    trace(NULL, HANDLE_NONE);
    trace("Elixir.M", HANDLE_NONE);
    trace(NULL, 5);
    for (size_t i = 0; i < ARRAY_SIZE(targets); i++)
        (void)rig_answer("stop_trace", targets[i]);
    stop_trace_of_former_pid();
    (void)rig_answer("stop_trace_functions", "[{:a, :b}]");
    assert_int_equal(traces_on(), 3);
    (void)rig_answer("stop_trace", "[:all]");
    assert_int_equal(traces_on(), 0);
}

static void a_list_of_many_targets_is_refused(void **state)
{
    (void)state;
    char many[200] = "[[";
    allow_tracing();
    for (unsigned i = 0; i < TRACES_MAX + 1; i++)
        strcat(many, i ? ", :all" : ":all");
    strcat(many, "]]");
    expect_term(rig_answer("stop_trace", many), "{:error, :invalid_trace_target}");
    expect_term(rig_answer("stop_trace_functions", many), "{:error, :invalid_mfa}");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, stop)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(tracing_is_denied_unless_the_configuration_allows_it),
        TEST(a_tracer_must_be_a_process_of_the_asking_node),
        TEST(stopping_what_is_not_on_stops_nothing),
        TEST(functions_to_stop_are_read_and_named_once),
        TEST(the_traces_that_are_on_are_listed),
        TEST(a_target_that_is_not_here_stops_nothing),
        TEST(a_list_of_many_targets_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
