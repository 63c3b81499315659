/*
 * http_server.c: see http_server.h. Most connections are for one request: clients that matter become WebSockets with
 * it, and for probes and the console page a new connection each is cheap enough. Long polling keeps its connections.
 *
 * Requests cannot be confused with each other: of a request exactly its head and its body are taken out of the socket,
 * so what is behind them is read when the answer has been written, as a new request. Where a body is not read to its
 * end, or its length is in doubt, the connection ends with the answer.
 *
 * Invariants: a client lives on one of three lists from http_server_adopt() to client_end(): `reading` while its
 * request head is not complete, then `answering`, and `kept` until the next request begins. Its deadline is armed all
 * that time, except while somebody holds it who has a deadline of his own: so nobody who says nothing (or reads
 * nothing) stays longer than the handshake's time per step. It keeps its place at the gate until it ends or becomes a
 * WebSocket, which takes the place over.
 */
#include "net/http_server.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/list.h"
#include "base/log.h"
#include "base/slots.h"

enum {
    READ_STEP = 2048,
    LINGER_BYTES = 256 * 1024, /* of an unread body, swallowed so that the answer is not lost to a reset */
    READ_AT_LEAST = 16 * 1024, /* of an answer, within the handshake's time */
    BODY_STEP = 64 * 1024,     /* of a body, in one turn of the loop */
    HELD_MAX = 1 << 20
};
#define KEPT_US UINT64_C(75000000) /* between two requests; longer than nginx keeps an upstream (60 s) */

enum client_state { READING, READING_BODY, HELD, WRITING, LINGERING, KEPT, GONE };

struct http_client {
    struct http_server *server;
    struct list node;
    uv_poll_t poll;
    struct timer deadline;
    enum client_state state;
    bool late; /* beyond its time in a dry run */
    int fd;
    struct buf in;
    struct buf body;
    size_t body_len; /* all of it */
    struct buf out;
    size_t sent;
    size_t swallowed;
    size_t counted; /* bytes of body and out, in the common room for messages */
    struct client_source source;
    struct ip_address address; /* of the source as the connection told it: each request may come from another client */
    bool tls;
    bool seated;         /* the connection itself has its place at the gate; else each request has */
    bool may_keep;       /* the request at hand leaves the connection fit for another */
    bool keep;           /* and its answer wants that */
    handle_t held;       /* while HELD, and while an answer is written that is given back otherwise */
    uint32_t given_back; /* the bytes of out in front of its body */
    http_gone_fn *gone;
    void *gone_ctx;
    uint64_t tag;
};

struct http_server {
    struct http_options o;
    struct list reading;   /* oldest first */
    struct list answering; /* and such as are HELD or GONE */
    struct list kept;      /* between two requests, for longest first */
    uint32_t pending;      /* on reading */
    uint32_t count;        /* not GONE */
    struct slots held;
    struct http_client *asking; /* whose request() is running */
    bool keep_none;
};

/* --- one client --------------------------------------------------------------------------------------------------- */

static bool client_refused(const struct http_client *c, enum limit which)
{
    return limit_refuse(c->server->o.limits, which, 0, slice_str(c->source.text));
}

/* Bytes of its body, or of its answer: they count against the address, as long as that is at the gate. */
static void client_count(struct http_client *c, size_t now)
{
    struct common *all = c->server->o.messages;
    size_t more = now - c->counted; /* less is more than SIZE_MAX: the sums come out right */
    if (!all)
        return;
    all->used += more;
    if (c->source.at)
        gate_asker(c->source.at)->held[all->kind] += (uint32_t)more;
    c->counted = now;
}

static void client_leave(struct http_client *c)
{
    client_count(c, 0);
    gate_leave(c->server->o.gate, &c->source, c->server->o.timers->now_us);
}

static void client_closed(uv_handle_t *handle)
{
    struct http_client *c = handle->data;
    buf_fini(&c->in);
    buf_fini(&c->body);
    buf_fini(&c->out);
    free(c);
}

/* The only way from one state to another. */
static void client_enter(struct http_client *c, enum client_state state)
{
    struct http_server *s = c->server;
    s->pending += (state == READING) - (c->state == READING);
    list_remove(&c->node);
    if (state != GONE)
        list_append(state == READING ? &s->reading : state == KEPT ? &s->kept : &s->answering, &c->node);
    c->state = state;
}

