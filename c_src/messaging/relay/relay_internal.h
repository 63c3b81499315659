/*
 * relay_internal.h: the records of relay groups, as the files that work on them see them:
 *   relay.c          what the library's functions decide
 *   relay_store.c    the records in memory: who counts as a member, and what is forgotten
 *   relay_records.c  the same records on their way between gateways
 * Nobody else includes it.
 */
#ifndef BEAMGATE_RELAY_INTERNAL_H
#define BEAMGATE_RELAY_INTERNAL_H

#include "messaging/relay/relay.h"

static inline struct relay_stamp relay_stamp_make(uint64_t counter, uint16_t gateway)
{
    return (struct relay_stamp){counter & ((UINT64_C(1) << 48) - 1), gateway};
}

static inline void relay_wake(const struct relay *r)
{
    if (r->o.wake)
        r->o.wake(r->o.ctx);
}

/* The record of the application's group of that id, or of the clients'; NULL: there is none. */
static inline struct relay_group *relay_find(const struct relay *r, struct slice id, enum relay_origin origin)
{
    return map_get(&r->by_id[origin != RELAY_BY_APPLICATION], id);
}

/* relay_store.c */
/* a is later than b. */
bool relay_is_later(const struct relay *r, struct relay_stamp a, struct relay_stamp b);
/* One that is later than all seen. */
struct relay_stamp relay_stamp(struct relay *r);
/* The record of the group, or one that says nothing yet. NULL: no room. */
struct relay_group *relay_group_record(struct relay *r, struct slice id, enum relay_origin origin);
/* The same for a member. */
struct relay_member *relay_member_record(struct relay *r, struct relay_group *g, struct slice user);
/* After a change of the record: counts it anew, and tells the running part. True: he has lost connections here of which other
 * gateways have to hear. */
bool relay_settle(struct relay *r, struct relay_member *m);
/* The group was created. */
void relay_group_created(struct relay *r, struct relay_group *g, struct relay_stamp when);
/* It was deleted then. Returns the record that stands for it from now on, or NULL: no memory, nothing has changed. */
struct relay_group *relay_group_deleted(struct relay *r, struct relay_group *g, struct relay_stamp when);
/* Deletes the clients' group of that id if the application has one, too. */
void relay_prefer_application(struct relay *r, struct slice id);
/* Connections of the member on another gateway, which is since.gateway. BG_ENOMEM. */
int relay_set_place(struct relay *r, struct relay_member *m, struct relay_stamp since, uint32_t ends);
/* Returns for how many more seconds he is a member because his gateway has gone. */
uint32_t relay_kept_for(const struct relay *r, const struct relay_member *m);
/* He is so for at least that many seconds. relay_settle() must follow. */
void relay_keep(struct relay *r, struct relay_member *m, uint32_t for_s);
/* The index of a gateway; RELAY_GATEWAYS_MAX when there is no room for another. */
uint16_t relay_gateway_index(struct relay *r, struct slice name);

/* relay_records.c: to the other gateways, if there are any. */
void relay_tell_group(struct relay *r, const struct relay_group *g);
void relay_tell_member(struct relay *r, const struct relay_member *m);

#endif
