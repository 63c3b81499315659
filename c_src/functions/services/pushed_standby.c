/*
 * pushed_standby.c: keeps the last push of each node of a service, and says which one has to serve (N-048).
 *
 * Each version has a rank, which is the order in which it was last accepted. The push of the highest rank whose node is
 * connected serves. An older version takes over only when the functions of the current one have no node.
 */
#include "config_receiver_internal.h"

#include <stdlib.h>

#include "base/log.h"

static void standby_drop(struct config_receiver *r, struct standby **at)
{
    struct standby *s = *at;
    *at = s->next;
    r->standby_bytes -= s->term.len;
    free(s);
}

static bool is_member(const struct pushed *p, struct slice node)
{
    return node_set_find(p->nodes, node) < p->nodes->count;
}

/* Drops the entry of that node, and those of nodes that have left the service. */
static void standbys_prune(struct pushed *p, struct slice node)
{
    for (struct standby **at = &p->standbys; *at;) {
        if (!is_member(p, (*at)->node) || slice_eq((*at)->node, node))
            standby_drop(p->r, at);
        else
            at = &(*at)->next;
    }
}

static void standby_insert(struct pushed *p, struct standby *s, bool is_newest)
{
    struct standby **at = &p->standbys;
    while (*at && (*at)->rank + is_newest <= s->rank)
        at = &(*at)->next;
    s->next = *at;
    *at = s;
}

static struct standby *standby_of(const struct pushed *p, struct slice node)
{
    struct standby *s = p->standbys;
    while (s && !slice_eq(s->node, node))
        s = s->next;
    return s;
}

void standbys_free(struct pushed *p)
{
    while (p->standbys)
        standby_drop(p->r, &p->standbys);
}

void standby_keep(struct pushed *p, struct slice node, const struct pushed *push)
{
    struct slice term = buf_slice(&push->term);
    standbys_prune(p, node);
    if (slice_eq(node, pushed_origin(p)) || !is_member(p, node))
        return;
    bool fits = p->r->standby_bytes + term.len <= PUSH_STANDBY_BYTES_MAX;
    struct standby *s = fits ? malloc(sizeof(*s) + node.len + term.len + push->config.version.len) : NULL;
    if (!s) {
        log_limited(LOG_WARNING, "config", "no room to keep a skipped push: its node cannot replace the first one",
                    "service=%s node=%s", log_text(p->config.service), log_text(node));
        return;
    }
    char *bytes = (char *)(s + 1);
    s->node = slice_keep(&bytes, node);
    s->term = slice_keep(&bytes, term);
    s->version = slice_keep(&bytes, push->config.version);
    s->rank = slice_eq(s->version, p->config.version) ? p->rank : push->rank;
    s->creation = push->creation;
    s->dial_until_us = push->dial_until_us;
    standby_insert(p, s, true);
    p->r->standby_bytes += term.len;
}

/* A service that is pulled gets the functions of an older version by a pull. */
void standbys_take_over(struct pushed *now, struct pushed *old)
{
    if (now->pulled && !slice_eq(now->config.version, old->config.version)) {
        standbys_free(old);
        return;
    }
    for (struct standby *s; (s = old->standbys) != NULL; standby_insert(now, s, false)) {
        old->standbys = s->next;
        if (slice_eq(s->version, now->config.version))
            s->rank = now->rank;
    }
    standbys_prune(now, pushed_origin(now));
    standby_keep(now, pushed_origin(old), old);
}

bool standby_outranks(const struct pushed *p, struct slice node, uint64_t rank)
{
    const struct standby *s = standby_of(p, node);
    return slice_eq(node, pushed_origin(p)) ? p->rank > rank : s && s->rank > rank;
}

bool standby_is_dialled(const struct pushed *p, struct slice node)
{
    const struct standby *s = standby_of(p, node);
    uint64_t until_us = slice_eq(node, pushed_origin(p)) ? p->dial_until_us : s ? s->dial_until_us : 0;
    return until_us && p->r->o.timers->now_us < until_us;
}

bool standbys_are_dialled(const struct pushed *p)
{
    const struct standby *s = p->standbys;
    while (s && !standby_is_dialled(p, s->node))
        s = s->next;
    return s != NULL;
}

uint64_t standby_rank(const struct pushed *p, struct slice version)
{
    for (const struct standby *s = p->standbys; s; s = s->next)
        if (slice_eq(s->version, version))
            return s->rank;
    return p->rank > 0 ? p->rank - 1 : 0;
}

/* A node that has restarted may run another release, so its newer push does not come back with it. */
void standbys_note_link(struct pushed *p, struct slice node, bool up, uint32_t creation)
{
    struct standby *s = standby_of(p, node);
    if (!up && slice_eq(node, pushed_origin(p))) {
        p->creation = creation;
        p->dial_until_us = 0;
    }
    if (!up && s) {
        s->creation = creation;
        s->dial_until_us = 0;
    }
    if (up && s && s->rank > p->rank && s->creation && s->creation != creation) {
        standbys_prune(p, node);
        pushed_changed(p->r);
    }
}

void standbys_forget_old(struct pushed *p)
{
    for (uint32_t i = p->nodes->count; i-- > p->named;) {
        const struct standby *s = standby_of(p, p->nodes->nodes[i]);
        if (s && s->rank < p->rank && !offer_store_node_serves(p->r->o.store, s->node) &&
            !standby_is_dialled(p, s->node))
            node_set_remove(p->nodes, i);
    }
    standbys_prune(p, SLICE_NONE);
}

/* ---- which push serves ---- */

struct loss {
    const struct pushed *p;
    bool of_any_with_origin;
    bool of_all;
};

/* The gateway stays connected to the members. Of other nodes it does not know. */
static bool is_away(const void *pushed, struct slice node)
{
    const struct pushed *p = pushed;
    return is_member(p, node) && !offer_store_node_serves(p->r->o.store, node);
}

static void note_loss(void *ctx, const struct fun_config *fc)
{
    struct loss *loss = ctx;
    if (loss->of_any_with_origin || fc->disabled)
        return;
    bool lacks = offer_lacks_node(fc, is_away, loss->p);
    loss->of_all = loss->of_all && lacks;
    for (uint32_t i = 0; lacks && i < fc->nodes_count; i++)
        loss->of_any_with_origin = loss->of_any_with_origin || slice_eq(fc->nodes[i], pushed_origin(loss->p));
}

/* One function whose own node is down is no reason to give up a version that its pusher has only delivered. */
static bool has_lost_functions(const struct pushed *p)
{
    char key[PUSH_SOURCE_MAX];
    struct loss loss = {.p = p, .of_all = true};
    config_db_each_of(p->r->o.store->db, pushed_source_key(p->config.service, p->pulled, key), note_loss, &loss);
    return loss.of_any_with_origin || loss.of_all;
}

const struct standby *standby_needed(const struct pushed *p)
{
    const struct standby *best = NULL;
    for (const struct standby *s = p->standbys; s; s = s->next)
        if ((!best || s->rank > best->rank) && offer_store_node_serves(p->r->o.store, s->node))
            best = s;
    if (!best || best->rank > p->rank)
        return best;
    if (offer_store_node_serves(p->r->o.store, pushed_origin(p)) || (p->is_peers_choice && timer_armed(&p->settle)))
        return NULL;
    return best->rank == p->rank || (!timer_armed(&p->settle) && has_lost_functions(p)) ? best : NULL;
}
