/* offload.h: gives the request pipeline libuv's thread pool, and the packets in which large results come. */
#ifndef BEAMGATE_OFFLOAD_H
#define BEAMGATE_OFFLOAD_H

#include "functions/request/request.h"

struct server;

/* The operations borrow s. A job keeps the loop alive until it is done. */
struct large_ops offload_ops(struct server *s);

#endif
