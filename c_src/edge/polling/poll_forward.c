/*
 * poll_forward.c: see poll_forward.h.
 *
 * Both sides have a table of the requests under way: `sent`, whose clients are held here, and `far`, whose clients are
 * held elsewhere. Between gateways all messages have one shape: {Kind, Ref, Path, Token, Body}, where Ref is the
 * sender's of the request. An answer that its client does not take comes back to the session's gateway, which finds the
 * session by the token. If the client goes while its answer is between the gateways, the session ends (L-043).
 * So that no later answer overtakes it, the session's next fetch waits until it has been recalled (L-057).
 *
 * A request with a number has a sixth element, a query with that number.
 *
 * A large answer travels in parts, one for each turn of the loop.
 * Whatever else concerns that fetch first sends the remaining parts, so nothing overtakes the answer.
 *
 * Invariant: a client that is held is answered when its answer comes, when the other gateway goes, or when it has taken
 * too long, whatever comes first.
 */
#include "edge/polling/poll_forward.h"

#include <stdlib.h>

#include "base/blob.h"
#include "base/slots.h"
#include "base/text.h"
#include "codec/term/term.h"
#include "edge/auth/upgrade.h"

enum { UNDER_WAY_MAX = 1 << 20, PATH_LEN_MAX = 255, GATEWAYS_MAX = 1000, PART_BYTES = 256 * 1024 };
#define LOOK_AGAIN_US UINT64_C(5000000)
#define WITHDRAW_US UINT64_C(3000000) /* for the session's gateway to confirm that a fetch is withdrawn */

/* Another gateway. */
struct gateway_known {
    struct list node;
    uint64_t id;
    size_t len;
    char name[];
};

/* Its client is held here. */
struct sent_request {
    struct poll_forwards *f;
    struct gateway_known *to;
    handle_t self;
    handle_t client;
    enum poll_kind kind;
    struct poll_number number;
    bool answered;  /* but its client has not taken all of it yet */
    bool withdrawn; /* see withdraw() */
    bool is_recall; /* It has no client: see poll_far_recall(). */
    struct poll_token token;
    struct timer timer;
    struct buf parts; /* of the answer */
    char path[PATH_LEN_MAX + 1];
};

/* Its client is held at the gateway `from`. */
struct far_request {
    uint64_t ref; /* that gateway's */
    struct poll_token token;
    struct buf body;
    bool answered;
    struct poll_forwards *f;
    struct blob *large; /* This answer is being sent in parts, */
    size_t sent;        /* of which so many bytes have gone. */
    struct timer timer;
    size_t from_len;
    char from[];
};

struct poll_forwards {
    struct poll_forward_options o;
    struct list known;
    uint32_t known_count;
    struct slots sent;
    struct slots far;
    uint64_t id;
    bool leaving;
};

enum message_kind { FETCH, SEND_LINES, SEND_FRAME, GONE, ANSWER, MESSAGES, RECALL, PART, MESSAGE_KINDS };
static const char *const kind_names[MESSAGE_KINDS] = {"fetch",  "lines",    "frame", "gone",
                                                      "answer", "messages", "recall", "part"};

struct message {
    enum message_kind kind;
    uint64_t ref;
    struct slice path, token, body;
    struct poll_number number;
};

/* --- messages ----------------------------------------------------------------------------------------------------- */

static enum poll_method method_of(const struct message *m)
{
    return m->kind == FETCH ? POLL_GET : POLL_POST;
}

static void put_number(struct buf *out, const struct message *m)
{
    struct buf query;
    buf_init(&query, 0);
    poll_number_put(&query, method_of(m), m->number);
    term_put_binary(out, buf_slice(&query));
    out->failed = out->failed || !buf_ok(&query);
    buf_fini(&query);
}

