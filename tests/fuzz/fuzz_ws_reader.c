/* fuzz_ws_reader.c: any bytes as the frames of a client. The first byte says in pieces of what size they arrive.
 *
 * Properties: where they are cut makes no difference, a piece lies within the bytes that it has used, and the pieces of
 * a frame and of a message follow each other as they have announced. */
#include "fuzz.h"

#include "base/buf.h"
#include "codec/http/ws_reader.h"

struct account {
    struct buf text;
    size_t rest;
    bool in_message;
};

static void note(struct account *a, const struct ws_piece *p)
{
    assert_always(!a->rest ||
                  (!p->control && p->bytes.len && (a->rest > UINT32_MAX || a->rest == p->bytes.len + p->rest)));
    assert_always(p->control ? p->bytes.len <= 125 && !p->reserved && !p->rest : p->first != a->in_message);
    if (!a->rest)
        buf_printf(&a->text, "<%u %u %d>", p->control, p->reserved, p->binary);
    buf_add_slice(&a->text, p->bytes);
    buf_puts(&a->text, p->final ? "<end>" : "");
    a->rest = p->rest;
    a->in_message = p->control ? a->in_message : !p->final;
}

static struct buf read_all(struct slice in, size_t step)
{
    struct account a = {0};
    struct ws_reader r = {0};
    struct ws_piece p;
    struct buf have = {0};
    long n = 0;
    for (size_t at = 0; at < in.len && n >= 0; at += step) {
        size_t used = 0;
        buf_add(&have, in.ptr + at, in.len - at < step ? in.len - at : step);
        for (; (n = ws_reader_next(&r, have.data + used, have.len - used, &p)) > 0; used += (size_t)n) {
            assert_always(used + n <= have.len && p.bytes.len <= (size_t)n);
            assert_always(p.bytes.ptr + p.bytes.len == (char *)have.data + used + n);
            note(&a, &p);
        }
        buf_consume(&have, used);
        assert_always(n < 0 || have.len < 131);
    }
    buf_puts(&a.text, n < 0 ? "<refused>" : "<open>");
    buf_fini(&have);
    return a.text;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2)
        return 0;
    struct buf whole = read_all(slice_make(data + 1, size - 1), size);
    struct buf cut = read_all(slice_make(data + 1, size - 1), data[0] + 1U);
    assert_always(slice_eq(buf_slice(&whole), buf_slice(&cut)));
    buf_fini(&whole);
    buf_fini(&cut);
    return 0;
}
