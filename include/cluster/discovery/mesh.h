/*
 * mesh.h: follows whether the visible nodes around the gateway are connected to each other, and can ask them to connect
 * (N-058). OTP does that for the nodes around a visible node, but the gateway is a hidden one.
 */
#ifndef BEAMGATE_MESH_H
#define BEAMGATE_MESH_H

#include "cluster/otp/remote_call.h"

struct mesh;

enum mesh_task { MESH_NOTHING, MESH_WATCH, MESH_CONNECT };

struct mesh_options {
    struct cluster *cluster;
    struct remote_calls *calls;
    struct timers *timers;
    enum mesh_task (*task)(void *ctx); /* is asked before each round */
    void *ctx;
};

/* What a node has last said about the others. */
struct mesh_view {
    struct slice node;
    struct slice unseen; /* one node that it is not connected to */
    bool sees_none;
};

/* Copies *o, and borrows what it points to. Returns NULL without memory. */
struct mesh *mesh_new(const struct mesh_options *o) MUST_CHECK;
/* Cancels its calls. NULL is allowed. */
void mesh_free(struct mesh *m);
/* Begins a round soon, because a link has come up. Otherwise there is one every 5 s. */
void mesh_wake(struct mesh *m);
/* Walks the nodes that lack a connection to another one. Start with *pos = 0. *view is valid until the loop turns. */
bool mesh_next_gap(const struct mesh *m, size_t *pos, struct mesh_view *view);

#endif
