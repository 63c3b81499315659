/*
 * acme_attempt.h: one attempt to get a certificate by ACME with HTTP-01 (RFC 8555). It does no I/O and reads no clock:
 * the caller carries out each step, and passes the answer back. The outcome is in the state.
 */
#ifndef BEAMGATE_ACME_ATTEMPT_H
#define BEAMGATE_ACME_ATTEMPT_H

#include "acme/acme_state.h"

struct acme_attempt;

/* What the caller does next, in the order of the members. */
struct acme_step {
    bool save;         /* whether the state must be stored, and its challenge published */
    uint32_t wait_s;   /* the pause before the request */
    const char *url;   /* NULL at the end of the attempt */
    struct slice body; /* that of a POST, or SLICE_NONE for a GET */
};

struct acme_answer {
    const char *error; /* the reason why there is no answer, or NULL */
    unsigned status;
    struct slice nonce, location; /* the headers Replay-Nonce and Location */
    uint64_t retry_after_s;
    struct slice body;
};

/* Counts an attempt in the state. The state and the target are borrowed. Returns NULL without memory. */
struct acme_attempt *acme_attempt_new(struct acme_state *s, const struct acme_target *t, int64_t now) MUST_CHECK;
/* Returns the current step, which is valid until the next answer. */
const struct acme_step *acme_attempt_step(const struct acme_attempt *a);
/* Takes the answer to the current step's request. The number of steps is bounded, whatever the answers are. After the
 * last one, the state has either a new certificate and no attempts, or the reason of the failure. */
void acme_attempt_answer(struct acme_attempt *a, const struct acme_answer *answer, int64_t now);
/* NULL is allowed. */
void acme_attempt_free(struct acme_attempt *a);

#endif
