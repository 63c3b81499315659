/*
 * recovery.c: clients that come back to a topic with a history: what they are told (B-202), and what they have missed.
 *
 * That may be thousands of messages for thousands of clients. So each gets a few at a time, as fast as it reads, and what is
 * new waits behind them in the history.
 *
 * Invariant: the member of a channel with a replay is behind, and gets broadcasts from here alone, until it has the newest one.
 */
#include "phoenix_internal.h"

#include <stdlib.h>

#define SLICE_US UINT64_C(1000)
#define LOOK_US UINT64_C(20000)

struct replay {
    struct list node;
    struct phoenix *px;
    handle_t channel;
    uint64_t after;       /* the number of the last one that was sent */
    struct message *last; /* itself; NULL: none yet */
};

/* ---- what was missed ----------------------------------------------------------------------------------- */

static void replay_free(struct replay *r)
{
    if (list_linked(&r->node))
        r->px->replays_count--;
    list_remove(&r->node);
    message_unref(r->last);
    free(r);
}

/* NULL: there is none. *lost: there was one, and it has been forgotten. */
static struct message *next_message(const struct replay *r, const struct history *h, bool *lost)
{
    if (r->last && list_linked(&r->last->in_history))
        return history_next(h, r->last);
    *lost = !history_reaches(h, r->after);
    return *lost ? NULL : history_after(h, r->after);
}

static void send_next(struct replay *r, struct channel *ch, struct message *m)
{
    channel_send(ch, m);
    message_forget_frames(m);
    m->refs++;
    message_unref(r->last);
    r->last = m;
    r->after = m->position.number;
}

static bool has_room(const struct transport *t)
{
    return transport_unsent(t) < t->shared->o.max_buffered_bytes / 2;
}

enum progress { IS_OVER, GOES_ON, IS_FULL };

static enum progress go_on(struct replay *r)
{
    enum { MESSAGES_AT_ONCE = 16, BYTES_AT_ONCE = 64 * 1024 };
    struct channel *ch = channel_by_handle(r->px, r->channel);
    struct message *m = NULL;
    bool lost = false, room = true;
    size_t n = 0, bytes = 0;
    if (!ch || channel_member(ch)->lost)
        return IS_OVER;
    struct transport *t = ch->socket->transport;
    const struct history *h = topics_history(channel_member(ch));
    for (; n < MESSAGES_AT_ONCE && bytes < BYTES_AT_ONCE && !channel_member(ch)->lost; n++) {
        room = has_room(t);
        m = room ? next_message(r, h, &lost) : NULL;
        if (!m)
            break;
        bytes += message_size(m);
        send_next(r, ch, m);
    }
    transport_flush(t);
    if (m || !room)
        return n ? GOES_ON : IS_FULL;
    if (lost)
        channel_end(ch, EXIT_MISSED); /* it joins again, and is told */
    else
        audience_is_up_to_date(channel_member(ch));
    return IS_OVER;
}

/* Ends channels that have missed a message, so that their clients join again and are told (B-210). */
static void end_lost(struct phoenix *px, uint64_t end_us)
{
    const struct list *lost = &px->topics.lost;
    for (bool late = false; !late && !list_empty(lost); late = clock_now_us() >= end_us)
        channel_end(&container_of(lost->next, struct hearing_channel, member.follower)->channel, EXIT_MISSED);
}

/* Each has a turn. When none of them can go on, they read slowly. */
static void on_slice(struct timer *t)
{
    struct phoenix *px = container_of(t, struct phoenix, replay);
    uint64_t end = clock_now_us() + SLICE_US;
    uint32_t full = 0;
    end_lost(px, end);
    while (full < px->replays_count && clock_now_us() < end) {
        struct replay *r = container_of(list_pop(&px->replays), struct replay, node);
        list_append(&px->replays, &r->node);
        enum progress p = go_on(r);
        full = p == IS_FULL ? full + 1 : 0;
        if (p == IS_OVER)
            replay_free(r);
    }
    bool more = !list_empty(&px->topics.lost);
    if (more || px->replays_count)
        timer_arm_in(px->timers, t, !more && full == px->replays_count ? LOOK_US : 0);
}

void recoveries_init(struct phoenix *px)
{
    list_init(&px->replays);
    px->replay.fn = on_slice;
}

