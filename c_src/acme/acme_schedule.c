/* acme_schedule.c: see acme_schedule.h. The limits are those of Let's Encrypt. */
#include "acme/acme_schedule.h"

#include "acme_crypto.h"
#include "base/text.h"

enum {
    MINUTE_S = 60,
    HOUR_S = 3600,
    DAY_S = 86400,
    FAILURES_IN_A_DAY = 24,  /* by the pauses of backoff_s() */
    FAILURES_IN_A_WEEK = 49, /* likewise */
    /* The hourly limit is a bucket, which regains one failure in this time. */
    REFILL_S = HOUR_S / ACME_HOURLY_FAILURES,
    /* A name is blocked after 1,152 failures in a row, of which one a day is forgiven. */
    HURRIED_FAILURES_MAX = 500
};

#define NEVER INT64_MAX

static int64_t later(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

static int64_t earlier(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

/* ---- names ---- */

bool acme_name_is_failing(const struct acme_name *name)
{
    return name->reason[0] != '\0';
}

void acme_name_reset(struct acme_name *name)
{
    name->failures = 0;
    name->retries = (struct acme_retries){0};
    name->reason[0] = '\0';
}

/* An empty bucket is full again after an hour, also if the clock has gone back. */
static void charge_hourly_limit(struct acme_name *name, int64_t at)
{
    name->forgiven_at = earlier(later(name->forgiven_at, at) + REFILL_S, at + HOUR_S);
}

/* Earlier releases stored only the times of the last failures. */
static void restore_hourly_limit(struct acme_name *name)
{
    for (size_t i = ACME_HOURLY_FAILURES; i-- > 0;)
        if (name->failed_at[i])
            charge_hourly_limit(name, name->failed_at[i]);
}

static struct acme_name *find_name(struct acme_state *s, const char *host)
{
    for (uint32_t i = 0; i < s->names_count; i++)
        if (strcmp(s->names[i].host, host) == 0)
            return &s->names[i];
    return NULL;
}

static void drop_unlisted_names(struct acme_state *s, const struct acme_target *t)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < s->names_count; i++) {
        bool is_listed = slice_among(slice_str(s->names[i].host), (const char *const *)t->hosts, t->hosts_count);
        if (is_listed && find_name(s, s->names[i].host) == &s->names[i])
            s->names[kept++] = s->names[i];
    }
    s->names_count = kept;
}

/* A folder without the names' document has only a count of attempts, in each of which any name may have failed. The
 * fifth of them came after an hour. */
static void assume_failures(struct acme_name *name, const struct acme_attempts *attempts)
{
    int64_t in_last_hour = attempts->count < ACME_HOURLY_FAILURES ? attempts->count : 1;
    for (int64_t i = 0; i < in_last_hour; i++)
        name->failed_at[i] = attempts->last_at;
}

void acme_schedule_set_target(struct acme_state *s, const struct acme_target *t)
{
    bool has_no_records = s->names_count == 0;
    acme_target_digest(t, s->target);
    drop_unlisted_names(s, t);
    for (uint32_t i = 0; i < t->hosts_count; i++) {
        struct acme_name *name = find_name(s, t->hosts[i]);
        if (!name) {
            name = &s->names[s->names_count++];
            memset(name, 0, sizeof(*name));
            slice_cstr(slice_str(t->hosts[i]), name->host, sizeof(name->host));
        }
        if (has_no_records)
            assume_failures(name, &s->attempts);
        if (!name->forgiven_at)
            restore_hourly_limit(name);
        name->is_certified =
            strcmp(s->certificate.target, s->target) == 0 || acme_chain_has_host(s->certificate.chain, name->host);
        /* The certificate is in the other file, and may be newer than the record of this name. */
        if (name->is_certified && s->certificate.ordered_at > name->failed_at[0])
            acme_name_reset(name);
    }
    /* The two counts lie in two files, of which only one may have been written. */
    if (s->attempts.retries.count >= s->attempts.count)
        s->attempts.retries = (struct acme_retries){0};
    if (strcmp(s->attempts.target, s->target) != 0) {
        s->attempts = (struct acme_attempts){0};
        s->order = (struct acme_order){0};
    }
}

/* ---- pauses ---- */

static int64_t backoff_s(int64_t failures)
{
    static const int64_t first[] = {0, 5, MINUTE_S, 10 * MINUTE_S};
    if (failures < (int64_t)ARRAY_SIZE(first))
        return first[failures];
    if (failures < FAILURES_IN_A_DAY)
        return HOUR_S;
    return failures < FAILURES_IN_A_WEEK ? 6 * HOUR_S : DAY_S;
}

static int64_t pause_end(int64_t start, int64_t pause_s, int64_t now)
{
    bool clock_went_far_back = start > now + pause_s;
    return clock_went_far_back ? now : start + pause_s;
}

/* An account may place 300 orders in three hours. */
static int64_t hurried_backoff_s(int64_t attempts)
{
    if (attempts < ACME_HOURLY_FAILURES)
        return 0;
    return attempts < HURRIED_FAILURES_MAX ? MINUTE_S : DAY_S;
}

/* The end of the pause after so many failures, as if the operator had never asked. */
static int64_t automatic_at(int64_t failures, int64_t last_at, const struct acme_retries *retries, int64_t now)
{
    int64_t began_at = retries->pause_began_at ? retries->pause_began_at : last_at;
    return pause_end(began_at, backoff_s(later(failures - retries->count, 0)), now);
}

