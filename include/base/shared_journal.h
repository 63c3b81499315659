/*
 * shared_journal.h: a numbered list of changes in the workers' shared memory, which each worker applies in order
 * (W-054). An entry stays until it is removed or superseded, so a worker that starts later finds what still holds.
 *
 * While a stopped worker holds the lock, functions with a result say so, and the others do nothing.
 */
#ifndef BEAMGATE_SHARED_JOURNAL_H
#define BEAMGATE_SHARED_JOURNAL_H

#include "base/buf.h"
#include "base/shared_memory.h"

struct shared_journal;

enum { JOURNAL_READERS = 256 };

/* m is borrowed. Returns NULL and sets e on failure. For the start only. */
struct shared_journal *shared_journal_open(const struct shared_memory *m, size_t max_bytes, struct err *e) MUST_CHECK;
/* NULL is allowed. */
void shared_journal_close(struct shared_journal *j);

/* The number of the newest entry, or 0. It takes no lock. */
uint64_t shared_journal_last(const struct shared_journal *j);
/* Adds an entry and returns its number, or 0 if there is no room or no lock. An entry that is not persistent is removed
 * after a minute at the earliest. */
uint64_t shared_journal_add(struct shared_journal *j, struct slice entry, bool persistent) MUST_CHECK;
/* Adds an entry that is not persistent. Like each function here without a result, it defers its change if the journal
 * is locked (W-7502). */
void shared_journal_pass(struct shared_journal *j, struct slice entry);
/* Finds the first entry from *number up to last, sets *number to it, and appends it to out. Returns BG_OK; BG_EGONE if
 * there is none; or BG_EMORE to be called again later, with *number moved past what is missing. */
int shared_journal_read(struct shared_journal *j, uint64_t *number, uint64_t last, struct buf *out) MUST_CHECK;
void shared_journal_remove(struct shared_journal *j, uint64_t number);
/* Files an entry under a subject, and removes all but the newest `keep` entries of that subject. number 0 files none.
 */
void shared_journal_file(struct shared_journal *j, uint64_t subject, uint64_t number, uint32_t keep);

/* Each entry has a sum, to which its readers may add. */
void shared_journal_add_to_sum(struct shared_journal *j, uint64_t number, uint64_t more);
/* Reads that sum, which is 0 if the entry is gone. Returns false if the journal is locked. */
bool shared_journal_sum(struct shared_journal *j, uint64_t number, uint64_t *sum) MUST_CHECK;
/* The place in which a reader, numbered below JOURNAL_READERS, tells the others up to which entry it has applied. It
 * needs no lock. */
_Atomic uint64_t *shared_journal_progress(const struct shared_journal *j, uint32_t reader);

#endif
