/*
 * page.c: one request for a page, from its head to the end of its response. Both bodies pass through as they come: each
 * side is read only while the other has taken what it was given, so a request holds at most one piece of each (U-013).
 */
#include "base/recent_failures.h"
#include "base/text.h"
#include "pages_internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    TRIES_MAX = 8,
    REPEATS_MAX = 2, /* repeats of a GET that kills its process */
    WAITING_LOOK_US = 50000,
    ABANDONED_US = 60000000,    /* wait for the node's answer after the client has left (U-022) */
    ORPHAN_US = 15000000,       /* longest silence of a node that is not watched any more */
    ORPHAN_REPEAT_US = 1000000, /* the same if another node can be asked */
    STALLED_S = 15,             /* wait for lost packets of a request that cannot be repeated */
    STATUS_CLIENT_LEFT = 499
};

struct page {
    struct page_app *app;
    struct list of_all, waiting;
    handle_t exchange;
    struct upstream *upstream;      /* NULL while the request waits */
    const struct page_node *failed; /* only for comparison: the node may have gone */
    struct page_head head;
    struct buf first; /* the piece of the body that goes with the head, kept for a repeat */
    struct http_reply reply;
    struct asset_search search;
    struct asset_fill *fill; /* NULL unless the response is collected for the cache */
    uint64_t client;         /* hash of the client's address */
    uint64_t begun_us, wait_until_us;
    uint64_t asked_us;    /* start of the wait for an answer, which an upload puts off */
    uint64_t head_us;     /* time that the head of the response has taken */
    uint64_t sent_before; /* bytes that the connection had sent before this request */
    uint64_t ends_at;     /* count of received bytes at which the node's output ends, or 0 (U-031) */
    uint64_t bytes;       /* size of the response's body so far */
    unsigned status;      /* 0 until the client has got a final head */
    uint8_t tries, repeats;
    bool reads_only; /* GET or HEAD */
    bool uses_cache;
    bool is_hit;
    bool counted;        /* whether its outcome has been counted (O-162) */
    bool scheme_unknown; /* whether a trusted proxy has sent it without saying what the client spoke */
    bool head_sent;
    bool body_ended;
    bool committed; /* not repeatable, since some of the body or of an answer has passed through */
    bool paused;    /* whether the client has yet to take what it was given */
    bool abandoned; /* whether the client has left */
    char peer[IP_TEXT_MAX];
};

static void dispatch(struct page *p);

static struct pages *part_of(const struct page *p)
{
    return p->app->all;
}

/* ---- the end ---- */

static void count(struct page *p, struct attempt_end end)
{
    struct pages *all = part_of(p);
    if (p->counted)
        return;
    p->counted = true;
    end.client = p->client;
    end.took_us = p->status ? p->head_us : all->o.timers->now_us - p->begun_us;
    hosted_count_page(all->o.hosted, p->app->index, p->upstream ? p->upstream->node->hosted : NULL, &end);
}

/* The console lists it. */
static void list_failure(const struct page *p, const char *class, const char *reason, struct slice request_id)
{
    struct slice method = page_head_method(&p->head), path = page_head_path(&p->head);
    char request[sizeof(((struct recent_failure *)0)->function)];
    (void)snprintf(request, sizeof(request), "%.*s %.*s", (int)method.len, method.ptr, (int)path.len, path.ptr);
    const struct failure_texts texts = {.class = slice_str(class),
                                        .function = slice_str(request),
                                        .node = slice_str(p->upstream ? p->upstream->node->name : ""),
                                        .request_id = request_id,
                                        .reason = slice_str(reason)};
    recent_failure_add(part_of(p)->o.metrics->failures, &texts);
}

static struct slice header_in(struct slice headers, const char *name)
{
    while (headers.len) {
        struct slice line = slice_split(&headers, '\n');
        if (slice_eq_nocase(slice_split(&line, ':'), slice_str(name)))
            return http_trim(slice_make(line.ptr, line.len ? line.len - 1 : 0));
    }
    return SLICE_NONE;
}

