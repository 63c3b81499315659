/*
 * sim_offers.c: draws starts, stops, kills, hangs, reconnects, cordons, visitors, splits and restarts of gateways. From
 * time to time all links heal. The gateways must then agree, and serve only releases that run. See sim_offers.h.
 */
#include "sim_offers.h"

#include <stdio.h>
#include <stdlib.h>

/* An offer outlasts its link by 5 s, and the answer of a nodes function is kept for 7 s. */
enum { SETTLE_US = 9 * SECOND_US, ROUNDS = 2, EVENTS_MAX = 28, PROBES = 3 };

/* ---- nodes ---- */

static struct shop_member *any_member(struct shop_world *w)
{
    return &w->members[sim_random(w->s, GATEWAYS)];
}

static struct shop_link *link_to(struct shop_member *m, const struct shop *shop)
{
    return &m->links[shop - m->w->shops];
}

static void start_shop(struct shop_world *w, struct shop *shop, uint32_t release)
{
    sim_trace(w->s, "%s starts with release %u", shop->name, release);
    shop->phase = BOOTING;
    shop->release = shop->own_release = release;
    shop->creation++;
    shop->push = 0;
    shop->started_us = ++w->s->timers.now_us;
    shop->phase_ends_us = shop->started_us + sim_random(w->s, 2 * SECOND_US);
}

static void stop_shop(struct shop_world *w, struct shop *shop)
{
    sim_trace(w->s, "%s begins to stop", shop->name);
    shop->phase = STOPPING;
    shop->phase_ends_us = w->s->timers.now_us + SECOND_US;
}

static void end_shop(struct shop_world *w, struct shop *shop)
{
    sim_trace(w->s, "%s ends", shop->name);
    shop->phase = DOWN;
    shop->hangs = false;
    for (struct shop_member *m = w->members; m < w->members + GATEWAYS; m++)
        shop_link_set(link_to(m, shop), false);
}

/* A node pushes at some time in its boot, or soon after it. */
static void tick_shop(struct shop_world *w, struct shop *shop)
{
    if (shop->phase == DOWN || shop->hangs)
        return;
    struct shop_member *told = any_member(w);
    if (w->delivery != PULLED && shop != &w->shops[VISITOR] && !shop->push && !link_to(told, shop)->is_cut &&
        sim_chance(w->s, shop->phase == BOOTING ? 10 : 70)) {
        shop_link_set(link_to(told, shop), true);
        member_take_push(told, shop);
    }
    if (shop->phase == BOOTING && w->s->timers.now_us >= shop->phase_ends_us)
        shop->phase = RUNNING;
    else if (shop->phase == STOPPING && w->s->timers.now_us >= shop->phase_ends_us)
        end_shop(w, shop);
}

/* ---- time ---- */

void shops_run_timers(struct shop_world *w, uint64_t us)
{
    struct timers *timers = &w->s->timers;
    uint64_t until_us = timers->now_us + us;
    for (uint64_t next = timers_next(timers); next < until_us && timers->now_us < until_us; next = timers_next(timers))
        timers_run(timers, next > timers->now_us ? next : timers->now_us + 1, 0);
    timers->now_us = until_us;
}

static void tick(struct shop_world *w, uint32_t request_percent)
{
    for (struct shop *shop = w->shops; shop <= w->shops + VISITOR; shop++)
        tick_shop(w, shop);
    for (struct shop_member *m = w->members; m < w->members + GATEWAYS; m++) {
        for (const struct shop_member *peer = w->members; peer < w->members + GATEWAYS; peer++)
            member_catch_up(m, peer);
        node_registry_review_visitors(&m->registry);
        for (uint32_t i = 0, first = sim_random(w->s, SHOPS); i <= VISITOR; i++)
            shop_link_tick(&m->links[(first + i) % (VISITOR + 1)]);
        if (sim_chance(w->s, request_percent))
            member_request(m, w->is_calm || sim_chance(w->s, 70) ? 0 : 1 + sim_random(w->s, RELEASES));
    }
}

/* The last turn is cut short, so that the next event meets calls and pulls under way. */
static void pass_time(struct shop_world *w, uint64_t us, uint32_t request_percent)
{
    sim_trace(w->s, "%u ms pass", (unsigned)(us / 1000));
    for (; us > TICK_US; us -= TICK_US) {
        tick(w, request_percent);
        shops_run_timers(w, TICK_US);
    }
    tick(w, request_percent);
    shops_run_timers(w, us / 10);
}

