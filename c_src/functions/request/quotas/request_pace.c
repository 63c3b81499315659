/*
 * request_pace.c: see request_pace.h. A client that reads slowly is checked every few milliseconds. Its requests go on
 * in the order in which they began to wait. A client that does not read at all is closed by its transport.
 *
 * A result may have to be converted before it is sent, and the next request waits until that is done. Otherwise all
 * waiting results would be converted at once, although the client has room for only one.
 */
#include "request_pace.h"

#include <stdlib.h>

#include "../record/request_state.h"
#include "request_share.h"

/* The most requests that are resumed in one iteration of the event loop. */
enum { LOOK_AGAIN_US = 5000, TURN_REQUESTS = 64 };

/* A channel whose client reads slowly, and the requests that wait for it. */
struct slow_client {
    handle_t channel;     /* its key in slow_clients.by_channel */
    handle_t woken;       /* the request that was resumed last */
    struct list requests; /* the waiting requests, linked by request.wait.link; the first is resumed next */
    struct list turn;     /* entry in slow_clients.turns */
};

/* All clients that read too slowly. */
struct slow_clients {
    struct gateway *gw;
    struct map by_channel;
    struct list turns; /* in the order in which they are checked */
    struct timer timer;
};

static struct slice key_of(const handle_t *channel)
{
    return slice_make(channel, sizeof(*channel));
}

static struct slow_client *slow_client_new(struct gateway *gw, handle_t channel)
{
    struct slow_client *c = calloc(1, sizeof(*c));
    if (!c)
        return NULL;
    c->channel = channel;
    list_init(&c->requests);
    bool has_timer = timer_armed(&gw->slow_clients->timer) ||
                     timer_arm_in(gw->o.timers, &gw->slow_clients->timer, LOOK_AGAIN_US) == BG_OK;
    if (!has_timer || map_put(&gw->slow_clients->by_channel, key_of(&c->channel), c) != BG_OK) {
        free(c);
        return NULL;
    }
    list_append(&gw->slow_clients->turns, &c->turn);
    return c;
}

static void slow_client_free(struct gateway *gw, struct slow_client *c)
{
    map_del(&gw->slow_clients->by_channel, key_of(&c->channel));
    list_remove(&c->turn);
    free(c);
}

/* Returns whether the request that was resumed last is still converting or encoding its result. */
static bool is_sending(const struct gateway *gw, const struct slow_client *c)
{
    const struct request *r = request_find(gw, c->woken);
    return r && r->held.kind == HELD_RESULT && !request_awaits(r, AWAITS_CLIENT);
}

bool pace_may_wait(const struct request *r, bool is_full)
{
    return is_full || r->gw->slow_clients->by_channel.count > 0;
}

/* If there is no memory to track the client, the request does not wait. */
bool pace_wait_slowly(struct request *r, bool is_full, go_on_fn *go_on)
{
    struct gateway *gw = r->gw;
    struct slow_client *c = map_get(&gw->slow_clients->by_channel, key_of(&r->channel));
    bool has_turn = c && c->woken == r->self;
    bool others_are_first = c && !has_turn && !list_empty(&c->requests);
    if (!is_full && !others_are_first)
        return false;
    c = c ? c : slow_client_new(gw, r->channel);
    if (!c)
        return false;
    wait_begin(r, AWAITS_CLIENT, has_turn ? c->requests.next : &c->requests);
    r->go_on = go_on;
    /* The function has already returned, so release its pool slot. A slow client must not block other clients'
     * calls. */
    if (r->share.place != PLACE_NONE)
        share_place_free(r);
    return true;
}

/* Resumes up to `most` of the client's requests, for as long as the client can take more output. Returns how many were
 * resumed. */
static unsigned serve(struct gateway *gw, struct slow_client *c, unsigned most)
{
    unsigned served = 0;
    for (; served < most && !list_empty(&c->requests) && !is_sending(gw, c); served++) {
        struct request *r = waiter_of_link(c->requests.next);
        if (pace_is_full(r))
            break;
        c->woken = r->self;
        wait_resume(r);
    }
    return served;
}

static void on_look(struct timer *t)
{
    struct gateway *gw = container_of(t, struct slow_clients, timer)->gw;
    unsigned served = 0;
    /* This cannot fail: the timer has just fired, so its slot in the timer heap is free. */
    (void)timer_arm_in(gw->o.timers, t, LOOK_AGAIN_US);
    for (size_t left = gw->slow_clients->by_channel.count; left > 0 && served < TURN_REQUESTS; left--) {
        struct slow_client *c = container_of(list_pop(&gw->slow_clients->turns), struct slow_client, turn);
        list_append(&gw->slow_clients->turns, &c->turn);
        served += serve(gw, c, TURN_REQUESTS - served);
        if (list_empty(&c->requests))
            slow_client_free(gw, c);
    }
    if (gw->slow_clients->by_channel.count == 0)
        timer_disarm(gw->o.timers, t);
    else if (served == TURN_REQUESTS)
        (void)timer_arm_in(gw->o.timers, t, 0);
}

bool pace_init(struct gateway *gw)
{
    struct slow_clients *all = calloc(1, sizeof(*all));
    if (!all)
        return false;
    all->gw = gw;
    list_init(&all->turns);
    all->timer.fn = on_look;
    gw->slow_clients = all;
    return true;
}

void pace_fini(struct gateway *gw)
{
    struct slow_clients *all = gw->slow_clients;
    for (struct list *it; (it = list_pop(&all->turns)) != NULL;)
        slow_client_free(gw, container_of(it, struct slow_client, turn));
    map_fini(&all->by_channel);
    timer_disarm(gw->o.timers, &all->timer);
    free(gw->slow_clients);
}
