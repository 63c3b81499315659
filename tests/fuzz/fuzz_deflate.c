/* fuzz_deflate.c: offers of permessage-deflate, compressed messages whole and in pieces, gzip, and the way there and
 * back. */
#include "fuzz.h"

#include "codec/http/gzip.h"
#include "codec/http/http_head.h"

enum { MAX_LEN = 20000 };

static void check_offer(struct slice in)
{
    struct http_head h = {.headers_count = 1};
    h.headers[0] = (struct http_header){SLICE_LIT("Sec-WebSocket-Extensions"), in};
    assert_always(deflate_offer_of(&h) == DEFLATE_NONE || in.len >= strlen("permessage-deflate"));
}

static int inflate_in_pieces(struct inflater *z, struct buf *out, size_t max_len, struct slice in, size_t piece)
{
    int rc = BG_OK;
    inflater_reset(z);
    for (; rc == BG_OK && in.len > piece; in = slice_make(in.ptr + piece, in.len - piece))
        rc = inflater_take(z, out, max_len, slice_make(in.ptr, piece), false);
    return rc == BG_OK ? inflater_take(z, out, max_len, in, true) : rc;
}

/* Where a message is cut makes no difference, and the bound holds. */
static void check_inflating(struct inflater *z, struct slice in)
{
    struct buf whole = {0};
    struct buf pieces = {0};
    int rc = inflate_in_pieces(z, &whole, MAX_LEN, in, SIZE_MAX);
    int again = inflate_in_pieces(z, &pieces, MAX_LEN, in, 1 + in.len % 7);
    assert_always(whole.len <= MAX_LEN && pieces.len <= MAX_LEN);
    assert_always((rc == BG_OK) == (again == BG_OK));
    assert_always(rc != BG_OK || slice_eq(buf_slice(&whole), buf_slice(&pieces)));
    buf_fini(&whole);
    buf_fini(&pieces);
}

static void check_round_trip(struct deflater *d, struct inflater *z, struct slice in)
{
    struct buf packed = {0};
    struct buf back = {0};
    size_t head = (uint8_t)in.ptr[0] * in.len / 255;
    deflater_put(d, &packed, slice_make(in.ptr, head), false);
    deflater_put(d, &packed, slice_make(in.ptr + head, in.len - head), true);
    assert_always(inflate_in_pieces(z, &back, in.len, buf_slice(&packed), 100) == BG_OK);
    assert_always(slice_eq(buf_slice(&back), in));
    buf_fini(&packed);
    buf_fini(&back);
}

static void check_gzip(struct deflater *d, struct slice in)
{
    struct http_head h = {.headers_count = 2};
    struct gzip_writer w = {0};
    struct buf packed = {0};
    struct buf back = {0};
    h.headers[0] = (struct http_header){SLICE_LIT("Accept-Encoding"), in};
    h.headers[1] = (struct http_header){SLICE_LIT("Content-Encoding"), in};
    assert_always(in.len || (!gzip_is_accepted(&h) && gzip_coding_of(&h) == CODING_NONE));
    assert_always(!gzip_is_accepted(&h) || memchr(in.ptr, '*', in.len) || in.len >= strlen("gzip"));
    assert_always(gzip_coding_of(&h) != CODING_GZIP || in.len >= strlen("gzip"));
    assert_always(gzip_inflate(in, &back, MAX_LEN, &(size_t){0}) != BG_ENOMEM && back.len <= MAX_LEN);
    buf_reset(&back);
    gzip_put(&w, d, &packed, slice_make(in.ptr, in.len / 2), false);
    gzip_put(&w, d, &packed, slice_make(in.ptr + in.len / 2, in.len - in.len / 2), true);
    assert_always(gzip_inflate(buf_slice(&packed), &back, in.len, &(size_t){0}) == BG_OK);
    assert_always(slice_eq(buf_slice(&back), in));
    buf_fini(&packed);
    buf_fini(&back);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct deflater *d = deflater_new();
    struct inflater *z = inflater_new();
    assert_always(d && z);
    check_offer(slice_make(data, size));
    check_inflating(z, slice_make(data, size));
    check_gzip(d, slice_make(data, size));
    if (size)
        check_round_trip(d, z, slice_make(data, size));
    deflater_free(d);
    inflater_free(z);
    return 0;
}
