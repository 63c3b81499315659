/*
 * long_poll.c: see long_poll.h.
 *
 * A session begins with the first request of a client and lives as long as it fetches: while a fetch waits, and 1.5
 * windows longer (L-044). Nothing is lost on the way as far as we can know (L-043): messages leave the queue with an
 * answer, and an answer that the client's connection does not take comes back, to be the answer to the next fetch.
 * If the client numbers its messages, each answer is kept until a fetch acknowledges it (L-091).
 *
 * Messages that a client sends are taken within the same rates as those of a WebSocket. Where that has to wait, so does
 * the request that brought them, and those that came later wait behind it.
 *
 * Whatever is over for a client (no such session, closed, drained) is a status that makes every version of phoenix.js
 * connect and join again: 500 for who fetches (L-033), 410 for who sends (L-051).
 *
 * Invariants: at most one fetch waits, and at most one answer is under way or kept. A session is freed at the end of a
 * turn or by its timer, never from within somebody's transport_frame_end().
 */
#include "edge/polling/long_poll.h"

#include <openssl/evp.h>
#include <stdlib.h>

#include "base/blob.h"
#include "base/outcomes.h"
#include "base/slots.h"
#include "codec/text/base64.h"
#include "edge/auth/upgrade.h"
#include "kept_answer.h"
#include "net/throttle.h"

enum {
    SESSIONS_MAX = 1 << 20,
    ANSWER_BYTES = 256 * 1024, /* messages of one answer, unless a single one is longer */
    TURN_BYTES = 32 * 1024,    /* of a client's messages taken in one turn of the loop */
    TURN_LINES = 64
};
#define CLOSING_US UINT64_C(3000000) /* for a client to fetch what is left */
#define RECALLING (~(handle_t)0)     /* Another gateway may yet give an answer back, so no other one goes out. */

/* Whether the client numbers its messages. The first request with the session's token decides (L-096). */
enum numbering { NUMBERING_UNKNOWN, UNNUMBERED, NUMBERED };

struct poller {
    struct transport t;
    struct long_polls *all;
    const struct socket_config *config;
    handle_t self;
    handle_t fetch;           /* the request that waits for messages */
    handle_t answered;        /* the one whose answer is under way, or RECALLING */
    struct kept_answer *kept; /* the answer to the next fetch, unless that acknowledges it */
    struct client_buf *begun; /* one that ends within a long message; its `open` is the type of that */
    struct timer timer;      /* the end of the window while a fetch waits, else that of the session */
    struct throttle throttle;
    struct token_bucket fetches;
    struct sends *sends;       /* NULL: none wait */
    struct poll_counts counts; /* only of a NUMBERED session */
    uint32_t gathered;         /* whole messages in the answer that is being made */
    uint8_t numbering;         /* enum numbering */
    uint8_t secret[POLL_SECRET];
    uint8_t mac[POLL_MAC];
};

/* Requests with messages that have not all been taken, in the order in which they came. */
struct sends {
    struct timer timer;
    struct poller *of;
    struct list waiting;
};

struct send {
    struct list node;
    handle_t client;
    size_t at;                /* as far as its body has been taken */
    struct slice rest;        /* a copy of what was left of its body, which outlasts the connection (W-015) */
    struct poll_number first; /* of its messages */
    uint32_t count;           /* of those that have been taken or skipped */
    bool lines;
};

struct long_polls {
    struct long_poll_options o;
    struct slots sessions;
    struct poll_forwards *forwards;
    uint32_t waiting; /* sessions whose fetch is held here */
};

_Static_assert(sizeof(struct poller) <= 408, "with its socket and a held request it costs no more than two WebSockets");

static struct poller *poller_of(struct transport *t)
{
    return container_of(t, struct poller, t);
}

static struct timers *timers_of(const struct poller *s)
{
    return s->t.shared->o.timers;
}

static struct http_server *http_of(const struct poller *s)
{
    return *s->all->o.http;
}

/* Whoever waits, here or at another gateway. */
static void release(const struct poller *s, handle_t client, const struct http_response *res)
{
    if (poll_is_far(client))
        poll_far_answer(s->all->forwards, client, res);
    else if (http_of(s))
        http_exchange_answer(http_of(s), client, res);
}

/* The only place where s->fetch changes. */
static void set_fetch(struct poller *s, handle_t client)
{
    s->all->waiting -= s->fetch != HANDLE_NONE && !poll_is_far(s->fetch);
    s->all->waiting += client != HANDLE_NONE && !poll_is_far(client);
    s->fetch = client;
}

