/* api_error.c: see api_error.h. */
#include "api_error.h"

#include "codec/json.h"

static const struct {
    unsigned status;
    const char *name;
} codes[] = {
#define X(id, status, code) {status, code},
    API_CODES(X)
#undef X
};

unsigned api_status(enum api_code code)
{
    return codes[code].status;
}

enum api_code api_code_of(enum failure_kind kind)
{
    static const enum api_code by_class[REQUEST_RESULT_COUNT] = {
        [RESULT_INVALID] = API_INVALID,         [RESULT_DENIED] = API_DENIED,    [RESULT_RATE_LIMITED] = API_EXHAUSTED,
        [RESULT_UNAVAILABLE] = API_UNAVAILABLE, [RESULT_TIMEOUT] = API_DEADLINE, [RESULT_INTERNAL] = API_INTERNAL,
    };
    if (kind == FAILURE_UNSUPPORTED || kind == FAILURE_DISABLED)
        return API_NOT_FOUND;
    return kind == FAILURE_NO_USER ? API_UNAUTHENTICATED : by_class[failure_rows[kind].class];
}

void api_put_error(struct buf *out, const struct api_outcome *error, struct slice request_id)
{
    buf_printf(out, "{\"code\":\"%s\",\"message\":", codes[error->code].name);
    buf_add_slice(out, error->json);
    if (request_id.len) {
        buf_puts(out, ",\"request_id\":");
        json_put_text(out, request_id);
    }
    buf_puts(out, error->can_retry ? ",\"can_retry\":true}" : ",\"can_retry\":false}");
}

unsigned api_retry_after(const struct api_outcome *error)
{
    enum { SECONDS_MAX = 100000000 };
    const char *p = error->json.ptr;
    const char *end = slice_end(error->json);
    unsigned seconds = 0;
    while (p < end && (*p < '0' || *p > '9'))
        p++;
    for (; p < end && *p >= '0' && *p <= '9' && seconds < SECONDS_MAX; p++)
        seconds = seconds * 10 + (unsigned)(*p - '0');
    return error->code == API_EXHAUSTED && seconds ? seconds : 1;
}
