/*
 * hosted_join.c: how a client joins a topic of an application (H-040..H-049): the node is asked whose the topic is,
 * starts a process for it, and is sent the join with the client's pid, so that the answer comes first and the process
 * is known before it runs any of the application's code. Only this topic waits meanwhile; what comes for it is kept in
 * order.
 *
 * Invariant: a channel with ch->joining waits for exactly one thing: the end of another one (BLOCKED), a socket on some
 * node (HOMELESS), its turn, the answer of a call, or that of the channel (SENT).
 */
#include "hosted_internal.h"

#include <stdlib.h>

#include "codec/iodata.h"
#include "codec/topic.h"
#include "codec/transcode.h"

enum {
    CALL_MS = 10000,
    START_MS = 600000, /* whoever waits is told before: a process that was started must be known, to be ended */
    QUEUE_MS = 8000,   /* phoenix.js gives up after 10 s, and then asks again */
    JOIN_MS = 30000,
    BLOCKED_MS = 5000,
    QUEUE_BYTES_MAX = 64 * 1024,
    HELD_BYTES_MAX = 1024 * 1024,
    PARTS = 5,
    AGAIN_MAX = 4096,
    TOPICS_MAX = 10000,
    TOPICS_US = 60000000
};

enum join_step { BLOCKED, HOMELESS, TURN, CALLING, SENT, ENCODING };

struct joining {
    struct turn turn;
    struct timer deadline;
    struct hosted_channel *channel;
    enum join_step step;
    handle_t call;
    char *module;       /* whose channel it is */
    struct buf payload; /* a term */
    struct buf ref;     /* of the join: raw JSON */
    struct buf assigns; /* of the topic's own; may be empty */
    struct buf queue;   /* messages of the client */
    struct buf held;    /* frames of the node */
    struct buf closes;  /* join_ref of the channel that this one has replaced: raw JSON */
    bool silent;        /* the client has joined already, and does not know */
};

struct again {
    uint32_t len;
    char payload[]; /* of the join: a term */
};

static const struct slice json_null = SLICE_LIT("null");
static const struct slice crashed = SLICE_LIT("{\"reason\":\"join crashed\"}"); /* P-048 */

static void on_deadline(struct timer *t);

/* f NULL: it joins again. */
static struct joining *joining_new(struct hosted_channel *ch, const struct channel_frame *f)
{
    struct joining *j = calloc(1, sizeof(*j));
    if (!j)
        return NULL;
    j->channel = ch;
    buf_init(&j->payload, 0);
    buf_init(&j->ref, 0);
    buf_init(&j->assigns, 0);
    buf_init(&j->queue, QUEUE_BYTES_MAX);
    buf_init(&j->held, HELD_BYTES_MAX);
    buf_init(&j->closes, 0);
    j->deadline.fn = on_deadline;
    j->silent = !f;
    if (f) {
        buf_add_slice(&j->ref, f->ref);
        channel_put_payload(&j->payload, ch->guest, f);
    } else {
        buf_add(&j->payload, ch->again->payload, ch->again->len);
    }
    return j;
}

static void joining_free(struct joining *j)
{
    buf_fini(&j->payload);
    buf_fini(&j->ref);
    buf_fini(&j->assigns);
    buf_fini(&j->queue);
    buf_fini(&j->held);
    buf_fini(&j->closes);
    free(j->module);
    free(j);
}

/* Takes it off the channel: nothing that is under way comes back to it. */
static struct joining *joining_take(struct hosted_channel *ch)
{
    struct joining *j = ch->joining;
    const struct hosted *h = ch->guest->h;
    ch->joining = NULL;
    timer_disarm(h->o.timers, &j->deadline);
    if (j->step != CALLING) /* the answer to that one may be a process that nobody else ends */
        h->o.call.cancel(h->o.call.ctx, j->call);
    turn_end(&j->turn);
    return j;
}

void hosted_join_orphan(const struct hosted_channel *ch)
{
    if (channel_exit(ch, exit_shutdown))
        metric_inc(ch->guest->h->o.metrics, METRIC_HOSTED_ORPHANS);
}

/* The channel that this join has replaced closes after it (H-049), whatever has become of it. */
static void close_replaced(struct guest *g, const struct joining *j, struct slice topic)
{
    if (j->closes.len)
        guest_put_end(g, buf_slice(&j->closes), topic, "phx_close", SLICE_LIT("{}"));
}

void hosted_join_stop(struct hosted_channel *ch)
{
    if (!ch->joining)
        return;
    struct joining *j = joining_take(ch);
    close_replaced(ch->guest, j, channel_topic(ch));
    joining_free(j);
}

/* ---- what came meanwhile ---- */

