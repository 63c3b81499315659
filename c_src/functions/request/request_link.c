/*
 * request_link.c: requests none of whose nodes is connected while a connection to one of them is being made. Naming a
 * node connects to it (E-181); a request that has another node goes there, one that has none waits here.
 */
#include "cluster/discovery/node_exports.h"
#include "request_link.h"
#include "request_wait.h"

enum { LINK_WAIT_US = 2 * 1000 * 1000 };

static void go_on(struct request *r)
{
    route_prefer_ready(&r->route, r->fc, &r->gw->o.call);
    wait_resume(r);
}

static void on_waited(struct timer *t)
{
    go_on(waiter_of_timer(t));
}

bool link_wait(struct request *r, enum awaited what)
{
    struct gateway *gw = r->gw;
    uint64_t now = gw->o.timers->now_us;
    if (r->link_until_us == 0)
        r->link_until_us = now + LINK_WAIT_US;
    return now < r->link_until_us && wait_until(r, what, &gw->for_link, r->link_until_us, on_waited);
}

/* Each asks its nodes again, and waits again, is called or answered. */
void gateway_links_changed(struct gateway *gw)
{
    struct list go, *it;
    list_init(&go);
    list_append_all(&go, &gw->for_link);
    while ((it = list_pop(&go)))
        go_on(waiter_of_link(it));
}

bool gateway_awaits_link(const struct request_list *waiting)
{
    if (list_empty(&waiting->head))
        return false;
    enum awaited what = container_of(waiting->head.next, struct request, in_channel)->wait.what;
    return what == AWAITS_NODES_FUNCTION || what == AWAITS_LINK || what == AWAITS_OFFER || what == AWAITS_SPEC;
}

void gateway_node_leaves(struct gateway *gw)
{
    nodes_cache_links_changed(&gw->nodes);
}

void gateway_offers_changed(struct gateway *gw, struct slice service)
{
    nodes_cache_expire(&gw->nodes, service);
    if (!list_empty(&gw->for_link))
        timer_arm_in(gw->o.timers, &gw->link_timer, 0);
}

void gateway_node_up(struct gateway *gw, struct slice node)
{
    node_exports_node_up(gw->exports, node);
    gateway_links_changed(gw);
}

void on_link_late(struct timer *t)
{
    gateway_links_changed(container_of(t, struct gateway, link_timer));
}
