/* api_code.c: the names and HTTP statuses of error codes. */
#include "functions/rules/api_code.h"

static const struct {
    unsigned status;
    const char *name;
} codes[] = {
#define X(id, status, code) {status, code},
    API_CODES(X)
#undef X
};

/* Elixir code commonly says these, most of which are Plug's names of statuses. */
static const struct {
    const char *name;
    enum api_code code;
} spellings[] = {
    {"bad_request", API_INVALID},
    {"forbidden", API_DENIED},
    {"conflict", API_CONFLICT},
    {"unprocessable_entity", API_UNPROCESSABLE},
    {"unprocessable_content", API_UNPROCESSABLE},
    {"too_many_requests", API_EXHAUSTED},
    {"service_unavailable", API_UNAVAILABLE},
    {"timeout", API_DEADLINE},
};

unsigned api_status(enum api_code code)
{
    return codes[code].status;
}

const char *api_code_name(enum api_code code)
{
    return codes[code].name;
}

enum api_code api_code_of(enum failure_kind kind)
{
    static const enum api_code by_class[REQUEST_RESULT_COUNT] = {
        [RESULT_INVALID] = API_INVALID,         [RESULT_DENIED] = API_DENIED,    [RESULT_RATE_LIMITED] = API_EXHAUSTED,
        [RESULT_UNAVAILABLE] = API_UNAVAILABLE, [RESULT_TIMEOUT] = API_DEADLINE, [RESULT_INTERNAL] = API_INTERNAL,
    };
    if (kind == FAILURE_UNSUPPORTED || kind == FAILURE_DISABLED)
        return API_NOT_FOUND;
    if (kind == FAILURE_RESULT_SIZE)
        return API_RESULT_SIZE;
    if (kind == FAILURE_MESSAGE_SIZE)
        return API_EXHAUSTED;
    return kind == FAILURE_NO_USER ? API_UNAUTHENTICATED : by_class[failure_rows[kind].class];
}

enum api_code api_code_of_reason(struct slice reason, bool demands_user)
{
    if (slice_is(reason, "unauthorized")) /* Plug's name of 401, which Phoenix's guides use for 403 */
        return demands_user ? API_DENIED : API_UNAUTHENTICATED;
    for (size_t i = API_INVALID; i < ARRAY_SIZE(codes); i++)
        if (slice_is(reason, codes[i].name))
            return (enum api_code)i;
    for (size_t i = 0; i < ARRAY_SIZE(spellings); i++)
        if (slice_is(reason, spellings[i].name))
            return spellings[i].code;
    return API_OK;
}

enum api_code api_code_of_status(unsigned status)
{
    for (size_t i = API_INVALID; i < ARRAY_SIZE(codes); i++)
        if (codes[i].status == status)
            return (enum api_code)i;
    return API_PRECONDITION;
}

bool api_code_is_free(struct slice atom)
{
    const bool is_name = atom.len > 0 && !slice_is(atom, "nil") && !slice_is(atom, "true") && !slice_is(atom, "false");
    return is_name && api_code_of_reason(atom, false) == API_OK;
}
