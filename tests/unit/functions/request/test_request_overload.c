/*
 * test_request_overload.c: the automatic limit (E-242, E-243, E-244, E-245, E-246), in one table of troubles and of
 * healthy uses. Each row
 * runs at a small service's size and at a hundred times that. With VERBOSE=1 the figures are printed.
 */
#include "unit.h"

#include "load_model.h"

/* The small service has a pool of one for calls of 200 ms. */
enum { CAPACITY = 5, LARGE = 100, CALM_S = 20, RUSH_S = 60, JUDGED_S = 20, QUICK_AFTER_S = 5 };
#define WORK_US (200 * MS)

static unsigned size;

static bool is_between(unsigned from_s, unsigned until_s)
{
    return model_now() >= from_s * SECOND && model_now() < until_s * SECOND;
}

/* ---- what calls do ---- */

static struct work pooled(const struct model_call *c)
{
    bool is_sound = c->function == MODEL_FUNCTIONS - 1;
    return is_sound ? (struct work){.us = 10 * MS} : (struct work){.us = WORK_US, .needs_pool = true};
}

static struct work exits_early(const struct model_call *c)
{
    struct work w = pooled(c);
    w.exits_us = 3 * SECOND;
    return w;
}

static struct work seldom_cached(const struct model_call *c)
{
    return model_uniform() < 0.01 ? (struct work){.us = MS} : pooled(c);
}

static struct work becomes_slower(const struct model_call *c)
{
    struct work w = pooled(c);
    w.us *= is_between(CALM_S, MODEL_SECONDS) ? 3 : 1;
    return w;
}

static struct work third_hangs(const struct model_call *c)
{
    (void)c;
    return (struct work){.us = unit_random() % 3 == 0 ? 60 * SECOND : 20 * MS};
}

static struct work widely_spread(const struct model_call *c)
{
    (void)c;
    return (struct work){.us = (uint64_t)(6e6 * model_uniform())};
}

static struct work takes_20_s(const struct model_call *c)
{
    (void)c;
    return (struct work){.us = 20 * SECOND};
}

static struct work takes_15_s(const struct model_call *c)
{
    (void)c;
    return (struct work){.us = 15 * SECOND};
}

static struct work long_poll(const struct model_call *c)
{
    (void)c;
    return (struct work){.us = model_uniform() < 0.3 ? (uint64_t)(25e6 * model_uniform()) : 25 * SECOND};
}

static struct work sheds(const struct model_call *c)
{
    struct work w = pooled(c);
    return model.nodes[c->node].running > 3 * model.pool ? (struct work){.us = 100 * MS, .raises = true} : w;
}

static struct work hangs_for_one_user(const struct model_call *c)
{
    return (struct work){.us = c->user == 0 ? 60 * SECOND : 20 * MS};
}

static struct work search(const struct model_call *c)
{
    (void)c;
    return (struct work){.us = 300 * MS + (uint64_t)(1.2e6 * model_uniform())};
}

static struct work two_to_20_s(const struct model_call *c)
{
    (void)c;
    return (struct work){.us = 2 * SECOND + (uint64_t)(18e6 * model_uniform())};
}

static struct work hangs_for_two_users_and_by_chance(const struct model_call *c)
{
    return (struct work){.us = c->user < 2 || model_uniform() < 0.02 ? 60 * SECOND : 20 * MS};
}

static struct work half_hangs(const struct model_call *c)
{
    (void)c;
    return (struct work){.us = unit_random() % 2 == 0 ? 60 * SECOND : 20 * MS};
}

static struct work search_becomes_slow(const struct model_call *c)
{
    (void)c;
    return (struct work){.us = is_between(0, CALM_S) ? 200 * MS : 1200 * MS + (uint64_t)(8e5 * model_uniform())};
}

/* ---- what callers do ---- */

static uint64_t most_leave_after_a_second(void)
{
    return model_uniform() < 0.85 ? 1100 * MS : 0;
}

