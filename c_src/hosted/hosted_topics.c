/*
 * hosted_topics.c: follows which topics a client has joined, for operators and for the day that it loses its node. It
 * reads the head of a V1 or V2 frame and a reply's status, (A-012). It refuses nothing: a client
 * that it cannot follow becomes opaque, and is closed if it loses its node.
 */
#define _GNU_SOURCE /* memmem */
#include "outcome.h"

#include <stdlib.h>

#include "codec/channel/topic.h"
#include "codec/json/json.h"
#include "codec/json/json_skim.h"
#include "hosted/join_ref.h"

enum {
    CHANNELS_MAX = 1024,
    NAME_MAX_BYTES = 2048,
    TOPIC_BYTES_MAX = 256 * 1024, /* limit of the names and joins that are kept for one client */
    JOIN_MAX = 64 * 1024,
    END_FRAME_MAX = 8 * 1024,
    REPLY_MS = 10000 /* phoenix.js's timeout for a push; some pushes never get a reply */
};

static const struct json_limits head_only = {.max_depth = JSON_DEPTH_MAX, .max_payload = 1};
static const struct slice json_null = SLICE_LIT("null");

struct slice channel_topic(const struct hosted_channel *ch)
{
    return slice_make(ch->text, ch->topic_len);
}

struct slice channel_join_ref(const struct hosted_channel *ch)
{
    return slice_make(ch->text + ch->topic_len, ch->join_ref_len);
}

static struct slice channel_ref(const struct hosted_channel *ch)
{
    return slice_make(ch->text + ch->topic_len + ch->join_ref_len, ch->ref_len);
}

static bool is_pending(const struct hosted_channel *ch)
{
    return ch->state == TOPIC_JOINING || ch->state == TOPIC_REJOINING;
}

bool channel_is_live_view(const struct hosted_channel *ch)
{
    static const struct slice prefix = SLICE_LIT("\"lv:");
    return ch->topic_len > prefix.len && memcmp(ch->text, prefix.ptr, prefix.len) == 0;
}

static uint32_t now_ms(const struct hosted_client *c)
{
    return (uint32_t)(client_part(c)->o.timers->now_us / 1000);
}

/* A collision costs a client at most one reply, when its worker is replaced. The result is never 0. */
static uint32_t hash_ref(struct slice ref)
{
    uint32_t hash = 0;
    for (size_t i = 0; i < ref.len; i++)
        hash = hash * 31 + (uint8_t)ref.ptr[i];
    return hash << 1 | 1;
}

static void set_push_ref(struct hosted_channel *ch, uint32_t ref)
{
    if (ref && !ch->push_ref)
        ch->client->replies_due++;
    else if (!ref && ch->push_ref)
        ch->client->replies_due--;
    ch->push_ref = ref;
}

const char *channel_state(const struct hosted_channel *ch)
{
    if (is_pending(ch))
        return "joining";
    return ch->state == TOPIC_LEAVING ? "leaving" : "joined";
}

void channel_enter(struct hosted_channel *ch, enum topic_state state)
{
    ch->client->joins_pending -= is_pending(ch);
    ch->state = (uint8_t)state;
    ch->client->joins_pending += is_pending(ch);
}

struct hosted_channel *channel_of(const struct hosted_client *c, struct slice topic)
{
    struct hosted_channel *ch = c->channels;
    while (ch && !slice_eq(channel_topic(ch), topic))
        ch = ch->next;
    return ch;
}

static void drop_join(struct hosted_channel *ch)
{
    ch->client->topic_bytes -= ch->join_len;
    free(ch->join);
    ch->join = NULL;
    ch->join_len = 0;
}

void channel_detach(struct hosted_channel *ch)
{
    struct hosted_client *c = ch->client;
    struct hosted_channel **at = &c->channels;
    while (*at != ch)
        at = &(*at)->next;
    *at = ch->next;
    count_channel_ended(ch);
    drop_join(ch);
    set_push_ref(ch, 0);
    c->joins_pending -= is_pending(ch);
    c->topic_bytes -= ch->topic_len + ch->join_ref_len + ch->ref_len;
    c->channels_count--;
    metric_dec(client_part(c)->o.metrics, METRIC_CHANNEL_JOINED);
    slots_remove(&client_part(c)->topics, ch->self);
}

