/*
 * metrics_sum.h: makes one page of metrics from those of several processes, which come and go. Counters and histograms
 * grow by what each process has added since its last page, so they never go backwards. Gauges are summed over the
 * living, except those of which every process has a copy.
 */
#ifndef BEAMGATE_METRICS_SUM_H
#define BEAMGATE_METRICS_SUM_H

#include "ops/admin/exposition.h"

struct metrics_sum;

/* Sources are numbered from 0 to sources - 1. Returns NULL without memory. */
struct metrics_sum *metrics_sum_new(uint32_t sources) MUST_CHECK;
/* NULL is allowed. */
void metrics_sum_free(struct metrics_sum *m);
/* Takes a whole page in the format of Prometheus, in place of the source's last one. Returns BG_OK, or BG_EINVAL,
 * BG_ELIMIT or BG_ENOMEM if some lines were left out. */
int metrics_sum_take(struct metrics_sum *m, uint32_t source, struct slice page, uint64_t now_us) MUST_CHECK;
/* Notes that the process has gone. What it has counted stays. */
void metrics_sum_forget(struct metrics_sum *m, uint32_t source);
/* Appends the page. The counters of a node that no source has named for five minutes are dropped. */
void metrics_sum_write(struct metrics_sum *m, uint64_t now_us, struct buf *out);
/* Writes such a page again, in the format and with the choice of x. */
void metrics_sum_expose(const struct exposition *x, struct slice page);

#endif
