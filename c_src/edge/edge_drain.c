/* edge_drain.c: closes the clients in batches when the gateway stops or is cut off. */
#include "edge_internal.h"

/* Closes one batch, and looks again until all requests are answered and all connections are gone. */
static void on_drain(struct timer *t)
{
    enum { LOOK_MS = 50 };
    struct edge *ed = container_of(t, struct edge, drain);
    uint32_t closed = transports_drain_some(&ed->transports, ed->drain_batch, ed->drain_patience_ms);
    if (ed->transports.count == 0) /* Until then polling clients need their connections. */
        http_server_keep_none(ed->http);
    entrance_drop_quiet(ed->entrance);
    if (edge_connections(ed) == 0) {
        ed->drain_done(ed->drain_ctx);
        return;
    }
    timer_arm_in(ed->o.timers, t, (uint64_t)(closed == ed->drain_batch ? ed->drain_interval_ms : LOOK_MS) * 1000);
}

void edge_send_away(struct edge *ed, bool on)
{
    http_server_drain(ed->http, on);
}

void edge_refuse_clients(struct edge *ed, bool on)
{
    ed->refuses_clients = on;
}

void edge_shed(struct edge *ed, uint32_t batch)
{
    enum { PATIENCE_MS = 2000 };
    (void)transports_drain_some(&ed->transports, batch, PATIENCE_MS);
}

void edge_drain(struct edge *ed, uint32_t batch, uint32_t interval_ms, uint32_t patience_ms, void (*done)(void *ctx),
                void *ctx)
{
    entrance_stop(ed->entrance);
    edge_send_away(ed, true);
    ed->drain.fn = on_drain;
    ed->drain_batch = batch ? batch : 1;
    ed->drain_interval_ms = interval_ms;
    ed->drain_patience_ms = patience_ms;
    ed->drain_done = done;
    ed->drain_ctx = ctx;
    poll_forwards_leave(long_polls_forwards(ed->polls));
    timer_arm_in(ed->o.timers, &ed->drain, 0);
}

void edge_begin_stop(struct edge *ed, uint32_t stream_patience_ms)
{
    ed->drain_patience_ms = 0;
    ed->phoenix.streams_end_us = ed->o.timers->now_us + (uint64_t)stream_patience_ms * 1000;
    /* Calls are accepted during that wait, and need the rest of the drain's time. */
    ed->phoenix.reply_patience_us = (uint64_t)stream_patience_ms * 1000 / 4;
}

uint32_t edge_drain_rest(struct edge *ed)
{
    return transports_close_all(&ed->transports, CLOSE_RESTART, NULL);
}

uint32_t edge_clients_keeping_order(const struct edge *ed)
{
    return ed->phoenix.keeping_order;
}

uint32_t edge_drain_overdue(struct edge *ed)
{
    return transports_close_all(&ed->transports, CLOSE_RESTART, handover_keeps_order);
}
