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

void replies_due_add(struct replies_due *d, uint64_t key, struct slice body, uint64_t now_us)
{
    uint64_t lines = body.len ? 1 + occurrences(slice_make(body.ptr, body.len - 1), SLICE_LIT("\n")) : 0;
    if (lines == 0 || !shared_table_lock(d->table))
        return;
    (void)shared_table_make_room(d->table, shared_table_cost(NULL, 0), now_us, true);
    struct shared_record *r = shared_table_find(d->table, key);
    if (!r)
        r = shared_table_add(d->table, key);
    if (r) {
        r->state[COUNT] = lines + (now_us < r->expires_us ? r->state[COUNT] : 0);
        r->expires_us = now_us + PUSH_TIMEOUT_US;
    }
    shared_table_unlock(d->table);
}

void replies_due_subtract(struct replies_due *d, uint64_t key, struct slice messages)
{
    uint64_t replies = occurrences(messages, SLICE_LIT("phx_reply"));
    if (replies == 0 || !shared_table_lock(d->table))
        return;
    struct shared_record *r = shared_table_find(d->table, key);
    if (r && r->state[COUNT] > replies)
        r->state[COUNT] -= replies;
    else if (r)
        shared_table_remove(d->table, r);
    shared_table_unlock(d->table);
}

bool replies_are_due(const struct replies_due *d, uint64_t key, uint64_t now_us)
{
    if (!shared_table_lock(d->table))
        return false;
    const struct shared_record *r = shared_table_find(d->table, key);
    bool are_due = r && now_us < r->expires_us;
    shared_table_unlock(d->table);
    return are_due;
}
