/*
 * ctl_workers.c: the commands in the parent of workers. It answers those about the workers themselves, and passes the
 * others on as a command line would. A worker that ends meanwhile is left out of the answer.
 */
#include <stdlib.h>

#include "base/log.h"
#include "ctl_job.h"
#include "ctl_merge.h"

enum { READ_CHUNK = 64 * 1024, LATER_FULL = 256 * 1024, LINE_MAX_BYTES = CTL_LATER_MAX / 2, LOOK_US = 10000 };

/* The connection to one worker, which frees itself when its handle has closed. */
struct question {
    uv_pipe_t pipe;
    uv_write_t write;
    struct ctl_fanout *fanout;
    uint32_t slot;
    uint32_t generation;
    struct buf request;
    struct buf in;
    json_t *value;
};

struct ctl_fanout {
    struct ctl_job *job;
    json_t *rows;
    json_t *value;
    uint32_t open;
    uint32_t answered;
    bool paused;
    struct question *questions[]; /* by slot; NULL where none is open */
};

static int add_text(const char *text, size_t size, void *out)
{
    buf_add(out, text, size);
    return 0;
}

static void put_line(struct buf *out, const char *kind, const json_t *v)
{
    buf_printf(out, "{\"%s\":", kind);
    if (json_dump_callback(v, add_text, out, JSON_COMPACT | JSON_ENCODE_ANY) != 0)
        buf_puts(out, "null");
    buf_puts(out, "}\n");
}

static bool is_command(const struct ctl_job *job, const char *name)
{
    return strcmp(job->command->name, name) == 0;
}

/* ---- about the workers --------------------------------------------------------------------------------- */

static void put_workers(const struct ctl_workers *all, struct buf *out)
{
    json_t *list = json_array();
    struct ctl_worker w;
    for (uint32_t i = 0; i <= all->count; i++)
        if (all->show(all->ctx, i, &w) || i < all->count)
            json_array_append_new(list, json_pack("{s:i, s:s, s:s, s:i, s:s, s:I, s:I, s:I}", "worker", (int)i + 1,
                                                  "state", w.state, "node", w.node, "pid", w.pid, "version", w.version,
                                                  "connections", (json_int_t)w.connections, "uptime_ms",
                                                  (json_int_t)w.uptime_ms, "restarts", (json_int_t)w.restarts));
    put_line(out, "value", list);
    json_decref(list);
}

static void end_timer(struct ctl_job *job)
{
    timer_disarm(job->o->timers, &job->timer);
}

static void look_at_upgrade(struct timer *t)
{
    struct ctl_job *job = container_of(t, struct ctl_job, timer);
    const struct ctl_workers *all = job->o->workers;
    struct err e;
    int rc = all->upgraded(all->ctx, &e);
    if (rc == BG_EMORE && timer_arm_in(job->o->timers, t, LOOK_US) == BG_OK)
        return;
    if (rc == BG_OK && e.text[0])
        buf_printf(&job->later, "{\"warning\":\"these changes need a restart: %s\"}\n", e.text);
    if (rc == BG_OK)
        put_workers(all, &job->later);
    ctl_end(job, rc == BG_OK ? NULL : rc == BG_EMORE ? "no memory; the upgrade goes on" : e.text);
}

enum ctl_step ctl_parent_workers(struct ctl_job *job, struct buf *out)
{
    put_workers(job->o->workers, out);
    return CTL_DONE;
}

enum ctl_step ctl_parent_undrain(struct ctl_job *job, struct buf *out)
{
    (void)out;
    return job->o->workers->stay(job->o->workers->ctx, &job->error) == BG_OK ? CTL_DONE : CTL_FAILED;
}

enum ctl_step ctl_parent_upgrade(struct ctl_job *job, struct buf *out)
{
    (void)out;
    if (job->o->workers->upgrade(job->o->workers->ctx, &job->error) != BG_OK)
        return CTL_FAILED;
    job->timer.fn = look_at_upgrade;
    job->end = end_timer;
    look_at_upgrade(&job->timer);
    return CTL_WAIT;
}

