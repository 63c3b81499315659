/* config_walk.h: visits the enabled functions in the order of service, name and version, a few in each turn of the
 * loop. A walk sees the store as it was at the start, and sorts as it goes, so that no step takes long. */
#ifndef BEAMGATE_CONFIG_WALK_H
#define BEAMGATE_CONFIG_WALK_H

#include "functions/rules/config_db.h"

/* A walk that is all zero has ended. */
struct config_walk {
    struct fun_config **heap; /* a reference to each function that is still to come */
    size_t count;
    size_t unordered; /* places at its start that are not yet part of the heap */
};

/* Begins a walk. Returns BG_OK or BG_ENOMEM. */
int config_walk_begin(struct config_walk *w, const struct config_db *db) MUST_CHECK;
/* Borrows fc. latest says that a request without a version gets this config. */
typedef void config_visit_fn(void *ctx, const struct fun_config *fc, bool latest);
/* Calls visit for the next functions, for about a millisecond. Returns false after the last one. */
bool config_walk_step(struct config_walk *w, config_visit_fn *visit, void *ctx);
/* Frees the walk, whether or not it has reached its end. */
void config_walk_end(struct config_walk *w);

#endif
