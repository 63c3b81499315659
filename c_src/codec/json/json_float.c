/*
 * json_float.c: floats as JSON text, byte for byte as Erlang writes them (E-225).
 *
 * The digits are found by Raffaello Giulietti's method, Schubfach. It scales the number by a power of ten, so that the
 * decimals which read back as that number span at least 1 and less than 10. If a multiple of ten is among them, it is
 * the shortest. Otherwise the nearest integer is.
 */
#include <pthread.h>

#include "codec/json/json.h"

__extension__ typedef unsigned __int128 wide_t;

/* ---- powers of ten ---- */

enum { POWER_MIN = -292, POWER_MAX = 324, LIMBS = 16 };

/* The first 128 bits of each power, rounded up. */
static wide_t powers[POWER_MAX - POWER_MIN + 1];

/* A long number's limbs begin with the lowest. It has more than 128 bits. */
static wide_t leading_bits(const uint64_t *limbs)
{
    int top = LIMBS - 1;
    while (limbs[top] == 0)
        top--;
    const int gap = __builtin_clzll(limbs[top]);
    const wide_t rest = (wide_t)limbs[top - 2] << gap;
    bool is_exact = (uint64_t)rest == 0;
    for (int i = 0; i < top - 2; i++)
        is_exact &= limbs[i] == 0;
    return (((wide_t)limbs[top] << 64 | limbs[top - 1]) << gap | rest >> 64) + !is_exact;
}

static void multiply_by_five(uint64_t *limbs)
{
    wide_t carry = 0;
    for (int i = 0; i < LIMBS; i++, carry >>= 64) {
        carry += (wide_t)limbs[i] * 5;
        limbs[i] = (uint64_t)carry;
    }
}

static void divide_by_five(uint64_t *limbs)
{
    wide_t rest = 0;
    for (int i = LIMBS - 1; i >= 0; i--, rest %= 5) {
        rest = rest << 64 | limbs[i];
        limbs[i] = (uint64_t)(rest / 5);
    }
}

/* A power of ten has the bits of the same power of five. */
static void compute_powers(void)
{
    uint64_t rising[LIMBS] = {[2] = 1}, falling[LIMBS] = {[LIMBS - 1] = 1};
    for (int exponent = 0; exponent <= POWER_MAX; exponent++) {
        powers[exponent - POWER_MIN] = leading_bits(rising);
        multiply_by_five(rising);
    }
    for (int exponent = -1; exponent >= POWER_MIN; exponent--) {
        divide_by_five(falling);
        powers[exponent - POWER_MIN] = leading_bits(falling);
    }
}

/* Returns power * n / 2^128. Its lowest bit is set if the division leaves a rest, so comparisons stay exact. */
static uint64_t scaled(wide_t power, uint64_t n)
{
    const wide_t product = (power >> 64) * n + ((wide_t)(uint64_t)power * n >> 64);
    return (uint64_t)(product >> 64) | ((uint64_t)product > 1);
}

/* ---- the shortest decimal ---- */

/* significand * 10^exponent */
struct decimal {
    uint64_t significand;
    int exponent;
};

/* Takes the bits of a finite number above zero. The significand has up to 17 digits, and may end in zeros. */
static struct decimal shortest_decimal(uint64_t bits)
{
    enum { FRACTION_BITS = 52, BIAS = 1075, SCALE = 22, LOG10_2 = 1262611, LOG10_4_3 = 524031, LOG2_10 = 13933176 };
    const uint64_t first_bit = UINT64_C(1) << FRACTION_BITS, fraction = bits % first_bit;
    const int biased = (int)(bits >> FRACTION_BITS), binary_exponent = (biased ? biased : 1) - BIAS;
    const uint64_t significand = biased ? first_bit + fraction : fraction;
    /* Doubles lie twice as dense below a power of two. The logarithms are in units of 2^-SCALE. */
    const bool is_denser_below = fraction == 0 && biased > 1;
    const int exponent = (binary_exponent * LOG10_2 - (is_denser_below ? LOG10_4_3 : 0)) >> SCALE;
    const int shift = binary_exponent + (int)((int64_t)-exponent * LOG2_10 >> SCALE) + 1;
    const wide_t power = powers[-exponent - POWER_MIN];

    /* These are in quarters. A decimal halfway to the next double reads back as the even one of the two. */
    const uint64_t number = scaled(power, 4 * significand << shift);
    const uint64_t lowest = scaled(power, (4 * significand - 2 + is_denser_below) << shift) + significand % 2;
    const uint64_t highest = scaled(power, (4 * significand + 2) << shift) - significand % 2;

    const uint64_t below = number / 4, tens = highest / 40;
    const bool is_above_nearer = number % 4 + below % 2 > 2;
    const bool takes_above = (4 * below < lowest) | (is_above_nearer & (4 * below + 4 <= highest));
    return (struct decimal){40 * tens >= lowest ? 10 * tens : below + takes_above, exponent};
}

/* ---- text ---- */

/* Digits are stored sixteen at a time, so a text needs more room than its length. */
enum { DIGITS_MAX = 17, TEXT_ROOM = 40 };

