/*
 * position.c: see position.h. Three numbers in base 32, as "k3x9m2pa:1f8hq2k3s0a:7d9s7f6g5h4jk": clients that want
 * positions get one with each message, so it is short.
 */
#include "codec/channel/position.h"

#include "base/text.h"

enum { BITS = 5, NUMBER_MAX = 13 /* digits of 64 bits */ };
static const char digits[] = "0123456789abcdefghijkmnpqrstuvwx";

static char *print_number(char *at, uint64_t n)
{
    int shift = (NUMBER_MAX - 1) * BITS;
    while (shift > 0 && n >> shift == 0)
        shift -= BITS;
    for (; shift >= 0; shift -= BITS)
        *at++ = digits[n >> shift & 31];
    return at;
}

struct slice position_print(const struct position *p, char text[POSITION_MAX])
{
    char *at = text;
    *at++ = '"';
    at = print_number(at, p->epoch);
    *at++ = ':';
    at = print_number(at, p->number);
    *at++ = ':';
    at = print_number(at, p->hash);
    *at++ = '"';
    return slice_make(text, (size_t)(at - text));
}

/* Takes the digits off the beginning of s. */
static bool take_number(struct slice *s, uint64_t *n)
{
    size_t i = 0;
    const char *digit;
    *n = 0;
    for (; i < s->len && i < NUMBER_MAX && (digit = memchr(digits, s->ptr[i], sizeof(digits) - 1)) != NULL; i++)
        *n = *n << BITS | (uint64_t)(digit - digits);
    *s = slice_make(s->ptr + i, s->len - i);
    return i > 0;
}

bool position_read(struct slice text, struct position *p)
{
    const struct slice colon = SLICE_LIT(":");
    return take_number(&text, &p->epoch) && slice_take(&text, colon) && take_number(&text, &p->number) &&
           slice_take(&text, colon) && take_number(&text, &p->hash) && text.len == 0;
}
