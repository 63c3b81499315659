/*
 * shared_journal.c: the workers' journal of changes.
 *
 * An entry is a record whose key is its number; state[LENGTH] is written last, so an entry that a killed worker has
 * left half written counts as missing. A subject is a record with the numbers of its entries, oldest first. The counter
 * and the readers' progress are in a region of their own.
 */
#include "base/shared_journal.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "base/log.h"
#include "base/shared_table.h"

enum { LENGTH, SUM };
enum { SEARCH_STEPS = 20000 };
#define SUBJECT_BIT (UINT64_C(1) << 63)
#define PASSING_US UINT64_C(60000000)

struct positions {
    _Atomic uint64_t last;
    _Atomic uint64_t progress[JOURNAL_READERS];
};

struct shared_journal {
    struct shared_table *table;
    struct positions *positions;
    size_t positions_size;
};

/* The arguments of a change that may have to wait for the lock. */
struct edit {
    struct shared_journal *journal;
    uint64_t number;
    uint64_t subject;
    uint64_t amount; /* to add to the entry's sum, or to keep of the subject's entries */
};

static void make_edit(shared_change_fn *fn, struct edit edit, struct slice entry)
{
    shared_table_change(edit.journal->table, fn, slice_make(&edit, sizeof(edit)), entry);
}

uint64_t shared_journal_last(const struct shared_journal *j)
{
    return j->positions->last;
}

_Atomic uint64_t *shared_journal_progress(const struct shared_journal *j, uint32_t reader)
{
    assert_always(reader < JOURNAL_READERS);
    return &j->positions->progress[reader];
}

static uint64_t add_locked(struct shared_journal *j, struct slice entry, bool persistent)
{
    uint64_t now_us = clock_now_us();
    size_t cost = shared_table_cost(NULL, entry.len);
    uint64_t number = 0;
    shared_table_make_room(j->table, cost, now_us, false);
    if (shared_table_free_bytes(j->table) >= cost) {
        number = ++j->positions->last;
        struct shared_record *r = shared_table_add(j->table, number);
        assert_always(r && shared_table_append(j->table, r, entry));
        atomic_signal_fence(memory_order_seq_cst);
        r->state[LENGTH] = entry.len;
        r->expires_us = persistent ? UINT64_MAX : now_us + PASSING_US;
    }
    return number;
}

uint64_t shared_journal_add(struct shared_journal *j, struct slice entry, bool persistent)
{
    if (!shared_table_lock(j->table))
        return 0;
    uint64_t number = add_locked(j, entry, persistent);
    shared_table_unlock(j->table);
    return number;
}

static void add_passing(struct shared_table *t, const void *args, struct slice entry)
{
    const struct edit *edit = args;
    (void)t;
    if (!add_locked(edit->journal, entry, false))
        log_limited(LOG_ERROR, "fleet", "the journal is full: a member's call is not made here", "hint=\"%s\"",
                    "the workers' journal is full of pushes or other changes; repeat the call on this gateway later");
}

void shared_journal_pass(struct shared_journal *j, struct slice entry)
{
    make_edit(add_passing, (struct edit){.journal = j}, entry);
}

int shared_journal_read(struct shared_journal *j, uint64_t *number, uint64_t last, struct buf *out)
{
    int rc = BG_EMORE;
    if (!shared_table_lock(j->table))
        return rc;
    for (unsigned i = 0; i < SEARCH_STEPS && *number <= last; i++, ++*number) {
        const struct shared_record *r = shared_table_find(j->table, *number);
        if (!r || r->state[LENGTH] == 0)
            continue;
        uint8_t *to = buf_reserve(out, r->state[LENGTH]);
        if (to) {
            shared_table_read(j->table, r, 0, to, r->state[LENGTH]);
            out->len += r->state[LENGTH];
            rc = BG_OK;
        }
        break;
    }
    shared_table_unlock(j->table);
    return *number > last ? BG_EGONE : rc;
}

