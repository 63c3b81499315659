/*
 * fuzz_history.c: questions and pages that other gateways send about histories (B-211). The input is a term. Whatever
 * was taken is in order, within its bounds, and can be given to the next gateway.
 */
#include "codec/term/term.h"
#include "edge/topics/history_copy.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { SIZE = 3, MAX_BYTES = 4000, MAX_DEPTH = 16 };

static struct history_limits limits(void *ctx, struct slice topic)
{
    (void)ctx;
    return (struct history_limits){topic.len < 8 ? SIZE : 0, 60};
}

static void check_order(const struct topics *ts)
{
    const struct history *h;
    struct slice name;
    assert_always(ts->histories.used <= MAX_BYTES);
    for (size_t pos = 0; (h = topics_next_history(ts, &pos, &name)) != NULL;) {
        uint64_t later = UINT64_MAX;
        unsigned count = 0;
        for (const struct message *m = history_last(h); m; m = history_previous(h, m)) {
            assert_always(m->position.number > 0 && m->position.number < later && ++count <= SIZE);
            later = m->position.number;
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct metrics metrics;
    struct timers timers;
    struct client_bufs bufs;
    struct fanout fanout;
    struct topics ts;
    struct timer tell = {0}; /* No timer runs here. */
    struct buf question, answer;
    uint64_t cursor;
    size_t used;
    if (term_check(data, size, MAX_DEPTH, &used, NULL) != BG_OK)
        return 0;
    timers_init(&timers, 1000);
    client_bufs_init(&bufs, &timers, &metrics, 1000000);
    fanout_init(&fanout, &timers, &metrics, &bufs, NULL, NULL);
    topics_init(&ts, &fanout, &tell, MAX_BYTES, limits, NULL);
    buf_init(&question, 0);
    buf_init(&answer, 0);
    ts.histories.heard_us = timers.now_us += 1000000;
    topics_broadcast(&ts, SLICE_LIT("t"), SLICE_LIT("e"), SLICE_LIT("{}"), false);

    history_copy_take(&ts, slice_make(data, used), timers.now_us, &cursor);
    check_order(&ts);
    if (!history_copy_answer(&ts, slice_make(data, used), &answer)) {
        history_copy_ask(&ts, 0, &question);
        assert_always(history_copy_answer(&ts, buf_slice(&question), &answer));
    }
    assert_always(history_copy_take(&ts, buf_slice(&answer), timers.now_us, &cursor) != PAGE_INVALID);
    check_order(&ts);

    buf_fini(&question);
    buf_fini(&answer);
    topics_fini(&ts);
    fanout_fini(&fanout);
    client_bufs_fini(&bufs);
    timers_fini(&timers);
    return 0;
}
