/*
 * node_json.h: has an application's node encode what only the application can: its structs (E-231). Results, broadcasts
 * and presences all go through here, so all use the JSON library that the application has configured (E-2312).
 *
 * The node runs beamgate_json.erl. A node that lacks that module says so by failing the first call; the module is then
 * loaded, and the call is repeated. The gateway therefore keeps no state about nodes.
 */
#ifndef BEAMGATE_NODE_JSON_H
#define BEAMGATE_NODE_JSON_H

#include "base/call.h"

enum node_json_kind {
    NODE_JSON_PAYLOAD,  /* one term, which the JSON library encodes */
    NODE_JSON_RESULT,   /* the terms that term_structs has found, or {error, Struct} (E-205), as a JSON array */
    NODE_JSON_DOCS,     /* {Module, Arguments, Round}: that module's documentation, from beamgate_docs.erl */
    NODE_JSON_ARGUMENTS /* a module: the shapes of its functions' parameters, and their error atoms */
};

/* Each request has one, so it takes one byte. */
enum __attribute__((packed)) node_json_step { NODE_JSON_FIRST, NODE_JSON_LOADING, NODE_JSON_LOADED };

struct node_json_call {
    enum node_json_kind kind;
    struct slice terms; /* encoded terms, one after another */
    uint32_t count;     /* number of terms, for NODE_JSON_RESULT */
    uint64_t timeout_us;
    call_done_fn *done;
    void *owner;
    uint64_t tag;
};

/* Calls the node. *step is NODE_JSON_FIRST for the first call about these terms; the caller keeps it until the answer
 * and passes it to node_json_read(). Returns the call's handle, or HANDLE_NONE when the node cannot be called. */
handle_t node_json_ask(const struct call_ops *ops, struct slice node, const struct node_json_call *call,
                       enum node_json_step *step) MUST_CHECK;

/* Reads the outcome of that call. Returns BG_OK with one checked JSON value in *json, which points into value; BG_EMORE
 * when the caller must call node_json_ask() again with the changed *step; or BG_EINVAL with a reason in *e that
 * contains no values of the application. */
int node_json_read(enum call_outcome outcome, struct slice value, enum node_json_step *step, struct slice *json,
                   struct err *e) MUST_CHECK;

/* Tells whether the outcome is the node's own word, so that asking again would give the same. */
static inline bool node_json_was_answered(enum call_outcome outcome)
{
    return outcome != CALL_TIMEOUT && outcome != CALL_NODEDOWN && outcome != CALL_BUSY;
}

#endif
