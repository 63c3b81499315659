/*
 * request_admit.c: see request_admit.h. A call needs a place of its function and one of each bound that it fits. It
 * takes all of them or none, so a request that waits for a narrow bound holds nothing of a wide one.
 *
 * Invariant: a call is sent only while it holds its places, and to the node on which it holds them.
 */
#include "request_admit.h"

#include "request_queue.h"
#include "request_refresh.h"
#include "request_room.h"
#include "request_share.h"
#include "request_wait.h"

/* The part of its timeout for which a call waits. */
enum { LASTING_ONE_IN = 10, BURST_ONE_IN = 2 };
enum { REFRESH_US = 1000000 };

/* Whom a request lets go first. */
enum courtesy {
    AFTER_NOBODY,   /* It has its turn. */
    AFTER_ITS_LANE, /* those who wait for the same */
    AFTER_ALL       /* also those who have yet to look at a place that has just come free */
};

/* What a request has found no room for. */
struct lack {
    uint16_t index; /* in function_load.places */
    struct place_need need;
};

static const struct failure no_memory = {.ending = ENDING_REFUSED, .what = "no memory to count a call"};

static bool is_fair(const struct request *r)
{
    return is_on(r->gw->o.set.fair_admission);
}

static bool is_ruled(const struct request *r)
{
    return is_on(r->gw->o.set.auto_limit) && request_response_type(r) == RESPONSE_SYNC;
}

static bool is_job(const struct request *r)
{
    return is_fair(r) && request_response_type(r) != RESPONSE_SYNC;
}

static uint64_t timeout_us_of(const struct request *r)
{
    return (uint64_t)(r->fc->timeout_ms ? r->fc->timeout_ms : TIMEOUT_INFINITY_MS) * 1000;
}

/* Returns the record of its function, or NULL without memory. */
static inline struct function_load *enter_function(struct request *r)
{
    struct request_admission *a = &r->admission;
    if (!a->function && (a->function = function_of(r->gw, r->fc)) != NULL) {
        a->function->requests++;
        rush_arrived(&a->function->rush, r->gw->o.timers->now_us);
    }
    return a->function;
}

/* A reload may have brought bounds while the request has waited. Without memory, a later call adds them. */
static void follow_reload(const struct request *r)
{
    (void)!function_of(r->gw, r->fc);
}

/* ---- taking places ---- */

static bool others_wait(const struct places *p, struct place_need need)
{
    const struct lane *lane = p->waiting > 0 ? places_find_lane(p, need) : NULL;
    return lane && !queue_is_empty(&lane->queue);
}

static bool must_yield(const struct places *p, struct place_need need, enum courtesy courtesy)
{
    return courtesy != AFTER_NOBODY && ((courtesy == AFTER_ALL && p->has_new_room) || others_wait(p, need));
}

/* Takes all places on that node and returns true, or else sets lack->index. lack->need names its lanes. */
static bool take_on(struct request *r, uint64_t node, enum courtesy courtesy, struct lack *lack)
{
    struct request_admission *a = &r->admission;
    const struct place_need need = {node, lack->need.is_job};
    for (uint16_t i = 0; i < a->function->places_count; i++) {
        struct places *p = a->function->places[i];
        if (must_yield(p, lack->need, courtesy) || !places_take(p, need)) {
            lack->index = i;
            while (i > 0)
                places_undo(a->function->places[--i], need);
            return false;
        }
    }
    a->held = a->function->places_count;
    a->need = need;
    a->next_node = 0;
    return true;
}

/* The same on any node that suits the request. It sets all of *lack. */
static bool take_all(struct request *r, enum courtesy courtesy, struct lack *lack)
{
    const struct function_load *f = r->admission.function;
    struct room_nodes nodes;
    *lack = (struct lack){.need.is_job = is_job(r)};
    if (!f->counts_nodes)
        return take_on(r, 0, courtesy, lack);
    room_find_nodes(r, &nodes);
    lack->need.nodes = nodes.probed;
    if (nodes.probed != 0 && courtesy != AFTER_NOBODY && take_on(r, nodes.probed, courtesy, lack))
        return true;
    lack->need.nodes = nodes.set;
    for (uint32_t i = 0; i < nodes.count; i++) {
        if (take_on(r, nodes.id[i], courtesy, lack))
            return true;
        if (!f->places[lack->index]->is_per_node)
            break;
    }
    return false;
}

