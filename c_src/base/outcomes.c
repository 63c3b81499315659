/*
 * outcomes.c: counts attempts in a sliding window, and judges them.
 *
 * Invariant: a page has one writer. Readers take no lock, so they bound every text that they copy, and a count may be
 * off by the attempts of one moment.
 */
#include "base/outcomes.h"

enum { ROWS = 2048, PROBES = 16, REASONS = 3, CLIENT_BITS = 256, LATE_STEPS = 4, BAD_KINDS = OUTCOME_COUNT - 1 };

/* The rule's numbers. A burst, as a deploy may cause, does not reach LASTING_STEPS. */
enum { LASTING_STEPS = 3, FAILED_PERCENT = 25, REFUSED_PERCENT = 90, REFUSED_MIN = 10 };

/* A set of clients, each of which sets one bit. Its size can be estimated from how many bits are set. */
struct clients {
    uint32_t words[CLIENT_BITS / 32];
};

struct step {
    uint32_t number, timed;
    uint64_t took_us;
    uint32_t counts[OUTCOME_COUNT];
    struct clients clients[OUTCOME_COUNT];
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

/* Releases share it during an upgrade, so another form needs another shared_region. The heads stand apart, so that a
 * search touches no page of an unused row. */
struct outcome_page {
    struct head {
        uint64_t key;
        uint32_t last[OUTCOME_COUNT]; /* last step with any attempt, and with each bad outcome */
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

uint64_t outcome_patience_us(const struct outcomes *o)
{
    return 3 * (o ? o->step_us : OUTCOME_STEP_US) / 2;
}

uint64_t outcome_window_us(const struct outcomes *o)
{
    return (OUTCOME_STEPS - 1) * o->step_us + o->timers->now_us % o->step_us;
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

static inline void count(struct step *step, enum outcome how, uint64_t client)
{
    uint32_t bit = (uint32_t)(client * UINT64_C(0x9e3779b97f4a7c15) >> 56);
    _Static_assert(CLIENT_BITS == 1 << (64 - 56), "the top byte of the hash chooses the bit");
    step->counts[how]++;
    if (client)
        step->clients[how].words[bit / 32] |= UINT32_C(1) << bit % 32;
}

/* The other attempts have metrics of their own, or their success is only a step on the way. */
static bool is_in_totals(enum attempt_kind kind, enum outcome how)
{
    if (how == OUTCOME_ABANDONED)
        return kind == ATTEMPT_CALL || kind == ATTEMPT_PAGE;
    return kind == ATTEMPT_CONNECT || kind == ATTEMPT_JOIN ||
           (how != OUTCOME_OK && (kind == ATTEMPT_CONNECTION || kind == ATTEMPT_TOPIC || kind == ATTEMPT_EVENT ||
                                  kind == ATTEMPT_CHANNEL || kind == ATTEMPT_SOCKET || kind == ATTEMPT_SESSION));
}

/* Kept out of line, so that the usual case below saves no registers. Returns NULL if the table has no room. */
__attribute__((noinline)) static struct step *add_slowly(const struct outcomes *o, const struct attempt *a,
                                                         enum outcome how, const char *reason)
{
    uint64_t key = a->key ? a->key : attempt_key(a);
    struct outcome_page *page = &o->pages[o->own];
    if (o->socket_totals && is_in_totals(a->kind, how))
        o->socket_totals[how]++;
    uint32_t now = step_now(o), i = find(page, key);
    if (i == ROWS && (i = add_row(page, a, key, now)) == ROWS)
        return NULL;
    struct step *step = &page->rows[i].steps[now % OUTCOME_STEPS];
    if (step->number != now) {
        *step = (struct step){.number = now};
        page->heads[i].last[OUTCOME_OK] = now;
    }
    count(step, how, a->client);
    if (how != OUTCOME_OK) {
        page->heads[i].last[how] = now;
        add_reason(page->rows[i].reasons[how - 1], reason, now);
    }
    return step;
}

/* Nearly every call and page succeeds, brings its key, and finds its row in the first place with the step begun. */
static inline struct step *add(const struct outcomes *o, const struct attempt *a, enum outcome how, const char *reason)
{
    uint64_t key = a->key;
    struct outcome_page *page = &o->pages[o->own];
    const struct head *head = &page->heads[key % ROWS];
    uint32_t now = step_now(o);
    if (how != OUTCOME_OK || a->kind < ATTEMPT_REQUEST || !key || head->key != key || head->last[OUTCOME_OK] != now)
        return add_slowly(o, a, how, reason);
    struct step *step = &page->rows[key % ROWS].steps[now % OUTCOME_STEPS];
    count(step, OUTCOME_OK, a->client);
    return step;
}

void outcome_add(const struct outcomes *o, const struct attempt *a, enum outcome how, const char *reason)
{
    if (o)
        (void)add(o, a, how, reason);
}

void outcome_add_timed(const struct outcomes *o, const struct attempt *a, enum outcome how, const char *reason,
                       uint64_t took_us)
{
    struct step *step = o ? add(o, a, how, reason) : NULL;
    if (!step)
        return;
    step->timed++;
    step->took_us += took_us;
}

void outcome_add_anonymous(const struct outcomes *o)
{
    if (o && o->socket_totals)
        o->socket_totals[OUTCOME_REFUSED]++;
}

/* ---- the sum of all workers ---- */

struct sum {
    uint64_t counts[OUTCOME_COUNT];
    uint64_t all[OUTCOME_STEPS], bad[OUTCOME_STEPS]; /* by age in steps */
    uint64_t timed, took_us;
    struct clients all_clients, bad_clients;
    uint32_t reason_weight;
    const char *reason;
};

static void merge_clients(struct clients *to, const struct clients *from)
{
    for (size_t i = 0; i < ARRAY_SIZE(to->words); i++)
        to->words[i] |= from->words[i];
}

/* With n bits set, it takes CLIENT_BITS / (CLIENT_BITS - n) more clients on average to set another. */
static uint32_t count_clients(const struct clients *set)
{
    uint32_t bits = 0, thousandths = 0;
    for (size_t i = 0; i < ARRAY_SIZE(set->words); i++)
        bits += (uint32_t)__builtin_popcount(set->words[i]);
    for (uint32_t n = 0; n < bits; n++)
        thousandths += 1000 * CLIENT_BITS / (CLIENT_BITS - n);
    return thousandths / 1000 < OUTCOME_CLIENTS_MAX ? thousandths / 1000 : OUTCOME_CLIENTS_MAX;
}

static void merge_row(struct sum *sum, const struct row *row, enum outcome how, uint32_t now)
{
    for (const struct step *s = row->steps; s < row->steps + OUTCOME_STEPS; s++) {
        const uint32_t number = s->number, age = now > number ? now - number : 0;
        if (!is_recent(number, now))
            continue;
        for (enum outcome i = OUTCOME_OK; i < OUTCOME_COUNT; i++) {
            const uint32_t n = s->counts[i];
            sum->counts[i] += n;
            sum->all[age] += n;
            sum->bad[age] += i == how ? n : 0;
            merge_clients(&sum->all_clients, &s->clients[i]);
        }
        merge_clients(&sum->bad_clients, &s->clients[how]);
        sum->timed += s->timed;
        sum->took_us += s->took_us;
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

static uint64_t total_of(const struct sum *sum)
{
    uint64_t total = 0;
    for (int i = 0; i < OUTCOME_COUNT; i++)
        total += sum->counts[i];
    return total;
}

bool outcome_has_success(const struct outcomes *o, const struct attempt *a)
{
    return sum_of(o, attempt_key(a), OUTCOME_FAILED).counts[OUTCOME_OK] > 0;
}

/* ---- the rule ---- */

static bool is_too_many(enum outcome how, uint64_t bad, uint64_t all)
{
    return 100 * bad >= (how == OUTCOME_FAILED ? FAILED_PERCENT : REFUSED_PERCENT) * all;
}

static bool is_trouble(const struct sum *sum, enum outcome how)
{
    uint32_t steps = 0;
    for (int age = 0; age < OUTCOME_STEPS; age++)
        steps += sum->bad[age] > 0;
    return steps >= LASTING_STEPS && (how == OUTCOME_FAILED || sum->counts[how] >= REFUSED_MIN) &&
           is_too_many(how, sum->counts[how], total_of(sum));
}

static bool is_error(const struct sum *sum, enum outcome how)
{
    uint32_t hit = count_clients(&sum->bad_clients);
    return hit >= OUTCOME_MANY_CLIENTS && is_too_many(how, hit, count_clients(&sum->all_clients));
}

static uint64_t since_us(const struct outcomes *o, const struct sum *sum)
{
    uint64_t oldest = 0, now = o->timers->now_us / o->step_us;
    for (uint32_t age = 0; age < OUTCOME_STEPS; age++)
        oldest = sum->bad[age] && is_too_many(OUTCOME_FAILED, sum->bad[age], sum->all[age]) ? age : oldest;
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
                                       .is_error = is_error(&sum, how),
                                       .clients = count_clients(&sum.bad_clients),
                                       .bad = sum.counts[how],
                                       .total = total_of(&sum),
                                       .since_us = since_us(o, &sum)};
        copy_text(to->name, row->name, sizeof(to->name));
        copy_text(to->scope, row->scope, sizeof(to->scope));
        copy_text(to->reason, sum.reason, sizeof(to->reason));
        return true;
    }
    return false;
}

/* ---- the rows ---- */

static bool is_in_use_before(const struct outcomes *o, const struct outcome_page *end, uint64_t key)
{
    for (const struct outcome_page *page = o->pages; page < end; page++) {
        uint32_t i = find(page, key);
        if (i < ROWS && is_recent(page->heads[i].last[OUTCOME_OK], step_now(o)))
            return true;
    }
    return false;
}

bool outcome_next_row(const struct outcomes *o, uint32_t kinds, uint32_t *pos, struct outcome_row *to)
{
    for (uint32_t now = step_now(o); *pos < o->pages_count * ROWS;) {
        const struct outcome_page *page = &o->pages[*pos / ROWS];
        const struct head *head = &page->heads[*pos % ROWS];
        const struct row *row = &page->rows[(*pos)++ % ROWS];
        if (!is_recent(head->last[OUTCOME_OK], now) || !(kinds >> row->kind % 32 & 1) ||
            is_in_use_before(o, page, head->key))
            continue;
        const struct sum sum = sum_of(o, head->key, OUTCOME_FAILED);
        *to = (struct outcome_row){.kind = (enum attempt_kind)row->kind, .timed = sum.timed, .took_us = sum.took_us};
        memcpy(to->counts, sum.counts, sizeof(to->counts));
        copy_text(to->name, row->name, sizeof(to->name));
        copy_text(to->scope, row->scope, sizeof(to->scope));
        return true;
    }
    return false;
}