/* The end of the pause that holds for all names. */
static int64_t authority_free_at(const struct acme_attempts *a, int64_t now)
{
    int64_t at = automatic_at(a->count, a->last_at, &a->retries, now);
    if (a->is_hurried)
        at = earlier(at, pause_end(a->last_at, hurried_backoff_s(a->count), now));
    return later(at, pause_end(a->last_at, a->retry_after_s, now));
}

/* The wait ends at a whole minute, so that names which have failed at different times share their orders. */
static int64_t within_hourly_limit_at(const struct acme_name *name, int64_t now)
{
    int64_t forgiven_at = (name->forgiven_at + MINUTE_S - 1) / MINUTE_S * MINUTE_S;
    return pause_end(forgiven_at - HOUR_S, REFILL_S, now);
}

static int64_t trial_at(const struct acme_name *name, int64_t now)
{
    bool skips_pause = name->is_hurried && name->failures < HURRIED_FAILURES_MAX;
    int64_t wanted_at = skips_pause ? now : automatic_at(name->failures, name->failed_at[0], &name->retries, now);
    int64_t allowed_at =
        later(pause_end(name->failed_at[0], name->retry_after_s, now), within_hourly_limit_at(name, now));
    return later(wanted_at, allowed_at);
}

void acme_schedule_hurry(struct acme_state *s)
{
    s->attempts.is_hurried = true;
    for (uint32_t i = 0; i < s->names_count; i++)
        s->names[i].is_hurried = true;
}

/* ---- counting ---- */

static void note_attempt(struct acme_retries *retries, bool is_retry, int64_t previous_at)
{
    retries->count += is_retry;
    if (!is_retry)
        retries->pause_began_at = 0;
    else if (!retries->pause_began_at)
        retries->pause_began_at = previous_at;
}

void acme_attempts_count(struct acme_attempts *a, int64_t now)
{
    bool is_retry = a->is_hurried && now < automatic_at(a->count, a->last_at, &a->retries, now);
    note_attempt(&a->retries, is_retry, a->last_at);
    a->count++;
    a->last_at = now;
    a->retry_after_s = 0;
    a->is_hurried = false;
}

void acme_name_count(struct acme_name *name, int64_t now)
{
    bool is_retry = name->is_hurried && now < automatic_at(name->failures, name->failed_at[0], &name->retries, now);
    note_attempt(&name->retries, is_retry, name->failed_at[0]);
    charge_hourly_limit(name, now);
    memmove(name->failed_at + 1, name->failed_at, sizeof(name->failed_at) - sizeof(name->failed_at[0]));
    name->failed_at[0] = now;
    name->failures++;
    name->retry_after_s = 0;
    name->is_hurried = false;
}

void acme_name_pause(struct acme_name *name, int64_t now, int64_t retry_after_s)
{
    name->failed_at[0] = now;
    name->forgiven_at = later(name->forgiven_at, now + REFILL_S);
    name->retry_after_s = retry_after_s;
}

/* ---- the next attempt ---- */

/* Let's Encrypt advises to renew with a third of the lifetime left, or half of a short one. If our clock is far ahead,
 * each new certificate looks due, so a tenth of the lifetime must also have passed since its order. */
static int64_t renewal_at(const struct acme_certificate *c, int64_t now)
{
    int64_t lifetime = c->not_after - c->not_before;
    int64_t advised = c->not_after - lifetime / (lifetime < 10 * DAY_S ? 2 : 3);
    int64_t earliest = c->ordered_at + lifetime / 10;
    bool clock_went_back = c->ordered_at > now;
    return clock_went_back || advised > earliest ? advised : earliest;
}

static struct acme_plan plan_order(const struct acme_state *s, int64_t now)
{
    struct acme_plan plan = {0};
    bool lacks_a_name = false;
    for (uint32_t i = 0; i < s->names_count; i++) {
        if (acme_name_is_failing(&s->names[i]))
            continue;
        plan.names[plan.names_count++] = i;
        plan.at = later(plan.at, within_hourly_limit_at(&s->names[i], now));
        lacks_a_name = lacks_a_name || !s->names[i].is_certified;
    }
    plan.at = plan.names_count ? later(plan.at, lacks_a_name ? now : renewal_at(&s->certificate, now)) : NEVER;
    return plan;
}

/* All names that are due share one order, so that a hundred dead names cost no more orders than one. */
static struct acme_plan plan_trial(const struct acme_state *s, int64_t now)
{
    struct acme_plan plan = {.at = NEVER, .is_trial = true};
    for (uint32_t i = 0; i < s->names_count; i++) {
        int64_t at = acme_name_is_failing(&s->names[i]) ? trial_at(&s->names[i], now) : NEVER;
        plan.at = earlier(plan.at, at);
        if (at <= now)
            plan.names[plan.names_count++] = i;
    }
    return plan;
}

struct acme_plan acme_schedule_next(const struct acme_state *s, int64_t now)
{
    const struct acme_plan order = plan_order(s, now), trial = plan_trial(s, now);
    struct acme_plan next = order.at <= later(now, trial.at) ? order : trial;
    next.at = later(next.at, authority_free_at(&s->attempts, now));
    return next;
}

int64_t acme_schedule_due_at(const struct acme_state *s, const struct acme_name *name, int64_t now)
{
    int64_t at = acme_name_is_failing(name) ? trial_at(name, now) : plan_order(s, now).at;
    return later(at, authority_free_at(&s->attempts, now));
}
