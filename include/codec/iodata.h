/*
 * iodata.h: the bytes of an Erlang iodata term: bytes, binaries and lists of both, nested in any way.
 */
#ifndef BEAMGATE_IODATA_H
#define BEAMGATE_IODATA_H

#include "codec/term.h"

/* Appends the bytes of one checked term to out. BG_EINVAL when it is no iodata: then out holds a part. */
int iodata_flatten(struct slice term, struct buf *out) MUST_CHECK;

#endif
