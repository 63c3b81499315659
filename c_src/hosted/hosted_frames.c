/* hosted_frames.c: passes frames between a client and its process on the node. */
#include "frames.h"
#include "move.h"
#include "polling.h"

static const char *opcode_of(enum frame_type type)
{
    if (type == FRAME_TEXT || type == FRAME_BINARY)
        return type == FRAME_TEXT ? "text" : "binary";
    return type == FRAME_PING ? "ping" : "pong";
}

bool frames_send(struct hosted_client *c, enum frame_type type, struct slice payload)
{
    if (c->bridge) {
        if (!flow_hold(c, type, payload))
            return false;
        bridge_flush(c);
        return true;
    }
    if (!node_is_linked(c->node)) { /* The client is told of the loss at the end of this turn. */
        flow_note_dropped(c, type, payload);
        return true;
    }
    struct buf *out = node_begin_client(c->node, c->pid, opcode_of(type), LINK_DATA);
    if (out)
        term_put_binary(out, payload);
    if (!out || !node_commit(c->node)) {
        exchange_report(&c->x, c->transport, LIMIT_OUTPUT_BYTES);
        return flow_overflow(c);
    }
    flow_take_credit(c, payload.len);
    return true;
}

/* A long-polling client's messages travel in its own requests. */
static void follow_session(struct hosted_client *c, enum frame_type type, struct slice payload)
{
    struct channel_frame f;
    if (topics_read_head(c, type == FRAME_BINARY, payload, &f) && !(c->restarts && topics_kind_of(&f) == SENT_JOIN))
        topics_note(c, &f, payload);
}

void frames_from_client(struct hosted_client *c, enum frame_type type, struct slice payload)
{
    bool data = type == FRAME_TEXT || type == FRAME_BINARY;
    if (type == FRAME_TEXT && !c->any_text && !c->session &&
        utf8_valid_prefix(payload.ptr, payload.len) != payload.len) {
        metric_inc(client_part(c)->o.metrics, METRIC_CLIENT_BAD_FRAMES);
        c->transport->end = TRANSPORT_BAD_TEXT;
        transport_close(c->transport, CLOSE_BAD_UTF8);
        return;
    }
    if (c->session) {
        if (data && client_has_socket(c))
            follow_session(c, type, payload);
    } else if (data) {
        move_take_message(c, type, payload);
    } else if (client_has_socket(c)) {
        (void)frames_send(c, type, payload);
    }
}

/* The timeout runs from the end of the last handle_in/2, which only the client's process knows. */
bool frames_idle(struct hosted_client *c, uint32_t timeout_ms)
{
    return client_has_socket(c) && c->x.upgraded && node_tell(c->node, c->pid, "idle", timeout_ms);
}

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
                      bool may_end)
{
    bool may_be_reply = c->replies_due && (!c->transport->shared->fans_out || topics_may_reply(payload));
    bool watched = (may_end || c->joins_pending || c->heartbeat[0] || may_be_reply) && type < FRAME_CLOSE;
    bool is_taken = move_is_parting((enum move_state)c->state) && parting_take_frame(c, type, payload);
    bool is_shown = !watched || topics_watch(c, type == FRAME_BINARY, payload);
    if (is_shown && !is_taken)
        write_frame(c->transport, type, payload, shared);
    if (watched && c->state == CLIENT_WARNED) /* A channel may have begun or ended. */
        move_look_soon(c);
    if (!c->bridge)
        flow_count_frame(c, payload.len);
}
