/* request_pin.c: see request_pin.h. */
#include "request_pin.h"

#include "functions/rules/breaker.h"
#include "request_nodes.h"

void pin_to_asked_node(struct request *r)
{
    const bool has_asked_candidate = r->hook.asked > 0 && r->hook.asked <= r->route.count;
    if (has_asked_candidate && !r->route.key.keeps_state)
        route_pin(&r->route, r->hook.asked - 1u);
}

bool pin_holds(const struct request *r)
{
    if (!r->route.is_pinned)
        return false;
    const struct slice node = call_node_name(r, 0);
    return call_node_rank(&r->gw->o.call, node) <= NODE_RANK_WAITING && breaker_allows(r->gw->breakers, node);
}
