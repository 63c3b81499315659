/*
 * asset_cache.c: the answers are found in two steps: the URL gives the names of Vary, and their values the answer.
 *
 * Anybody can invent keys for an asset, by queries, hosts or headers, but these all bring the same body. So a body is
 * kept once, with its first key, and further keys are aliases with a pool of their own.
 *
 * Invariant: a body is charged either to its first key or, without one, to loose_bytes.
 */
#include "asset_cache.h"

#include <stdlib.h>

#include "base/list.h"
#include "base/log.h"
#include "base/map.h"
#include "base/text.h"
#include "codec/json/json.h"

enum { KEY_MAX = 4096, OVERHEAD_BYTES = 512, IN_USE_S = 3600, SECOND_US = 1000000 };

enum {
    EARLY_KEYS = 4,            /* keys of a body that browsers and hosts bring without anybody's invention */
    BUNDLED_IDLE_S = 24 * 3600 /* time after its last request for which such a key of a bundled file is audited */
};

struct pool {
    struct list unused, used; /* answers without a hit and with one, oldest first */
    size_t bytes, used_bytes, max_bytes;
};

/* What the answers for one URL share. */
struct target {
    struct slice key, vary;
    struct list assets;
    char text[];
};

struct asset_body {
    struct asset_cache *cache;
    struct buf bytes;
    struct buf gzip; /* the compressed form, or empty */
    bool tried_gzip;
    struct list assets; /* the first of which is charged with the body */
    size_t size;        /* its charge */
    uint32_t holders;
};

struct asset {
    struct list of_pool, of_body, of_target, of_audits;
    struct pool *pool;
    struct target *target;
    struct asset_body *body;
    struct slice key, lines;
    size_t bytes; /* its charge in the pool */
    uint64_t number, hits, kept_us, used_us;
    uint64_t origin, due_us, checking_until_us, audit_us;
    uint32_t application, age_s, max_age_s;
    bool is_used, is_digested, is_bundled;
    bool is_orphan; /* whether its last check was made without its origin */
    bool is_former; /* whether an audit has found that another node lacks it */
    char text[];
};

struct asset_cache {
    const struct timers *timers;
    struct metrics *metrics;
    struct map targets, assets, bodies;
    struct pool firsts, aliases;
    struct list audits; /* digested answers, by audit_us */
    size_t loose_bytes;
    uint64_t numbers, clearings;
    struct buf key; /* scratch space */
};

struct asset_fill {
    struct asset_cache *cache;
    struct asset_terms terms;
    struct asset_body *body;
    struct buf key;
    size_t target_len; /* of the key's beginning */
    uint64_t clearings, begun_us, origin;
    uint32_t application;
    bool is_digested, is_bundled, is_too_large;
};

/* ---- bodies ---- */

struct slice asset_body_bytes(const struct asset_body *body)
{
    return buf_slice(&body->bytes);
}

struct asset_body *asset_body_hold(struct asset_body *body)
{
    body->holders++;
    return body;
}

static void charge_loose(struct asset_body *body, size_t size)
{
    body->cache->loose_bytes += size - body->size;
    body->size = size;
}

void asset_body_release(struct asset_body *body)
{
    if (!body || --body->holders > 0 || !list_empty(&body->assets))
        return;
    charge_loose(body, 0);
    buf_fini(&body->bytes);
    buf_fini(&body->gzip);
    free(body);
}

static struct asset *first_of(const struct asset_body *body)
{
    return container_of(body->assets.next, struct asset, of_body);
}

/* ---- pools and removal ---- */

static void show_size(struct asset_cache *c)
{
    c->metrics->value[METRIC_ASSET_CACHE_BYTES] = c->firsts.bytes + c->aliases.bytes;
}

static void enter_pool(struct asset *a, struct pool *pool)
{
    a->pool = pool;
    list_append(a->is_used ? &pool->used : &pool->unused, &a->of_pool);
    pool->bytes += a->bytes;
    pool->used_bytes += a->is_used ? a->bytes : 0;
}

static void leave_pool(struct asset *a)
{
    list_remove(&a->of_pool);
    a->pool->bytes -= a->bytes;
    a->pool->used_bytes -= a->is_used ? a->bytes : 0;
}

