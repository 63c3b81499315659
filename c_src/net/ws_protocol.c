/*
 * ws_protocol.c: what RFC 6455 and our limits ask of messages, whoever has read their frames. Knows no socket.
 *
 * Messages come in pieces. A message in one piece is never copied; the pieces of any other are kept,
 * with bounds on its size, on its time, and on the sum of all clients. A compressed message is inflated as its pieces
 * come, so those bounds hold for what it inflates to (W-019).
 */
#include "ws_internal.h"

#include "codec/json/json.h"

enum { MESSAGE_CEILING = 1 << 30 }; /* the largest max_frame_bytes that can be configured */

/* --- what is kept ------------------------------------------------------------------------------------------------- */

static enum limit size_limit(const struct ws_conn *c)
{
    return c->wire.limit ? (enum limit)c->wire.limit : LIMIT_MESSAGE_BYTES;
}

/* Returns the code to close with. */
static int refuse_share(const struct ws_conn *c)
{
    (void)transport_refused(&c->t, LIMIT_MEMORY);
    return CLOSE_TRY_LATER;
}

/* In a dry run the largest size that can be configured holds from now on, for this connection. */
static bool refuse_long(struct ws_conn *c, size_t len, enum limit which)
{
    bool at_ceiling = c->max_message_bytes == MESSAGE_CEILING && !c->wire.frame_bytes;
    if (at_ceiling || transport_refused(&c->t, which))
        return true;
    c->max_message_bytes = MESSAGE_CEILING;
    c->wire = (struct ws_wire_limits){0};
    if (c->in)
        c->in->b.limit = MESSAGE_CEILING;
    return len > MESSAGE_CEILING;
}

static uint64_t waited_for_cpu_us(const struct ws_conn *c)
{
    const struct timers *timers = c->t.shared->o.timers;
    return cpu_waiter_total_us(&c->cpu, timers) + (c->conn ? cpu_waiter_total_us(&c->conn->cpu, timers) : 0);
}

static void on_unfinished(struct timer *timer)
{
    struct client_buf *in = container_of(timer, struct client_buf, deadline);
    struct transport *t = in->of;
    uint64_t waited_us = waited_for_cpu_us(container_of(t, struct ws_conn, t));
    if (cpu_postpone_timeout(t->shared->o.timers, timer, waited_us, &in->waited_us))
        return;
    if (transport_refused(t, LIMIT_MESSAGE_TIME))
        transport_close(t, CLOSE_POLICY);
}

/* Begins to keep a message, which has a time to end in. */
static struct client_buf *in_attach(struct ws_conn *c)
{
    struct transports *all = c->t.shared;
    struct client_buf *in = client_buf_get(&all->bufs, c->max_message_bytes);
    if (!in)
        return NULL;
    in->of = &c->t;
    in->asker = c->t.asker ? c->t.asker : &all->others;
    in->deadline.fn = on_unfinished;
    in->waited_us = waited_for_cpu_us(c);
    timer_arm_in(all->o.timers, &in->deadline, (uint64_t)all->o.limits->value[LIMIT_MESSAGE_TIME] * 1000);
    return in;
}

/* Returns 0 or the code to close with. */
static int keep(struct ws_conn *c, const struct ws_piece *p)
{
    struct client_bufs *bufs = &c->t.shared->bufs;
    size_t have = c->in ? c->in->b.len : 0, len = have + p->bytes.len + p->rest;
    if (len > c->max_message_bytes && refuse_long(c, len, size_limit(c)))
        return CLOSE_TOO_BIG;
    if (!c->in)
        c->in = in_attach(c);
    if (!c->in)
        return CLOSE_TRY_LATER;
    if (!asker_fits(c->in->asker, &bufs->kept, p->bytes.len))
        return refuse_share(c);
    buf_add_slice(&c->in->b, p->bytes);
    client_buf_count(bufs, c->in);
    return buf_ok(&c->in->b) ? 0 : CLOSE_TRY_LATER;
}

/* The inflater is lent for the time of one message, and counts as part of it. */
static bool begin_inflating(struct ws_conn *c, struct ws_codec *codec)
{
    c->in = in_attach(c);
    if (!c->in)
        return false;
    c->in->extra = INFLATER_BYTES;
    c->inflater = codec->inflater ? codec->inflater : inflater_new();
    codec->inflater = NULL;
    return c->inflater != NULL;
}

static void end_inflating(struct ws_conn *c, struct ws_codec *codec)
{
    inflater_free(codec->inflater);
    inflater_reset(c->inflater);
    codec->inflater = c->inflater;
    c->inflater = NULL;
    c->in->extra = 0;
}

/* The ratio is known only at the message's end. Bandit does not count the last two or three pieces of 16 KiB. */
static size_t inflated_max(const struct ws_conn *c, bool final)
{
    enum { UNCOUNTED = 48 * 1024 };
    uint64_t by_ratio = (uint64_t)c->wire_bytes * c->wire.inflate_ratio + UNCOUNTED;
    if (!c->wire.inflate_ratio || (!final && by_ratio < c->max_message_bytes))
        return c->max_message_bytes;
    return by_ratio < MESSAGE_CEILING ? (size_t)by_ratio : MESSAGE_CEILING;
}

