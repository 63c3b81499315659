/*
 * idempotency.c: keeps the answers of Idempotency-Keys in the shared table. A key is a record whose queue is the code
 * and the answer. An owner is a record whose queue has a charge for each of its answered keys, the oldest first.
 * Running keys are not charged: the limits on requests in flight bound them.
 */
#include "idempotency.h"

#include <signal.h>
#include <unistd.h>

#include "json_hash.h"

enum { REQUEST, ANSWERED, LENGTH }; /* the state of a key */
enum { HELD };                      /* the state of an owner: the sum of its charges, in bytes */

enum { PIECE = 1024 * 1024 }; /* bytes of an answer that are copied at a time; a number of whole words */

/* A charge is one word: the millisecond at which it ends, and below it a number of units. */
enum { UNIT_BYTES = 64, UNIT_BITS = 24 };

/* A running key is kept so much longer than an answered one. */
#define RUNNING_US UINT64_C(3600000000)
/* Until a key is answered, its LENGTH holds this bit and the pid of its worker. Workers of 0.2.0 leave it 0. */
#define RUNS_IN_PID (UINT64_C(1) << 63)

static uint64_t hash_name(const struct idempotency *s, uint64_t seed, const struct idempotency_texts *texts)
{
    const struct slice parts[] = {texts->owner, texts->service, texts->function, texts->key};
    for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
        seed = shared_table_hash(s->table, seed, parts[i]);
    return seed;
}

/* An answered key has this in ANSWERED, where workers that compare only bytes write 1 and look for anything but 0. */
static uint64_t hash_value(const struct idempotency *s, uint64_t seed, struct slice args)
{
    uint64_t hash;
    return s->by_value && json_hash(args, seed, &hash) ? hash | 2 : 0;
}

struct idempotency_key idempotency_key_make(const struct idempotency *s, const struct idempotency_texts *texts)
{
    uint64_t request = shared_table_hash(s->table, hash_name(s, 4 + texts->is_user, texts), texts->version);
    return (struct idempotency_key){.owner = shared_table_hash(s->table, texts->is_user, texts->owner),
                                    .name = hash_name(s, 2 + texts->is_user, texts),
                                    .request = shared_table_hash(s->table, request, texts->args),
                                    .value = hash_value(s, request, texts->args)};
}

void idempotency_key_add(const struct idempotency *s, struct idempotency_key *key, struct slice bytes)
{
    key->request = shared_table_hash(s->table, key->request, bytes);
    if (key->value)
        key->value = shared_table_hash(s->table, key->value, bytes) | 2;
}

/* A pid that another process has taken since keeps the key running, which never lets a request run twice. */
static bool is_abandoned(const struct shared_record *r)
{
    return !r->state[ANSWERED] && (r->state[LENGTH] & RUNS_IN_PID) &&
           kill((pid_t)(r->state[LENGTH] & ~RUNS_IN_PID), 0) != 0;
}

static struct shared_record *find_live(const struct idempotency *s, uint64_t key, uint64_t now_us)
{
    struct shared_record *r = shared_table_find(s->table, key);
    if (!r || r->expires_us > now_us)
        return r;
    shared_table_remove(s->table, r);
    return NULL;
}

/* Returns the bytes that the owner's answered keys take. */
static uint64_t held_by(const struct idempotency *s, uint64_t owner, uint64_t now_us)
{
    struct shared_record *r = find_live(s, owner, now_us);
    while (r && r->length > 0) {
        uint64_t charge = *shared_table_word(s->table, r, 0);
        if ((charge >> UNIT_BITS) * 1000 > now_us)
            break;
        shared_table_pop(s->table, r);
        r->state[HELD] -= (charge & ((UINT64_C(1) << UNIT_BITS) - 1)) * UNIT_BYTES;
    }
    return r ? r->state[HELD] : 0;
}

/* Tells whether the owner, with so many bytes more, holds at most what then is free. */
static bool fits(const struct idempotency *s, uint64_t owner, size_t bytes, uint64_t now_us)
{
    uint64_t needed = held_by(s, owner, now_us) + 2 * bytes;
    (void)shared_table_make_room(s->table, needed, now_us, false);
    return needed <= shared_table_free_bytes(s->table);
}

/* The sum grows first and shrinks last, so a worker that is killed in between can only leave it too high. */
static void charge(const struct idempotency *s, uint64_t owner, size_t bytes, uint64_t now_us)
{
    struct shared_record *r = find_live(s, owner, now_us);
    uint64_t units = (bytes + UNIT_BYTES - 1) / UNIT_BYTES;
    uint64_t word = (now_us + s->ttl_us) / 1000 << UNIT_BITS | units;
    if (!r)
        r = shared_table_add(s->table, owner);
    if (!r)
        return;
    r->expires_us = now_us + s->ttl_us;
    r->state[HELD] += units * UNIT_BYTES;
    if (!shared_table_append(s->table, r, slice_make(&word, sizeof(word))))
        r->state[HELD] -= units * UNIT_BYTES;
}

