/*
 * key_watch.h: reads the keys of jwt methods again when their file changes. Looking and reading happen in libuv's
 * threads, putting the keys in place between two turns of the loop.
 */
#ifndef BEAMGATE_KEY_WATCH_H
#define BEAMGATE_KEY_WATCH_H

#include <uv.h>

#include "base/metrics.h"
#include "config/auth_setup.h"

struct key_watch;

/* Watches the file that to's keys come from, every interval_ms. from and to must outlive it. NULL without memory. */
struct key_watch *key_watch_new(uv_loop_t *loop, struct metrics *m, const struct auth_settings *from,
                                struct auth_method *to, uint32_t interval_ms) MUST_CHECK;
/* Reads the file now, changed or not. */
void key_watch_now(struct key_watch *w);
bool key_watch_is_reading(const struct key_watch *w);
/* Returns the path of the file if its last reading has brought no keys, and otherwise NULL. */
const char *key_watch_failed_file(const struct key_watch *w);
/* Returns the file from which the keys were last read again, as the files of a struct file_set. *loaded_us says when, and
 * is 0 if they never were. */
struct slice key_watch_files(const struct key_watch *w, uint64_t *loaded_us);
/* Uses the keys of another worker's key_watch_files(), if they are usable. */
void key_watch_restore(struct key_watch *w, struct slice files);
/* A read that is under way is dropped when it ends, so from must live until the loop is closed. NULL is allowed. */
void key_watch_free(struct key_watch *w);

#endif
