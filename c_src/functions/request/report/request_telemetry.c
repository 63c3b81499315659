/*
 * request_telemetry.c: what becomes of a request, as the library's telemetry events (O-001..O-021), with its keys. A
 * request is told of from its start or not at all, so that whoever counts starts and stops can compare them; only a
 * client that leaves ends one without a stop.
 *
 * What a client or a service sent is in no event: not the arguments, not the results, and not an argument by whose value
 * a rate limit counts. Texts of errors are, as the client reads them.
 */
#include "request_report.h"

#include "../record/request_terms.h"

enum { FACTS = 4 };

static const char *const pool_names[] = {"async_pool", "stream_pool"};

static struct buf *begin(const struct request *r, enum telemetry_event event)
{
    return buf_ok(&r->text) ? telemetry_begin(r->gw->telemetry, event) : NULL;
}

static void end(const struct request *r)
{
    telemetry_end(r->gw->telemetry);
}

/* ---- executor ------------------------------------------------------------------------------------------ */

static void put_facts(const struct request *r, uint32_t more, struct buf *b)
{
    term_put_map(b, FACTS + more);
    buf_add_slice(b, request_text(r, r->telemetry.facts));
}

/* Keeps what all events of the request say: the fields as they came, but the session's user (E-002). */
static bool keep_facts(struct request *r, const struct asked *a)
{
    const struct json_limits *lim = &r->gw->o.json;
    struct buf b;
    buf_init(&b, 0);
    put_field(&b, "request_id", a->f.request_id, lim);
    put_field(&b, "request_type", a->f.request_type, lim);
    put_field(&b, "service", a->f.service, lim);
    put_user(&b, a, lim);
    bool is_whole = buf_ok(&b);
    r->telemetry.facts = request_keep(r, buf_slice(&b));
    buf_fini(&b);
    return is_whole;
}

void tell_keep_error(struct request *r, struct slice text)
{
    r->telemetry.error = request_keep(r, text);
}

void tell_start(struct request *r, const struct asked *a)
{
    r->telemetry.came_us = clock_now_us();
    r->telemetry.is_on = keep_facts(r, a);
    struct buf *b = r->telemetry.is_on ? begin(r, TELEMETRY_REQUEST_START) : NULL;
    if (!b)
        return;
    telemetry_put_system_time(b);
    put_facts(r, 0, b);
    end(r);
}

/* O-032: none was answered at once, but not by a Response that is async. */
void tell_stop(const struct request *r)
{
    struct buf *b = begin(r, TELEMETRY_REQUEST_STOP);
    if (!b)
        return;
    bool beside = r->fc && (request_response_type(r) == RESPONSE_ASYNC || request_response_type(r) == RESPONSE_STREAM);
    telemetry_put_duration(b, r->telemetry.came_us);
    put_facts(r, 2, b);
    pair_atom(b, "success", r->failed ? "false" : "true");
    pair_atom(b, "async", beside && !r->failed ? "true" : "false");
    end(r);
}

void tell_exception(const struct request *r, struct slice reason)
{
    struct buf *b = begin(r, TELEMETRY_REQUEST_EXCEPTION);
    if (!b)
        return;
    telemetry_put_duration(b, r->telemetry.came_us);
    put_facts(r, 3, b);
    pair_atom(b, "kind", "error");
    telemetry_put_text(b, "reason", reason);
    term_put_atom(b, "stacktrace");
    term_put_nil(b);
    end(r);
}

/* ---- retry --------------------------------------------------------------------------------------------- */

static const char *retry_mode(const struct request *r)
{
    return r->fc->retry_mode == RETRY_SAME_NODE ? "same_node" : "all_nodes";
}

void tell_retry(const struct request *r, uint64_t backoff_ms)
{
    struct buf *b = begin(r, TELEMETRY_RETRY);
    if (!b)
        return;
    term_put_map(b, 2);
    pair_uint(b, "attempt", r->fc->retry_count - r->tries.round);
    pair_uint(b, "backoff_ms", backoff_ms);
    term_put_map(b, 3);
    pair_atom(b, "mode", retry_mode(r));
    pair_atom(b, "type", "remote");
    term_put_atom(b, "nodes");
    term_put_list(b, r->route.count);
    for (uint32_t i = 0; i < r->route.count; i++)
        term_put_atom_slice(b, call_node_name(r, i));
    if (r->route.count)
        term_put_nil(b);
    end(r);
}

