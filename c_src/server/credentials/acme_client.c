/*
 * acme_client.c: carries out the steps of acme_attempt.c, with libcurl on the loop and the store on the thread pool.
 *
 * Invariant: no request is sent before the state that precedes it is on disk. A write that fails is repeated.
 *
 * The other workers need no message: they serve the challenge and the certificate from the folder. If they could order
 * too, old and new workers would take turns with their different hosts during an upgrade.
 */
#include "acme_client.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "../certificates.h"
#include "../workers/worker.h"
#include "acme/acme_attempt.h"
#include "acme/acme_store.h"
#include "base/log.h"
#include "base/log_hint.h"
#include "net/http_client.h"
#include "net/listener.h"
#include "upgrade_guard.h"

#define SECOND_US UINT64_C(1000000)
enum { ANSWER_MAX = 256 * 1024, REQUEST_TIMEOUT_S = 60 };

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
    struct acme_store store;
    struct acme_state state;
    struct acme_attempt *attempt; /* NULL between attempts */
    struct http_client *http;     /* likewise */
    int64_t attempt_began_at;     /* 0 before the first */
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
        log_error("acme", "no memory for a timer: the certificate will not be renewed", "hint=\"%s\"",
                  LOG_HINT_NO_MEMORY);
}

const char *acme_time_text(int64_t at, char text[ACME_TIME_SIZE])
{
    struct tm tm;
    const time_t seconds = (time_t)at;
    if (!gmtime_r(&seconds, &tm) || !strftime(text, ACME_TIME_SIZE, "%Y-%m-%dT%H:%M:%SZ", &tm))
        (void)snprintf(text, ACME_TIME_SIZE, "?");
    return text;
}

const char *acme_next_attempt(const struct acme_state *state, const struct acme_name *name, char text[ACME_TIME_SIZE])
{
    int64_t now = time(NULL), at = acme_schedule_due_at(state, name, now);
    return at > now ? acme_time_text(at, text) : slice_cstr(SLICE_LIT("now"), text, ACME_TIME_SIZE);
}

static const char *failure(const struct acme_client *c)
{
    const struct acme_attempts *a = &c->state.attempts;
    if (a->reason[0])
        return a->reason;
    return a->count && !c->attempt ? "the gateway ended during the last attempt" : NULL;
}

struct acme_status acme_client_status(const struct acme_client *c)
{
    return (struct acme_status){&c->state, &c->store_result, failure(c)};
}

/* ---- an attempt ---- */

static void end_attempt(struct acme_client *c)
{
    http_client_free(c->http);
    acme_attempt_free(c->attempt);
    c->http = NULL;
    c->attempt = NULL;
}

static void log_failures(const struct acme_client *c)
{
    char next[ACME_TIME_SIZE];
    const struct acme_state *s = &c->state;
    if (failure(c))
        log_error("acme", "certificate not obtained", "reason=%s attempts=%lld next_attempt=%s",
                  log_long_text(slice_str(failure(c))), (long long)s->attempts.count,
                  acme_time_text(acme_schedule_next(s, time(NULL)).at, next));
    for (const struct acme_name *name = s->names; name < s->names + s->names_count; name++)
        if (acme_name_is_failing(name) && name->failed_at[0] >= c->attempt_began_at)
            log_error("acme", "certificate not obtained", "host=%s reason=%s attempts=%lld next_attempt=%s", name->host,
                      log_long_text(slice_str(name->reason)), (long long)name->failures,
                      acme_next_attempt(s, name, next));
}

static void log_certificate(const struct acme_state *s, const char *message)
{
    char renewal[ACME_TIME_SIZE], expires[ACME_TIME_SIZE];
    const struct acme_name *last = NULL;
    unsigned count = 0;
    for (const struct acme_name *name = s->names; name < s->names + s->names_count; name++) {
        last = name->is_certified ? name : last;
        count += name->is_certified;
    }
    if (last)
        log_info("acme", message, "expires=%s renewal=%s hosts=%u", acme_time_text(s->certificate.not_after, expires),
                 acme_next_attempt(s, last, renewal), count);
}

static void rest(struct acme_client *c)
{
    if (!c->attempt)
        log_certificate(&c->state, "using the stored certificate");
    else if (acme_attempt_has_certificate(c->attempt))
        log_certificate(&c->state, "certificate obtained");
    end_attempt(c);
    certificates_look_now(c->server);
    log_failures(c);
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
        on_answer(c, &(struct http_client_answer){.error = "the URL is not valid"});
    else if (http_client_set_url(c->http, step->url) != BG_OK || http_client_send(c->http, step->body) != BG_OK)
        on_answer(c, &(struct http_client_answer){.error = "no memory"});
}

