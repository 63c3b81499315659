/*
 * outcomes.c: counts attempts in a sliding window, and judges them.
 *
 * Invariant: a page has one writer. Readers take no lock, so they bound every text that they copy, and a count may be
 * off by the attempts of one moment.
 */
#include "base/outcomes.h"

enum { ROWS = 1024, PROBES = 16, REASONS = 3, CLIENTS = 2, LATE_STEPS = 4, BAD_KINDS = OUTCOME_COUNT - 1 };

/* The rule's numbers. A burst, as a deploy may cause, does not reach LASTING_STEPS. */
enum { LASTING_STEPS = 3, FEW_FAILURES = 3, MANY_ATTEMPTS = 10 };

struct tally {
    uint32_t client, count;
};

struct step {
    uint32_t number;
    uint32_t counts[OUTCOME_COUNT];
    struct tally clients[BAD_KINDS][CLIENTS]; /* the first clients with a bad outcome, among which a flood is found */
};

struct reason {
    uint32_t step, weight; /* weight as of that step */
    char text[OUTCOME_REASON_BYTES];
};

struct row {
    struct step steps[OUTCOME_STEPS];
    uint32_t kind;
    char name[OUTCOME_NAME_BYTES], scope[OUTCOME_NAME_BYTES];
    struct reason reasons[BAD_KINDS][REASONS];
};

/* Releases share it during an upgrade: see LAYOUT in shared_memory.c. The heads stand apart, so that a search touches
 * no page of an unused row. */
struct outcome_page {
    struct head {
        uint64_t key;
        uint32_t last[OUTCOME_COUNT]; /* last step with any attempt, with a refusal, and with a failure */
    } heads[ROWS];
    struct row rows[ROWS];
};

size_t outcome_pages_size(uint32_t count)
{
    return count * sizeof(struct outcome_page);
}

uint64_t outcome_late_us(const struct outcomes *o)
{
    return LATE_STEPS * (o ? o->step_us : OUTCOME_STEP_US);
}

static uint64_t mix(uint64_t hash, uint64_t word)
{
    hash = (hash ^ word) * UINT64_C(0x9e3779b97f4a7c15);
    return hash ^ hash >> 32;
}

/* All workers must get the same hash, and no client chooses the text. */
static uint64_t mix_text(uint64_t hash, struct slice text)
{
    uint64_t word = 0;
    if (text.len < sizeof(word)) {
        for (size_t i = 0; i < text.len; i++)
            word = word << 8 | (uint8_t)text.ptr[i];
        return mix(hash + text.len, word);
    }
    for (size_t at = 0; at + sizeof(word) < text.len; at += sizeof(word)) {
        memcpy(&word, text.ptr + at, sizeof(word));
        hash = mix(hash, word);
    }
    memcpy(&word, text.ptr + text.len - sizeof(word), sizeof(word));
    return mix(hash + text.len, word);
}

uint64_t attempt_key(const struct attempt *a)
{
    uint64_t key = mix_text(mix(1, a->kind), a->name);
    return (a->scope.len ? mix_text(key, a->scope) : key) | UINT64_C(1) << 63;
}

/* The numbers begin above the window, so that zeroed memory is outside it. */
static uint32_t step_now(const struct outcomes *o)
{
    return (uint32_t)(o->timers->now_us / o->step_us) + 2 * OUTCOME_STEPS;
}

/* Another worker's clock may be a step ahead. */
static bool is_recent(uint32_t step, uint32_t now)
{
    return now + 1 - step <= OUTCOME_STEPS;
}

static uint32_t find(const struct outcome_page *page, uint64_t key)
{
    for (uint32_t i = 0; i < PROBES; i++)
        if (page->heads[(key + i) % ROWS].key == key)
            return (uint32_t)((key + i) % ROWS);
    return ROWS;
}

/* ---- counting ---- */

static uint32_t add_row(struct outcome_page *page, const struct attempt *a, uint64_t key, uint32_t now)
{
    for (uint32_t probe = 0; probe < PROBES; probe++) {
        uint32_t i = (uint32_t)((key + probe) % ROWS);
        struct row *row = &page->rows[i];
        if (is_recent(page->heads[i].last[OUTCOME_OK], now))
            continue;
        row->kind = a->kind;
        slice_cstr(a->name, row->name, sizeof(row->name));
        slice_cstr(a->scope, row->scope, sizeof(row->scope));
        page->heads[i].key = key; /* All that the row had counted is outside the window. */
        return i;
    }
    return ROWS;
}