static void remove_locked(struct shared_journal *j, uint64_t key)
{
    struct shared_record *r = shared_table_find(j->table, key);
    if (r)
        shared_table_remove(j->table, r);
}

static void remove_entry(struct shared_table *t, const void *args, struct slice unused)
{
    const struct edit *edit = args;
    (void)t, (void)unused;
    remove_locked(edit->journal, edit->number);
}

void shared_journal_remove(struct shared_journal *j, uint64_t number)
{
    make_edit(remove_entry, (struct edit){.journal = j, .number = number}, SLICE_NONE);
}

/* Two workers may file their entries out of order. */
static void insert(struct shared_journal *j, struct shared_record *subject, uint64_t number)
{
    if (!shared_table_append(j->table, subject, slice_make(&number, sizeof(number))))
        return;
    for (uint32_t i = subject->length - 1; i > 0 && *shared_table_word(j->table, subject, i - 1) > number; i--) {
        *shared_table_word(j->table, subject, i) = *shared_table_word(j->table, subject, i - 1);
        *shared_table_word(j->table, subject, i - 1) = number;
    }
}

static void file_entry(struct shared_table *t, const void *args, struct slice unused)
{
    const struct edit *edit = args;
    struct shared_record *r = shared_table_find(t, edit->subject | SUBJECT_BIT);
    (void)unused;
    if (!r && edit->number != 0)
        r = shared_table_add(t, edit->subject | SUBJECT_BIT);
    if (!r)
        return;
    r->expires_us = UINT64_MAX;
    if (edit->number != 0)
        insert(edit->journal, r, edit->number);
    while (r->length > edit->amount) {
        remove_locked(edit->journal, *shared_table_word(t, r, 0));
        shared_table_pop(t, r);
    }
    if (r->length == 0)
        shared_table_remove(t, r);
}

void shared_journal_file(struct shared_journal *j, uint64_t subject, uint64_t number, uint32_t keep)
{
    make_edit(file_entry, (struct edit){.journal = j, .number = number, .subject = subject, .amount = keep},
              SLICE_NONE);
}

static void add_to_sum(struct shared_table *t, const void *args, struct slice unused)
{
    const struct edit *edit = args;
    struct shared_record *r = shared_table_find(t, edit->number);
    (void)unused;
    if (r)
        r->state[SUM] += edit->amount;
}

void shared_journal_add_to_sum(struct shared_journal *j, uint64_t number, uint64_t more)
{
    make_edit(add_to_sum, (struct edit){.journal = j, .number = number, .amount = more}, SLICE_NONE);
}

bool shared_journal_sum(struct shared_journal *j, uint64_t number, uint64_t *sum)
{
    if (!shared_table_lock(j->table))
        return false;
    const struct shared_record *r = shared_table_find(j->table, number);
    *sum = r ? r->state[SUM] : 0;
    shared_table_unlock(j->table);
    return true;
}

static void zero(void *region, size_t size)
{
    memset(region, 0, size);
}

struct shared_journal *shared_journal_open(const struct shared_memory *m, size_t max_bytes, struct err *e)
{
    struct shared_journal *j = calloc(1, sizeof(*j));
    if (!j) {
        err_set(e, BG_ENOMEM, 0, "no memory for the workers' journal");
        return NULL;
    }
    j->positions_size = sizeof(*j->positions);
    j->positions = shared_memory_map(m, SHARED_JOURNAL_POSITIONS, &j->positions_size, zero, e);
    j->table = j->positions ? shared_table_open(m, SHARED_JOURNAL, max_bytes, e) : NULL;
    if (j->table)
        return j;
    shared_journal_close(j);
    return NULL;
}

void shared_journal_close(struct shared_journal *j)
{
    if (!j)
        return;
    if (j->positions)
        munmap(j->positions, j->positions_size);
    shared_table_close(j->table);
    free(j);
}