void hosted_join_queue(struct hosted_channel *ch, const struct channel_frame *f, struct slice event)
{
    const struct slice part[PARTS] = {f->join_ref, f->ref, f->event, f->payload, event};
    struct buf *queue = &ch->joining->queue;
    size_t at = queue->len;
    buf_putc(queue, f->binary);
    for (unsigned i = 0; i < PARTS; i++) {
        uint8_t len[4];
        put_be32(len, (uint32_t)part[i].len);
        buf_add(queue, len, sizeof(len));
        buf_add_slice(queue, part[i]);
    }
    if (buf_ok(queue))
        return;
    buf_truncate(queue, at);
    guest_reply(ch->guest, json_null, f->ref, f->topic, "error",
                SLICE_LIT("{\"reason\":\"too many messages wait for the join\"}"));
}

/* As if they came now. The client may go at each. */
static void replay(struct hosted *h, handle_t guest, struct slice topic, const struct buf *queue)
{
    const uint8_t *at = queue->data, *end = at ? at + queue->len : NULL;
    struct guest *g;
    while (at < end && (g = slots_get(&h->guests, guest)) != NULL) {
        struct slice part[PARTS];
        struct channel_frame f = {.binary = *at++ != 0, .topic = topic};
        for (unsigned i = 0; i < PARTS; i++) {
            part[i] = slice_make(at + 4, get_be32(at));
            at += 4 + part[i].len;
        }
        f.join_ref = part[0];
        f.ref = part[1];
        f.event = part[2];
        f.payload = part[3];
        guest_message(g, &f, part[4]);
    }
}

/* The topic of a frame that a node sends, as raw JSON; empty: it cannot be told. */
static struct slice frame_topic(struct guest *g, bool binary, struct slice frame, struct buf *room)
{
    struct channel_frame f;
    if (!binary) {
        int rc = channel_frame_parse((enum serializer)g->serializer, false, frame, &json_limits_checked, &f, NULL);
        return rc == BG_OK && channel_frame_normalize(&f, room) == BG_OK ? f.topic : SLICE_NONE;
    }
    /* Push: lengths of join_ref, topic, event; reply: of join_ref, ref, topic, status; broadcast: of topic, event. */
    const uint8_t *p = (const uint8_t *)frame.ptr;
    static const uint8_t names[] = {3, 4, 2}, before[] = {1, 2, 0};
    if (frame.len < 5 || p[0] > 2)
        return SLICE_NONE;
    size_t at = 1u + names[p[0]], len = p[1 + before[p[0]]];
    for (unsigned i = 0; i < before[p[0]]; i++)
        at += p[1 + i];
    buf_reset(room);
    if (at + len <= frame.len)
        json_put_text(room, slice_make(p + at, len));
    return buf_slice(room);
}

/* H-042: frames of others may overtake the answer to the join, and some come from a node where it is not made any more.
 * Whose a frame is cannot be told where only the application reads it (H-057). */
bool hosted_join_holds(struct guest *g, bool binary, struct slice frame)
{
    const struct hosted_channel *ch = g->own ? NULL : channel_of(g, frame_topic(g, binary, frame, &g->h->text));
    if (!ch || !ch->joining || ch->joining->step == BLOCKED)
        return false;
    if (ch->joining->step < SENT) /* of a process that was given up; a client who has joined may have it */
        return !ch->joining->silent;
    struct buf *held = &ch->joining->held;
    size_t at = held->len;
    uint8_t head[5] = {binary};
    put_be32(head + 1, (uint32_t)frame.len);
    buf_add(held, head, sizeof(head));
    buf_add_slice(held, frame);
    if (buf_ok(held))
        return true;
    buf_truncate(held, at);
    return false;
}

static void send_held(struct guest *g, const struct buf *held)
{
    const uint8_t *at = held->data, *end = at ? at + held->len : NULL;
    while (at < end) {
        struct slice frame = slice_make(at + 5, get_be32(at + 1));
        guest_frame(g, *at != 0, frame);
        at += 5 + frame.len;
    }
}

/* ---- the end of a join ---- */

/* Refused, or failed. join_ref: what the answer carries. response without ptr: the client has been told. */
static void refuse(struct hosted_channel *ch, struct slice join_ref, struct slice response)
{
    struct guest *g = ch->guest;
    struct joining *j = joining_take(ch);
    struct hosted *h = g->h;
    handle_t self = g->self;
    struct buf topic;
    buf_init(&topic, 0);
    buf_add_slice(&topic, channel_topic(ch));
    metric_inc(h->o.metrics, METRIC_CHANNEL_JOIN_ERRORS);
    metric_inc(h->o.metrics, METRIC_HOSTED_JOIN_REFUSALS);
    if (j->silent) /* now the client has to ask itself */
        guest_put_end(g, ch->null_join_ref ? json_null : channel_join_ref(ch), buf_slice(&topic), "phx_error",
                      SLICE_LIT("{\"reason\":\"channel_crash\"}"));
    else if (response.ptr)
        guest_reply(g, join_ref, buf_slice(&j->ref), buf_slice(&topic), "error", response);
    close_replaced(g, j, buf_slice(&topic));
    channel_forget(ch);
    if (buf_ok(&topic))
        replay(h, self, buf_slice(&topic), &j->queue);
    buf_fini(&topic);
    joining_free(j);
}

