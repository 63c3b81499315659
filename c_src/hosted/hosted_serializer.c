/*
 * hosted_serializer.c: clients whose application has a serializer of its own (H-057). Only its nodes can read what such
 * a client sends, and write what we have to say to it; frames of the application come ready and pass as they are.
 *
 * There is one queue in each direction, so everything arrives in the order in which it was said: the node decodes one
 * message at a time, and a frame waits behind a message that is being encoded. What a node has not answered when it
 * goes stays first in its queue, for the next one.
 *
 * Invariant: a queue exists only while something waits in it. Nothing here ends a guest but on_timer(), the close that
 * it makes, and what a decoded message leads to.
 */
#include "hosted_internal.h"

#include <stdlib.h>

#include "codec/transcode.h"
#include "edge/phoenix_socket.h"

enum { CALL_MS = 30000, AGAIN_US = 100000, REFUSED_MAX = 100, NAMES_MAX = 64 * 1024, HEAD = 5 };

enum entry_kind { ENTRY_TEXT, ENTRY_BINARY, ENTRY_MESSAGE /* a term, to be encoded */ };

/* In a queue: kind, length, bytes. */
struct entry {
    enum entry_kind kind;
    struct slice data;
};

struct own_serializer {
    struct guest *guest;
    struct client_buf *in, *out;
    handle_t decoding, encoding;
    struct timer timer;
    uint32_t refused;       /* times in a row that the node has taken no call */
    enum close_code closes; /* 0: the client stays */
    char module[];
};

/* ---- whose it is ---- */

enum serializer serializer_of(struct slice module)
{
    if (slice_is(module, "Elixir.Phoenix.Socket.V1.JSONSerializer"))
        return SERIALIZER_V1;
    return slice_is(module, "Elixir.Phoenix.Socket.V2.JSONSerializer") ? SERIALIZER_V2 : SERIALIZER_OWN;
}

static void on_timer(struct timer *t);

const char *serializer_take(struct guest *g, struct slice socket)
{
    struct slice value = SLICE_NONE, module;
    struct term_reader r;
    if (term_map_get(socket, "serializer", &value))
        r = term_reader(value);
    if (!value.len || term_read_atom(&r, &module) != BG_OK)
        return "it has no serializer";
    enum serializer v = serializer_of(module);
    if (g->transport) /* its client speaks one already */
        return v == g->serializer && (!g->own || slice_is(module, g->own->module)) ? NULL
                                                                                   : "its serializer has changed";
    g->serializer = (uint8_t)v;
    if (v != SERIALIZER_OWN)
        return NULL;
    g->own = calloc(1, sizeof(*g->own) + module.len + 1);
    if (!g->own)
        return "no memory";
    g->own->guest = g;
    g->own->timer.fn = on_timer;
    memcpy(g->own->module, module.ptr, module.len);
    return NULL;
}

void serializer_stop(struct guest *g)
{
    const struct call_ops *call = &g->h->o.call;
    if (!g->own)
        return;
    call->cancel(call->ctx, g->own->decoding);
    call->cancel(call->ctx, g->own->encoding);
    g->own->decoding = g->own->encoding = HANDLE_NONE;
}

void serializer_free(struct guest *g)
{
    struct own_serializer *o = g->own;
    if (!o)
        return;
    serializer_stop(g);
    timer_disarm(g->h->o.timers, &o->timer);
    if (o->in)
        client_buf_put(&g->transport->shared->bufs, &o->in);
    if (o->out)
        client_buf_put(&g->transport->shared->bufs, &o->out);
    g->own = NULL;
    free(o);
}

/* ---- queues ---- */

static void go_on_in(struct own_serializer *o, uint64_t us)
{
    if (!timer_armed(&o->timer))
        timer_arm_in(o->guest->h->o.timers, &o->timer, us);
}

void serializer_go_on(struct guest *g)
{
    if (g->own && (g->own->in || g->own->out))
        go_on_in(g->own, 0);
}

