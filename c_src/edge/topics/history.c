/*
 * history.c: see history.h. A message's number is the time when it came, so the numbers of all topics together say what
 * came after what, and a topic that was forgotten can begin again.
 *
 * Invariant: of a topic everything is there that came after gap_of(): whatever is forgotten, dropped or may have been missed
 * raises that. A client recovers only from there on.
 *
 * A client of another gateway brings a number of that one's clock. Gateways ask each other for theirs once a second, so it can
 * be converted: to a time that is a little too early and never too late, since an answer is newer than its question. Nobody's
 * wall clock counts, nor what the message said: equal ones may follow each other. Broadcasts of several nodes come to two
 * gateways in different orders, so what came here shortly before may be new to the client. It gets the last SPREAD_US once
 * more, unless its position is that of its first join, which the hash BEGINNING marks.
 *
 * A virtual machine that was paused does not notice, but its clock is late. Positions from elsewhere then lie in the future and
 * are refused, until the clocks of others have told us, a second later.
 *
 * That is enough only while each broadcast comes within HEARD_US. When one may be stuck on its way here, other gateways may
 * have it already, so positions from that time hold only here, where it will come.
 */
#include "edge/topics/history.h"

#include <stdlib.h>

#include "base/map.h"

#define SPREAD_US UINT64_C(5000000)
#define HEARD_US UINT64_C(3000000)
#define STOOD_STILL_US INT64_C(500000)
#define COMPARED_US UINT64_C(3000000)
#define BEGINNING UINT64_C(1)

enum { TOPIC_BYTES = 512 /* what a topic takes beside its messages, about */, FORGOTTEN = 65536 };

struct history {
    struct histories *all;
    void *owner;
    struct list by_use;   /* in none: there is nothing to forget */
    struct list messages; /* the oldest first */
    uint32_t size, count;
    uint64_t ttl_us;
    uint64_t used_us;
    uint64_t gap;       /* before this number messages may be missing */
    uint64_t bridged;   /* the gap of all histories that a copy has filled in this one; 0: none */
    uint32_t forgotten; /* the place of its name there */
};

/* ---- all together -------------------------------------------------------------------------------------- */

void histories_init(struct histories *all, struct timers *ts, size_t max_bytes)
{
    const int epoch_bits = 39, clock_bits = 50; /* it is nobody's business for how long the machine runs */
    *all = (struct histories){.timers = ts,
                              .total = max_bytes,
                              .epoch = random_u64() >> (64 - epoch_bits) << 1,
                              .clock_us = random_u64() >> (64 - clock_bits)};
    list_init(&all->by_use);
    histories_gap(all);
}

void histories_fini(struct histories *all)
{
    free(all->forgotten);
}

static uint64_t number_at(const struct histories *all, uint64_t us)
{
    return us + all->clock_us;
}

static uint64_t next_number(struct histories *all)
{
    uint64_t now = number_at(all, all->timers->now_us);
    all->newest = now > all->newest ? now : all->newest + 1;
    return all->newest;
}

void histories_heard(struct histories *all, uint64_t until_us)
{
    all->heard_us = until_us;
}

void histories_gap(struct histories *all)
{
    all->gap = next_number(all);
    if (all->on_gap)
        all->on_gap(all, NULL);
}

bool histories_full(const struct histories *all)
{
    return all->used > all->total;
}

void *histories_oldest(const struct histories *all)
{
    return list_empty(&all->by_use) ? NULL : container_of(all->by_use.next, struct history, by_use)->owner;
}

/* ---- clocks of other gateways -------------------------------------------------------------------------- */

static uint64_t epoch_of(const struct histories *all)
{
    return all->epoch + (all->missing || all->timers->now_us - all->heard_us > HEARD_US);
}

static bool is_own(const struct histories *all, const struct position *p)
{
    return p->epoch >> 1 == all->epoch >> 1;
}

struct position histories_now(struct histories *all)
{
    return (struct position){epoch_of(all), next_number(all), 0};
}

struct position histories_begin(struct histories *all)
{
    return (struct position){epoch_of(all), next_number(all), BEGINNING};
}

static struct other_clock *find_clock(struct histories *all, uint64_t epoch)
{
    for (struct other_clock *c = all->clocks; c < all->clocks + OTHER_CLOCKS; c++)
        if (c->asked && c->epoch == epoch)
            return c;
    return NULL;
}

static struct other_clock *oldest_clock(struct histories *all)
{
    struct other_clock *oldest = all->clocks;
    for (struct other_clock *c = all->clocks; c < all->clocks + OTHER_CLOCKS; c++)
        if (c->asked < oldest->asked)
            oldest = c;
    return oldest;
}

/* Whether our clock has gone on since we last asked as theirs has, and somebody's has shown the same for the time before. */
static bool is_steady(const struct histories *all, const struct other_clock *c, const struct position *theirs)
{
    int64_t here = (int64_t)(number_at(all, all->timers->now_us) - c->asked), there = (int64_t)(theirs->number - c->answered);
    return c->asked <= all->steady_until && there <= here + STOOD_STILL_US;
}

