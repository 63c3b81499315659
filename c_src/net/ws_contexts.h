/*
 * ws_contexts.h: the contexts of libwebsockets, for ws_server.c.
 *
 * At each close, libwebsockets visits every connection of that context. So each range of descriptors has a context of
 * its own, which is made when the first client in that range comes (W-040).
 */
#ifndef BEAMGATE_WS_CONTEXTS_H
#define BEAMGATE_WS_CONTEXTS_H

#include <libwebsockets.h>

#include "codec/http/deflate.h"

struct ws_context {
    struct lws_context *lws;
    struct lws_vhost *small, *large; /* by the size of their reads; large is NULL where address space is limited */
};

enum { WS_CONTEXTS_MAX = 512 }; /* enough for every possible descriptor */

/* The caller sets callback and owner, and zeroes the rest. */
struct ws_contexts {
    lws_callback_function *callback;
    struct lws_protocols protocols[2][2];
    void *owner; /* the user of each lws_context */
    struct ws_context of_range[WS_CONTEXTS_MAX];
};

/* Returns the vhost that is to adopt this descriptor next, or NULL if there is no memory or no descriptor to make its
 * context with. It reads in large pieces, if that is wanted and can be had. */
struct lws_vhost *ws_vhost_for(struct ws_contexts *all, int fd, bool large) MUST_CHECK;
/* Closes all connections, with their callbacks, and frees the contexts. */
void ws_contexts_fini(struct ws_contexts *all);
/* Returns the header line that makes libwebsockets accept this offer in its 101, or NULL if the offer is DEFLATE_NONE
 * or this release of the library cannot do so (W-020). */
const char *ws_extension_line(enum deflate_offer offer);

#endif