/* force_ssl sends a client in circles if its proxy has ended TLS and does not say so. */
static bool is_redirect_loop(const struct page *p, struct slice headers)
{
    if (!p->scheme_unknown || (p->status != 301 && p->status != 307 && p->status != 308))
        return false;
    struct slice url = header_in(headers, "location"), path = page_head_path(&p->head);
    url = slice_split(&url, '?');
    return slice_is(slice_split(&url, ':'), "https") && url.len > path.len &&
           slice_eq(slice_drop(url, url.len - path.len), path);
}

/* Any other response is counted at its end, because it may break off. A stream of events may have none. */
static void count_response(struct page *p, struct slice headers)
{
    static const char loop[] = "a redirect to the same page by HTTPS; let the proxy send X-Forwarded-Proto";
    char reason[64];
    if (is_redirect_loop(p, headers))
        count(p, (struct attempt_end){.how = OUTCOME_REFUSED, .reason = loop});
    if (p->status < 500 && p->status != 403 && p->status != 429) {
        if (p->reply.is_event_stream)
            count(p, (struct attempt_end){.how = OUTCOME_OK});
        return;
    }
    (void)snprintf(reason, sizeof(reason), "the application answers with status %u", p->status);
    count(p, (struct attempt_end){.how = p->status < 500 ? OUTCOME_REFUSED : OUTCOME_FAILED, .reason = reason});
    if (p->status >= 500)
        list_failure(p, "internal", reason, header_in(headers, "x-request-id"));
}

void pages_review(struct pages *all)
{
    static const char reason[] = "the application does not answer";
    if (!all)
        return;
    list_each (p, struct page, of_all, &all->requests) {
        if (!p->body_ended)
            p->asked_us = all->o.timers->now_us;
        if (p->status || p->counted || !p->upstream ||
            all->o.timers->now_us - p->asked_us < outcome_late_us(all->o.metrics->outcomes))
            continue;
        count(p, (struct attempt_end){.how = OUTCOME_FAILED, .reason = reason, .late = true});
        list_failure(p, "timeout", reason, SLICE_NONE);
        log_limited(LOG_WARNING, "pages", "a page still has no answer", "path=%s node=%s waited_ms=%llu",
                    log_text(page_head_path(&p->head)), p->upstream->node->name,
                    (unsigned long long)(all->o.timers->now_us - p->asked_us) / 1000);
    }
}

static void note_status(struct page *p, unsigned status)
{
    static const enum metric counters[] = {METRIC_PAGES_2XX, METRIC_PAGES_3XX, METRIC_PAGES_4XX, METRIC_PAGES_5XX};
    const struct pages_options *o = &part_of(p)->o;
    p->status = status;
    metric_inc(o->metrics, counters[status < 600 ? status / 100 - 2 : 3]);
    p->head_us = o->timers->now_us - p->begun_us;
    histogram_add(&o->metrics->time[TIME_PAGE], p->head_us);
}

static void log_access(const struct page *p)
{
    struct slice method = page_head_method(&p->head);
    const char *source = p->is_hit ? "cache" : "none";
    log_info("pages", "page", "peer=%s method=%.*s path=%s status=%u bytes=%llu duration_ms=%llu node=%s", p->peer,
             (int)method.len, method.ptr, log_long_text(page_head_path(&p->head)),
             p->status ? p->status : STATUS_CLIENT_LEFT, (unsigned long long)p->bytes,
             (unsigned long long)(part_of(p)->o.timers->now_us - p->begun_us) / 1000,
             p->upstream ? p->upstream->node->name : source);
}

