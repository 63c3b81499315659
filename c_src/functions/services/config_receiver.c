/*
 * config_receiver.c: see config_receiver.h. The services that were pushed, and what is asked about them. The answers
 * are those of the push that serves.
 *
 * Invariant: no token is ever kept, shown or logged.
 */
#include "config_receiver_internal.h"

#include <stdlib.h>

#include "base/log.h"
#include "codec/term_pairs.h"

enum { SERVICES_DEFAULT = 1000 };

/* Wiped, not just freed: a core dump or a later allocation must not show it. */
static void forget_token(struct config_receiver *r)
{
    if (r->token)
        explicit_bzero(r->token, r->o.token.len);
    free(r->token);
    r->token = NULL;
    r->o.token = SLICE_NONE;
}

/* The new token is copied before the old one goes: without memory nothing has changed. */
int config_receiver_set_rules(struct config_receiver *r, struct slice token, const struct push_rule *allow,
                              uint32_t allow_count, uint32_t max_services)
{
    char *copy = token.ptr ? slice_dup(token) : NULL;
    if (token.ptr && !copy)
        return BG_ENOMEM;
    forget_token(r);
    r->token = copy;
    r->o.token = copy ? slice_str(copy) : SLICE_NONE;
    r->o.allow = allow;
    r->o.allow_count = allow_count;
    r->o.max_services = max_services ? max_services : SERVICES_DEFAULT;
    return BG_OK;
}

void config_receiver_reject_downgrades(struct config_receiver *r, bool rejects)
{
    r->o.rejects_downgrades = rejects;
}

struct config_receiver *config_receiver_new(const struct config_receiver_options *o)
{
    struct config_receiver *r = calloc(1, sizeof(*r));
    if (!r)
        return NULL;
    r->o = *o;
    r->o.token = SLICE_NONE;
    map_init(&r->services);
    list_init(&r->jobs);
    if (config_receiver_set_rules(r, o->token, o->allow, o->allow_count, o->max_services) == BG_OK)
        return r;
    free(r);
    return NULL;
}

void config_receiver_free(struct config_receiver *r)
{
    struct pushed *p;
    if (!r)
        return;
    config_push_drop(r);
    while ((p = map_next(&r->services, &(size_t){0}, NULL)))
        pushed_free(p);
    map_fini(&r->services);
    forget_token(r);
    free(r);
}

/* ---- what is asked ---- */

/* The accepted push of a service named by an atom or a text; anything else finds nothing. */
static struct pushed *find(const struct config_receiver *r, struct slice service)
{
    struct slice text;
    struct pushed *p = term_text(service, &text) ? map_get(&r->services, text) : NULL;
    return pushed_serving(p) ? p : NULL;
}

/* The next that is accepted, or NULL. */
static const struct pushed *next(const struct config_receiver *r, size_t *pos)
{
    const struct pushed *p = map_next(&r->services, pos, NULL);
    while (p && !pushed_serving(p))
        p = map_next(&r->services, pos, NULL);
    return p;
}

const struct node_set *config_receiver_nodes(const struct config_receiver *r, struct slice service)
{
    const struct pushed *p = map_get(&r->services, service);
    return pushed_serving(p) ? p->nodes : NULL;
}

static uint32_t count(const struct config_receiver *r)
{
    uint32_t n = 0;
    for (size_t pos = 0; next(r, &pos);)
        n++;
    return n;
}

/* S-207: a node that asks before it pushes must push, or it would be called by another node's FunConfigs. */
static bool has_to_push(const struct pushed *p, struct slice node)
{
    if (!p->offers->store->per_node || !node_registry_link(p->r->o.nodes, node) ||
        node_registry_is_visitor(p->r->o.nodes, node))
        return false;
    list_each (n, struct offer_node, link, &p->offers->nodes) {
        const struct offer *offer = &n->offers[CONFIG_PUSH];
        if ((offer->counts && slice_eq(node, n->name)) ||
            (offer->is_for_any_start && offer->sender && slice_is(node, offer->sender)))
            return false;
    }
    return true;
}

