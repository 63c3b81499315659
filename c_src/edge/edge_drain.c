/*
 * edge_drain.c: closes the clients in batches when the gateway stops or is cut off.
 *
 * An upgrade waits until all connections are gone. A stop has closed its ports, so only work holds it (P-4240).
 */
#include "edge_internal.h"

#include "base/log.h"

enum {
    LOOK_US = 50000,
    GATHERING_LOOK_US = 10000, /* The application's signal must follow the close before the clients are back. */
    IDLE_US = 850000,          /* with the looks before and after it, a stop ends within a second of its last work */
    LAST_POLL_US = 600000,     /* for polling clients to fetch their notice, and send what has crossed it */
    PROGRESS_BYTES = 1024
};

/* --- the end of a stop -------------------------------------------------------------------------------------------- */

/* Keeps *since_us up to date, and returns whether the condition has held for duration_us. */
static bool watch_for(const struct edge *ed, bool holds, uint64_t *since_us, uint64_t duration_us)
{
    if (!holds)
        *since_us = 0;
    else if (*since_us == 0)
        *since_us = ed->o.timers->now_us;
    return holds && ed->o.timers->now_us - *since_us >= duration_us;
}

static bool any_open(const struct edge *ed, bool (*holds)(const struct transport *t))
{
    list_each (t, const struct transport, all, &ed->transports.all)
        if (t->state == TRANSPORT_OPEN && holds(t))
            return true;
    return false;
}

static bool awaits_turn(const struct transport *t)
{
    return handover_awaits_turn(t->socket);
}

static bool has_work(const struct transport *t)
{
    return handover_has_work(t->socket);
}

static bool is_gathered(const struct transport *t)
{
    return t->state == TRANSPORT_OPEN && handover_is_gathered(t->socket);
}

static bool is_blocked(const struct transport *t)
{
    return t->out && t->out->unwritten > 0;
}

/* The calls and streams of a client that does not read may be waiting for that client. */
static bool has_running_work(const struct transport *t)
{
    return !is_blocked(t) && has_work(t);
}

static struct stop_work work_of_sockets(const struct edge *ed)
{
    struct stop_work work = {.runs = any_open(ed, has_running_work)};
    if (work.runs)
        return work;
    list_each (t, const struct transport, all, &ed->transports.all) {
        /* A gathered socket gets broadcasts for as long as it is open, so it might never seem to have read all. */
        bool is_caught_up = is_gathered(t) && !is_blocked(t);
        if (t->ops->add_work && !is_caught_up)
            t->ops->add_work(t, &work);
    }
    /* A client that has fetched its notice is alive. But the ports are closed, so it needs a kept connection. */
    if (work.expects_poll && http_server_has_idle(ed->http))
        work.awaits_client = true;
    return work;
}

/* Some pushes never get a reply, so a poll that waits for one can stall like a client. */
static struct stop_work work_of_requests(const struct edge *ed)
{
    struct stop_work work = {0};
    http_server_add_work(ed->http, &work);
    if (!work.runs && guests_await_reply(ed))
        work.awaits_client = true;
    return work;
}

/* Returns whether clients have made progress. The sum falls when one of them leaves. */
static bool note_progress(struct stop_watch *w, uint64_t transferred)
{
    bool has_grown = transferred >= w->transferred + PROGRESS_BYTES;
    if (has_grown || transferred < w->transferred)
        w->transferred = transferred;
    return has_grown;
}

static void dismiss_clients(struct edge *ed, bool have_stalled)
{
    struct list *node, *next;
    if (have_stalled)
        log_warning("edge", "closing clients that have stalled, so that the application has time to stop",
                    "connections=%u", edge_connections(ed));
    else
        log_info("edge", "no work is left, closing idle clients", "connections=%u", edge_connections(ed));
    ed->stop.has_dismissed = true;
    http_server_keep_none(ed->http);
    list_each_safe (node, next, &ed->transports.all) {
        struct transport *t = container_of(node, struct transport, all);
        if (t->state == TRANSPORT_OPEN)
            handover_dismiss(t->socket);
    }
    guests_end_polls(ed);
}

static bool are_all_finished(const struct edge *ed)
{
    list_each (t, const struct transport, all, &ed->transports.all)
        if (t->state != TRANSPORT_OPEN || !handover_is_finished(t->socket))
            return false;
    return true;
}

/* Tells the other workers whether this one is ready to close its gathered sockets, and returns whether all are. */
static bool meet_workers(struct stop_watch *w, bool is_ready)
{
    w->gathering = is_ready ? GATHERING_READY : GATHERING_BUSY;
    return is_ready && !(w->others_are_busy && w->others_are_busy(w->ctx));
}