/* ---- events ---- */

static bool has_other_in_service(const struct shop_world *w, const struct shop *leaving)
{
    for (const struct shop *shop = w->shops; shop < w->shops + SHOPS; shop++)
        if (shop != leaving && shop->phase == RUNNING && shop->phase_ends_us + 3ULL * SECOND_US < w->s->timers.now_us)
            return true;
    return false;
}

static void visit(struct shop_world *w)
{
    struct shop *visitor = &w->shops[VISITOR];
    if (visitor->phase == DOWN)
        start_shop(w, visitor, VISITOR_RELEASE);
    shop_link_set(link_to(any_member(w), visitor), sim_chance(w->s, 80));
}

static void fault(struct shop_world *w, struct shop *shop)
{
    struct shop_member *m = any_member(w);
    uint32_t what = sim_random(w->s, 12);
    if (what < 2) {
        end_shop(w, shop);
    } else if (what < 4 && shop->phase != DOWN) {
        shop->hangs = !shop->hangs;
        sim_trace(w->s, "%s %s", shop->name, shop->hangs ? "hangs" : "goes on");
    } else if (what < 8) {
        link_to(m, shop)->is_cut = sim_chance(w->s, 40);
        shop_link_set(link_to(m, shop), false);
    } else if (what == 8) {
        shop->is_cordoned = !shop->is_cordoned;
        sim_trace(w->s, "%s is %s", shop->name, shop->is_cordoned ? "cordoned" : "uncordoned");
    } else if (what == 9) {
        m->is_split = !m->is_split;
        m->was_split = true;
        sim_trace(w->s, "%s %s the fleet", m->name, m->is_split ? "is split from" : "is back in");
    } else {
        member_restart(m, any_member(w));
    }
}

/* E-160: where nothing fails, a release's own function is served as soon as the nodes function can name its node,
 * whatever that has said a moment ago. */
static void ask_for_own_function(struct shop_world *w, const struct shop *shop)
{
    struct shop_member *m = any_member(w);
    bool has_offered = w->delivery == PULLED ? link_to(m, shop)->is_pulled : (m->pushes & shop->push) != 0;
    if (!w->is_calm || shop->phase != RUNNING || !shop_has_joined(w, shop) || !has_offered ||
        !link_to(m, shop)->state.has_started)
        return;
    pass_time(w, SECOND_US, 0);
    m->own_release = 0; /* An earlier request that waits for a boot may be answered after this one. */
    member_request(m, shop->release);
    pass_time(w, SECOND_US, 0);
    sim_rule(w->s, m->own_release == shop->release, "%s misses the function of %s", m->name, shop->name);
}

static void event(struct shop_world *w)
{
    struct shop *shop = &w->shops[sim_random(w->s, SHOPS)];
    w->s->step++;
    if (sim_chance(w->s, 30))
        ask_for_own_function(w, shop);
    if (sim_chance(w->s, 10))
        visit(w);
    else if (!w->is_calm && sim_chance(w->s, 55))
        fault(w, shop);
    else if (shop->phase == DOWN)
        start_shop(w, shop, 1 + sim_random(w->s, RELEASES));
    else if (shop->phase == RUNNING && (!w->is_calm || has_other_in_service(w, shop)))
        stop_shop(w, shop);
    if (sim_chance(w->s, 10))
        pass_time(w, sim_random(w->s, SETTLE_US), 5);
    else
        pass_time(w, sim_random(w->s, sim_chance(w->s, 50) ? SECOND_US : TICK_US), 40);
}

/* ---- what must hold after the events ---- */

static bool runs(const struct shop_world *w, uint32_t release)
{
    for (const struct shop *shop = w->shops; shop < w->shops + SHOPS; shop++)
        if (shop->phase == RUNNING && shop->release == release)
            return true;
    return false;
}

/* S-202: a lent function with [node()] stays with its lender, unless the borrower has offered it too. */
static bool may_have_lost_its_node(const struct shop_world *w, uint32_t release)
{
    for (const struct shop *shop = w->shops; shop < w->shops + SHOPS; shop++)
        if (shop->phase == RUNNING && shop->release == release && shop->own_release == release)
            return false;
    return w->naming == NAMES_ITSELF && runs(w, release);
}

