/*
 * request_balance.c: see request_balance.h. Of two randomly drawn nodes, the one with fewer running calls gets the
 * call. That rule alone would favour a node whose calls fail at once, because it never looks busy. So outliers.h also
 * decides which nodes to avoid. As long as no call fails, the cost of a choice does not depend on the number of nodes.
 */
#include "request_balance.h"

#include <stdlib.h>

#include "request_function.h"

enum {
    STARVED_TIMEOUTS = 2,
    ALL_ANSWERS = 65536,
    RECENT_ANSWERS = 16,
    /* A difference in error rates too large to be chance; five errors in a row reach it. */
    CLEAR_LEAD = ALL_ANSWERS / 4,
    STALL_US = 20000,    /* A node that has not answered a quick function for this long counts as stalled. */
    MARK_US = 100000,    /* While calls fail, the nodes' states are refreshed at this interval. */
    WATCH_US = 30000000, /* how long a failure is watched for; longer than outliers.c remembers one */
    FORGET_US = 60000000 /* A node's record may be freed after this long without a call. */
};

struct node_load {
    struct outlier outlier;
    uint32_t running;
    uint32_t asked;       /* calls whose hook or callback is running here, and which will follow if it agrees */
    uint64_t progress_us; /* when it last answered, or went from idle to busy */
    bool has_erred;       /* whether its last answer was an error of any kind */
    uint32_t errors;      /* moving average of its error rate; ALL_ANSWERS means 100% */
    bool was_avoided;     /* whether the log last reported the node as avoided */
    uint32_t timeouts;    /* calls that have timed out since its last answer */
    bool was_passed_over; /* whether, since its last answer, a call meant for it went to a less busy node */
    struct slice name;
};

void balance_init(struct balance *b)
{
    *b = (struct balance){0};
    list_init(&b->outliers.nodes);
}

static void node_free(struct balance *b, struct node_load *n)
{
    map_del(&b->nodes, n->name);
    list_remove(&n->outlier.link);
    b->last = NULL;
    free(n);
}

void balance_fini(struct balance *b)
{
    for (struct list *it; (it = list_pop(&b->outliers.nodes)) != NULL;)
        node_free(b, container_of(it, struct node_load, outlier.link));
    map_fini(&b->nodes);
}

/* ---- nodes ---- */

static uint32_t load_of(const struct node_load *n)
{
    return n->running + n->asked;
}

static struct node_load *node_find(struct balance *b, struct slice name)
{
    if (!b->last || !slice_eq(b->last->name, name))
        b->last = map_get(&b->nodes, name);
    return b->last;
}

/* Frees the records of nodes that have been idle for long. Node names change with each deploy, so this runs whenever a
 * node is added. */
static void forget_idle_nodes(struct balance *b, uint64_t now_us)
{
    struct list *it, *next;
    list_each_safe (it, next, &b->outliers.nodes) {
        struct node_load *n = container_of(it, struct node_load, outlier.link);
        if (load_of(n) == 0 && now_us - n->progress_us >= FORGET_US)
            node_free(b, n);
    }
}

/* Returns the node's record, and creates it if need be. Returns NULL without memory. The records of idle nodes may be
 * freed. */
static struct node_load *node_of(struct balance *b, struct slice name, uint64_t now_us)
{
    struct node_load *n = node_find(b, name);
    if (n)
        return n;
    forget_idle_nodes(b, now_us);
    n = calloc(1, sizeof(*n) + name.len);
    if (!n)
        return NULL;
    char *text = (char *)(n + 1);
    n->name = slice_keep(&text, name);
    n->progress_us = now_us;
    if (map_put(&b->nodes, n->name, n) != BG_OK) {
        free(n);
        return NULL;
    }
    list_append(&b->outliers.nodes, &n->outlier.link);
    outlier_reset(&n->outlier);
    return n;
}

/* ---- the choice ---- */