/* Returns 0 or the code to close with. A piece inflates to about 1 MB at most, so shares are checked afterwards. */
static int keep_inflated(struct ws_conn *c, struct ws_codec *codec, const struct ws_piece *p)
{
    struct transports *all = c->t.shared;
    if (!c->inflater && !begin_inflating(c, codec))
        return CLOSE_TRY_LATER;
    struct client_buf *in = c->in;
    size_t most = inflated_max(c, p->final);
    in->b.limit = all->o.limits->dry_run[LIMIT_MESSAGE_BYTES] ? MESSAGE_CEILING : most;
    size_t counted = inflater_surcharge(c->inflater);
    int rc = inflater_take(c->inflater, &in->b, in->b.limit, p->bytes, p->final);
    codec->surcharge += inflater_surcharge(c->inflater) - counted;
    enum limit which = c->wire.inflate_ratio ? LIMIT_INFLATE_RATIO : size_limit(c);
    if ((rc == BG_ELIMIT || in->b.len > most) && (refuse_long(c, in->b.len, which) || rc == BG_ELIMIT)) {
        c->t.end = TRANSPORT_INFLATES_TOO_MUCH;
        return CLOSE_TOO_BIG;
    }
    if (rc != BG_OK)
        return rc == BG_EINVAL ? CLOSE_BAD_UTF8 : CLOSE_TRY_LATER;
    if (p->final) {
        end_inflating(c, codec);
        return 0;
    }
    if (!asker_fits(in->asker, &all->bufs.kept, in->b.len + in->extra - in->counted))
        return refuse_share(c);
    client_buf_count(&all->bufs, in);
    return 0;
}

void ws_message_drop(struct ws_conn *c)
{
    inflater_free(c->inflater);
    c->inflater = NULL;
    client_buf_put(&c->t.shared->bufs, &c->in);
}

/* --- headers ------------------------------------------------------------------------------------------------------ */

/* Counts a frame that begins, and tells whether it breaks a limit of c->wire. */
static bool refuse_frame(struct ws_conn *c, size_t len)
{
    bool too_long = len > c->wire.frame_bytes;
    uint64_t sum = (uint64_t)len + (c->in ? c->wire_bytes : 0);
    c->wire_bytes = (uint32_t)sum;
    if (!too_long && (!c->in || sum <= c->wire.fragmented_bytes))
        return false;
    /* The versions of Bandit that have no ratio have no limit on fragments either. */
    enum limit of_fragments = c->wire.inflate_ratio ? LIMIT_FRAGMENTS : LIMIT_FRAME_CEILING;
    if (!refuse_long(c, len, too_long ? size_limit(c) : of_fragments))
        return false;
    c->t.end = too_long ? TRANSPORT_FRAME_TOO_BIG : TRANSPORT_FRAGMENTS_TOO_BIG;
    return true;
}

int ws_message_take(struct ws_conn *c, struct ws_codec *codec, const struct ws_piece *p)
{
    bool frame_begins = !c->mid_frame;
    c->mid_frame = p->rest > 0;
    /* RSV1 marks the first frame of a compressed message, and no other (RFC 7692 6.1). */
    if (frame_begins && p->reserved && (p->reserved != WS_RSV1 || !c->deflate || c->in))
        return CLOSE_PROTOCOL;
    /* Endless empty fragments cost the peer nothing and us a callback each (P-078). */
    if (p->bytes.len == 0 && p->rest == 0 && !p->final && !p->first)
        return CLOSE_POLICY;
    if (frame_begins && c->wire.frame_bytes && refuse_frame(c, p->bytes.len + p->rest))
        return CLOSE_TOO_BIG;
    if (p->reserved || c->inflater)
        return keep_inflated(c, codec, p);
    if (!p->final || c->in || p->bytes.len > c->max_message_bytes)
        return keep(c, p);
    return 0;
}

/* --- beginning and end -------------------------------------------------------------------------------------------- */

/* base64 of 16 bytes (RFC 6455 4.2.1): nothing that could break out of its header line. */
static bool key_is_sane(struct slice key)
{
    enum { KEY_MAX = 64 };
    if (key.len == 0 || key.len > KEY_MAX)
        return false;
    for (size_t i = 0; i < key.len; i++) {
        unsigned char ch = (unsigned char)key.ptr[i];
        if (ch <= ' ' || ch >= 0x7f)
            return false;
    }
    return true;
}

bool ws_put_request(struct buf *out, struct slice key, const char *line)
{
    if (!key_is_sane(key))
        return false;
    buf_puts(out, "GET / HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                  "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ");
    buf_add_slice(out, key);
    buf_puts(out, "\r\n");
    buf_puts(out, line ? line : "");
    return true;
}

/* P-080 */
enum close_code ws_close_answer(struct slice body)
{
    if (body.len == 0)
        return CLOSE_NORMAL;
    if (body.len == 1)
        return CLOSE_PROTOCOL;
    unsigned code = get_be16((const uint8_t *)body.ptr);
    if (utf8_valid_prefix(body.ptr + 2, body.len - 2) != body.len - 2)
        return CLOSE_BAD_UTF8;
    bool valid = (code >= 1000 && code <= 1011 && code != 1002 && (code < 1004 || code > 1006)) ||
                 (code >= 3000 && code <= 4999);
    return valid ? CLOSE_NORMAL : CLOSE_PROTOCOL;
}