/* A response that is not complete breaks off. */
static void finish(struct page *p, enum upstream_end end)
{
    struct pages *all = part_of(p);
    if (p->status)
        count(p, (struct attempt_end){.how = OUTCOME_OK});
    if (is_on(p->app->set->access_log))
        log_access(p);
    http_exchange_close(all->edge.http, p->exchange);
    if (p->upstream)
        pool_release(p->upstream, end);
    asset_fill_end(p->fill, false);
    asset_search_end(all, &p->search, page_head_path(&p->head), p->client, p->status);
    list_remove(&p->of_all);
    list_remove(&p->waiting);
    lasting_give(&all->shares, p->client, 1);
    metric_dec(all->o.metrics, METRIC_PAGES_IN_FLIGHT);
    buf_fini(&p->head.text);
    buf_fini(&p->first);
    free(p);
}

static void answer(struct pages *all, handle_t exchange, unsigned status)
{
#define PLAIN "content-type: text/plain; charset=utf-8\r\ncache-control: no-store\r\n"
    const char *text = status == 403   ? "This site needs a client certificate.\n"
                       : status == 429 ? "Too many requests. Please try again in a moment.\n"
                       : status == 502 ? "The application did not answer. Please try again.\n"
                                       : "The application is not available. Please try again in a moment.\n";
    const struct http_exchange_head head = {
        .status = status,
        .headers = status == 429 || status == 503 ? SLICE_LIT(PLAIN "retry-after: 5\r\n") : SLICE_LIT(PLAIN),
        .length = (int64_t)strlen(text)};
    http_exchange_respond(all->edge.http, exchange, &head, slice_str(text), true);
#undef PLAIN
}

static void refuse(struct page *p, unsigned status)
{
    const char *why = status == 403 ? "the endpoint demands a client certificate" : "no node was ready";
    count(p, (struct attempt_end){.how = status < 500 ? OUTCOME_REFUSED : OUTCOME_FAILED, .reason = why});
    note_status(p, status);
    answer(part_of(p), p->exchange, status);
    finish(p, UPSTREAM_CLOSE);
}

static void fail(struct page *p, unsigned status, const char *why)
{
    metric_inc(part_of(p)->o.metrics, METRIC_PAGE_FAILURES);
    count(p, (struct attempt_end){.how = OUTCOME_FAILED, .reason = why});
    list_failure(p, "unavailable", why, SLICE_NONE);
    log_limited(LOG_WARNING, "pages", p->status ? "a response broke off" : "a page got no answer",
                "path=%s node=%s reason=\"%s\"", log_text(page_head_path(&p->head)),
                p->upstream ? p->upstream->node->name : "none", why);
    if (p->status)
        finish(p, UPSTREAM_CLOSE);
    else
        refuse(p, status);
}

void page_end_all(struct pages *all)
{
    while (!list_empty(&all->requests))
        finish(container_of(list_pop(&all->requests), struct page, of_all), UPSTREAM_CLOSE);
}

void page_end_event_streams(struct timer *t)
{
    struct list *it, *next;
    list_each_safe (it, next, &container_of(t, struct pages, drain)->requests) {
        struct page *p = container_of(it, struct page, of_all);
        if (p->reads_only && p->status && p->reply.is_event_stream)
            finish(p, UPSTREAM_CLOSE);
    }
}

/* ---- repeats (U-011) ---- */

static bool is_written(const struct page *p)
{
    return p->head_sent && p->upstream->conn->sent > p->sent_before;
}

static bool may_repeat(const struct page *p)
{
    return !p->committed && p->tries < TRIES_MAX && (!is_written(p) || (p->reads_only && p->repeats < REPEATS_MAX));
}

static const char *why_lost(const struct upstream *u)
{
    if (u->conn->failure == CONN_LATE || u->stalled_s)
        return "the node is silent";
    return u->conn->failure ? "the connection to the node broke" : "the node closed the connection";
}

static void lose_connection(struct page *p)
{
    if (!may_repeat(p)) {
        fail(p, 502, why_lost(p->upstream));
        return;
    }
    metric_inc(part_of(p)->o.metrics, METRIC_PAGE_REPEATS);
    p->repeats = (uint8_t)(p->repeats + is_written(p));
    p->failed = p->upstream->node;
    pool_release(p->upstream, UPSTREAM_CLOSE);
    p->upstream = NULL;
    p->head_sent = false;
    dispatch(p);
}