void channel_forget(struct hosted_channel *ch)
{
    channel_detach(ch);
    free(ch);
}

/* ---- frames of the gateway's own ---- */

void topics_push(struct hosted_client *c, struct slice ref, struct slice topic, const char *event, struct slice payload)
{
    struct buf *out = transport_frame_begin(c->transport);
    if (!out)
        return;
    frame_put_push_head(out, (enum serializer)c->serializer, ref, ref, topic, slice_str(event));
    buf_add_slice(out, payload);
    frame_put_push_tail(out, (enum serializer)c->serializer, topic);
    transport_frame_end(c->transport, FRAME_TEXT);
}

void channel_warn(struct hosted_channel *ch, struct slice payload)
{
    if (!ch->is_warned)
        topics_push(ch->client, channel_join_ref(ch), channel_topic(ch), "phx_error", payload);
    ch->is_warned = true;
}

void topics_answer_heartbeat(struct hosted_client *c)
{
    struct buf *out = c->heartbeat[0] ? transport_frame_begin(c->transport) : NULL;
    if (out) {
        frame_put_reply(out, (enum serializer)c->serializer, json_null, slice_str(c->heartbeat),
                        SLICE_LIT("\"phoenix\""), "ok", SLICE_LIT("{}"));
        transport_frame_end(c->transport, FRAME_TEXT);
    }
    c->heartbeat[0] = '\0';
}

/* ---- from the client ---- */

static bool is_ref(struct slice json)
{
    return json_kind(json) == JSON_STRING || json_kind(json) == JSON_NULL || json_kind(json) == JSON_NUMBER;
}

static bool read_head(const struct hosted_client *c, enum serializer v, bool binary, struct slice frame,
                      struct channel_frame *f)
{
    return channel_frame_parse(v, binary, frame, &head_only, f, NULL) == BG_OK &&
           channel_frame_normalize(f, &client_part(c)->names) == BG_OK && is_ref(f->join_ref) && is_ref(f->ref) &&
           json_kind(f->topic) == JSON_STRING && json_kind(f->event) == JSON_STRING;
}

static void become_opaque(struct hosted_client *c)
{
    c->opaque = true;
    c->heartbeat[0] = '\0';
    while (c->channels)
        channel_forget(c->channels);
}

bool topics_read_head(struct hosted_client *c, bool binary, struct slice message, struct channel_frame *f)
{
    enum serializer v = (enum serializer)c->serializer;
    if (c->opaque)
        return false;
    if (v == SERIALIZER_OWN)
        v = message.len && message.ptr[0] == '{' ? SERIALIZER_V1 : SERIALIZER_V2;
    if (read_head(c, v, binary, message, f))
        c->serializer = (uint8_t)v;
    else
        become_opaque(c);
    return !c->opaque;
}

enum move_message topics_kind_of(const struct channel_frame *f)
{
    if (slice_is(f->event, "\"phx_join\""))
        return SENT_JOIN;
    if (slice_is(f->event, "\"phx_leave\""))
        return SENT_LEAVE;
    return slice_is(f->topic, "\"phoenix\"") ? SENT_HEARTBEAT : SENT_PUSH;
}

static bool is_rejoined_by_gateway(const struct hosted_channel *ch)
{
    const struct application_settings *set = ch->client->x.host->app->set;
    struct slice text = slice_make(ch->text + 1, ch->topic_len - 2u);
    for (uint32_t i = 0; i < set->rejoin_topics_count; i++)
        if (topic_match(set->rejoin_topics[i], text, SLICE_NONE) == TOPIC_MATCHES)
            return true;
    return false;
}