static const struct shop *newest_shop(const struct shop_world *w)
{
    const struct shop *newest = NULL;
    for (const struct shop *shop = w->shops; shop < w->shops + SHOPS; shop++)
        if (shop->phase == RUNNING && (!newest || shop->started_us > newest->started_us))
            newest = shop;
    return newest;
}

/* Returns the first listed node of a release, or else the one that has run longest. Release 0 stands for any. */
static const struct shop *single_shop(const struct shop_world *w, uint32_t release)
{
    const struct shop *single = NULL;
    bool is_listed = w->delivery == PULLED && !w->by_pattern;
    for (const struct shop *shop = w->shops; shop < w->shops + SHOPS; shop++)
        if (shop->phase == RUNNING && (!release || shop->release == release) &&
            (!single || is_listed || shop->started_us < single->started_us))
            single = shop;
    return single;
}

static void ask(struct shop_member *m, uint32_t only_in)
{
    member_request(m, only_in);
    shops_run_timers(m->w, TICK_US);
    tick(m->w, 0);
    sim_rule(m->w->s, m->waiting.count == 0, "a request to %s waits although all nodes answer", m->name);
    sim_rule(m->w->s, m->answer_shop != VISITOR, "%s calls the visitor", m->name);
}

static uint32_t stored_release(const struct shop_member *m)
{
    const struct fun_config *fc = config_db_get(m->store.db, SLICE_LIT("shop"), SLICE_LIT("f0"), SLICE_NONE);
    return fc ? (uint32_t)fc->mfa.args.ptr[fc->mfa.args.len - 1] : 0;
}

static void check_member(const struct shop_world *w, struct shop_member *m, uint32_t serving)
{
    const struct shop *single = single_shop(w, w->delivery != PUSHED ? 0 : serving);
    sim_rule(w->s, stored_release(m) == serving, "%s has release %u, not %u", m->name, stored_release(m), serving);
    for (uint32_t i = 0; i < PROBES; i++) {
        ask(m, 0);
        const struct shop *shop = &w->shops[m->answer_shop];
        sim_rule(w->s, m->answer_release == shop->release, "%s answers wrongly", m->name);
        sim_rule(w->s, w->naming != NAMES_ITSELF || shop == single, "%s does not call %s", m->name, single->name);
    }
    for (uint32_t release = 1; release <= VISITOR_RELEASE; release++) {
        bool exists = runs(w, release);
        if (may_have_lost_its_node(w, release))
            continue;
        ask(m, release);
        bool may_be_missed = release < VISITOR_RELEASE;
        bool is_refused = strstr(m->error, "unsupported") || (may_be_missed && strstr(m->error, "unavailable"));
        sim_rule(w->s, exists ? m->answer_release == release : is_refused, "%s %s the function of release %u", m->name,
                 exists ? "lacks" : "keeps", release);
    }
}

static void check_members(struct shop_world *w, const struct shop *newest)
{
    bool is_by_start = w->delivery == PULLED && w->naming != NAMES_ITSELF;
    uint32_t serving = is_by_start ? newest->release : stored_release(&w->members[0]);
    sim_rule(w->s, runs(w, serving), "release %u serves, but does not run", serving);
    for (struct shop_member *m = w->members; m < w->members + GATEWAYS; m++)
        check_member(w, m, serving);
}

static void settle(struct shop_world *w)
{
    uint64_t nodes_delay_us = w->nodes_delay_us;
    sim_trace(w->s, "all heals");
    w->nodes_delay_us = 0;
    for (struct shop *shop = w->shops; shop < w->shops + SHOPS; shop++) {
        shop->hangs = shop->is_cordoned = false;
        for (struct shop_member *m = w->members; m < w->members + GATEWAYS; m++)
            m->is_split = link_to(m, shop)->is_cut = false;
    }
    pass_time(w, SECOND_US, 20);
    pass_time(w, SETTLE_US, 0);
    const struct shop *newest = newest_shop(w);
    if (newest)
        check_members(w, newest);
    w->nodes_delay_us = nodes_delay_us;
}

/* ---- a run ---- */

void shops_begin(struct shop_world *w, uint32_t gateways, enum offer_mode mode)
{
    w->mode = mode;
    slots_init(&w->calls, UINT16_MAX);
    for (uint32_t i = 0; i <= VISITOR; i++)
        (void)snprintf(w->shops[i].name, sizeof(w->shops[i].name), "s%u@h", i);
    for (uint32_t i = 0; i < gateways; i++) {
        w->members[i].w = w;
        w->members[i].mode = mode;
        (void)snprintf(w->members[i].name, sizeof(w->members[i].name), "g%u@h", i);
        member_start(&w->members[i]);
    }
}

