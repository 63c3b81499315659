/*
 * request_room.c: see request_room.h. A node that is down, or whose calls fail at once, always has free slots, and
 * would attract all calls. So free slots decide only among the nodes that are in the best state.
 */
#include "request_room.h"

#include <stdlib.h>

#include "../load/request_function.h"
#include "../nodes/request_choice.h"
#include "../nodes/request_nodes.h"
#include "../nodes/request_pin.h"
#include "../nodes/request_silence.h"
#include "functions/rules/breaker.h"

static enum node_rank rank_at(const struct request *r, uint32_t position)
{
    struct slice node = call_node_name(r, position);
    bool coming = false;
    bool is_barred =
        !breaker_allows(r->gw->breakers, node) || (choice_is_in_doubt(r) && !choice_allows(r, node, &coming));
    return is_barred ? NODE_RANK_AWAY : silence_node_rank(r, node);
}

/* Returns the request's nodes as a struct node_list, or NULL without memory. The list in a FunConfig has no field for
 * caching the ids, so the function's record keeps a node_list copy of it. */
static struct node_list *list_of(const struct request *r)
{
    struct function_load *f = r->admission.function;
    if (r->route.nodes)
        return r->route.nodes;
    if (!f->listed_nodes || f->listed_nodes->fc != r->fc) {
        node_list_unref(f->listed_nodes);
        f->listed_nodes = node_list_of_config(r->fc);
    }
    return f->listed_nodes;
}

/* Returns the ids of the nodes in the request's list, or NULL without memory. They are computed once for each list. */
static const uint64_t *cache_ids(const struct request *r)
{
    struct node_list *l = list_of(r);
    if (!l || l->ids || l->count == 0)
        return l ? l->ids : NULL;
    l->ids = malloc(l->count * sizeof(*l->ids));
    for (uint32_t i = 0; l->ids && i < l->count; i++)
        l->ids[i] = places_node_id(r->gw, l->name[i]);
    return l->ids;
}

static uint64_t id_at(const struct request *r, const uint64_t *ids, uint32_t position)
{
    return ids ? ids[r->route.candidate[position]] : places_node_id(r->gw, call_node_name(r, position));
}

/* Returns the position of the first candidate with the best rank, and stores that rank. A call that has a hash or
 * sticky key, or is pinned to a node, stays with its first node that is not down. */
static uint32_t first_best(const struct request *r, enum node_rank *rank)
{
    uint32_t best = 0;
    enum node_rank best_rank = rank_at(r, 0);
    enum node_rank enough = r->route.key.keeps_state || pin_holds(r) ? NODE_RANK_AVOIDED : NODE_RANK_READY;
    for (uint32_t i = 1; i < r->route.count && best_rank > enough; i++) {
        enum node_rank candidate_rank = rank_at(r, i);
        if (candidate_rank < best_rank) {
            best = i;
            best_rank = candidate_rank;
        }
    }
    *rank = best_rank;
    return best;
}

/* Returns whether the call may go to whichever node has a free slot. A keyed or pinned call may not, and a retry goes
 * to the node that its FunConfig's retry mode selects. */
static bool may_move(const struct request *r)
{
    return !r->route.key.keeps_state && r->tries.round == 0 && !pin_holds(r);
}

/* Returns whether the candidate is as good as the best one: it has the same rank, and not far more errors. Whether it
 * is avoided is not checked here. */
static bool is_as_good(const struct request *r, const struct room_walk *walk, uint32_t position)
{
    struct balance *balance = &r->admission.function->balance;
    return position == walk->best ||
           (rank_at(r, position) == walk->rank &&
            !balance_errs_far_more(balance, call_node_name(r, position), call_node_name(r, walk->best)));
}

static bool suits(const struct request *r, const struct room_walk *walk, uint32_t position)
{
    return is_as_good(r, walk, position) &&
           !balance_avoids(&r->admission.function->balance, call_node_name(r, position));
}

/* Returns the id of the queue (lane) for a call that may run on any of its candidates. Calls with the same candidates
 * share a queue. A function that avoids a node gets its own queue, because its waiting calls would otherwise block
 * other functions that can use that node. */
static uint64_t lane_of_free_call(const struct request *r, const uint64_t *ids)
{
    const struct function_load *f = r->admission.function;
    uint64_t sum = f->balance.outliers.draws ? f->self : 0;
    for (uint32_t i = 0; i < r->route.count; i++)
        sum += id_at(r, ids, i);
    return sum;
}

struct room_walk room_begin(const struct request *r)
{
    struct room_walk walk = {r->admission.next_node, r->admission.next_node, .next = r->route.count};
    if (r->route.count == 0 || r->admission.next_node != 0)
        return walk;
    walk.ids = cache_ids(r);
    walk.best = first_best(r, &walk.rank);
    walk.node = walk.lane = id_at(r, walk.ids, walk.best);
    if (!may_move(r))
        return walk;
    walk.lane = lane_of_free_call(r, walk.ids);
    uint32_t first = walk.best;
    while (first < r->route.count && !suits(r, &walk, first))
        first++;
    /* The first candidate has the best rank but was skipped, so it must be an avoided node that this call was picked to
     * test. */
    if (first > 0 && walk.best == 0)
        walk.probed = walk.node;
    if (first < r->route.count) {
        walk.node = id_at(r, walk.ids, first);
        walk.next = first + 1;
    }
    return walk;
}

static bool is_full(const struct request *r, struct place_need need)
{
    const struct function_load *f = r->admission.function;
    for (uint16_t i = 0; i < f->places_count; i++)
        if (f->places[i]->is_per_node && places_are_full(f->places[i], need))
            return true;
    return false;
}

bool room_next(const struct request *r, struct room_walk *walk, bool yields_to_sync_calls)
{
    while (walk->next < r->route.count) {
        uint32_t position = walk->next++;
        walk->node = id_at(r, walk->ids, position);
        if (!is_full(r, (struct place_need){walk->node, yields_to_sync_calls, false}) && suits(r, walk, position))
            return true;
    }
    return false;
}

void room_prefer_node(struct request *r, uint64_t id)
{
    const uint64_t *ids = cache_ids(r);
    uint32_t position = 0;
    while (position < r->route.count && id_at(r, ids, position) != id)
        position++;
    if (position > 0 && position < r->route.count && may_move(r) && rank_at(r, position) <= rank_at(r, 0))
        route_put_first(&r->route, position);
}
