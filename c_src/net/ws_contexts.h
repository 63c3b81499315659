/*
 * ws_contexts.h: the contexts of libwebsockets, for ws_server.c.
 *
 * At each close, libwebsockets visits every connection of that context. So each range of descriptors has a context of
 * its own, which is made when the first client in that range comes (W-040).
 */
#ifndef BEAMGATE_WS_CONTEXTS_H
#define BEAMGATE_WS_CONTEXTS_H

#include <libwebsockets.h>

#include "codec/deflate.h"

/* It is the user of its lws_context. */
struct ws_context {
    void *owner;
    struct lws_context *lws;
    struct lws_vhost *vhost;
};

enum { WS_CONTEXTS_MAX = 512 }; /* So many cover every descriptor that there can be. */

/* The caller sets protocols and owner, and zeroes the rest. */
struct ws_contexts {
    const struct lws_protocols *protocols;
    void *owner;
    struct ws_context *of_range[WS_CONTEXTS_MAX];
};

/* Returns the context for this descriptor, or NULL if there is no memory or no descriptor to make it with. */
struct ws_context *ws_context_for(struct ws_contexts *all, int fd) MUST_CHECK;
/* Closes all connections, with their callbacks, and frees the contexts. */
void ws_contexts_fini(struct ws_contexts *all);
/* Returns the header line that makes libwebsockets accept this offer in its 101, or NULL if the offer is DEFLATE_NONE
 * or this release of the library cannot do so (W-020). */
const char *ws_extension_line(enum deflate_offer offer);

#endif
