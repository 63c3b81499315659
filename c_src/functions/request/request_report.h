/* request_report.h: the log, traces, spans and telemetry. They write only request.telemetry and request.verdict. */
#ifndef BEAMGATE_REQUEST_REPORT_H
#define BEAMGATE_REQUEST_REPORT_H

#include "nodes/request_nodes.h"

/* request_log.c writes one line, found by the id that the client knows. It has the shape of a reason, at debug all of
 * it. class is that of the failure if the request fails of it, and NULL if it goes on. */
void request_log(const struct request *r, const struct failure *f, const char *class);
/* Appends why a request fails, and hides values as the log does above debug. `brief` leaves out most of a stack. */
void request_put_cause(const struct failure *f, bool brief, struct buf *out);
/* Adds a request that fails of f to metrics.failures, and hides values as the log does above debug. */
void request_keep_failure(const struct request *r, const struct failure *f);
/* Keeps the cause with its values in place of the last one, if the request is an operator's. */
void request_keep_cause(const struct request *r, const struct failure *f);
/* Returns that text, or NULL if none is kept for this request. It lasts until the next failure. */
const char *request_cause(const struct request *r);
/* Logs that an answer of fc goes out without its after hook, at a bounded rate. r is NULL if no request waits for the
 * hook. The line has the shape of reason, or else the words. */
void after_hook_log(struct fun_config *fc, const struct request *r, const char *words, struct slice reason);
/* Adds the fields that say whose request it is, for which function, on which node, and how long it has taken. */
void request_log_facts(struct log_line *line, const struct request *r, struct slice node);
/* Logs a request that has ended and took log_requests_from_us or more. */
void request_log_ended(const struct request *r);

/* request_outcome.c counts a request that fails of f, and one that has ended in another way. */
void request_count_failure(const struct request *r, const struct failure *f);
void request_count_end(const struct request *r);
/* Counts a call that has failed of f and will be repeated. Only a timeout counts, and only for its node. */
void request_count_repeated(const struct request *r, const struct failure *f);
/* These set request.verdict, by which the request is counted if its function does not fail. The client has stopped
 * waiting for it; or it has had its turn in an ordered line. */
void request_note_unanswered(struct request *r, enum unanswered why);
void request_note_turn(struct request *r);

/* request_exception.c adds the name and the top frame of an exception to the line, if the reason holds one. */
void exception_log(struct log_line *line, struct slice reason);
/* Appends the same as "Name at frame". Returns false if the reason holds no exception. */
bool exception_put(struct buf *out, struct slice reason);
/* Has the node of the call report the reason with which it has exited, if the options ask for that and the rate allows
 * it. */
void exception_report(const struct request *r, struct slice reason);
/* The same for a result that cannot become JSON. why has no values of the application. */
void exception_report_unencodable(const struct request *r, const char *why);

/* request_trace.c is called only when there is somebody to tell. */
/* Returns a bit for each trace that wants it: of the traces of functions once it has its config, else of the others. */
uint32_t trace_match(const struct request *r, const struct asked *a);
/* Traces the call on node, with the arguments in r->args. */
void trace_call(const struct request *r, struct slice node);
/* Traces the end of that call, with value if there is one. */
void trace_result(const struct request *r, struct slice node, enum call_outcome outcome, struct slice value);
/* A Response of so many bytes goes to the client. */
void trace_send(const struct request *r, const struct response *resp, size_t bytes);
void trace_end(const struct request *r);

/* request_span.c is called only for requests that are sampled (r->span), but for the first two. */
struct open_spans *open_spans_new(void);
/* A request has come in: returns its place, or 0 if it is not sampled. Only where gw->spans is there. */
uint16_t span_begin(const struct request *r, const struct asked *a);
/* What the called function may say it is part of. */
void span_put_parent(const struct request *r, struct buf *out);
/* A call is about to begin; it has been sent; it has ended, with the class of its failure or NULL. */
void span_calling(const struct request *r);
void span_called(const struct request *r);
void span_returned(const struct request *r, const char *error);
void span_end(const struct request *r);

/* request_telemetry.c is called only for requests with telemetry.is_on, but for the first two and the last. */
/* Reports that the request cannot be decoded, and why. */
void tell_undecoded(const struct request *r, struct slice reason);
/* A request that can be read: the first event. It turns telemetry on for the request, unless memory is short. */
void tell_start(struct request *r, const struct asked *a);
/* Keeps the text of the error with which the request is answered, for the end of its task. */
void tell_keep_error(struct request *r, struct slice text);
/* Reports the Response, as the library's executor means it: a result, an acknowledgement or an error. */
void tell_stop(const struct request *r);
/* Reports that the request did not run because of its arguments, which raises in the library. */
void tell_exception(const struct request *r, struct slice reason);
/* A stream has had its last word; or, with text, has failed. */
void tell_stream_end(const struct request *r, struct slice text, enum failure_kind why);
/* Reports that the user lacks permission or, when f says more, that nobody could decide. */
void tell_denied(const struct request *r, const struct failure *f);
/* Another round begins in so many ms; r->tries.round is that of the one that failed. */
void tell_retry(const struct request *r, uint64_t backoff_ms);
/* No round is left. */
void tell_exhausted(const struct request *r, struct slice reason);
/* What the rate limiter said; value: what the limit that refused has counted. */
void tell_limit(const struct request *r, enum rate_verdict verdict, const struct rate_result *res, struct slice value,
                uint64_t since_us);
/* A hook is asked, and has answered, perhaps after the request has ended. value is the reason unless it returned. */
enum hook_kind { HOOK_BEFORE, HOOK_AFTER };
void tell_hook_start(struct request *r, enum hook_kind kind);
void tell_hook_end(struct telemetry *t, const struct fun_config *fc, enum hook_kind kind, uint64_t since_us,
                   enum call_outcome outcome, struct slice value);
/* Report that an async request has got one of the limited places, and that it gives the place back. */
void tell_task_start(struct request *r);
void tell_task_end(const struct request *r);
/* The breaker of the node has opened, or is closed again. */
void tell_breaker(const struct gateway *gw, struct slice node, bool open);

#endif