/* By `seq` a client sees that the number of its POST has reached the session (L-093). */
static void put_status(struct http_response *res, unsigned status, struct poll_number seq)
{
    http_poll_answer(res, status);
    if (status != 200 || !seq.is_given)
        return;
    buf_reset(&res->body);
    buf_printf(&res->body, "{\"status\":200,\"seq\":%llu}", (unsigned long long)seq.value);
}

static void answer_status(struct poller *s, handle_t client, unsigned status, struct poll_number seq)
{
    struct http_response res = {0};
    if (client == HANDLE_NONE)
        return;
    put_status(&res, status, seq);
    release(s, client, &res);
    buf_fini(&res.headers);
    buf_fini(&res.body);
}

/* --- the end ------------------------------------------------------------------------------------------------------ */

static struct asker *asker_of(const struct poller *s)
{
    return s->t.asker ? s->t.asker : &s->t.shared->others;
}

/* Bytes of a message that waits; less is more than SIZE_MAX, and the sums come out right. */
static void keep_bytes(struct poller *s, size_t more)
{
    client_bufs_keep(&s->t.shared->bufs, more);
    asker_of(s)->held[COMMON_MESSAGE_BYTES] += (uint32_t)more;
}

static void send_end(struct poller *s, struct send *send, unsigned status)
{
    list_remove(&send->node);
    keep_bytes(s, 0 - (sizeof(*send) + send->rest.len));
    answer_status(s, send->client, status, send->first);
    free(send);
}

static void end_sends(struct poller *s)
{
    if (!s->sends)
        return;
    while (!list_empty(&s->sends->waiting))
        send_end(s, container_of(s->sends->waiting.next, struct send, node), 410);
    timer_disarm(timers_of(s), &s->sends->timer);
    free(s->sends);
    s->sends = NULL;
}

static void poller_free(struct poller *s)
{
    handle_t client = s->fetch;
    slots_remove(&s->all->sessions, s->self);
    metric_dec(s->t.shared->o.metrics, METRIC_CLIENT_POLLING);
    set_fetch(s, HANDLE_NONE);
    answer_status(s, client, 500, (struct poll_number){0});
    end_sends(s);
    if (poll_is_far(s->answered))
        poll_far_forget(s->all->forwards, s->answered);
    timer_disarm(timers_of(s), &s->timer);
    kept_answer_drop(&s->kept);
    client_buf_put(&s->t.shared->bufs, &s->begun);
    transport_gone(&s->t);
    free(s);
}

/* Messages are lost, so the session ends. Those that wait are dropped: the client must see nothing behind the gap. */
static void end_with_loss(struct poller *s)
{
    transport_close(&s->t, CLOSE_SERVER_ERROR);
    client_buf_put(&s->t.shared->bufs, &s->t.out);
    kept_answer_drop(&s->kept);
    client_buf_put(&s->t.shared->bufs, &s->begun);
    transport_want_flush(&s->t);
}

/* Ends the session if a request is not of its kind, since that may be a copy which has lost its number (L-096). */
static bool keeps_numbering(struct poller *s, struct poll_number number)
{
    enum numbering shown = number.is_given ? NUMBERED : UNNUMBERED;
    if (s->numbering == NUMBERING_UNKNOWN)
        s->numbering = (uint8_t)shown;
    if (s->numbering == shown)
        return true;
    if (s->t.state == TRANSPORT_OPEN)
        log_limited(LOG_WARNING, "edge", "only some requests of a polling client have numbers, closing",
                    "conn=%u hint=\"a proxy may be dropping a part of the query\"", s->t.id);
    end_with_loss(s);
    return false;
}

/* --- fetching ----------------------------------------------------------------------------------------------------- */

/* The time for which a session lives without a fetch; one that is closing, until what is left has been fetched. */
static void arm_life(struct poller *s)
{
    uint64_t life_us = (uint64_t)s->config->poll_ms * 1500;
    timer_arm_in(timers_of(s), &s->timer, s->t.state == TRANSPORT_OPEN ? life_us : CLOSING_US);
}

static void put_token(struct buf *out, const struct poller *s)
{
    struct poll_token token = {.gateway = poll_forwards_self(s->all->forwards), .session = s->self};
    memcpy(token.secret, s->secret, sizeof(token.secret));
    memcpy(token.mac, s->mac, sizeof(token.mac));
    poll_token_put(out, &token);
}

static void put_answer_begin(struct buf *out, const struct poller *s, unsigned status)
{
    buf_printf(out, "{\"status\":%u,\"token\":\"", status);
    put_token(out, s);
    buf_puts(out, "\",\"messages\":[");
}

