/* request_work.h: lists the requests in flight, so that Erlang's Observer can show them. */
#ifndef BEAMGATE_REQUEST_WORK_H
#define BEAMGATE_REQUEST_WORK_H

#include "base/work.h"

struct gateway;

/* Calls fn for at most `max` requests in flight, of any transport. Running streams are left out, because Observer
 * already shows them as processes. gw may be NULL. */
void gateway_each_work(const struct gateway *gw, uint32_t max, work_fn *fn, void *ctx);

#endif