/* What is not yet written of an answer that somebody wants back. */
static struct slice unsent_answer(const struct http_client *c)
{
    return c->state == WRITING ? slice_make(c->out.data + c->given_back, c->out.len - c->given_back) : SLICE_NONE;
}

/* Lets go of the client. keep_fd: the descriptor, and the place at the gate, now belong to somebody else. */
static void client_end(struct http_client *c, bool keep_fd)
{
    if (c->state == GONE)
        return;
    if (slots_remove(&c->server->held, c->held) && c->gone)
        c->gone(c->gone_ctx, c->tag, unsent_answer(c));
    client_enter(c, GONE);
    c->server->count--;
    if (!keep_fd)
        client_leave(c);
    timer_disarm(c->server->o.timers, &c->deadline);
    uv_poll_stop(&c->poll);
    if (!keep_fd)
        close(c->fd);
    c->fd = -1;
    uv_close((uv_handle_t *)&c->poll, client_closed);
}

/* In a dry run the client gets the longest time that can be configured, once. */
static void on_deadline(struct timer *t)
{
    struct http_client *c = container_of(t, struct http_client, deadline);
    enum limit which = c->state == READING_BODY ? LIMIT_MESSAGE_TIME : LIMIT_HANDSHAKE;
    if ((c->state == READING || c->state == READING_BODY) && !c->late && !client_refused(c, which)) {
        c->late = true;
        timer_arm_in(c->server->o.timers, t, LIMIT_HANDSHAKE_DRY_US);
        return;
    }
    client_end(c, false);
}

static void arm_limit(struct http_client *c, enum limit which)
{
    timer_arm_in(c->server->o.timers, &c->deadline, (uint64_t)c->server->o.limits->value[which] * 1000);
}

static void arm_deadline(struct http_client *c)
{
    arm_limit(c, LIMIT_HANDSHAKE);
}

/* The answer is out: FIN, then what the client still sends is swallowed until it closes too. Closing with unread bytes
 * would send a reset, which may overtake the answer. */
static void linger(struct http_client *c)
{
    char bin[READ_STEP];
    ssize_t n = 1;
    if (c->state != LINGERING) {
        client_enter(c, LINGERING);
        shutdown(c->fd, SHUT_WR);
    }
    while (n > 0 && c->swallowed < LINGER_BYTES) {
        n = recv(c->fd, bin, sizeof(bin), 0);
        if (n > 0)
            c->swallowed += (size_t)n;
    }
    if (n < 0 && errno == EAGAIN)
        return;
    client_end(c, false);
}

static void on_client(uv_poll_t *poll, int status, int events);

/* Behind the answer the next request may follow, of another client if a proxy speaks for many. */
static void client_next(struct http_client *c)
{
    if (!c->seated)
        client_leave(c);
    client_count(c, 0);
    client_source_set(&c->source, &c->address);
    c->source.tls = c->tls;
    c->source.kept = true;
    buf_fini(&c->in);
    buf_fini(&c->body);
    buf_fini(&c->out);
    c->sent = c->body_len = 0;
    c->late = c->keep = false;
    client_enter(c, KEPT);
    timer_arm_in(c->server->o.timers, &c->deadline, KEPT_US);
}

static void client_write(struct http_client *c)
{
    while (c->sent < c->out.len) {
        ssize_t n = send(c->fd, c->out.data + c->sent, c->out.len - c->sent, MSG_NOSIGNAL);
        if (n < 0 && errno == EAGAIN) {
            uv_poll_start(&c->poll, UV_WRITABLE, on_client);
            return;
        }
        if (n < 0) {
            client_end(c, false);
            return;
        }
        if (c->sent / READ_AT_LEAST != (c->sent + (size_t)n) / READ_AT_LEAST)
            arm_deadline(c);
        c->sent += (size_t)n;
    }
    if (slots_remove(&c->server->held, c->held))
        c->held = HANDLE_NONE;
    uv_poll_start(&c->poll, UV_READABLE, on_client);
    if (c->keep && !c->server->keep_none)
        client_next(c);
    else
        linger(c);
}

