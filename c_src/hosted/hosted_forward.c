/*
 * hosted_forward.c: forwards the requests that are no WebSocket handshakes. Nearly all are long polling, which Phoenix
 * does itself.
 *
 * The gateway reads the answers, and remembers each session's node by its token. A session is also a client of
 * the edge, so limits count it, operators see it and can disconnect it. Once it has ended, its polls get an empty 503,
 * which makes phoenix.js connect again at once. The edge answers a client that numbers its messages with 410 instead.
 */
#include "frames.h"
#include "outcome.h"
#include "polling.h"

#include <stdlib.h>

enum {
    SESSION_REQUESTS_MAX = 16, /* ample: phoenix.js has two at a time, and old versions one for each message */
    SESSION_IDLE_US = 15000000,
    LINES_FOLLOWED = 100, /* as many as Phoenix takes from one body */
    RESPONSE_HEADERS_MAX = 64 * 1024
};

struct poll_session {
    struct hosted *h;
    struct hosted_client *client; /* NULL once the session has ended */
    struct list requests;
    struct timer idle;
    handle_t watcher; /* monitor of the session's process; HANDLE_NONE if that is unknown or has ended */
    uint32_t requests_count;
    uint32_t token_len;
    char token[];
};

struct forward {
    struct exchange x;
    struct list of_session;
    struct poll_session *session; /* NULL if the request has no token that is known here */
    struct saved_request *request;
    uint64_t ticket;
    uint64_t replies_key; /* of its session in hosted.replies; 0 without a token */
    handle_t asked;
    struct remote_pid server; /* process of the session that the request opens, if the node has named it */
    struct buf id;
    struct buf body;
    bool off_route;
    char method[];
};

/* ---- responses ---- */

void forward_status(struct hosted *h, uint64_t ticket, unsigned status)
{
    app_clients_respond(h->o.edge, ticket, &(struct http_response){.status = status});
}

/* Fills in the headers and the body. Returns NULL, or why the response cannot be sent. */
static const char *fill_response(struct http_response *res, const struct item *response)
{
    if (response->number < 200 || response->number >= 1000)
        return "its status is not valid";
    if (!item_put_headers(response->headers, &res->headers))
        return buf_ok(&res->headers) ? "one of its headers is not valid" : "its headers are too large";
    buf_add_slice(&res->body, response->bytes);
    return buf_ok(&res->body) ? NULL : "there is no room for its body";
}

void forward_response(struct hosted *h, uint64_t ticket, const struct item *response, bool off_route)
{
    struct http_response res = {
        .status = (unsigned)response->number, .keep = response->number == 200, .verbatim = true, .compressible = true};
    if (off_route && response->number < 300) {
        forward_status(h, ticket, 404);
        return;
    }
    buf_init(&res.headers, RESPONSE_HEADERS_MAX);
    const char *fault = fill_response(&res, response);
    if (!fault) {
        app_clients_respond(h->o.edge, ticket, &res);
    } else {
        log_limited(LOG_WARNING, "hosted", "a response of the application cannot be sent",
                    "status=%u reason=\"%s\" hint=\"%s\"", res.status, fault,
                    "the client gets 500; check what the application answers to this socket's HTTP requests");
        if (!buf_ok(&res.headers) && h->o.limits)
            limit_report(h->o.limits, LIMIT_POLL_HEADERS, &(struct limit_hit){0});
        forward_status(h, ticket, 500);
    }
    buf_fini(&res.headers);
    buf_fini(&res.body);
}

/* ---- sessions ---- */

static void forward_free(struct forward *f)
{
    struct hosted *h = f->x.host->app->h;
    struct poll_session *s = f->session;
    exchange_end(&f->x);
    list_remove(&f->of_session);
    if (s && --s->requests_count == 0)
        timer_arm_in(h->o.timers, &s->idle, SESSION_IDLE_US);
    slots_remove(&h->asked, f->asked);
    free(f->request);
    buf_fini(&f->id);
    buf_fini(&f->body);
    free(f);
}

static void forward_fail(struct forward *f, unsigned status)
{
    forward_status(f->x.host->app->h, f->ticket, status);
    forward_free(f);
}

void session_disconnect(const struct app_node *n, struct remote_pid pid)
{
    struct buf *out = pid.creation ? node_begin(n, pid, LINK_PROTOCOL) : NULL;
    if (!out)
        return;
    term_put_map(out, 4);
    pair_atom(out, "__struct__", "Elixir.Phoenix.Socket.Broadcast");
    pair_text(out, "topic", "");
    pair_text(out, "event", "disconnect");
    pair_atom(out, "payload", "nil");
    (void)node_commit(n); /* Without it the session ends when nobody polls. */
}

