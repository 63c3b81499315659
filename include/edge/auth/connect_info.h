/* connect_info.h: writes the terms that describe a client's connection to a function on another node. */
#ifndef BEAMGATE_CONNECT_INFO_H
#define BEAMGATE_CONNECT_INFO_H

#include "codec/http/http_head.h"
#include "net/client_source.h"

/* Appends the map connect_info as Phoenix gives it (P-011). An empty token becomes nil. */
void remote_put_connect_info(struct buf *out, const struct http_head *h, const struct client_source *from,
                             struct slice token);
/* Returns the name of this gateway from the Host header. *port becomes its port, or the default of the scheme. */
struct slice remote_host(const struct http_head *h, const struct client_source *from, int64_t *port);
/* Appends the client's address as an inet:ip_address(). */
void remote_put_address(struct buf *out, const struct client_source *from);
/* Appends the %URI{} that URI.parse/1 makes of an Origin. origin_parse() must accept text. */
void remote_put_origin(struct buf *out, struct slice text);

#endif
