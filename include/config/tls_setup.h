/*
 * tls_setup.h: from what the file says about TLS to what the sockets work with.
 */
#ifndef BEAMGATE_TLS_SETUP_H
#define BEAMGATE_TLS_SETUP_H

#include "codec/tls.h"
#include "config/config.h"

/* Point into the settings. certificate NULL: no TLS, though http2 still tells whether the listener speaks it. */
struct tls_options tls_node_options(const struct node_settings *n);
struct tls_options tls_listener_options(const struct server_config *c, const struct listener_settings *l);

/* Reads all certificates and keys, and tells each that is no good. */
void tls_check_files(const struct server_config *c, struct config_report *report);

#endif
