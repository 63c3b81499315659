/*
 * hosted_connect.c: whether a client may come in: the application's own UserSocket says so, on the node that then has
 * all its channels (H-020..H-028). The request is remembered, so that a client whose node has gone gets a socket on
 * another without connecting again (H-085).
 *
 * Invariant: a guest is connecting, or has a socket on g->node, or has lost it (g->lost). What the application has put
 * into the socket is kept as bytes and never looked into.
 */
#include "hosted_internal.h"

#include <stdlib.h>
#include <strings.h>

#include "codec/iodata.h"
#include "edge/authenticate.h"
#include "net/gate.h"

enum { CONNECT_MS = 10000, REQUEST_MAX = 1024 * 1024, TRIES_MAX = 4, BODY_MAX = 64 * 1024 };

struct connecting {
    struct turn turn;
    struct guest *guest;
    handle_t call;
    uint64_t ticket; /* HANDLE_NONE: it is in already, and moves */
    uint32_t tries;
    bool starting, failed; /* guest_connect() is running, and is to refuse */
    bool polls;
    /* Of one that comes in: what is still to be asked about the session, and its request for that. */
    struct buf params, info, session, conn;
    uint32_t info_pairs;
};

/* ---- what is kept ---- */

/* The parts stand one behind another in one allocation; they may be parts of the old one. */
static bool keep(struct guest *g, const struct slice part[4])
{
    size_t len = part[0].len + part[1].len + part[2].len + part[3].len;
    char *kept = len <= g->host->app->set->max_socket_bytes ? malloc(len + 1) : NULL, *at = kept;
    if (!kept)
        return false;
    for (unsigned i = 0; i < 4; i++)
        slice_keep(&at, part[i]);
    free(g->kept);
    g->kept = kept;
    g->params_len = (uint32_t)part[0].len;
    g->info_len = (uint32_t)part[1].len;
    g->pairs_len = (uint32_t)part[2].len;
    g->assigns_len = (uint32_t)part[3].len;
    return true;
}

static struct slice kept_params(const struct guest *g)
{
    return slice_make(g->kept, g->params_len);
}

static struct slice kept_info(const struct guest *g)
{
    return slice_make(g->kept + g->params_len, g->info_len);
}

/* Of the Socket what is the same for all its channels, and its assigns by themselves: a channel may have some of its
 * own. */
static bool keep_socket(struct guest *g, struct slice socket)
{
    static const char *const changing[] = {"topic", "channel", "join_ref", "transport_pid", "assigns"};
    struct slice assigns;
    struct buf pairs;
    buf_init(&pairs, g->host->app->set->max_socket_bytes);
    uint32_t n = pairs_without(&pairs, socket, changing, ARRAY_SIZE(changing));
    bool kept = n > 0 && n <= UINT16_MAX && buf_ok(&pairs) && term_map_get(socket, "assigns", &assigns) &&
                keep(g, (struct slice[4]){kept_params(g), kept_info(g), buf_slice(&pairs), assigns});
    g->pairs = (uint16_t)n;
    buf_fini(&pairs);
    return kept;
}

/* ---- ends ---- */

static void connecting_free(struct guest *g)
{
    struct connecting *c = g->connecting;
    if (!c)
        return;
    g->connecting = NULL;
    g->h->o.call.cancel(g->h->o.call.ctx, c->call);
    turn_end(&c->turn);
    buf_fini(&c->params);
    buf_fini(&c->info);
    buf_fini(&c->session);
    buf_fini(&c->conn);
    free(c);
}

struct slice guest_pairs(const struct guest *g)
{
    return slice_make(g->kept + g->params_len + g->info_len, g->pairs_len);
}

struct slice guest_assigns(const struct guest *g)
{
    return slice_make(g->kept + g->params_len + g->info_len + g->pairs_len, g->assigns_len);
}

bool guest_settled(const struct guest *g)
{
    return g->node && !g->lost && g->node->state == NODE_READY;
}

void guest_leave_node(struct guest *g)
{
    transport_forget(g);
    serializer_stop(g);
    if (g->node && !g->lost)
        g->node->guests_count--;
    list_remove(&g->of_node);
    g->node = NULL;
    g->lost = false;
}

void guest_end(struct guest *g)
{
    while (g->channels)
        channel_abandon(g->channels);
    connecting_free(g);
    guest_leave_node(g);
    serializer_free(g);
    slots_remove(&g->h->guests, g->self);
    free(g->kept);
    free(g);
}