static bool tell(const struct poll_forwards *f, struct slice node, const struct message *m)
{
    uint8_t ref[8];
    struct buf out;
    buf_init(&out, 0);
    put_be64(ref, m->ref);
    term_put_tuple(&out, m->number.is_given ? 6 : 5);
    term_put_atom(&out, kind_names[m->kind]);
    term_put_binary(&out, slice_make(ref, sizeof(ref)));
    term_put_binary(&out, m->path);
    term_put_binary(&out, m->token);
    term_put_binary(&out, m->body);
    if (m->number.is_given)
        put_number(&out, m);
    bool sent = buf_ok(&out) && f->o.tell && f->o.tell(f->o.tell_ctx, node, buf_slice(&out));
    buf_fini(&out);
    return sent;
}

static int read_message(struct slice term, struct message *m)
{
    struct term_reader r = term_reader(term);
    struct slice kind, ref, query = SLICE_NONE;
    uint32_t arity;
    if (term_read_tuple(&r, &arity) != BG_OK || arity < 5 || arity > 6 || term_read_atom(&r, &kind) != BG_OK ||
        term_read_binary(&r, &ref) != BG_OK || ref.len != 8 || term_read_binary(&r, &m->path) != BG_OK ||
        term_read_binary(&r, &m->token) != BG_OK || term_read_binary(&r, &m->body) != BG_OK ||
        (arity == 6 && term_read_binary(&r, &query) != BG_OK))
        return BG_EINVAL;
    m->ref = get_be64((const uint8_t *)ref.ptr);
    for (m->kind = FETCH; m->kind < MESSAGE_KINDS; m->kind++)
        if (slice_is(kind, kind_names[m->kind]))
            return poll_number_read(query, method_of(m), &m->number) ? BG_OK : BG_EINVAL;
    return BG_EINVAL;
}

/* --- requests whose client is here -------------------------------------------------------------------------------- */

static struct gateway_known *gateway_of(const struct poll_forwards *f, uint64_t id)
{
    for (struct list *it = f->known.next; it != &f->known; it = it->next) {
        struct gateway_known *g = container_of(it, struct gateway_known, node);
        if (g->id == id)
            return g;
    }
    return NULL;
}

static struct slice name_of(const struct gateway_known *g)
{
    return slice_make(g->name, g->len);
}

static void sent_free(struct sent_request *q)
{
    slots_remove(&q->f->sent, q->self);
    timer_disarm(q->f->o.timers, &q->timer);
    buf_fini(&q->parts);
    free(q);
}

/* Sends a message about the request to the session's gateway. Only the request itself has its number. */
static bool tell_about(const struct sent_request *q, enum message_kind kind, struct slice path, struct slice body)
{
    struct buf token;
    buf_init(&token, 0);
    poll_token_put(&token, &q->token);
    bool is_request = kind != GONE && path.len;
    const struct message m = {
        kind, q->self, path, buf_slice(&token), body, is_request ? q->number : (struct poll_number){0}};
    bool sent = tell(q->f, name_of(q->to), &m);
    buf_fini(&token);
    return sent;
}

/* Tells the session's gateway that its client has gone, or the answer to it was lost. */
static void tell_gone(const struct sent_request *q, struct slice unsent)
{
    if (q->kind == POLL_FETCHES)
        tell_about(q, GONE, slice_str(q->path), unsent);
}

static void on_client_gone(void *ctx, uint64_t tag, struct slice unsent)
{
    struct poll_forwards *f = ctx;
    struct sent_request *q = slots_get(&f->sent, tag);
    if (!q)
        return;
    tell_gone(q, unsent);
    sent_free(q);
}

static const struct http_exchange_events client_events = {.gone = on_client_gone};

/* An answer that could be given back is under way until its client has taken it, which is mostly at once. */
static void look_again(struct sent_request *q)
{
    if (http_exchange_exists(*q->f->o.http, q->client))
        timer_arm_in(q->f->o.timers, &q->timer, LOOK_AGAIN_US);
    else
        sent_free(q);
}

