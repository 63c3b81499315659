/*
 * dist_output.c: what goes to the other node of a distribution link, and the link's end. See dist_link.h.
 *
 * Packets are appended to `out`. At the end of the turn uv_try_write takes what the kernel has room for; if something
 * remains, `out` becomes `writing` as it is and a fresh `out` begins, so large queues are never moved. At most two
 * buffers exist, together bounded by max_output_bytes (twice for what the protocol owes). A turn writes WRITE_A_TURN
 * bytes to a link, so that a packet of megabytes does not hold up everybody else.
 *
 * Invariant: only this file writes to the socket, so packets and ticks never interleave.
 */
#include "dist_link_internal.h"

#include "dist_tls.h"

enum { WRITE_A_TURN = 256 * 1024 };

static const char over_bound[] = "peer does not read: output queue is over twice its bound";

/* ---- closing ---- */

void dist_link_close(struct dist_link *l, const char *reason)
{
    if (l->state == LINK_CLOSED)
        return;
    bool was_up = l->state == LINK_UP;
    l->state = LINK_CLOSED;
    l->reason = reason;
    dist_link_stop_reading(l);
    list_remove(&l->resting);
    timer_disarm(l->host->timers, &l->timer);
    list_append(&l->host->doomed, &l->doomed);
    if (was_up && l->host->owner.closed)
        l->host->owner.closed(l->host->owner.ctx, l);
}

void dist_link_fail(struct dist_link *l, int status)
{
    if (l->state != LINK_CLOSED) {
        l->closed_by_peer = status == UV_EOF || status == UV_ECONNRESET || status == UV_EPIPE;
        l->went_silent = status == UV_ETIMEDOUT || status == UV_EHOSTUNREACH;
    }
    dist_link_close(l, status == UV_EOF ? "closed by peer" : uv_strerror(status));
}

/* ---- the queue ---- */

size_t dist_link_queued(const struct dist_link *l)
{
    return l->out.len - l->sealed + l->writing.len;
}

uint64_t dist_link_position(const struct dist_link *l)
{
    return l->handed_on + l->out.len - l->sealed;
}

bool dist_link_keeps(const struct dist_link *l, uint64_t position)
{
    return position >= l->handed_on;
}

/* Written at the end of the turn, however many packets are added until then. */
void link_output_mark(struct dist_link *l)
{
    if (!list_linked(&l->dirty))
        list_append(&l->host->dirty, &l->dirty);
}

static void wrote(struct dist_link *l, size_t n)
{
    l->stats.bytes_out += n;
    l->wrote_us = l->host->timers->now_us;
    metric_add(l->host->metrics, METRIC_LINK_BYTES_OUT, n);
}

static void on_written(uv_write_t *req, int status);

/* The next piece of `writing` to libuv. */
static void write_piece(struct dist_link *l)
{
    l->piece = l->writing.len < WRITE_A_TURN ? l->writing.len : WRITE_A_TURN;
    uv_buf_t b = uv_buf_init((char *)l->writing.data + l->written, (unsigned)l->piece);
    l->write.data = l;
    int rc = uv_write(&l->write, (uv_stream_t *)&l->tcp, &b, 1, on_written);
    if (rc < 0) {
        buf_reset(&l->writing);
        dist_link_fail(l, rc);
    } else {
        l->writing_now = true;
    }
}

/* Only now the bytes count as written for the tick: a peer that does not read is not being talked to. */
static void on_written(uv_write_t *req, int status)
{
    struct dist_link *l = req->data;
    link_host_wake(l->host);
    l->writing_now = false;
    if (status == 0) {
        l->written += l->piece;
        l->writing.len -= l->piece;
        wrote(l, !l->tls ? l->piece : l->writing.len ? 0 : l->sealed_piece);
        if (l->writing.len && l->state != LINK_CLOSED) {
            link_output_mark(l);
            return;
        }
    }
    buf_shrink(&l->writing, KEEP_BYTES);
    if (status < 0)
        dist_link_fail(l, status);
    else if (l->state == LINK_DRAINING)
        link_output_end(l);
    else if ((l->out.len || l->tls) && l->state != LINK_CLOSED)
        link_output_mark(l);
}

/* What the kernel did not take of *from goes to `writing` and piece by piece to libuv; *from is empty then. done: how
 * much of it was taken already. */
static void write_rest(struct dist_link *l, struct buf *from, size_t done)
{
    struct buf empty = l->writing;
    l->writing = *from;
    *from = empty;
    l->written = done;
    l->writing.len -= done; /* as a count: the bytes stay where they are until they are written */
    write_piece(l);
}

/* Writes *from, as much as the kernel has room for; returns how much that was. UV_EAGAIN: the socket is full; libuv
 * then writes when it has room. */
static size_t write_now(struct dist_link *l, struct buf *from)
{
    uv_buf_t b = uv_buf_init((char *)from->data, (unsigned)from->len);
    int n = uv_try_write((uv_stream_t *)&l->tcp, &b, 1);
    if (n < 0 && n != UV_EAGAIN) {
        buf_reset(from);
        dist_link_fail(l, n);
        return 0;
    }
    return n > 0 ? (size_t)n : 0;
}

