/*
 * sticky_records.h: remembers which node each value of a sticky key, such as a user id, has been assigned to (E-9507).
 * One record applies to all functions of a service that have the same key and nodes, and to all workers of a gateway.
 */
#ifndef BEAMGATE_STICKY_RECORDS_H
#define BEAMGATE_STICKY_RECORDS_H

#include "base/shared_memory.h"
#include "functions/rules/config_db.h"

enum { STICKY_MAX = 100000, STICKY_AGE_MS = 3600000, STICKY_RECORD_BYTES = 128 };

struct sticky_records;

/* Opens the table of records in the workers' shared memory, or in private memory if `workers` is NULL. With a max of 0,
 * nothing is remembered. The arguments must outlive the result. On failure, returns NULL and sets *e. */
struct sticky_records *sticky_records_open(const struct shared_memory *workers, const struct config_db *db,
                                           struct metrics *metrics, size_t max, struct err *e) MUST_CHECK;
/* Closes the table and frees s, which may be NULL. */
void sticky_records_close(struct sticky_records *s);

/* Returns the id of one value of the function's sticky key. Values of different types, such as 5 and "5", get different
 * ids. is_hooks_list says that a before hook has chosen the list of nodes. */
uint64_t sticky_value_id(struct sticky_records *s, struct fun_config *fc, bool is_hooks_list, unsigned kind,
                         struct slice text);

struct sticky_question {
    struct fun_config *fc;
    uint64_t value;     /* the value's id, from sticky_value_id() */
    bool names_version; /* whether the client has asked for this specific version of the function */
    const struct slice *nodes;
    uint32_t nodes_count;
    uint64_t listed_us; /* when the nodes function was called that returned `nodes`; 0: the list is current */
    bool is_partial;    /* whether the list may be incomplete: other functions of the group may run on further nodes */
    uint64_t asker;     /* the client whose quota a new record counts against */
    uint64_t now_us;
    /* Picks a node for a value that has none yet, and returns its index. Sets *is_final to whether the choice may be
     * remembered. */
    uint32_t (*pick)(void *ctx, bool *is_final);
    void *ctx;
};

struct sticky_answer {
    uint32_t node; /* index into sticky_question.nodes */
    bool is_recorded;
    bool is_list_outdated; /* whether the value's node is missing from this list, but was in a newer one */
};

/* Returns the node that the value is assigned to, and assigns one if there is none. If the table is full or cannot be
 * locked, returns the node that q->pick chooses, and remembers nothing. */
struct sticky_answer sticky_choose(struct sticky_records *s, const struct sticky_question *q);
/* Returns whether the last attempt to lock the table failed because another worker held the lock. The last choice was
 * then only a guess. */
bool sticky_records_are_locked(const struct sticky_records *s);

/* A record as operators see it. Names and values are stored only as hashes. */
struct sticky_view {
    uint64_t service;
    uint64_t request_type; /* id of the function whose group the record belongs to */
    uint64_t value;
    uint64_t node; /* the node's id, from sticky_node_id() */
    uint64_t used_us;
};

/* Returns the hash by which records name the node. */
uint64_t sticky_node_id(const struct sticky_records *s, struct slice node);
/* Returns the number of records. */
size_t sticky_records_count(struct sticky_records *s);
/* Walks the records: start with *pos = 0. Returns false at the end. */
bool sticky_records_next(struct sticky_records *s, size_t *pos, struct sticky_view *v);
/* Removes the expired records (S-062), and returns their number. Adding a record also removes a few expired ones. */
size_t sticky_records_clean(struct sticky_records *s, uint64_t now_us);

#endif
