/*
 * shared_table.c: a hash table in shared memory that survives a kill at any instruction.
 *
 * The region has a header, the buckets, and blocks of 64 bytes. A block is a record, a piece of a queue, or free.
 * Blocks are named by their index, since each process maps the region at another address; 0 means none. Blocks above
 * `used` have never been touched.
 *
 * Every change of a link or a count goes through set(), which first writes the old value to the undo log. commit()
 * empties the log. A call makes at most UNDO_MAX such changes, however long its queue is.
 */
#include "base/shared_table.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>

#include "base/list.h"
#include "base/log.h"
#include "system/system.h"

enum {
    BLOCK_BYTES = 64,
    WORDS = 7, /* of a piece */
    HEADER_BYTES = 512,
    BYTES_PER_BUCKET = 256,
    UNDO_MAX = 16,
    SPINS = 100,
    WAIT_NS = 50000000,
    SWEEP_STEPS = 8,        /* blocks that every call of make_room() looks at */
    SWEEP_STEPS_MAX = 8192, /* blocks that it looks at when room is missing */
    EVICT_SAMPLE = 8,       /* records among which it chooses one to evict */
};
enum { DEFERRED_BYTES_MAX = 64 << 20, DEFERRED_BYTES_AT_ONCE = 1024 * 1024 };
#define IS_RECORD UINT32_C(0x80000000) /* in a block's next */

struct piece {
    uint32_t next;
    uint64_t word[WORDS];
};

union block {
    struct shared_record record;
    struct piece piece;
};

struct header {
    pthread_mutex_t lock;
    uint32_t used;
    uint32_t free_list;
    uint32_t free_count; /* of the list */
    uint32_t hand;       /* of shared_table_step() */
    uint32_t clearing;
    uint32_t undo_count;
    struct {
        uint64_t offset;
        uint32_t value;
    } undo[UNDO_MAX];
};

_Static_assert(sizeof(union block) == BLOCK_BYTES && sizeof(struct header) <= HEADER_BYTES, "the layout is shared");

struct shared_table {
    const struct shared_memory *memory;
    struct header *h;
    size_t size;
    uint32_t *buckets;
    uint32_t bucket_count;
    union block *blocks;
    uint32_t last_block;
    bool stalled;         /* the last attempt to lock has failed */
    struct list deferred; /* struct deferred_change, the oldest first */
    size_t deferred_bytes;
    struct list behind; /* entry in tables_behind */
};

struct deferred_change {
    struct list link;
    shared_change_fn *fn;
    size_t size; /* of this allocation */
    struct slice bytes;
    max_align_t args[]; /* followed by the bytes */
};

/* The tables of this process that have deferred changes. */
static struct list tables_behind = {&tables_behind, &tables_behind};

/* -- changes that can be undone -------------------------------------------------------------------------- */

/* A kill is a signal: all that it takes is that the compiler keeps the order of the stores. */
static void store_in_order(uint32_t *field, uint32_t value)
{
    atomic_signal_fence(memory_order_seq_cst);
    *field = value;
    atomic_signal_fence(memory_order_seq_cst);
}

static void set(struct shared_table *t, uint32_t *field, uint32_t value)
{
    struct header *h = t->h;
    assert_always(h->undo_count < UNDO_MAX);
    h->undo[h->undo_count].offset = (uint64_t)((char *)field - (char *)h);
    h->undo[h->undo_count].value = *field;
    store_in_order(&h->undo_count, h->undo_count + 1);
    *field = value;
}

static void commit(struct shared_table *t)
{
    store_in_order(&t->h->undo_count, 0);
}

/* The process that recovers may be killed too; the next one goes on. */
static void recover(struct shared_table *t)
{
    struct header *h = t->h;
    while (h->undo_count > 0) {
        memcpy((char *)h + h->undo[h->undo_count - 1].offset, &h->undo[h->undo_count - 1].value, sizeof(uint32_t));
        store_in_order(&h->undo_count, h->undo_count - 1);
    }
    if (h->clearing)
        shared_table_clear(t);
}

/* -- the lock -------------------------------------------------------------------------------------------- */

static int wait_for_lock(pthread_mutex_t *lock)
{
    enum { NS_PER_S = 1000000000 };
    struct timespec until;
    for (int i = 0; i < SPINS; i++) {
        int rc = pthread_mutex_trylock(lock);
        if (rc != EBUSY)
            return rc;
    }
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += (until.tv_nsec + WAIT_NS) / NS_PER_S;
    until.tv_nsec = (until.tv_nsec + WAIT_NS) % NS_PER_S;
    return system_lock_wait(lock, &until);
}

