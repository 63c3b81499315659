/*
 * load_model.h: nodes with a pool, and callers who come at a rate, around the real request pipeline. The clock is held,
 * and jumps from timer to timer. A test says what each call costs, and reads what the callers have got in each second.
 */
#ifndef BEAMGATE_LOAD_MODEL_H
#define BEAMGATE_LOAD_MODEL_H

#include "fake_world.h"
#include "functions/request/request_load.h"

#define MS UINT64_C(1000)
#define SECOND (1000 * MS)

enum { MODEL_NODES = 30, MODEL_USERS = 500, MODEL_SECONDS = 600, MODEL_FUNCTIONS = 4 };

/* What a call does on its node. */
struct work {
    uint64_t us;
    bool needs_pool;
    bool raises;
    bool permits;      /* whether it returns true, as a permission callback */
    bool is_refusal;   /* whether it returns {:error, :not_found} */
    uint64_t exits_us; /* time after which the caller on the node exits, while the work stays in the queue; 0: never */
};

struct model_call {
    struct list in_queue;
    struct timer end, timeout, exit;
    handle_t self;
    uint32_t node, function, user;
    struct work work;
    call_done_fn *done; /* NULL: the gateway has had its answer */
    void *owner;
    uint64_t tag;
};

/* One request of a user, with a channel of its own, so that the user can leave it. */
struct visit {
    struct request_list waiting;
    struct timer timer;
    struct session session;
    handle_t self;
    uint32_t user, function;
    uint64_t sent_us;
    bool is_answered;
};

struct model_node {
    char name[16];
    bool is_down;
    uint32_t busy, running, most_running, calls;
    struct list queue;
};

/* What the callers have got. */
struct tally {
    uint64_t useful, refused, failed;
    uint64_t slow; /* useful answers that took more than 1.5 s */
};

struct model {
    struct fake_world world;
    struct slots calls, visits;
    struct model_node nodes[MODEL_NODES];
    struct asker users[MODEL_USERS];
    struct buf args;
    struct model_call *next; /* the call that has begun */
    uint64_t start_us;
    struct tally seconds[MODEL_FUNCTIONS][MODEL_SECONDS]; /* by the time of the answer */

    /* The test's. */
    uint32_t pool; /* of each node */
    struct work (*work)(const struct model_call *c);
    uint64_t (*patience_us)(void); /* NULL, or 0: the caller waits for the answer */
    bool asks_again;               /* whether one who has given up asks anew */
};

static struct model model;

uint64_t __wrap_random_u64(void)
{
    return unit_random();
}

static inline uint64_t model_now(void)
{
    return model.world.timers.now_us - model.start_us;
}

static inline double model_uniform(void)
{
    return (double)(unit_random() >> 11) / (double)(UINT64_C(1) << 53);
}

static inline void model_arm(struct timer *t, timer_fn *fn, uint64_t us)
{
    t->fn = fn;
    assert_int_equal(timer_arm_in(&model.world.timers, t, us), BG_OK);
}

/* ---- nodes ---- */

static inline void model_tell(struct model_call *c, enum call_outcome outcome, const char *term)
{
    call_done_fn *done = c->done;
    struct buf b = {0};
    c->done = NULL;
    timer_disarm(&model.world.timers, &c->timeout);
    timer_disarm(&model.world.timers, &c->exit);
    if (done)
        done(c->owner, c->tag, outcome, term ? term_of(&b, term) : SLICE_NONE);
    buf_fini(&b);
}

static inline void model_on_timeout(struct timer *t)
{
    model_tell(container_of(t, struct model_call, timeout), CALL_TIMEOUT, NULL);
}

static inline void model_on_exit(struct timer *t)
{
    model_tell(container_of(t, struct model_call, exit), CALL_EXIT, ":timeout");
}

static inline void model_call_free(struct model_call *c)
{
    timer_disarm(&model.world.timers, &c->end);
    list_remove(&c->in_queue);
    slots_remove(&model.calls, c->self);
    model.nodes[c->node].running--;
    free(c);
}

