/*
 * config_pull.c: one service's pull, a state machine per service:
 *
 *   IDLE -> VERSION -> CONFIGS -> MODULES -> STORING -> (OTHERS -> KEEPING)* -> REMOVING -> IDLE
 *
 * VERSION is left out when the service has no version function, and ends the round when the version is the stored one.
 * A call that fails goes to the service's next node; when all have failed, the round has. Every module that the configs
 * name is checked once (S-057), many at a time. Storing takes a few configs per turn of the loop.
 *
 * What one node says is added at once and removed with care, since a node that starts, or still runs an older release,
 * may offer less than the service has: when something is missing the other nodes are asked whether they offer it, and
 * only what two rounds some seconds apart have missed is removed (S-058). A node that has just come up is asked first,
 * as it may bring something new, and again soon while it answers badly, since its application may still be starting.
 *
 * A version says nothing about nodes, and FunConfigs often name the node that delivers them. So the version and the list
 * stored last count only while that node serves; when it leaves, another one is asked at once (N-048).
 *
 * This file begins and ends the rounds. pull_ask.c, pull_modules.c and pull_store.c have the states in between.
 *
 * Invariants: in IDLE the timer runs for the next round; a call in flight belongs to the current round, since whatever
 * ends a round cancels its calls first, so no result is ever stale.
 *
 * A round has no limit of its own, only its calls have (want of S-052). A failed round takes nothing away: the
 * functions of a service whose nodes are down stay.
 */
#include "config_pull.h"
#include "pull_nodes.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/backoff.h"
#include "base/log.h"
#include "cluster/discovery/node_pattern.h"
#include "functions/rules/telemetry.h"

enum {
    LIST_MAX = 32 * 1024 * 1024, /* bytes of one service's configs */
    YOUNG_TRIES = 7              /* in the first minute of a node */
};

/* Membership comes first: to ask whether a node is up makes the gateway look for it. */
static bool serves(const struct pulled_service *s, struct slice node)
{
    return node_set_find(s->nodes, node) < s->nodes->count && offer_store_node_serves(s->o->store, node);
}

bool pull_source_has_left(const struct pulled_service *s)
{
    return s->source[0] && !serves(s, slice_str(s->source));
}

/* ---- the end of a round ---- */

void pull_release_list(struct pulled_service *s)
{
    for (uint32_t i = 0; i < s->modules_count; i++)
        free(s->modules[i].reason);
    free(s->modules);
    s->modules = NULL;
    s->modules_count = s->modules_done = 0;
    export_waiter_cancel(&s->waiter);
    map_fini(&s->module_by_name);
    buf_shrink(&s->list, 0);
}

/* After this no callback comes, so the memory that tags and owners point to may go. */
static void cancel_calls(struct pulled_service *s)
{
    const struct call_ops *call = &s->o->store->call;
    if (s->call != HANDLE_NONE)
        call->cancel(call->ctx, s->call);
    s->call = HANDLE_NONE;
}

void pull_step_in(struct pulled_service *s, uint64_t ms)
{
    /* Without memory for a timer the service would never be pulled again, and say nothing. */
    int rc = timer_arm_in(s->o->timers, &s->timer, ms * 1000);
    assert_always(rc == BG_OK);
}

uint64_t pull_second_look_ms(const struct pulled_service *s)
{
    return s->o->pull_interval_ms < PULL_DOUBT_MS ? s->o->pull_interval_ms : PULL_DOUBT_MS;
}

/* S-050: nodes that are away are tried less and less, as they are asked at once when they come up. Who is there but has
 * nothing good to say has perhaps just booted. */
static uint64_t next_pull_ms(const struct pulled_service *s)
{
    uint64_t interval = s->o->pull_interval_ms;
    if (s->newcomer[0] || (s->failures > 0 && s->answered))
        return backoff_pause(PULL_YOUNG_MS, s->young, interval);
    if (s->failures > 0)
        return backoff_pause(interval, s->failures, PULL_BACKOFF_MAX_MS);
    return s->doubt ? pull_second_look_ms(s) : interval;
}

/* The only way back to IDLE. */
static void end_round(struct pulled_service *s)
{
    uint64_t ms = s->again || (s->came_up && s->newcomer[0]) ? 0 : next_pull_ms(s);
    cancel_calls(s);
    pull_release_list(s);
    node_set_free(s->asked);
    s->asked = NULL;
    s->replacing = s->replacing && s->again && pull_source_has_left(s);
    s->state = PULL_IDLE;
    s->tried_once = true;
    s->again = s->came_up = false;
    s->young += s->newcomer[0] || s->failures > 0;
    if (s->young >= YOUNG_TRIES)
        s->newcomer[0] = '\0';
    /* Also a next round that is due now goes by the timer, so that rounds do not pile up on the stack. */
    pull_step_in(s, ms);
}