void config_receiver_note_refusal(struct config_receiver *r, struct slice service, struct slice node, uint32_t creation)
{
    struct pushed *p = r->o.store->per_node && creation ? map_get(&r->services, service) : NULL;
    bool has_room = p && (p->offers->node_by_name.count < OFFER_NODES_MAX / 2 || map_get(&p->offers->node_by_name, node));
    struct offer_node *n = has_room ? offer_service_node(p->offers, node) : NULL;
    if (!n || (n->offers[CONFIG_PUSH].list && n->offers[CONFIG_PUSH].creation == creation) ||
        (n->state.is_connected && n->is_refused))
        return;
    n->is_refused = true;
    n->taken_us = r->o.store->timers->now_us;
    n->refused_creation = creation;
    timer_arm_in(r->o.store->timers, &p->watcher, 0);
}

/* S-014: a mismatch tells the version that is here. */
void config_receiver_verify(const struct config_receiver *r, struct slice service, struct slice version,
                            struct slice node, struct buf *out)
{
    const struct pushed *p = find(r, service);
    if (!p || has_to_push(p, node)) {
        push_put_pair(out, "error", "not_found");
    } else if (term_equal(pushed_serving(p)->config.field[PUSH_CONFIG_VERSION], version)) {
        push_put_pair(out, "ok", "matched");
    } else {
        term_put_tagged(out, "ok", 3);
        term_put_atom(out, "mismatch");
        term_put_raw(out, pushed_serving(p)->config.field[PUSH_CONFIG_VERSION]);
    }
}

void config_receiver_put_config(const struct config_receiver *r, struct slice service, struct buf *out)
{
    const struct pushed *p = find(r, service);
    if (p)
        pushed_put_config(r, p->offers->lead[CONFIG_PUSH], false, out);
    else
        term_put_atom(out, "nil");
}

void config_receiver_put_services(const struct config_receiver *r, struct buf *out)
{
    const struct pushed *p;
    term_put_map(out, count(r));
    for (size_t pos = 0; (p = next(r, &pos));) {
        term_put_raw(out, pushed_serving(p)->config.field[PUSH_SERVICE]);
        term_put_raw(out, pushed_serving(p)->config.field[PUSH_CONFIG_VERSION]);
    }
}

void config_receiver_delete(struct config_receiver *r, struct slice service)
{
    config_push_finish(r); /* those that came before */
    struct pushed *p = find(r, service);
    if (!p || !term_text(service, &service))
        return;
    uint32_t removed = pushed_remove(p);
    log_info("config", "pushed service deleted", "service=%s removed=%u", log_text(service), removed);
}

void config_receiver_put_status(const struct config_receiver *r, struct buf *out)
{
    const struct pushed *p;
    term_put_map(out, 3);
    pair_atom(out, "status", "ok");
    term_put_atom(out, "pushed_services");
    config_receiver_put_services(r, out);
    term_put_atom(out, "pushed_configs");
    term_put_map(out, count(r));
    for (size_t pos = 0; (p = next(r, &pos));) {
        term_put_raw(out, pushed_serving(p)->config.field[PUSH_SERVICE]);
        pushed_put_config(r, p->offers->lead[CONFIG_PUSH], false, out);
    }
}

bool config_receiver_next(const struct config_receiver *r, size_t *pos, struct config_receiver_status *status)
{
    const struct pushed *p = next(r, pos);
    if (!p)
        return false;
    bool pulled = p->offers->pull_follows_push;
    *status = (struct config_receiver_status){
        .service = p->offers->name, .version = pushed_serving(p)->config.version, .pulled = pulled,
        .offers = p->offers, .changed_us = p->changed_us};
    status->functions = config_db_source_count(r->o.store->db, p->offers->sources[pulled ? CONFIG_PULL : CONFIG_PUSH]);
    return true;
}
