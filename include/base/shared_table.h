/*
 * shared_table.h: a hash table in the workers' shared memory, of a fixed size in bytes. A record has a 64-bit key, a
 * time at which it expires, three words of state and a queue of words.
 *
 * One lock guards a table. A process may be killed at any instruction: the next one that takes the lock undoes the call
 * that was under way, so each call happens whole or not at all (W-051). The functions from shared_table_find() on need
 * the lock, and a pointer to a record is valid until the lock is released or the record is removed.
 */
#ifndef BEAMGATE_SHARED_TABLE_H
#define BEAMGATE_SHARED_TABLE_H

#include "base/shared_memory.h"

struct shared_table;

struct shared_record {
    uint32_t next; /* next, head, tail and skip belong to the table */
    uint32_t head;
    uint32_t tail;
    uint32_t skip;
    uint32_t length; /* words in the queue; read only */
    uint64_t key;    /* read only */
    /* The caller's members. A process that is killed has written each word whole or not at all. */
    uint64_t expires_us;
    uint64_t state[3];
};

/* Opens the table in a region. The first process decides its size, which is at least 64 KiB. m is borrowed. Returns
 * NULL and sets e on failure. For the start only. */
struct shared_table *shared_table_open(const struct shared_memory *m, enum shared_region which, size_t bytes,
                                       struct err *e) MUST_CHECK;
/* NULL is allowed. The records stay, and deferred changes are dropped. */
void shared_table_close(struct shared_table *t);
/* The hash of shared_memory_hash(), for making keys. */
uint64_t shared_table_hash(const struct shared_table *t, uint64_t seed, struct slice bytes);

/* Takes the lock, and makes the changes that have waited for it. False means that a stopped process holds it, which is
 * counted and logged, or that more changes wait. The first such call waits 50 ms, and further ones do not wait until
 * the lock has been free again. */
bool shared_table_lock(struct shared_table *t) MUST_CHECK;
void shared_table_unlock(struct shared_table *t);
/* Returns whether this process's last attempt has not got the lock. */
bool shared_table_is_stalled(const struct shared_table *t);

/* Makes a change while the lock is held. args points to a struct of the caller's, and bytes are further data. */
typedef void shared_change_fn(struct shared_table *t, const void *args, struct slice bytes);
/* Keeps a change that has not got the lock, with copies of args and bytes. This process makes it before anything else
 * that it does in the table (W-7502). Beyond 64 MiB of such changes, it is dropped, and that is logged. */
void shared_table_defer(struct shared_table *t, shared_change_fn *fn, struct slice args, struct slice bytes);
/* Takes the lock and makes a change, or else defers it. */
void shared_table_change(struct shared_table *t, shared_change_fn *fn, struct slice args, struct slice bytes);
/* Tries to make the deferred changes of all tables. A worker calls it in each turn of its loop. */
void shared_tables_retry(void);

/* The record with this key, expired or not, or NULL. */
struct shared_record *shared_table_find(const struct shared_table *t, uint64_t key);
/* Adds a record for a key that has none. It is empty, and expired. Returns NULL if the table is full. */
struct shared_record *shared_table_add(struct shared_table *t, uint64_t key) MUST_CHECK;
void shared_table_remove(struct shared_table *t, struct shared_record *r);
/* Removes all records. */
void shared_table_clear(struct shared_table *t);

/* Appends bytes to the queue, with zeros up to a whole word. False means that the table is full. */
bool shared_table_append(struct shared_table *t, struct shared_record *r, struct slice bytes) MUST_CHECK;
/* Removes the first word of a queue that has one. */
void shared_table_pop(struct shared_table *t, struct shared_record *r);
/* The word at an index below r->length, which the caller may change. The time grows with the index. */
uint64_t *shared_table_word(const struct shared_table *t, const struct shared_record *r, uint32_t index);
/* Copies size bytes of the queue, which must have as many behind the offset. The time grows with the offset. */
void shared_table_read(const struct shared_table *t, const struct shared_record *r, size_t offset, void *to,
                       size_t size);

/* The free bytes that appending size bytes to r takes. If r is NULL, adding the record is included. */
size_t shared_table_cost(const struct shared_record *r, size_t size);
size_t shared_table_free_bytes(const struct shared_table *t);
/* Removes some expired records, and more while fewer than bytes are free. With evict it then removes records that
 * expire soon. Its time is bounded. Returns how many records it has evicted before their time. */
unsigned shared_table_make_room(struct shared_table *t, size_t bytes, uint64_t now_us, bool evict);
/* One step of a walk through the table that all processes share, and that never ends. Returns a record or NULL. */
struct shared_record *shared_table_step(struct shared_table *t);
/* One step of a walk of the caller's own. *cursor is 0 at the beginning, and again at the end. Returns a record or
 * NULL. The lock may be released between two steps; a record that stays meanwhile is met once. */
struct shared_record *shared_table_walk(const struct shared_table *t, uint32_t *cursor);

#endif
