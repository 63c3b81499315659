/* test_request_balance.c: calls leave a node that is slow or fails, and sound nodes share evenly (E-247, E-248). */
#include "unit.h"

#include "load_model.h"

enum { SETTLED_S = 10, END_S = 60 };
static const unsigned rates[] = {10, 1000};
static const char *const modes[] = {", timeout: 5000", ", timeout: 5000, choose_node_mode: :round_robin"};

static struct work sound(const struct model_call *c)
{
    (void)c;
    return (struct work){.us = 10 * MS + (uint64_t)(20e3 * model_uniform())};
}

static struct work first_hangs(const struct model_call *c)
{
    return c->node == 0 ? (struct work){.us = 60 * SECOND} : sound(c);
}

static struct work first_raises(const struct model_call *c)
{
    return c->node == 0 && c->function == 0 ? (struct work){.us = MS, .raises = true} : sound(c);
}

static struct work first_refuses(const struct model_call *c)
{
    return c->node == 0 ? (struct work){.us = MS, .is_refusal = true} : sound(c);
}

static struct work all_raise_often(const struct model_call *c)
{
    return model_uniform() < 0.5 ? (struct work){.us = MS, .raises = true} : sound(c);
}

static struct work first_is_slower(const struct model_call *c)
{
    return c->node == 0 ? (struct work){.us = SECOND} : sound(c);
}

static void begin(uint32_t nodes, const char *fields, struct work (*work)(const struct model_call *c))
{
    model_init(nodes, fields, model_adjust);
    model.work = work;
}

static unsigned avoided(void)
{
    unsigned count = 0;
    struct avoided_view v;
    for (struct load_walk walk = {0}; gateway_next_avoided(model.world.gw, &walk, &v); count++) {
        assert_slice_is(v.function, "svc/f0");
        assert_slice_is(v.node, "n00@host");
    }
    return count;
}

/* A small service gets a probe each few seconds, which is a larger share of its calls. */
static void few_fail_beside(struct work (*work)(const struct model_call *c))
{
    for (size_t i = 0; i < ARRAY_SIZE(rates) * ARRAY_SIZE(modes); i++) {
        unsigned rate = rates[i % 2];
        begin(3, modes[i / 2], work);
        model_offer(rate, END_S, 1);
        const struct tally t = model_tally(1, rate > 100 ? SETTLED_S + 2 : 2 * SETTLED_S, END_S);
        assert_in_range(t.failed + t.refused, 0, t.useful / (rate > 100 ? 50 : 25));
        assert_int_equal(avoided(), 1);
        model_fini();
    }
}

static void a_node_that_hangs_loses_its_calls(void **state)
{
    (void)state;
    few_fail_beside(first_hangs);
}

static void so_does_one_whose_function_raises(void **state)
{
    (void)state;
    few_fail_beside(first_raises);
}

static void a_slow_node_gets_fewer_before_any_call_fails(void **state)
{
    (void)state;
    begin(3, modes[0], first_is_slower);
    model_offer(300, 20, 1);
    assert_in_range(model.nodes[0].calls, 1, model.nodes[1].calls / 10);
    model_fini();
}

static void a_node_that_gets_no_calls_is_named_although_few_have_failed(void **state)
{
    (void)state;
    begin(3, ", timeout: 30000", first_hangs);
    model_offer(15, 65, 1);
    assert_int_equal(avoided(), 1);
    model_fini();
}

static void other_functions_keep_the_node(void **state)
{
    (void)state;
    begin(3, modes[0], first_raises);
    model_offer(600, 20, 2);
    assert_int_equal(avoided(), 1);
    assert_true(model.nodes[0].calls > 1700);
    model_fini();
}

static void a_node_that_has_recovered_gets_its_share_again(void **state)
{
    (void)state;
    begin(3, modes[0], first_raises);
    model_offer(300, 20, 1);
    model.work = sound;
    model_offer(300, 30, 1);
    assert_int_equal(avoided(), 0);
    model.nodes[0].calls = 0;
    model_offer(300, 20, 1);
    assert_in_range(model.nodes[0].calls, 1800, 2200);
    model_fini();
}

static void refusals_and_equal_failures_avoid_nobody(void **state)
{
    (void)state;
    struct work (*const works[])(const struct model_call *c) = {first_refuses, all_raise_often};
    for (size_t i = 0; i < ARRAY_SIZE(works); i++) {
        begin(3, modes[0], works[i]);
        model_offer(300, 30, 1);
        assert_int_equal(avoided(), 0);
        assert_in_range(model.nodes[0].calls, 2400, 3600);
        model_fini();
    }
}

static void a_node_that_joins_while_calls_fail_gets_its_share(void **state)
{
    (void)state;
    begin(3, modes[0], all_raise_often);
    model_set_down(0, true);
    model_offer(300, 10, 1);
    model_set_down(0, false);
    model_offer(300, 30, 1);
    assert_in_range(model.nodes[0].calls, 2400, 3600);
    model_fini();
}

static void hash_and_sticky_calls_never_move(void **state)
{
    (void)state;
    static const char *const fixed[] = {", timeout: 5000, choose_node_mode: {:hash, \"user\"}",
                                        ", timeout: 5000, choose_node_mode: {:sticky, \"user\"}"};
    for (size_t i = 0; i < ARRAY_SIZE(fixed); i++) {
        uint32_t calls[2];
        for (size_t is_broken = 0; is_broken < 2; is_broken++) {
            begin(3, fixed[i], is_broken ? first_raises : sound);
            for (uint32_t call = 0; call < 5 * MODEL_USERS; call++) {
                model_ask(0, call % MODEL_USERS);
                model_pass(5 * MS);
            }
            calls[is_broken] = model.nodes[0].calls;
            model_fini();
        }
        assert_int_equal(calls[0], calls[1]);
    }
}

