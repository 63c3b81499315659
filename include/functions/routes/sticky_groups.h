/* sticky_groups.h: which sticky functions have the same key and nodes at present. They share their records (E-167). */
#ifndef BEAMGATE_STICKY_GROUPS_H
#define BEAMGATE_STICKY_GROUPS_H

#include "base/shared_memory.h"
#include "functions/rules/config_db.h"

/* The owner fills the first part, and leaves the rest zero. */
struct sticky_groups {
    const struct config_db *db;
    const struct shared_memory *memory; /* for hashes on which all workers agree */

    uint64_t generation; /* the db's generation when the members were listed, plus one */
    struct buf members;  /* a struct sticky_identity for each sticky function */
};

/* Frees the list of members. */
void sticky_groups_fini(struct sticky_groups *g);
/* Returns the function's present group and ids, which are cached in the FunConfig. */
const struct sticky_identity *sticky_identity_of(const struct sticky_groups *g, struct fun_config *fc);
/* Returns whether a version of the sticky function is in the group at present, or with a group of 0 in any. */
bool sticky_is_member(struct sticky_groups *g, uint64_t function, uint64_t group);
/* Returns some function that is in the group at present, or 0. */
uint64_t sticky_member_of(struct sticky_groups *g, uint64_t group);

#endif
