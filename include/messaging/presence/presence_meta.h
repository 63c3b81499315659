/* presence_meta.h: makes the key and the meta of a gateway's own client from the placeholders of its options. */
#ifndef BEAMGATE_PRESENCE_META_H
#define BEAMGATE_PRESENCE_META_H

#include "base/buf.h"

/* What the placeholders stand for. Each slice may be empty. */
struct presence_member {
    struct slice user_id;
    struct slice device_id;    /* a raw JSON string */
    struct slice join_assigns; /* the map that the join function has returned, encoded */
};

/* Appends the text with {user_id} and {device_id} replaced. Returns false if the member lacks one that it names. */
bool presence_expand(struct slice text, const struct presence_member *who, struct buf *out);
/* Appends the member's meta as a map, with a new phx_ref. configured: presence[].meta as a map, or empty. */
void presence_put_meta(struct slice configured, const struct presence_member *who, struct buf *out);
/* Returns the first part of the configured meta that looks like a placeholder but is not replaced, or SLICE_NONE. */
struct slice presence_unknown_placeholder(struct slice configured);

#endif