void page_orphaned(struct page *p)
{
    struct conn *c = p->upstream->conn;
    if (p->paused)
        conn_arrived(c);
    else
        conn_deadline(c, part_of(p)->o.timers->now_us + (may_repeat(p) ? ORPHAN_REPEAT_US : ORPHAN_US), LIMIT_COUNT);
}

/* The reset keeps the kernel from delivering the request after its client has been told of a failure. */
void page_stalled(struct page *p)
{
    if (may_repeat(p) || p->upstream->stalled_s >= STALLED_S)
        conn_abort(p->upstream->conn);
}

/* ---- the request ---- */

/* Returns what has come of the body, as the node gets it. The result may point into `room`. */
static struct slice take_body(struct page *p, struct buf *room)
{
    struct slice piece;
    p->body_ended = http_exchange_read(part_of(p)->edge.http, p->exchange, &piece);
    if (!p->head.chunked)
        return piece;
    buf_reset(room);
    if (piece.len) {
        buf_printf(room, "%zx\r\n", piece.len);
        buf_add_slice(room, piece);
        buf_puts(room, "\r\n");
    }
    buf_puts(room, p->body_ended ? "0\r\n\r\n" : "");
    return buf_slice(room);
}

static void send_request(struct page *p)
{
    struct pages *all = part_of(p);
    struct conn *c = p->upstream->conn;
    struct slice bytes = SLICE_NONE;
    buf_reset(&all->text);
    buf_reset(&all->room);
    if (!p->head_sent) {
        if (!p->body_ended)
            buf_add_slice(&p->first, take_body(p, &all->room));
        page_head_put(&p->head, p->upstream->node->secret, &all->text);
        buf_add_slice(&all->text, buf_slice(&p->first));
        bytes = buf_slice(&all->text);
        p->head_sent = true;
        p->sent_before = c->sent;
    } else if (!p->body_ended && !conn_unsent(c) && !c->failure) {
        bytes = take_body(p, &all->room);
        p->committed = p->committed || bytes.len;
    }
    if (!buf_ok(&all->text) || !buf_ok(&all->room) || !buf_ok(&p->first)) {
        p->committed = true;
        conn_abort(c);
    } else if (bytes.len) {
        conn_write(c, bytes);
    }
    if (p->first.len && !may_repeat(p))
        buf_fini(&p->first);
}

/* ---- the response ---- */

/* Before a status line the listener may put a zero, and the number of bytes that the request's process has yet to
 * write. What the gateway sends after these goes to a fresh process (U-031). */
static int take_notice(struct page *p, struct slice *in)
{
    enum { NOTICE_BYTES = 9 };
    if (!in->len || in->ptr[0] || p->ends_at || !p->upstream->node->secret[0])
        return BG_OK;
    if (in->len < NOTICE_BYTES)
        return BG_EMORE;
    uint64_t left = get_be64((const uint8_t *)in->ptr + 1);
    *in = slice_drop(*in, NOTICE_BYTES);
    p->ends_at = p->upstream->conn->received - in->len + left;
    return BG_OK;
}

static bool has_all_output(const struct page *p)
{
    const struct conn *c = p->upstream->conn;
    return !c->failure && (c->eof || (p->ends_at && c->received >= p->ends_at));
}

/* A response that ends with its connection may be cut short unnoticed. */
static void begin_fill(struct page *p, const struct http_exchange_head *head)
{
    if (p->uses_cache && head->status == 200 && p->reply.framing != HTTP_REPLY_UNTIL_CLOSE &&
        !p->upstream->node->reloads_code)
        p->fill = asset_fill_begin(part_of(p)->assets, p->app->index, &p->head, head->headers, head->length);
}

static bool searches_on(struct page *p)
{
    return p->reply.status == 404 && p->reads_only && !p->head.has_body &&
           asset_search_goes_on(p->app, &p->search, p->upstream->node, page_head_path(&p->head), p->client);
}

