/*
 * heap_watch.c: returns free memory to the system after a crowd has left. A steady load starts no pass, since it would
 * only fault the same pages in again.
 *
 * Invariant: the timer is armed exactly while a pass is under way.
 */
#include "heap_watch.h"

#include "base/side_heap.h"

enum { CROWD_MIN = 100, PIECE_US = 1000 };

static void on_piece(struct timer *t)
{
    struct heap_watch *w = container_of(t, struct heap_watch, timer);
    const uint64_t until_us = clock_now_us() + PIECE_US;
    while (side_heap_trim_step() || heap_trim_step(&w->trim))
        if (clock_now_us() >= until_us && timer_arm_in(w->timers, t, 0) == BG_OK)
            return;
}

void heap_watch_sample(struct heap_watch *w, struct timers *timers, uint32_t connections)
{
    const bool is_falling = connections < w->last;
    w->last = connections;
    if (connections > w->peak)
        w->peak = connections;
    /* A browser keeps its socket when the connection of its page ends, so a crowd of them never halves the count. */
    const uint32_t gone = w->peak - connections;
    const bool crowd_has_left = gone >= CROWD_MIN && gone >= w->peak / 3;
    if (is_falling || !crowd_has_left || timer_armed(&w->timer))
        return;
    w->timers = timers;
    w->timer.fn = on_piece;
    if (timer_arm_in(timers, &w->timer, 0) == BG_OK)
        w->peak = connections;
}

void heap_watch_stop(struct heap_watch *w)
{
    if (!timer_armed(&w->timer))
        return;
    timer_disarm(w->timers, &w->timer);
    while (heap_trim_step(&w->trim))
        continue;
}