static struct slice sent_join_ref(const struct hosted_channel *ch)
{
    return ch->null_join_ref ? json_null : channel_join_ref(ch);
}

static void crash(struct hosted_channel *ch)
{
    channel_exit(ch, exit_shutdown);
    refuse(ch, sent_join_ref(ch), crashed);
}

void hosted_join_died(struct hosted_channel *ch)
{
    refuse(ch, sent_join_ref(ch), crashed);
}

static void keep_again(struct hosted_channel *ch, const struct buf *payload)
{
    const struct application_settings *set = ch->guest->host->app->set;
    struct slice raw = channel_topic(ch), topic = slice_make(raw.ptr + 1, raw.len - 2);
    uint32_t i = 0;
    while (i < set->rejoin_topics_count && topic_match(set->rejoin_topics[i], topic, SLICE_NONE) != TOPIC_MATCHES)
        i++;
    if (i == set->rejoin_topics_count || ch->again || payload->len > AGAIN_MAX)
        return;
    ch->again = malloc(sizeof(*ch->again) + payload->len);
    if (!ch->again)
        return;
    ch->again->len = (uint32_t)payload->len;
    memcpy(ch->again->payload, payload->data, payload->len);
}

bool hosted_join_again(struct hosted_channel *ch)
{
    const struct hosted *h = ch->guest->h;
    if (!ch->again || ch->leaving || ch->replaced)
        return false;
    ch->joining = joining_new(ch, NULL);
    if (!ch->joining)
        return false;
    channel_exit(ch, exit_shutdown); /* of a node that is silent, or stops */
    process_demonitor(h->o.processes, ch->monitor);
    ch->monitor = HANDLE_NONE;
    ch->pid = (struct remote_pid){0};
    ch->joining->step = HOMELESS;
    timer_arm_in(h->o.timers, &ch->joining->deadline, QUEUE_MS * UINT64_C(1000));
    return true;
}

/* With another handle: answers that are still to come find nobody, and a process that starts late is ended. */
void hosted_join_restart(struct hosted_channel *ch)
{
    struct hosted *h = ch->guest->h;
    struct joining *j = ch->joining;
    if (j->step == HOMELESS)
        return;
    if (j->step != CALLING)
        h->o.call.cancel(h->o.call.ctx, j->call);
    j->call = HANDLE_NONE;
    turn_end(&j->turn);
    hosted_join_orphan(ch);
    process_demonitor(h->o.processes, ch->monitor);
    ch->monitor = HANDLE_NONE;
    ch->pid = (struct remote_pid){0};
    slots_remove(&h->channels, ch->self);
    ch->self = slots_add(&h->channels, ch);
    assert_always(ch->self != HANDLE_NONE); /* a place has just become free */
    buf_reset(&j->held);
    j->step = HOMELESS;
    timer_arm_in(h->o.timers, &j->deadline, QUEUE_MS * UINT64_C(1000));
}

/* The answer has been written. */
static void joined(struct hosted_channel *ch)
{
    struct guest *g = ch->guest;
    struct hosted *h = g->h;
    handle_t self = g->self;
    struct joining *j = joining_take(ch);
    struct buf topic;
    buf_init(&topic, 0);
    buf_add_slice(&topic, channel_topic(ch));
    metric_inc(h->o.metrics, METRIC_CHANNEL_JOINS);
    metric_inc(h->o.metrics, j->silent ? METRIC_HOSTED_REJOINS : METRIC_HOSTED_JOINS);
    keep_again(ch, &j->payload);
    close_replaced(g, j, buf_slice(&topic));
    send_held(g, &j->held);
    if (buf_ok(&topic))
        replay(h, self, buf_slice(&topic), &j->queue);
    buf_fini(&topic);
    joining_free(j);
}

/* ---- the answer ---- */

/* H-047: JSON that needs no knowledge of the application: no struct, tuple or the like anywhere. One pass over all
 * heads. */
static bool is_plain(struct slice term)
{
    struct term_reader r = term_reader(term);
    struct slice leaf, text;
    uint32_t n;
    while (!term_at_end(&r)) {
        switch (term_peek(&r)) {
        case TERM_MAP:
            if (term_read_map(&r, &n) != BG_OK)
                return false;
            break;
        case TERM_LIST:
            if (term_read_list(&r, &n) != BG_OK)
                return false;
            break;
        case TERM_ATOM:
            if (term_read_atom(&r, &text) != BG_OK || slice_is(text, "__struct__"))
                return false;
            break;
        case TERM_INT:
        case TERM_BIG:
        case TERM_FLOAT:
        case TERM_BINARY:
        case TERM_NIL:
        case TERM_STRING:
            if (term_skip(&r, &leaf) != BG_OK)
                return false;
            break;
        default:
            return false;
        }
    }
    return true;
}

