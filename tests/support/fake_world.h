/*
 * fake_world.h: a cluster and clients that exist only in memory, for tests of the request pipeline: calls are
 * kept until the test answers them, frames are kept as text.
 *
 * Frames read like the wire: `push CHANNEL {…}` and `reply CHANNEL REF STATUS {…}`.
 */
#ifndef BEAMGATE_FAKE_WORLD_H
#define BEAMGATE_FAKE_WORLD_H

#include <stdio.h>

#include "base/node_code.h"
#include "functions/request/request.h"
#include "base/slots.h"
#include "base/text.h"
#include "term_text.h"

enum { FAKE_CALLS = 64, FAKE_FRAMES = 256, FAKE_NODES = 8 };

struct fake_call {
    handle_t handle;
    char node[64];
    char function[128]; /* M:F */
    struct buf terms; /* the arguments as one list term */
    uint32_t nargs;
    call_done_fn *done;
    void *owner;
    uint64_t tag;
    uint64_t timeout_us;
    bool open; /* committed and not yet answered or cancelled */
};

struct fake_world {
    struct metrics metrics;
    struct timers timers;
    struct config_db *db;
    struct gateway *gw;
    struct call_ops call_ops;
    struct fake_call call[FAKE_CALLS];
    uint32_t calls;     /* calls begun so far; the newest is call[calls - 1] */
    uint32_t cancelled;
    char label[64];
    const char *up[FAKE_NODES];
    const char *starting; /* a node that is up, but has not finished starting */
    const char *busy; /* a node that refuses data */
    const char *lacking; /* a module that young nodes lack, and are not asked for */
    const char *serving[FAKE_NODES]; /* the nodes that are known for every service */
    const char *coming; /* a node that is being connected */
    const char *loading; /* a node that is up, but has yet to say whether it has the module */
    const char *stopping; /* a node that is not up, but still takes calls */
    uint64_t stream_tag; /* of the newest stream */
    int streams;         /* open now */
    uint32_t pids;       /* streams opened so far: stream_pid_1, ... */
    bool tells_specs;    /* whether the test plays the nodes' answers about @specs; see fake_is_about_specs() */
    bool tells_exports;  /* the same for their answers about modules; otherwise they cannot be asked */
    bool no_streams;
    bool gone;        /* the client has left: push_begin gives NULL */
    struct buf push;
    char *frame[FAKE_FRAMES];
    uint32_t frames;
    struct request_list waiting;
    struct session session;
    struct channel_rules rules;
};

static inline bool fake_node_up(void *ctx, struct slice node)
{
    struct fake_world *w = ctx;
    for (size_t i = 0; i < FAKE_NODES && w->up[i]; i++)
        if (slice_is(node, w->up[i]))
            return true;
    return false;
}

static inline bool fake_node_ready(void *ctx, struct slice node)
{
    const struct fake_world *w = ctx;
    return fake_node_up(ctx, node) && !(w->starting && slice_is(node, w->starting));
}

/* For call_ops.node_state, in tests in which the gateway must know that a node is being connected. */
static inline struct node_state fake_node_state(void *ctx, struct slice node)
{
    const struct fake_world *w = ctx;
    struct node_state state = call_node_state(&(struct call_ops){.ctx = ctx, .node_up = fake_node_up}, node);
    state.is_dialled = w->coming && slice_is(node, w->coming);
    return state;
}

static inline uint32_t fake_nodes(void *ctx, struct buf *out)
{
    struct fake_world *w = ctx;
    uint32_t n = 0;
    for (; n < FAKE_NODES && w->up[n]; n++)
        term_put_atom(out, w->up[n]);
    return n;
}

/* Unless a test is about @specs, its nodes cannot be asked for them. Calls then go on at once, as they do when the
 * gateway has learned that a module has none. */
static inline bool fake_is_about_specs(struct slice module)
{
    return slice_begins(module, SLICE_LIT("beamgate_docs_"));
}

static inline struct buf *fake_begin(void *ctx, struct slice node, struct slice module, struct slice function, uint32_t nargs,
                                     enum call_outcome *why)
{
    struct fake_world *w = ctx;
    *why = w->coming && slice_is(node, w->coming) ? CALL_CONNECTING : CALL_NODEDOWN;
    bool is_stopping = w->stopping && slice_is(node, w->stopping);
    if (!(fake_node_up(ctx, node) || is_stopping) || (w->lacking && slice_is(module, w->lacking)))
        return NULL;
    *why = CALL_CONNECTING;
    if (w->loading && slice_is(node, w->loading))
        return NULL;
    *why = CALL_BUSY;
    bool asks_for_specs = fake_is_about_specs(module) || fake_is_about_specs(function);
    bool is_untold = (asks_for_specs && !w->tells_specs) || (slice_is(function, "ensure_loaded") && !w->tells_exports);
    if ((w->busy && slice_is(node, w->busy)) || is_untold)
        return NULL;
    struct fake_call *c = &w->call[w->calls % FAKE_CALLS];
    slice_cstr(node, c->node, sizeof(c->node));
    snprintf(c->function, sizeof(c->function), "%.*s:%.*s", (int)module.len, module.ptr, (int)function.len, function.ptr);
    c->nargs = nargs;
    buf_reset(&c->terms);
    term_put_list(&c->terms, nargs);
    return &c->terms;
}