/* Later: whoever has called may stand in the middle of something for this client. */
static void close_soon(struct own_serializer *o, enum close_code code)
{
    o->closes = code;
    timer_arm_in(o->guest->h->o.timers, &o->timer, 0);
}

/* Both count against the client's share of what waits, and each may hold max_buffered_bytes, and a message more. */
static void add(struct own_serializer *o, struct client_buf **queue, enum entry_kind kind, struct slice data)
{
    const struct transport *t = o->guest->transport;
    struct transports *all = t->shared;
    uint8_t head[HEAD] = {(uint8_t)kind};
    if (o->closes)
        return;
    if (!*queue && (*queue = client_buf_get(&all->bufs, 0)) != NULL)
        (*queue)->asker = t->asker ? t->asker : &all->others;
    struct client_buf *q = *queue;
    if (q && client_buf_left(q) <= all->o.max_buffered_bytes && asker_fits(q->asker, &all->bufs.kept, data.len)) {
        put_be32(head + 1, (uint32_t)data.len);
        buf_add(&q->b, head, sizeof(head));
        buf_add_slice(&q->b, data);
        client_buf_count(&all->bufs, q);
        if (buf_ok(&q->b)) {
            go_on_in(o, 0);
            return;
        }
    }
    log_limited(LOG_WARNING, "hosted", "too much waits for the application's serializer, closing the client",
                "conn=%u bytes=%zu", t->id, q ? client_buf_left(q) : 0);
    close_soon(o, CLOSE_TRY_LATER);
}

static struct entry first(const struct client_buf *q)
{
    const uint8_t *at = q->b.data + q->sent.own;
    return (struct entry){(enum entry_kind)at[0], slice_make(at + HEAD, get_be32(at + 1))};
}

static void drop_first(const struct own_serializer *o, struct client_buf **queue)
{
    struct client_bufs *bufs = &o->guest->transport->shared->bufs;
    (*queue)->sent.own += HEAD + first(*queue).data.len;
    if (client_buf_left(*queue))
        client_buf_compact(bufs, *queue);
    else
        client_buf_put(bufs, queue);
}

/* ---- the node ---- */

static const struct app_node *node_to_ask(const struct guest *g)
{
    return g->lost ? NULL : g->node;
}

/* call: what has come of a question that could perhaps not be sent. */
static void asked(struct own_serializer *o, handle_t call)
{
    if (call != HANDLE_NONE) {
        o->refused = 0;
    } else if (++o->refused < REFUSED_MAX) {
        go_on_in(o, AGAIN_US);
    } else {
        log_limited(LOG_WARNING, "hosted", "the application's node takes no calls, closing the client", "conn=%u",
                    o->guest->transport->id);
        close_soon(o, CLOSE_TRY_LATER);
    }
}

/* Its client is closed, as by Phoenix. */
static void fail(struct own_serializer *o, const char *function, const char *why, struct slice value)
{
    struct buf text;
    buf_init(&text, 0);
    term_inspect_as(TERM_SHOWN_SHAPE, value, &text, 200);
    log_limited(LOG_WARNING, "hosted", "an application's own serializer has failed, closing the client",
                "conn=%u function=%s.%s reason=\"%s\" value=%s", o->guest->transport->id, o->module, function, why,
                log_text(buf_slice(&text)));
    buf_fini(&text);
    close_soon(o, CLOSE_SERVER_ERROR);
}

/* True: the function has returned. False: it is asked again, or has failed, or its client is being closed. */
static bool returned(struct own_serializer *o, const char *function, enum call_outcome outcome, struct slice value)
{
    if (outcome == CALL_NODEDOWN || outcome == CALL_BUSY)
        go_on_in(o, AGAIN_US);
    else if (outcome != CALL_RETURN)
        fail(o, function, remote_outcome_text(outcome), value);
    return outcome == CALL_RETURN && !o->closes;
}

/* ---- from the client ---- */

void guest_bytes(struct guest *g, bool binary, struct slice message)
{
    add(g->own, &g->own->in, binary ? ENTRY_BINARY : ENTRY_TEXT, message);
}

