/*
 * node_exports.c: asks nodes for their modules and exports, and caches the answers.
 *
 * The first question is code:ensure_loaded(Module). Module:module_info(exports) follows only when a function is looked
 * for, so a peer that is no BEAM is never taken to lack a module. Each module has at most one question in flight.
 */
#include "cluster/discovery/node_exports.h"

#include <stdlib.h>

#include "base/map.h"
#include "cluster/discovery/node_set.h"
#include "codec/term/term.h"

enum {
    SECOND_US = 1000 * 1000,
    STARTING_US = 60 * SECOND_US,
    TIMEOUT_US = 10 * SECOND_US,
    PAUSE_MAX_US = 10 * SECOND_US,
    RENEW_US = 60 * SECOND_US,
    EXPIRY_US = 15 * SECOND_US,
    EXPORTS_MAX = 65536,
    REASON_MAX = 4096,
    NODE_BYTES_MAX = 4 * 1024 * 1024, /* size above which a node's answers are dropped */
    ARITY_BITS = 8
};

/* UNVERIFIED means that the peer does not answer code:ensure_loaded/1. */
enum module_state { MODULE_UNASKED, MODULE_LOADED, MODULE_LACKING, MODULE_UNVERIFIED };

struct module {
    struct node *node;
    struct slice name;
    enum module_state state;
    bool called; /* needed by a client's call */
    struct list waiters;
    handle_t question;
    uint64_t sent_us;

    /* the last question that has ended */
    uint64_t serial;
    uint64_t answered_us;
    uint64_t pause_us;
    enum call_outcome outcome; /* CALL_RETURN if the answer was usable */
    struct buf answer;         /* the sorted keys of the exports, if those were asked for; or why it has failed */
    bool has_exports;
};

struct node {
    struct node_exports *cache;
    struct slice name;
    struct map modules;
    size_t bytes;
    bool is_sure;          /* past NODE_RANK_UNSURE */
    struct timer starting; /* is armed while calls wait for their module */
};

struct node_exports {
    struct call_ops call;
    struct timers *timers;
    struct map nodes;
    uint64_t serial; /* of the last question */
    uint32_t starting_count;
    void (*answered)(void *ctx);
    void *ctx;
};

static void wake(struct list *waiters)
{
    for (struct list *it; (it = list_pop(waiters)) != NULL;) {
        struct export_waiter *w = container_of(it, struct export_waiter, link);
        w->fn(w);
    }
}

/* ---- nodes and modules ---- */

static void module_free(struct module *m)
{
    const struct call_ops *call = &m->node->cache->call;
    if (m->question != HANDLE_NONE)
        call->cancel(call->ctx, m->question);
    m->node->bytes -= sizeof(*m) + m->name.len + m->answer.len;
    buf_fini(&m->answer);
    free(m);
}

/* The node has been taken out of the map. Its waiters are moved to *waiters. */
static void node_free(struct node *n, struct list *waiters)
{
    struct module *m;
    for (size_t pos = 0; (m = map_next(&n->modules, &pos, NULL)) != NULL; module_free(m))
        list_append_all(waiters, &m->waiters);
    n->cache->starting_count -= timer_armed(&n->starting);
    timer_disarm(n->cache->timers, &n->starting);
    map_fini(&n->modules);
    free(n);
}

static void on_start_over(struct timer *t)
{
    struct node *n = container_of(t, struct node, starting);
    const struct module *m;
    for (size_t pos = 0; (m = map_next(&n->modules, &pos, NULL)) != NULL;)
        if (m->called && m->state == MODULE_LACKING && timer_arm_in(n->cache->timers, t, STARTING_US) == BG_OK)
            return;
    n->cache->starting_count--;
}

static struct node *node_of(struct node_exports *x, struct slice name)
{
    struct node *n = map_get(&x->nodes, name);
    if (n || !(n = calloc(1, sizeof(*n) + name.len)))
        return n;
    char *text = (char *)(n + 1);
    *n = (struct node){.cache = x, .name = slice_keep(&text, name), .starting.fn = on_start_over};
    map_init(&n->modules);
    if (map_put(&x->nodes, n->name, n) == BG_OK)
        return n;
    free(n);
    return NULL;
}

