/*
 * hosted_rig.h: the real hosted/ with everything around it made up: questions to a node wait until the test answers them, a
 * client is a transport that keeps what it gets, and edge.c is a handful of functions. For a test or fuzzer that stands in for
 * cluster.c as well (fake_link.h, fuzz_link.h).
 */
#ifndef BEAMGATE_HOSTED_RIG_H
#define BEAMGATE_HOSTED_RIG_H

#include "c_src/hosted/hosted_internal.h"
#include "edge/phoenix_socket.h"

enum { QUESTIONS = 16, STEP_US = 300000 };

struct question {
    handle_t handle;
    char function[32];
    call_done_fn *done;
    void *owner;
    uint64_t tag;
};

static struct world {
    struct cluster *cluster;
    const struct node_identity *self;
    struct metrics metrics;
    struct timers timers;
    struct process_table *pt;
    struct hosted *h;
    struct node_registry registry;
    const struct guest_ops *ops;
    struct question question[QUESTIONS]; /* the oldest first */
    uint32_t questions, asked;
    uint32_t nargs;
    struct buf args;
    struct client_limits limits;
    struct transports transports;
    struct transport client;
    struct guest *guest; /* NULL: no client is in */
    handle_t process, connecting;
    bool own;         /* the application has a serializer of its own */
    struct buf heard; /* frames that the client has got, each on a line */
} w;

/* ---- questions to the node ---- */

static struct buf *on_begin(void *ctx, struct slice node, struct slice module, struct slice function, uint32_t nargs,
                            enum call_outcome *why)
{
    (void)ctx;
    (void)module;
    *why = cluster_link(w.cluster, node) ? CALL_BUSY : CALL_NODEDOWN;
    if (*why == CALL_NODEDOWN || w.questions == QUESTIONS)
        return NULL;
    slice_cstr(function, w.question[w.questions].function, sizeof(w.question[0].function));
    w.nargs = nargs;
    buf_reset(&w.args);
    return &w.args;
}

static handle_t on_commit(void *ctx, uint64_t timeout_us, call_done_fn *done, void *owner, uint64_t tag)
{
    struct question *q = &w.question[w.questions++];
    const uint8_t *at = w.args.data;
    size_t left = w.args.len, used;
    (void)ctx;
    assert_always(timeout_us > 0 && buf_ok(&w.args));
    for (uint32_t i = 0; i < w.nargs; i++, at += used, left -= used)
        assert_always(term_check(at, left, TERM_DEPTH_MAX, &used, NULL) == BG_OK);
    assert_always(left == 0);
    q->handle = handle_make(0, ++w.asked);
    q->done = done;
    q->owner = owner;
    q->tag = tag;
    return q->handle;
}

static struct question take(uint32_t i)
{
    struct question q = w.question[i];
    memmove(&w.question[i], &w.question[i + 1], (--w.questions - i) * sizeof(q));
    return q;
}

static void on_cancel(void *ctx, handle_t call)
{
    (void)ctx;
    for (uint32_t i = 0; call != HANDLE_NONE && i < w.questions; i++)
        if (w.question[i].handle == call) {
            (void)take(i);
            return;
        }
}

static void answer(enum call_outcome outcome, struct slice value)
{
    struct question q = take(0);
    q.done(q.owner, q.tag, outcome, value);
}

/* ---- what Phoenix would say ---- */

static void put_pid(struct buf *out)
{
    term_put_pid(out, &(struct term_pid){SLICE_LIT("svc@h"), 5, 0, 99});
}

static void put_one(struct buf *out, const char *function, int64_t arity)
{
    term_put_tuple(out, 2);
    term_put_atom(out, function);
    term_put_int(out, arity);
}

static void put_sockets(struct buf *out)
{
    term_put_list(out, 1);
    term_put_tuple(out, 3);
    term_put_text(out, "/socket");
    term_put_atom(out, "Elixir.S");
    term_put_nil(out);
    term_put_nil(out);
}

/* All that are asked about, of whatever module. */
static void put_exports(struct buf *out)
{
    term_put_list(out, 3);
    put_one(out, "__channel__", 1);
    put_one(out, "start_child", 3);
    put_one(out, "connect_info", 4);
    term_put_nil(out);
}

