/*
 * request_stream.h: requests whose function sends its result in chunks. The process on the node that sends the chunks
 * is called the producer.
 */
#ifndef BEAMGATE_REQUEST_STREAM_H
#define BEAMGATE_REQUEST_STREAM_H

#include "../record/request_record.h"

/* Creates the process in the gateway to which the producer will send. Returns false if no more can be created. */
bool stream_open(struct request *r) MUST_CHECK;
/* Starts the FunConfig's timeout for the stream. Call this just before the stream's function is first called. */
void stream_begin(struct request *r);
/* Prepares to call the stream's function on a node. If an earlier attempt was sent, the stream gets a new pid, so that
 * no message of the earlier producer can reach it. Returns false if no new process can be created. */
bool stream_calling(struct request *r) MUST_CHECK;
/* Call this from the callback of the call, when the stream's function has returned a value. */
void stream_called(struct request *r);
/* Sends the client that value as the first chunk (E-146). The request may have ended afterwards. */
void stream_send_first(struct request *r, struct slice value);
/* Ends the stream with an empty last chunk, because the client has asked to stop it (E-152). */
void stream_stop(struct request *r);
/* Like stream_stop(), for a request that still waits to begin. If its function turns out to be a stream, the request
 * ends at that point, and the function is not called. */
void stream_stop_before_turn(struct request *r);

#endif