static inline void model_on_end(struct timer *t)
{
    struct model_call *c = container_of(t, struct model_call, end);
    struct model_node *n = &model.nodes[c->node];
    struct list *first = c->work.needs_pool ? list_pop(&n->queue) : NULL;
    if (first) {
        struct model_call *next = container_of(first, struct model_call, in_queue);
        model_arm(&next->end, model_on_end, next->work.us);
    } else if (c->work.needs_pool) {
        n->busy--;
    }
    if (c->work.raises)
        model_tell(c, CALL_EXIT, ":boom");
    else if (c->work.permits)
        model_tell(c, CALL_RETURN, "true");
    else
        model_tell(c, CALL_RETURN, c->work.is_refusal ? "{:error, :not_found}" : "1");
    model_call_free(c);
}

/* The node is lost with all its work, or comes back. */
static inline void model_set_down(uint32_t node, bool is_down)
{
    struct model_call *c;
    model.nodes[node].is_down = is_down;
    for (uint32_t pos = 0; is_down && (c = slots_next(&model.calls, &pos, NULL)) != NULL;) {
        if (c->node == node) {
            model_tell(c, CALL_NODEDOWN, NULL);
            model_call_free(c);
        }
    }
    model.nodes[node].busy = 0;
}

static inline uint32_t model_node_index(struct slice name)
{
    return (uint32_t)((name.ptr[1] - '0') * 10 + name.ptr[2] - '0');
}

static inline bool model_node_up(void *ctx, struct slice node)
{
    (void)ctx;
    return !model.nodes[model_node_index(node)].is_down;
}

/* The breaker's probe of a node is the only call that is none of the test's functions. */
static inline struct buf *model_begin(void *ctx, struct slice node, struct slice module, struct slice function,
                                      uint32_t nargs, enum call_outcome *why)
{
    *why = CALL_BUSY;
    if (fake_is_about_specs(module))
        return NULL;
    (void)nargs;
    *why = CALL_NODEDOWN;
    if (!model_node_up(ctx, node))
        return NULL;
    model.next = calloc(1, sizeof(*model.next));
    assert_non_null(model.next);
    model.next->node = model_node_index(node);
    model.next->function = slice_is(module, "Elixir.M") ? (uint32_t)(function.ptr[1] - '0') : MODEL_FUNCTIONS;
    buf_reset(&model.args);
    return &model.args;
}

static inline handle_t model_commit(void *ctx, uint64_t timeout_us, call_done_fn *done, void *owner, uint64_t tag)
{
    struct model_call *c = model.next;
    struct model_node *n = &model.nodes[c->node];
    (void)ctx;
    c->self = slots_add(&model.calls, c);
    c->done = done;
    c->owner = owner;
    c->tag = tag;
    list_init(&c->in_queue);
    c->work = (struct work){.us = MS};
    if (c->function < MODEL_FUNCTIONS) {
        const unsigned char *digits = (const unsigned char *)model.args.data + model.args.len - 3;
        c->user = (uint32_t)((digits[0] - '0') * 100 + (digits[1] - '0') * 10 + digits[2] - '0');
        c->work = model.work(c);
        n->calls++;
    }
    if (++n->running > n->most_running)
        n->most_running = n->running;
    model_arm(&c->timeout, model_on_timeout, timeout_us);
    if (c->work.exits_us > 0)
        model_arm(&c->exit, model_on_exit, c->work.exits_us);
    if (c->work.needs_pool && n->busy == model.pool) {
        list_append(&n->queue, &c->in_queue);
    } else {
        n->busy += c->work.needs_pool;
        model_arm(&c->end, model_on_end, c->work.us);
    }
    return c->self;
}

static inline void model_abort(void *ctx)
{
    (void)ctx;
    free(model.next);
}

static inline void model_cancel(void *ctx, handle_t call)
{
    struct model_call *c = slots_get(&model.calls, call);
    (void)ctx;
    if (c)
        c->done = NULL;
}

