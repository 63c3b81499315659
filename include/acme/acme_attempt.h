/*
 * acme_attempt.h: one attempt to get a certificate by ACME with HTTP-01 (RFC 8555). It does no I/O and reads no clock:
 * the caller carries out each step, and passes the answer back. The outcome is in the state.
 */
#ifndef BEAMGATE_ACME_ATTEMPT_H
#define BEAMGATE_ACME_ATTEMPT_H

#include "acme/acme_schedule.h"

/* The beginning of a name's reason if the authority could not fetch its challenge. */
#define ACME_NOT_VALIDATED "the authority cannot validate "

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

/* Begins the attempt of a plan that is due, and counts it. The state and the authority's URL are borrowed. Returns NULL
 * without memory. */
struct acme_attempt *acme_attempt_new(struct acme_state *s, const char *url, const struct acme_plan *plan,
                                      int64_t now) MUST_CHECK;
/* Returns the current step, which is valid until the next answer. */
const struct acme_step *acme_attempt_step(const struct acme_attempt *a);
/* Takes the answer to the current step's request. The number of steps is bounded, whatever the answers are. After the
 * last one, the state has a new certificate, a verdict on each name, or the reason why the attempt has failed. */
void acme_attempt_answer(struct acme_attempt *a, const struct acme_answer *answer, int64_t now);
/* Tells whether the attempt has ended with a new certificate. */
bool acme_attempt_has_certificate(const struct acme_attempt *a);
/* NULL is allowed. */
void acme_attempt_free(struct acme_attempt *a);

#endif
