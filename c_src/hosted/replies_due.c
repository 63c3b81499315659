/* replies_due.c: see replies_due.h. It parses no message, since a wrong count only changes how long a stop waits. */
#define _GNU_SOURCE /* memmem */
#include "replies_due.h"

#include <string.h>

enum { TABLE_BYTES = 1 << 20, PUSH_TIMEOUT_US = 10000000 };
enum { COUNT }; /* index in a record's state */

int replies_due_init(struct replies_due *d, const struct shared_memory *workers, struct metrics *metrics, struct err *e)
{
    d->memory = workers ? *workers : shared_memory_alone(metrics);
    d->table = shared_table_open(&d->memory, SHARED_REPLIES_DUE, TABLE_BYTES, e);
    return d->table ? BG_OK : BG_ESYS;
}

void replies_due_fini(struct replies_due *d)
{
    shared_table_close(d->table);
}

uint64_t replies_due_key(const struct replies_due *d, struct slice token)
{
    return shared_table_hash(d->table, 0, token) | UINT64_C(1) << 63;
}

/* Phoenix takes no more than 100 messages from one body. */
static uint64_t occurrences(struct slice text, struct slice word)
{
    enum { COUNTED_MAX = 100 };
    uint64_t count = 0;
    for (; text.len > 0 && count < COUNTED_MAX; count++) {
        const char *at = memmem(text.ptr, text.len, word.ptr, word.len);
        if (!at)
            break;
        text = slice_make(at + word.len, (size_t)(slice_end(text) - at) - word.len);
    }
    return count;
}

struct count_change {
    uint64_t key, count, now_us;
};

static void add(struct shared_table *t, const void *args, struct slice unused)
{
    const struct count_change *change = args;
    (void)unused;
    (void)shared_table_make_room(t, shared_table_cost(NULL, 0), change->now_us, true);
    struct shared_record *r = shared_table_find(t, change->key);
    if (!r)
        r = shared_table_add(t, change->key);
    if (r) {
        r->state[COUNT] = change->count + (change->now_us < r->expires_us ? r->state[COUNT] : 0);
        r->expires_us = change->now_us + PUSH_TIMEOUT_US;
    }
}

void replies_due_add(struct replies_due *d, uint64_t key, struct slice body, uint64_t now_us)
{
    uint64_t lines = body.len ? 1 + occurrences(slice_make(body.ptr, body.len - 1), SLICE_LIT("\n")) : 0;
    const struct count_change change = {key, lines, now_us};
    if (lines > 0)
        shared_table_change(d->table, add, slice_make(&change, sizeof(change)), SLICE_NONE);
}

static void subtract(struct shared_table *t, const void *args, struct slice unused)
{
    const struct count_change *change = args;
    struct shared_record *r = shared_table_find(t, change->key);
    (void)unused;
    if (r && r->state[COUNT] > change->count)
        r->state[COUNT] -= change->count;
    else if (r)
        shared_table_remove(t, r);
}

void replies_due_subtract(struct replies_due *d, uint64_t key, struct slice messages)
{
    const struct count_change change = {.key = key, .count = occurrences(messages, SLICE_LIT("phx_reply"))};
    if (change.count > 0)
        shared_table_change(d->table, subtract, slice_make(&change, sizeof(change)), SLICE_NONE);
}

/* While the table is locked, a stop waits rather than lose a reply. */
bool replies_are_due(const struct replies_due *d, uint64_t key, uint64_t now_us)
{
    if (!shared_table_lock(d->table))
        return true;
    const struct shared_record *r = shared_table_find(d->table, key);
    bool are_due = r && now_us < r->expires_us;
    shared_table_unlock(d->table);
    return are_due;
}