/* ---- callers ---- */

static inline void model_ask(uint32_t function, uint32_t user);

static inline void model_leave(struct visit *v)
{
    timer_disarm(&model.world.timers, &v->timer);
    (void)gateway_channel_left(model.world.gw, &v->waiting, &(struct line_owner){0});
    gateway_channel_closed(model.world.gw, &v->waiting);
    slots_remove(&model.visits, v->self);
    free(v);
}

static inline void model_on_leave(struct timer *t)
{
    struct visit *v = container_of(t, struct visit, timer);
    const struct visit was = *v;
    model_leave(v);
    if (!was.is_answered && model.asks_again)
        model_ask(was.function, was.user);
}

static inline const struct session *model_session(void *ctx, handle_t channel)
{
    const struct visit *v = slots_get(&model.visits, channel);
    (void)ctx;
    return v ? &v->session : NULL;
}

static inline struct buf *model_push_begin(void *ctx, handle_t channel)
{
    buf_reset(&model.world.push);
    return model_session(ctx, channel) ? &model.world.push : NULL;
}

static inline void model_push_end(void *ctx, handle_t channel, bool keep)
{
    struct visit *v = slots_get(&model.visits, channel);
    struct tally *t = &model.seconds[v->function][model_now() / SECOND];
    (void)ctx;
    if (!keep)
        return;
    buf_putc(&model.world.push, '\0');
    const char *text = (const char *)model.world.push.data;
    if (strstr(text, "\"success\":true")) {
        t->useful++;
        t->slow += model.world.timers.now_us - v->sent_us > 1500 * MS;
    } else if (strstr(text, "\"can_retry\":true") && strstr(text, "temporarily unavailable")) {
        t->refused++;
    } else {
        t->failed++;
    }
    v->is_answered = true;
    model_arm(&v->timer, model_on_leave, 0);
}

static inline void model_reply(void *ctx, handle_t channel, struct slice ref, const char *status, struct slice response)
{
    (void)ctx, (void)channel, (void)ref, (void)status, (void)response;
}

/* `channel` is a list that the user's calls share, or NULL for one of the call's own. */
static inline void model_ask_on(struct request_list *channel, uint32_t function, uint32_t user)
{
    char payload[160];
    struct visit *v = calloc(1, sizeof(*v));
    assert_non_null(v);
    *v = (struct visit){.self = slots_add(&model.visits, v), .user = user, .function = function};
    v->sent_us = model.world.timers.now_us;
    v->session = (struct session){.user_id = SLICE_LIT("u"), .client = model.users[user].id};
    request_list_init(&v->waiting);
    v->waiting.asker = &model.users[user];
    uint64_t patience_us = model.patience_us ? model.patience_us() : 0;
    if (patience_us > 0)
        model_arm(&v->timer, model_on_leave, patience_us);
    snprintf(payload, sizeof(payload),
             "{\"service\":\"svc\",\"request_type\":\"f%u\",\"request_id\":\"r\",\"args\":{\"user\":\"%03u\"}}",
             function, user);
    gateway_request(model.world.gw, v->self, channel ? channel : &v->waiting, &v->session, &model.world.rules,
                    SLICE_LIT("1"), slice_str(payload), NULL);
}

static inline void model_ask(uint32_t function, uint32_t user)
{
    model_ask_on(NULL, function, user);
}

/* ---- the test's side ---- */

static inline void model_pass(uint64_t us)
{
    struct timers *timers = &model.world.timers;
    uint64_t until_us = timers->now_us + us;
    for (uint64_t next_us; (next_us = timers_next(timers)) < until_us;)
        timers_run(timers, next_us > timers->now_us ? next_us : timers->now_us, 0);
    timers_run(timers, until_us, 0);
}

