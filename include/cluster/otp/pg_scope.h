/*
 * pg_scope.h: a scope of OTP's pg, as a BEAM has it: our processes join groups, and the members on all other nodes that
 * have the scope are known and can be sent to (G-001 to G-011).
 */
#ifndef BEAMGATE_PG_SCOPE_H
#define BEAMGATE_PG_SCOPE_H

#include "base/timers.h"
#include "cluster/otp/process_table.h"

struct pg_scope;

struct pg_options {
    const struct node_identity *self;
    struct cluster *cluster;
    struct process_table *processes;
    struct timers *timers;
    const char *scope; /* the atom that is the scope's registered name; borrowed, as all texts are */
    /* A node has its first member in a group, or none any more. Texts of atoms, valid during the call, which may join
     * groups and send, but not free the scope. NULL: nobody hears. */
    void (*changed)(void *ctx, struct slice node, struct slice group, bool joined);
    void *ctx;
    /* Whether the members of a group on other nodes are to be known; NULL: of all groups. */
    bool (*wanted)(void *ctx, struct slice group);
};

/* Starts the scope's process and gives it its name. NULL with *e: BG_ELIMIT when there is no room, BG_EEXIST when the
 * name is taken, BG_ENOMEM. */
struct pg_scope *pg_scope_new(const struct pg_options *o, struct err *e) MUST_CHECK;
/* Ends the process, by which other nodes know that its members have left. Nothing is called any more. NULL is allowed. */
void pg_scope_free(struct pg_scope *pg);
/* A node is connected that has the scope, or may have it one day: the two get to know each other. Needed on one side. */
void pg_scope_link_up(struct pg_scope *pg, struct dist_link *l);

/* member, a process of ours, joins the group (an atom's text), and all nodes hear of it. Joining twice is once. It stays a
 * member until pg_scope_free(). BG_ENOMEM. */
int pg_scope_join(struct pg_scope *pg, struct slice group, handle_t member) MUST_CHECK;

/* Sends msg, a term, to one member of the group on each other node. Returns how many these were. */
uint32_t pg_scope_send(struct pg_scope *pg, struct slice group, struct slice msg);
/* The same to one node. False: it has no member, or too much waits for it. */
bool pg_scope_send_to(struct pg_scope *pg, struct slice node, struct slice group, enum link_urgency urgency, struct slice msg);
/* Whether that node has a member in the group. */
bool pg_scope_has(const struct pg_scope *pg, struct slice node, struct slice group);
/* Walks the nodes that are looked after, whether or not they have the scope: start with *pos = 0; false at the end.
 * Sending is allowed meanwhile. */
bool pg_scope_next_node(const struct pg_scope *pg, size_t *pos, struct slice *node);
/* The creation of the node, as the pid of its scope has it; 0 if the scope there is not known. */
uint32_t pg_scope_creation(const struct pg_scope *pg, struct slice node);

#endif
