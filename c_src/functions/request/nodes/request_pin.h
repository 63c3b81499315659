/*
 * request_pin.h: keeps a call on the node that has run its before hook or permission callback (F-260). Two nodes with
 * equal FunConfigs may still run different code, so a permission that one node has granted is not valid on another.
 */
#ifndef BEAMGATE_REQUEST_PIN_H
#define BEAMGATE_REQUEST_PIN_H

#include "../record/request_record.h"

/* Pins the request to the candidate node whose hook or callback has just answered. Does nothing if the hook ran on a
 * node that is no candidate, or if a key decides the node. */
void pin_to_asked_node(struct request *r);
/* Returns whether the call must go to its first candidate, which has run its hook or callback. The pin does not hold
 * for a retry or a keyed call, or once that node has become unusable. */
bool pin_holds(const struct request *r);

#endif
