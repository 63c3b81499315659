/*
 * request_lifecycle.h: allocates the record (struct request) of a new request, trims it, and ends requests. Every
 * request ends through request_finish().
 */
#ifndef BEAMGATE_REQUEST_LIFECYCLE_H
#define BEAMGATE_REQUEST_LIFECYCLE_H

#include "../record/request_record.h"

/* Returns a record for a new request whose payload has `bytes` bytes. If a limit is reached or memory runs out, returns
 * a record without a handle, which only serves to send the refusal. */
struct request *request_take(struct gateway *gw, handle_t channel, struct request_list *waiting,
                             const struct session *who, size_t bytes);
/* Returns why request_take() has last returned a record without a handle. */
const char *request_why_refused(const struct gateway *gw);
/* Ends the request, which may start queued requests. The caller must have sent the final answer, unless the client has
 * gone. If the function is still running on its node, the record lives on in the state REQUEST_ABANDONED. */
void request_finish(struct request *r);
/* Frees a request in REQUEST_ABANDONED once its call on the node has ended. Its request.go_on does the same. This may
 * start queued requests. */
void request_end_abandoned(struct request *r);
/* Cancels the request's pending call to a node, if it has one. That may be the call of its function, or of a hook,
 * callback or encoder. */
void request_cancel_call(struct request *r);

/* ---- payload and arguments ---- */

/* They are freed as early as possible, because their memory counts against requests.max_kept_bytes. */

/* Shrinks the request's text and argument buffers to their contents. Slices into these buffers become invalid. */
void kept_fit(struct request *r);
/* Frees the client's payload, and forgets the Request that a before hook has returned in its place. Keeps both if there
 * is no memory for the smaller buffer. */
void kept_forget_payload(struct request *r);
/* Call this when the request has been sent in its last round of retries. Frees a large payload and large arguments,
 * unless they may still be needed to send the call to another node. */
void kept_note_last_round(struct request *r);

/* These create and free gateway.records. The second frees all requests without answering them. */
bool records_init(struct gateway *gw) MUST_CHECK;
void records_fini(struct gateway *gw);

#endif
