/* baggage.c: see baggage.h. */
#include "codec/baggage.h"

#include "codec/http_head.h"

/* What is before the first c, or all; *rest is what is behind it. */
static struct slice cut(struct slice text, char c, struct slice *rest)
{
    const char *at = text.len ? memchr(text.ptr, c, text.len) : NULL;
    size_t n = at ? (size_t)(at - text.ptr) : text.len;
    *rest = at ? slice_make(at + 1, text.len - n - 1) : SLICE_NONE;
    return slice_make(text.ptr, n);
}

static struct slice trim(struct slice s)
{
    while (s.len && s.ptr[0] == ' ')
        s = slice_make(s.ptr + 1, s.len - 1);
    while (s.len && s.ptr[s.len - 1] == ' ')
        s.len--;
    return s;
}

static bool is_key(struct slice s)
{
    for (size_t i = 0; i < s.len; i++)
        if (s.ptr[i] <= ' ' || s.ptr[i] > '~' || strchr("\"\\;%", s.ptr[i]))
            return false;
    return s.len > 0 && s.len <= BAGGAGE_KEY_MAX;
}

/* Unlike in an address a + is a +. */
static int decode(struct slice text, struct buf *out)
{
    for (;;) {
        struct slice rest, piece = cut(text, '+', &rest);
        int rc = http_url_decode(piece, out);
        if (rc != BG_OK || piece.len == text.len)
            return rc;
        buf_putc(out, '+');
        text = rest;
    }
}

int baggage_next(struct slice *text, struct slice *key, struct buf *value)
{
    struct slice rest, written, pair = cut(*text, ',', &rest);
    if (!text->len)
        return BG_EGONE;
    bool has_value = memchr(pair.ptr, '=', pair.len) != NULL;
    *key = trim(cut(pair, '=', &written));
    *text = rest;
    return has_value && is_key(*key) ? decode(trim(written), value) : BG_EINVAL;
}

bool baggage_get(struct slice text, struct slice key, struct buf *value)
{
    struct slice found;
    size_t start = value->len;
    while (baggage_next(&text, &found, value) == BG_OK) {
        if (slice_eq(found, key))
            return true;
        buf_truncate(value, start);
    }
    buf_truncate(value, start);
    return false;
}
