/*
 * request_function.h: the limits and load statistics that the gateway keeps for each version of a called function. They
 * survive when the function's FunConfig is replaced.
 */
#ifndef BEAMGATE_REQUEST_FUNCTION_H
#define BEAMGATE_REQUEST_FUNCTION_H

#include "functions/rules/overload.h"
#include "functions/rules/rush_watch.h"
#include "request_balance.h"
#include "request_places.h"

struct function_load {
    handle_t self;
    struct slice name; /* SERVICE/FUNCTION, and its version if it has one */
    struct slice key;  /* what the record is found by */
    uint32_t requests; /* how many requests point to this record */

    /* The limits that apply to the function: first `own`, its automatic limit, and then each configured limit that
     * matches it. The list only grows, so a request can record which slots it holds as a simple count. */
    struct places **places;
    uint16_t places_count;
    uint32_t bounds_seen; /* how many of the operator's limits have been checked for a match with this function */
    bool counts_nodes;    /* whether one of its limits is a max_running_per_node */
    struct places own;
    /* A copy of the FunConfig's list of nodes, which caches their ids; NULL: none yet. */
    struct node_list *listed_nodes;
    uint64_t overflowed_us; /* when the queue of acknowledged calls was last too full for a call of it; 0: never */

    struct rush_watch rush;
    struct overload overload;
    struct balance balance;
};

/* Returns the record of the FunConfig's function, with all matching limits attached, or NULL without memory. Unless a
 * request points to the record, the next call of function_of() may free it. */
struct function_load *function_of(struct gateway *gw, struct fun_config *fc);
/* Like function_of(), but returns NULL if the FunConfig has no record now, and changes nothing. */
struct function_load *function_known(const struct gateway *gw, const struct fun_config *fc);
/* Returns whether the operator has ever configured a limit on running calls. */
bool functions_have_bounds(const struct gateway *gw);

_Static_assert(OVERLOAD_NO_LIMIT == PLACES_UNLIMITED, "the one becomes the other");

/* The slow path of function_follow_limit(). */
void function_change_limit(struct function_load *f);

/* Applies the limit that the overload detector (f->overload) has computed to the function's slots. Call this after each
 * report to the detector. */
static inline void function_follow_limit(struct function_load *f)
{
    if (f->own.max != f->overload.limit)
        function_change_limit(f);
}

/* These create and free gateway.functions. */
bool functions_init(struct gateway *gw) MUST_CHECK;
void functions_fini(struct gateway *gw);

#endif
