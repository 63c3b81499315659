/* request_wait.c: the names of the waits, and the time that requests spend in them (O-170). */
#include "request_wait.h"

static const char *const names[AWAITED_KINDS] = {
    [AWAITS_TURN] = "in_order",
    [AWAITS_CLIENT] = "slow_client",
    [AWAITS_NODES_FUNCTION] = "nodes_function",
    [AWAITS_UNKNOWN_NODE] = "key_node",
    [AWAITS_ANY_NODE] = "any_node",
    [AWAITS_BOOT] = "boot",
    [AWAITS_EARLIER_CALLS] = "earlier_calls",
    [AWAITS_LINK] = "link",
    [AWAITS_OFFER] = "offer",
    [AWAITS_SPEC] = "spec",
    [AWAITS_BOUND] = "bound",
    [AWAITS_POOL] = "async_limit",
    [AWAITS_ROOM] = "busy_node",
    [AWAITS_RETRY] = "retry",
    [AWAITS_ANSWER] = "hook",
    [AWAITS_ERROR_SPEC] = "error_spec",
    [AWAITS_CONVERSION] = "conversion",
};

/* Returns how long the current wait has lasted. The time in which the function itself runs is work, and does not count
 * as waiting. */
static uint64_t present_wait_us(const struct request *r)
{
    bool function_runs = request_awaits(r, AWAITS_ANSWER) && r->tries.is_running;
    return request_awaits(r, AWAITS_NOTHING) || function_runs ? 0 : r->gw->o.timers->now_us - r->wait.since_us;
}

static uint32_t add_capped(uint32_t sum_us, uint64_t us)
{
    return us < UINT32_MAX - sum_us ? sum_us + (uint32_t)us : UINT32_MAX;
}

/* Adds a finished wait to the statistics. A queued request is woken four times a second and then waits again, so
 * consecutive waits of the same kind count as one. */
static void add_wait(struct wait_times *t, enum awaited what, uint64_t us)
{
    if (us == 0)
        return;
    t->total_us += us;
    if (what == t->longest) {
        t->longest_us = add_capped(t->longest_us, us);
        return;
    }
    t->latest_us = add_capped(what == t->latest ? t->latest_us : 0, us);
    t->latest = what;
    if (t->latest_us > t->longest_us)
        *t = (struct wait_times){t->total_us, .longest = what, .longest_us = t->latest_us, .latest = t->longest,
                                 .latest_us = t->longest_us};
}

void wait_count_time(struct request *r)
{
    uint64_t us = present_wait_us(r);
    r->gw->waited_us[r->wait.what] += us;
    add_wait(&r->wait.times, r->wait.what, us);
}

struct waited request_waited(const struct request *r)
{
    struct wait_times t = r->wait.times;
    add_wait(&t, r->wait.what, present_wait_us(r));
    return (struct waited){t.total_us, names[t.longest]};
}

bool gateway_next_wait(const struct gateway *gw, size_t *pos, struct waited *out)
{
    size_t what = AWAITS_NOTHING + 1 + (*pos)++;
    if (what < AWAITED_KINDS)
        *out = (struct waited){gw->waited_us[what], names[what]};
    return what < AWAITED_KINDS;
}
