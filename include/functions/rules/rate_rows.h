/*
 * rate_rows.h: the calls that rate limits have counted, as rows for the other members of a fleet (W-2605). A row names
 * a record of the shared table (rate_shared.c), so members must hash under the same secret. Times are monotonic, and
 * rows have ages, so the members' clocks need not agree.
 */
#ifndef BEAMGATE_RATE_ROWS_H
#define BEAMGATE_RATE_ROWS_H

#include "base/buf.h"
#include "base/shared_table.h"

enum { RATE_BATCH_ROWS = 1024 };

/* The calls that have not been told yet. All zero is empty. */
struct rate_batch {
    uint32_t count;
    uint16_t place[4 * RATE_BATCH_ROWS]; /* by a key's low bits: the row that may be its own */
    struct rate_row {
        uint64_t key;
        uint64_t at_ms; /* time of the first of these calls */
        uint32_t window_ms;
        uint32_t calls;
    } rows[RATE_BATCH_ROWS];
};

/* Adds one call. The batch must have fewer than RATE_BATCH_ROWS rows. */
void rate_batch_add(struct rate_batch *b, uint64_t key, uint32_t window_ms, uint64_t now_us);
/* Appends the rows, and empties the batch. */
void rate_batch_put(struct rate_batch *b, uint64_t now_us, struct buf *rows);

/* Appends the table's rows from cursor on, which is 0 at first. Returns the next cursor, or 0 at the end. A locked
 * table fails the buffer. */
uint32_t rate_rows_page(struct shared_table *t, uint32_t cursor, uint64_t now_us, struct buf *rows);
/* Counts rows, which may be any bytes. Those of a page replace what is here if they have more calls. With may_evict,
 * a full table gives up other values. Returns false if some could not be counted. */
bool rate_rows_take(struct shared_table *t, struct slice rows, bool is_page, bool may_evict, uint64_t now_us);

#endif
