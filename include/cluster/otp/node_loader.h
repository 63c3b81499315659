/*
 * node_loader.h: runs the gateway's own code (base/node_code.h) on other nodes.
 *
 * Each function returns the handle of a call, which ends as those of remote_call.h do and can be cancelled like them.
 * HANDLE_NONE means that the node is not connected or that too much waits for it; done is then not called.
 */
#ifndef BEAMGATE_NODE_LOADER_H
#define BEAMGATE_NODE_LOADER_H

#include "base/node_code.h"
#include "cluster/otp/remote_call.h"

/* A timeout for callers that need not ask a slow node again: it answers in the end, or its link ends. */
#define NODE_CODE_PATIENCE_US (UINT64_C(3600) * 1000 * 1000)

/* Makes sure that the node has the module and all that it calls. The node is asked each time, so a caller that meets
 * `undef` calls this again. done gets CALL_RETURN with the atom m->name, or another outcome with the reason, such as
 * {missing, Module} for the compiler or a module that -requires names. Where Mix may yet compile Phoenix, that
 * is {booting, Module}. The loading goes on after a timeout. */
handle_t node_load(struct remote_calls *rc, struct slice node, const struct node_module *m, uint64_t timeout_us,
                   call_done_fn *done, void *owner, uint64_t tag);

/* Appends the list of arguments with which erl_eval:expr/5 runs a script. args is as for node_script_call(). */
void node_script_put_evaluation(struct buf *out, const struct node_script *script, struct slice args);

/* Runs a script on the node. args holds its arguments as terms, one after another. done gets what it returns. */
handle_t node_script_call(struct remote_calls *rc, struct slice node, const struct node_script *script,
                          struct slice args, uint64_t timeout_us, call_done_fn *done, void *owner, uint64_t tag);

/* The same in a process of its own, whose pid done gets. The script must end by itself when the link is gone. A call
 * that has timed out still starts the script when the node gets to it. */
handle_t node_script_spawn(struct remote_calls *rc, struct slice node, const struct node_script *script,
                           struct slice args, uint64_t timeout_us, call_done_fn *done, void *owner, uint64_t tag);

enum node_process { NODE_LINK_GUARD, NODE_PUBSUB_WATCHER, NODE_CALL_RUNNER, NODE_PROCESSES };

/* Notes that a script runs on the link's node for as long as the link lasts. */
void node_code_note_process(struct remote_calls *rc, handle_t link, enum node_process process);
/* Asks the node which modules of gateways it has. done gets the link as its tag, and passes it to node_code_keep() with
 * the value, whatever the outcome. */
handle_t node_code_ask(struct remote_calls *rc, const struct dist_link *l, uint64_t timeout_us, call_done_fn *done,
                       void *owner);
void node_code_keep(struct remote_calls *rc, handle_t link, struct slice value);
/* Fills names with this gateway's processes there and the modules of the last answer, at most max, and returns how
 * many. They are valid until the loop turns. */
uint32_t node_code_names(const struct remote_calls *rc, handle_t link, struct slice *names, uint32_t max);

/* Logs that code does not run on the link's node, and what is lost by that. reason is a term, or empty when there was
 * no room for the call. */
void node_code_warn(const struct dist_link *l, const char *message, struct slice reason, const char *lost);

#endif
