/*
 * sticky_groups.h: sticky functions of a service that currently have the same key and the same nodes form a group.
 * Within a group, a value of the key is sent to the same node (E-9507).
 */
#ifndef BEAMGATE_STICKY_GROUPS_H
#define BEAMGATE_STICKY_GROUPS_H

#include "base/shared_memory.h"
#include "functions/rules/config_db.h"

/* The owner fills in `db` and `memory`, and leaves the rest zero. */
struct sticky_groups {
    const struct config_db *db;
    const struct shared_memory *memory; /* provides a hash function that gives the same result in all workers */

    uint64_t generation; /* the db's generation when `members` was built, plus one so that 0 means never */
    struct buf members;  /* a struct sticky_identity for each sticky function */
};

/* Frees the list of members. */
void sticky_groups_fini(struct sticky_groups *g);
/* Returns the ids of the function and of its current group. They are cached in the FunConfig. */
const struct sticky_identity *sticky_identity_of(const struct sticky_groups *g, struct fun_config *fc);
/* Returns whether any version of the sticky function is currently in the group. With a group of 0, returns whether it
 * is in any group. */
bool sticky_is_member(struct sticky_groups *g, uint64_t function, uint64_t group);
/* Returns the id of any one function that is currently in the group, or 0 if the group is empty. */
uint64_t sticky_member_of(struct sticky_groups *g, uint64_t group);

#endif
