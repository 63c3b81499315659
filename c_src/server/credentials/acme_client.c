/*
 * acme_client.c: carries out the steps of acme_attempt.c, with libcurl on the loop and the store on the thread pool.
 *
 * Invariant: no request is sent before the state that precedes it is on disk. A write that fails is repeated.
 *
 * The other workers need no message: they serve the challenge and the certificate from the folder. If they could order
 * too, old and new workers would take turns with their different hosts during an upgrade.
 */
#include "acme_client.h"

#include <stdlib.h>
#include <time.h>

#include "../certificates.h"
#include "../workers/worker.h"
#include "acme/acme_attempt.h"
#include "acme/acme_store.h"
#include "base/log.h"
#include "net/http_client.h"
#include "net/listener.h"

#define SECOND_US UINT64_C(1000000)
enum {
    ANSWER_MAX = 256 * 1024,
    REQUEST_TIMEOUT_S = 60,
    LOCK_OVERLAP_S = 60, /* the time for which a deploy may run two gateways without a finding */
    TIME_TEXT_SIZE = 32
};

/* What happens when the timer fires. */
enum task { ACQUIRE_STORE, CHECK_SCHEDULE, SAVE_STATE, SEND_REQUEST };

/* A call of the store. The thread owns it while it runs. */
struct store_job {
    uv_work_t work;
    struct acme_state state;
    struct err result;
};

struct acme_client {
    struct server *server; /* NULL after the stop */
    struct acme_target target;
    char digest[ACME_DIGEST_SIZE]; /* that of the target */
    struct acme_store store;
    struct acme_state state;
    struct acme_attempt *attempt; /* NULL between attempts */
    struct http_client *http;     /* likewise */
    enum task task;
    struct timer timer;
    struct store_job job;
    bool job_runs;
    struct err store_result; /* that of the last job */
    struct log_repeat store_log;
};

static void schedule(struct acme_client *c, enum task task, uint32_t delay_s)
{
    c->task = task;
    if (timer_arm_in(&c->server->timers, &c->timer, delay_s * SECOND_US) != BG_OK)
        log_error("acme", "no memory for a timer: the certificate will not be renewed", "");
}

static const char *time_text(int64_t at, char text[TIME_TEXT_SIZE])
{
    struct tm tm;
    const time_t seconds = (time_t)at;
    return gmtime_r(&seconds, &tm) && strftime(text, TIME_TEXT_SIZE, "%Y-%m-%dT%H:%M:%SZ", &tm) ? text : "?";
}

static int64_t due_at(const struct acme_client *c)
{
    return acme_state_due_at(&c->state, c->digest, time(NULL));
}

/* Returns why the last attempt for these hosts has failed, or NULL. */
static const char *failure(const struct acme_client *c)
{
    const struct acme_attempts *a = &c->state.attempts;
    if (strcmp(a->target, c->digest) != 0)
        return NULL;
    if (a->reason[0])
        return a->reason;
    return c->attempt ? NULL : "the gateway ended during the last attempt";
}

static bool has_certificate(const struct acme_client *c)
{
    return strcmp(c->state.certificate.target, c->digest) == 0;
}

/* ---- an attempt ---- */

static void end_attempt(struct acme_client *c)
{
    http_client_free(c->http);
    acme_attempt_free(c->attempt);
    c->http = NULL;
    c->attempt = NULL;
}

static void rest(struct acme_client *c)
{
    char next[TIME_TEXT_SIZE], expires[TIME_TEXT_SIZE];
    const char *success = c->attempt ? "certificate obtained" : "using the stored certificate";
    end_attempt(c);
    certificates_look_now(c->server);
    const char *reason = failure(c);
    if (reason)
        log_error("acme", "certificate not obtained", "reason=%s attempts=%lld next_attempt=%s",
                  log_long_text(slice_str(reason)), (long long)c->state.attempts.count, time_text(due_at(c), next));
    else if (has_certificate(c))
        log_info("acme", success, "expires=%s renewal=%s", time_text(c->state.certificate.not_after, expires),
                 time_text(due_at(c), next));
    schedule(c, CHECK_SCHEDULE, 0);
}

