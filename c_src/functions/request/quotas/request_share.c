/*
 * request_share.c: what a request takes of what all share, given out by the rule of asker.h: its place among those in
 * flight, the memory that it keeps, a place for its work when that runs beside the channel (E-210), and the wait for
 * one.
 *
 * Those who wait are served in turn, one request each. Who has had no place for queue_timeout_ms is told so, and a call
 * whose client cannot be told goes on waiting (E-9513). A stream needs its place for its first call only; then it waits
 * for its producer, which costs nothing here.
 *
 * An acknowledged call that is queued counts in its asker's struct queued_calls, and not in what the asker holds.
 * So a backlog takes nothing from the shares of its client's other calls (E-3103).
 *
 * Invariant: what a request has taken is given back in share_release(), whatever ended it.
 */
#include "request_share.h"

#include <stdlib.h>

#include "../record/request_state.h"
#include "../report/request_report.h"
#include "base/shared_clients.h"
#include "channel_order.h"
#include "request_queue.h"

/* Askers who wait and may have nothing more are passed over, but not thousands of them for each place that gets free. */
enum { PASSED_OVER_MAX = 32 };
enum { NEWCOMERS_ONE_IN = 10 }; /* the part of a pool that is kept for askers without a place */

/* Limits how many requests run in the background at a time (E-210). There is one pool for async and none requests, and
 * one for streams. */
struct pool {
    struct common places;
    struct common room; /* the capacity of the queue */
    struct queue queue;
    struct gateway_pool counts;
};

/* What all clients share. */
struct shares {
    struct common in_flight;
    struct common kept;            /* the memory that requests use, against requests.max_kept_bytes */
    struct queued_calls queued;    /* the queued calls' part of in_flight and kept, which counts in no client's quota */
    struct pool pools[POOL_KINDS];
    struct asker others;           /* the one quota for all requests that do not come from a client */
    struct request_list abandoned; /* the requests in REQUEST_ABANDONED */
    bool queue_held;               /* whether queued requests must not start now */
};

/* True when a limit says no; without limits the shares are all there is. */
static bool refuse_at(const struct gateway *gw, enum limit which, const struct session *who)
{
    return !gw->o.limits || limit_refuse(gw->o.limits, which, 0, who->ip_address);
}

/* Of one client: of a user, or, since many may share an address, of a socket without one. */
static size_t in_flight_of(const struct asker *a, const struct request_list *waiting)
{
    if (a->is_user)
        return a->held[COMMON_REQUESTS];
    return waiting->of_socket ? *waiting->of_socket : 0;
}

/* Workers tell each other of a user's requests in steps of a 64th of the limit, so most users never cost a lock. */
static uint32_t publishing_step(const struct client_limits *l)
{
    return l->value[LIMIT_CLIENT_IN_FLIGHT] / 64 + 1;
}

static bool client_has_room(const struct client_limits *l, const struct asker *a, const struct request_list *waiting)
{
    uint32_t next = (uint32_t)in_flight_of(a, waiting) + 1, max = l->value[LIMIT_CLIENT_IN_FLIGHT];
    if (l->shared && a->is_user && next % publishing_step(l) == 0)
        return shared_count_fits(l->shared, SHARED_USER_REQUESTS, a->id, next, max);
    return next <= max;
}

size_t share_others_in_flight(const struct request *r)
{
    const struct client_limits *l = r->gw->o.limits;
    size_t count = in_flight_of(r->asker, r->waiting);
    if (count > 0 && list_linked(&r->in_channel))
        count--;
    if (l->shared && r->asker->is_user && count + 1 >= publishing_step(l))
        count += shared_count_others(l->shared, SHARED_USER_REQUESTS, r->asker->id);
    return count;
}

/* The asker's requests in flight were `before` a moment ago. */
static void publish_in_flight(const struct client_limits *l, struct asker *a, uint32_t before)
{
    if (!l || !l->shared || !a->is_user)
        return;
    uint32_t step = publishing_step(l), now = a->held[COMMON_REQUESTS];
    if (now / step == before / step && (now > 0 || !a->published))
        return;
    shared_count_set(l->shared, SHARED_USER_REQUESTS, a->id, now - now % step);
    a->published = now >= step;
}

