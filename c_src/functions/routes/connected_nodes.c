/* connected_nodes.c: see connected_nodes.h. */
#include "functions/routes/connected_nodes.h"

#include "cluster/discovery/node_set.h"
#include "functions/offers/offer_query.h"

static bool is_code_node(const void *cache, struct slice node)
{
    const struct node_set *code = ((const struct nodes_cache *)cache)->code_nodes;
    return code && node_list_index(code->nodes, code->count, node) < code->count;
}

bool node_list_means_offering_nodes(const struct nodes_cache *c, const struct offer_service *s)
{
    return offer_has_own_nodes(s, is_code_node, c);
}

/* Returns whether the node has a valid offer of the service. If the FunConfigs are pulled from an Elixir gateway, that
 * gateway does not run the functions, so only pushes count. */
static bool offers_service(const struct offer_service *s, struct slice node)
{
    const struct offer_node *n = offer_node_find(s, node);
    if (n && s->pull_kind == PULL_KIND_OLD_GATEWAY)
        return offer_counts(offer_current(n, CONFIG_PUSH));
    return n && offer_node_counts(n);
}

/* One more node moves most keys, so a new node gets none until it has said that it is no FLAME runner (N-7601). That
 * takes a round trip. Meanwhile it is still better than no node at all. */
static void drop_possible_runners(const struct nodes_cache *c, struct node_list *l)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < l->count; i++)
        if (!call_node_may_be_runner(c->call, l->name[i]))
            l->name[kept++] = l->name[i];
    if (kept > 0)
        l->count = kept;
}

/* On an Elixir gateway, Node.list() did not include the gateway itself. The code nodes now stand in for that gateway,
 * so they are left out too. */
struct node_list *connected_nodes_list(const struct nodes_cache *c, const struct fun_config *fc)
{
    if (fc->nodes_kind == NODES_LOCAL)
        return c->code_nodes ? node_list_new(c->code_nodes->nodes, c->code_nodes->count) : node_list_new(NULL, 0);
    const struct offer_service *s = c->offers && fc->digest ? map_get(&c->offers->services, fc->service) : NULL;
    bool only_own = s && node_list_means_offering_nodes(c, s);
    struct buf atoms = {0};
    struct node_join join = {0};
    uint32_t left = c->call->nodes(c->call->ctx, &atoms);
    struct term_reader t = term_reader(buf_slice(&atoms));
    for (struct slice name; left > 0 && buf_ok(&atoms) && term_read_atom(&t, &name) == BG_OK; left--)
        if (!is_code_node(c, name) && (!only_own || offers_service(s, name)))
            node_join_add(&join, name);
    struct node_list *l = buf_ok(&atoms) ? node_join_end(&join) : NULL;
    buf_fini(&atoms);
    if (l)
        drop_possible_runners(c, l);
    /* Each worker has connected to the nodes in its own order, but a hash must select the same node in all workers. */
    if (l)
        node_list_sort(l);
    return l;
}
