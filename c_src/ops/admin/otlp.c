/*
 * otlp.c: see otlp.h. Spans are written into a body while they come; it goes out when it is full enough or old enough, in a
 * connection of its own, one at a time. The next body grows meanwhile.
 *
 * Invariants: at most two bodies are held, each of SPANS_MAX spans and BODY_MAX bytes. A body that the collector refuses
 * for good is dropped; one that it could not take is sent again, RETRIES times.
 */
#include "ops/admin/otlp.h"

#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/backoff.h"
#include "base/log.h"
#include "codec/origin.h"
#include "otlp_json.h"

enum {
    SPANS_MAX = 2048,
    SPANS_ENOUGH = 512,
    BODY_MAX = 4 * 1024 * 1024,
    GATHER_US = 1000000,
    PATIENCE_US = 10000000, /* with one attempt */
    RETRY_US = 1000000, /* before the first; each other pause is twice as long */
    RETRIES = 5,
    FINISH_US = 1000000
};

struct body {
    struct buf text;
    uint32_t spans;
};

/* One attempt; it frees itself when it is closed. */
struct attempt {
    struct otlp *owner; /* NULL: given up */
    uv_tcp_t tcp;
    uv_connect_t connect;
    uv_write_t write;
    struct buf request;
    char answer[64]; /* its beginning: HTTP/1.1 200 */
    size_t have;
};

struct otlp {
    struct otlp_options o;
    struct origin at; /* of the endpoint */
    struct host_lookups *hosts;
    struct host_lookup lookup;
    struct body next;    /* gathers */
    struct body sending; /* spans 0: nothing is */
    struct attempt *attempt;
    unsigned tries;
    bool trying; /* else it pauses before the next attempt */
    struct timer gather;
    struct timer patience; /* with the attempt, or until the next */
    uint64_t finish_us; /* how long it tries at the end; 0: that has not come */
    struct log_repeat failing;
};

/* ---- one attempt --------------------------------------------------------------------------------------- */

static void try_now(struct otlp *t);
static void flush(struct otlp *t);

static void on_closed(uv_handle_t *h)
{
    struct attempt *a = h->data;
    buf_fini(&a->request);
    free(a);
}

static void give_up_attempt(struct otlp *t)
{
    t->trying = false;
    host_lookup_cancel(&t->lookup);
    timer_disarm(t->o.timers, &t->patience);
    if (!t->attempt)
        return;
    t->attempt->owner = NULL;
    uv_close((uv_handle_t *)&t->attempt->tcp, on_closed);
    t->attempt = NULL;
}

static void forget_body(struct otlp *t, bool taken)
{
    metric_add(t->o.metrics, taken ? METRIC_SPANS_SENT : METRIC_SPANS_DROPPED, t->sending.spans);
    buf_shrink(&t->sending.text, 0);
    t->sending.spans = 0;
    t->tries = 0;
    if (t->next.spans >= SPANS_ENOUGH)
        flush(t);
}

/* again: it may do later. */
static void attempt_failed(struct otlp *t, const char *why, bool again)
{
    give_up_attempt(t);
    if (log_repeat_pass(&t->failing, why))
        log_warning("otlp", "the collector does not accept spans", "endpoint=%s reason=\"%s\"", t->o.endpoint, why);
    uint64_t pause_us = backoff_pause(RETRY_US, t->tries++, UINT64_MAX);
    if (!again || t->tries > RETRIES || timer_arm_in(t->o.timers, &t->patience, pause_us) != BG_OK)
        forget_body(t, false);
}

/* As the specification has it: these may be tried again, and nothing else. */
static bool is_temporary(unsigned status)
{
    return status == 429 || status == 502 || status == 503 || status == 504;
}

static void judge(struct otlp *t, const char *answer)
{
    unsigned status = 0;
    char why[32];
    if (sscanf(answer, "HTTP/1.%*u %u", &status) != 1)
        status = 0;
    if (status >= 200 && status < 300) {
        give_up_attempt(t);
        t->failing = (struct log_repeat){0};
        forget_body(t, true);
        return;
    }
    snprintf(why, sizeof(why), "it answers %u", status);
    attempt_failed(t, status ? why : "what it answers is no HTTP", is_temporary(status));
}

static void on_alloc(uv_handle_t *h, size_t suggested, uv_buf_t *b)
{
    struct attempt *a = h->data;
    (void)suggested;
    *b = uv_buf_init(a->answer + a->have, (unsigned)(sizeof(a->answer) - 1 - a->have));
}