static struct queued_calls queued_of(const struct gateway *gw, const struct asker *a)
{
    const struct queued_calls *queued = queue_calls_of(&gw->shares->pools[POOL_ASYNC].queue, a);
    return queued ? *queued : (struct queued_calls){0};
}

/* A socket's count includes its queued calls, which are known only for its whole address. */
static bool socket_has_room_beside_queue(const struct gateway *gw, const struct asker *a, const struct request_list *waiting)
{
    return !a->is_user && in_flight_of(a, waiting) < gw->o.limits->value[LIMIT_CLIENT_IN_FLIGHT] + queued_of(gw, a).calls;
}

/* The counter for the narrowest of channel, socket and user that has max requests in flight by itself. */
static enum metric counter_of_scope(const struct request_list *waiting, uint32_t max)
{
    if (waiting->count >= max)
        return METRIC_LIMIT_CHANNEL_IN_FLIGHT;
    return waiting->of_socket && *waiting->of_socket >= max ? METRIC_LIMIT_SOCKET_IN_FLIGHT : METRIC_LIMIT_USER_IN_FLIGHT;
}

struct asker *share_asker_of_rpc(const struct gateway *gw)
{
    return &gw->shares->others;
}

const struct common *share_memory(const struct gateway *gw)
{
    return &gw->shares->kept;
}

void share_keep_for(struct gateway *gw, struct asker *a, size_t bytes_before, size_t bytes)
{
    asker_take(a, &gw->shares->kept, bytes - bytes_before);
    gw->o.metrics->value[METRIC_REQUESTS_KEPT_BYTES] = gw->shares->kept.used;
}

/* A user's queued calls are counted separately from its other calls (E-3103), so both are added.
 * Without a user, the limit applies to the socket. */
bool share_uses_half_its_limit(const struct request *r)
{
    const struct client_limits *limits = r->gw->o.limits;
    const struct queued_calls *queued = queue_calls_of(&r->gw->shares->pools[POOL_ASYNC].queue, r->asker);
    size_t calls = r->waiting->of_socket ? *r->waiting->of_socket : 0;
    if (r->asker->is_user)
        calls = r->asker->held[COMMON_REQUESTS] + (queued ? queued->calls : 0);
    return limits && 2 * calls >= limits->value[LIMIT_CLIENT_IN_FLIGHT];
}

const char *share_why_no_record(const struct gateway *gw, const struct request_list *waiting, const struct session *who,
                                size_t bytes)
{
    const struct asker *a = waiting->asker ? waiting->asker : &gw->shares->others;
    if (waiting->closing)
        return "its connection is about to be closed, in a stop or an upgrade";
    if (!asker_fits(a, &gw->shares->in_flight, 1) && refuse_at(gw, LIMIT_IN_FLIGHT, who))
        return "its client has its share of requests.max_in_flight";
    if (!asker_fits(a, &gw->shares->kept, bytes) && refuse_at(gw, LIMIT_KEPT_BYTES, who))
        return "its client has its share of requests.max_kept_bytes";
    if (!gw->o.limits || client_has_room(gw->o.limits, a, waiting) || socket_has_room_beside_queue(gw, a, waiting))
        return NULL;
    metric_inc(gw->o.limits->metrics, counter_of_scope(waiting, gw->o.limits->value[LIMIT_CLIENT_IN_FLIGHT]));
    return refuse_at(gw, LIMIT_CLIENT_IN_FLIGHT, who) ? "its client has reached requests.max_in_flight_per_client" : NULL;
}

static void count_in_flight(struct request *r, int by)
{
    r->waiting->count += by;
    if (r->waiting->of_socket)
        *r->waiting->of_socket += by;
    bool is_abandoned = r->waiting == &r->gw->shares->abandoned;
    r->gw->o.metrics->value[is_abandoned ? METRIC_REQUESTS_ABANDONED : METRIC_REQUESTS_IN_FLIGHT] += (uint64_t)by;
}

/* Moves so much from what the asker holds to its queued calls. Less is more than SIZE_MAX: the sums come out right. */
static void move_to_queued(const struct request *r, size_t calls, size_t bytes)
{
    struct queued_calls *own = queue_calls_of(&r->gw->shares->pools[POOL_ASYNC].queue, r->asker), *all = &r->gw->shares->queued;
    uint32_t before = r->asker->held[COMMON_REQUESTS];
    *own = (struct queued_calls){own->calls + calls, own->bytes + bytes};
    *all = (struct queued_calls){all->calls + calls, all->bytes + bytes};
    r->asker->held[COMMON_REQUESTS] -= (uint32_t)calls;
    r->asker->held[COMMON_REQUEST_BYTES] -= (uint32_t)bytes;
    publish_in_flight(r->gw->o.limits, r->asker, before);
}

