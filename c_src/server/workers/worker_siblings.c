/* worker_siblings.c: a worker among the others. It connects to them as to any gateway. */
#include "../server_state.h"
#include "cluster/discovery/gateways.h"
#include "cluster/discovery/siblings.h"
#include "worker.h"

#define SILENT_US UINT64_C(3000000) /* silence after which a worker is not waited for */

/* Of two workers the younger dials. */
static void meet(struct worker *w, struct sibling *known, const struct worker_entry *entry)
{
    struct server *s = w->server;
    struct node_place place = {.port = entry->node_port, .creation = entry->creation};
    struct slice node = slice_str(known->node);
    memcpy(place.ip, entry->node_ip, sizeof(place.ip) - 1);
    if (siblings_add(s->siblings, node, entry->node_port) != BG_OK ||
        (known->generation < w->generation && cluster_found(s->cluster, node, &place) != BG_OK))
        log_limited(LOG_WARNING, "workers", "no room for another worker", "node=%s hint=\"%s\"", log_text(node),
                    "too many hidden nodes are known, or memory is out; use fewer gateways or workers");
}

void worker_meet_siblings(struct worker *w)
{
    struct server *s = w->server;
    for (uint32_t i = 0; i <= w->board->count; i++) {
        const struct worker_entry *entry = &w->board->entries[i];
        struct sibling *known = &w->siblings[i];
        uint32_t generation = i != w->slot && entry->state >= WORKER_UNREADY ? entry->generation : 0;
        if (known->generation && known->generation != generation) {
            if (!generation && cluster_link(s->cluster, slice_str(known->node)))
                continue; /* A gateway can be forgotten only when its link is down. */
            siblings_remove(s->siblings, slice_str(known->node));
            cluster_forget(s->cluster, slice_str(known->node));
            known->generation = 0;
        }
        bool is_new = generation && !known->generation;
        if (is_new) {
            known->generation = generation;
            memcpy(known->node, entry->node, sizeof(known->node) - 1);
        }
        if (is_new ||
            (generation && entry->state < WORKER_CLOSING && !cluster_link(s->cluster, slice_str(known->node))))
            meet(w, known, entry);
    }
}

bool worker_is_first(const struct worker *w)
{
    for (uint32_t i = 0; i < w->slot; i++)
        if (w->board->entries[i].state >= WORKER_UNREADY)
            return false;
    return true;
}

/* At the first start all are waited for, later only those that answer. */
bool worker_has_met_siblings(const struct worker *w)
{
    const struct server *s = w->server;
    for (uint32_t i = 0; i <= w->board->count; i++) {
        const struct worker_entry *entry = &w->board->entries[i];
        bool serves = entry->state < WORKER_CLOSING && worker_is_responsive(entry, s->timers.now_us, SILENT_US);
        bool awaited = serves || (!w->board->started && i < w->board->count);
        if (i != w->slot && awaited &&
            !(w->siblings[i].generation && gateways_has(s->gateways, slice_str(w->siblings[i].node), "edge")))
            return false;
    }
    return true;
}

bool worker_is_sibling(const struct worker *w, struct slice node)
{
    for (uint32_t i = 0; w && i <= w->board->count; i++)
        if (slice_is(node, w->siblings[i].node))
            return true;
    return false;
}
