/* baggage.c: see baggage.h. */
#include "codec/http/baggage.h"

#include "base/text.h"
#include "codec/http/http_head.h"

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
        int rc = http_url_decode(slice_split(&text, '+'), out);
        if (rc != BG_OK || !text.ptr)
            return rc;
        buf_putc(out, '+');
    }
}

int baggage_next(struct slice *text, struct slice *key, struct buf *value)
{
    if (!text->len)
        return BG_EGONE;
    struct slice written = slice_split(text, ',');
    *key = slice_trim(slice_split(&written, '='));
    return written.ptr && is_key(*key) ? decode(slice_trim(written), value) : BG_EINVAL;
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
