/*
 * tls_setup.h: from what the file says about TLS to what the sockets work with.
 */
#ifndef BEAMGATE_TLS_SETUP_H
#define BEAMGATE_TLS_SETUP_H

#include "codec/tls/tls.h"
#include "config/config.h"

/* Point into the settings. certificate is tls_certificate, and may be NULL. http2 also holds for a plain listener. */
struct tls_options tls_node_options(const struct node_settings *n);
struct tls_options tls_listener_options(const struct server_config *c, const struct listener_settings *l);
/* The same with certificate i of config_certificate_count(): that of acme, tls_certificate, and those of
 * tls_certificates. */
struct tls_options tls_certificate_options(const struct server_config *c, const struct listener_settings *l,
                                           uint32_t i);

/* Reads all certificates and keys, and tells each that is no good. */
void tls_check_files(const struct server_config *c, struct config_report *report);

#endif