static void drop_empty_target(struct asset_cache *c, struct target *t)
{
    if (!list_empty(&t->assets))
        return;
    map_del(&c->targets, t->key);
    free(t);
}

/* The body passes to its next key. */
static void remove_asset(struct asset *a)
{
    struct asset_body *body = asset_body_hold(a->body);
    struct asset_cache *c = body->cache;
    leave_pool(a);
    list_remove(&a->of_body);
    list_remove(&a->of_target);
    list_remove(&a->of_audits);
    map_del(&c->assets, a->key);
    drop_empty_target(c, a->target);
    if (list_empty(&body->assets)) {
        map_del(&c->bodies, asset_body_bytes(body));
        c->loose_bytes += body->size;
    } else if (a->pool == &c->firsts) {
        struct asset *heir = first_of(body);
        leave_pool(heir);
        heir->bytes += body->size;
        enter_pool(heir, &c->firsts);
    }
    free(a);
    asset_body_release(body);
    show_size(c);
}

/* A first key takes its aliases along, or no room would become free. */
static void evict_oldest(const struct asset_cache *c, struct list *of_pool)
{
    struct asset *a = container_of(list_pop(of_pool), struct asset, of_pool);
    while (a->pool == &c->firsts && a->of_body.next != &a->body->assets)
        remove_asset(container_of(list_pop(&a->of_body), struct asset, of_body));
    remove_asset(a);
}

/* Answers without a hit may fill a quarter of the pool, so that new ones last until their first. */
static void make_room(struct asset_cache *c, struct pool *pool, size_t bytes)
{
    while (pool->bytes + bytes > pool->max_bytes) {
        const struct asset *oldest =
            list_empty(&pool->used) ? NULL : container_of(pool->used.next, struct asset, of_pool);
        bool is_stale = oldest && c->timers->now_us - oldest->used_us > (uint64_t)IN_USE_S * SECOND_US;
        bool takes_used = is_stale || pool->used_bytes > pool->max_bytes / 4 * 3 || list_empty(&pool->unused);
        evict_oldest(c, takes_used ? &pool->used : &pool->unused);
    }
}

static void remove_target(struct asset_cache *c, struct slice key)
{
    for (struct target *t; (t = map_get(&c->targets, key));)
        remove_asset(container_of(list_pop(&t->assets), struct asset, of_target));
}

uint32_t asset_cache_clear(struct asset_cache *c)
{
    uint32_t count = c->assets.count;
    c->clearings++;
    while (!list_empty(&c->firsts.unused))
        evict_oldest(c, &c->firsts.unused);
    while (!list_empty(&c->firsts.used))
        evict_oldest(c, &c->firsts.used);
    return count;
}

/* ---- hits ---- */

/* The first line is "APPLICATION URL". The second has the host's length, since a client may put a slash there. */
static void put_target(uint32_t application, const struct page_head *request, struct buf *out)
{
    json_put_int(out, application);
    buf_puts(out, request->is_secure ? " https://" : " http://");
    size_t host_at = out->len;
    asset_put_variant(request, SLICE_LIT("host"), out);
    while (buf_ok(out) && out->len > host_at && out->data[out->len - 1] < ' ')
        out->len--;
    size_t host_len = out->len - host_at;
    buf_add_slice(out, page_head_target(request));
    buf_putc(out, '\n');
    json_put_int(out, (int64_t)host_len);
    buf_putc(out, '\n');
}

static struct target *find_target(struct asset_cache *c, uint32_t application, const struct page_head *request)
{
    buf_reset(&c->key);
    put_target(application, request, &c->key);
    return buf_ok(&c->key) ? map_get(&c->targets, buf_slice(&c->key)) : NULL;
}

static uint64_t now_of(const struct asset *a)
{
    return a->body->cache->timers->now_us;
}

static uint64_t age_of(const struct asset *a)
{
    return a->age_s + (now_of(a) - a->kept_us) / SECOND_US;
}