/* A Phoenix.Socket.Message, as if a client of ours had sent it: names as JSON in room, the payload a term. False: it is
 * none. */
static bool read_message(struct slice msg, struct buf *room, struct channel_frame *f, struct slice *event)
{
    static const char *const keys[] = {"topic", "ref", "join_ref"};
    struct slice *const names[] = {&f->topic, &f->ref, &f->join_ref};
    size_t end[ARRAY_SIZE(keys)], at = 0;
    struct slice value;
    for (unsigned i = 0; i < ARRAY_SIZE(keys); i++) {
        if (!term_map_get(msg, keys[i], &value) || term_to_json(value, room, NULL, NULL) != BG_OK || !buf_ok(room))
            return false;
        end[i] = room->len;
    }
    for (unsigned i = 0; i < ARRAY_SIZE(keys); at = end[i++])
        *names[i] = slice_make(room->data + at, end[i] - at);
    if (!term_map_get(msg, "event", &value) || !term_map_get(msg, "payload", &f->payload))
        return false;
    struct term_reader r = term_reader(value);
    if (term_read_binary(&r, event) != BG_OK)
        *event = SLICE_NONE; /* of no meaning here, as with V2 */
    return true;
}

/* As the edge treats what it can read. */
static void deliver(struct guest *g, const struct channel_frame *f, struct slice event)
{
    struct slice refusal = SLICE_NONE;
    if (slice_is(event, "phx_join"))
        refusal = phoenix_join_refusal(g->transport->socket, f);
    if (refusal.ptr)
        guest_reply(g, f->join_ref, f->ref, f->topic, "error", refusal);
    else if (slice_is(f->topic, "\"phoenix\"") && slice_is(event, "heartbeat"))
        guest_reply(g, SLICE_LIT("null"), f->ref, f->topic, "ok", SLICE_LIT("{}"));
    else
        guest_message(g, f, event);
}

static void decode_next(struct own_serializer *o);

static void on_decoded(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct hosted *h = owner;
    struct guest *g = slots_get(&h->guests, tag);
    struct channel_frame f = {0};
    struct slice event;
    struct buf room;
    if (!g)
        return;
    g->own->decoding = HANDLE_NONE;
    if (!returned(g->own, "decode!", outcome, value))
        return;
    buf_init(&room, NAMES_MAX);
    if (read_message(value, &room, &f, &event)) {
        drop_first(g->own, &g->own->in);
        decode_next(g->own); /* meanwhile */
        deliver(g, &f, event);
    } else {
        fail(g->own, "decode!", "it returned no Phoenix.Socket.Message", value);
    }
    buf_fini(&room);
}

/* decode!(Bytes, [{opcode, text | binary}]). */
static void decode_next(struct own_serializer *o)
{
    const struct guest *g = o->guest;
    const struct app_node *n = node_to_ask(g);
    if (!o->in || o->decoding != HANDLE_NONE || !n)
        return;
    struct entry e = first(o->in);
    struct buf *out = node_call(n, o->module, "decode!", 2);
    if (out) {
        term_put_binary(out, e.data);
        term_put_list(out, 1);
        prop_atom(out, "opcode", e.kind == ENTRY_BINARY ? "binary" : "text");
        term_put_nil(out);
        o->decoding = node_commit(n, CALL_MS, on_decoded, g->h, g->self);
    }
    asked(o, o->decoding);
}

/* ---- to the client ---- */

static void encode_next(struct own_serializer *o);

static void on_encoded(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct hosted *h = owner;
    struct guest *g = slots_get(&h->guests, tag);
    if (!g)
        return;
    g->own->encoding = HANDLE_NONE;
    if (!returned(g->own, "encode!", outcome, value))
        return;
    if (guest_push(g, value)) {
        drop_first(g->own, &g->own->out);
        encode_next(g->own);
    } else {
        fail(g->own, "encode!", "it returned no frame", value);
    }
}

