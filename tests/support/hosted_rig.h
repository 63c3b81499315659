/*
 * hosted_rig.h: the real hosted/ between a made-up edge and a made-up node, svc@h. A question to the node waits until
 * the test answers it, and a client is a transport that keeps what it gets. The including file stands in for cluster.c,
 * by fake_link.h or fuzz_link.h.
 */
#ifndef BEAMGATE_HOSTED_RIG_H
#define BEAMGATE_HOSTED_RIG_H

#include <stdlib.h>

#include "c_src/hosted/client.h"
#include "cluster/otp/node_loader.h"

#ifndef RIG_CLIENTS
#define RIG_CLIENTS 4
#endif

enum { RIG_COLLECTOR = 5 };

struct rig_client {
    struct transport *transport; /* NULL unless the client is admitted */
    struct hosted_client *hosted;
    handle_t asked; /* set while the client waits for an answer */
    unsigned status, close_code;
    char moved_id[8]; /* the id that its last move has given it */
    bool deaf;        /* not reading */
    struct buf heard; /* the payloads that it has got, each on a line */
};

static struct rig {
    struct metrics metrics;
    struct timers timers;
    struct process_table *processes;
    struct node_registry registry;
    struct client_limits limits;
    struct transports transports;
    struct application_settings settings;
    struct hosted *h;
    const struct app_ops *ops;
    struct buf arguments;
    call_done_fn *done;    /* set while a question waits */
    call_done_fn *started; /* set while the loading or the collector's start waits, beside that question */
    bool starts;           /* whether the call that is being written starts the collector */
    void *owner;
    uint64_t tag;
    bool draining;
    bool wants_caller; /* whether new requests ask for their caller */
    bool certifies;    /* whether they come with a client certificate */
    unsigned resumed;  /* how often the edge was told to resume the requests that wait for a node */
    struct rig_client clients[RIG_CLIENTS];
    struct rig_client session; /* the newest session of the application's own long polling */
} rig;

/* ---- calls to the node ---- */

struct buf *remote_call_begin(struct remote_calls *rc, struct slice node, enum call_way way, struct slice module,
                              struct slice function, uint32_t nargs, enum call_outcome *why)
{
    (void)rc, (void)node, (void)way, (void)module, (void)nargs;
    rig.starts = slice_is(function, "start");
    *why = CALL_BUSY;
    buf_reset(&rig.arguments);
    return &rig.arguments;
}

handle_t remote_call_commit(struct remote_calls *rc, uint64_t timeout_us, call_done_fn *fn, void *owner, uint64_t tag)
{
    (void)rc, (void)timeout_us;
    call_done_fn **done = rig.starts ? &rig.started : &rig.done;
    assert_always(!*done && buf_ok(&rig.arguments));
    *done = fn;
    rig.owner = owner;
    rig.tag = tag;
    return handle_make(rig.starts, 1);
}

bool remote_calls_node_waits(const struct remote_calls *rc, handle_t link)
{
    (void)rc;
    (void)link;
    return false;
}

void remote_call_cancel(struct remote_calls *rc, handle_t call)
{
    (void)rc;
    if (call != HANDLE_NONE)
        *(call == handle_make(1, 1) ? &rig.started : &rig.done) = NULL;
}

handle_t node_load(struct remote_calls *rc, struct slice node, const struct node_module *m, uint64_t timeout_us,
                   call_done_fn *done, void *owner, uint64_t tag)
{
    (void)node, (void)m;
    rig.starts = true;
    return remote_call_commit(rc, timeout_us, done, owner, tag);
}

int pubsub_join(struct pubsub *p, struct slice name)
{
    (void)p, (void)name;
    return BG_OK;
}

/* ---- the edge ---- */

static inline struct rig_client *rig_client_of(const struct transport *t)
{
    return (struct rig_client *)t->socket;
}

