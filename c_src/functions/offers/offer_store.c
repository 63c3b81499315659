/* offer_store.c: the services of the store, and the records of their nodes. */
#include "offer_internal.h"

#include <stdlib.h>

bool offer_store_may_work(struct offer_store *store)
{
    if (store->turn_us != store->timers->now_us)
        store->turn_work = 0;
    store->turn_us = store->timers->now_us;
    return store->turn_work++ < OFFER_SLICE;
}

/* ---- nodes ---- */

void offer_replace(struct offer *o, struct offer with)
{
    const struct offer old = *o;
    *o = with;
    offer_list_ref(o->list);
    offer_list_ref(o->former);
    offer_list_unref(old.list);
    offer_list_unref(old.former);
    free(old.lender);
}

void offer_refusal_clear(struct offer_node *n)
{
    free(n->refused_types);
    n->refused_types = NULL;
    n->refusal = (struct offer_refusal){.kind = REFUSAL_NONE};
}

void offer_pair_clear(struct offer_pair *pair)
{
    offer_replace(&pair->own, (struct offer){0});
    offer_replace(&pair->loan, (struct offer){0});
}

/* The nodes are kept sorted by name, so that no result depends on the order in which they happened to connect. */
struct offer_node *offer_node_get(struct offer_service *s, struct slice name)
{
    struct offer_node *n = map_get(&s->node_by_name, name);
    if (n || s->node_by_name.count >= OFFER_NODES_MAX)
        return n;
    struct offer_candidate *room = realloc(s->candidates, (s->node_by_name.count + 1) * sizeof(*room));
    if (!room)
        return NULL;
    s->candidates = room;
    n = calloc(1, sizeof(*n) + name.len + 1);
    if (!n)
        return NULL;
    char *text = (char *)(n + 1);
    n->name = slice_keep(&text, name);
    n->latest = CONFIG_PULL;
    n->state.since_us = s->store->timers->now_us;
    if (map_put(&s->node_by_name, n->name, n) != BG_OK) {
        free(n);
        return NULL;
    }
    struct list *next = s->nodes.next;
    while (next != &s->nodes && slice_compare(container_of(next, struct offer_node, link)->name, name) < 0)
        next = next->next;
    list_append(next, &n->link);
    return n;
}

void offer_node_free(struct offer_service *s, struct offer_node *n)
{
    for (unsigned source = 0; source < OFFER_SOURCES; source++)
        offer_pair_clear(&n->sources[source]);
    offer_refusal_clear(n);
    map_del(&s->node_by_name, n->name);
    list_remove(&n->link);
    free(n);
}

/* ---- services ---- */

static struct offer_service *service_new(struct offer_store *store, struct slice name)
{
    const struct slice prefix = SLICE_LIT("push:");
    struct offer_service *s = malloc(sizeof(*s) + prefix.len + name.len);
    if (!s)
        return NULL;
    char *text = (char *)(s + 1);
    *s = (struct offer_service){.store = store, .signature = 1};
    s->sources[CONFIG_PUSH] = slice_make(slice_keep(&text, prefix).ptr, prefix.len + name.len);
    s->sources[CONFIG_PULL] = s->name = slice_keep(&text, name);
    list_init(&s->nodes);
    list_init(&s->definitions);
    list_init(&s->lists);
    if (map_put(&store->services, s->name, s) == BG_OK)
        return s;
    free(s);
    return NULL;
}

struct offer_service *offer_service_open(struct offer_store *store, struct slice name)
{
    struct offer_service *s = map_get(&store->services, name);
    s = s ? s : service_new(store, name);
    if (s)
        s->users++;
    return s;
}

static void service_free(struct offer_service *s)
{
    for (struct list *it; (it = list_pop(&s->nodes)) != NULL;)
        offer_node_free(s, container_of(it, struct offer_node, link));
    offer_departed_clear(s, CONFIG_PULL);
    offer_departed_clear(s, CONFIG_PUSH);
    timer_disarm(s->store->timers, &s->timer);
    s->store->mixed -= s->is_mixed;
    map_del(&s->store->services, s->name);
    map_fini(&s->node_by_name);
    map_fini(&s->definition_by_digest);
    free(s->single_node);
    free(s->candidates);
    free(s);
}

void offer_service_close(struct offer_service *s)
{
    if (s && --s->users == 0 && list_empty(&s->lists))
        service_free(s);
}

void offer_store_fini(struct offer_store *store)
{
    for (struct offer_service *s; (s = map_next(&store->services, &(size_t){0}, NULL)) != NULL;)
        service_free(s);
    map_fini(&store->services);
}

void offer_service_set_puller(struct offer_service *s, offer_listing_fn *listing, void *puller)
{
    s->listing = listing;
    s->puller = puller;
}

void offer_service_set_pull_kind(struct offer_service *s, enum pull_kind kind)
{
    s->pull_kind = kind;
}

void offer_service_set_watcher(struct offer_service *s, struct timer *watcher)
{
    s->watcher = watcher;
}

uint32_t offer_service_take_removed(struct offer_service *s)
{
    uint32_t removed = s->removed;
    s->removed = 0;
    return removed;
}