/* last is the number of the answer's last message, or else of the last one that the client has (L-090). */
static void put_answer_end(struct buf *out, const struct poller *s, uint64_t last)
{
    poll_answer_end(out, (struct poll_number){.value = last, .is_given = s->numbering != UNNUMBERED});
}

/* JSON in JSON. A piece may end within a character, so bytes are looked at, not text. */
static void put_escaped(struct buf *out, const uint8_t *p, size_t n)
{
    size_t from = 0;
    for (size_t i = 0; i < n; i++) {
        if (p[i] >= ' ' && p[i] != '"' && p[i] != '\\')
            continue;
        buf_add(out, p + from, i - from);
        if (p[i] < ' ')
            buf_printf(out, "\\u%04x", p[i]);
        else
            buf_putc(out, '\\');
        from = i + (p[i] < ' ');
    }
    buf_add(out, p + from, n - from);
}

/* Base64 of a message that comes in pieces. Padding shows that the last group has room, so that group is made anew. */
static void put_base64(struct buf *out, const uint8_t *p, size_t n)
{
    if (out->len && out->data[out->len - 1] == '=') {
        uint8_t group[3];
        size_t have = out->data[out->len - 2] == '=' ? 1 : 2;
        (void)EVP_DecodeBlock(group, out->data + out->len - 4, 4);
        for (; have < sizeof(group) && n > 0; n--)
            group[have++] = *p++;
        buf_truncate(out, out->len - 4);
        base64_encode(slice_make(group, have), out);
    }
    base64_encode(slice_make(p, n), out);
}

/* Appends whole frames of our own, as they would go over a WebSocket, as elements of a list (L-011, L-060). A message
 * may be in several fragments (RFC 6455 section 5.4): *open is the type of one that has begun, else 0. Control frames
 * are left out. Returns how many messages have ended. */
static uint32_t put_frames(struct buf *out, struct slice frames, int *open)
{
    uint32_t ended = 0;
    const uint8_t *p = (const uint8_t *)frames.ptr, *end = p + frames.len;
    while (p < end) {
        size_t len = p[1] < 126 ? p[1] : p[1] == 126 ? get_be16(p + 2) : (size_t)get_be64(p + 2);
        const uint8_t *payload = p + (p[1] < 126 ? 2 : p[1] == 126 ? 4 : 10);
        bool first = !*open, last = p[0] & 0x80;
        int type = first ? p[0] & 0x0f : *open;
        if (buf_ok(out) && (type == FRAME_TEXT || type == FRAME_BINARY)) {
            if (first && out->data[out->len - 1] != '[')
                buf_putc(out, ',');
            if (first)
                buf_puts(out, type == FRAME_TEXT ? "\"" : "{\"binary\":\"");
            (type == FRAME_TEXT ? put_escaped : put_base64)(out, payload, len);
            if (last)
                buf_puts(out, type == FRAME_TEXT ? "\"" : "\"}");
            ended += last;
        }
        *open = last ? 0 : type;
        p = payload + len;
    }
    return ended;
}

/* Moves messages from the queue to the answer, and of a long one only a piece. open and the result: as for put_frames(). */
static int put_messages(struct poller *s, struct buf *out, int open)
{
    struct client_buf *queue = s->t.out;
    size_t taken = 0;
    bool resumes = open != 0;
    while (queue && client_buf_left(queue) && taken < ANSWER_BYTES && (open || !resumes)) {
        struct slice frames = client_buf_next(&s->t.shared->bufs, queue, CLIENT_BUF_CHUNK);
        s->gathered += put_frames(out, frames, &open);
        client_buf_sent(queue, frames.len);
        taken += frames.len;
    }
    metric_add(s->t.shared->o.metrics, METRIC_CLIENT_BYTES_OUT, taken);
    if (queue && !client_buf_left(queue))
        client_buf_put(&s->t.shared->bufs, &s->t.out);
    else if (queue)
        client_buf_compact(&s->t.shared->bufs, queue);
    return open;
}

/* Without memory for that the body fails. */
static void keep_begun(struct poller *s, struct buf *body, int open)
{
    s->begun = client_buf_get(&s->t.shared->bufs, 0);
    body->failed = !s->begun;
    if (!s->begun)
        return;
    const struct buf empty = s->begun->b;
    s->begun->b = *body;
    s->begun->open = (size_t)open;
    *body = empty;
    client_buf_count(&s->t.shared->bufs, s->begun);
    transport_flush_later(&s->t);
}

/* Puts an answer with messages into the empty body. Returns false if it goes on in a later turn (W-071). What was begun
 * is forgotten if the rest of its message has been dropped, as for a client that reads too slowly. */