static bool has_fair_queue(const struct request *r)
{
    return r->share.pool == POOL_ASYNC;
}

static inline void count_if_queued(struct request *r)
{
    if (r->share.place != PLACE_AWAITED || !has_fair_queue(r) || !list_linked(&r->in_channel))
        return;
    r->share.is_queued = true;
    move_to_queued(r, 1, r->share.weight);
}

static inline void uncount_queued(struct request *r)
{
    if (!r->share.is_queued)
        return;
    r->share.is_queued = false;
    move_to_queued(r, SIZE_MAX, -r->share.weight);
}

static void set_weight(struct request *r, size_t bytes)
{
    asker_take(r->asker, &r->gw->shares->kept, bytes - r->share.weight);
    if (r->share.is_queued)
        move_to_queued(r, 0, bytes - r->share.weight);
    r->share.weight = bytes;
    r->gw->o.metrics->value[METRIC_REQUESTS_KEPT_BYTES] = r->gw->shares->kept.used;
}

void share_weigh(struct request *r)
{
    if (!list_linked(&r->in_channel))
        return;
    set_weight(r, sizeof(*r) + r->text.cap + r->args.cap + r->held.bytes.cap + r->share.attached);
}

void share_enter(struct request *r)
{
    if (list_linked(&r->in_channel))
        return;
    list_append(channel_order_place(r), &r->in_channel);
    count_in_flight(r, 1);
    asker_take(r->asker, &r->gw->shares->in_flight, 1);
    publish_in_flight(r->gw->o.limits, r->asker, r->asker->held[COMMON_REQUESTS] - 1);
    count_if_queued(r);
}

void share_leave(struct request *r)
{
    if (!list_linked(&r->in_channel))
        return;
    uncount_queued(r);
    list_remove(&r->in_channel);
    count_in_flight(r, -1);
    asker_give(r->asker, &r->gw->shares->in_flight, 1);
    publish_in_flight(r->gw->o.limits, r->asker, r->asker->held[COMMON_REQUESTS] + 1);
    set_weight(r, 0);
}

void share_abandon(struct request *r)
{
    list_remove(&r->in_channel);
    count_in_flight(r, -1);
    r->waiting = &r->gw->shares->abandoned;
    list_append(&r->waiting->head, &r->in_channel);
    count_in_flight(r, 1);
    share_weigh(r);
}

const struct request_list *share_abandoned(const struct gateway *gw)
{
    return &gw->shares->abandoned;
}

/* -- places for work --------------------------------------------------------------------------- */

static void pool_init(struct pool *p, const struct requests_settings *set, enum common_kind places, enum common_kind room)
{
    p->places = (struct common){places, set->async_limit, 0};
    p->room = (struct common){room, set->async_queue, 0};
    queue_init(&p->queue);
}

static struct pool *pool_of(const struct request *r)
{
    return &r->gw->shares->pools[r->share.pool];
}

static bool fits_place(const struct pool *p, const struct asker *a)
{
    bool is_scarce = common_free(&p->places) <= p->places.total / NEWCOMERS_ONE_IN;
    return asker_fits(a, &p->places, 1) && (!is_scarce || a->held[p->places.kind] == 0);
}

bool share_has_free_place(const struct request *r)
{
    return !queue_has_asker(&pool_of(r)->queue, r->asker) && fits_place(pool_of(r), r->asker);
}

