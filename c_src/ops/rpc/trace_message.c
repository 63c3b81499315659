/*
 * trace_message.c: see trace_message.h. One function says which facts an event has; the three forms are made of these,
 * so that they cannot differ.
 */
#include "trace_message.h"

#include <time.h>

#include "base/log.h"
#include "codec/json/json.h"
#include "codec/term/term.h"

static const char *const kind_texts[] = {
    [TRACE_RECEIVE] = "receive",          [TRACE_CALL] = "call", [TRACE_RETURN] = "return_from",
    [TRACE_EXCEPTION] = "exception_from", [TRACE_SEND] = "send", [TRACE_END] = "request_end",
};

static const char *const outcome_texts[] = {
    [CALL_RETURN] = "return",     [CALL_EXIT] = "exit", [CALL_BADRPC] = "badrpc", [CALL_TIMEOUT] = "timeout",
    [CALL_NODEDOWN] = "nodedown", [CALL_BUSY] = "busy", [CALL_ABSENT] = "exit",   [CALL_UNREAD] = "unread",
};

/* ---- facts --------------------------------------------------------------------------------------------- */

enum fact_kind {
    FACT_TEXT, /* empty: nil */
    FACT_NODE,
    FACT_JSON, /* a raw value */
    FACT_WORD,
    FACT_FLAG,
    FACT_NUMBER
};

struct fact {
    const char *name;
    enum fact_kind kind;
    bool told; /* this kind of event has it */
    struct slice text;
    uint64_t number;
};

enum { FACTS_MAX = 17, FACTS_MFA = 3 /* the last of a call; a term has them in {M, F, A} */ };

static bool is_call(const struct trace_event *e)
{
    return e->kind == TRACE_CALL || e->kind == TRACE_RETURN || e->kind == TRACE_EXCEPTION;
}

/* Returns how many. */
static uint32_t read_facts(const struct trace_event *e, struct fact facts[FACTS_MAX])
{
    const bool comes = e->kind == TRACE_RECEIVE, call = is_call(e), back = call && e->kind != TRACE_CALL;
    const bool goes = e->kind == TRACE_SEND, waited = e->waited.name != NULL;
    const struct fact all[FACTS_MAX] = {
        {"request_id", FACT_JSON, true, e->request_id, 0},
        {"service", FACT_TEXT, true, e->service, 0},
        {"request_type", FACT_JSON, true, e->request_type, 0},
        {"user_id", FACT_TEXT, comes, e->user_id, 0},
        {"topic", FACT_TEXT, comes, e->topic, 0},
        {"node", FACT_NODE, call, e->node, 0},
        {"outcome", FACT_WORD, back, slice_str(outcome_texts[back ? e->outcome : CALL_RETURN]), 0},
        {"reason", FACT_TEXT, back && e->reason.len, e->reason, 0},
        {"success", FACT_FLAG, goes, SLICE_NONE, !e->error.ptr},
        {"error", FACT_TEXT, goes, e->error, 0},
        {"more", FACT_FLAG, goes, SLICE_NONE, e->more},
        {"bytes", FACT_NUMBER, comes || call || goes, SLICE_NONE, e->bytes},
        {"waited_ms", FACT_NUMBER, waited, SLICE_NONE, e->waited.us / 1000},
        {"waited_for", FACT_WORD, waited, slice_str(waited ? e->waited.name : ""), 0},
        {"module", FACT_TEXT, call, e->module, 0},
        {"function", FACT_TEXT, call, e->function, 0},
        {"arity", FACT_NUMBER, call, SLICE_NONE, e->arity},
    };
    uint32_t n = 0;
    for (size_t i = 0; i < ARRAY_SIZE(all); i++)
        if (all[i].told)
            facts[n++] = all[i];
    return n;
}

/* ---- terms --------------------------------------------------------------------------------------------- */

/* A raw JSON string becomes its text, escapes resolved; anything else its bytes as they are. */
static void put_raw_text(struct slice raw, struct buf *out)
{
    struct slice plain;
    struct buf text;
    if (json_kind(raw) != JSON_STRING || json_string_plain(raw, &plain)) {
        term_put_binary(out, json_kind(raw) == JSON_STRING ? plain : raw);
        return;
    }
    buf_init(&text, 0);
    json_string_text(raw, &text);
    term_put_binary(out, buf_slice(&text));
    buf_fini(&text);
}