static uint32_t weight_of(const struct reason *r, uint32_t now)
{
    if (!is_recent(r->step, now))
        return 0;
    return now > r->step ? r->weight >> (now - r->step) / 2 : r->weight;
}

/* A new reason replaces the rarest one, so a frequent one stays. */
static void add_reason(struct reason *all, const char *text, uint32_t now)
{
    struct reason *r = NULL, *rarest = all;
    for (struct reason *it = all; !r && it < all + REASONS; it++) {
        r = strncmp(it->text, text, sizeof(it->text) - 1) == 0 ? it : NULL;
        rarest = weight_of(it, now) < weight_of(rarest, now) ? it : rarest;
    }
    if (!r) {
        r = rarest;
        r->weight = 0;
        slice_cstr(slice_str(text), r->text, sizeof(r->text));
    }
    r->weight = weight_of(r, now) + 1;
    if (now - r->step >= 2) /* The weight halves every two steps. */
        r->step = now;
}

static void add_client(struct tally *all, uint64_t client)
{
    uint32_t id = (uint32_t)(client ^ client >> 32);
    for (struct tally *t = all; t < all + CLIENTS; t++) {
        if (t->count && t->client != id)
            continue;
        *t = (struct tally){id, t->count + 1};
        return;
    }
}

/* The other attempts have counters of their own, and a success of the last three kinds is only a step on the way. */
static bool is_in_totals(enum attempt_kind kind, enum outcome how)
{
    return kind == ATTEMPT_CONNECT || kind == ATTEMPT_JOIN ||
           (how != OUTCOME_OK && (kind == ATTEMPT_CONNECTION || kind == ATTEMPT_TOPIC || kind == ATTEMPT_EVENT));
}

/* Kept out of line, so that the usual case below saves no registers. */
__attribute__((noinline)) static void add(const struct outcomes *o, const struct attempt *a, enum outcome how,
                                          const char *reason)
{
    uint64_t key = a->key ? a->key : attempt_key(a);
    struct outcome_page *page = &o->pages[o->own];
    if (o->socket_totals && is_in_totals(a->kind, how))
        o->socket_totals[how]++;
    uint32_t now = step_now(o), i = find(page, key);
    if (i == ROWS && (i = add_row(page, a, key, now)) == ROWS)
        return;
    struct step *step = &page->rows[i].steps[now % OUTCOME_STEPS];
    if (step->number != now) {
        *step = (struct step){.number = now};
        page->heads[i].last[OUTCOME_OK] = now;
    }
    step->counts[how]++;
    if (how == OUTCOME_OK)
        return;
    page->heads[i].last[how] = now;
    add_client(step->clients[how - 1], a->client);
    add_reason(page->rows[i].reasons[how - 1], reason, now);
}

/* Nearly every call succeeds, brings its key, and finds its row in the first place with the step begun. */
void outcome_add(const struct outcomes *o, const struct attempt *a, enum outcome how, const char *reason)
{
    if (!o)
        return;
    uint64_t key = a->key;
    struct outcome_page *page = &o->pages[o->own];
    const struct head *head = &page->heads[key % ROWS];
    uint32_t now = step_now(o);
    if (how == OUTCOME_OK && a->kind >= ATTEMPT_REQUEST && key && head->key == key && head->last[OUTCOME_OK] == now)
        page->rows[key % ROWS].steps[now % OUTCOME_STEPS].counts[OUTCOME_OK]++;
    else
        add(o, a, how, reason);
}

/* ---- the sum of all workers ---- */

struct sum {
    uint64_t counts[OUTCOME_COUNT];
    uint64_t ok[OUTCOME_STEPS], bad[OUTCOME_STEPS]; /* by age in steps */
    struct tally clients[8];                        /* candidates for the busiest client */
    uint32_t reason_weight;
    const char *reason;
};

static void merge_client(struct sum *sum, struct tally t)
{
    struct tally *least = sum->clients;
    for (struct tally *it = sum->clients; it < sum->clients + ARRAY_SIZE(sum->clients); it++) {
        if (it->count && it->client == t.client) {
            it->count += t.count;
            return;
        }
        least = it->count < least->count ? it : least;
    }
    if (t.count > least->count)
        *least = t;
}

