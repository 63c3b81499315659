/*
 * request_node_queue.h: the queue of a service's calls that wait for a node (E-174). It is served whenever the nodes
 * change, and four times a second. Calls with a hash or sticky key wait here, in the order of arrival, while their node
 * has not been heard from. The order of one client's calls, and acknowledged calls that have no node at all, are
 * handled in request_client_queue.h.
 */
#ifndef BEAMGATE_REQUEST_NODE_QUEUE_H
#define BEAMGATE_REQUEST_NODE_QUEUE_H

#include "../record/request_record.h"

void node_queues_init(struct gateway *gw);
/* Frees the queues. Their requests must have been freed before. */
void node_queues_fini(struct gateway *gw);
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

#endif
