/* forwarding.h: the one filter for the headers by which proxies describe a client (U-008). */
#ifndef BEAMGATE_FORWARDING_H
#define BEAMGATE_FORWARDING_H

#include "net/client_source.h"

/* Tells whether a header of that name must be kept from an application, because only a trusted proxy may send it and
 * the request comes from none. address_header is listen.client_address_header, or NULL. */
bool forwarding_is_untrusted(struct slice name, const struct client_source *from, const char *address_header);

#endif