/* E-3103: the limits of share_why_no_record(), with the asker's queued calls counted. Those of all have half of the memory. */
static const char *why_backlog_is_full(const struct request *r, size_t bytes)
{
    const struct gateway *gw = r->gw;
    const struct session *who = request_session(r);
    const struct queued_calls own = queued_of(gw, r->asker);
    size_t entering = !list_linked(&r->in_channel);
    size_t of_client = in_flight_of(r->asker, r->waiting) + (r->asker->is_user ? own.calls : 0) + entering;
    if (gw->shares->queued.calls == 0 || !who)
        return NULL;
    if (own.bytes + bytes + gw->shares->queued.bytes > gw->shares->kept.total / 2 && refuse_at(gw, LIMIT_KEPT_BYTES, who))
        return "queued calls share half of requests.max_kept_bytes";
    if (!asker_fits(r->asker, &gw->shares->in_flight, own.calls + entering) && refuse_at(gw, LIMIT_IN_FLIGHT, who))
        return "its client has its share of requests.max_in_flight";
    if (gw->o.limits && of_client > gw->o.limits->value[LIMIT_CLIENT_IN_FLIGHT] && refuse_at(gw, LIMIT_CLIENT_IN_FLIGHT, who))
        return "its client has reached requests.max_in_flight_per_client";
    return NULL;
}

const char *share_why_no_room(struct request *r, bool may_wait_first, size_t bytes)
{
    r->share.pool = r->fc->response_type == RESPONSE_STREAM ? POOL_STREAM : POOL_ASYNC;
    if (!may_wait_first && share_has_free_place(r))
        return NULL;
    if (!asker_fits(r->asker, &pool_of(r)->room, 1))
        return "its client has its share of requests.async_queue";
    return has_fair_queue(r) ? why_backlog_is_full(r, sizeof(*r) + 2 * bytes) : NULL; /* as JSON, and as terms */
}

bool share_reserve(struct request *r, bool may_wait_first)
{
    struct asker *a = r->asker;
    struct pool *p = pool_of(r);
    if (!may_wait_first && share_has_free_place(r)) {
        asker_take(a, &p->places, 1);
        r->share.place = PLACE_HELD;
    } else if (queue_reserve(&p->queue, r)) {
        asker_take(a, &p->room, 1);
        r->share.place = PLACE_AWAITED;
        count_if_queued(r);
    }
    return r->share.place != PLACE_NONE;
}

bool share_is_ample(const struct request *r)
{
    const struct gateway *gw = r->gw;
    const struct common *const commons[] = {&pool_of(r)->room, &gw->shares->in_flight, &gw->shares->kept};
    for (size_t i = 0; i < ARRAY_SIZE(commons); i++)
        if (3 * commons[i]->used >= common_free(commons[i]))
            return false;
    return !gw->o.limits || in_flight_of(r->asker, r->waiting) <= gw->o.limits->value[LIMIT_CLIENT_IN_FLIGHT] / 4;
}

static void start(struct request *r)
{
    bool is_first = !r->share.has_started;
    r->share.has_started = true;
    pool_of(r)->counts.running += is_first;
    if (is_first && r->telemetry.is_on)
        tell_task_start(r);
    r->go_on(r, NULL);
}

static void leave_queue(struct request *r)
{
    struct pool *p = pool_of(r);
    if (list_linked(&r->in_queue))
        p->counts.queued--;
    uncount_queued(r);
    queue_leave(&p->queue, r);
    wait_end_if(r, AWAITS_POOL);
    asker_give(r->asker, &p->room, 1);
}

static void take_awaited_place(struct request *r)
{
    leave_queue(r);
    asker_take(r->asker, &pool_of(r)->places, 1);
    r->share.place = PLACE_HELD;
}

static void run_pool(struct pool *p)
{
    for (unsigned passed = 0; passed < PASSED_OVER_MAX && common_free(&p->places) && !queue_is_empty(&p->queue); passed++) {
        struct request *r = queue_next(&p->queue);
        if (!fits_place(p, r->asker))
            continue;
        take_awaited_place(r);
        start(r);
        passed = 0;
    }
}

/* Starts queued requests while there are places. One that ends at once gives its place back from within: the flag
 * keeps that from running the queue a second time, level by level. */
void share_queue_run(struct gateway *gw)
{
    if (gw->shares->pools[POOL_ASYNC].counts.queued + gw->shares->pools[POOL_STREAM].counts.queued == 0)
        return;
    if (gw->shares->queue_held || gw->is_ending)
        return;
    gw->shares->queue_held = true;
    for (int kind = 0; kind < POOL_KINDS; kind++)
        run_pool(&gw->shares->pools[kind]);
    gw->shares->queue_held = false;
}

void share_hold_queue(struct gateway *gw, bool is_held)
{
    gw->shares->queue_held = is_held;
}

