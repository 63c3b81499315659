/*
 * function_times.h: how long requests of each function take, by how they end, and the calls for each service on each
 * node: what an operator looks at first. Only so many functions and nodes are counted by name, those that are called first;
 * the rest is counted together, so that neither memory nor a page of metrics grows with the cluster.
 */
#ifndef BEAMGATE_FUNCTION_TIMES_H
#define BEAMGATE_FUNCTION_TIMES_H

#include "base/histogram.h"
#include "functions/rules/failure.h"
#include "functions/rules/fun_config.h"

enum { TIMED_FUNCTIONS_MAX = 200, TIMED_NODES_MAX = 200, TIMED_ERRORS_MAX = 16 };

/* What stands in place of the names of the rest, and of functions that do not exist. */
#define TIMED_OTHERS "_OTHER"

/* The requests of one function that have ended with one declared error. */
struct counted_error {
    struct counted_error *next;
    struct slice name;
    uint64_t count;
};

struct timed_function {
    struct slice service;
    struct slice request_type;
    struct histogram *ended[REQUEST_RESULT_COUNT]; /* NULL: none has ended so */
    uint64_t waited_us;                            /* the part of their time outside the function (O-170) */
    struct counted_error *errors;                  /* at most TIMED_ERRORS_MAX, and one for the rest */
};

struct timed_node {
    struct slice service;
    struct slice node;
    struct histogram calls;
    uint64_t failures; /* calls that have not returned */
};

struct function_times;

/* NULL without memory. */
struct function_times *function_times_new(void) MUST_CHECK;
void function_times_free(struct function_times *t);
/* A request has ended, us after it came. fc NULL: its function does not exist. */
void function_times_request(struct function_times *t, struct fun_config *fc, enum request_result how, uint64_t us);
/* Counts a request that ends with a declared error (E-3201). The name is copied. */
void function_times_error(struct function_times *t, struct fun_config *fc, struct slice name);
/* A request that function_times_request() has counted had waited for so long. */
void function_times_wait(struct function_times *t, const struct fun_config *fc, uint64_t us);
/* A node has answered a call of that function, or it was given up. Returns where it is counted. */
struct timed_node *function_times_call(struct function_times *t, const struct fun_config *fc, struct slice node, uint64_t us);
/* Drops the times of the nodes for which keep says false. */
void function_times_keep_nodes(struct function_times *t, bool (*keep)(void *ctx, struct slice node), void *ctx);
/* All of them: start with *pos = 0; NULL at the end. A function is valid as long as t, a node until the loop turns. */
const struct timed_function *function_times_next(const struct function_times *t, size_t *pos);
/* Adds all its requests to *all; returns how many of them have failed. */
uint64_t function_times_sum(const struct timed_function *f, struct histogram *all);
const struct timed_node *function_times_next_node(const struct function_times *t, size_t *pos);

#endif
