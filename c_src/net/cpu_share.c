/* cpu_share.c: counts the time that each address has used in a turn, and serves the connections that had to wait. */
#include "net/cpu_share.h"

#include <stdatomic.h>

#include "base/log.h"
#include "base/map.h"

enum { LONG_WAIT_US = 1000000 }; /* the wait from which the log names an address */

void cpu_shares_init(struct cpu_shares *all, const struct timers *timers, struct metrics *metrics)
{
    *all = (struct cpu_shares){.timers = timers, .metrics = metrics};
    list_init(&all->backlog);
    for (size_t set = 0; set < CPU_SHARE_SETS; set++) {
        for (size_t i = 0; i < CPU_SHARES_PER_SET; i++) {
            list_init(&all->sets[set][i].waiters);
            list_init(&all->sets[set][i].newcomers);
            list_init(&all->sets[set][i].next_batch);
            list_init(&all->sets[set][i].node);
        }
    }
}

/* --- finding the share of an address ------------------------------------------------------------------------------ */

/* The hash has a secret seed, so nobody can choose an address whose key is that of another. */
uint32_t cpu_key_of(const struct client_source *from)
{
    uint64_t network = client_source_network(from);
    uint32_t key = (uint32_t)hash_bytes(&network, sizeof(network));
    return key == CPU_KEY_EXEMPT ? key + 1 : key;
}

static uint64_t spent_in_turn_us(const struct cpu_shares *all, const struct cpu_share *share)
{
    return share->turn == all->turn ? share->spent_us : 0;
}

/* An entry with waiters must stay. Of the others, the one that has used the least time is missed least. */
static uint64_t worth_of_entry(const struct cpu_shares *all, const struct cpu_share *share)
{
    return list_linked(&share->node) ? UINT64_MAX : spent_in_turn_us(all, share);
}

/* Returns the entry of the key, which takes over the least valuable one of its set if it has none. If all entries of
 * the set have waiters, the key shares the first. */
static struct cpu_share *claim_share(struct cpu_shares *all, uint32_t key)
{
    struct cpu_share *set = all->sets[key % CPU_SHARE_SETS];
    for (size_t i = 0; i < CPU_SHARES_PER_SET; i++)
        if (set[i].key == key)
            return &set[i];
    struct cpu_share *least = set;
    for (size_t i = 1; i < CPU_SHARES_PER_SET; i++)
        if (worth_of_entry(all, &set[i]) < worth_of_entry(all, least))
            least = &set[i];
    if (!list_linked(&least->node)) {
        least->key = key;
        least->spent_us = 0;
    }
    return least;
}

/* --- charging and waiting ----------------------------------------------------------------------------------------- */

/* A heartbeat of 0 tells the parent that the worker is still starting, so it stays 0. */
static void show_progress(const struct cpu_shares *all)
{
    uint64_t beat_us = all->heartbeat_us ? atomic_load_explicit(all->heartbeat_us, memory_order_relaxed) : 0;
    if (beat_us)
        atomic_store_explicit(all->heartbeat_us, beat_us + 1, memory_order_relaxed);
}

static void spend(const struct cpu_shares *all, struct cpu_share *share, uint64_t us)
{
    share->spent_us = spent_in_turn_us(all, share) + us;
    share->turn = all->turn;
}

void cpu_share_charge(struct cpu_shares *all, const struct cpu_waiter *w, uint64_t since_us)
{
    uint64_t us = clock_now_us() - since_us;
    all->spent_us += us;
    if (w->key != CPU_KEY_EXEMPT)
        spend(all, claim_share(all, w->key), us);
    show_progress(all);
}

void cpu_waiter_init(struct cpu_waiter *w, const struct cpu_waiter_ops *ops)
{
    *w = (struct cpu_waiter){.ops = ops, .key = CPU_KEY_EXEMPT};
    list_init(&w->node);
}

void cpu_waiter_cancel(struct cpu_waiter *w)
{
    list_remove(&w->node);
}

