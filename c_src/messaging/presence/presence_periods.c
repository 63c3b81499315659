/*
 * presence_periods.c: reads a Phoenix.Tracker's periods from its options. A shard is started with its options as the
 * last argument: {ok, #{start := {Module, Function, [Tracker, Argument, Options]}}}.
 */
#include "presence_periods.h"

#include "codec/term/term.h"

static bool read_options(struct slice childspec, struct slice *options)
{
    struct term_reader r = term_reader(childspec);
    struct slice spec, start, skipped;
    uint32_t n;
    if (term_read_tagged(&r, "ok", &n) != BG_OK || n != 2 || term_skip(&r, &spec) != BG_OK ||
        !term_map_get(spec, "start", &start))
        return false;
    r = term_reader(start);
    return term_read_tuple(&r, &n) == BG_OK && n == 3 && term_skip(&r, &skipped) == BG_OK &&
           term_skip(&r, &skipped) == BG_OK && term_read_list(&r, &n) == BG_OK && n == 3 &&
           term_skip(&r, &skipped) == BG_OK && term_skip(&r, &skipped) == BG_OK && term_skip(&r, options) == BG_OK;
}

/* The first value of the key in a keyword list, if that is a number from 0 to max. */
static uint64_t option(struct slice options, const char *key, int64_t max, uint64_t fallback)
{
    struct term_reader list = term_reader(options);
    struct slice pair;
    uint32_t n, arity;
    int64_t value;
    if (term_read_list(&list, &n) != BG_OK)
        return fallback;
    for (; n > 0 && term_skip(&list, &pair) == BG_OK; n--) {
        struct term_reader r = term_reader(pair);
        if (term_read_tagged(&r, key, &arity) == BG_OK && arity == 2)
            return term_read_int(&r, &value) == BG_OK && value >= 0 && value <= max ? (uint64_t)value : fallback;
    }
    return fallback;
}

bool presence_periods_read(struct slice childspec, struct presence_periods *p)
{
    enum { DAY_MS = 86400000, PERIODS_MAX = 1000000, SIGN_OF_LIFE_MIN_US = 10000 };
    struct slice options;
    if (!read_options(childspec, &options))
        return false;
    uint64_t broadcast_ms = option(options, "broadcast_period", DAY_MS, 1500);
    uint64_t silent_periods = option(options, "max_silent_periods", PERIODS_MAX, 10);
    uint64_t down_us = 1000 * option(options, "down_period", DAY_MS, 2 * broadcast_ms * silent_periods);
    uint64_t heartbeat_us = 1000 * broadcast_ms * (silent_periods + 1);
    p->sign_of_life_us = down_us / 6 > SIGN_OF_LIFE_MIN_US ? down_us / 6 : SIGN_OF_LIFE_MIN_US;
    p->silence_us = down_us * 3 / 2 > heartbeat_us * 5 / 2 ? down_us * 3 / 2 : heartbeat_us * 5 / 2;
    return true;
}

void presence_periods_merge(struct presence_periods *all, const struct presence_periods *one)
{
    if (one->sign_of_life_us < all->sign_of_life_us)
        all->sign_of_life_us = one->sign_of_life_us;
    if (one->silence_us > all->silence_us)
        all->silence_us = one->silence_us;
}
