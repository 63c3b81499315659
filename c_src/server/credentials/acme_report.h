/* acme_report.h: what health and `beamgate ctl certificates` say about the names of acme.hosts. */
#ifndef BEAMGATE_ACME_REPORT_H
#define BEAMGATE_ACME_REPORT_H

#include "../server_state.h"
#include "ops/ctl/ctl.h"
#include "ops/facts/health.h"

/* The health check for names that get no certificate, or no renewal. */
void check_acme(const struct server *s, struct health *h);
/* The health check for an authority whose certificate is passed over, such as a staging server. */
void check_acme_trust(const struct server *s, struct health *h);
/* The health check for names on which Phoenix would refuse the socket of a LiveView. */
void check_acme_origins(const struct server *s, struct health *h);
/* Describes name number n. Returns false after the last, and in a process that does not order. */
bool acme_report_name(void *server, uint32_t n, struct ctl_certificate *row);

#endif
