/*
 * request_renewal.h: lets an acknowledged call choose its nodes again (E-216).
 *
 * The call runs through the first stages like a new request, so it finds the same nodes as a new request would. The
 * results of its earlier checks stay valid: its hook's answer, its permission and its arguments. It repeats these
 * checks only if the new nodes offer another FunConfig. If it finds nothing better, it gets its old nodes back.
 */
#ifndef BEAMGATE_REQUEST_RENEWAL_H
#define BEAMGATE_REQUEST_RENEWAL_H

#include "../record/request_record.h"

/* Saves the call's nodes and its hook's answer, and takes the call back to STAGE_CONFIG. The caller then calls
 * request.go_on. Returns false without memory, or if the call has already freed its payload. has_failed is as for
 * request_restart(). */
bool renewal_begin(struct request *r, bool has_failed) MUST_CHECK;
/* Runs instead of the before hook, once the new nodes are chosen. Decides whether the checks must be repeated, and sets
 * the next stage. It may fill in *a again. */
void renewal_decide(struct request *r, struct asked *a);
/* Ends the renewal, and makes STAGE_CALL the next stage. The call uses its new nodes, or its old ones if it has found
 * none. */
void renewal_finish(struct request *r);
/* Like renewal_finish(), but always restores the nodes, the FunConfig and the hook's answer that renewal_begin() has
 * saved. */
void renewal_undo(struct request *r);
/* Frees what renewal_begin() has saved, if anything. */
void renewal_forget(struct request *r);

#endif