static bool take_lock(struct shared_table *t)
{
    int rc = t->stalled ? pthread_mutex_trylock(&t->h->lock) : wait_for_lock(&t->h->lock);
    if (rc == EOWNERDEAD) {
        recover(t);
        rc = system_lock_mend(&t->h->lock);
    }
    if (rc != 0)
        metric_inc(t->memory->metrics, METRIC_SHARED_LOCK_FAILURES);
    if (rc != 0 && !t->stalled)
        log_warning("workers", "another worker hangs in shared memory; until it goes on, this one counts alone",
                    "hint=\"%s\"", "if this repeats, check the machine's load and the container's CPU quota");
    t->stalled = rc != 0;
    return rc == 0;
}

void shared_table_unlock(struct shared_table *t)
{
    pthread_mutex_unlock(&t->h->lock);
}

/* Returns whether none is left. */
static bool make_deferred_changes(struct shared_table *t)
{
    for (size_t done = 0; done < DEFERRED_BYTES_AT_ONCE && !list_empty(&t->deferred);) {
        struct deferred_change *change = container_of(list_pop(&t->deferred), struct deferred_change, link);
        change->fn(t, change->args, change->bytes);
        done += change->size;
        t->deferred_bytes -= change->size;
        free(change);
    }
    if (!list_empty(&t->deferred))
        return false;
    list_remove(&t->behind);
    return true;
}

bool shared_table_lock(struct shared_table *t)
{
    if (!take_lock(t))
        return false;
    if (list_empty(&t->deferred) || make_deferred_changes(t))
        return true;
    shared_table_unlock(t);
    return false;
}

bool shared_table_is_stalled(const struct shared_table *t)
{
    return t->stalled || !list_empty(&t->deferred);
}

void shared_table_defer(struct shared_table *t, shared_change_fn *fn, struct slice args, struct slice bytes)
{
    size_t size = sizeof(struct deferred_change) + args.len + bytes.len;
    struct deferred_change *change = t->deferred_bytes + size <= DEFERRED_BYTES_MAX ? malloc(size) : NULL;
    if (!change) {
        log_limited(LOG_ERROR, "workers", "a change of shared memory is lost, because too many wait for its lock",
                    "hint=\"%s\"",
                    "shared counts and idempotency keys may be wrong for a while; check the machine's load and the "
                    "container's CPU quota");
        return;
    }
    char *copies = (char *)change->args;
    *change = (struct deferred_change){.fn = fn, .size = size};
    (void)slice_keep(&copies, args);
    change->bytes = slice_keep(&copies, bytes);
    if (list_empty(&t->deferred))
        list_append(&tables_behind, &t->behind);
    list_append(&t->deferred, &change->link);
    t->deferred_bytes += size;
}

void shared_table_change(struct shared_table *t, shared_change_fn *fn, struct slice args, struct slice bytes)
{
    if (!shared_table_lock(t)) {
        shared_table_defer(t, fn, args, bytes);
        return;
    }
    fn(t, args.ptr, bytes);
    shared_table_unlock(t);
}

void shared_tables_retry(void)
{
    struct list *it, *next;
    list_each_safe (it, next, &tables_behind) {
        struct shared_table *t = container_of(it, struct shared_table, behind);
        if (shared_table_lock(t))
            shared_table_unlock(t);
    }
}

/* -- blocks ---------------------------------------------------------------------------------------------- */

static struct piece *piece_at(const struct shared_table *t, uint32_t index)
{
    return &t->blocks[index].piece;
}

size_t shared_table_free_bytes(const struct shared_table *t)
{
    return (size_t)(t->last_block - t->h->used + t->h->free_count) * BLOCK_BYTES;
}

/* Takes count blocks, which must be free, and returns the first. They are linked by next, up to *last. */
static uint32_t take_blocks(struct shared_table *t, uint32_t count, uint32_t *last)
{
    struct header *h = t->h;
    uint32_t first = h->free_list;
    uint32_t fresh = count > h->free_count ? count - h->free_count : 0;
    for (uint32_t i = h->used + 1; i <= h->used + fresh; i++) {
        piece_at(t, i)->next = first;
        first = i;
    }
    *last = first;
    for (uint32_t i = 1; i < count; i++)
        *last = piece_at(t, *last)->next;
    set(t, &h->free_list, piece_at(t, *last)->next);
    set(t, &h->free_count, h->free_count + fresh - count);
    set(t, &h->used, h->used + fresh);
    return first;
}

