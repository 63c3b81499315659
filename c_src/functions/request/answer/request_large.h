/* request_large.h: large results, which are converted on another thread while the loop serves other clients. */
#ifndef BEAMGATE_REQUEST_LARGE_H
#define BEAMGATE_REQUEST_LARGE_H

#include "../record/request_record.h"

/* large_push() returns this while the conversion is running. It is not an error: request.go_on is called when the
 * conversion is done. */
enum { PUSH_LATER = 1 };

/* Returns whether the value is large enough to be converted on another thread. */
static inline bool large_is(const struct gateway *gw, struct slice bytes)
{
    return bytes.len >= gw->o.large.from_bytes && gw->o.large.offload;
}

/* Returns a reference-counted blob that holds *part, as blob_keep() does. No copy is made if *part lies in the packet
 * or the backlog message that is being delivered. */
struct blob *large_blob(const struct gateway *gw, struct slice *part) MUST_CHECK;
/* Stores a large value in request.large, without a copy where large_blob() allows that. Returns false without
 * memory. */
bool large_keep(struct request *r, struct slice bytes) MUST_CHECK;
/* Returns the value that large_keep() has stored. */
struct slice large_value(const struct request *r);
/* Returns how many bytes of memory the stored value keeps allocated. */
size_t large_weight(const struct request *r);
/* Releases the stored value, and abandons its conversion. Does nothing if there is no value. */
void large_forget(struct request *r);
/* Returns whether the conversion of the stored value is queued or running. */
bool large_is_converting(const struct request *r);
/* Sends a Response whose result_term or nested_term lies within the stored value. It takes two calls. The first starts
 * the conversion and returns PUSH_LATER. request.go_on must then call it again with the same Response; that call
 * returns the same as request_push(), and sets *bytes to the size of the JSON. BG_EGONE means that nothing was done,
 * and the caller must send the Response in the ordinary way. */
int large_push(struct request *r, const struct response *resp, size_t *bytes, struct err *e) MUST_CHECK;
/* Detaches a running conversion from the gateway, so that it frees itself when it is done. All requests must have been
 * freed before. */
void large_fini(struct gateway *gw);

#endif
