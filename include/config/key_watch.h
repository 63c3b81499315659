/*
 * key_watch.h: follows files with keys, certificates or secrets. They are read and parsed in libuv's threads, and the
 * result is put in place between two turns of the loop. A new content counts when two reads in a row have found it.
 */
#ifndef BEAMGATE_KEY_WATCH_H
#define BEAMGATE_KEY_WATCH_H

#include <uv.h>

#include "base/buf.h"
#include "base/list.h"
#include "base/metrics.h"

struct key_watch;

enum { KEY_WATCH_INTERVAL_MS = 2000 };

/* What the files hold. */
struct key_kind {
    const char *noun;     /* such as "JWT key", for health */
    const char *taken;    /* the log's message for a change */
    const char *rejected; /* the log's message for an unusable one */
    /* Makes keys of the files, which it reads with file_read(). It runs in any thread. NULL with the reason in e. */
    void *(*load)(const void *ctx, struct err *e);
    /* Tells whether keys that no operator has asked for may replace those in use; if not, e says why. May be NULL. */
    bool (*may_take)(const void *ctx, const void *keys, struct err *e);
    /* Puts the keys in use, and owns them from then on. */
    void (*take)(void *ctx, void *keys);
    void (*free)(void *keys);
};

/* The watches of a process. `all` is initialised with list_init(). */
struct key_watches {
    uv_loop_t *loop;
    struct metrics *metrics;
    struct list all;
};

struct key_watch_options {
    const struct key_kind *kind;
    void *ctx;
    const char *const *paths; /* the files that belong together, which are copied; NULL entries are skipped */
    uint32_t paths_count;
};

/* Assumes that the files' present content is in use, so the caller loads its first keys afterwards. Files among which
 * there is a pipe are not followed. NULL without memory. */
struct key_watch *key_watch_new(struct key_watches *watches, const struct key_watch_options *o) MUST_CHECK;
/* Waits for a load() that is running, so ctx may go afterwards. NULL is allowed. */
void key_watch_free(struct key_watch *w);
/* Returns the watch after w, or the first for NULL. Returns NULL after the last. */
struct key_watch *key_watch_next(const struct key_watches *watches, const struct key_watch *w);

/* Reads the files now, and takes a change without a second read. */
void key_watch_now(struct key_watch *w);

/* For a reload: loads keys on the loop, and returns them to be looked at. NULL with the reason in e. */
const void *key_watch_prepare(struct key_watch *w, struct err *e);
/* Puts the prepared keys in use, if there are any. */
void key_watch_apply(struct key_watch *w);
/* Forgets the prepared keys, if there are any. */
void key_watch_drop(struct key_watch *w);

/* Its members are valid until the loop turns. */
struct key_watch_status {
    const struct key_kind *kind;
    struct slice name;   /* the paths, with commas between them */
    const char *problem; /* the reason why the files' content is not in use, or NULL */
    bool is_followed;
    bool is_settled;    /* whether the files have been judged since key_watch_mark_inherited() */
    struct slice files; /* the content in use, as the files of a struct file_set */
    uint64_t loaded_us; /* the time when this process read it from disk; 0 if it is inherited */
};
struct key_watch_status key_watch_status(const struct key_watch *w);

/* Says that the keys in use come from files that the parent has kept, and may be outdated. */
void key_watch_mark_inherited(struct key_watch *w);
/* Uses the files of another worker's status, if they are usable. */
void key_watch_restore(struct key_watch *w, struct slice files);

#endif
