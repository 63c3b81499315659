/* hex.h: reads and writes hexadecimal digits. All that it writes is in lower case. */
#ifndef BEAMGATE_HEX_H
#define BEAMGATE_HEX_H

#include "base/base.h"

/* Returns the value of a digit of either case, or -1. */
static inline int hex_digit(int c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    c |= 0x20;
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* Returns the byte that the two digits at text stand for, in either case, or -1. */
static inline int hex_byte(const char *text)
{
    int high = hex_digit(text[0]), low = hex_digit(text[1]);
    return high < 0 || low < 0 ? -1 : high << 4 | low;
}

/* Returns the digit for the lowest four bits of n. */
static inline char hex_char(uint64_t n)
{
    return "0123456789abcdef"[n & 15];
}

/* Writes n bytes as 2n digits and a NUL. */
void hex_print(const uint8_t *bytes, size_t n, char *out);
/* Reads n bytes from 2n digits in lower case. Returns false if text has anything else there. */
bool hex_read(const char *text, uint8_t *bytes, size_t n) MUST_CHECK;

#endif