/* {binary, Bytes}: its frame has the names as they are (P-032). */
static bool answer_binary(struct hosted_channel *ch, const char *status, struct slice reply)
{
    struct guest *g = ch->guest;
    struct term_reader r = term_reader(reply);
    struct slice data;
    uint32_t arity;
    if (g->serializer == SERIALIZER_V1 || term_read_tagged(&r, "binary", &arity) != BG_OK || arity != 2 ||
        term_read_binary(&r, &data) != BG_OK)
        return false;
    struct buf names[3], *out = transport_frame_begin(g->transport);
    const struct slice raw[] = {sent_join_ref(ch), buf_slice(&ch->joining->ref), channel_topic(ch)};
    for (unsigned i = 0; i < ARRAY_SIZE(names); i++) {
        buf_init(&names[i], 0);
        if (json_kind(raw[i]) == JSON_STRING)
            json_string_text(raw[i], &names[i]);
    }
    if (out) {
        int rc = frame_put_binary_reply(out, buf_slice(&names[0]), buf_slice(&names[1]), buf_slice(&names[2]),
                                        slice_str(status), data);
        if (rc == BG_OK)
            transport_frame_end(g->transport, FRAME_BINARY);
        else
            transport_frame_cancel(g->transport);
    }
    for (unsigned i = 0; i < ARRAY_SIZE(names); i++)
        buf_fini(&names[i]);
    return true;
}

/* The frame that the node's own serializer has made of the reply. */
static void on_encoded(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct hosted *h = owner;
    struct hosted_channel *ch = slots_get(&h->channels, tag);
    if (!ch || !ch->joining || ch->joining->step != ENCODING)
        return;
    ch->joining->call = HANDLE_NONE;
    if (outcome == CALL_RETURN && guest_push(ch->guest, value)) {
        joined(ch);
        return;
    }
    log_limited(LOG_WARNING, "hosted", "the reply of a join cannot be encoded, refusing", "topic=%s reason=\"%s\"",
                log_text(channel_topic(ch)), remote_outcome_text(outcome));
    crash(ch);
}

static void encode_there(struct hosted_channel *ch, struct slice reply)
{
    struct guest *g = ch->guest;
    const bool v1 = g->serializer == SERIALIZER_V1;
    const char *serializer = v1 ? "Elixir.Phoenix.Socket.V1.JSONSerializer" : "Elixir.Phoenix.Socket.V2.JSONSerializer";
    struct buf *out = node_call(g->node, serializer, "encode!", 1);
    ch->joining->step = ENCODING;
    if (out) {
        reply_put(out, sent_join_ref(ch), buf_slice(&ch->joining->ref), channel_topic(ch), "ok", reply);
        ch->joining->call = node_commit(g->node, CALL_MS, on_encoded, g->h, ch->self);
    }
    if (ch->joining->call == HANDLE_NONE)
        crash(ch);
}

static void answer(struct hosted_channel *ch, bool ok, struct slice reply)
{
    struct guest *g = ch->guest;
    struct buf *json = &g->h->text;
    struct err e;
    buf_reset(json);
    if (g->own && !ch->joining->silent) {
        serializer_reply(g, sent_join_ref(ch), buf_slice(&ch->joining->ref), channel_topic(ch), ok ? "ok" : "error",
                         reply);
        if (ok)
            joined(ch);
        else
            refuse(ch, SLICE_NONE, SLICE_NONE);
    } else if (ok && (ch->joining->silent || answer_binary(ch, "ok", reply))) {
        joined(ch);
    } else if (is_plain(reply) && term_to_json(reply, json, NULL, &e) == BG_OK && buf_ok(json)) {
        if (ok) {
            guest_reply(g, sent_join_ref(ch), buf_slice(&ch->joining->ref), channel_topic(ch), "ok", buf_slice(json));
            joined(ch);
        } else {
            refuse(ch, sent_join_ref(ch), buf_slice(json));
        }
    } else if (ok) {
        encode_there(ch, reply);
    } else {
        refuse(ch, sent_join_ref(ch), crashed);
    }
}

/* Nobody else would end it. */
static void end_orphan(struct hosted *h, struct slice pid)
{
    metric_inc(h->o.metrics, METRIC_HOSTED_ORPHANS);
    pid_exit(h, pid, exit_shutdown);
}

