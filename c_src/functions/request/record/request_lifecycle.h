/* request_lifecycle.h: takes the record of a request, and is its one exit. */
#ifndef BEAMGATE_REQUEST_LIFECYCLE_H
#define BEAMGATE_REQUEST_LIFECYCLE_H

#include "request_record.h"

/* Returns a record for a payload of so many bytes; or the spare, which has no handle, when a limit is reached. */
struct request *request_take(struct gateway *gw, handle_t channel, struct request_list *waiting,
                             const struct session *who, size_t bytes);
/* Ends the request and may start queued ones. The caller has sent the terminal answer, or nobody is there to get it.
 * If its function still runs, the record stays in REQUEST_ABANDONED. */
void request_finish(struct request *r);
/* Frees the record of a request in REQUEST_ABANDONED, whose call has ended, and may start queued ones. */
void request_end_abandoned(struct request *r);
/* Gives up the call or question that is under way, if there is one. */
void request_cancel_call(struct request *r);
/* Frees all records, without answers. */
void requests_free(struct gateway *gw);

#endif