static inline void rig_hear(struct buf *heard, struct slice frames)
{
    for (const uint8_t *at = (const uint8_t *)frames.ptr; at < (const uint8_t *)slice_end(frames);) {
        size_t head = at[1] < 126 ? 2 : at[1] == 126 ? 4 : 10;
        size_t len = at[1] < 126 ? at[1] : at[1] == 126 ? get_be16(at + 2) : (size_t)get_be64(at + 2);
        buf_add(heard, at + head, len);
        if (at[0] & 0x80)
            buf_putc(heard, '\n');
        at += head + len;
    }
}

static inline void rig_flush(struct transport *t, bool turn_ends)
{
    struct rig_client *c = rig_client_of(t);
    while (!c->deaf && t->out && client_buf_left(t->out)) {
        struct slice frames = client_buf_next(&rig.transports.bufs, t->out, CLIENT_BUF_CHUNK);
        rig_hear(&c->heard, frames);
        client_buf_sent(t->out, frames.len);
    }
    if (!c->deaf)
        client_buf_put(&rig.transports.bufs, &t->out);
    if (turn_ends && t->state != TRANSPORT_OPEN) {
        transport_gone(t);
        free(t);
    }
}

static inline void rig_close_with(struct transport *t, unsigned code, struct slice reason)
{
    (void)reason;
    rig_client_of(t)->close_code = code;
    t->state = TRANSPORT_CLOSING;
    transport_want_flush(t);
}

static inline void rig_close(struct transport *t, enum close_code code)
{
    rig_close_with(t, code, SLICE_NONE);
}

static inline int rig_tcp(const struct transport *t)
{
    (void)t;
    return -1;
}

static inline void rig_ended(struct phoenix_socket *s)
{
    struct rig_client *c = (struct rig_client *)s;
    struct hosted_client *g = c->hosted;
    c->hosted = NULL;
    rig.ops->end(g);
}

static inline bool rig_reconnect(struct phoenix_socket *s, uint32_t patience_ms)
{
    (void)patience_ms;
    transport_close(((struct rig_client *)s)->transport, CLOSE_RESTART);
    return true;
}

static inline void rig_release(struct phoenix_socket *s)
{
    ((struct rig_client *)s)->transport = NULL;
}

static inline struct transport *rig_attach(struct rig_client *c, struct hosted_client *g,
                                           const struct transport_ops *ops)
{
    c->transport = calloc(1, sizeof(*c->transport));
    assert_always(c->transport);
    transport_init(c->transport, &rig.transports, ops);
    c->transport->socket = (struct phoenix_socket *)c;
    c->hosted = g;
    rig.ops->begin(g, c->transport, SERIALIZER_OWN);
    transport_opened(c->transport);
    return c->transport;
}

void app_clients_admit(struct edge *ed, uint64_t ticket, const struct app_admission *a)
{
    static const struct transport_ops ops = {
        .name = "websocket", .flush = rig_flush, .close = rig_close, .tcp = rig_tcp, .close_with = rig_close_with};
    struct rig_client *c = &rig.clients[ticket - 1];
    (void)ed;
    assert_always(c->asked != HANDLE_NONE && !c->transport);
    c->asked = HANDLE_NONE;
    c->status = 101;
    (void)rig_attach(c, a->client, &ops);
}

struct transport *app_clients_admit_session(struct edge *ed, uint64_t ticket, const struct app_admission *a,
                                            const struct transport_ops *ops)
{
    (void)ed, (void)ticket;
    if (!rig.session.transport)
        return rig_attach(&rig.session, a->client, ops);
    rig.ops->end(a->client);
    return NULL;
}

void app_clients_respond(struct edge *ed, uint64_t ticket, const struct http_response *res)
{
    struct rig_client *c = &rig.clients[ticket - 1];
    (void)ed;
    if (c->asked == HANDLE_NONE)
        return;
    c->asked = HANDLE_NONE;
    c->status = res->status;
    buf_add_slice(&c->heard, buf_slice(&res->headers));
    buf_add_slice(&c->heard, buf_slice(&res->body));
}

void app_clients_resume(struct edge *ed)
{
    (void)ed;
    rig.resumed++;
}

handle_t edge_client_process(const struct transport *t)
{
    (void)t;
    return HANDLE_NONE;
}

