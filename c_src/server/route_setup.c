/* route_setup.c: see route_setup.h. */
#include "route_setup.h"

#include "api/api.h"
#include "cluster/discovery/node_pattern.h"
#include "cluster/discovery/siblings.h"
#include "functions/routes/unknown_nodes.h"

static void dial(void *server, struct slice node)
{
    cluster_dial_now(((struct server *)server)->cluster, node);
}

static void hasten(void *server, struct slice node)
{
    (void)cluster_want(((struct server *)server)->cluster, node, true);
}

static bool is_listed(const struct config_puller_status *pulled, struct slice node)
{
    for (uint32_t i = 0; i < pulled->config->nodes_count; i++)
        if (node_pattern_fits(pulled->config->nodes[i], node))
            return true;
    return node_set_find(pulled->nodes, node) < pulled->nodes->count;
}

/* The nodes of a pull that follows pushes are named by those pushes. */
static void add_missing(void *server, struct slice service, struct node_join *join)
{
    const struct server *s = server;
    struct config_puller_status pulled;
    struct missing_node missing;
    for (size_t pos = 0; s->puller && config_puller_next(s->puller, &pos, &pulled);) {
        if (!slice_eq(pulled.config->service, service) || pulled.config->start == PULL_PUSHED)
            continue;
        for (size_t at = 0; cluster_next_missing(s->cluster, &at, &missing);)
            if (is_listed(&pulled, missing.node))
                node_join_add(join, missing.node);
    }
}

static struct slice other_gateway(void *server)
{
    const struct server *s = server;
    struct slice node = SLICE_NONE;
    for (size_t pos = 0; s->gateways && gateways_next_node(s->gateways, &pos, &node);)
        if (!s->siblings || siblings_port(s->siblings, node) == 0)
            return node;
    return SLICE_NONE;
}

static bool is_read_only(void *server, const struct fun_config *fc)
{
    return is_on(api_read_only(((const struct server *)server)->live, fc));
}

void route_setup(struct server *s, struct gateway_options *o)
{
    static const struct dial_ops dials = {dial, hasten, add_missing};
    o->dials = &dials;
    o->other_gateway = other_gateway;
    o->is_read_only = is_read_only;
    o->workers = s->limits.shared ? &s->counters.memory : NULL;
}
