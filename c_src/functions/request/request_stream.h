/* request_stream.h: what follows a call that answers in pieces. */
#ifndef BEAMGATE_REQUEST_STREAM_H
#define BEAMGATE_REQUEST_STREAM_H

#include "record/request_record.h"

/* Opens the stream's process. Returns false when there is no room for it. */
bool stream_open(struct request *r) MUST_CHECK;
/* Starts the config's timeout, just before the stream's first call. */
void stream_begin(struct request *r);
/* Prepares the stream's call to a node. If one was sent before, the stream gets another pid, so that nothing from the
 * earlier producer can reach it. Returns false when there is no room for that. */
bool stream_calling(struct request *r) MUST_CHECK;
/* Passes on the value that the first call has returned (E-146). The request may have ended afterwards. */
void stream_called(struct request *r, struct slice value);
/* Ends the request with an empty last chunk, since the client wants no more (E-152). */
void stream_stop(struct request *r);
/* The same for a request that has not begun. If it turns out to be a stream, it ends then, without a call. */
void stream_stop_before_turn(struct request *r);

#endif
