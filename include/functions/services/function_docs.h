/*
 * function_docs.h: the `@doc` and the result type from the `@spec` of each function, as its node has them. Nodes are
 * asked only when somebody wants a description. Their answers are cached by module and by the nodes that run it, and
 * expire when the store changes or after a few seconds, since a node may load new code at any time.
 */
#ifndef BEAMGATE_FUNCTION_DOCS_H
#define BEAMGATE_FUNCTION_DOCS_H

#include "base/call.h"
#include "base/list.h"
#include "base/timers.h"
#include "functions/rules/config_db.h"

struct function_docs;

/* Both members are checked JSON, or empty if they are not known. They are valid until the loop turns. */
struct function_doc {
    struct slice description; /* This is a string with its quotes. */
    struct slice result;      /* This is the JSON Schema of a successful result, without references. */
};

/* The caller embeds this in its own record, zeroed but for ready. */
struct docs_waiter {
    void (*ready)(struct docs_waiter *w);
    struct list link;
};

/* call is copied, and the rest is borrowed. Returns NULL without memory. */
struct function_docs *function_docs_new(const struct call_ops *call, const struct config_db *db,
                                        struct timers *timers) MUST_CHECK;
/* Cancels what is under way and calls no waiter. NULL is allowed. */
void function_docs_free(struct function_docs *d);

/* Returns true if the cache can be used now. Otherwise it asks the nodes and calls w->ready once, in a later turn of
 * the loop and within five seconds. Without w it only starts asking. */
bool function_docs_refresh(struct function_docs *d, struct docs_waiter *w);
/* Takes a waiter back. It is harmless if w does not wait. */
void function_docs_cancel(struct docs_waiter *w);

/* Returns what the cache has for a function. */
struct function_doc function_docs_find(const struct function_docs *d, const struct fun_config *fc);
/* Returns a number that grows whenever the store or the cache changes: the key for whatever is made of both. */
uint64_t function_docs_generation(const struct function_docs *d);

#endif
