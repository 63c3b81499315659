/* json_hash.h: a hash of what a JSON text means, whichever encoder has written it. It does no I/O. */
#ifndef BEAMGATE_JSON_HASH_H
#define BEAMGATE_JSON_HASH_H

#include "base/buf.h"

/* Sets *hash for one value that has passed json_value(). Blanks, escapes, the order of keys and the spelling of a float
 * make no difference, but 1 is not 1.0, as in Erlang. secret keeps clients from finding collisions. Returns false
 * without memory. */
bool json_hash(struct slice json, uint64_t secret, uint64_t *hash) MUST_CHECK;

#endif
