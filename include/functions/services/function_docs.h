/*
 * function_docs.h: the `@doc` and the types from the `@spec` of each function, as its node has them. Answers are cached
 * by module and by the nodes that run it, and expire when the store changes or after a few seconds, since a node may
 * load new code at any time. An expired answer is still used while no node gives a new one.
 */
#ifndef BEAMGATE_FUNCTION_DOCS_H
#define BEAMGATE_FUNCTION_DOCS_H

#include "base/call.h"
#include "base/list.h"
#include "base/timers.h"
#include "functions/rules/api_code.h"
#include "functions/rules/config_db.h"

struct function_docs;

struct docs_options {
    bool named_types;      /* requests.named_types */
    bool typed_errors;     /* requests.typed_errors */
    bool declared_errors;  /* requests.declared_errors, if typed_errors is on too */
    bool declared_details; /* requests.declared_details */
    bool spec_arguments;   /* requests.spec_arguments */
    bool ahead; /* whether nodes are asked after each change of the store, before anybody wants a description */
};

/* What is known about a function's module. */
enum docs_state {
    DOCS_KNOWN,
    DOCS_LATE,       /* first answer still expected */
    DOCS_UNREACHABLE /* no answer from any node, now or earlier */
};

/* The slices are checked JSON, or empty. */
struct function_types {
    struct slice result; /* schema of a successful result, or of each item of a stream */
    struct slice chunk;  /* schema of a stream's items after the first, which its function has returned */
    struct spec_errors errors;
};

/* The slices are checked JSON, or empty if they are not known. They are valid until the loop turns. */
struct function_doc {
    struct slice description;    /* a string with its quotes */
    struct slice result;         /* JSON Schema of a successful result, without references */
    struct function_types plain; /* without references */
    struct function_types named; /* empty without named_types */
    struct slice parameters;     /* the shapes for arg_shapes_new(); empty without spec_arguments */
    struct slice demanded;       /* the same whatever the option, after function_docs_want_arguments() */
    bool has_spec;
    bool is_unread;    /* whether the node could not run the gateway's module, or its answer was too large */
    struct slice lack; /* why its module has no specs: "absent", "stripped", "no_file" or "replaced", with quotes */
};

/* The caller embeds this in its own record, zeroed but for ready. */
struct docs_waiter {
    void (*ready)(struct docs_waiter *w);
    struct list link;
};

/* call is copied, and the rest is borrowed. Returns NULL without memory. */
struct function_docs *function_docs_new(const struct call_ops *call, const struct config_db *db, struct timers *timers,
                                        struct docs_options o) MUST_CHECK;
/* Cancels what is under way and calls no waiter. NULL is allowed. */
void function_docs_free(struct function_docs *d);

/* Returns true if the cache can be used now. Otherwise it asks the nodes and calls w->ready once, in a later turn of
 * the loop and within five seconds. Without w it only starts asking. */
bool function_docs_refresh(struct function_docs *d, struct docs_waiter *w);
/* Has the nodes asked for the shapes of parameters from the next refresh on, also without spec_arguments. */
void function_docs_want_arguments(struct function_docs *d);
/* Takes a waiter back. It is harmless if w does not wait. */
void function_docs_cancel(struct docs_waiter *w);

/* Tells whether the cache has an answer about the function's module. */
enum docs_state function_docs_state(const struct function_docs *d, const struct fun_config *fc);
/* Tells whether some module is DOCS_UNREACHABLE. It is cheaper than a look at each function. */
bool function_docs_lack_any(const struct function_docs *d);
/* Tells whether lists leave the function out: it is DOCS_UNREACHABLE, and no function of its service is DOCS_KNOWN. */
bool function_docs_leave_out(struct function_docs *d, const struct fun_config *fc);
/* Returns what the cache has for a function. */
struct function_doc function_docs_find(const struct function_docs *d, const struct fun_config *fc);
/* Returns the schema that the types of a function know by this name, or an empty slice. */
struct slice function_docs_schema(const struct function_docs *d, const struct fun_config *fc, struct slice name);
/* Returns the options that function_docs_new() was given. */
struct docs_options function_docs_options(const struct function_docs *d);
/* Returns a number that grows whenever the store or the cache changes: the key for whatever is made of both. */
uint64_t function_docs_generation(const struct function_docs *d);

#endif
