/* api_error.h: how a call by HTTP or MCP has ended, and what its client reads of an error. */
#ifndef BEAMGATE_API_ERROR_H
#define BEAMGATE_API_ERROR_H

#include "base/buf.h"
#include "functions/request/response.h"
#include "functions/rules/api_code.h"

/* How a request has ended. */
struct api_outcome {
    enum api_code code;
    bool can_retry;
    /* the result, an error's message as a JSON string, or the object of a typed error */
    struct slice json;
};

static inline bool api_is_error(enum api_code code)
{
    return code > API_ACCEPTED;
}

/* Appends the json of an outcome for the error of a Response, and returns its code. That is API_INTERNAL for every
 * error of the function itself, which has run; the json has the code and the status that its client reads. */
enum api_code api_take_error(const struct response *resp, struct buf *json);
/* Returns the HTTP status of an outcome. */
unsigned api_outcome_status(const struct api_outcome *outcome);
/* Appends {"code", "message", "details", "request_id", "can_retry"}. An empty request_id is left out. */
void api_put_error(struct buf *out, const struct api_outcome *error, struct slice request_id);
/* Returns the seconds for Retry-After: those that the message of a rate limit names (E-076), or 1. */
unsigned api_retry_after(const struct api_outcome *error);

#endif