/* 0.d1d2d3... * 10^point */
struct digits {
    char first;
    wide_t others; /* a byte for each, from 0 to 9, with d2 lowest */
    int count;
    int point;
};

/* Returns eight digits as the bytes 0 to 9, with the first one lowest. Each step halves all parts at once. */
static uint64_t eight_digits(uint32_t n)
{
    const uint64_t fours = n / 10000 | (uint64_t)(n % 10000) << 32;
    const uint64_t hundreds = fours * 10486 >> 20 & UINT64_C(0x0000007f0000007f);
    const uint64_t twos = hundreds | (fours - 100 * hundreds) << 16;
    const uint64_t tens = twos * 103 >> 10 & UINT64_C(0x000f000f000f000f);
    return tens | (twos - 10 * tens) << 8;
}

static void store_sixteen(char *p, wide_t digits)
{
    for (int i = 0; i < 2; i++) {
        uint64_t text = (uint64_t)(digits >> 64 * i) | UINT64_C(0x3030303030303030);
        if (__BYTE_ORDER__ == __ORDER_BIG_ENDIAN__)
            text = __builtin_bswap64(text);
        memcpy(p + sizeof(text) * i, &text, sizeof(text));
    }
}

static void set_digits(struct digits *d, struct decimal decimal)
{
    const uint64_t e8 = 100000000, e16 = e8 * e8;
    uint64_t n = decimal.significand;
    d->point = decimal.exponent + DIGITS_MAX;
    for (; n < e16 / 10; n *= 10) /* only for subnormal numbers */
        d->point--;
    d->point -= n < e16;
    n *= n < e16 ? 10 : 1;
    const uint64_t middle = eight_digits((uint32_t)(n / e8 % e8)), last = eight_digits((uint32_t)(n % e8));
    d->first = (char)('0' + n / e16);
    d->others = (wide_t)last << 64 | middle;
    d->count = last ? DIGITS_MAX - __builtin_clzll(last) / 8 : middle ? 9 - __builtin_clzll(middle) / 8 : 1;
}

/* 123.45, 1200.0, 0.0012. Returns the text's end, as the next function does. */
static char *put_decimal(char *p, const struct digits *d)
{
    if (d->point <= 0) {
        store_sixteen(p, 0);
        p[1] = '.';
        p += 2 - d->point;
        p[0] = d->first;
        store_sixteen(p + 1, d->others);
        return p + d->count;
    }
    p[0] = d->first;
    store_sixteen(p + 1, d->others);
    p[d->point] = '.';
    store_sixteen(p + d->point + 1, d->others >> 8 * (d->point - 1));
    return p + (d->point < d->count ? d->count + 1 : d->point + 2);
}

/* 1.0e22, 1.25e-7 */
static char *put_scientific(char *p, const struct digits *d)
{
    const int exponent = d->point > 0 ? d->point - 1 : 1 - d->point;
    p[0] = d->first;
    p[1] = '.';
    store_sixteen(p + 2, d->others);
    p += d->count == 1 ? 3 : d->count + 1;
    *p++ = 'e';
    if (d->point <= 0)
        *p++ = '-';
    if (exponent >= 100)
        *p++ = (char)('0' + exponent / 100);
    if (exponent >= 10)
        *p++ = (char)('0' + exponent / 10 % 10);
    *p++ = (char)('0' + exponent % 10);
    return p;
}

/* Whether the decimal form is at most as long as the scientific one. */
static bool is_decimal_shorter(const struct digits *d)
{
    const int before_exponent = d->count == 1 ? 4 : d->count + 2;
    if (d->point <= 0)
        return 2 - d->point + d->count <= before_exponent + 2;
    return d->point + 2 <= before_exponent + (d->point > 10 ? 2 : 1);
}

/* Needs TEXT_ROOM bytes at start, and returns the text's length. */
static size_t format_float(char *start, double v)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    /* Erlang never writes out an integer from 2^53 on, since not all of them are doubles. */
    const uint64_t sign = UINT64_C(1) << 63, bits_of_2_53 = UINT64_C(0x4340000000000000);
    struct digits d = {.first = '0', .count = 1, .point = 1};
    uint64_t bits;
    memcpy(&bits, &v, sizeof(bits));
    *start = '-';
    char *p = start + (bits >= sign);
    bits %= sign;
    (void)pthread_once(&once, compute_powers);
    if (bits != 0)
        set_digits(&d, shortest_decimal(bits));
    p = bits < bits_of_2_53 && is_decimal_shorter(&d) ? put_decimal(p, &d) : put_scientific(p, &d);
    return (size_t)(p - start);
}

/* Asking for TEXT_ROOM would refuse a text that just fits the buffer's limit. */
void json_put_float(struct buf *out, double v)
{
    char text[TEXT_ROOM];
    if (buf_ok(out) && out->cap - out->len >= TEXT_ROOM)
        out->len += format_float((char *)out->data + out->len, v);
    else
        buf_add(out, text, format_float(text, v));
}
