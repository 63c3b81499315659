/*
 * term_pairs.c: see term_pairs.h.
 */
#include "codec/term/term_pairs.h"

#include "codec/json/json.h"

enum { STRING_EXT = 107, LIST_EXT = 108, STRING_MAX = 65535 };

struct term_list_mark term_list_open(struct buf *b)
{
    static const uint8_t head[5] = {LIST_EXT};
    struct term_list_mark m = {.at = b->len};
    buf_add(b, head, sizeof(head));
    return m;
}

/* A list of none is []: no other form of it passes term_check(). */
void term_list_close(struct buf *b, const struct term_list_mark *m)
{
    if (!buf_ok(b))
        return;
    if (m->count)
        put_be32(b->data + m->at + 1, m->count);
    else
        buf_truncate(b, m->at);
    term_put_nil(b);
}

struct term_list_mark term_map_open(struct buf *b)
{
    struct term_list_mark m = {.at = b->len};
    term_put_map(b, 0);
    return m;
}

void term_map_close(struct buf *b, const struct term_list_mark *m)
{
    if (buf_ok(b))
        put_be32(b->data + m->at + 1, m->count);
}

void term_list_end(struct buf *b, struct term_list_mark m)
{
    size_t first = m.at + 5;
    struct term_reader r = term_reader(buf_ok(b) ? slice_make(b->data + first, b->len - first) : SLICE_NONE);
    struct slice element;
    for (m.count = 0; !term_at_end(&r) && term_skip(&r, &element) == BG_OK;)
        m.count++;
    term_list_close(b, &m);
}

/* Reads one character of valid UTF-8 and returns what follows. */
static const char *next_character(const char *p, uint32_t *code)
{
    static const uint8_t more[16] = {[12] = 1, [13] = 1, [14] = 2, [15] = 3};
    static const uint8_t bits[4] = {0x7f, 0x1f, 0x0f, 0x07};
    unsigned n = more[(uint8_t)*p >> 4];
    *code = (uint8_t)*p++ & bits[n];
    for (; n > 0; n--)
        *code = *code << 6 | ((uint8_t)*p++ & 0x3f);
    return p;
}

static void put_characters(struct buf *b, const char *text)
{
    struct term_list_mark m = term_list_open(b);
    for (uint32_t code; *text; m.count++) {
        text = next_character(text, &code);
        term_put_uint(b, code);
    }
    term_list_close(b, &m);
}

void term_put_string(struct buf *b, const char *text)
{
    size_t n = strlen(text);
    uint8_t head[3] = {STRING_EXT};
    bool ascii = true;
    if (n == 0) {
        term_put_nil(b);
        return;
    }
    if (n > STRING_MAX)
        n = STRING_MAX;
    for (size_t i = 0; i < n && ascii; i++)
        ascii = (uint8_t)text[i] < 0x80;
    if (!ascii && utf8_valid_prefix(text, n) == n) {
        put_characters(b, text);
        return;
    }
    put_be16(head + 1, (uint16_t)n);
    buf_add(b, head, sizeof(head));
    buf_add(b, text, n);
}

void prop_key(struct buf *b, const char *key)
{
    term_put_tagged(b, key, 2);
}

void prop_uint(struct buf *b, const char *key, uint64_t v)
{
    prop_key(b, key);
    term_put_uint(b, v);
}

void prop_atom(struct buf *b, const char *key, const char *v)
{
    prop_key(b, key);
    term_put_atom(b, v);
}

void prop_nil(struct buf *b, const char *key)
{
    prop_key(b, key);
    term_put_nil(b);
}

void term_put_optional(struct buf *b, struct slice bytes)
{
    if (bytes.ptr)
        term_put_binary(b, bytes);
    else
        term_put_atom(b, "nil");
}

void pair_key(struct buf *out, const char *key)
{
    term_put_atom(out, key);
}

void pair_uint(struct buf *out, const char *key, uint64_t v)
{
    pair_key(out, key);
    term_put_uint(out, v);
}

void pair_atom(struct buf *out, const char *key, const char *atom)
{
    pair_key(out, key);
    term_put_atom(out, atom);
}

void pair_flag(struct buf *out, const char *key, bool v)
{
    pair_atom(out, key, v ? "true" : "false");
}

void pair_text(struct buf *out, const char *key, const char *text)
{
    pair_key(out, key);
    term_put_text(out, text);
}

void pair_term(struct buf *out, const char *key, struct slice term)
{
    pair_key(out, key);
    term_put_raw(out, term);
}

void pair_binary(struct buf *out, const char *key, struct slice bytes)
{
    pair_key(out, key);
    term_put_optional(out, bytes);
}

void pair_name(struct buf *out, const char *key, struct slice atom)
{
    pair_key(out, key);
    term_put_atom_slice(out, atom.len ? atom : SLICE_LIT("nil"));
}