/* A join that is not kept ends with phx_error if the node is lost. */
static void keep_join(struct hosted_channel *ch, struct slice message)
{
    struct hosted_client *c = ch->client;
    if (!c->request || message.len > JOIN_MAX || c->topic_bytes + message.len > TOPIC_BYTES_MAX / 2)
        return;
    ch->join = slice_dup(message);
    ch->join_len = ch->join ? (uint32_t)message.len : 0;
    c->topic_bytes += ch->join_len;
}

static struct hosted_channel *channel_new(struct hosted_client *c, const struct channel_frame *f)
{
    size_t len = f->topic.len + f->join_ref.len + f->ref.len;
    bool fits = len <= NAME_MAX_BYTES && c->topic_bytes + len <= TOPIC_BYTES_MAX && c->channels_count < CHANNELS_MAX;
    struct hosted_channel *ch = fits ? calloc(1, sizeof(*ch) + len) : NULL, **last = &c->channels;
    if (ch)
        ch->self = slots_add(&client_part(c)->topics, ch);
    if (!ch || ch->self == HANDLE_NONE) {
        free(ch);
        return NULL;
    }
    char *at = ch->text;
    ch->topic_len = (uint16_t)slice_keep(&at, f->topic).len;
    ch->join_ref_len = (uint16_t)slice_keep(&at, f->join_ref).len;
    ch->ref_len = (uint16_t)slice_keep(&at, f->ref).len;
    ch->client = c;
    ch->state = TOPIC_JOINING;
    ch->push_ms = now_ms(c);
    while (*last)
        last = &(*last)->next;
    c->topic_bytes += (uint32_t)len;
    c->channels_count++;
    c->joins_pending++;
    metric_inc(client_part(c)->o.metrics, METRIC_CHANNEL_JOINED);
    return *last = ch;
}

static struct slice payload_member(const struct channel_frame *f, struct slice name)
{
    struct slice payload = f->unread.ptr ? f->unread : f->payload;
    const char *begin = json_skip_space(payload.ptr, slice_end(payload));
    return json_skim(slice_make(begin, (size_t)(slice_end(payload) - begin)), name);
}

/* Phoenix closes the earlier channel of a topic after its reply to the new join. */
static void note_join(struct hosted_client *c, const struct channel_frame *f, struct slice message)
{
    struct hosted_channel *old = channel_of(c, f->topic);
    uint8_t closes_due = old && slice_eq(channel_join_ref(old), f->join_ref) ? (uint8_t)(old->closes_due + 1) : 0;
    if (old)
        channel_forget(old);
    struct hosted_channel *ch = channel_new(c, f);
    if (!ch) {
        become_opaque(c);
        return;
    }
    const struct slice payload = f->unread.ptr ? f->unread : f->payload;
    ch->payload_hash = channel_is_live_view(ch) ? 0 : hash_bytes(payload.ptr, payload.len);
    ch->closes_due = closes_due;
    count_join_begun(ch);
    if (f->binary)
        return;
    keep_join(ch, message);
    if (!channel_is_live_view(ch))
        return;
    const struct slice redirect = payload_member(f, SLICE_LIT("redirect"));
    ch->navigates = json_kind(redirect) == JSON_STRING;
    view_ask(ch, payload_member(f, SLICE_LIT("session")), redirect);
}

/* A channel replies in the order of the pushes, so only the last one is remembered. */
static void note_push(struct hosted_client *c, const struct channel_frame *f)
{
    struct hosted_channel *ch = slice_eq(f->ref, json_null) ? NULL : channel_of(c, f->topic);
    if (!ch)
        return;
    count_event_survived(ch);
    if (!is_pending(ch))
        count_event_begun(ch);
    set_push_ref(ch, hash_ref(f->ref));
    ch->push_ms = now_ms(c);
}

void topics_note_heartbeat(struct hosted_client *c, const struct channel_frame *f)
{
    if (f->ref.len < sizeof(c->heartbeat))
        slice_cstr(f->ref, c->heartbeat, sizeof(c->heartbeat));
}

