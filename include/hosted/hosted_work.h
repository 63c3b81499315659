/* hosted_work.h: the channels and LiveViews of the applications, for Observer. */
#ifndef BEAMGATE_HOSTED_WORK_H
#define BEAMGATE_HOSTED_WORK_H

#include "base/work.h"

struct hosted;

/* Calls fn for at most max of them. h may be NULL. */
void hosted_each_work(const struct hosted *h, uint32_t max, work_fn *fn, void *ctx);

#endif
