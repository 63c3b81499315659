/*
 * baggage.h: names with values as W3C Baggage writes them, and OpenTelemetry's environment: region=eu,team=a%20b
 */
#ifndef BEAMGATE_BAGGAGE_H
#define BEAMGATE_BAGGAGE_H

#include "base/buf.h"

enum { BAGGAGE_KEY_MAX = 127 };

/* Takes the first pair off *text. key: a part of the text, without anything that JSON would escape; value: decoded and
 * appended. BG_OK; BG_EGONE when nothing is left; BG_EINVAL when it is malformed; BG_ENOMEM. */
int baggage_next(struct slice *text, struct slice *key, struct buf *value) MUST_CHECK;
/* Appends the value of the first pair with this key. False: there is none, or what comes before it is malformed. */
bool baggage_get(struct slice text, struct slice key, struct buf *value) MUST_CHECK;

#endif