static void take_step(struct acme_client *c)
{
    const struct acme_step *step = acme_attempt_step(c->attempt);
    if (step->save)
        schedule(c, SAVE_STATE, 0);
    else
        schedule(c, SEND_REQUEST, step->wait_s);
}

static void on_answer(void *ctx, const struct http_client_answer *got)
{
    struct acme_client *c = ctx;
    const struct acme_answer answer = {.error = got->error,
                                       .status = got->status,
                                       .nonce = http_client_header(got, "Replay-Nonce"),
                                       .location = http_client_header(got, "Location"),
                                       .retry_after_s = got->retry_after_s,
                                       .body = got->body};
    log_debug("acme", "answer", "url=%s status=%u", log_text(slice_str(acme_attempt_step(c->attempt)->url)),
              got->status);
    acme_attempt_answer(c->attempt, &answer, time(NULL));
    take_step(c);
}

static void send_request(struct acme_client *c)
{
    const struct acme_step *step = acme_attempt_step(c->attempt);
    if (!http_client_url_valid(step->url))
        on_answer(c, &(struct http_client_answer){.error = "this is no usable URL"});
    else if (http_client_set_url(c->http, step->url) != BG_OK || http_client_send(c->http, step->body) != BG_OK)
        on_answer(c, &(struct http_client_answer){.error = "no memory"});
}

static void begin_attempt(struct acme_client *c)
{
    const struct http_client_options o = {.loop = &c->server->loop,
                                          .timers = &c->server->timers,
                                          .url = c->target.url,
                                          .ca_file = c->server->config->acme.ca_file,
                                          .proxy = true,
                                          .max_body_bytes = ANSWER_MAX,
                                          .timeout_us = REQUEST_TIMEOUT_S * SECOND_US,
                                          .done = on_answer,
                                          .ctx = c};
    c->http = http_client_new(&o);
    if (c->http &&
        http_client_add_header(c->http, SLICE_LIT("Content-Type"), SLICE_LIT("application/jose+json")) == BG_OK)
        c->attempt = acme_attempt_new(&c->state, &c->target, time(NULL));
    if (!c->attempt) {
        log_limited(LOG_ERROR, "acme", "no memory to order a certificate", "");
        end_attempt(c);
        schedule(c, CHECK_SCHEDULE, 1);
        return;
    }
    log_info("acme", "ordering a certificate", "first_host=%s hosts=%u url=%s", c->target.hosts[0],
             c->target.hosts_count, log_text(slice_str(c->target.url)));
    take_step(c);
}

/* The wall clock may jump, so it is read each second. */
static void check_schedule(struct acme_client *c)
{
    bool answers_challenges = !listener_is_deferring() && !c->server->facts.draining;
    int64_t now = time(NULL);
    if (answers_challenges && acme_state_due_at(&c->state, c->digest, now) <= now)
        begin_attempt(c);
    else
        schedule(c, CHECK_SCHEDULE, 1);
}

/* ---- the store ---- */

static void free_client(struct acme_client *c)
{
    acme_store_close(&c->store);
    explicit_bzero(c, sizeof(*c));
    free(c);
}

static void run_job(uv_work_t *work)
{
    struct acme_client *c = container_of(work, struct acme_client, job.work);
    struct store_job *job = &c->job;
    job->result.code = c->task == ACQUIRE_STORE ? acme_store_acquire(&c->store, &job->state, &job->result)
                                                : acme_store_save(&c->store, &job->state, &job->result);
}