static bool put_answer(struct poller *s, struct buf *body)
{
    int open = s->begun && transport_unsent(&s->t) ? (int)s->begun->open : 0;
    if (open) {
        buf_fini(body);
        *body = s->begun->b;
        buf_init(&s->begun->b, 0);
    } else {
        put_answer_begin(body, s, 200);
    }
    client_buf_put(&s->t.shared->bufs, &s->begun);
    open = put_messages(s, body, open);
    if (open && buf_ok(body)) {
        keep_begun(s, body, open);
        return !s->begun;
    }
    s->counts.sent += s->gathered;
    s->gathered = 0;
    put_answer_end(body, s, s->counts.sent);
    return true;
}

static bool has_messages(const struct poller *s)
{
    return s->kept || s->t.out;
}

/* An answer that has probably arrived is only forgotten. The session ends if its client asks for it after all. */
static void on_kept_over_budget(struct unsent_reader *reader)
{
    const struct kept_answer *kept = container_of(reader, struct kept_answer, reader);
    struct poller *s = poller_of(kept->of);
    if (!transport_refused(&s->t, LIMIT_UNSENT))
        return;
    if (kept->is_missed)
        end_with_loss(s);
    else
        kept_answer_drop(&s->kept);
}

static const struct unsent_ops kept_ops = {.close = on_kept_over_budget};

/* Gives res the kept answer, or else a new one. Returns false if that goes on in a later turn. */
static bool fill_with_messages(struct poller *s, struct http_response *res)
{
    if (s->kept) {
        struct slice all = s->kept->body->bytes;
        res->large = blob_keep(s->kept->body, &all);
        s->kept->is_missed = false;
        if (s->numbering != NUMBERED)
            kept_answer_drop(&s->kept);
        return true;
    }
    if (!put_answer(s, &res->body))
        return false;
    if (s->numbering == NUMBERED || res->body.len > ANSWER_BYTES)
        res->large = blob_take(&res->body);
    if (s->numbering == NUMBERED)
        s->kept = kept_answer_new(&s->t, res->large, &kept_ops);
    return true;
}

/* Answers the fetch that waits: with what there is, or with nothing. */
static void answer_fetch(struct poller *s, bool messages)
{
    struct http_response res = {.give_back = messages};
    handle_t client = s->fetch;
    http_poll_answer(&res, 200);
    buf_reset(&res.body);
    if (!messages) {
        put_answer_begin(&res.body, s, 204);
        put_answer_end(&res.body, s, s->counts.acknowledged);
    } else if (!fill_with_messages(s, &res)) {
        buf_fini(&res.headers);
        buf_fini(&res.body);
        return;
    }
    s->answered = messages ? client : s->answered;
    set_fetch(s, HANDLE_NONE);
    arm_life(s);
    if (buf_ok(&res.body)) {
        release(s, client, &res);
    } else { /* they are lost: the client begins anew */
        answer_status(s, client, 500, (struct poll_number){0});
        transport_close(&s->t, CLOSE_SERVER_ERROR);
    }
    blob_unref(res.large);
    buf_fini(&res.headers);
    buf_fini(&res.body);
}

/* An answer did not arrive, so it is for the next fetch. It is empty if it has been lost between two gateways. A
 * session with numbers has its own copy, and its next fetch tells what is missing. */
static void take_back(struct poller *s, struct slice answer)
{
    if (s->numbering == NUMBERED) {
        if (s->kept)
            s->kept->is_missed = true;
        return;
    }
    struct blob *body = answer.len && !s->kept ? blob_keep(NULL, &answer) : NULL;
    struct kept_answer *kept = kept_answer_new(&s->t, body, &kept_ops);
    blob_unref(body);
    if (!kept) { /* it is lost; or no memory; or a second one: their order is lost */
        end_with_loss(s);
        return;
    }
    s->kept = kept;
    kept->is_missed = true;
    if (s->fetch != HANDLE_NONE)
        transport_want_flush(&s->t);
}

/* The connection of a fetch is gone, before its answer or within it. */
static void on_fetch_gone(void *ctx, uint64_t tag, struct slice unsent)
{
    struct long_polls *all = ctx;
    struct poller *s = slots_get(&all->sessions, tag);
    if (s && unsent.len) {
        take_back(s, unsent);
    } else if (s) {
        set_fetch(s, HANDLE_NONE);
        arm_life(s);
    }
}

static const struct http_exchange_events fetch_events = {.gone = on_fetch_gone};