enum ctl_step ctl_parent_drain(struct ctl_job *job, struct buf *out)
{
    const struct ctl_workers *all = job->o->workers;
    uint32_t connections = 0, timeout_ms = 0;
    struct ctl_worker w;
    for (uint32_t i = 0; i <= all->count; i++) {
        (void)all->show(all->ctx, i, &w);
        connections += w.connections;
        timeout_ms = w.drain_timeout_ms > timeout_ms ? w.drain_timeout_ms : timeout_ms;
    }
    buf_printf(out, "{\"row\":{\"connections\":%u,\"timeout_ms\":%u}}\n", connections, timeout_ms);
    log_info("ctl", "asked to stop by the command line", "");
    all->stop(all->ctx);
    return ctl_request_option(&job->request, "wait").ptr ? CTL_WAIT : CTL_DONE;
}

/* ---- what the parent adds to an answer ----------------------------------------------------------------- */

static void add_health(const struct ctl_workers *all, json_t *health)
{
    struct ctl_worker w;
    int ready = 0;
    for (uint32_t i = 0; i <= all->count; i++)
        ready += all->show(all->ctx, i, &w) && w.ready;
    const char *status = ready >= (int)all->count ? "ok" : "degraded";
    const char *before = json_string_value(json_object_get(health, "status"));
    json_object_set_new(json_object_get(health, "checks"), "workers",
                        json_pack("{s:s, s:i, s:i}", "status", status, "ready", ready, "configured", (int)all->count));
    if (before && strcmp(before, "ok") == 0)
        json_object_set_new(health, "status", json_string(status));
}

/* A slot's entry has the generation and the metrics that its worker has shown last. When another worker answers there,
 * or none, the counters of the entry are added to those of the workers that have gone. */
static void remember_metrics(struct ctl_workers *all, uint32_t slot, uint32_t generation, json_t *metrics)
{
    json_t *entry = json_array_get(all->shown, slot);
    if (json_integer_value(json_array_get(entry, 0)) != generation)
        ctl_merge_metrics(all->gone, json_array_get(entry, 1), true);
    json_array_set_new(all->shown, slot, json_pack("[I, o?]", (json_int_t)generation, json_deep_copy(metrics)));
}

static json_t *metrics_in(json_t *stats)
{
    return json_object_get(json_object_get(stats, "beamgate"), "metrics");
}

static void prepare_stats(struct ctl_workers *all)
{
    if (!all->gone)
        all->gone = json_object();
    if (!all->shown)
        all->shown = json_array();
    while (json_array_size(all->shown) <= all->count && json_array_append_new(all->shown, json_null()) == 0)
        ;
}

/* The counters are made anew from the entries, so that those of a silent or dead worker stay. */
static void add_stats(struct ctl_workers *all, json_t *stats)
{
    json_t *counters = json_deep_copy(all->gone), *entry;
    size_t slot;
    json_array_foreach(all->shown, slot, entry) ctl_merge_metrics(counters, json_array_get(entry, 1), true);
    json_object_update(metrics_in(stats), counters);
    json_decref(counters);
}

void ctl_workers_keep_metrics(struct ctl_workers *all, uint32_t slot, uint32_t generation, struct slice metrics)
{
    json_t *object = json_loadb(metrics.ptr, metrics.len, 0, NULL);
    prepare_stats(all);
    if (json_is_object(object))
        remember_metrics(all, slot, generation, object);
    json_decref(object);
}

void ctl_workers_fini(struct ctl_workers *all)
{
    json_decref(all->gone);
    json_decref(all->shown);
    all->gone = all->shown = NULL;
}

/* ---- passing a command on ------------------------------------------------------------------------------ */

static void on_closed(uv_handle_t *h)
{
    struct question *q = h->data;
    buf_fini(&q->request);
    buf_fini(&q->in);
    json_decref(q->value);
    free(q);
}

static void close_question(struct question *q)
{
    q->fanout->questions[q->slot] = NULL;
    q->fanout->open--;
    q->fanout = NULL;
    uv_close((uv_handle_t *)&q->pipe, on_closed);
}