/* ---- waiting ---- */

static struct places *awaited(const struct request *r)
{
    return r->admission.function->places[r->admission.awaited];
}

static bool join_lane(struct request *r, struct lane *lane)
{
    r->admission.lane = lane && places_wait(awaited(r), lane, r) ? lane : NULL;
    return r->admission.lane != NULL;
}

static void leave_lane(struct request *r)
{
    places_leave(awaited(r), r->admission.lane, r);
    r->admission.lane = NULL;
}

static const struct failure *count_refusal(const struct request *r, struct lane *lane)
{
    static const struct failure overloaded = {.ending = ENDING_REFUSED,
                                              .what = "the function is overloaded",
                                              .words = "it runs as many calls as its automatic limit allows"};
    static const struct failure bounded = {.ending = ENDING_REFUSED,
                                           .what = "the function is busy",
                                           .words = "as many calls run as functions[].max_running allows"};
    static const struct failure node_bounded = {.ending = ENDING_REFUSED,
                                                .what = "the function is busy",
                                                .words =
                                                    "as many calls run as functions[].max_running_per_node allows"};
    struct function_load *f = r->admission.function;
    places_refuse(awaited(r), lane, timeout_us_of(r) / BURST_ONE_IN);
    if (awaited(r) != &f->own)
        return awaited(r)->is_per_node ? &node_bounded : &bounded;
    overload_refused(&f->overload, r->gw->o.timers->now_us);
    function_follow_limit(f);
    return &overloaded;
}

/* A call that has begun again after a failure must not be told that nothing has run. */
static const struct failure *refusal_of(const struct request *r, struct lane *lane)
{
    const struct failure *f = count_refusal(r, lane);
    return r->tries.may_have_run ? &admit_no_room_for_retry : f;
}

const struct failure admit_no_room_for_retry = {.kind = FAILURE_INTERNAL,
                                                .what = "the call has failed, and there is no room for its retry"};

/* By now an HTTP caller may have had its 202. */
static void on_waited_too_long(struct timer *t)
{
    struct request *r = waiter_of_timer(t);
    if (request_is_promised(r))
        return;
    const struct failure *f = refusal_of(r, r->admission.lane);
    leave_lane(r);
    wait_end(r);
    r->go_on(r, f);
}

/* The nodes are put in order once more when the call is sent. A key's unknown node is awaited then. */
static void refresh_nodes(struct request *r)
{
    r->admission.refreshed_us = r->gw->o.timers->now_us;
    r->admission.next_node = 0;
    (void)!choice_refresh(r);
    wait_count_again(r);
}

/* E-170: a queue may last long enough for nodes to be added. */
static void look_for_new_nodes(struct request *r)
{
    const struct request_admission *a = &r->admission;
    if (a->function->counts_nodes && r->gw->o.timers->now_us - a->refreshed_us >= REFRESH_US)
        refresh_nodes(r);
}

/* Is gateway.on_turn. A request that lacks other places, or has other nodes by now, goes to their lane. */
static bool on_turn(struct request *r)
{
    struct request_admission *a = &r->admission;
    struct lack lack;
    follow_reload(r);
    look_for_new_nodes(r);
    bool has_all = take_all(r, AFTER_NOBODY, &lack);
    if (!has_all && lack.index == a->awaited && places_find_lane(awaited(r), lack.need) == a->lane)
        return false;
    places_note_turn(awaited(r), a->lane);
    leave_lane(r);
    a->awaited = lack.index;
    if (has_all && request_is(r, REQUEST_CHECKING)) /* Its hook or callback is next. */
        refresh_nodes(r);
    if (has_all || !join_lane(r, places_lane(awaited(r), lack.need))) {
        wait_end(r);
        r->go_on(r, has_all ? NULL : &no_memory);
    }
    return true;
}