void guest_forget(void *ctx, handle_t asked)
{
    struct hosted *h = ctx;
    struct guest *g = slots_get(&h->guests, asked);
    if (g)
        guest_end(g);
}

/* Nobody lets it in: it gets that answer, or where it is in already, it may try to connect again (H-085). */
static void refuse(struct guest *g, const struct http_response *res)
{
    uint64_t ticket = g->connecting->ticket;
    metric_inc(g->h->o.metrics, METRIC_HOSTED_REFUSALS);
    if (g->connecting->starting) {
        g->connecting->failed = true;
        return;
    }
    if (ticket == HANDLE_NONE) {
        transport_close(g->transport, CLOSE_GOING_AWAY); /* ends the guest */
        return;
    }
    struct edge *edge = g->h->o.edge;
    guest_end(g);
    edge_admit(edge, ticket, NULL, SERIALIZER_OWN, SLICE_NONE, res);
}

static void refuse_with(struct guest *g, unsigned status)
{
    struct http_response res = {.status = status};
    buf_init(&res.body, 0);
    refuse(g, &res);
}

/* ---- the node's answer ---- */

/* The topic for "disconnect" (H-030); empty: none. */
static struct slice socket_id(struct slice socket)
{
    struct slice id, text;
    struct term_reader r;
    if (!term_map_get(socket, "id", &id))
        return SLICE_NONE;
    r = term_reader(id);
    return term_read_binary(&r, &text) == BG_OK ? text : SLICE_NONE;
}

static void let_in(struct guest *g, struct slice state, struct slice socket)
{
    struct connecting *c = g->connecting;
    struct app_node *n = c->turn.node;
    uint64_t ticket = c->ticket;
    struct slice most;
    int64_t max = UINT32_MAX;
    if (term_map_get(state, "max_channels_per_transport", &most)) {
        struct term_reader r = term_reader(most);
        if (term_read_int(&r, &max) != BG_OK || max < 0 || max > UINT32_MAX)
            max = UINT32_MAX;
    }
    g->max_channels = (uint32_t)max;
    const char *why = serializer_take(g, socket);
    if (!why && !keep_socket(g, socket))
        why = "it is larger than applications[].max_socket_bytes";
    if (why) {
        log_limited(LOG_WARNING, "hosted", "a client's socket cannot be hosted, refusing", "path=%s reason=\"%s\"",
                    g->host->path, why);
        refuse_with(g, 503);
        return;
    }
    g->node = n;
    n->guests_count++;
    list_append(&n->guests, &g->of_node);
    connecting_free(g);
    if (ticket != HANDLE_NONE) {
        edge_admit(g->h->o.edge, ticket, g, (enum serializer)g->serializer, socket_id(socket), NULL);
    } else {
        serializer_go_on(g);
        hosted_joins_start(g);
    }
}

/* {Module, Function, Args}, unless it is Phoenix's own, which answers 403 (H-023). */
static bool has_error_handler(const struct node_socket *s, struct slice mfa[3])
{
    struct slice handler;
    uint32_t arity;
    if (!option_get(buf_slice(&s->websocket.all), "error_handler", &handler))
        return false;
    struct term_reader r = term_reader(handler);
    return term_read_tuple(&r, &arity) == BG_OK && arity == 3 && term_skip(&r, &mfa[0]) == BG_OK &&
           term_skip(&r, &mfa[1]) == BG_OK && term_skip(&r, &mfa[2]) == BG_OK &&
           !term_is_atom(mfa[0], "Elixir.Phoenix.Transports.WebSocket");
}

static bool is_line(struct slice text)
{
    return !text.len || (!memchr(text.ptr, '\n', text.len) && !memchr(text.ptr, '\r', text.len));
}

/* The answer has these anyway. */
static bool is_ours(struct slice name)
{
    static const char *const ours[] = {"cache-control", "connection", "content-length", "date", "transfer-encoding"};
    for (size_t i = 0; i < ARRAY_SIZE(ours); i++)
        if (name.len == strlen(ours[i]) && strncasecmp(name.ptr, ours[i], name.len) == 0)
            return true;
    return false;
}

/* The headers that the application wants. */
static void put_headers(struct buf *out, struct slice headers)
{
    struct term_reader r = term_reader(headers);
    struct slice name, value;
    uint32_t n, arity;
    if (term_read_list(&r, &n) != BG_OK)
        return;
    while (n-- > 0 && term_read_tuple(&r, &arity) == BG_OK && arity == 2 && term_read_binary(&r, &name) == BG_OK &&
           term_read_binary(&r, &value) == BG_OK) {
        if (name.len && is_line(name) && is_line(value) && !is_ours(name))
            buf_printf(out, "%.*s: %.*s\r\n", (int)name.len, name.ptr, (int)value.len, value.ptr);
    }
}

