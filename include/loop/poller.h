/*
 * poller.h: watches the sockets of clients and nodes, in a set beside that of libuv (W-045).
 *
 * A loop has one poller, in its data, as long as anything uses it. libuv watches the set, so uv_run() serves it, unless
 * its first user has turned that around: then one system call waits for everything and brings those sockets' events.
 */
#ifndef BEAMGATE_POLLER_H
#define BEAMGATE_POLLER_H

#include <uv.h>

#include "base/base.h"
#include "system/watches.h"

/* Begins to use the poller, and wants no events yet. fd may be -1. Returns false without memory or a descriptor. */
bool watch_open(uv_loop_t *loop, struct watch *w, int fd, void (*fn)(struct watch *w, unsigned events)) MUST_CHECK;
/* Sets the events that are wanted. Only a change costs a system call. With WATCH_EXCLUSIVE, the change must be from or
 * to no events. After a failure, which is logged, w->events is as before. */
void watch_set(uv_loop_t *loop, struct watch *w, unsigned events);
/* Ends the events, before the socket is closed. The last call comes after this turn of the loop. */
void watch_close(uv_loop_t *loop, struct watch *w);

/* Keeps the poller until poller_resign(). With leads, which must come before any watch, the caller turns the loop by
 * poller_wait() and poller_serve(). Returns false as watch_open() does. */
bool poller_use(uv_loop_t *loop, bool leads) MUST_CHECK;
void poller_resign(uv_loop_t *loop);
/* Waits until a socket or libuv has an event, for wait_us at most; UINT64_MAX means for ever. */
void poller_wait(uv_loop_t *loop, uint64_t wait_us);
/* Calls the watches that have events, and then libuv's callbacks if there are any. */
void poller_serve(uv_loop_t *loop);

#endif
