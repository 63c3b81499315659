/* url_encode.c: percent-encodes names. */
#include "codec/text/url_encode.h"

void url_encode(struct slice s, struct buf *out)
{
    for (size_t i = 0; i < s.len; i++) {
        uint8_t c = (uint8_t)s.ptr[i];
        bool letter = (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
        if (letter || (c >= '0' && c <= '9') || (c && strchr("-._~", c)))
            buf_putc(out, c);
        else
            buf_printf(out, "%%%02X", c);
    }
}