/* The Plug.Conn that the handler has made: what it would have sent. */
static void on_handled(void *owner, uint64_t tag, enum call_outcome outcome, struct slice conn)
{
    struct hosted *h = owner;
    struct guest *g = slots_get(&h->guests, tag);
    struct http_response res = {.status = 403};
    struct slice value;
    int64_t status;
    if (!g)
        return;
    g->connecting->call = HANDLE_NONE;
    buf_init(&res.headers, HTTP_HEAD_MAX);
    buf_init(&res.body, BODY_MAX);
    if (outcome == CALL_RETURN && term_map_get(conn, "status", &value)) {
        struct term_reader r = term_reader(value);
        if (term_read_int(&r, &status) == BG_OK && status >= 400 && status < 600)
            res.status = (unsigned)status;
        if (term_map_get(conn, "resp_headers", &value))
            put_headers(&res.headers, value);
        if (!term_map_get(conn, "resp_body", &value) || iodata_flatten(value, &res.body) != BG_OK || !buf_ok(&res.body))
            buf_reset(&res.body);
    }
    if (!buf_ok(&res.headers))
        buf_reset(&res.headers);
    refuse(g, &res);
    buf_fini(&res.headers);
    buf_fini(&res.body);
}

/* {error, Reason}: the application's handler says what the client gets. */
static void ask_handler(struct guest *g, struct slice reason)
{
    struct connecting *c = g->connecting;
    const struct node_socket *s = node_socket(c->turn.node, g->host);
    const struct call_ops *call = &g->h->o.call;
    struct slice mfa[3], module, function, arg;
    enum call_outcome why;
    uint32_t n;
    if (!c->conn.len || !s || !has_error_handler(s, mfa)) {
        refuse_with(g, 403);
        return;
    }
    struct term_reader args = term_reader(mfa[2]);
    if (!term_text(mfa[0], &module) || !term_text(mfa[1], &function) || term_read_list(&args, &n) != BG_OK)
        n = UINT32_MAX;
    struct buf *out =
        n < 16 ? call->begin(call->ctx, slice_str(c->turn.node->at.name), module, function, 2 + n, &why) : NULL;
    if (out) {
        term_put_raw(out, buf_slice(&c->conn));
        term_put_raw(out, reason);
        while (n-- > 0 && term_skip(&args, &arg) == BG_OK)
            term_put_raw(out, arg);
        c->call = node_commit(c->turn.node, CONNECT_MS, on_handled, g->h, g->self);
    }
    if (c->call == HANDLE_NONE)
        refuse_with(g, 403);
}

/* {ok, {State, Socket}} | error | {error, Reason}. */
static void judge(struct guest *g, struct slice value)
{
    struct term_reader r = term_reader(value);
    struct slice state, socket;
    uint32_t arity;
    if (term_is_atom(value, "error")) {
        refuse_with(g, 403);
    } else if (term_read_tagged(&r, "error", &arity) == BG_OK && arity == 2 && term_skip(&r, &state) == BG_OK) {
        ask_handler(g, state);
    } else if (term_read_tagged(&r, "ok", &arity) == BG_OK && arity == 2 && term_read_tuple(&r, &arity) == BG_OK &&
               arity == 2 && term_skip(&r, &state) == BG_OK && term_skip(&r, &socket) == BG_OK) {
        let_in(g, state, socket);
    } else {
        log_limited(LOG_WARNING, "hosted", "the answer of a socket's connect cannot be read, refusing",
                    "path=%s node=%s", g->host->path, g->connecting->turn.node->at.name);
        refuse_with(g, 503);
    }
}

static void run(struct turn *t);

/* H-084: that node cannot; another one may. */
static void try_next(struct guest *g, enum call_outcome outcome, struct slice reason)
{
    struct connecting *c = g->connecting;
    struct buf text;
    node_look(c->turn.node);
    if (++c->tries < TRIES_MAX) {
        turn_end(&c->turn);
        turn_connect(&c->turn, g, run);
        return;
    }
    buf_init(&text, 0);
    term_inspect_as(TERM_SHOWN_SHAPE, reason, &text, 200);
    log_limited(LOG_WARNING, "hosted", "a client cannot connect: no node has answered",
                "path=%s reason=\"%s\" value=%s", g->host->path, remote_outcome_text(outcome),
                log_text(buf_slice(&text)));
    buf_fini(&text);
    refuse_with(g, 503);
}

