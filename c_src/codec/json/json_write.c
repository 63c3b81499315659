/*
 * json_write.c: JSON text out: strings and integers, byte for byte as the Elixir gateway writes
 * them (E-222, E-224), so that a client that compares texts sees no difference. json_float.c has the floats.
 */
#include "base/hex.h"
#include "codec/json/json.h"
#include "codec/text/text_scan.h"

/* ---- strings ---- */

/* The letter after the backslash; 0 stands for the form \u00xx. */
static const char short_escape[0x60] = {
    ['\b'] = 'b', ['\t'] = 't', ['\n'] = 'n', ['\f'] = 'f', ['\r'] = 'r', ['"'] = '"', ['\\'] = '\\',
};

/* Stores the escape of c at o (room for 6 bytes) and returns what follows. */
static uint8_t *store_escape(uint8_t *o, uint8_t c)
{
    *o++ = '\\';
    if (short_escape[c]) {
        *o++ = (uint8_t)short_escape[c];
        return o;
    }
    const uint8_t text[5] = {'u', '0', '0', (uint8_t)hex_char(c >> 4), (uint8_t)hex_char(c)};
    memcpy(o, text, sizeof(text));
    return o + sizeof(text);
}

enum { PIECE = 64, EXPANSION = 6 }; /* input bytes at a time, and what one of them can become */

/* Writes one piece of text from p on; returns where it stopped: behind the piece, or at a byte that is not UTF-8. */
static const char *put_piece(struct buf *out, const char *p, const char *end)
{
    const char *stop = end - p > PIECE ? p + PIECE : end;
    uint8_t piece[(PIECE + 3) * EXPANSION], *o = piece;
    while (p < stop) {
        uint8_t c = (uint8_t)*p;
        if (!text_stop[c]) {
            *o++ = c;
            p++;
        } else if (c < 0x80) {
            o = store_escape(o, c);
            p++;
        } else {
            size_t n = utf8_sequence(p, (size_t)(end - p));
            if (n == 0)
                break;
            if (end - p >= 4) /* A fixed size needs no call. */
                memcpy(o, p, 4);
            else
                memcpy(o, p, n);
            o += n;
            p += n;
        }
    }
    if (o != piece)
        buf_add(out, piece, (size_t)(o - piece));
    return p;
}

/* Text with escapes or other than ASCII characters, without the quotes. */
static int put_special(struct buf *out, struct slice text, bool replace)
{
    const char *p = text.ptr, *end = slice_end(text);
    while (p < end) {
        const char *from = p;
        p = put_piece(out, p, end);
        if (p == end || p - from >= PIECE)
            continue;
        if (!replace)
            return BG_EINVAL;
        buf_add_slice(out, UTF8_REPLACEMENT);
        p++;
    }
    return BG_OK;
}

/* What goes around a string: a comma before it, a colon behind it. Almost every string is plain, and then all goes
 * out in one step. */
static inline int put_text(struct buf *out, struct slice text, bool comma, bool colon, bool replace)
{
    size_t n = text.len + 2 + comma + colon;
    uint8_t *o = buf_room(out, n);
    if (o && text_copy_plain(o + comma + 1, text.ptr, text.len)) {
        o[0] = ',';
        o[n - 1] = ':';
        o[comma] = o[comma + text.len + 1] = '"';
        out->len += n;
        return BG_OK;
    }
    buf_puts(out, comma ? ",\"" : "\"");
    int rc = put_special(out, text, replace);
    if (rc == 0)
        buf_puts(out, colon ? "\":" : "\"");
    return rc;
}

int json_put_string(struct buf *out, struct slice text)
{
    return put_text(out, text, false, false, false);
}

int json_put_key(struct buf *out, struct slice key, bool comma)
{
    return put_text(out, key, comma, true, false);
}

void json_put_text(struct buf *out, struct slice text)
{
    (void)put_text(out, text, false, false, true);
}

/* ---- integers ---- */

/* Writes v's digits so that they end before `end`; returns where they begin. */
static char *format_u64(char *end, uint64_t v)
{
    /* Each division waits for the one before, so a long number is split first. */
    for (; v >= 10000; v /= 10000) {
        const uint32_t four = (uint32_t)(v % 10000), high = four / 100, low = four % 100;
        *--end = (char)('0' + low % 10);
        *--end = (char)('0' + low / 10);
        *--end = (char)('0' + high % 10);
        *--end = (char)('0' + high / 10);
    }
    do {
        *--end = (char)('0' + v % 10);
        v /= 10;
    } while (v);
    return end;
}

void json_put_int(struct buf *out, int64_t v)
{
    char text[24], *end = text + sizeof(text);
    char *p = format_u64(end, v < 0 ? 0 - (uint64_t)v : (uint64_t)v);
    if (v < 0)
        *--p = '-';
    buf_add(out, p, (size_t)(end - p));
}
