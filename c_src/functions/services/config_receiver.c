/*
 * config_receiver.c: see config_receiver.h. One record per pushed service: the PushConfig as it is shown, with the
 * version that a verify asks for, and whether the service is pulled since. How a push becomes one: config_push.c.
 *
 * Invariants: no token is ever kept, shown or logged; a record that is `taking` is known to config_push.c alone.
 */
#include "config_receiver_internal.h"

#include <stdlib.h>

#include "base/log.h"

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
    size_t pos = 0;
    struct pushed *p;
    if (!r)
        return;
    config_push_drop(r);
    while ((p = map_next(&r->services, &pos, NULL)))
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
    return p && !p->taking ? p : NULL;
}

/* The next that is accepted, or NULL. */
static const struct pushed *next(const struct config_receiver *r, size_t *pos)
{
    const struct pushed *p = map_next(&r->services, pos, NULL);
    while (p && p->taking)
        p = map_next(&r->services, pos, NULL);
    return p;
}

const struct node_set *config_receiver_nodes(const struct config_receiver *r, struct slice service)
{
    const struct pushed *p = map_get(&r->services, service);
    return p && !p->taking ? p->nodes : NULL;
}

static uint32_t count(const struct config_receiver *r)
{
    uint32_t n = 0;
    for (size_t pos = 0; next(r, &pos);)
        n++;
    return n;
}

/* S-014: a mismatch tells the version that is here. */
void config_receiver_verify(const struct config_receiver *r, struct slice service, struct slice version,
                            struct buf *out)
{
    const struct pushed *p = find(r, service);
    if (!p) {
        push_put_pair(out, "error", "not_found");
    } else if (term_equal(p->config.field[PUSH_CONFIG_VERSION], version)) {
        push_put_pair(out, "ok", "matched");
    } else {
        term_put_tuple(out, 3);
        term_put_atom(out, "ok");
        term_put_atom(out, "mismatch");
        term_put_raw(out, p->config.field[PUSH_CONFIG_VERSION]);
    }
}

void config_receiver_put_config(const struct config_receiver *r, struct slice service, struct buf *out)
{
    const struct pushed *p = find(r, service);
    if (p)
        term_put_raw(out, buf_slice(&p->term));
    else
        term_put_atom(out, "nil");
}

void config_receiver_put_services(const struct config_receiver *r, struct buf *out)
{
    const struct pushed *p;
    term_put_map(out, count(r));
    for (size_t pos = 0; (p = next(r, &pos));) {
        term_put_raw(out, p->config.field[PUSH_SERVICE]);
        term_put_raw(out, p->config.field[PUSH_CONFIG_VERSION]);
    }
}

void config_receiver_delete(struct config_receiver *r, struct slice service)
{
    config_push_finish(r); /* those that came before */
    struct pushed *p = find(r, service);
    if (!p)
        return;
    uint32_t removed = pushed_remove(r, p);
    log_info("config", "pushed service deleted", "service=%s removed=%u", log_text(p->config.service), removed);
    pushed_free(p);
}

void config_receiver_node_leaves(struct config_receiver *r, struct slice node)
{
    struct pushed *p;
    for (size_t pos = 0; (p = map_next(&r->services, &pos, NULL));) {
        if (p->taking || node_set_find(p->nodes, node) == p->nodes->count)
            continue;
        if (r->o.timers && slice_eq(node, pushed_origin(p)))
            timer_disarm(r->o.timers, &p->settle);
        config_push_replace(r, p);
        config_push_ask_nodes(p);
    }
}

void config_receiver_put_status(const struct config_receiver *r, struct buf *out)
{
    const struct pushed *p;
    term_put_map(out, 3);
    term_put_atom(out, "status");
    term_put_atom(out, "ok");
    term_put_atom(out, "pushed_services");
    config_receiver_put_services(r, out);
    term_put_atom(out, "pushed_configs");
    term_put_map(out, count(r));
    for (size_t pos = 0; (p = next(r, &pos));) {
        term_put_raw(out, p->config.field[PUSH_SERVICE]);
        term_put_raw(out, buf_slice(&p->term));
    }
}

/* *pos is a place in the map and, in its low bits, how many records of the service there have been given. A standby is a
 * record of its own. The records are in the order of their ranks, with the accepted push first in its rank, so restoring
 * them repeats the pushes. */
bool config_receiver_next_stored(const struct config_receiver *r, size_t *pos, struct buf *nodes, struct slice *term)
{
    enum { RECORDS = 2048 }; /* more than a service has nodes */
    size_t place = *pos / RECORDS, given = *pos % RECORDS;
    const struct pushed *p = next(r, &place);
    if (!p)
        return false;
    const struct standby *standby = NULL, *following = p->standbys;
    bool has_given_accepted = false;
    for (size_t i = 0; i <= given; i++) {
        standby = following && (has_given_accepted || following->rank < p->rank) ? following : NULL;
        has_given_accepted = has_given_accepted || !standby;
        following = standby ? standby->next : following;
    }
    *pos = (following || !has_given_accepted) && given + 1 < RECORDS ? *pos + 1 : place * RECORDS;
    if (standby) {
        buf_add_slice(nodes, standby->node);
        *term = standby->term;
        return true;
    }
    pushed_put_pushers(p, nodes);
    *term = buf_slice(&p->term);
    return true;
}

bool config_receiver_next(const struct config_receiver *r, size_t *pos, struct config_receiver_status *status)
{
    char bytes[PUSH_SOURCE_MAX];
    const struct pushed *p = next(r, pos);
    if (!p)
        return false;
    *status = (struct config_receiver_status){
        .service = p->config.service, .version = p->config.version, .pulled = p->pulled};
    status->functions = config_db_source_count(r->o.store->db, pushed_source_key(p->config.service, p->pulled, bytes));
    return true;
}
