/*
 * key_watch.c: see key_watch.h. Contents are compared, since times and sizes miss a swapped link or a quick rewrite.
 *
 * Invariants: files that cannot be used change nothing but the log, health and a counter. One job runs at a time, and
 * keys are made of exactly the bytes that were read twice.
 */
#include "config/key_watch.h"

#include <openssl/crypto.h>
#include <stdlib.h>

#include "base/file.h"
#include "base/log.h"

enum { FILE_BYTES_MAX = 16 * 1024 * 1024, FIRST_FILE_INTERVAL_MS = 100 };

/* What the thread owns while it runs. */
struct job {
    uv_work_t work;
    struct file_set read; /* empty if a file cannot be read */
    void *keys;
    struct err why;
};

enum job_state { JOB_NONE, JOB_RUNNING, JOB_OUTDATED /* Its result is older than what has happened since. */ };

enum change_state {
    CHANGE_NONE,
    CHANGE_SEEN_ONCE,
    CHANGE_UNUSABLE,
    CHANGE_DECLINED /* by may_take(), which is asked again at each read, since time may change its answer */
};

struct key_watch {
    struct list node;
    struct metrics *metrics;
    const struct key_kind *kind;
    void *ctx;           /* NULL after key_watch_free() */
    uv_mutex_t ctx_lock; /* held by the thread while it uses ctx */
    struct buf paths;    /* each with its terminator */
    struct buf name;
    bool is_followed; /* false if a file is a pipe, which only reloads read */
    uv_timer_t timer;
    bool is_timer_closed;
    enum job_state job_state;
    struct job job;
    bool trusts_next_read;
    bool is_settled;
    struct buf in_use;
    uint64_t loaded_us;
    enum change_state change_state;
    struct buf change;  /* the last content that differed from in_use */
    struct err problem; /* without a text if there is none */
    struct file_set prepared_files;
    void *prepared_keys;
};

static void move_files(struct buf *to, struct buf *from)
{
    file_wipe(to);
    *to = *from;
    *from = (struct buf){0};
}

static void read_files(const struct key_watch *w, struct file_set *set, struct err *e)
{
    int rc = BG_OK;
    file_wipe(&set->files);
    for (size_t at = 0; at < w->paths.len && rc == BG_OK;) {
        const char *path = (const char *)w->paths.data + at;
        struct buf content = {0};
        struct err why;
        rc = file_read(path, FILE_BYTES_MAX, &content, NULL, &why);
        if (rc == BG_OK)
            file_set_add(set, path, buf_slice(&content));
        else
            err_set(e, rc, 0, "%s: cannot be read: %s", path, why.text);
        file_wipe(&content);
        at += strlen(path) + 1;
    }
    if (!buf_ok(&set->files))
        rc = err_set(e, BG_ENOMEM, 0, "no memory");
    if (rc != BG_OK)
        file_wipe(&set->files);
}

static void *load_from(const struct key_watch *w, struct file_set *set, struct err *e)
{
    file_use_set(set);
    void *keys = w->kind->load(w->ctx, e);
    file_use_set(NULL);
    return keys;
}

static void forget_change(struct key_watch *w)
{
    file_wipe(&w->change);
    w->change_state = CHANGE_NONE;
    w->problem = (struct err){0};
}

static void take(struct key_watch *w, void *keys, struct file_set *set, uint64_t loaded_us)
{
    w->kind->take(w->ctx, keys);
    move_files(&w->in_use, &set->files);
    w->loaded_us = loaded_us;
    forget_change(w);
    if (w->job_state == JOB_RUNNING)
        w->job_state = JOB_OUTDATED;
}

/* ---- following the files ------------------------------------------------------------------------------- */

static void on_due(uv_timer_t *timer);

static void look_in(struct key_watch *w, uint32_t delay_ms)
{
    if (w->job_state == JOB_RUNNING)
        w->job_state = JOB_OUTDATED;
    else if (w->job_state == JOB_NONE && w->is_followed)
        uv_timer_start(&w->timer, on_due, delay_ms, 0);
}

static void free_if_unused(struct key_watch *w)
{
    if (!w->is_timer_closed || w->job_state != JOB_NONE)
        return;
    uv_mutex_destroy(&w->ctx_lock);
    buf_fini(&w->paths);
    buf_fini(&w->name);
    file_wipe(&w->in_use);
    file_wipe(&w->change);
    free(w);
}