bool edge_is_draining(const struct edge *ed)
{
    (void)ed;
    return rig.draining;
}

int edge_set_socket_id(struct transport *t, struct slice id)
{
    slice_cstr(id, rig_client_of(t)->moved_id, sizeof(rig_client_of(t)->moved_id));
    return BG_OK;
}

void app_clients_answered(const struct transport *t)
{
    (void)t;
}

void edge_set_app_ops(struct edge *ed, const struct app_ops *ops)
{
    (void)ed;
    rig.ops = ops;
}

uint16_t edge_port(const struct edge *ed, uint32_t i)
{
    (void)ed;
    return (uint16_t)i;
}

bool edge_port_has_tls(const struct edge *ed, uint16_t port)
{
    (void)ed, (void)port;
    return false;
}

void http_poll_answer(struct http_response *res, unsigned status)
{
    res->status = status;
}

/* ---- what a test does ---- */

static inline struct app_node *rig_node(void)
{
    return rig.h->apps[0].nodes[0];
}

static inline void rig_turn(uint64_t us)
{
    timers_run(&rig.timers, rig.timers.now_us + us, 0);
    transports_flush(&rig.transports);
}

static inline void rig_answer(enum call_outcome outcome, struct slice value)
{
    call_done_fn **waiting = rig.started ? &rig.started : &rig.done, *done = *waiting;
    *waiting = NULL;
    if (done)
        done(rig.owner, rig.tag, outcome, value);
}

/* Sends {Tag, Before, Collector, After} to the gateway's process for the node; one of the two terms is empty. */
static inline void rig_send(struct dist_link *l, const char *tag, struct slice before, struct slice after)
{
    struct buf msg = {0};
    term_put_tagged(&msg, tag, 3);
    term_put_raw(&msg, before);
    term_put_pid(&msg, &(struct term_pid){SLICE_LIT("svc@h"), RIG_COLLECTOR, 0, 99});
    term_put_raw(&msg, after);
    process_deliver(rig.processes, l, SLICE_NONE, rig_node()->pid, buf_slice(&msg));
    buf_fini(&msg);
}

/* The collector says that the endpoint is ready, if it has been asked. */
static inline void rig_answer_probe(struct dist_link *l)
{
    if (rig_node()->probing)
        rig_send(l, "beamgate", SLICE_NONE, SLICE_LIT("l\0\0\0\1w\5readyj"));
}

static inline void rig_put_description(struct buf *out)
{
    term_put_tagged(out, "ok", 2);
    term_put_map(out, 2);
    pair_atom(out, "endpoint", "Elixir.E");
    pair_key(out, "sockets");
    term_put_list(out, 1);
    term_put_map(out, 2);
    pair_text(out, "path", "/socket");
    pair_key(out, "routes");
    term_put_list(out, 2);
    term_put_text(out, "/socket/websocket");
    term_put_text(out, "/socket/longpoll");
    term_put_nil(out);
    term_put_nil(out);
}

/* Answers as a node with a running endpoint does, until it takes clients. */
static inline void rig_make_ready(struct dist_link *l)
{
    struct buf description = {0}, collector = {0};
    term_put_pid(&collector, &(struct term_pid){SLICE_LIT("svc@h"), RIG_COLLECTOR, 0, 99});
    rig_put_description(&description);
    for (int i = 0; i < 8 && rig_node()->state != NODE_READY; i++) {
        rig_turn(rig.done || rig_node()->collector.creation ? 1 : 250000);
        rig_answer_probe(l);
        while (rig.started)
            rig_answer(CALL_RETURN, buf_slice(&collector));
        rig_answer(CALL_RETURN, buf_slice(&description));
    }
    buf_fini(&collector);
    buf_fini(&description);
}