/* config NULL: whatever the socket is. */
static struct poller *find(const struct long_polls *all, const struct socket_config *config,
                           const struct poll_token *token)
{
    bool ours = token->gateway == poll_forwards_self(all->forwards);
    struct poller *s = ours ? slots_get(&all->sessions, token->session) : NULL;
    bool right = s && (s->config == config || !config) &&
                 slice_eq_secret(slice_make(s->secret, POLL_SECRET), slice_make(token->secret, POLL_SECRET)) &&
                 slice_eq_secret(slice_make(s->mac, POLL_MAC), slice_make(token->mac, POLL_MAC));
    return right ? s : NULL;
}

bool long_poll_lives(const struct long_polls *all, const struct socket_config *config, const struct poll_token *token)
{
    return find(all, config, token) || poll_forwards_knows(all->forwards, slice_str(config->path), token);
}

/* A client that asks again has given up the last answer, unless it has taken it. */
static void recall_answer(struct poller *s)
{
    if (!poll_is_far(s->answered))
        http_exchange_drop(http_of(s), s->answered);
    else if (s->answered != RECALLING)
        s->answered = poll_far_recall(s->all->forwards, s->answered) ? RECALLING : HANDLE_NONE;
}

/* The gateway that has passed the last answer on need not be asked about it. */
static void forget_answer(struct poller *s)
{
    kept_answer_drop(&s->kept);
    if (!poll_is_far(s->answered) || s->answered == RECALLING)
        return;
    poll_far_forget(s->all->forwards, s->answered);
    s->answered = HANDLE_NONE;
}

/* Takes the number of a fetch. Returns false if the fetch is refused (L-091, L-092). */
static bool take_ack(struct poller *s, struct poll_number ack)
{
    if (!keeps_numbering(s, ack))
        return false;
    if (!ack.is_given)
        return true;
    enum poll_receipt receipt = poll_counts_acknowledge(&s->counts, ack.value);
    bool can_repeat = receipt == POLL_MISSED && s->kept;
    if (receipt == POLL_ARRIVED)
        forget_answer(s);
    else if (can_repeat)
        s->kept->is_missed = true;
    else if (receipt != POLL_STRAY)
        end_with_loss(s);
    return receipt == POLL_ARRIVED || can_repeat;
}

/* client asks for messages. One that does so without end is no client. One that resumes waits for none (L-094). */
static void fetch(struct poller *s, handle_t client, bool resumes)
{
    const struct token_rate *rate = &s->t.shared->o.limits->rate[LIMIT_MESSAGES];
    if (!token_bucket_try(&s->fetches, rate, timers_of(s)->now_us) && transport_refused(&s->t, LIMIT_FLOOD))
        transport_close(&s->t, CLOSE_POLICY);
    recall_answer(s);
    if (s->fetch != HANDLE_NONE)
        answer_fetch(s, false);
    set_fetch(s, client);
    bool has_news = has_messages(s) || s->t.state != TRANSPORT_OPEN;
    timer_arm_in(timers_of(s), &s->timer, resumes && !has_news ? 0 : (uint64_t)s->config->poll_ms * 1000);
    if (has_news)
        transport_want_flush(&s->t);
    else
        s->t.shared->o.handlers.caught_up(s->t.socket);
}

void long_poll_fetch(struct long_polls *all, const struct socket_config *config, const struct poll_token *token,
                     struct slice query, struct http_response *res)
{
    struct poller *s = find(all, config, token);
    struct poll_request req = {.kind = POLL_FETCHES, .path = slice_str(config->path), .token = token};
    http_poll_answer(res, 500); /* unless the client is held */
    if (!poll_number_read(query, POLL_GET, &req.number) || (!s && poll_forward(all->forwards, &req, res)))
        return;
    outcome_add(all->o.transports->o.metrics->outcomes,
                &(struct attempt){.kind = ATTEMPT_POLL, .name = slice_str(config->path)},
                s ? OUTCOME_OK : OUTCOME_REFUSED, "no connected gateway has the session");
    if (!s || !take_ack(s, req.number))
        return;
    handle_t client = http_exchange_open(http_of(s), &fetch_events, all, s->self);
    if (client == HANDLE_NONE)
        return;
    http_exchange_park(http_of(s), client, HTTP_PARK_POLL);
    fetch(s, client, req.number.resumes);
}

/* --- sending ------------------------------------------------------------------------------------------------------ */

/* The line that begins at *at, which moves behind it. */
static struct slice take_line(struct slice body, size_t *at)
{
    const char *from = body.ptr + *at, *lf = memchr(from, '\n', body.len - *at);
    size_t len = lf ? (size_t)(lf - from) : body.len - *at;
    *at += len + (lf != NULL);
    return slice_make(from, len && from[len - 1] == '\r' ? len - 1 : len);
}