static bool defer(struct cpu_shares *all, struct cpu_waiter *w, bool is_newcomer)
{
    if (cpu_waiter_is_waiting(w))
        return true;
    if (w->key == CPU_KEY_EXEMPT || all->is_lifted)
        return false;
    struct cpu_share *share = claim_share(all, w->key);
    bool has_time_left = spent_in_turn_us(all, share) < CPU_SHARE_US;
    bool would_jump_queue = !list_empty(&share->waiters);
    if (has_time_left && !would_jump_queue)
        return false;
    w->since_us = (uint32_t)all->timers->now_us;
    list_append(is_newcomer ? &share->newcomers : &share->waiters, &w->node);
    if (is_newcomer && !list_linked(&share->next_batch))
        list_append(&share->waiters, &share->next_batch);
    if (!list_linked(&share->node))
        list_append(&all->backlog, &share->node);
    metric_inc(all->metrics, METRIC_CLIENT_CPU_WAITS);
    return true;
}

bool cpu_share_defer(struct cpu_shares *all, struct cpu_waiter *w)
{
    return defer(all, w, false);
}

bool cpu_share_defer_newcomer(struct cpu_shares *all, struct cpu_waiter *w)
{
    return defer(all, w, true);
}

bool cpu_postpone_timeout(struct timers *timers, struct timer *timeout, uint64_t total_us, uint64_t *allowed_us)
{
    uint64_t owed_us = total_us - *allowed_us;
    *allowed_us = total_us;
    return owed_us > 0 && timer_arm(timers, timeout, timeout->deadline_us + owed_us) == BG_OK;
}

/* --- the end of a turn -------------------------------------------------------------------------------------------- */

/* In a reconnect storm, a turn is long because of many other addresses. A fixed share would then leave an office behind
 * one address waiting until its clients give up. So the waiting addresses together get as much as all others have had.
 */
static uint64_t allowance_us(const struct cpu_shares *all)
{
    uint64_t others_us = all->spent_us;
    uint64_t addresses = 0;
    list_each (share, struct cpu_share, node, &all->backlog) {
        others_us -= spent_in_turn_us(all, share);
        addresses++;
    }
    uint64_t even_us = addresses ? others_us / addresses : 0;
    return even_us > CPU_SHARE_US ? even_us : CPU_SHARE_US;
}

static void log_if_long_wait(const struct cpu_shares *all, const struct cpu_waiter *w)
{
    uint32_t waited_us = cpu_waiter_age_us(w, all->timers);
    if (waited_us < LONG_WAIT_US)
        return;
    const struct slice address = w->ops->address(w);
    log_limited(LOG_WARNING, "edge", "an address needs more than its share of the CPU, so its clients wait",
                "peer=%.*s waited_ms=%u hint=\"%s\"", (int)address.len, address.ptr, waited_us / 1000,
                "if this is your proxy, put it into listen.trusted_proxies; block it if it floods the gateway");
}

static void let_newcomers_in(struct cpu_share *share)
{
    for (int i = 0; i < CPU_SHARE_NEWCOMERS && !list_empty(&share->newcomers); i++)
        list_append(&share->waiters, list_pop(&share->newcomers));
    if (!list_empty(&share->newcomers))
        list_append(&share->waiters, &share->next_batch);
}

static void serve_waiters(struct cpu_shares *all, struct cpu_share *share, uint64_t allowed_us)
{
    while (!list_empty(&share->waiters) && spent_in_turn_us(all, share) < allowed_us) {
        struct list *first = list_pop(&share->waiters);
        if (first == &share->next_batch) {
            let_newcomers_in(share);
            continue;
        }
        struct cpu_waiter *w = container_of(first, struct cpu_waiter, node);
        w->waited_us += cpu_waiter_age_us(w, all->timers) + UINT64_C(1);
        uint64_t since_us = clock_now_us();
        log_if_long_wait(all, w);
        w->ops->serve(w);
        spend(all, share, clock_now_us() - since_us);
        show_progress(all);
    }
}

void cpu_shares_lift(struct cpu_shares *all)
{
    all->is_lifted = true;
}

bool cpu_shares_end_turn(struct cpu_shares *all)
{
    uint64_t allowed_us = all->is_lifted ? UINT64_MAX : allowance_us(all);
    bool had_waiters = cpu_shares_have_waiters(all);
    struct list *node;
    struct list *next;
    list_each_safe (node, next, &all->backlog) {
        struct cpu_share *share = container_of(node, struct cpu_share, node);
        serve_waiters(all, share, allowed_us);
        if (list_empty(&share->waiters))
            list_remove(&share->node);
    }
    all->turn++;
    all->spent_us = 0;
    return had_waiters;
}
