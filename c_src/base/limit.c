/*
 * limit.c: see limit.h. It guards that no limit acts without being counted, and that a dry run counts and acts not.
 *
 * It does not know what a connection is, and measures nothing: who enforces a limit compares, and asks here only once
 * it is reached, so that the way of what is allowed does not lead through this file.
 */
#include "base/limit.h"

#include <stdio.h>

#include "base/map.h"
#include "base/outcomes.h"
#include "base/recent_failures.h"

enum { SHOWN_WINDOWS = 3, MANY_ADDRESSES = 10 };

const struct limit_row limit_rows[LIMIT_END] = {
#define X(id, option, value, answer, notice)                                                                           \
    {option, value, METRIC_LIMIT_##id, answer, LIMIT_##id, LIMIT_##notice, NULL},
    LIMIT_ROWS(X)
#undef X
#define X(id, like, setting, answer, notice, remedy)                                                                   \
    [LIMIT_##id] = {setting, 0, METRIC_LIMIT_##like, answer, LIMIT_##like, LIMIT_##notice, remedy},
        LIMIT_OTHER_ROWS(X)
#undef X
};

void limit_init(struct client_limits *l, struct metrics *m)
{
    *l = (struct client_limits){.metrics = m, .users_are_ids = true};
    for (unsigned i = 0; i < LIMIT_COUNT; i++)
        l->value[i] = limit_rows[i].fallback;
    limit_ready(l);
}

void limit_ready(struct client_limits *l)
{
    static const struct {
        enum limit limit;
        uint32_t burst_s;
    } rates[] = {
        {LIMIT_ADDRESS_CONNECTS, LIMIT_ADDRESS_BURST_S},
        {LIMIT_CONNECTS, LIMIT_BURST_S},
        {LIMIT_MESSAGES, LIMIT_BURST_S},
        {LIMIT_BYTES, LIMIT_BURST_S},
        {LIMIT_ADDRESS_BYTES, LIMIT_BURST_S},
        {LIMIT_JOINS, LIMIT_BURST_S},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rates); i++) {
        uint32_t per_s = l->value[rates[i].limit];
        l->rate[rates[i].limit] = token_rate_make(per_s, (uint64_t)per_s * rates[i].burst_s);
    }
}

enum limit limit_by_option(struct slice option)
{
    unsigned i = 0;
    for (; i < LIMIT_COUNT; i++) {
        const char *name = limit_rows[i].option, *dot = strrchr(name, '.');
        if (slice_is(option, name) || slice_is(option, dot + 1))
            break;
    }
    return (enum limit)i;
}

static uint64_t window_us(const struct client_limits *l)
{
    return OUTCOME_STEPS * (l->metrics->outcomes ? l->metrics->outcomes->step_us : OUTCOME_STEP_US);
}

/* An IPv6 address stands for its network, as far as its text shows that. */
static uint64_t hash_of_peer(struct slice peer)
{
    size_t len = 0;
    for (unsigned colons = 0; len < peer.len && colons < 4; len++)
        colons += peer.ptr[len] == ':';
    return len ? hash_bytes(peer.ptr, len) : 0;
}

/* seen has size bytes, and a bit for each address of the window. */
static void count_address(struct limit_window *w, uint64_t window, uint8_t *seen, size_t size, uint64_t hash)
{
    uint64_t now_us = clock_now_us();
    size_t bit = hash % (size * 8);
    if (now_us - w->start_us >= window) {
        *w = (struct limit_window){now_us, 0, now_us - w->start_us < 2 * window ? w->addresses : 0};
        memset(seen, 0, size);
    }
    w->addresses += !(seen[bit / 8] & 1U << bit % 8);
    seen[bit / 8] |= (uint8_t)(1U << bit % 8);
}

static uint32_t addresses_of(const struct limit_window *w, uint64_t window, uint64_t now_us)
{
    uint32_t before = now_us - w->start_us < window ? w->addresses_before : 0;
    return w->addresses > before ? w->addresses : before;
}

void limit_note_client(struct client_limits *l, struct slice peer)
{
    count_address(&l->clients, window_us(l), l->clients_seen, sizeof(l->clients_seen), hash_of_peer(peer));
}

static void remember(struct limit_refusals *r, uint64_t window, const struct limit_hit *hit)
{
    uint64_t now_us = clock_now_us();
    count_address(&r->window, window, r->seen, sizeof(r->seen), hit->peer.len ? hash_of_peer(hit->peer) : hit->address);
    r->count = now_us - r->last_us < SHOWN_WINDOWS * window ? r->count + 1 : 1;
    r->last_us = now_us;
    slice_cstr(hit->subject, r->subject, sizeof(r->subject));
}

bool limit_judge(const struct client_limits *l, enum limit which, struct limit_verdict *to)
{
    const struct limit_refusals *r = &l->refusals[which];
    uint64_t now_us = clock_now_us(), window = window_us(l);
    if (!r->last_us || now_us - r->last_us >= SHOWN_WINDOWS * window)
        return false;
    uint64_t held = l->metrics->value[METRIC_CLIENT_ADDRESSES];
    uint64_t came = now_us - l->clients.start_us < 2 * window ? addresses_of(&l->clients, window, now_us) : 0;
    *to = (struct limit_verdict){r->count, addresses_of(&r->window, window, now_us), false, r->subject};
    to->hits_most = now_us - r->last_us < window && to->addresses >= MANY_ADDRESSES &&
                    UINT64_C(4) * to->addresses >= 3 * (held > came ? held : came);
    return true;
}

/* The options that answer with a status refuse a connection. No client is told from another there, so one address
 * cannot raise an error. */
static void count_refusal(const struct metrics *m, enum limit which, const struct limit_hit *hit)
{
    const struct limit_row *row = &limit_rows[which];
    char reason[160];
    bool is_failure = row->answer[0] == '5', has_status = is_failure || row->answer[0] == '4';
    snprintf(reason, sizeof(reason), "%s%s, because %s%s is reached", has_status ? "status " : "", row->answer,
             which < LIMIT_COUNT ? "" : "the limit ", row->option);
    const struct failure_texts texts = {
        .class = SLICE_LIT("limit"), .service = hit->subject, .function = hit->peer, .reason = slice_str(reason)};
    (is_failure ? recent_failure_add : recent_refusal_add)(m->failures, &texts);
    if (has_status && (which < LIMIT_COUNT || which == LIMIT_HEADER_BYTES))
        outcome_add(m->outcomes, &(struct attempt){.kind = ATTEMPT_CONNECTION},
                    is_failure ? OUTCOME_FAILED : OUTCOME_REFUSED, reason);
}

bool limit_report(struct client_limits *l, enum limit which, const struct limit_hit *hit)
{
    const struct limit_row *row = &limit_rows[which];
    bool dry_run = row->dry_run != LIMIT_OTHER && l->dry_run[row->dry_run];
    uint64_t suppressed;
    metric_inc(l->metrics, row->counter);
    l->metrics->in_dry_run[row->counter] += dry_run;
    if (!dry_run && row->notice != LIMIT_LOGS) {
        count_refusal(l->metrics, which, hit);
        remember(&l->refusals[which], window_us(l), hit);
    }
    if (log_enabled(LOG_INFO) && log_limit_pass(&l->log[which], &suppressed))
        log_write(LOG_INFO, "limits", "limit reached",
                  "limit=\"%s\" dry_run=%s answer=\"%s\" conn=%u peer=%s subject=%s hint=\"%s\" suppressed=%llu",
                  row->option, dry_run ? "true" : "false", row->answer, hit->conn, log_text(hit->peer),
                  hit->subject.len ? log_text(hit->subject) : NULL, row->remedy, (unsigned long long)suppressed);
    return !dry_run;
}

bool limit_refuse(struct client_limits *l, enum limit which, uint32_t conn, struct slice peer)
{
    return limit_report(l, which, &(struct limit_hit){.conn = conn, .peer = peer});
}
