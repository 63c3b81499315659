/*
 * request_code.h: a FunConfig's hooks, callbacks and encoders may live in the application of the Elixir gateway that
 * beamgate has replaced. They then run on a "code node" from requests.code_nodes (E-048).
 */
#ifndef BEAMGATE_REQUEST_CODE_H
#define BEAMGATE_REQUEST_CODE_H

#include "../record/request_record.h"
#include "cluster/discovery/node_set.h"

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
