/*
 * snapshot_file.c: when the snapshot of pushed functions is written and read. A second after a push or a delete the
 * PushConfigs are gathered, one service a turn of the loop, and a thread writes them: a new file, fsync, rename, so
 * that there is always a whole one, the old or the new.
 *
 * Invariants: at most one write is under way; what changes meanwhile is written after it. The file holds no token.
 *
 * A gateway that cannot write serves all the same: it is said in the log, and tried again until it is written.
 */
#include "functions/services/snapshot_file.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/file.h"
#include "base/file_replace.h"
#include "base/conditions.h"
#include "base/log.h"
#include "base/text.h"

enum { DEBOUNCE_US = 1000000, RETRY_US = 5000000 };

struct snapshot {
    struct snapshot_file_options o;
    struct timer timer;
    struct buf body;
    size_t pos;      /* in the receiver's services */
    size_t fleet_pos;
    bool gathering;
    bool changed;    /* since what is being gathered or written was begun */
    bool writing;
    bool ended;      /* the server has let go of it */
    struct buf last; /* the body at that moment; a thread may still be writing the other */
    uv_work_t work;
    struct err error; /* of the last write */
};

/* ---- writing: in a thread ------------------------------------------------------------------------------ */

static void write_snapshot(struct snapshot *n)
{
    char temporary[1100];
    uint8_t head[SNAPSHOT_HEAD];
    snapshot_head(buf_slice(&n->body), head);
    snprintf(temporary, sizeof(temporary), "%s.tmp%.0u", n->o.path, n->o.slot);
    if (file_replace(n->o.path, temporary, slice_make(head, sizeof(head)), buf_slice(&n->body), &n->error) == BG_OK)
        n->error.text[0] = '\0';
}

static void on_work(uv_work_t *w)
{
    write_snapshot(container_of(w, struct snapshot, work));
    OPENSSL_thread_stop(); /* as in key_watch.c: the checksum left something in this thread */
}

/* ---- gathering: in the loop ---------------------------------------------------------------------------- */

static void arm(struct snapshot *n, uint64_t us)
{
    if (timer_arm_in(n->o.timers, &n->timer, us) != BG_OK)
        log_error("config", "no memory for a timer: pushed functions are not written", "");
}

static void say(const struct snapshot *n)
{
    if (n->error.text[0])
        log_limited(LOG_WARNING, "config", "pushed functions not written", "file=%s reason=\"%s\"",
                    log_text(slice_str(n->o.path)), n->error.text);
    else
        log_debug("config", "pushed functions written", "file=%s bytes=%zu", log_text(slice_str(n->o.path)), n->body.len);
}

/* What could not be written is as new as before, and the disk may have room later. */
static void end_write(struct snapshot *n)
{
    bool failed = n->error.text[0] != '\0';
    say(n);
    if (failed)
        condition_set(CONDITION_SNAPSHOT, SLICE_NONE, slice_str(n->error.text));
    else
        condition_clear(CONDITION_SNAPSHOT, SLICE_NONE);
    buf_shrink(&n->body, 0);
    if (n->changed || failed)
        arm(n, failed ? RETRY_US : DEBOUNCE_US);
    n->changed = n->changed || failed;
}

/* Writes the last body on the loop, since nobody is served any more, and frees the snapshot. */
static void finish(struct snapshot *n)
{
    buf_fini(&n->body);
    n->body = n->last;
    if (n->changed || n->error.text[0]) {
        if (buf_ok(&n->body))
            write_snapshot(n);
        say(n);
    }
    buf_fini(&n->body);
    free(n);
}

static void on_written(uv_work_t *w, int status)
{
    struct snapshot *n = container_of(w, struct snapshot, work);
    (void)status;
    n->writing = false;
    if (n->ended)
        finish(n);
    else
        end_write(n);
}

static void put_record(void *body, struct slice node, struct slice config)
{
    snapshot_put(body, node, config);
}

/* One service. False when there is none left. */
static bool gather(struct snapshot *n, struct buf *body)
{
    struct config_receiver_status status;
    struct buf records = {0};
    if (!config_receiver_next(n->o.receiver, &n->pos, &status))
        return n->o.fleet.save && n->o.fleet.save(n->o.fleet.ctx, &n->fleet_pos, body);
    config_receiver_put_records(n->o.receiver, status.service, &records);
    body->failed = body->failed || !buf_ok(&records);
    if (buf_ok(body))
        push_records_each(buf_slice(&records), put_record, body);
    buf_fini(&records);
    return true;
}

static void begin_gathering(struct snapshot *n)
{
    buf_reset(&n->body);
    n->pos = n->fleet_pos = 0;
    n->gathering = true;
    n->changed = false;
}

