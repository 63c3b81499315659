/*
 * hosted_channel.c: messages between a client and the processes of its channels, and how these end (H-050..H-065).
 *
 * The client has one process here: what it gets in the order of its node is what the client gets, frames, closes and
 * ends alike (H-064). Frames come whole and are passed on as they are; whose they are does not matter.
 */
#include "hosted_internal.h"

#include <stdlib.h>

#include "cluster/dist/dist_send.h"
#include "cluster/otp/process_state.h"
#include "codec/iodata.h"
#include "codec/transcode.h"

const struct slice exit_shutdown = SLICE_LIT("w\10shutdown");
const struct slice exit_duplicate = SLICE_LIT("h\2w\10shutdownw\16duplicate_join");
const struct slice exit_kill = SLICE_LIT("w\4kill");

static const struct slice json_null = SLICE_LIT("null");
static const struct slice json_empty = SLICE_LIT("{}");
static const struct slice channel_crash = SLICE_LIT("{\"reason\":\"channel_crash\"}");

struct slice channel_topic(const struct hosted_channel *ch)
{
    return slice_make(ch->text, ch->topic_len);
}

struct slice channel_join_ref(const struct hosted_channel *ch)
{
    return slice_make(ch->text + ch->topic_len, ch->join_ref_len);
}

const char *channel_state(const struct hosted_channel *ch)
{
    if (ch->joining)
        return "joining";
    return ch->leaving || ch->replaced ? "leaving" : "joined";
}

struct hosted_channel *channel_of(const struct guest *g, struct slice topic)
{
    struct hosted_channel *ch = g->channels;
    while (ch && !slice_eq(channel_topic(ch), topic))
        ch = ch->next;
    return ch;
}

/* ---- to the client ---- */

void guest_reply(struct guest *g, struct slice join_ref, struct slice ref, struct slice topic, const char *status,
                 struct slice response)
{
    if (g->own) {
        serializer_reply_own(g, join_ref, ref, topic, status, response);
        return;
    }
    struct buf *out = transport_frame_begin(g->transport);
    if (!out)
        return;
    frame_put_reply(out, (enum serializer)g->serializer, join_ref, ref, topic, status, response);
    transport_frame_end(g->transport, FRAME_TEXT);
}

void guest_put_end(struct guest *g, struct slice ref, struct slice topic, const char *event, struct slice payload)
{
    if (g->own) {
        serializer_push_own(g, ref, topic, event, payload);
        return;
    }
    struct buf *out = transport_frame_begin(g->transport);
    enum serializer v = (enum serializer)g->serializer;
    if (!out)
        return;
    frame_put_push_head(out, v, ref, ref, topic, slice_str(event));
    buf_add_slice(out, payload);
    frame_put_push_tail(out, v, topic);
    transport_frame_end(g->transport, FRAME_TEXT);
}

/* Null after a join without join_ref (P-060), in V1 too, unlike channels of the edge: as Phoenix has it. */
static struct slice end_ref(const struct hosted_channel *ch)
{
    return ch->null_join_ref ? json_null : channel_join_ref(ch);
}

void guest_frame(struct guest *g, bool binary, struct slice frame)
{
    if (!serializer_holds(g, binary, frame))
        guest_write(g, binary, frame);
}

void guest_write(struct guest *g, bool binary, struct slice frame)
{
    struct buf *out = transport_frame_begin(g->transport);
    if (!out)
        return;
    buf_add_slice(out, frame);
    transport_frame_end(g->transport, binary ? FRAME_BINARY : FRAME_TEXT);
}

/* What cannot be read may be the one diff that a page needs: its client begins anew. */
static void close_unreadable(struct guest *g, const char *why)
{
    log_limited(LOG_WARNING, "hosted", "a frame of the application cannot be read, closing the client",
                "conn=%u reason=\"%s\"", g->transport->id, why);
    transport_close(g->transport, CLOSE_SERVER_ERROR);
}

static bool is_joining(const struct guest *g)
{
    for (const struct hosted_channel *ch = g->channels; ch; ch = ch->next)
        if (ch->joining)
            return true;
    return false;
}

