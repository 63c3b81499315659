/* name_health.c: finds the names in the options that fit nothing, as after a typo (O-2702). */
#include "name_health.h"

#include "base/map.h"
#include "cluster/discovery/node_pattern.h"
#include "cluster/discovery/seen_nodes.h"

/* Other gateways join whatever name they are given. Without any other node, nothing can be told. */
static bool is_missing(const struct server *s, struct slice name)
{
    struct slice node;
    bool has_node = false;
    for (size_t pos = 0; pubsub_next_node(s->pubsub, &pos, &node);) {
        if (gateways_creation(s->gateways, node))
            continue;
        if (pubsub_has_member(s->pubsub, name, node))
            return false;
        has_node = true;
    }
    return has_node;
}

void check_presences(const struct server *s, struct health *h)
{
    for (uint32_t i = 0; s->presences && i < s->config->presence_count; i++) {
        const char *module = s->config->presence[i].module;
        if (presences_lack_module(s->presences, i))
            health_warning(h, slice_str(module),
                           "No connected node runs the Presence module `%s`, so clients see nobody new. Start it, or "
                           "set presence[].fetch to false if your nodes have no such module.",
                           module);
    }
}

void check_pubsubs(const struct server *s, struct health *h)
{
    const struct pubsub_settings *set = &s->config->pubsub;
    for (uint32_t i = 0; s->pubsub && i < set->names_count; i++)
        if (is_missing(s, slice_str(set->names[i])))
            health_warning(h, slice_str(set->names[i]),
                           "No connected node runs the PubSub `%s`, so no broadcast of it arrives. Correct "
                           "pubsub.names, or name its nodes in pubsub.nodes.",
                           set->names[i]);
}

static bool fits_function(const struct config_db *db, struct slice pattern)
{
    const struct slice service = slice_split(&pattern, '/');
    const struct fun_config *fc;
    for (size_t pos = 0; (fc = config_db_next(db, &pos)) != NULL;)
        if (node_glob(service, fc->service) && node_glob(pattern, fc->request_type))
            return true;
    return false;
}

/* A walk over many functions holds up the loop, so the result for the first 64 patterns is kept until they change. */
void check_mcp_patterns(const struct server *s, struct health *h)
{
    static uint64_t known_version, unmatched;
    const struct mcp_settings *set = &s->facts.live->mcp;
    uint32_t count = set->functions_count < 64 ? set->functions_count : 64;
    uint64_t version = 1 + config_db_generation(s->db);
    for (uint32_t i = 0; i < count; i++)
        version = version * 31 + hash_bytes(set->functions[i], strlen(set->functions[i]));
    for (uint32_t i = 0; i < count; i++) {
        uint64_t bit = UINT64_C(1) << i;
        if (version != known_version)
            unmatched = fits_function(s->db, slice_str(set->functions[i])) ? unmatched & ~bit : unmatched | bit;
        if (unmatched & bit)
            health_warning(h, slice_str(set->functions[i]),
                           "`%s` in mcp.functions fits no function, so it offers no tool. `beamgate ctl flows` shows "
                           "the functions.",
                           set->functions[i]);
    }
    known_version = version;
}

static bool names_connected_node(const struct server *s, char *const *entries, uint32_t count)
{
    struct node_address at;
    for (uint32_t i = 0; i < count; i++)
        if (node_address_parse(slice_str(entries[i]), &at) == BG_OK && cluster_link(s->cluster, slice_str(at.name)))
            return true;
    return false;
}

/* DNS is asked only for patterns. While one of its names fails, another may still list nodes. */
static bool has_source(const struct server *s)
{
    const struct discovery_settings *set = &s->live->discovery;
    const struct seen_nodes *seen = s->facts.seen;
    if (names_connected_node(s, set->nodes, set->nodes_count))
        return true;
    for (struct list *it = seen->all.next; it != &seen->all; it = it->next) {
        uint64_t listed_us = container_of(it, struct seen_node, item)->in_dns_us;
        if (listed_us && s->timers.now_us - listed_us < UINT64_C(2000) * set->interval_ms)
            return true;
    }
    return set->dns_count && !seen->dns_fails && node_registry_has_patterns(&s->nodes);
}

static bool relies_on_discovery(const struct server *s)
{
    bool finds_nodes = node_registry_has_patterns(&s->nodes);
    for (uint32_t i = 0; i < s->live->services_count; i++) {
        const struct service_settings *set = &s->live->services[i];
        finds_nodes = finds_nodes || (set->nodes_function && !names_connected_node(s, set->nodes, set->nodes_count));
    }
    return finds_nodes && s->live->discovery.nodes_count + s->live->discovery.dns_count > 0;
}

/* Without any link, other checks say what is missing. */
void check_discovery(const struct server *s, struct health *h)
{
    if (relies_on_discovery(s) && !list_empty(&s->nodes.connected) && !has_source(s))
        health_warning(h, SLICE_NONE,
                       "No source of discovery answers, so after a restart the gateway may find no node. Put a "
                       "running node into discovery.nodes, or use discovery.dns with a pattern in `nodes`.");
}