void topics_note(struct hosted_client *c, const struct channel_frame *f, struct slice message)
{
    enum move_message kind = topics_kind_of(f);
    if (kind == SENT_JOIN) {
        note_join(c, f, message);
    } else if (kind == SENT_LEAVE) {
        struct hosted_channel *ch = channel_of(c, f->topic);
        bool meant = ch && (slice_eq(f->join_ref, channel_join_ref(ch)) || slice_eq(f->join_ref, json_null) ||
                            slice_eq(channel_join_ref(ch), json_null));
        if (meant)
            drop_join(ch);
        if (meant && ch->state == TOPIC_JOINED)
            channel_enter(ch, TOPIC_LEAVING);
    } else if (kind == SENT_HEARTBEAT) {
        topics_note_heartbeat(c, f);
    } else {
        note_push(c, f);
    }
}

/* ---- moving to another worker ---- */

/* After the announcement the client has no channels, so it is not kept waiting for one that has never replied. */
bool topics_await_reply(const struct hosted_client *c)
{
    for (const struct hosted_channel *ch = c->channels; ch; ch = ch->next)
        if ((ch->push_ref || is_pending(ch)) && now_ms(c) - ch->push_ms < REPLY_MS && (!c->restarts || ch->has_replied))
            return true;
    return false;
}

/* LiveView keeps no events while it has no channel, so an early phx_error would only lengthen its pause. */
bool topics_announce_restart(struct hosted_client *c)
{
    bool told = false;
    c->restarts = true;
    for (struct hosted_channel *ch = c->channels; ch; ch = ch->next) {
        if (channel_is_live_view(ch))
            continue;
        channel_warn(ch, SLICE_LIT("{\"reason\":\"restart\"}"));
        told = true;
    }
    return told;
}

/* ---- from the application ---- */

bool topics_may_end(struct slice frame)
{
    static const struct slice names[] = {SLICE_LIT("\"phx_close\""), SLICE_LIT("\"phx_error\"")};
    enum { V2_TAIL = 96 };
    if (frame.len == 0 || frame.len > END_FRAME_MAX)
        return false;
    if (frame.ptr[0] == '[' && frame.len > V2_TAIL)
        frame = slice_make(slice_end(frame) - V2_TAIL, V2_TAIL);
    return memmem(frame.ptr, frame.len, names[0].ptr, names[0].len) ||
           memmem(frame.ptr, frame.len, names[1].ptr, names[1].len);
}

bool topics_may_reply(bool binary, struct slice frame)
{
    static const struct slice name = SLICE_LIT("\"phx_reply\"");
    if (frame.len == 0)
        return false;
    return binary ? frame.ptr[0] == BINARY_KIND_REPLY : memmem(frame.ptr, frame.len, name.ptr, name.len) != NULL;
}

/* The kind is followed by the length of each name, and then by the names (P-031 to P-033). */
static bool read_binary(const struct hosted_client *c, struct slice frame, struct channel_frame *f)
{
    struct slice *const by_kind[][5] = {[BINARY_KIND_PUSH] = {&f->join_ref, &f->topic, &f->event},
                                        [BINARY_KIND_REPLY] = {&f->join_ref, &f->ref, &f->topic, &f->event},
                                        [BINARY_KIND_BROADCAST] = {&f->topic, &f->event}};
    if (frame.len == 0 || (uint8_t)frame.ptr[0] >= ARRAY_SIZE(by_kind))
        return false;
    struct slice *const *names = by_kind[(uint8_t)frame.ptr[0]];
    size_t count = 0;
    while (names[count])
        count++;
    size_t at = 1 + count;
    if (frame.len < at)
        return false;
    f->join_ref = f->ref = SLICE_LIT("");
    for (size_t i = 0; i < count; i++) {
        size_t len = (uint8_t)frame.ptr[1 + i];
        if (len > frame.len - at)
            return false;
        *names[i] = slice_make(frame.ptr + at, len);
        at += len;
    }
    f->binary = true;
    f->payload = slice_make(frame.ptr + at, frame.len - at);
    f->unread = SLICE_NONE;
    f->members.whole = false;
    return channel_frame_normalize(f, &client_part(c)->names) == BG_OK;
}

