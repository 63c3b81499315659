/*
 * transport.c: see transport.h. Frames for clients, the limits for slow readers, and the list of clients.
 *
 * Invariant: t->out exists only while it holds something.
 */
#include "net/transport.h"

#include "base/gather.h"
#include "base/log.h"
#include "system/tcp_bytes.h"

enum { FRAME_CEILING = 1 << 30 }; /* the largest limits.max_buffered_bytes that can be configured */

enum { CROWD_FROM = 16 }; /* So many frames of fan-outs leave in the turn that has brought them. */

static _Atomic uint32_t *shared_id;

void transports_share_ids(_Atomic uint32_t *last_id)
{
    shared_id = last_id;
}

static void flush_in_crowd(struct list *node)
{
    struct transport *t = container_of(node, struct transport, pending);
    t->in_crowd = false;
    t->ops->flush(t, true);
}

void transports_init(struct transports *all, const struct transport_options *o)
{
    *all = (struct transports){.o = *o};
    list_init(&all->all);
    list_init(&all->pending);
    deferred_init(&all->crowd, o->timers, flush_in_crowd);
    asker_init(&all->others, 0, false);
    client_bufs_init(&all->bufs, o->timers, o->metrics, o->max_held_bytes);
    all->bufs.unsent.limits = o->limits;
}

void transports_fini(struct transports *all)
{
    deferred_fini(&all->crowd);
    client_bufs_fini(&all->bufs);
}

void transports_fan_out(struct transports *all, bool on)
{
    all->fans_out = on;
}

void transports_flush(struct transports *all)
{
    struct list *node;
    while ((node = list_pop(&all->pending)) != NULL) {
        struct transport *t = container_of(node, struct transport, pending);
        t->ops->flush(t, true);
    }
}

void transport_init(struct transport *t, struct transports *all, const struct transport_ops *ops)
{
    t->ops = ops;
    t->shared = all;
    list_init(&t->all);
    list_init(&t->pending);
}

static void count(struct transports *all, uint32_t n)
{
    all->count = n;
    all->o.metrics->value[METRIC_CLIENT_CONNECTED] = n;
}

void transport_opened(struct transport *t)
{
    struct transports *all = t->shared;
    t->state = TRANSPORT_OPEN;
    t->id = all->last_id = shared_id ? ++*shared_id : all->last_id + 1;
    list_append(&all->all, &t->all);
    count(all, all->count + 1);
}

void transport_gone(struct transport *t)
{
    struct transports *all = t->shared;
    t->state = TRANSPORT_BROKEN;
    transport_ended(t);
    list_remove(&t->all);
    list_remove(&t->pending);
    client_buf_put(&all->bufs, &t->out);
    count(all, all->count - 1);
    all->o.handlers.release(t->socket);
}

uint32_t transports_drain_some(struct transports *all, uint32_t max, uint32_t patience_ms)
{
    uint32_t leaving = 0;
    struct list *node, *next;
    list_each_safe (node, next, &all->all) {
        const struct transport *t = container_of(node, struct transport, all);
        if (leaving == max)
            break;
        leaving += t->state == TRANSPORT_OPEN && all->o.handlers.leave(t->socket, patience_ms);
    }
    return leaving;
}

uint32_t transports_close_all(struct transports *all, enum close_code code,
                              bool (*stays)(const struct phoenix_socket *))
{
    uint32_t closed = 0;
    struct list *node, *next;
    list_each_safe (node, next, &all->all) {
        struct transport *t = container_of(node, struct transport, all);
        if (t->state == TRANSPORT_OPEN && !(stays && stays(t->socket))) {
            transport_close(t, code);
            closed++;
        }
    }
    return closed;
}

void transports_each_after(const struct transports *all, uint32_t after, uint32_t max, transport_seen_fn *fn, void *ctx)
{
    for (const struct list *it = all->all.next; it != &all->all && max; it = it->next) {
        const struct transport *t = container_of(it, const struct transport, all);
        if (t->id <= after)
            continue;
        fn(ctx, t);
        max--;
    }
}

void transport_deliver(struct transport *t, bool binary, struct slice message)
{
    const struct transport_options *o = &t->shared->o;
    metric_inc(o->metrics, METRIC_CLIENT_FRAMES_IN);
    metric_add(o->metrics, METRIC_CLIENT_BYTES_IN, message.len);
    if (o->gather)
        gather_asked(o->gather, t->id);
    o->handlers.message(t->socket, binary, message);
}

/* --- the end ------------------------------------------------------------------------------------------------------ */

void transport_ended(struct transport *t)
{
    if (t->told_ended)
        return;
    t->told_ended = true;
    t->shared->o.handlers.ended(t->socket);
}

