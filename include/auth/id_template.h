/* id_template.h: the template `sockets[].id`, which names the sockets of a user or of a session (P-010). */
#ifndef BEAMGATE_ID_TEMPLATE_H
#define BEAMGATE_ID_TEMPLATE_H

#include "base/buf.h"

/* Tells whether the text has {user_id} once, or else {session} once. */
bool id_template_is_valid(const char *template);
/* Appends a client's id, or nothing if the template is NULL or the client lacks what it names. The template is valid.
 * assigns are those of a connect function, or empty. */
void id_template_fill(struct buf *out, const char *template, struct slice user, struct slice assigns);

#endif
