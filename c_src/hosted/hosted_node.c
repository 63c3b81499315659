/*
 * hosted_node.c: reads the state of an application's nodes, and sends to their processes. hosted_watch.c changes that
 * state.
 */
#include "node.h"

struct dist_link *node_link(const struct app_node *n)
{
    return cluster_link_by_handle(n->app->h->o.cluster, n->link);
}

bool node_is_linked(const struct app_node *n)
{
    return node_link(n) != NULL;
}

bool app_node_takes_clients(const struct app_node *n)
{
    return n->member && !n->cordoned && n->state == NODE_READY;
}

struct app_node_info app_node_info(const struct app_node *n)
{
    return (struct app_node_info){(uint32_t)(n->app - n->app->h->apps), slice_str(n->at.name),
                                  n->learnt ? n->learnt->endpoint : SLICE_NONE, node_link(n),
                                  n->learnt && n->learnt->demands_certificate};
}

struct buf *node_begin(const struct app_node *n, struct remote_pid to, enum link_urgency urgency)
{
    struct dist_link *l = node_link(n);
    struct buf *out = l ? dist_link_begin(l, urgency) : NULL;
    if (!out)
        return NULL;
    dist_put_head(out, DIST_SEND, 2);
    term_put_atom(out, "");
    term_put_pid(out, &(struct term_pid){slice_str(n->at.name), to.id, to.serial, to.creation});
    term_put_version(out);
    return out;
}

bool node_commit(const struct app_node *n)
{
    return dist_link_commit(node_link(n)) == BG_OK;
}

struct buf *node_begin_client(const struct app_node *n, struct remote_pid to, const char *tag,
                              enum link_urgency urgency)
{
    struct buf *out = node_begin(n, to, urgency);
    if (out) {
        term_put_tagged(out, "beamgate", 3);
        term_put_atom(out, tag);
    }
    return out;
}

bool node_tell(const struct app_node *n, struct remote_pid to, const char *tag, uint64_t number)
{
    struct buf *out = node_begin_client(n, to, tag, LINK_PROTOCOL);
    if (out)
        term_put_uint(out, number);
    return out && node_commit(n);
}

bool node_has_retired(const struct app_node *n)
{
    if (!n->stopping)
        return false;
    for (uint32_t i = 0; i < n->app->nodes_count; i++)
        if (!n->app->nodes[i]->stopping && app_node_takes_clients(n->app->nodes[i]))
            return true;
    return !remote_calls_node_waits(n->app->h->o.calls, n->link);
}

/* ---- all nodes of an application ---- */

struct app_node *node_named(const struct app *app, struct slice name)
{
    for (uint32_t i = 0; i < app->nodes_count; i++)
        if (slice_is(name, app->nodes[i]->at.name))
            return app->nodes[i];
    return NULL;
}

bool node_by_pattern(const struct app_node *n)
{
    const struct node_set *members = n->app->members;
    uint32_t index = node_set_find(members, slice_str(n->at.name));
    return index < members->count && node_set_by_pattern(members, index);
}

bool app_has_successor(const struct hosted_path *host)
{
    for (uint32_t i = 0; i < host->app->nodes_count; i++) {
        const struct app_node *n = host->app->nodes[i];
        if (!n->stopping && !n->stop && app_node_takes_clients(n) && host_is_on(host, n))
            return true;
    }
    return false;
}

bool app_is_available(const struct app *app)
{
    for (uint32_t i = 0; i < app->nodes_count; i++)
        if (app_node_takes_clients(app->nodes[i]))
            return true;
    return false;
}

bool app_expects_node(const struct app *app)
{
    uint64_t until_us = app->grace_until_us;
    for (uint32_t i = 0; i < app->nodes_count; i++) {
        const struct app_node *n = app->nodes[i];
        if (app_node_takes_clients(n))
            return false;
        if (n->member && !n->cordoned && !n->stopping && n->expected_until_us > until_us)
            until_us = n->expected_until_us;
    }
    return app->h->o.timers->now_us < until_us;
}

void app_give_soon(struct app *app)
{
    if (!list_empty(&app->waiting) && !timer_armed(&app->give))
        timer_arm_in(app->h->o.timers, &app->give, 0);
}

void app_wake_clients(struct app *app)
{
    app_give_soon(app);
    if (app->delays)
        app_clients_resume(app->h->o.edge);
    app->delays = false;
}

void app_hasten(struct app *app)
{
    if (!timer_armed(&app->hasten))
        timer_arm_in(app->h->o.timers, &app->hasten, 0);
}