/* O-022, O-023: of each round, be it good or not. count: functions stored. */
static void tell_began(struct pulled_service *s)
{
    struct telemetry *t = s->o->store->telemetry;
    struct buf *b = telemetry_begin(t, TELEMETRY_PULL_START);
    s->began_us = telemetry_wants(t, TELEMETRY_PULL_STOP) ? clock_now_us() : 0;
    if (!b)
        return;
    telemetry_put_system_time(b);
    term_put_map(b, 1);
    telemetry_put_text(b, "service", s->config.service);
    telemetry_end(t);
}

static void tell_ended(const struct pulled_service *s, uint32_t count, bool failed)
{
    struct telemetry *t = s->o->store->telemetry;
    struct buf *b = s->began_us ? telemetry_begin(t, TELEMETRY_PULL_STOP) : NULL;
    if (!b)
        return;
    uint64_t now = clock_now_us();
    term_put_map(b, 2);
    term_put_atom(b, "duration_us");
    term_put_uint(b, now - s->began_us);
    term_put_atom(b, "count");
    term_put_uint(b, count);
    term_put_map(b, 2);
    telemetry_put_text(b, "service", s->config.service);
    term_put_atom(b, "version");
    struct slice version = buf_slice(s->new_version.len ? &s->new_version : &s->version);
    if (failed || version.len == 0)
        term_put_atom(b, "nil");
    else
        term_put_raw(b, version);
    telemetry_end(t);
}

void pull_fail(struct pulled_service *s)
{
    s->failures++;
    s->refused_since_us = !s->answered ? 0 : s->refused_since_us ? s->refused_since_us : s->o->timers->now_us;
    metric_inc(s->o->store->metrics, METRIC_PULL_FAILURES);
    memcpy(s->last_error, s->logged_error, sizeof(s->last_error));
    memcpy(s->last_error_in_full, s->error, sizeof(s->last_error_in_full));
    telemetry_tell_config_error(s->o->store->telemetry, TELEMETRY_PULL_ERROR, s->config.service, "unavailable", s->error);
    bool is_expected = s->o->closing && *s->o->closing;
    enum log_level level = !is_expected && (s->failures & (s->failures - 1)) == 0 ? LOG_WARNING : LOG_DEBUG;
    log_write(level, "config", "functions not pulled",
                "service=%s reason=%s failures=%u kept=%zu retry_in_ms=%llu hint=\"%s\"", log_text(s->config.service),
                log_text(slice_str(s->logged_error)), s->failures, config_db_source_count(s->o->store->db, s->config.service),
                (unsigned long long)next_pull_ms(s), pull_hint(s));
    log_debug("config", "why functions were not pulled", "service=%s reason=%s", log_text(s->config.service),
              log_long_text(slice_str(s->error)));
    tell_ended(s, 0, true);
    end_round(s);
}

void pull_succeed(struct pulled_service *s, uint32_t stored)
{
    tell_ended(s, stored, false);
    s->failures = 0;
    s->last_error[0] = s->last_error_in_full[0] = '\0';
    s->pulled_at_us = s->o->timers->now_us;
    if (!s->newcomer[0])
        s->young = 0;
    end_round(s);
}

void pull_delivered(struct pulled_service *s)
{
    slice_cstr(pull_node(s), s->delivered_by, sizeof(s->delivered_by));
    if (slice_is(pull_node(s), s->newcomer))
        s->newcomer[0] = '\0';
}

void pull_unchanged(struct pulled_service *s, const char *by)
{
    log_debug("config", "functions unchanged", "service=%s node=%s by=%s", log_text(s->config.service),
              log_text(pull_node(s)), by);
    pull_delivered(s);
    pull_succeed(s, 0);
}

/* ---- life ---- */

enum { STARTING_POLL_US = 100 * 1000 };

/* Who has answered before does so again, unless somebody may bring something new. Nodes that are starting come later, and
 * those that are stopping, away (N-049) or outdated (W-2655) last. NULL without memory. */
static struct node_set *nodes_in_order(struct pulled_service *s)
{
    const struct node_set *all = s->nodes;
    uint32_t first = node_set_find(all, slice_str(s->newcomer[0] ? s->newcomer : s->delivered_by));
    bool has_current = pull_source_is_current(s);
    struct node_set *order = node_set_new(s->config.service);
    if (order && !pull_preference_put(s, order)) {
        node_set_free(order);
        return NULL;
    }
    for (uint32_t i = 0; order && i < 3 * all->count; i++) {
        struct slice node = all->nodes[(first + i) % all->count];
        bool its_turn = i < all->count ? call_node_ready(&s->o->store->call, node)
                                       : i >= 2 * all->count || offer_store_node_serves(s->o->store, node);
        its_turn = its_turn && (i >= 2 * all->count || !has_current || !pull_is_outdated(s, node));
        if (its_turn && (s->is_listed_in_file || pull_allows(s->o, node)) && node_set_add(order, node) != BG_OK) {
            node_set_free(order);
            return NULL;
        }
    }
    return order;
}

