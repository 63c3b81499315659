/*
 * streams.h: the streams of the request pipeline as processes of this node.
 */
#ifndef BEAMGATE_STREAMS_H
#define BEAMGATE_STREAMS_H

#include "cluster/otp/remote_call.h"
#include "functions/request/request.h"
#include "functions/services/stream_process.h"

struct streams {
    const struct node_identity *self;
    const struct cluster *cluster;
    struct remote_calls *calls;
    struct gateway *gateway; /* given when it has been made with streams_ops() */
    struct stream_processes processes; /* all but the sink is filled */
};

struct stream_ops streams_ops(struct streams *st);

#endif