/* L-046: what does not begin like JSON is a binary message in base64. What is neither is refused as any bad message. */
static void deliver(struct poller *s, struct slice message, bool line)
{
    struct buf bytes;
    buf_init(&bytes, 0);
    bool binary = line && message.ptr[0] != '[' && message.ptr[0] != '{' && base64_decode(message, &bytes) == BG_OK;
    if (binary)
        message = buf_slice(&bytes);
    if (message.len > s->config->max_frame_bytes && transport_refused(&s->t, LIMIT_MESSAGE_BYTES))
        transport_close(&s->t, CLOSE_TOO_BIG);
    else
        transport_deliver(&s->t, binary, message);
    buf_fini(&bytes);
}

/* Returns whether the next message of a request is to be delivered. A gap ends the session (L-093). */
static bool is_new(struct poller *s, struct send *send)
{
    if (!send->first.is_given)
        return true;
    enum poll_order order = poll_counts_receive(&s->counts, send->first.value + send->count++);
    if (order == POLL_GAP)
        transport_close(&s->t, CLOSE_PROTOCOL);
    return order == POLL_NEXT;
}

/* Takes messages of a body, until all are taken (then it returns true), or the client has sent too much, or enough for
 * one turn of the loop: then it goes on in *wait_us. */
static bool take_messages(struct poller *s, struct slice body, struct send *send, uint64_t *wait_us)
{
    const size_t until = send->at + TURN_BYTES;
    *wait_us = 0;
    for (int n = 0; send->at < body.len && s->t.state == TRANSPORT_OPEN; n++) {
        if (send->at >= until || n == TURN_LINES)
            return false;
        struct slice one = body;
        if (send->lines)
            one = take_line(body, &send->at);
        else
            send->at = body.len;
        if (!one.len)
            continue;
        enum throttle_verdict v = throttle_take(&s->throttle, &s->t, false, one.len, true);
        if (v == THROTTLE_CLOSE)
            transport_close(&s->t, CLOSE_POLICY);
        else if (is_new(s, send))
            deliver(s, one, send->lines);
        *wait_us = v == THROTTLE_HOLD ? throttle_debt_us(&s->throttle, &s->t) : 0;
        if (*wait_us)
            return false;
    }
    return true;
}

/* L-049, L-052. */
static unsigned taken_status(const struct poller *s)
{
    return s->t.state == TRANSPORT_OPEN ? 200 : 410;
}

static void on_sends_timer(struct timer *t)
{
    struct sends *sends = container_of(t, struct sends, timer);
    struct poller *s = sends->of;
    struct send *send = container_of(sends->waiting.next, struct send, node);
    uint64_t wait_us;
    s->throttle.let_go_us = timers_of(s)->now_us;
    if (take_messages(s, send->rest, send, &wait_us))
        send_end(s, send, taken_status(s));
    if (list_empty(&sends->waiting))
        end_sends(s);
    else
        timer_arm_in(timers_of(s), t, wait_us);
}

static struct sends *sends_new(struct poller *s, uint64_t wait_us)
{
    struct sends *sends = calloc(1, sizeof(*sends));
    if (!sends)
        return NULL;
    sends->of = s;
    sends->timer.fn = on_sends_timer;
    list_init(&sends->waiting);
    timer_arm_in(timers_of(s), &sends->timer, wait_us);
    return sends;
}

/* The request that is being worked on waits until the rest of its messages can be taken; client: from another gateway,
 * or HANDLE_NONE for one that is here. False without memory, or beyond the client's share of it. */
static bool send_waits(struct poller *s, struct slice body, const struct send *begun, handle_t client, uint64_t wait_us)
{
    const struct slice rest = slice_make(body.ptr + begun->at, body.len - begun->at);
    const size_t kept = sizeof(*begun) + rest.len;
    struct send *send = asker_fits(asker_of(s), &s->t.shared->bufs.kept, kept) ? malloc(kept) : NULL;
    if (!send)
        return false;
    if (!s->sends)
        s->sends = sends_new(s, wait_us);
    if (!s->sends) {
        free(send);
        return false;
    }
    char *text = (char *)(send + 1);
    *send = *begun;
    send->client = client;
    send->at = 0;
    send->rest = slice_keep(&text, rest);
    keep_bytes(s, kept);
    if (client == HANDLE_NONE) {
        send->client = http_exchange_open(http_of(s), NULL, NULL, 0);
        http_exchange_park(http_of(s), send->client, HTTP_PARK_COUNTED);
    }
    list_append(&s->sends->waiting, &send->node);
    return true;
}