static void two_users_insist(unsigned second)
{
    (void)second;
    for (unsigned i = 0; i < 25 + size; i++)
        model_ask(0, i % 2);
}

static uint64_t one_to_four_seconds(void)
{
    return SECOND + (uint64_t)(3e6 * model_uniform());
}

static uint64_t some_leave(void)
{
    return model_uniform() < 0.4 ? 1 + (uint64_t)(25e6 * model_uniform()) : 0;
}

static uint64_t until_the_proxy_restarts(void)
{
    return model_now() < 50 * SECOND ? 50 * SECOND - model_now() : 0;
}

static uint64_t until_the_next_key(void)
{
    return model_uniform() < 0.9 ? 100 * MS + (uint64_t)(1.1e6 * model_uniform()) : 0;
}

static void burst(unsigned second)
{
    for (unsigned i = 0; second == 0 && i < 20 * size; i++)
        model_ask(0, i % MODEL_USERS);
}

static void one_user_insists(unsigned second)
{
    (void)second;
    for (unsigned i = 0; i < 10 + size; i++)
        model_ask(0, 0);
}

/* Each of two nodes is away for five seconds, and for a moment both are. */
static void deploy(unsigned second)
{
    if (second == 10 || second == 15)
        model_set_down(0, second == 10);
    if (second == 15 || second == 20)
        model_set_down(1, second == 15);
}

/* ---- the table ---- */

struct use {
    const char *name;
    double load; /* calls in the rush, as a multiple of the capacity */
    struct work (*work)(const struct model_call *c);
    bool is_trouble;
    const char *fields;
    uint32_t functions; /* that share the load; 0: one */
    uint64_t (*patience_us)(void);
    bool asks_again;
    void (*each_second)(unsigned second);
    bool is_cold;         /* whether the rush is the first that the gateway sees */
    bool is_even;         /* whether the load is the same before the rush */
    bool may_be_slow;     /* whether answers may take more than 1.5 s, since two calls of each function already do */
    double slower;        /* factor by which the capacity has shrunk; 0: it has not */
    uint32_t nodes;       /* 0: one */
    bool has_few_running; /* whether too few calls of a function run for a limit, at the small size */
    double small_useful;  /* share of useful answers at the small size, if that is less than usual */
};

#define RETRY ", timeout: 5000, retry: {:all_nodes, 2}"
#define LONG ", timeout: 30000"

static const struct use uses[] = {
    {"twice the capacity", 2, .work = pooled, .is_trouble = true},
    {"five times", 5, .work = pooled, .is_trouble = true},
    {"twice, with retries", 2, .work = pooled, .is_trouble = true, .fields = RETRY},
    {"five times, with retries", 5, .work = pooled, .is_trouble = true, .fields = RETRY},
    {"twice, in three functions", 2, .work = pooled, .is_trouble = true, .functions = 3, .has_few_running = true,
     .may_be_slow = true},
    {"twice, and callers give up and ask again", 2, .work = pooled, .is_trouble = true,
     .patience_us = one_to_four_seconds, .asks_again = true, .small_useful = 0.55},
    {"twice, and GenServer.call exits first", 2, .work = exits_early, .is_trouble = true},
    {"twice, and one in a hundred is cached", 2, .work = seldom_cached, .is_trouble = true},
    {"a little more than twice, for a new gateway", 2.2, .work = pooled, .is_trouble = true, .is_cold = true},
    {"the service becomes slower", 0.67, .work = becomes_slower, .is_trouble = true, .slower = 3,
     .has_few_running = true, .may_be_slow = true},

    {"a burst", 0.1, .work = pooled, .each_second = burst},
    {"a third of the calls hang", 2, .work = third_hangs},
    {"times spread widely around 3 s", 0.4, .work = widely_spread, .is_even = true},
    {"a rare slow function", 0.01, .work = takes_20_s, .fields = LONG, .is_even = true},
    {"long polls that some leave", 1, .work = long_poll, .fields = LONG, .patience_us = some_leave, .is_even = true},
    {"a proxy restarts during calls of 15 s", 1, .work = takes_15_s, .fields = LONG,
     .patience_us = until_the_proxy_restarts, .is_even = true},
    {"a pool that sheds load by itself", 3, .work = sheds},
    {"slow for one user", 0.2, .work = hangs_for_one_user, .each_second = one_user_insists},
    {"type-ahead that cancels", 2, .work = search, .patience_us = until_the_next_key},
    {"a proxy restarts during calls of 2 to 20 s", 2, .work = two_to_20_s, .fields = LONG,
     .patience_us = until_the_proxy_restarts, .asks_again = true, .is_even = true},
    {"slow for two users, and now and then for others", 1, .work = hangs_for_two_users_and_by_chance,
     .each_second = two_users_insist},
    {"half of the calls hang", 3, .work = half_hangs},
    {"type-ahead that becomes slow", 2, .work = search_becomes_slow, .patience_us = most_leave_after_a_second},
    {"a deploy", 0.8, .work = pooled, .each_second = deploy, .nodes = 2},
};

