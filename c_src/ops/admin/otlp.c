/*
 * otlp.c: see otlp.h. Spans are written into a body while they come; it goes out when it is full enough or old enough,
 * one at a time. The next body grows meanwhile.
 *
 * Invariants: at most two bodies are held, each of SPANS_MAX spans and BODY_MAX bytes. A body that the collector refuses
 * for good is dropped; one that it could not take is sent again until it does.
 */
#include "ops/admin/otlp.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/backoff.h"
#include "base/conditions.h"
#include "base/log.h"
#include "codec/http/baggage.h"
#include "net/http_client.h"
#include "otlp_json.h"

enum {
    SPANS_MAX = 2048,
    SPANS_ENOUGH = 512,
    BODY_MAX = 4 * 1024 * 1024,
    GATHER_US = 1000000,
    PATIENCE_US = 10000000, /* with one attempt */
    RETRY_US = 1000000, /* Pauses double from this one on. Each is cut by up to a half, at random. */
    RETRY_MAX_US = 30000000,
    WAIT_MAX_S = 3600, /* A longer Retry-After counts as this. */
    ANSWER_MAX = 64 * 1024,
    FINISH_US = 1000000
};

struct body {
    struct buf text;
    uint32_t spans;
};

struct otlp {
    struct otlp_options o;
    struct buf url; /* It ends with a zero byte. */
    struct http_client *client;
    struct body next;    /* gathers */
    struct body sending; /* spans 0: nothing is */
    unsigned tries;
    struct timer gather;
    struct timer pause;     /* It is armed until the next attempt. */
    uint64_t not_before_us; /* The collector wants no request before this time. */
    uint64_t finish_us; /* how long it tries at the end; 0: that has not come */
    struct log_repeat failing;
};

/* ---- one attempt --------------------------------------------------------------------------------------- */

static void flush(struct otlp *t);

static void forget_body(struct otlp *t, uint32_t taken)
{
    metric_add(t->o.metrics, METRIC_SPANS_SENT, taken);
    metric_add(t->o.metrics, METRIC_SPANS_DROPPED, t->sending.spans - taken);
    buf_shrink(&t->sending.text, 0);
    t->sending.spans = 0;
    t->tries = 0;
    if (t->next.spans >= SPANS_ENOUGH)
        flush(t);
}

static void try_at(struct otlp *t, uint64_t at_us)
{
    if (timer_arm(t->o.timers, &t->pause, at_us > t->not_before_us ? at_us : t->not_before_us) != BG_OK)
        forget_body(t, 0);
}

/* again: it may do later. The query of the URL is not logged, because it may hold a key. */
static void attempt_failed(struct otlp *t, const char *why, bool again)
{
    const char *url = (const char *)t->url.data;
    condition_set(CONDITION_COLLECTOR, SLICE_NONE, slice_str(why));
    if (log_repeat_pass(&t->failing, why))
        log_warning("otlp", "the collector does not accept spans", "endpoint=%.*s reason=%s", (int)strcspn(url, "?"), url,
                    log_long_text(slice_str(why)));
    uint64_t pause_us = backoff_pause(RETRY_US, t->tries++, RETRY_MAX_US);
    if (again)
        try_at(t, t->o.timers->now_us + pause_us - random_u64() % (pause_us / 2));
    else
        forget_body(t, 0);
}

/* As the specification has it: these may be tried again, and nothing else. */
static bool is_temporary(unsigned status)
{
    return status == 429 || status == 502 || status == 503 || status == 504;
}

/* Spans that a partial success rejects are not sent again. */
static void succeeded(struct otlp *t, struct slice answer)
{
    struct buf message;
    buf_init(&message, 0);
    uint32_t rejected = otlp_read_rejected(answer, t->sending.spans, &message);
    if (rejected || message.len)
        log_limited(LOG_WARNING, "otlp", "the collector objects to some spans", "rejected=%u message=%s", rejected,
                    log_long_text(buf_slice(&message)));
    buf_fini(&message);
    t->failing = (struct log_repeat){0};
    condition_clear(CONDITION_COLLECTOR, SLICE_NONE);
    forget_body(t, t->sending.spans - rejected);
}

static void on_answer(void *ctx, const struct http_client_answer *a)
{
    struct otlp *t = ctx;
    struct buf message = {0};
    char why[256];
    if (a->status >= 200 && a->status < 300) {
        if (otlp_is_page(a->body))
            attempt_failed(t, "it answers with a web page, so it is no collector", false);
        else
            succeeded(t, a->body);
        return;
    }
    if (a->status < 200) {
        attempt_failed(t, a->error ? a->error : "what it answers is no HTTP", true);
        return;
    }
    if (is_temporary(a->status))
        t->not_before_us = t->o.timers->now_us + (a->retry_after_s < WAIT_MAX_S ? a->retry_after_s : WAIT_MAX_S) * 1000000;
    otlp_read_status(a->body, &message);
    snprintf(why, sizeof(why), "it answers %u%s%.*s", a->status, message.len ? ": " : "",
             (int)(message.len < 200 ? message.len : 200), message.len ? (const char *)message.data : "");
    buf_fini(&message);
    attempt_failed(t, why, is_temporary(a->status));
}

