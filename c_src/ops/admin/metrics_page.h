/*
 * metrics_page.h: the page that Prometheus reads, made in pieces: it may have thirty thousand lines.
 */
#ifndef BEAMGATE_METRICS_PAGE_H
#define BEAMGATE_METRICS_PAGE_H

#include <dirent.h>

#include "ops/admin/exposition.h"
#include "ops/facts/fact_tables.h"
#include "ops/facts/facts.h"

/* One page that is being made. */
struct metrics_page {
    const struct facts *f;
    struct exposition x;
    struct buf labels; /* of the sample that is being written */
    unsigned part;
    /* Where its part stands; all zero before the first piece of each. */
    size_t at;
    size_t rows;
    bool begun; /* with the family of a table */
    struct fact_position pos;
    DIR *files;
};

/* chosen: see exposition.h; it and out stay the caller's and must last as long as the page. To be ended by
 * metrics_page_fini(), whether it is done or not. */
void metrics_page_init(struct metrics_page *p, const struct facts *f, bool open_metrics, struct slice chosen,
                       struct buf *out);
void metrics_page_fini(struct metrics_page *p);
/* Writes some more, which takes well under a millisecond. False: it is done. */
bool metrics_page_step(struct metrics_page *p);
/* One of the page's parts, in metrics_nodes.c. Returns false when it has nothing more to write. */
bool metrics_put_application_nodes(struct metrics_page *p);

#endif
