/*
 * request_span.h: pieces of work for a distributed trace, as OpenTelemetry means it: a request, and each call that it makes
 * on a service node. Only sampled requests have them; for the others, and while nobody wants any, they cost one test.
 *
 * They have nothing to do with the traces of request_trace.h, which an operator looks at here.
 */
#ifndef BEAMGATE_REQUEST_SPAN_H
#define BEAMGATE_REQUEST_SPAN_H

#include "codec/http/traceparent.h"
#include "functions/request/waited.h"
#include "functions/rules/failure.h"

/* Valid during the call; no value of a client or service is in it. */
struct trace_span {
    struct trace_context context; /* of the span itself */
    const uint8_t *parent;        /* SPAN_ID_BYTES; NULL: it is the first of its trace */
    uint64_t start_us, end_us;    /* since 1970 */
    bool is_call;                 /* else it is a request */
    bool by_http;                 /* whether the request has come by the HTTP API or MCP */
    struct slice service, request_type;   /* empty where the function does not exist */
    struct slice module, function, node;  /* of a call */
    const char *error; /* what the log calls the class of the failure; NULL: none */
    struct waited waited; /* of a request */
};

struct span_ops {
    void *ctx;
    void (*ended)(void *ctx, const struct trace_span *s); /* NULL: nobody wants any */
    uint32_t one_in;     /* of so many requests that name no trace, one begins a trace; 0: none does */
    uint32_t max_per_s;  /* requests that are sampled, whoever wants it: clients may */
    bool ignores_parent; /* one_in also decides about requests that name a trace, whether that is sampled or not. */
};

#endif