static enum transport_end end_of(enum close_code code)
{
    if (code == CLOSE_NORMAL || code == CLOSE_GOING_AWAY || code == CLOSE_RESTART)
        return TRANSPORT_CLOSED_BY_US;
    return code == CLOSE_TOO_BIG ? TRANSPORT_FRAME_TOO_BIG : TRANSPORT_REFUSED;
}

void transport_close(struct transport *t, enum close_code code)
{
    if (t->state != TRANSPORT_OPEN)
        return;
    if (t->end == TRANSPORT_LOST)
        t->end = (uint8_t)end_of(code);
    t->ops->close(t, code);
    transport_ended(t);
}

void transport_close_with(struct transport *t, unsigned code, struct slice reason)
{
    if (t->state != TRANSPORT_OPEN || !t->ops->close_with) {
        transport_close(t, CLOSE_NORMAL);
        return;
    }
    t->end = t->end == TRANSPORT_CRASHED ? t->end : TRANSPORT_CLOSED_BY_US;
    t->ops->close_with(t, code, reason);
    transport_ended(t);
}

void transport_shorten_queue(struct transport *t, bool is_short)
{
    if (t->state == TRANSPORT_OPEN && t->ops->shorten_queue)
        t->ops->shorten_queue(t, is_short);
}

void transport_count_expansion(struct transport *t, size_t bytes)
{
    if (t->state == TRANSPORT_OPEN && t->ops->count_expansion)
        t->ops->count_expansion(t, bytes);
}

void transport_pause(struct transport *t, bool paused)
{
    if (t->paused == paused)
        return;
    t->paused = paused;
    if (t->state == TRANSPORT_OPEN && t->ops->pause)
        t->ops->pause(t);
}

/* The client does not read: the frames that have not been sent yet are dropped. May run deep inside somebody's
 * transport_frame_end(), so the socket hears of it later. */
static void close_slow(struct transport *t)
{
    metric_inc(t->shared->o.metrics, METRIC_CLIENT_SLOW_CLOSED);
    log_limited(LOG_WARNING, "edge", "client reads too slowly, closing", "conn=%u unsent_bytes=%zu", t->id,
                transport_unsent(t));
    client_buf_drop_unsent(t->out);
    t->ops->close(t, CLOSE_POLICY);
}

/* The output of a client that is being closed already has a deadline. */
static void on_over_budget(struct unsent_reader *reader)
{
    struct transport *t = container_of(reader, struct client_buf, reader)->of;
    if (t->state == TRANSPORT_OPEN && transport_refused(t, LIMIT_UNSENT))
        close_slow(t);
}

static uint64_t acknowledged_by(struct unsent_reader *reader)
{
    const struct transport *t = container_of(reader, struct client_buf, reader)->of;
    return tcp_bytes(t->ops->tcp(t)).acknowledged;
}

static void watch_output(struct transport *t)
{
    static const struct unsent_ops ops = {.close = on_over_budget, .acknowledged = acknowledged_by};
    t->out->of = t;
    client_buf_watch(&t->shared->bufs, t->out, &ops);
}

/* A client that takes a whole chunk in its time is slow, but reads; one frame may be many chunks long. */
static void on_unread(struct timer *timer)
{
    struct client_buf *out = container_of(timer, struct client_buf, deadline);
    struct transport *t = out->of;
    if (t->state != TRANSPORT_OPEN)
        return;
    uint64_t acked = tcp_bytes(t->ops->tcp(t)).acknowledged;
    if (acked - out->acked >= CLIENT_BUF_CHUNK || !transport_refused(t, LIMIT_UNREAD))
        transport_expect_progress(t);
    else
        close_slow(t);
}

void transport_expect_progress(struct transport *t)
{
    struct client_buf *out = t->out;
    if (out->unwritten == 0 || timer_armed(&out->deadline))
        return;
    if (t->state == TRANSPORT_OPEN)
        watch_output(t);
    out->of = t;
    out->deadline.fn = on_unread;
    out->acked = tcp_bytes(t->ops->tcp(t)).acknowledged;
    timer_arm_in(t->shared->o.timers, &out->deadline, t->shared->o.max_unread_us);
}

/* --- frames ------------------------------------------------------------------------------------------------------- */

/* In a dry run the largest value that can be configured holds. */
static size_t buffer_bound(const struct transport *t)
{
    const struct transport_options *o = &t->shared->o;
    return o->limits->dry_run[LIMIT_BUFFERED] ? FRAME_CEILING : o->max_buffered_bytes;
}

struct client_buf *transport_out(struct transport *t)
{
    if (!t->out)
        t->out = client_buf_get(&t->shared->bufs, buffer_bound(t) + t->shared->o.max_frame_bytes + CLIENT_BUF_CHUNK);
    return t->out;
}

/* Who waits for a frame must not wait for ever. */
static void close_without_memory(struct transport *t)
{
    log_limited(LOG_WARNING, "edge", "no memory for a frame, closing", "conn=%u", t->id);
    t->ops->close(t, CLOSE_SERVER_ERROR);
}

