/* session_token.h: the token of an application's session. Functions get it, and nobody else sees it (H-204). */
#ifndef BEAMGATE_SESSION_TOKEN_H
#define BEAMGATE_SESSION_TOKEN_H

#include "codec/term/term.h"

/* Returns the binary under the atom `session` of a checked map, or an empty slice. assigns may be empty. */
struct slice session_token_of(struct slice assigns);
/* Returns a checked term that lacks the token: term itself, or one in *copy with asterisks in the token's place, or the
 * atom `hidden`. *copy is empty, and the caller frees it. */
struct slice session_token_hide(struct slice token, struct slice term, struct buf *copy);
/* Returns what a log may show of a socket's id: only its prefix, if the rest is long enough to be a token. */
struct slice session_id_shown(struct slice id);

#endif
