/*
 * shared_clients.c: counts and rates for each user and address, in the workers' shared memory.
 *
 * The record of a count has a word for each worker: its member number in the high half and its count in the low half.
 * A word of 0 is free. The record is removed with its last count. The record of a rate has its bucket in state[0], and
 * expires when the bucket is full again.
 */
#include "base/shared_clients.h"

#include <stdlib.h>

#include "base/map.h"
#include "base/shared_table.h"

enum {
    TABLE_BYTES = 256 << 20, /* for two million counts; only what is used takes memory */
    SWEEP_STEPS = 4096,
    ALIVE_CACHE = 256,
};
#define NEVER UINT64_MAX

struct update {
    struct shared_clients *clients;
    uint64_t key;
    uint32_t own;
};

struct shared_clients {
    const struct shared_memory *memory;
    struct shared_table *table;
};

uint64_t shared_clients_id(const struct shared_clients *c, struct slice name)
{
    return c ? shared_memory_hash(c->memory, 0, name) : hash_bytes(name.ptr, name.len);
}

static uint64_t key_of(enum shared_subject what, uint64_t who)
{
    return who + what;
}

static uint32_t member_of(uint64_t word)
{
    return (uint32_t)(word >> 32);
}

/* Sets this worker's word. A word of 0 is used again. */
static void publish(struct shared_clients *c, uint64_t key, uint32_t own)
{
    uint64_t word = own ? (uint64_t)c->memory->member << 32 | own : 0;
    struct shared_record *r = shared_table_find(c->table, key);
    uint64_t *place = NULL;
    bool others = false;
    if (!r && own)
        r = shared_table_add(c->table, key);
    if (!r)
        return;
    r->expires_us = NEVER;
    for (uint32_t i = 0; i < r->length; i++) {
        uint64_t *w = shared_table_word(c->table, r, i);
        if (member_of(*w) == c->memory->member || (*w == 0 && !place))
            place = w;
        else if (*w != 0)
            others = true;
    }
    if (place)
        *place = word;
    bool stored = own && (place || shared_table_append(c->table, r, slice_make(&word, sizeof(word))));
    if (!stored && !others)
        shared_table_remove(c->table, r);
}

/* The other workers' counts. With alive, a cache of living members, the counts of dead ones are erased first. */
static uint64_t sum_others(struct shared_clients *c, const struct shared_record *r, uint32_t alive[ALIVE_CACHE])
{
    uint64_t sum = 0;
    for (uint32_t i = 0; r && i < r->length; i++) {
        uint64_t *w = shared_table_word(c->table, r, i);
        uint32_t member = member_of(*w);
        if (alive && member != 0 && alive[member % ALIVE_CACHE] != member) {
            if (shared_memory_is_alive(c->memory, member))
                alive[member % ALIVE_CACHE] = member;
            else
                *w = 0;
        }
        sum += member == c->memory->member ? 0 : (uint32_t)*w;
    }
    return sum;
}

static void publish_late(struct shared_table *t, const void *update, struct slice unused)
{
    const struct update *u = update;
    (void)t, (void)unused;
    publish(u->clients, u->key, u->own);
}

/* The kernel is asked about the other workers only before a refusal. */
static bool has_room(struct shared_clients *c, uint64_t key, uint32_t room)
{
    const struct shared_record *r = shared_table_find(c->table, key);
    if (sum_others(c, r, NULL) <= room)
        return true;
    uint32_t alive[ALIVE_CACHE] = {0};
    return sum_others(c, r, alive) <= room;
}

bool shared_count_fits(struct shared_clients *c, enum shared_subject what, uint64_t who, uint32_t own, uint32_t max)
{
    if (!c || own > max || !shared_table_lock(c->table))
        return own <= max;
    bool fits = has_room(c, key_of(what, who), max - own);
    shared_table_unlock(c->table);
    return fits;
}

bool shared_count_raise(struct shared_clients *c, enum shared_subject what, uint64_t who, uint32_t own, uint32_t max)
{
    struct update u = {c, key_of(what, who), own};
    if (!c || own > max)
        return own <= max;
    if (!shared_table_lock(c->table)) {
        shared_table_defer(c->table, publish_late, slice_make(&u, sizeof(u)), SLICE_NONE);
        return true;
    }
    bool fits = max == UINT32_MAX || has_room(c, u.key, max - own);
    if (fits)
        publish(c, u.key, own);
    shared_table_unlock(c->table);
    return fits;
}

