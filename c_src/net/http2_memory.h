/*
 * http2_memory.h: libnghttp2's allocator, which uses the side heap. There the library's buffer for a frame takes only
 * the pages that it touches, and DATA is not copied into it.
 */
#ifndef BEAMGATE_HTTP2_MEMORY_H
#define BEAMGATE_HTTP2_MEMORY_H

#include <nghttp2/nghttp2.h>

/* It is all zero at first, and outlives its session. */
struct http2_memory {
    void *table; /* the last block of a page or more that was asked for as zeros, or NULL */
};

/* Returns the allocator for one session. */
nghttp2_mem http2_memory_allocator(struct http2_memory *m);
/* Gives back what an idle session does not need: libnghttp2 1.52 has a table of 4 KiB for its streams, which is all
 * zeros without them. Nothing that the library can read changes. */
void http2_memory_rest(const struct http2_memory *m);

#endif