static void stop_watching(struct poll_session *s, uint64_t idle_us)
{
    process_end_atom(s->h->o.processes, s->watcher, "normal");
    s->watcher = HANDLE_NONE;
    if (s->requests_count == 0)
        timer_arm_in(s->h->o.timers, &s->idle, idle_us);
}

void session_end(struct poll_session *s)
{
    s->client = NULL;
    stop_watching(s, SESSION_IDLE_US);
    metric_dec(s->h->o.metrics, METRIC_CLIENT_POLLING);
    for (struct list *it; (it = list_pop(&s->requests)) != NULL;)
        forward_fail(container_of(it, struct forward, of_session), 503);
}

static void session_free(struct poll_session *s)
{
    timer_disarm(s->h->o.timers, &s->idle);
    map_del(&s->h->sessions, slice_make(s->token, s->token_len));
    free(s);
}

/* Later polls with its token get Phoenix's own answer. */
static void session_forget(struct poll_session *s)
{
    if (s->client) {
        s->client->pid = (struct remote_pid){0};
        transport_close(s->client->transport, CLOSE_NORMAL);
    }
    session_free(s);
}

/* The session lives on the node, and other workers forward its requests. Those that are under way here get their
 * answers. */
bool session_release(struct hosted_client *c)
{
    struct poll_session *s = c->session;
    if (!s)
        return false;
    for (struct list *it = list_pop(&s->requests); it; it = list_pop(&s->requests))
        container_of(it, struct forward, of_session)->session = NULL;
    s->requests_count = 0;
    session_forget(s);
    return true;
}

bool session_awaits_reply(const struct poll_session *s)
{
    const struct replies_due *due = &s->h->replies;
    return replies_are_due(due, replies_due_key(due, slice_make(s->token, s->token_len)), s->h->o.timers->now_us);
}

/* A session whose process lives is not idle: its client polls through another gateway. */
static void on_idle(struct timer *t)
{
    struct poll_session *s = container_of(t, struct poll_session, idle);
    if (s->watcher == HANDLE_NONE)
        session_forget(s);
}

static void on_server_down(void *owner, handle_t self, handle_t monitor, struct slice reason)
{
    const struct poll_session *s = owner;
    (void)self;
    (void)monitor;
    /* The polls of a session that ends with its node get 503 for a while. */
    bool by_itself = !term_is_atom(reason, "noconnection") && !term_is_atom(reason, "shutdown");
    stop_watching(owner, by_itself && s->client->node ? 0 : SESSION_IDLE_US);
}

handle_t session_watch(const struct app_node *n, struct remote_pid pid, const struct process_ops *ops, void *owner)
{
    const struct hosted_options *o = &n->app->h->o;
    struct dist_link *l = cluster_link_by_handle(o->cluster, n->link);
    struct buf *term = &n->app->h->text;
    buf_reset(term);
    term_put_pid(term, &(struct term_pid){slice_str(n->at.name), pid.id, pid.serial, pid.creation});
    handle_t watcher = pid.creation && l && buf_ok(term) ? process_start(o->processes, ops, owner) : HANDLE_NONE;
    if (watcher != HANDLE_NONE && process_monitor(o->processes, watcher, l, buf_slice(term)) != HANDLE_NONE)
        return watcher;
    process_end_atom(o->processes, watcher, "normal");
    return HANDLE_NONE;
}

static void watch_server(struct poll_session *s, const struct app_node *n, struct remote_pid server)
{
    static const struct process_ops ops = {.kind = "poll_session", .exit = process_stay, .down = on_server_down};
    s->watcher = session_watch(n, server, &ops, s);
    if (s->watcher == HANDLE_NONE)
        stop_watching(s, SESSION_IDLE_US);
}

void sessions_fini(struct hosted *h)
{
    struct poll_session *s;
    for (size_t pos = 0; (s = map_next(&h->sessions, &pos, NULL)) != NULL;) {
        timer_disarm(h->o.timers, &s->idle);
        free(s);
    }
    map_fini(&h->sessions);
}

static void on_flush(struct transport *t, bool turn_ends)
{
    if (!turn_ends || t->state == TRANSPORT_OPEN)
        return;
    transport_gone(t);
    free(t);
}

static void on_close(struct transport *t, enum close_code code)
{
    (void)code;
    t->state = TRANSPORT_CLOSING;
    transport_want_flush(t);
}

static int on_tcp(const struct transport *t)
{
    (void)t;
    return -1;
}

static const struct transport_ops session_ops = {
    .name = "longpoll", .flush = on_flush, .close = on_close, .tcp = on_tcp};

