/* request_work.h: the requests in flight, for Observer. */
#ifndef BEAMGATE_REQUEST_WORK_H
#define BEAMGATE_REQUEST_WORK_H

#include "base/work.h"

struct gateway;

/* Calls fn for at most max of the calls in flight, by whatever way they came. Streams that have begun are left out,
 * since they are processes. gw may be NULL. */
void gateway_each_work(const struct gateway *gw, uint32_t max, work_fn *fn, void *ctx);

#endif
