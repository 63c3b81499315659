/*
 * asset_cache.c: the answers are found in two steps: the URL gives the names of Vary, and their values the answer.
 *
 * Anybody can invent keys for an asset, by queries, hosts or headers, but these all bring the same body. So a body is
 * kept once, with its first key, and further keys are aliases with a pool of their own.
 *
 * Invariant: an answer that has had a hit in the last hour is never removed to make room.
 */
#include "asset_cache.h"

#include <stdlib.h>

#include "base/list.h"
#include "base/log.h"
#include "base/map.h"
#include "base/text.h"

enum { KEY_MAX = 4096, OVERHEAD_BYTES = 512, IN_USE_S = 3600, SECOND_US = 1000000 };

struct pool {
    struct list unused, used; /* answers without a hit and with one, oldest first */
    size_t bytes, max_bytes;
};

/* What the answers for one URL share. */
struct target {
    struct slice key, vary;
    uint32_t count; /* of its answers */
    char text[];
};

struct asset {
    struct list of_pool;
    struct list aliases; /* ring of all answers with this body */
    struct asset *first; /* of those, which owns the body */
    struct target *target;
    struct blob *body;
    struct slice key, lines;
    size_t bytes; /* its charge in the pool */
    uint64_t number, hits, kept_us, used_us;
    uint32_t age_s, max_age_s;
    char text[];
};

struct asset_cache {
    const struct timers *timers;
    struct metrics *metrics;
    struct map targets, assets, bodies; /* bodies: the first answer for each */
    struct pool firsts, aliases;
    size_t filling_bytes;
    uint64_t numbers, clearings;
    struct buf key; /* scratch space */
};

struct asset_fill {
    struct asset_cache *cache;
    struct asset_terms terms;
    struct buf key, body;
    size_t target_len; /* of the key's beginning */
    uint64_t clearings, begun_us;
    bool is_too_large;
};

/* ---- removal ---- */

static struct pool *pool_of(struct asset_cache *c, const struct asset *a)
{
    return a->first == a ? &c->firsts : &c->aliases;
}

static void show_size(struct asset_cache *c)
{
    c->metrics->value[METRIC_ASSET_CACHE_BYTES] = c->firsts.bytes + c->aliases.bytes;
}

static void release_target(struct asset_cache *c, struct target *t)
{
    if (--t->count > 0)
        return;
    map_del(&c->targets, t->key);
    free(t);
}

static void remove_one(struct asset_cache *c, struct asset *a)
{
    pool_of(c, a)->bytes -= a->bytes;
    list_remove(&a->of_pool);
    list_remove(&a->aliases);
    map_del(&c->assets, a->key);
    release_target(c, a->target);
    free(a);
    show_size(c);
}

static void remove_asset(struct asset_cache *c, struct asset *a)
{
    if (a->first == a) {
        while (!list_empty(&a->aliases))
            remove_one(c, container_of(list_pop(&a->aliases), struct asset, aliases));
        map_del(&c->bodies, a->body->bytes);
        blob_unref(a->body);
    }
    remove_one(c, a);
}

static bool make_room(struct asset_cache *c, struct pool *pool, size_t bytes)
{
    while (pool->bytes + bytes > pool->max_bytes) {
        struct asset *oldest = list_empty(&pool->used) ? NULL : container_of(pool->used.next, struct asset, of_pool);
        bool is_idle = oldest && c->timers->now_us - oldest->used_us > (uint64_t)IN_USE_S * SECOND_US;
        if (!is_idle && list_empty(&pool->unused))
            return false;
        remove_asset(c, container_of(list_pop(is_idle ? &pool->used : &pool->unused), struct asset, of_pool));
    }
    return true;
}

uint32_t asset_cache_clear(struct asset_cache *c)
{
    uint32_t count = c->assets.count;
    c->clearings++;
    while (!list_empty(&c->firsts.unused))
        remove_asset(c, container_of(list_pop(&c->firsts.unused), struct asset, of_pool));
    while (!list_empty(&c->firsts.used))
        remove_asset(c, container_of(list_pop(&c->firsts.used), struct asset, of_pool));
    return count;
}

/* ---- hits ---- */

