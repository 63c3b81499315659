/* name_health.c: finds the names in the options that fit nothing, as after a typo (O-2702). */
#include "name_health.h"

#include "base/map.h"
#include "cluster/discovery/node_pattern.h"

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