void tell_exhausted(const struct request *r, struct slice reason)
{
    bool retried = r->fc->retry_mode != RETRY_NONE && !request_has_stream(r);
    struct buf *b = retried ? begin(r, TELEMETRY_RETRY_EXHAUSTED) : NULL, text;
    struct term_reader facts = term_reader(request_text(r, r->telemetry.facts));
    struct slice key, id;
    if (!b || term_skip(&facts, &key) != BG_OK || term_skip(&facts, &id) != BG_OK)
        return;
    telemetry_put_nothing(b);
    term_put_map(b, 3);
    term_put_raw(b, key);
    term_put_raw(b, id);
    term_put_atom(b, "mode");
    term_put_tuple(b, 2);
    term_put_atom(b, retry_mode(r));
    term_put_uint(b, 0);
    buf_init(&text, 0);
    buf_puts(&text, "{:error, ");
    if (reason.len)
        term_inspect(reason, &text, INSPECT_MAX);
    else
        buf_puts(&text, ":nodedown");
    buf_puts(&text, "}");
    telemetry_put_text(b, "last_error", buf_slice(&text));
    buf_fini(&text);
    end(r);
}

/* ---- rate limiter -------------------------------------------------------------------------------------- */

/* The facts whose keys are among the wanted, which stand in their order. */
static void put_some_facts(const struct request *r, const char *const *wanted, struct buf *b)
{
    struct term_reader facts = term_reader(request_text(r, r->telemetry.facts));
    struct slice key, value;
    for (unsigned i = 0; i < FACTS && term_skip(&facts, &key) == BG_OK && term_skip(&facts, &value) == BG_OK; i++) {
        if (!*wanted || !term_is_atom(key, *wanted))
            continue;
        wanted++;
        term_put_raw(b, key);
        term_put_raw(b, value);
    }
}

static void tell_exceeded(const struct request *r, const struct rate_finding *f, struct slice value)
{
    static const char *const who[] = {"request_id", "user_id", NULL};
    struct buf *b = begin(r, TELEMETRY_RATE_EXCEEDED);
    if (!b)
        return;
    telemetry_put_number(b, "retry_after_ms", f->retry_after_ms);
    term_put_map(b, 6);
    put_some_facts(r, who, b);
    term_put_atom(b, "key");
    rate_put_value(f->limit, value, b);
    term_put_atom(b, "scope");
    rate_put_scope(f->limit, b);
    pair_uint(b, "max_requests", f->limit->max_requests);
    pair_uint(b, "current_requests", f->current_requests);
    end(r);
}

/* The instance is the library's first: one thread counts. */
void tell_limit(const struct request *r, enum rate_verdict verdict, const struct rate_result *res, struct slice value,
                uint64_t since_us)
{
    struct buf *b = begin(r, TELEMETRY_RATE_CHECK);
    if (b) {
        telemetry_put_duration(b, since_us);
        put_facts(r, 2, b);
        pair_atom(b, "instance", "rate_limiter_instance_0");
        term_put_atom(b, "result");
        rate_put_verdict(verdict, res, value, b);
        end(r);
    }
    if (verdict == RATE_LIMITED)
        tell_exceeded(r, &res->refused, value);
}

/* ---- what 2.25 tells besides (O-151) ------------------------------------------------------------------- */

static const char *const whose[] = {"request_id", "request_type", "service", NULL};

void tell_undecoded(const struct request *r, struct slice reason)
{
    struct buf *b = telemetry_begin(r->gw->telemetry, TELEMETRY_DECODE_ERROR);
    bool missing = reason.len > 7 && memcmp(reason.ptr, "Missing", 7) == 0;
    if (!b)
        return;
    telemetry_put_nothing(b);
    term_put_map(b, 3);
    pair_atom(b, "code", missing ? "missing_field" : "invalid_payload");
    pair_atom(b, "failure_class", failure_class(FAILURE_UNDECODED));
    telemetry_put_text(b, "reason", reason);
    end(r);
}

void tell_stream_end(const struct request *r, struct slice text, enum failure_kind why)
{
    struct buf *b = begin(r, text.ptr ? TELEMETRY_STREAM_EXCEPTION : TELEMETRY_STREAM_STOP);
    if (!b)
        return;
    telemetry_put_duration(b, r->telemetry.came_us);
    term_put_map(b, 5);
    put_some_facts(r, whose, b);
    if (text.ptr) {
        pair_atom(b, "failure_class", failure_class(why));
        telemetry_put_text(b, "reason", text);
    } else {
        pair_uint(b, "chunks", r->stream.chunks);
        pair_atom(b, "reason", "normal");
    }
    end(r);
}

/* {callback, MFA}, or check_permission as the config has it. */
static void put_permission_mode(const struct fun_config *fc, struct buf *b)
{
    struct slice mode = SLICE_NONE, callback = SLICE_NONE;
    (void)fun_config_field(fc->term, "check_permission", &mode);
    term_put_atom(b, "permission_mode");
    if (!fc->callback_of_args && fun_config_field(fc->term, "permission_callback", &callback) && !term_is_nil(callback)) {
        term_put_tagged(b, "callback", 2);
        mode = callback;
    }
    if (mode.len)
        term_put_raw(b, mode);
    else
        term_put_atom(b, "false");
}