static void end_recall(struct sent_request *q, bool is_late)
{
    const struct poll_forwards *f = q->f;
    struct poll_token token = q->token;
    sent_free(q);
    f->o.recalled(f->o.ctx, &token, is_late);
}

/* It does not answer: for the client the session is gone. */
static void give_up(struct sent_request *q)
{
    struct http_response res = {0};
    struct http_server *http = *q->f->o.http;
    handle_t client = q->client;
    http_poll_answer(&res, q->kind == POLL_FETCHES ? 500 : 410);
    sent_free(q);
    http_exchange_answer(http, client, &res);
    buf_fini(&res.headers);
    buf_fini(&res.body);
}

static void on_late(struct timer *t)
{
    struct sent_request *q = container_of(t, struct sent_request, timer);
    if (q->is_recall) {
        end_recall(q, true);
    } else if (q->answered) {
        look_again(q);
    } else {
        tell_gone(q, SLICE_NONE);
        give_up(q);
    }
}

static void send_away(struct sent_request *q);

static void on_answer(struct poll_forwards *f, const struct message *m, struct slice node)
{
    struct sent_request *q = slots_get(&f->sent, m->ref);
    struct http_response res = {.give_back = m->kind == MESSAGES};
    static const char good[] = "{\"status\":2"; /* 200 and 204, as http_poll_answer() has it */
    if (!q || q->answered || !slice_eq(name_of(q->to), node))
        return;
    if (m->kind == PART || q->parts.len || !buf_ok(&q->parts))
        buf_add_slice(&q->parts, m->body);
    if (m->kind == PART)
        return;
    if (q->is_recall) {
        end_recall(q, false);
        return;
    }
    res.large = q->parts.len ? blob_take(&q->parts) : NULL;
    if (!res.large && (q->parts.len || !buf_ok(&q->parts))) {
        on_late(&q->timer);
        return;
    }
    struct slice body = res.large ? res.large->bytes : m->body;
    if (q->withdrawn && m->kind == ANSWER) {
        blob_unref(res.large);
        send_away(q);
        return;
    }
    http_poll_answer(&res, 200);
    buf_reset(&res.body);
    if (!res.large)
        buf_add_slice(&res.body, body);
    res.keep = !q->withdrawn && body.len > sizeof(good) && memcmp(body.ptr, good, sizeof(good) - 1) == 0;
    q->answered = true;
    http_exchange_answer(*f->o.http, q->client, &res);
    q = slots_get(&f->sent, m->ref); /* it is free if the client has gone */
    if (q)
        look_again(q);
    blob_unref(res.large);
    buf_fini(&res.headers);
    buf_fini(&res.body);
}

/* Ending the connection gives back what it has not taken. */
static void on_recall(struct poll_forwards *f, const struct message *m, struct slice node)
{
    const struct sent_request *q = slots_get(&f->sent, m->ref);
    if (q && q->answered && slice_eq(name_of(q->to), node))
        http_exchange_drop(*f->o.http, q->client);
}

uint64_t poll_forwards_self(const struct poll_forwards *f)
{
    return f->id;
}

bool poll_forwards_knows(const struct poll_forwards *f, struct slice path, const struct poll_token *token)
{
    return gateway_of(f, token->gateway) && poll_token_is_signed(token, f->o.key, path);
}

static struct sent_request *sent_new(struct poll_forwards *f, enum poll_kind kind, struct slice path,
                                     const struct poll_token *token)
{
    struct sent_request *q = path.len <= PATH_LEN_MAX ? calloc(1, sizeof(*q)) : NULL;
    if (!q)
        return NULL;
    q->self = slots_add(&f->sent, q);
    if (q->self == HANDLE_NONE) {
        free(q);
        return NULL;
    }
    q->f = f;
    q->to = gateway_of(f, token->gateway);
    q->kind = kind;
    q->token = *token;
    q->timer.fn = on_late;
    memcpy(q->path, path.ptr, path.len);
    return q;
}

