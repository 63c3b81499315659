/* url_encode.h: percent-encodes a name, so that it can stand in a path or between quotes. */
#ifndef BEAMGATE_URL_ENCODE_H
#define BEAMGATE_URL_ENCODE_H

#include "base/buf.h"

/* Appends s with %XX for each byte that RFC 3986 does not call unreserved. */
void url_encode(struct slice s, struct buf *out);

#endif
