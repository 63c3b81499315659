/*
 * blob.h: bytes that several owners read and nobody changes, so that a large message is kept without a copy. References
 * are counted on the loop's thread only. Another thread may read the bytes while somebody holds a reference for it.
 */
#ifndef BEAMGATE_BLOB_H
#define BEAMGATE_BLOB_H

#include "base/buf.h"

struct blob {
    struct slice bytes;
    uint32_t refs;
};

/* Takes the memory of b, which is empty afterwards. The caller has the one reference. Returns NULL if b has failed or
 * there is no memory, and b is unchanged then. */
struct blob *blob_take(struct buf *b) MUST_CHECK;
/* Whether part lies within the blob. b may be NULL. */
bool blob_has(const struct blob *b, struct slice part);
/* Returns a new reference to a blob with the bytes of *part: to b if they lie in it, or else to a copy, to which *part
 * then points. b may be NULL. Returns NULL without memory. */
struct blob *blob_keep(struct blob *b, struct slice *part) MUST_CHECK;
/* Gives a reference back. NULL is allowed. */
void blob_unref(struct blob *b);

#endif
