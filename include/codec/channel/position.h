/*
 * position.h: how far a client has read a topic's history. It gets this as an opaque text and sends it back when it joins
 * again, perhaps to another gateway (B-205, B-206).
 */
#ifndef BEAMGATE_POSITION_H
#define BEAMGATE_POSITION_H

#include "base/base.h"

struct position {
    uint64_t epoch;  /* of the gateway that has given it: drawn at each start */
    uint64_t number; /* microseconds by that gateway's clock, each given once there; 0: this is no position */
    uint64_t hash;   /* of the message, the same on every gateway; 0: it names no message */
};

enum { POSITION_MAX = 44 }; /* bytes, with quotes and NUL */

/* Writes it as raw JSON to text, which the slice points to. */
struct slice position_print(const struct position *p, char text[POSITION_MAX]);
/* False: the text is no position. Any client can make one up. */
bool position_read(struct slice text, struct position *p) MUST_CHECK;

#endif