void recoveries_fini(struct phoenix *px)
{
    while (px->replays_count)
        replay_free(container_of(px->replays.next, struct replay, node));
    if (px->timers)
        timer_disarm(px->timers, &px->replay);
}

/* The first of them come at once, so that most clients need no more. */
void recovery_begin(const struct recovery *recovery)
{
    struct replay *r = recovery->replay;
    if (recovery->stale) {
        channel_send(recovery->channel, recovery->stale);
        message_forget_frames(recovery->stale);
    }
    if (!r)
        return;
    struct phoenix *px = r->px;
    list_append(&px->replays, &r->node);
    px->replays_count++;
    if (go_on(r) == IS_OVER)
        replay_free(r);
    else if (!timer_armed(&px->replay))
        timer_arm_in(px->timers, &px->replay, 0);
}

/* ---- the answer ---------------------------------------------------------------------------------------- */

static struct replay *replay_new(struct channel *ch, uint64_t after)
{
    struct replay *r = calloc(1, sizeof(*r));
    if (!r)
        return NULL;
    *r = (struct replay){.px = ch->socket->px, .channel = ch->process, .after = after};
    list_init(&r->node);
    channel_member(ch)->behind = true;
    return r;
}

/* A replay that ended the channel would be asked for again by each join. */
static bool can_replay(const struct channel *ch, const struct history *h, uint64_t after)
{
    if (client_reads_binary(ch->socket))
        return true;
    for (const struct message *m = history_after(h, after); m; m = history_next(h, m))
        if (m->kind == MESSAGE_BINARY)
            return false;
    return true;
}

struct recovery recovery_find(struct channel *ch, struct slice recover)
{
    struct phoenix *px = ch->socket->px;
    struct history *h = recover.ptr && channel_member(ch) ? topics_history(channel_member(ch)) : NULL;
    struct recovery r = {.asked = h, .channel = ch};
    struct slice text = SLICE_NONE;
    if (!h)
        return r;
    r.comes_back = json_kind(recover) == JSON_STRING && recover.len > 2;
    if (!r.comes_back || !json_string_plain(recover, &text))
        text = SLICE_LIT("");
    if (ch->config->history_last_only)
        r.recovered = history_find_last(h, text, &r.missed);
    else
        r.recovered = r.comes_back && history_find(h, text, &r.missed);
    r.recovered = r.recovered && can_replay(ch, h, r.missed.after);
    if (r.recovered && history_after(h, r.missed.after)) {
        r.replay = replay_new(ch, r.missed.after);
        r.recovered = r.replay;
    }
    if (!r.recovered && ch->config->history_last_only)
        r.stale = history_last(h);
    if (r.stale && r.stale->kind == MESSAGE_BINARY && !client_reads_binary(ch->socket))
        r.stale = NULL;
    if (r.comes_back)
        metric_inc(px->metrics, r.recovered ? METRIC_RECOVERIES : METRIC_RECOVERIES_FAILED);
    r.position = r.recovered ? r.missed.position : histories_begin(&px->topics.histories);
    topics_follow(&px->topics, channel_member(ch));
    return r;
}

static bool is_ours(struct slice key)
{
    return json_string_is(key, SLICE_LIT("position")) || json_string_is(key, SLICE_LIT("recovered")) ||
           json_string_is(key, SLICE_LIT("repeated"));
}

void recovery_put(struct buf *out, const struct recovery *r, struct slice response)
{
    struct json_iter it;
    struct slice key, value;
    char position[POSITION_MAX];
    json_iter_init(&it, response);
    buf_puts(out, "{\"position\":");
    buf_add_slice(out, position_print(&r->position, position));
    if (r->comes_back || r->recovered || r->stale)
        buf_puts(out, r->recovered ? ",\"recovered\":true" : ",\"recovered\":false");
    if (r->recovered && r->missed.repeated)
        buf_puts(out, ",\"repeated\":true");
    while (json_iter_next(&it, &key, &value)) {
        if (is_ours(key))
            continue;
        buf_putc(out, ',');
        buf_add_slice(out, key);
        buf_putc(out, ':');
        buf_add_slice(out, value);
    }
    buf_putc(out, '}');
}

