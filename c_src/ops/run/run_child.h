/* run_child.h: the command that `beamgate run` starts, and the messages of the agent in its VM. */
#ifndef BEAMGATE_RUN_CHILD_H
#define BEAMGATE_RUN_CHILD_H

#include <sys/types.h>

#include "ops/run/run.h"

enum { RUN_MESSAGE_MAX = 8192 };

struct run_child {
    pid_t pid;   /* 0 once it is reaped */
    int channel; /* our end of the agent's socket, which does not block */
    int port_fd; /* a bound socket that keeps the child's PORT from being given away, or -1 */

    uint8_t received[RUN_MESSAGE_MAX]; /* the beginning of a message whose rest has not come */
    size_t received_len;
};

/* Starts the command. On Linux, the child is killed when this process dies. A command that cannot be executed ends with
 * 126 or 127, as in a shell. Returns BG_OK, or BG_ESYS with a text. */
int run_child_start(struct run_child *child, const struct run_options *o, struct err *e) MUST_CHECK;
/* Closes the descriptors. */
void run_child_close(struct run_child *child);

typedef void run_message_fn(void *ctx, struct slice message);

/* Reads what the agent has sent, and calls fn with each checked term, which is valid during the call. Returns false
 * when no process has the other end any more. */
bool run_child_read(struct run_child *child, run_message_fn *fn, void *ctx);

#endif
