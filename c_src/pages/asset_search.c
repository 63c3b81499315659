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

/* In a rolling deploy the youngest node has the new version and the oldest the old one, so these ends take turns. */
struct page_node *asset_search_next(const struct page_app *app, const struct asset_search *s)
{
    struct page_node *best = NULL;
    list_each (n, struct page_node, of_app, &app->nodes) {
        if (!page_node_is_ready(n) || was_asked(s, n))
            continue;
        if (!best || (s->count % 2 ? n->started_ms > best->started_ms : n->started_ms < best->started_ms))
            best = n;
    }
    return best;
}

static uint64_t *spent_by(struct asset_searches *all, uint64_t client)
{
    return &all->address_spent_until_us[hash_bytes(&client, sizeof(client)) % ASSET_SEARCH_SLOTS];
}

bool asset_search_goes_on(struct page_app *app, struct asset_search *s, const struct page_node *n, struct slice path,
                          uint64_t client)
{
    struct asset_searches *all = &app->all->searches;
    uint64_t limit_us = app->all->o.timers->now_us + ALLOWANCE_US;
    if (s->count == ASSET_SEARCH_NODES || (!s->count && !asset_is_digested(path)))
        return false;
    s->asked[s->count++] = n;
    if (s->count == ASSET_SEARCH_NODES || !asset_search_next(app, s))
        return false;
    uint64_t hash = hash_bytes(path.ptr, path.len);
    if (all->found[hash % ASSET_SEARCH_SLOTS] != hash &&
        (all->spent_until_us > limit_us || *spent_by(all, client) > limit_us)) {
        log_limited(LOG_INFO, "pages", "too many assets are on no node, so other nodes are not asked", "path=%s",
                    log_text(path));
        return false;
    }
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
