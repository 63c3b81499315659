/* snapshot_file.h: keeps pushed functions in a file, so that they outlive a restart (S-035). */
#ifndef BEAMGATE_SNAPSHOT_FILE_H
#define BEAMGATE_SNAPSHOT_FILE_H

#include <uv.h>

#include "base/timers.h"
#include "functions/services/config_receiver.h"
#include "functions/services/push_snapshot.h"

struct snapshot;

/* The changes of a fleet are records too. In the place of nodes they have this prefix and the fleet's name. */
#define SNAPSHOT_FLEET_PREFIX "fleet:"
struct snapshot_fleet {
    /* Appends the next such record: start with *pos = 0; false at the end. */
    bool (*save)(void *ctx, size_t *pos, struct buf *body);
    snapshot_fn *restore;
    void *ctx;
};

/* Everything is borrowed. The path must live until the loop has ended. */
struct snapshot_file_options {
    const char *path;
    uint32_t slot; /* number of the worker, for the name of the temporary file: two may write for a moment */
    uv_loop_t *loop;
    struct timers *timers;
    struct config_receiver *receiver;
    bool (*is_writer)(void *ctx); /* false while another worker writes the file */
    void *ctx;
    struct snapshot_fleet fleet; /* all zero without one */
};

/* Restores the file's pushes into the receiver. A file that cannot be used is only logged. NULL without memory. */
struct snapshot *snapshot_file_open(const struct snapshot_file_options *o) MUST_CHECK;
/* Has the file written within a second. n may be NULL. */
void snapshot_file_changed(struct snapshot *n);
/* Writes what is pending and frees n, at once or after the write under way. The receiver must still be there. n may be
 * NULL. */
void snapshot_file_close(struct snapshot *n);

#endif
