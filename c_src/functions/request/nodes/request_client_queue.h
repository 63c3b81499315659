/*
 * request_client_queue.h: keeps one client's calls to one service in order, once one of them has had to wait for a node
 * (E-174, E-175). A client is the user, or the connection if there is no user.
 *
 * Calls that are sent together run concurrently on the node. So acknowledged calls that have waited through an outage
 * "catch up": each is sent only when the previous one has ended.
 */
#ifndef BEAMGATE_REQUEST_CLIENT_QUEUE_H
#define BEAMGATE_REQUEST_CLIENT_QUEUE_H

#include "../record/request_record.h"

/* Adds the call to its client's queue, so that the client's later calls wait until this one has been sent. Returns
 * false without memory, or if the client has gone. */
bool client_queue_join(struct request *r);
/* Like client_queue_join(), for an acknowledged call that has found no node. The client's later calls wait until this
 * one has ended, and not only until it is sent. */
bool client_queue_join_to_catch_up(struct request *r);
/* Sets whether the client's later calls must wait until this acknowledged call has ended. The call must be in a
 * queue. */
void client_queue_set_catches_up(struct request *r, bool must_catch_up);
/* Makes an acknowledged call that has no node wait. request.go_on is called when it should look for a node again, and
 * at until_us at the latest. Returns false without memory. */
bool client_queue_park(struct request *r, enum awaited what, uint64_t until_us) MUST_CHECK;
/* Takes a call out of its queue, if it is in one. */
void client_queue_leave(struct request *r);
/* Like client_queue_leave(), for a call that has ended. From now on it delays no later call. */
void client_queue_note_end(struct request *r);

/* Call this when a call has found a node. If earlier calls of its client may have to go first, makes the call wait and
 * returns true; request.go_on resumes it. */
bool client_queue_wait_for_earlier(struct request *r) MUST_CHECK;
/* Call this when a call that is in a client's queue has been sent to a node. */
void client_queue_note_sent(struct request *r);
/* Returns whether an earlier call of the same client to the same service has had to wait for a node, and has not ended
 * yet. */
bool client_queue_has_backlog(const struct request *r);
/* Returns whether sending this call now would overtake earlier calls of its client that have not ended, and for which
 * it cannot wait any longer. */
bool client_queue_would_overtake(const struct request *r);

/* Makes all waiting calls look for a node again. is_event says that the nodes have changed, so that even a call which
 * has just looked must look again. */
void client_queues_look_again(struct gateway *gw, bool is_event);
/* Moves the deadline of each call that waits for a node to until_us, unless it is earlier already. */
void client_queues_limit_waits(struct gateway *gw, uint64_t until_us);
/* Wakes the calls whose turn has come, up to a limit for each iteration of the event loop. Returns whether more work is
 * left. */
bool client_queues_serve(struct gateway *gw);
/* Frees the queues. Their requests must have been freed before. */
void client_queues_fini(struct gateway *gw);

#endif
