/*
 * iodata.c: see iodata.h. JSON libraries make lists with improper tails (H-053), and the external format packs some
 * lists into strings. Both do not matter here: in the encoded term the leaves stand in their order, with heads of lists
 * between them, so one pass without a stack finds them all.
 */
#include "codec/iodata.h"

#include "term_tags.h"

enum { LIST_HEAD = 5 };

/* The bytes of the piece at p, none of a list's head or end. Returns what follows, or NULL when it is no iodata. */
static inline const uint8_t *piece(const uint8_t *p, const uint8_t *end, struct slice *bytes)
{
    size_t left = (size_t)(end - p), head, n = 0;
    switch (*p) {
    case TAG_SMALL_INT:
        head = 1;
        n = 1;
        break;
    case TAG_NIL:
        head = 1;
        break;
    case TAG_LIST:
        head = LIST_HEAD;
        break;
    case TAG_BINARY:
        head = 5;
        n = left < head ? 0 : get_be32(p + 1);
        break;
    case TAG_STRING:
        head = 3;
        n = left < head ? 0 : get_be16(p + 1);
        break;
    default:
        return NULL;
    }
    if (left < head || left - head < n)
        return NULL;
    *bytes = slice_make(p + head, n);
    return p + head + n;
}

/* Pieces of up to SHORT bytes, as most are, while any such piece is whole and fits. Returns what follows them. */
static const uint8_t *short_pieces(const uint8_t *p, const uint8_t *end, struct buf *out)
{
    enum { SHORT = 16, PIECE_MAX = 5 + SHORT };
    if (end - p < PIECE_MAX || out->cap - out->len < SHORT || out->failed)
        return p;
    const uint8_t *last = end - PIECE_MAX, *last_to = out->data + out->cap - SHORT;
    uint8_t *to = out->data + out->len;
    while (p <= last && to <= last_to) {
        if (*p == TAG_BINARY) {
            size_t n = get_be32(p + 1);
            if (n > SHORT)
                break;
            memcpy(to, p + 5, SHORT);
            to += n;
            p += 5 + n;
        } else if (*p == TAG_LIST) {
            p += LIST_HEAD;
        } else if (*p == TAG_NIL) {
            p++;
        } else if (*p == TAG_SMALL_INT) {
            *to++ = p[1];
            p += 2;
        } else {
            break;
        }
    }
    out->len = (size_t)(to - out->data);
    return p;
}

int iodata_flatten(struct slice term, struct buf *out)
{
    const uint8_t *p = (const uint8_t *)term.ptr, *end = (const uint8_t *)slice_end(term);
    struct slice bytes;
    while ((p = short_pieces(p, end, out)) < end) {
        p = piece(p, end, &bytes);
        if (!p)
            return BG_EINVAL;
        if (bytes.len)
            buf_add_slice(out, bytes);
    }
    return BG_OK;
}
