/* hosted_cordon.c: the nodes that an operator has taken out of service. They keep their clients, and get no new ones
 * (H-094). The name is remembered, so this also holds for a node that starts again or becomes a member later. */
#include "node.h"

#include <stdlib.h>

#include "cluster/otp/rpc_args.h"

enum { CORDONED_MAX = 65536 };

/* Returns BG_OK, or BG_ELIMIT if no more names fit. */
static int set_cordoned(struct hosted *h, struct slice node, bool cordoned)
{
    if (cordoned == (map_get(&h->cordoned, node) != NULL))
        return BG_OK;
    char *name = cordoned && h->cordoned.count < CORDONED_MAX ? slice_dup(node) : NULL;
    if (!cordoned) {
        free(map_del(&h->cordoned, node));
    } else if (!name || map_put(&h->cordoned, slice_make(name, node.len), name) != BG_OK) {
        free(name);
        return BG_ELIMIT;
    }
    log_info("hosted", cordoned ? "a node is taken out of service" : "a node is back in service", "node=%s",
             log_text(node));
    for (struct app *app = h->apps; app < h->apps + h->o.applications_count; app++) {
        struct app_node *n = node_named(app, node);
        if (n)
            n->cordoned = cordoned;
        app_wake_clients(app);
    }
    return BG_OK;
}

bool hosted_knows_node(const struct hosted *h, struct slice node)
{
    for (uint32_t i = 0; h && i < h->o.applications_count; i++)
        if (node_named(&h->apps[i], node))
            return true;
    return h && map_get(&h->cordoned, node);
}

bool hosted_is_cordoned_or_silent(const struct hosted *h, struct slice node)
{
    for (uint32_t i = 0; h && i < h->o.applications_count; i++) {
        const struct app_node *n = node_named(&h->apps[i], node);
        if (n && n->state == NODE_SILENT)
            return true;
    }
    return h && map_get(&h->cordoned, node);
}

static enum rpc_outcome cordon(void *hosted, const struct rpc_call *call, struct buf *out)
{
    struct slice node;
    if (!term_text(call->argv[0], &node) || node.len >= sizeof(((struct node_address *)NULL)->name))
        return RPC_ERROR;
    if (!hosted)
        return rpc_put_error(out, "no_applications");
    if (set_cordoned(hosted, node, slice_is(call->function, "cordon")) != BG_OK)
        return rpc_put_error(out, "too_many_nodes");
    term_put_atom(out, "ok");
    return RPC_RETURN;
}

struct rpc_group rpc_hosted(struct hosted *h)
{
    static const struct rpc_entry entries[] = {
        {"Elixir.Beamgate", "cordon", 1, cordon},
        {"Elixir.Beamgate", "uncordon", 1, cordon},
    };
    return (struct rpc_group){entries, ARRAY_SIZE(entries), h};
}