/* {socket_push, text | binary, Iodata}. */
static bool read_push(struct slice msg, bool *binary, struct slice *data)
{
    struct term_reader r = term_reader(msg);
    struct slice type;
    uint32_t arity;
    if (term_read_tagged(&r, "socket_push", &arity) != BG_OK || arity != 3 || term_read_atom(&r, &type) != BG_OK ||
        term_read_last(&r, data) != BG_OK)
        return false;
    *binary = slice_is(type, "binary");
    return true;
}

/* False: it is no iodata. */
static bool put_push(struct guest *g, bool binary, struct slice data)
{
    struct buf *out = transport_frame_begin(g->transport);
    if (!out)
        return true;
    bool whole = iodata_flatten(data, out) == BG_OK;
    if (whole)
        transport_frame_end(g->transport, binary ? FRAME_BINARY : FRAME_TEXT);
    else
        transport_frame_cancel(g->transport);
    return whole;
}

bool guest_push(struct guest *g, struct slice msg)
{
    struct slice data;
    bool binary;
    return read_push(msg, &binary, &data) && put_push(g, binary, data);
}

/* The same where the frame may have to wait: for the answer to a join, or for what is being encoded. */
static bool hold_push(struct guest *g, bool binary, struct slice data)
{
    struct buf *frame = &g->h->frame;
    buf_reset(frame);
    if (iodata_flatten(data, frame) != BG_OK || !buf_ok(frame))
        return false;
    if (!hosted_join_holds(g, binary, buf_slice(frame)))
        guest_frame(g, binary, buf_slice(frame));
    return true;
}

static bool on_push(struct guest *g, struct slice msg)
{
    struct slice data;
    bool binary;
    if (!read_push(msg, &binary, &data))
        return false;
    if (!(g->own || is_joining(g) ? hold_push(g, binary, data) : put_push(g, binary, data)))
        close_unreadable(g, "it is no iodata");
    return true;
}

/* ---- to the node ---- */

void guest_put_pid(struct buf *out, const struct guest *g, struct remote_pid pid)
{
    const struct term_pid term = {slice_str(g->node->at.name), pid.id, pid.serial, pid.creation};
    term_put_pid(out, &term);
}

struct buf *channel_begin(const struct hosted_channel *ch)
{
    const struct guest *g = ch->guest;
    struct dist_link *l = g->node && !g->lost ? node_link(g->node) : NULL;
    struct buf *out = l ? dist_link_begin(l, LINK_DATA) : NULL;
    if (!out)
        return NULL;
    dist_put_head(out, DIST_SEND, 2);
    term_put_atom(out, "");
    guest_put_pid(out, ch->guest, ch->pid);
    term_put_version(out);
    return out;
}

bool channel_commit(const struct hosted_channel *ch)
{
    return dist_link_commit(node_link(ch->guest->node)) == BG_OK;
}

/* Names and refs are nearly always plain strings, or null. */
void channel_put_json(struct buf *out, struct slice json)
{
    struct slice text;
    if (json_kind(json) == JSON_STRING && json_string_plain(json, &text))
        term_put_binary(out, text);
    else if (json_kind(json) == JSON_NULL)
        term_put_atom(out, "nil");
    else if (json_to_term(json, out, &json_limits_checked, NULL) != BG_OK)
        out->failed = true;
}

void channel_put_payload(struct buf *out, const struct guest *g, const struct channel_frame *f)
{
    if (g->own) {
        term_put_raw(out, f->payload);
        return;
    }
    if (!f->binary) {
        channel_put_json(out, f->payload);
        return;
    }
    term_put_tuple(out, 2);
    term_put_atom(out, "binary");
    term_put_binary(out, f->payload);
}

/* H-050: a Phoenix.Socket.Message. False: its node takes none now. */
static bool send_event(struct hosted_channel *ch, const struct channel_frame *f, struct slice event)
{
    const struct learnt *l = ch->guest->node ? ch->guest->node->learnt : NULL;
    struct buf *out = l ? channel_begin(ch) : NULL;
    if (out) {
        term_put_map(out, l->message_pairs + 5);
        buf_add_slice(out, buf_slice(&l->message));
        pair_key(out, "topic");
        channel_put_json(out, f->topic);
        pair_binary(out, "event", event);
        pair_key(out, "payload");
        channel_put_payload(out, ch->guest, f);
        pair_key(out, "ref");
        channel_put_json(out, f->ref);
        pair_key(out, "join_ref");
        channel_put_json(out, f->join_ref);
    }
    return out && channel_commit(ch);
}

