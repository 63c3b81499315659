/*
 * asset_search.c: finds the node that has a digested asset, while a deploy runs two versions (U-040, U-041).
 *
 * Only a search that fails is charged, so honest visitors never use up an allowance, however many assets they need.
 */
#include "pages_internal.h"

#include "base/map.h"

/* A request to a further node costs so much of an allowance, which holds ALLOWANCE_US. */
enum { ADDRESS_ASK_US = 200000, ANYBODYS_ASK_US = 20000, ALLOWANCE_US = 20000000 };

static bool was_asked(const struct asset_search *s, const struct page_node *n)
{
    for (unsigned i = 0; i < s->count; i++)
        if (s->asked[i] == n)
            return true;
    return false;
}

static bool is_worth_asking(const struct asset_search *s, const struct page_node *n)
{
    return page_node_is_sound(n) && !was_asked(s, n);
}

/* In a rolling deploy the youngest node has the new version and the oldest the old one, so these ends take turns. */
static struct page_node *further_node(const struct page_app *app, const struct asset_search *s)
{
    struct page_node *best = NULL;
    list_each (n, struct page_node, of_app, &app->nodes) {
        if (!is_worth_asking(s, n))
            continue;
        if (!best || (s->count % 2 ? n->started_ms > best->started_ms : n->started_ms < best->started_ms))
            best = n;
    }
    return best;
}

struct page_node *asset_search_next(const struct page_app *app, struct asset_search *s)
{
    struct page_node *further = s->is_over ? NULL : further_node(app, s);
    if (further)
        return further;
    s->is_over = true;
    list_each (n, struct page_node, of_app, &app->nodes)
        if (n == s->asked[0] && page_node_is_ready(n))
            return n;
    return NULL;
}

static uint64_t *spent_by(struct asset_searches *all, uint64_t client)
{
    return &all->address_spent_until_us[hash_bytes(&client, sizeof(client)) % ASSET_SEARCH_SLOTS];
}

static bool is_allowed(struct pages *pages, struct slice path, uint64_t client)
{
    struct asset_searches *all = &pages->searches;
    uint64_t limit_us = pages->o.timers->now_us + ALLOWANCE_US, hash = hash_bytes(path.ptr, path.len);
    if (all->found[hash % ASSET_SEARCH_SLOTS] == hash ||
        (all->spent_until_us <= limit_us && *spent_by(all, client) <= limit_us))
        return true;
    log_limited(LOG_INFO, "pages", "too many requests for missing assets, so other nodes are not asked", "path=%s",
                log_text(path));
    return false;
}

/* No 404 is stored. If a search ends with a failure, the first node is asked for its 404 once more. */
bool asset_search_goes_on(struct page_app *app, struct asset_search *s, const struct page_node *n, unsigned status,
                          struct slice path, uint64_t client)
{
    bool has_failed = s->count && (!status || status == 429 || status >= 500);
    if (s->is_over || (status != 404 && !has_failed) || (!s->count && !asset_is_digested(path)))
        return false;
    s->asked[s->count++] = n;
    s->is_over = s->count == ASSET_SEARCH_NODES || !further_node(app, s) || !is_allowed(app->all, path, client);
    if (s->is_over && !has_failed)
        return false;
    s->repeats++;
    return true;
}

static void charge(uint64_t *spent_until_us, uint64_t now_us, uint64_t us)
{
    uint64_t until_us = (*spent_until_us > now_us ? *spent_until_us : now_us) + us;
    *spent_until_us = until_us < now_us + 3ULL * ALLOWANCE_US ? until_us : now_us + 3ULL * ALLOWANCE_US;
}

void asset_search_end(struct pages *pages, const struct asset_search *s, struct slice path, uint64_t client,
                      unsigned status)
{
    struct asset_searches *all = &pages->searches;
    if (!s->repeats)
        return;
    uint64_t hash = hash_bytes(path.ptr, path.len), *found = &all->found[hash % ASSET_SEARCH_SLOTS];
    if (status >= 200 && status < 400) {
        *found = hash;
        return;
    }
    *found = *found == hash && status == 404 ? 0 : *found;
    charge(&all->spent_until_us, pages->o.timers->now_us, (uint64_t)s->repeats * ANYBODYS_ASK_US);
    charge(spent_by(all, client), pages->o.timers->now_us, (uint64_t)s->repeats * ADDRESS_ASK_US);
}