bool hosted_join_answered(struct guest *g, struct slice msg)
{
    struct term_reader r = term_reader(msg);
    struct term_ref ref;
    struct slice reply;
    uint32_t arity;
    if (term_read_tuple(&r, &arity) != BG_OK || arity != 2 || term_read_ref(&r, &ref) != BG_OK ||
        term_read_tuple(&r, &arity) != BG_OK || arity != 2)
        return false;
    handle_t asked = node_ref_handle(g->h->o.self, &ref);
    struct hosted_channel *ch = slots_get(&g->h->channels, asked);
    bool ok = term_read_is_atom(&r, "ok");
    if ((!ok && !term_read_is_atom(&r, "error")) || term_skip(&r, &reply) != BG_OK)
        return true;
    if (ch && ch->guest == g && ch->joining && ch->joining->step == SENT)
        answer(ch, ok, reply);
    else if (ok && asked != HANDLE_NONE) /* it was given up while its node could not be reached */
        end_orphan(g->h, process_sender(g->h->o.processes));
    return true;
}

/* ---- the join itself (H-041) ---- */

/* The topic's own assigns win over the socket's. */
static void put_assigns(struct buf *out, struct slice of_socket, struct slice of_topic)
{
    struct term_reader r = term_reader(of_topic), s = term_reader(of_socket);
    struct slice key, value, other;
    uint32_t n, m;
    if (!of_topic.len || term_read_map(&r, &n) != BG_OK || term_read_map(&s, &m) != BG_OK) {
        term_put_raw(out, of_socket);
        return;
    }
    struct term_list_mark mark = term_map_open(out);
    mark.count = n;
    buf_add(out, r.p, (size_t)(r.end - r.p));
    while (m-- > 0 && term_skip(&s, &key) == BG_OK && term_skip(&s, &value) == BG_OK) {
        struct term_reader again = r;
        bool found = false;
        for (uint32_t i = 0; i < n && !found && term_skip(&again, &other) == BG_OK; i++)
            found = term_equal(key, other) || term_skip(&again, &other) != BG_OK;
        if (found)
            continue;
        term_put_raw(out, key);
        term_put_raw(out, value);
        mark.count++;
    }
    term_map_close(out, &mark);
}

/* {'Elixir.Phoenix.Channel', Payload, {Pid, Ref}, Socket}. */
static bool send_join(struct hosted_channel *ch)
{
    struct guest *g = ch->guest;
    struct joining *j = ch->joining;
    uint8_t room[PROCESS_PID_MAX], other[PROCESS_PID_MAX];
    struct slice pid = process_pid(g->h->o.processes, g->process, room);
    struct buf *out = channel_begin(ch);
    if (!out)
        return false;
    term_put_tuple(out, 4);
    term_put_atom(out, "Elixir.Phoenix.Channel");
    term_put_raw(out, buf_slice(&j->payload));
    term_put_tuple(out, 2);
    term_put_raw(out, pid);
    node_put_ref(g->h->o.self, out, ch->self);
    term_put_map(out, g->pairs + 5u);
    term_put_raw(out, guest_pairs(g));
    pair_term(out, "transport_pid", transport_pid(g, other));
    pair_key(out, "topic");
    channel_put_json(out, channel_topic(ch));
    pair_atom(out, "channel", j->module);
    pair_key(out, "join_ref");
    channel_put_json(out, channel_join_ref(ch));
    pair_key(out, "assigns");
    put_assigns(out, guest_assigns(g), buf_slice(&j->assigns));
    return channel_commit(ch);
}

/* The channel whose call this was, if it still waits for it. */
static struct hosted_channel *called(struct hosted *h, uint64_t tag)
{
    struct hosted_channel *ch = slots_get(&h->channels, tag);
    if (!ch || !ch->joining || ch->joining->step != CALLING)
        return NULL;
    ch->joining->call = HANDLE_NONE;
    return ch;
}

/* The node cannot do it now: the client gets a socket on another one, and this join goes on there. */
static void go_elsewhere(struct hosted_channel *ch)
{
    struct joining *j = ch->joining;
    turn_end(&j->turn);
    j->step = HOMELESS;
    if (!ch->guest->lost) /* else it moves when it has been told */
        guest_move(ch->guest);
}

/* Who gets the channel's messages has to hear of its end, too (H-064). */
static bool watch(struct hosted_channel *ch, struct slice pid)
{
    struct guest *g = ch->guest;
    if (g->transport_pid.creation)
        return transport_watch(g, pid);
    ch->monitor = process_monitor(g->h->o.processes, g->process, node_link(g->node), pid);
    return ch->monitor != HANDLE_NONE;
}

/* {ok, Pid}. Nobody may wait for it any more: then it ends, since nobody else would end it. */
static void on_started(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct hosted *h = owner;
    struct hosted_channel *ch = called(h, tag);
    struct term_reader r = term_reader(value);
    struct slice pid = SLICE_NONE;
    uint32_t arity;
    if (outcome == CALL_RETURN &&
        (term_read_tagged(&r, "ok", &arity) != BG_OK || arity != 2 || term_skip(&r, &pid) != BG_OK))
        pid = SLICE_NONE;
    if (!ch) {
        if (pid.len)
            end_orphan(h, pid);
        return;
    }
    struct guest *g = ch->guest;
    if (outcome == CALL_EXIT)
        node_closes(g->node, "it cannot start channels");
    if (outcome != CALL_RETURN) {
        go_elsewhere(ch);
        return;
    }
    r = term_reader(pid);
    struct term_pid at;
    if (term_read_pid(&r, &at) != BG_OK) {
        refuse(ch, sent_join_ref(ch), crashed);
        return;
    }
    ch->pid = (struct remote_pid){at.id, at.serial, at.creation};
    ch->joining->step = SENT;
    if (!watch(ch, pid) || !send_join(ch))
        crash(ch);
    else
        turn_end(&ch->joining->turn);
}