/* The first line is "APPLICATION URL". The second has the host's length, since a client may put a slash there. */
static void put_target(uint32_t application, const struct page_head *request, struct buf *out)
{
    buf_printf(out, "%u %s://", application, request->is_secure ? "https" : "http");
    size_t host_at = out->len;
    asset_put_variant(request, SLICE_LIT("host"), out);
    while (buf_ok(out) && out->len > host_at && out->data[out->len - 1] < ' ')
        out->len--;
    size_t host_len = out->len - host_at;
    buf_add_slice(out, page_head_target(request));
    buf_printf(out, "\n%zu\n", host_len);
}

static void touch(struct asset_cache *c, struct asset *a)
{
    a->used_us = c->timers->now_us;
    list_remove(&a->of_pool);
    list_append(&pool_of(c, a)->used, &a->of_pool);
}

struct blob *asset_cache_find(struct asset_cache *c, uint32_t application, const struct page_head *request,
                              struct buf *lines)
{
    buf_reset(&c->key);
    put_target(application, request, &c->key);
    const struct target *t = buf_ok(&c->key) ? map_get(&c->targets, buf_slice(&c->key)) : NULL;
    if (!t)
        return NULL;
    asset_put_variant(request, t->vary, &c->key);
    struct asset *a = buf_ok(&c->key) ? map_get(&c->assets, buf_slice(&c->key)) : NULL;
    if (!a)
        return NULL;
    uint64_t age_s = a->age_s + (c->timers->now_us - a->kept_us) / SECOND_US;
    if (age_s >= a->max_age_s) {
        remove_asset(c, a);
        return NULL;
    }
    a->hits++;
    touch(c, a);
    touch(c, a->first);
    metric_inc(c->metrics, METRIC_ASSET_CACHE_HITS);
    buf_add_slice(lines, a->lines);
    buf_printf(lines, "age: %llu\r\n", (unsigned long long)age_s);
    return a->body;
}

bool asset_cache_next(const struct asset_cache *c, size_t *pos, struct cached_asset *to)
{
    const struct asset *a = map_next(&c->assets, pos, NULL);
    if (!a)
        return false;
    struct slice key = a->key;
    slice_split(&key, ' ');
    *to = (struct cached_asset){slice_split(&key, '\n'), a->number, a->body->bytes.len, a->hits,
                                (c->timers->now_us - a->kept_us) / 1000};
    return true;
}

/* ---- new answers ---- */

static struct slice copy_to(char **room, struct slice bytes)
{
    memcpy(*room, bytes.ptr, bytes.len);
    *room += bytes.len;
    return slice_make(*room - bytes.len, bytes.len);
}

/* Returns NULL without memory, or if the URL's other answers have another Vary. */
static struct target *hold_target(struct asset_cache *c, struct slice key, struct slice vary)
{
    struct target *t = map_get(&c->targets, key);
    if (!t && (t = malloc(sizeof(*t) + key.len + vary.len))) {
        char *room = t->text;
        t->key = copy_to(&room, key);
        t->vary = copy_to(&room, vary);
        t->count = 0;
        if (map_put(&c->targets, t->key, t) != BG_OK) {
            free(t);
            return NULL;
        }
    }
    if (!t || !slice_eq(t->vary, vary))
        return NULL;
    t->count++;
    return t;
}

/* Returns false without memory, and a has no body then. */
static bool own_body(struct asset_cache *c, struct asset *a, struct slice body)
{
    a->first = a;
    a->body = blob_keep(NULL, &body);
    if (a->body && map_put(&c->bodies, a->body->bytes, a) == BG_OK)
        return true;
    blob_unref(a->body);
    return false;
}

static void add_asset(const struct asset_fill *f, struct target *t, struct asset *first, size_t bytes)
{
    struct asset_cache *c = f->cache;
    struct asset *a = malloc(sizeof(*a) + f->key.len + f->terms.replayed.len);
    if (!a) {
        release_target(c, t);
        return;
    }
    *a = (struct asset){.first = first, .target = t, .body = first ? first->body : NULL, .bytes = bytes};
    char *room = a->text;
    a->key = copy_to(&room, buf_slice(&f->key));
    a->lines = copy_to(&room, buf_slice(&f->terms.replayed));
    a->number = ++c->numbers;
    a->kept_us = f->begun_us;
    a->age_s = f->terms.age_s;
    a->max_age_s = f->terms.max_age_s;
    list_init(&a->aliases);
    if (first)
        list_append(&first->aliases, &a->aliases);
    bool has_body = first || own_body(c, a, buf_slice(&f->body));
    list_append(&pool_of(c, a)->unused, &a->of_pool);
    pool_of(c, a)->bytes += bytes;
    show_size(c);
    if (!has_body)
        remove_one(c, a);
    else if (map_put(&c->assets, a->key, a) != BG_OK)
        remove_asset(c, a);
}

