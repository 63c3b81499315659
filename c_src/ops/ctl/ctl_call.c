/*
 * ctl_call.c: `beamgate ctl call`: a request through the same pipeline as a client's, by way of executor.h, and its
 * Responses as they come. Who asks is what --user and --roles say: whoever may use the socket may be anybody.
 *
 * Invariant: the request is cancelled when the command line goes; one that reads too slowly gets an error.
 */
#include "ctl_job.h"

#include "base/text.h"
#include "codec/json/json.h"
#include "functions/offers/offer_query.h"
#include "functions/offers/offer_report.h"
#include "functions/request/response.h"
#include "functions/rules/failure.h"
#include "functions/services/executor.h"
#include "ops/facts/facts.h"

enum { SERVICES_SHOWN = 10, ROLES_MOST = 64, TIMEOUT_MAX_MS = 86400000 };

static void put_member(struct buf *b, const char *key, struct slice text)
{
    buf_printf(b, ",\"%s\":", key);
    json_put_text(b, text);
}

/* ---- why a function is not there ----------------------------------------------------------------------- */

/* The list of refusals is a history of 24 hours, so the nodes' present offers decide whether one still holds. */
static bool is_refused_now(const struct facts *f, struct slice service, const struct offer_query *q)
{
    const struct offer_service *s = f->offers ? map_get(&f->offers->services, service) : NULL;
    struct offer_candidate unused;
    if (!s)
        return false;
    list_each (n, struct offer_node, link, &s->nodes)
        if (offer_find_counting(s, n, q, &unused) == OFFER_REFUSES_IT)
            return true;
    return false;
}

static bool put_refusal(const struct ctl_job *job, struct buf *out)
{
    const struct facts *f = job->o->facts;
    struct slice service = job->request.args[0], type = job->request.args[1];
    struct slice version = config_db_client_version(f->db, ctl_request_option(&job->request, "version"));
    struct config_failed_entry e;
    for (size_t pos = 0; config_failed_next(f->failed, &pos, &e);) {
        bool is_asked_for =
            slice_eq(e.service, service) && slice_eq(e.request_type, type) && (!version.ptr || slice_eq(e.version, version));
        if (is_asked_for && is_refused_now(f, service, &(struct offer_query){.type = type, .version = e.version})) {
            buf_puts(out, "its FunConfig was refused: ");
            ctl_put_reasons(&e, out);
            return true;
        }
    }
    return false;
}

/* A refused push also closes sound FunConfigs. It bars a node from all functions, so beside a node that serves, a typo
 * is the likelier cause. */
static bool put_refused_push(const struct ctl_job *job, struct buf *out)
{
    const struct facts *f = job->o->facts;
    const struct offer_service *s = f->offers ? map_get(&f->offers->services, job->request.args[0]) : NULL;
    const struct offer_query q = {.type = job->request.args[1], .is_latest = true};
    struct offer_candidate unused;
    if (!s)
        return false;
    list_each (n, struct offer_node, link, &s->nodes) {
        bool is_likely_cause = n->refusal.kind != REFUSAL_NONE && (offer_node_counts(n) || !s->has_counting);
        if (is_likely_cause && offer_find_counting(s, n, &q, &unused) == OFFER_REFUSES_IT)
            return offer_put_trouble(s, n, out);
    }
    return false;
}

static bool put_pull_error(const struct facts *f, struct slice service, struct buf *out)
{
    struct config_puller_status s;
    for (size_t pos = 0; config_puller_next(f->puller, &pos, &s);) {
        bool may_bring_it = service_config_is_index(s.config) && config_puller_awaits(f->puller, service);
        if ((slice_eq(s.config->service, service) || may_bring_it) && s.last_error[0]) {
            buf_puts(out, "the service cannot be pulled: ");
            ctl_put_pull_error(f, &s, out);
            return true;
        }
    }
    return false;
}

