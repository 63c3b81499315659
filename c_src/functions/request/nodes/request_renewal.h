/*
 * request_renewal.h: an acknowledged call that chooses its nodes again (E-216).
 *
 * It passes the first stages as a new request would, so it finds the nodes that a new request finds. What was decided
 * before its acknowledgement holds: its hook's answer, its permission and its arguments. Only if the nodes have another
 * FunConfig does it pass all stages with that. If it finds nothing better, it has its old nodes back.
 */
#ifndef BEAMGATE_REQUEST_RENEWAL_H
#define BEAMGATE_REQUEST_RENEWAL_H

#include "../record/request_record.h"

/* Sets the call's nodes and its hook's answer aside, and takes it back to STAGE_CONFIG. The caller then calls
 * request.go_on. Returns false without memory, or if it has dropped its payload. has_failed is as for
 * request_restart(). */
bool renewal_begin(struct request *r, bool has_failed) MUST_CHECK;
/* Takes the place of the before hook, once the nodes are chosen. Sets the next stage, and may fill *a anew. */
void renewal_decide(struct request *r, struct asked *a);
/* Makes the call the next stage, with the new nodes if there are any. */
void renewal_finish(struct request *r);
/* The same with the nodes, the FunConfig and the hook's answer that it had before. */
void renewal_undo(struct request *r);
/* Frees what was set aside, if anything. */
void renewal_forget(struct request *r);

#endif