static void keep(const struct asset_fill *f)
{
    struct asset_cache *c = f->cache;
    if (map_get(&c->assets, buf_slice(&f->key)))
        return;
    struct target *t = hold_target(c, slice_make(f->key.data, f->target_len), buf_slice(&f->terms.vary));
    if (!t)
        return;
    struct asset *first = map_get(&c->bodies, buf_slice(&f->body));
    size_t bytes = OVERHEAD_BYTES + f->key.len + f->terms.replayed.len + t->key.len + t->vary.len;
    bytes += first ? 0 : f->body.len;
    if (make_room(c, first ? &c->aliases : &c->firsts, bytes)) {
        add_asset(f, t, first, bytes);
    } else {
        release_target(c, t);
        log_limited(LOG_INFO, "pages", "the cache of assets is full of answers in use, and keeps no further one", "");
    }
}

struct asset_fill *asset_fill_begin(struct asset_cache *c, uint32_t application, const struct page_head *request,
                                    struct slice lines, int64_t length)
{
    struct asset_fill *f = length <= ASSET_BYTES_MAX ? calloc(1, sizeof(*f)) : NULL;
    if (!f)
        return NULL;
    *f = (struct asset_fill){.cache = c, .clearings = c->clearings, .begun_us = c->timers->now_us};
    if (asset_judge(request, lines, &f->terms)) {
        put_target(application, request, &f->key);
        f->target_len = f->key.len;
        asset_put_variant(request, buf_slice(&f->terms.vary), &f->key);
    }
    if (!f->target_len || !buf_ok(&f->key) || f->key.len > KEY_MAX) {
        asset_fill_end(f, false);
        return NULL;
    }
    metric_inc(c->metrics, METRIC_ASSET_CACHE_MISSES);
    if (f->terms.omitted.len)
        log_limited(LOG_INFO, "pages", "the cache of assets leaves out a header that may belong to one request",
                    "header=%s path=%s", log_text(f->terms.omitted), log_text(page_head_path(request)));
    return f;
}

static void drop_body(struct asset_fill *f)
{
    f->cache->filling_bytes -= f->body.len;
    buf_fini(&f->body);
}

void asset_fill_add(struct asset_fill *f, struct slice piece)
{
    if (!f || f->is_too_large)
        return;
    size_t before = f->body.len;
    buf_add_slice(&f->body, piece);
    f->cache->filling_bytes += f->body.len - before;
    f->is_too_large =
        !buf_ok(&f->body) || f->body.len > ASSET_BYTES_MAX || f->cache->filling_bytes > ASSET_FILLING_BYTES;
    if (f->is_too_large)
        drop_body(f);
}

void asset_fill_end(struct asset_fill *f, bool is_whole)
{
    if (!f)
        return;
    if (is_whole && f->body.len && f->clearings == f->cache->clearings)
        keep(f);
    drop_body(f);
    buf_fini(&f->key);
    buf_fini(&f->terms.vary);
    buf_fini(&f->terms.replayed);
    free(f);
}

/* ---- the cache ---- */

static void pool_init(struct pool *pool, size_t max_bytes)
{
    list_init(&pool->unused);
    list_init(&pool->used);
    pool->max_bytes = max_bytes;
}

struct asset_cache *asset_cache_new(const struct timers *timers, struct metrics *metrics)
{
    struct asset_cache *c = calloc(1, sizeof(*c));
    if (!c)
        return NULL;
    c->timers = timers;
    c->metrics = metrics;
    map_init(&c->targets);
    map_init(&c->assets);
    map_init(&c->bodies);
    pool_init(&c->firsts, ASSET_CACHE_BYTES);
    pool_init(&c->aliases, ASSET_ALIAS_BYTES);
    return c;
}

void asset_cache_free(struct asset_cache *c)
{
    if (!c)
        return;
    asset_cache_clear(c);
    map_fini(&c->targets);
    map_fini(&c->assets);
    map_fini(&c->bodies);
    buf_fini(&c->key);
    free(c);
}
