/* join_ref.h: gives a frame of Phoenix's serializers V1 and V2 another join_ref, and keeps all its other bytes. */
#ifndef BEAMGATE_JOIN_REF_H
#define BEAMGATE_JOIN_REF_H

#include "codec/channel/channel_frame.h"

/* The first byte of a binary frame of V2 (P-030 to P-033). */
enum { BINARY_KIND_PUSH, BINARY_KIND_REPLY, BINARY_KIND_BROADCAST };

/* Appends the frame with join_ref, which is JSON. A binary frame must be a client's push, a reply or a broadcast; a
 * broadcast becomes a push of the server. Returns false, with out unchanged, if the frame cannot be read, has no place
 * for a join_ref, or cannot bear this one. The caller checks out for lack of memory. */
bool join_ref_put(struct buf *out, enum serializer v, bool binary, struct slice frame,
                  struct slice join_ref) MUST_CHECK;

#endif
