/* cluster_health.c: see cluster_health.h. */
#include "cluster_health.h"

#include <time.h>

#include "cluster/discovery/seen_nodes.h"
#include "cluster/discovery/unlisted_nodes.h"

static bool has_working_node(const struct server *s)
{
    const struct dist_link *l;
    for (uint32_t pos = 0; (l = cluster_next_link(s->cluster, &pos)) != NULL;)
        if (node_registry_gives_work(&s->nodes, dist_link_node(l)))
            return true;
    return false;
}

/* A gateway that is cut off knows better: its nodes still run. */
void check_no_nodes(const struct server *s, struct health *h)
{
    const struct departure *last = &s->last_departure;
    if (!last->at_us || s->facts.is_cut_off || has_working_node(s))
        return;
    char when[sizeof("0000-00-00 00:00:00")] = "";
    const time_t at_s = health_wall_s(last->at_us);
    struct tm tm;
    if (gmtime_r(&at_s, &tm))
        (void)strftime(when, sizeof(when), "%Y-%m-%d %H:%M:%S", &tm);
    if (last->was_announced)
        health_error(h, SLICE_NONE, "All nodes have stopped. The last one, %s, stopped at %s UTC. Start them again.",
                     last->node, when);
    else
        health_error(h, SLICE_NONE,
                     "All nodes have stopped or cannot be reached. The last one, %s, was lost without notice at %s "
                     "UTC. Check that they run, and the network.",
                     last->node, when);
}

void check_unlisted(const struct server *s, struct health *h)
{
    list_each (set, const struct node_set, link, &s->nodes.sets)
        if (node_set_is_mostly_unlisted(set))
            health_warning(h, slice_str(set->name),
                           "DNS lists only %u of the %u nodes of %s, so discovery.prefer_listed has no effect on "
                           "them. Check their readiness, and that discovery.dns has their DNS name.",
                           set->coverage.listed, set->coverage.listed + set->coverage.unlisted,
                           log_text(slice_str(set->name)));
}

void check_duplicate_names(const struct server *s, struct health *h)
{
    list_each (n, const struct seen_node, item, &s->facts.seen->all) {
        const bool is_recent = s->timers.now_us < n->namesake.proven_until_us;
        const struct dist_link *l = is_recent ? cluster_link_by_handle(s->cluster, n->namesake.link) : NULL;
        struct dist_link_stats stats;
        if (!l)
            continue;
        dist_link_stats(l, &stats);
        health_warning(h, slice_str(n->name),
                       "Two nodes are named %s, at %s and %s, so only the first gets work. Give each node its own "
                       "name, as in RELEASE_NODE.",
                       n->name, stats.address, n->namesake.address);
    }
}

void check_refusing_nodes(const struct server *s, struct health *h)
{
    list_each (n, const struct seen_node, item, &s->facts.seen->all)
        if (n->refusal[0])
            health_warning(h, slice_str(n->address),
                           "The node at %s refuses the gateway (%s). Check that both or neither use TLS, that "
                           "net_kernel:allow/1 there includes %s, and that the node does not hang.",
                           n->address, n->refusal, s->self.name);
}