/* Users call the first so many functions at this rate in all, at uneven intervals. */
static inline void model_offer(double per_second, unsigned seconds, uint32_t functions)
{
    uint64_t until_us = model_now() + seconds * SECOND;
    for (uint64_t gap_us; (gap_us = (uint64_t)(2e6 * model_uniform() / per_second)) + model_now() < until_us;) {
        model_pass(gap_us);
        model_ask((uint32_t)(unit_random() % functions), (uint32_t)(unit_random() % MODEL_USERS));
    }
    model_pass(until_us - model_now());
}

/* Sums the answers of the first so many functions in these seconds. */
static inline struct tally model_tally(uint32_t functions, unsigned from, unsigned until)
{
    struct tally sum = {0};
    for (uint32_t f = 0; f < functions; f++) {
        for (const struct tally *t = &model.seconds[f][from]; t < &model.seconds[f][until]; t++)
            sum = (struct tally){sum.useful + t->useful, sum.refused + t->refused, sum.failed + t->failed,
                                 sum.slow + t->slow};
    }
    return sum;
}

/* Only the module that reads @specs is ever missing, and these nodes do not take it. */
static inline handle_t model_load(void *ctx, struct slice node, const struct node_module *m, uint64_t timeout_us,
                                  call_done_fn *done, void *owner, uint64_t tag)
{
    (void)ctx, (void)node, (void)m, (void)timeout_us, (void)done, (void)owner, (void)tag;
    return HANDLE_NONE;
}

static inline void model_adjust(struct gateway_options *o)
{
    o->calls_run_on = true;
    o->set.auto_limit = TOGGLE_ON;
    o->call = (struct call_ops){.node_up = model_node_up,
                                .begin = model_begin,
                                .ask = model_begin,
                                .commit = model_commit,
                                .abort = model_abort,
                                .cancel = model_cancel,
                                .load = model_load};
    o->client = (struct client_ops){
        .session = model_session, .push_begin = model_push_begin, .push_end = model_push_end, .reply = model_reply};
}

/* The functions are f0 to f3 of the service svc, on so many nodes. adjust must call model_adjust(). */
static inline void model_init(uint32_t nodes, const char *fields, void (*adjust)(struct gateway_options *o))
{
    memset(&model, 0, sizeof(model));
    fake_world_init(&model.world, adjust);
    model.start_us = model.world.timers.now_us;
    slots_init(&model.calls, 1U << 22);
    slots_init(&model.visits, 1U << 22);
    for (uint32_t i = 0; i < MODEL_USERS; i++)
        asker_init(&model.users[i], i + 1, true);
    struct buf list = {0};
    for (uint32_t i = 0; i < MODEL_NODES; i++) {
        snprintf(model.nodes[i].name, sizeof(model.nodes[i].name), "n%02u@host", i);
        list_init(&model.nodes[i].queue);
        if (i < nodes)
            buf_printf(&list, "%s:%s", i ? ", " : "", model.nodes[i].name);
    }
    for (unsigned f = 0; f < MODEL_FUNCTIONS; f++) {
        char name[8];
        char text[1024];
        snprintf(name, sizeof(name), "f%u", f);
        snprintf(text, sizeof(text),
                 ", nodes: [%.*s], mfa: {M, :%s, []}, arg_types: %%{\"user\" => :string}, arg_orders: [\"user\"]%s",
                 (int)list.len, list.data, name, fields);
        fake_function(&model.world, name, text);
    }
    buf_fini(&list);
}

/* Checks that nothing is held once all callers and nodes have gone. */
static inline void model_fini(void)
{
    struct visit *v;
    struct running_view view;
    for (uint32_t pos = 0; (v = slots_next(&model.visits, &pos, NULL)) != NULL;)
        model_leave(v);
    for (uint32_t i = 0; i < MODEL_NODES; i++)
        model_set_down(i, true);
    (void)gateway_lines_end(model.world.gw);
    for (struct load_walk walk = {0}; gateway_next_running(model.world.gw, &walk, &view);)
        assert_int_equal(view.running + view.waiting, 0);
    fake_world_fini(&model.world);
    slots_fini(&model.calls);
    slots_fini(&model.visits);
    buf_fini(&model.args);
}

#endif
