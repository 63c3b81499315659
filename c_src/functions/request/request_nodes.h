/* request_nodes.h: the nodes that a request may be called on. */
#ifndef BEAMGATE_REQUEST_NODES_H
#define BEAMGATE_REQUEST_NODES_H

#include "request_record.h"

/* E-160: finds out the nodes of a config that gives them as {M, F, A}. */
enum step nodes_resolve(struct request *r, struct failure *f);
/* Like nodes_resolve(), but past the cache, unless the request has already had an answer that is newer than itself. */
enum step nodes_refresh(struct request *r, struct failure *f);
/* Lets the request keep its nodes when it gets another FunConfig. Returns false without memory, like the next. */
bool nodes_keep(struct request *r) MUST_CHECK;
/* Gives a request that has the list of its FunConfig this one node instead. */
bool nodes_set_one(struct request *r, struct slice node) MUST_CHECK;
/* The nodes the request may be called on. */
const struct slice *request_nodes(const struct request *r, uint32_t *count);
/* Node i of the candidates. */
struct slice call_node_name(const struct request *r, uint32_t i);
/* The node of the last call or, before any, the first candidate. It is empty when there is no such node. */
struct slice call_node_now(const struct request *r);
void node_list_unref(struct node_list *l);
void node_lists_forget(struct gateway *gw);
/* Nobody waits for them any more. */
void node_questions_forget(struct gateway *gw);
/* Moves the candidates that are ready to the front. A request that has waited does so before it tries them again. */
void nodes_prefer_ready(struct request *r);

#endif
