/* gzip.h: the content coding gzip of HTTP (RFC 1952, RFC 9110 section 8.4), on zlib. It knows no socket. */
#ifndef BEAMGATE_GZIP_H
#define BEAMGATE_GZIP_H

#include "codec/http/deflate.h"

enum content_coding { CODING_NONE, CODING_GZIP, CODING_OTHER };

/* Returns the coding of the request's body. */
enum content_coding gzip_coding_of(const struct http_head *h);
/* Tells whether the request's Accept-Encoding allows gzip. */
bool gzip_is_accepted(const struct http_head *h);

/* A body that is being compressed. It begins as all zero, and holds no memory. */
struct gzip_writer {
    uint32_t crc, length;
    bool begun;
};

/* Appends the next part of a body, of less than 1 GiB, in a form that the reader can inflate at once; last says that
 * the body ends with it. A lack of room fails out. */
void gzip_put(struct gzip_writer *w, struct deflater *d, struct buf *out, struct slice part, bool last);
/* Compresses a whole file of less than 1 GiB into out, which is empty, in any thread. out stays empty if the result is
 * no smaller, or without memory. */
void gzip_compress(struct slice file, struct buf *out);
/* Appends what a whole body, of at most 1 GiB, inflates to. Returns BG_OK; BG_ELIMIT as soon as out would be longer
 * than max_len; BG_EINVAL if the data is invalid, ends too early or has far more blocks than its content needs; or
 * BG_ENOMEM. It always sets the surcharge, which is that of inflater_surcharge(). */
int gzip_inflate(struct slice body, struct buf *out, size_t max_len, size_t *surcharge) MUST_CHECK;

#endif