/* start_child(#{endpoint, handler}, {Pid, Ref}, Spec), before 1.7.2 start_child(Endpoint, Handler, {Pid, Ref}, Spec).
 */
static void ask_start(struct hosted_channel *ch, const struct channel_kind *kind)
{
    struct guest *g = ch->guest;
    const struct learnt *l = g->node->learnt;
    const struct node_socket *s = node_socket(g->node, g->host);
    uint8_t room[PROCESS_PID_MAX];
    struct buf *out =
        node_call(g->node, "Elixir.Phoenix.Socket.PoolSupervisor", "start_child", l->start_child_4 ? 4 : 3);
    if (out && l->start_child_4) {
        term_put_atom(out, l->endpoint);
        term_put_atom(out, s->module);
    } else if (out) {
        term_put_map(out, 2);
        pair_atom(out, "endpoint", l->endpoint);
        pair_atom(out, "handler", s->module);
    }
    if (out) {
        term_put_tuple(out, 2);
        term_put_raw(out, process_pid(g->h->o.processes, g->process, room));
        node_put_ref(g->h->o.self, out, ch->self);
        term_put_raw(out, buf_slice(&kind->spec));
        ch->joining->call = node_commit(g->node, START_MS, on_started, g->h, ch->self);
    }
    if (ch->joining->call == HANDLE_NONE)
        refuse(ch, sent_join_ref(ch), crashed);
}

static struct channel_kind *kind_find(const struct learnt *l, const char *module)
{
    struct channel_kind *k = l->kinds;
    while (k && strcmp(k->module, module) != 0)
        k = k->next;
    return k;
}

static struct channel_kind *kind_new(struct learnt *l, const char *module, struct slice spec)
{
    struct channel_kind *k = calloc(1, sizeof(*k) + strlen(module) + 1);
    if (!k)
        return NULL;
    memcpy(k->module, module, strlen(module) + 1);
    buf_init(&k->spec, 0);
    buf_add_slice(&k->spec, spec);
    k->next = l->kinds;
    l->kinds = k;
    return k;
}

/* The key of the topic cache: the socket's path, since each socket routes topics by itself (H-040), and the topic. It
 * is valid until the scratch buffer is used again, and empty without memory. */
static struct slice topic_key(const struct hosted_channel *ch)
{
    struct buf *key = &ch->guest->h->text;
    const char *path = ch->guest->host->path;
    buf_reset(key);
    buf_add(key, path, strlen(path) + 1);
    buf_add_slice(key, channel_topic(ch));
    return buf_ok(key) ? buf_slice(key) : SLICE_LIT("");
}

/* H-040: the answer depends on the socket's code alone; a minute is long for a crowd that joins, and short for who
 * has changed it. */
static struct known_topic *topic_find(struct learnt *l, const struct hosted_channel *ch)
{
    uint64_t now = ch->guest->h->o.timers->now_us;
    if (now >= l->topics_until_us) {
        learnt_forget_topics(l);
        l->topics_until_us = now + TOPICS_US;
    }
    return map_get(&l->topics, topic_key(ch));
}

/* Without memory it is asked about again. */
static void topic_keep(struct learnt *l, const struct hosted_channel *ch, struct channel_kind *kind)
{
    struct slice key = topic_key(ch);
    struct known_topic *t = NULL;
    if (key.len && l->topics.count < TOPICS_MAX && !map_get(&l->topics, key))
        t = calloc(1, sizeof(*t) + key.len);
    if (!t)
        return;
    t->kind = kind;
    t->len = key.len;
    memcpy(t->text, key.ptr, key.len);
    buf_init(&t->assigns, 0);
    buf_add_slice(&t->assigns, buf_slice(&ch->joining->assigns));
    if (buf_ok(&t->assigns) && map_put(&l->topics, slice_make(t->text, t->len), t) == BG_OK)
        return;
    buf_fini(&t->assigns);
    free(t);
}

static void on_spec(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct hosted_channel *ch = called(owner, tag);
    if (!ch)
        return;
    struct learnt *l = ch->guest->node->learnt;
    const char *module = ch->joining->module;
    if (outcome == CALL_NODEDOWN || outcome == CALL_BUSY || !l) {
        go_elsewhere(ch);
        return;
    }
    struct channel_kind *kind = kind_find(l, module);
    if (!kind && outcome == CALL_RETURN)
        kind = kind_new(l, module, value);
    if (kind && buf_ok(&kind->spec)) {
        topic_keep(l, ch, kind);
        ask_start(ch, kind);
    } else {
        refuse(ch, sent_join_ref(ch), crashed);
    }
}

