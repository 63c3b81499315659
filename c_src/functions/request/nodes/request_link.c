/*
 * request_link.c: requests none of whose nodes is connected while a connection to one of them is being made. Naming a
 * node connects to it (E-181); a request that has another node goes there, one that has none waits here.
 */
#include "cluster/discovery/node_exports.h"
#include "request_link.h"
#include "request_node_queue.h"
#include "request_node_timer.h"
#include "../record/request_wait.h"

enum { LINK_WAIT_US = 2 * 1000 * 1000 };

static void go_on(struct request *r)
{
    if (request_is(r, REQUEST_CHECKING)) /* for its hook or callback */
        route_prefer_ready(&r->route, r->fc, &r->gw->o.call);
    wait_resume(r);
}

static void on_waited(struct timer *t)
{
    go_on(waiter_of_timer(t));
}

/* The node of a key has as long for its first words as for its link. No request waits for a link beyond the deadline that
 * other waits for its route have set (E-170). */
static uint64_t end_of_wait_us(const struct request *r)
{
    const struct call_ops *call = &r->gw->o.call;
    uint64_t now = r->gw->o.timers->now_us, deadline_us = r->route.search.deadline_us;
    if (r->route.count > 0 && call->node_up(call->ctx, route_node(&r->route, r->fc, 0)))
        return now + (r->route.has_home ? UNKNOWN_US : LINK_WAIT_US);
    bool has_deadline = deadline_us && !request_is_promised(r);
    return has_deadline && deadline_us < now + LINK_WAIT_US ? deadline_us : now + LINK_WAIT_US;
}

bool link_wait(struct request *r, enum awaited what)
{
    struct gateway *gw = r->gw;
    uint64_t now = gw->o.timers->now_us;
    if (r->link_until_us == 0)
        r->link_until_us = end_of_wait_us(r);
    return now < r->link_until_us && wait_until(r, what, &gw->for_link, r->link_until_us, on_waited);
}

bool link_wait_is_better_than(const struct request *r, struct slice node)
{
    const struct call_ops *call = &r->gw->o.call;
    bool has_time = r->link_until_us == 0 || r->gw->o.timers->now_us < r->link_until_us;
    return has_time && !call->node_up(call->ctx, node);
}

bool gateway_may_fall_back_on(const struct gateway *gw, struct slice node)
{
    list_each (r, struct request, wait.link, &gw->for_link)
        for (uint32_t i = 0; r->wait.what == AWAITS_LINK && i < r->route.count; i++)
            if (slice_eq(route_node(&r->route, r->fc, i), node))
                return true;
    return false;
}

/* Each asks its nodes again, and waits again, is called or answered. */
void gateway_links_changed(struct gateway *gw)
{
    struct list go, *it;
    list_init(&go);
    list_append_all(&go, &gw->for_link);
    while ((it = list_pop(&go)))
        go_on(waiter_of_link(it));
    node_queues_note_event(gw);
}

bool gateway_awaits_link(const struct request_list *waiting)
{
    if (list_empty(&waiting->head))
        return false;
    enum awaited what = container_of(waiting->head.next, struct request, in_channel)->wait.what;
    return what == AWAITS_NODES_FUNCTION || what == AWAITS_UNKNOWN_NODE || what == AWAITS_LINK ||
           what == AWAITS_OFFER || what == AWAITS_SPEC;
}

void gateway_node_stops(struct gateway *gw, struct slice node)
{
    unknown_nodes_stops(&gw->unknown, node);
}

void gateway_link_closed(struct gateway *gw, struct slice node, bool was_silent)
{
    gw->node_queues.closed_us = gw->o.timers->now_us;
    unknown_nodes_link_closed(&gw->unknown, node, was_silent);
}

void gateway_dial_failed(struct gateway *gw, struct slice node, uint64_t began_us)
{
    unknown_nodes_dial_failed(&gw->unknown, node, began_us);
    gateway_links_changed(gw);
}

void gateway_link_lost(struct gateway *gw, struct slice node)
{
    unknown_nodes_link_lost(&gw->unknown, node);
}

void gateway_node_leaves(struct gateway *gw)
{
    nodes_cache_links_changed(&gw->nodes);
}

void gateway_node_list_changed(struct gateway *gw)
{
    nodes_cache_links_changed(&gw->nodes);
}

void gateway_offers_changed(struct gateway *gw, struct slice service)
{
    nodes_cache_expire(&gw->nodes, service);
    unknown_nodes_offers_changed(&gw->unknown, service);
    if (!list_empty(&gw->for_link) || node_timer_runs(gw))
        timer_arm_in(gw->o.timers, &gw->link_timer, 0);
}

void gateway_node_up(struct gateway *gw, struct slice node)
{
    node_exports_node_up(gw->exports, node);
    nodes_cache_links_changed(&gw->nodes);
    unknown_nodes_link_up(&gw->unknown, node);
    gateway_links_changed(gw);
}

void on_link_late(struct timer *t)
{
    gateway_links_changed(container_of(t, struct gateway, link_timer));
}
