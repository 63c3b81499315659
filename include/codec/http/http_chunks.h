/*
 * http_chunks.h: reads a body in the chunked transfer coding (RFC 9112 section 7.1), in pieces of any size. It is
 * strict, so that no other reader can find the end of the body elsewhere. Extensions and trailers are skipped.
 */
#ifndef BEAMGATE_HTTP_CHUNKS_H
#define BEAMGATE_HTTP_CHUNKS_H

#include "base/base.h"

enum { HTTP_CHUNKS_EXTRA_MAX = 16 * 1024 }; /* bytes of all extensions and trailers of one body */

/* All zero at the beginning of a body. */
struct http_chunks {
    uint64_t announced; /* the sum of the sizes of all chunks that have begun */
    /* private from here on */
    uint64_t left;
    uint32_t extra;
    uint8_t digits;
    uint8_t state;
};

/* Takes bytes off *in, up to and including the next run of data, which *data then points to; else *data is empty.
 * BG_EMORE: call again, with more input if *in is empty. BG_OK: the body has ended, and *in is what follows it.
 * BG_EINVAL: the coding is malformed. BG_ELIMIT: there is more than HTTP_CHUNKS_EXTRA_MAX. */
int http_chunks_read(struct http_chunks *d, struct slice *in, struct slice *data) MUST_CHECK;

#endif
