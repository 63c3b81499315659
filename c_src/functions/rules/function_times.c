/*
 * function_times.c: see function_times.h. A function remembers its place here, so that a request costs a few
 * instructions; a node is found in a map.
 *
 * Invariant: the places of functions are given out once and stay. What a place says of a function that has gone is still true.
 */
#include "functions/rules/function_times.h"

#include <stdlib.h>

#include "base/map.h"

enum { OTHERS = 1, FIRST = 2 }; /* places; 0: a function has none yet */

struct function_times {
    struct timed_function others;
    struct timed_function *function[FIRST + TIMED_FUNCTIONS_MAX];
    uint16_t functions;
    struct timed_node other_nodes;
    struct timed_node *node[TIMED_NODES_MAX];
    uint32_t nodes;
    struct map by_name; /* the same, by service and node */
};

struct function_times *function_times_new(void)
{
    struct function_times *t = calloc(1, sizeof(*t));
    if (!t)
        return NULL;
    t->others.service = t->others.request_type = t->other_nodes.service = t->other_nodes.node = SLICE_LIT(TIMED_OTHERS);
    t->function[OTHERS] = &t->others;
    t->functions = FIRST;
    map_init(&t->by_name);
    return t;
}

static void forget_times(struct timed_function *f)
{
    for (unsigned i = 0; i < REQUEST_RESULT_COUNT; i++)
        free(f->ended[i]);
    for (struct counted_error *e; (e = f->errors) != NULL; free(e))
        f->errors = e->next;
}

void function_times_free(struct function_times *t)
{
    if (!t)
        return;
    for (unsigned i = OTHERS; i < t->functions; i++)
        forget_times(t->function[i]);
    for (unsigned i = FIRST; i < t->functions; i++)
        free(t->function[i]);
    for (uint32_t i = 0; i < t->nodes; i++)
        free(t->node[i]);
    map_fini(&t->by_name);
    free(t);
}

/* -- functions ------------------------------------------------------------------------------------------ */

static uint16_t add_function(struct function_times *t, const struct fun_config *fc)
{
    struct timed_function *f = NULL;
    if (t->functions < ARRAY_SIZE(t->function))
        f = calloc(1, sizeof(*f) + fc->service.len + fc->request_type.len);
    if (!f)
        return OTHERS;
    char *text = (char *)(f + 1);
    f->service = slice_keep(&text, fc->service);
    f->request_type = slice_keep(&text, fc->request_type);
    t->function[t->functions] = f;
    return t->functions++;
}

/* Every version of a function has the same place; so has the config that takes the place of one. */
static uint16_t find_place(struct function_times *t, const struct fun_config *fc)
{
    for (uint16_t i = FIRST; i < t->functions; i++)
        if (slice_eq(t->function[i]->request_type, fc->request_type) && slice_eq(t->function[i]->service, fc->service))
            return i;
    return add_function(t, fc);
}

static struct timed_function *function_of(struct function_times *t, struct fun_config *fc)
{
    if (fc && (fc->timed_at == 0 || fc->timed_at >= t->functions))
        fc->timed_at = find_place(t, fc);
    return t->function[fc ? fc->timed_at : OTHERS];
}

void function_times_error(struct function_times *t, struct fun_config *fc, struct slice name)
{
    struct counted_error **at = &function_of(t, fc)->errors;
    unsigned passed = 0;
    for (; *at && passed < TIMED_ERRORS_MAX && !slice_eq((*at)->name, name); passed++)
        at = &(*at)->next;
    if (passed == TIMED_ERRORS_MAX)
        name = SLICE_LIT(TIMED_OTHERS);
    if (!*at && (*at = calloc(1, sizeof(**at) + name.len)) != NULL) {
        char *text = (char *)(*at + 1);
        (*at)->name = slice_keep(&text, name);
    }
    if (*at)
        (*at)->count++;
}

void function_times_request(struct function_times *t, struct fun_config *fc, enum request_result how, uint64_t us)
{
    struct timed_function *f = function_of(t, fc);
    if (!f->ended[how])
        f->ended[how] = calloc(1, sizeof(struct histogram));
    if (f->ended[how])
        histogram_add(f->ended[how], us);
}

void function_times_wait(struct function_times *t, const struct fun_config *fc, uint64_t us)
{
    t->function[fc ? fc->timed_at : OTHERS]->waited_us += us;
}

const struct timed_function *function_times_next(const struct function_times *t, size_t *pos)
{
    size_t i = *pos + OTHERS;
    if (i >= t->functions)
        return NULL;
    ++*pos;
    return t->function[i];
}

uint64_t function_times_sum(const struct timed_function *f, struct histogram *all)
{
    uint64_t errors = 0;
    for (unsigned i = 0; i < REQUEST_RESULT_COUNT; i++) {
        if (!f->ended[i])
            continue;
        histogram_merge(all, f->ended[i]);
        errors += i != RESULT_OK && i != RESULT_DROPPED ? histogram_count(f->ended[i]) : 0;
    }
    return errors;
}

/* -- nodes ---------------------------------------------------------------------------------------------- */

static struct timed_node *add_node(struct function_times *t, struct slice service, struct slice node, struct slice key)
{
    struct timed_node *n = NULL;
    if (t->nodes < TIMED_NODES_MAX)
        n = calloc(1, sizeof(*n) + key.len);
    if (!n)
        return &t->other_nodes;
    char *text = (char *)(n + 1);
    key = slice_keep(&text, key);
    n->service = slice_make(key.ptr, service.len);
    n->node = slice_make(key.ptr + service.len + 1, node.len);
    if (map_put(&t->by_name, key, n) != BG_OK) {
        free(n);
        return &t->other_nodes;
    }
    return t->node[t->nodes++] = n;
}

/* Between service and node stands a zero byte, which no name of a node has. */
struct timed_node *function_times_call(struct function_times *t, const struct fun_config *fc, struct slice node, uint64_t us)
{
    enum { NODE_MAX = 512 };
    char text[FUN_CONFIG_NAME_MAX + 1 + NODE_MAX];
    struct timed_node *n = &t->other_nodes;
    if (fc->service.len <= FUN_CONFIG_NAME_MAX && node.len <= NODE_MAX) {
        char *at = slice_cstr(fc->service, text, sizeof(text)) + fc->service.len + 1;
        slice_keep(&at, node);
        struct slice key = slice_make(text, (size_t)(at - text));
        n = map_get(&t->by_name, key);
        if (!n)
            n = add_node(t, fc->service, node, key);
    }
    histogram_add(&n->calls, us);
    return n;
}

void function_times_keep_nodes(struct function_times *t, bool (*keep)(void *ctx, struct slice node), void *ctx)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < t->nodes; i++) {
        struct timed_node *n = t->node[i];
        if (keep(ctx, n->node)) {
            t->node[kept++] = n;
            continue;
        }
        map_del(&t->by_name, slice_make(n->service.ptr, n->service.len + 1 + n->node.len));
        free(n);
    }
    t->nodes = kept;
}

const struct timed_node *function_times_next_node(const struct function_times *t, size_t *pos)
{
    size_t i = (*pos)++;
    return i < t->nodes ? t->node[i] : i == t->nodes ? &t->other_nodes : NULL;
}
