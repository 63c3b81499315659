/*
 * topics.c: see topics.h. A topic exists while somebody has joined it, its history has something to tell, or its
 * pause lasts.
 *
 * A topic with a history begins with its first broadcast, whether or not anybody has joined it here: those who come from
 * another gateway ask for what was broadcast before they were here (B-206).
 */
#include "edge/topics/topics.h"

#include <stdlib.h>

#define SWEEP_US UINT64_C(10000000)
#define FIRST_PAUSE_US UINT64_C(4000000) /* longer than a client takes to join again */
#define LONGEST_PAUSE_US UINT64_C(64000000)

struct topic {
    struct audience audience;
    struct history *history; /* NULL: none is configured */
    struct list followers;   /* members with positions that have missed nothing */
    struct list followed;
    struct topics *of;
    struct timer pause; /* armed after a drop has ended its channels, so that the next one does not at once (B-8702) */
    uint64_t pause_us;
    bool has_dropped; /* during the pause */
    uint32_t len;
    char name[]; /* raw JSON */
};

static struct topic *topic_of(const struct member *m)
{
    return container_of(m->of, struct topic, audience);
}

static void topic_free(struct topics *ts, struct topic *t)
{
    map_del(&ts->by_name, slice_make(t->name, t->len));
    list_remove(&t->followed);
    timer_disarm(ts->fanout->timers, &t->pause);
    audience_fini(&t->audience);
    history_free(t->history);
    free(t);
}

static void make_room(struct topics *ts)
{
    while (histories_full(&ts->histories)) {
        struct topic *t = histories_oldest(&ts->histories);
        history_forget(t->history);
        if (t->audience.count == 0)
            topic_free(ts, t);
    }
}

/* Topics end when nobody has been there for long. A few at a time: each may hold thousands of messages. */
static void on_sweep(struct timer *timer)
{
    enum { AT_ONCE = 16 };
    struct topics *ts = container_of(timer, struct topics, sweep);
    struct topic *t;
    int n = 0;
    for (; n < AT_ONCE && (t = histories_oldest(&ts->histories)) != NULL && history_is_over(t->history); n++)
        if (t->audience.count)
            history_use(t->history);
        else
            topic_free(ts, t);
    timer_arm_in(ts->fanout->timers, timer, n == AT_ONCE ? 0 : SWEEP_US);
}

static void lose_followers(struct topics *ts, struct topic *t)
{
    for (struct list *it = t->followers.next; it != &t->followers; it = it->next)
        container_of(it, struct member, follower)->lost = true;
    list_append_all(&ts->lost, &t->followers);
    list_remove(&t->followed);
}

void topics_lose_member(struct topics *ts, struct member *m)
{
    m->lost = true;
    list_remove(&m->follower);
    list_append(&ts->lost, &m->follower);
    if (!timer_armed(ts->tell))
        timer_arm_in(ts->fanout->timers, ts->tell, 0);
}

static void lose_members(struct topics *ts, struct topic *t)
{
    list_each (m, struct member, node, &t->audience.members)
        topics_lose_member(ts, m);
}

static void lose_members_and_pause(struct topics *ts, struct topic *t, uint64_t pause_us)
{
    lose_members(ts, t);
    t->has_dropped = false;
    t->pause_us = pause_us < LONGEST_PAUSE_US ? pause_us : LONGEST_PAUSE_US;
    timer_arm_in(ts->fanout->timers, &t->pause, t->pause_us);
}

static void on_pause_over(struct timer *timer)
{
    struct topic *t = container_of(timer, struct topic, pause);
    if (t->has_dropped)
        lose_members_and_pause(t->of, t, 2 * t->pause_us);
    else if (!t->history && t->audience.count == 0)
        topic_free(t->of, t);
}

/* The joins that follow may cause the same broadcast, so without pauses the clients would do nothing but join. */
static void tell_of_drop(struct topics *ts, struct topic *t)
{
    if (t->audience.count && timer_armed(&t->pause))
        t->has_dropped = true;
    else if (t->audience.count)
        lose_members_and_pause(ts, t, FIRST_PAUSE_US);
}

void topics_lose_all(struct topics *ts)
{
    struct topic *t;
    histories_gap(&ts->histories);
    for (size_t pos = 0; (t = map_next(&ts->by_name, &pos, NULL)) != NULL;)
        lose_members(ts, t);
}

static void on_gap(struct histories *all, void *topic)
{
    struct topics *ts = container_of(all, struct topics, histories);
    if (topic)
        lose_followers(ts, topic);
    while (!topic && !list_empty(&ts->followed))
        lose_followers(ts, container_of(ts->followed.next, struct topic, followed));
    if (!list_empty(&ts->lost))
        timer_arm_in(all->timers, ts->tell, 0);
}

void topics_init(struct topics *ts, struct fanout *fanout, struct timer *tell, size_t max_history_bytes,
                 history_limits_fn *limits, void *ctx)
{
    *ts = (struct topics){.fanout = fanout, .tell = tell, .limits = limits, .ctx = ctx, .sweep = {.fn = on_sweep}};
    histories_init(&ts->histories, fanout->timers, max_history_bytes);
    ts->histories.on_gap = on_gap;
    list_init(&ts->followed);
    list_init(&ts->lost);
    map_init(&ts->by_name);
    buf_init(&ts->name, 0);
    if (limits)
        timer_arm_in(fanout->timers, &ts->sweep, SWEEP_US);
}

