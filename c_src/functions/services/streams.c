/*
 * streams.c: gives the request pipeline its streams: joins request_stream.c, which knows what the messages mean, to
 * stream_process.c, which receives them and watches who sends. Nothing is decided here.
 */
#include "functions/services/streams.h"

#include "cluster/dist/cluster.h"
#include "cluster/dist/dist_send.h"
#include "cluster/otp/process_state.h"

/* ---- from the processes to the pipeline ---------------------------------------------------------------- */

static void on_message(void *ctx, uint64_t tag, struct slice msg)
{
    const struct streams *st = ctx;
    gateway_stream_message(st->gateway, tag, msg);
}

static void on_orphaned(void *ctx, uint64_t tag, const char *why)
{
    const struct streams *st = ctx;
    gateway_stream_down(st->gateway, tag, why);
}

static void show_row(void *ctx, uint64_t tag, struct process_row *row)
{
    const struct streams *st = ctx;
    struct stream_view v;
    if (!gateway_stream_view(st->gateway, tag, &v))
        return;
    row->parent = v.channel;
    row->group = v.service;
    process_row_about(row, v.request_type);
    process_row_about(row, SLICE_LIT(" "));
    process_row_about(row, v.request_id);
}

static void show_state(void *ctx, uint64_t tag, struct process_state *state)
{
    const struct streams *st = ctx;
    struct stream_view v;
    if (!gateway_stream_view(st->gateway, tag, &v))
        return;
    process_state_text(state, "service", v.service);
    process_state_text(state, "request_type", v.request_type);
    process_state_text(state, "request_id", v.request_id);
    process_state_atom(state, "started", v.started ? "true" : "false");
    process_state_pid(state, "channel", v.channel);
}

/* ---- from the pipeline to the processes ---------------------------------------------------------------- */

static handle_t stream_open(void *ctx, uint64_t tag)
{
    struct streams *st = ctx;
    return stream_process_open(&st->processes, tag);
}

static void stream_put_pid(void *ctx, handle_t stream, struct buf *out)
{
    const struct streams *st = ctx;
    node_put_pid(st->self, out, stream);
}

static void stream_called(void *ctx, handle_t stream)
{
    struct streams *st = ctx;
    stream_process_called(&st->processes, stream, remote_call_ran_by(st->calls));
}

static void stream_close(void *ctx, handle_t stream)
{
    struct streams *st = ctx;
    stream_process_close(&st->processes, stream);
}

/* A link that refuses LINK_PROTOCOL is closed, which ends the streams of its node. */
static void stream_send(void *ctx, struct slice pid, struct slice msg)
{
    const struct streams *st = ctx;
    struct term_reader t = term_reader(pid);
    struct term_pid to;
    struct dist_link *l = term_read_pid(&t, &to) == BG_OK ? cluster_link(st->cluster, to.node) : NULL;
    if (l)
        (void)dist_send_pid(l, LINK_PROTOCOL, pid, msg);
}

struct stream_ops streams_ops(struct streams *st)
{
    st->processes.sink = (struct stream_sink){st, on_message, on_orphaned, show_row, show_state};
    return (struct stream_ops){st, stream_open, stream_put_pid, stream_called, stream_close, stream_send};
}