static void on_read(uv_stream_t *s, ssize_t n, const uv_buf_t *b)
{
    struct attempt *a = s->data;
    (void)b;
    if (!a->owner || n == 0)
        return;
    if (n < 0) {
        attempt_failed(a->owner, "it has closed the connection without an answer", true);
        return;
    }
    a->have += (size_t)n;
    a->answer[a->have] = '\0';
    if (strchr(a->answer, '\n') || a->have == sizeof(a->answer) - 1)
        judge(a->owner, a->answer);
}

static void on_written(uv_write_t *w, int status)
{
    const struct attempt *a = w->data;
    if (a->owner && status < 0)
        attempt_failed(a->owner, uv_strerror(status), true);
}

static void on_connected(uv_connect_t *c, int status)
{
    struct attempt *a = container_of(c, struct attempt, connect);
    if (!a->owner)
        return;
    uv_buf_t b = uv_buf_init((char *)a->request.data, (unsigned)a->request.len);
    if (status == 0)
        status = uv_read_start((uv_stream_t *)&a->tcp, on_alloc, on_read);
    if (status == 0)
        status = uv_write(&a->write, (uv_stream_t *)&a->tcp, &b, 1, on_written);
    if (status < 0)
        attempt_failed(a->owner, uv_strerror(status), true);
}

static void put_request(const struct otlp *t, struct buf *out)
{
    const char *authority = t->o.endpoint + t->at.scheme.len + strlen("://");
    buf_printf(out, "POST /v1/traces HTTP/1.1\r\nhost: %s\r\ncontent-type: application/json\r\ncontent-length: %zu\r\n"
               "connection: close\r\n\r\n", authority, t->sending.text.len);
    buf_add_slice(out, buf_slice(&t->sending.text));
}

static void connect_to(struct otlp *t, struct sockaddr_storage addr)
{
    struct attempt *a = calloc(1, sizeof(*a));
    if (!a || uv_tcp_init(t->o.loop, &a->tcp) != 0) {
        free(a);
        attempt_failed(t, "no memory", true);
        return;
    }
    a->owner = t;
    a->tcp.data = a->write.data = a;
    t->attempt = a;
    buf_init(&a->request, 0);
    put_request(t, &a->request);
    ((struct sockaddr_in *)(void *)&addr)->sin_port = htons(t->at.port); /* at the same place in both kinds */
    int rc = buf_ok(&a->request) ? uv_tcp_connect(&a->connect, &a->tcp, (struct sockaddr *)&addr, on_connected) : UV_ENOMEM;
    if (rc != 0)
        attempt_failed(t, uv_strerror(rc), true);
}

static void on_resolved(struct host_lookup *q, const struct host_addresses *a, const char *why)
{
    struct otlp *t = container_of(q, struct otlp, lookup);
    if (a->count)
        connect_to(t, a->at[0]);
    else
        attempt_failed(t, why, true);
}

static void on_patience(struct timer *timer)
{
    struct otlp *t = container_of(timer, struct otlp, patience);
    if (t->trying)
        attempt_failed(t, "it does not answer in time", true);
    else
        try_now(t);
}

static void try_now(struct otlp *t)
{
    t->trying = true;
    t->lookup.fn = on_resolved;
    (void)timer_arm_in(t->o.timers, &t->patience, PATIENCE_US);
    if (host_lookup_begin(t->hosts, t->at.host, &t->lookup) != BG_OK)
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
        try_now(t);
    else
        forget_body(t, false);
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

struct otlp *otlp_new(const struct otlp_options *o)
{
    struct otlp *t = calloc(1, sizeof(*t));
    if (!t)
        return NULL;
    t->o = *o;
    t->gather.fn = on_gathered;
    t->patience.fn = on_patience;
    buf_init(&t->next.text, BODY_MAX);
    buf_init(&t->sending.text, BODY_MAX);
    t->hosts = host_lookups_new(o->loop, getaddrinfo);
    if (t->hosts && origin_parse(slice_str(o->endpoint), &t->at) == BG_OK)
        return t;
    otlp_free(t);
    return NULL;
}

void otlp_free(struct otlp *t)
{
    if (!t)
        return;
    give_up_attempt(t);
    timer_disarm(t->o.timers, &t->gather);
    host_lookups_free(t->hosts);
    buf_fini(&t->next.text);
    buf_fini(&t->sending.text);
    free(t);
}