static uint32_t functions_of(const struct use *u)
{
    return u->functions ? u->functions : 1;
}

static void play(const struct use *u)
{
    double capacity = CAPACITY * size;
    model_init(u->nodes ? u->nodes : 1, u->fields ? u->fields : ", timeout: 5000", model_adjust);
    model.pool = size;
    model.work = u->work;
    model.patience_us = u->patience_us;
    model.asks_again = u->asks_again;
    if (u->is_cold)
        model_pass(CALM_S * SECOND);
    else
        model_offer((u->is_even || u->load < 0.5 ? u->load : 0.5) * capacity, CALM_S, functions_of(u));
    for (unsigned second = 0; second < RUSH_S; second++) {
        if (u->each_second)
            u->each_second(second);
        model_ask(MODEL_FUNCTIONS - 1, second + 1);
        model_offer(u->load * capacity, 1, functions_of(u));
    }
    model_offer(0.1 * capacity, 15, functions_of(u));
}

static uint64_t refused_by_limits(void)
{
    uint64_t sum = 0;
    struct running_view v;
    for (struct load_walk walk = {0}; gateway_next_running(model.world.gw, &walk, &v);)
        sum += v.refused;
    return sum;
}

/* Returns what is wrong, or NULL. */
static const char *judge(const struct use *u)
{
    enum { END_S = CALM_S + RUSH_S };
    const struct tally last = model_tally(functions_of(u), END_S - JUDGED_S, END_S);
    const struct tally after = model_tally(functions_of(u), END_S + QUICK_AFTER_S, END_S + 15);
    double ratio = (double)last.useful / JUDGED_S / (CAPACITY * size) * (u->slower > 0 ? u->slower : 1);
    uint64_t sound_errors = 0;
    for (const struct tally *t = model.seconds[MODEL_FUNCTIONS - 1]; t < model.seconds[MODEL_FUNCTIONS]; t++)
        sound_errors += t->refused;
    if (getenv("VERBOSE"))
        print_message("%-45s x%-3u useful %.2f, slow %llu of %llu; refused %llu; afterwards %llu slow, %llu lost\n",
                      u->name, size, ratio, (unsigned long long)last.slow, (unsigned long long)last.useful,
                      (unsigned long long)refused_by_limits(), (unsigned long long)after.slow,
                      (unsigned long long)after.failed + after.refused);
    if (!u->is_trouble || (size == 1 && u->has_few_running))
        return refused_by_limits() > 0 ? "calls were refused" : NULL;
    if (sound_errors > 0)
        return "a sound function was refused";
    if (ratio < (size == 1 && u->small_useful > 0 ? u->small_useful : 0.9))
        return "too few answers were useful";
    bool may_be_slow = u->may_be_slow || (size == 1 && u->is_cold); /* It has no usual time to go by. */
    if (!may_be_slow && 2 * last.slow > last.useful)
        return "most answers were slow";
    return u->slower == 0 && after.slow + after.failed + after.refused > 0 ? "calls were not quick after the rush"
                                                                           : NULL;
}