static bool is_among(struct slice name, const struct slice *names, uint32_t count)
{
    while (count > 0 && !slice_eq(name, names[count - 1]))
        count--;
    return count > 0;
}

/* A typo may be in either name, and the client's text blames the function for both. */
static void put_known_names(const struct facts *f, struct slice service, struct buf *out)
{
    struct slice others[SERVICES_SHOWN];
    uint32_t count = 0;
    const struct fun_config *fc;
    for (size_t pos = 0; (fc = config_db_next(f->db, &pos)) != NULL;) {
        if (slice_eq(fc->service, service)) {
            buf_puts(out, "`beamgate ctl flows` shows the functions and versions of this service");
            return;
        }
        if (count < SERVICES_SHOWN && !is_among(fc->service, others, count))
            others[count++] = fc->service;
    }
    buf_printf(out, "no function has the service \"%.*s\"", (int)service.len, service.ptr);
    for (uint32_t i = 0; i < count; i++)
        buf_printf(out, "%s%.*s", i ? ", " : "; services with functions include ", (int)others[i].len, others[i].ptr);
}

/* Appends the cause of an error, unless its text has that already, as that of an exception has (E-201). */
static void put_reason(const struct ctl_job *job, const struct response *resp, struct buf *out)
{
    const struct facts *f = job->o->facts;
    struct slice service = job->request.args[0];
    const struct failure_row *row = &failure_rows[resp->failure];
    bool is_bare = slice_is(resp->error, row->text) || slice_is(resp->error, "Call timed out");
    bool is_of_hook = resp->failure == FAILURE_HOOK_CRASHED || resp->failure == FAILURE_HOOK_LOST;
    bool is_unknown = resp->failure == FAILURE_UNSUPPORTED;
    if (resp->reason && (is_bare || is_of_hook || resp->declared.len)) {
        buf_puts(out, resp->reason);
    } else if (is_unknown || (is_bare && resp->failure == FAILURE_UNAVAILABLE)) {
        bool is_told = put_refusal(job, out) || put_refused_push(job, out) || put_pull_error(f, service, out);
        if (!is_told && is_unknown)
            put_known_names(f, service, out);
    }
}

/* ---- what the pipeline says ---------------------------------------------------------------------------- */

/* A line end can only be a blank that an application's own encoder has written. It would end the row. */
static void join_lines(struct buf *b, size_t from)
{
    for (size_t i = from; i < b->len; i++)
        if (b->data[i] == '\n')
            b->data[i] = ' ';
}

/* A result that has no JSON is what a client would be told, too (E-010). */
static int on_response(void *owner, struct slice request_id, const struct response *resp, struct term_structs *structs)
{
    struct ctl_job *job = owner;
    struct err e = {.text = ""};
    size_t start = job->later.len;
    buf_puts(&job->later, "{\"row\":");
    int rc = response_put(&job->later, request_id, resp, structs, &e);
    struct buf reason = {0};
    if (rc == BG_OK && resp->error.ptr)
        put_reason(job, resp, &reason);
    if (reason.len) {
        buf_truncate(&job->later, job->later.len - 1); /* The object is opened again. */
        put_member(&job->later, "reason", buf_slice(&reason));
        buf_putc(&job->later, '}');
    }
    buf_fini(&reason);
    join_lines(&job->later, start);
    if (rc == BG_OK)
        buf_puts(&job->later, "}\n");
    else
        buf_truncate(&job->later, start);
    if (rc == BG_EMORE)
        return rc;
    if (rc == BG_ELIMIT || !buf_ok(&job->later))
        ctl_end(job, "too much came for one who reads so slowly");
    else if (rc != BG_OK)
        ctl_end(job, e.text);
    else
        ctl_tell(job);
    return BG_OK;
}

