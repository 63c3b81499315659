/*
 * rpc_sync.c: holds and confirms rpc calls that the other workers must know of. A call that cannot wait, or for which
 * there is no room, runs and is answered at once.
 */
#include "ops/rpc/rpc_sync.h"

#include <stdlib.h>

#define RELAY "Elixir.PhoenixGenApi.Relay" /* also the start of RelayServer's name */

enum {
    ARGS_MAX = 4,
    HELD_BYTES_MAX = 16 * 1024 * 1024,
    LOOK_US = 5000,
    HOLD_US = 2000000,   /* below the five seconds that callers usually wait */
    CHANGE_US = 2500000, /* longest wait for a sibling, which otherwise catches up when it wakes */
    MESSAGE_US = 250000
};

/* confirm_us is how long the answer waits for a sibling. */
static const struct rule {
    const char *module;
    const char *function;
    uint64_t confirm_us;
} rules[] = {
    {RELAY, "create_group", CHANGE_US},
    {RELAY, "delete_group", CHANGE_US},
    {RELAY, "join_group", CHANGE_US},
    {RELAY, "leave_group", CHANGE_US},
    {RELAY, "accept_member", CHANGE_US},
    {RELAY, "mute_member", CHANGE_US},
    {RELAY, "unmute_member", CHANGE_US},
    {RELAY, "handle_relay", MESSAGE_US},
    {RELAY, "get_group_info", 0},
    {RELAY, "status", 0},
    {"Elixir.Beamgate", "relay", MESSAGE_US},
    {"Elixir.Beamgate", "broadcast", 0},
};

/* A function of the table as it was before. */
struct original {
    struct rpc_sync *sync;
    uint64_t confirm_us;
    rpc_fn *fn;
    void *ctx;
};

struct pending_call {
    struct list item; /* in held or in confirming */
    const struct original *original;
    handle_t waiter;
    uint32_t pings;
    enum rpc_outcome outcome;
    struct buf answer;
    unsigned argc;
    struct slice argv[ARGS_MAX];
    struct slice caller_node;
    char bytes[]; /* storage for the slices of a held call */
};

struct rpc_sync {
    struct rpc_sync_options o;
    struct list held;
    struct list confirming;
    size_t held_bytes;
    struct timer look;
    uint64_t hold_until_us; /* 0 until the first call */
    bool has_started;
    struct original originals[];
};

static void pending_free(struct pending_call *p)
{
    list_remove(&p->item);
    buf_fini(&p->answer);
    free(p);
}

/* Returns NULL if the call cannot wait. */
static struct pending_call *pending_new(const struct original *original, const struct rpc_call *call, size_t size)
{
    static const struct rpc_waiter_ops ops; /* The answer to a caller that has gone does no harm. */
    struct pending_call *p = calloc(1, sizeof(*p) + size);
    if (!p)
        return NULL;
    p->original = original;
    list_init(&p->item);
    buf_init(&p->answer, 0);
    p->waiter = rpc_later_begin(original->sync->o.later, call, &ops, p);
    if (p->waiter != HANDLE_NONE)
        return p;
    free(p);
    return NULL;
}

static void answer(struct pending_call *p)
{
    struct rpc_later *later = p->original->sync->o.later;
    if (!buf_ok(&p->answer))
        rpc_later_answer(later, p->waiter, RPC_EXIT, SLICE_LIT("w\14system_limit"));
    else if (p->answer.len == 0)
        rpc_later_answer(later, p->waiter, p->outcome, SLICE_LIT("w\17function_clause"));
    else
        rpc_later_answer(later, p->waiter, p->outcome, buf_slice(&p->answer));
    pending_free(p);
}

static void on_ping(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct pending_call *p = owner;
    (void)tag;
    (void)outcome;
    (void)value;
    if (--p->pings == 0)
        answer(p);
}

/* The function has run. The pings follow its records on the same links. */
static void confirm(struct pending_call *p)
{
    struct rpc_sync *s = p->original->sync;
    list_remove(&p->item);
    list_append(&s->confirming, &p->item);
    relay_groups_flush(s->o.groups);
    if (p->outcome == RPC_RETURN && p->original->confirm_us)
        p->pings = siblings_ping(s->o.siblings, p->original->confirm_us, on_ping, p);
    if (p->pings == 0)
        timer_arm_in(s->o.timers, &s->look, 0);
}

/* Holding */

static bool has_started(struct rpc_sync *s)
{
    uint64_t now_us = s->o.timers->now_us;
    if (!s->hold_until_us)
        s->hold_until_us = now_us + HOLD_US;
    s->has_started = s->has_started || now_us >= s->hold_until_us || relay_groups_ready(s->o.groups);
    return s->has_started;
}