static void merge_row(struct sum *sum, const struct row *row, enum outcome how, uint32_t now)
{
    for (const struct step *it = row->steps; it < row->steps + OUTCOME_STEPS; it++) {
        const struct step s = *it;
        if (!is_recent(s.number, now))
            continue;
        uint32_t age = now > s.number ? now - s.number : 0;
        for (int i = 0; i < OUTCOME_COUNT; i++)
            sum->counts[i] += s.counts[i];
        sum->ok[age] += s.counts[OUTCOME_OK];
        sum->bad[age] += s.counts[how];
        for (int i = 0; i < CLIENTS; i++)
            merge_client(sum, s.clients[how - 1][i]);
    }
    for (const struct reason *r = row->reasons[how - 1]; r < row->reasons[how - 1] + REASONS; r++) {
        uint32_t weight = is_recent(r->step, now) ? weight_of(r, now) + 1 : 0;
        if (weight > sum->reason_weight) {
            sum->reason_weight = weight;
            sum->reason = r->text;
        }
    }
}

static struct sum sum_of(const struct outcomes *o, uint64_t key, enum outcome how)
{
    struct sum sum = {.reason = ""};
    for (const struct outcome_page *page = o->pages; page < o->pages + o->pages_count; page++) {
        uint32_t i = find(page, key);
        if (i < ROWS)
            merge_row(&sum, &page->rows[i], how, step_now(o));
    }
    return sum;
}

/* ---- the rule ---- */

static bool is_trouble(const struct sum *sum, enum outcome how)
{
    uint64_t ok = sum->counts[OUTCOME_OK], bad = sum->counts[how];
    uint32_t steps = 0;
    for (int age = 0; age < OUTCOME_STEPS; age++)
        steps += sum->bad[age] > 0;
    if (steps < LASTING_STEPS)
        return false;
    return how == OUTCOME_FAILED ? bad >= FEW_FAILURES && bad > ok : bad >= MANY_ATTEMPTS && bad >= 9 * ok;
}

/* Connects, joins and events are left out, because the sound clients may all have connected long ago. */
static bool may_be_broken(enum attempt_kind kind)
{
    return kind == ATTEMPT_CALL || kind == ATTEMPT_PAGE || kind == ATTEMPT_CALL_ON_NODE || kind == ATTEMPT_PAGE_ON_NODE;
}

/* An error must hold without the client that has most of the bad outcomes. */
static bool is_error(const struct sum *sum, enum attempt_kind kind, enum outcome how)
{
    uint64_t ok = sum->counts[OUTCOME_OK], bad = sum->counts[how], busiest = 0;
    for (size_t i = 0; i < ARRAY_SIZE(sum->clients); i++)
        busiest = sum->clients[i].count > busiest ? sum->clients[i].count : busiest;
    uint64_t others = bad > busiest ? bad - busiest : 0;
    if (bad < MANY_ATTEMPTS)
        return false;
    if (how == OUTCOME_REFUSED)
        return others >= FEW_FAILURES && others >= 19 * ok;
    return (others >= FEW_FAILURES && 3 * others >= ok) || (ok == 0 && may_be_broken(kind));
}

static uint64_t since_us(const struct outcomes *o, const struct sum *sum)
{
    uint64_t oldest = 0, now = o->timers->now_us / o->step_us;
    for (uint32_t age = 0; age < OUTCOME_STEPS; age++)
        oldest = sum->bad[age] && sum->bad[age] >= sum->ok[age] ? age : oldest;
    return (now > oldest ? now - oldest : 0) * o->step_us;
}

/* A reason may quote a client, and is shown in terminals. */
static void copy_text(char *to, const char *from, size_t size)
{
    slice_cstr(slice_make(from, strnlen(from, size - 1)), to, size);
    for (; *to; to++)
        if (*to < ' ' || *to > '~')
            *to = '?';
}

bool outcome_next_verdict(const struct outcomes *o, enum outcome how, uint32_t *pos, struct outcome_verdict *to)
{
    const struct outcome_page *page = &o->pages[o->own];
    for (uint32_t now = step_now(o); *pos < ROWS;) {
        const struct head *head = &page->heads[*pos];
        const struct row *row = &page->rows[(*pos)++];
        if (!is_recent(head->last[how], now))
            continue;
        const struct sum sum = sum_of(o, head->key, how);
        if (!is_trouble(&sum, how))
            continue;
        *to = (struct outcome_verdict){.key = head->key,
                                       .kind = (enum attempt_kind)row->kind,
                                       .is_error = is_error(&sum, (enum attempt_kind)row->kind, how),
                                       .bad = sum.counts[how],
                                       .total = sum.counts[OUTCOME_OK] + sum.counts[OUTCOME_REFUSED] +
                                                sum.counts[OUTCOME_FAILED],
                                       .since_us = since_us(o, &sum)};
        copy_text(to->name, row->name, sizeof(to->name));
        copy_text(to->scope, row->scope, sizeof(to->scope));
        copy_text(to->reason, sum.reason, sizeof(to->reason));
        return true;
    }
    return false;
}
