/* request_work.c: describes the requests in flight. */
#include "functions/request/request_work.h"

#include <stdio.h>

#include "../nodes/request_nodes.h"

void gateway_each_work(const struct gateway *gw, uint32_t max, work_fn *fn, void *ctx)
{
    const struct request *r;
    for (uint32_t pos = 0; gw && max && (r = slots_next(&gw->requests, &pos, NULL)) != NULL; max--) {
        char name[128];
        if (!r->fc || request_is(r, REQUEST_STREAMING))
            continue;
        const struct session *who = request_session(r);
        (void)snprintf(name, sizeof(name), "%.*s/%.*s", (int)r->fc->service.len, r->fc->service.ptr,
                       (int)r->fc->request_type.len, r->fc->request_type.ptr);
        fn(ctx, &(struct work){.kind = WORK_CALL,
                               .id = r->self,
                               .begun_us = r->since_us,
                               .name = slice_str(name),
                               .peer = who ? who->ip_address : SLICE_NONE,
                               .node = r->tries.was_sent ? call_node_now(r) : SLICE_NONE});
    }
}