static void give_blocks(struct shared_table *t, uint32_t first, uint32_t last, uint32_t count)
{
    set(t, &piece_at(t, last)->next, t->h->free_list);
    set(t, &t->h->free_list, first);
    set(t, &t->h->free_count, t->h->free_count + count);
}

static size_t words_for(size_t bytes)
{
    return (bytes + sizeof(uint64_t) - 1) / sizeof(uint64_t);
}

static size_t pieces_for(size_t words)
{
    return (words + WORDS - 1) / WORDS;
}

/* -- records --------------------------------------------------------------------------------------------- */

static uint32_t *bucket_of(const struct shared_table *t, uint64_t key)
{
    return &t->buckets[key & (t->bucket_count - 1)];
}

struct shared_record *shared_table_find(const struct shared_table *t, uint64_t key)
{
    for (uint32_t i = *bucket_of(t, key); i != 0; i = t->blocks[i].record.next & ~IS_RECORD)
        if (t->blocks[i].record.key == key)
            return &t->blocks[i].record;
    return NULL;
}

struct shared_record *shared_table_add(struct shared_table *t, uint64_t key)
{
    uint32_t index = 0;
    if (shared_table_free_bytes(t) == 0)
        return NULL;
    struct shared_record *r = &t->blocks[take_blocks(t, 1, &index)].record;
    set(t, &r->next, *bucket_of(t, key) | IS_RECORD);
    *r = (struct shared_record){.next = r->next, .key = key};
    set(t, bucket_of(t, key), index);
    commit(t);
    return r;
}

void shared_table_remove(struct shared_table *t, struct shared_record *r)
{
    uint32_t index = (uint32_t)((union block *)r - t->blocks);
    uint32_t *link = bucket_of(t, r->key);
    while ((*link & ~IS_RECORD) != index)
        link = &t->blocks[*link & ~IS_RECORD].record.next;
    set(t, link, (*link & IS_RECORD) | (r->next & ~IS_RECORD));
    if (r->length > 0)
        give_blocks(t, r->head, r->tail, (uint32_t)pieces_for(r->skip + r->length));
    give_blocks(t, index, index, 1);
    commit(t);
}

void shared_table_clear(struct shared_table *t)
{
    struct header *h = t->h;
    store_in_order(&h->clearing, 1);
    memset(t->buckets, 0, t->bucket_count * sizeof(*t->buckets));
    h->used = h->free_list = h->free_count = h->hand = 0;
    store_in_order(&h->clearing, 0);
}

/* -- queues ---------------------------------------------------------------------------------------------- */

size_t shared_table_cost(const struct shared_record *r, size_t size)
{
    size_t end = r ? r->skip + r->length : 0;
    return (pieces_for(end + words_for(size)) - pieces_for(end) + (r ? 0 : 1)) * BLOCK_BYTES;
}

bool shared_table_append(struct shared_table *t, struct shared_record *r, struct slice bytes)
{
    size_t cost = shared_table_cost(r, bytes.len);
    if (cost > shared_table_free_bytes(t))
        return false;
    uint32_t at = r->tail;
    uint32_t word = (r->skip + r->length) % WORDS;
    if (cost > 0) {
        uint32_t last = 0;
        uint32_t first = take_blocks(t, (uint32_t)(cost / BLOCK_BYTES), &last);
        set(t, r->length > 0 ? &piece_at(t, r->tail)->next : &r->head, first);
        set(t, &r->tail, last);
        at = word == 0 ? first : at;
    }
    for (size_t done = 0; done < bytes.len; at = piece_at(t, at)->next, word = 0) {
        size_t room = (WORDS - word) * sizeof(uint64_t);
        size_t n = bytes.len - done < room ? bytes.len - done : room;
        piece_at(t, at)->word[word + words_for(n) - 1] = 0;
        memcpy(&piece_at(t, at)->word[word], bytes.ptr + done, n);
        done += n;
    }
    set(t, &r->length, r->length + (uint32_t)words_for(bytes.len));
    commit(t);
    return true;
}

void shared_table_pop(struct shared_table *t, struct shared_record *r)
{
    uint32_t head = r->head;
    bool piece_ends = r->skip + 1 == WORDS || r->length == 1;
    set(t, &r->length, r->length - 1);
    set(t, &r->skip, piece_ends ? 0 : r->skip + 1);
    if (piece_ends) {
        set(t, &r->head, piece_at(t, head)->next);
        give_blocks(t, head, head, 1);
    }
    commit(t);
}