static void put_options(struct buf *out)
{
    term_put_list(out, 3);
    prop_nil(out, "serializer");
    prop_key(out, "connect_info");
    term_put_list(out, 1);
    prop_nil(out, "session");
    term_put_nil(out);
    prop_key(out, "error_handler");
    term_put_tuple(out, 3);
    term_put_atom(out, "m");
    term_put_atom(out, "f");
    term_put_nil(out);
    term_put_nil(out);
}

static void put_connected(struct buf *out)
{
    term_put_tuple(out, 2);
    term_put_atom(out, "ok");
    term_put_tuple(out, 2);
    term_put_map(out, 0);
    term_put_map(out, 3);
    pair_atom(out, "__struct__", "Elixir.Phoenix.Socket");
    pair_atom(out, "serializer", w.own ? "Elixir.Own" : "Elixir.Phoenix.Socket.V2.JSONSerializer");
    pair_key(out, "assigns");
    term_put_map(out, 0);
}

static void put_names(struct buf *out)
{
    term_put_list(out, 1);
    term_put_atom(out, "Elixir.E");
    term_put_nil(out);
}

static void put_true(struct buf *out)
{
    term_put_atom(out, "true");
}

static void put_ref(struct buf *out)
{
    term_put_ref(out, &(struct term_ref){.node = SLICE_LIT("svc@h"), .creation = 9, .words = 1});
}

static void put_struct(struct buf *out)
{
    term_put_map(out, 2);
    pair_atom(out, "__struct__", "s");
    pair_atom(out, "session", "nil");
}

static void put_channel(struct buf *out)
{
    put_one(out, "Elixir.C", 0);
}

static void put_started(struct buf *out)
{
    term_put_tuple(out, 2);
    term_put_atom(out, "ok");
    put_pid(out);
}

/* One after another, what clients say, whatever this one has sent. */
static void put_decoded(struct buf *out)
{
    static const char *const events[] = {"phx_join", "echo", "heartbeat", "phx_leave"};
    const char *event = events[w.asked % ARRAY_SIZE(events)];
    term_put_map(out, 5);
    pair_text(out, "topic", strcmp(event, "heartbeat") == 0 ? "phoenix" : "room:1");
    pair_text(out, "event", event);
    pair_uint(out, "ref", w.asked);
    pair_atom(out, "join_ref", "nil");
    pair_key(out, "payload");
    term_put_map(out, 0);
}

static void put_encoded(struct buf *out)
{
    term_put_tuple(out, 3);
    term_put_atom(out, "socket_push");
    term_put_atom(out, "binary");
    term_put_text(out, "frame");
}

static void put_loaded(struct buf *out)
{
    put_one(out, "module", 0);
}

/* Of the compiler: {ok, Something, Something}. */
static void put_made(struct buf *out)
{
    term_put_tuple(out, 3);
    term_put_atom(out, "ok");
    put_pid(out);
    put_pid(out);
}

static void answer_well(void)
{
    static const struct {
        const char *function;
        void (*put)(struct buf *out);
    } answers[] = {
        {"registered", put_names}, {"function_exported", put_true}, {"__sockets__", put_sockets},
        {"module_info", put_exports}, {"load_config", put_options}, {"__struct__", put_struct}, {"config", put_ref},
        {"connect_info", put_struct}, {"connect", put_connected}, {"__channel__", put_channel},
        {"start_child", put_started}, {"spawn", put_pid}, {"load_binary", put_loaded}, {"decode!", put_decoded},
        {"encode!", put_encoded},
    };
    void (*put)(struct buf *out) = put_made;
    struct buf out;
    buf_init(&out, 0);
    for (size_t i = 0; i < ARRAY_SIZE(answers); i++)
        if (strcmp(w.question[0].function, answers[i].function) == 0)
            put = answers[i].put;
    put(&out);
    answer(CALL_RETURN, buf_slice(&out));
    buf_fini(&out);
}

/* ---- the client, and what the edge does for it ---- */