static enum idempotency_state recall(const struct idempotency *s, const struct shared_record *r,
                                     const struct idempotency_key *key, uint8_t *code, struct buf *answer)
{
    bool may_be_same = key->value && (!r->state[ANSWERED] || r->state[ANSWERED] == key->value);
    if (r->state[REQUEST] != key->request && !may_be_same)
        return IDEMPOTENCY_MISMATCH;
    if (!r->state[ANSWERED])
        return is_abandoned(r) ? IDEMPOTENCY_ABANDONED : IDEMPOTENCY_RUNNING;
    if (!r->state[LENGTH])
        return IDEMPOTENCY_NOT_KEPT;
    size_t rest = r->state[LENGTH] - 1 - answer->len, n = rest < PIECE ? rest : PIECE;
    uint8_t *to = buf_reserve(answer, rest + 1);
    if (!to)
        return IDEMPOTENCY_FULL;
    shared_table_read(s->table, r, 0, code, 1);
    shared_table_read(s->table, r, 1 + answer->len, to, n);
    answer->len += n;
    return n < rest ? IDEMPOTENCY_MORE : IDEMPOTENCY_ANSWERED;
}

enum idempotency_state idempotency_read_on(const struct idempotency *s, const struct idempotency_key *key,
                                           uint8_t *code, struct buf *answer)
{
    if (!shared_table_lock(s->table))
        return IDEMPOTENCY_FULL;
    const struct shared_record *r = shared_table_find(s->table, key->name);
    bool is_there = r && r->state[ANSWERED] && r->expires_us == key->expires_us;
    enum idempotency_state state = is_there ? recall(s, r, key, code, answer) : IDEMPOTENCY_FULL;
    shared_table_unlock(s->table);
    return state;
}

enum idempotency_state idempotency_begin(const struct idempotency *s, struct idempotency_key *key, uint64_t now_us,
                                         uint8_t *code, struct buf *answer)
{
    enum idempotency_state state = IDEMPOTENCY_FULL;
    if (!shared_table_lock(s->table))
        return state;
    struct shared_record *r = find_live(s, key->name, now_us);
    if (r && r->expires_us <= now_us + RUNNING_US && is_abandoned(r)) { /* The ttl counts from its beginning. */
        shared_table_remove(s->table, r);
        r = NULL;
    }
    if (r) {
        key->expires_us = r->expires_us;
        state = recall(s, r, key, code, answer);
    } else if (fits(s, key->owner, shared_table_cost(NULL, 1), now_us)) {
        r = shared_table_add(s->table, key->name);
        if (r) {
            r->state[REQUEST] = key->request;
            r->state[LENGTH] = RUNS_IN_PID | (uint64_t)getpid();
            r->expires_us = now_us + s->ttl_us + RUNNING_US;
            state = IDEMPOTENCY_NEW;
        }
    }
    shared_table_unlock(s->table);
    return state;
}

static struct shared_record *find_running(const struct idempotency *s, const struct idempotency_key *key)
{
    struct shared_record *r = shared_table_find(s->table, key->name);
    return r && r->state[REQUEST] == key->request && !r->state[ANSWERED] ? r : NULL;
}

/* The table appends whole words, so the code goes together with the first bytes. The owner is charged at once. */
static bool begin_answer(const struct idempotency *s, const struct idempotency_key *key, uint64_t now_us, uint8_t code,
                         struct slice answer)
{
    uint8_t word[8] = {code};
    bool has_room = fits(s, key->owner, shared_table_cost(NULL, 1 + answer.len), now_us);
    struct shared_record *r = find_running(s, key);
    if (answer.len)
        memcpy(word + 1, answer.ptr, answer.len < sizeof(word) ? answer.len : sizeof(word) - 1);
    has_room = has_room && r && shared_table_append(s->table, r, slice_make(word, sizeof(word)));
    if (r)
        charge(s, key->owner, shared_table_cost(NULL, has_room ? 1 + answer.len : 0), now_us);
    return has_room;
}

/* Without the lock the key stays running, which never lets a request run twice. The queue says how far it has come. */
bool idempotency_finish(const struct idempotency *s, const struct idempotency_key *key, uint64_t now_us, uint8_t code,
                        struct slice answer)
{
    if (!shared_table_lock(s->table))
        return true;
    struct shared_record *r = find_running(s, key);
    bool has_room = r && (r->length > 0 || begin_answer(s, key, now_us, code, answer));
    r = find_running(s, key);
    size_t done = r && has_room ? (size_t)r->length * sizeof(uint64_t) - 1 : answer.len;
    size_t rest = done < answer.len ? answer.len - done : 0;
    if (rest)
        has_room = shared_table_append(s->table, r, slice_make(answer.ptr + done, rest < PIECE ? rest : PIECE));
    bool finished = !has_room || rest <= PIECE;
    if (r && finished) {
        r->state[LENGTH] = has_room ? 1 + answer.len : 0;
        r->state[ANSWERED] = key->value ? key->value : 1;
        r->expires_us = now_us + s->ttl_us;
    }
    shared_table_unlock(s->table);
    return finished;
}

void idempotency_forget(const struct idempotency *s, const struct idempotency_key *key)
{
    if (!shared_table_lock(s->table))
        return;
    struct shared_record *r = find_running(s, key);
    if (r)
        shared_table_remove(s->table, r);
    shared_table_unlock(s->table);
}