/* The client asks again at once, on another connection, and finds another gateway. */
static void put_away(struct http_response *res, const struct poll_token *token, struct poll_number ack)
{
    http_poll_answer(res, 200);
    res->keep = false;
    buf_reset(&res->body);
    buf_puts(&res->body, "{\"status\":204,\"token\":\"");
    poll_token_put(&res->body, token);
    buf_puts(&res->body, "\",\"messages\":[");
    poll_answer_end(&res->body, ack);
}

bool poll_forward(struct poll_forwards *f, const struct poll_request *req, struct http_response *res)
{
    static const enum message_kind as[] = {
        [POLL_FETCHES] = FETCH, [POLL_SENDS_LINES] = SEND_LINES, [POLL_SENDS_FRAME] = SEND_FRAME};
    struct http_server *http = *f->o.http;
    bool known = poll_forwards_knows(f, req->path, req->token), fetches = req->kind == POLL_FETCHES;
    if (known && f->leaving && fetches) {
        put_away(res, req->token, req->number);
        return true;
    }
    struct sent_request *q = known ? sent_new(f, req->kind, req->path, req->token) : NULL;
    if (!q)
        return false;
    q->number = req->number;
    if (!tell_about(q, as[req->kind], req->path, fetches ? SLICE_NONE : http_server_body(http))) {
        sent_free(q);
        return false;
    }
    q->client = http_exchange_open(http, &client_events, f, q->self);
    http_exchange_park(http, q->client, HTTP_PARK_WITH_BODY);
    timer_arm_in(f->o.timers, &q->timer, (uint64_t)f->o.wait_ms * 1000);
    return true;
}

static void send_away(struct sent_request *q)
{
    struct http_response res = {0};
    struct http_server *http = *q->f->o.http;
    handle_t client = q->client;
    put_away(&res, &q->token, q->number);
    sent_free(q);
    http_exchange_answer(http, client, &res);
    buf_fini(&res.headers);
    buf_fini(&res.body);
}

/* Messages for the fetch may be on their way here, so its client stays until we know (L-056). A GONE without a path
 * takes the fetch back. A FETCH without a path is refused at once, and that answer comes behind any messages. Gateways
 * of all releases treat both in this way. */
static void withdraw(struct sent_request *q)
{
    q->withdrawn = true;
    if (tell_about(q, GONE, SLICE_LIT(""), SLICE_NONE) && tell_about(q, FETCH, SLICE_LIT(""), SLICE_NONE))
        timer_arm_in(q->f->o.timers, &q->timer, WITHDRAW_US);
    else
        give_up(q);
}

void poll_forwards_leave(struct poll_forwards *f)
{
    uint32_t pos = 0;
    struct sent_request *q;
    f->leaving = true;
    while ((q = slots_next(&f->sent, &pos, NULL)) != NULL)
        if (q->kind == POLL_FETCHES && !q->answered && !q->withdrawn && !q->is_recall)
            withdraw(q);
}

/* --- requests whose client is elsewhere --------------------------------------------------------------------------- */

/* The table's handles, with a mark that http_server's cannot have. */
static handle_t mark(handle_t h)
{
    return h | (handle_t)1 << 31;
}

static struct far_request *far_get(const struct poll_forwards *f, handle_t far)
{
    return slots_get(&f->far, far & ~((handle_t)1 << 31));
}

/* Sends the next part of a large answer. If the link takes none, the other gateway gives up, and the session ends. */
static void send_part(struct far_request *q)
{
    struct slice rest = slice_drop(q->large->bytes, q->sent);
    bool last = rest.len <= PART_BYTES;
    const struct message m = {
        .kind = last ? MESSAGES : PART, .ref = q->ref, .body = slice_make(rest.ptr, last ? rest.len : PART_BYTES)};
    q->sent += m.body.len;
    if (tell(q->f, slice_make(q->from, q->from_len), &m) && !last)
        return;
    timer_disarm(q->f->o.timers, &q->timer);
    blob_unref(q->large);
    q->large = NULL;
}

