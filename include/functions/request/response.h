/*
 * response.h: the Response that every request is answered with, as JSON (F-110..F-120): all seven keys,
 * always, in the order that was recorded from the library.
 */
#ifndef BEAMGATE_RESPONSE_H
#define BEAMGATE_RESPONSE_H

#include "base/buf.h"

struct blob;
struct term_structs;

/* What has become of a request that failed (E-3200). Only a client that asks is told. */
enum __attribute__((packed)) run_outcome { RUN_UNTOLD, RUN_NEVER, RUN_ANSWERED, RUN_UNKNOWN };

/* What a Response says beside its request_id. All zero: success with result null. */
struct response {
    struct slice error;       /* ptr NULL: success */
    struct slice error_json;  /* A channel gets this raw JSON in place of the text, unless it is empty (E-044). */
    struct slice result_json; /* raw JSON; used when result_term is empty */
    struct slice result_term; /* an encoded term */
    struct slice nested_term; /* beside result_json, which is then a whole Response: the result in that one (E-146) */
    const char *reason;       /* NULL, or the cause of the error; only `beamgate ctl call` shows it */
    struct blob *large;       /* borrowed; unless NULL its bytes are result_json, which can so be kept without a copy */
    bool async;
    bool has_more;
    bool can_retry;
    uint8_t failure; /* of an error: its enum failure_kind, which is not sent */
    uint8_t code;         /* With typed_errors, an error has an enum api_code (E-205). */
    uint16_t status;      /* It is 0 unless the function itself has chosen the code. */
    struct slice details; /* This is raw JSON, or empty. */
    struct slice declared; /* the atom that takes the place of the code's name (E-3201), or empty */
    enum run_outcome outcome;
    bool has_not_run;    /* whether an error's function is known not to have run, even if `outcome` is untold */
    bool is_interrupted; /* whether a deploy, a lost node or an expiry has ended the stream */
    bool is_start;       /* whether it only tells that a stream's function has returned (F-264) */
};

/* Appends the object. request_id: raw JSON. structs: as for term_to_json(), or NULL. Returns 0; BG_EMORE when they found some;
 * BG_EINVAL when the result term cannot be JSON (E-010); BG_ELIMIT when it nests too deep or out is full; BG_ENOMEM; *e says
 * which. On failure the caller truncates out. */
int response_put(struct buf *out, struct slice request_id, const struct response *resp, struct term_structs *structs,
                 struct err *e) MUST_CHECK;
/* Appends an error's details, which are checked JSON or empty, without their member "$issues" (E-2080). Returns that
 * member, or nothing. */
struct slice response_put_details(struct buf *out, struct slice details);
/* Appends the members code, details and issues of a typed error, each behind a comma. */
void response_put_type(struct buf *out, const struct response *resp);
/* The same for outcome and interrupted, of an error that has an outcome. */
void response_put_outcome(struct buf *out, const struct response *resp);
/* Appends a Response as the struct that Elixir nodes know, with the result as its service's term. */
void response_put_term(struct buf *out, struct slice request_id, const struct response *resp);

#endif
