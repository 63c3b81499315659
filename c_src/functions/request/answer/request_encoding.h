/*
 * request_encoding.h: asks a node to encode a result's structs as JSON before it sends the result, which saves a second
 * round trip (E-236).
 */
#ifndef BEAMGATE_REQUEST_ENCODING_H
#define BEAMGATE_REQUEST_ENCODING_H

#include "../record/request_record.h"

/* Returns how long a node may take to encode the request's result: what is left of the call's timeout, but at least
 * hook_timeout. Each item of a stream gets the whole timeout (E-7500). */
uint64_t encoding_timeout_us(const struct request *r);

/* Records that the request's function has returned structs that only its node can encode, so that its next calls ask
 * for the encoding in advance. */
void encoding_note_structs(const struct request *r);
/* Adds the request for encoding to the call that is being built, if the function has lately returned structs and this
 * request can use JSON. */
void encoding_ask(struct request *r);
/* Checks the value that the function has returned. If the node has already encoded its structs, sets *result to the
 * unwrapped result and returns true. */
bool encoding_take_result(const struct request *r, struct slice value, struct slice *result) MUST_CHECK;
/* Returns whether the value is only the node's interim notice that the function has succeeded and the result is still
 * being encoded. */
bool encoding_is_pending(const struct request *r, struct slice value);

/* Returns whether the request is a stream whose producer should encode the items itself (E-2364). */
bool encoding_suits_stream(const struct request *r);
/* Appends the map entry of request_info that asks a stream's producer to encode its items. */
void encoding_put_stream_pair(const struct request *r, struct buf *out);
/* If the stream message reports how long the node has spent on encoding, sets *us and returns true. */
bool encoding_read_time(struct slice msg, uint64_t *us) MUST_CHECK;

#endif
