/* acme_client.h: gets and renews the certificate of acme.hosts. Of a gateway's workers, only the first does that. */
#ifndef BEAMGATE_ACME_CLIENT_H
#define BEAMGATE_ACME_CLIENT_H

#include "../server_state.h"
#include "ops/facts/health.h"

/* Sets s->acme, if this process is to order. Returns BG_OK, or a code with a text if the folder is not writable. */
int acme_client_start(struct server *s, struct err *e) MUST_CHECK;
/* Drops the attempt that is under way. The loop must turn until a write has ended. */
void acme_client_stop(struct server *s);
/* The health check: reports why there is no certificate, or why it is not renewed. */
void check_acme(const struct server *s, struct health *h);

#endif