/* Passes on what *in holds of the response. Returns BG_OK at its end, BG_EMORE, BG_EGONE if another node is to be asked
 * for an asset, or an error. */
static int pass_response(struct page *p, struct slice *in)
{
    struct pages *all = part_of(p);
    struct http_exchange_head head = {0};
    struct slice data;
    while (!p->status && head.status < 200) {
        buf_reset(&all->text);
        int rc = take_notice(p, in);
        if (rc == BG_OK)
            rc = http_reply_head(&p->reply, in, slice_is(page_head_method(&p->head), "HEAD"), &all->text);
        if (rc != BG_OK)
            return rc;
        head = (struct http_exchange_head){p->reply.status, p->reply.reason, buf_slice(&all->text), p->reply.length};
        if (head.status < 200)
            p->paused = !http_exchange_inform(all->edge.http, p->exchange, &head);
    }
    if (head.status && searches_on(p))
        return BG_EGONE;
    begin_fill(p, &head);
    int rc = http_reply_body(&p->reply, in, &all->room, &data);
    if (has_all_output(p) && p->reply.framing == HTTP_REPLY_UNTIL_CLOSE)
        rc = BG_OK;
    p->bytes += data.len;
    asset_fill_add(p->fill, data);
    if (head.status) {
        note_status(p, head.status);
        count_response(p, head.headers);
        p->paused = !http_exchange_respond(all->edge.http, p->exchange, &head, data, rc == BG_OK);
    } else if (data.len || rc == BG_OK) {
        p->paused = !http_exchange_write(all->edge.http, p->exchange, data, rc == BG_OK);
    }
    return rc;
}

/* Cowboy ends a request's process with its connection, and a reset drops what is under way of a body (U-031). */
static enum upstream_end end_of(const struct page *p)
{
    if (p->ends_at == p->upstream->conn->received)
        return UPSTREAM_KEEP;
    return !p->upstream->node->secret[0] || (p->head.has_body && p->body_ended) ? UPSTREAM_SETTLE : UPSTREAM_CLOSE;
}

static void ask_another_node(struct page *p)
{
    metric_inc(part_of(p)->o.metrics, METRIC_PAGE_REPEATS);
    conn_consume(p->upstream->conn, p->upstream->conn->in.len);
    pool_release(p->upstream, end_of(p));
    p->upstream = NULL;
    p->ends_at = p->tries = 0;
    p->head_sent = p->committed = p->paused = false;
    dispatch(p);
}

/* A node that answers before it has read the body may reset the connection. Its answer can still be read. */
static void read_after_reset(struct conn *c)
{
    uint8_t *room = buf_reserve(&c->in, CONN_READ_MAX);
    ssize_t n = room ? recv(c->fd, room, CONN_READ_MAX, 0) : 0;
    c->in.len += n > 0 ? (size_t)n : 0;
}

static void adjust_reading(struct page *p)
{
    conn_want(p->upstream->conn, p->paused ? 0 : HTTP_REPLY_HEAD_MAX);
    if (p->upstream->orphan)
        page_orphaned(p);
}

void page_progress(struct page *p)
{
    struct conn *c = p->upstream->conn;
    if (c->failure && p->head_sent)
        read_after_reset(c);
    struct slice in = buf_slice(&c->in);
    if (p->abandoned) {
        if (in.len || c->eof || c->failure)
            finish(p, UPSTREAM_CLOSE);
        return;
    }
    p->committed = p->committed || in.len;
    int rc = in.len && !p->head_sent ? BG_EINVAL : pass_response(p, &in);
    conn_consume(c, c->in.len - in.len);
    if (rc == BG_OK) {
        asset_fill_end(p->fill, true);
        p->fill = NULL;
        finish(p, end_of(p));
    } else if (rc == BG_EGONE) {
        ask_another_node(p);
    } else if (rc != BG_EMORE) {
        fail(p, 502, rc == BG_ENOMEM ? "no memory" : "the response is malformed");
    } else if (has_all_output(p) || c->failure || (p->upstream->orphan && !p->head_sent)) {
        lose_connection(p);
    } else {
        send_request(p);
        adjust_reading(p);
    }
}

