/*
 * request_pace.c: see request_pace.h. A client that reads slowly is looked at every few milliseconds. Its requests go
 * on in the order in which they began to wait. One that does not read at all is closed by its transport.
 *
 * A result may have to be converted before it is sent. The next one waits for that, or all would be converted for room
 * that only the first can have.
 */
#include "request_pace.h"

#include <stdlib.h>

#include "../record/request_wait.h"
#include "../request_share.h"

enum { LOOK_AGAIN_US = 5000, TURN_REQUESTS = 64 /* that go on in one turn of the loop */ };

/* A channel for whose client requests wait. */
struct slow_client {
    handle_t channel;     /* its key in gateway.slow_clients */
    handle_t woken;       /* the request that has gone on last */
    struct list requests; /* by request.wait, the next one first */
    struct list turn;     /* entry in gateway.slow_turns */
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
    bool has_timer =
        timer_armed(&gw->pace_timer) || timer_arm_in(gw->o.timers, &gw->pace_timer, LOOK_AGAIN_US) == BG_OK;
    if (!has_timer || map_put(&gw->slow_clients, key_of(&c->channel), c) != BG_OK) {
        free(c);
        return NULL;
    }
    list_append(&gw->slow_turns, &c->turn);
    return c;
}

static void slow_client_free(struct gateway *gw, struct slow_client *c)
{
    map_del(&gw->slow_clients, key_of(&c->channel));
    list_remove(&c->turn);
    free(c);
}

/* Whether the result that has gone on last is still being converted or encoded. */
static bool is_sending(const struct gateway *gw, const struct slow_client *c)
{
    const struct request *r = request_find(gw, c->woken);
    return r && r->held.kind == HELD_RESULT && !request_awaits(r, AWAITS_CLIENT);
}

/* Without memory the request goes on at once. */
bool pace_wait_slowly(struct request *r, bool is_full, go_on_fn *go_on)
{
    struct gateway *gw = r->gw;
    struct slow_client *c = map_get(&gw->slow_clients, key_of(&r->channel));
    bool has_turn = c && c->woken == r->self;
    bool others_are_first = c && !has_turn && !list_empty(&c->requests);
    if (!is_full && !others_are_first)
        return false;
    c = c ? c : slow_client_new(gw, r->channel);
    if (!c)
        return false;
    wait_begin(r, AWAITS_CLIENT, has_turn ? c->requests.next : &c->requests);
    r->go_on = go_on;
    if (r->share.place != PLACE_NONE) /* Its function has returned, and a slow client must hold up no other. */
        share_place_free(r);
    return true;
}

/* Lets the client's requests go on while it has room, `most` of them at most. Returns how many have. */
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
    struct gateway *gw = container_of(t, struct gateway, pace_timer);
    unsigned served = 0;
    (void)timer_arm_in(gw->o.timers, t, LOOK_AGAIN_US); /* It takes the place that it has just left. */
    for (size_t left = gw->slow_clients.count; left > 0 && served < TURN_REQUESTS; left--) {
        struct slow_client *c = container_of(list_pop(&gw->slow_turns), struct slow_client, turn);
        list_append(&gw->slow_turns, &c->turn);
        served += serve(gw, c, TURN_REQUESTS - served);
        if (list_empty(&c->requests))
            slow_client_free(gw, c);
    }
    if (gw->slow_clients.count == 0)
        timer_disarm(gw->o.timers, t);
    else if (served == TURN_REQUESTS)
        (void)timer_arm_in(gw->o.timers, t, 0);
}

void pace_init(struct gateway *gw)
{
    list_init(&gw->slow_turns);
    gw->pace_timer.fn = on_look;
}

void pace_fini(struct gateway *gw)
{
    for (struct list *it; (it = list_pop(&gw->slow_turns)) != NULL;)
        slow_client_free(gw, container_of(it, struct slow_client, turn));
    map_fini(&gw->slow_clients);
    timer_disarm(gw->o.timers, &gw->pace_timer);
}
