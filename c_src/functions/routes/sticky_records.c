/*
 * sticky_records.c: see sticky_records.h. A value has one record for each group of functions (sticky_groups.h), stored
 * under consecutive keys. The group's id cannot be part of the key, because it changes whenever the functions' list of
 * nodes does. Instead, a record names one function of its group, and follows that function into its new group.
 *
 * The table also holds counters, which are records without data: one for all values, and one for each client. A worker
 * that is killed may leave a counter off by one.
 */
#include "functions/routes/sticky_records.h"

#include <stdlib.h>

#include "base/shared_table.h"
#include "functions/routes/sticky_groups.h"

enum {
    GROUPS_MAX = 8,        /* the most groups in which one value can have a record */
    BYTES_PER_VALUE = 200, /* memory for a value's record, its client's counter, and their hash buckets */
    TABLE_MIN_BYTES = 65536,
    SWEEP_STEPS = 8,  /* how many blocks of the table are checked for expired records whenever one is added */
    EVICT_STEPS = 64, /* To make room, the least recently used value among this many blocks is evicted. */
    ALL_VALUES = 0    /* the table key of the counter that counts all values */
};
#define AGE_US ((uint64_t)STICKY_AGE_MS * 1000)

/* Indices into a record's state (STATE_) and into its data (WORD_). */
enum { STATE_NODE, STATE_GROUP, STATE_POSITION /* the node's index in the list in which it was last seen */ };
enum { WORD_FUNCTION, WORD_LISTED_US, WORD_ASKER, WORD_SERVICE, WORD_VALUE, WORDS };

struct sticky_records {
    struct shared_memory memory;
    struct shared_table *table; /* NULL until the table is needed */
    struct sticky_groups groups;
    size_t max;
};

/* ---- the table ---- */

static bool open_table(struct sticky_records *s, struct err *e)
{
    uint64_t bytes = TABLE_MIN_BYTES + (uint64_t)s->max * BYTES_PER_VALUE;
    s->table =
        shared_table_open(&s->memory, SHARED_STICKY, bytes < SHARED_REGION_BYTES ? bytes : SHARED_REGION_BYTES, e);
    return s->table != NULL;
}

/* Opening the shared table may have to wait for another worker, so it is done now, at the start. A process without
 * workers opens its table on first use. */
struct sticky_records *sticky_records_open(const struct shared_memory *workers, const struct config_db *db,
                                           struct metrics *metrics, size_t max, struct err *e)
{
    struct sticky_records *s = malloc(sizeof(*s));
    if (!s) {
        err_set(e, BG_ENOMEM, 0, "no memory for sticky values");
        return NULL;
    }
    *s = (struct sticky_records){.memory = workers ? *workers : shared_memory_alone(metrics),
                                 .groups = {.db = db, .memory = &s->memory},
                                 .max = max};
    if (!workers || max == 0 || open_table(s, e))
        return s;
    free(s);
    return NULL;
}

void sticky_records_close(struct sticky_records *s)
{
    if (!s)
        return;
    shared_table_close(s->table);
    sticky_groups_fini(&s->groups);
    free(s);
}

static bool lock(struct sticky_records *s)
{
    return s->table && shared_table_lock(s->table);
}

bool sticky_records_are_locked(const struct sticky_records *s)
{
    return s->table && shared_table_is_stalled(s->table);
}

static bool is_value(const struct shared_record *r)
{
    return r && r->length == WORDS;
}

static uint64_t *word(const struct sticky_records *s, const struct shared_record *r, uint32_t index)
{
    return shared_table_word(s->table, r, index);
}

uint64_t sticky_node_id(const struct sticky_records *s, struct slice node)
{
    return shared_memory_hash(&s->memory, 0, node);
}

/* A before hook may choose different nodes for each call. Its values get separate ids, so that this does not reassign
 * the same value for the functions that have no such hook. */
uint64_t sticky_value_id(struct sticky_records *s, struct fun_config *fc, bool is_hooks_list, unsigned kind,
                         struct slice text)
{
    uint64_t seed = sticky_identity_of(&s->groups, fc)->key + 1 + kind;
    if (is_hooks_list)
        seed = shared_memory_hash(&s->memory, seed, fc->before_execute.function);
    return shared_memory_hash(&s->memory, seed, text);
}

/* ---- quotas and eviction ---- */

static uint64_t count_of(const struct sticky_records *s, uint64_t counter)
{
    const struct shared_record *r = shared_table_find(s->table, counter);
    return r ? r->state[0] : 0;
}

static void count_up(struct sticky_records *s, uint64_t counter)
{
    struct shared_record *r = shared_table_find(s->table, counter);
    r = r ? r : shared_table_add(s->table, counter);
    if (r)
        r->state[0]++;
}

static void count_down(struct sticky_records *s, uint64_t counter)
{
    struct shared_record *r = shared_table_find(s->table, counter);
    if (r && r->state[0] > 1)
        r->state[0]--;
    else if (r)
        shared_table_remove(s->table, r);
}

