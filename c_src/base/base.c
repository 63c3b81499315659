/*
 * base.c: the few functions that base.h promises. No state but the seed of random_u64().
 */
#define _GNU_SOURCE
#include "base/base.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/log.h"
#include "system/system.h"

int err_set(struct err *e, int code, size_t pos, const char *fmt, ...)
{
    if (e) {
        va_list ap;
        va_start(ap, fmt);
        vsnprintf(e->text, sizeof(e->text), fmt, ap);
        va_end(ap);
        e->code = code;
        e->pos = pos;
    }
    return code;
}

int slice_compare(struct slice a, struct slice b)
{
    size_t common = a.len < b.len ? a.len : b.len;
    int order = common ? memcmp(a.ptr, b.ptr, common) : 0;
    return order ? order : (a.len > b.len) - (a.len < b.len);
}

char *slice_cstr(struct slice s, char *dst, size_t size)
{
    size_t n = s.len < size - 1 ? s.len : size - 1;
    if (n)
        memcpy(dst, s.ptr, n);
    dst[n] = '\0';
    return dst;
}

char *slice_dup(struct slice s)
{
    char *copy = malloc(s.len + 1);
    if (copy)
        slice_cstr(s, copy, s.len + 1);
    return copy;
}

bool slice_eq_secret(struct slice a, struct slice b)
{
    unsigned diff = a.len != b.len;
    for (size_t i = 0; i < a.len; i++)
        diff |= (unsigned)(unsigned char)a.ptr[i] ^ (unsigned char)(b.len ? b.ptr[i % b.len] : 0);
    return diff == 0;
}

_Noreturn void panic_at(const char *file, int line, const char *what)
{
    log_error("base", "broken invariant", "at=%s:%d condition=\"%s\"", file, line, what); /* never waits, as stderr might */
    abort();
}

uint64_t clock_now_us(void)
{
    struct timespec ts;
    clock_gettime(CLOCK_MONOTONIC, &ts);
    return (uint64_t)ts.tv_sec * 1000000u + (uint64_t)ts.tv_nsec / 1000u;
}

int64_t clock_wall_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

int64_t clock_wall_ms(void)
{
    return clock_wall_us() / 1000;
}

static unsigned min3(unsigned a, unsigned b, unsigned c)
{
    unsigned m = a < b ? a : b;
    return m < c ? m : c;
}

unsigned word_distance(const char *a, const char *b)
{
    enum { WORD_MAX = 64 };
    size_t la = strlen(a), lb = strlen(b);
    unsigned row[3][WORD_MAX + 1];
    if (la > WORD_MAX || lb > WORD_MAX)
        return UINT32_MAX;
    for (unsigned j = 0; j <= lb; j++)
        row[0][j] = j;
    for (size_t i = 1; i <= la; i++) {
        unsigned *now = row[i % 3], *up = row[(i + 2) % 3], *up2 = row[(i + 1) % 3];
        now[0] = (unsigned)i;
        for (size_t j = 1; j <= lb; j++) {
            now[j] = min3(up[j] + 1, now[j - 1] + 1, up[j - 1] + (a[i - 1] != b[j - 1]));
            if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1] && up2[j - 2] + 1 < now[j])
                now[j] = up2[j - 2] + 1;
        }
    }
    return row[la % 3][lb];
}

void random_bytes(void *dst, size_t n)
{
    char *p = dst;
    while (n > 0) {
        ssize_t got = system_random(p, n);
        if (got < 0 && errno == EINTR) /* a signal, while a young system still gathers entropy */
            continue;
        assert_always(got > 0);
        p += got;
        n -= (size_t)got;
    }
}

/* splitmix64: one add and three xor-shifts a number. */
uint64_t random_u64(void)
{
    static uint64_t state;
    if (state == 0)
        random_bytes(&state, sizeof(state));
    uint64_t z = (state += 0x9e3779b97f4a7c15u);
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
    return z ^ (z >> 31);
}
