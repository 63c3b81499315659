/*
 * ctl_trace.c: `beamgate ctl trace`: requests as they happen, until Ctrl-C. What is traced and how much of it is
 * tracer.c's affair; here the messages wait for the command line to read them.
 *
 * Invariant: for one that reads slowly KEPT_MAX bytes are kept; what does not fit is left out and counted.
 */
#include "ctl_job.h"

#include <time.h>

#include "ops/rpc/tracer.h"

enum { KEPT_MAX = 1024 * 1024 };

/* As the log has it. */
static void put_time(struct buf *out)
{
    struct timespec now;
    struct tm tm;
    char text[32];
    clock_gettime(CLOCK_REALTIME, &now);
    gmtime_r(&now.tv_sec, &tm);
    strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%S", &tm);
    buf_printf(out, "{\"row\":{\"time\":\"%s.%03ldZ\",", text, now.tv_nsec / 1000000);
}

static void on_message(void *ctx, uint32_t id, struct slice json)
{
    struct ctl_job *job = ctx;
    (void)id;
    if (job->later.len + json.len > KEPT_MAX) {
        job->lost++;
        return;
    }
    if (job->lost)
        buf_printf(&job->later, "{\"row\":{\"lost\":%llu}}\n", (unsigned long long)job->lost);
    job->lost = 0;
    put_time(&job->later);
    buf_add(&job->later, json.ptr + 1, json.len - 1); /* it is an object with members */
    buf_puts(&job->later, "}\n");
    ctl_tell(job);
}

static void on_ended(void *ctx, uint32_t id, enum trace_end why)
{
    struct ctl_job *job = ctx;
    char text[64];
    (void)id;
    job->trace = 0;
    snprintf(text, sizeof(text), "the trace has ended: %s", trace_end_text(why));
    ctl_end(job, text);
}

static void end(struct ctl_job *job)
{
    if (job->trace)
        tracer_stop(job->o->tracer, job->trace);
}

/* The trace ends with the command line, so by itself it may go on for long. */
enum ctl_step ctl_step_trace(struct ctl_job *job, struct buf *out)
{
    struct trace_wanted w;
    const struct ctl_request *r = &job->request;
    (void)out;
    trace_wanted_init(&w);
    w.to_log = false;
    w.filter.user_id = ctl_request_option(r, "user");
    w.filter.topic = ctl_request_option(r, "topic");
    w.filter.service = ctl_request_option(r, "service");
    w.filter.request_type = ctl_request_option(r, "type");
    w.filter.request_id = ctl_request_option(r, "request-id");
    w.listener = (struct trace_listener){job, on_message, on_ended};
    w.max_messages = TRACE_MESSAGES_MAX;
    w.expires_ms = TRACE_EXPIRES_MS_MAX;
    if (tracer_start(job->o->tracer, &w, &job->trace, &job->error) != BG_OK)
        return CTL_FAILED;
    job->end = end;
    return CTL_WAIT;
}