struct asset *asset_cache_find(struct asset_cache *c, uint32_t application, const struct page_head *request)
{
    const struct target *t = find_target(c, application, request);
    if (!t)
        return NULL;
    asset_put_variant(request, t->vary, &c->key);
    struct asset *a = buf_ok(&c->key) ? map_get(&c->assets, buf_slice(&c->key)) : NULL;
    if (!a || age_of(a) < a->max_age_s)
        return a;
    remove_asset(a);
    return NULL;
}

static void touch(struct asset *a)
{
    leave_pool(a);
    a->is_used = true;
    a->used_us = now_of(a);
    enter_pool(a, a->pool);
}

/* The first key of a body in use must outlast the others. */
static void note_use(struct asset *a)
{
    touch(a);
    if (first_of(a->body) != a)
        touch(first_of(a->body));
}

struct asset_body *asset_hit(struct asset *a, struct buf *lines)
{
    a->hits++;
    note_use(a);
    metric_inc(a->body->cache->metrics, METRIC_ASSET_CACHE_HITS);
    buf_add_slice(lines, a->lines);
    buf_puts(lines, "age: ");
    json_put_int(lines, (int64_t)age_of(a));
    buf_puts(lines, "\r\n");
    return asset_body_hold(a->body);
}

bool asset_cache_next(const struct asset_cache *c, size_t *pos, struct cached_asset *to)
{
    const struct asset *a = map_next(&c->assets, pos, NULL);
    if (!a)
        return false;
    struct slice key = a->key, encoding = http_line_value(a->lines, SLICE_LIT("content-encoding"));
    slice_split(&key, ' ');
    *to = (struct cached_asset){.url = slice_split(&key, '\n'),
                                .encoding = encoding.len ? encoding : SLICE_LIT("identity"),
                                .application = a->application,
                                .number = a->number,
                                .bytes = a->body->bytes.len,
                                .hits = a->hits,
                                .age_ms = (c->timers->now_us - a->kept_us) / 1000};
    return true;
}

/* ---- checks ---- */

uint64_t asset_origin(const struct asset *a)
{
    return a->origin;
}

enum asset_state asset_state(const struct asset *a, bool origin_is_ready)
{
    if (now_of(a) < a->due_us && (origin_is_ready || a->is_orphan))
        return ASSET_FRESH;
    return now_of(a) < a->checking_until_us ? ASSET_CHECKING : ASSET_DUE;
}

void asset_set_checking(struct asset *a, bool is_checking)
{
    a->checking_until_us = is_checking ? now_of(a) + ASSET_PATIENCE_US : 0;
}

/* A visitor can provoke these by a request's own headers, so they say nothing about the file. */
static bool is_about_request(unsigned status)
{
    return status == 400 || status == 406 || status == 408 || status == 414 || status == 429 || status == 431;
}

/* A node that merely lacks the file says 404, or what its catch-all route says. */
static bool is_denial(unsigned status)
{
    return status == 401 || status == 403 || status == 410 || status == 451;
}

bool asset_checked(struct asset *a, uint64_t node, unsigned status)
{
    bool has_failed = !status || status >= 500;
    asset_set_checking(a, false);
    if (is_about_request(status))
        return false;
    if (!a->is_digested || is_denial(status) || (!has_failed && node == a->origin)) {
        remove_asset(a);
        return false;
    }
    if (node) {
        a->due_us = now_of(a) + (has_failed ? ASSET_TRUST_US : DIGESTED_TRUST_US);
        a->is_orphan = node != a->origin;
    }
    return true;
}

/* An answer of the same length is probably the same, and only lacks the room to be compared. */
void asset_superseded(struct asset *a, int64_t length)
{
    if (length != (int64_t)a->body->bytes.len)
        remove_asset(a);
}

/* Many applications redirect every unknown request, so a redirect only makes the answers due. */
void asset_cache_invalidate(struct asset_cache *c, uint32_t application, const struct page_head *request,
                            unsigned status)
{
    struct target *t = status < 400 ? find_target(c, application, request) : NULL;
    if (t && status < 300) {
        remove_target(c, buf_slice(&c->key));
    } else if (t) {
        list_each (a, struct asset, of_target, &t->assets)
            a->due_us = 0;
    }
}

/* ---- audits ---- */

static void plan_audit(struct asset *a)
{
    list_remove(&a->of_audits);
    list_append(&a->body->cache->audits, &a->of_audits);
    a->audit_us = now_of(a) + DIGESTED_TRUST_US;
}

