/*
 * request_limit.c: the stage that asks the rate limiter (E-070..E-077) and tells the client what it said. It comes
 * after permission, so that what is not allowed costs nobody's share, and before the function is called.
 *
 * What is counted is the function that was found and the user of the session: neither another spelling in the
 * payload nor, where E-002 is in force, a user_id in it gives a second share.
 */
#include "request_limit.h"

#include <stdio.h>

#include "../report/request_report.h"
#include "functions/rules/twin.h"

static struct rate_subject subject_of(const struct request *r, const struct asked *a)
{
    return (struct rate_subject){
        .function = {r->fc->service, twin_listed_name(r->fc)},
        .user_id = request_user(r->gw, a),
        .device_id = a->f.device_id,
        .ip_address = a->who->ip_address,
        .args = a->f.args,
        .is_background = r->is_background,
    };
}

/* Whose share is used up, as far as a log may know: arguments may be secrets. */
static struct slice log_value(const struct rate_limit *l, const struct rate_subject *s)
{
    switch (l->key.kind) {
    case RATE_KEY_USER_ID:
        return s->user_id;
    case RATE_KEY_DEVICE_ID:
        return s->device_id;
    case RATE_KEY_IP_ADDRESS:
        return s->ip_address;
    default:
        return SLICE_LIT("(not shown)");
    }
}

static void log_dry_run(const struct request *r, const struct rate_subject *s, const struct rate_finding *f)
{
    const struct rate_limit *l = f->limit;
    static struct log_limit limit;
    struct log_line line;
    uint64_t suppressed = 0;
    char key[RATE_KEY_TEXT_MAX];
    if (!log_enabled(LOG_INFO) || !log_limit_pass(&limit, &suppressed))
        return;
    rate_key_print(&l->key, key, sizeof(key));
    log_begin(&line, LOG_INFO, "request", "rate limit exceeded");
    log_add(&line, "dry_run=true scope=%s", l->scope.service.len ? "function" : "global");
    request_log_facts(&line, r, SLICE_LIT(""));
    log_add(&line, "key=%s value=%s max_requests=%u window_ms=%u retry_after_ms=%llu", log_text(slice_str(key)),
            log_text(log_value(l, s)), l->max_requests, l->window_ms, (unsigned long long)f->retry_after_ms);
    log_end(&line, suppressed);
}

/* The wait is rounded up, so that a client that obeys is not refused again (E-076). */
static struct failure failure_of(const struct rate_subject *s, const struct rate_finding *finding)
{
    const struct rate_limit *l = finding->limit;
    static char text[96], words[RATE_KEY_TEXT_MAX + 208];
    char key[RATE_KEY_TEXT_MAX], value[64];
    rate_key_print(&l->key, key, sizeof(key));
    slice_cstr(log_value(l, s), value, sizeof(value));
    snprintf(words, sizeof(words), "%u in %u ms, %s, for %s %s%s", l->max_requests, l->window_ms,
             l->scope.service.len ? "of this function" : "of all functions", key, value,
             s->is_background ? "; background requests get three quarters" : "");
    snprintf(text, sizeof(text), "%s. Please retry after %llu seconds.", failure_rows[FAILURE_LIMITED].text,
             (unsigned long long)((finding->retry_after_ms + 999) / 1000));
    return (struct failure){.kind = FAILURE_LIMITED, .text = slice_str(text), .words = words};
}

/* F-7417 */
static bool is_declined(const struct request *r, const struct rate_subject *s)
{
    return r->is_optional && !rate_limiter_has_slack(r->gw->o.limiter, r->gw->o.timers->now_us, s);
}

static const char retry_soon[] = "Rate limit exceeded. Please retry after 1 seconds.";
static const struct failure declined = {
    .kind = FAILURE_LIMITED, .is_routine = true, .text = {retry_soon, sizeof(retry_soon) - 1}};

enum step stage_rate_limit(struct request *r, struct asked *a, struct failure *f)
{
    struct gateway *gw = r->gw;
    struct rate_result res;
    if (!gw->o.limiter || r->progress.restarts > 0 || (!r->telemetry.is_on && rate_limiter_is_idle(gw->o.limiter)))
        return STEP_NEXT;
    const struct rate_subject s = subject_of(r, a);
    if (is_declined(r, &s))
        return step_failed(f, declined);
    uint64_t since_us = r->telemetry.is_on ? clock_now_us() : 0;
    enum rate_verdict verdict = rate_limiter_check(gw->o.limiter, gw->o.timers->now_us, &s, &res);
    if (r->telemetry.is_on)
        tell_limit(r, verdict, &res, verdict == RATE_LIMITED ? log_value(res.refused.limit, &s) : SLICE_NONE, since_us);
    if (res.dry.limit) {
        metric_inc(gw->o.metrics, METRIC_REQUESTS_RATE_DRY_RUN);
        log_dry_run(r, &s, &res.dry);
    }
    if (verdict == RATE_ALLOWED)
        return STEP_NEXT;
    if (verdict == RATE_LIMITED)
        return step_failed(f, failure_of(&s, &res.refused));
    metric_inc(gw->o.metrics, METRIC_REQUESTS_REFUSED); /* E-077 */
    return step_failed(f, (struct failure){.kind = FAILURE_LIMITER_FULL});
}

bool rate_limit_applies(const struct request *r)
{
    return r->gw->o.limiter && r->progress.restarts == 0 && !rate_limiter_is_idle(r->gw->o.limiter);
}

bool rate_limit_would_refuse(const struct request *r, const struct asked *a)
{
    if (!rate_limit_applies(r))
        return false;
    const struct rate_subject s = subject_of(r, a);
    return is_declined(r, &s) || rate_limiter_would_refuse(r->gw->o.limiter, r->gw->o.timers->now_us, &s);
}
