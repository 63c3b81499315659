/*
 * outcomes.c: counts attempts in a sliding window, and judges them.
 *
 * Invariant: a page has one writer. Readers take no lock, so they bound every text that they copy, and a count may be
 * off by the attempts of one moment.
 */
#include "base/outcomes.h"

enum { ROWS = 2048, PROBES = 16, REASONS = 3, CLIENT_BITS = 256, LATE_STEPS = 4, BAD_KINDS = OUTCOME_COUNT - 1 };

/* The rule's numbers. A burst, as a deploy may cause, does not reach LASTING_STEPS. */
enum { LASTING_STEPS = 3, REFUSED_MIN = 10 };
enum { CRASHED_PERCENT = 5, FAILED_PERCENT = 25, ABANDONED_PERCENT = 66, REFUSED_PERCENT = 90 };

/* The longest pause is enough for a job that runs each minute. */
enum { BURST_MIN = 3, BURST_PAUSE_STEPS = 35, BURST_ROWS = 16 };

enum { MARK_STEPS = 127, MARK_BAD = 128, BLAMED_NODES = 3, BLAME_HALF_LIFE_STEPS = 30 };

/* A set of clients, each of which sets one bit. Its size can be estimated from how many bits are set. */
struct clients {
    uint32_t words[CLIENT_BITS / 32];
};

struct step {
    uint32_t number, timed;
    uint64_t took_us;
    uint64_t failed_nodes; /* a bit for each */
    uint32_t counts[OUTCOME_COUNT];
    uint32_t repeated; /* failures of lasting attempts that have failed again since */
    struct clients clients[OUTCOME_COUNT];
};

struct reason {
    uint32_t step, weight; /* weight as of that step */
    char text[OUTCOME_REASON_BYTES];
};

/* The nodes of a row's failures, since it last had a window without any. A small site has too few in one window. */
struct blame {
    uint32_t halved, total; /* the step in which the counts were halved; all failures */
    struct blamed {
        uint32_t count;
        char name[OUTCOME_NAME_BYTES];
    } nodes[BLAMED_NODES];
};

struct row {
    struct step steps[OUTCOME_STEPS];
    uint32_t kind;
    char name[OUTCOME_NAME_BYTES], scope[OUTCOME_NAME_BYTES];
    struct reason reasons[BAD_KINDS][REASONS];
    struct blame blame;
};

/* What one worker remembers of a row whose failures come in bursts. */
struct bursts {
    struct outcome_verdict last;
    uint64_t nodes;     /* burst_nodes of them all */
    uint64_t period_us; /* time between the last two */
    uint32_t count;
};

/* Releases share it during an upgrade, so another form needs another shared_region. The heads stand apart, so that a
 * search touches no page of an unused row. */
