/*
 * deflate.c: compresses and inflates messages. zlib works on streams, so a large one is done a piece at a time.
 */
#include "codec/http/deflate.h"

#include <stdlib.h>
#define ZLIB_CONST
#include <zlib.h>

#include "base/text.h"
#include "codec/http/gzip.h"
#include "codec/http/http_head.h"

enum {
    RAW_WINDOW = -15,      /* a window of 32 KiB, without a zlib header */
    SMALL_WINDOW = -9,     /* a look back of 250 bytes at most, which fits a reader's window of 8 bits */
    GZIP_WINDOW = 16 + 15, /* with the header and the trailer of gzip */
    FREE_BLOCKS = 4096,    /* blocks that any input may have; its content earns it more */
    LEVEL = 1,             /* the fastest: higher levels save a tenth more for up to three times the work (W-017) */
    MEMORY_LEVEL = 8,
    INFLATE_STEP = 8 * 1024,
    AT_BLOCK_END = 128 /* a bit of z_stream.data_type */
};

/* A flush ends with these bytes. The sender leaves them out at the end of a message (RFC 7692 7.2.1). */
static const uint8_t flush_tail[] = {0, 0, 0xff, 0xff};

/* --- offers ------------------------------------------------------------------------------------------------------- */

/* Removes the text up to the next separator outside quotes from rest, and returns it. */
static struct slice next_item(struct slice *rest, char separator)
{
    size_t n = 0;
    for (bool quoted = false; n < rest->len && (quoted || rest->ptr[n] != separator); n++)
        quoted ^= rest->ptr[n] == '"';
    struct slice item = slice_make(rest->ptr, n);
    *rest = n < rest->len ? slice_make(rest->ptr + n + 1, rest->len - n - 1) : SLICE_LIT("");
    return http_trim(item);
}

static bool is_word(struct slice s, const char *word)
{
    return slice_eq_nocase(s, slice_str(word));
}

/* Returns 8 to 15, or 0 if the value is no size of a window. */
static int window_bits(struct slice value)
{
    static const char *const sizes[] = {"8", "9", "10", "11", "12", "13", "14", "15"};
    value = http_trim(value);
    if (value.len >= 2 && value.ptr[0] == '"' && value.ptr[value.len - 1] == '"')
        value = slice_make(value.ptr + 1, value.len - 2);
    for (size_t i = 0; i < ARRAY_SIZE(sizes); i++)
        if (slice_is(value, sizes[i]))
            return 8 + (int)i;
    return 0;
}

enum { SERVER_CONTEXT = 1, CLIENT_CONTEXT = 2, SERVER_WINDOW = 4, CLIENT_WINDOW = 8, SMALL = 16 };

/* Returns the bits of a parameter, or 0 if we cannot accept it. */
static unsigned parameter_bit(struct slice parameter)
{
    bool has_value = memchr(parameter.ptr, '=', parameter.len) != NULL;
    struct slice name = next_item(&parameter, '=');
    if (is_word(name, "server_no_context_takeover") && !has_value)
        return SERVER_CONTEXT;
    if (is_word(name, "client_no_context_takeover") && !has_value)
        return CLIENT_CONTEXT;
    if (is_word(name, "server_max_window_bits") && window_bits(parameter))
        return window_bits(parameter) == -RAW_WINDOW ? SERVER_WINDOW : SERVER_WINDOW | SMALL;
    if (is_word(name, "client_max_window_bits") && (!has_value || window_bits(parameter)))
        return CLIENT_WINDOW;
    return 0;
}

static enum deflate_offer read_offer(struct slice offer)
{
    unsigned seen = 0;
    if (!is_word(next_item(&offer, ';'), "permessage-deflate"))
        return DEFLATE_NONE;
    while (offer.len) {
        unsigned bit = parameter_bit(next_item(&offer, ';'));
        if (!bit || (seen & bit))
            return DEFLATE_NONE;
        seen |= bit;
    }
    if (seen & SMALL)
        return DEFLATE_SMALL_WINDOW;
    return seen & SERVER_WINDOW ? DEFLATE_WINDOW_NAMED : DEFLATE_OFFERED;
}

enum deflate_offer deflate_offer_of(const struct http_head *h)
{
    enum deflate_offer fallback = DEFLATE_NONE;
    struct slice offers;
    for (uint32_t pos = 0; http_header_next(h, "sec-websocket-extensions", &pos, &offers);) {
        while (offers.len) {
            enum deflate_offer offer = read_offer(next_item(&offers, ','));
            if (offer == DEFLATE_SMALL_WINDOW)
                fallback = offer;
            else if (offer != DEFLATE_NONE)
                return offer;
        }
    }
    return fallback;
}

/* --- compressing -------------------------------------------------------------------------------------------------- */

struct deflater {
    z_stream stream;
};

static struct deflater *deflater_of(int window)
{
    struct deflater *d = calloc(1, sizeof(*d));
    if (d && deflateInit2(&d->stream, LEVEL, Z_DEFLATED, window, MEMORY_LEVEL, Z_DEFAULT_STRATEGY) == Z_OK)
        return d;
    free(d);
    return NULL;
}

struct deflater *deflater_new(void)
{
    return deflater_of(RAW_WINDOW);
}

struct deflater *deflater_new_small(void)
{
    return deflater_of(SMALL_WINDOW);
}

