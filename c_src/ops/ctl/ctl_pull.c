/* ctl_pull.c: `beamgate ctl pull` waits for the pulls that it has begun, and tells what each service has given. */
#include "ctl_job.h"

#include "codec/json/json.h"
#include "ops/facts/facts.h"

enum { LOOK_US = 20000, REFUSALS_SHOWN = 10 };

static bool is_pulled(const struct ctl_job *job, const struct config_puller_status *s)
{
    return job->request.argc == 0 || slice_eq(s->config->service, job->request.args[0]);
}

/* Appends the FunConfigs of the service that were refused since the command began, and returns their number. */
static uint32_t put_refusals(const struct ctl_job *job, struct slice service, struct buf *out)
{
    struct config_failed_entry e;
    uint32_t count = 0;
    for (size_t pos = 0; config_failed_next(job->o->facts->failed, &pos, &e);) {
        bool is_of_this_pull = e.source == CONFIG_PULL && e.inserted_at_ms >= job->began_wall_ms;
        if (!is_of_this_pull || !slice_eq(e.service, service) || ++count > REFUSALS_SHOWN)
            continue;
        buf_puts(out, "; refused ");
        buf_add_slice(out, e.request_type.len ? e.request_type : SLICE_LIT("one without a request_type"));
        buf_puts(out, " (");
        ctl_put_reasons(&e, out);
        buf_putc(out, ')');
    }
    if (count > REFUSALS_SHOWN)
        buf_printf(out, "; and %u more, which `beamgate ctl failed` shows", count - REFUSALS_SHOWN);
    return count;
}

static void put_service(struct ctl_job *job, const struct config_puller_status *s)
{
    struct buf text = {0};
    if (s->last_error[0]) {
        ctl_put_pull_error(job->o->facts, s, &text);
        err_set(&job->error, BG_EINVAL, 0, "not all could be pulled");
    } else {
        buf_printf(&text, "%zu functions", config_db_source_count(job->o->facts->db, s->config->service));
        if (put_refusals(job, s->config->service, &text) > 0 && !job->error.text[0])
            err_set(&job->error, BG_EINVAL, 0, "some FunConfigs were refused");
    }
    json_put_text(&job->later, s->config->service);
    buf_putc(&job->later, ':');
    json_put_text(&job->later, buf_slice(&text));
    buf_fini(&text);
}

static void put_pulled(struct ctl_job *job)
{
    struct config_puller_status s;
    const char *comma = "";
    buf_puts(&job->later, "{\"value\":{");
    for (size_t pos = 0; config_puller_next(job->o->puller, &pos, &s);) {
        if (!is_pulled(job, &s))
            continue;
        buf_puts(&job->later, comma);
        put_service(job, &s);
        comma = ",";
    }
    buf_puts(&job->later, "}}\n");
}

/* A pull has its own timeouts. Its retries are not awaited, since those of many services may overlap without end. */
static void look_at_pulls(struct timer *t)
{
    struct ctl_job *job = container_of(t, struct ctl_job, timer);
    struct config_puller_status s;
    bool going_on = false;
    for (size_t pos = 0; config_puller_next(job->o->puller, &pos, &s);)
        going_on = going_on || (is_pulled(job, &s) && s.owes_result);
    if (going_on && timer_arm_in(job->o->timers, t, LOOK_US) == BG_OK)
        return;
    put_pulled(job);
    ctl_end(job, NULL);
}

static void end_pull(struct ctl_job *job)
{
    timer_disarm(job->o->timers, &job->timer);
}

enum ctl_step ctl_step_pull(struct ctl_job *job, struct buf *out)
{
    (void)out;
    job->began_wall_ms = clock_wall_ms();
    if (job->request.argc == 0) {
        config_puller_pull(job->o->puller, true);
    } else if (!config_puller_pull_one(job->o->puller, job->request.args[0])) {
        err_set(&job->error, BG_EINVAL, 0, "no such service; `services` shows them");
        return CTL_FAILED;
    }
    job->timer.fn = look_at_pulls;
    job->end = end_pull;
    look_at_pulls(&job->timer);
    return CTL_WAIT;
}

void ctl_put_reasons(const struct config_failed_entry *e, struct buf *out)
{
    for (uint32_t i = 0; i < e->reasons_count; i++)
        buf_printf(out, "%s%s", i ? "; " : "", e->reasons[i]);
}

void ctl_put_pull_error(const struct facts *f, const struct config_puller_status *s, struct buf *out)
{
    buf_puts(out, s->last_error_in_full);
    if (facts_doubts_cookie(f, s->nodes))
        buf_puts(out, "; its node likely has another cookie");
}
