/*
 * fanout.c: see fanout.h. An audience is served in passes: as many messages as a client gets in one write go to one
 * member after another.
 *
 * Invariants: an audience is in the list of active ones exactly while it has messages. `at` is a member that has not
 * been served in this pass, or the end of the list; newer members stand before it.
 */
#include "edge/topics/fanout.h"

#include <stdlib.h>

#include "base/log.h"
#include "codec/json/toon.h"

enum {
    SLICE_US = 1000,
    MEMBERS_AT_ONCE = 16,
    PASS_BYTES = CLIENT_BUF_CHUNK,
    WAITING_PART = 4, /* messages may take a quarter of what clients may, whatever those hold */
    PUSH_SHARED = 1024 /* the payload of a push is shared from here on; a small copy is cheap, and the push stays one frame */
};

/* ---- messages ------------------------------------------------------------------------------------------ */

size_t message_size(const struct message *m)
{
    return sizeof(*m) + m->topic.len + m->event.len + m->payload.len;
}

static void count_dropped(const struct fanout *f, struct slice topic, const char *why)
{
    metric_inc(f->metrics, METRIC_BROADCASTS_DROPPED);
    log_limited(LOG_WARNING, "edge", "broadcast dropped", "topic=%s reason=\"%s\"", log_text(topic), why);
}

struct message *message_new(struct fanout *f, enum message_kind kind, struct slice topic, struct slice event,
                            struct slice payload)
{
    size_t texts = topic.len + event.len + payload.len;
    struct message *m = malloc(sizeof(*m) + texts);
    if (!m) {
        count_dropped(f, topic, "no memory");
        return NULL;
    }
    *m = (struct message){.fanout = f, .refs = 1, .kind = kind, .sent_us = f->timers->now_us};
    char *at = (char *)(m + 1);
    m->topic = slice_keep(&at, topic);
    m->event = slice_keep(&at, event);
    m->payload = slice_keep(&at, payload);
    client_bufs_keep(f->bufs, message_size(m));
    return m;
}

static void drop_frames(struct message *m)
{
    for (size_t i = 0; i < ARRAY_SIZE(m->frames); i++) {
        struct shared_frames *f = m->frames[i];
        m->frames[i] = NULL;
        if (f && f->home)
            f->home = NULL;
        else
            shared_frames_unref(f);
    }
}

void message_unref(struct message *m)
{
    if (!m || --m->refs > 0)
        return;
    drop_frames(m);
    message_keep(m, true);
    free(m);
}

void message_keep(struct message *m, bool kept)
{
    if (m->kept == kept)
        return;
    m->kept = kept;
    client_bufs_keep(m->fanout->bufs, kept ? -message_size(m) : message_size(m));
}

static int put_frame(const struct message *m, enum serializer v, struct slice position, struct buf *out)
{
    if (m->kind == MESSAGE_BINARY)
        return frame_put_binary_broadcast(out, m->topic, m->event, m->payload);
    if (m->kind == MESSAGE_BROADCAST)
        frame_put_push_head(out, v, SLICE_LIT("null"), position, m->topic, m->event);
    buf_add_slice(out, m->payload);
    frame_put_push_tail(out, v, m->topic);
    return buf_ok(out) ? BG_OK : BG_ENOMEM;
}

static int put_toon_frame(const struct message *m, struct slice position, struct buf *out)
{
    struct buf json;
    buf_init(&json, 0);
    out->limit = m->fanout->bufs->kept.total / WAITING_PART; /* Indentation can multiply the size. */
    int rc = put_frame(m, SERIALIZER_V2, position, &json);
    if (rc == BG_OK && (rc = toon_from_json(buf_slice(&json), out)) != BG_OK)
        count_dropped(m->fanout, m->topic, "it is too large as TOON");
    buf_fini(&json);
    return rc;
}

/* In V1 bytes cannot be sent, and the topic of each client's own channel stands behind the payload. A push in TOON is
 * converted as a whole. */
static bool can_share(const struct message *m, enum serializer v)
{
    return m->kind == MESSAGE_BROADCAST || (v == SERIALIZER_V2 && (m->kind == MESSAGE_BINARY || m->payload.len >= PUSH_SHARED));
}

struct shared_frames *message_frames(struct message *m, enum serializer v, bool with_position)
{
    static const enum frame_type types[] = {
        [MESSAGE_BROADCAST] = FRAME_TEXT, [MESSAGE_BINARY] = FRAME_BINARY, [MESSAGE_PUSH] = FRAME_CONTINUATION};
    bool positioned = with_position && m->position.number && m->kind != MESSAGE_BINARY;
    char position[POSITION_MAX];
    if (v == SERIALIZER_TOON && m->kind == MESSAGE_BINARY)
        v = SERIALIZER_V2;
    struct shared_frames **frames = &m->frames[3 * positioned + (v == SERIALIZER_TOON ? 2 : v == SERIALIZER_V2)];
    struct buf text;
    if (*frames || !can_share(m, v))
        return *frames;
    buf_init(&text, 0);
    struct slice ref = positioned ? position_print(&m->position, position) : SLICE_LIT("null");
    if ((v == SERIALIZER_TOON ? put_toon_frame(m, ref, &text) : put_frame(m, v, ref, &text)) == BG_OK)
        *frames = shared_frames_new(m->fanout->bufs, types[m->kind], buf_slice(&text));
    buf_fini(&text);
    return *frames;
}