/* What changes during the gathering makes it begin anew: positions may have moved. */
static void on_timer(struct timer *t)
{
    struct snapshot *n = container_of(t, struct snapshot, timer);
    if (!n->o.is_writer(n->o.ctx)) {
        n->gathering = n->changed = false;
        return;
    }
    if (!n->gathering || n->changed)
        begin_gathering(n);
    if (gather(n, &n->body)) {
        arm(n, 0);
        return;
    }
    n->gathering = false;
    if (!buf_ok(&n->body)) {
        err_set(&n->error, BG_ELIMIT, 0, "more than %d MiB", SNAPSHOT_BODY_MAX / 1024 / 1024);
        end_write(n);
        return;
    }
    n->writing = uv_queue_work(n->o.loop, &n->work, on_work, on_written) == 0;
    if (!n->writing) {
        err_set(&n->error, BG_ESYS, 0, "no thread takes it");
        end_write(n);
    }
}

/* The second runs from the first change: pushes that never pause must not put the writing off for ever. */
void snapshot_file_changed(struct snapshot *n)
{
    if (!n)
        return;
    n->changed = true;
    condition_clear(CONDITION_SNAPSHOT_UNREAD, SLICE_NONE); /* Here, because only one of the workers writes. */
    if (!n->writing && !timer_armed(&n->timer))
        arm(n, DEBOUNCE_US);
}

/* ---- reading ------------------------------------------------------------------------------------------- */

struct restored {
    struct config_receiver *receiver;
    const struct snapshot_fleet *fleet;
    unsigned refused;
};

/* Each by itself: one that the configuration does not allow any more keeps no other out. */
static void restore(void *ctx, struct slice nodes, struct slice term)
{
    struct restored *r = ctx;
    if (!slice_begins(nodes, SLICE_LIT(SNAPSHOT_FLEET_PREFIX)) || memchr(nodes.ptr, '@', nodes.len))
        r->refused += !config_receiver_restore(r->receiver, term, nodes, false);
    else if (r->fleet->restore)
        r->fleet->restore(r->fleet->ctx, nodes, term);
}

/* A file that cannot be used is said and left: the start goes on, and the next push replaces it. */
static void read_snapshot(struct snapshot *n)
{
    struct restored r = {.receiver = n->o.receiver, .fleet = &n->o.fleet};
    struct err e = {.text = ""};
    struct buf file = {0};
    int rc = file_read_disk(n->o.path, SNAPSHOT_HEAD + SNAPSHOT_BODY_MAX, &file, NULL, &e);
    if (rc == BG_OK)
        rc = snapshot_read(buf_slice(&file), restore, &r, &e);
    buf_fini(&file);
    if (rc != BG_OK && rc != BG_EGONE) {
        condition_set(CONDITION_SNAPSHOT_UNREAD, SLICE_NONE, slice_str(e.text));
        log_error("config", "pushed functions not read", "file=%s reason=\"%s\" hint=\"services must push again\"",
                  log_text(slice_str(n->o.path)), e.text);
    }
    struct config_receiver_status status;
    uint32_t services = 0; /* a service has a record for each node that has pushed it */
    for (size_t pos = 0; config_receiver_next(n->o.receiver, &pos, &status);)
        services++;
    if (services || r.refused)
        log_info("config", "pushed functions read", "file=%s services=%u refused=%u", log_text(slice_str(n->o.path)),
                 services, r.refused);
}

/* ---- life ---------------------------------------------------------------------------------------------- */

struct snapshot *snapshot_file_open(const struct snapshot_file_options *o)
{
    struct snapshot *n = calloc(1, sizeof(*n));
    if (!n)
        return NULL;
    n->o = *o;
    n->timer.fn = on_timer;
    buf_init(&n->body, SNAPSHOT_BODY_MAX);
    read_snapshot(n); /* before the server knows it: what is read needs not be written */
    return n;
}

/* What has not been written yet is written now, or after the write under way. The receiver must still be there. */
void snapshot_file_close(struct snapshot *n)
{
    if (!n)
        return;
    timer_disarm(n->o.timers, &n->timer);
    n->ended = true;
    n->changed = (n->changed || n->gathering) && n->o.is_writer(n->o.ctx);
    if (!n->writing) /* After an earlier failure, `changed` alone says whether this worker still owes a write. */
        n->error.text[0] = '\0';
    n->pos = n->fleet_pos = 0;
    buf_init(&n->last, SNAPSHOT_BODY_MAX);
    while ((n->changed || n->writing) && gather(n, &n->last))
        ;
    if (!n->writing)
        finish(n);
}
