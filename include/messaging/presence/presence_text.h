/*
 * presence_text.h: presences as clients are told of them, and as an application's fetch/2 gets and returns them. Pure.
 */
#ifndef BEAMGATE_PRESENCE_TEXT_H
#define BEAMGATE_PRESENCE_TEXT_H

#include "messaging/presence/presence_replica.h"

/* Sets its view, and forgets what fetch/2 has said of it. */
void presence_show(struct presence *p, enum presence_view view);
/* Sorts by key. */
void presence_sort(struct presence **all, uint32_t n);
/* Those with the same key stand together: {KEY: {"metas": [META, ...], ...}, ...}, each with the extra of its first presence
 * (T-001, T-004). The caller leaves out those that are hidden. */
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

/* Sets the view of each to what fetch/2 has made of it. all: sorted. json: what it returned, unchecked. False: that is no
 * object of objects, or there is no memory; the caller must then set their views. */
bool presence_take_fetched(struct presence *const *all, uint32_t n, struct slice json);

#endif