void admit_init(struct gateway *gw)
{
    gw->on_turn = on_turn;
}

/* In a lasting queue the time counts from the request's arrival, so that an ordered line does not grow behind it. */
static uint64_t lasting_until_us(const struct request *r)
{
    return r->since_us + timeout_us_of(r) / LASTING_ONE_IN;
}

/* Returns why the request cannot wait, or NULL if it does. */
static const struct failure *begin_wait(struct request *r, const struct lack *lack)
{
    uint64_t now_us = r->gw->o.timers->now_us, patience_us = timeout_us_of(r) / BURST_ONE_IN;
    r->admission.awaited = lack->index;
    r->admission.refreshed_us = now_us;
    struct lane *lane = places_lane(awaited(r), lack->need);
    if (!lane)
        return &no_memory;
    bool is_burst = is_fair(r) && awaited(r)->match && lane_is_burst(lane, patience_us, now_us);
    uint64_t until_us = is_burst ? now_us + patience_us : lasting_until_us(r);
    if (until_us <= now_us && !request_is_promised(r))
        return refusal_of(r, lane);
    return wait_until(r, AWAITS_BOUND, NULL, until_us, on_waited_too_long) && join_lane(r, lane) ? NULL : &no_memory;
}

/* ---- admission ---- */

/* Gives up what the request has for a function that a hook or a restart has replaced. */
static void drop_outdated(struct request *r)
{
    const struct request_admission *a = &r->admission;
    if (a->function && a->function != function_of(r->gw, r->fc))
        admit_forget(r);
    else if (a->held > 1 && a->need.is_job != is_job(r))
        admit_release(r);
}

bool admit_is_bounded(struct request *r)
{
    drop_outdated(r);
    const struct function_load *f = enter_function(r);
    for (uint16_t i = 1; f && i < f->places_count; i++) /* The first are the function's own. */
        if (f->places[i]->max != PLACES_UNLIMITED)
            return true;
    return false;
}

static bool lacks_room_on_all(struct places *p, const struct room_nodes *nodes, bool as_job)
{
    for (uint32_t i = 0; i < nodes->count; i++)
        if (!places_are_full(p, (struct place_need){nodes->id[i], as_job}))
            return others_wait(p, (struct place_need){nodes->set, as_job});
    return true;
}

bool admit_would_wait(struct request *r)
{
    if (r->gw->bounds_count == 0 || !admit_is_bounded(r) || r->admission.held > 0)
        return false;
    const struct function_load *f = r->admission.function;
    struct room_nodes nodes = {.count = 1};
    if (f->counts_nodes)
        room_find_nodes(r, &nodes);
    for (uint16_t i = 0; i < f->places_count; i++)
        if (lacks_room_on_all(f->places[i], &nodes, is_job(r)))
            return true;
    return false;
}

enum step admit_step(struct request *r, struct failure *f)
{
    struct lack lack;
    bool has_time = r->gw->o.timers->now_us < lasting_until_us(r);
    if (r->admission.held > 0 || take_all(r, has_time ? AFTER_ALL : AFTER_ITS_LANE, &lack)) {
        admit_prefer_held_node(r);
        return STEP_NEXT;
    }
    const struct failure *refused = begin_wait(r, &lack);
    return refused ? step_failed(f, *refused) : STEP_AGAIN;
}

static void start_slowly(struct request *r)
{
    struct failure f = no_memory;
    drop_outdated(r);
    enum step step = enter_function(r) ? admit_step(r, &f) : STEP_FAILED;
    if (step == STEP_AGAIN)
        share_step_back(r);
    else
        r->go_on(r, step == STEP_FAILED ? &f : NULL);
}