/* encode!(Message). The frames before it can go. */
static void encode_next(struct own_serializer *o)
{
    struct guest *g = o->guest;
    const struct app_node *n = node_to_ask(g);
    struct entry e = {0};
    if (o->encoding != HANDLE_NONE)
        return;
    while (o->out && (e = first(o->out)).kind != ENTRY_MESSAGE) {
        guest_write(g, e.kind == ENTRY_BINARY, e.data);
        drop_first(o, &o->out);
    }
    if (!o->out || !n)
        return;
    struct buf *out = node_call(n, o->module, "encode!", 1);
    if (out) {
        term_put_raw(out, e.data);
        o->encoding = node_commit(n, CALL_MS, on_encoded, g->h, g->self);
    }
    asked(o, o->encoding);
}

bool serializer_holds(struct guest *g, bool binary, struct slice frame)
{
    if (!g->own || !g->own->out)
        return false;
    add(g->own, &g->own->out, binary ? ENTRY_BINARY : ENTRY_TEXT, frame);
    return true;
}

static void put_message(struct buf *out, const char *module, struct slice join_ref, struct slice ref,
                        struct slice topic)
{
    term_put_map(out, 6);
    pair_atom(out, "__struct__", module);
    pair_key(out, "topic");
    channel_put_json(out, topic);
    pair_key(out, "ref");
    channel_put_json(out, ref);
    pair_key(out, "join_ref");
    channel_put_json(out, join_ref);
}

void reply_put(struct buf *out, struct slice join_ref, struct slice ref, struct slice topic, const char *status,
               struct slice payload)
{
    put_message(out, "Elixir.Phoenix.Socket.Reply", join_ref, ref, topic);
    pair_atom(out, "status", status);
    pair_term(out, "payload", payload);
}

/* A payload of our own, {} or {"reason": Text}: its keys are atoms, as Phoenix has them. */
static void put_own_payload(struct buf *out, struct slice json)
{
    struct term_list_mark m = term_map_open(out);
    struct json_iter it;
    struct slice key, value;
    json_iter_init(&it, json);
    for (; json_iter_next(&it, &key, &value); m.count++) {
        term_put_atom_slice(out, slice_make(key.ptr + 1, key.len - 2));
        channel_put_json(out, value);
    }
    term_map_close(out, &m);
}

static void add_message(struct guest *g, struct buf *message)
{
    if (buf_ok(message))
        add(g->own, &g->own->out, ENTRY_MESSAGE, buf_slice(message));
    else
        close_soon(g->own, CLOSE_SERVER_ERROR);
    buf_fini(message);
}

void serializer_reply(struct guest *g, struct slice join_ref, struct slice ref, struct slice topic, const char *status,
                      struct slice payload)
{
    struct buf message;
    buf_init(&message, 0);
    reply_put(&message, join_ref, ref, topic, status, payload);
    add_message(g, &message);
}

void serializer_reply_own(struct guest *g, struct slice join_ref, struct slice ref, struct slice topic,
                          const char *status, struct slice response)
{
    struct buf payload;
    buf_init(&payload, 0);
    put_own_payload(&payload, response);
    serializer_reply(g, join_ref, ref, topic, status, buf_slice(&payload));
    buf_fini(&payload);
}

void serializer_push_own(struct guest *g, struct slice ref, struct slice topic, const char *event, struct slice payload)
{
    struct buf message;
    buf_init(&message, 0);
    put_message(&message, "Elixir.Phoenix.Socket.Message", ref, ref, topic);
    pair_text(&message, "event", event);
    pair_key(&message, "payload");
    put_own_payload(&message, payload);
    add_message(g, &message);
}

/* ---- when something waits ---- */

static void on_timer(struct timer *t)
{
    struct own_serializer *o = container_of(t, struct own_serializer, timer);
    struct guest *g = o->guest;
    if (o->closes) {
        transport_close(g->transport, o->closes);
    } else if (!g->node && !g->connecting) {
        guest_move(g);
    } else {
        decode_next(o);
        encode_next(o);
    }
}