/* Takes a client's messages. Returns the status to answer with, or 0: it waits for the answer. */
static unsigned take_send(struct poller *s, struct slice body, const struct poll_request *req, handle_t client)
{
    struct send send = {.first = req->number, .lines = req->kind == POLL_SENDS_LINES};
    uint64_t wait_us = 0;
    if (s->t.state != TRANSPORT_OPEN || !keeps_numbering(s, req->number))
        return 410;
    if (!s->sends && take_messages(s, body, &send, &wait_us))
        return taken_status(s);
    if (send_waits(s, body, &send, client, wait_us))
        return 0;
    transport_close(&s->t, CLOSE_TRY_LATER);
    return 410;
}

/* What goes to another gateway counts here, too: there may be no session any more that it would count against. */
static bool may_pass_on(const struct long_polls *all, const struct client_source *from)
{
    const struct transport_options *o = &all->o.transports->o;
    struct token_bucket *bytes = from->at ? gate_bytes(from->at) : NULL;
    uint32_t len = (uint32_t)http_server_body(*all->o.http).len;
    return !bytes || !gate_take_bytes(o->limits, bytes, o->timers->now_us, len) ||
           !limit_refuse(o->limits, LIMIT_ADDRESS_BYTES, 0, slice_str(from->text));
}

void long_poll_send(struct long_polls *all, const struct socket_config *config, const struct poll_token *token,
                    struct slice query, bool lines, const struct client_source *from, struct http_response *res)
{
    struct poller *s = find(all, config, token);
    struct poll_request req = {
        .kind = lines ? POLL_SENDS_LINES : POLL_SENDS_FRAME, .path = slice_str(config->path), .token = token};
    bool is_readable = poll_number_read(query, POLL_POST, &req.number);
    if (is_readable && !s && may_pass_on(all, from) && poll_forward(all->forwards, &req, res))
        return;
    unsigned status = is_readable && s ? take_send(s, http_server_body(http_of(s)), &req, HANDLE_NONE) : 410;
    if (status)
        put_status(res, status, req.number);
}

/* --- requests that came to another gateway ------------------------------------------------------------------------ */

static void answer_far(struct long_polls *all, handle_t far, unsigned status, struct poll_number seq)
{
    struct http_response res = {0};
    put_status(&res, status, seq);
    poll_far_answer(all->forwards, far, &res);
    buf_fini(&res.headers);
    buf_fini(&res.body);
}

static void on_far_request(void *ctx, const struct poll_request *req, handle_t far)
{
    struct long_polls *all = ctx;
    struct poller *s = find(all, NULL, req->token);
    bool fetches = req->kind == POLL_FETCHES;
    unsigned status = fetches ? 500 : 410;
    if (s && !slice_is(req->path, s->config->path))
        s = NULL;
    if (s && fetches && take_ack(s, req->number)) {
        fetch(s, far, req->number.resumes);
        return;
    }
    if (s && !fetches)
        status = take_send(s, poll_far_body(all->forwards, far), req, far);
    if (status)
        answer_far(all, far, status, req->number);
}

static void on_far_gone(void *ctx, const struct poll_token *token, handle_t far, struct slice unsent)
{
    struct long_polls *all = ctx;
    struct poller *s = find(all, NULL, token);
    if (s && !unsent.len && far == HANDLE_NONE)
        take_back(s, SLICE_NONE);
    else if (s && (unsent.len || s->fetch == far))
        on_fetch_gone(all, s->self, unsent);
}

static void on_recalled(void *ctx, const struct poll_token *token, bool is_late)
{
    struct poller *s = find(ctx, NULL, token);
    if (!s)
        return;
    s->answered = HANDLE_NONE;
    if (is_late)
        take_back(s, SLICE_NONE);
    transport_want_flush(&s->t);
}

/* --- the transport ------------------------------------------------------------------------------------------------ */

static void on_flush(struct transport *t, bool turn_ends)
{
    struct poller *s = poller_of(t);
    if (!turn_ends)
        return;
    if (t->state != TRANSPORT_OPEN) {
        transport_ended(t);
        end_sends(s);
    }
    if (s->answered == RECALLING)
        return;
    if (s->fetch != HANDLE_NONE && has_messages(s))
        answer_fetch(s, true);
    if (s->begun && s->fetch != HANDLE_NONE)
        return;
    if (t->state != TRANSPORT_OPEN && (s->fetch != HANDLE_NONE || !has_messages(s)))
        poller_free(s);
}

