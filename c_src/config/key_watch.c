/*
 * key_watch.c: see key_watch.h.
 *
 * Invariant: a method always has keys that can be used: new ones take the place of the old in one step on the loop, and
 * a file that cannot be used changes nothing but the log and a counter. One read at a time; a change during it starts
 * another, so that the last state of the file is what counts in the end.
 */
#include "config/key_watch.h"

#include <openssl/crypto.h>
#include <stdlib.h>

#include "base/file.h"
#include "base/log.h"

struct key_watch {
    uv_fs_poll_t poll;
    uv_work_t work;
    struct metrics *metrics;
    const struct auth_settings *from;
    struct auth_method *to;  /* NULL after key_watch_free() */
    struct jwt_keys *loaded; /* by the thread, for the loop; NULL: it could not, and why says so */
    struct err why;
    struct file_set read; /* by the thread, likewise */
    struct buf files;     /* The keys in use come from these, unless they are those of the start. */
    uint64_t loaded_us;
    bool reading;
    bool again;
    bool failed; /* The last reading has brought no keys. */
    bool open;
};

/* In a thread: nothing but from, loaded, why and read is touched. */
static void read_keys(uv_work_t *work)
{
    struct key_watch *w = container_of(work, struct key_watch, work);
    file_wipe(&w->read.files);
    file_use_set(&w->read);
    w->loaded = auth_load_keys(w->from, &w->why);
    file_use_set(NULL);
    OPENSSL_thread_stop(); /* libuv's threads outlive OpenSSL at the end, which then could not free what it keeps for each */
}

static void free_if_closed(struct key_watch *w)
{
    if (w->open || w->reading)
        return;
    jwt_keys_free(w->loaded);
    file_wipe(&w->read.files);
    file_wipe(&w->files);
    free(w);
}

static void on_read(uv_work_t *work, int status)
{
    struct key_watch *w = container_of(work, struct key_watch, work);
    const char *path = auth_keys_file(w->from);
    w->reading = false;
    if (!w->to) {
        free_if_closed(w);
        return;
    }
    w->failed = status == 0 && !w->loaded;
    if (status == 0 && w->loaded) {
        jwt_keys_free(w->to->jwt_keys);
        w->to->jwt_keys = w->loaded;
        w->loaded = NULL;
        file_wipe(&w->files);
        w->files = w->read.files;
        w->read.files = (struct buf){0};
        w->loaded_us = clock_now_us();
        log_info("server", "JWT keys read again", "file=%s keys=%u", log_text(slice_str(path)),
                 jwt_keys_count(w->to->jwt_keys));
        jwt_keys_log_skipped(w->to->jwt_keys, path);
    } else if (status == 0) {
        metric_inc(w->metrics, METRIC_KEY_FILE_FAILURES);
        log_error("server", "JWT keys not reloaded, the old ones stay in use", "reason=\"%s\"", w->why.text);
    }
    if (w->again)
        key_watch_now(w);
}

void key_watch_now(struct key_watch *w)
{
    w->again = w->reading;
    if (!w->reading)
        w->reading = uv_queue_work(w->poll.loop, &w->work, read_keys, on_read) == 0;
}

bool key_watch_is_reading(const struct key_watch *w)
{
    return w->reading;
}

const char *key_watch_failed_file(const struct key_watch *w)
{
    return w->failed ? auth_keys_file(w->from) : NULL;
}

struct slice key_watch_files(const struct key_watch *w, uint64_t *loaded_us)
{
    *loaded_us = w->loaded_us;
    return buf_slice(&w->files);
}

void key_watch_restore(struct key_watch *w, struct slice files)
{
    struct file_set set = {0};
    struct err why;
    buf_add_slice(&set.files, files);
    file_use_set(&set);
    struct jwt_keys *keys = auth_load_keys(w->from, &why);
    file_use_set(NULL);
    file_wipe(&set.files);
    if (!keys)
        return;
    jwt_keys_free(w->to->jwt_keys);
    w->to->jwt_keys = keys;
}

/* Also called when the file goes away or comes back; a file that is gone is no news, since the next change will
 * tell. */
static void on_change(uv_fs_poll_t *poll, int status, const uv_stat_t *before, const uv_stat_t *after)
{
    struct key_watch *w = container_of(poll, struct key_watch, poll);
    (void)before;
    (void)after;
    if (status == 0)
        key_watch_now(w);
    else
        log_warning("server", "the file with JWT keys cannot be looked at", "file=%s error=\"%s\"",
                    log_text(slice_str(auth_keys_file(w->from))), uv_strerror(status));
}

struct key_watch *key_watch_new(uv_loop_t *loop, struct metrics *m, const struct auth_settings *from,
                                struct auth_method *to, uint32_t interval_ms)
{
    struct key_watch *w = calloc(1, sizeof(*w));
    if (!w)
        return NULL;
    w->metrics = m;
    w->from = from;
    w->to = to;
    w->open = uv_fs_poll_init(loop, &w->poll) == 0;
    if (!w->open || uv_fs_poll_start(&w->poll, on_change, auth_keys_file(from), interval_ms) != 0) {
        key_watch_free(w);
        return NULL;
    }
    return w;
}

static void on_closed(uv_handle_t *handle)
{
    struct key_watch *w = container_of(handle, struct key_watch, poll);
    w->open = false;
    free_if_closed(w);
}

void key_watch_free(struct key_watch *w)
{
    if (!w)
        return;
    if (w->open)
        uv_close((uv_handle_t *)&w->poll, on_closed);
    w->to = NULL;
    free_if_closed(w);
}
