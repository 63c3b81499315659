/* route.c: see route.h. */
#include "functions/routes/route.h"

void route_set_nodes(struct route *route, struct node_list *nodes)
{
    if (route->nodes)
        node_list_unref(route->nodes);
    route->nodes = nodes;
    route->count = route->next = 0;
    route->has_home = false;
    route_unpin(route);
}

bool route_set_only(struct route *route, struct slice node)
{
    struct node_list *nodes = node_list_new(&node, 1);
    if (!nodes)
        return false;
    route_set_nodes(route, nodes);
    route->candidate[0] = 0;
    route->count = 1;
    return true;
}

bool route_keep_nodes(struct route *route, struct fun_config *fc)
{
    if (!route->nodes)
        route->nodes = node_list_of_config(fc);
    return route->nodes != NULL;
}

void route_clear(struct route *route)
{
    route_set_nodes(route, NULL);
    route->is_mixed = false;
}

struct route route_copy(const struct route *route)
{
    node_list_ref(route->nodes);
    return *route;
}

void route_move(struct route *to, struct route *from)
{
    route_clear(to);
    *to = *from;
    *from = (struct route){0};
}

void route_put_first(struct route *route, uint32_t position)
{
    uint16_t moved = route->candidate[position];
    memmove(route->candidate + 1, route->candidate, position * sizeof(moved));
    route->candidate[0] = moved;
    route_unpin(route);
}

void route_pin(struct route *route, uint32_t position)
{
    route_put_first(route, position);
    route->is_pinned = true;
}

void route_rotate(struct route *route)
{
    if (route->count < 2)
        return;
    uint16_t first = route->candidate[0];
    memmove(route->candidate, route->candidate + 1, (route->count - 1) * sizeof(first));
    route->candidate[route->count - 1] = first;
    route_unpin(route);
}

void route_prefer_ready(struct route *route, const struct fun_config *fc, const struct call_ops *call)
{
    enum node_rank ranks[CANDIDATES_MAX];
    route_unpin(route);
    for (uint8_t i = 0; route->count > 1 && i < route->count; i++) {
        const struct slice name = route_node(route, fc, i);
        enum node_rank rank = route_rank(route, call, name, call_node_rank(call, name));
        uint16_t node = route->candidate[i];
        uint8_t at = i;
        for (; at > 0 && ranks[at - 1] > rank; at--) {
            ranks[at] = ranks[at - 1];
            route->candidate[at] = route->candidate[at - 1];
        }
        ranks[at] = rank;
        route->candidate[at] = node;
    }
}

void route_limit_wait(struct route *route, uint64_t deadline_us)
{
    if (!route->search.deadline_us)
        route->search.deadline_us = deadline_us;
}

void route_look_at(struct route *route, uint64_t subject, uint64_t tick)
{
    if (subject != route->search.subject)
        route->search = (struct route_search){route->search.deadline_us, subject, .began_tick = tick};
}

void route_note_asked(struct route *route, uint64_t tick)
{
    route->search.asked_tick = tick;
}