void shops_end(struct shop_world *w, uint32_t gateways)
{
    for (uint32_t i = 0; i < gateways; i++)
        member_stop(&w->members[i]);
    sim_rule(w->s, timers_next(&w->s->timers) == UINT64_MAX, "a timer is armed after the end");
    for (uint32_t i = 0; i < w->pushes_count; i++)
        buf_fini(&w->pushes[i].config);
    slots_fini(&w->calls);
}

static void begin(struct shop_world *w)
{
    w->delivery = (enum delivery)sim_random(w->s, DELIVERIES);
    w->naming = (enum naming)sim_random(w->s, NAMINGS);
    w->by_pattern = sim_chance(w->s, 50);
    w->has_version = sim_chance(w->s, 50);
    w->retries = sim_chance(w->s, 50);
    w->is_calm = sim_chance(w->s, 25);
    if (w->naming == NAMES_BY_FUNCTION && sim_chance(w->s, 70)) {
        w->nodes_delay_us = w->is_calm ? TICK_US : 2 * SECOND_US; /* The FunConfigs' timeout is a second. */
        w->nodes_lag_us = SECOND_US;
    }
    sim_trace(w->s, "offers: mode=%d delivery=%d naming=%d by_pattern=%d retries=%d calm=%d", w->mode, w->delivery,
              w->naming, w->by_pattern, w->retries, w->is_calm);
    shops_begin(w, GATEWAYS, w->mode);
    start_shop(w, &w->shops[1], 1);
    start_shop(w, &w->shops[2], 1);
    pass_time(w, 4ULL * SECOND_US, 0);
    w->must_answer = w->is_calm;
}

/* A deploy ends, or is rolled back. */
static void keep_one_release(struct shop_world *w)
{
    const struct shop *kept = sim_chance(w->s, 50) ? newest_shop(w) : single_shop(w, 0);
    for (struct shop *shop = w->shops; kept && shop < w->shops + SHOPS; shop++)
        if (shop->phase == RUNNING && shop->release != kept->release)
            (w->is_calm || sim_chance(w->s, 50) ? stop_shop : end_shop)(w, shop);
}

/* S-202, S-203: one push, by a script or a running node, changes the functions of all nodes that it lists. The change
 * outlasts the pusher and the gateways, and no node's first push undoes it for the others. */
static void change_at_run_time(struct shop_world *w)
{
    if (w->delivery != PUSHED || w->mode == OFFERS_OWN || !newest_shop(w))
        return;
    keep_one_release(w);
    settle(w);
    const struct shop *oldest = single_shop(w, 0);
    bool by_script = (w->naming == NAMES_LIST || w->naming == NAMES_BY_FUNCTION) && sim_chance(w->s, 50);
    struct shop pusher = by_script ? w->shops[VISITOR] : *oldest;
    pusher.release = oldest->release % RELEASES + 1;
    w->is_changing = true;
    if (!by_script)
        w->shops[oldest - w->shops].own_release = pusher.release;
    member_take_push(any_member(w), &pusher);
    w->pushes[w->pushes_count - 1].shop = by_script ? &w->shops[VISITOR] : oldest;
    w->is_changing = w->is_calm = w->must_answer = false;
    for (struct shop *shop = w->shops; shop < w->shops + SHOPS; shop++) {
        shop->release = pusher.release;
        shop->push = pusher.push;
    }
    settle(w);
    for (uint32_t n = sim_random(w->s, EVENTS_MAX / 2); n > 0; n--)
        event(w);
    settle(w);
}

static void run(struct sim *s, enum offer_mode mode)
{
    struct shop_world w = {.s = s, .mode = mode};
    begin(&w);
    for (uint32_t round = 0; round < ROUNDS; round++) {
        for (uint32_t n = sim_random(s, EVENTS_MAX); n > 0; n--)
            event(&w);
        settle(&w);
    }
    keep_one_release(&w);
    settle(&w);
    change_at_run_time(&w);
    change_at_run_time(&w);
    shops_end(&w, GATEWAYS);
}

void sim_offers_run(struct sim *s)
{
    run(s, sim_chance(s, 50) ? OFFERS_OWN : OFFERS_BORROWED);
}
