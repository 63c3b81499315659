/*
 * dashboard_viewers.c: remembers for each open Processes page how much work each process had done at its last refresh.
 * A BEAM sends all that to the page and gets it back; here it stays, since that link also carries clients' calls.
 *
 * A page that is forgotten sees the work since each process began, as at its first refresh.
 */
#include "dashboard_internal.h"

enum { KEPT_US = 60000000 }; /* twice the longest time between two refreshes */

struct mark {
    uint32_t generation; /* of the process's handle; 0: none was seen at this index */
    uint32_t work;       /* modulo 2^32, as the processes count it */
};

static void on_forget(struct timer *t)
{
    buf_fini(&container_of(t, struct dashboard_viewer, forget)->marks);
}

static struct dashboard_viewer *find_or_replace(struct dashboard *d, uint64_t serial)
{
    struct dashboard_viewer *oldest = &d->viewers[0];
    for (struct dashboard_viewer *v = d->viewers; v < d->viewers + DASHBOARD_VIEWERS_MAX; v++) {
        if (serial != 0 && v->serial == serial)
            return v;
        if (v->seen_us < oldest->seen_us)
            oldest = v;
    }
    buf_reset(&oldest->marks);
    oldest->serial = ++d->last_serial;
    return oldest;
}

struct dashboard_viewer *dashboard_viewer(struct dashboard *d, uint64_t serial)
{
    struct dashboard_viewer *v = find_or_replace(d, serial);
    v->seen_us = d->timers->now_us;
    v->forget.fn = on_forget;
    (void)timer_arm_in(d->timers, &v->forget, KEPT_US); /* Without it the marks stay until another takes the record. */
    return v;
}

/* NULL without memory. */
static struct mark *mark_at(struct dashboard_viewer *v, uint32_t index)
{
    const size_t needed = ((size_t)index + 1) * sizeof(struct mark);
    if (needed > v->marks.len) {
        uint8_t *more = buf_reserve(&v->marks, needed - v->marks.len);
        if (!more)
            return NULL;
        memset(more, 0, needed - v->marks.len);
        v->marks.len = needed;
    }
    return (struct mark *)(void *)v->marks.data + index;
}

uint32_t dashboard_new_work(struct dashboard_viewer *v, handle_t p, uint64_t work)
{
    const struct mark now = {.generation = handle_generation(p), .work = (uint32_t)work};
    struct mark *last = mark_at(v, handle_index(p));
    if (!last)
        return now.work;
    const uint32_t before = last->generation == now.generation ? last->work : 0;
    *last = now;
    return now.work - before;
}

void dashboard_viewers_end(struct dashboard *d)
{
    for (unsigned i = 0; i < DASHBOARD_VIEWERS_MAX; i++) {
        timer_disarm(d->timers, &d->viewers[i].forget);
        buf_fini(&d->viewers[i].marks);
    }
}