static void on_job_done(uv_work_t *work, int status)
{
    struct acme_client *c = container_of(work, struct acme_client, job.work);
    (void)status; /* Nobody cancels the job. */
    c->job_runs = false;
    if (!c->server) {
        free_client(c);
        return;
    }
    c->store_result = c->job.result;
    c->state = c->job.state;
    if (c->store_result.code != BG_OK) {
        if (log_repeat_pass(&c->store_log, c->store_result.text))
            log_write(c->store_result.code == BG_EEXIST ? LOG_INFO : LOG_ERROR, "acme", "cannot order certificates",
                      "reason=%s", log_long_text(slice_str(c->store_result.text)));
        schedule(c, c->task, 1);
    } else if (c->attempt && acme_attempt_step(c->attempt)->url) {
        schedule(c, SEND_REQUEST, acme_attempt_step(c->attempt)->wait_s);
    } else {
        rest(c);
    }
}

static void start_job(struct acme_client *c)
{
    c->job.state = c->state;
    c->job_runs = true;
    assert_always(uv_queue_work(&c->server->loop, &c->job.work, run_job, on_job_done) == 0);
}

/* ---- the part ---- */

static void on_timer(struct timer *t)
{
    struct acme_client *c = container_of(t, struct acme_client, timer);
    switch (c->task) {
    case ACQUIRE_STORE:
    case SAVE_STATE:
        start_job(c);
        break;
    case CHECK_SCHEDULE:
        check_schedule(c);
        break;
    case SEND_REQUEST:
        send_request(c);
        break;
    }
}

/* Every worker opens the store, so that an upgrade to a wrong folder fails at its spare. */
int acme_client_start(struct server *s, struct err *e)
{
    const struct acme_settings *set = &s->config->acme;
    if (!set->hosts_count)
        return BG_OK;
    struct acme_client *c = calloc(1, sizeof(*c));
    if (!c)
        return err_set(e, BG_ENOMEM, 0, "no memory for ACME");
    int rc = acme_store_open(&c->store, s->config->listen.acme_webroot, e); /* the authority's folder */
    if (rc != BG_OK || (s->worker && s->worker->slot != 0)) {
        free_client(c);
        return rc;
    }
    c->server = s;
    c->target = (struct acme_target){set->url, set->hosts, set->hosts_count};
    acme_target_digest(&c->target, c->digest);
    c->timer.fn = on_timer;
    s->acme = c;
    schedule(c, ACQUIRE_STORE, 0);
    return BG_OK;
}

void acme_client_stop(struct server *s)
{
    struct acme_client *c = s->acme;
    if (!c)
        return;
    timer_disarm(&s->timers, &c->timer);
    end_attempt(c);
    s->acme = NULL;
    c->server = NULL;
    if (!c->job_runs)
        free_client(c);
}

void check_acme(const struct server *s, struct health *h)
{
    const struct acme_client *c = s->acme;
    char next[TIME_TEXT_SIZE];
    if (!c)
        return;
    const char *reason = failure(c);
    bool has_just_started = s->timers.now_us - s->facts.started_us < LOCK_OVERLAP_S * SECOND_US;
    bool awaits_predecessor = c->store_result.code == BG_EEXIST && has_just_started;
    bool serves = tls_context_is_current(s->listeners[0].tls);
    bool store_fails = c->store_result.code != BG_OK && !awaits_predecessor;
    if (store_fails && !serves)
        health_error(h, SLICE_LIT("folder"), "There is no valid certificate: %s.", c->store_result.text);
    else if (store_fails)
        health_warning(h, SLICE_LIT("folder"), "No certificate can be ordered: %s.", c->store_result.text);
    else if (reason && serves)
        health_warning(h, SLICE_NONE, "The old certificate serves, since an order has failed (%s). Next attempt: %s.",
                       reason, c->attempt ? "now" : time_text(due_at(c), next));
    else if (reason)
        health_error(h, SLICE_NONE,
                     "There is no valid certificate (%s). Each of acme.hosts must lead to port 80 of this gateway. "
                     "Next attempt: %s.",
                     reason, c->attempt ? "now" : time_text(due_at(c), next));
}
