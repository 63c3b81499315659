/*
 * node_set.c: sets of nodes and their registry. A node is released when the last set that has it lets it go.
 *
 * Each member is one allocation: the node's name, a zero byte, and the address as it was given.
 */
#include "cluster/discovery/node_set.h"

#include <stdlib.h>

#include "cluster/dist/node_identity.h"

static struct slice address_of(struct slice node)
{
    return slice_str(node.ptr + node.len + 1);
}

static int keep_connected(const struct node_registry *r, struct slice address)
{
    return r && r->connect ? r->connect(r->ctx, address) : BG_OK;
}

/* Frees a member that its set no longer counts. */
static void let_go(const struct node_registry *r, struct slice node)
{
    bool needed = !r || !r->release;
    for (const struct list *it = needed ? NULL : r->sets.next; !needed && it != &r->sets; it = it->next) {
        const struct node_set *other = container_of(it, struct node_set, link);
        needed = node_set_find(other, node) < other->count;
    }
    if (!needed)
        r->release(r->ctx, node);
    free((void *)(uintptr_t)node.ptr);
}

void node_registry_init(struct node_registry *r, node_connect_fn *connect, node_release_fn *release, void *ctx)
{
    *r = (struct node_registry){.connect = connect, .release = release, .ctx = ctx};
    list_init(&r->sets);
}

void node_registry_fini(struct node_registry *r)
{
    r->release = NULL;
    while (!list_empty(&r->sets))
        node_set_free(container_of(r->sets.next, struct node_set, link));
}

void node_registry_notify(struct node_registry *r, struct slice node, bool up, struct dist_link *link)
{
    for (struct list *it = r->sets.next; it != &r->sets; it = it->next) {
        const struct node_set *set = container_of(it, struct node_set, link);
        uint32_t index = set->event ? node_set_find(set, node) : set->count;
        if (index < set->count)
            set->event(set->owner, index, up, link);
    }
}

struct node_set *node_set_new(struct slice name)
{
    struct node_set *set = calloc(1, sizeof(*set) + name.len + 1);
    if (!set)
        return NULL;
    set->name = memcpy(set + 1, name.ptr, name.len);
    list_init(&set->link);
    return set;
}

void node_set_free(struct node_set *set)
{
    if (!set)
        return;
    list_remove(&set->link);
    for (uint32_t i = 0; i < set->count; i++)
        let_go(set->registry, set->nodes[i]);
    free(set->nodes);
    free(set);
}

uint32_t node_set_find(const struct node_set *set, struct slice node)
{
    uint32_t i = 0;
    while (i < set->count && !slice_eq(set->nodes[i], node))
        i++;
    return i;
}

/* A service may name a node that cannot be dialled. It keeps its text, and is used while it connects by itself. */
int node_set_add(struct node_set *set, struct slice address)
{
    struct node_address parsed;
    struct slice name = node_address_parse(address, &parsed) == BG_OK ? slice_str(parsed.name) : address;
    if (node_set_find(set, name) < set->count)
        return BG_OK;
    struct slice *nodes = realloc(set->nodes, (set->count + 1) * sizeof(*nodes));
    if (!nodes)
        return BG_ENOMEM;
    set->nodes = nodes;
    char *text = calloc(1, name.len + address.len + 2);
    if (!text)
        return BG_ENOMEM;
    memcpy(text, name.ptr, name.len);
    memcpy(text + name.len + 1, address.ptr, address.len);
    nodes[set->count++] = slice_make(text, name.len);
    keep_connected(set->registry, address);
    return BG_OK;
}

void node_set_remove(struct node_set *set, uint32_t index)
{
    struct slice node = set->nodes[index];
    memmove(&set->nodes[index], &set->nodes[index + 1], (--set->count - index) * sizeof(*set->nodes));
    let_go(set->registry, node);
}

void node_set_watch(struct node_set *set, node_event_fn *event, void *owner)
{
    set->event = event;
    set->owner = owner;
}

int node_set_start(struct node_set *set, struct node_registry *r, struct err *e)
{
    int result = BG_OK;
    set->registry = r;
    list_append(&r->sets, &set->link);
    for (uint32_t i = 0; i < set->count; i++) {
        struct slice address = address_of(set->nodes[i]);
        int rc = keep_connected(r, address);
        if (rc != BG_OK && result == BG_OK)
            result = err_set(e, rc, 0, "%s: cannot stay connected to the node %s", set->name, address.ptr);
    }
    return result;
}

struct node_set *node_set_of(struct node_registry *r, const char *name, char *const *addresses, uint32_t count,
                             struct err *e)
{
    struct node_set *set = node_set_new(slice_str(name));
    int rc = set ? BG_OK : BG_ENOMEM;
    for (uint32_t i = 0; i < count && rc == BG_OK; i++)
        rc = node_set_add(set, slice_str(addresses[i]));
    if (rc != BG_OK)
        err_set(e, rc, 0, "%s: no memory for the nodes", name);
    else if (node_set_start(set, r, e) == BG_OK)
        return set;
    node_set_free(set);
    return NULL;
}

bool node_set_choose(const struct node_set *set, struct node_search *search, node_cost_fn *cost, void *ctx)
{
    uint64_t lowest = NODE_UNUSABLE;
    uint32_t best = set->count;
    for (; search->passed < set->count && lowest > 0; search->passed++) {
        uint64_t price = cost(ctx, node_search_index(set, search));
        if (price < lowest) {
            lowest = price;
            best = search->passed;
        }
    }
    search->passed = best;
    return best < set->count;
}
