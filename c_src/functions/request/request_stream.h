/* request_stream.h: what follows a call that answers in pieces. */
#ifndef BEAMGATE_REQUEST_STREAM_H
#define BEAMGATE_REQUEST_STREAM_H

#include "request_record.h"

/* Opens the stream's process. Returns false when there is no room for it. */
bool stream_open(struct request *r) MUST_CHECK;
/* Its first call is about to begin, and the config's timeout runs from here. */
void stream_begin(struct request *r);
/* Its call goes to a node. If one was sent before, the stream gets another pid, so that nothing from the earlier
 * producer can reach it. Returns false when there is no room for that. */
bool stream_calling(struct request *r) MUST_CHECK;
/* Its first call has returned a value, which is passed on (E-146). The request may have ended afterwards. */
void stream_called(struct request *r, struct slice value);
/* Ends the request with an empty last chunk, since the client wants no more (E-152). */
void stream_stop(struct request *r);

#endif
