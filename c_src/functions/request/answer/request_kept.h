/*
 * request_kept.h: frees a request's payload and arguments as early as possible, because their memory counts against
 * requests.max_kept_bytes.
 */
#ifndef BEAMGATE_REQUEST_KEPT_H
#define BEAMGATE_REQUEST_KEPT_H

#include "../record/request_record.h"

/* Shrinks the request's text and argument buffers to their contents. Slices into these buffers become invalid. */
void kept_fit(struct request *r);
/* Frees the client's payload, and forgets the Request that a before hook has returned in its place. Keeps both if there
 * is no memory for the smaller buffer. */
void kept_forget_payload(struct request *r);
/* Call this when the request has been sent in its last round of retries. Frees a large payload and large arguments,
 * unless they may still be needed to send the call to another node. */
void kept_note_last_round(struct request *r);

#endif
