/*
 * pushed_standby.c: the PushConfigs that were skipped because their version was known. A version says nothing about
 * nodes, so the FunConfigs of a skipped push are needed when the node of the accepted one has gone (N-048).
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

/* Drops the entry of that node, and those of nodes that have left the service. */
static void standbys_prune(struct config_receiver *r, struct pushed *p, struct slice node)
{
    for (struct standby **at = &p->standbys; *at;) {
        bool member = node_set_find(p->nodes, (*at)->node) < p->nodes->count;
        if (!member || slice_eq((*at)->node, node))
            standby_drop(r, at);
        else
            at = &(*at)->next;
    }
}

void standbys_free(struct config_receiver *r, struct pushed *p)
{
    while (p->standbys)
        standby_drop(r, &p->standbys);
}

void standby_keep(struct config_receiver *r, struct pushed *p, struct slice node, struct slice term)
{
    standbys_prune(r, p, node);
    if (slice_eq(node, pushed_origin(p)) || node_set_find(p->nodes, node) == p->nodes->count)
        return;
    bool fits = r->standby_bytes + term.len <= PUSH_STANDBY_BYTES_MAX;
    struct standby *s = fits ? malloc(sizeof(*s) + node.len + term.len) : NULL;
    if (!s) {
        log_limited(LOG_WARNING, "config", "no room to keep a skipped push: its node cannot replace the first one",
                    "service=%s node=%s", log_text(p->config.service), log_text(node));
        return;
    }
    char *bytes = (char *)(s + 1);
    s->node = slice_keep(&bytes, node);
    s->term = slice_keep(&bytes, term);
    s->next = p->standbys;
    p->standbys = s;
    r->standby_bytes += term.len;
}

void standbys_take_over(struct config_receiver *r, struct pushed *now, struct pushed *old)
{
    if (!slice_eq(now->config.version, old->config.version)) {
        standbys_free(r, old);
        return;
    }
    now->standbys = old->standbys;
    old->standbys = NULL;
    standbys_prune(r, now, pushed_origin(now));
    standby_keep(r, now, pushed_origin(old), buf_slice(&old->term));
}

const struct standby *standby_needed(const struct config_receiver *r, const struct pushed *p)
{
    if (!p->standbys || offer_store_node_serves(r->o.store, pushed_origin(p)))
        return NULL;
    const struct standby *s = p->standbys;
    while (s && !offer_store_node_serves(r->o.store, s->node))
        s = s->next;
    return s;
}