/* A row holds if most of its runs do. */
static void play_all(unsigned at_size, unsigned runs)
{
    unsigned wrong = 0;
    size = at_size;
    for (const struct use *u = uses; u < uses + ARRAY_SIZE(uses); u++) {
        unsigned failed = 0;
        for (unsigned run = 0; run < runs; run++) {
            play(u);
            const char *what = judge(u);
            if (what)
                print_message("%s: %s\n", u->name, what);
            failed += what != NULL;
            model_fini();
        }
        wrong += 2 * failed > runs;
    }
    assert_int_equal(wrong, 0);
}

/* With five calls a second, chance decides some runs. */
static void a_small_service(void **state)
{
    (void)state;
    play_all(1, 11);
}

static void a_large_service(void **state)
{
    (void)state;
    if (getenv("UNDER_VALGRIND")) {
        print_message("skipped: takes minutes under valgrind; run it with make unit T=test_request_overload\n");
        skip();
    }
    play_all(LARGE, 1);
}

static void without_the_limit(struct gateway_options *o)
{
    model_adjust(o);
    o->set.auto_limit = TOGGLE_OFF;
}

static void begin_rush(void (*adjust)(struct gateway_options *o))
{
    model_init(1, ", timeout: 5000", adjust);
    model.pool = 10;
    model.work = pooled;
    model_offer(25, CALM_S, 1);
    model_offer(100, RUSH_S, 1);
}

static void without_its_switch_the_service_collapses(void **state)
{
    (void)state;
    begin_rush(without_the_limit);
    assert_int_equal(model_tally(1, 60, 80).useful, 0);
    assert_int_equal(refused_by_limits(), 0);
    model_fini();
}

static struct running_view first_view(void)
{
    struct running_view v;
    assert_true(gateway_next_running(model.world.gw, &(struct load_walk){0}, &v));
    return v;
}

static void the_limit_proposes_a_bound_and_ends_by_itself(void **state)
{
    (void)state;
    begin_rush(model_adjust);
    assert_in_range(first_view().limit, 20, 30);
    assert_in_range(first_view().proposal, 10, 25);
    model_offer(25, 125, 1);
    assert_int_equal(first_view().limit, 0);
    model_fini();
}

static void a_limit_is_for_one_version(void **state)
{
    (void)state;
    model_init(1, ", timeout: 5000", model_adjust);
    model.pool = 1;
    model.work = pooled;
    fake_function(&model.world, "f0",
                  ", version: \"2.0.0\", nodes: [:n00@host], timeout: 5000, mfa: {M, :f0, [\"000\"]}");
    model_offer(50, 10, 1);
    assert_slice_is(first_view().name, "svc/f0 2.0.0");
    assert_int_equal(first_view().limit, 1);
    model_fini();
}

static struct work has_an_outage(const struct model_call *c)
{
    (void)c;
    return (struct work){.us = is_between(30, 60) ? 60 * SECOND : 2 * SECOND};
}

static void after_an_outage_a_function_is_served_again_within_15_s(void **state)
{
    (void)state;
    model_init(1, ", timeout: 5000", model_adjust);
    model.work = has_an_outage;
    model_offer(100, 120, 1);
    if (getenv("VERBOSE"))
        print_message("refused after the outage: %llu\n", (unsigned long long)model_tally(1, 60, 120).refused);
    assert_true(model_tally(1, 60, 75).refused > 0);
    assert_int_equal(model_tally(1, 75, 120).refused, 0);
    model_fini();
}

static unsigned outage_s;

static struct work uneven_with_an_outage(const struct model_call *c)
{
    return is_between(outage_s, outage_s + 40) ? (struct work){.us = 60 * SECOND} : two_to_20_s(c);
}

/* The probes take a timeout and two calls. A gateway that has just started does not know the mean, and has to learn it.
 */
