/*
 * node_wait.h: decides which calls wait while their nodes are down or still booting, and for how long (E-175,
 * E-216).
 */
#ifndef BEAMGATE_NODE_WAIT_H
#define BEAMGATE_NODE_WAIT_H

#include "../record/request_record.h"

enum clearance {
    CLEARANCE_GIVEN,
    CLEARANCE_WAITS,  /* The call waits, and request.go_on resumes it. */
    CLEARANCE_REFUSED /* The caller must fail the call with nodeless_backlog_first. */
};

extern const struct failure nodeless_backlog_first;
extern const struct failure nodeless_no_node;

/* Decides whether the call may be sent to this node now. If not, the call either waits or is to be refused. */
enum clearance nodeless_clear(struct request *r, struct slice node);

/* Call this when no node has taken a call. If the call is acknowledged and may wait for a node, makes it wait and
 * returns true; request.go_on resumes it. */
bool nodeless_wait(struct request *r) MUST_CHECK;
/* Call this when a call begins to wait for a node's connection or offer. If it is acknowledged and has no usable node,
 * its client's later calls queue up behind it. */
void nodeless_note_link_wait(struct request *r);
/* Call this when a call keeps waiting for a node that is about to appear, although its normal time for a connection is
 * over. If it is acknowledged, its client's later calls wait for its end. */
void nodeless_note_late_link(struct request *r);
/* Returns whether a call that is not acknowledged yet would have to wait for a booting node, while too much capacity is
 * in use to let it wait. */
bool nodeless_lacks_room(const struct request *r);
/* Returns whether the call would have to wait: for a usable node, for a node's boot, or for its client's earlier
 * calls. */
bool nodeless_would_wait(const struct request *r);
/* Returns the node that would get the call now, or an empty slice if the call would have to wait for one. */
struct slice nodeless_ready_node(const struct request *r);
/* Returns the first candidate that is in service and offers the call's FunConfig, or an empty slice. It may still be
 * booting. */
struct slice nodeless_usable_node(const struct request *r);
/* Returns whether one of the call's nodes is being connected, or has yet to say what it offers. */
bool nodeless_has_coming_node(const struct request *r);
/* Returns whether an async call that is not acknowledged yet could be refused right after that, since no node can take
 * it now. */
bool nodeless_would_fail(const struct request *r);
/* Returns whether the function of an acknowledged async or none call has meanwhile been redefined as a stream. The call
 * can then no longer be run. */
bool nodeless_has_become_stream(const struct request *r);

/* Makes the request wait. request.go_on is called when there is news of any node, or at the deadline. Returns false,
 * without waiting, if the request has already used up its time for these waits. */
bool link_wait(struct request *r, enum awaited what);
/* Returns whether the request should wait for another node that is almost ready, rather than use this node now
 * (E-2215). */
bool link_wait_is_better_than(const struct request *r, struct slice node);

/* Returns the one deadline for all of the request's waits for its nodes. It counts from the first wait, or from now if
 * there has been none. */
uint64_t nodes_deadline_us(const struct request *r);
/* Makes the request wait for its unknown nodes, and returns true; request.go_on resumes it. If the request's deadline
 * has passed, fills in *refusal and returns false. */
bool keyed_wait(struct request *r, struct failure *refusal) MUST_CHECK;
/* Logs how many acknowledged calls were lost during the shutdown. Nothing else would show the total: the lines for
 * single calls are rate-limited, and the metrics end with the process. */
void node_queues_report_stop(const struct gateway *gw);
/* Call this when nodes, connections or offers have changed. The first waiting calls look for a node again before this
 * returns. */
void node_queues_note_event(struct gateway *gw);

/* Makes a keyed call wait for news of these unknown nodes. request.go_on resumes it, at until_us at the latest. The
 * caller keeps its reference to the list, which may be NULL. Returns false without memory. */
bool node_queue_wait_for_key(struct request *r, const struct node_list *unknown, uint64_t until_us) MUST_CHECK;
/* Call this when a call has found a node. If earlier waiting calls may have to go first, makes the call wait and
 * returns true; request.go_on resumes it. */
bool node_queue_wait_for_earlier(struct request *r) MUST_CHECK;

/* Like client_queue_leave(), for a call that has ended. From now on it delays no later call. */
void client_queue_note_end(struct request *r);
/* Call this when a call that is in a client's queue has been sent to a node. */
void client_queue_note_sent(struct request *r);

void node_wait_note_offers(struct gateway *gw);
void node_wait_note_link_closed(struct gateway *gw);
bool node_wait_is_stopping(const struct gateway *gw);

/* These create and free gateway.node_waits. */
bool node_waits_init(struct gateway *gw) MUST_CHECK;
void node_waits_fini(struct gateway *gw);

#endif