static const struct process_ops plain_ops = {.kind = "socket"};

/* Each is shorter than 64 KiB. */
static void hear(struct slice frames)
{
    const uint8_t *at = (const uint8_t *)frames.ptr, *frames_end = at + frames.len;
    while (at < frames_end) {
        size_t head = at[1] < 126 ? 2 : 4, len = at[1] < 126 ? at[1] : get_be16(at + 2);
        buf_add(&w.heard, at + head, len);
        buf_putc(&w.heard, '\n');
        at += head + len;
    }
}

static void client_flush(struct transport *t, bool turn_ends)
{
    (void)turn_ends;
    while (t->out && client_buf_left(t->out)) {
        struct slice frames = client_buf_next(&w.transports.bufs, t->out, CLIENT_BUF_CHUNK);
        hear(frames);
        client_buf_sent(t->out, frames.len);
    }
    client_buf_put(&w.transports.bufs, &t->out);
    if (t->state == TRANSPORT_CLOSING)
        transport_ended(t);
}

static void client_close(struct transport *t, enum close_code code)
{
    assert_always(code >= CLOSE_NORMAL);
    t->state = TRANSPORT_CLOSING;
    transport_want_flush(t);
}

static void client_ended(struct phoenix_socket *s)
{
    struct guest *g = w.guest;
    (void)s;
    w.guest = NULL;
    w.ops->end(g);
    process_end_atom(w.pt, w.process, "shutdown");
}

static void client_release(struct phoenix_socket *s)
{
    (void)s;
}

static const struct transport_ops client_ops = {.name = "websocket", .flush = client_flush, .close = client_close};

void socket_config_default(struct socket_config *c)
{
    *c = (struct socket_config){0};
}

void edge_set_guests(struct edge *ed, const struct guest_ops *ops)
{
    (void)ed;
    w.ops = ops;
}

uint16_t edge_port(const struct edge *ed, uint32_t i)
{
    (void)ed;
    return (uint16_t)i;
}

void edge_admit(struct edge *ed, uint64_t ticket, struct guest *g, enum serializer v, struct slice id,
                const struct http_response *res)
{
    (void)ed;
    (void)id;
    assert_always(ticket == 1 && !g == (res != NULL) && !w.guest && (!g || w.own == (v == SERIALIZER_OWN)));
    w.connecting = HANDLE_NONE;
    if (!g)
        return;
    w.client = (struct transport){0};
    transport_init(&w.client, &w.transports, &client_ops);
    transport_opened(&w.client);
    w.guest = g;
    w.process = process_start(w.pt, &plain_ops, &w);
    w.ops->begin(g, &(struct guest_seat){&w.client, w.process});
}

void edge_refused(const struct socket_config *config, struct metrics *m, const char *reason)
{
    (void)config;
    (void)m;
    assert_always(reason != NULL);
}

struct slice phoenix_join_refusal(struct phoenix_socket *s, const struct channel_frame *f)
{
    (void)s;
    return f->ref.len == 2 ? SLICE_LIT("{\"reason\":\"too many joins\"}") : SLICE_NONE;
}

const char *edge_offered_token(const struct http_head *h, struct buf *token)
{
    (void)h;
    buf_puts(token, "token");
    return NULL;
}

int pubsub_join(struct pubsub *p, struct slice name)
{
    assert_always(!p || name.len);
    return BG_OK;
}

static void come(void)
{
    static const char request[] = "GET /socket/websocket?vsn=2.0.0 HTTP/1.1\r\nHost: h\r\nCookie: a=b\r\n\r\n";
    const struct socket_config *config;
    struct client_source from = {.text = "127.0.0.1"};
    struct http_head head;
    unsigned status;
    size_t used;
    assert_always(http_head_parse(slice_str(request), &head, &used, NULL) == BG_OK);
    struct guest_host *host = w.ops->find(w.ops->ctx, head.path, &config);
    if (host)
        w.connecting = w.ops->connect(w.ops->ctx, host, &head, &from, 1, &status);
}