/* Returns false if a limit refuses the client, or without memory. */
static bool session_open(const struct forward *f, struct app_node *n, struct slice token)
{
    struct hosted *h = n->app->h;
    struct poll_session *s = map_get(&h->sessions, token) ? NULL : calloc(1, sizeof(*s) + token.len);
    struct hosted_client *c = s ? client_new(f->x.host, f->x.address) : NULL;
    if (!c) {
        free(s);
        return false;
    }
    char *at = s->token;
    c->x.lacks_cookie = f->x.lacks_cookie;
    s->h = h;
    s->token_len = (uint32_t)token.len;
    s->idle.fn = on_idle;
    s->client = c;
    list_init(&s->requests);
    c->session = s;
    c->pid = f->server;
    client_settle(c, n);
    metric_inc(h->o.metrics, METRIC_CLIENT_POLLING);
    if (map_put(&h->sessions, slice_keep(&at, token), s) != BG_OK) {
        client_end(c);
    } else if (app_clients_admit_session(h->o.edge, f->ticket,
                                         &(struct app_admission){.client = c, .id = buf_slice(&f->id)}, &session_ops)) {
        watch_server(s, n, f->server);
        return true;
    }
    session_free(s);
    return false;
}

/* ---- requests ---- */

static void follow_messages(struct hosted_client *c, struct slice messages)
{
    struct hosted *h = client_part(c);
    struct slice key, message;
    struct json_iter it;
    json_iter_init(&it, messages);
    while (json_iter_next(&it, &key, &message)) {
        metric_inc(h->o.metrics, METRIC_CLIENT_FRAMES_OUT);
        if (json_kind(message) == JSON_STRING)
            (void)topics_watch(c, false, json_string_in(message, &h->text));
    }
}

static void on_response(struct forward *f, struct app_node *n, const struct item *it)
{
    struct hosted *h = n->app->h;
    struct poll_session *s = f->session;
    struct poll_reply reply = {0};
    bool polled = !f->off_route && it->number == 200 && poll_reply_read(it->bytes, &reply);
    bool gone = polled && reply.status == 410;
    if (polled)
        replies_due_subtract(&h->replies, f->replies_key, reply.messages);
    if (gone && reply.token.len && !session_open(f, n, reply.token)) {
        struct http_response res = {0};
        http_poll_answer(&res, 500);
        app_clients_respond(h->o.edge, f->ticket, &res);
        buf_fini(&res.headers);
        buf_fini(&res.body);
    } else {
        forward_response(h, f->ticket, it, f->off_route);
    }
    if (!f->x.admits)
        count_poll(&f->x, (unsigned)(polled ? reply.status : it->number));
    else if (it->number >= 300 || reply.status == 403)
        admit_note_refusal(&f->x, n, it->number >= 300 ? (unsigned)it->number : 403, NULL);
    else if (gone)
        count_connect(&f->x, n, 101, NULL);
    forward_free(f);
    if (!s || !s->client || !polled)
        return;
    metric_add(h->o.metrics, METRIC_CLIENT_BYTES_OUT, it->bytes.len);
    follow_messages(s->client, reply.messages);
    if (gone)
        session_forget(s);
}

static void fail_on_node(struct forward *f, struct app_node *n, unsigned status)
{
    if (f->x.admits)
        count_connect(&f->x, status == 503 ? NULL : n, status, "no node has answered");
    else
        count_poll(&f->x, status);
    forward_fail(f, status);
}

static void on_item(struct exchange *x, struct app_node *n, const struct item *it)
{
    struct forward *f = container_of(x, struct forward, x);
    if (it->kind == ITEM_RESPONSE) {
        on_response(f, n, it);
    } else if (it->kind == ITEM_SESSION) {
        f->server = item_pid(it);
        buf_reset(&f->id);
        buf_add_slice(&f->id, it->bytes);
    } else if (it->kind == ITEM_UPGRADED) { /* The request was no valid handshake. */
        exchange_dismiss(n, it);
        forward_fail(f, 400);
    } else if (it->kind != ITEM_CREDIT) {
        fail_on_node(f, n, it->kind == ITEM_CLOSE ? 500 : 503);
    }
}

static void put_request(const struct exchange *x, struct buf *out)
{
    const struct forward *f = container_of(x, const struct forward, x);
    request_put(out, f->request, &(struct request_extra){.method = slice_str(f->method), .body = buf_slice(&f->body)});
}

static void on_failed(struct exchange *x)
{
    fail_on_node(container_of(x, struct forward, x), NULL, 503);
}

static void on_forget(struct exchange *x)
{
    forward_free(container_of(x, struct forward, x));
}

static const struct exchange_ops forward_ops = {put_request, on_item, on_failed, on_forget};

bool forward_awaits_reply(void *hosted, handle_t asked)
{
    const struct hosted *h = hosted;
    const struct exchange *x = slots_get(&h->asked, asked);
    if (!x || x->ops != &forward_ops)
        return false;
    return replies_are_due(&h->replies, container_of(x, const struct forward, x)->replies_key, h->o.timers->now_us);
}

