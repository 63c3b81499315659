/*
 * hosted_rejoin.c: the joins that a client owes after a move, and its pushes that have crossed phx_error (H-5310).
 *
 * Such a push follows the topic's next join, as those in phoenix.js's own buffer do. Invariant: it runs only in a
 * channel that was joined with the same payload as the one that it was meant for.
 */
#include "frames.h"
#include "move.h"

#include <stdlib.h>

#include "hosted/join_ref.h"

enum { PUSHES_MAX = 64 * 1024, LOST_BYTES_MAX = 512 * 1024 };

/* Stands in front of each kept push. */
struct push_head {
    uint64_t arrived_us;
    uint32_t len;
    enum frame_type type;
};

static struct client_bufs *bufs_of(const struct hosted_client *c)
{
    return &c->transport->shared->bufs;
}

static uint32_t size_of(const struct hosted_channel *ch)
{
    return (uint32_t)sizeof(*ch) + ch->topic_len + ch->join_ref_len + ch->ref_len;
}

/* A LiveView's events are meant for the state of its old process, and its page recovers by its own rules. */
void rejoin_lose(struct hosted_channel *ch)
{
    struct rejoins *r = &ch->client->move->rejoins;
    bool is_owed = ch->state != TOPIC_LEAVING && !channel_is_live_view(ch);
    channel_warn(ch, CHANNEL_CRASH);
    if (!is_owed || r->lost_bytes + size_of(ch) > LOST_BYTES_MAX) {
        channel_forget(ch);
        return;
    }
    channel_detach(ch);
    ch->next = r->lost;
    r->lost = ch;
    r->lost_bytes += size_of(ch);
}

static struct hosted_channel **place_of(struct rejoins *r, struct slice topic)
{
    struct hosted_channel **at = &r->lost;
    while (*at && !slice_eq(channel_topic(*at), topic))
        at = &(*at)->next;
    return at;
}

struct hosted_channel *rejoin_find(const struct hosted_client *c, struct slice topic)
{
    return c->move ? *place_of(&c->move->rejoins, topic) : NULL;
}

bool rejoin_is_owed(const struct hosted_client *c)
{
    for (const struct hosted_channel *ch = c->move->rejoins.lost; ch; ch = ch->next)
        if (!ch->is_superseded)
            return true;
    return false;
}

static void free_lost(struct rejoins *r, struct hosted_channel **at)
{
    struct hosted_channel *ch = *at;
    *at = ch->next;
    r->lost_bytes -= size_of(ch);
    free(ch);
}

/* ---- pushes ---- */

/* Absinthe's client sends its unanswered operations again after each join, so a replay would run them twice. */
bool rejoin_may_replay(const struct hosted_channel *ch, struct slice join_ref)
{
    bool is_for_channel = slice_eq(join_ref, channel_join_ref(ch)) || slice_is(join_ref, "null");
    bool client_recovers = channel_is_live_view(ch) || slice_eq(channel_topic(ch), ABSINTHE_TOPIC);
    return is_for_channel && !client_recovers;
}

bool rejoin_keep(struct hosted_client *c, enum frame_type type, struct slice push)
{
    struct rejoins *r = &c->move->rejoins;
    const struct push_head head = {client_part(c)->o.timers->now_us, (uint32_t)push.len, type};
    size_t kept = r->pushes ? r->pushes->b.len : 0, size = sizeof(head) + push.len;
    if (kept + size > PUSHES_MAX || !asker_fits(flow_asker(c), &bufs_of(c)->kept, size))
        return false;
    if (!r->pushes)
        r->pushes = client_buf_get(bufs_of(c), 0);
    if (!r->pushes || !buf_reserve(&r->pushes->b, size))
        return false;
    r->pushes->asker = flow_asker(c);
    buf_add(&r->pushes->b, &head, sizeof(head));
    buf_add_slice(&r->pushes->b, push);
    client_buf_count(bufs_of(c), r->pushes);
    return true;
}

/* Reads the push at *at, and moves *at behind it. Returns false at the end. */
static bool next_push(const struct rejoins *r, size_t *at, struct push_head *head, struct slice *push)
{
    if (!r->pushes || *at >= r->pushes->b.len)
        return false;
    memcpy(head, r->pushes->b.data + *at, sizeof(*head));
    *push = slice_make(r->pushes->b.data + *at + sizeof(*head), head->len);
    *at += sizeof(*head) + head->len;
    return true;
}

/* Returns false if the push cannot bear the new join_ref. */
static bool put_replay(const struct hosted_channel *joined, const struct channel_frame *f, enum frame_type type,
                       struct slice push, struct buf *replays)
{
    struct buf frame;
    buf_init(&frame, 0);
    bool fits_any_join = slice_is(f->join_ref, "null"), is_made = true;
    if (fits_any_join)
        buf_add_slice(&frame, push);
    else
        is_made = join_ref_put(&frame, (enum serializer)joined->client->serializer, type == FRAME_BINARY, push,
                               channel_join_ref(joined));
    is_made = is_made && buf_ok(&frame) && flow_put(replays, type, buf_slice(&frame));
    buf_fini(&frame);
    return is_made;
}

/* lost is NULL if none of the topic's pushes may run. The pushes of other topics close up. */
static void take_pushes(struct hosted_client *c, struct slice topic, const struct hosted_channel *lost,
                        const struct hosted_channel *joined, struct buf *replays)
{
    struct rejoins *r = &c->move->rejoins;
    struct channel_frame f;
    struct push_head head;
    struct slice push;
    size_t kept = 0;
    for (size_t at = 0, from = 0; next_push(r, &at, &head, &push); from = at) {
        if (!topics_read_head(c, head.type == FRAME_BINARY, push, &f) || !slice_eq(f.topic, topic)) {
            memmove(r->pushes->b.data + kept, r->pushes->b.data + from, at - from);
            kept += at - from;
            continue;
        }
        bool is_fresh = client_part(c)->o.timers->now_us - head.arrived_us < MOVE_REPLAY_US;
        bool is_for_lost = lost && rejoin_may_replay(lost, f.join_ref);
        if (!is_fresh || !is_for_lost || !put_replay(joined, &f, head.type, push, replays))
            flow_note_dropped(c, head.type, push);
    }
    buf_truncate(&r->pushes->b, kept);
    client_buf_count(bufs_of(c), r->pushes);
    if (kept == 0)
        client_buf_put(bufs_of(c), &r->pushes);
}

void rejoin_settle(struct hosted_client *c, struct slice topic, const struct hosted_channel *joined,
                   struct buf *replays)
{
    struct rejoins *r = &c->move->rejoins;
    struct hosted_channel **at = place_of(r, topic);
    bool is_same_join = *at && joined && (*at)->payload_hash == joined->payload_hash;
    char *own_topic = r->pushes ? slice_dup(topic) : NULL; /* Reading a push may overwrite the names of a frame. */
    if (own_topic)
        take_pushes(c, slice_make(own_topic, topic.len), is_same_join ? *at : NULL, joined, replays);
    free(own_topic);
    if (*at)
        free_lost(r, at);
}

void rejoin_forget(struct hosted_client *c)
{
    struct rejoins *r = &c->move->rejoins;
    struct push_head head;
    struct slice push;
    for (size_t at = 0; next_push(r, &at, &head, &push);)
        flow_note_dropped(c, head.type, push);
    client_buf_put(bufs_of(c), &r->pushes);
    while (r->lost)
        free_lost(r, &r->lost);
}