static void finish(struct ctl_fanout *f)
{
    struct ctl_job *job = f->job;
    ctl_merge_settle(job->command, f->rows, f->answered);
    json_t *rows = ctl_merge_list(f->job->command, f->rows, ctl_request_option(&job->request, "by")), *row;
    if (!rows) {
        ctl_end(job, "the workers' rows cannot be sorted in this order");
        return;
    }
    size_t i;
    json_array_foreach(rows, i, row) put_line(&job->later, "row", row);
    json_decref(rows);
    if (f->value && is_command(job, "health"))
        add_health(job->o->workers, f->value);
    if (f->value && is_command(job, "stats"))
        add_stats(job->o->workers, f->value);
    if (f->value)
        put_line(&job->later, "value", f->value);
    ctl_end(job, !buf_ok(&job->later) ? "the answer is too large" : f->answered ? NULL : "no worker has answered");
}

/* The value that is shown with an error is that of the worker that failed. */
static void on_answered(struct question *q, const char *error)
{
    struct ctl_fanout *f = q->fanout;
    struct ctl_job *job = f->job;
    f->answered++;
    if (q->value && is_command(job, "stats"))
        remember_metrics(job->o->workers, q->slot, q->generation, metrics_in(q->value));
    if (error && !job->error.text[0]) {
        err_set(&job->error, BG_EINVAL, 0, "%s", error);
        json_decref(f->value);
        f->value = NULL;
    }
    if (q->value)
        ctl_merge_value(f->job->command, &f->value, q->value);
}

/* Returns false after the last line. */
static bool take_line(struct question *q, struct slice text)
{
    struct ctl_fanout *f = q->fanout;
    json_t *line = json_loadb(text.ptr, text.len, JSON_ALLOW_NUL, NULL);
    json_t *row = json_object_get(line, "row"), *value = json_object_get(line, "value");
    bool passes = !line || (f->job->command->workers.whom == CTL_ASK_ONE && (row || value));
    if (passes) { /* The line stays as it is, also with numbers that jansson cannot hold. */
        buf_add_slice(&f->job->later, text);
        buf_putc(&f->job->later, '\n');
    } else if (row && f->job->command->workers.by_key) {
        ctl_merge_row(f->job->command, f->rows, row);
    } else if (row) {
        json_object_set_new(row, "worker", json_integer(q->slot + 1));
        put_line(&f->job->later, "row", row);
    } else if (value) {
        json_decref(q->value);
        q->value = json_incref(value);
    } else if (line) {
        on_answered(q, json_string_value(json_object_get(line, "error")));
    }
    bool more = !line || row || value;
    json_decref(line);
    return more;
}

static void on_alloc(uv_handle_t *h, size_t suggested, uv_buf_t *b)
{
    struct question *q = h->data;
    (void)suggested;
    b->base = (char *)buf_reserve(&q->in, READ_CHUNK);
    b->len = b->base ? READ_CHUNK : 0;
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *b);

/* The workers are not read while the command line has not taken what is there. */
static void pace(struct timer *t)
{
    struct ctl_job *job = container_of(t, struct ctl_job, timer);
    struct ctl_fanout *f = job->fanout;
    bool full = job->later.len > LATER_FULL && timer_arm_in(job->o->timers, t, LOOK_US) == BG_OK;
    for (uint32_t i = 0; full != f->paused && i <= job->o->workers->count; i++) {
        if (f->questions[i] && full)
            uv_read_stop((uv_stream_t *)&f->questions[i]->pipe);
        else if (f->questions[i])
            uv_read_start((uv_stream_t *)&f->questions[i]->pipe, on_alloc, on_read);
    }
    f->paused = full;
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *b)
{
    struct question *q = stream->data;
    struct ctl_fanout *f = q->fanout;
    size_t start = 0, from = q->in.len;
    bool more = n >= 0;
    (void)b;
    if (n == UV_ENOBUFS)
        on_answered(q, "the answer is too large");
    q->in.len += n > 0 ? (size_t)n : 0;
    for (const uint8_t *end; more && (end = memchr(q->in.data + from, '\n', q->in.len - from)); start = from) {
        from = (size_t)(end - q->in.data) + 1;
        more = take_line(q, slice_make(q->in.data + start, from - 1 - start));
    }
    buf_consume(&q->in, start);
    if (!more)
        close_question(q);
    pace(&f->job->timer);
    if (f->open == 0)
        finish(f);
    else
        ctl_tell(f->job);
}

