/*
 * worker_siblings.c: a worker among the others. It connects to them as to any gateway, and leaves a new connection to
 * the one that has the fewest.
 */
#define _GNU_SOURCE /* struct tcp_info in musl */
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "../server_state.h"
#include "cluster/discovery/gateways.h"
#include "cluster/discovery/siblings.h"
#include "worker.h"

enum {
    SLACK = 32,      /* divisor of another worker's connections, by which this one may be ahead */
    QUEUE_LONG = 512 /* waiting connections from which every ready worker accepts */
};
#define GET_READY_US UINT64_C(5000000)
#define SILENT_US (WORKER_BEAT_US * UINT64_C(3)) /* silence after which no connection is left to a worker */

/* ---- connecting ---------------------------------------------------------------------------------------- */

/* Of two workers the younger dials. */
static void meet(struct worker *w, struct sibling *known, const struct worker_entry *entry)
{
    struct server *s = w->server;
    struct node_place place = {.port = entry->node_port, .creation = entry->creation};
    struct slice node = slice_str(known->node);
    memcpy(place.ip, entry->node_ip, sizeof(place.ip) - 1);
    if (siblings_add(s->siblings, node, entry->node_port) != BG_OK ||
        (known->generation < w->generation && cluster_found(s->cluster, node, &place) != BG_OK))
        log_limited(LOG_WARNING, "workers", "no room for another worker", "node=%s", log_text(node));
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
        bool serves = entry->state < WORKER_CLOSING && worker_is_responsive(entry, s->timers.now_us, 10 * SILENT_US);
        bool awaited = serves || (!w->board->started && i < w->board->count);
        if (i != w->slot && awaited &&
            !(w->siblings[i].generation && gateways_has(s->gateways, slice_str(w->siblings[i].node), "edge")))
            return false;
    }
    return true;
}

/* ---- accepting ----------------------------------------------------------------------------------------- */

/* For a listening socket, Linux reports the length of its queue in this field. */
static uint32_t queue_length(int fd)
{
    struct tcp_info info = {0};
    socklen_t size = sizeof(info);
    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 ? info.tcpi_unacked : 0;
}

/* While no worker is ready all accept, as a single process would, but a successor first has some time to get ready. A
 * worker may take its share of the queue ahead of the others. */
bool worker_may_accept(void *worker, int fd)
{
    struct worker *w = worker;
    const struct server *s = w->server;
    if (!s || s->ending) /* The loop also turns while a server is taken apart. */
        return false;
    uint32_t own = edge_connections(s->edge), fewest = UINT32_MAX;
    atomic_store_explicit(&w->entry->connections, own, memory_order_relaxed);
    for (uint32_t i = 0; i <= w->board->count; i++) {
        const struct worker_entry *entry = &w->board->entries[i];
        uint32_t connections = entry->connections;
        if (i != w->slot && entry->state == WORKER_READY && connections < fewest &&
            worker_is_responsive(entry, s->timers.now_us, w->was_ready ? SILENT_US : 10 * SILENT_US))
            fewest = connections;
    }
    if (fewest == UINT32_MAX)
        return w->was_ready || !w->board->started || facts_uptime_us(&s->facts) > GET_READY_US;
    if (!w->was_ready || s->facts.draining)
        return false;
    uint32_t allowed = fewest + fewest / SLACK, waiting = own > allowed ? queue_length(fd) : 0;
    return own <= allowed + waiting / (w->board->count + 1) || waiting >= QUEUE_LONG;
}

bool worker_is_sibling(const struct worker *w, struct slice node)
{
    for (uint32_t i = 0; w && i <= w->board->count; i++)
        if (slice_is(node, w->siblings[i].node))
            return true;
    return false;
}
