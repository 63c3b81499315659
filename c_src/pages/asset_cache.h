/* asset_cache.h: keeps the immutable answers of applications in memory (U-042 to U-044). It does no I/O. */
#ifndef BEAMGATE_ASSET_CACHE_H
#define BEAMGATE_ASSET_CACHE_H

#include "asset_rules.h"
#include "base/blob.h"
#include "base/metrics.h"
#include "base/timers.h"
#include "pages/cached_asset.h"

enum {
    ASSET_BYTES_MAX = 8 << 20,     /* of one body */
    ASSET_CACHE_BYTES = 64 << 20,  /* of all bodies, each with its first key */
    ASSET_ALIAS_BYTES = 8 << 20,   /* of their further keys */
    ASSET_FILLING_BYTES = 32 << 20 /* of the answers that are on their way */
};

struct asset_cache;
struct asset_fill;

/* The arguments are borrowed. Returns NULL without memory. */
struct asset_cache *asset_cache_new(const struct timers *timers, struct metrics *metrics) MUST_CHECK;
/* No fill may be left. NULL is allowed. */
void asset_cache_free(struct asset_cache *c);

/* Looks for the answer to a plain request (asset_rules.h) for the application with that index. Returns its body, which
 * is borrowed until the cache changes, and appends its header lines; or returns NULL. */
struct blob *asset_cache_find(struct asset_cache *c, uint32_t application, const struct page_head *request,
                              struct buf *lines);

/* Begins to collect an answer of 200 to a plain request, with these header lines and that length, or -1. Returns NULL
 * if it is not to be kept. */
struct asset_fill *asset_fill_begin(struct asset_cache *c, uint32_t application, const struct page_head *request,
                                    struct slice lines, int64_t length) MUST_CHECK;
/* Adds a piece of the body. f may be NULL, here and below. */
void asset_fill_add(struct asset_fill *f, struct slice piece);
/* Frees f. If the answer is whole, it is kept where there is room. */
void asset_fill_end(struct asset_fill *f, bool is_whole);

/* Walks the answers: start with *pos = 0. Returns false at the end. */
bool asset_cache_next(const struct asset_cache *c, size_t *pos, struct cached_asset *to);
/* Removes all answers, also those on their way. Returns how many were kept. */
uint32_t asset_cache_clear(struct asset_cache *c);

#endif