/* child_spec({Endpoint, {Pid, Ref}}): one for all joins of the module. Until its join a channel watches that pid, which
 * ends with the connection: else one that starts when nobody can hear of it any more would wait for ever. */
static void ask_spec(struct hosted_channel *ch)
{
    struct guest *g = ch->guest;
    uint8_t room[PROCESS_PID_MAX];
    struct buf *out = node_call(g->node, ch->joining->module, "child_spec", 1);
    if (out) {
        term_put_tuple(out, 2);
        term_put_atom(out, g->node->learnt->endpoint);
        term_put_tuple(out, 2);
        term_put_raw(out, node_watched(g->node, room));
        node_put_ref(g->h->o.self, out, g->node->pid);
        ch->joining->call = node_commit(g->node, CALL_MS, on_spec, g->h, ch->self);
    }
    if (ch->joining->call == HANDLE_NONE)
        refuse(ch, sent_join_ref(ch), crashed);
}

/* {Module, Options}, or nil: no channel has the topic (P-049). */
static void on_channel(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct hosted_channel *ch = called(owner, tag);
    struct term_reader r = term_reader(value);
    struct slice module, options, assigns;
    uint32_t arity;
    if (!ch)
        return;
    if (outcome == CALL_NODEDOWN || outcome == CALL_BUSY || !ch->guest->node->learnt) {
        go_elsewhere(ch);
        return;
    }
    if (outcome == CALL_RETURN && term_is_nil(value)) {
        log_limited(LOG_INFO, "hosted", "no channel of the application has the topic, refusing", "path=%s topic=%s",
                    ch->guest->host->path, log_text(channel_topic(ch)));
        refuse(ch, json_null, SLICE_LIT("{\"reason\":\"unmatched topic\"}"));
        return;
    }
    if (outcome != CALL_RETURN || term_read_tuple(&r, &arity) != BG_OK || arity != 2 ||
        term_read_atom(&r, &module) != BG_OK || term_skip(&r, &options) != BG_OK ||
        !(ch->joining->module = slice_dup(module))) {
        refuse(ch, sent_join_ref(ch), crashed);
        return;
    }
    if (option_get(options, "assigns", &assigns))
        term_put_raw(&ch->joining->assigns, assigns);
    struct channel_kind *kind = kind_find(ch->guest->node->learnt, ch->joining->module);
    if (!kind) {
        ask_spec(ch);
        return;
    }
    topic_keep(ch->guest->node->learnt, ch, kind);
    ask_start(ch, kind);
}

static void on_turn(struct turn *t)
{
    struct joining *j = container_of(t, struct joining, turn);
    struct hosted_channel *ch = j->channel;
    struct guest *g = ch->guest;
    const struct node_socket *s = guest_settled(g) ? node_socket(g->node, g->host) : NULL;
    if (!s) {
        go_elsewhere(ch);
        return;
    }
    j->step = CALLING;
    timer_arm_in(g->h->o.timers, &j->deadline, JOIN_MS * UINT64_C(1000));
    free(j->module);
    j->module = NULL;
    buf_reset(&j->assigns);
    const struct known_topic *known = topic_find(g->node->learnt, ch);
    if (known && (j->module = slice_dup(slice_str(known->kind->module)))) {
        buf_add_slice(&j->assigns, buf_slice(&known->assigns));
        ask_start(ch, known->kind);
        return;
    }
    struct buf *out = node_call(g->node, s->module, "__channel__", 1);
    if (out) {
        channel_put_json(out, channel_topic(ch));
        j->call = node_commit(g->node, CALL_MS, on_channel, g->h, ch->self);
    }
    if (j->call == HANDLE_NONE)
        refuse(ch, sent_join_ref(ch), crashed);
}

/* ---- beginnings ---- */

static void go(struct hosted_channel *ch)
{
    struct guest *g = ch->guest;
    timer_arm_in(g->h->o.timers, &ch->joining->deadline, QUEUE_MS * UINT64_C(1000));
    if (guest_settled(g) && transport_wanted(g) && !g->transport_pid.creation) {
        ch->joining->step = HOMELESS;
        transport_start(g);
    } else if (guest_settled(g)) {
        ch->joining->step = TURN;
        turn_take(&ch->joining->turn, g->node, on_turn);
    } else {
        ch->joining->step = HOMELESS;
        if (!g->lost)
            guest_move(g);
    }
}

