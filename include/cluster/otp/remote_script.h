/*
 * remote_script.h: starts a process on another node from Erlang source. The node scans the source, parses it and runs
 * it with erl_eval, so it needs no compiler and loads no module of ours.
 */
#ifndef BEAMGATE_REMOTE_SCRIPT_H
#define BEAMGATE_REMOTE_SCRIPT_H

#include "cluster/otp/remote_call.h"

/* The owner fills this in, and keeps it until calls is freed or remote_calls_forget() has been given its address. */
struct remote_script {
    struct cluster *cluster;
    struct remote_calls *calls;
    const char *source; /* These expressions end with a period. They must return by themselves once the link is gone. */
    /* Appends the script's variables as a list of {Name, Value}, sorted by name. */
    void (*put_bindings)(const struct remote_script *s, struct buf *out);
    /* The script does not run on that link. value is the node's answer, or empty. */
    void (*failed)(const struct dist_link *l, const char *why, struct slice value);
};

/* Starts the script once on the link's node. A slow node is asked until it answers or the link ends. */
void remote_script_start(struct remote_script *s, const struct dist_link *l);

#endif
