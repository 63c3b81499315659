/*
 * fuzz_chunks.c: any bytes as a chunked body. The verdict, the data and the end do not depend on how the bytes are cut,
 * and the same bytes, wrapped in chunks, come out unchanged.
 */
#include "fuzz.h"

#include "base/buf.h"
#include "codec/http_chunks.h"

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
    return 0;
}
