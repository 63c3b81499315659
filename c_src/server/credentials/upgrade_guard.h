/* upgrade_guard.h: keeps an upgrade with acme from taking the certificate from a host that the file names. */
#ifndef BEAMGATE_UPGRADE_GUARD_H
#define BEAMGATE_UPGRADE_GUARD_H

#include "../server_state.h"

/* For the spare, before it listens. It blocks. Returns BG_OK, or BG_EINVAL with a text, which the parent is told too,
 * if the running workers have a better certificate for a name, or cannot be asked and the spare has none at all. */
int upgrade_guard_check(const struct server *s, struct err *e) MUST_CHECK;

#endif
