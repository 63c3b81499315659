/*
 * peers.c: the nodes that come and go with services while the gateway runs: those that a push or an operator names are
 * found again when their connection is lost, as long as some service names them. Without the second half a gateway
 * would look for every node of every release for ever.
 *
 * The nodes of the configuration file are the puller's, or that of hooks, from the start, and stay.
 */
#include "server_state.h"

#include "base/log.h"

static bool is_pulled(const struct server *s, struct slice node)
{
    struct config_puller_status status;
    for (size_t pos = 0; config_puller_next(s->puller, &pos, &status);)
        for (uint32_t i = 0; i < status.config->nodes_count; i++)
            if (slice_eq(status.config->nodes[i], node))
                return true;
    return false;
}

static bool is_asked(const struct server *s, struct slice node)
{
    for (uint32_t i = 0; i < s->asked_nodes_count; i++)
        if (slice_eq(s->asked_nodes[i], node))
            return true;
    return false;
}

static bool is_named(char *const *names, uint32_t count, struct slice node)
{
    struct node_address at;
    for (uint32_t i = 0; i < count; i++)
        if (node_address_parse(slice_str(names[i]), &at) == BG_OK && slice_is(node, at.name))
            return true;
    return false;
}

int server_add_peer(struct server *s, const char *node, struct node_address *at)
{
    int rc = node_address_parse(slice_str(node), at);
    if (rc != BG_OK || strcmp(at->name, s->self.name) == 0)
        return rc;
    return cluster_add_peer(s->cluster, slice_str(node));
}

/* A name that cannot be kept connected (without epmd, or beyond the bound) is served as long as it stays connected by
 * itself. */
void server_stay_connected(void *server, struct slice node)
{
    struct server *s = server;
    if (!slice_is(node, s->self.name) && cluster_add_peer(s->cluster, node) != BG_OK)
        log_limited(LOG_WARNING, "server", "cannot stay connected to a service's node", "node=%s", log_text(node));
}

void server_release_node(void *server, struct slice node)
{
    struct server *s = server;
    const struct server_config *c = s->config;
    const char *hooks = c->requests.hook_node;
    if ((hooks && slice_is(node, hooks)) || is_named(c->node.gateways, c->node.gateways_count, node) ||
        is_named(c->pubsub.nodes, c->pubsub.nodes_count, node))
        return;
    if (!is_pulled(s, node) && !is_asked(s, node) && !server_hosts_node(s, node) &&
        !config_receiver_names_node(s->receiver, node))
        cluster_remove_peer(s->cluster, node);
}