static void send_all_parts(struct far_request *q)
{
    while (q && q->large)
        send_part(q);
}

static void on_next_part(struct timer *t)
{
    struct far_request *q = container_of(t, struct far_request, timer);
    send_part(q);
    if (q->large && timer_arm_in(q->f->o.timers, t, 1) != BG_OK)
        send_all_parts(q);
}

void poll_far_forget(struct poll_forwards *f, handle_t far)
{
    struct far_request *q = slots_remove(&f->far, far & ~((handle_t)1 << 31));
    send_all_parts(q);
    if (q)
        buf_fini(&q->body);
    free(q);
}

/* HANDLE_NONE without memory: the other gateway will give up. */
static handle_t far_new(struct poll_forwards *f, const struct message *m, const struct poll_token *token,
                        struct slice node)
{
    struct far_request *q = calloc(1, sizeof(*q) + node.len);
    if (!q)
        return HANDLE_NONE;
    q->f = f;
    q->timer.fn = on_next_part;
    q->ref = m->ref;
    q->token = *token;
    q->from_len = node.len;
    memcpy(q->from, node.ptr, node.len);
    buf_init(&q->body, 0);
    buf_add_slice(&q->body, m->body);
    handle_t h = buf_ok(&q->body) ? slots_add(&f->far, q) : HANDLE_NONE;
    if (h != HANDLE_NONE)
        return mark(h);
    buf_fini(&q->body);
    free(q);
    return HANDLE_NONE;
}

void poll_far_answer(struct poll_forwards *f, handle_t far, const struct http_response *res)
{
    struct far_request *q = far_get(f, far);
    if (!q)
        return;
    struct slice body = res->large ? res->large->bytes : buf_slice(&res->body);
    const struct message m = {.kind = res->give_back ? MESSAGES : ANSWER, .ref = q->ref, .body = body};
    struct poll_token token = q->token;
    q->answered = true;
    if (res->large && res->give_back) {
        q->large = blob_keep(res->large, &body);
        on_next_part(&q->timer);
        return;
    }
    bool told = tell(f, slice_make(q->from, q->from_len), &m);
    if (!told || !res->give_back)
        poll_far_forget(f, far);
    if (!told && res->give_back)
        f->o.gone(f->o.ctx, &token, HANDLE_NONE, body);
}

struct slice poll_far_body(const struct poll_forwards *f, handle_t far)
{
    const struct far_request *q = far_get(f, far);
    return q ? buf_slice(&q->body) : SLICE_NONE;
}

/* A FETCH without a path is refused at once, behind whatever is given back. Gateways that do not know RECALL answer it
 * too. */
bool poll_far_recall(struct poll_forwards *f, handle_t far)
{
    const struct far_request *was = far_get(f, far);
    struct gateway_known *g = was ? gateway_of(f, poll_gateway_id(f->o.key, slice_make(was->from, was->from_len))) : NULL;
    struct sent_request *q = g ? sent_new(f, POLL_FETCHES, SLICE_LIT(""), &was->token) : NULL;
    const struct message recall = {.kind = RECALL, .ref = was ? was->ref : 0};
    poll_far_forget(f, far);
    if (!q)
        return false;
    q->to = g;
    q->is_recall = true;
    if (tell(f, name_of(g), &recall) && tell_about(q, FETCH, SLICE_LIT(""), SLICE_NONE) &&
        timer_arm_in(f->o.timers, &q->timer, (uint64_t)f->o.wait_ms * 1000) == BG_OK)
        return true;
    sent_free(q);
    return false;
}

/* The unanswered request of that gateway with that reference. An answered one has all its parts sent. */
static handle_t far_find(const struct poll_forwards *f, struct slice node, uint64_t ref)
{
    uint32_t pos = 0;
    handle_t h;
    for (struct far_request *q; (q = slots_next(&f->far, &pos, &h));) {
        if (q->ref != ref || !slice_eq(slice_make(q->from, q->from_len), node))
            continue;
        if (!q->answered)
            return mark(h);
        send_all_parts(q);
    }
    return HANDLE_NONE;
}

