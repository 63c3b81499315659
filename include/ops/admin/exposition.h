/*
 * exposition.h: metrics as text: the format of Prometheus (0.0.4), and OpenMetrics 1.0.0. Names are given without the
 * beamgate_ before them, but for those of the process, which every dashboard knows.
 */
#ifndef BEAMGATE_EXPOSITION_H
#define BEAMGATE_EXPOSITION_H

#include "base/buf.h"
#include "base/histogram.h"

struct exposition {
    struct buf *out;
    bool open_metrics;
    struct slice chosen; /* names, as in `requests_total,-link_up`: these, or all but those with a '-'; empty: all */
};

enum exposed_as { EXPOSED_COUNTER, EXPOSED_GAUGE, EXPOSED_HISTOGRAM };

/* Begins a family, whose samples must all follow. A counter's name ends in _total. */
void exposition_family(const struct exposition *x, enum exposed_as type, struct slice name, const char *help);
/* Appends a label to those in *labels. value: any bytes; what cannot stand in a label becomes U+FFFD. */
void exposition_label(struct buf *labels, const char *name, struct slice value);
/* One sample; labels as made above, or empty. */
void exposition_number(const struct exposition *x, struct slice name, struct slice labels, uint64_t value);
/* The same of a time, which is exposed in seconds. */
void exposition_time(const struct exposition *x, struct slice name, struct slice labels, uint64_t us);
void exposition_histogram(const struct exposition *x, struct slice name, struct slice labels, const struct histogram *h);
/* Nothing may follow. */
void exposition_end(const struct exposition *x);

#endif
