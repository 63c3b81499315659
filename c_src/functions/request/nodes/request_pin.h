/*
 * request_pin.h: keeps a call on the node that has run its before hook or permission callback (F-260). Nodes with equal
 * FunConfigs may have different code, so one node's permission says nothing about another's.
 */
#ifndef BEAMGATE_REQUEST_PIN_H
#define BEAMGATE_REQUEST_PIN_H

#include "../record/request_record.h"

/* Pins the request to the candidate whose hook or callback has just answered. Does nothing if another node ran that. */
void pin_to_asked_node(struct request *r);
/* Returns whether the call must go to its first candidate. A retry, a key, and the loss of that node release it. */
bool pin_holds(const struct request *r);

#endif
