/* session_token.h: the token of an application's session. Functions get it, and nobody else sees it (H-204). */
#ifndef BEAMGATE_SESSION_TOKEN_H
#define BEAMGATE_SESSION_TOKEN_H

#include "codec/term.h"

/* Returns the binary under the atom `session` of a checked map, or an empty slice. assigns may be empty. */
struct slice session_token_of(struct slice assigns);

#endif
