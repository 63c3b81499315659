/* sticky_groups.c: see sticky_groups.h. */
#include "functions/routes/sticky_groups.h"

void sticky_groups_fini(struct sticky_groups *g)
{
    buf_fini(&g->members);
}

/* Hashes the FunConfig's `nodes`. Two lists with the same nodes in a different order get the same hash. */
static uint64_t digest_of_nodes(const struct shared_memory *m, uint64_t seed, const struct fun_config *fc)
{
    const struct slice parts[] = {fc->nodes_mfa.module, fc->nodes_mfa.function, fc->nodes_mfa.args};
    uint64_t digest = seed + fc->nodes_kind;
    for (size_t i = 0; fc->nodes_kind == NODES_MFA && i < ARRAY_SIZE(parts); i++)
        digest = shared_memory_hash(m, digest, parts[i]);
    for (uint32_t i = 0; fc->nodes_kind == NODES_LIST && i < fc->nodes_count; i++)
        digest += shared_memory_hash(m, seed, fc->nodes[i]);
    return digest | 1;
}

/* During a deploy, fc may list only the nodes of its own release. So the group is computed from the FunConfig in the
 * config_db, which lists the nodes of all releases. */
const struct sticky_identity *sticky_identity_of(const struct sticky_groups *g, struct fun_config *fc)
{
    struct sticky_identity *id = &fc->sticky;
    struct fun_config *latest = NULL;
    uint64_t generation = config_db_generation(g->db) + 1;
    if (id->generation == generation)
        return id;
    if (config_db_find(g->db, fc->service, fc->request_type, SLICE_NONE, &latest) != CONFIG_FOUND)
        latest = fc;
    id->generation = generation;
    id->service = shared_memory_hash(g->memory, 0, fc->service);
    id->key = shared_memory_hash(g->memory, id->service, fc->choose_key);
    id->function = shared_memory_hash(g->memory, ~id->key, fc->request_type) | 1;
    id->group = digest_of_nodes(g->memory, id->key, latest);
    const struct fun_config *stored = config_db_get(g->db, fc->service, fc->request_type, fc->version);
    id->version_group = stored && stored != latest ? digest_of_nodes(g->memory, id->key, stored) : id->group;
    return id;
}

static const struct sticky_identity *members_of(struct sticky_groups *g, size_t *count)
{
    uint64_t generation = config_db_generation(g->db) + 1;
    if (g->generation != generation || !buf_ok(&g->members)) {
        struct fun_config *fc;
        buf_reset(&g->members);
        for (size_t pos = 0; (fc = config_db_next(g->db, &pos)) != NULL;)
            if (fc->choose_node_mode == CHOOSE_STICKY)
                buf_add(&g->members, sticky_identity_of(g, fc), sizeof(struct sticky_identity));
        g->generation = generation;
    }
    *count = g->members.len / sizeof(struct sticky_identity);
    return (const void *)g->members.data;
}

bool sticky_is_member(struct sticky_groups *g, uint64_t function, uint64_t group)
{
    size_t count = 0;
    const struct sticky_identity *members = members_of(g, &count);
    for (size_t i = 0; i < count; i++)
        if (members[i].function == function && (group == 0 || members[i].version_group == group))
            return true;
    return false;
}

uint64_t sticky_member_of(struct sticky_groups *g, uint64_t group)
{
    size_t count = 0;
    const struct sticky_identity *members = members_of(g, &count);
    for (size_t i = 0; i < count; i++)
        if (members[i].version_group == group)
            return members[i].function;
    return 0;
}