static void fail_without_nodes(struct pulled_service *s)
{
    s->error_kind = CALL_NODEDOWN;
    const char *why = s->nodes->count > 0 ? "pull.node_allowlist has none of its nodes"
                      : s->nodes_function ? "its nodes function has named no node"
                                          : "no matching node has the function";
    snprintf(s->error, sizeof(s->error), "%s", s->asked ? why : "out of memory");
    memcpy(s->logged_error, s->error, sizeof(s->error));
    pull_fail(s);
}

static void start_round(struct pulled_service *s)
{
    uint64_t wait_us = pull_preference_wait_us(s);
    if (wait_us > 0) {
        pull_step_in(s, wait_us / 1000 + 1);
        return;
    }
    metric_inc(s->o->store->metrics, METRIC_PULL_ROUNDS);
    tell_began(s);
    if (!serves(s, slice_str(s->newcomer)))
        s->newcomer[0] = '\0';
    s->asked = nodes_in_order(s);
    s->search = (struct node_search){0};
    s->others_asked = 0;
    s->args.turned = s->version_args.turned = s->answered = false;
    s->forced = s->again_forced;
    s->again_forced = false;
    s->error[0] = '\0';
    buf_reset(&s->new_version);
    if (s->forced)
        buf_reset(&s->version);
    if (!s->asked || s->asked->count == 0)
        fail_without_nodes(s);
    else if (s->config.version_module.len > 0 && s->config.version_function.len > 0)
        pull_ask_version(s);
    else
        pull_ask_configs(s);
}

/* What the timer means depends on the state that it was armed in. */
static void on_timer(struct timer *t)
{
    struct pulled_service *s = container_of(t, struct pulled_service, timer);
    if (s->state == PULL_IDLE)
        start_round(s);
    else if (s->state == PULL_MODULES)
        pull_modules_check(&s->waiter);
    else
        pull_store_go_on(s);
}

void pulled_service_pull(struct pulled_service *s, bool force)
{
    s->again_forced = s->again_forced || force;
    if (s->state != PULL_IDLE) {
        s->again = true;
        return;
    }
    timer_disarm(s->o->timers, &s->timer);
    start_round(s);
}

/* N-0491: FunConfigs may name only the node that delivers them, so one that is still starting must not take the place of
 * one that has started. Returns whether the pull from it is put off. */
static bool waits_for_start(struct pulled_service *s, struct slice node)
{
    struct slice source = slice_str(s->source);
    if (call_node_ready(&s->o->store->call, node) || !serves(s, source) || !call_node_ready(&s->o->store->call, source))
        return false;
    slice_cstr(node, s->starting, sizeof(s->starting));
    return timer_arm_in(s->o->timers, &s->starting_timer, STARTING_POLL_US) == BG_OK;
}

/* A running round is left alone: it may be asking that node. */
static void ask_first(struct pulled_service *s, struct slice node)
{
    if (waits_for_start(s, node))
        return;
    pull_preference_promote(s, node);
    slice_cstr(node, s->newcomer, sizeof(s->newcomer));
    s->young = 0;
    if (s->state == PULL_IDLE)
        pulled_service_pull(s, false);
    else
        s->came_up = true;
}

void pulled_service_node_comes(struct pulled_service *s, struct slice node)
{
    if (s->state == PULL_IDLE && !timer_armed(&s->timer))
        return; /* it is being added, and has nodes that are up already */
    pull_note_link(s, node);
    bool is_news = !pull_preference_ignores(s, node);
    pull_note_loss(s, node, false);
    if (is_news)
        ask_first(s, node);
    else
        pulled_service_pull(s, false);
}

static void on_node(void *owner, struct slice node)
{
    pulled_service_node_comes(owner, node);
}

static void on_starting_timer(struct timer *t)
{
    struct pulled_service *s = container_of(t, struct pulled_service, starting_timer);
    char node[PULL_NAME_MAX];
    memcpy(node, s->starting, sizeof(node));
    if (serves(s, slice_str(node)))
        ask_first(s, slice_str(node));
}

bool pulled_service_has_node(const struct pulled_service *s)
{
    for (uint32_t i = 0; i < s->nodes->count; i++)
        if (offer_store_node_serves(s->o->store, s->nodes->nodes[i]))
            return true;
    return false;
}