void deflater_free(struct deflater *d)
{
    if (d)
        deflateEnd(&d->stream);
    free(d);
}

/* A stored block needs no compressor. The block that a flush would add is written too, if the message ends. */
static void put_stored(struct buf *out, struct slice part, bool last)
{
    const uint8_t header[] = {0, (uint8_t)part.len, 0, (uint8_t)~part.len, 0xff};
    buf_add(out, header, sizeof(header));
    buf_add_slice(out, part);
    if (last)
        buf_putc(out, 0);
}

void deflater_put(struct deflater *d, struct buf *out, struct slice part, bool last)
{
    enum { STORED_MAX = 255, FLUSH_BYTES = 16 };
    z_stream *s = &d->stream;
    if (part.len <= STORED_MAX) {
        put_stored(out, part, last);
        return;
    }
    deflateReset(s);
    size_t room = deflateBound(s, part.len) + FLUSH_BYTES;
    s->next_out = buf_reserve(out, room);
    if (!s->next_out)
        return;
    s->avail_out = (uInt)room;
    s->next_in = (const Bytef *)part.ptr;
    s->avail_in = (uInt)part.len;
    int rc = deflate(s, Z_SYNC_FLUSH);
    assert_always(rc == Z_OK && s->avail_out > 0);
    out->len += room - s->avail_out - (last ? sizeof(flush_tail) : 0);
}

/* --- inflating ---------------------------------------------------------------------------------------------------- */

struct inflater {
    z_stream stream;
    bool in_stream; /* whether data has come since the start of the message, or since a final block */
    bool in_block;
    bool is_gzip;
    size_t blocks;
};

static struct inflater *inflater_of(int window)
{
    struct inflater *z = calloc(1, sizeof(*z));
    if (z && inflateInit2(&z->stream, window) == Z_OK) {
        z->is_gzip = window == GZIP_WINDOW;
        return z;
    }
    free(z);
    return NULL;
}

struct inflater *inflater_new(void)
{
    return inflater_of(RAW_WINDOW);
}

size_t inflater_surcharge(const struct inflater *z)
{
    enum { USUAL_BLOCKS = 3, BLOCK_COST = 256 }; /* the most that a block costs, in bytes of JSON */
    return z->blocks > USUAL_BLOCKS ? (z->blocks - USUAL_BLOCKS) * BLOCK_COST : 0;
}

void inflater_free(struct inflater *z)
{
    if (z)
        inflateEnd(&z->stream);
    free(z);
}

void inflater_reset(struct inflater *z)
{
    inflateReset(&z->stream);
    z->blocks = 0;
    z->in_stream = z->in_block = false;
}

/* Output passes through a small buffer, so that out grows only by what there is, and never beyond max_len. A block
 * may cost microseconds although it is empty. The caller counts the blocks against the rates. */
static int inflate_all(struct inflater *z, struct buf *out, size_t max_len, struct slice data)
{
    uint8_t step[INFLATE_STEP];
    z_stream *s = &z->stream;
    s->next_in = (const Bytef *)data.ptr;
    s->avail_in = (uInt)data.len;
    for (bool more = true; more;) {
        s->next_out = step;
        s->avail_out = sizeof(step);
        int rc = inflate(s, Z_BLOCK);
        bool block_ends = s->data_type & AT_BLOCK_END;
        if (rc == Z_BUF_ERROR && !block_ends) /* Nothing was left to do. */
            return BG_OK;
        if (rc != Z_OK && rc != Z_STREAM_END && rc != Z_BUF_ERROR)
            return rc == Z_MEM_ERROR ? BG_ENOMEM : BG_EINVAL;
        size_t len = sizeof(step) - s->avail_out;
        if (out->len + len > max_len)
            return BG_ELIMIT;
        buf_add(out, step, len);
        if (!buf_ok(out))
            return BG_ENOMEM;
        z->blocks += block_ends;
        if (z->blocks > FREE_BLOCKS + out->len / (z->is_gzip ? 256 : 4))
            return BG_EINVAL;
        z->in_stream = rc != Z_STREAM_END;
        z->in_block = z->in_stream && !block_ends;
        more = s->avail_in > 0 || s->avail_out == 0 || block_ends;
        if (rc == Z_STREAM_END && z->is_gzip) /* A body may have several members. */
            inflateReset(s);
        else if (rc == Z_STREAM_END) /* More blocks may follow a final one, in the same window (RFC 7692 7.2.3.4). */
            inflateResetKeep(s);
    }
    return BG_OK;
}

int inflater_take(struct inflater *z, struct buf *out, size_t max_len, struct slice piece, bool last)
{
    int rc = piece.len ? inflate_all(z, out, max_len, piece) : BG_OK;
    if (rc != BG_OK || !last || !z->in_stream)
        return rc;
    rc = inflate_all(z, out, max_len, slice_make(flush_tail, sizeof(flush_tail)));
    return rc == BG_OK && z->in_block ? BG_EINVAL : rc;
}

int gzip_inflate(struct slice body, struct buf *out, size_t max_len, size_t *surcharge)
{
    struct inflater *z = inflater_of(GZIP_WINDOW);
    int rc = z ? inflate_all(z, out, max_len, body) : BG_ENOMEM;
    if (rc == BG_OK && (z->in_stream || !z->blocks))
        rc = BG_EINVAL;
    *surcharge = z ? inflater_surcharge(z) : 0;
    inflater_free(z);
    return rc;
}
