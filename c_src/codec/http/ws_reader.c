/* ws_reader.c: parses and unmasks the frames of a WebSocket client. */
#include "codec/http/ws_reader.h"

#include "base/buf.h"

enum { FIN = 0x80, RESERVED = 0x70, CONTROL = 0x08, OPCODE = 0x0f, BINARY = 2 }; /* in the first byte */
enum { MASKED = 0x80, LENGTH = 0x7f, LENGTH_16 = 126, LENGTH_64 = 127 };         /* in the second byte */

/* Leaves the mask turned for the bytes that follow. */
static void unmask(uint8_t *p, size_t len, uint8_t mask[4])
{
    typedef uint32_t block __attribute__((vector_size(32)));
    uint8_t twice[8];
    uint32_t word;
    size_t i = 0;
    memcpy(&word, mask, 4);
    for (block b; i + sizeof(b) <= len; i += sizeof(b)) {
        memcpy(&b, p + i, sizeof(b));
        b ^= word;
        memcpy(p + i, &b, sizeof(b));
    }
    memcpy(twice, &word, 4);
    memcpy(twice + 4, &word, 4);
    for (; i < len; i++)
        p[i] ^= twice[i % 4];
    memcpy(mask, twice + len % 4, 4);
}

static bool may_come(const struct ws_reader *r, uint8_t first)
{
    if ((first & OPCODE & ~CONTROL) > BINARY)
        return false;
    if (first & CONTROL)
        return (first & (FIN | RESERVED)) == FIN;
    return r->in_message == !(first & OPCODE);
}

/* Returns the size of the header as ws_reader_next() returns its result, and sets the size of the payload. */
static long read_header(const struct ws_reader *r, const uint8_t *p, size_t len, uint64_t *size)
{
    if (!may_come(r, p[0]))
        return BG_EINVAL;
    if (len < 2)
        return 0;
    unsigned brief = p[1] & LENGTH;
    size_t header = brief < LENGTH_16 ? 6 : brief == LENGTH_16 ? 8 : 14;
    if (!(p[1] & MASKED) || (p[0] & CONTROL && brief >= LENGTH_16))
        return BG_EINVAL;
    if (len < header - 4)
        return 0;
    *size = brief < LENGTH_16 ? brief : brief == LENGTH_16 ? get_be16(p + 2) : get_be64(p + 2);
    if ((brief == LENGTH_16 && *size < LENGTH_16) || (brief == LENGTH_64 && (*size <= UINT16_MAX || *size >> 63)))
        return BG_EINVAL;
    return len < header + (p[0] & CONTROL ? *size : *size > 0) ? 0 : (long)header;
}

long ws_reader_next(struct ws_reader *r, uint8_t *data, size_t len, struct ws_piece *piece)
{
    long header = 0;
    if (!len)
        return 0;
    if (!r->rest) {
        uint64_t size = 0;
        header = read_header(r, data, len, &size);
        if (header <= 0)
            return header;
        r->head = data[0];
        r->rest = size;
        memcpy(r->mask, data + header - 4, 4);
    }
    size_t taken = len - header < r->rest ? len - header : (size_t)r->rest;
    unmask(data + header, taken, r->mask);
    r->rest -= taken;
    *piece = (struct ws_piece){.bytes = slice_make(data + header, taken), .reserved = r->head & RESERVED};
    if (r->head & CONTROL) {
        piece->control = r->head & OPCODE;
    } else {
        piece->first = !r->in_message;
        r->binary = piece->first ? (r->head & OPCODE) == BINARY : r->binary;
        piece->binary = r->binary;
        piece->rest = r->rest < SIZE_MAX / 2 ? (size_t)r->rest : SIZE_MAX / 2;
        piece->final = r->head & FIN && !r->rest;
        r->in_message = !piece->final;
    }
    return header + (long)taken;
}
