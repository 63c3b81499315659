/*
 * fuzz_relay.c: any checked term as the records of another gateway, to one that has groups. Its own groups go on, what it
 * tells others is a good term, and everything can be taken apart.
 */
#include <stdlib.h>

#include "fuzz.h"
#include "base/log.h"
#include "messaging/relay/relay.h"

static struct metrics metrics;

static void on_settled(void *ctx, struct relay_member *m)
{
    (void)ctx;
    m->ends = m->own > 0 ? m->ends : NULL;
}

static void check_report(const struct relay *r)
{
    struct relay_report at = {0};
    struct buf b;
    size_t used = 0;
    buf_init(&b, 0);
    assert_always(!relay_report(r, &at, UINT32_MAX, &b));
    assert_always(buf_ok(&b) && term_check(b.data, b.len, TERM_DEPTH_DEFAULT, &used, NULL) == BG_OK && used == b.len);
    buf_fini(&b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct relay_new new = {.type = RELAY_PUBLIC};
    const struct timers timers = {.now_us = 1};
    struct relay r;
    struct relay_member *m;
    size_t used;
    const struct relay_options o = {
        .self = SLICE_LIT("a@h"), .timers = &timers, .metrics = &metrics, .max_groups = 8, .max_members = 8, .settled = on_settled};
    if (term_check(data, size, TERM_DEPTH_DEFAULT, &used, NULL) != BG_OK)
        return 0;
    log_set_level(LOG_ERROR);
    assert_always(relay_init(&r, &o) == BG_OK);
    r.tells = true;
    assert_always(relay_create(&r, SLICE_LIT("g"), &new, SLICE_LIT("u"), RELAY_END_HERE, &m) == RELAY_OK);
    m->ends = m;
    int rc = relay_take(&r, SLICE_LIT("b@h"), slice_make(data, used));
    (void)rc;
    check_report(&r);
    relay_report_begins(&r, SLICE_LIT("b@h"));
    relay_report_ends(&r, SLICE_LIT("b@h"));
    while (relay_work(&r, 2))
        ;
    check_report(&r);
    relay_fini(&r);
    return 0;
}
