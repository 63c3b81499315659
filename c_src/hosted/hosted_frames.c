/* hosted_frames.c: writes the frames of a client's process to that client. */
#include "frames.h"
#include "move.h"

static void write_frame(struct transport *t, enum frame_type type, struct slice payload, struct shared_frames *shared)
{
    if (shared) {
        transport_share(t, shared);
        return;
    }
    struct buf *out = transport_frame_begin(t);
    if (!out)
        return;
    buf_add_slice(out, payload);
    transport_frame_end(t, type);
}

void frames_to_client(struct hosted_client *c, enum frame_type type, struct slice payload, struct shared_frames *shared,
                      bool may_end, bool may_reply)
{
    bool may_be_reply = c->replies_due && may_reply;
    bool watched = (may_end || c->joins_pending || c->heartbeat[0] || may_be_reply) && type < FRAME_CLOSE;
    bool is_taken = move_is_parting((enum move_state)c->state) && parting_take_frame(c, type, payload);
    bool is_shown = !watched || topics_watch(c, type == FRAME_BINARY, payload);
    if (is_shown && !is_taken)
        write_frame(c->transport, type, payload, shared);
    if (watched && c->state == CLIENT_AWAITING_REJOIN) /* A channel may have begun or ended. */
        move_look_soon(c);
    if (!c->bridge)
        flow_count_frame(c, payload.len);
}
