/* http1.h: HTTP/1.0 and HTTP/1.1 behind http_wire.h. Each x is the exchange of a connection itself. */
#ifndef BEAMGATE_HTTP1_H
#define BEAMGATE_HTTP1_H

#include "http_internal.h"

/* Goes on after the connection may have changed, and hands it to HTTP/2 if it begins with that preface. The connection
 * may be gone afterwards. */
void http1_changed(struct http_exchange *x);
/* Waits for the next request, or closes in order, after the response has been written. */
void http1_finish(struct http_exchange *x);
/* Closes the connection, also one of HTTP/2, and leaves its memory to the caller. */
void http1_close(struct http_exchange *x);

#endif
