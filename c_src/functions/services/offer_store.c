/* offer_store.c: what pulled and pushed lists of FunConfigs have in common on their way into the store. */
#include "functions/services/offer_store.h"

#include "functions/rules/telemetry.h"
#include "functions/services/function_check.h"

int offer_store_begin(const struct offer_store *store, struct config_offer *offer, struct slice list)
{
    offer->db = store->db;
    offer->failed = store->failed;
    offer->metrics = store->metrics;
    offer->rules = store->rules;
    offer->now_ms = clock_wall_ms();
    return config_offer_begin(offer, list);
}

void offer_store_end(const struct offer_store *store, const struct config_offer *offer, bool has_changed)
{
    config_db_evict_versions(store->db);
    telemetry_tell_stored(store->telemetry, offer->stored, offer->service);
    if (has_changed)
        function_check(store->checks, offer->service);
}

bool offer_store_node_serves(const struct offer_store *store, struct slice node)
{
    return store->call.node_up(store->call.ctx, node);
}

bool offer_lacks_node(const struct fun_config *fc, node_away_fn *is_away, const void *ctx)
{
    if (fc->is_native || fc->disabled || fc->nodes_kind != NODES_LIST)
        return false;
    for (uint32_t i = 0; i < fc->nodes_count; i++)
        if (!is_away(ctx, fc->nodes[i]))
            return false;
    return true;
}
