/*
 * request_node_queue.h: the queue of a service's calls that wait for a node (E-174). It is served at each event, and
 * four times a second. Keyed calls whose node is unknown wait here in the order of their arrival. What must hold for
 * one client is in request_client_queue.h, and so are the acknowledged calls without a node.
 */
#ifndef BEAMGATE_REQUEST_NODE_QUEUE_H
#define BEAMGATE_REQUEST_NODE_QUEUE_H

#include "../record/request_record.h"

void node_queues_init(struct gateway *gw);
/* Frees the queues, after their requests. */
void node_queues_fini(struct gateway *gw);
/* Logs how many calls the stop has lost, since their own lines are limited and the metrics end with the process. */
void node_queues_report_stop(const struct gateway *gw);
/* Tells that nodes, links or offers have changed. The first waiting calls look again before this returns. */
void node_queues_note_event(struct gateway *gw);

/* Lets a keyed call wait for these unknown nodes, until until_us at most; request.go_on follows. The list is borrowed,
 * and may be NULL. Returns false without memory. */
bool node_queue_wait_for_key(struct request *r, const struct node_list *unknown, uint64_t until_us) MUST_CHECK;
/* For a call that has found a node: lets it wait if earlier calls may have to go first, and returns whether it does.
 * request.go_on follows. */
bool node_queue_wait_for_earlier(struct request *r) MUST_CHECK;

#endif
