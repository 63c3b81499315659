/*
 * history_copy.h: the histories of one gateway as terms, a page at a time, for another gateway that starts (B-211).
 * history_fetch.h sends them.
 */
#ifndef BEAMGATE_HISTORY_COPY_H
#define BEAMGATE_HISTORY_COPY_H

#include "edge/topics/topics.h"

enum history_page {
    PAGE_MORE,   /* it was taken, and another one follows */
    PAGE_LAST,   /* it was taken */
    PAGE_EARLY,  /* the other gateway cannot yet vouch for the time before our last gap: ask again */
    PAGE_INVALID /* it is no page; a part may have been taken */
};

/* Appends the question for the page that begins at cursor, 0 for the first. */
void history_copy_ask(struct topics *ts, uint64_t cursor, struct buf *out);
/* Appends the answer to a question of another gateway, about a megabyte at most. False: the term is no question. */
bool history_copy_answer(struct topics *ts, struct slice question, struct buf *out) MUST_CHECK;
/* Puts the messages of an answer in front of those that we have heard ourselves. asked_us: when we asked, by our
 * timers. With PAGE_MORE, *cursor is that of the next page. */
enum history_page history_copy_take(struct topics *ts, struct slice answer, uint64_t asked_us, uint64_t *cursor);

#endif