/* Moves the candidate at position `from` to position `to`, and shifts those in between. */
static void move_candidate(const struct balance_choice *c, uint32_t from, uint32_t to)
{
    uint16_t moved = c->order[from];
    for (; from > to; from--)
        c->order[from] = c->order[from - 1];
    for (; from < to; from++)
        c->order[from] = c->order[from + 1];
    c->order[to] = moved;
}

static struct slice candidate_name(const struct balance_choice *c, uint32_t position)
{
    return c->nodes[c->order[position]];
}

static void mark_ready(struct balance *b, const struct gateway *gw, const struct balance_choice *c)
{
    uint64_t now_us = gw->o.timers->now_us;
    if (now_us - b->marked_us < MARK_US)
        return;
    b->marked_us = now_us;
    list_each (o, struct outlier, link, &b->outliers.nodes)
        o->ready = false;
    for (uint32_t i = 0; i < c->nodes_count; i++) {
        bool is_ready = call_node_rank(&gw->o.call, c->nodes[i]) < NODE_RANK_AVOIDED;
        struct node_load *n = is_ready ? node_find(b, c->nodes[i]) : NULL;
        /* A ready node needs a record, or outliers.h would never pick it. */
        if (!n && is_ready && c->is_first_choice(c->ctx, c->nodes[i]))
            n = node_of(b, c->nodes[i], now_us);
        if (n)
            n->outlier.ready = true;
    }
}

/* Moves the node that outliers.h has picked to the front, and returns true, if that node suits the request. With very
 * many nodes it may not be among the candidates yet, and then replaces the last one. */
static bool take_drawn(struct balance *b, const struct balance_choice *c)
{
    const struct node_load *drawn = NULL;
    list_each (n, const struct node_load, outlier.link, &b->outliers.nodes) {
        /* A test call to an avoided node is rare, so it wins over the ordinary pick. */
        bool is_better = !drawn || n->outlier.avoided;
        if (n->outlier.ready && n->outlier.rank == OUTLIER_DRAWN && is_better)
            drawn = n;
    }
    uint32_t index = 0;
    while (drawn && index < c->nodes_count && !slice_eq(c->nodes[index], drawn->name))
        index++;
    if (!drawn || index == c->nodes_count || !c->is_first_choice(c->ctx, drawn->name))
        return false;
    uint32_t position = 0;
    while (position + 1 < c->candidates && c->order[position] != index)
        position++;
    c->order[position] = (uint16_t)index;
    move_candidate(c, position, 0);
    return true;
}

bool balance_avoids(struct balance *b, struct slice name)
{
    const struct node_load *n = node_find(b, name);
    return n && n->outlier.avoided;
}

/* Moves healthy first-choice nodes to the front, ahead of the avoided ones, and returns how many it has moved. It stops
 * after three, because a request will hardly try more. */
static uint32_t put_avoided_last(struct balance *b, const struct balance_choice *c)
{
    uint32_t sound = 0;
    bool replaces_first = balance_avoids(b, candidate_name(c, 0));
    for (uint32_t i = 0; i < c->candidates && sound < 3; i++) {
        struct slice name = candidate_name(c, i);
        if (balance_avoids(b, name))
            continue;
        if (!c->is_first_choice(c->ctx, name))
            break;
        move_candidate(c, i, sound++);
    }
    /* Pick the replacement at random, or the next node in the list would get all calls of the avoided one. */
    if (replaces_first && sound > 1)
        move_candidate(c, (uint32_t)(random_u64() % sound), 0);
    return sound;
}

/* Returns whether the first candidate is busy enough to compare it with the second. Calls of a quick function are sent
 * to the same node on purpose, so that one write carries them all (E-1631). They go elsewhere only if that node has
 * stalled. */
static bool is_worth_comparing(const struct node_load *first, const struct fun_config *fc, uint64_t now_us)
{
    if (!first || load_of(first) == 0)
        return false;
    return !node_selector_is_quick(fc) || now_us - first->progress_us >= STALL_US;
}