/* ---- the client ---- */

static void on_readable(void *ctx)
{
    struct page *p = ctx;
    if (p->head_sent)
        send_request(p);
}

static void on_writable(void *ctx)
{
    struct page *p = ctx;
    p->paused = false;
    if (p->upstream)
        adjust_reading(p);
}

/* A request that the node works on stays in its address's share, or a client could start any number of them. Cowboy
 * ends the work when it reads a reset. Whoever sends the first FIN keeps a port in TIME_WAIT, so the gateway sends one
 * only to a node that may wait for a body (U-022). */
static void on_gone(void *ctx, uint64_t tag, struct slice unsent)
{
    struct page *p = ctx;
    (void)tag, (void)unsent;
    if (p->status || !p->head_sent || (!p->upstream->node->secret[0] && !p->head.has_body)) {
        finish(p, UPSTREAM_CLOSE);
        return;
    }
    struct conn *c = p->upstream->conn;
    p->abandoned = true;
    p->paused = false;
    if (!p->body_ended || !p->upstream->node->secret[0])
        conn_shutdown(c);
    conn_want(c, CONN_READ_MAX);
    conn_deadline(c, part_of(p)->o.timers->now_us + ABANDONED_US, LIMIT_COUNT);
}

static const struct http_exchange_events client_events = {on_readable, on_writable, on_gone};

/* ---- the choice of a node ---- */

static bool is_own_lack(int error)
{
    return error == EMFILE || error == ENFILE || error == ENOMEM || error == ENOBUFS || error == EADDRNOTAVAIL;
}

static struct page_node *choose_node(const struct page *p)
{
    struct page_node *n = p->search.count && !p->tries ? asset_search_next(p->app, &p->search) : NULL;
    return n ? n : page_node_choose(p->app, p->failed);
}

/* Returns false if no node is ready. Otherwise p may have ended. The sockets are looked at again, because they are not
 * known before the first node is. */
static bool try_nodes(struct page *p, bool waited)
{
    struct page_node *n;
    while ((n = choose_node(p))) {
        list_remove(&p->waiting);
        if (waited && pages_is_socket(p->app, page_head_path(&p->head))) {
            refuse(p, 503);
        } else if (!p->head.has_certificate && app_node_info(n->hosted).demands_certificate) { /* */
            log_limited(LOG_WARNING, "pages", "the endpoint demands a client certificate, refusing",
                        "node=%s hint=\"set listen.tls_client_ca\"", n->name);
            refuse(p, 403);
        } else if ((p->upstream = pool_take(n, p, p->tries > 0, !p->reads_only))) {
            p->tries++;
            if (!p->upstream->connecting)
                send_request(p);
        } else if (is_own_lack(errno)) {
            fail(p, 503, errno == EMFILE ? "no file descriptor is free" : strerror(errno));
        } else {
            page_node_reached(n, strerror(errno));
            continue;
        }
        return true;
    }
    return false;
}

static void wait_for_node(struct page *p)
{
    const struct pages_options *o = &part_of(p)->o;
    struct page_app *app = p->app;
    if (!p->wait_until_us)
        p->wait_until_us = o->timers->now_us + (uint64_t)app->set->wait_ms * 1000;
    if (o->timers->now_us >= p->wait_until_us ||
        (!timer_armed(&app->retry) && timer_arm_in(o->timers, &app->retry, WAITING_LOOK_US) != BG_OK))
        fail(p, 503, "no node is ready");
    else
        list_append(&app->waiting, &p->waiting);
}

static void dispatch(struct page *p)
{
    struct page_app *app = p->app;
    if (try_nodes(p, false))
        return;
    hosted_hasten(app->all->o.hosted, app->index);
    wait_for_node(p);
}