static void start_job(struct key_watch *w, uv_work_cb run, uv_after_work_cb done)
{
    w->job_state = JOB_RUNNING;
    assert_always(uv_queue_work(w->timer.loop, &w->job.work, run, done) == 0); /* It fails only without a function. */
}

static void end_job(struct key_watch *w)
{
    bool is_outdated = w->job_state == JOB_OUTDATED;
    w->job_state = JOB_NONE;
    if (w->job.keys)
        w->kind->free(w->job.keys);
    w->job.keys = NULL;
    file_wipe(&w->job.read.files);
    if (!w->ctx) {
        free_if_unused(w);
    } else if (is_outdated) {
        look_in(w, 0);
    } else {
        w->trusts_next_read = false;
        w->is_settled = w->is_settled || w->change_state != CHANGE_SEEN_ONCE;
        look_in(w, w->in_use.len ? KEY_WATCH_INTERVAL_MS : FIRST_FILE_INTERVAL_MS);
    }
}

static void reject(struct key_watch *w)
{
    bool is_told = w->change_state == CHANGE_DECLINED && strcmp(w->problem.text, w->job.why.text) == 0;
    move_files(&w->change, &w->job.read.files);
    w->change_state = w->job.keys ? CHANGE_DECLINED : CHANGE_UNUSABLE;
    w->problem = w->job.why;
    if (is_told)
        return;
    metric_inc(w->metrics, METRIC_KEY_FILE_FAILURES);
    log_error("server", w->kind->rejected, "reason=%s", log_long_text(slice_str(w->problem.text)));
}

static void load_in_thread(uv_work_t *work)
{
    struct key_watch *w = container_of(work, struct key_watch, job.work);
    uv_mutex_lock(&w->ctx_lock);
    if (w->ctx)
        w->job.keys = load_from(w, &w->job.read, &w->job.why);
    uv_mutex_unlock(&w->ctx_lock);
    OPENSSL_thread_stop(); /* libuv's threads outlive OpenSSL, which then could not free what it keeps for each. */
}

static void judge_keys(struct key_watch *w)
{
    struct job *job = &w->job;
    if (!job->keys || (w->kind->may_take && !w->kind->may_take(w->ctx, job->keys, &job->why))) {
        reject(w);
        return;
    }
    take(w, job->keys, &job->read, clock_now_us());
    job->keys = NULL;
    log_info("server", w->kind->taken, "file=%s", log_long_text(buf_slice(&w->name)));
}

static void on_loaded(uv_work_t *work, int status)
{
    struct key_watch *w = container_of(work, struct key_watch, job.work);
    (void)status;
    if (w->job_state == JOB_RUNNING) {
        w->job_state = JOB_NONE;
        judge_keys(w);
    }
    end_job(w);
}

static void read_in_thread(uv_work_t *work)
{
    struct key_watch *w = container_of(work, struct key_watch, job.work);
    read_files(w, &w->job.read, &w->job.why);
}

/* Notes what has been read, and tells whether it is a change that must be judged now. */
static bool is_confirmed_change(struct key_watch *w)
{
    struct slice read = buf_slice(&w->job.read.files);
    if (slice_eq(read, buf_slice(&w->in_use))) {
        forget_change(w);
        return false;
    }
    if (w->trusts_next_read)
        return true;
    if (w->change_state != CHANGE_NONE && slice_eq(read, buf_slice(&w->change)))
        return w->change_state != CHANGE_UNUSABLE;
    move_files(&w->change, &w->job.read.files);
    w->change_state = CHANGE_SEEN_ONCE;
    return false;
}

static void on_read(uv_work_t *work, int status)
{
    struct key_watch *w = container_of(work, struct key_watch, job.work);
    bool has_changed = w->job_state == JOB_RUNNING && is_confirmed_change(w);
    (void)status;
    if (has_changed && w->job.read.files.len) {
        start_job(w, load_in_thread, on_loaded);
        return;
    }
    if (has_changed)
        reject(w);
    end_job(w);
}

static void on_due(uv_timer_t *timer)
{
    start_job(container_of(timer, struct key_watch, timer), read_in_thread, on_read);
}

void key_watch_now(struct key_watch *w)
{
    w->trusts_next_read = true;
    look_in(w, 0);
}

/* ---- reloads and workers ------------------------------------------------------------------------------- */

/* The content is noted before it is loaded, so a change in between is noticed later. */
const void *key_watch_prepare(struct key_watch *w, struct err *e)
{
    if (w->is_followed)
        read_files(w, &w->prepared_files, e);
    w->prepared_keys = w->kind->load(w->ctx, e);
    return w->prepared_keys;
}