/* What is queued is still there for the next fetch, which comes soon or never. */
static void on_close(struct transport *t, enum close_code code)
{
    struct poller *s = poller_of(t);
    (void)code;
    t->state = TRANSPORT_CLOSING;
    transport_want_flush(t);
    if (s->fetch == HANDLE_NONE)
        timer_arm_in(timers_of(s), &s->timer, CLOSING_US);
}

/* There is none of its own. */
static int on_tcp(const struct transport *t)
{
    (void)t;
    return -1;
}

static void on_add_work(const struct transport *t, struct stop_work *work)
{
    const struct poller *s = container_of(t, const struct poller, t);
    if ((s->kept && s->kept->is_missed) || (t->out && !t->has_only_notice))
        work->awaits_client = true;
    else if (t->state == TRANSPORT_OPEN && !t->out && s->fetch == HANDLE_NONE)
        work->expects_poll = true;
}

static const struct transport_ops long_poll_transport = {
    .name = "longpoll", .flush = on_flush, .close = on_close, .tcp = on_tcp, .add_work = on_add_work};

/* The window of the fetch that waits is over (L-041), or the time without one (L-044). */
static void on_timer(struct timer *timer)
{
    struct poller *s = container_of(timer, struct poller, timer);
    if (s->fetch != HANDLE_NONE) {
        answer_fetch(s, false);
        return;
    }
    log_debug("edge", "client polls no more", "conn=%u", s->t.id);
    poller_free(s);
}

static void sign(struct poller *s)
{
    struct poll_token token = {.gateway = poll_forwards_self(s->all->forwards), .session = s->self};
    memcpy(token.secret, s->secret, sizeof(token.secret));
    poll_token_sign(&token, s->all->o.key, slice_str(s->config->path));
    memcpy(s->mac, token.mac, sizeof(s->mac));
}

struct transport *long_poll_new(struct long_polls *all, const struct socket_config *config, size_t socket_bytes)
{
    struct poller *s = calloc(1, sizeof(*s) + socket_bytes);
    if (!s)
        return NULL;
    s->self = slots_add(&all->sessions, s);
    if (s->self == HANDLE_NONE) {
        free(s);
        return NULL;
    }
    transport_init(&s->t, all->o.transports, &long_poll_transport);
    s->t.socket = (struct phoenix_socket *)(s + 1);
    s->all = all;
    s->config = config;
    s->timer.fn = on_timer;
    random_bytes(s->secret, sizeof(s->secret));
    sign(s);
    return &s->t;
}

void long_poll_drop(struct transport *t)
{
    if (!t)
        return;
    slots_remove(&poller_of(t)->all->sessions, poller_of(t)->self);
    free(poller_of(t));
}

void long_poll_open(struct transport *t, struct http_response *res)
{
    struct poller *s = poller_of(t);
    transport_opened(t);
    metric_inc(t->shared->o.metrics, METRIC_CLIENT_POLLING);
    arm_life(s);
    http_poll_answer(res, 200);
    buf_reset(&res->body);
    put_answer_begin(&res->body, s, 410);
    put_answer_end(&res->body, s, 0);
}

uint32_t long_polls_waiting(const struct long_polls *all)
{
    return all->waiting;
}

struct poll_forwards *long_polls_forwards(struct long_polls *all)
{
    return all->forwards;
}

struct long_polls *long_polls_new(const struct long_poll_options *o)
{
    enum { ON_THE_WAY_MS = 5000 };
    struct long_polls *all = calloc(1, sizeof(*all));
    if (!all)
        return NULL;
    const struct poll_forward_options fo = {
        .http = o->http,
        .timers = o->transports->o.timers,
        .key = o->key,
        .node = o->node,
        .wait_ms = o->wait_ms + ON_THE_WAY_MS,
        .tell = o->tell,
        .tell_ctx = o->tell_ctx,
        .ctx = all,
        .request = on_far_request,
        .gone = on_far_gone,
        .recalled = on_recalled,
    };
    all->o = *o;
    slots_init(&all->sessions, SESSIONS_MAX);
    all->forwards = poll_forwards_new(&fo);
    if (all->forwards)
        return all;
    free(all);
    return NULL;
}

void long_polls_free(struct long_polls *all)
{
    struct poller *s;
    uint32_t pos = 0;
    handle_t h;
    if (!all)
        return;
    while ((s = slots_next(&all->sessions, &pos, &h)) != NULL)
        poller_free(s);
    slots_fini(&all->sessions);
    poll_forwards_free(all->forwards);
    free(all);
}