static void put_fact_term(const struct fact *f, struct buf *out)
{
    term_put_atom(out, f->name);
    if (f->kind == FACT_NUMBER)
        term_put_uint(out, f->number);
    else if (f->kind == FACT_FLAG)
        term_put_atom(out, f->number ? "true" : "false");
    else if (!f->text.len)
        term_put_atom(out, "nil");
    else if (f->kind == FACT_NODE || f->kind == FACT_WORD)
        term_put_atom_slice(out, f->text);
    else if (f->kind == FACT_JSON)
        put_raw_text(f->text, out);
    else
        term_put_binary(out, f->text);
}

static void put_facts(const struct trace_event *e, struct buf *out)
{
    struct fact facts[FACTS_MAX];
    uint32_t n = read_facts(e, facts) - (is_call(e) ? FACTS_MFA : 0);
    term_put_map(out, n);
    for (uint32_t i = 0; i < n; i++)
        put_fact_term(&facts[i], out);
}

static void put_mfa_of(const struct trace_event *e, struct buf *out)
{
    term_put_tuple(out, 3);
    term_put_atom_slice(out, e->module);
    term_put_atom_slice(out, e->function);
    term_put_uint(out, e->arity);
}

static void put_timestamp(struct buf *out)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    term_put_tuple(out, 3);
    term_put_uint(out, (uint64_t)now.tv_sec / 1000000);
    term_put_uint(out, (uint64_t)now.tv_sec % 1000000);
    term_put_uint(out, (uint64_t)now.tv_nsec / 1000);
}

void trace_put_term(const struct node_identity *self, const struct trace_event *e, bool timestamp, struct buf *out)
{
    bool longer = is_call(e) || e->kind == TRACE_SEND;
    term_put_tagged(out, timestamp ? "trace_ts" : "trace", (longer ? 5 : 4) + timestamp);
    node_put_pid(self, out, e->channel);
    term_put_atom(out, kind_texts[e->kind]);
    if (is_call(e))
        put_mfa_of(e, out);
    if (e->kind == TRACE_EXCEPTION)
        term_put_tagged(out, "exit", 2);
    put_facts(e, out);
    if (e->kind == TRACE_SEND)
        term_put_atom(out, "client");
    if (timestamp)
        put_timestamp(out);
}

/* ---- JSON ---------------------------------------------------------------------------------------------- */

/* A request is traced before its fields are checked. Of a client's JSON, only a string is sure to have no line end. */
static bool stays_raw(const struct fact *f)
{
    return f->kind == FACT_JSON && (json_kind(f->text) == JSON_STRING || json_kind(f->text) == JSON_NULL);
}

static void put_fact_json(const struct fact *f, struct buf *out)
{
    buf_printf(out, ",\"%s\":", f->name);
    if (f->kind == FACT_NUMBER)
        buf_printf(out, "%llu", (unsigned long long)f->number);
    else if (f->kind == FACT_FLAG)
        buf_puts(out, f->number ? "true" : "false");
    else if (!f->text.len)
        buf_puts(out, "null");
    else if (stays_raw(f))
        buf_add_slice(out, f->text);
    else
        json_put_text(out, f->text);
}

void trace_put_json(const struct trace_event *e, uint32_t id, struct buf *out)
{
    struct fact facts[FACTS_MAX];
    uint32_t n = read_facts(e, facts);
    buf_printf(out, "{\"trace\":%u,\"event\":\"%s\"", id, kind_texts[e->kind]);
    for (uint32_t i = 0; i < n; i++)
        put_fact_json(&facts[i], out);
    buf_putc(out, '}');
}

/* ---- the log ------------------------------------------------------------------------------------------- */

/* Names that clients chose are quoted and cut as everything from outside. */
static void add_field(const struct fact *f, struct log_line *line)
{
    if (f->kind == FACT_NUMBER)
        log_add(line, "%s=%llu", f->name, (unsigned long long)f->number);
    else if (f->kind == FACT_FLAG)
        log_add(line, "%s=%s", f->name, f->number ? "true" : "false");
    else if (f->text.len)
        log_add(line, "%s=%s", f->name, f->kind == FACT_WORD ? f->text.ptr : log_text(f->text));
}

void trace_log(const struct trace_event *e, uint32_t id)
{
    struct fact facts[FACTS_MAX];
    uint32_t n = read_facts(e, facts);
    struct log_line line;
    log_begin(&line, LOG_INFO, "trace", kind_texts[e->kind]);
    log_add(&line, "trace=%u", id);
    for (uint32_t i = 0; i < n; i++)
        add_field(&facts[i], &line);
    log_end(&line, 0);
}