bool asset_cache_has_audits(const struct asset_cache *c)
{
    return !list_empty(&c->audits);
}

static bool is_early_key(const struct asset *a)
{
    const struct list *it = a->body->assets.next;
    for (int i = 1; i < EARLY_KEYS && it != &a->of_body; i++)
        it = it->next;
    return it == &a->of_body;
}

/* Audits must end without visitors. The answer ends with them, or a deleted file could outlive its node. */
static bool is_idle(const struct asset *a)
{
    return (now_of(a) - (a->used_us > a->kept_us ? a->used_us : a->kept_us)) / SECOND_US > BUNDLED_IDLE_S;
}

/* A picture may come from a controller, where a HEAD costs as much as a GET, so only visitors have it checked. */
bool asset_audit_next(struct asset_cache *c, struct asset_audit *to)
{
    struct asset *a = list_empty(&c->audits) ? NULL : container_of(c->audits.next, struct asset, of_audits);
    if (!a || now_of(a) < a->audit_us)
        return false;
    *to = (struct asset_audit){.application = a->application, .origin = a->origin, .is_former = a->is_former};
    const bool is_audited = a->is_bundled && is_early_key(a);
    const bool ends = is_audited ? now_of(a) - a->audit_us > DIGESTED_TRUST_US || is_idle(a) : now_of(a) >= a->due_us;
    if (age_of(a) >= a->max_age_s || (!a->is_former && ends)) {
        remove_asset(a);
        return true;
    }
    to->key = is_audited ? a->key : SLICE_NONE;
    plan_audit(a);
    return true;
}

static void put_varying(struct slice vary, struct slice values, struct buf *out)
{
    while (vary.len) {
        struct slice name = slice_split(&vary, ',');
        for (struct slice all = slice_split(&values, '\n'); all.len;) {
            struct slice value = slice_split(&all, '\r');
            if (!slice_eq_nocase(name, SLICE_LIT("host")))
                buf_printf(out, "%.*s: %.*s\r\n", (int)name.len, name.ptr, (int)value.len, value.ptr);
        }
    }
}

bool asset_audit_put_request(const struct asset_cache *c, struct slice key, struct buf *out)
{
    const struct asset *a = map_get(&c->assets, key);
    struct slice url = slice_split(&key, '\n'), digits = slice_split(&key, '\n');
    size_t host_len = 0;
    for (size_t i = 0; i < digits.len; i++)
        host_len = host_len * 10 + (size_t)(digits.ptr[i] - '0');
    slice_split(&url, ' ');
    bool is_secure = slice_is(slice_split(&url, ':'), "https");
    url = slice_drop(url, strlen("//"));
    buf_puts(out, "HEAD ");
    buf_add_slice(out, slice_drop(url, host_len));
    if (host_len)
        buf_printf(out, " HTTP/1.1\r\nhost: %.*s\r\n", (int)host_len, url.ptr);
    else
        buf_puts(out, " HTTP/1.0\r\n");
    put_varying(a->target->vary, key, out);
    buf_puts(out, "\r\n");
    return is_secure;
}

/* A node that takes the origin's place may have other content, so the next request is a check. */
void asset_audited(struct asset_cache *c, const struct asset_audit *audit, uint64_t node, unsigned status,
                   bool is_immutable)
{
    struct asset *a = map_get(&c->assets, audit->key);
    if (!a || a->origin != audit->origin || status < 200 || status >= 500 || is_about_request(status))
        return;
    a->is_former = status != 200 || !is_immutable;
    if (is_denial(status) || (a->is_former && node == a->origin)) {
        remove_asset(a);
    } else if (!a->is_former && node != a->origin) {
        a->origin = node;
        a->due_us = 0;
    }
}

/* ---- new answers ---- */

static struct slice target_key(const struct asset_fill *f)
{
    return slice_make(f->key.data, f->target_len);
}

