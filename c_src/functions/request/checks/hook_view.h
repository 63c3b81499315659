/* hook_view.h: shows the Request that a before hook has returned to the gateway's own rules, which read JSON. */
#ifndef BEAMGATE_HOOK_VIEW_H
#define BEAMGATE_HOOK_VIEW_H

#include "base/buf.h"

/* Appends the payload that comes closest to request, a checked map. Permissions, rate limits and the choice of a node
 * read it, but no service gets it. Returns false if JSON has no form for some value. The view is usable all the same:
 * such a value is an array with its hash, which equals no user id and tells values apart. */
bool hook_view_put(struct slice request, struct buf *out);

#endif