static void on_waited_too_long(struct timer *t)
{
    static const struct failure waits = {.what = "an acknowledged call still waits for a place",
                                         .words = "its service is slow, or requests.async_limit is too low"};
    struct request *r = waiter_of_timer(t);
    /* What may have run has no can_retry. */
    const struct failure f = {.kind = r->tries.may_have_run ? FAILURE_INTERNAL : FAILURE_UNAVAILABLE,
                              .what = "no place was free in time",
                              .words = "requests.queue_timeout_ms"};
    switch (request_listener(r)) {
    case LIVENESS_SHOWN:
        metric_inc(r->gw->o.metrics, METRIC_REQUESTS_QUEUE_TIMEOUT);
        r->go_on(r, &f);
        break;
    case LIVENESS_ASKED:
        wait_move_timer(r, REQUEST_LOOK_AGAIN_US);
        break;
    case LIVENESS_UNKNOWN:
        request_log(r, &waits, NULL);
        break;
    }
}

bool share_can_start(const struct request *r)
{
    return r->share.place == PLACE_HELD || share_has_free_place(r);
}

void share_start(struct request *r, go_on_fn *go_on)
{
    struct gateway *gw = r->gw;
    r->go_on = go_on;
    if (r->share.place == PLACE_AWAITED && share_has_free_place(r))
        take_awaited_place(r);
    if (r->share.place == PLACE_HELD) {
        start(r);
        return;
    }
    pool_of(r)->counts.queued++;
    queue_add(&pool_of(r)->queue, r);
    if (!wait_at_most(r, AWAITS_POOL, (uint64_t)gw->o.set.queue_timeout_ms * 1000, on_waited_too_long))
        wait_begin(r, AWAITS_POOL, NULL);
}

void share_step_back(struct request *r)
{
    struct pool *p = pool_of(r);
    if (r->share.place != PLACE_HELD || !asker_fits(r->asker, &p->room, 1) || !queue_reserve(&p->queue, r))
        return;
    asker_take(r->asker, &p->room, 1);
    asker_give(r->asker, &p->places, 1);
    r->share.place = PLACE_AWAITED;
    count_if_queued(r);
    share_queue_run(r->gw);
}

static void leave_place(struct request *r)
{
    if (r->share.place == PLACE_HELD)
        asker_give(r->asker, &pool_of(r)->places, 1);
    else if (r->share.place == PLACE_AWAITED)
        leave_queue(r);
    r->share.place = PLACE_NONE;
}

void share_place_free(struct request *r)
{
    leave_place(r);
    share_queue_run(r->gw);
}

void share_release(struct request *r)
{
    struct gateway_pool *counts = &pool_of(r)->counts;
    leave_place(r);
    if (!r->share.has_started)
        return;
    r->share.has_started = false;
    counts->running--;
    counts->executed++;
    counts->failed += r->failed;
    if (r->telemetry.is_on)
        tell_task_end(r);
}

struct gateway_pool gateway_pool(const struct gateway *gw, bool stream, uint32_t *idle)
{
    const struct pool *p = &gw->shares->pools[stream ? POOL_STREAM : POOL_ASYNC];
    *idle = (uint32_t)common_free(&p->places);
    return p->counts;
}

void asker_hold(struct gateway *gw, struct asker *a)
{
    if (a != &gw->shares->others && gw->o.client.hold)
        gw->o.client.hold(gw->o.client.ctx, a);
}

void asker_let_go(struct gateway *gw, struct asker *a)
{
    if (a != &gw->shares->others && gw->o.client.release)
        gw->o.client.release(gw->o.client.ctx, a);
}

bool share_init(struct gateway *gw)
{
    struct shares *all = calloc(1, sizeof(*all));
    if (!all)
        return false;
    all->in_flight = (struct common){COMMON_REQUESTS, gw->o.set.max_in_flight, 0};
    all->kept = (struct common){COMMON_REQUEST_BYTES, gw->o.set.max_kept_bytes, 0};
    pool_init(&all->pools[POOL_ASYNC], &gw->o.set, COMMON_PLACES, COMMON_QUEUE);
    pool_init(&all->pools[POOL_STREAM], &gw->o.set, COMMON_STREAM_PLACES, COMMON_STREAM_QUEUE);
    asker_init(&all->others, 0, false);
    request_list_init(&all->abandoned);
    gw->shares = all;
    return true;
}

void share_fini(struct gateway *gw)
{
    free(gw->shares);
}