static void on_connected(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct hosted *h = owner;
    struct guest *g = slots_get(&h->guests, tag);
    if (!g)
        return;
    g->connecting->call = HANDLE_NONE;
    if (outcome == CALL_RETURN)
        judge(g, value);
    else
        try_next(g, outcome, value);
}

/* ---- questions ---- */

/* H-020. Exceptions must not look like answers: hence a question, not a call. */
static void ask_connect(struct guest *g)
{
    struct connecting *c = g->connecting;
    const struct call_ops *call = &g->h->o.call;
    const struct app_node *n = c->turn.node;
    const struct node_socket *s = node_socket(n, g->host);
    enum call_outcome why = CALL_NODEDOWN;
    struct buf *out = NULL;
    if (s)
        out = call->ask(call->ctx, slice_str(n->at.name), slice_str(s->module), SLICE_LIT("connect"), 1, &why);
    if (out) {
        term_put_map(out, 5);
        pair_atom(out, "endpoint", n->learnt->endpoint);
        pair_atom(out, "transport", c->polls ? "longpoll" : "websocket");
        pair_term(out, "options", buf_slice(&options_for(s, c->polls)->connect));
        pair_term(out, "params", kept_params(g));
        pair_term(out, "connect_info", kept_info(g));
        metric_inc(g->h->o.metrics, METRIC_HOSTED_CONNECTS);
        c->call = node_commit(n, CONNECT_MS, on_connected, g->h, g->self);
    }
    if (c->call == HANDLE_NONE)
        try_next(g, why, SLICE_NONE);
}

/* The request is complete: what was needed to make it so can go. */
static bool request_done(struct guest *g, struct slice session)
{
    struct connecting *c = g->connecting;
    struct buf info;
    buf_init(&info, REQUEST_MAX);
    term_put_map(&info, c->info_pairs + (session.len > 0));
    term_put_raw(&info, buf_slice(&c->info));
    if (session.len)
        pair_term(&info, "session", session);
    bool kept =
        buf_ok(&info) && keep(g, (struct slice[4]){buf_slice(&c->params), buf_slice(&info), SLICE_NONE, SLICE_NONE});
    buf_fini(&info);
    buf_fini(&c->session);
    return kept;
}

static void on_session(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct hosted *h = owner;
    struct guest *g = slots_get(&h->guests, tag);
    struct slice session;
    if (!g)
        return;
    g->connecting->call = HANDLE_NONE;
    if (outcome != CALL_RETURN || !term_map_get(value, "session", &session))
        try_next(g, outcome, value);
    else if (request_done(g, session))
        ask_connect(g);
    else
        refuse_with(g, 503);
}

/* H-026: the node reads its own cookie, and checks that the page which connects is its own, too. */
static void ask_session(struct guest *g)
{
    struct connecting *c = g->connecting;
    const struct app_node *n = c->turn.node;
    struct buf *out = NULL;
    if (n->learnt)
        out = node_call(n, "Elixir.Phoenix.Socket.Transport", "connect_info", n->learnt->connect_info_4 ? 4 : 3);
    const struct node_socket *s = node_socket(n, g->host);
    struct slice check = SLICE_NONE;
    bool unchecked = s && option_get(buf_slice(&options_for(s, c->polls)->all), "check_csrf", &check) &&
                     term_is_atom(check, "false");
    if (out) {
        term_put_raw(out, buf_slice(&c->conn));
        term_put_atom(out, n->learnt->endpoint);
        term_put_list(out, 1);
        term_put_raw(out, buf_slice(&c->session));
        term_put_nil(out);
        if (n->learnt->connect_info_4)
            term_put_list(out, unchecked);
        if (n->learnt->connect_info_4 && unchecked) {
            prop_atom(out, "check_csrf", "false");
            term_put_nil(out);
        }
        c->call = node_commit(n, CONNECT_MS, on_session, g->h, g->self);
    }
    if (c->call == HANDLE_NONE)
        try_next(g, CALL_BUSY, SLICE_NONE);
}

static void run(struct turn *t)
{
    struct guest *g = container_of(t, struct connecting, turn)->guest;
    if (g->connecting->session.len)
        ask_session(g);
    else
        ask_connect(g);
}

/* ---- beginnings ---- */

