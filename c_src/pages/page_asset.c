/*
 * page_asset.c: what the cache and the search do for a page (U-040, U-2400).
 *
 * A kept answer that is due is checked by the next visitor's own request, and further visitors wait for the result. A
 * body of known length is collected at the node's pace, so nobody waits for a slow client.
 */
#include "page.h"

enum {
    SMALL_BYTES = 80 * 1024, /* longest body that leaves with its head */
    RESUMED_MAX = 32         /* pages that go on in one turn after a check */
};

static struct asset *find(const struct page *p)
{
    return asset_cache_find(part_of(p)->assets, p->app->index, &p->head);
}

static struct page_node *ready_origin(const struct page *p, const struct asset *a)
{
    uint64_t origin = asset_origin(a);
    list_each (n, struct page_node, of_app, &p->app->nodes)
        if (n->identity == origin && page_node_is_ready(n))
            return n;
    return NULL;
}

/* ---- a body in memory ---- */

static struct slice kept_bytes(const struct page *p)
{
    if (p->asset.coding == ASSET_GZIP)
        return asset_body_gzip(p->asset.body);
    return p->asset.body ? asset_body_bytes(p->asset.body) : asset_fill_bytes(p->asset.fill);
}

void page_send_kept(struct page *p)
{
    struct http_server *http = part_of(p)->edge.http;
    if (p->asset.coding == ASSET_GZIP_AWAITED)
        return;
    struct slice rest = slice_drop(kept_bytes(p), p->bytes);
    size_t sent = http_exchange_write_some(http, p->exchange, rest);
    p->bytes += sent;
    p->paused = sent < rest.len;
    if (p->response == PAGE_KEPT && !p->paused) {
        http_exchange_write(http, p->exchange, SLICE_NONE, true);
        page_finish(p, UPSTREAM_CLOSE);
    }
}

void page_respond_kept(struct page *p, struct slice lines)
{
    struct slice body = kept_bytes(p);
    const struct http_exchange_head head = {.status = 200, .headers = lines, .length = (int64_t)body.len};
    bool is_small = body.len <= SMALL_BYTES;
    p->bytes = is_small ? body.len : 0;
    http_exchange_respond(part_of(p)->edge.http, p->exchange, &head, slice_make(body.ptr, p->bytes), is_small);
    if (is_small)
        page_finish(p, UPSTREAM_CLOSE);
    else
        page_send_kept(p);
}

/* A hit says nothing about the application's health, so it has no outcome. */
static void answer_from(struct page *p, struct asset *a)
{
    struct pages *all = part_of(p);
    buf_reset(&all->text);
    p->asset.role = ASSET_READS;
    p->asset.body = asset_hit(a, &all->text);
    timer_disarm(all->o.timers, &p->asset.patience);
    if (!buf_ok(&all->text)) {
        page_fail(p, 503, "no memory");
        return;
    }
    p->response = PAGE_KEPT;
    p->counted = true;
    page_note_status(p, 200);
    page_gzip_consider(p, buf_slice(&all->text), asset_body_bytes(p->asset.body).len);
    if (p->asset.coding == ASSET_GZIP_AWAITED)
        page_gzip_respond(p);
    else
        page_respond_kept(p, page_gzip_plain_lines(p, kept_bytes(p).len));
}

/* ---- checks ---- */

static void on_patience(struct timer *t);

static void wait_patiently(struct page *p)
{
    p->asset.patience.fn = on_patience;
    timer_arm_in(part_of(p)->o.timers, &p->asset.patience, ASSET_PATIENCE_US);
}

/* Returns false if the page waits for another's check. Otherwise it may be gone. */
static bool look_up(struct page *p)
{
    struct asset *a = find(p);
    enum asset_state state = a ? asset_state(a, ready_origin(p, a) != NULL) : ASSET_DUE;
    if (state == ASSET_CHECKING)
        return false;
    list_remove(&p->waiting);
    if (state == ASSET_FRESH) {
        answer_from(p, a);
        return true;
    }
    p->asset.role = a ? ASSET_CHECKS : ASSET_MISSES;
    timer_disarm(part_of(p)->o.timers, &p->asset.patience);
    if (a) {
        asset_set_checking(a, true);
        wait_patiently(p);
    }
    page_dispatch(p);
    return true;
}

void page_asset_begin(struct page *p)
{
    if (!is_on(p->app->set->asset_cache) || !asset_is_plain_request(&p->head)) {
        page_dispatch(p);
    } else if (!look_up(p)) {
        p->asset.role = ASSET_WAITS;
        list_append(&part_of(p)->awaiting_checks, &p->waiting);
        wait_patiently(p);
    }
}