uint64_t *shared_table_word(const struct shared_table *t, const struct shared_record *r, uint32_t index)
{
    struct piece *p = piece_at(t, r->head);
    assert_always(index < r->length);
    for (index += r->skip; index >= WORDS; index -= WORDS)
        p = piece_at(t, p->next);
    return &p->word[index];
}

void shared_table_read(const struct shared_table *t, const struct shared_record *r, size_t offset, void *to,
                       size_t size)
{
    const size_t piece_bytes = WORDS * sizeof(uint64_t);
    uint32_t at = r->head;
    assert_always(words_for(offset + size) <= r->length);
    for (offset += r->skip * sizeof(uint64_t); size && offset >= piece_bytes; offset -= piece_bytes)
        at = piece_at(t, at)->next;
    for (size_t done = 0; done < size; at = piece_at(t, at)->next, offset = 0) {
        size_t n = size - done < piece_bytes - offset ? size - done : piece_bytes - offset;
        memcpy((char *)to + done, (const char *)piece_at(t, at)->word + offset, n);
        done += n;
    }
}

/* -- making room ----------------------------------------------------------------------------------------- */

struct shared_record *shared_table_walk(const struct shared_table *t, uint32_t *cursor)
{
    *cursor = *cursor < t->h->used ? *cursor + 1 : 0;
    return t->blocks[*cursor].record.next & IS_RECORD ? &t->blocks[*cursor].record : NULL;
}

struct shared_record *shared_table_step(struct shared_table *t)
{
    return shared_table_walk(t, &t->h->hand);
}

unsigned shared_table_make_room(struct shared_table *t, size_t bytes, uint64_t now_us, bool evict)
{
    struct shared_record *victim = NULL;
    unsigned sampled = 0;
    unsigned evicted = 0;
    for (unsigned i = 0; i < SWEEP_STEPS || (i < SWEEP_STEPS_MAX && shared_table_free_bytes(t) < bytes); i++) {
        struct shared_record *r = shared_table_step(t);
        if (r && r->expires_us <= now_us) {
            shared_table_remove(t, r);
        } else if (r && evict && shared_table_free_bytes(t) < bytes) {
            victim = victim && victim->expires_us <= r->expires_us ? victim : r;
            if (++sampled % EVICT_SAMPLE == 0) {
                shared_table_remove(t, victim);
                victim = NULL;
                evicted++;
            }
        }
    }
    return evicted;
}

/* -- life ------------------------------------------------------------------------------------------------ */

static void init_region(void *region, size_t size)
{
    struct header *h = region;
    (void)size;
    assert_always(system_lock_init(&h->lock));
}

struct shared_table *shared_table_open(const struct shared_memory *m, enum shared_region which, size_t bytes,
                                       struct err *e)
{
    struct shared_table *t = calloc(1, sizeof(*t));
    assert_always(bytes >= 65536);
    if (!t) {
        err_set(e, BG_ENOMEM, 0, "no memory for a shared table");
        return NULL;
    }
    *t = (struct shared_table){.memory = m, .size = bytes, .bucket_count = 1};
    list_init(&t->deferred);
    list_init(&t->behind);
    t->h = shared_memory_map(m, which, &t->size, init_region, e);
    if (!t->h) {
        free(t);
        return NULL;
    }
    while ((size_t)t->bucket_count * 2 <= t->size / BYTES_PER_BUCKET)
        t->bucket_count *= 2;
    size_t blocks_at = HEADER_BYTES + t->bucket_count * sizeof(*t->buckets);
    t->buckets = (void *)((char *)t->h + HEADER_BYTES);
    t->blocks = (void *)((char *)t->h + blocks_at);
    t->last_block = (uint32_t)((t->size - blocks_at) / BLOCK_BYTES - 1);
    return t;
}

void shared_table_close(struct shared_table *t)
{
    if (!t)
        return;
    while (!list_empty(&t->deferred))
        free(container_of(list_pop(&t->deferred), struct deferred_change, link));
    list_remove(&t->behind);
    munmap(t->h, t->size);
    free(t);
}

uint64_t shared_table_hash(const struct shared_table *t, uint64_t seed, struct slice bytes)
{
    return shared_memory_hash(t->memory, seed, bytes);
}