/* Returns NULL without memory. */
static struct target *need_target(const struct asset_fill *f)
{
    struct target *t = map_get(&f->cache->targets, target_key(f));
    if (t || !(t = malloc(sizeof(*t) + f->target_len + f->terms.vary.len)))
        return t;
    char *room = t->text;
    t->key = slice_keep(&room, target_key(f));
    t->vary = slice_keep(&room, buf_slice(&f->terms.vary));
    list_init(&t->assets);
    if (map_put(&f->cache->targets, t->key, t) == BG_OK)
        return t;
    free(t);
    return NULL;
}

static void renew(struct asset *a, const struct asset_fill *f)
{
    a->kept_us = f->begun_us;
    a->age_s = f->terms.age_s;
    a->max_age_s = f->terms.max_age_s;
    a->origin = f->origin;
    a->due_us = f->begun_us + (f->is_digested ? DIGESTED_TRUST_US : ASSET_TRUST_US);
    a->checking_until_us = 0;
    a->is_orphan = a->is_former = false;
    if (a->is_digested)
        plan_audit(a);
}

static void add_asset(const struct asset_fill *f, struct target *t, struct asset_body *body, size_t bytes)
{
    struct asset_cache *c = f->cache;
    bool is_first = list_empty(&body->assets);
    struct asset *a = malloc(sizeof(*a) + f->key.len + f->terms.replayed.len);
    if (!a || (is_first && map_put(&c->bodies, asset_body_bytes(body), body) != BG_OK)) {
        free(a);
        drop_empty_target(c, t);
        return;
    }
    *a = (struct asset){.target = t, .body = body, .bytes = bytes, .number = ++c->numbers};
    char *room = a->text;
    a->key = slice_keep(&room, buf_slice(&f->key));
    a->lines = slice_keep(&room, buf_slice(&f->terms.replayed));
    a->application = f->application;
    a->is_digested = f->is_digested;
    a->is_bundled = f->is_bundled;
    list_init(&a->of_audits);
    renew(a, f);
    list_append(&body->assets, &a->of_body);
    list_append(&t->assets, &a->of_target);
    enter_pool(a, is_first ? &c->firsts : &c->aliases);
    c->loose_bytes -= is_first ? body->size : 0;
    show_size(c);
    if (map_put(&c->assets, a->key, a) != BG_OK)
        remove_asset(a);
}

/* Returns the body that the cache has for the answer, or else the fill's own. */
static struct asset_body *keep(const struct asset_fill *f)
{
    struct asset_cache *c = f->cache;
    struct slice bytes = asset_body_bytes(f->body);
    struct asset *old = map_get(&c->assets, buf_slice(&f->key));
    if (old && slice_eq(old->lines, buf_slice(&f->terms.replayed)) && slice_eq(asset_body_bytes(old->body), bytes)) {
        renew(old, f);
        note_use(old);
        return old->body;
    }
    if (old)
        remove_asset(old);
    struct target *t = map_get(&c->targets, target_key(f));
    if (t && !slice_eq(t->vary, buf_slice(&f->terms.vary)))
        remove_target(c, target_key(f));
    struct asset_body *equal = map_get(&c->bodies, bytes), *body = equal ? equal : f->body;
    size_t charge = OVERHEAD_BYTES + f->key.len + f->terms.replayed.len + f->target_len + f->terms.vary.len;
    charge += equal ? 0 : bytes.len;
    make_room(c, equal ? &c->aliases : &c->firsts, charge);
    t = need_target(f);
    if (t)
        add_asset(f, t, body, charge);
    return body;
}

static bool make_body(struct asset_fill *f, int64_t length)
{
    size_t size = length > 0 ? (size_t)length : 0;
    if (f->cache->loose_bytes + size > ASSET_LOOSE_BYTES || !(f->body = malloc(sizeof(*f->body))))
        return false;
    *f->body = (struct asset_body){.cache = f->cache, .holders = 1};
    list_init(&f->body->assets);
    buf_init(&f->body->bytes, size ? size : ASSET_BYTES_MAX);
    charge_loose(f->body, size);
    return !size || buf_reserve(&f->body->bytes, size);
}

