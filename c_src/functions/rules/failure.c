/*
 * failure.c: see failure.h.
 */
#include "functions/rules/failure.h"

const struct failure_row failure_rows[FAILURE_KINDS] = {
#define X(id, class, can_retry, text) {RESULT_##class, can_retry, text},
    FAILURE_ROWS(X)
#undef X
};

const char *const request_result_name[REQUEST_RESULT_COUNT] = {
#define X(id, name) name,
    REQUEST_RESULTS(X)
#undef X
};