/* Returns whether n gives more errors than the other node. A node that fails at once has few running calls, and must
 * not win the comparison for that reason. Healthy nodes also return some errors, so the rates are compared. */
static bool errs_more(const struct node_load *n, const struct node_load *other)
{
    return n->has_erred && (!other->has_erred || n->errors > other->errors);
}

bool balance_errs_far_more(struct balance *b, struct slice name, struct slice other_name)
{
    const struct node_load *n = node_find(b, name);
    if (!n || !n->has_erred)
        return false;
    const struct node_load *other = node_find(b, other_name);
    return n->errors > (other ? other->errors : 0) + CLEAR_LEAD;
}

static void prefer_less_busy(const struct request *r, struct balance *b, const struct balance_choice *c)
{
    struct node_load *first = node_find(b, candidate_name(c, 0));
    if (!is_worth_comparing(first, c->fc, r->gw->o.timers->now_us))
        return;
    const struct node_load *second = node_find(b, candidate_name(c, 1));
    bool is_less_busy = !second || (load_of(second) < load_of(first) && !errs_more(second, first));
    if (!is_less_busy || !c->is_first_choice(c->ctx, candidate_name(c, 1)))
        return;
    move_candidate(c, 1, 0);
    first->was_passed_over = true;
}

void balance_order(struct request *r, const struct balance_choice *choice)
{
    struct gateway *gw = r->gw;
    struct function_load *f = choice->candidates > 1 ? function_of(gw, choice->fc) : NULL;
    if (!f)
        return;
    struct balance *b = &f->balance;
    uint32_t usable = choice->candidates;
    r->balancing.applies = true;
    if (gw->o.timers->now_us < b->watch_until_us || b->outliers.draws) {
        mark_ready(b, gw, choice);
        outliers_rank(&b->outliers, gw->o.timers->now_us, random_u64());
        usable = put_avoided_last(b, choice);
        if (take_drawn(b, choice))
            usable = 1;
        struct node_load *chosen = node_find(b, candidate_name(choice, 0));
        r->balancing.is_probe = chosen && chosen->outlier.avoided;
        if (chosen)
            outlier_chosen(&b->outliers, &chosen->outlier, gw->o.timers->now_us);
    }
    if (usable > 1 && choice->fc->choose_node_mode == CHOOSE_RANDOM)
        prefer_less_busy(r, b, choice);
}

/* ---- calls ---- */

static void count_answer(struct node_load *n, bool is_error)
{
    n->has_erred = is_error;
    n->errors = (n->errors * (RECENT_ANSWERS - 1) + (is_error ? ALL_ANSWERS : 0)) / RECENT_ANSWERS;
}

static struct slice asked_node(const struct request *r)
{
    return call_node_name(r, r->hook.asked - 1U);
}

void balance_note_asked(struct request *r)
{
    struct function_load *f = r->balancing.applies && r->hook.asked > 0 ? function_of(r->gw, r->fc) : NULL;
    struct node_load *n = f ? node_of(&f->balance, asked_node(r), r->gw->o.timers->now_us) : NULL;
    r->balancing.is_asking = n != NULL;
    if (n)
        n->asked++;
}

/* The request does not hold its function's record yet, so the record may have been freed or recreated since
 * balance_note_asked(). */
void balance_note_answered(struct request *r, enum question_end end)
{
    struct function_load *f = r->balancing.is_asking ? function_known(r->gw, r->fc) : NULL;
    struct node_load *n = f ? node_find(&f->balance, asked_node(r)) : NULL;
    r->balancing.is_asking = false;
    if (n && n->asked > 0)
        n->asked--;
    if (n && end == QUESTION_DECLINED) /* If the hook has agreed, the result of the function itself is counted later. */
        count_answer(n, true);
}

