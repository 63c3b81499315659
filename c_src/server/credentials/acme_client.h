/* acme_client.h: gets and renews the certificate of acme.hosts. Of a gateway's workers, only the first does that. */
#ifndef BEAMGATE_ACME_CLIENT_H
#define BEAMGATE_ACME_CLIENT_H

#include "../server_state.h"
#include "acme/acme_schedule.h"

/* Sets s->acme, if this process is to order. Returns BG_OK, or a code with a text if the folder is not writable, or if
 * this is the spare of an upgrade that would cost a name its certificate. */
int acme_client_start(struct server *s, struct err *e) MUST_CHECK;
/* Drops the attempt that is under way. The loop must turn until a write has ended. */
void acme_client_stop(struct server *s);
/* For `ctl`: shortens the pauses, if this process orders. Returns BG_OK, or a code with a text. */
int acme_client_retry(void *server, struct err *e) MUST_CHECK;

/* Its pointers are valid until the loop turns. */
struct acme_status {
    const struct acme_state *state; /* without names until the folder has been read */
    const struct err *store;        /* the outcome of the last use of the folder */
    const char *failure;            /* why the last attempt has failed for all names, or NULL */
};
struct acme_status acme_client_status(const struct acme_client *c);

enum { ACME_TIME_SIZE = 32 };
/* Returns a time as in RFC 3339. */
const char *acme_time_text(int64_t at, char text[ACME_TIME_SIZE]);
/* Returns the time of the next attempt with this name in that form, or "now". */
const char *acme_next_attempt(const struct acme_state *state, const struct acme_name *name, char text[ACME_TIME_SIZE]);

#endif
