/*
 * traceparent.h: which distributed trace a piece of work belongs to, as W3C Trace Context writes it:
 * 00-5b8efff798038103d269b633813fc60c-eee19b7ec3c1b174-01
 */
#ifndef BEAMGATE_TRACEPARENT_H
#define BEAMGATE_TRACEPARENT_H

#include "base/base.h"

enum { TRACE_ID_BYTES = 16, SPAN_ID_BYTES = 8, TRACEPARENT_LEN = 55 };

struct trace_context {
    uint8_t trace_id[TRACE_ID_BYTES];
    uint8_t span_id[SPAN_ID_BYTES]; /* of who asks */
    bool sampled;                   /* he records it */
};

/* BG_EINVAL for what is none; *c is not touched then. Of a later version what we know counts. */
int traceparent_parse(struct slice text, struct trace_context *c) MUST_CHECK;
/* The same in version 00, with a NUL behind it. */
void traceparent_print(const struct trace_context *c, char out[TRACEPARENT_LEN + 1]);

#endif
