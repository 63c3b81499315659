/* http_chunks.c: parses a chunked body. Every line ends in CRLF and has no other control character than a tab. */
#include "codec/http_chunks.h"

#include "base/hex.h"

enum state {
    SIZE,
    BLANKS, /* between the size and an extension */
    EXTENSION,
    SIZE_LF,
    DATA,
    DATA_CR,
    DATA_LF,
    TRAILER_START,
    TRAILER_NAME,
    TRAILER_VALUE,
    TRAILER_LF,
    LAST_LF,
    ENDED,
    MALFORMED
};

enum { DIGITS_MAX = 16 };

static bool is_text(uint8_t c)
{
    return (c >= ' ' && c != 0x7f) || c == '\t';
}

static bool is_name(uint8_t c)
{
    return c > ' ' && c < 0x7f && c != ':';
}

static enum state before_extension(uint8_t c)
{
    if (c == ';')
        return EXTENSION;
    return c == ' ' || c == '\t' ? BLANKS : MALFORMED;
}

static enum state in_size(struct http_chunks *d, uint8_t c)
{
    int digit = hex_digit(c);
    if (digit >= 0 && d->digits < DIGITS_MAX) {
        d->digits++;
        d->left = d->left << 4 | (unsigned)digit;
        return SIZE;
    }
    if (!d->digits)
        return MALFORMED;
    return c == '\r' ? SIZE_LF : before_extension(c);
}

static enum state begin_chunk(struct http_chunks *d)
{
    d->digits = 0;
    d->announced = d->left > UINT64_MAX - d->announced ? UINT64_MAX : d->announced + d->left;
    return d->left ? DATA : TRAILER_START;
}

/* Skips text up to the CR, which leads to at_cr. */
static enum state in_line(uint8_t c, enum state same, enum state at_cr)
{
    if (c == '\r')
        return at_cr;
    return is_text(c) ? same : MALFORMED;
}

static enum state expect(uint8_t c, uint8_t wanted, enum state next)
{
    return c == wanted ? next : MALFORMED;
}

static enum state step(struct http_chunks *d, uint8_t c)
{
    switch (d->state) {
    case SIZE:
        return in_size(d, c);
    case BLANKS:
        return before_extension(c);
    case EXTENSION:
        return in_line(c, EXTENSION, SIZE_LF);
    case SIZE_LF:
        return c == '\n' ? begin_chunk(d) : MALFORMED;
    case DATA_CR:
        return expect(c, '\r', DATA_LF);
    case DATA_LF:
        return expect(c, '\n', SIZE);
    case TRAILER_START:
        return is_name(c) ? TRAILER_NAME : expect(c, '\r', LAST_LF);
    case TRAILER_NAME:
        return is_name(c) ? TRAILER_NAME : expect(c, ':', TRAILER_VALUE);
    case TRAILER_VALUE:
        return in_line(c, TRAILER_VALUE, TRAILER_LF);
    case TRAILER_LF:
        return expect(c, '\n', TRAILER_START);
    case LAST_LF:
        return expect(c, '\n', ENDED);
    default:
        return MALFORMED;
    }
}

static struct slice take(struct slice *in, size_t n)
{
    struct slice front = slice_make(in->ptr, n);
    *in = slice_make(in->ptr + n, in->len - n);
    return front;
}

int http_chunks_read(struct http_chunks *d, struct slice *in, struct slice *data)
{
    *data = SLICE_NONE;
    while (in->len && d->state != DATA && d->state < ENDED && d->extra <= HTTP_CHUNKS_EXTRA_MAX) {
        enum state next = step(d, (uint8_t)take(in, 1).ptr[0]);
        d->extra += next == BLANKS || next == EXTENSION || next == TRAILER_NAME || next == TRAILER_VALUE;
        d->state = (uint8_t)next;
    }
    if (d->extra > HTTP_CHUNKS_EXTRA_MAX)
        return BG_ELIMIT;
    if (d->state >= ENDED)
        return d->state == ENDED ? BG_OK : BG_EINVAL;
    if (d->state == DATA && in->len) {
        *data = take(in, d->left < in->len ? (size_t)d->left : in->len);
        d->left -= data->len;
        if (!d->left)
            d->state = DATA_CR;
    }
    return BG_EMORE;
}
