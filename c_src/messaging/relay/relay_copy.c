/*
 * relay_copy.c: lets the groups outlive the crash of a worker that has no siblings (R-8950). The worker appends each
 * list of records that it tells or hears to a log in shared memory, and its successor replays that log.
 *
 * Invariant: one process writes at a time, since the parent fills a slot only when it is empty. A crash at any moment
 * leaves a whole log, because a length, or the choice of a half, changes only after the bytes have been written.
 */
#include "relay_groups_internal.h"

#include <stdatomic.h>
#include <sys/mman.h>

#include "base/log.h"

enum { HALF_BYTES = 128 << 20, SLACK_BYTES = 1 << 20 };

/* The log is in one of two halves, and begins with a report of all records. Compaction writes the other half. */
struct relay_log {
    _Atomic uint32_t half;
    _Atomic uint32_t used[2];
    char data[2][HALF_BYTES];
};

/* The connections in the log count as those of a gateway that has gone. No node can have this name. */
static const struct slice predecessor = SLICE_LIT("the last worker");

static void unmap(struct relay_copy *c)
{
    if (c->log)
        munmap(c->log, sizeof(*c->log));
    c->log = NULL;
    c->memory = NULL;
}

void relay_copy_discard(struct relay_groups *rg)
{
    struct relay_log *log = rg->copy.log;
    if (log)
        log->used[log->half] = 0;
    unmap(&rg->copy);
}

/* An outdated copy would bring removed members back, so there is rather none. */
static void give_up(struct relay_groups *rg, const char *reason)
{
    log_warning("relay", "no copy of the groups is kept, so a crash of the worker would lose them",
                "reason=%s hint=\"%s\"", log_text(slice_str(reason)), "two workers keep each other's groups");
    relay_copy_discard(rg);
}

static bool append(struct relay_log *log, uint32_t half, struct slice records)
{
    if (records.len > HALF_BYTES - log->used[half])
        return false;
    memcpy(log->data[half] + log->used[half], records.ptr, records.len);
    log->used[half] += (uint32_t)records.len;
    return true;
}

/* The report goes in pieces, so that it needs little memory besides the log. */
static void compact(struct relay_groups *rg)
{
    enum { RECORDS_AT_ONCE = 500 };
    struct relay_log *log = rg->copy.log;
    const uint32_t other = !log->half;
    struct relay_report at = {0};
    struct buf piece = {0};
    bool fits = true;
    log->used[other] = 0;
    for (bool more = true; more && fits; buf_reset(&piece)) {
        more = relay_report(&rg->relay, &at, RECORDS_AT_ONCE, &piece);
        fits = buf_ok(&piece) && append(log, other, buf_slice(&piece));
    }
    buf_fini(&piece);
    if (!fits) {
        give_up(rg, "the groups need more than 128 MiB, or memory is out");
        return;
    }
    rg->copy.report_bytes = log->used[other];
    log->half = other;
}

static void leave_zeroed(void *region, size_t size)
{
    (void)region;
    (void)size;
}

static bool map_log(struct relay_groups *rg)
{
    struct err e;
    size_t size = sizeof(*rg->copy.log);
    rg->copy.log = shared_memory_map(rg->copy.memory, SHARED_RELAY, &size, leave_zeroed, &e);
    if (!rg->copy.log)
        give_up(rg, e.text);
    return rg->copy.log != NULL;
}

void relay_copy_renew(struct relay_groups *rg)
{
    if (rg->copy.memory && (rg->copy.log || map_log(rg)))
        compact(rg);
}

void relay_copy_add(struct relay_groups *rg, struct slice records)
{
    struct relay_log *log = rg->copy.log;
    struct term_reader t = term_reader(records);
    uint32_t count = 0;
    if (term_read_list(&t, &count) != BG_OK || count == 0) /* Gateways without groups report an empty list. */
        return;
    bool is_short = log && log->used[log->half] <= 2 * rg->copy.report_bytes + SLACK_BYTES;
    if (!is_short || !append(log, log->half, records))
        relay_copy_renew(rg);
}

static void on_return_over(struct timer *t)
{
    relay_gateway_lost(&container_of(t, struct relay_groups, copy.return_time)->relay, predecessor);
}

static void replay(struct relay_groups *rg)
{
    const struct relay_log *log = rg->copy.log;
    struct term_reader t = term_reader(slice_make(log->data[log->half], log->used[log->half]));
    struct slice records;
    while (term_skip(&t, &records) == BG_OK && relay_take(&rg->relay, predecessor, records) == BG_OK)
        continue;
    relay_gateway_away(&rg->relay, predecessor);
    rg->copy.return_time.fn = on_return_over;
    (void)timer_arm_in(rg->o.timers, &rg->copy.return_time, RELAY_RETURN_US);
}

void relay_groups_keep_copy(struct relay_groups *rg, const struct shared_memory *memory)
{
    rg->copy.memory = memory;
    rg->relay.tells = true;
    if (!shared_memory_size(memory->fd, SHARED_RELAY) || !map_log(rg))
        return;
    replay(rg);
    compact(rg);
}

void relay_copy_end(struct relay_groups *rg)
{
    timer_disarm(rg->o.timers, &rg->copy.return_time);
    unmap(&rg->copy);
}
