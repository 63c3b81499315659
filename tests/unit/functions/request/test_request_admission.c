/* test_request_admission.c: a bound never makes things worse (E-3101, E-3102, E-3103, E-3104, E-249). */
#include "unit.h"

#include "functions/rules/rate_limiter.h"
#include "load_model.h"

#define SYNC ", timeout: 5000"
#define BY_USER ", choose_node_mode: {:hash, \"user\"}"
#define GUARDED ", permission_callback: {M, :f3, [\"000\"]}"

enum { QUICK, JOB, OTHER, CALLBACK }; /* the functions */

static struct client_limits limits;
static struct rate_limiter *limiter;
static struct work on_first_node; /* us 0: as on the others */
static uint32_t node_of_user[MODEL_USERS], moves;

static struct work work_of(const struct model_call *c)
{
    moves += node_of_user[c->user] != 0 && node_of_user[c->user] != c->node + 1;
    node_of_user[c->user] = c->node + 1;
    if (c->node == 0 && on_first_node.us > 0)
        return on_first_node;
    if (c->function == JOB)
        return (struct work){.us = 4 * SECOND};
    return (struct work){.us = 40 * MS, .needs_pool = true, .permits = c->function == CALLBACK};
}

static void adjust(struct gateway_options *o)
{
    model_adjust(o);
    limit_init(&limits, o->metrics);
    o->limits = &limits;
    o->limiter = limiter =
        rate_limiter_new(&(struct rate_limiter_options){.max_bytes = 1 << 20, .metrics = o->metrics});
    o->set.auto_limit = TOGGLE_OFF;
    o->set.max_kept_bytes = 4 << 20;
}

static void bound(const char *match, uint32_t per_node)
{
    assert_true(
        gateway_set_bounds(model.world.gw, &(struct bound_settings){{.match = match}, per_node, true}, per_node > 0));
}

/* A node can answer 50 calls a second. */
static void begin(uint32_t nodes, const char *fields)
{
    on_first_node = (struct work){0};
    memset(node_of_user, 0, sizeof(node_of_user));
    moves = 0;
    model_init(nodes, fields, adjust);
    fake_function(&model.world, "f1", ", nodes: [:n00@host], response_type: :none, mfa: {M, :f1, [\"000\"]}" SYNC);
    model.pool = 2;
    model.work = work_of;
    bound("svc/*", 4);
}

/* Returns what the callers of the quick function have got. */
static struct tally finish(void)
{
    model_pass(10 * SECOND);
    const struct tally t = model_tally(1, 0, MODEL_SECONDS);
    model_fini();
    rate_limiter_free(limiter);
    return t;
}

static void ask(unsigned times, uint32_t function, uint32_t user)
{
    for (unsigned i = 0; i < times; i++)
        model_ask(function, user);
}

/* Each call has a user of its own, so that the calls can fill a bound. */
static void crowd_asks(uint32_t users, uint32_t function)
{
    for (uint32_t user = 0; user < users; user++)
        model_ask(function, user);
}

static void crowd(uint32_t users)
{
    crowd_asks(users, QUICK);
}

static struct running_view view_of(const char *name)
{
    struct running_view v;
    struct load_walk walk = {0};
    do
        assert_true(gateway_next_running(model.world.gw, &walk, &v));
    while (!slice_is(v.name, name));
    return v;
}

/* ---- a bound for each node ---- */

static void a_rush_fills_each_node_and_none_beyond_its_bound(void **state)
{
    static const char *const modes[] = {SYNC, SYNC ", choose_node_mode: :round_robin", SYNC BY_USER};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(modes); i++) {
        begin(3, modes[i]);
        model_offer(450, 10, 1);
        assert_in_range(model_tally(1, 1, 10).useful, 9 * 148, 9 * 151);
        assert_int_equal(model_tally(1, 6, 10).slow, 0);
        for (unsigned node = 0; node < 3; node++)
            assert_int_equal(model.nodes[node].most_running, 4);
        assert_int_equal(finish().failed, 0);
    }
    assert_int_equal(moves, 0);
}

static uint64_t useful_beside(struct work trouble, const char *fields, uint32_t per_node, double rate)
{
    begin(3, fields);
    bound("svc/*", per_node);
    on_first_node = trouble;
    for (uint32_t user = 0; user < 1500; user++) {
        model_ask(QUICK, user % MODEL_USERS);
        model_pass((uint64_t)(1e6 / rate));
    }
    crowd(150);
    return finish().useful;
}