static inline handle_t fake_commit(void *ctx, uint64_t timeout_us, call_done_fn *done, void *owner, uint64_t tag)
{
    struct fake_world *w = ctx;
    struct fake_call *c = &w->call[w->calls % FAKE_CALLS];
    if (c->nargs)
        term_put_nil(&c->terms);
    c->done = done;
    c->owner = owner;
    c->tag = tag;
    c->timeout_us = timeout_us;
    c->open = true;
    c->handle = handle_make(w->calls % FAKE_CALLS, w->calls + 1);
    w->calls++;
    return c->handle;
}

/* The test sees this as a call of load:MODULE. */
static inline handle_t fake_load(void *ctx, struct slice node, const struct node_module *m, uint64_t timeout_us,
                                 call_done_fn *done, void *owner, uint64_t tag)
{
    enum call_outcome why;
    if (!fake_begin(ctx, node, SLICE_LIT("load"), slice_str(m->name), 0, &why))
        return HANDLE_NONE;
    return fake_commit(ctx, timeout_us, done, owner, tag);
}

static inline void fake_abort(void *ctx)
{
    (void)ctx;
}

static inline void fake_cancel(void *ctx, handle_t call)
{
    struct fake_world *w = ctx;
    if (call == HANDLE_NONE)
        return;
    struct fake_call *c = &w->call[handle_index(call)];
    if (c->handle != call || !c->open)
        return;
    c->open = false;
    w->cancelled++;
}

/* The label of the newest call; fake_begin() has not taken it yet. */
static inline void fake_label(void *ctx, struct slice text)
{
    struct fake_world *w = ctx;
    slice_cstr(text, w->label, sizeof(w->label));
}

static inline const struct session *fake_session(void *ctx, handle_t channel)
{
    struct fake_world *w = ctx;
    (void)channel;
    return w->gone ? NULL : &w->session;
}

static inline handle_t fake_stream_open(void *ctx, uint64_t tag)
{
    struct fake_world *w = ctx;
    w->stream_tag = tag;
    w->streams++;
    return w->no_streams ? HANDLE_NONE : ++w->pids;
}

static inline void fake_stream_put_pid(void *ctx, handle_t stream, struct buf *out)
{
    char name[] = "stream_pid_0";
    (void)ctx;
    name[sizeof(name) - 2] = (char)('0' + stream % 10);
    term_put_atom(out, name);
}

static inline void fake_stream_close(void *ctx, handle_t stream)
{
    struct fake_world *w = ctx;
    (void)stream;
    w->streams--;
}

static inline void fake_keep_frame(struct fake_world *w, struct buf *text)
{
    assert_true(w->frames < FAKE_FRAMES);
    w->frame[w->frames] = slice_dup(buf_slice(text));
    assert_non_null(w->frame[w->frames++]);
}

static inline struct buf *fake_push_begin(void *ctx, handle_t channel)
{
    struct fake_world *w = ctx;
    if (w->gone)
        return NULL;
    buf_reset(&w->push);
    buf_printf(&w->push, "push %u ", (unsigned)channel);
    return &w->push;
}

static inline void fake_stream_told(void *ctx, handle_t stream)
{
    (void)ctx;
    (void)stream;
}

static inline void fake_push_end(void *ctx, handle_t channel, bool keep)
{
    struct fake_world *w = ctx;
    (void)channel;
    if (keep)
        fake_keep_frame(w, &w->push);
}

static inline void fake_reply(void *ctx, handle_t channel, struct slice ref, const char *status, struct slice response)
{
    struct fake_world *w = ctx;
    struct buf text;
    if (w->gone)
        return;
    buf_init(&text, 0);
    buf_printf(&text, "reply %u %.*s %s %.*s", (unsigned)channel, (int)ref.len, ref.ptr, status, (int)response.len, response.ptr);
    fake_keep_frame(w, &text);
    buf_fini(&text);
}

static inline bool fake_service_node(void *ctx, struct slice service, uint32_t i, struct slice *node)
{
    const struct fake_world *w = ctx;
    (void)service;
    if (i >= FAKE_NODES || !w->serving[i])
        return false;
    *node = slice_str(w->serving[i]);
    return true;
}

