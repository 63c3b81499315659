/*
 * hosted_flow.c: flow control by credit. The gateway stops reading from a client whose process has not taken its frames
 * and the process stops sending while the gateway has not written its frames.
 */
#include "frames.h"
#include "topics.h"

enum {
    IN_WINDOW = 64 * 1024,
    IN_FRAME_COST = 2048,
    OUT_CREDIT = 256 * 1024, /* a quarter of the node's window */
    OUT_FRAME_COST = 64,
    HELD_MAX = 16 * 1024 * 1024,
    HELD_HEAD = 5,
    BACKOFF_MAX = 7 /* at most 2^7 ms between looks at a client that does not read */
};

static void check_window(struct hosted_client *c)
{
    bool full = c->unacked >= IN_WINDOW;
    if (full != c->paused && !c->bridge)
        transport_pause(c->transport, full);
    c->paused = full;
}

void flow_take_credit(struct hosted_client *c, size_t len)
{
    c->unacked += (uint32_t)len + IN_FRAME_COST;
    check_window(c);
}

void flow_give_credit(struct hosted_client *c, uint64_t credit)
{
    c->unacked -= credit < c->unacked ? (uint32_t)credit : c->unacked;
    check_window(c);
}

bool flow_overflow(struct hosted_client *c)
{
    log_limited(LOG_WARNING, "hosted", "too much waits for the application, closing the client", "conn=%u hint=\"%s\"",
                c->transport->id,
                "the client sends faster than its node reads, or has no node; check beamgate ctl applications");
    transport_close(c->transport, CLOSE_TRY_LATER);
    return false;
}

void flow_note_dropped(struct hosted_client *c, enum frame_type type, struct slice payload)
{
    struct channel_frame f;
    bool is_data = type == FRAME_TEXT || type == FRAME_BINARY;
    if (!is_data || (topics_read_head(c, type == FRAME_BINARY, payload, &f) && topics_kind_of(&f) != SENT_PUSH))
        return;
    metric_inc(client_part(c)->o.metrics, METRIC_HOSTED_DROPPED);
    log_limited(LOG_WARNING, "hosted", "a client's message is dropped, since its node was lost",
                "conn=%u path=%s hint=\"%s\"", c->transport->id, c->x.host->path,
                "let clients repeat a push that gets no reply, where that is safe");
}

struct asker *flow_asker(const struct hosted_client *c)
{
    return c->transport->asker ? c->transport->asker : &c->transport->shared->others;
}

bool flow_put(struct buf *messages, enum frame_type type, struct slice payload)
{
    uint8_t head[HELD_HEAD] = {(uint8_t)type};
    if (!buf_reserve(messages, HELD_HEAD + payload.len))
        return false;
    put_be32(head + 1, (uint32_t)payload.len);
    buf_add(messages, head, sizeof(head));
    buf_add_slice(messages, payload);
    return true;
}

bool flow_hold(struct hosted_client *c, enum frame_type type, struct slice payload)
{
    struct transports *all = c->transport->shared;
    if (!c->held)
        c->held = client_buf_get(&all->bufs, HELD_MAX);
    if (!c->held)
        return flow_overflow(c);
    c->held->asker = flow_asker(c);
    if (!asker_fits(c->held->asker, &all->bufs.kept, payload.len)) {
        exchange_report(&c->x, c->transport, LIMIT_MEMORY);
        return flow_overflow(c);
    }
    if (c->held->b.len + HELD_HEAD + payload.len > HELD_MAX)
        exchange_report(&c->x, c->transport, LIMIT_HELD_BYTES);
    bool is_held = flow_put(&c->held->b, type, payload);
    client_buf_count(&all->bufs, c->held);
    return is_held || flow_overflow(c);
}

bool flow_next(struct slice messages, size_t *at, enum frame_type *type, struct slice *payload)
{
    if (*at >= messages.len)
        return false;
    const uint8_t *head = (const uint8_t *)messages.ptr + *at;
    *type = (enum frame_type)head[0];
    *payload = slice_make(head + HELD_HEAD, get_be32(head + 1));
    *at += HELD_HEAD + payload->len;
    return true;
}

bool flow_next_held(const struct client_buf *held, size_t *at, enum frame_type *type, struct slice *payload)
{
    return held && flow_next(buf_slice(&held->b), at, type, payload);
}

void flow_look_later(struct hosted_client *c, timer_fn *fn)
{
    c->x.timer.fn = fn;
    timer_arm_in(client_part(c)->o.timers, &c->x.timer, UINT64_C(1000) << c->backoff);
    if (c->backoff < BACKOFF_MAX)
        c->backoff++;
}

static void report_written(struct timer *t)
{
    struct hosted_client *c = container_of(t, struct hosted_client, x.timer);
    size_t unsent = transport_unsent(c->transport);
    if (unsent + OUT_CREDIT <= c->unwritten && node_tell(c->node, c->pid, "written", c->unwritten - unsent)) {
        c->unwritten = (uint32_t)unsent;
        c->backoff = 0;
    }
    if (c->unwritten >= 2 * OUT_CREDIT)
        flow_look_later(c, report_written);
}

void flow_count_frame(struct hosted_client *c, size_t len)
{
    c->unwritten += (uint32_t)len + OUT_FRAME_COST;
    if (c->unwritten >= 2 * OUT_CREDIT && !timer_armed(&c->x.timer))
        report_written(&c->x.timer);
}