void admit_start(struct request *r, go_on_fn *go_on)
{
    struct function_load *f = r->admission.function ? NULL : enter_function(r);
    bool is_unbounded = f && f->places_count == 1 && f->own.waiting == 0;
    r->go_on = go_on;
    if (is_unbounded && places_take(&f->own, r->admission.need)) {
        r->admission.held = 1;
        go_on(r, NULL);
    } else {
        start_slowly(r);
    }
}

void admit_prefer_held_node_slowly(struct request *r)
{
    if (r->admission.held > 0)
        room_prefer_node(r, r->admission.need.nodes);
}

bool admit_on_node_slowly(struct request *r, struct slice node)
{
    struct request_admission *a = &r->admission;
    uint64_t id = a->function->counts_nodes ? places_node_id(r->gw, node) : 0;
    struct lack lack = {.need = {id, is_job(r)}};
    if (a->held > 0 && a->need.nodes == id)
        return true;
    if (a->held > 0) /* The node of its place has not taken it, and would only be chosen again. */
        a->next_node = id;
    admit_release(r);
    return take_on(r, id, AFTER_ITS_LANE, &lack);
}

bool admit_is_crowded(const struct request *r)
{
    const struct function_load *f = r->admission.function;
    for (uint16_t i = 0; i < f->places_count; i++) {
        const struct places *p = f->places[i];
        if (!p->is_per_node && (others_wait(p, r->admission.need) || p->taken.calls > p->max))
            return true;
    }
    return is_ruled(r) && overload_is_sinking(&f->overload);
}

bool admit_holds_bound(const struct request *r)
{
    return r->admission.held > 1;
}

bool admit_retry(struct request *r)
{
    struct lack lack;
    follow_reload(r);
    return r->admission.function->counts_nodes || take_all(r, AFTER_ITS_LANE, &lack);
}

bool admit_retry_may_wait(const struct request *r)
{
    const struct function_load *f = r->admission.function;
    for (uint16_t i = 0; i < f->places_count; i++) {
        const struct places *p = f->places[i];
        if (p->refused > 0 && r->gw->o.timers->now_us - p->refused_us < timeout_us_of(r) / BURST_ONE_IN)
            return false;
    }
    return is_fair(r);
}

void admit_release(struct request *r)
{
    struct request_admission *a = &r->admission;
    for (uint16_t i = 0; i < a->held; i++)
        places_give(a->function->places[i], a->need);
    a->held = 0;
}

void admit_pause(struct request *r)
{
    r->admission.next_node = 0;
    if (is_fair(r) && admit_holds_bound(r))
        admit_release(r);
}

void admit_forget(struct request *r)
{
    if (r->admission.lane) {
        leave_lane(r);
        wait_end_if(r, AWAITS_BOUND);
    }
    if (r->admission.held > 0)
        admit_release(r);
    if (r->admission.function)
        r->admission.function->requests--;
    r->admission = (struct request_admission){0};
}

/* ---- what health and the automatic limit hear ---- */

void admit_note_overflow(struct request *r)
{
    if (enter_function(r))
        r->admission.function->overflowed_us = r->gw->o.timers->now_us;
}

void admit_note_sent(struct request *r)
{
    struct function_load *f = r->admission.function;
    r->admission.is_watched = is_ruled(r);
    if (!r->admission.is_watched)
        return;
    overload_sent(&f->overload, f->own.taken.calls, r->gw->o.timers->now_us);
    function_follow_limit(f);
}

void admit_note_end(struct request *r, enum overload_end end)
{
    struct function_load *f = r->admission.function;
    if (end == OVERLOAD_RETURNED)
        rush_returned(&f->rush, r->gw->o.timers->now_us - r->tries.called_us);
    if (!r->admission.is_watched)
        return;
    const struct overload_call call = {end, r->tries.called_us, asker_client(r->asker)};
    overload_ended(&f->overload, &call, r->gw->o.timers->now_us);
    r->admission.is_watched = false;
    function_follow_limit(f);
}