/* Sends a request of client i, which must neither be in nor wait. Its status stays 0 until there is an answer. */
static inline void rig_request(unsigned i, enum app_request_kind wish, const char *head_text, struct slice body)
{
    struct rig_client *c = &rig.clients[i];
    const struct client_source from = {.text = "127.0.0.1", .certificate = slice_str(rig.certifies ? "der" : "")};
    const struct socket_config *config;
    struct http_head head;
    bool waits;
    size_t used;
    assert_always(http_head_parse(slice_str(head_text), &head, &used, NULL) == BG_OK);
    struct hosted_path *host = rig.ops->find(rig.ops->ctx, &head, 0, &config);
    c->close_code = 0;
    buf_reset(&c->heard);
    if (host)
        c->asked = rig.ops->request(
            rig.ops->ctx, &(struct app_request){host, wish, &head, &from, body, i + 1, rig.wants_caller}, &waits);
    c->status = !host ? 404 : c->asked == HANDLE_NONE ? 503 : 0;
}

static inline void rig_leave(struct rig_client *c)
{
    handle_t asked = c->asked;
    c->asked = HANDLE_NONE;
    if (asked != HANDLE_NONE)
        rig.ops->forget(rig.ops->ctx, asked);
    if (c->transport)
        transport_close(c->transport, CLOSE_NORMAL);
}

/* Tells of a link that the caller has put up or down. */
static inline void rig_link(struct dist_link *l, bool up)
{
    node_registry_notify(&rig.registry, dist_link_node(l), up, l);
    if (!up)
        process_link_down(rig.processes, l);
}

/* The gateway rejoins the topics feed:* itself. */
static inline void rig_begin(struct cluster *c, const struct node_identity *self)
{
    static char node[] = "svc@h", topic[] = "feed:*", policy[] = "auto";
    static char *nodes[] = {node}, *topics[] = {topic};
    static const struct application_settings set = {.nodes = nodes,
                                                    .nodes_count = 1,
                                                    .rejoin_rate = 1000,
                                                    .rejoin_topics = topics,
                                                    .rejoin_topics_count = 1,
                                                    .on_node_loss = policy};
    struct err e;
    log_set_level(LOG_ERROR);
    rig = (struct rig){.settings = set};
    timers_init(&rig.timers, 1);
    limit_init(&rig.limits, &rig.metrics);
    transports_init(
        &rig.transports,
        &(struct transport_options){.timers = &rig.timers,
                                    .metrics = &rig.metrics,
                                    .limits = &rig.limits,
                                    .max_buffered_bytes = 1 << 23,
                                    .max_frame_bytes = 1 << 23,
                                    .max_unread_us = 1000000,
                                    .max_held_bytes = 1 << 26,
                                    .handlers = {.ended = rig_ended, .leave = rig_reconnect, .release = rig_release}});
    rig.processes = process_table_new(self, c, &rig.metrics, 16);
    node_registry_init(&rig.registry, NULL, NULL, NULL);
    rig.h = hosted_new(&(struct hosted_options){.cluster = c,
                                                .nodes = &rig.registry,
                                                .processes = rig.processes,
                                                .timers = &rig.timers,
                                                .metrics = &rig.metrics,
                                                .applications = &rig.settings,
                                                .applications_count = 1},
                       &e);
    assert_always(rig.processes && rig.h);
}

/* Takes everything apart, and checks that nothing is left. */
static inline void rig_end(struct dist_link *l)
{
    for (unsigned i = 0; i < RIG_CLIENTS; i++)
        rig_leave(&rig.clients[i]);
    rig_leave(&rig.session);
    transports_flush(&rig.transports);
    assert_always(rig.h->exchanges.count == 0 && rig.h->asked.count == 0 && rig.h->topics.count == 0);
    assert_always(rig_node()->busy == 0 && rig_node()->clients_count == 0 && rig_node()->pollers == 0);
    rig_link(l, false);
    hosted_free(rig.h);
    node_registry_fini(&rig.registry);
    process_table_free(rig.processes);
    assert_always(rig.transports.bufs.kept.used == 0);
    transports_fini(&rig.transports);
    assert_always(rig.timers.count == 0);
    timers_fini(&rig.timers);
    buf_fini(&rig.arguments);
    for (unsigned i = 0; i < RIG_CLIENTS; i++)
        buf_fini(&rig.clients[i].heard);
}

#endif
