/*
 * hosted_parting.c: a client that has had phx_error while its old socket still serves it (H-5302).
 *
 * phoenix.js drops frames with another join_ref than that of its last join, and takes those with null. The gateway
 * cannot know when that join was sent. So replies get null, and reach their pushes in any case. Broadcasts get the old
 * join_ref, so that none follows a join whose payload says what the client has seen.
 */
#include "move.h"

#include "hosted/join_ref.h"

enum { COPIED_BROADCAST_MAX = 16 * 1024 }; /* A larger one stays shared among its clients, and so keeps its null. */

/* The gateway repeats the join of the others, or the client has given them up. */
static bool is_unwarned(const struct hosted_channel *ch)
{
    return ch->state == TOPIC_JOINED && !ch->join && !ch->is_warned && !ch->is_superseded;
}

bool parting_has_unwarned(const struct hosted_client *c)
{
    for (const struct hosted_channel *ch = c->channels; ch; ch = ch->next)
        if (is_unwarned(ch))
            return true;
    return false;
}

bool parting_awaits_join(const struct hosted_client *c)
{
    for (const struct hosted_channel *ch = c->channels; ch; ch = ch->next)
        if (ch->is_warned && !ch->is_superseded && ch->state == TOPIC_JOINED)
            return true;
    return c->joins_pending > 0;
}

void parting_warn(struct hosted_client *c)
{
    for (struct hosted_channel *ch = c->channels; ch; ch = ch->next)
        if (is_unwarned(ch))
            channel_warn(ch, CHANNEL_CRASH);
}

static void write_frame(struct hosted_client *c, enum frame_type type, struct slice frame)
{
    struct buf *out = transport_frame_begin(c->transport);
    if (!out)
        return;
    buf_add_slice(out, frame);
    transport_frame_end(c->transport, type);
}

/* Returns false if the frame cannot bear that join_ref. */
static bool write_with(struct hosted_client *c, enum frame_type type, struct slice payload, struct slice join_ref)
{
    struct buf frame;
    buf_init(&frame, 0);
    bool is_made =
        join_ref_put(&frame, (enum serializer)c->serializer, type == FRAME_BINARY, payload, join_ref) && buf_ok(&frame);
    if (is_made)
        write_frame(c, type, buf_slice(&frame));
    buf_fini(&frame);
    return is_made;
}

static bool read_frame(const struct hosted_client *c, enum frame_type type, struct slice payload,
                       struct channel_frame *f)
{
    bool is_data = type == FRAME_TEXT || type == FRAME_BINARY;
    return is_data && topics_read_answer(c, type == FRAME_BINARY, payload, f);
}

static bool is_reply(const struct channel_frame *f, struct slice payload)
{
    return f->binary ? payload.ptr[0] == BINARY_KIND_REPLY : slice_is(f->event, "\"phx_reply\"");
}

bool parting_take_frame(struct hosted_client *c, enum frame_type type, struct slice payload)
{
    struct channel_frame f;
    const struct hosted_channel *ch = read_frame(c, type, payload, &f) ? channel_of(c, f.topic) : NULL;
    if (!ch || !ch->is_warned)
        return false;
    if (is_reply(&f, payload))
        return write_with(c, type, payload, SLICE_LIT("null"));
    bool is_second_error = slice_is(f.event, "\"phx_error\"");
    bool answers_leave = ch->state == TOPIC_LEAVING && slice_is(f.event, "\"phx_close\"");
    if (is_second_error || (ch->is_superseded && !answers_leave))
        return true;
    bool is_broadcast = f.binary ? payload.ptr[0] == BINARY_KIND_BROADCAST : slice_is(f.join_ref, "null");
    return is_broadcast && payload.len <= COPIED_BROADCAST_MAX && write_with(c, type, payload, channel_join_ref(ch));
}