/* The functions of a pushed service that was not pulled yet may come from any of its nodes. A round that is under way may be
 * about to store those of the node that leaves. Without another node there is nobody to ask until one comes up. */
void pulled_service_node_leaves(struct pulled_service *s, struct slice node)
{
    bool pushed_there = !s->source[0] && s->config.start == PULL_PUSHED && node_set_find(s->nodes, node) < s->nodes->count;
    bool being_asked = s->state != PULL_IDLE && slice_eq(node, pull_node(s));
    pull_note_loss(s, node, true);
    if (!(slice_is(node, s->source) || pushed_there || being_asked) || !pulled_service_has_node(s))
        return;
    s->replacing = true;
    pulled_service_pull(s, false);
}

void pulled_service_pull_in(struct pulled_service *s, uint64_t ms)
{
    assert_always(s->state == PULL_IDLE);
    pull_step_in(s, ms);
}

/* Copied whole, so that status can show the list, and taken apart once for the calls. */
static bool copy_args(struct arena *a, struct slice list, struct slice *copy, struct call_args *args)
{
    *copy = arena_copy(a, list.len > 0 ? list : SLICE_LIT("\x6a")); /* NIL_EXT */
    return copy->ptr && fun_config_args(a, *copy, &args->terms, &args->count) == BG_OK;
}

static bool copy_config(struct pulled_service *s, const struct service_config *from)
{
    struct service_config *to = &s->config;
    struct arena *a = &s->memory;
    to->start = from->start;
    to->is_stale = from->is_stale;
    to->required = from->required;
    to->service = arena_copy(a, from->service);
    to->nodes_function = arena_copy(a, from->nodes_function);
    to->module = arena_copy(a, from->module);
    to->function = arena_copy(a, from->function);
    to->version_module = arena_copy(a, from->version_module);
    to->version_function = arena_copy(a, from->version_function);
    return to->service.ptr && to->nodes_function.ptr && to->module.ptr && to->function.ptr && to->version_module.ptr &&
           to->version_function.ptr && copy_args(a, from->args, &to->args, &s->args) &&
           copy_args(a, from->version_args, &to->version_args, &s->version_args);
}

/* Only the operator may write patterns: one that a node has pushed names no node. */
static bool copy_nodes(struct pulled_service *s, const struct service_config *from)
{
    struct function_nodes *f = &s->supporters;
    *f = (struct function_nodes){.exports = s->o->exports, .timers = s->o->timers, .module = s->config.module,
                                 .function = s->config.function, .usable = on_node, .owner = s};
    char **entries = calloc(from->nodes_count + 1, sizeof(*entries));
    if (!entries)
        return false;
    bool good = function_nodes_init(f, from->service) == BG_OK;
    uint32_t count = 0;
    for (uint32_t i = 0; good && i < from->nodes_count; i++)
        if (from->start != PULL_PUSHED || !node_is_pattern(from->nodes[i]))
            good = (entries[count++] = slice_dup(from->nodes[i])) != NULL;
    if (good && from->nodes_function.len > 0)
        good = (s->nodes_function = pull_nodes_new(s->o, from, entries, count, f)) != NULL;
    else
        good = good && function_nodes_replace(f, entries, count) == BG_OK;
    while (count > 0)
        free(entries[--count]);
    free(entries);
    s->nodes = f->nodes;
    s->is_listed_in_file = from->start != PULL_PUSHED && from->added_by.len == 0 && !s->nodes_function;
    return good;
}

struct pulled_service *pulled_service_new(const struct config_puller_options *o, const struct service_config *config)
{
    struct pulled_service *s = calloc(1, sizeof(*s));
    if (!s)
        return NULL;
    s->o = o;
    s->timer.fn = on_timer;
    s->waiter.fn = pull_modules_check;
    s->starting_timer.fn = on_starting_timer;
    arena_init(&s->memory);
    map_init(&s->module_by_name);
    buf_init(&s->new_version, PULL_VERSION_MAX);
    buf_init(&s->version, PULL_VERSION_MAX);
    buf_init(&s->list, LIST_MAX);
    if (copy_config(s, config) && copy_nodes(s, config) && pull_seen_init(s))
        return s;
    pulled_service_free(s);
    return NULL;
}

void pulled_service_free(struct pulled_service *s)
{
    if (!s)
        return;
    timer_disarm(s->o->timers, &s->timer);
    timer_disarm(s->o->timers, &s->starting_timer);
    cancel_calls(s);
    pull_release_list(s);
    buf_fini(&s->new_version);
    buf_fini(&s->version);
    buf_fini(&s->list);
    node_set_free(s->asked);
    pull_preference_end(s);
    free(s->seen);
    pull_nodes_free(s->nodes_function);
    function_nodes_fini(&s->supporters);
    arena_fini(&s->memory);
    free(s);
}