/* Returns whether the stop is over. The clients' last messages leave between the last two looks. */
static bool watch_stop(struct edge *ed)
{
    struct stop_watch *w = &ed->stop;
    const struct stop_work sockets = work_of_sockets(ed);
    if (watch_for(ed, !sockets.runs && !sockets.awaits_client, &w->sockets_idle_since_us, LAST_POLL_US))
        http_server_keep_none(ed->http);
    struct stop_work requests = {0};
    if (!sockets.runs)
        requests = work_of_requests(ed);
    bool runs = sockets.runs || requests.runs;
    if (w->has_dismissed)
        return !runs;
    bool awaits_client = sockets.awaits_client || requests.awaits_client;
    bool goes_on = runs || note_progress(w, sockets.transferred + requests.transferred);
    uint64_t stall_us = requests.awaits_client ? w->http_stall_us : w->stall_us;
    bool has_stalled = watch_for(ed, !goes_on, &w->stalled_since_us, stall_us);
    bool has_no_work = !goes_on && !awaits_client;
    bool is_over = watch_for(ed, has_no_work, &w->idle_since_us, IDLE_US) || has_stalled;
    if (any_open(ed, is_gathered))
        is_over = meet_workers(w, is_over || (has_no_work && are_all_finished(ed)));
    if (is_over)
        dismiss_clients(ed, awaits_client);
    return false;
}

/* --- batches ------------------------------------------------------------------------------------------------------ */

/* Closes one batch, and looks again until the drain is done. */
static void on_drain(struct timer *t)
{
    struct edge *ed = container_of(t, struct edge, drain);
    uint32_t closed = transports_drain_some(&ed->transports, ed->drain_batch, ed->drain_patience_ms);
    bool has_next_batch = closed == ed->drain_batch && any_open(ed, has_work);
    ed->drain_is_paced = has_next_batch || any_open(ed, awaits_turn);
    if (ed->transports.count == 0) /* Until then polling clients need their connections. */
        http_server_keep_none(ed->http);
    entrance_drop_quiet(ed->entrance);
    if (edge_connections(ed) == 0 || (phoenix_is_stopping(&ed->phoenix) && watch_stop(ed))) {
        ed->drain_done(ed->drain_ctx);
        return;
    }
    uint64_t look_us = ed->stop.gathering == GATHERING_OFF ? LOOK_US : GATHERING_LOOK_US;
    timer_arm_in(ed->o.timers, t, has_next_batch ? (uint64_t)ed->drain_interval_ms * 1000 : look_us);
}

uint32_t edge_busy_connections(const struct edge *ed)
{
    return ed->stop.gathering == GATHERING_READY || ed->stop.has_dismissed ? 0 : edge_connections(ed);
}

bool edge_drain_is_paced(const struct edge *ed)
{
    return ed->drain_is_paced;
}

void edge_pause_accepting(struct edge *ed, uint64_t pause_us)
{
    entrance_pause(ed->entrance, pause_us);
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
    ed->drain_is_paced = true;
    ed->drain_done = done;
    ed->drain_ctx = ctx;
    poll_forwards_leave(long_polls_forwards(ed->polls));
    timer_arm_in(ed->o.timers, &ed->drain, 0);
}

/* Calls are accepted beside a stream and during the wait for a reply, and need the rest of the drain's time. */
void edge_begin_stop(struct edge *ed, const struct edge_stop *stop)
{
    uint64_t now_us = ed->o.timers->now_us, timeout_us = (uint64_t)stop->timeout_ms * 1000;
    ed->drain_patience_ms = 0;
    ed->stop.stall_us = (uint64_t)stop->stall_ms * 1000;
    ed->stop.http_stall_us = (uint64_t)stop->http_stall_ms * 1000;
    const bool gathers = stop->channels == CHANNELS_CLOSE_TOGETHER;
    ed->stop.gathering = gathers ? GATHERING_BUSY : GATHERING_OFF;
    ed->stop.others_are_busy = stop->others_are_busy;
    ed->stop.ctx = stop->ctx;
    ed->phoenix.stop = (struct handover_stop){.serve_streams_until_us = now_us + timeout_us / 2,
                                              .end_streams_us = now_us + (uint64_t)stop->stream_timeout_ms * 1000,
                                              .reply_patience_us = timeout_us / 8,
                                              .gather_until_us = gathers ? now_us + timeout_us / 4 * 3 : 0,
                                              .notifies_idle = stop->channels != CHANNELS_CLOSE_AT_ONCE};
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
