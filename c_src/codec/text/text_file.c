/* text_file.c: see text_file.h. */
#include "codec/text/text_file.h"

#include "base/text.h"
#include "codec/text/utf8.h"

int text_file_read(const char *path, size_t max, struct buf *out, struct stat *st, struct err *e)
{
    int rc = file_read(path, max, out, st, e);
    if (rc != BG_OK || out->len == 0)
        return rc;
    /* A zero byte is valid UTF-8, but only other encodings put one into a text. */
    if (utf8_valid_prefix(out->data, out->len) != out->len || memchr(out->data, '\0', out->len))
        return err_set(e, BG_EINVAL, 0, "it is not UTF-8 text; save it as UTF-8");
    const struct slice mark = SLICE_LIT("\xef\xbb\xbf");
    if (slice_begins(buf_slice(out), mark))
        buf_consume(out, mark.len);
    return BG_OK;
}
