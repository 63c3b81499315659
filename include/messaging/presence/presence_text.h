/*
 * presence_text.h: presences as clients are told of them, and as an application's fetch/2 gets and returns them. Pure.
 */
#ifndef BEAMGATE_PRESENCE_TEXT_H
#define BEAMGATE_PRESENCE_TEXT_H

#include "messaging/presence/presence_replica.h"

/* Sorts by key. */
void presence_sort(struct presence **all, uint32_t n);
/* Those with the same key stand together: {KEY: {"metas": [META, ...], ...}, ...}, each with the extra of its first presence
 * (T-001, T-004). */
void presence_put_json(struct presence *const *all, uint32_t n, struct buf *out);
/* Likewise: #{Key => #{metas => [Meta, ...]}, ...}, the second argument of fetch/2 (T-006). */
void presence_put_term(struct presence *const *all, uint32_t n, struct buf *out);

struct presence_change {
    struct presence *who;
    bool joined; /* else left */
};
/* {"joins": ..., "leaves": ...} for n changes, the oldest first and PRESENCE_CHANGES_MAX at most (T-002). Clients take
 * the joins first, so of one who has left and is back only the last join is told. */
void presence_put_diff(const struct presence_change *all, uint32_t n, struct buf *out);

/* Keeps what fetch/2 has added to the entries beside metas. all: sorted. json: what it returned, unchecked. False: that is no
 * object of objects; then nothing is kept of what follows. */
bool presence_take_fetched(struct presence *const *all, uint32_t n, struct slice json);

#endif