static struct other_clock *new_clock(struct histories *all, uint64_t epoch, uint64_t lacks, uint64_t since)
{
    struct other_clock *c = oldest_clock(all);
    *c = (struct other_clock){.epoch = epoch, .lacks = lacks, .since = since};
    return c;
}

void histories_compare(struct histories *all, const struct position *theirs, uint64_t asked_us)
{
    uint64_t epoch = theirs->epoch >> 1 << 1, asked = number_at(all, asked_us), lacks = asked - theirs->number;
    struct other_clock *c = find_clock(all, epoch);
    if (theirs->hash && theirs->hash != all->members) { /* it hears others than we do */
        if (c)
            c->asked = 0;
        return;
    }
    if (c && !is_steady(all, c, theirs)) {
        memset(all->clocks, 0, sizeof(all->clocks)); /* none of them is right any more */
        all->steady_until = 0;
        c = NULL;
    }
    if (c || !all->steady_until)
        all->steady_until = asked;
    if (!c)
        c = new_clock(all, epoch, lacks, asked);
    c->asked = asked;
    c->answered = theirs->number;
    if ((int64_t)(lacks - c->lacks) < 0)
        c->lacks = lacks;
}

void histories_copy_clock(struct histories *all, const struct other_clock *c)
{
    struct other_clock *known = find_clock(all, c->epoch);
    if (!known) {
        *oldest_clock(all) = *c;
        return;
    }
    if (c->since < known->since)
        known->since = c->since;
    if ((int64_t)(c->lacks - known->lacks) < 0)
        known->lacks = c->lacks;
}

/* ---- one ----------------------------------------------------------------------------------------------- */

static struct message *message_at(const struct history *h, const struct list *node)
{
    return node == &h->messages ? NULL : container_of(node, struct message, in_history);
}

static uint64_t gap_of(const struct history *h)
{
    return h->gap > h->all->gap || h->bridged == h->all->gap ? h->gap : h->all->gap;
}

static void forget_oldest(struct history *h)
{
    struct message *m = message_at(h, h->messages.next);
    if (m->position.number > h->gap)
        h->gap = m->position.number;
    h->count--;
    h->all->used -= message_size(m);
    list_remove(&m->in_history);
    message_keep(m, false);
    message_unref(m);
}

static bool is_old(const struct history *h, const struct message *m)
{
    return h->all->timers->now_us - m->sent_us > h->ttl_us;
}

/* The newest stays: whoever has seen it has missed nothing, however long ago it was. It also outlives a gap, as the
 * last known value (B-209). */
static void forget_old(struct history *h)
{
    const struct message *m;
    while (h->count > 1 && (m = message_at(h, h->messages.next)) != NULL && (m->position.number < gap_of(h) || is_old(h, m)))
        forget_oldest(h);
}

void history_use(struct history *h)
{
    if (!list_linked(&h->by_use))
        h->all->used += TOPIC_BYTES;
    list_remove(&h->by_use);
    list_append(&h->all->by_use, &h->by_use);
    h->used_us = h->all->timers->now_us;
    forget_old(h);
}

bool history_is_over(const struct history *h)
{
    return h->all->timers->now_us - h->used_us > h->ttl_us;
}

void history_forget(struct history *h)
{
    while (h->count)
        forget_oldest(h);
    if (list_linked(&h->by_use))
        h->all->used -= TOPIC_BYTES;
    list_remove(&h->by_use);
}

void history_gap(struct history *h)
{
    history_use(h);
    h->gap = next_number(h->all);
    if (h->all->on_gap)
        h->all->on_gap(h->all, h->owner);
}

struct history *history_new(struct histories *all, void *owner, struct slice name, const struct history_limits *limits)
{
    struct history *h = malloc(sizeof(*h));
    if (!h)
        return NULL;
    *h = (struct history){.all = all,
                          .owner = owner,
                          .size = limits->size,
                          .ttl_us = (uint64_t)limits->ttl_s * 1000000u,
                          .forgotten = (uint32_t)(hash_bytes(name.ptr, name.len) % FORGOTTEN)};
    h->gap = all->forgotten ? all->forgotten[h->forgotten] : 0;
    list_init(&h->by_use);
    list_init(&h->messages);
    history_use(h);
    return h;
}

/* So that a quiet topic does not suffer from what busy ones forget. */
static void remember_gap(const struct history *h)
{
    struct histories *all = h->all;
    if (!all->forgotten)
        all->forgotten = calloc(FORGOTTEN, sizeof(*all->forgotten));
    if (!all->forgotten)
        histories_gap(all);
    else if (h->gap > all->forgotten[h->forgotten])
        all->forgotten[h->forgotten] = h->gap;
}

void history_free(struct history *h)
{
    if (!h)
        return;
    history_forget(h);
    if (h->gap > h->all->gap)
        remember_gap(h);
    free(h);
}