static void begin_attempt(struct acme_client *c, const struct acme_plan *plan, int64_t now)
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
        c->attempt = acme_attempt_new(&c->state, c->target.url, plan, now);
    if (!c->attempt) {
        log_limited(LOG_ERROR, "acme", "no memory to order a certificate", "hint=\"%s\"", LOG_HINT_NO_MEMORY);
        end_attempt(c);
        schedule(c, CHECK_SCHEDULE, 1);
        return;
    }
    c->attempt_began_at = now;
    log_info("acme", plan->is_trial ? "trying failed names again" : "ordering a certificate",
             "first_host=%s hosts=%u url=%s", c->state.names[plan->names[0]].host, plan->names_count,
             log_text(slice_str(c->target.url)));
    take_step(c);
}

/* Until the spare leaves, old workers may take a challenge, and look for it in another folder. */
static bool is_being_upgraded(const struct server *s)
{
    uint32_t spare = s->worker ? s->worker->board->entries[s->worker->board->count].state : WORKER_ABSENT;
    return spare != WORKER_ABSENT && spare < WORKER_DRAINING;
}

/* The wall clock may jump, so it is read each second. */
static void check_schedule(struct acme_client *c)
{
    bool answers_challenges = !listener_is_deferring() && !c->server->facts.draining && !is_being_upgraded(c->server);
    int64_t now = time(NULL);
    const struct acme_plan plan = acme_schedule_next(&c->state, now);
    if (answers_challenges && plan.at <= now && plan.names_count)
        begin_attempt(c, &plan, now);
    else
        schedule(c, CHECK_SCHEDULE, 1);
}

int acme_client_retry(void *server, struct err *e)
{
    const struct server *s = server;
    if (!s->config->acme.hosts_count)
        return err_set(e, BG_EINVAL, 0, "this gateway orders no certificates; see acme.hosts");
    if (!s->acme)
        return BG_OK;
    if (s->acme->store_result.code != BG_OK)
        return err_set(e, BG_EINVAL, 0, "%s", s->acme->store_result.text);
    log_info("acme", "pauses shortened by the command line", "");
    acme_schedule_hurry(&s->acme->state);
    return BG_OK;
}

/* ---- the store ---- */

static void free_client(struct acme_client *c)
{
    acme_store_close(&c->store);
    explicit_bzero(c, sizeof(*c));
    free(c);
}

/* The gateway may have started with a folder that could not be written. */
static int acquire_store(struct acme_client *c, struct store_job *job)
{
    int rc = c->store.lock_fd < 0 ? acme_store_open(&c->store, c->store.folder, &job->result) : BG_OK;
    return rc == BG_OK ? acme_store_acquire(&c->store, &job->state, &job->result) : rc;
}

static void run_job(uv_work_t *work)
{
    struct acme_client *c = container_of(work, struct acme_client, job.work);
    struct store_job *job = &c->job;
    job->result.code =
        c->task == ACQUIRE_STORE ? acquire_store(c, job) : acme_store_save(&c->store, &job->state, &job->result);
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
    if (c->task == ACQUIRE_STORE && c->store_result.code == BG_OK) {
        c->state = c->job.state;
        acme_schedule_set_target(&c->state, &c->target);
        if (c->state.names_were_damaged)
            log_warning("acme", "names.json is damaged, so the failures of names are counted anew", "folder=%s",
                        log_long_text(slice_str(c->store.folder)));
    }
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

/* Every worker opens the store, so that an upgrade to a wrong folder fails at its spare, while the old workers go on.
 * Any other process needs the folder only for the next renewal, if it has a certificate to serve. */
int acme_client_start(struct server *s, struct err *e)
{
    const struct acme_settings *set = &s->config->acme;
    if (!set->hosts_count)
        return BG_OK;
    struct acme_client *c = calloc(1, sizeof(*c));
    if (!c)
        return err_set(e, BG_ENOMEM, 0, "no memory for ACME");
    bool is_spare = s->worker && s->worker->slot == s->worker->board->count;
    int rc = acme_store_open(&c->store, set->authority_folder, e);
    if (rc == BG_OK && is_spare)
        rc = upgrade_guard_check(s, e);
    else if (!is_spare && certificates_serve_acme(s))
        rc = BG_OK;
    if (rc != BG_OK || (s->worker && s->worker->slot != 0)) {
        free_client(c);
        return rc;
    }
    c->server = s;
    c->target = (struct acme_target){set->url, set->hosts, set->hosts_count};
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
