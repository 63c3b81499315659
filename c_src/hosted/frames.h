/* frames.h: passes a client's frames to its node (hosted_inbound.c) and back (hosted_frames.c), under flow control
 * (hosted_flow.c). */
#ifndef BEAMGATE_HOSTED_FRAMES_H
#define BEAMGATE_HOSTED_FRAMES_H

#include "client.h"

/* Implement app_ops.message and .idle. */
void inbound_message(struct hosted_client *c, enum frame_type type, struct slice payload);
bool inbound_idle(struct hosted_client *c, uint32_t timeout_ms);
/* Writes a frame of the application to the client. shared may be NULL. may_end is topics_may_end() of it.
 * may_reply is false only if it cannot be a reply that the client waits for. */
void frames_to_client(struct hosted_client *c, enum frame_type type, struct slice payload, struct shared_frames *shared,
                      bool may_end, bool may_reply);

/* Counts a message of the client against its window, and stops reading from the client when that is full. */
void flow_take_credit(struct hosted_client *c, size_t len);
/* Gives the client up to so much of its window back. */
void flow_give_credit(struct hosted_client *c, uint64_t credit);
/* Counts a frame to the client, for which the node gets credit once it is written. */
void flow_count_frame(struct hosted_client *c, size_t len);
/* Counts and logs a message that no node will get, if it is a push. */
void flow_note_dropped(struct hosted_client *c, enum frame_type type, struct slice payload);
/* Returns to whom the memory of the client's waiting messages is charged. */
struct asker *flow_asker(const struct hosted_client *c);
/* Appends a message for flow_next(). Returns false if there is no room. */
bool flow_put(struct buf *messages, enum frame_type type, struct slice payload) MUST_CHECK;
/* Reads the message at *at, and moves *at behind it. Returns false at the end. */
bool flow_next(struct slice messages, size_t *at, enum frame_type *type, struct slice *payload);
/* Keeps a message in c->held. Returns false if c has ended for lack of room. */
bool flow_hold(struct hosted_client *c, enum frame_type type, struct slice payload);
/* Does flow_next() for held messages; held may be NULL. */
bool flow_next_held(const struct client_buf *held, size_t *at, enum frame_type *type, struct slice *payload);
/* Closes a client for which too much waits, and returns false. */
bool flow_overflow(struct hosted_client *c);
/* Calls fn by c->x.timer, later each time while c->backoff is not reset. */
void flow_look_later(struct hosted_client *c, timer_fn *fn);

#endif
