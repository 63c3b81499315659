/* asset_rules.h: says which paths are digested, and which answers the cache may keep (U-040, U-042). It does no I/O. */
#ifndef BEAMGATE_ASSET_RULES_H
#define BEAMGATE_ASSET_RULES_H

#include "page_head.h"

/* Tells whether the path's last part has a digest of Phoenix, or a hash of esbuild or Vite. */
bool asset_is_digested(struct slice path);
/* Tells whether the path's extension is that of a script, a style sheet or a font, which old tabs depend on. */
bool asset_is_bundled(struct slice path);

/* Tells whether the cache may answer the request, and keep the answer to it. */
bool asset_is_plain_request(const struct page_head *request);

struct asset_terms {
    uint32_t age_s, max_age_s;
    struct buf vary;        /* names of request headers, each with a comma behind it */
    struct buf replayed;    /* header lines that other clients get too */
    struct slice omitted;   /* name of a header that is unknown, and so is not among them; points into the input */
    struct slice reflected; /* name of the request's header for which the answer is not kept */
};

/* Judges the header lines of an answer of 200 to that request. Returns true if it may be kept, on the terms in *to,
 * which must be zero at first. The caller frees its buffers in any case. */
bool asset_judge(const struct page_head *request, struct slice lines, struct asset_terms *to) MUST_CHECK;

/* Appends the values that the request has for the names in `vary`, so that other values give other bytes. */
void asset_put_variant(const struct page_head *request, struct slice vary, struct buf *out);
/* Tells whether a 200 with these header lines is of the kind that is kept. */
bool asset_is_immutable(const struct page_head *request, struct slice lines);

/* Tells whether an answer with these header lines and a body of that length is text that the gateway may compress. */
bool asset_is_compressible(struct slice lines, size_t length);
/* Appends the header lines that such an answer has once it is compressed. */
void asset_put_gzip_lines(struct slice lines, struct buf *out);

#endif