struct asset_fill *asset_fill_begin(struct asset_cache *c, uint32_t application, const struct page_head *request,
                                    uint64_t node, struct slice lines, int64_t length)
{
    struct asset_fill *f = length && length <= ASSET_BYTES_MAX ? malloc(sizeof(*f)) : NULL;
    if (!f)
        return NULL;
    *f = (struct asset_fill){.cache = c, .clearings = c->clearings, .begun_us = c->timers->now_us, .origin = node};
    if (asset_judge(request, lines, &f->terms)) {
        put_target(application, request, &f->key);
        f->target_len = f->key.len;
        asset_put_variant(request, buf_slice(&f->terms.vary), &f->key);
    } else if (f->terms.reflected.len) {
        log_limited(LOG_INFO, "pages", "an asset is not cached, because its headers repeat one of the request's",
                    "header=%s path=%s hint=\"name that header in Vary\"", log_text(f->terms.reflected),
                    log_text(page_head_path(request)));
    }
    if (!f->target_len || !buf_ok(&f->key) || f->key.len > KEY_MAX || !make_body(f, length)) {
        asset_fill_drop(f);
        return NULL;
    }
    f->application = application;
    f->is_digested = asset_is_digested(page_head_path(request));
    f->is_bundled = asset_is_bundled(page_head_path(request));
    metric_inc(c->metrics, METRIC_ASSET_CACHE_MISSES);
    if (f->terms.omitted.len)
        log_limited(LOG_INFO, "pages", "the cache of assets leaves out a header that may belong to one request",
                    "header=%s path=%s", log_text(f->terms.omitted), log_text(page_head_path(request)));
    return f;
}

void asset_fill_add(struct asset_fill *f, struct slice piece)
{
    if (!f || f->is_too_large)
        return;
    struct asset_body *body = f->body;
    buf_add_slice(&body->bytes, piece);
    bool grows = body->bytes.len > body->size;
    if (grows)
        charge_loose(body, body->bytes.len);
    f->is_too_large = !buf_ok(&body->bytes) || (grows && f->cache->loose_bytes > ASSET_LOOSE_BYTES);
    if (f->is_too_large) {
        buf_fini(&body->bytes);
        charge_loose(body, 0);
    }
}

struct slice asset_fill_bytes(const struct asset_fill *f)
{
    return asset_body_bytes(f->body);
}

/* A body of unknown length has grown by doubling. */
static void trim(struct buf *bytes)
{
    uint8_t *data = bytes->cap > bytes->len ? realloc(bytes->data, bytes->len) : NULL;
    if (data) {
        bytes->data = data;
        bytes->cap = bytes->len;
    }
}

struct asset_body *asset_fill_keep(struct asset_fill *f)
{
    struct asset_body *body = f->body;
    if (body->bytes.len && f->clearings == f->cache->clearings) {
        trim(&body->bytes);
        body = keep(f);
    }
    asset_body_hold(body);
    asset_fill_drop(f);
    return body;
}

void asset_fill_drop(struct asset_fill *f)
{
    if (!f)
        return;
    asset_body_release(f->body);
    buf_fini(&f->key);
    buf_fini(&f->terms.vary);
    buf_fini(&f->terms.replayed);
    free(f);
}

/* ---- compressed bodies ---- */

static void charge_more(struct asset_body *body, size_t bytes)
{
    struct asset_cache *c = body->cache;
    if (list_empty(&body->assets)) {
        charge_loose(body, body->size + bytes);
        return;
    }
    struct asset *first = first_of(body);
    leave_pool(first);
    body->size += bytes;
    first->bytes += bytes;
    enter_pool(first, &c->firsts);
    make_room(c, &c->firsts, 0);
    show_size(c);
}

void asset_body_set_gzip(struct asset_body *body, struct buf *gzip)
{
    body->tried_gzip = true;
    if (!gzip->len)
        return;
    trim(gzip);
    body->gzip = *gzip;
    *gzip = (struct buf){0};
    charge_more(body, body->gzip.len);
}

bool asset_body_tried_gzip(const struct asset_body *body)
{
    return body->tried_gzip;
}

struct slice asset_body_gzip(const struct asset_body *body)
{
    return buf_slice(&body->gzip);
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
    list_init(&c->audits);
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
    assert_always(c->loose_bytes == 0);
    map_fini(&c->targets);
    map_fini(&c->assets);
    map_fini(&c->bodies);
    buf_fini(&c->key);
    free(c);
}
