/*
 * page_relay.c: passes a request to a node, and its response back. Both bodies pass through as they come: each side is
 * read only while the other has taken what it was given, so a request holds at most one piece of each (U-013).
 */
#include "page.h"

enum {
    TRIES_MAX = 8,
    REPEATS_MAX = 2,            /* repeats of a GET that kills its process */
    ORPHAN_US = 15000000,       /* longest silence of a node that is not watched any more */
    ORPHAN_REPEAT_US = 1000000, /* the same if another node can be asked */
    STALLED_S = 15              /* wait for lost packets of a request that cannot be repeated */
};

/* ---- repeats (U-011) ---- */

static bool is_written(const struct page *p)
{
    return page_head_is_sent(p) && p->upstream->conn->sent > p->sent_before;
}

static bool may_repeat(const struct page *p)
{
    if (p->request == PAGE_STREAMING || p->request == PAGE_STREAMED || p->response == PAGE_HEAD || p->status)
        return false;
    return p->tries < TRIES_MAX && (!is_written(p) || (p->reads_only && p->repeats < REPEATS_MAX));
}

static void take_back_request(struct page *p)
{
    p->request = page_body_has_ended(p) ? PAGE_WHOLE : PAGE_ARRIVING;
    p->response = PAGE_AWAITED;
}

static const char *why_lost(const struct upstream *u)
{
    if (u->conn->failure == CONN_LATE || u->stalled_s)
        return "the node is silent";
    return u->conn->failure ? "the connection to the node broke" : "the node closed the connection";
}

static void fail_on_node(struct page *p, const char *why)
{
    if (p->status || !page_asset_turns_away(p, NULL))
        page_fail(p, 502, why);
}

static void lose_connection(struct page *p)
{
    if (!may_repeat(p)) {
        fail_on_node(p, why_lost(p->upstream));
        return;
    }
    metric_inc(part_of(p)->o.metrics, METRIC_PAGE_REPEATS);
    p->repeats = (uint8_t)(p->repeats + is_written(p));
    p->failed = p->upstream->node;
    pool_release(p->upstream, UPSTREAM_CLOSE);
    p->upstream = NULL;
    take_back_request(p);
    page_dispatch(p);
}

static bool waits_for_client(const struct page *p)
{
    return p->paused && p->response != PAGE_COLLECTED;
}