/* Encrypts the next piece of out into the host's buffer. False: there is nothing to write. */
static bool seal(struct dist_link *l)
{
    struct buf *sealed = &l->host->sealed;
    size_t rest = l->out.len - l->sealed;
    const char *why = NULL;
    l->sealed_piece =
        dist_tls_write(l->tls, rest ? slice_make(l->out.data + l->sealed, rest) : SLICE_NONE, sealed, &why);
    if (why)
        dist_link_close(l, why);
    l->sealed += l->sealed_piece;
    l->handed_on += l->sealed_piece;
    if (l->sealed == l->out.len) {
        buf_shrink(&l->out, KEEP_BYTES);
        l->sealed = 0;
    } else if (l->sealed >= l->out.len / 2 && !l->packet_open) {
        buf_consume(&l->out, l->sealed);
        l->sealed = 0;
    }
    return sealed->len > 0;
}

/* Piece by piece: what the kernel does not take waits encrypted in `writing`, what comes after it as it is in `out`. */
static void write_sealed(struct dist_link *l)
{
    struct buf *sealed = &l->host->sealed;
    for (size_t size, taken = 0; !l->writing_now && seal(l); taken += size) {
        size = sealed->len;
        size_t done = taken < WRITE_A_TURN ? write_now(l, sealed) : 0;
        if (done == size)
            wrote(l, l->sealed_piece);
        else if (sealed->len && l->state != LINK_CLOSED)
            write_rest(l, sealed, done);
        buf_shrink(sealed, KEEP_BYTES);
        if (done < size)
            return;
    }
}

void link_output_write(struct dist_link *l)
{
    if (l->writing_now)
        return;
    if (l->writing.len) {
        write_piece(l);
        return;
    }
    if (l->tls) {
        write_sealed(l);
        return;
    }
    if (l->out.len == 0)
        return;
    size_t size = l->out.len, done = size <= WRITE_A_TURN ? write_now(l, &l->out) : 0;
    if (l->state != LINK_CLOSED)
        l->handed_on += size;
    if (done)
        wrote(l, done);
    if (done == size)
        buf_shrink(&l->out, KEEP_BYTES);
    else if (l->state != LINK_CLOSED)
        write_rest(l, &l->out, done);
}

/* ---- packets ---- */

struct buf *dist_link_raw(struct dist_link *l)
{
    link_output_mark(l);
    return &l->out;
}

/* False when the bound forbids the packet. */
static bool may_queue(struct dist_link *l, enum link_urgency urgency)
{
    size_t queued = dist_link_queued(l), bound = l->host->max_output_bytes;
    if (queued < bound)
        return true;
    if (urgency == LINK_DATA)
        return false;
    if (queued / 2 < bound)
        return true;
    dist_link_close(l, over_bound);
    return false;
}

struct buf *dist_link_begin(struct dist_link *l, enum link_urgency urgency)
{
    assert_always(!l->packet_open);
    if (l->state != LINK_UP || !may_queue(l, urgency))
        return NULL;
    l->packet_at = l->out.len;
    uint8_t *head = buf_room(&l->out, PACKET_HEAD + 1);
    if (!head) {
        buf_truncate(&l->out, l->packet_at);
        return NULL;
    }
    head[PACKET_HEAD] = PASS_THROUGH;
    l->out.len += PACKET_HEAD + 1;
    l->packet_open = true;
    l->urgency = urgency;
    return &l->out;
}

void dist_link_abort(struct dist_link *l)
{
    assert_always(l->packet_open);
    l->packet_open = false;
    buf_truncate(&l->out, l->packet_at);
}

int dist_link_commit(struct dist_link *l)
{
    assert_always(l->packet_open);
    size_t len = l->out.len - l->packet_at - PACKET_HEAD;
    if (l->state != LINK_UP) {
        dist_link_abort(l);
        return BG_EGONE;
    }
    if (!buf_ok(&l->out) || len > UINT32_MAX) {
        dist_link_abort(l);
        if (l->urgency == LINK_PROTOCOL)
            dist_link_close(l, over_bound);
        return BG_ENOMEM;
    }
    l->packet_open = false;
    put_be32(l->out.data + l->packet_at, (uint32_t)len);
    l->stats.packets_out++;
    metric_inc(l->host->metrics, METRIC_LINK_PACKETS_OUT);
    link_output_mark(l);
    return BG_OK;
}

/* ---- the last word ---- */

/* Our FIN is out. The end comes as EOF from the peer, or by the deadline. */
static void on_shutdown(uv_shutdown_t *req, int status)
{
    struct dist_link *l = req->data;
    link_host_wake(l->host);
    if (status < 0 && status != UV_ECANCELED)
        dist_link_fail(l, status);
}

/* Once everything is written: FIN. */
void link_output_end(struct dist_link *l)
{
    link_output_write(l);
    if (l->state == LINK_CLOSED || l->writing_now)
        return;
    if (l->tls && dist_tls_goodbye(l->tls)) {
        link_output_write(l);
        if (l->state == LINK_CLOSED || l->writing_now)
            return;
    }
    l->shutdown.data = l;
    if (uv_shutdown(&l->shutdown, (uv_stream_t *)&l->tcp, on_shutdown) != 0)
        dist_link_close(l, "stopping");
}