void key_watch_apply(struct key_watch *w)
{
    if (w->prepared_keys)
        take(w, w->prepared_keys, &w->prepared_files, clock_now_us());
    w->prepared_keys = NULL;
    key_watch_drop(w);
}

void key_watch_drop(struct key_watch *w)
{
    if (w->prepared_keys)
        w->kind->free(w->prepared_keys);
    w->prepared_keys = NULL;
    file_wipe(&w->prepared_files.files);
}

struct key_watch_status key_watch_status(const struct key_watch *w)
{
    return (struct key_watch_status){.kind = w->kind,
                                     .name = buf_slice(&w->name),
                                     .problem = w->problem.text[0] ? w->problem.text : NULL,
                                     .is_followed = w->is_followed,
                                     .is_settled = w->is_settled,
                                     .files = buf_slice(&w->in_use),
                                     .loaded_us = w->loaded_us};
}

void key_watch_mark_inherited(struct key_watch *w)
{
    w->loaded_us = 0;
    w->is_settled = false;
    look_in(w, 0);
}

void key_watch_restore(struct key_watch *w, struct slice files)
{
    struct file_set set = {0};
    struct err why;
    if (slice_eq(files, buf_slice(&w->in_use)))
        return;
    buf_add_slice(&set.files, files);
    void *keys = buf_ok(&set.files) ? load_from(w, &set, &why) : NULL;
    if (keys) {
        take(w, keys, &set, 0);
        w->is_settled = true;
    }
    file_wipe(&set.files);
}

/* ---- life ---------------------------------------------------------------------------------------------- */

/* A worker has no longer the pipe that its parent has read, but the set of files tells what it was. */
static bool is_pipe(const char *path)
{
    struct stat st = {0};
    struct buf content = {0};
    struct err why;
    bool is_known = stat(path, &st) == 0 || file_read(path, FILE_BYTES_MAX, &content, &st, &why) == BG_OK;
    file_wipe(&content);
    return strncmp(path, "/dev/fd/", strlen("/dev/fd/")) == 0 || (is_known && !S_ISREG(st.st_mode));
}

static void add_path(struct key_watch *w, const char *path)
{
    buf_add(&w->paths, path, strlen(path) + 1);
    buf_printf(&w->name, "%s%s", w->name.len ? ", " : "", path);
    if (is_pipe(path))
        w->is_followed = false;
}

struct key_watch *key_watch_new(struct key_watches *watches, const struct key_watch_options *o)
{
    struct file_set first = {0};
    struct err why;
    struct key_watch *w = calloc(1, sizeof(*w));
    if (!w || uv_mutex_init(&w->ctx_lock) != 0) {
        free(w);
        return NULL;
    }
    w->metrics = watches->metrics;
    w->kind = o->kind;
    w->ctx = o->ctx;
    w->is_followed = true;
    w->is_settled = true;
    w->loaded_us = clock_now_us();
    uv_timer_init(watches->loop, &w->timer);
    list_append(&watches->all, &w->node);
    for (uint32_t i = 0; i < o->paths_count; i++)
        if (o->paths[i])
            add_path(w, o->paths[i]);
    if (!buf_ok(&w->paths) || !buf_ok(&w->name)) {
        key_watch_free(w);
        return NULL;
    }
    if (w->is_followed)
        read_files(w, &first, &why);
    w->in_use = first.files;
    look_in(w, 0);
    return w;
}

static void on_closed(uv_handle_t *handle)
{
    struct key_watch *w = container_of(handle, struct key_watch, timer);
    w->is_timer_closed = true;
    free_if_unused(w);
}

void key_watch_free(struct key_watch *w)
{
    if (!w)
        return;
    key_watch_drop(w);
    list_remove(&w->node);
    uv_mutex_lock(&w->ctx_lock);
    w->ctx = NULL;
    uv_mutex_unlock(&w->ctx_lock);
    if (w->job_state == JOB_RUNNING)
        w->job_state = JOB_OUTDATED;
    uv_close((uv_handle_t *)&w->timer, on_closed);
}

struct key_watch *key_watch_next(const struct key_watches *watches, const struct key_watch *w)
{
    struct list *next = w ? w->node.next : watches->all.next;
    return next == &watches->all ? NULL : container_of(next, struct key_watch, node);
}