void page_asset_resume(struct timer *t)
{
    struct pages *all = container_of(t, struct pages, checked);
    struct list *it, *next;
    unsigned resumed = 0;
    list_each_safe (it, next, &all->awaiting_checks) {
        resumed += look_up(container_of(it, struct page, waiting));
        if (resumed == RESUMED_MAX) {
            timer_arm_in(all->o.timers, t, 0);
            return;
        }
    }
}

/* Returns the answer that the page has been checking, or NULL. */
static struct asset *end_check(struct page *p)
{
    struct pages *all = part_of(p);
    if (p->asset.role != ASSET_CHECKS)
        return NULL;
    p->asset.role = ASSET_MISSES;
    timer_disarm(all->o.timers, &p->asset.patience);
    if (!list_empty(&all->awaiting_checks))
        timer_arm_in(all->o.timers, &all->checked, 0);
    struct asset *a = find(p);
    if (a)
        asset_set_checking(a, false);
    return a;
}

void page_asset_end(struct page *p)
{
    end_check(p);
    timer_disarm(part_of(p)->o.timers, &p->asset.patience);
    asset_fill_drop(p->asset.fill);
    asset_body_release(p->asset.body);
    buf_fini(&p->asset.withheld_lines);
    p->asset.fill = NULL;
    p->asset.body = NULL;
}

/* ---- nodes ---- */

struct page_node *page_asset_node(struct page *p)
{
    if (p->asset.search.count)
        return asset_search_next(p->app, &p->asset.search);
    const struct asset *a = p->asset.role == ASSET_CHECKS && !p->tries ? find(p) : NULL;
    struct page_node *origin = a ? ready_origin(p, a) : NULL;
    return origin && page_node_is_sound(origin) ? origin : NULL;
}

bool page_asset_turns_away(struct page *p, const struct http_exchange_head *head)
{
    const struct page_node *n = p->upstream ? p->upstream->node : NULL;
    unsigned status = head ? head->status : 0;
    bool is_version = p->asset.role == ASSET_CHECKS && status == 200 && asset_is_immutable(&p->head, head->headers);
    struct asset *a = is_version ? NULL : end_check(p);
    if (a && asset_checked(a, n ? n->identity : 0, status)) {
        page_leave_node(p, status != 0);
        answer_from(p, a);
        return true;
    }
    timer_disarm(part_of(p)->o.timers, &p->asset.patience);
    if (!n || !p->reads_only || p->head.has_body ||
        !asset_search_goes_on(p->app, &p->asset.search, n, status, page_head_path(&p->head), p->client))
        return false;
    metric_inc(part_of(p)->o.metrics, METRIC_PAGE_REPEATS);
    page_leave_node(p, status != 0);
    if (!p->asset.search.is_over)
        wait_patiently(p);
    page_dispatch(p);
    return true;
}

static void on_patience(struct timer *t)
{
    struct page *p = container_of(t, struct page, asset.patience);
    if (p->asset.role != ASSET_WAITS) {
        page_asset_turns_away(p, NULL);
        return;
    }
    struct asset *a = asset_is_digested(page_head_path(&p->head)) ? find(p) : NULL;
    list_remove(&p->waiting);
    p->asset.role = ASSET_MISSES;
    if (a)
        answer_from(p, a);
    else
        page_dispatch(p);
}

/* ---- answers ---- */

static bool may_change_url(const struct page *p)
{
    return !p->reads_only && !slice_is(page_head_method(&p->head), "OPTIONS");
}

/* A response that ends with its connection may be cut short unnoticed. */
void page_asset_take_head(struct page *p, const struct http_exchange_head *head)
{
    struct asset_cache *cache = part_of(p)->assets;
    const struct page_node *n = p->upstream->node;
    if (is_on(p->app->set->asset_cache) && may_change_url(p))
        asset_cache_invalidate(cache, p->app->index, &p->head, head->status);
    if (p->asset.role == ASSET_UNUSED || head->status != 200)
        return;
    if (p->reply.framing != HTTP_REPLY_UNTIL_CLOSE && !n->reloads_code)
        p->asset.fill = asset_fill_begin(cache, p->app->index, &p->head, n->identity, head->headers, head->length);
    if (p->asset.fill && p->reply.framing == HTTP_REPLY_COUNTED) {
        p->response = PAGE_COLLECTED;
        page_gzip_consider(p, head->headers, (size_t)head->length);
        return;
    }
    struct asset *a = end_check(p);
    if (a)
        asset_superseded(a, n->reloads_code ? -1 : head->length);
}

void page_asset_take_end(struct page *p)
{
    if (p->asset.fill) {
        p->asset.body = asset_fill_keep(p->asset.fill);
        asset_audits_start(part_of(p));
    }
    p->asset.fill = NULL;
    end_check(p);
}
