/*
 * request_nodes.h: finds the nodes on which a request may be called, and keeps that knowledge up to date. A FunConfig
 * either lists its nodes, or names a "nodes function" that returns them, for whose answer the request may have to wait
 * (E-160).
 */
#ifndef BEAMGATE_REQUEST_NODES_H
#define BEAMGATE_REQUEST_NODES_H

#include "cluster/discovery/node_set.h"
#include "request_releases.h"

/* These create and free gateway.routing. */
bool nodes_init(struct gateway *gw) MUST_CHECK;
void nodes_fini(struct gateway *gw);
/* Calls the sources' nodes functions and waits for them, as far as route_decide() requires. Returns STEP_ANEW or
 * STEP_AGAIN while the request waits, and STEP_FAILED if no node is known. */
enum step nodes_ask(struct request *r, const struct nodes_sources *sources, enum route_need need, struct failure *f);
/* Like nodes_ask(), for the nodes function of the request's own FunConfig. The answer becomes the request's list of
 * nodes. Does nothing if the request already has a list. */
enum step nodes_resolve(struct request *r, struct failure *f);
/* Makes the request wait for a fresh answer of its nodes function: one that was requested after the request arrived.
 * Returns STEP_NEXT if there is nothing to wait for. */
enum step nodes_renew(struct request *r, struct failure *f);
/* Returns whether any of the sources is a function that must be called on a node, rather than a list that the gateway
 * can make itself. */
bool nodes_call_function(const struct nodes_sources *sources);

/* Gives the request the union of the nodes of these releases. Call it right after releases_find(). Returns the same
 * steps as nodes_ask(). */
enum step releases_join_nodes(const struct releases *all, const struct offer_service *s, struct request *r,
                              struct failure *f);

/* ---- code nodes ---- */

/*
 * A FunConfig's hooks, callbacks and encoders may live in the application of the Elixir gateway that beamgate has
 * replaced. They then run on a "code node" from requests.code_nodes (E-048).
 */

/* Returns whether any code node is known, either by its name or because it has connected and matches a pattern. */
static inline bool has_code_nodes(const struct gateway *gw)
{
    return gw->o.code_nodes && gw->o.code_nodes->count > 0;
}

/* Returns whether requests.code_nodes has entries, and none of their nodes is connected. */
bool code_nodes_are_away(const struct gateway *gw);
/* Returns a code node that exports the function, or an empty slice. The function's arity is `own`, the arguments that
 * the gateway passes, plus those in the MFA. */
struct slice code_node_for(const struct gateway *gw, const struct mfa *mfa, uint32_t own);
/* Returns whether a code node has not answered yet if it has one of the FunConfig's hooks, callback, encoder or nodes
 * function. gateway_links_changed() is called when it answers. */
bool code_nodes_pending(const struct gateway *gw, const struct fun_config *fc);

#endif