static void send_exit(struct hosted *h, struct dist_link *l, handle_t from, struct slice pid, struct slice reason)
{
    uint8_t room[PROCESS_PID_MAX];
    const struct slice terms[] = {process_pid(h->o.processes, from, room), pid, reason};
    dist_send_control(l, LINK_PROTOCOL, DIST_EXIT2, terms, ARRAY_SIZE(terms));
}

void pid_exit(struct hosted *h, struct slice pid, struct slice reason)
{
    struct term_reader r = term_reader(pid);
    struct term_pid at;
    struct dist_link *l = term_read_pid(&r, &at) == BG_OK ? cluster_link(h->o.cluster, at.node) : NULL;
    if (l)
        send_exit(h, l, h->pid, pid, reason);
}

bool channel_exit(const struct hosted_channel *ch, struct slice reason)
{
    struct guest *g = ch->guest;
    struct dist_link *l = g->node && ch->pid.creation ? node_link(g->node) : NULL;
    struct buf pid;
    if (!l)
        return false;
    buf_init(&pid, 0);
    guest_put_pid(&pid, g, ch->pid);
    if (buf_ok(&pid))
        send_exit(g->h, l, g->process, buf_slice(&pid), reason);
    buf_fini(&pid);
    return true;
}

/* ---- ends ---- */

void channel_forget(struct hosted_channel *ch)
{
    struct guest *g = ch->guest;
    struct hosted_channel **at = &g->channels;
    hosted_join_stop(ch);
    process_demonitor(g->h->o.processes, ch->monitor);
    while (*at != ch)
        at = &(*at)->next;
    *at = ch->next;
    g->channels_count--;
    metric_dec(g->h->o.metrics, METRIC_CHANNEL_JOINED);
    slots_remove(&g->h->channels, ch->self);
    free(ch->again);
    free(ch);
}

void channel_abandon(struct hosted_channel *ch)
{
    if (ch->joining)
        hosted_join_orphan(ch);
    channel_forget(ch);
}

/* Its client hears phx_error. */
static void channel_lost(struct hosted_channel *ch)
{
    channel_exit(ch, exit_shutdown); /* a node that is silent, or stops, may still have it */
    guest_put_end(ch->guest, end_ref(ch), channel_topic(ch), "phx_error", channel_crash);
    channel_forget(ch);
}

void guest_lose_node(struct guest *g)
{
    for (struct hosted_channel *ch = g->channels, *next; ch; ch = next) {
        next = ch->next;
        if (ch->joining)
            hosted_join_restart(ch);
        else if (!hosted_join_again(ch))
            channel_lost(ch);
    }
    transport_end(g);
    guest_leave_node(g);
}

void guest_tell_lost(struct guest *g)
{
    guest_lose_node(g);
    serializer_go_on(g);
    if (g->channels)
        guest_move(g);
}

/* A channel has ended: by itself (closed), or its process without a word. To the client the old one of a topic closes
 * after the new one's reply (H-049). */
static void channel_over(struct hosted_channel *ch, bool closed)
{
    struct guest *g = ch->guest;
    struct hosted_channel *next = ch->replaced ? channel_of(g, channel_topic(ch)) : NULL;
    struct buf closes;
    if (ch->joining) {
        hosted_join_died(ch);
        return;
    }
    if (!closed && g->node && g->node->state != NODE_READY && hosted_join_again(ch)) {
        guest_move(g); /* its node stops, and all its other channels go, too */
        return;
    }
    if (next == ch)
        next = NULL;
    buf_init(&closes, 0);
    if (next && !closed)
        buf_add_slice(&closes, end_ref(ch));
    else if (closed || ch->replaced)
        guest_put_end(g, end_ref(ch), channel_topic(ch), "phx_close", json_empty);
    else
        guest_put_end(g, end_ref(ch), channel_topic(ch), "phx_error", channel_crash);
    channel_forget(ch);
    if (next)
        hosted_join_unblocked(next, buf_slice(&closes));
    buf_fini(&closes);
}

static struct hosted_channel *channel_at(const struct guest *g, const struct term_pid *pid)
{
    struct hosted_channel *ch = g->channels;
    while (ch && !(ch->pid.id == pid->id && ch->pid.serial == pid->serial && ch->pid.creation == pid->creation))
        ch = ch->next;
    return ch;
}

