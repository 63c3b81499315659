/* route_health.c: see route_health.h. */
#include "route_health.h"

#include "functions/routes/nodes_cache.h"

#define LOSS_SHOWN_US UINT64_C(300000000)

void check_nodes_functions(const struct server *s, struct health *h)
{
    const struct slice prefix = SLICE_LIT("Elixir.");
    struct hanging_function f;
    for (size_t pos = 0; s->gateway && nodes_cache_next_hanging(gateway_nodes_cache(s->gateway), &pos, &f);) {
        struct slice module = slice_begins(f.module, prefix) ? slice_drop(f.module, prefix.len) : f.module;
        health_warning(h, f.service,
                       "The nodes function %.*s.%.*s of the service %.*s hangs. Calls wait for it, or use an old list "
                       "of nodes. Make it answer without waiting for other nodes.",
                       SLICE_ARGS(module), SLICE_ARGS(f.function), SLICE_ARGS(f.service));
    }
}

void check_lost_calls(const struct server *s, struct health *h)
{
    const struct lost_call *lost = s->gateway ? gateway_last_lost_call(s->gateway) : NULL;
    if (lost && lost->at_us && s->timers.now_us - lost->at_us < LOSS_SHOWN_US)
        health_warning(h, slice_str(lost->service),
                       "Acknowledged calls of the service %s were lost: %s. Their clients take them for accepted. "
                       "The log names them, and requests_acknowledged_lost_total counts those that did not start.",
                       lost->service, lost->why);
}
