/*
 * otlp.h: sends spans to an OpenTelemetry collector: OTLP over HTTP, as JSON. They are gathered and go in batches; when the
 * collector is away or slow, what is too much is dropped and counted. Nobody here ever waits for it.
 */
#ifndef BEAMGATE_OTLP_H
#define BEAMGATE_OTLP_H

#include <uv.h>

#include "base/metrics.h"
#include "base/timers.h"
#include "functions/request/request_span.h"

struct otlp;

struct otlp_options {
    uv_loop_t *loop;
    struct timers *timers;
    struct metrics *metrics;
    const char *endpoint;     /* /v1/traces is appended to this URL, unless it ends so. */
    const char *service_name; /* as the traces have it */
    const char *instance;     /* this gateway's name */
    const char *attributes;   /* more about it, as baggage.h reads them; NULL: none */
    const char *traces_endpoint; /* If this URL is set, it is used as it is, in place of endpoint. */
    const char *headers;         /* baggage.h reads them; NULL: none */
    const char *ca_file;         /* NULL: the authorities of the system */
};

/* Texts are borrowed. NULL without memory. */
struct otlp *otlp_new(const struct otlp_options *o) MUST_CHECK;
/* span_ops.ended; ctx: the struct otlp. */
void otlp_span(void *ctx, const struct trace_span *s);
/* Before the end: sends what there is now. False: it is on its way, ask again soon. That takes a second at most. */
bool otlp_finish(struct otlp *t) MUST_CHECK;
/* An open connection frees itself in a later turn of the loop. NULL is fine. */
void otlp_free(struct otlp *t);

#endif