void message_forget_frames(struct message *m)
{
    for (size_t i = 0; i < ARRAY_SIZE(m->frames); i++) {
        struct shared_frames *f = m->frames[i];
        if (!f || f->home)
            continue;
        f->home = &m->frames[i]; /* they stay while a client has not been sent them */
        shared_frames_unref(f);
    }
}

/* ---- audiences ----------------------------------------------------------------------------------------- */

void audience_init(struct audience *a, struct fanout *f)
{
    *a = (struct audience){.fanout = f};
    list_init(&a->members);
    list_init(&a->active);
}

/* The first message has reached everybody. */
static void forget_first(struct audience *a)
{
    struct message *m = a->first;
    a->first = m->next;
    a->last = a->first ? a->last : NULL;
    a->bytes -= message_size(m);
    a->fanout->bytes -= message_size(m);
    m->next = NULL;
    drop_frames(m);
    message_unref(m);
}

void audience_fini(struct audience *a)
{
    assert_always(a->count == 0);
    while (a->first)
        forget_first(a);
    list_remove(&a->active);
}

void audience_join(struct audience *a, struct member *m, handle_t channel)
{
    m->of = a;
    m->channel = channel;
    m->since = a->sent;
    list_init(&m->node);
    list_append(a->members.next, &m->node); /* before the first: at the front */
    a->count++;
}

void audience_leave(struct member *m)
{
    struct audience *a = m->of;
    if (!a)
        return;
    if (a->at == &m->node)
        a->at = m->node.next;
    list_remove(&m->node);
    a->count--;
    m->of = NULL;
}

void audience_move(struct audience *from, struct audience *to)
{
    while (from->count) {
        struct member *m = container_of(from->members.prev, struct member, node);
        audience_leave(m);
        audience_join(to, m, m->channel);
    }
}

int audience_send(struct audience *a, struct message *m)
{
    struct fanout *f = a->fanout;
    assert_always(!m->next && a->last != m);
    if (a->bytes + message_size(m) > f->bufs->kept.total / WAITING_PART - f->bytes) {
        count_dropped(f, m->topic, "too many wait for this audience");
        return BG_ELIMIT;
    }
    m->refs++;
    m->number = ++a->sent;
    a->bytes += message_size(m);
    f->bytes += message_size(m);
    *(a->last ? &a->last->next : &a->first) = m;
    a->last = m;
    metric_inc(f->metrics, METRIC_BROADCASTS);
    if (list_linked(&a->active))
        return BG_OK;
    list_append(&f->active, &a->active);
    if (!timer_armed(&f->timer) && timer_arm_in(f->timers, &f->timer, 0) != BG_OK)
        log_limited(LOG_ERROR, "edge", "no memory for a timer: broadcasts wait for the next one", "");
    return BG_OK;
}

/* ---- delivery ------------------------------------------------------------------------------------------ */

static void begin_pass(struct audience *a)
{
    size_t bytes = message_size(a->first);
    for (a->pass = a->first; a->pass->next && bytes + message_size(a->pass->next) <= PASS_BYTES; a->pass = a->pass->next)
        bytes += message_size(a->pass->next);
    a->at = a->members.next;
}

static void end_pass(struct audience *a)
{
    const struct message *last = a->pass;
    bool more = true;
    a->pass = NULL;
    a->at = NULL;
    while (more) {
        more = a->first != last;
        forget_first(a);
    }
    if (!a->first)
        list_remove(&a->active);
}

/* The next few members of an audience, and one however late it is. Nobody joins or leaves meanwhile. */
static void serve_some(struct fanout *f, struct audience *a, uint64_t end_us)
{
    if (!a->pass)
        begin_pass(a);
    for (int i = 0; i < MEMBERS_AT_ONCE && a->at != &a->members && (i == 0 || clock_now_us() < end_us); i++) {
        struct member *m = container_of(a->at, struct member, node);
        a->at = a->at->next;
        if (!member_gets(m, a->pass))
            continue;
        f->deliver(f->ctx, m, a->first, a->pass);
        m->since = a->pass->number;
    }
    if (a->at == &a->members)
        end_pass(a);
}

void audience_catch_up(struct member *m)
{
    struct audience *a = m->of;
    if (!a || !a->first)
        return;
    a->fanout->deliver(a->fanout->ctx, m, a->first, a->last);
    m->since = a->sent;
}

void audience_is_up_to_date(struct member *m)
{
    m->behind = false;
    m->since = m->of->sent;
}

/* Audiences take turns; one is served however little time there is. */
static void on_slice(struct timer *t)
{
    struct fanout *f = container_of(t, struct fanout, timer);
    uint64_t end = clock_now_us() + SLICE_US;
    for (bool late = false; !late && !list_empty(&f->active); late = clock_now_us() >= end) {
        struct audience *a = container_of(list_pop(&f->active), struct audience, active);
        list_append(&f->active, &a->active);
        serve_some(f, a, end);
    }
    if (!list_empty(&f->active))
        timer_arm_in(f->timers, t, 0);
}

void fanout_init(struct fanout *f, struct timers *ts, struct metrics *m, struct client_bufs *bufs,
                 void (*deliver)(void *ctx, const struct member *m, struct message *first, const struct message *last),
                 void *ctx)
{
    *f = (struct fanout){.timers = ts, .metrics = m, .bufs = bufs, .deliver = deliver, .ctx = ctx};
    list_init(&f->active);
    f->timer.fn = on_slice;
}

void fanout_fini(struct fanout *f)
{
    timer_disarm(f->timers, &f->timer);
}