/* The result is valid until h->text is used again. */
static struct slice token_of(struct hosted *h, const struct http_head *head)
{
    struct slice token;
    uint32_t pos = 0;
    if (http_header_next(head, "x-phoenix-longpoll-token", &pos, &token))
        return token;
    buf_reset(&h->text);
    return http_query_get(head->query, "token", &h->text) == BG_OK ? buf_slice(&h->text) : SLICE_NONE;
}

enum app_poll forward_polls(void *hosted, const struct http_head *head)
{
    struct hosted *h = hosted;
    if (!any_host_has_route(h, head->path) || http_header_has(head, "upgrade", "websocket"))
        return APP_POLL_NONE;
    struct slice token = token_of(h, head);
    const struct poll_session *s = token.len ? map_get(&h->sessions, token) : NULL;
    if (s)
        return s->client ? APP_POLL_SESSION : APP_POLL_ENDED;
    return token.len ? APP_POLL_UNKNOWN_TOKEN : APP_POLL_NONE;
}

/* A body is one message, or one on each line, of which the binary ones are in base64 and never joins. */
static void follow_body(struct hosted_client *c, struct slice body)
{
    struct metrics *m = client_part(c)->o.metrics;
    metric_add(m, METRIC_CLIENT_BYTES_IN, body.len);
    for (unsigned n = 0; body.len && n < LINES_FOLLOWED; n++) {
        const char *end = memchr(body.ptr, '\n', body.len);
        struct slice line = slice_make(body.ptr, end ? (size_t)(end - body.ptr) : body.len);
        body = end ? slice_make(end + 1, body.len - line.len - 1) : SLICE_NONE;
        metric_inc(m, METRIC_CLIENT_FRAMES_IN);
        if (json_kind(line) == JSON_ARRAY || json_kind(line) == JSON_OBJECT)
            inbound_message(c, FRAME_TEXT, line);
    }
}

static struct forward *forward_new(struct hosted *h, const struct app_request *req)
{
    struct slice method = req->head->method;
    struct forward *f = calloc(1, sizeof(*f) + method.len + 1);
    if (!f)
        return NULL;
    exchange_init(&f->x, &forward_ops, req->host, request_address(req));
    list_init(&f->of_session);
    slice_cstr(method, f->method, method.len + 1);
    f->ticket = req->ticket;
    exchange_note_credentials(&f->x, req);
    f->off_route = !host_has_route(req->host, req->head->path);
    f->request = request_save(req);
    f->asked = slots_add(&h->asked, &f->x);
    buf_add_slice(&f->body, req->body);
    if (f->request && f->asked != HANDLE_NONE && buf_ok(&f->body))
        return f;
    forward_free(f);
    return NULL;
}

static bool send_in_session(struct forward *f, struct poll_session *s)
{
    if (s->client && s->requests_count >= SESSION_REQUESTS_MAX)
        exchange_report(&f->x, s->client->transport, LIMIT_POLL_REQUESTS);
    if (!s->client || !s->client->node || s->client->x.host->app != f->x.host->app ||
        s->requests_count >= SESSION_REQUESTS_MAX || !exchange_send(&f->x, s->client->node))
        return false;
    f->session = s;
    s->requests_count++;
    list_append(&s->requests, &f->of_session);
    timer_disarm(s->h->o.timers, &s->idle);
    follow_body(s->client, buf_slice(&f->body));
    buf_fini(&f->body); /* No other node will get it. */
    return true;
}

/* Another worker or gateway has seen the session begin. Only its own node is sure to reach it, since the application's
 * nodes may not be connected. Returns NULL if that node is not ready. */
static struct app_node *node_of_token(const struct hosted_path *host, struct slice token)
{
    struct slice name = session_token_node(token, &host->app->h->names);
    struct app_node *n = name.len ? node_named(host->app, name) : NULL;
    return n && n->state == NODE_READY && host_is_on(host, n) ? n : NULL;
}

handle_t forward_request(struct hosted *h, const struct app_request *req, bool *waits)
{
    struct forward *f = forward_new(h, req);
    if (!f)
        return HANDLE_NONE;
    struct slice token = f->off_route ? SLICE_NONE : token_of(h, req->head);
    struct poll_session *s = token.len ? map_get(&h->sessions, token) : NULL;
    *waits = token.len > 0;
    if (!token.len) {
        exchange_admit(&f->x);
        return f->asked;
    }
    f->replies_key = replies_due_key(&h->replies, token);
    replies_due_add(&h->replies, f->replies_key, req->body, h->o.timers->now_us);
    if (!(s ? send_in_session(f, s) : exchange_send(&f->x, node_of_token(req->host, token)))) {
        forward_free(f);
        return HANDLE_NONE;
    }
    return f->asked;
}
