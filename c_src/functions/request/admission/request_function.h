/* request_function.h: what the gateway keeps for each version of a function that is called, whatever its FunConfig. */
#ifndef BEAMGATE_REQUEST_FUNCTION_H
#define BEAMGATE_REQUEST_FUNCTION_H

#include "../nodes/request_balance.h"
#include "functions/rules/overload.h"
#include "functions/rules/rush_watch.h"
#include "request_places.h"

struct function_load {
    handle_t self;
    struct slice name; /* SERVICE/FUNCTION, and its version if it has one */
    struct slice key;  /* its key in gateway.functions */
    uint32_t requests; /* requests that refer to it */

    /* Its own places, and then those of each bound that it fits. The list only grows, so that a request can tell by a
     * count which it has taken. */
    struct places **places;
    uint16_t places_count;
    uint32_t bounds_seen; /* bounds of the gateway that it has been compared with */
    bool counts_nodes;    /* whether one of its bounds is for each node */
    struct places own;
    struct node_list *listed_nodes; /* its FunConfig's own list, which caches the nodes' ids; NULL: none yet */
    uint64_t overflowed_us;         /* see struct running_view */

    struct rush_watch rush;
    struct overload overload;
    struct balance balance;
};

void functions_init(struct gateway *gw);
/* All requests must have been freed. */
void functions_fini(struct gateway *gw);

/* Does the work of function_of() for a FunConfig without a current record. */
struct function_load *function_find_slowly(struct gateway *gw, struct fun_config *fc);

/* Returns the record of that function, with all bounds that it fits, or NULL without memory. Unless a request refers to
 * it, it lasts until the next call. */
static inline struct function_load *function_of(struct gateway *gw, struct fun_config *fc)
{
    struct function_load *f = slots_get(&gw->function_slots, fc->load);
    return f && f->bounds_seen == gw->bounds_count ? f : function_find_slowly(gw, fc);
}

_Static_assert(OVERLOAD_NO_LIMIT == PLACES_UNLIMITED, "the one becomes the other");

/* Does the work of function_follow_limit(). */
void function_change_limit(struct function_load *f);

/* Gives the function's own places the limit that its rule has, after anything was told to that. */
static inline void function_follow_limit(struct function_load *f)
{
    if (f->own.max != f->overload.limit)
        function_change_limit(f);
}

#endif