/* {socket_close, Pid, Reason}. */
static bool on_close(struct guest *g, struct slice msg)
{
    struct term_reader r = term_reader(msg);
    struct term_pid pid;
    uint32_t arity;
    if (term_read_tagged(&r, "socket_close", &arity) != BG_OK || arity != 3 || term_read_pid(&r, &pid) != BG_OK)
        return false;
    struct hosted_channel *ch = channel_at(g, &pid);
    if (ch)
        channel_over(ch, true);
    return true;
}

/* {'DOWN', Ref, process, Pid, Reason}, from the client's process on the node (H-066). */
static bool on_down_told(struct guest *g, struct slice msg)
{
    struct term_reader r = term_reader(msg);
    struct slice ref, type;
    struct term_pid pid;
    uint32_t arity;
    if (term_read_tagged(&r, "DOWN", &arity) != BG_OK || arity != 5 || term_skip(&r, &ref) != BG_OK ||
        term_skip(&r, &type) != BG_OK || term_read_pid(&r, &pid) != BG_OK)
        return false;
    struct hosted_channel *ch = channel_at(g, &pid);
    if (ch && !g->lost)
        channel_over(ch, false);
    return true;
}

/* ---- the client's process ---- */

/* A Broadcast of "disconnect", sent to the transport itself (H-058). */
static bool is_disconnect(struct slice msg)
{
    struct slice of, event, text;
    if (!term_map_get(msg, "__struct__", &of) || !term_is_atom(of, "Elixir.Phoenix.Socket.Broadcast") ||
        !term_map_get(msg, "event", &event))
        return false;
    struct term_reader r = term_reader(event);
    return term_read_binary(&r, &text) == BG_OK && slice_is(text, "disconnect");
}

static void on_message(void *owner, handle_t self, struct dist_link *from, struct slice msg)
{
    struct guest *g = owner;
    (void)self;
    if (on_push(g, msg) || hosted_join_answered(g, msg) || on_close(g, msg) || on_down_told(g, msg))
        return;
    if (term_is_atom(msg, "socket_drain")) {
        if (g->node && g->node->link == dist_link_handle(from)) /* not the one that the client has left already */
            node_closes(g->node, "it is stopping");
    } else if (is_disconnect(msg)) {
        transport_close(g->transport, CLOSE_GOING_AWAY);
    }
}

static void on_unread(void *owner, handle_t self)
{
    (void)self;
    close_unreadable(owner, "it is too large or nested too deep");
}

/* {badarg, [{erlang, garbage_collect | is_process_alive | process_info, ...} | _]}: code that takes the transport for a
 * process of its own node (H-066). */
static bool wants_local_transport(struct slice reason)
{
    static const char *const functions[] = {"garbage_collect", "is_process_alive", "process_info"};
    struct term_reader r = term_reader(reason);
    struct slice function;
    uint32_t arity, n;
    if (term_read_tagged(&r, "badarg", &arity) != BG_OK || arity != 2 || term_read_list(&r, &n) != BG_OK || n == 0 ||
        term_read_tagged(&r, "erlang", &arity) != BG_OK || term_read_atom(&r, &function) != BG_OK)
        return false;
    for (size_t i = 0; i < ARRAY_SIZE(functions); i++)
        if (slice_is(function, functions[i]))
            return true;
    return false;
}

static void on_down(void *owner, handle_t self, handle_t monitor, struct slice reason)
{
    struct guest *g = owner;
    struct hosted_channel *ch = g->channels;
    (void)self;
    if (monitor == g->transport_monitor) {
        g->transport_monitor = HANDLE_NONE;
        if (!g->lost) /* it was killed: as if the client's connection had been */
            transport_close(g->transport, CLOSE_ABNORMAL);
        return;
    }
    while (ch && ch->monitor != monitor)
        ch = ch->next;
    if (!ch)
        return;
    ch->monitor = HANDLE_NONE;
    if (wants_local_transport(reason))
        log_limited(LOG_WARNING, "hosted",
                    "a channel has crashed: it takes its transport for a process of its own node",
                    "path=%s topic=%s hint=\"set applications[].transport to node\"", g->host->path,
                    log_text(channel_topic(ch)));
    if (!g->lost) /* else it is told in its turn */
        channel_over(ch, false);
}