void tell_denied(const struct request *r, const struct failure *f)
{
    struct buf *b = begin(r, f->what ? TELEMETRY_PERMISSION_ERROR : TELEMETRY_PERMISSION_DENIED);
    if (!b)
        return;
    telemetry_put_nothing(b);
    term_put_map(b, f->what ? 5 : 4);
    put_some_facts(r, whose, b);
    if (f->what) {
        pair_atom(b, "failure_class", failure_class(f->kind));
        telemetry_put_text(b, "reason", slice_str(f->what));
    } else {
        put_permission_mode(r->fc, b);
    }
    end(r);
}

/* ---- hooks --------------------------------------------------------------------------------------------- */

/* Metadata of a hook's event, of which more pairs may follow. */
static void put_hook(const struct fun_config *fc, enum hook_kind kind, uint32_t more, struct buf *b)
{
    const struct mfa *hook = kind == HOOK_BEFORE ? &fc->before_execute : &fc->after_execute;
    term_put_map(b, 3 + more);
    pair_name(b, "module", hook->module);
    pair_name(b, "function", hook->function);
    pair_atom(b, "type", kind == HOOK_BEFORE ? "before" : "after");
}

/* O-0331's texts: a time-out says so, all else is inspected. */
static void put_hook_failure(const struct fun_config *fc, enum call_outcome outcome, struct slice value, struct buf *b)
{
    struct buf text;
    buf_init(&text, 0);
    if (outcome == CALL_TIMEOUT)
        buf_printf(&text, "hook timed out after %ums", fc->hook_timeout_ms);
    else if (value.len)
        term_inspect(value, &text, INSPECT_MAX);
    else
        buf_puts(&text, ":nodedown");
    pair_atom(b, "kind", outcome == CALL_TIMEOUT ? "timeout" : "error");
    telemetry_put_text(b, "reason", buf_slice(&text));
    pair_atom(b, "stacktrace", "nil");
    buf_fini(&text);
}

/* start, stop and exception of a hook stand in this order after the first. */
void tell_hook_end(struct telemetry *t, const struct fun_config *fc, enum hook_kind kind, uint64_t since_us,
                   enum call_outcome outcome, struct slice value)
{
    enum telemetry_event first = kind == HOOK_BEFORE ? TELEMETRY_HOOK_BEFORE_START : TELEMETRY_HOOK_AFTER_START;
    bool failed = outcome != CALL_RETURN;
    struct buf *b = telemetry_begin(t, first + (failed ? 2u : 1u));
    if (!b)
        return;
    telemetry_put_duration(b, since_us);
    put_hook(fc, kind, failed ? 3 : 0, b);
    if (failed)
        put_hook_failure(fc, outcome, value, b);
    telemetry_end(t);
}

void tell_hook_start(struct request *r, enum hook_kind kind)
{
    if (kind == HOOK_BEFORE) /* An after hook may outlast the request, and keeps its own time. */
        r->telemetry.started_us = clock_now_us();
    struct buf *b = begin(r, kind == HOOK_BEFORE ? TELEMETRY_HOOK_BEFORE_START : TELEMETRY_HOOK_AFTER_START);
    if (!b)
        return;
    telemetry_put_system_time(b);
    put_hook(r->fc, kind, 0, b);
    end(r);
}

/* ---- pools --------------------------------------------------------------------------------------------- */

void tell_task_start(struct request *r)
{
    r->telemetry.started_us = clock_now_us();
    struct buf *b = begin(r, TELEMETRY_TASK_START);
    if (!b)
        return;
    telemetry_put_system_time(b);
    term_put_map(b, 1);
    pair_atom(b, "pool_name", pool_names[r->share.pool]);
    end(r);
}

/* A task raises nothing here: one that ended with an error counts as the exception. */
void tell_task_end(const struct request *r)
{
    struct buf *b = begin(r, r->failed ? TELEMETRY_TASK_EXCEPTION : TELEMETRY_TASK_STOP);
    if (!b)
        return;
    telemetry_put_duration(b, r->telemetry.started_us);
    term_put_map(b, r->failed ? 4 : 1);
    pair_atom(b, "pool_name", pool_names[r->share.pool]);
    if (r->failed) {
        pair_atom(b, "kind", "error");
        telemetry_put_text(b, "reason", request_text(r, r->telemetry.error));
        pair_atom(b, "stacktrace", "nil");
    }
    end(r);
}

/* Breakers are of a node here, not of a pool. */
void tell_breaker(const struct gateway *gw, struct slice node, bool open)
{
    struct buf *b = telemetry_begin(gw->telemetry, open ? TELEMETRY_BREAKER_OPEN : TELEMETRY_BREAKER_CLOSE);
    if (!b)
        return;
    telemetry_put_nothing(b);
    term_put_map(b, open ? 3 : 2);
    pair_atom(b, "pool_name", "nil");
    pair_name(b, "node", node);
    if (open) {
        pair_uint(b, "consecutive_failures", gw->o.set.breaker_threshold);
    }
    telemetry_end(gw->telemetry);
}