void page_retry_waiting(struct timer *t)
{
    enum { BATCH = 128 };
    struct page_app *app = container_of(t, struct page_app, retry);
    struct timers *timers = app->all->o.timers;
    unsigned done = 0;
    for (; done < BATCH && !list_empty(&app->waiting); done++) {
        struct page *p = container_of(app->waiting.next, struct page, waiting);
        if (try_nodes(p, true))
            continue;
        if (timers->now_us < p->wait_until_us) {
            if (!list_linked(&p->waiting))
                list_append(&app->waiting, &p->waiting);
            hosted_hasten(app->all->o.hosted, app->index);
            break;
        }
        fail(p, 503, "no node is ready");
    }
    if (!list_empty(&app->waiting))
        timer_arm_in(timers, t, done == BATCH ? 0 : WAITING_LOOK_US);
}

/* ---- the beginning ---- */

static bool take_share(struct pages *all, uint64_t client, const struct client_source *from)
{
    if (lasting_held(&all->shares, client) >= all->o.limits->value[LIMIT_ADDRESS_REQUESTS] &&
        limit_refuse(all->o.limits, LIMIT_ADDRESS_REQUESTS, 0, slice_str(from->text)))
        return false;
    if (lasting_take(&all->shares, client, 1))
        return true;
    metric_inc(all->o.metrics, METRIC_LIMIT_CONNECTIONS);
    log_limited(LOG_WARNING, "pages", "an address has its share of all pages in flight, refusing",
                "peer=%s hint=\"raise limits.max_connections\"", from->text);
    return false;
}

/* A hit says nothing about the application's health, so it has no outcome. */
static bool answer_from_cache(struct page *p)
{
    struct pages *all = part_of(p);
    buf_reset(&all->text);
    struct blob *body = asset_cache_find(all->assets, p->app->index, &p->head, &all->text);
    if (!body || !buf_ok(&all->text))
        return false;
    const struct http_response res = {
        .status = 200, .keep = true, .verbatim = true, .headers = all->text, .large = body};
    p->is_hit = p->counted = true;
    p->bytes = body->bytes.len;
    note_status(p, res.status);
    http_exchange_answer(all->edge.http, p->exchange, &res);
    finish(p, UPSTREAM_CLOSE);
    return true;
}

void page_begin(void *pages, const struct http_head *h, const struct client_source *from)
{
    struct pages *all = pages;
    uint64_t client = gate_asker(from->at)->id;
    if (!take_share(all, client, from)) {
        const struct attempt_end end = {
            .how = OUTCOME_REFUSED, .reason = "status 429, too many pages of one address", .client = client};
        hosted_count_page(all->o.hosted, pages_application(all, h, from->local_port)->index, NULL, &end);
        metric_inc(all->o.metrics, METRIC_PAGES_4XX);
        answer(all, http_exchange_open(all->edge.http, NULL, NULL, 0), 429);
        return;
    }
    struct page *p = calloc(1, sizeof(*p));
    if (p && page_head_make(&p->head, h, from, all->o.client_address_header))
        p->exchange = http_exchange_open(all->edge.http, &client_events, p, 0);
    if (!p || p->exchange == HANDLE_NONE) {
        lasting_give(&all->shares, client, 1);
        if (p)
            buf_fini(&p->head.text);
        free(p);
        return;
    }
    p->app = pages_application(all, h, from->local_port);
    p->client = client;
    p->begun_us = p->asked_us = all->o.timers->now_us;
    p->reads_only = slice_is(h->method, "GET") || slice_is(h->method, "HEAD");
    p->scheme_unknown = from->forwarded && !from->tls && !http_header_has(h, "x-forwarded-proto", "http");
    p->uses_cache = is_on(p->app->set->asset_cache) && asset_is_plain_request(&p->head);
    p->body_ended = !p->head.has_body;
    memcpy(p->peer, from->text, sizeof(p->peer));
    list_init(&p->waiting);
    list_append(&all->requests, &p->of_all);
    metric_inc(all->o.metrics, METRIC_PAGES_IN_FLIGHT);
    if (!p->uses_cache || !answer_from_cache(p))
        dispatch(p);
}