static void on_reply(void *owner, bool ok, struct slice text)
{
    struct buf reason;
    if (ok)
        return;
    buf_init(&reason, sizeof(((struct err *)0)->text));
    if (json_kind(text) == JSON_STRING)
        json_string_text(text, &reason);
    else
        buf_add_slice(&reason, text);
    buf_putc(&reason, '\0');
    ctl_end(owner, buf_ok(&reason) ? (const char *)reason.data : "the request was refused");
    buf_fini(&reason);
}

static void on_done(void *owner)
{
    struct ctl_job *job = owner;
    job->run = HANDLE_NONE;
    ctl_end(job, NULL);
}

static void on_timeout(struct timer *t)
{
    ctl_end(container_of(t, struct ctl_job, timer), "no answer within the time given");
}

static const struct executor_ops call_ops = {.response = on_response, .reply = on_reply, .done = on_done};

/* ---- the request --------------------------------------------------------------------------------------- */

/* {"request_id":...,"service":...,"request_type":...,"args":...} */
static bool put_payload(const struct ctl_job *job, struct buf *b)
{
    const struct ctl_request *r = &job->request;
    struct slice args = r->argc > 2 ? r->args[2] : SLICE_LIT("{}"), raw, version = ctl_request_option(r, "version");
    const struct requests_settings *set = &job->o->facts->config->requests;
    struct json_limits limits = {.max_depth = set->max_depth, .max_keys = set->max_keys};
    struct json_reader reader = json_reader(args);
    if (json_value(&reader, &limits, &raw, NULL) != BG_OK || json_finish(&reader, NULL) != BG_OK ||
        json_kind(raw) != JSON_OBJECT)
        return false;
    buf_printf(b, "{\"request_id\":\"ctl-%016llx\"", (unsigned long long)random_u64());
    put_member(b, "service", r->args[0]);
    put_member(b, "request_type", r->args[1]);
    if (version.ptr)
        put_member(b, "version", version);
    buf_puts(b, ",\"args\":");
    buf_add_slice(b, raw);
    buf_putc(b, '}');
    return buf_ok(b);
}

/* Names with commas between; empty ones are none. */
static uint32_t split_roles(struct slice text, struct slice roles[ROLES_MOST])
{
    uint32_t n = 0;
    while (text.len > 0 && n < ROLES_MOST) {
        roles[n] = slice_split(&text, ',');
        n += roles[n].len > 0;
    }
    return n;
}

static bool run(struct ctl_job *job, struct slice payload)
{
    static const struct channel_rules rules = {.override_user_id = true, .require_verified_user_id = false};
    struct slice roles[ROLES_MOST];
    const struct ctl_request *r = &job->request;
    struct session who = {
        .user_id = ctl_request_option(r, "user"), .roles = roles, .ip_address = SLICE_LIT("ctl"), .is_operator = true};
    who.roles_count = split_roles(ctl_request_option(r, "roles"), roles);
    job->run = executor_run(job->o->executor, payload, &who, &rules, &call_ops, job);
    return job->run != HANDLE_NONE;
}

static void end(struct ctl_job *job)
{
    executor_cancel(job->o->executor, job->run);
    timer_disarm(job->o->timers, &job->timer);
}

enum ctl_step ctl_step_call(struct ctl_job *job, struct buf *out)
{
    struct buf payload;
    uint64_t ms;
    (void)out;
    job->timer.fn = on_timeout;
    job->end = end;
    buf_init(&payload, 0);
    if (!put_payload(job, &payload))
        ctl_end(job, "the third argument must be a JSON object");
    else if (ctl_request_number(&job->request, "timeout", 0, TIMEOUT_MAX_MS, &ms) != BG_OK)
        ctl_end(job, "--timeout is a number of milliseconds, at most a day");
    else if (!run(job, buf_slice(&payload)))
        ctl_end(job, "no room for one more request");
    else if (ms && timer_arm_in(job->o->timers, &job->timer, ms * 1000) != BG_OK)
        ctl_end(job, "no memory");
    buf_fini(&payload);
    return CTL_WAIT;
}