static void a_node_that_hangs_costs_only_its_own_calls(void **state)
{
    const struct work hangs = {.us = 500 * SECOND};
    (void)state;
    assert_int_equal(useful_beside(hangs, SYNC BY_USER, 4, 40), useful_beside(hangs, SYNC BY_USER, 0, 40));
    assert_in_range(useful_beside(hangs, SYNC ", choose_node_mode: :round_robin", 4, 40), 1610, 1650);
}

static void a_node_that_raises_does_not_get_a_burst_for_its_room(void **state)
{
    (void)state;
    assert_in_range(useful_beside((struct work){.us = MS, .raises = true}, SYNC, 4, 40), 1570, 1650);
}

/* The node is not avoided yet. */
static void a_node_that_fails_at_once_gets_only_its_share_of_a_first_burst(void **state)
{
    static const char *const modes[] = {SYNC, SYNC ", choose_node_mode: :round_robin, response_type: :none"};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(modes); i++) {
        begin(2, modes[i]);
        on_first_node = (struct work){.us = MS, .raises = true};
        crowd(100);
        model_pass(5 * SECOND);
        assert_in_range(model.nodes[0].calls, 1, 65);
        assert_int_equal(finish().refused, 0);
    }
}

static void a_backlog_obeys_the_bound_that_replaces_its_own(void **state)
{
    (void)state;
    begin(1, SYNC);
    assert_true(gateway_set_bounds(model.world.gw, &(struct bound_settings){{.match = "svc/f1"}, 8, false}, 1));
    crowd_asks(40, JOB);
    bound("svc/f1", 4);
    model_pass(40 * SECOND);
    assert_int_equal(model.nodes[0].most_running, 8 + 4);
    assert_int_equal(model.nodes[0].calls, 40);
    finish();
}

static void a_burst_keeps_its_retries(void **state)
{
    (void)state;
    begin(2, SYNC ", choose_node_mode: :round_robin, retry: {:all_nodes, 2}");
    on_first_node = (struct work){.us = MS, .raises = true};
    crowd(100);
    model_pass(5 * SECOND);
    assert_int_equal(model.nodes[1].most_running, 4);
    assert_int_equal(finish().useful, 100);
}

static void the_turns_of_an_avoided_node_are_shared(void **state)
{
    (void)state;
    begin(3, SYNC ", choose_node_mode: :round_robin");
    on_first_node = (struct work){.us = MS, .raises = true};
    model_offer(30, 50, 1);
    assert_in_range(100 * model.nodes[1].calls / model.nodes[2].calls, 80, 125);
    finish();
}

static void a_backlog_reaches_a_node_that_comes(void **state)
{
    (void)state;
    begin(2, SYNC ", response_type: :none");
    on_first_node = (struct work){.us = 4 * SECOND};
    model_set_down(1, true);
    crowd(20);
    model_set_down(1, false);
    model_pass(2 * SECOND);
    assert_int_equal(model.nodes[1].calls, 16);
    finish();
}

static void calls_that_wait_for_a_lost_node_keep_the_bound_of_the_next(void **state)
{
    (void)state;
    begin(2, SYNC BY_USER ", retry: {:all_nodes, 2}");
    crowd(80);
    model_set_down(0, true);
    model_pass(3 * SECOND);
    assert_int_equal(model.nodes[1].most_running, 4);
    assert_in_range(finish().useful, 76, 80);
}

/* ---- bursts, jobs and callbacks ---- */

static uint64_t refused_of_bursts(void)
{
    begin(1, SYNC);
    for (int i = 0; i < 3; i++) {
        crowd(120);
        model_pass(3 * SECOND);
    }
    return finish().refused;
}

static void a_burst_waits(void **state)
{
    (void)state;
    assert_int_equal(refused_of_bursts(), 0);
}

static void patience_returns_when_the_queue_has_emptied(void **state)
{
    (void)state;
    begin(1, SYNC);
    model_offer(200, 6, 1);
    model_pass(SECOND);
    crowd(60);
    model_pass(3 * SECOND);
    assert_true(model_tally(1, 3, 6).refused > 300);
    assert_int_equal(model_tally(1, 7, 10).useful, 60);
    finish();
}

static void one_hiccup_costs_no_later_burst_a_call(void **state)
{
    enum { BURSTS = 20, USERS = 40, APART_MS = 2500 };
    (void)state;
    begin(1, SYNC);
    on_first_node = (struct work){.us = APART_MS * MS, .needs_pool = true};
    crowd(2);
    on_first_node = (struct work){0};
    for (int i = 0; i <= BURSTS; i++) {
        crowd(USERS);
        model_pass(APART_MS * MS);
    }
    assert_true(model_tally(1, 0, 5).refused > 0);
    assert_int_equal(model_tally(1, 5, MODEL_SECONDS).useful, (BURSTS - 1) * USERS);
    finish();
}

