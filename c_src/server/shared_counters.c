/* shared_counters.c: connects the limits of a worker to the memory in which all workers count together. */
#include "server_state.h"

#include <unistd.h>

#include "base/log.h"
#include "base/log_hint.h"
#include "base/shared_clients.h"
#include "base/shared_table.h"
#include "system/system.h"

enum { RETRY_US = 1000000 };

const struct shared_memory *server_shared_memory(struct server *s, struct err *e)
{
    struct shared_counters *c = &s->counters;
    if (c->memory.member != 0)
        return &c->memory;
    c->is_private = true;
    return shared_memory_open(&c->memory, system_memory_file("beamgate"), &s->metrics, e) == BG_OK ? &c->memory : NULL;
}

static void on_retry(struct timer *t)
{
    struct server *s = container_of(t, struct server, counters.retry);
    shared_clients_retry(s->limits.shared);
    if (timer_arm_in(&s->timers, t, RETRY_US) != BG_OK)
        log_error("workers", "no memory for a timer: shared counters are not cleaned up", "hint=\"%s\"",
                  LOG_HINT_NO_MEMORY);
}

int server_share_counters(struct server *s, int fd, struct err *e)
{
    struct shared_counters *c = &s->counters;
    if (shared_memory_open(&c->memory, fd, &s->metrics, e) != BG_OK)
        return BG_ESYS;
    s->limits.shared = shared_clients_open(&c->memory, e);
    if (!s->limits.shared)
        return BG_ESYS;
    c->rates = shared_table_open(&c->memory, SHARED_RATE_LIMITS, s->config->rate_limiter.max_bytes, e);
    if (!c->rates)
        return BG_ESYS;
    c->retry.fn = on_retry;
    return timer_arm_in(&s->timers, &c->retry, RETRY_US) == BG_OK ? BG_OK
                                                                  : err_set(e, BG_ENOMEM, 0, "no memory for a timer");
}

void server_free_counters(struct server *s)
{
    struct shared_counters *c = &s->counters;
    timer_disarm(&s->timers, &c->retry);
    shared_table_close(c->rates);
    shared_clients_close(s->limits.shared);
    if (c->is_private)
        close(c->memory.fd);
    s->limits.shared = NULL;
    *c = (struct shared_counters){0};
}
