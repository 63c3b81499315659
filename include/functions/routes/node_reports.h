/*
 * node_reports.h: lets the workers of a gateway tell each other about nodes (E-9508). One table lists the nodes that a
 * worker has reached, and another those that it could not reach. The tables are in shared memory, so a report is
 * visible to all workers before its author sends any call to the node.
 */
#ifndef BEAMGATE_NODE_REPORTS_H
#define BEAMGATE_NODE_REPORTS_H

#include "base/call.h"
#include "base/shared_table.h"

struct node_report {
    struct slice node;
    uint64_t service; /* the id of the service that the node offers; 0: the report is only about the connection */
    enum node_rank rank;
    uint32_t creation;
    uint64_t at_us;
};

/* One worker's handle on a table of reports. In a gateway without workers it is all zero, and the functions do
 * nothing. */
struct node_reports {
    struct shared_table *table;
    const uint64_t *published; /* points to the table's count of all reports so far */
    uint64_t read;             /* the value of that count when this worker last read the table */
    uint32_t member;
};

/* Opens the table in this region of the workers' shared memory, which must outlive it. Returns BG_OK, or BG_ESYS with
 * the reason in *e. */
int node_reports_open(struct node_reports *n, const struct shared_memory *workers, enum shared_region region,
                      struct err *e) MUST_CHECK;
void node_reports_close(struct node_reports *n);
/* Returns the id by which reports name a service. It is never 0. */
uint64_t node_reports_service_id(const struct node_reports *n, struct slice service);
/* Publishes the report to the other workers, unless the table is full. */
void node_reports_publish(struct node_reports *n, const struct node_report *report);

/* Returns whether there may be unread reports. Takes no lock. */
static inline bool node_reports_have_unread(const struct node_reports *n)
{
    return n->table && (!n->published || __atomic_load_n(n->published, __ATOMIC_ACQUIRE) != n->read);
}

/* Calls fn for each unread report of another worker that is less than a minute old. The table is locked meanwhile, so
 * fn must not publish a report. */
void node_reports_read(struct node_reports *n, uint64_t now_us, void (*fn)(void *ctx, const struct node_report *report),
                       void *ctx);

#endif
