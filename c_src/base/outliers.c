/*
 * outliers.c: suspects, avoids and probes the nodes that fail. It does no I/O and reads no clock.
 *
 * A node is avoided when a tenth of its attempts has failed, and its failures exceed FACTOR times those of a typical
 * node by MARGIN. About half of the ready nodes have no more failures than that typical one. Only attempts that began
 * after a node was suspected count.
 *
 * An avoided node gets one attempt in TRICKLE_ONE_IN, and the next one at once after a success. For timeouts, a node
 * that has joined later is no measure during its first 16 s. All counts begin anew when a node that has failed often
 * has RECOVERED_SUCCESSES in a row, and a timeout does not break that row.
 */
#include "base/outliers.h"

enum {
    SUSPECT_FAILURES = 3, /* of the last 16 attempts */
    SUSPECT_US = 10000000,
    MARGIN = 12, /* failures against none, which equal nodes reach once in 2,000 suspicions */
    FACTOR = 4,
    SHARE_MIN_PERCENT = 10,
    OTHERS_ATTEMPTS_MIN = 4,
    ATTEMPTS_MAX = 256,
    TRICKLE_ONE_IN = 40,
    TRICKLE_MIN_US = 1000000,
    TRICKLE_MAX_US = 10000000,
    RECOVERED_SUCCESSES = 12,
    RECOVERED_ONE_IN = 4,   /* share of earlier failures from which a recovery begins a new comparison */
    FORGOTTEN_US = 25000000 /* more than the trickle's longest pause plus the time after which an attempt is late */
};

struct census {
    uint32_t ready, avoided, suspects;
};

static bool is_suspect(const struct outlier *n, uint64_t now_us)
{
    return n->recent && __builtin_popcount(n->recent) >= SUSPECT_FAILURES && now_us - n->failed_us < SUSPECT_US;
}

static struct census census_of(const struct outliers *all, uint64_t now_us)
{
    struct census c = {0};
    list_each (n, struct outlier, link, &all->nodes) {
        c.ready += n->ready;
        c.avoided += n->ready && n->avoided;
        c.suspects += n->ready && !n->avoided && is_suspect(n, now_us);
    }
    return c;
}

void outlier_reset(struct outlier *n)
{
    *n = (struct outlier){.link = n->link, .ready = n->ready, .rank = OUTLIER_USUAL};
}

static bool is_in_use(const struct outlier *n)
{
    return n->ready && !n->avoided;
}

static bool others_fail_too(const struct outliers *all, const struct outlier *n)
{
    list_each (other, struct outlier, link, &all->nodes)
        if (is_in_use(other) && (other->failures < MARGIN || 200 * other->failures < n->percent * other->attempts))
            return false;
    return true;
}

static struct census review(struct outliers *all, uint64_t now_us)
{
    struct census c = census_of(all, now_us);
    list_each (n, struct outlier, link, &all->nodes) {
        if (!n->avoided)
            continue;
        if ((n->ready && 2 * c.avoided > c.ready) || now_us - n->failed_us >= FORGOTTEN_US || others_fail_too(all, n)) {
            c.avoided -= n->ready;
            outlier_reset(n);
        }
    }
    return c;
}

void outliers_review(struct outliers *all, uint64_t now_us)
{
    (void)review(all, now_us);
}

static bool gets_trickle(const struct outlier *n, uint64_t now_us)
{
    uint64_t idle_us = now_us - n->tried_us;
    return n->probe_due || idle_us >= TRICKLE_MAX_US || (idle_us >= TRICKLE_MIN_US && n->skipped >= TRICKLE_ONE_IN);
}

void outliers_rank(struct outliers *all, uint64_t now_us, uint64_t random)
{
    const struct census c = review(all, now_us);
    uint32_t in_use = c.ready - c.avoided, place = 0;
    bool draws = c.suspects > 0 && in_use > 1, begins = draws && !all->draws;
    if (begins)
        *all = (struct outliers){.nodes = all->nodes, .draws_since_us = now_us};
    all->draws = draws;
    list_each (n, struct outlier, link, &all->nodes) {
        if (n->avoided) {
            n->rank = gets_trickle(n, now_us) ? OUTLIER_DRAWN : OUTLIER_AVOIDED;
            continue;
        }
        if (begins) /* What was counted while the load decided is not comparable. */
            n->attempts = n->failures = n->lead = 0;
        n->rank = draws && n->ready && place++ == random % in_use ? OUTLIER_DRAWN : OUTLIER_USUAL;
    }
}

