/*
 * request_client_queue.h: one client's part of a service's queue (E-174, E-175). It keeps the client's calls in their
 * order from the time that one of them has waited for a node. A client is the user, or else the connection.
 */
#ifndef BEAMGATE_REQUEST_CLIENT_QUEUE_H
#define BEAMGATE_REQUEST_CLIENT_QUEUE_H

#include "../record/request_record.h"

/* Makes the client's later calls wait until this one is sent. Returns false without memory, or without a client. */
bool client_queue_join(struct request *r);
/* Joins with an acknowledged call that has found no node, for whose end the later calls wait. */
bool client_queue_join_to_catch_up(struct request *r);
/* Says for an acknowledged call in a queue whether the later calls wait for its end. */
void client_queue_set_catches_up(struct request *r, bool must_catch_up);
/* Lets an acknowledged call without a node wait until its next look for a node, and until_us at most; request.go_on
 * follows. Returns false without memory. */
bool client_queue_park(struct request *r, enum awaited what, uint64_t until_us) MUST_CHECK;
/* Takes a call out of its queue, if it is in one. */
void client_queue_leave(struct request *r);
/* The same for a call that has ended, which holds up no later call from now on. */
void client_queue_note_end(struct request *r);

/* For a call that has found a node: lets it wait if earlier calls of its client may have to go first, and returns
 * whether it does. request.go_on follows. */
bool client_queue_wait_for_earlier(struct request *r) MUST_CHECK;
/* Notes that a call in a queue has been sent. */
void client_queue_note_sent(struct request *r);
/* Returns whether an earlier call of the request's client and service has found no node, and has not ended. */
bool client_queue_has_backlog(const struct request *r);
/* Returns whether a call cannot wait for its client's earlier calls any longer, although they have not ended. */
bool client_queue_would_overtake(const struct request *r);

/* Lets all waiting calls look for a node again. is_event tells that what they have seen so far is outdated. */
void client_queues_look_again(struct gateway *gw, bool is_event);
/* Wakes each waiting call by that time at the latest. */
void client_queues_limit_waits(struct gateway *gw, uint64_t until_us);
/* Wakes the calls whose turn it is, as many as one turn of the loop allows. Returns whether more are due. */
bool client_queues_serve(struct gateway *gw);
/* Frees the queues, after their requests. */
void client_queues_fini(struct gateway *gw);

#endif