struct outcome_page {
    struct head {
        uint64_t key;
        uint32_t last[OUTCOME_COUNT]; /* last step with any attempt, and with each bad outcome */
    } heads[ROWS];
    struct bursts bursts[BURST_ROWS];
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

uint64_t outcome_push_timeout_us(const struct outcomes *o)
{
    return 5 * (o ? o->step_us : OUTCOME_STEP_US);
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

/* A new node replaces the rarest one, so no count is too high. */
static void add_blame(struct blame *b, struct slice node, uint32_t now)
{
    const bool halves = now - b->halved >= BLAME_HALF_LIFE_STEPS;
    struct blamed fresh = {0}, *found = NULL, *rarest = b->nodes;
    slice_cstr(node, fresh.name, sizeof(fresh.name));
    for (struct blamed *it = b->nodes; it < b->nodes + BLAMED_NODES; it++) {
        it->count >>= halves;
        found = strcmp(it->name, fresh.name) == 0 ? it : found;
        rarest = it->count < rarest->count ? it : rarest;
    }
    if (!found)
        *(found = rarest) = fresh;
    found->count++;
    b->total = (b->total >> halves) + 1;
    b->halved = halves ? now : b->halved;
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
    if (how == OUTCOME_FAILED) {
        if (!is_recent(page->heads[i].last[how], now))
            page->rows[i].blame = (struct blame){.halved = now};
        add_blame(&page->rows[i].blame, a->node, now);
        step->failed_nodes |= UINT64_C(1) << mix_text(1, a->node) % 64;
    }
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

static void take_back(struct outcome_page *page, uint64_t key, uint32_t number, bool was_bad)
{
    const uint32_t i = find(page, key);
    struct step *step = i < ROWS ? &page->rows[i].steps[number % OUTCOME_STEPS] : NULL;
    if (!step || step->number != number)
        return;
    if (was_bad)
        step->repeated += step->repeated < step->counts[OUTCOME_FAILED];
    else
        step->counts[OUTCOME_OK] -= step->counts[OUTCOME_OK] > 0;
}

void outcome_renew(const struct outcomes *o, const struct attempt *a, enum outcome how, const char *reason,
                   outcome_mark *mark)
{
    if (!o)
        return;
    const uint32_t now = step_now(o), age = (now + MARK_STEPS + 1 - *mark % MARK_BAD) % MARK_STEPS;
    const bool is_counted = *mark && age < OUTCOME_STEPS, was_bad = *mark & MARK_BAD;
    if (how == OUTCOME_OK && is_counted && (was_bad || age == 0))
        return;
    struct attempt keyed = *a;
    keyed.key = attempt_key(a);
    if (is_counted)
        take_back(&o->pages[o->own], keyed.key, now - age, was_bad);
    outcome_add(o, &keyed, how, reason);
    *mark = (outcome_mark)(now % MARK_STEPS + 1 + (how == OUTCOME_OK ? 0 : MARK_BAD));
}

uint32_t outcome_walk_due(const struct outcomes *o, struct outcome_walk *walk, uint32_t count)
{
    if (!o)
        return 0;
    const uint64_t round_us = OUTCOME_STEPS / 2 * o->step_us, passed_us = o->timers->now_us - walk->at_us;
    walk->at_us = o->timers->now_us;
    return passed_us < round_us ? (uint32_t)((count * passed_us + round_us - 1) / round_us) : count;
}

void outcome_add_anonymous(const struct outcomes *o)
{
    if (o && o->socket_totals)
        o->socket_totals[OUTCOME_REFUSED]++;
}

/* ---- the sum of all workers ---- */

struct sum {
    uint64_t counts[OUTCOME_COUNT];
    uint64_t all[OUTCOME_STEPS], bad[OUTCOME_STEPS], failed_nodes[OUTCOME_STEPS]; /* by age in steps */
    uint64_t timed, took_us, repeated;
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
        sum->repeated += how == OUTCOME_FAILED ? s->repeated : 0;
        sum->failed_nodes[age] |= s->failed_nodes;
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

/* A socket that the gateway closes is lost like one that crashes. Each visitor leaves its last long poll, and that is a
 * larger share of a route than of all pages. */
static bool is_too_many(enum attempt_kind kind, enum outcome how, uint64_t bad, uint64_t all)
{
    if (how == OUTCOME_FAILED || kind == ATTEMPT_SOCKET)
        return 100 * bad >= FAILED_PERCENT * all;
    return 100 * bad >= (how == OUTCOME_ABANDONED && kind != ATTEMPT_ROUTE ? ABANDONED_PERCENT : REFUSED_PERCENT) * all;
}

/* The gateway cannot tell which of the open channels a crash could have hit: perhaps only the new ones, or those that
 * save. So a smaller share is a warning, if it is of many clients. */
static bool do_many_crash(const struct outcome_verdict *v)
{
    return (v->kind == ATTEMPT_CHANNEL || v->kind == ATTEMPT_CHANNEL_IN_USE || v->kind == ATTEMPT_SOCKET) &&
           v->clients >= OUTCOME_MANY_CLIENTS && 100 * v->bad >= CRASHED_PERCENT * v->total;
}

static void find_times(const struct outcomes *o, const struct sum *sum, struct outcome_verdict *v)
{
    const uint64_t now = o->timers->now_us / o->step_us;
    uint32_t steps = 0;
    v->since_us = now * o->step_us;
    for (uint32_t age = 0; age < OUTCOME_STEPS && age <= now; age++) {
        const uint64_t bad = sum->bad[age], at_us = (now - age) * o->step_us;
        steps += bad > 0;
        if (bad && is_too_many(v->kind, OUTCOME_FAILED, bad, sum->all[age]))
            v->since_us = at_us;
        if (!v->burst_us && bad >= BURST_MIN && 4 * bad >= v->bad) {
            v->burst_us = at_us;
            v->burst_nodes = sum->failed_nodes[age];
        }
    }
    v->is_lasting = steps >= LASTING_STEPS;
}

/* The texts are shown in terminals, which also obey U+0080 to U+009F. */
static void copy_text(char *to, const char *from, size_t size)
{
    slice_cstr(slice_make(from, strnlen(from, size - 1)), to, size);
    for (uint8_t *at = (uint8_t *)to; *at; at++) {
        if (at[0] == 0xc2 && at[1] >= 0x80 && at[1] < 0xa0)
            at[0] = at[1] = '?';
        else if (*at < ' ' || *at == 0x7f)
            *at = '?';
    }
}

/* The node must have twice the failures of all others, and lead by three standard deviations. */
static void find_node(const struct outcomes *o, const struct blame *own, struct outcome_verdict *v)
{
    const struct blamed *first = own->nodes;
    uint64_t its = 0, total = 0;
    for (const struct blamed *it = own->nodes; it < own->nodes + BLAMED_NODES; it++)
        first = it->count > first->count ? it : first;
    for (const struct outcome_page *page = o->pages; page < o->pages + o->pages_count; page++) {
        const uint32_t i = find(page, v->key);
        if (i == ROWS || !is_recent(page->heads[i].last[OUTCOME_FAILED], step_now(o)))
            continue;
        const struct blame *b = &page->rows[i].blame;
        total += b->total;
        for (const struct blamed *it = b->nodes; it < b->nodes + BLAMED_NODES; it++)
            its += strncmp(it->name, first->name, sizeof(it->name)) == 0 ? it->count : 0;
    }
    if (3 * its >= 2 * total && (2 * its - total) * (2 * its - total) >= 9 * total)
        copy_text(v->node, first->name, sizeof(v->node));
}

/* Returns false if the row at that place of the own page has no verdict. */
static bool judge(const struct outcomes *o, uint32_t place, enum outcome how, struct outcome_verdict *to)
{
    const uint64_t key = o->pages[o->own].heads[place].key;
    const struct row *row = &o->pages[o->own].rows[place];
    const enum attempt_kind kind = (enum attempt_kind)row->kind;
    const struct sum sum = sum_of(o, key, how);
    if (sum.counts[how] < (how == OUTCOME_FAILED ? BURST_MIN : REFUSED_MIN) || sum.counts[how] <= sum.repeated)
        return false;
    *to = (struct outcome_verdict){
        .key = key, .kind = kind, .bad = sum.counts[how] - sum.repeated, .total = total_of(&sum) - sum.repeated};
    to->clients = count_clients(&sum.bad_clients);
    if (is_too_many(kind, how, to->bad, to->total))
        to->is_error =
            to->clients >= OUTCOME_MANY_CLIENTS && is_too_many(kind, how, to->clients, count_clients(&sum.all_clients));
    else if (!do_many_crash(to))
        return false;
    to->clients = to->clients < to->bad ? to->clients : (uint32_t)to->bad;
    find_times(o, &sum, to);
    if (how == OUTCOME_FAILED)
        find_node(o, &row->blame, to);
    copy_text(to->name, row->name, sizeof(to->name));
    copy_text(to->scope, row->scope, sizeof(to->scope));
    copy_text(to->reason, sum.reason, sizeof(to->reason));
    return true;
}

/* A deploy has a burst for each node, so only one that returns to a node counts. */
static void note_burst(const struct outcomes *o, struct bursts *seen, const struct outcome_verdict *v)
{
    struct bursts *b = NULL;
    for (struct bursts *it = seen; it < seen + BURST_ROWS; it++)
        b = it->last.key == v->key || (!b && !it->count) ? it : b;
    if (!b || !v->burst_us || v->burst_us < b->last.burst_us)
        return;
    const uint64_t pause_us = v->burst_us - b->last.burst_us;
    if (!b->count || (pause_us >= LASTING_STEPS * o->step_us && (b->nodes & v->burst_nodes))) {
        b->count++;
        b->period_us = pause_us;
    }
    b->nodes |= v->burst_nodes;
    b->last = *v;
    b->last.is_lasting = false;
}

static bool has_verdict(const struct buf *found, uint64_t key)
{
    const struct outcome_verdict *all = (const void *)found->data;
    for (size_t i = 0; i < found->len / sizeof(*all); i++)
        if (all[i].key == key)
            return true;
    return false;
}

/* A trouble that comes back stays one until its next burst is overdue, or no alert would see it last. */
void outcome_find_troubles(const struct outcomes *o, enum outcome how, struct buf *out)
{
    struct bursts *seen = o->pages[o->own].bursts;
    struct outcome_verdict v;
    for (uint32_t i = 0, now = step_now(o); i < ROWS; i++) {
        if (!is_recent(o->pages[o->own].heads[i].last[how], now) || !judge(o, i, how, &v))
            continue;
        if (how == OUTCOME_FAILED)
            note_burst(o, seen, &v);
        if (v.is_lasting)
            buf_add(out, &v, sizeof(v));
    }
    for (struct bursts *b = seen; how == OUTCOME_FAILED && b < seen + BURST_ROWS; b++) {
        const uint64_t idle_us = o->timers->now_us - b->last.burst_us;
        if (b->count && idle_us > BURST_PAUSE_STEPS * o->step_us)
            *b = (struct bursts){0};
        if (b->count >= LASTING_STEPS && idle_us <= b->period_us + LASTING_STEPS * o->step_us &&
            !has_verdict(out, b->last.key))
            buf_add(out, &b->last, sizeof(b->last));
    }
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
