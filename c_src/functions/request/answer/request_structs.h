/*
 * request_structs.h: the gateway cannot convert an application's structs to JSON itself, so it asks the result's node
 * to encode them.
 */
#ifndef BEAMGATE_REQUEST_STRUCTS_H
#define BEAMGATE_REQUEST_STRUCTS_H

#include "../record/request_record.h"

/* Returns what term_to_json() needs to collect the structs of the result that is being written, or to put in their
 * JSON. */
struct term_structs *structs_of(const struct gateway *gw);
/* Returns the node's JSON array of those structs. It is valid while structs_of() says that they are known. */
struct slice structs_json(const struct gateway *gw);
/* Call this when a result has been written or put off, so that the JSON of its structs is not used for another. */
void structs_done(struct gateway *gw);
/* Prepares structs_of() for this request. Must be called before a result of the request is written as JSON. */
void structs_ready(struct request *r);
/* Call this when writing a result has returned BG_EMORE. Asks the node to encode the structs, and calls go_on when it
 * has answered. Returns false, with the reason in *e, if the structs cannot be encoded. */
bool structs_ask(struct request *r, go_on_fn *go_on, struct err *e) MUST_CHECK;
/* Returns the part of a stream message that is written as JSON, or an empty slice if there is none. */
typedef struct slice piece_value_fn(struct slice msg);
/* Adds the structs of the messages in the backlog to the next structs_ask(), so that one call to the node encodes them
 * all. It is optional, and only for a stream message that is not large. */
void structs_look_ahead(struct request *r, piece_value_fn *value_of);
/* Hands over the JSON that was encoded in advance for the stream's next message. Must be called for each message, right
 * before the first attempt to forward it. */
void structs_next_piece(struct request *r);
/* Cancels the pending question which structs the node has its own encoders for. Must be called if a result turned out
 * not to need that answer. */
void structs_need_no_overrides(struct request *r);
/* Expires what is cached about the node's encoders, because the node may come back with other code. */
void structs_node_down(struct gateway *gw, struct slice node);
/* Returns whether the node has just failed to encode the request's structs. structs_ask() then returns the reason. */
bool structs_have_failed(const struct request *r);

/* ---- encoding in advance ---- */

/*
 * A node may be asked to encode a result's structs before it sends the result, which saves the second round trip
 * (E-236).
 */

/* Records that the request's function has returned structs that only its node can encode, so that its next calls ask
 * for the encoding in advance. */
void encoding_note_structs(const struct request *r);
/* Adds the request for encoding to the call that is being built, if the function has lately returned structs and this
 * request can use JSON. */
void encoding_ask(struct request *r);
/* Checks the value that the function has returned. If the node has already encoded its structs, sets *result to the
 * unwrapped result and returns true. */
bool encoding_take_result(const struct request *r, struct slice value, struct slice *result) MUST_CHECK;
/* Takes a changeset that the function has returned as its error. If the node has described it in advance, checks that
 * JSON and makes it the known text of structs_of() (E-2081). Returns BG_EINVAL if the check fails, and otherwise BG_OK.
 * Later calls of the function ask for such a description. */
int encoding_take_description(const struct request *r, struct slice changeset, struct err *e) MUST_CHECK;
/* Returns whether the value is only the node's interim notice that the function has succeeded and the result is still
 * being encoded. */
bool encoding_is_pending(const struct request *r, struct slice value);

/* Returns whether an exposed function's wrapper must leave the dates of its result as structs, because a hook, an
 * encoder or a caller by rpc reads the term (F-7603). */
bool encoding_keeps_structs(const struct request *r);

/* Returns whether the request is a stream whose producer should encode the items itself (E-2364). */
bool encoding_suits_stream(const struct request *r);
/* Appends the map entry of request_info that asks a stream's producer to encode its items. */
void encoding_put_stream_pair(const struct request *r, struct buf *out);
/* If the stream message reports how long the node has spent on encoding, sets *us and returns true. */
bool encoding_read_time(struct slice msg, uint64_t *us) MUST_CHECK;

/* These create and free gateway.structs. */
bool structs_init(struct gateway *gw) MUST_CHECK;
void structs_fini(struct gateway *gw);

#endif