struct buf *transport_frame_begin(struct transport *t)
{
    if (t->state != TRANSPORT_OPEN)
        return NULL;
    struct client_buf *out = transport_out(t);
    if (!out) {
        close_without_memory(t);
        return NULL;
    }
    client_buf_frame_begin(out);
    return &out->b;
}

struct buf *transport_frame_buf(struct transport *t)
{
    assert_always(t->out && t->out->frame_open);
    return &t->out->b;
}

/* A frame did not fit into the room for it: what that means does not depend on a dry run. */
static void close_full(struct transport *t)
{
    bool counted = transport_refused(t, LIMIT_BUFFERED);
    (void)counted;
    close_slow(t);
}

/* Is the client over its bound, with the frame of that size that has just been added? One frame may be larger than the
 * bound and is left out of account. A dry run counts only the frame that crosses it. */
static bool over_buffer(const struct transport *t, size_t frame)
{
    const struct transport_options *o = &t->shared->o;
    size_t max = o->max_buffered_bytes + t->out->largest, now = transport_unsent(t);
    if (now <= max)
        return false;
    bool crossed = now <= max + frame;
    return (crossed || !o->limits->dry_run[LIMIT_BUFFERED]) && transport_refused(t, LIMIT_BUFFERED);
}

/* Over its own bound; or all together over theirs, and this one is among those who do not keep up. */
static bool too_slow(const struct transport *t, size_t frame)
{
    const struct common *kept = &t->shared->bufs.kept;
    return over_buffer(t, frame) ||
           (kept->used > kept->total && transport_unsent(t) > CLIENT_BUF_CHUNK &&
            (t->out->unwritten > 0 || t->ops->tcp(t) < 0) && transport_refused(t, LIMIT_MEMORY));
}

void transport_flush_later(struct transport *t)
{
    if (list_linked(&t->pending))
        return;
    deferred_add(&t->shared->crowd, &t->pending);
    t->in_crowd = true;
}

/* A client for which much is queued does not wait, or it would be taken for a slow reader. */
static bool waits_in_crowd(struct transport *t, size_t frame)
{
    struct transports *all = t->shared;
    if (all->crowd_turn_us != all->o.timers->now_us)
        all->crowd_frames = 0;
    all->crowd_turn_us = all->o.timers->now_us;
    if (++all->crowd_frames <= CROWD_FROM || transport_unsent(t) > frame + all->o.max_buffered_bytes / 2)
        return false;
    transport_flush_later(t);
    return true;
}

/* Of what has just been queued, frame bytes. */
static void queued(struct transport *t, size_t frame)
{
    metric_inc(t->shared->o.metrics, METRIC_CLIENT_FRAMES_OUT);
    t->has_only_notice = false;
    if (t->state != TRANSPORT_OPEN)
        return;
    bool waits = t->shared->fans_out && waits_in_crowd(t, frame);
    if (!waits && client_buf_left(t->out) >= CLIENT_BUF_CHUNK)
        t->ops->flush(t, false);
    if (!t->out)
        return;
    if (!waits && t->out->unwritten == 0)
        transport_want_flush(t);
    client_buf_count(&t->shared->bufs, t->out);
    if (too_slow(t, frame))
        close_slow(t);
    else if (t->out->unwritten > 0 || client_buf_left(t->out) > CLIENT_BUF_CHUNK)
        watch_output(t);
}

void transport_frame_end(struct transport *t, enum frame_type type)
{
    assert_always(t->out);
    bool fits = client_buf_frame_end(t->out, type);
    size_t frame = t->out->b.len - t->out->open;
    if (!fits)
        close_full(t);
    queued(t, frame);
}

void transport_share(struct transport *t, struct shared_frames *f)
{
    struct client_buf *out = t->state == TRANSPORT_OPEN ? transport_out(t) : NULL;
    size_t message = out ? client_buf_share(out, f) : 0;
    if (message)
        queued(t, message);
    else if (t->state == TRANSPORT_OPEN)
        close_without_memory(t);
}

void transport_flush(struct transport *t)
{
    if (t->state == TRANSPORT_OPEN && t->out)
        t->ops->flush(t, false);
}

void transport_frame_cancel(struct transport *t)
{
    struct client_buf *out = t->out;
    assert_always(out && out->frame_open);
    out->frame_open = false;
    /* Did not fit: the frame's own size, unless most of the room is taken by what the client has not read. */
    bool slow = !buf_ok(&out->b) && (out->open - out->sent.own) * 2 >= out->b.limit;
    buf_truncate(&out->b, out->open);
    if (slow)
        close_full(t);
    else if (out->b.len + out->shared.len == 0)
        client_buf_put(&t->shared->bufs, &t->out);
}

size_t transport_unsent(const struct transport *t)
{
    return t->out ? client_buf_unsent(t->out) : 0;
}
