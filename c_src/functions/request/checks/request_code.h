/* request_code.h: runs the parts of a FunConfig that live in the old gateway's application on a code node (E-048). */
#ifndef BEAMGATE_REQUEST_CODE_H
#define BEAMGATE_REQUEST_CODE_H

#include "../record/request_record.h"
#include "cluster/discovery/node_set.h"

/* Returns whether any code node is named or connected. */
static inline bool has_code_nodes(const struct gateway *gw)
{
    return gw->o.code_nodes && gw->o.code_nodes->count > 0;
}

/* Returns whether requests.code_nodes has entries, and none of their nodes is connected. */
bool code_nodes_are_away(const struct gateway *gw);
/* Returns a code node that exports the function with own arguments before those of the MFA, or an empty slice. */
struct slice code_node_for(const struct gateway *gw, const struct mfa *mfa, uint32_t own);
/* Returns whether a code node has yet to say if it has one of the functions that the FunConfig names besides its own.
 * gateway_links_changed() is called when it has. */
bool code_nodes_pending(const struct gateway *gw, const struct fun_config *fc);

#endif
