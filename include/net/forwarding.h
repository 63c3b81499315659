/* forwarding.h: filters and makes the headers by which proxies describe a client (U-008). */
#ifndef BEAMGATE_FORWARDING_H
#define BEAMGATE_FORWARDING_H

#include "net/client_source.h"

/* Tells whether a header of that name must be kept from an application, because only a trusted proxy may send it and
 * the request comes from none. address_header is listen.client_address_header, or NULL. */
bool forwarding_is_untrusted(struct slice name, const struct client_source *from, const char *address_header);

enum { FORWARDING_HEADERS = 3 };

/* Makes X-Forwarded-For, -Proto and -Host, except those that a trusted proxy has sent. Returns their number. The values
 * point into h and from. */
uint32_t forwarding_make(const struct http_head *h, const struct client_source *from,
                         struct http_header to[FORWARDING_HEADERS]);

#endif
