/* http_chunks.c: parses a chunked body. Every line ends in CRLF and has no other control character than a tab. */
#include "codec/http/http_chunks.h"

#include "base/hex.h"
#include "codec/http/http_head.h"

enum state {
    SIZE,
    /* An extension is ;NAME, ;NAME=TOKEN or ;NAME="TEXT", with blanks around the semicolon and the equals sign. */
    BEFORE_SEMICOLON,
    BEFORE_NAME,
    NAME,
    AFTER_NAME,
    BEFORE_VALUE,
    TOKEN,
    QUOTED,
    ESCAPED,
    AFTER_QUOTED,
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

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t';
}

static enum state before_semicolon(uint8_t c)
{
    if (c == ';')
        return BEFORE_NAME;
    return is_blank(c) ? BEFORE_SEMICOLON : MALFORMED;
}

/* The size or an extension is complete. */
static enum state after_item(uint8_t c)
{
    return c == '\r' ? SIZE_LF : before_semicolon(c);
}

static enum state after_name(uint8_t c)
{
    if (c == '=')
        return BEFORE_VALUE;
    return is_blank(c) ? AFTER_NAME : before_semicolon(c);
}

/* Skips blanks up to a token, whose first character leads to in_token. */
static enum state before_token(uint8_t c, enum state same, enum state in_token)
{
    if (is_blank(c))
        return same;
    return http_is_token_char(c) ? in_token : MALFORMED;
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
    return after_item(c);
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

/* A line must not end within quotes, since a proxy in front might read on to the closing quote. */
static enum state in_extensions(enum state now, uint8_t c)
{
    switch (now) {
    case BEFORE_SEMICOLON:
        return before_semicolon(c);
    case BEFORE_NAME:
        return before_token(c, BEFORE_NAME, NAME);
    case NAME:
        if (http_is_token_char(c))
            return NAME;
        return c == '\r' ? SIZE_LF : after_name(c);
    case AFTER_NAME:
        return after_name(c);
    case BEFORE_VALUE:
        return c == '"' ? QUOTED : before_token(c, BEFORE_VALUE, TOKEN);
    case TOKEN:
        return http_is_token_char(c) ? TOKEN : after_item(c);
    case QUOTED:
        if (c == '"')
            return AFTER_QUOTED;
        return in_line(c, c == '\\' ? ESCAPED : QUOTED, MALFORMED);
    case ESCAPED:
        return in_line(c, QUOTED, MALFORMED);
    default:
        return after_item(c);
    }
}

static bool is_in_extensions(enum state s)
{
    return s >= BEFORE_SEMICOLON && s <= AFTER_QUOTED;
}

static enum state step(struct http_chunks *d, uint8_t c)
{
    if (is_in_extensions(d->state))
        return in_extensions(d->state, c);
    switch (d->state) {
    case SIZE:
        return in_size(d, c);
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
        d->extra += is_in_extensions(next) || next == TRAILER_NAME || next == TRAILER_VALUE;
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
