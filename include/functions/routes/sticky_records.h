/*
 * sticky_records.h: the node of each sticky value (E-167). A record holds for all functions of a service with the same
 * key and nodes, and for all workers of a gateway.
 */
#ifndef BEAMGATE_STICKY_RECORDS_H
#define BEAMGATE_STICKY_RECORDS_H

#include "base/shared_memory.h"
#include "functions/rules/config_db.h"

enum { STICKY_MAX = 100000, STICKY_AGE_MS = 3600000, STICKY_RECORD_BYTES = 128 };

struct sticky_records;

/* Opens the records in the workers' memory, or with NULL in memory of this process alone. With a max of 0 nothing is
 * remembered. All arguments are borrowed. Returns NULL and sets e on failure. */
struct sticky_records *sticky_records_open(const struct shared_memory *workers, const struct config_db *db,
                                           struct metrics *metrics, size_t max, struct err *e) MUST_CHECK;
/* Closes the table and frees s, which may be NULL. */
void sticky_records_close(struct sticky_records *s);

/* Returns the id of a value of the function's key. Values of different kinds, such as 5 and "5", have different ids.
 * is_hooks_list tells that a before hook has named the nodes. */
uint64_t sticky_value_id(struct sticky_records *s, struct fun_config *fc, bool is_hooks_list, unsigned kind,
                         struct slice text);

struct sticky_question {
    struct fun_config *fc;
    uint64_t value;     /* the value's id */
    bool names_version; /* whether the request has named the version of fc */
    const struct slice *nodes;
    uint32_t nodes_count;
    uint64_t listed_us; /* when a nodes function was asked for the nodes; 0: they are the present ones */
    bool is_partial;    /* whether other functions with the same `nodes` may run on further nodes */
    uint64_t asker;     /* whose share a new record takes */
    uint64_t now_us;
    /* Returns the index of the node for a value without one, and sets whether that may be remembered. */
    uint32_t (*pick)(void *ctx, bool *is_final);
    void *ctx;
};

struct sticky_answer {
    uint32_t node; /* index */
    bool is_recorded;
    bool is_list_outdated; /* whether a newer list has had the value's node, which this one lacks */
};

/* Returns the value's node, and remembers it. If the table is full or its lock cannot be had, returns the node that
 * q->pick chooses, and remembers nothing. */
struct sticky_answer sticky_choose(struct sticky_records *s, const struct sticky_question *q);
/* Returns whether another worker had the lock at the last attempt, so that the last choice was only a guess. */
bool sticky_records_are_locked(const struct sticky_records *s);

/* A record as operators see it. Names and values are stored only as hashes. */
struct sticky_view {
    uint64_t service;
    uint64_t request_type; /* of the function that it follows */
    uint64_t value;
    uint64_t node; /* as from sticky_node_id() */
    uint64_t used_us;
};

/* Returns the hash by which records name the node. */
uint64_t sticky_node_id(const struct sticky_records *s, struct slice node);
/* Returns the number of records. */
size_t sticky_records_count(struct sticky_records *s);
/* Walks the records: start with *pos = 0. Returns false at the end. */
bool sticky_records_next(struct sticky_records *s, size_t *pos, struct sticky_view *v);
/* Removes the expired records (S-062), and returns how many. Each new record also removes a few. */
size_t sticky_records_clean(struct sticky_records *s, uint64_t now_us);

#endif
