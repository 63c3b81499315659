/*
 * bridge.h: joins a connection to libwebsockets, which can only read from a socket of its own. That is needed with TLS,
 * and when input behind the upgrade request has been read already.
 *
 * libwebsockets gets one end of a socket pair. The client's input goes through the pair, and so do the 101, pongs and
 * closes that libwebsockets writes itself. Our frames go straight to the connection.
 */
#ifndef BEAMGATE_BRIDGE_H
#define BEAMGATE_BRIDGE_H

#include "base/slots.h"
#include "net/conn.h"

enum { BRIDGE_FILES = 2 }; /* descriptors beside the client's own */

struct bridges {
    bool (*has_room)(void *ctx, const struct client_source *from); /* for BRIDGE_FILES more; NULL: always */
    void *ctx;
    struct slots open;
    uint32_t closing; /* bridges whose far end has been closed, and whose client has not ended yet */
};

void bridges_init(struct bridges *all);
/* Drops every bridge. Their handles may still be used afterwards, as stale ones. */
void bridges_fini(struct bridges *all);

/* Takes the connection, and sets *fd to the far end, which is the caller's. The bridge ends by itself when that has
 * been closed. HANDLE_NONE: there is no room, and the connection stays the caller's. */
handle_t bridge_open(struct bridges *all, struct conn *c, int *fd) MUST_CHECK;

/* The following are harmless on a stale handle. */

/* drained(owner) is called from the loop when the bridge is no longer blocked. Set NULL before the owner goes. */
void bridge_watch(struct bridges *all, handle_t bridge, void (*drained)(void *owner), void *owner);
/* Sends whole frames, and keeps what the kernel does not take. False: the client is gone. */
bool bridge_write(struct bridges *all, handle_t bridge, struct slice frames) MUST_CHECK;
/* Whether frames of bridge_write() still wait for the kernel. */
bool bridge_blocked(const struct bridges *all, handle_t bridge);
/* Resets the client's connection in the next turn. */
void bridge_abort(struct bridges *all, handle_t bridge);
/* The client's TCP socket, only for asking the kernel about it; -1 when it is gone. */
int bridge_tcp(const struct bridges *all, handle_t bridge);

#endif