static void run_held(struct rpc_sync *s)
{
    for (struct list *it = list_pop(&s->held); it; it = list_pop(&s->held)) {
        struct pending_call *p = container_of(it, struct pending_call, item);
        const struct rpc_call call = {
            .argv = p->argv, .argc = p->argc, .caller_node = p->caller_node, .shape = RPC_SHAPE_NOW};
        p->outcome = p->original->fn(p->original->ctx, &call, &p->answer);
        confirm(p);
    }
    s->held_bytes = 0;
}

/* Also answers the calls that have no sibling to wait for, which their own function must not do. */
static void on_look(struct timer *t)
{
    struct rpc_sync *s = container_of(t, struct rpc_sync, look);
    if (!has_started(s) && timer_arm_in(s->o.timers, t, LOOK_US) == BG_OK)
        return;
    run_held(s);
    for (struct list *it = s->confirming.next; it != &s->confirming;) {
        struct pending_call *p = container_of(it, struct pending_call, item);
        it = it->next;
        if (p->pings == 0)
            answer(p);
    }
}

static bool hold(const struct original *original, const struct rpc_call *call)
{
    struct rpc_sync *s = original->sync;
    size_t size = call->caller_node.len;
    for (unsigned i = 0; i < call->argc; i++)
        size += call->argv[i].len;
    if (s->held_bytes + size > HELD_BYTES_MAX || timer_arm_in(s->o.timers, &s->look, LOOK_US) != BG_OK)
        return false;
    struct pending_call *p = pending_new(original, call, size);
    if (!p)
        return false;
    char *at = p->bytes;
    p->caller_node = slice_keep(&at, call->caller_node);
    for (; p->argc < call->argc; p->argc++)
        p->argv[p->argc] = slice_keep(&at, call->argv[p->argc]);
    s->held_bytes += size;
    list_append(&s->held, &p->item);
    return true;
}

/* Takes the place of each function of the rules. Calls run in the order of their arrival. */
static enum rpc_outcome in_step(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct original *original = ctx;
    struct rpc_sync *s = original->sync;
    if (call->shape == RPC_SHAPE_NOW)
        return original->fn(original->ctx, call, out);
    if (!has_started(s) && hold(original, call))
        return RPC_LATER;
    run_held(s);
    bool has_caller = call->shape != RPC_SHAPE_CAST && call->shape != RPC_SHAPE_SPAWN;
    struct pending_call *p = original->confirm_us && has_caller ? pending_new(original, call, 0) : NULL;
    if (!p)
        return original->fn(original->ctx, call, out);
    p->outcome = original->fn(original->ctx, call, &p->answer);
    confirm(p);
    return RPC_LATER;
}

/* The whole */

static const struct rule *rule_of(const struct rpc_entry *e)
{
    for (const struct rule *r = rules; r < rules + ARRAY_SIZE(rules); r++)
        if (strncmp(e->module, r->module, strlen(r->module)) == 0 && strcmp(e->function, r->function) == 0)
            return r;
    return NULL;
}

struct rpc_sync *rpc_sync_new(const struct rpc_sync_options *o)
{
    struct rpc_table *t = o->table;
    struct rpc_sync *s = calloc(1, sizeof(*s) + t->count * sizeof(s->originals[0]));
    if (!s)
        return NULL;
    s->o = *o;
    s->look.fn = on_look;
    list_init(&s->held);
    list_init(&s->confirming);
    for (size_t i = 0; i < t->count; i++) {
        const struct rule *rule = rule_of(&t->joined[i]);
        if (!rule)
            continue;
        assert_always(t->joined[i].arity <= ARGS_MAX);
        s->originals[i] = (struct original){s, rule->confirm_us, t->joined[i].fn, t->ctx_of[i]};
        t->joined[i].fn = in_step;
        t->ctx_of[i] = &s->originals[i];
    }
    return s;
}

void rpc_sync_free(struct rpc_sync *s)
{
    if (!s)
        return;
    timer_disarm(s->o.timers, &s->look);
    for (struct list *it = list_pop(&s->held); it; it = list_pop(&s->held))
        pending_free(container_of(it, struct pending_call, item));
    for (struct list *it = list_pop(&s->confirming); it; it = list_pop(&s->confirming)) {
        struct pending_call *p = container_of(it, struct pending_call, item);
        remote_calls_forget(s->o.calls, p);
        pending_free(p);
    }
    free(s);
}
