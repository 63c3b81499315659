/*
 * function_check.h: whether the functions that FunConfigs name are there, with as many arguments as calls of them will
 * have: a warning when they arrive instead of an error at the first call (E-047).
 */
#ifndef BEAMGATE_FUNCTION_CHECK_H
#define BEAMGATE_FUNCTION_CHECK_H

#include "cluster/discovery/node_exports.h"
#include "functions/rules/config_db.h"

struct function_checks;
struct node_set;

struct function_check_options {
    struct node_exports *exports;
    const struct config_db *db;
    struct timers *timers;
    struct slice hook_node; /* E-046; empty: none */
    const struct node_set *code_nodes; /* It may be NULL (E-048). */
};

/* A function that FunConfigs name and that a node lacks. */
struct missing_function {
    struct slice service;
    struct slice request_type; /* of one FunConfig that names it */
    const char *field;         /* "mfa", "after_execute", ... */
    struct slice name;         /* Module:function/arity */
    struct slice elixir_name;  /* the same for messages: Module.function/arity */
    struct slice node;
    uint32_t configs;        /* So many FunConfigs name it. */
    struct slice arity_hint; /* sentences with the fix, if the node has the function with another arity; else empty */
};

/* o is copied, what it points to is borrowed. NULL without memory. */
struct function_checks *function_checks_new(const struct function_check_options *o) MUST_CHECK;
/* Forgets what is under way. NULL is fine. */
void function_checks_free(struct function_checks *c);
/* Looks for the functions, hooks, callbacks, encoders and nodes functions of a service that has changed. The log tells
 * what is missing, and which timeouts are infinite. A function's own module may be absent, since the function may run on
 * other nodes. service is copied. c NULL: nothing happens. */
void function_check(struct function_checks *c, struct slice service);
/* Checks the services of a node again a minute after it has connected, since it may run other code. c may be NULL. */
void function_checks_node_up(struct function_checks *c, struct slice node);
/* Returns whether some check waits for a node's answer, so that the list below may change. c may be NULL. */
bool function_checks_are_asking(const struct function_checks *c);
/* Returns what is missing, from index 0 on, and NULL at the end. It is valid until the loop runs again. */
const struct missing_function *function_checks_missing(const struct function_checks *c, size_t index);

#endif
