/* snapshot_file.h: saves the pushed FunConfigs in a file, so that they survive a restart of the gateway (S-035). */
#ifndef BEAMGATE_SNAPSHOT_FILE_H
#define BEAMGATE_SNAPSHOT_FILE_H

#include <uv.h>

#include "base/timers.h"
#include "functions/services/config_receiver.h"
#include "functions/services/push_snapshot.h"

struct snapshot;

/* The file also stores the changes that the gateways of a fleet share. In such a record, the field for the nodes holds
 * this prefix and the fleet's name. */
#define SNAPSHOT_FLEET_PREFIX "fleet:"
struct snapshot_fleet {
    /* Appends the body of the fleet's next record. Start with *pos = 0. Returns false at the end. */
    bool (*save)(void *ctx, size_t *pos, struct buf *body);
    snapshot_fn *restore;
    void *ctx;
};

/* Nothing that these fields point to is copied. The path must stay valid until the event loop has ended. */
struct snapshot_file_options {
    const char *path;
    /* The worker's number, used in the name of the temporary file, because two workers may briefly write at once. */
    uint32_t slot;
    uv_loop_t *loop;
    struct timers *timers;
    struct config_receiver *receiver;
    bool (*is_writer)(void *ctx); /* returns false while another worker is responsible for the file */
    void *ctx;
    struct snapshot_fleet fleet; /* all zero if the gateway is in no fleet */
};

/* Reads the file, and restores its pushes into the receiver. A file that cannot be used is logged, but is no error.
 * Returns NULL without memory. */
struct snapshot *snapshot_file_open(const struct snapshot_file_options *o) MUST_CHECK;
/* Schedules a write of the file within the next second. n may be NULL. */
void snapshot_file_changed(struct snapshot *n);
/* Writes any pending changes and frees n. If a write is in progress, that happens after it has finished. The receiver
 * must still exist. n may be NULL. */
void snapshot_file_close(struct snapshot *n);

#endif
