/*
 * request_send_queue.c: see request_send_queue.h. A subscription must keep the kernel's whole send queue, for bursts of
 * broadcasts, and only the data rate distinguishes it from an export. So a stream's first request for credit marks it
 * as busy, and a second one shortens the queue. A periodic sweep undoes both once the stream neither asks for credit
 * nor waits for its client.
 */
#include "request_send_queue.h"

#include <string.h>

enum { SWEEP_US = 2000000 };

static void shorten(struct request *r, bool is_short)
{
    const struct client_ops *client = &r->gw->o.client;
    r->stream.has_short_queue = is_short;
    if (client->shorten_queue)
        client->shorten_queue(client->ctx, r->channel, is_short);
}

void send_queue_restore(struct request *r)
{
    if (r->stream.has_short_queue)
        shorten(r, false);
}

static void sweep(struct request *r)
{
    r->stream.is_busy = r->stream.has_asked_credit || r->backlog;
    r->stream.has_asked_credit = false;
    if (!r->stream.is_busy)
        send_queue_restore(r);
}

static void on_sweep(struct timer *t)
{
    struct gateway *gw = container_of(t, struct gateway, busy_streams_timer);
    struct buf *busy = &gw->busy_streams;
    size_t kept = 0;
    for (size_t at = 0; at < busy->len; at += sizeof(handle_t)) {
        handle_t handle;
        memcpy(&handle, busy->data + at, sizeof(handle));
        struct request *r = request_find(gw, handle);
        if (!r)
            continue;
        sweep(r);
        if (r->stream.is_busy) {
            memcpy(busy->data + kept, &handle, sizeof(handle));
            kept += sizeof(handle);
        }
    }
    buf_truncate(busy, kept);
    if (kept > 0)
        /* This cannot fail: the timer has just fired, so its slot in the timer heap is free. */
        (void)timer_arm_in(gw->o.timers, t, SWEEP_US);
}

static void add_busy(struct request *r)
{
    struct gateway *gw = r->gw;
    gw->busy_streams_timer.fn = on_sweep;
    if (!timer_armed(&gw->busy_streams_timer) && timer_arm_in(gw->o.timers, &gw->busy_streams_timer, SWEEP_US) != BG_OK)
        return;
    buf_add(&gw->busy_streams, &r->self, sizeof(r->self));
    r->stream.is_busy = buf_ok(&gw->busy_streams);
}

void send_queue_note_credit(struct request *r)
{
    r->stream.has_asked_credit = true;
    if (r->stream.is_busy)
        /* Repeat this each time, because another stream of the client may have ended and restored the queue. */
        shorten(r, true);
    else
        add_busy(r);
}

void send_queues_fini(struct gateway *gw)
{
    timer_disarm(gw->o.timers, &gw->busy_streams_timer);
    buf_fini(&gw->busy_streams);
}