static void on_pause(struct timer *timer)
{
    struct otlp *t = container_of(timer, struct otlp, pause);
    if (http_client_send(t->client, buf_slice(&t->sending.text)) != BG_OK)
        attempt_failed(t, "no memory", true);
}

/* ---- gathering ----------------------------------------------------------------------------------------- */

static void flush(struct otlp *t)
{
    if (t->sending.spans || !t->next.spans)
        return;
    timer_disarm(t->o.timers, &t->gather);
    otlp_put_tail(&t->next.text);
    struct body full = t->next;
    t->next = t->sending;
    t->sending = full;
    if (buf_ok(&t->sending.text))
        try_at(t, t->o.timers->now_us);
    else
        forget_body(t, 0);
}

/* While a body is on its way the next one waits for its end. */
static void on_gathered(struct timer *timer)
{
    struct otlp *t = container_of(timer, struct otlp, gather);
    if (t->sending.spans)
        (void)timer_arm_in(t->o.timers, timer, GATHER_US);
    else
        flush(t);
}

bool otlp_finish(struct otlp *t)
{
    uint64_t now_us = t->o.timers->now_us;
    if (!t->finish_us)
        t->finish_us = now_us + FINISH_US;
    flush(t);
    return !t->sending.spans || t->tries || now_us >= t->finish_us;
}

void otlp_span(void *ctx, const struct trace_span *s)
{
    enum { SPAN_MOST = 8192 };
    struct otlp *t = ctx;
    struct body *b = &t->next;
    if (b->spans >= SPANS_MAX || b->text.len > BODY_MAX - SPAN_MOST) {
        metric_inc(t->o.metrics, METRIC_SPANS_DROPPED);
        return;
    }
    if (b->spans == 0)
        otlp_put_head(&b->text, t->o.service_name, t->o.instance, t->o.attributes);
    else
        buf_putc(&b->text, ',');
    otlp_put_span(&b->text, s);
    b->spans++;
    /* From the next turn on: who tells of a span must not be called back. */
    bool enough = b->spans == SPANS_ENOUGH;
    if (enough || !timer_armed(&t->gather))
        (void)timer_arm_in(t->o.timers, &t->gather, enough ? 0 : GATHER_US);
}

static void put_url(struct buf *out, const struct otlp_options *o)
{
    static const char path[] = "/v1/traces";
    const char *base = o->traces_endpoint ? o->traces_endpoint : o->endpoint, *query = base + strcspn(base, "?");
    size_t n = (size_t)(query - base), tail = strlen(path);
    while (!o->traces_endpoint && base[n - 1] == '/')
        n--;
    bool whole = o->traces_endpoint || (n >= tail && strncmp(base + n - tail, path, tail) == 0);
    buf_printf(out, "%.*s%s%s", (int)n, base, whole ? "" : path, query);
    buf_putc(out, '\0');
}

static bool open_client(struct otlp *t)
{
    struct slice rest = slice_str(t->o.headers ? t->o.headers : ""), name;
    struct buf value;
    put_url(&t->url, &t->o);
    const struct http_client_options o = {.loop = t->o.loop, .timers = t->o.timers, .url = (const char *)t->url.data,
                                          .ca_file = t->o.ca_file, .max_body_bytes = ANSWER_MAX, .timeout_us = PATIENCE_US,
                                          .done = on_answer, .ctx = t};
    t->client = buf_ok(&t->url) ? http_client_new(&o) : NULL;
    if (!t->client)
        return false;
    int rc = http_client_add_header(t->client, SLICE_LIT("Content-Type"), SLICE_LIT("application/json"));
    buf_init(&value, 0);
    for (; rc == BG_OK && (rc = baggage_next(&rest, &name, &value)) == BG_OK; buf_reset(&value))
        rc = http_client_add_header(t->client, name, buf_slice(&value));
    buf_fini(&value);
    return rc == BG_EGONE;
}

struct otlp *otlp_new(const struct otlp_options *o)
{
    struct otlp *t = calloc(1, sizeof(*t));
    if (!t)
        return NULL;
    t->o = *o;
    t->gather.fn = on_gathered;
    t->pause.fn = on_pause;
    buf_init(&t->next.text, BODY_MAX);
    buf_init(&t->sending.text, BODY_MAX);
    if (open_client(t))
        return t;
    otlp_free(t);
    return NULL;
}

void otlp_free(struct otlp *t)
{
    if (!t)
        return;
    timer_disarm(t->o.timers, &t->pause);
    timer_disarm(t->o.timers, &t->gather);
    http_client_free(t->client);
    buf_fini(&t->url);
    buf_fini(&t->next.text);
    buf_fini(&t->sending.text);
    free(t);
}
