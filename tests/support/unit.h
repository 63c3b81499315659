/*
 * unit.h: what every cmocka test includes, in the order cmocka wants.
 */
#ifndef BEAMGATE_UNIT_H
#define BEAMGATE_UNIT_H

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>
#include <unistd.h>

#include "asan.h"
#include "base/base.h"

/* Far more than any program of tests takes on a busy machine. Whatever waits for ever by then fails by its name, and the
 * tests behind it have their turn. */
enum { UNIT_PATIENCE_S = 900 };

/* Under valgrind the longest program computes for ten minutes. */
static inline unsigned unit_patience_factor(void)
{
    return getenv("UNDER_VALGRIND") ? 4 : 1;
}

static inline void unit_on_alarm(int sig)
{
    (void)sig;
    alarm(UNIT_PATIENCE_S * unit_patience_factor());
    fail_msg("still waiting after %u s", UNIT_PATIENCE_S * unit_patience_factor());
}

/* How long a test waits for what should take ms: on a busy machine everything takes longer, and who waits for an event loses
 * nothing by patience. */
static inline uint64_t unit_patience_us(uint64_t ms)
{
    enum { LEAST_MS = 60000 };
    return (ms > LEAST_MS ? ms : LEAST_MS) * 1000 * unit_patience_factor();
}

/* Tells whether upper bounds on time are checked. TIMED=1 says that the test has the machine to itself. */
static inline bool unit_is_timed(void)
{
    return getenv("TIMED") != NULL;
}

/* Returns the next number of a sequence that depends only on SEED, which is 1 by default (splitmix64). */
static inline uint64_t unit_random(void)
{
    static uint64_t state;
    if (state == 0)
        state = getenv("SEED") ? strtoull(getenv("SEED"), NULL, 10) : 1;
    uint64_t z = (state += 0x9e3779b97f4a7c15u);
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
    return z ^ (z >> 31);
}

/* Lines at once: in a log cmocka's messages then stand at their test. */
__attribute__((constructor)) static inline void unit_begin(void)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
#ifndef WITH_LIBFUZZER /* libFuzzer needs SIGALRM for its own timeout. */
    const struct sigaction late = {.sa_handler = unit_on_alarm, .sa_flags = SA_NODEFER};
    sigaction(SIGALRM, &late, NULL);
    alarm(UNIT_PATIENCE_S * unit_patience_factor());
#endif
}

/* Compares a slice with a C string and shows both when they differ. */
static inline void assert_slice_is(struct slice got, const char *want)
{
    if (!slice_is(got, want))
        fail_msg("got \"%.*s\", want \"%s\"", (int)got.len, got.ptr ? got.ptr : "", want);
}

#endif
