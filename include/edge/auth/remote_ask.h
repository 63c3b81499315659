/* remote_ask.h: calls of the functions of the services that decide about clients. */
#ifndef BEAMGATE_REMOTE_ASK_H
#define BEAMGATE_REMOTE_ASK_H

#include "edge/auth/socket_config.h"

enum { REMOTE_ASK_NODES_MAX = 32 /* that one question goes to */ };

/* One question. Its arguments are kept while it is with a node that has just come up and may not have the function yet.
 * All zero at first. */
struct remote_ask {
    struct buf *out; /* between begin and commit */
    size_t at;       /* where the arguments begin there */
    bool starting;
    uint32_t nargs;
    uint32_t asked;                       /* nodes that did not have it */
    uint32_t nodes[REMOTE_ASK_NODES_MAX]; /* hashes of their names */
    struct buf args;
};

/* Opens a call of fn on the next of its nodes that takes it; as call_ops.ask(). *turn goes round among the nodes. */
struct buf *remote_ask_begin(const struct call_ops *call, const struct remote_function *fn, uint32_t *turn, uint32_t nargs,
                             struct remote_ask *ask, enum call_outcome *why);
/* Sends it, as call_ops.commit(). */
handle_t remote_ask_commit(const struct call_ops *call, const struct remote_function *fn, struct remote_ask *ask,
                           call_done_fn *done, void *owner, uint64_t tag);
/* After CALL_ABSENT: asks the next node the same. HANDLE_NONE when there is none: that was the answer. */
handle_t remote_ask_again(const struct call_ops *call, const struct remote_function *fn, uint32_t *turn,
                          struct remote_ask *ask, call_done_fn *done, void *owner, uint64_t tag);
void remote_ask_fini(struct remote_ask *ask);
/* For log lines: how a question ended that gave no answer. */
const char *remote_outcome_text(enum call_outcome outcome);
/* Appends that text after the function's name, and then the reason of an exit without its values. */
void remote_put_failure(struct buf *out, const struct remote_function *fn, enum call_outcome outcome, struct slice value);

#endif
