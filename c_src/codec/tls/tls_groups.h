/* tls_groups.h: which groups a client may choose for the key exchange (W-8110). */
#ifndef BEAMGATE_TLS_GROUPS_H
#define BEAMGATE_TLS_GROUPS_H

#include <openssl/ssl.h>

#include "base/base.h"

/* Makes the context refuse finite-field groups, unless OpenSSL's configuration leaves it no other group. The other
 * groups and their order remain as OpenSSL has them. Any thread may call this. Returns false without memory. */
bool tls_refuse_finite_field_groups(SSL_CTX *ctx) MUST_CHECK;

#endif