void page_orphaned(struct page *p)
{
    struct conn *c = p->upstream->conn;
    if (waits_for_client(p))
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
static struct slice take_body(const struct page *p, struct buf *room, bool *is_last)
{
    struct slice piece;
    *is_last = http_exchange_read(part_of(p)->edge.http, p->exchange, &piece);
    if (!p->head.chunked)
        return piece;
    buf_reset(room);
    if (piece.len) {
        buf_printf(room, "%zx\r\n", piece.len);
        buf_add_slice(room, piece);
        buf_puts(room, "\r\n");
    }
    buf_puts(room, *is_last ? "0\r\n\r\n" : "");
    return buf_slice(room);
}

void page_send_request(struct page *p)
{
    struct pages *all = part_of(p);
    struct conn *c = p->upstream->conn;
    struct slice bytes = SLICE_NONE;
    bool is_last = page_body_has_ended(p);
    buf_reset(&all->text);
    buf_reset(&all->room);
    if (!page_head_is_sent(p)) {
        if (!is_last)
            buf_add_slice(&p->first, take_body(p, &all->room, &is_last));
        page_head_put(&p->head, p->upstream->node->secret, &all->text);
        buf_add_slice(&all->text, buf_slice(&p->first));
        bytes = buf_slice(&all->text);
        p->request = is_last ? PAGE_SENT : PAGE_BEGUN;
        p->sent_before = c->sent;
    } else if (!is_last && !conn_unsent(c) && !c->failure) {
        bytes = take_body(p, &all->room, &is_last);
        if (bytes.len)
            p->request = is_last ? PAGE_STREAMED : PAGE_STREAMING;
    }
    if (!buf_ok(&all->text) || !buf_ok(&all->room) || !buf_ok(&p->first)) {
        p->request = PAGE_STREAMING; /* The copy for a repeat may be incomplete. */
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
    if (!in->len || in->ptr[0] || p->ends_at || !p->upstream->node->secret[0])
        return BG_OK;
    if (in->len < PAGE_NOTICE_BYTES)
        return BG_EMORE;
    uint64_t left = get_be64((const uint8_t *)in->ptr + 1);
    *in = slice_drop(*in, PAGE_NOTICE_BYTES);
    p->ends_at = p->upstream->conn->received - in->len + left;
    return BG_OK;
}

static bool has_all_output(const struct page *p)
{
    const struct conn *c = p->upstream->conn;
    return !c->failure && (c->eof || (p->ends_at && c->received >= p->ends_at));
}

/* Returns BG_OK with the final head in *head, BG_EMORE or an error. Informational heads are passed on. */
static int take_head(struct page *p, struct slice *in, struct http_exchange_head *head)
{
    struct pages *all = part_of(p);
    for (;;) {
        buf_reset(&all->text);
        int rc = take_notice(p, in);
        if (rc == BG_OK)
            rc = http_reply_head(&p->reply, in, slice_is(page_head_method(&p->head), "HEAD"), &all->text);
        if (rc != BG_OK)
            return rc;
        if (p->head.is_below_base && p->reply.status / 100 == 3)
            page_head_mend_redirect(&p->head, hosted_base(all->o.hosted, p->app->index), &all->text);
        *head = (struct http_exchange_head){p->reply.status, p->reply.reason, buf_slice(&all->text), p->reply.length};
        if (head->status >= 200)
            return BG_OK;
        if (p->response != PAGE_ABANDONED)
            p->paused = !http_exchange_inform(all->edge.http, p->exchange, head);
    }
}

/* An application may accept a request first, and read its body afterwards. The client knows by the length that it has
 * all of such an answer, so the exchange can stay open for the body (U-2402). */
static bool is_early(const struct page *p)
{
    if (page_body_has_ended(p) || p->reply.status >= 300 || p->reply.framing != HTTP_REPLY_COUNTED)
        return false;
    return p->request == PAGE_STREAMING ||
           (!p->head.chunked && !http_line_value(page_head_lines(&p->head), SLICE_LIT("expect")).ptr);
}

/* Passes on the head, if it has a status, and what *in holds of the body. Returns BG_OK at the end of the response,
 * BG_EMORE or an error. */
static int pass_response(struct page *p, const struct http_exchange_head *head, struct slice *in)
{
    struct pages *all = part_of(p);
    struct slice data;
    int rc = http_reply_body(&p->reply, in, &all->room, &data);
    if (has_all_output(p) && p->reply.framing == HTTP_REPLY_UNTIL_CLOSE)
        rc = BG_OK;
    bool is_last = rc == BG_OK && !is_early(p);
    if (head->status) {
        p->response = PAGE_BODY;
        page_asset_take_head(p, head);
        page_note_status(p, head->status);
        page_note_response(p, head->headers);
        page_count_response(p, head->headers, rc == BG_OK);
        if (p->asset.coding != ASSET_GZIP_AWAITED) {
            struct http_exchange_head sent = *head;
            if (p->response == PAGE_COLLECTED)
                sent.headers = page_gzip_plain_lines(p, (size_t)head->length);
            p->paused = !http_exchange_respond(all->edge.http, p->exchange, &sent, data, is_last);
            p->bytes += data.len;
        }
    } else if (p->response == PAGE_BODY && (data.len || rc == BG_OK)) {
        p->paused = !http_exchange_write(all->edge.http, p->exchange, data, is_last);
        p->bytes += data.len;
    }
    asset_fill_add(p->asset.fill, data);
    if (rc == BG_OK && !is_last)
        p->response = PAGE_EARLY;
    return rc;
}

/* Cowboy ends a request's process with its connection, and a reset drops what is under way of a body (U-031). */
static enum upstream_end end_of(const struct page *p)
{
    if (p->ends_at == p->upstream->conn->received)
        return UPSTREAM_KEEP;
    return !p->upstream->node->secret[0] || (p->head.has_body && page_body_has_ended(p)) ? UPSTREAM_SETTLE
                                                                                         : UPSTREAM_CLOSE;
}

void page_leave_node(struct page *p, bool has_answered)
{
    if (!p->upstream)
        return;
    conn_consume(p->upstream->conn, p->upstream->conn->in.len);
    pool_release(p->upstream, has_answered ? end_of(p) : UPSTREAM_CLOSE);
    p->upstream = NULL;
    p->ends_at = p->tries = 0;
    p->paused = false;
    take_back_request(p);
}

/* The node is free again, however long the client takes. */
static void go_on_from_memory(struct page *p)
{
    page_count(p, (struct attempt_end){.how = OUTCOME_OK});
    pool_release(p->upstream, end_of(p));
    p->upstream = NULL;
    p->response = PAGE_KEPT;
    if (p->asset.coding == ASSET_GZIP_AWAITED)
        page_gzip_respond(p);
    else
        page_send_kept(p);
}

void page_progress_request(struct page *p)
{
    page_send_request(p);
    if (p->response == PAGE_EARLY && page_body_has_ended(p))
        page_finish(p, UPSTREAM_SETTLE);
}

/* All of the response has come, so the end of the connection is no failure. */
static void go_on_early(struct page *p)
{
    struct conn *c = p->upstream->conn;
    conn_consume(c, c->in.len);
    conn_want(c, CONN_READ_MAX);
    p->paused = false;
    if (c->eof || c->failure)
        page_finish(p, UPSTREAM_CLOSE);
    else
        page_progress_request(p);
}

static void end_response(struct page *p)
{
    page_asset_take_end(p);
    if (p->response == PAGE_EARLY)
        go_on_early(p);
    else if (p->response == PAGE_COLLECTED && p->bytes < asset_body_bytes(p->asset.body).len)
        go_on_from_memory(p);
    else
        page_finish(p, end_of(p));
}

/* A node that answers before it has read the body may reset the connection. Its answer can still be read. */
static void read_after_reset(struct conn *c)
{
    uint8_t *room = buf_reserve(&c->in, CONN_READ_MAX);
    ssize_t n = room ? recv(c->fd, room, CONN_READ_MAX, 0) : 0;
    c->in.len += n > 0 ? (size_t)n : 0;
}

/* Large reads save system calls. They are made only for what the client takes at once, since the rest would wait here.
 */
void page_adjust_reading(struct page *p)
{
    struct conn *c = p->upstream->conn;
    size_t piece = HTTP_EXCHANGE_BUFFER;
    if (p->response == PAGE_COLLECTED)
        piece = CONN_BULK_MAX;
    else if (p->bytes >= CONN_BULK_MAX && !p->paused && !p->reply.is_event_stream)
        piece = http_exchange_piece_size(part_of(p)->edge.http, p->exchange);
    conn_want(c, waits_for_client(p) ? 0 : c->in.len + piece);
    if (p->upstream->orphan)
        page_orphaned(p);
}

static void reject_response(struct page *p, int rc)
{
    if (rc == BG_ELIMIT && !p->status) {
        limit_report(part_of(p)->o.limits, LIMIT_PAGE_HEADERS, &(struct limit_hit){.peer = slice_str(p->peer)});
        fail_on_node(p, "the response's headers exceed 256 KiB");
    } else {
        fail_on_node(p, rc == BG_ENOMEM ? "no memory" : "the response is malformed");
    }
}

static void take_response(struct page *p)
{
    struct conn *c = p->upstream->conn;
    struct slice in = buf_slice(&c->in);
    struct http_exchange_head head = {0};
    if (in.len && p->response == PAGE_AWAITED)
        p->response = PAGE_HEAD;
    int rc = p->status ? BG_OK : in.len && !page_head_is_sent(p) ? BG_EINVAL : take_head(p, &in, &head);
    if (rc == BG_OK && head.status && page_asset_turns_away(p, &head))
        return;
    if (rc == BG_OK)
        rc = pass_response(p, &head, &in);
    conn_consume(c, c->in.len - in.len);
    if (rc == BG_OK) {
        end_response(p);
    } else if (rc != BG_EMORE) {
        reject_response(p, rc);
    } else if (has_all_output(p) || c->failure || (p->upstream->orphan && !page_head_is_sent(p))) {
        lose_connection(p);
    } else {
        if (p->response == PAGE_COLLECTED && !p->paused)
            page_send_kept(p);
        page_send_request(p);
        page_adjust_reading(p);
    }
}

/* The head tells whether the page has failed, and on which route. */
static void take_unwanted_response(struct page *p)
{
    struct conn *c = p->upstream->conn;
    struct slice in = buf_slice(&c->in);
    struct http_exchange_head head = {0};
    int rc = take_head(p, &in, &head);
    if (rc == BG_EMORE && !has_all_output(p) && !c->failure) {
        conn_consume(c, c->in.len - in.len);
        conn_want(c, c->in.len + HTTP_EXCHANGE_BUFFER);
        return;
    }
    page_count_abandoned(p, rc == BG_OK ? head.status : 0, head.headers);
    page_finish(p, UPSTREAM_CLOSE);
}

void page_progress(struct page *p)
{
    struct conn *c = p->upstream->conn;
    if (c->failure && page_head_is_sent(p))
        read_after_reset(c);
    if (p->response == PAGE_EARLY)
        go_on_early(p);
    else if (p->response != PAGE_ABANDONED)
        take_response(p);
    else
        take_unwanted_response(p);
}