/* The transport traps exits (H-065): only kill ends it. */
static void on_exit_signal(void *owner, handle_t self, struct slice from_pid, struct slice reason, bool kill)
{
    struct guest *g = owner;
    (void)from_pid;
    (void)reason;
    if (!kill)
        return;
    log_info("hosted", "client closed by an exit signal", "conn=%u", g->transport->id);
    process_end_atom(g->h->o.processes, self, "killed");
    transport_close(g->transport, CLOSE_ABNORMAL);
}

/* People see the client as the edge shows it. */
static void put_row(void *owner, handle_t self, struct process_row *row)
{
    const struct guest *g = owner;
    g->h->socket_ops->row(g->transport->socket, self, row);
    row->bytes += sizeof(*g) + g->params_len + g->info_len + g->pairs_len + g->assigns_len;
}

/* [{Topic, State}], the newest first. */
static void put_topics(const struct guest *g, struct buf *out)
{
    enum { TOPICS_SHOWN = 100 };
    struct term_list_mark m = term_list_open(out);
    for (const struct hosted_channel *ch = g->channels; ch && m.count < TOPICS_SHOWN; ch = ch->next, m.count++) {
        term_put_tuple(out, 2);
        channel_put_json(out, channel_topic(ch));
        term_put_atom(out, channel_state(ch));
    }
    term_list_close(out, &m);
}

static void put_state(void *owner, handle_t self, struct process_state *st)
{
    const struct guest *g = owner;
    g->h->socket_ops->state(g->transport->socket, self, st);
    process_state_text(st, "node", g->node ? slice_str(g->node->at.name) : SLICE_NONE);
    process_state_uint(st, "hosted_channels", g->channels_count);
    put_topics(g, process_state_value(st, "hosted_topics"));
}

void guest_show(const struct guest *g, struct edge_client *to)
{
    to->channels += g->channels_count;
    if (g->node)
        to->node = slice_str(g->node->at.name);
}

static const struct process_ops guest_process = {
    .kind = "socket",
    .patient = true,
    .message = on_message,
    .unread = on_unread,
    .down = on_down,
    .exit = on_exit_signal,
    .row = put_row,
    .state = put_state,
};

void guest_begin(struct guest *g, const struct guest_seat *seat)
{
    struct process_table *pt = g->h->o.processes;
    g->transport = seat->transport;
    g->h->socket_ops = process_ops(pt, seat->process);
    if (process_adopt(pt, seat->process, &guest_process, g))
        g->process = seat->process;
}

/* ---- what the client sends ---- */

/* As channels of the edge (P-052, P-055, P-056): null matches on either side. */
static bool join_ref_matches(const struct hosted_channel *ch, struct slice join_ref)
{
    return ch->null_join_ref || slice_eq(join_ref, channel_join_ref(ch)) || json_kind(join_ref) == JSON_NULL;
}

static void leave(struct guest *g, struct hosted_channel *ch, const struct channel_frame *f)
{
    bool joined = ch && !ch->joining;
    if (joined) {
        ch->leaving = true;
        if (send_event(ch, f, SLICE_LIT("phx_leave")))
            return;
        channel_exit(ch, exit_shutdown); /* signals are always taken */
    }
    guest_reply(g, f->join_ref, f->ref, f->topic, "ok", json_empty);
    if (joined)
        channel_over(ch, true);
    else if (ch)
        channel_abandon(ch);
}

void guest_message(struct guest *g, const struct channel_frame *f, struct slice event)
{
    if (g->lost) {
        struct hosted *h = g->h;
        handle_t self = g->self;
        guest_tell_lost(g);
        if (slots_get(&h->guests, self) != g)
            return;
    }
    if (slice_is(event, "phx_join")) {
        hosted_join_ask(g, f);
        return;
    }
    struct hosted_channel *ch = channel_of(g, f->topic);
    if (ch && !join_ref_matches(ch, f->join_ref))
        return;
    if (slice_is(event, "phx_leave"))
        leave(g, ch, f);
    else if (!ch)
        guest_reply(g, json_null, f->ref, f->topic, "error", SLICE_LIT("{\"reason\":\"unmatched topic\"}"));
    else if (ch->joining)
        hosted_join_queue(ch, f, event);
    else if (!send_event(ch, f, event))
        guest_reply(g, channel_join_ref(ch), f->ref, f->topic, "error",
                    SLICE_LIT("{\"reason\":\"the application takes no messages now\"}"));
}