static void put_request(const struct ctl_request *r, struct buf *out)
{
    json_t *args = json_array(), *options = json_object();
    for (unsigned i = 0; i < r->argc; i++)
        json_array_append_new(args, json_stringn(r->args[i].ptr, r->args[i].len));
    for (const struct ctl_option *o = r->options; o < r->options + r->options_count; o++)
        json_object_setn_new(options, o->name.ptr, o->name.len, json_stringn(o->value.ptr, o->value.len));
    json_t *all =
        json_pack("{s:s%, s:o, s:o}", "command", r->command.ptr, r->command.len, "args", args, "options", options);
    out->failed = json_dump_callback(all, add_text, out, JSON_COMPACT) != 0 || out->failed;
    buf_putc(out, '\n');
    json_decref(all);
}

static void ask(struct ctl_fanout *f, uint32_t slot, uint32_t generation)
{
    const struct ctl_options *o = f->job->o;
    struct question *q = calloc(1, sizeof(*q));
    int fd = q ? o->workers->connect(o->workers->ctx, slot) : -1;
    if (fd < 0) {
        free(q);
        err_set(&f->job->error, BG_ESYS, 0, "worker %u cannot be asked", slot + 1);
        return;
    }
    *q = (struct question){.fanout = f, .slot = slot, .generation = generation};
    buf_init(&q->in, LINE_MAX_BYTES);
    put_request(&f->job->request, &q->request);
    assert_always(uv_pipe_init(o->loop, &q->pipe, 0) == 0 && uv_pipe_open(&q->pipe, fd) == 0);
    q->pipe.data = q;
    f->questions[slot] = q;
    f->open++;
    uv_buf_t b = uv_buf_init((char *)q->request.data, (unsigned)q->request.len);
    if (buf_ok(&q->request) && uv_write(&q->write, (uv_stream_t *)&q->pipe, &b, 1, NULL) == 0 &&
        uv_read_start((uv_stream_t *)&q->pipe, on_alloc, on_read) == 0)
        return;
    err_set(&f->job->error, BG_ESYS, 0, "worker %u cannot be asked", slot + 1);
    close_question(q);
}

/* Each round asks less of a worker, until one is found. */
static void ask_workers(struct ctl_fanout *f)
{
    const struct ctl_workers *all = f->job->o->workers;
    enum ctl_whom whom = f->job->command->workers.whom;
    struct ctl_worker w;
    for (int round = (int)whom; round <= CTL_ASK_EVERYBODY && f->open == 0; round++) {
        for (uint32_t i = 0; i <= all->count && !(whom == CTL_ASK_ONE && f->open); i++) {
            if (!all->show(all->ctx, i, &w))
                continue;
            const bool fits[] = {w.ready && !w.leaves, w.answers && !w.leaves, w.answers, true};
            if (fits[round])
                ask(f, i, w.generation);
        }
    }
}

static void end_fanout(struct ctl_job *job)
{
    struct ctl_fanout *f = job->fanout;
    end_timer(job);
    for (uint32_t i = 0; i <= job->o->workers->count; i++)
        if (f->questions[i])
            close_question(f->questions[i]);
    json_decref(f->rows);
    json_decref(f->value);
    free(f);
}

static enum ctl_step pass_on(struct ctl_job *job)
{
    struct ctl_fanout *f = calloc(1, sizeof(*f) + (job->o->workers->count + 1) * sizeof(struct question *));
    if (!f) {
        err_set(&job->error, BG_ENOMEM, 0, "no memory");
        return CTL_FAILED;
    }
    f->job = job;
    f->rows = json_object();
    job->fanout = f;
    job->end = end_fanout;
    job->timer.fn = pace;
    prepare_stats(job->o->workers);
    ask_workers(f);
    if (f->open == 0)
        finish(f);
    return CTL_WAIT;
}

enum ctl_step ctl_step_workers(struct ctl_job *job, struct buf *out)
{
    ctl_step_fn *own = job->command->workers.parent;
    return own ? own(job, out) : pass_on(job);
}
