/*
 * gzip.c: compresses HTTP bodies. The parts of a body are compressed independently, so one deflater serves all
 * connections. gzip_inflate() is in deflate.c, with the inflater.
 */
#include "codec/http/gzip.h"

#define ZLIB_CONST
#include <zlib.h>

#include "base/text.h"
#include "codec/http/http_head.h"

static bool is_gzip(struct slice name)
{
    return slice_eq_nocase(name, SLICE_LIT("gzip")) || slice_eq_nocase(name, SLICE_LIT("x-gzip"));
}

enum content_coding gzip_coding_of(const struct http_head *h)
{
    enum content_coding found = CODING_NONE;
    struct slice list;
    for (uint32_t pos = 0; http_header_next(h, "content-encoding", &pos, &list);) {
        while (list.len) {
            struct slice name = http_trim(slice_split(&list, ','));
            if (name.len && !slice_eq_nocase(name, SLICE_LIT("identity")))
                found = found == CODING_NONE && is_gzip(name) ? CODING_GZIP : CODING_OTHER;
        }
    }
    return found;
}

/* The weight is the only parameter, and it is zero unless it has another digit. */
static bool has_weight(struct slice parameter)
{
    for (size_t i = 0; i < parameter.len; i++)
        if (parameter.ptr[i] >= '1' && parameter.ptr[i] <= '9')
            return true;
    return parameter.len == 0;
}

bool gzip_is_accepted(const struct http_head *h)
{
    bool any = false;
    struct slice list;
    for (uint32_t pos = 0; http_header_next(h, "accept-encoding", &pos, &list);) {
        while (list.len) {
            struct slice element = slice_split(&list, ',');
            struct slice name = http_trim(slice_split(&element, ';'));
            if (is_gzip(name))
                return has_weight(element);
            any = any || (slice_is(name, "*") && has_weight(element));
        }
    }
    return any;
}

void gzip_compress(struct slice file, struct buf *out)
{
    enum { GZIP_WRAPPER = 16, MEMORY_LEVEL = 8 };
    z_stream z = {.next_in = (const Bytef *)file.ptr, .avail_in = (uInt)file.len, .avail_out = (uInt)file.len};
    z.next_out = buf_reserve(out, file.len);
    if (!z.next_out || deflateInit2(&z, Z_DEFAULT_COMPRESSION, Z_DEFLATED, MAX_WBITS + GZIP_WRAPPER, MEMORY_LEVEL,
                                    Z_DEFAULT_STRATEGY) != Z_OK)
        return;
    if (deflate(&z, Z_FINISH) == Z_STREAM_END && z.avail_out > 0)
        out->len = z.total_out;
    deflateEnd(&z);
}

static void put_le32(struct buf *out, uint32_t v)
{
    for (int shift = 0; shift < 32; shift += 8)
        buf_putc(out, (uint8_t)(v >> shift));
}

void gzip_put(struct gzip_writer *w, struct deflater *d, struct buf *out, struct slice part, bool last)
{
    static const uint8_t header[] = {0x1f, 0x8b, Z_DEFLATED, 0, 0, 0, 0, 0, 0, 0xff};
    static const uint8_t final_block[] = {3, 0};
    if (!w->begun)
        buf_add(out, header, sizeof(header));
    w->begun = true;
    if (part.len) {
        deflater_put(d, out, part, false);
        w->crc = (uint32_t)crc32(w->crc, (const Bytef *)part.ptr, (uInt)part.len);
        w->length += (uint32_t)part.len;
    }
    if (!last)
        return;
    buf_add(out, final_block, sizeof(final_block));
    put_le32(out, w->crc);
    put_le32(out, w->length);
}
