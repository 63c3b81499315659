/* request_id.h: the id that a client has given its request. */
#ifndef BEAMGATE_REQUEST_ID_H
#define BEAMGATE_REQUEST_ID_H

#include "base/buf.h"

struct gateway;

/* Returns the id as JSON, valid until the request changes. It is empty if the request has ended. */
struct slice request_id_find(const struct gateway *gw, handle_t request);

#endif
