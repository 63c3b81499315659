/* request_encoding.h: asks a node to encode the structs of a result before it sends the result (E-236). */
#ifndef BEAMGATE_REQUEST_ENCODING_H
#define BEAMGATE_REQUEST_ENCODING_H

#include "../record/request_record.h"

/* Returns how long a node may take to encode the request's result: the rest of the call's timeout, and at least
 * hook_timeout. Each item of a stream has the whole timeout (E-7500). */
uint64_t encoding_timeout_us(const struct request *r);

/* Notes that a result of the request's function has come with structs that only its node can encode. */
void encoding_note_structs(const struct request *r);
/* Asks for the encoding in the open call of the request's function, if the request allows it and structs are likely. */
void encoding_ask(struct request *r);
/* Takes what the function has returned. Returns true, with *result, if its node has encoded the structs. */
bool encoding_take_result(const struct request *r, struct slice value, struct slice *result) MUST_CHECK;
/* Tells whether the value only says that the function has succeeded, and that its node is still encoding. */
bool encoding_is_pending(const struct request *r, struct slice value);

/* Tells whether the request is a stream whose producer is to encode its items (E-2364). */
bool encoding_suits_stream(const struct request *r);
/* Appends the key and the value by which request_info asks such a producer. */
void encoding_put_stream_pair(const struct request *r, struct buf *out);
/* Returns true, with *us, if the message of a stream reports time that its node has spent on encoding. */
bool encoding_read_time(struct slice msg, uint64_t *us) MUST_CHECK;

#endif