/* Each second, three calls wait two seconds for a payment provider, beside ten quick reads. */
static struct work checkout_or_read(const struct model_call *c)
{
    return c->function == OTHER ? (struct work){.us = 2 * SECOND} : work_of(c);
}

static uint64_t reads_refused_beside_checkouts(uint32_t exceptions)
{
    char checkout[] = "svc/f2";
    const struct bound_settings set = {{"svc/*", (char *[]){checkout}, exceptions}, 4, true};
    begin(1, SYNC);
    model.work = checkout_or_read;
    assert_true(gateway_set_bounds(model.world.gw, &set, 1));
    for (uint32_t tick = 0; tick < 450; tick++) {
        ask(tick % 10 == 0, OTHER, tick);
        ask(tick % 3 == 0, QUICK, tick);
        model_pass(SECOND / 30);
    }
    assert_int_equal(view_of(exceptions ? "svc/* except svc/f2" : "svc/*").limit, 4);
    return finish().refused;
}

/* E-240 */
static void an_excepted_function_takes_no_place(void **state)
{
    (void)state;
    assert_int_equal(reads_refused_beside_checkouts(1), 0);
    assert_true(reads_refused_beside_checkouts(0) > 10);
}

static uint64_t refused_beside_jobs(void)
{
    begin(1, SYNC);
    crowd_asks(12, JOB);
    assert_int_equal(model.nodes[0].running, 3);
    model_offer(10, 10, 1);
    model_pass(10 * SECOND);
    assert_int_equal(model.nodes[0].calls, 12 + model_tally(1, 0, 20).useful);
    return finish().refused;
}

static void jobs_leave_room_for_sync_calls(void **state)
{
    (void)state;
    assert_int_equal(refused_beside_jobs(), 0);
}

static void jobs_fill_a_bound_of_their_own_and_are_not_starved_by_a_rush(void **state)
{
    (void)state;
    begin(1, SYNC);
    model_offer(200, 1, 1);
    crowd_asks(3, JOB);
    model_offer(200, 1, 1);
    assert_int_equal(view_of("svc/f1").running, 3);
    model_pass(10 * SECOND);
    bound("svc/f1", 4);
    crowd_asks(9, JOB);
    assert_int_equal(model.nodes[0].running, 4);
    finish();
}

static uint64_t refused_beside_a_backlog(uint32_t users)
{
    begin(1, SYNC);
    limits.value[LIMIT_CLIENT_IN_FLIGHT] = 300;
    bound("svc/f1", 4);
    for (uint32_t i = 0; i < 400 * users; i++)
        model_ask(JOB, i % users);
    const uint32_t running = users == 1 ? 2 : 4;
    assert_in_range(view_of("svc/f1").waiting, 300 - running, 300 * users - running);
    assert_in_range(model.world.metrics.value[METRIC_REQUESTS_KEPT_BYTES], 1, 2 << 20);
    crowd(users);
    return finish().refused;
}

static void a_backlog_takes_nothing_from_its_users_other_calls(void **state)
{
    (void)state;
    assert_int_equal(refused_beside_a_backlog(1) + refused_beside_a_backlog(30), 0);
}

static bool a_newcomer_runs(void)
{
    begin(1, SYNC);
    bound("", 0);
    for (uint32_t user = 0; user < 16; user++)
        ask(user == 0 ? 500 : 100, JOB, user);
    uint32_t before = model.nodes[0].running;
    model_ask(JOB, 16);
    bool runs = model.nodes[0].running > before;
    finish();
    return runs;
}

static void the_last_places_of_async_limit_are_for_newcomers(void **state)
{
    (void)state;
    assert_true(a_newcomer_runs());
}

static int unused_permissions[3]; /* of each node */

static struct work work_with_permission(const struct model_call *c)
{
    unused_permissions[c->node] += c->function == CALLBACK ? 1 : -1;
    assert_true(unused_permissions[c->node] >= 0);
    return work_of(c);
}

/* F-260 */
static void a_call_stays_on_the_node_of_its_callback(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        begin(3, SYNC GUARDED);
        bound("svc/*", i * 2);
        memset(unused_permissions, 0, sizeof(unused_permissions));
        model.work = work_with_permission;
        model_offer(50, 20, 1);
        assert_in_range(model_tally(1, 0, 20).useful, 900, 1100);
        finish();
    }
}

static uint64_t useful_with_a_callback(void)
{
    begin(2, SYNC GUARDED);
    model_offer(250, 20, 1);
    uint64_t useful = model_tally(1, 10, 20).useful;
    assert_int_equal(model.nodes[0].running * model.nodes[1].running, 4 * 4);
    finish();
    return useful;
}