/* --- the other gateways ------------------------------------------------------------------------------------------- */

void poll_forwards_hear(struct poll_forwards *f, struct slice node, struct slice term)
{
    static const enum poll_kind as[] = {
        [FETCH] = POLL_FETCHES, [SEND_LINES] = POLL_SENDS_LINES, [SEND_FRAME] = POLL_SENDS_FRAME};
    struct message m;
    struct poll_token token;
    if (read_message(term, &m) != BG_OK)
        return;
    if (m.kind == ANSWER || m.kind == MESSAGES || m.kind == PART) {
        on_answer(f, &m, node);
        return;
    }
    if (m.kind == RECALL) {
        on_recall(f, &m, node);
        return;
    }
    if (poll_token_parse(m.token, &token) != BG_OK)
        return;
    if (m.kind == GONE) {
        handle_t far = m.body.len ? HANDLE_NONE : far_find(f, node, m.ref);
        poll_far_forget(f, far);
        if (far != HANDLE_NONE || m.path.len) /* an answer to a withdrawn fetch still reaches its client */
            f->o.gone(f->o.ctx, &token, far, m.body);
        return;
    }
    handle_t far = far_new(f, &m, &token, node);
    if (far != HANDLE_NONE)
        f->o.request(f->o.ctx, &(struct poll_request){as[m.kind], m.path, &token, m.number}, far);
}

static void forget_gateway(struct poll_forwards *f, struct gateway_known *g)
{
    uint32_t pos = 0;
    struct sent_request *q;
    while ((q = slots_next(&f->sent, &pos, NULL)) != NULL)
        if (q->to == g && q->is_recall)
            end_recall(q, false);
        else if (q->to == g)
            give_up(q);
    list_remove(&g->node);
    f->known_count--;
    free(g);
}

static void know_gateway(struct poll_forwards *f, uint64_t id, struct slice node)
{
    struct gateway_known *g = f->known_count < GATEWAYS_MAX ? calloc(1, sizeof(*g) + node.len) : NULL;
    if (!g)
        return;
    g->id = id;
    g->len = node.len;
    memcpy(g->name, node.ptr, node.len);
    list_append(&f->known, &g->node);
    f->known_count++;
}

/* Who has asked from a gateway that goes is answered by nobody; the session's own window ends what waits for it. */
void poll_forwards_met(struct poll_forwards *f, struct slice node, bool up)
{
    uint64_t id = poll_gateway_id(f->o.key, node);
    struct gateway_known *g = gateway_of(f, id);
    if (g && !up)
        forget_gateway(f, g);
    else if (up && !g)
        know_gateway(f, id, node);
}

struct poll_forwards *poll_forwards_new(const struct poll_forward_options *o)
{
    struct poll_forwards *f = calloc(1, sizeof(*f));
    if (!f)
        return NULL;
    f->o = *o;
    f->id = poll_gateway_id(o->key, o->node);
    list_init(&f->known);
    slots_init(&f->sent, UNDER_WAY_MAX);
    slots_init(&f->far, UNDER_WAY_MAX);
    return f;
}

void poll_forwards_free(struct poll_forwards *f)
{
    uint32_t pos = 0;
    handle_t h;
    if (!f)
        return;
    for (struct list *it; (it = list_pop(&f->known));)
        free(container_of(it, struct gateway_known, node));
    for (struct sent_request *q; (q = slots_next(&f->sent, &pos, NULL));)
        sent_free(q);
    f->o.tell = NULL;
    for (pos = 0; slots_next(&f->far, &pos, &h);)
        poll_far_forget(f, h);
    slots_fini(&f->sent);
    slots_fini(&f->far);
    free(f);
}
