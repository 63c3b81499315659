/*
 * certificates.h: the certificates that the gateway shows and trusts: read at the start and at each reload, and watched
 * for changes and for their end.
 */
#ifndef BEAMGATE_CERTIFICATES_H
#define BEAMGATE_CERTIFICATES_H

#include "server_state.h"

struct health;

enum { DAY_S = 86400, CERTIFICATE_SOON_DAYS = 14 };

/* Fills s->listeners, with their TLS, and s->node_tls. On failure *e says which file is no good; certificates_end() all
 * the same. */
int certificates_start(struct server *s, struct err *e) MUST_CHECK;
/* The first is called before the loop is closed, and the second when no session is left. */
void certificates_stop_watching(struct server *s);
void certificates_end(struct server *s);
/* Has this process read the files that the gateway writes itself, without waiting for their watch. */
void certificates_look_now(struct server *s);
/* Tells whether a certificate of that port for clients covers the host. Port 0 stands for any. */
bool certificates_cover(const struct server *s, struct slice host, uint32_t port);
/* Tells whether the visitors of a host can be expected to accept its certificate on `listen`. An untrusted one counts
 * only if it is the operator's file or from acme.url: one of an earlier authority is most likely a trial's. */
bool certificates_serve(const struct server *s, struct slice host);
/* The same for any name of acme.hosts. */
bool certificates_serve_acme(const struct server *s);
/* Returns the first host name on a certificate for clients, or SLICE_NONE. It is valid until the loop turns. */
struct slice certificates_first_name(const struct server *s);
/* The health checks for certificates that expire, and for served hosts without one. */
void check_certificates(const struct server *s, struct health *h);
void check_certificate_names(const struct server *s, struct health *h);
/* For reload.c: the files are read again, whatever has changed. */
int certificates_prepare(struct server *s, const struct server_config *now, struct config_report *report);
void certificates_apply(struct server *s, const struct server_config *before, const struct server_config *now);
void certificates_drop(struct server *s);

#endif
