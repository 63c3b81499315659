/*
 * fake_cluster.h: a cluster without sockets, for unit tests, fuzzers, the simulator and benchmarks. These are its
 * structs. One file of each program includes fake_cluster_functions.h, which stands in for cluster.c and dist_link.c.
 *
 * A program that keeps more in each link defines FAKE_LINK_MEMBERS first.
 */
#ifndef BEAMGATE_FAKE_CLUSTER_H
#define BEAMGATE_FAKE_CLUSTER_H

#include "cluster/dist/cluster.h"

#ifndef FAKE_LINK_MEMBERS
#define FAKE_LINK_MEMBERS
#endif

enum { FAKE_LINKS = 4 };

struct dist_link {
    const char *name; /* the node's name */
    uint64_t flags;
    handle_t handle;
    bool up;
    bool closed;  /* whether it has been closed, which its owner has yet to hear */
    bool writing; /* whether a packet has been begun */
    bool keeps;   /* whether nothing that was sent has left */
    bool hidden;
    bool otp_29;
    struct buf out; /* the packet */
    FAKE_LINK_MEMBERS
};

struct cluster {
    struct dist_link link[FAKE_LINKS];
    char wanted[NODE_NAME_MAX + 1]; /* the last node that cluster_want() was given */
    struct missing_node missing;    /* the one node that is missing, unless its name is empty */
};

/* Brings the link up, to that node. The name is borrowed. */
static inline void fake_link_open(struct dist_link *l, const char *name, handle_t handle)
{
    l->name = name;
    l->flags = DIST_FLAGS_DEFAULT;
    l->handle = handle;
    l->up = true;
    l->closed = false;
}

#endif
