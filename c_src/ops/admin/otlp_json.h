/*
 * otlp_json.h: spans as OTLP writes them in JSON: ids in hexadecimal, 64-bit numbers as strings, kinds as numbers.
 */
#ifndef BEAMGATE_OTLP_JSON_H
#define BEAMGATE_OTLP_JSON_H

#include "base/buf.h"
#include "functions/request/request_span.h"

/* A body is the head, spans with commas between them, and the tail. */
void otlp_put_head(struct buf *out, const char *service_name, const char *instance, const char *attributes);
void otlp_put_span(struct buf *out, const struct trace_span *s);
void otlp_put_tail(struct buf *out);
/* Appends the message of the Status with which a collector refuses a request, if the answer is one. */
void otlp_read_status(struct slice answer, struct buf *message);
/* Returns whether an answer is HTML or XML, which no collector writes. */
bool otlp_is_page(struct slice answer);
/* Reads partialSuccess in a collector's answer. Returns how many of the sent spans it rejects, and appends its message.
 * Any other answer gives 0. */
uint32_t otlp_read_rejected(struct slice answer, uint32_t sent, struct buf *message);

#endif