static void long_and_uneven_calls_are_served_again_after_an_outage(void **state)
{
    static const struct {
        unsigned outage_s, served_s;
    } rows[] = {{180, 290}, {30, 300}};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        outage_s = rows[i].outage_s;
        model_init(1, LONG, model_adjust);
        model.work = uneven_with_an_outage;
        model_offer(20, 500, 1);
        assert_true(model_tally(1, 0, rows[i].served_s).refused > 0);
        assert_int_equal(model_tally(1, rows[i].served_s, 500).refused, 0);
        model_fini();
    }
}

/* ---- channels that keep an order (E-8650) ---- */

enum { CHANNELS = 64 };
static struct request_list channels[CHANNELS];

static void open_ordered_channels(struct work (*work)(const struct model_call *c))
{
    model_init(1, ", timeout: 5000", model_adjust);
    model.pool = 4;
    model.work = work;
    model.world.rules.in_order = model.world.rules.orders_only_writes = true;
    for (uint32_t user = 0; user < CHANNELS; user++) {
        request_list_init(&channels[user]);
        channels[user].asker = &model.users[user];
    }
}

static void offer_on_channels(unsigned per_second, unsigned seconds)
{
    for (unsigned i = 0; i < per_second * seconds; i++) {
        const uint32_t user = (uint32_t)(unit_random() % CHANNELS);
        model_ask_on(&channels[user], 0, user);
        model_pass(SECOND / per_second);
    }
}

static void close_ordered_channels(void)
{
    for (uint32_t user = 0; user < CHANNELS; user++)
        gateway_channel_closed(model.world.gw, &channels[user]);
    model_fini();
}

static struct work pooled_20_ms(const struct model_call *c)
{
    (void)c;
    return (struct work){.us = 20 * MS, .needs_pool = true};
}

static struct work takes_20_ms(const struct model_call *c)
{
    (void)c;
    return (struct work){.us = 20 * MS};
}

/* No call times out here, since each channel runs only one. Without a limit, 12,000 would wait at the end. */
static void overload_is_noticed_on_ordered_channels(void **state)
{
    (void)state;
    enum { PER_SECOND = 200 };
    open_ordered_channels(pooled_20_ms);
    offer_on_channels(PER_SECOND / 2, CALM_S);
    offer_on_channels(PER_SECOND * 2, RUSH_S);
    assert_in_range(gateway_in_flight(model.world.gw), 0, 20 * PER_SECOND);
    assert_true(model_tally(1, CALM_S, CALM_S + RUSH_S).useful > PER_SECOND * RUSH_S * 9 / 10);
    close_ordered_channels();
}

static void long_queues_before_a_sound_function_are_no_overload(void **state)
{
    (void)state;
    enum { CALLS_EACH = 400 };
    open_ordered_channels(takes_20_ms);
    offer_on_channels(100, CALM_S);
    for (uint32_t i = 0; i < CHANNELS * CALLS_EACH; i++)
        model_ask_on(&channels[i % CHANNELS], 0, i % CHANNELS);
    model_pass(20 * SECOND);
    assert_int_equal(model_tally(1, 0, MODEL_SECONDS).useful, 100 * CALM_S + CHANNELS * CALLS_EACH);
    close_ordered_channels();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_small_service),
        cmocka_unit_test(a_large_service),
        cmocka_unit_test(without_its_switch_the_service_collapses),
        cmocka_unit_test(the_limit_proposes_a_bound_and_ends_by_itself),
        cmocka_unit_test(after_an_outage_a_function_is_served_again_within_15_s),
        cmocka_unit_test(a_limit_is_for_one_version),
        cmocka_unit_test(overload_is_noticed_on_ordered_channels),
        cmocka_unit_test(long_queues_before_a_sound_function_are_no_overload),
        cmocka_unit_test(long_and_uneven_calls_are_served_again_after_an_outage),
    };
    return cmocka_run_group_tests_name("request_overload", tests, NULL, NULL);
}