static const char *reason_phrase(unsigned status)
{
    static const struct {
        unsigned status;
        const char *phrase;
    } phrases[] = {
        {200, "OK"},
        {400, "Bad Request"},
        {401, "Unauthorized"},
        {403, "Forbidden"},
        {404, "Not Found"},
        {405, "Method Not Allowed"},
        {411, "Length Required"},
        {413, "Content Too Large"},
        {414, "URI Too Long"},
        {429, "Too Many Requests"},
        {431, "Request Header Fields Too Large"},
        {500, "Internal Server Error"},
        {503, "Service Unavailable"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(phrases); i++) {
        if (phrases[i].status == status)
            return phrases[i].phrase;
    }
    return "Unknown";
}

static void put_response(struct buf *out, const struct http_response *res, bool head_only, bool keep)
{
    char date[40];
    time_t now = time(NULL);
    struct tm tm;
    strftime(date, sizeof(date), "%a, %d %b %Y %H:%M:%S GMT", gmtime_r(&now, &tm));
    buf_printf(out, "HTTP/1.1 %u %s\r\ndate: %s\r\ncontent-length: %zu\r\n", res->status, reason_phrase(res->status),
               date, res->body.len);
    if (res->content_type)
        buf_printf(out, "content-type: %s\r\nx-content-type-options: nosniff\r\n", res->content_type);
    if (res->status == 405)
        buf_puts(out, "allow: GET, HEAD\r\n");
    buf_add_slice(out, buf_slice(&res->headers));
    buf_printf(out, "cache-control: %s\r\n%s\r\n",
               res->cache_control ? res->cache_control : "max-age=0, private, must-revalidate",
               keep ? "" : "connection: close\r\n");
    if (!head_only)
        buf_add_slice(out, buf_slice(&res->body));
}

static void client_answer(struct http_client *c, const struct http_response *res, bool head_only)
{
    c->keep = res->keep && c->may_keep && !c->server->keep_none;
    put_response(&c->out, res, head_only, c->keep);
    if (!buf_ok(&c->out)) {
        client_end(c, false);
        return;
    }
    c->given_back = (uint32_t)(c->out.len - (head_only ? 0 : res->body.len));
    client_count(c, c->out.len);
    client_enter(c, WRITING);
    arm_deadline(c);
    client_write(c);
}

static void client_refuse(struct http_client *c, const char *answer)
{
    buf_puts(&c->out, answer);
    client_enter(c, WRITING);
    client_write(c);
}

static const char go_on[] = "HTTP/1.1 100 Continue\r\n\r\n";
/* What is not HTTP gets the answer that the recorded server gives. */
static const char bad_request[] = "HTTP/1.0 400 Bad Request\r\nconnection: close\r\n\r\n";
static const char head_too_large[] = "HTTP/1.1 431 Request Header Fields Too Large\r\ncontent-length: 0\r\n"
                                     "connection: close\r\n\r\n";

/* What came is no HTTP: mostly a port that is not the one that somebody meant. */
static void refuse_no_http(struct http_client *c)
{
    static const struct {
        struct slice begins;
        const char *hint;
    } known[] = {
        {SLICE_LIT("\x16\x03"), "this is TLS: set listen.tls_certificate, or let the proxy speak http to this port"},
        {SLICE_LIT("PROXY "), "this is the PROXY protocol: set listen.proxy_protocol"},
        {SLICE_LIT("\r\n\r\n\0\r\nQUIT\n"), "this is the PROXY protocol: set listen.proxy_protocol"},
        {SLICE_LIT("PRI * HTTP/2"), "this is HTTP/2: let the proxy speak HTTP/1.1"},
    };
    const char *hint = "only HTTP/1.1 is spoken here";
    for (size_t i = 0; i < ARRAY_SIZE(known); i++)
        if (c->in.len >= known[i].begins.len && memcmp(c->in.data, known[i].begins.ptr, known[i].begins.len) == 0)
            hint = known[i].hint;
    log_limited(LOG_WARNING, "edge", "not an HTTP request, refusing", "peer=%s hint=\"%s\"", c->source.text, hint);
    client_refuse(c, bad_request);
}

/* Mostly a token in a parameter. */
static void refuse_long_address(struct http_client *c)
{
    struct http_response res = {.status = 414};
    metric_inc(c->server->o.metrics, METRIC_HTTP_LONG_ADDRESSES);
    log_limited(LOG_WARNING, "edge", "URL too long, refusing",
                "peer=%s max_bytes=%d hint=\"with authToken phoenix.js sends a token in a header, not in the address\"",
                c->source.text, HTTP_TARGET_MAX);
    client_answer(c, &res, false);
}

/* Whether the head is within its limits. len: bytes of it that are here; rc: what the parser said, whose own bounds are
 * the largest values that can be configured, so that beyond them there is no room for a dry run. */
static bool head_is_sane(const struct http_client *c, size_t len, int rc, uint32_t headers)
{
    const struct client_limits *l = c->server->o.limits;
    if (rc == BG_ELIMIT) {
        bool refused = client_refused(c, len >= HTTP_HEAD_MAX ? LIMIT_HEAD_BYTES : LIMIT_HEADERS);
        (void)refused;
        return false;
    }
    if (len > l->value[LIMIT_HEAD_BYTES] && client_refused(c, LIMIT_HEAD_BYTES))
        return false;
    return rc != BG_OK || headers <= l->value[LIMIT_HEADERS] || !client_refused(c, LIMIT_HEADERS);
}

/* The watcher must be off the descriptor before somebody else watches it. */
static void client_upgrade(struct http_client *c, const struct http_head *h)
{
    const struct http_handlers *on = &c->server->o.handlers;
    int fd = c->fd;
    client_end(c, true);
    on->upgrade(on->ctx, fd, h, &c->source);
}

/* Asks what is to become of the client, and does it, unless it is held. refused: the status that has been decided. */
static void client_handle(struct http_client *c, const struct http_head *h, unsigned refused, bool again)
{
    const struct http_handlers *on = &c->server->o.handlers;
    struct http_response res = {.status = 500};
    buf_init(&res.body, 0);
    c->server->asking = c;
    bool upgrade = !refused && on->request(on->ctx, h, &c->source, again, &res);
    c->server->asking = NULL;
    if (refused)
        res.status = refused;
    if (c->held == HANDLE_NONE && upgrade)
        client_upgrade(c, h);
    else if (c->held == HANDLE_NONE)
        client_answer(c, &res, slice_is(h->method, "HEAD"));
    buf_fini(&res.body);
    buf_fini(&res.headers);
}

/* Whether a body of that length, as http_body_length() says, will be read: 0, or the status to refuse it with. */
static unsigned judge_body(struct http_client *c, int rc, size_t most)
{
    if (rc != BG_OK)
        return rc == BG_ELIMIT ? 411 : 400;
    return c->body_len > most && client_refused(c, LIMIT_MESSAGE_BYTES) ? 413 : 0;
}

static void client_request(struct http_client *c, const struct http_head *h)
{
    const struct http_handlers *on = &c->server->o.handlers;
    metric_inc(c->server->o.metrics, METRIC_HTTP_REQUESTS);
    unsigned refused = on->identify(on->ctx, h, &c->source);
    int rc = http_body_length(h, &c->body_len);
    size_t most = refused ? 0 : on->body(on->ctx, h);
    if (most)
        refused = judge_body(c, rc, most);
    bool reads = most && !refused && c->body_len;
    c->may_keep = rc == BG_OK && (reads || !c->body_len) && h->minor && !http_header_has(h, "connection", "close");
    if (!reads) {
        client_handle(c, h, refused, false);
        return;
    }
    client_enter(c, READING_BODY);
    arm_limit(c, LIMIT_MESSAGE_TIME);
    if (http_header_has(h, "expect", "100-continue")) /* nothing else is being sent: it fits */
        (void)!send(c->fd, go_on, sizeof(go_on) - 1, MSG_NOSIGNAL);
}

/* The request head is read again, as it was the first time. */
static void client_handle_again(struct http_client *c, bool again)
{
    struct http_head h;
    struct err e;
    size_t used;
    assert_always(http_head_parse(buf_slice(&c->in), &h, &used, &e) == BG_OK);
    client_handle(c, &h, 0, again);
}

/* Room for n more bytes of the body, within what is the address's share. */
static uint8_t *body_room(struct http_client *c, size_t n)
{
    const struct common *all = c->server->o.messages;
    bool fits = !all || !c->source.at || asker_fits(gate_asker(c->source.at), all, n);
    return fits ? buf_reserve(&c->body, n) : NULL;
}

/* Reads what is there of the body, and nothing behind it. */
static void client_read_body(struct http_client *c)
{
    size_t rest = c->body_len - c->body.len, n = rest < BODY_STEP ? rest : BODY_STEP;
    uint8_t *dst = body_room(c, n);
    if (!dst) {
        struct http_response res = {.status = 503};
        c->may_keep = false;
        client_answer(c, &res, false);
        return;
    }
    ssize_t got = recv(c->fd, dst, n, 0);
    if (got < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    if (got <= 0) {
        client_end(c, false);
        return;
    }
    c->body.len += (size_t)got;
    client_count(c, c->body.len);
    if (c->body.len < c->body_len)
        return;
    arm_deadline(c);
    client_handle_again(c, false);
}

handle_t http_server_hold(struct http_server *s, http_gone_fn *gone, void *ctx, uint64_t tag)
{
    struct http_client *c = s->asking;
    assert_always(c && c->held == HANDLE_NONE);
    c->held = slots_add(&s->held, c);
    if (c->held == HANDLE_NONE)
        return HANDLE_NONE;
    client_enter(c, HELD);
    c->gone = gone;
    c->gone_ctx = ctx;
    c->tag = tag;
    uv_poll_start(&c->poll, UV_DISCONNECT, on_client); /* what it may send already is left where it is */
    return c->held;
}

static struct http_client *held_client(const struct http_server *s, handle_t held)
{
    struct http_client *c = slots_get(&s->held, held);
    return c && c->state == HELD ? c : NULL;
}

void http_server_hold_long(struct http_server *s, handle_t held)
{
    struct http_client *c = held_client(s, held);
    if (!c)
        return;
    timer_disarm(s->o.timers, &c->deadline);
    buf_fini(&c->in);
    if (!c->body.len)
        client_leave(c);
}

struct slice http_server_body(const struct http_server *s)
{
    return buf_slice(&s->asking->body);
}

struct slice http_server_held_body(const struct http_server *s, handle_t held)
{
    const struct http_client *c = held_client(s, held);
    return c ? buf_slice(&c->body) : SLICE_NONE;
}

bool http_server_holds(const struct http_server *s, handle_t held)
{
    return slots_get(&s->held, held) != NULL;
}

const struct client_source *http_server_source(const struct http_server *s, handle_t held)
{
    const struct http_client *c = held_client(s, held);
    return c ? &c->source : NULL;
}

void http_server_drop(struct http_server *s, handle_t held)
{
    struct http_client *c = slots_get(&s->held, held);
    if (c)
        client_end(c, false);
}

/* The held client, which is held no longer; NULL when it has gone. */
static struct http_client *let_go(struct http_server *s, handle_t held)
{
    struct http_client *c = held_client(s, held);
    if (c) {
        slots_remove(&s->held, held);
        c->held = HANDLE_NONE;
    }
    return c;
}

void http_server_resume(struct http_server *s, handle_t held)
{
    struct http_client *c = let_go(s, held);
    if (c)
        client_handle_again(c, true);
}

/* Whoever has waited without a place at the gate needs it again for what comes next on this connection. */
static void take_seat(struct http_client *c)
{
    if (c->seated && !c->source.at && !gate_return(c->server->o.gate, &c->source, c->server->o.timers->now_us))
        c->may_keep = false;
}

void http_server_release(struct http_server *s, handle_t held, const struct http_response *res)
{
    bool back = res && res->give_back;
    struct http_client *c = back ? held_client(s, held) : let_go(s, held);
    if (!c)
        return;
    take_seat(c);
    if (res)
        client_answer(c, res, false);
    else
        client_upgrade(c, NULL);
}

/* Takes n bytes that were peeked at out of the socket. */
static bool take(struct http_client *c, size_t n)
{
    uint8_t *dst = buf_reserve(&c->in, n);
    if (!dst || recv(c->fd, dst, n, 0) != (ssize_t)n)
        return false;
    c->in.len += n;
    return true;
}

/* Reads as much of the head as is there, and not a byte more: bytes are peeked at first. */
static void client_read(struct http_client *c)
{
    struct http_head h;
    struct err e;
    size_t had = c->in.len, used = 0;
    uint8_t *dst = buf_reserve(&c->in, READ_STEP);
    ssize_t n = dst ? recv(c->fd, dst, READ_STEP, MSG_PEEK) : -1;
    if (n < 0 && dst && (errno == EAGAIN || errno == EINTR))
        return;
    if (n <= 0) {
        client_end(c, false);
        return;
    }
    /* Without the end of a line in them the new bytes end no head: byte by byte a long one would be read again each
     * time. */
    bool line = had + (size_t)n >= HTTP_HEAD_MAX || memchr(dst, '\n', (size_t)n);
    int rc = line ? http_head_parse(slice_make(c->in.data, had + (size_t)n), &h, &used, &e) : BG_EMORE;
    if (rc == BG_OK && used <= had) /* the empty line was there before: cannot be, it would have been answered */
        rc = BG_EINVAL;
    if (!take(c, rc == BG_OK ? used - had : (size_t)n)) {
        client_end(c, false);
        return;
    }
    if (rc == BG_ELIMIT && h.target_too_long)
        refuse_long_address(c);
    else if (!head_is_sane(c, c->in.len, rc, rc == BG_OK ? h.headers_count : 0))
        client_refuse(c, head_too_large);
    else if (rc == BG_OK)
        client_request(c, &h);
    else if (rc != BG_EMORE)
        refuse_no_http(c);
}

/* The first bytes of another request; or the end. */
static void client_read_next(struct http_client *c)
{
    client_enter(c, READING);
    arm_deadline(c);
    client_read(c);
}

static void on_client(uv_poll_t *poll, int status, int events)
{
    struct http_client *c = poll->data;
    (void)events;
    if (status < 0 || c->state == HELD)
        client_end(c, false);
    else if (c->state == READING)
        client_read(c);
    else if (c->state == READING_BODY)
        client_read_body(c);
    else if (c->state == KEPT)
        client_read_next(c);
    else if (c->state == WRITING)
        client_write(c);
    else if (c->state == LINGERING)
        linger(c);
}

/* --- the server --------------------------------------------------------------------------------------------------- */

/* Too many who have not said what they want: the one that has taken longest makes room. So whoever only opens
 * connections drives out his own, and whoever sends his request at once has it read. */
static void drop_oldest(struct http_server *s)
{
    if (s->pending <= s->o.limits->value[LIMIT_PENDING])
        return;
    struct http_client *oldest = container_of(s->reading.next, struct http_client, node);
    if (client_refused(oldest, LIMIT_PENDING))
        client_end(oldest, false);
}

void http_server_adopt(struct http_server *s, int fd, const struct client_source *from)
{
    struct http_client *c = calloc(1, sizeof(*c));
    if (!c || uv_poll_init(s->o.loop, &c->poll, fd) != 0) {
        struct client_source gone = *from;
        gate_leave(s->o.gate, &gone, s->o.timers->now_us);
        close(fd);
        free(c);
        return;
    }
    c->server = s;
    c->fd = fd;
    c->deadline.fn = on_deadline;
    c->source = *from;
    c->address = from->address;
    c->tls = from->tls;
    c->seated = from->at != NULL;
    buf_init(&c->in, HTTP_HEAD_MAX + READ_STEP);
    buf_init(&c->body, 0);
    buf_init(&c->out, 0);
    c->poll.data = c;
    list_append(&s->reading, &c->node);
    s->pending++;
    s->count++;
    timer_arm(s->o.timers, &c->deadline, from->accepted_us + (uint64_t)s->o.limits->value[LIMIT_HANDSHAKE] * 1000);
    uv_poll_start(&c->poll, UV_READABLE, on_client);
    drop_oldest(s);
}

void http_refuse(int fd, unsigned status)
{
    char bin[READ_STEP], text[160];
    int len = snprintf(text, sizeof(text),
                       "HTTP/1.1 %u %s\r\ncontent-length: 0\r\nretry-after: 5\r\nconnection: close\r\n\r\n", status,
                       reason_phrase(status));
    ssize_t ignored = send(fd, text, (size_t)len, MSG_NOSIGNAL);
    shutdown(fd, SHUT_WR);
    ignored = recv(fd, bin, sizeof(bin), 0);
    (void)ignored;
    close(fd);
}

struct http_server *http_server_new(const struct http_options *o)
{
    struct http_server *s = calloc(1, sizeof(*s));
    if (!s)
        return NULL;
    s->o = *o;
    list_init(&s->reading);
    list_init(&s->answering);
    list_init(&s->kept);
    slots_init(&s->held, HELD_MAX);
    return s;
}

void http_server_free(struct http_server *s)
{
    if (!s)
        return;
    while (!list_empty(&s->reading))
        client_end(container_of(s->reading.next, struct http_client, node), false);
    while (!list_empty(&s->answering))
        client_end(container_of(s->answering.next, struct http_client, node), false);
    while (http_server_make_room(s))
        ;
    slots_fini(&s->held);
    free(s);
}

void http_server_keep_none(struct http_server *s)
{
    s->keep_none = true;
    while (http_server_make_room(s))
        ;
}

bool http_server_make_room(struct http_server *s)
{
    if (list_empty(&s->kept))
        return false;
    client_end(container_of(s->kept.next, struct http_client, node), false);
    return true;
}

uint32_t http_server_count(const struct http_server *s)
{
    return s->count;
}