void topics_fini(struct topics *ts)
{
    size_t pos = 0;
    struct topic *t;
    ts->histories.on_gap = NULL;
    while ((t = map_next(&ts->by_name, &pos, NULL)) != NULL) {
        timer_disarm(ts->fanout->timers, &t->pause);
        audience_fini(&t->audience);
        history_free(t->history);
        free(t);
    }
    map_fini(&ts->by_name);
    buf_fini(&ts->name);
    histories_fini(&ts->histories);
    timer_disarm(ts->fanout->timers, &ts->sweep);
}

/* name: raw JSON. */
static struct history_limits limits_of(const struct topics *ts, struct slice name)
{
    return ts->limits ? ts->limits(ts->ctx, slice_make(name.ptr + 1, name.len - 2)) : (struct history_limits){0};
}

static struct topic *topic_new(struct topics *ts, struct slice name)
{
    const struct history_limits limits = limits_of(ts, name);
    struct topic *t = calloc(1, sizeof(*t) + name.len);
    if (!t)
        return NULL;
    t->of = ts;
    t->pause.fn = on_pause_over;
    audience_init(&t->audience, ts->fanout);
    list_init(&t->followers);
    list_init(&t->followed);
    t->len = (uint32_t)name.len;
    memcpy(t->name, name.ptr, name.len);
    t->history = limits.size ? history_new(&ts->histories, t, name, &limits) : NULL;
    if ((!limits.size || t->history) && map_put(&ts->by_name, slice_make(t->name, t->len), t) == BG_OK)
        return t;
    history_free(t->history);
    free(t);
    return NULL;
}

int topics_join(struct topics *ts, struct slice topic, struct member *m, handle_t channel)
{
    struct topic *t = map_get(&ts->by_name, topic);
    if (!t)
        t = topic_new(ts, topic);
    if (!t)
        return BG_ENOMEM;
    audience_join(&t->audience, m, channel);
    list_init(&m->follower);
    return BG_OK;
}

void topics_follow(struct topics *ts, struct member *m)
{
    struct topic *t = topic_of(m);
    m->wants_position = true;
    list_append(&t->followers, &m->follower);
    if (!list_linked(&t->followed))
        list_append(&ts->followed, &t->followed);
}

void topics_leave(struct topics *ts, struct member *m)
{
    if (!m->of)
        return;
    struct topic *t = topic_of(m);
    audience_leave(m);
    list_remove(&m->follower);
    if (t->history)
        history_use(t->history);
    else if (t->audience.count == 0 && !timer_armed(&t->pause))
        topic_free(ts, t);
    make_room(ts);
}

struct history *topics_history(const struct member *m)
{
    return m->of ? topic_of(m)->history : NULL;
}

/* The topic as channels know it. Without memory it could be any, whose messages are missed then. */
static struct slice name_of(struct topics *ts, struct slice topic)
{
    buf_reset(&ts->name);
    json_put_text(&ts->name, topic);
    if (buf_ok(&ts->name))
        return buf_slice(&ts->name);
    topics_lose_all(ts);
    return SLICE_LIT("\"\"");
}

bool topics_has(struct topics *ts, struct slice topic)
{
    if (!ts->by_name.count && !ts->limits)
        return false;
    struct slice name = name_of(ts, topic);
    return map_get(&ts->by_name, name) || limits_of(ts, name).size;
}

/* Keeps it, and sends it to those who are there. */
static int send_message(struct topics *ts, struct topic *t, struct message *m)
{
    if (t->history)
        history_add(t->history, m);
    int rc = t->audience.count ? audience_send(&t->audience, m) : BG_OK;
    if (rc != BG_OK)
        tell_of_drop(ts, t);
    if (t->history && rc != BG_OK)
        history_gap(t->history);
    make_room(ts);
    return rc;
}

int topics_broadcast(struct topics *ts, struct slice topic, struct slice event, struct slice payload, bool binary)
{
    struct slice name = name_of(ts, topic);
    struct topic *t = map_get(&ts->by_name, name);
    if (!t && !limits_of(ts, name).size)
        return BG_EGONE;
    if (!t)
        t = topic_new(ts, name);
    enum message_kind kind = binary ? MESSAGE_BINARY : MESSAGE_BROADCAST;
    struct message *m = t ? message_new(ts->fanout, kind, binary ? topic : name, event, payload) : NULL;
    int rc = m ? send_message(ts, t, m) : BG_ENOMEM;
    if (!m)
        topics_gap(ts, topic);
    message_unref(m);
    return rc;
}

void topics_gap(struct topics *ts, struct slice topic)
{
    struct slice name = name_of(ts, topic);
    struct topic *t = map_get(&ts->by_name, name);
    bool has_history = t ? t->history != NULL : limits_of(ts, name).size > 0;
    if (t)
        tell_of_drop(ts, t);
    if (has_history && !t)
        t = topic_new(ts, name);
    if (has_history && t)
        history_gap(t->history);
    else if (has_history)
        histories_gap(&ts->histories);
    make_room(ts);
}

struct history *topics_next_history(const struct topics *ts, size_t *pos, struct slice *name)
{
    const struct topic *t;
    while ((t = map_next(&ts->by_name, pos, name)) != NULL)
        if (t->history)
            return t->history;
    return NULL;
}

void topics_fill(struct topics *ts, struct slice name, void (*fill)(void *ctx, struct history *h), void *ctx)
{
    struct topic *t = map_get(&ts->by_name, name);
    if (!t && limits_of(ts, name).size)
        t = topic_new(ts, name);
    if (!t || !t->history)
        return;
    history_use(t->history);
    fill(ctx, t->history);
    make_room(ts);
}