void balance_note_sent(struct request *r)
{
    uint64_t now_us = r->gw->o.timers->now_us;
    struct node_load *n =
        balance_watches(r) ? node_of(&r->admission.function->balance, call_node_now(r), now_us) : NULL;
    r->balancing.is_counted = n != NULL;
    if (n && n->running++ == 0)
        n->progress_us = now_us;
}

void balance_note_stopped(struct request *r)
{
    if (!r->balancing.is_counted)
        return;
    struct node_load *n = node_find(&r->admission.function->balance, call_node_now(r));
    assert_always(n && n->running > 0);
    r->balancing.is_counted = false;
    n->running--;
}

static void log_change(const struct function_load *f, struct node_load *n)
{
    if (n->outlier.avoided && !n->was_avoided)
        log_limited(LOG_WARNING, "request",
                    "a function fails on one node far more often than on others, which is avoided",
                    "function=%s node=%s failed_percent=%u hint=\"%s\"", log_text(f->name), log_text(n->name),
                    n->outlier.percent, "read that node's log");
    else if (!n->outlier.avoided && n->was_avoided)
        log_limited(LOG_INFO, "request", "a function's calls no longer avoid a node", "function=%s node=%s",
                    log_text(f->name), log_text(n->name));
    n->was_avoided = n->outlier.avoided;
}

void balance_judge(const struct request *r, enum node_verdict verdict)
{
    static const enum outlier_end ends[] = {[NODE_SUCCEEDED] = OUTLIER_SUCCESS,
                                            [NODE_REFUSED] = OUTLIER_SUCCESS,
                                            [NODE_FAILED] = OUTLIER_FAILURE,
                                            [NODE_TIMED_OUT] = OUTLIER_TIMEOUT,
                                            [NODE_UNJUDGED] = OUTLIER_NEUTRAL};
    struct function_load *f = r->admission.function;
    struct node_load *n = balance_watches(r) ? node_find(&f->balance, call_node_now(r)) : NULL;
    if (!n)
        return;
    uint64_t now_us = r->gw->o.timers->now_us;
    n->timeouts = verdict == NODE_TIMED_OUT ? n->timeouts + 1 : 0;
    if (verdict != NODE_TIMED_OUT) {
        n->progress_us = now_us;
        n->was_passed_over = false;
    }
    if (verdict != NODE_UNJUDGED)
        count_answer(n, verdict != NODE_SUCCEEDED);
    if (!r->balancing.applies)
        return;
    if (verdict == NODE_FAILED || verdict == NODE_TIMED_OUT)
        f->balance.watch_until_us = now_us + WATCH_US;
    const struct outlier_attempt attempt = {ends[verdict], asker_client(r->asker), r->tries.called_us};
    outlier_ended(&f->balance.outliers, &n->outlier, &attempt, now_us);
    if (n->outlier.avoided != n->was_avoided)
        log_change(f, n);
}

/* Returns whether the node seems to hang, although it is not marked as avoided. Less busy nodes may take over its calls
 * before enough of them have failed for outliers.h to notice. */
static bool seems_to_hang(const struct balance *b, const struct node_load *n)
{
    if (n->timeouts < STARVED_TIMEOUTS || !n->was_passed_over || n->running == 0)
        return false;
    list_each (other, const struct node_load, outlier.link, &b->outliers.nodes)
        if (other->outlier.ready && !other->has_erred)
            return true;
    return false;
}

bool balance_next_avoided(struct balance *b, uint64_t now_us, size_t *pos, struct avoided_view *v)
{
    if (b->watch_until_us == 0)
        return false;
    if (*pos == 0)
        outliers_review(&b->outliers, now_us);
    for (const struct node_load *n; (n = map_next(&b->nodes, pos, NULL)) != NULL;) {
        if (n->outlier.ready && (n->outlier.avoided || seems_to_hang(b, n))) {
            v->node = n->name;
            v->percent = n->outlier.avoided ? n->outlier.percent : 100;
            return true;
        }
    }
    return false;
}