uint64_t shared_count_others(struct shared_clients *c, enum shared_subject what, uint64_t who)
{
    if (!c || !shared_table_lock(c->table))
        return 0;
    const struct shared_record *r = shared_table_find(c->table, key_of(what, who));
    uint64_t sum = sum_others(c, r, NULL);
    if (sum > 0) {
        uint32_t alive[ALIVE_CACHE] = {0};
        sum = sum_others(c, r, alive);
    }
    shared_table_unlock(c->table);
    return sum;
}

void shared_count_set(struct shared_clients *c, enum shared_subject what, uint64_t who, uint32_t own)
{
    assert_always(shared_count_raise(c, what, who, own, UINT32_MAX));
}

static bool is_empty(const struct shared_clients *c, const struct shared_record *r)
{
    for (uint32_t i = 0; i < r->length; i++)
        if (*shared_table_word(c->table, r, i) != 0)
            return false;
    return true;
}

/* Also removes some of the records that dead workers have left. */
void shared_clients_retry(struct shared_clients *c)
{
    uint32_t alive[ALIVE_CACHE] = {0};
    uint64_t now_us = clock_now_us();
    if (!c || !shared_table_lock(c->table))
        return;
    for (unsigned i = 0; i < SWEEP_STEPS; i++) {
        struct shared_record *r = shared_table_step(c->table);
        if (r && (r->expires_us == NEVER ? sum_others(c, r, alive) == 0 && is_empty(c, r) : r->expires_us <= now_us))
            shared_table_remove(c->table, r);
    }
    shared_table_unlock(c->table);
}

/* Takes the lock and copies the common bucket to *own. NULL means that there is neither. */
static struct shared_record *bucket_begin(struct shared_clients *c, enum shared_subject what, uint64_t who,
                                          struct token_bucket *own, uint64_t now_us)
{
    if (!c)
        return NULL;
    uint64_t key = key_of(what, who);
    if (!shared_table_lock(c->table))
        return NULL;
    struct shared_record *r = shared_table_find(c->table, key);
    if (!r) {
        shared_table_make_room(c->table, shared_table_cost(NULL, 0), now_us, false);
        r = shared_table_add(c->table, key);
    }
    if (r)
        own->full_at = r->state[0];
    else
        shared_table_unlock(c->table);
    return r;
}

static void bucket_end(struct shared_clients *c, struct shared_record *r, const struct token_bucket *own)
{
    r->expires_us = own->full_at / TOKEN_TICKS_PER_US + 1;
    r->state[0] = own->full_at;
    shared_table_unlock(c->table);
}

bool shared_bucket_try(struct shared_clients *c, enum shared_subject what, uint64_t who, struct token_bucket *own,
                       const struct token_rate *rate, uint64_t now_us)
{
    struct shared_record *r = bucket_begin(c, what, who, own, now_us);
    bool taken = token_bucket_try(own, rate, now_us);
    if (r)
        bucket_end(c, r, own);
    return taken;
}

void shared_bucket_settle(struct shared_clients *c, enum shared_subject what, uint64_t who, struct token_bucket *own,
                          const struct token_rate *rate, uint64_t now_us, uint32_t n)
{
    struct shared_record *r = bucket_begin(c, what, who, own, now_us);
    if (!r)
        return;
    token_bucket_take(own, rate, now_us, n);
    bucket_end(c, r, own);
}

struct shared_clients *shared_clients_open(const struct shared_memory *m, struct err *e)
{
    struct shared_clients *c = calloc(1, sizeof(*c));
    if (!c) {
        err_set(e, BG_ENOMEM, 0, "no memory for the shared counters");
        return NULL;
    }
    c->memory = m;
    c->table = shared_table_open(m, SHARED_CLIENTS, TABLE_BYTES, e);
    if (c->table)
        return c;
    free(c);
    return NULL;
}

void shared_clients_close(struct shared_clients *c)
{
    if (!c)
        return;
    shared_table_close(c->table);
    free(c);
}