static void thirty_equal_nodes_share_evenly(void **state)
{
    (void)state;
    begin(MODEL_NODES, modes[0], sound);
    model_offer(3000, 30, 1);
    for (uint32_t i = 0; i < MODEL_NODES; i++)
        assert_in_range(model.nodes[i].calls, 2700, 3300);
    model_fini();
}

static void balance_and_take_ok(struct gateway_options *o)
{
    o->set.before_hook_ok = TOGGLE_ON;
}

static unsigned calls_on(const struct fake_world *w, const char *node, const char *function)
{
    unsigned count = 0;
    for (uint32_t i = 0; i < FAKE_CALLS; i++)
        count += w->call[i].open && strcmp(w->call[i].node, node) == 0 && strstr(w->call[i].function, function);
    return count;
}

static void ask_many(struct fake_world *w, unsigned count)
{
    while (count--)
        fake_request(w, "1", "{\"service\":\"svc\",\"request_type\":\"f\",\"request_id\":\"r\"}");
}

/* E-5101. A first call runs, so that the other node looks idle until the burst's functions are sent. */
static void a_burst_is_shared_while_its_callbacks_or_hooks_run(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {", nodes: [:a@h, :b@h], timeout: 5000, permission_callback: {M, :asked, []}", "true"},
        {", nodes: [:a@h, :b@h], timeout: 5000, before_execute: {M, :asked}", ":ok"},
    };
    static struct fake_world w;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        fake_world_init(&w, balance_and_take_ok);
        w.up[0] = "a@h";
        w.up[1] = "b@h";
        fake_function(&w, "f", rows[i][0]);
        ask_many(&w, 1);
        fake_answer(&w, 0, CALL_RETURN, rows[i][1]);
        w.timers.now_us += 600 * MS;
        ask_many(&w, 21);
        for (uint32_t n = 2; n < 23; n++)
            fake_answer(&w, n, CALL_RETURN, rows[i][1]);
        assert_int_equal(calls_on(&w, "a@h", ":f"), 11);
        assert_int_equal(calls_on(&w, "b@h", ":f"), 11);
        fake_world_fini(&w);
    }
}

struct question {
    const char *fields;
    const char *yes;
    enum call_outcome outcome; /* on the broken node */
    const char *no;
};

/* Returns how many calls go to b@h, which declines at once. On a@h each question lasts until the next has come. */
static unsigned calls_declined(const struct question *q, unsigned calls)
{
    static struct fake_world w;
    unsigned declined = 0;
    uint32_t open = UINT32_MAX;
    fake_world_init(&w, balance_and_take_ok);
    w.up[0] = "a@h";
    w.up[1] = "b@h";
    fake_function(&w, "f", q->fields);
    for (unsigned i = 0; i < calls; i++) {
        w.timers.now_us += 30 * MS;
        ask_many(&w, 1);
        const uint32_t newest = w.calls - 1;
        if (strcmp(w.call[newest % FAKE_CALLS].node, "b@h") == 0) {
            fake_answer(&w, newest, q->outcome, q->no);
            declined++;
            continue;
        }
        if (open != UINT32_MAX) {
            fake_answer(&w, open, CALL_RETURN, q->yes);
            fake_answer(&w, w.calls - 1, CALL_RETURN, "{:ok, 1}");
        }
        open = newest;
    }
    fake_world_fini(&w);
    return declined;
}

/* E-5150 */
static void a_node_whose_callback_or_hook_declines_at_once_gets_no_more_than_its_share(void **state)
{
    (void)state;
    static const char callback[] = ", nodes: [:a@h, :b@h], timeout: 5000, permission_callback: {M, :asked, []}";
    static const char hook[] = ", nodes: [:a@h, :b@h], timeout: 5000, before_execute: {M, :asked}";
    static const struct question questions[] = {
        {callback, "true", CALL_EXIT, ":no_database"},
        {callback, "true", CALL_RETURN, "false"},
        {hook, ":ok", CALL_EXIT, ":no_database"},
        {hook, ":ok", CALL_RETURN, "{:error, :no_database}"},
        {hook, ":ok", CALL_RETURN, "nil"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(questions); i++)
        assert_in_range(calls_declined(&questions[i], 60), 15, 42);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_node_that_hangs_loses_its_calls),
        cmocka_unit_test(so_does_one_whose_function_raises),
        cmocka_unit_test(a_slow_node_gets_fewer_before_any_call_fails),
        cmocka_unit_test(a_node_that_gets_no_calls_is_named_although_few_have_failed),
        cmocka_unit_test(other_functions_keep_the_node),
        cmocka_unit_test(a_node_that_has_recovered_gets_its_share_again),
        cmocka_unit_test(refusals_and_equal_failures_avoid_nobody),
        cmocka_unit_test(a_node_that_joins_while_calls_fail_gets_its_share),
        cmocka_unit_test(hash_and_sticky_calls_never_move),
        cmocka_unit_test(thirty_equal_nodes_share_evenly),
        cmocka_unit_test(a_burst_is_shared_while_its_callbacks_or_hooks_run),
        cmocka_unit_test(a_node_whose_callback_or_hook_declines_at_once_gets_no_more_than_its_share),
    };
    return cmocka_run_group_tests_name("request_balance", tests, NULL, NULL);
}
