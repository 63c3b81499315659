/* acme_webroot.h: answers the HTTP challenges of an ACME client (RFC 8555 section 8.3) from the folder that it writes
 * to. */
#ifndef BEAMGATE_ACME_WEBROOT_H
#define BEAMGATE_ACME_WEBROOT_H

#include <uv.h>

#include "edge/http/http_routes.h"

struct acme_webroot;

/* Adds the route /.well-known/acme-challenge/, for the files at that path below webroot, which is borrowed.
 * is_own says that the ACME client is the gateway's. Returns
 * NULL without memory. */
struct acme_webroot *acme_webroot_new(uv_loop_t *loop, const char *webroot, bool is_own,
                                      struct http_routes *routes) MUST_CHECK;
/* Frees the part, now or when the file that is being read has come. The HTTP server must be gone. NULL is allowed. */
void acme_webroot_free(struct acme_webroot *a);

#endif