static struct connecting *connecting_new(struct guest *g, uint64_t ticket)
{
    struct connecting *c = calloc(1, sizeof(*c));
    if (!c)
        return NULL;
    c->guest = g;
    c->ticket = ticket;
    c->polls = g->transport && strcmp(g->transport->ops->name, "longpoll") == 0;
    buf_init(&c->params, REQUEST_MAX);
    buf_init(&c->info, REQUEST_MAX);
    buf_init(&c->session, REQUEST_MAX);
    buf_init(&c->conn, REQUEST_MAX);
    g->connecting = c;
    return c;
}

static struct guest *guest_new(struct hosted *h, struct guest_host *host, uint64_t ticket)
{
    struct guest *g = calloc(1, sizeof(*g));
    if (!g)
        return NULL;
    g->h = h;
    g->host = host;
    list_init(&g->of_node);
    g->self = slots_add(&h->guests, g);
    if (g->self != HANDLE_NONE && connecting_new(g, ticket))
        return g;
    slots_remove(&h->guests, g->self);
    free(g);
    return NULL;
}

/* Any node that has told of the socket: what a request has to bring is the same for all but in the middle of a deploy.
 */
static const struct app_node *any_node(const struct guest_host *host)
{
    const struct app *app = host->app;
    for (uint32_t i = 0; i < app->nodes_count; i++)
        if (node_socket(app->nodes[i], host))
            return app->nodes[i];
    return NULL;
}

static bool has_cookie(const struct http_head *h)
{
    uint32_t pos = 0;
    struct slice value;
    return http_header_next(h, "cookie", &pos, &value);
}

/* Everything that is read from the request, which goes. Returns the status to refuse it with; 0: none. */
static bool is_polled(const struct http_head *h)
{
    struct slice path = h->path, part, last = SLICE_NONE;
    while ((part = http_path_part(&path)).len)
        last = part;
    return slice_is(last, "longpoll");
}

static unsigned take_request(struct guest *g, const struct http_head *h, const struct client_source *from)
{
    struct connecting *c = g->connecting;
    const struct app_node *n = any_node(g->host);
    struct slice session = SLICE_NONE, auth, handler[3];
    struct buf token;
    if (!n) {
        app_hasten(g->host->app);
        return 503;
    }
    const struct node_socket *s = node_socket(n, g->host);
    c->polls = is_polled(h);
    const struct slice options = buf_slice(&options_for(s, c->polls)->all);
    buf_init(&token, TOKEN_MAX);
    bool with_token = option_get(options, "auth_token", &auth) && term_is_atom(auth, "true");
    const char *refused = with_token ? edge_offered_token(h, &token) : NULL;
    if (!refused && request_put_params(&c->params, h, g->host) != BG_OK)
        refused = "the parameters are not acceptable";
    if (!refused) {
        c->info_pairs = request_put_info(&c->info, options, h, from, buf_slice(&token), &session);
        if (session.len && has_cookie(h))
            term_put_raw(&c->session, session);
        if (c->session.len || has_error_handler(s, handler))
            request_put_conn(&c->conn, n, h, from, buf_slice(&c->params));
    }
    buf_fini(&token);
    if (refused) {
        edge_refused(&g->host->config, g->h->o.metrics, refused);
        return 403;
    }
    bool whole = buf_ok(&c->params) && buf_ok(&c->info) && buf_ok(&c->session) && buf_ok(&c->conn);
    /* No cookie, no session: nobody has to be asked for that. */
    if (whole && !c->session.len)
        whole = request_done(g, session.len ? SLICE_LIT("w\3nil") : SLICE_NONE);
    return whole ? 0 : 503;
}

handle_t guest_connect(void *ctx, struct guest_host *host, const struct http_head *h, const struct client_source *from,
                       uint64_t ticket, unsigned *status)
{
    struct guest *g = guest_new(ctx, host, ticket);
    *status = g ? take_request(g, h, from) : 503;
    if (*status) {
        if (g)
            guest_end(g);
        return HANDLE_NONE;
    }
    handle_t self = g->self;
    g->client = from->at ? gate_asker(from->at)->id : 0;
    g->connecting->starting = true;
    turn_connect(&g->connecting->turn, g, run);
    g->connecting->starting = false;
    if (!g->connecting->failed)
        return self;
    *status = 503;
    guest_end(g);
    return HANDLE_NONE;
}

void guest_move(struct guest *g)
{
    if (g->connecting)
        return;
    metric_inc(g->h->o.metrics, METRIC_HOSTED_MOVES);
    guest_lose_node(g);
    if (connecting_new(g, HANDLE_NONE))
        turn_connect(&g->connecting->turn, g, run);
    else
        transport_close(g->transport, CLOSE_SERVER_ERROR);
}
