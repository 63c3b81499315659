/*
 * hook_view.h: a before hook returns its Request as an Erlang term, but the gateway's own checks read JSON. This
 * converts the one into the other.
 */
#ifndef BEAMGATE_HOOK_VIEW_H
#define BEAMGATE_HOOK_VIEW_H

#include "base/buf.h"

/* Appends a JSON payload that is as close as possible to `request`, which must be a valid map. Permission checks, rate
 * limits and the choice of a node read this view, but it is never sent to a service. Returns false if some value has no
 * JSON form. The view can still be used then: such a value becomes an array with its hash, which matches no user id and
 * still keeps different values apart. */
bool hook_view_put(struct slice request, struct buf *out);

#endif