/* A frame of the client's, in V2. */
static void say(const char *frame)
{
    struct channel_frame f;
    struct slice event;
    struct buf room;
    if (w.own) {
        w.ops->bytes(w.guest, w.asked & 1, slice_str(frame));
        return;
    }
    buf_init(&room, 0);
    int rc = channel_frame_parse(SERIALIZER_V2, false, slice_str(frame), &json_limits_checked, &f, NULL);
    assert_always(rc == BG_OK && channel_frame_normalize(&f, &room) == BG_OK && json_string_plain(f.event, &event));
    w.ops->message(w.guest, &f, event);
    buf_fini(&room);
}

/* What the channel's process, that of put_pid(), sends to the client's. */
static void tell(struct dist_link *from, struct slice msg)
{
    struct buf sender;
    buf_init(&sender, 0);
    put_pid(&sender);
    process_deliver(w.pt, from, buf_slice(&sender), w.process, msg);
    buf_fini(&sender);
}

/* ---- the world ---- */

static void node_went(struct dist_link *l)
{
    l->up = false;
    hosted_link_down(w.h);
    node_registry_notify(&w.registry, dist_link_node(l), false, l);
    process_link_down(w.pt, l);
    for (uint32_t n = w.questions; n > 0 && w.questions; n--)
        answer(CALL_NODEDOWN, SLICE_NONE);
}

static void turn(void)
{
    timers_run(&w.timers, w.timers.now_us + STEP_US, 0);
    buf_reset(&w.heard);
    transports_flush(&w.transports);
    if (w.client.state == TRANSPORT_CLOSING) {
        transport_gone(&w.client);
        w.client.state = TRANSPORT_NEW;
    }
    if (!w.guest && w.connecting == HANDLE_NONE)
        come();
}

/* on_node: its clients' transports are on the node; again: room:* is joined again for them; own: see world. */
static void begin(struct cluster *c, const struct node_identity *self, bool on_node, bool again, bool own)
{
    static char node[] = "svc@h", topic[] = "room:*", here[] = "gateway", there[] = "node";
    static char *nodes[] = {node}, *topics[] = {topic};
    static struct application_settings set = {
        .nodes = nodes, .nodes_count = 1, .rejoin_rate = 1000, .rejoin_topics = topics, .max_socket_bytes = 65536};
    static const struct transport_handlers handlers = {.ended = client_ended, .release = client_release};
    struct err e;
    log_set_level(LOG_ERROR);
    set.transport = on_node ? there : here;
    set.rejoin_topics_count = again;
    w = (struct world){.cluster = c, .self = self, .args = w.args, .heard = w.heard, .own = own};
    timers_init(&w.timers, 1);
    limit_init(&w.limits, &w.metrics);
    transports_init(&w.transports, &(struct transport_options){.timers = &w.timers, .metrics = &w.metrics, .limits = &w.limits,
                                                               .max_buffered_bytes = 65536, .max_frame_bytes = 65536,
                                                               .max_unread_us = 1000000, .max_held_bytes = 1 << 20,
                                                               .handlers = handlers});
    w.pt = process_table_new(self, c, &w.metrics, 16);
    node_registry_init(&w.registry, NULL, NULL, NULL);
    w.h = hosted_new(&(struct hosted_options){.self = self, .cluster = c, .nodes = &w.registry, .processes = w.pt,
                                              .call = {.begin = on_begin, .ask = on_begin, .commit = on_commit,
                                                       .cancel = on_cancel},
                                              .timers = &w.timers, .metrics = &w.metrics,
                                              .applications = &set, .applications_count = 1}, &e);
    assert_always(w.pt && w.h);
}

/* l: the node's connection. */
static void end(struct dist_link *l)
{
    if (w.client.state != TRANSPORT_NEW)
        transport_gone(&w.client);
    if (w.connecting != HANDLE_NONE)
        w.ops->forget(w.ops->ctx, w.connecting);
    node_went(l);
    hosted_free(w.h);
    node_registry_fini(&w.registry);
    process_table_free(w.pt);
    transports_fini(&w.transports);
    assert_always(w.timers.count == 0);
    timers_fini(&w.timers);
}

#endif