static void drop_answers(struct node *n)
{
    struct module *m;
    for (size_t pos = 0; (m = map_next(&n->modules, &pos, NULL)) != NULL;) {
        if (m->question == HANDLE_NONE) {
            module_free(map_del(&n->modules, m->name));
            pos--;
        }
    }
}

static struct module *module_of(struct node *n, struct slice name)
{
    struct module *m = map_get(&n->modules, name);
    if (m)
        return m;
    if (n->bytes > NODE_BYTES_MAX)
        drop_answers(n);
    m = calloc(1, sizeof(*m) + name.len);
    if (!m)
        return NULL;
    char *text = (char *)(m + 1);
    *m = (struct module){.node = n, .name = slice_keep(&text, name), .question = HANDLE_NONE};
    list_init(&m->waiters);
    buf_init(&m->answer, 0);
    n->bytes += sizeof(*m) + name.len;
    if (map_put(&n->modules, m->name, m) == BG_OK)
        return m;
    module_free(m);
    return NULL;
}

/* ---- exports ---- */

/* The arity is in the low bits, so that the keys of one name lie together. */
static uint64_t key_of(struct slice function, uint8_t arity)
{
    return hash_bytes(function.ptr, function.len) << ARITY_BITS | arity;
}

static int compare_keys(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static int compare_names(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a >> ARITY_BITS;
    uint64_t y = *(const uint64_t *)b >> ARITY_BITS;
    return compare_keys(&x, &y);
}

/* Reads [{Function, Arity}], which is never empty, into sorted keys. */
static bool read_exports(struct slice list, struct buf *keys)
{
    struct term_reader r = term_reader(list);
    struct slice name;
    int64_t arity = 0;
    uint32_t count = 0;
    if (term_read_list(&r, &count) != BG_OK || count == 0 || count > EXPORTS_MAX)
        return false;
    for (uint32_t i = 0; i < count; i++) {
        if (!term_read_tuple_of(&r, 2) || term_read_atom(&r, &name) != BG_OK || term_read_int(&r, &arity) != BG_OK)
            return false;
        uint64_t key = key_of(name, (uint8_t)arity);
        buf_add(keys, &key, sizeof(key));
    }
    if (buf_ok(keys))
        qsort(keys->data, count, sizeof(uint64_t), compare_keys);
    return buf_ok(keys);
}

static bool exports(const struct module *m, const struct export_query *q)
{
    bool any = q->arity == EXPORT_ANY_ARITY;
    uint64_t key = key_of(q->function, (uint8_t)q->arity);
    return q->arity <= UINT8_MAX &&
           bsearch(&key, m->answer.data, m->answer.len / sizeof(key), sizeof(key), any ? compare_names : compare_keys);
}

/* ---- questions ---- */

static void take_answer(struct module *m, bool of_exports, enum call_outcome outcome, struct slice value)
{
    struct slice detail;
    m->has_exports = of_exports && outcome == CALL_RETURN && read_exports(value, &m->answer);
    m->outcome = CALL_RETURN;
    if (m->has_exports)
        return;
    buf_reset(&m->answer);
    if (of_exports && outcome == CALL_EXIT && term_as_pair(value, "undef", &detail)) {
        m->state = MODULE_LACKING;
    } else if (!of_exports && outcome == CALL_RETURN) {
        m->state = term_as_pair(value, "error", &detail) ? MODULE_LACKING : MODULE_LOADED;
    } else {
        m->outcome = outcome == CALL_RETURN ? CALL_UNREAD : outcome;
        if (!of_exports && (outcome == CALL_EXIT || outcome == CALL_BADRPC))
            m->state = MODULE_UNVERIFIED;
        if (outcome != CALL_RETURN && value.len <= REASON_MAX)
            buf_add_slice(&m->answer, value);
    }
}

/* The tag is twice the serial, plus one for a question about exports. */
static void on_answer(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct module *m = owner;
    struct node_exports *x = m->node->cache;
    struct list waiters;
    /* A node loads nothing while it searches for a module, so a slow search earns it a longer pause. */
    uint64_t pause_us = 4 * (x->timers->now_us - m->sent_us);
    m->pause_us = pause_us < SECOND_US ? SECOND_US : pause_us;
    m->pause_us = pause_us > PAUSE_MAX_US ? PAUSE_MAX_US : m->pause_us;
    m->answered_us = x->timers->now_us;
    m->question = HANDLE_NONE;
    m->serial = tag / 2;
    m->node->bytes -= m->answer.len;
    buf_fini(&m->answer);
    buf_init(&m->answer, 0);
    take_answer(m, tag % 2, outcome, value);
    m->node->bytes += m->answer.len;
    list_init(&waiters);
    list_append_all(&waiters, &m->waiters);
    wake(&waiters); /* may free m */
    if (x->answered)
        x->answered(x->ctx);
}

/* Returns CALL_RETURN if a question is in flight afterwards, and else why none could be sent. */
static enum call_outcome ask(struct module *m, bool wants_exports, uint64_t timeout_us)
{
    struct node_exports *x = m->node->cache;
    bool of_exports = wants_exports && m->state == MODULE_LOADED;
    enum call_outcome why = CALL_NODEDOWN;
    if (m->question != HANDLE_NONE)
        return CALL_RETURN;
    struct buf *out = x->call.begin(x->call.ctx, m->node->name, of_exports ? m->name : SLICE_LIT("code"),
                                    slice_str(of_exports ? "module_info" : "ensure_loaded"), 1, &why);
    if (!out)
        return why;
    term_put_atom_slice(out, of_exports ? SLICE_LIT("exports") : m->name);
    m->sent_us = x->timers->now_us;
    m->question =
        x->call.commit(x->call.ctx, timeout_us ? timeout_us : TIMEOUT_US, on_answer, m, ++x->serial * 2 + of_exports);
    return m->question == HANDLE_NONE ? CALL_BUSY : CALL_RETURN;
}

/* ---- lookups ---- */

/* Returns EXPORT_PENDING if the last answer does not tell. */
static enum export_state last_answer(const struct module *m, struct export_query *q)
{
    if (m->serial == 0 || m->serial < q->after)
        return EXPORT_PENDING;
    if (m->outcome != CALL_RETURN) {
        q->outcome = m->outcome;
        q->reason = buf_slice(&m->answer);
        q->was_sent = true;
        return EXPORT_UNKNOWN;
    }
    if (m->state == MODULE_LACKING)
        return EXPORT_NO_MODULE;
    if (q->function.len > 0 && !m->has_exports)
        return EXPORT_PENDING;
    return q->function.len == 0 || exports(m, q) ? EXPORT_PRESENT : EXPORT_NO_FUNCTION;
}

static enum export_state find_in(struct module *m, struct export_query *q)
{
    enum export_state state = last_answer(m, q);
    uint64_t age_us = m->node->cache->timers->now_us - m->answered_us;
    bool is_present = state == EXPORT_PRESENT;
    if (state != EXPORT_PENDING && (q->after || age_us < (is_present ? RENEW_US : m->pause_us)))
        return state;
    enum call_outcome sent = ask(m, q->function.len > 0 || m->has_exports, q->timeout_us);
    if (state != EXPORT_PENDING && (is_present || age_us < EXPIRY_US))
        return state;
    q->outcome = sent;
    q->was_sent = false;
    q->reason = SLICE_NONE;
    if (sent != CALL_RETURN)
        return EXPORT_UNKNOWN;
    if (q->waiter) {
        export_waiter_cancel(q->waiter);
        list_append(&m->waiters, &q->waiter->link);
    }
    return EXPORT_PENDING;
}

enum export_state node_exports_find(struct node_exports *x, struct export_query *q)
{
    bool is_new = !map_get(&x->nodes, q->node);
    struct node *n = node_of(x, q->node);
    struct module *m = n ? module_of(n, q->module) : NULL;
    q->outcome = CALL_BUSY;
    q->was_sent = false;
    q->reason = SLICE_NONE;
    enum export_state state = m ? find_in(m, q) : EXPORT_UNKNOWN;
    /* The node may not be connected, and then nobody would tell that it is down. */
    if (is_new && state == EXPORT_UNKNOWN)
        node_exports_node_down(x, q->node);
    return state;
}

bool node_exports_has_other_arity(const struct node_exports *x, const struct export_query *q, int *arity)
{
    const struct node *n = map_get(&x->nodes, q->node);
    const struct module *m = n ? map_get(&n->modules, q->module) : NULL;
    struct export_query other = {.function = q->function, .arity = EXPORT_ANY_ARITY};
    if (!m || !m->has_exports || exports(m, q) || !exports(m, &other))
        return false;
    other.arity = 0;
    while (!exports(m, &other))
        other.arity++;
    *arity = other.arity;
    return true;
}

bool node_exports_may_call(struct node_exports *x, struct slice node, struct slice module, enum call_outcome *why)
{
    struct node *n = x->starting_count ? map_get(&x->nodes, node) : NULL;
    struct module *m = n && timer_armed(&n->starting) ? module_of(n, module) : NULL;
    if (!m)
        return true;
    if (!m->called && m->state == MODULE_LACKING) { /* The first call does not fail on what others heard earlier. */
        m->state = MODULE_UNASKED;
        m->serial = 0;
    }
    m->called = true;
    if (m->state == MODULE_LOADED || m->state == MODULE_UNVERIFIED) {
        n->is_sure = n->is_sure || !x->call.node_rank || x->call.node_rank(x->call.ctx, node) != NODE_RANK_UNSURE;
        *why = CALL_CONNECTING;
        return n->is_sure;
    }
    bool is_lacking = m->state == MODULE_LACKING;
    if (!is_lacking || x->timers->now_us - m->answered_us >= m->pause_us)
        ask(m, false, 0);
    *why = is_lacking ? CALL_ABSENT : CALL_CONNECTING;
    return !is_lacking && m->question == HANDLE_NONE;
}

uint64_t node_exports_mark(const struct node_exports *x)
{
    return x->serial + 1;
}

enum export_state node_exports_find_among(struct node_exports *x, const struct node_set *set, struct export_query *q)
{
    static const int rank[] = {[EXPORT_PRESENT] = 3, [EXPORT_PENDING] = 2, [EXPORT_UNKNOWN] = 1};
    enum export_state best = EXPORT_NO_MODULE;
    struct export_query one = *q;
    for (uint32_t i = 0; i < set->count; i++) {
        one.node = set->nodes[i];
        enum export_state state = node_exports_find(x, &one);
        bool decides = state == EXPORT_PRESENT && call_node_ready(&x->call, one.node);
        if (decides || rank[state] > rank[best]) {
            best = state;
            *q = one;
        }
        if (decides)
            break;
    }
    if (best != EXPORT_PENDING && q->waiter)
        export_waiter_cancel(q->waiter);
    return best;
}

void export_waiter_cancel(struct export_waiter *waiter)
{
    if (waiter->link.next)
        list_remove(&waiter->link);
}

/* ---- life ---- */

void node_exports_node_down(struct node_exports *x, struct slice node)
{
    struct node *n = map_del(&x->nodes, node);
    struct list waiters;
    list_init(&waiters);
    if (n)
        node_free(n, &waiters);
    wake(&waiters);
}

/* Without memory, calls go to the node as to one that has started. */
void node_exports_node_up(struct node_exports *x, struct slice node)
{
    node_exports_node_down(x, node);
    struct node *n = node_of(x, node);
    if (n && timer_arm_in(x->timers, &n->starting, STARTING_US) == BG_OK)
        x->starting_count++;
}

void node_exports_watch(struct node_exports *x, void (*fn)(void *ctx), void *ctx)
{
    x->answered = fn;
    x->ctx = ctx;
}

struct node_exports *node_exports_new(const struct call_ops *call, struct timers *timers)
{
    struct node_exports *x = calloc(1, sizeof(*x));
    if (!x)
        return NULL;
    *x = (struct node_exports){.call = *call, .timers = timers};
    map_init(&x->nodes);
    return x;
}

void node_exports_free(struct node_exports *x)
{
    struct node *n;
    struct list waiters;
    if (!x)
        return;
    list_init(&waiters);
    for (size_t pos = 0; (n = map_next(&x->nodes, &pos, NULL)) != NULL;)
        node_free(n, &waiters);
    while (!list_empty(&waiters))
        list_pop(&waiters);
    map_fini(&x->nodes);
    free(x);
}
