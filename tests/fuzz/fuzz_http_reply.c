/*
 * fuzz_http_reply.c: any bytes as a node's response. What is read does not depend on how the bytes are cut, and the
 * header lines that are passed on are well-formed and say nothing about framing.
 */
#include "fuzz.h"

#include "base/text.h"
#include "codec/http/http_head.h"
#include "codec/http/http_reply.h"

struct outcome {
    int rc;
    size_t used;
    unsigned status;
    struct buf lines, body;
};

static void check_lines(struct slice lines)
{
    while (lines.len) {
        struct slice line = slice_split(&lines, '\n');
        struct http_header h;
        assert_always(line.len > 0 && line.ptr[line.len - 1] == '\r');
        assert_always(http_header_parse(slice_make(line.ptr, line.len - 1), &h));
        assert_always(!http_is_hop_header(h.name) && !slice_eq_nocase(h.name, SLICE_LIT("content-length")));
    }
}

/* Reads what has come, as far as it goes. */
static void take(struct outcome *o, struct http_reply *r, struct slice *in, bool to_head)
{
    struct buf room = {0};
    struct slice data;
    while (o->status < 200) {
        buf_reset(&o->lines);
        if ((o->rc = http_reply_head(r, in, to_head, &o->lines)) != BG_OK) {
            buf_reset(&o->lines);
            return;
        }
        assert_always(r->status >= 100 && r->status != 101 && r->status <= 999);
        check_lines(buf_slice(&o->lines));
        o->status = r->status;
    }
    o->rc = http_reply_body(r, in, &room, &data);
    assert_always(o->rc != BG_EMORE || in->len == 0);
    buf_add_slice(&o->body, data);
    assert_always(r->length < 0 || o->body.len <= (uint64_t)r->length);
    buf_fini(&room);
}

static struct outcome decode(struct slice all, size_t step, bool to_head)
{
    struct outcome o = {.rc = BG_EMORE};
    struct http_reply r = {0};
    for (size_t come = 0; o.rc == BG_EMORE && come < all.len;) {
        come += all.len - come < step ? all.len - come : step;
        struct slice in = slice_make(all.ptr + o.used, come - o.used);
        take(&o, &r, &in, to_head);
        o.used = come - in.len;
    }
    return o;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2)
        return 0;
    struct slice in = slice_make(data + 1, size - 1);
    bool to_head = data[0] >= 0xf0;
    struct outcome whole = decode(in, SIZE_MAX, to_head), cut = decode(in, (size_t)data[0] + 1, to_head);
    assert_always(whole.rc == cut.rc && whole.used == cut.used && whole.status == cut.status);
    assert_always(slice_eq(buf_slice(&whole.lines), buf_slice(&cut.lines)));
    assert_always(slice_eq(buf_slice(&whole.body), buf_slice(&cut.body)));
    buf_fini(&whole.lines);
    buf_fini(&whole.body);
    buf_fini(&cut.lines);
    buf_fini(&cut.body);
    return 0;
}
