/*
 * request_log.c: log lines about one request. From the request_id that a client names one search leads to them: they say
 * whose request it was, for which function, on which node, how long it took and what was wrong.
 *
 * What services and clients sent stands in no line at info and above, since it may be a secret: of a reason they show the
 * shape. At debug a second line has all of it.
 */
#include "request_report.h"

#include <stdio.h>

enum { SHAPE_MAX = 600 };

struct slice json_unquoted(struct slice raw)
{
    bool quoted = raw.len >= 2 && raw.ptr[0] == '"';
    return quoted ? slice_make(raw.ptr + 1, raw.len - 2) : raw;
}

/* Each function has lines of its own, so that one that always fails does not silence the others; nor can clients, by
 * what is refused to them, silence what is wrong with a function. */
static bool may_write(const struct request *r, const struct failure *f, uint64_t *suppressed)
{
    struct log_limit *limit = r->fc && f->what ? &r->fc->log_limit : &r->gw->log_limit;
    return log_enabled(LOG_DEBUG) ||
           (log_enabled(f->what ? LOG_WARNING : LOG_INFO) && log_limit_pass(limit, suppressed));
}

static struct slice node_of(const struct request *r, const struct failure *f)
{
    if (f->node.len)
        return f->node;
    return r->fc && r->candidate_next > 0 ? call_node_now(r) : SLICE_LIT("");
}

const char *request_log_facts(const struct request *r, struct slice node)
{
    static char text[1400];
    const struct session *who = request_session(r);
    const struct slice none = SLICE_LIT("");
    snprintf(text, sizeof(text), "request_id=%s user=%s conn=%u service=%s request_type=%s node=%s duration_ms=%.1f",
             log_text(json_unquoted(request_text(r, r->request_id))), log_text(who ? who->user_id : none),
             who ? who->conn : 0, log_text(r->fc ? r->fc->service : none),
             log_text(json_unquoted(request_text(r, r->request_type))), log_text(node),
             (double)(r->gw->o.timers->now_us - r->since_us) / 1000);
    return text;
}

/* How many lines were not written; nothing when none was. Valid until the next call. */
static const char *more_of(uint64_t suppressed)
{
    static char text[40];
    text[0] = '\0';
    if (suppressed)
        snprintf(text, sizeof(text), " suppressed=%llu", (unsigned long long)suppressed);
    return text;
}

/* Nothing when there is no hook. Valid until the next call. */
static const char *hook_of(const struct mfa *hook)
{
    static char text[400];
    char name[300];
    if (!hook)
        return "";
    snprintf(name, sizeof(name), "%.*s:%.*s", (int)hook->module.len, hook->module.ptr, (int)hook->function.len,
             hook->function.ptr);
    snprintf(text, sizeof(text), " hook=%s", log_text(slice_str(name)));
    return text;
}

/* class: NULL when the request goes on. */
static void write_line(const struct request *r, const struct failure *f, enum log_level level, const char *class,
                       struct slice reason, uint64_t suppressed)
{
    log_write(level, "request", f->what ? f->what : failure_rows[f->kind].text, "%s%s%s%s%s reason=%s%s", class ? "class=" : "",
              class ? class : "", class ? " " : "", request_log_facts(r, node_of(r, f)), hook_of(f->hook),
              log_long_text(reason), more_of(suppressed));
}

/* All of them, or of each function a few that were slow. */
void request_log_ended(const struct request *r)
{
    static const struct failure none;
    struct log_limit *limit = r->fc ? &r->fc->log_limit : &r->gw->log_limit;
    uint64_t suppressed = 0;
    bool all = log_requests_from_us == 0;
    enum log_level level = all ? LOG_INFO : LOG_WARNING;
    if (log_enabled(level) && (all || log_limit_pass(limit, &suppressed)))
        log_write(level, "request", all ? "request" : "slow request", "result=%s %s%s",
                  request_result_name[r->result], request_log_facts(r, node_of(r, &none)), more_of(suppressed));
}

void request_log(const struct request *r, const struct failure *f, const char *class)
{
    uint64_t suppressed = 0;
    struct buf text;
    if (!may_write(r, f, &suppressed))
        return;
    buf_init(&text, 0);
    if (f->reason.len)
        term_inspect_as(TERM_SHOWN_SHAPE, f->reason, &text, SHAPE_MAX);
    else if (f->words)
        buf_puts(&text, f->words);
    write_line(r, f, f->what ? LOG_WARNING : LOG_INFO, class, buf_slice(&text), suppressed);
    buf_reset(&text);
    if (f->reason.len && log_enabled(LOG_DEBUG)) {
        term_inspect(f->reason, &text, INSPECT_MAX);
        write_line(r, f, LOG_DEBUG, class, buf_slice(&text), 0);
    }
    buf_fini(&text);
}

void after_hook_log(struct fun_config *fc, const struct request *r, const char *words, struct slice reason)
{
    uint64_t suppressed = 0;
    struct buf text;
    if (!log_enabled(LOG_WARNING) || !log_limit_pass(&fc->log_limit, &suppressed))
        return;
    buf_init(&text, 0);
    if (reason.len)
        term_inspect_as(TERM_SHOWN_SHAPE, reason, &text, SHAPE_MAX);
    else
        buf_puts(&text, words);
    const char *msg = "after_execute failed, the answer stays as it was", *hook = hook_of(&fc->after_execute);
    if (r)
        log_warning("request", msg, "%s%s reason=%s%s", request_log_facts(r, call_node_now(r)), hook,
                    log_long_text(buf_slice(&text)), more_of(suppressed));
    else
        log_warning("request", msg, "service=%s request_type=%s%s reason=%s%s", log_text(fc->service),
                    log_text(fc->request_type), hook, log_long_text(buf_slice(&text)), more_of(suppressed));
    buf_fini(&text);
}