static inline void fake_world_init(struct fake_world *w, void (*adjust)(struct gateway_options *o))
{
    struct gateway_options o;
    memset(w, 0, sizeof(*w));
    timers_init(&w->timers, 1000000);
    w->db = config_db_new(&w->metrics, 10000);
    gateway_options_default(&o);
    o.db = w->db;
    o.timers = &w->timers;
    o.metrics = &w->metrics;
    o.call = (struct call_ops){w, fake_node_up, fake_begin, fake_begin, fake_commit, fake_abort, fake_cancel, fake_nodes,
                               fake_label, fake_node_ready, fake_load, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL};
    o.client = (struct client_ops){
        .ctx = w, .session = fake_session, .push_begin = fake_push_begin, .push_end = fake_push_end, .reply = fake_reply};
    o.stream = (struct stream_ops){w, fake_stream_open, fake_stream_put_pid, fake_stream_told, fake_stream_close, NULL};
    o.service_node = fake_service_node;
    o.service_ctx = w;
    if (adjust)
        adjust(&o);
    w->gw = gateway_new(&o);
    assert_non_null(w->gw);
    request_list_init(&w->waiting);
    w->up[0] = "svc@localhost";
    w->session.user_id = SLICE_LIT("u1");
    w->rules = (struct channel_rules){.override_user_id = true, .require_verified_user_id = true};
}

static inline void fake_world_fini(struct fake_world *w)
{
    gateway_channel_closed(w->gw, &w->waiting);
    assert_int_equal(gateway_in_flight(w->gw), 0);
    assert_int_equal(w->streams, 0);
    assert_int_equal(w->metrics.value[METRIC_REQUESTS_IN_FLIGHT], 0);
    gateway_free(w->gw);
    assert_int_equal(timers_next(&w->timers), UINT64_MAX);
    config_db_free(w->db);
    timers_fini(&w->timers);
    for (uint32_t i = 0; i < w->frames; i++)
        free(w->frame[i]);
    for (size_t i = 0; i < FAKE_CALLS; i++)
        buf_fini(&w->call[i].terms);
    buf_fini(&w->push);
}

/* Adds a function: fields are added to, or override, a plain sync echo of one string argument. */
static inline void fake_function(struct fake_world *w, const char *request_type, const char *fields)
{
    char text[2048];
    struct buf b;
    struct fun_config_reasons why = {0};
    snprintf(text, sizeof(text),
             "%%{request_type: \"%s\", service: \"svc\"%s%s%s}", request_type,
             strstr(fields, "nodes:") ? "" : ", nodes: [:svc@localhost]", strstr(fields, "mfa:") ? "" : ", mfa: {M, :f, []}",
             fields);
    buf_init(&b, 0);
    struct fun_config *fc = fun_config_from_term(term_of(&b, text), SLICE_NONE, &why);
    if (!fc)
        fail_msg("config refused: %s (%s)", why.text[0], text);
    assert_int_equal(fun_config_set_origin(fc, SLICE_LIT("svc@localhost")), BG_OK);
    assert_int_equal(config_db_put(w->db, fc, SLICE_LIT("svc")), BG_OK);
    fun_config_unref(fc);
    buf_fini(&b);
}

static inline void fake_request(struct fake_world *w, const char *ref, const char *payload)
{
    gateway_request(w->gw, 7, &w->waiting, &w->session, &w->rules, slice_str(ref), payload ? slice_str(payload) : SLICE_NONE, NULL);
}

/* Ends call number n (0 is the first ever begun) with a term written as text. */
static inline void fake_answer(struct fake_world *w, uint32_t n, enum call_outcome outcome, const char *term)
{
    struct fake_call *c = &w->call[n % FAKE_CALLS];
    struct buf b;
    assert_true(n < w->calls && c->open);
    c->open = false;
    buf_init(&b, 0);
    struct slice value = term ? term_of(&b, term) : SLICE_NONE;
    c->done(c->owner, c->tag, outcome, value);
    buf_fini(&b);
}

/* Returns the time that all requests have spent in the wait of that name, which must exist (O-170). */
static inline uint64_t fake_waited_us(const struct fake_world *w, const char *name)
{
    struct waited waited;
    for (size_t pos = 0; gateway_next_wait(w->gw, &pos, &waited);)
        if (strcmp(waited.name, name) == 0)
            return waited.us;
    fail_msg("no wait is called %s", name);
    return 0;
}

/* The arguments of call n in Elixir's notation. */
static inline void assert_call_args(struct fake_world *w, uint32_t n, const char *want)
{
    struct buf text;
    buf_init(&text, 0);
    assert_true(n < w->calls);
    term_inspect(buf_slice(&w->call[n % FAKE_CALLS].terms), &text, 4096);
    assert_slice_is(buf_slice(&text), want);
    buf_fini(&text);
}

static inline void assert_frame(struct fake_world *w, uint32_t n, const char *want)
{
    if (n >= w->frames)
        fail_msg("no frame %u, want %s", n, want);
    assert_string_equal(w->frame[n], want);
}

#endif