static void forget(struct sticky_records *s, struct shared_record *r)
{
    if (is_value(r)) {
        count_down(s, *word(s, r, WORD_ASKER));
        count_down(s, ALL_VALUES);
    }
    shared_table_remove(s->table, r);
}

static void sweep(struct sticky_records *s, uint64_t now_us)
{
    for (int i = 0; i < SWEEP_STEPS; i++) {
        struct shared_record *r = shared_table_step(s->table);
        if (is_value(r) && r->expires_us <= now_us)
            forget(s, r);
    }
}

static bool evict(struct sticky_records *s)
{
    struct shared_record *oldest = NULL;
    for (int i = 0; i < EVICT_STEPS; i++) {
        struct shared_record *r = shared_table_step(s->table);
        if (is_value(r) && (!oldest || r->expires_us < oldest->expires_us))
            oldest = r;
    }
    if (oldest)
        forget(s, oldest);
    return oldest != NULL;
}

/* Returns whether the client may add a record. A client may hold at most as many records as are still free. If the
 * table is full, a client that has no record yet may evict an old one. */
static bool make_room(struct sticky_records *s, uint64_t asker, uint64_t now_us)
{
    sweep(s, now_us);
    uint64_t held = count_of(s, asker);
    if (count_of(s, ALL_VALUES) + held < s->max && shared_table_free_bytes(s->table) >= BYTES_PER_VALUE)
        return true;
    metric_inc(s->memory.metrics, METRIC_STICKY_FORGOTTEN);
    return held == 0 && evict(s);
}

/* Sets *key to one of the value's GROUPS_MAX keys that is unused or expired. Returns false if all are in use. */
static bool find_free_key(struct sticky_records *s, const struct sticky_question *q, uint64_t *key)
{
    for (uint64_t i = 0; i < GROUPS_MAX; i++) {
        struct shared_record *r = shared_table_find(s->table, q->value + i);
        if (r && r->expires_us > q->now_us)
            continue;
        if (r)
            forget(s, r);
        *key = q->value + i;
        return true;
    }
    return false;
}

/* Adds a record for the value, or returns NULL if there is no room. The record counts as expired until note_use() is
 * called. Other records may be evicted. */
static struct shared_record *add(struct sticky_records *s, const struct sticky_question *q)
{
    const struct sticky_identity *id = &q->fc->sticky;
    uint64_t asker = shared_memory_hash(&s->memory, 0, slice_make(&q->asker, sizeof(q->asker)));
    const uint64_t words[WORDS] = {
        [WORD_FUNCTION] = id->function, [WORD_ASKER] = asker, [WORD_SERVICE] = id->service, [WORD_VALUE] = q->value};
    uint64_t key = 0;
    bool has_room = find_free_key(s, q, &key) && make_room(s, asker, q->now_us);
    struct shared_record *r = has_room ? shared_table_add(s->table, key) : NULL;
    if (!r)
        return NULL;
    if (!shared_table_append(s->table, r, slice_make(words, sizeof(words)))) {
        shared_table_remove(s->table, r);
        return NULL;
    }
    count_up(s, asker);
    count_up(s, ALL_VALUES);
    return r;
}

/* ---- choosing a node ---- */

/* A group that has no record for a value may inherit the record of another group. This ranks such records, from worst
 * to best. */
enum inheritance_rank {
    INHERIT_NEVER,
    INHERIT_ORPHAN, /* The record's function and its group no longer exist, as after a canary release has ended. */
    INHERIT_MEMBER, /* The record's function has moved into this group. */
};

static uint64_t group_of(const struct sticky_question *q)
{
    return q->names_version ? q->fc->sticky.version_group : q->fc->sticky.group;
}

static enum inheritance_rank inheritance_rank_of(struct sticky_records *s, const struct shared_record *r,
                                                 const struct sticky_question *q)
{
    uint64_t function = *word(s, r, WORD_FUNCTION);
    if (function == q->fc->sticky.function || sticky_is_member(&s->groups, function, group_of(q)))
        return INHERIT_MEMBER;
    bool is_in_use = sticky_is_member(&s->groups, function, 0) || sticky_member_of(&s->groups, r->state[STATE_GROUP]);
    return is_in_use ? INHERIT_NEVER : INHERIT_ORPHAN;
}

/* Returns the value's record for the function's group. If there is none, returns the best record that the group can
 * inherit, or NULL. */
static struct shared_record *find(struct sticky_records *s, const struct sticky_question *q)
{
    struct shared_record *best = NULL;
    enum inheritance_rank best_rank = INHERIT_NEVER;
    for (uint64_t i = 0; i < GROUPS_MAX; i++) {
        struct shared_record *r = shared_table_find(s->table, q->value + i);
        if (!is_value(r) || r->expires_us <= q->now_us)
            continue;
        if (r->state[STATE_GROUP] == group_of(q))
            return r;
        enum inheritance_rank rank = inheritance_rank_of(s, r, q);
        bool is_newer_tie = best && rank == best_rank && r->expires_us > best->expires_us;
        if (rank > best_rank || is_newer_tie) {
            best = r;
            best_rank = rank;
        }
    }
    return best;
}