void outlier_chosen(struct outliers *all, struct outlier *n, uint64_t now_us)
{
    list_each (other, struct outlier, link, &all->nodes)
        other->skipped += other->avoided;
    n->skipped = 0;
    n->tried_us = now_us;
    n->probe_due = false;
}

/* A node that has just joined has had no time to be late. */
static bool is_too_new(const struct outlier *other, const struct outlier *n, uint64_t wait_us, uint64_t now_us)
{
    return other->first_us > n->first_us + wait_us / 4 && now_us - other->first_us < 2 * wait_us;
}

/* Beside other clients, the failures that one client has more than all of them say nothing about the node. */
static bool stands_out(const struct outliers *all, const struct outlier *n, uint64_t wait_us, uint64_t now_us)
{
    uint32_t failures = all->has_others ? n->failures - n->lead : n->failures;
    if (failures < MARGIN || 100 * failures < SHARE_MIN_PERCENT * n->attempts || !n->ready)
        return false;
    const struct census c = census_of(all, now_us);
    uint32_t sound = 0;
    list_each (other, struct outlier, link, &all->nodes)
        sound += is_in_use(other) && other->attempts >= OTHERS_ATTEMPTS_MIN && !is_too_new(other, n, wait_us, now_us) &&
                 (failures - MARGIN) * other->attempts >= FACTOR * other->failures * n->attempts;
    return 2 * (c.avoided + 1) <= c.ready && 2 * sound + 1 >= c.ready;
}

static void count(struct outliers *all, struct outlier *n, const struct outlier_attempt *a)
{
    all->first_client = all->first_client ? all->first_client : a->client;
    all->has_others = all->has_others || a->client != all->first_client;
    if (a->end != OUTLIER_SUCCESS) {
        n->failures++;
        n->leader = n->lead ? n->leader : a->client;
        n->lead = a->client == n->leader ? n->lead + 1 : n->lead - 1;
    }
    if (++n->attempts >= ATTEMPTS_MAX) {
        n->attempts /= 2;
        n->failures /= 2;
        n->lead /= 2;
    }
}

/* A node that has failed often does not succeed twelve times in a row by chance. Its old failures would hide those of
 * another node for minutes. */
static bool has_recovered(const struct outlier *n)
{
    return (n->recent & ((1U << RECOVERED_SUCCESSES) - 1)) == 0 && n->failures >= SUSPECT_FAILURES &&
           RECOVERED_ONE_IN * n->failures + RECOVERED_SUCCESSES >= n->attempts;
}

void outlier_ended(struct outliers *all, struct outlier *n, const struct outlier_attempt *a, uint64_t now_us)
{
    bool is_late = a->end == OUTLIER_TIMEOUT, failed = is_late || a->end == OUTLIER_FAILURE;
    n->probe_due = n->avoided && !failed;
    if (a->end == OUTLIER_NEUTRAL)
        return;
    n->first_us = n->first_us ? n->first_us : a->begun_us;
    n->failed_us = failed ? now_us : n->failed_us;
    n->recent = (uint16_t)(n->recent << 1 | (failed && !is_late));
    n->fails_all = (n->recent & 0xff) == 0xff;
    if (n->avoided) {
        n->successes = failed ? 0 : (uint8_t)(n->successes + 1);
        if (n->successes >= RECOVERED_SUCCESSES)
            outlier_reset(n);
        return;
    }
    if (all->draws && a->begun_us <= all->draws_since_us)
        return;
    count(all, n, a);
    all->draws = all->draws && (failed || !has_recovered(n));
    if (!failed || (!all->draws && !is_late) || !stands_out(all, n, is_late ? now_us - a->begun_us : 0, now_us))
        return;
    n->avoided = true;
    n->percent = (uint8_t)(100 * n->failures / n->attempts);
    n->tried_us = now_us;
    n->skipped = 0;
}
