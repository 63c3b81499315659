/*
 * asset_cache.h: keeps the immutable answers of applications in memory, and says when a node must be asked again (U-042
 * to U-044, U-2400). It does no I/O. A node is named by a number other than 0, which differs for each of its starts.
 */
#ifndef BEAMGATE_ASSET_CACHE_H
#define BEAMGATE_ASSET_CACHE_H

#include "asset_rules.h"
#include "base/metrics.h"
#include "base/timers.h"
#include "pages/cached_asset.h"

enum {
    ASSET_BYTES_MAX = 8 << 20,    /* of one body */
    ASSET_CACHE_BYTES = 64 << 20, /* of all bodies, each with its first key */
    ASSET_ALIAS_BYTES = 8 << 20,  /* of their further keys */
    ASSET_LOOSE_BYTES = 32 << 20, /* of the bodies that are on their way in, or removed but still being sent */
    ASSET_TRUST_US = 3000000,     /* time for which an answer is given without asking a node */
    DIGESTED_TRUST_US = 60000000, /* the same if its path has a digest */
    ASSET_PATIENCE_US = 3000000   /* longest wait for a check, or for a further node of a search */
};

struct asset_cache;
struct asset; /* A pointer is valid until the next call that adds or removes an answer. */
struct asset_body;
struct asset_fill;

/* The arguments are borrowed. Returns NULL without memory. */
struct asset_cache *asset_cache_new(const struct timers *timers, struct metrics *metrics) MUST_CHECK;
/* No fill and no held body may be left. NULL is allowed. */
void asset_cache_free(struct asset_cache *c);

/* ---- hits ---- */

/* Returns the answer to a plain request (asset_rules.h) for the application with that index, or NULL. */
struct asset *asset_cache_find(struct asset_cache *c, uint32_t application, const struct page_head *request);
/* Counts a hit, and appends the answer's header lines. Returns its body, which the caller holds. */
struct asset_body *asset_hit(struct asset *a, struct buf *lines) MUST_CHECK;
struct slice asset_body_bytes(const struct asset_body *body);
/* Gives a held body back. NULL is allowed. */
void asset_body_release(struct asset_body *body);
/* Holds a held body once more, and returns it. */
struct asset_body *asset_body_hold(struct asset_body *body);
/* Takes over the compressed form of a held body, once; an empty one says that there is none. It may remove answers. */
void asset_body_set_gzip(struct asset_body *body, struct buf *gzip);
/* Tells whether that has happened. */
bool asset_body_tried_gzip(const struct asset_body *body);
/* Returns the compressed form, which is empty if there is none. */
struct slice asset_body_gzip(const struct asset_body *body);

/* ---- checks ---- */

enum asset_state { ASSET_FRESH, ASSET_DUE, ASSET_CHECKING };

/* Returns the node that gave the answer. */
uint64_t asset_origin(const struct asset *a);
/* Tells whether the answer may be given, a node must be asked first, or one is being asked. */
enum asset_state asset_state(const struct asset *a, bool origin_is_ready);
/* Makes a due answer ASSET_CHECKING for at most ASSET_PATIENCE_US, or due again. */
void asset_set_checking(struct asset *a, bool is_checking);
/* Ends a check whose answer is not immutable. status is 0 if the node gave none, and node is 0 if none was ready.
 * Returns true if the client gets the kept answer in place of the node's. Otherwise a may have been removed. */
bool asset_checked(struct asset *a, uint64_t node, unsigned status);
/* Takes the length, or -1, of a check's immutable answer that is not collected. a is removed or stays due. */
void asset_superseded(struct asset *a, int64_t length);
/* Takes the status with which a node has answered a request that may change its URL (RFC 9111 section 4.4). */
void asset_cache_invalidate(struct asset_cache *c, uint32_t application, const struct page_head *request,
                            unsigned status);

/* ---- audits: checks of digested answers that no request has caused (U-2451, U-2480) ---- */

struct asset_audit {
    struct slice key; /* valid like a pointer to an answer; empty if the answer has been removed instead */
    uint64_t origin;
    uint32_t application;
    bool is_former; /* whether another node is known to lack the file */
};

/* Tells whether any answer will need an audit. */
bool asset_cache_has_audits(const struct asset_cache *c);
/* Takes the answer whose turn has come, and plans its next audit. Returns false if there is none. */
bool asset_audit_next(struct asset_cache *c, struct asset_audit *to);
/* Appends a HEAD request with all that the valid key holds. Returns whether its scheme is https. */
bool asset_audit_put_request(const struct asset_cache *c, struct slice key, struct buf *out);
/* Takes the node's answer. audit->key is a copy, since the answer may have been removed. */
void asset_audited(struct asset_cache *c, const struct asset_audit *audit, uint64_t node, unsigned status,
                   bool is_immutable);

/* ---- new answers ---- */

/* Begins to collect the node's answer of 200 to a plain request, with these header lines and that length, or -1. The
 * room for a known length is taken at once. Returns NULL if the answer is not to be kept. */
struct asset_fill *asset_fill_begin(struct asset_cache *c, uint32_t application, const struct page_head *request,
                                    uint64_t node, struct slice lines, int64_t length) MUST_CHECK;
/* Adds a piece of the body. f may be NULL. */
void asset_fill_add(struct asset_fill *f, struct slice piece);
/* Returns what has been added of a body of known length. */
struct slice asset_fill_bytes(const struct asset_fill *f);
/* Frees f, and keeps its whole answer in place of an earlier one. Returns the body, which the caller holds. */
struct asset_body *asset_fill_keep(struct asset_fill *f) MUST_CHECK;
/* Frees f. NULL is allowed. */
void asset_fill_drop(struct asset_fill *f);

/* ---- for operators ---- */

/* Walks the answers: start with *pos = 0. Returns false at the end. */
bool asset_cache_next(const struct asset_cache *c, size_t *pos, struct cached_asset *to);
/* Removes all answers, also those on their way. Returns how many were kept. */
uint32_t asset_cache_clear(struct asset_cache *c);

#endif
