/*
 * acme_schedule.h: which names are ordered next, and when. There is one certificate for all sound names. A name that
 * has failed stays out of it, and is tried in orders that are never finalized, until the authority validates it.
 */
#ifndef BEAMGATE_ACME_SCHEDULE_H
#define BEAMGATE_ACME_SCHEDULE_H

#include "acme/acme_state.h"

/* The next attempt. */
struct acme_plan {
    int64_t at;                     /* its earliest start, which may have passed */
    bool is_trial;                  /* whether it only validates failing names, and gets no certificate */
    uint32_t names[ACME_HOSTS_MAX]; /* places in the state's names; a trial has those that are due now */
    uint32_t names_count;
};

/* Makes the state's names those of the target, and keeps what is known of each. Call it before all others here. */
void acme_schedule_set_target(struct acme_state *s, const struct acme_target *t);
/* Returns the next attempt. The certificate for the sound names comes before a trial. */
struct acme_plan acme_schedule_next(const struct acme_state *s, int64_t now);
/* Returns when the next attempt with this name may begin. */
int64_t acme_schedule_due_at(const struct acme_state *s, const struct acme_name *name, int64_t now);
/* Shortens each running pause to what the authority's limits demand. No renewal becomes due by it, and no
 * automatic pause grows. */
void acme_schedule_hurry(struct acme_state *s);
/* Counts an attempt as failed. It is counted before it begins, so that no crash hides it. */
void acme_attempts_count(struct acme_attempts *a, int64_t now);

/* Tells whether the authority's last word on the name was a refusal. */
bool acme_name_is_failing(const struct acme_name *name);
/* Counts a failed validation. A validation is counted before it is asked for, so that no crash hides it. */
void acme_name_count(struct acme_name *name, int64_t now);
/* Dates the last counted failure to the end of its attempt, and notes the authority's Retry-After, or 0. */
void acme_name_pause(struct acme_name *name, int64_t now, int64_t retry_after_s);
/* Makes the name sound and its pauses short again. Its failures still count towards the hourly limit. */
void acme_name_reset(struct acme_name *name);

#endif
