/*
 * request_room.c: see request_room.h. A node that is away, or fails at once, always has room. So room decides only
 * among the nodes that are in the best state.
 */
#include "request_room.h"

#include "functions/rules/breaker.h"
#include "request_choice.h"
#include "request_function.h"
#include "request_nodes.h"

static enum node_rank rank_at(const struct request *r, uint32_t position)
{
    struct slice node = call_node_name(r, position);
    bool coming = false;
    bool is_barred =
        !breaker_allows(r->gw->breakers, node) || (choice_is_in_doubt(r) && !choice_allows(r, node, &coming));
    return is_barred ? NODE_RANK_AWAY : call_node_rank(&r->gw->o.call, node);
}

static uint64_t id_at(const struct request *r, uint32_t position)
{
    return places_node_id(r->gw, call_node_name(r, position));
}

/* Returns the position of the first candidate with the best rank. A key stays with any node that is not away. */
static uint32_t first_best(const struct request *r)
{
    uint32_t best = 0;
    enum node_rank best_rank = rank_at(r, 0);
    enum node_rank enough = r->route.key.keeps_state ? NODE_RANK_AVOIDED : NODE_RANK_READY;
    for (uint32_t i = 1; i < r->route.count && best_rank > enough; i++) {
        enum node_rank rank = rank_at(r, i);
        if (rank < best_rank) {
            best = i;
            best_rank = rank;
        }
    }
    return best;
}

/* A retry goes where its FunConfig says. */
static bool may_move(const struct request *r)
{
    return !r->route.key.keeps_state && r->tries.round == 0;
}

static void add(struct room_nodes *out, uint64_t id)
{
    out->id[out->count++] = id;
    out->set += id;
}

void room_find_nodes(const struct request *r, struct room_nodes *out)
{
    *out = (struct room_nodes){0};
    if (r->route.count == 0 || r->admission.next_node != 0) {
        add(out, r->admission.next_node);
        return;
    }
    uint32_t best = first_best(r);
    enum node_rank rank = rank_at(r, best);
    struct balance *balance = &r->admission.function->balance;
    for (uint32_t i = best; may_move(r) && i < r->route.count; i++) {
        if (rank_at(r, i) != rank || balance_errs_far_more(balance, call_node_name(r, i), call_node_name(r, best)))
            continue;
        if (!balance_avoids(balance, call_node_name(r, i)))
            add(out, id_at(r, i));
        else if (i == 0)
            out->probed = id_at(r, i);
    }
    if (out->count == 0)
        add(out, id_at(r, best));
}

void room_prefer_node(struct request *r, uint64_t id)
{
    uint32_t position = 0;
    while (position < r->route.count && id_at(r, position) != id)
        position++;
    if (position > 0 && position < r->route.count && may_move(r) && rank_at(r, position) <= rank_at(r, 0))
        route_put_first(&r->route, position);
}
