/*
 * member_watch.h: has nodes report at once when another node joins a group of their pg scope (B-110).
 */
#ifndef BEAMGATE_MEMBER_WATCH_H
#define BEAMGATE_MEMBER_WATCH_H

#include "cluster/otp/node_loader.h"

/* Embedded in its owner, which fills in the first three and borrows what they point to. */
struct member_watch {
    const struct node_identity *self;
    const char *scope;
    handle_t receiver; /* our process that gets the reports, and with which the watchers end */
    struct cluster *cluster;
    struct remote_calls *calls;
    struct buf links; /* handles of the links that have a watcher */
};

void member_watch_init(struct member_watch *w, struct cluster *cluster, struct remote_calls *calls);
/* Forgets the calls that are under way. */
void member_watch_fini(struct member_watch *w);
/* Starts a watcher on the link's node, unless the link has one. A failure is logged. */
void member_watch_start(struct member_watch *w, const struct dist_link *l);
/* Returns whether msg is a watcher's report that node, which is no gateway, is in group. Both point into msg. */
bool member_watch_read(struct slice msg, struct slice *group, struct slice *node);

#endif