/* Returns the index of the record's node in q->nodes, or nodes_count if it is missing. The previous index is tried
 * first, because lists rarely change. */
static uint32_t position_of(const struct sticky_records *s, const struct shared_record *r,
                            const struct sticky_question *q)
{
    uint64_t last = r->state[STATE_POSITION];
    if (last < q->nodes_count && sticky_node_id(s, q->nodes[last]) == r->state[STATE_NODE])
        return (uint32_t)last;
    uint32_t at = 0;
    while (at < q->nodes_count && sticky_node_id(s, q->nodes[at]) != r->state[STATE_NODE])
        at++;
    return at;
}

/* Returns the record to update for the function's group. An inherited record is taken over, unless its old group still
 * has functions that need it. In that case, or without a record, a new one is added. */
static struct shared_record *own_record(struct sticky_records *s, struct shared_record *r,
                                        const struct sticky_question *q)
{
    if (r && r->state[STATE_GROUP] == group_of(q))
        return r;
    uint64_t stays = r ? sticky_member_of(&s->groups, r->state[STATE_GROUP]) : 0;
    if (r)
        *word(s, r, WORD_FUNCTION) = stays ? stays : q->fc->sticky.function;
    return r && !stays ? r : add(s, q);
}

static void note_use(struct sticky_records *s, struct shared_record *r, const struct sticky_question *q, uint32_t at)
{
    r->state[STATE_GROUP] = group_of(q);
    r->state[STATE_POSITION] = at;
    if (q->listed_us && q->listed_us > *word(s, r, WORD_LISTED_US))
        *word(s, r, WORD_LISTED_US) = q->listed_us;
    r->expires_us = q->now_us + AGE_US;
}

static struct sticky_answer choose(struct sticky_records *s, const struct sticky_question *q)
{
    struct shared_record *r = find(s, q);
    struct sticky_answer answer = {.node = r ? position_of(s, r, q) : q->nodes_count};
    uint64_t node = r ? r->state[STATE_NODE] : 0;
    if (answer.node == q->nodes_count) {
        bool is_final = false;
        answer.node = q->pick(q->ctx, &is_final);
        if (!is_final || (r && q->is_partial))
            return answer;
        answer.is_list_outdated = r && q->listed_us && q->listed_us < *word(s, r, WORD_LISTED_US);
        if (answer.is_list_outdated)
            return answer;
        node = sticky_node_id(s, q->nodes[answer.node]);
    }
    r = own_record(s, r, q);
    answer.is_recorded = r != NULL;
    if (r) {
        r->state[STATE_NODE] = node;
        note_use(s, r, q, answer.node);
    }
    return answer;
}

struct sticky_answer sticky_choose(struct sticky_records *s, const struct sticky_question *q)
{
    bool is_final = false;
    if (!s->table && s->max > 0 && !open_table(s, NULL))
        metric_inc(s->memory.metrics, METRIC_STICKY_FORGOTTEN);
    (void)sticky_identity_of(&s->groups, q->fc);
    if (!lock(s))
        return (struct sticky_answer){.node = q->pick(q->ctx, &is_final)};
    struct sticky_answer answer = choose(s, q);
    shared_table_unlock(s->table);
    return answer;
}

/* ---- for operators ---- */

size_t sticky_records_count(struct sticky_records *s)
{
    if (!lock(s))
        return 0;
    size_t count = count_of(s, ALL_VALUES);
    shared_table_unlock(s->table);
    return count;
}

/* Advances the cursor to the next record of a value, skipping the counters. Returns NULL at the end. */
static struct shared_record *next_value(const struct sticky_records *s, uint32_t *cursor)
{
    struct shared_record *r = NULL;
    do
        r = shared_table_walk(s->table, cursor);
    while (*cursor != 0 && !is_value(r));
    return *cursor != 0 ? r : NULL;
}

bool sticky_records_next(struct sticky_records *s, size_t *pos, struct sticky_view *v)
{
    uint32_t cursor = (uint32_t)*pos;
    if (!lock(s))
        return false;
    const struct shared_record *r = next_value(s, &cursor);
    if (r) {
        *v = (struct sticky_view){*word(s, r, WORD_SERVICE), *word(s, r, WORD_FUNCTION), *word(s, r, WORD_VALUE),
                                  r->state[STATE_NODE], r->expires_us - AGE_US};
        *pos = cursor;
    }
    shared_table_unlock(s->table);
    return r != NULL;
}

size_t sticky_records_clean(struct sticky_records *s, uint64_t now_us)
{
    size_t count = 0;
    uint32_t cursor = 0;
    for (bool has_more = true; has_more && lock(s); shared_table_unlock(s->table)) {
        struct shared_record *r = next_value(s, &cursor);
        has_more = r != NULL;
        if (r && r->expires_us <= now_us) {
            forget(s, r);
            count++;
        }
    }
    return count;
}
