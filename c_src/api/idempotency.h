/*
 * idempotency.h: the answers to requests with an Idempotency-Key, in the memory that all workers share. A key is never
 * evicted before its time, since its request would then run twice; a new key is refused instead. Owners share the
 * memory by the rule of asker.h. Times are monotonic.
 */
#ifndef BEAMGATE_IDEMPOTENCY_H
#define BEAMGATE_IDEMPOTENCY_H

#include "base/buf.h"
#include "base/shared_table.h"

/* The caller opens and closes the table. */
struct idempotency {
    struct shared_table *table;
    uint64_t ttl_us;
    bool by_value; /* Bodies are compared as JSON values too, and not only byte by byte. */
};

/* These are hashes under the table's secret. */
struct idempotency_key {
    uint64_t owner;
    uint64_t name;       /* This covers the owner too, */
    uint64_t request;    /* and this covers both, independently: an answer is found by 128 bits. */
    uint64_t value;      /* This is like request, but the same for each spelling of the body; 0 without by_value. */
    uint64_t expires_us; /* It tells the answer that is being read from a later one. */
};

enum idempotency_state {
    IDEMPOTENCY_NEW,     /* The caller runs the request, and then calls idempotency_finish() or idempotency_forget(). */
    IDEMPOTENCY_RUNNING, /* The first request with this key has no answer yet. */
    IDEMPOTENCY_ABANDONED, /* Its worker has ended before the answer, so the outcome is unknown. */
    IDEMPOTENCY_MISMATCH,  /* The key was used for another request. */
    IDEMPOTENCY_FULL,      /* The owner has its share of the memory, or the table cannot be locked. */
    IDEMPOTENCY_ANSWERED,  /* The whole answer is in the buffer. */
    IDEMPOTENCY_MORE,      /* A part of it is, and idempotency_read_on() adds the next. */
    IDEMPOTENCY_NOT_KEPT   /* The request has run, but its answer found no room. */
};

/* What a key is made of. */
struct idempotency_texts {
    bool is_user; /* Otherwise the owner is an address. */
    struct slice owner;
    struct slice service, function, key;
    struct slice version, args; /* The latter is checked JSON. */
};

/* Returns the key for these texts, which is the same in every worker. */
struct idempotency_key idempotency_key_make(const struct idempotency *s, const struct idempotency_texts *texts);
/* Makes these bytes a part of the request that the key stands for. */
void idempotency_key_add(const struct idempotency *s, struct idempotency_key *key, struct slice bytes);
/* Looks the key up, and enters it as running if it is new. answer must be empty. */
enum idempotency_state idempotency_begin(const struct idempotency *s, struct idempotency_key *key, uint64_t now_us,
                                         uint8_t *code, struct buf *answer);
/* Reads on after IDEMPOTENCY_MORE. IDEMPOTENCY_FULL says that the answer has expired or cannot be read. */
enum idempotency_state idempotency_read_on(const struct idempotency *s, const struct idempotency_key *key,
                                           uint8_t *code, struct buf *answer);
/* Keeps the answer of a running key and its code for ttl_us, if they fit. Returns false if a large one is only partly
 * copied: the caller then repeats the call in a later turn of the loop. */
bool idempotency_finish(const struct idempotency *s, const struct idempotency_key *key, uint64_t now_us, uint8_t code,
                        struct slice answer);
/* Frees a running key whose request has had no effect. */
void idempotency_forget(const struct idempotency *s, const struct idempotency_key *key);

#endif