bool topics_read_answer(const struct hosted_client *c, bool binary, struct slice frame, struct channel_frame *f)
{
    if (c->opaque || c->serializer == SERIALIZER_OWN)
        return false;
    return binary ? read_binary(c, frame, f) : read_head(c, (enum serializer)c->serializer, false, frame, f);
}

/* The client never hears the reply to a join of the gateway; if that is refused, it hears of the loss (H-091). */
static bool on_join_reply(struct hosted_channel *ch, const struct channel_frame *f)
{
    bool ok = slice_is(f->binary ? f->event : payload_member(f, SLICE_LIT("status")), "\"ok\"");
    struct metrics *m = client_part(ch->client)->o.metrics;
    bool again = ch->state == TOPIC_REJOINING;
    metric_inc(m, ok ? METRIC_HOSTED_JOINS : METRIC_HOSTED_JOIN_REFUSALS);
    metric_inc(m, ok ? METRIC_CHANNEL_JOINS : METRIC_CHANNEL_JOIN_ERRORS);
    count_join(ch, ok, ok || f->binary ? SLICE_NONE : payload_member(f, SLICE_LIT("response")));
    if (ok) {
        channel_enter(ch, TOPIC_JOINED);
        if (!is_rejoined_by_gateway(ch))
            drop_join(ch);
    } else {
        if (again)
            channel_warn(ch, CHANNEL_CRASH);
        channel_forget(ch);
    }
    return !again;
}

/* The status stands before or after the response, which may be long and is not read. */
static bool is_error_reply(const struct channel_frame *f, struct slice frame)
{
    static const struct slice first = SLICE_LIT("{\"status\":\"error\","), last = SLICE_LIT(",\"status\":\"error\"}]");
    struct slice payload = f->unread.ptr ? f->unread : f->payload;
    if (f->binary)
        return slice_is(f->event, "\"error\"");
    return (payload.len >= first.len && memcmp(payload.ptr, first.ptr, first.len) == 0) ||
           (frame.len >= last.len && memcmp(slice_end(frame) - last.len, last.ptr, last.len) == 0);
}

bool topics_watch(struct hosted_client *c, bool binary, struct slice frame)
{
    struct channel_frame f;
    if ((binary && (frame.len == 0 || frame.ptr[0] != BINARY_KIND_REPLY)) || !topics_read_answer(c, binary, frame, &f))
        return true;
    bool reply = binary || slice_is(f.event, "\"phx_reply\""), closes = slice_is(f.event, "\"phx_close\"");
    if (reply && slice_is(f.topic, "\"phoenix\"") && slice_is(f.ref, c->heartbeat))
        c->heartbeat[0] = '\0';
    struct hosted_channel *ch = reply || closes || slice_is(f.event, "\"phx_error\"") ? channel_of(c, f.topic) : NULL;
    if (!ch)
        return true;
    if (reply && ch->push_ref && !is_pending(ch)) {
        ch->has_replied = true;
        if (ch->push_ref == hash_ref(f.ref)) {
            set_push_ref(ch, 0);
            (is_error_reply(&f, frame) ? count_event_refused : count_event_survived)(ch);
        }
        if (!c->replies_due)
            app_clients_answered(c->transport);
    }
    if (reply)
        return !is_pending(ch) || !slice_eq(f.ref, channel_ref(ch)) || on_join_reply(ch, &f);
    if (!slice_eq(f.ref, channel_join_ref(ch))) /* An end has the join_ref as its ref, also in V1. */
        return true;
    if (!closes && !ch->closes_due && ch->state == TOPIC_JOINED)
        count_crash(ch);
    if (ch->closes_due)
        ch->closes_due--;
    else if (!is_pending(ch))
        channel_forget(ch);
    return true;
}