void hosted_joins_start(struct guest *g)
{
    struct hosted *h = g->h;
    handle_t self = g->self;
    if (transport_wanted(g) && !g->transport_pid.creation) {
        transport_start(g);
        return;
    }
    for (struct hosted_channel *ch = g->channels; ch;) {
        if (!ch->joining || ch->joining->step != HOMELESS) {
            ch = ch->next;
            continue;
        }
        ch->joining->step = TURN;
        turn_take(&ch->joining->turn, g->node, on_turn);
        if (slots_get(&h->guests, self) != g || !guest_settled(g))
            return;
        ch = g->channels; /* the list may have changed */
    }
}

/* Too late: for a node, for the end of the old channel, or for the application's own join function. */
static void on_deadline(struct timer *t)
{
    struct hosted_channel *ch = container_of(t, struct joining, deadline)->channel;
    if (ch->joining->step == BLOCKED) {
        for (struct hosted_channel *old = ch->next; old; old = old->next)
            if (slice_eq(channel_topic(old), channel_topic(ch)))
                channel_exit(old, exit_kill);
        timer_arm_in(ch->guest->h->o.timers, t, BLOCKED_MS * UINT64_C(1000));
        return;
    }
    log_limited(LOG_WARNING, "hosted", "a join takes too long, refusing", "topic=%s waits_for=\"%s\"",
                log_text(channel_topic(ch)),
                ch->joining->step < CALLING ? "a node that is ready" : "the application's join function");
    crash(ch);
}

void hosted_join_unblocked(struct hosted_channel *ch, struct slice closes)
{
    if (!ch->joining || ch->joining->step != BLOCKED)
        return;
    buf_add_slice(&ch->joining->closes, closes);
    go(ch);
}

static struct hosted_channel *channel_new(struct guest *g, const struct channel_frame *f)
{
    bool null_ref = json_kind(f->join_ref) == JSON_NULL;
    struct slice join_ref = null_ref ? f->ref : f->join_ref;
    struct hosted_channel *ch = calloc(1, sizeof(*ch) + f->topic.len + join_ref.len);
    if (!ch || f->topic.len > UINT16_MAX || join_ref.len > UINT16_MAX) {
        free(ch);
        return NULL;
    }
    ch->guest = g;
    ch->topic_len = (uint16_t)f->topic.len;
    ch->join_ref_len = (uint16_t)join_ref.len;
    ch->null_join_ref = null_ref;
    memcpy(ch->text, f->topic.ptr, f->topic.len);
    memcpy(ch->text + f->topic.len, join_ref.ptr, join_ref.len);
    ch->self = slots_add(&g->h->channels, ch);
    ch->joining = ch->self != HANDLE_NONE ? joining_new(ch, f) : NULL;
    if (!ch->joining || !buf_ok(&ch->joining->payload) || !buf_ok(&ch->joining->ref)) {
        if (ch->joining)
            joining_free(ch->joining);
        slots_remove(&g->h->channels, ch->self);
        free(ch);
        return NULL;
    }
    ch->next = g->channels;
    g->channels = ch;
    g->channels_count++;
    metric_inc(g->h->o.metrics, METRIC_CHANNEL_JOINED);
    return ch;
}

/* H-049: the topic's old process ends before the new one begins. One that leaves already is waited for. */
static void replace(struct hosted_channel *old, struct hosted_channel *ch)
{
    ch->joining->step = BLOCKED;
    timer_arm_in(ch->guest->h->o.timers, &ch->joining->deadline, BLOCKED_MS * UINT64_C(1000));
    old->replaced = true;
    if (!old->leaving)
        channel_exit(old, exit_duplicate);
}

void hosted_join_ask(struct guest *g, const struct channel_frame *f)
{
    struct hosted_channel *old = channel_of(g, f->topic), *ch;
    struct slice why = SLICE_NONE;
    if (json_kind(f->topic) != JSON_STRING) {
        guest_reply(g, json_null, f->ref, f->topic, "error", SLICE_LIT("{\"reason\":\"unmatched topic\"}"));
        return;
    }
    if (old && old->joining) { /* the client has given it up */
        struct hosted_channel *before = old->joining->step == BLOCKED ? old->next : NULL;
        struct hosted *h = g->h;
        handle_t self = g->self;
        hosted_join_orphan(old);
        refuse(old, sent_join_ref(old), crashed);
        if (slots_get(&h->guests, self) != g)
            return;
        old = before ? channel_of(g, f->topic) : NULL;
    }
    if (!old && g->channels_count >= g->max_channels)
        why = SLICE_LIT("{\"reason\":\"too many channels joined\"}");
    else if (g->process == HANDLE_NONE || !(ch = channel_new(g, f)))
        why = SLICE_LIT("{\"reason\":\"gateway is full\"}");
    if (why.ptr) {
        metric_inc(g->h->o.metrics, METRIC_CHANNEL_JOIN_ERRORS);
        guest_reply(g, f->join_ref, f->ref, f->topic, "error", why);
    } else if (old) {
        replace(old, ch);
    } else {
        go(ch);
    }
}
