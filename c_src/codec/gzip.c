/* gzip.c: see gzip.h. The parts of a body are compressed independently, so one deflater serves all connections. */
#include "codec/gzip.h"

#define ZLIB_CONST
#include <zlib.h>

#include "base/text.h"
#include "codec/http_head.h"

enum {
    GZIP_WINDOW = 16 + 15, /* The window has 32 KiB, and the data has the header and the trailer of gzip. */
    INFLATE_STEP = 16 * 1024,
    FREE_STEPS = 4096, /* Each block takes a step, and may cost microseconds although it is empty. */
    BYTES_A_STEP = 256 /* So much content earns a further one. */
};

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

/* Output passes through a small buffer, so that out grows only by what there is. A body may have several members. */
static int inflate_members(z_stream *s, struct buf *out, size_t max_len)
{
    uint8_t step[INFLATE_STEP];
    for (size_t steps = 0; steps < FREE_STEPS + out->len / BYTES_A_STEP; steps++) {
        s->next_out = step;
        s->avail_out = sizeof(step);
        int rc = inflate(s, Z_BLOCK);
        if (rc != Z_OK && rc != Z_STREAM_END)
            return rc == Z_MEM_ERROR ? BG_ENOMEM : BG_EINVAL;
        size_t len = sizeof(step) - s->avail_out;
        if (out->len + len > max_len)
            return BG_ELIMIT;
        buf_add(out, step, len);
        if (!buf_ok(out))
            return BG_ENOMEM;
        if (rc == Z_STREAM_END && s->avail_in == 0)
            return BG_OK;
        if (rc == Z_STREAM_END)
            inflateReset(s);
    }
    return BG_EINVAL;
}

int gzip_inflate(struct slice body, struct buf *out, size_t max_len)
{
    z_stream s = {.next_in = (const Bytef *)body.ptr, .avail_in = (uInt)body.len};
    if (inflateInit2(&s, GZIP_WINDOW) != Z_OK)
        return BG_ENOMEM;
    int rc = inflate_members(&s, out, max_len);
    inflateEnd(&s);
    return rc;
}