static void a_call_that_is_refused_for_room_has_cost_no_callback(void **state)
{
    (void)state;
    assert_in_range(useful_with_a_callback(), 490, 510);
}

static void limit_rate(uint32_t max)
{
    const struct rate_limit limit = {.key.kind = RATE_KEY_USER_ID, .max_requests = max, .window_ms = 60000};
    assert_int_equal(rate_limiter_set_global(limiter, &limit, 1, NULL), BG_OK);
}

static uint64_t limited_after_refusals(void)
{
    begin(1, SYNC);
    limit_rate(200);
    crowd(200);
    model_pass(10 * SECOND);
    crowd(10);
    return finish().failed;
}

static void a_refusal_for_room_uses_up_no_rate_limit(void **state)
{
    (void)state;
    assert_int_equal(limited_after_refusals(), 0);
}

static void what_the_gateway_refuses_by_itself_waits_for_no_place(void **state)
{
    static const char *const refused[] = {", check_permission: {:role, [\"admin\"]}",
                                          ", arg_types: %{\"user\" => :num}, arg_orders: [\"user\"]", GUARDED, ""};
    char fields[200];
    (void)state;
    begin(1, SYNC);
    limit_rate(5); /* The call with wrong arguments is the fifth. */
    crowd(4);
    for (size_t i = 0; i < ARRAY_SIZE(refused); i++) {
        snprintf(fields, sizeof(fields), ", nodes: [:n00@host], mfa: {M, :f2, []}%s", refused[i]);
        fake_function(&model.world, "f2", fields);
        model_ask(OTHER, 9);
        assert_int_equal(gateway_in_flight(model.world.gw), 4);
    }
    finish();
}

/* ---- health ---- */

static uint32_t proposal_after(double rate, struct work trouble)
{
    uint32_t proposal;
    begin(1, SYNC);
    bound("", 0);
    model_offer(20, 30, 1);
    on_first_node = trouble;
    model_offer(rate, 20, 1);
    assert_false(gateway_has_bound(model.world.gw, SLICE_LIT("svc"), SLICE_LIT("f0"), &proposal));
    finish();
    return proposal;
}

static void a_rush_gets_a_proposal_and_an_outage_none(void **state)
{
    (void)state;
    assert_in_range(proposal_after(100, (struct work){0}), 4, 8);
    assert_in_range(proposal_after(250, (struct work){0}), 4, 8);
    assert_int_equal(proposal_after(20, (struct work){.us = 60 * SECOND}), 0);
    assert_int_equal(proposal_after(60, (struct work){.us = 60 * SECOND}), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_rush_fills_each_node_and_none_beyond_its_bound),
        cmocka_unit_test(a_node_that_hangs_costs_only_its_own_calls),
        cmocka_unit_test(a_node_that_raises_does_not_get_a_burst_for_its_room),
        cmocka_unit_test(a_node_that_fails_at_once_gets_only_its_share_of_a_first_burst),
        cmocka_unit_test(a_backlog_obeys_the_bound_that_replaces_its_own),
        cmocka_unit_test(a_burst_keeps_its_retries),
        cmocka_unit_test(the_turns_of_an_avoided_node_are_shared),
        cmocka_unit_test(a_backlog_reaches_a_node_that_comes),
        cmocka_unit_test(calls_that_wait_for_a_lost_node_keep_the_bound_of_the_next),
        cmocka_unit_test(a_burst_waits),
        cmocka_unit_test(patience_returns_when_the_queue_has_emptied),
        cmocka_unit_test(one_hiccup_costs_no_later_burst_a_call),
        cmocka_unit_test(an_excepted_function_takes_no_place),
        cmocka_unit_test(jobs_leave_room_for_sync_calls),
        cmocka_unit_test(jobs_fill_a_bound_of_their_own_and_are_not_starved_by_a_rush),
        cmocka_unit_test(a_backlog_takes_nothing_from_its_users_other_calls),
        cmocka_unit_test(the_last_places_of_async_limit_are_for_newcomers),
        cmocka_unit_test(a_call_stays_on_the_node_of_its_callback),
        cmocka_unit_test(a_call_that_is_refused_for_room_has_cost_no_callback),
        cmocka_unit_test(a_refusal_for_room_uses_up_no_rate_limit),
        cmocka_unit_test(what_the_gateway_refuses_by_itself_waits_for_no_place),
        cmocka_unit_test(a_rush_gets_a_proposal_and_an_outage_none),
    };
    return cmocka_run_group_tests_name("request_admission", tests, NULL, NULL);
}