static uint64_t hash_of(const struct message *m)
{
    static const uint64_t on_all_gateways[2] = {0};
    uint64_t event = hash_keyed(on_all_gateways, m->event.ptr, m->event.len);
    const uint64_t key[2] = {event, m->kind};
    uint64_t hash = hash_keyed(key, m->payload.ptr, m->payload.len);
    return hash > BEGINNING ? hash : BEGINNING + 1;
}

/* Puts m in front of the node `before`. */
static void keep(struct history *h, struct message *m, struct list *before)
{
    m->refs++;
    list_append(before, &m->in_history);
    message_keep(m, true);
    h->count++;
    h->all->used += message_size(m);
}

void history_add(struct history *h, struct message *m)
{
    history_use(h);
    if (h->count == h->size)
        forget_oldest(h);
    m->position = (struct position){epoch_of(h->all), next_number(h->all), hash_of(m)};
    keep(h, m, &h->messages);
}

/* ---- copies from another gateway ----------------------------------------------------------------------- */

struct message *history_previous(const struct history *h, const struct message *m)
{
    return message_at(h, m->in_history.prev);
}

uint64_t history_start(const struct history *h)
{
    return gap_of(h);
}

bool history_begin_copy(struct history *h)
{
    if (h->gap > h->all->gap)
        return false;
    h->bridged = 0;
    while (h->count && message_at(h, h->messages.next)->position.number < h->all->gap)
        forget_oldest(h);
    return true;
}

/* A message that reached the other gateway after our gap is dated too early here. That hides nothing: if it was also
 * broadcast after the gap, we have heard it ourselves. */
bool history_prepend(struct history *h, struct message *m, uint64_t number)
{
    const struct message *first = message_at(h, h->messages.next);
    uint64_t below = first && first->position.number < h->all->gap ? first->position.number : h->all->gap;
    if (h->count == h->size || below < 2)
        return false;
    m->position = (struct position){h->all->epoch + 1, number < below ? number : below - 1, hash_of(m)};
    keep(h, m, h->messages.next);
    return true;
}

void history_end_copy(struct history *h, uint64_t start)
{
    h->gap = start < h->all->gap ? start : h->all->gap;
    h->bridged = h->all->gap;
}

/* ---- who comes back ------------------------------------------------------------------------------------ */

struct message *history_last(const struct history *h)
{
    return message_at(h, h->messages.prev);
}

bool history_reaches(const struct history *h, uint64_t number)
{
    return number >= gap_of(h);
}

struct message *history_after(const struct history *h, uint64_t number)
{
    const struct list *it = &h->messages;
    while (it->prev != &h->messages && message_at(h, it->prev)->position.number > number)
        it = it->prev;
    return message_at(h, it);
}

struct message *history_next(const struct history *h, const struct message *m)
{
    return message_at(h, m->in_history.next);
}

/* Where a client of another gateway goes on. If its last message was the first one for a while, it does not get that again. */
static bool find_elsewhere(struct history *h, const struct position *p, struct missed *missed)
{
    const struct histories *all = h->all;
    const struct other_clock *c = find_clock(h->all, p->epoch);
    uint64_t now = number_at(all, all->timers->now_us), given = c ? p->number + c->lacks : 0;
    uint64_t first = p->hash == BEGINNING ? given : given - SPREAD_US;
    if (!c || given > now + STOOD_STILL_US || now - all->steady_until > COMPARED_US)
        return false;
    if (given < SPREAD_US || first <= gap_of(h) || first <= c->since)
        return false;
    const struct message *m = history_after(h, first);
    missed->after = m && m->position.hash == p->hash ? m->position.number : first;
    return true;
}

/* A copy does not help our own positions from before a gap: it has the messages in another order. */
static bool is_valid_here(const struct history *h, const struct position *p)
{
    return p->number >= h->gap && p->number >= h->all->gap && p->number <= h->all->newest;
}

/* One that no other gateway takes. */
static struct position position_here(const struct history *h, uint64_t number)
{
    return (struct position){h->all->epoch + 1, number, 0};
}

bool history_find(struct history *h, struct slice position, struct missed *missed)
{
    struct position p;
    history_use(h);
    if (h->all->missing || !position_read(position, &p))
        return false;
    *missed = (struct missed){.after = p.number, .repeated = !is_own(h->all, &p)};
    bool found = missed->repeated ? find_elsewhere(h, &p, missed) : is_valid_here(h, &p);
    missed->position = histories_now(h->all);
    if (found && history_after(h, missed->after))
        missed->position = position_here(h, missed->after);
    else if (found && p.hash == BEGINNING && missed->position.number - missed->after < SPREAD_US)
        missed->position = (struct position){missed->position.epoch, missed->after, BEGINNING};
    return found;
}

bool history_find_last(struct history *h, struct slice position, struct missed *missed)
{
    *missed = (struct missed){0};
    bool found = history_find(h, position, missed);
    const struct message *last = history_last(h);
    if (!last || h->all->missing || last->position.number <= (found ? missed->after : gap_of(h)))
        return found;
    missed->after = last->position.number - 1;
    missed->position = position_here(h, missed->after);
    return true;
}
