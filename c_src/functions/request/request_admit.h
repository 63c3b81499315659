/* request_admit.h: lets a call begin when its function's limits on running calls have room for it (E-240 to E-246). */
#ifndef BEAMGATE_REQUEST_ADMIT_H
#define BEAMGATE_REQUEST_ADMIT_H

#include "functions/rules/overload.h"
#include "request_record.h"

void admit_init(struct gateway *gw);
/* Returns whether a bound of the operator's would keep the request waiting now. */
bool admit_would_wait(const struct request *r);
/* Calls go_on when the request has its places, which may be at once, or with a failure if it is refused. */
void admit_start(struct request *r, go_on_fn *go_on);
/* Returns whether a retry would take room from first tries: they wait, or the function loses all calls. */
bool admit_is_crowded(const struct request *r);
/* Returns whether the request has a place of a bound, which all workers share. */
bool admit_holds_bound(const struct request *r);
/* Takes the places for a retry. Returns false unless they are free and no first try waits for them. */
bool admit_retry(struct request *r) MUST_CHECK;
/* Gives the places back, if it has them, since nothing of it runs any more. */
void admit_release(struct request *r);
/* Ends all that admit_start() has begun. It is harmless without that. */
void admit_forget(struct request *r);

/* Tell the automatic limit that the call has been sent, and how it has ended. */
void admit_note_sent(struct request *r);
void admit_note_end(struct request *r, enum overload_end end);

#endif
