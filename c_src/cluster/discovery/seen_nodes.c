/* seen_nodes.c: remembers the node names that discovery has seen lately. */
#include "cluster/discovery/seen_nodes.h"

#include <stdlib.h>

enum { SEEN_MAX = 4096, SEEN_MAX_FOR_UNFIT = 1024 };

void seen_nodes_init(struct seen_nodes *seen, const struct node_registry *registry)
{
    seen->registry = registry;
    map_init(&seen->by_name);
    list_init(&seen->all);
}

void seen_nodes_fini(struct seen_nodes *seen)
{
    for (struct list *it = list_pop(&seen->all); it; it = list_pop(&seen->all))
        free(container_of(it, struct seen_node, item));
    map_fini(&seen->by_name);
}

struct seen_node *seen_nodes_need(struct seen_nodes *seen, struct slice name, bool fits)
{
    struct seen_node *n = map_get(&seen->by_name, name);
    if (n || seen->by_name.count >= (fits ? SEEN_MAX : SEEN_MAX_FOR_UNFIT))
        return n;
    n = calloc(1, sizeof(*n) + name.len + 1);
    if (!n)
        return NULL;
    memcpy(n->name, name.ptr, name.len);
    n->fits = fits;
    if (map_put(&seen->by_name, slice_str(n->name), n) != BG_OK) {
        free(n);
        return NULL;
    }
    list_append(&seen->all, &n->item);
    return n;
}

void seen_nodes_remove(struct seen_nodes *seen, struct seen_node *n)
{
    map_del(&seen->by_name, slice_str(n->name));
    list_remove(&n->item);
    free(n);
}

const char *seen_nodes_source(const struct seen_nodes *seen, struct slice node)
{
    if (!seen)
        return "";
    if (node_registry_names(seen->registry, node))
        return "list";
    const struct seen_node *n = map_get(&seen->by_name, node);
    return n && n->fits && n->source ? n->source : "";
}

const struct seen_node *seen_nodes_find_refusing(const struct seen_nodes *seen)
{
    if (!seen)
        return NULL;
    list_each (n, const struct seen_node, item, &seen->all)
        if (n->refusal[0])
            return n;
    return NULL;
}

const struct seen_node *seen_nodes_next_unfit(const struct seen_nodes *seen, size_t *pos)
{
    const struct seen_node *n = seen ? map_next(&seen->by_name, pos, NULL) : NULL;
    while (n && (n->fits || !n->source))
        n = map_next(&seen->by_name, pos, NULL);
    return n;
}
