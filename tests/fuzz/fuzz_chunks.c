/*
 * fuzz_chunks.c: any bytes as a chunked body. The verdict, the data and the end do not depend on how the bytes are cut,
 * and the same bytes, wrapped in chunks, come out unchanged. A first line is accepted exactly if it fits the grammar.
 */
#include "fuzz.h"

#include <regex.h>

#include "base/buf.h"
#include "codec/http/http_chunks.h"

struct outcome {
    int rc;
    size_t used;
    struct buf body;
};

static struct outcome decode(struct slice all, size_t step)
{
    struct outcome o = {.rc = BG_EMORE};
    struct http_chunks d = {.announced = 0};
    while (o.rc == BG_EMORE && o.used < all.len) {
        size_t n = all.len - o.used < step ? all.len - o.used : step;
        struct slice in = slice_make(all.ptr + o.used, n), data;
        o.rc = http_chunks_read(&d, &in, &data);
        assert_always(in.len < n);
        buf_add_slice(&o.body, data);
        o.used += n - in.len;
    }
    assert_always(o.rc == BG_OK ? d.announced == o.body.len : d.announced >= o.body.len);
    return o;
}

static void check_round_trip(struct slice body, size_t step)
{
    struct buf coded;
    buf_init(&coded, 0);
    for (size_t at = 0; at < body.len; at += step) {
        size_t n = body.len - at < step ? body.len - at : step;
        buf_printf(&coded, "%zx\r\n", n);
        buf_add(&coded, body.ptr + at, n);
        buf_puts(&coded, "\r\n");
    }
    buf_puts(&coded, "0\r\n\r\n");
    struct outcome o = decode(buf_slice(&coded), SIZE_MAX);
    assert_always(o.rc == BG_OK && o.used == coded.len && slice_eq(buf_slice(&o.body), body));
    buf_fini(&o.body);
    buf_fini(&coded);
}

#define BLANKS "[ \t]*"
#define TOKEN "[-!#$%&'*+.^_`|~0-9A-Za-z]+"
#define QUOTED "\"([^\"\\\\\x01-\x08\x0a-\x1f\x7f]|\\\\[^\x01-\x08\x0a-\x1f\x7f])*\""

/* RFC 9112 section 7.1.1. Long lines are left out, since they may exceed the bound on extensions. */
static void check_first_line(struct slice all)
{
    static const char pattern[] =
        "^[0-9A-Fa-f]{1,16}(" BLANKS ";" BLANKS TOKEN "(" BLANKS "=" BLANKS "(" TOKEN "|" QUOTED "))?)*\r\n$";
    static regex_t grammar;
    static bool is_compiled;
    char text[128];
    const char *lf = memchr(all.ptr, '\n', all.len < sizeof(text) ? all.len : sizeof(text) - 1);
    if (!lf)
        return;
    assert_always(is_compiled || regcomp(&grammar, pattern, REG_EXTENDED | REG_NOSUB) == 0);
    is_compiled = true;
    const struct slice line = slice_make(all.ptr, (size_t)(lf + 1 - all.ptr));
    const bool fits =
        !memchr(line.ptr, 0, line.len) && regexec(&grammar, slice_cstr(line, text, sizeof(text)), 0, NULL, 0) == 0;
    struct outcome o = decode(line, SIZE_MAX);
    assert_always(o.rc == (fits ? BG_EMORE : BG_EINVAL));
    buf_fini(&o.body);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2)
        return 0;
    struct slice in = slice_make(data + 1, size - 1);
    size_t step = (size_t)data[0] + 1;
    struct outcome whole = decode(in, SIZE_MAX), cut = decode(in, step);
    assert_always(whole.rc == cut.rc && whole.used == cut.used);
    assert_always(slice_eq(buf_slice(&whole.body), buf_slice(&cut.body)));
    buf_fini(&whole.body);
    buf_fini(&cut.body);
    check_round_trip(in, step);
    check_first_line(in);
    return 0;
}
