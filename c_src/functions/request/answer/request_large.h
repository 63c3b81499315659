/* request_large.h: large results, which are converted on another thread while the loop serves other clients. */
#ifndef BEAMGATE_REQUEST_LARGE_H
#define BEAMGATE_REQUEST_LARGE_H

#include "../record/request_record.h"

/* What large_push() returns while the conversion runs: request.go_on follows. It is no error. */
enum { PUSH_LATER = 1 };

/* Whether a value of this size is worth another thread. */
static inline bool large_is(const struct gateway *gw, struct slice bytes)
{
    return bytes.len >= gw->o.large.from_bytes && gw->o.large.offload;
}

/* As blob_keep(), for bytes that may lie in the packet or in the message of a backlog that is being delivered. */
struct blob *large_blob(const struct gateway *gw, struct slice *part) MUST_CHECK;
/* Keeps a large value in request.large, in such a blob. Returns false without memory. */
bool large_keep(struct request *r, struct slice bytes) MUST_CHECK;
/* Returns the value that is kept. */
struct slice large_value(const struct request *r);
/* Returns the bytes of memory that it takes. */
size_t large_weight(const struct request *r);
/* Forgets the value and its conversion. It is harmless when there is none. */
void large_forget(struct request *r);
/* Whether the conversion of the value is queued or running. */
bool large_is_converting(const struct request *r);
/* Pushes a Response whose result_term or nested_term is part of the kept value. The first call returns PUSH_LATER; the
 * call that request.go_on then makes with the same Response returns what request_push() does, and the size of the JSON
 * in *bytes. BG_EGONE: nothing was done, and the Response is to be pushed in the ordinary way. */
int large_push(struct request *r, const struct response *resp, size_t *bytes, struct err *e) MUST_CHECK;
/* Lets a conversion that is running end by itself. All requests must have been freed. */
void large_fini(struct gateway *gw);

#endif
