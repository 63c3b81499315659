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
#include <time.h>

#include "base/backoff.h"
#include "base/log.h"
#include "cluster/discovery/node_pattern.h"
#include "functions/rules/telemetry.h"
#include "functions/services/function_check.h"

enum {
    LIST_MAX = 32 * 1024 * 1024, /* bytes of one service's configs */
    VERSION_MAX = 4096,
    MODULES_MAX = 4096,
    MODULES_AT_ONCE = 32,
    STORE_AT_ONCE = 256,
    BUSY_RETRY_MS = 100,
    INSPECT_MAX = 120,
    YOUNG_TRIES = 7 /* in the first minute of a node */
};

static void ask_version(struct pulled_service *s);
static void look_for_missing(struct pulled_service *s);
static void ask_configs(struct pulled_service *s);
static void check_modules(struct pulled_service *s);

/* ---- texts ---- */

static uint32_t node_index(const struct pulled_service *s)
{
    return node_search_index(s->asked, &s->search);
}

static struct slice node_now(const struct pulled_service *s)
{
    return s->asked->nodes[node_index(s)];
}

/* Membership comes first: to ask whether a node is up makes the gateway look for it. */
static bool serves(const struct pulled_service *s, struct slice node)
{
    return node_set_find(s->nodes, node) < s->nodes->count && s->o->call.node_up(s->o->call.ctx, node);
}

static bool source_has_left(const struct pulled_service *s)
{
    return s->source[0] && !serves(s, slice_str(s->source));
}

/* Appends Elixir's inspect of an atom. */
static void inspect_atom(struct slice name, struct buf *out)
{
    struct buf term;
    buf_init(&term, 2048);
    term_put_atom_slice(&term, name);
    if (buf_ok(&term))
        term_inspect(buf_slice(&term), out, INSPECT_MAX);
    buf_fini(&term);
}

/* Why a call failed, as the library prints the reason of a badrpc. */
static void inspect_outcome(enum term_shown how, enum call_outcome outcome, struct slice value, struct buf *out)
{
    static const char *const constant[] = {
        [CALL_TIMEOUT] = ":timeout", [CALL_NODEDOWN] = ":nodedown", [CALL_UNREAD] = ":unread", [CALL_BUSY] = ":busy",
        [CALL_CONNECTING] = ":nodedown", [CALL_ABSENT] = ":undef"};
    if ((size_t)outcome < ARRAY_SIZE(constant) && constant[outcome]) {
        buf_puts(out, constant[outcome]);
        return;
    }
    if (outcome == CALL_EXIT)
        buf_puts(out, "{:EXIT, ");
    if (value.len > 0)
        term_inspect_as(how, value, out, INSPECT_MAX);
    if (outcome == CALL_EXIT)
        buf_putc(out, '}');
}

static void put_error(const struct pulled_service *s, const char *what, enum term_shown how, struct slice value,
                      char error[PULL_ERROR_MAX])
{
    struct buf b;
    buf_init(&b, PULL_ERROR_MAX - 1);
    buf_printf(&b, "%.*s: %s", (int)node_now(s).len, node_now(s).ptr, what);
    inspect_outcome(how, s->error_kind, value, &b);
    slice_cstr(buf_slice(&b), error, PULL_ERROR_MAX);
    buf_fini(&b);
}

static bool is_away(enum call_outcome outcome)
{
    return outcome == CALL_NODEDOWN || outcome == CALL_CONNECTING;
}

/* What a node has answered says more than that another one is away. */
static void set_error(struct pulled_service *s, const char *what, enum call_outcome outcome, struct slice value)
{
    if (s->error[0] && is_away(outcome) && !is_away(s->error_kind))
        return;
    s->error_kind = outcome;
    put_error(s, what, TERM_SHOWN, value, s->error);
    put_error(s, what, TERM_SHOWN_SHAPE, value, s->logged_error);
}

/* What the operator can do about it. */
static const char *hint(const struct pulled_service *s)
{
    switch (s->error_kind) {
    case CALL_RETURN:
        return "the function must return {:ok, list of FunConfig}, and not too many";
    case CALL_EXIT:
    case CALL_ABSENT:
        return "is its application still starting? Else the function does not exist or raised: check module, function and "
               "args, and the node's own log";
    case CALL_TIMEOUT:
        return "the function took longer than the pull timeout";
    case CALL_NODEDOWN:
    case CALL_CONNECTING:
        if (s->supporters.listed->patterns_count > 0)
            return "no connected node both matches and has the supporter: see beamgate ctl nodes, and "
                   "check module and function";
        return "start the node or correct its name; it is asked at once when it comes up";
    case CALL_BUSY:
        return "the call did not reach the node: the link was lost or is full, or the node is at its process limit";
    case CALL_UNREAD:
        return "the node's answer was too large or could not be read";
    default:
        return "the node answered with an error of its own";
    }
}

/* ---- the end of a round ---- */

/* Lists can be large and pulls are rare: nothing is kept between rounds. */
static void release_round(struct pulled_service *s)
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
    const struct call_ops *call = &s->o->call;
    if (s->call != HANDLE_NONE)
        call->cancel(call->ctx, s->call);
    s->call = HANDLE_NONE;
}

/* The next step, or the next round, by the timer. */
static void step_in(struct pulled_service *s, uint64_t ms)
{
    /* Without memory for a timer the service would never be pulled again, and say nothing. */
    int rc = timer_arm_in(s->o->timers, &s->timer, ms * 1000);
    assert_always(rc == BG_OK);
}

/* S-058. */
static uint64_t second_look_ms(const struct pulled_service *s)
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
    return s->doubt ? second_look_ms(s) : interval;
}

/* The only way back to IDLE. */
static void end_round(struct pulled_service *s)
{
    uint64_t ms = s->again || (s->came_up && s->newcomer[0]) ? 0 : next_pull_ms(s);
    cancel_calls(s);
    release_round(s);
    node_set_free(s->asked);
    s->asked = NULL;
    s->replacing = s->replacing && s->again && source_has_left(s);
    s->state = PULL_IDLE;
    s->tried_once = true;
    s->again = s->came_up = false;
    s->young += s->newcomer[0] || s->failures > 0;
    if (s->young >= YOUNG_TRIES)
        s->newcomer[0] = '\0';
    /* Also a next round that is due now goes by the timer, so that rounds do not pile up on the stack. */
    step_in(s, ms);
}

/* O-022, O-023: of each round, be it good or not. count: functions stored. */
static void tell_began(struct pulled_service *s)
{
    struct telemetry *t = s->o->telemetry;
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
    struct telemetry *t = s->o->telemetry;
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

/* Said the first time, the second, the fourth and so on: a starting node is asked often. */
static void fail_round(struct pulled_service *s)
{
    s->failures++;
    s->refused_since_us = !s->answered ? 0 : s->refused_since_us ? s->refused_since_us : s->o->timers->now_us;
    metric_inc(s->o->metrics, METRIC_PULL_FAILURES);
    memcpy(s->last_error, s->error, sizeof(s->last_error));
    telemetry_tell_config_error(s->o->telemetry, TELEMETRY_PULL_ERROR, s->config.service, "unavailable", s->error);
    bool is_expected = s->o->closing && *s->o->closing;
    enum log_level level = !is_expected && (s->failures & (s->failures - 1)) == 0 ? LOG_WARNING : LOG_DEBUG;
    log_write(level, "config", "functions not pulled",
                "service=%s reason=%s failures=%u kept=%zu retry_in_ms=%llu hint=\"%s\"", log_text(s->config.service),
                log_text(slice_str(s->logged_error)), s->failures, config_db_source_count(s->o->db, s->config.service),
                (unsigned long long)next_pull_ms(s), hint(s));
    log_debug("config", "why functions were not pulled", "service=%s reason=%s", log_text(s->config.service),
              log_long_text(slice_str(s->error)));
    tell_ended(s, 0, true);
    end_round(s);
}

static void succeed(struct pulled_service *s, uint32_t stored)
{
    tell_ended(s, stored, false);
    s->failures = 0;
    s->last_error[0] = '\0';
    s->pulled_at_us = s->o->timers->now_us;
    if (!s->newcomer[0])
        s->young = 0;
    end_round(s);
}

/* The node whose turn it is has said all that it has. */
static void delivered(struct pulled_service *s)
{
    slice_cstr(node_now(s), s->delivered_by, sizeof(s->delivered_by));
    if (slice_is(node_now(s), s->newcomer))
        s->newcomer[0] = '\0';
}

/* At debug level: this is what nearly every round comes to. */
static void unchanged(struct pulled_service *s, const char *by)
{
    log_debug("config", "functions unchanged", "service=%s node=%s by=%s", log_text(s->config.service),
              log_text(node_now(s)), by);
    delivered(s);
    succeed(s, 0);
}

/* ---- calls to the node whose turn it is ---- */

/* HANDLE_NONE when it cannot be sent. */
static handle_t send_to(struct pulled_service *s, struct slice node, struct slice module, struct slice function,
                        const struct call_args *args, call_done_fn *done, enum call_outcome *why)
{
    const struct call_ops *call = &s->o->call;
    struct buf *b = call->begin(call->ctx, node, module, function, args->count + args->named, why);
    if (!b)
        return HANDLE_NONE;
    *why = CALL_BUSY;
    buf_add_slice(b, args->terms);
    if (args->named)
        term_put_atom_slice(b, s->o->self);
    return call->commit(call->ctx, (uint64_t)s->o->pull_timeout_ms * 1000, done, s, 0);
}

/* Returns 0 if the call is on its way, as a node_cost_fn does. Otherwise it sets the error. */
static uint64_t send_call(struct pulled_service *s, uint32_t index, struct slice module, struct slice function,
                          const struct call_args *args, call_done_fn *done)
{
    enum call_outcome why = CALL_NODEDOWN;
    s->call = send_to(s, s->asked->nodes[index], module, function, args, done, &why);
    if (s->call != HANDLE_NONE)
        return 0;
    set_error(s, "", why, SLICE_NONE);
    s->args.turned = s->version_args.turned = false;
    return NODE_UNUSABLE;
}

/* AshPhoenixGenApi pushes functions that take one argument, the caller's name, with an empty list of arguments (K-032):
 * then the same node is asked the other way. True when that is worth trying. */
static bool other_arity(const struct pulled_service *s, struct call_args *args, enum call_outcome outcome,
                        struct slice reason)
{
    struct term_reader r = term_reader(reason);
    uint32_t arity;
    if (s->config.start != PULL_PUSHED || args->count > 0 || args->turned || outcome != CALL_EXIT ||
        term_read_tagged(&r, "undef", &arity) != BG_OK)
        return false;
    args->named = !args->named;
    args->turned = true;
    return true;
}

static void next_node(struct pulled_service *s)
{
    s->search.passed++;
    s->args.turned = s->version_args.turned = false;
}

/* What the last full pull stored is all there still, and so is its node. */
static bool store_intact(const struct pulled_service *s)
{
    return !s->forced && config_db_losses(s->o->db) == s->losses && !source_has_left(s);
}

static void on_version(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct pulled_service *s = owner;
    (void)tag;
    s->call = HANDLE_NONE;
    s->answered = s->answered || outcome != CALL_NODEDOWN;
    if (outcome != CALL_RETURN) {
        set_error(s, "version: ", outcome, value);
        if (!other_arity(s, &s->version_args, outcome, value))
            next_node(s);
        ask_version(s);
        return;
    }
    if (s->settled && s->version.len > 0 && term_equal(value, buf_slice(&s->version)) && store_intact(s)) {
        unchanged(s, "version");
        return;
    }
    if (value.len <= VERSION_MAX)
        buf_add_slice(&s->new_version, value);
    /* The node that told its version is the one to ask for the configs of that version. */
    s->search = (struct node_search){.first = node_index(s)};
    ask_configs(s);
}

static uint64_t try_version(void *ctx, uint32_t index)
{
    struct pulled_service *s = ctx;
    return send_call(s, index, s->config.version_module, s->config.version_function, &s->version_args, on_version);
}

/* S-055: when no node tells its version, a full pull is tried all the same. */
static void ask_version(struct pulled_service *s)
{
    s->state = PULL_VERSION;
    if (node_set_choose(s->asked, &s->search, try_version, s))
        return;
    s->search.passed = 0;
    ask_configs(s);
}

/* ---- the list ---- */

/* The List of {ok, List}. */
static bool ok_list(struct slice value, struct slice *list)
{
    struct term_reader r = term_reader(value);
    uint32_t arity;
    if (term_read_tagged(&r, "ok", &arity) != BG_OK || arity != 2 || term_skip(&r, list) != BG_OK)
        return false;
    r = term_reader(*list);
    enum term_kind kind = term_peek(&r);
    return kind == TERM_LIST || kind == TERM_NIL;
}

/* False, with the error set, when the answer is no list that can be taken. */
static bool accept_list(struct pulled_service *s, struct slice value)
{
    struct slice list;
    if (!ok_list(value, &list)) {
        set_error(s, "unexpected result: ", CALL_RETURN, value);
        return false;
    }
    buf_reset(&s->list);
    buf_add_slice(&s->list, list);
    if (!buf_ok(&s->list))
        set_error(s, "more than 32 MiB of configs", CALL_RETURN, SLICE_NONE);
    return buf_ok(&s->list);
}

/* Notes every distinct module that the list names. 0, BG_ELIMIT, BG_ENOMEM. */
static int collect_modules(struct pulled_service *s)
{
    struct term_reader r = term_reader(buf_slice(&s->list));
    uint32_t n;
    struct slice item, module;
    if (term_read_list(&r, &n) != BG_OK)
        return BG_EINVAL;
    s->modules = calloc(n < MODULES_MAX ? n + 1 : MODULES_MAX, sizeof(*s->modules));
    if (!s->modules)
        return BG_ENOMEM;
    for (uint32_t i = 0; i < n && term_skip(&r, &item) == BG_OK; i++) {
        if (!config_offer_module(item, &module) || map_get(&s->module_by_name, module))
            continue;
        if (s->modules_count == MODULES_MAX)
            return BG_ELIMIT;
        struct pull_module *m = &s->modules[s->modules_count++];
        m->name = module;
        if (map_put(&s->module_by_name, module, m) != BG_OK)
            return BG_ENOMEM;
    }
    return BG_OK;
}

/* 0 is kept for "unknown". */
static uint64_t list_hash(const struct pulled_service *s)
{
    uint64_t h = hash_bytes(s->list.data, s->list.len);
    return h ? h : 1;
}

/* Only once what it stands for is in the store. */
static void keep_version(struct pulled_service *s)
{
    if (s->new_version.len == 0)
        return;
    buf_reset(&s->version);
    buf_add_slice(&s->version, buf_slice(&s->new_version));
}

/* A service without a version function sends the same list each time: comparing is cheaper than compiling. */
static void take_list(struct pulled_service *s)
{
    if (list_hash(s) == s->list_hash && store_intact(s)) {
        keep_version(s);
        s->settled = true;
        unchanged(s, "content");
        return;
    }
    int rc = collect_modules(s);
    if (rc == BG_OK) {
        s->state = PULL_MODULES;
        s->modules_mark = node_exports_mark(s->o->exports);
        check_modules(s);
        return;
    }
    set_error(s, rc == BG_ELIMIT ? "more than 4096 modules" : "out of memory", CALL_RETURN, SLICE_NONE);
    fail_round(s);
}

static void on_configs(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct pulled_service *s = owner;
    (void)tag;
    s->call = HANDLE_NONE;
    s->answered = s->answered || outcome != CALL_NODEDOWN;
    if (outcome == CALL_RETURN && accept_list(s, value)) {
        take_list(s);
        return;
    }
    if (outcome != CALL_RETURN)
        set_error(s, "", outcome, value);
    if (!other_arity(s, &s->args, outcome, value))
        next_node(s);
    ask_configs(s);
}

static uint64_t try_configs(void *ctx, uint32_t index)
{
    struct pulled_service *s = ctx;
    return send_call(s, index, s->config.module, s->config.function, &s->args, on_configs);
}

static void ask_configs(struct pulled_service *s)
{
    s->state = PULL_CONFIGS;
    if (!node_set_choose(s->asked, &s->search, try_configs, s))
        fail_round(s);
}

/* ---- modules ---- */

/* The texts of S-057. verdict: the reason why the module could not be verified, or NULL: it is not loaded. */
static void refuse_module(struct pulled_service *s, struct pull_module *m, const struct buf *verdict)
{
    struct buf b;
    buf_init(&b, FUN_CONFIG_REASON_MAX);
    buf_puts(&b, verdict ? "cannot verify module " : "module ");
    inspect_atom(m->name, &b);
    buf_puts(&b, verdict ? " on node " : " not loaded on node ");
    inspect_atom(node_now(s), &b);
    if (verdict) {
        buf_puts(&b, ": ");
        buf_add_slice(&b, buf_slice(verdict));
    }
    m->reason = slice_dup(buf_slice(&b));
    buf_fini(&b);
}

static void cannot_verify(struct pulled_service *s, struct pull_module *m, enum call_outcome outcome,
                          struct slice value)
{
    struct buf why;
    buf_init(&why, FUN_CONFIG_REASON_MAX);
    inspect_outcome(TERM_SHOWN_SHAPE, outcome, value, &why);
    refuse_module(s, m, &why);
    buf_fini(&why);
}

/* The node went away in the midst of the checks: the next one is asked for its own list. */
static void node_lost(struct pulled_service *s)
{
    set_error(s, "", CALL_NODEDOWN, SLICE_NONE);
    release_round(s);
    next_node(s);
    ask_configs(s);
}

/* ---- storing ---- */

static bool module_good(void *ctx, struct slice module, struct fun_config_reasons *why)
{
    const struct pulled_service *s = ctx;
    const struct pull_module *m = map_get(&s->module_by_name, module);
    if (m && m->loaded)
        return true;
    fun_config_reason(why, "%s", m && m->reason ? m->reason : "the module was not verified");
    return false;
}

/* Otherwise a module that is loaded later would wait for the next version. */
static bool all_loaded(const struct pulled_service *s)
{
    for (uint32_t i = 0; i < s->modules_count; i++)
        if (!s->modules[i].loaded)
            return false;
    return true;
}

static void log_pulled(struct pulled_service *s, bool changed)
{
    const struct config_offer *o = &s->offer;
    enum log_level level = changed ? LOG_INFO : LOG_DEBUG;
    log_write(level, "config", "functions pulled", "service=%s node=%s count=%u refused=%u removed=%u",
              log_text(s->config.service), log_text(node_now(s)), o->stored, o->refused, o->removed);
    if (o->refused == 0 || o->refused_hash == s->refused_hash)
        return;
    /* Once per change: a service offers the same again at every pull. */
    log_warning("config", "functions refused", "service=%s node=%s refused=%u first=%s reason=%s hint=\"%s\"",
                log_text(s->config.service), log_text(node_now(s)), o->refused, log_text(slice_str(o->first_type)),
                log_text(slice_str(o->first_reason)),
                "all of them and their reasons: beamgate ctl failed; the last good config of each goes on working");
}

/* Whether the same version, or the same list, means that nothing need be done next time. What is refused for its module
 * alone may be good then, and what other nodes alone still offer goes when they have gone. */
static bool is_settled(const struct pulled_service *s)
{
    return all_loaded(s) && s->offer.stored > 0 && s->others_asked == 0 && !s->doubt;
}

static void offer_done(struct pulled_service *s)
{
    const struct config_offer *o = &s->offer;
    bool changed = !s->delivered_by[0] || source_has_left(s) || s->stored != o->stored || s->refused != o->refused ||
                   o->removed > 0 || (s->list_hash != 0 && s->list_hash != s->new_hash);
    log_pulled(s, changed);
    s->settled = is_settled(s);
    s->list_hash = s->settled && o->refused == 0 ? s->new_hash : 0;
    /* A node that has just come up may tell the version of a list that it is still filling. */
    if (slice_is(node_now(s), s->newcomer))
        s->settled = false;
    s->refused_hash = o->refused_hash;
    s->stored = o->stored;
    s->stored_at_us = s->o->timers->now_us;
    s->refused = o->refused;
    if (o->stored > 0 && all_loaded(s))
        delivered(s);
    else if (!s->delivered_by[0])
        slice_cstr(node_now(s), s->delivered_by, sizeof(s->delivered_by));
    if (o->stored > 0)
        slice_cstr(node_now(s), s->source, sizeof(s->source));
    if (all_loaded(s))
        keep_version(s);
    else
        buf_reset(&s->version);
    telemetry_tell_stored(s->o->telemetry, o->stored, s->config.service);
    if (changed)
        function_check(s->o->checks, s->config.service);
    succeed(s, o->stored);
}

/* ---- what is missing ---- */

/* Goes on until it is done. What nobody offers goes if an earlier round, some seconds ago, has missed it, too. */
static void remove_missing(struct pulled_service *s)
{
    struct config_offer *o = &s->offer;
    uint64_t now = s->o->timers->now_us;
    s->state = PULL_REMOVING;
    if (s->doubt && now - s->doubt_us >= second_look_ms(s) * 1000) {
        size_t removed = config_db_sweep_some(o->db, o->source_key, s->doubt, STORE_AT_ONCE);
        o->removed += (uint32_t)removed;
        if (removed == STORE_AT_ONCE) {
            step_in(s, 0);
            return;
        }
        s->doubt = 0;
    }
    if (!config_db_misses(o->db, o->source_key, o->mark)) {
        s->doubt = 0;
    } else if (!s->doubt) {
        s->doubt = o->mark;
        s->doubt_us = now;
    }
    offer_done(s);
}

static void keep_some(struct pulled_service *s)
{
    if (config_offer_step(&s->other, STORE_AT_ONCE))
        look_for_missing(s);
    else
        step_in(s, 0);
}

/* An answer that is no list says nothing. */
static void on_other(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct pulled_service *s = owner;
    (void)tag;
    s->call = HANDLE_NONE;
    s->other = (struct config_offer){
        .db = s->o->db, .service = s->config.service, .source_key = s->config.service, .keeps = true};
    if (outcome != CALL_RETURN || !accept_list(s, value) ||
        config_offer_begin(&s->other, buf_slice(&s->list)) != BG_OK) {
        look_for_missing(s);
        return;
    }
    s->state = PULL_KEEPING;
    keep_some(s);
}

/* The other nodes are asked in turn, until what was missing has been found with them. */
static void look_for_missing(struct pulled_service *s)
{
    enum call_outcome why;
    s->state = PULL_OTHERS;
    while (config_db_misses(s->o->db, s->config.service, s->offer.mark) && s->others_asked + 1 < s->asked->count) {
        uint32_t i = (node_index(s) + ++s->others_asked) % s->asked->count;
        s->call = send_to(s, s->asked->nodes[i], s->config.module, s->config.function, &s->args, on_other, &why);
        if (s->call != HANDLE_NONE)
            return;
    }
    remove_missing(s);
}

/* STORE_AT_ONCE configs take about 2 ms: a service with thousands must not hold up the clients. */
static void store_some(struct pulled_service *s)
{
    if (config_offer_step(&s->offer, STORE_AT_ONCE))
        look_for_missing(s);
    else
        step_in(s, 0);
}

/* Every module has its verdict: the list can go into the store. */
static void begin_store(struct pulled_service *s)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    s->offer = (struct config_offer){
        .db = s->o->db,
        .failed = s->o->failed,
        .metrics = s->o->metrics,
        .rules = s->o->rules,
        .service = s->config.service,
        .source_key = s->config.service,
        .source = CONFIG_PULL,
        .origin = node_now(s),
        .node = node_now(s),
        .now_ms = (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000,
        .module_good = module_good,
        .ctx = s,
    };
    s->new_hash = list_hash(s);
    s->losses = config_db_losses(s->o->db);
    if (config_offer_begin(&s->offer, buf_slice(&s->list)) != BG_OK) {
        set_error(s, "more than 65536 configs", CALL_RETURN, SLICE_NONE);
        fail_round(s);
        return;
    }
    s->state = PULL_STORING;
    store_some(s);
}

/* Takes the verdicts in order, and keeps the questions for the next modules under way. */
static void check_modules(struct pulled_service *s)
{
    struct export_query q = {.node = node_now(s), .after = s->modules_mark, .timeout_us = s->o->pull_timeout_ms * 1000ULL};
    for (uint32_t i = s->modules_done; i < s->modules_count && i < s->modules_done + MODULES_AT_ONCE; i++) {
        struct pull_module *m = &s->modules[i];
        bool is_next = i == s->modules_done;
        q.module = m->name;
        q.waiter = is_next ? &s->waiter : NULL;
        enum export_state state = node_exports_find(s->o->exports, &q);
        if (!is_next || state == EXPORT_PENDING)
            continue;
        if (state == EXPORT_UNKNOWN && q.outcome == CALL_BUSY && !q.was_sent) {
            step_in(s, BUSY_RETRY_MS);
            return;
        }
        if (state == EXPORT_UNKNOWN && (is_away(q.outcome) || q.outcome == CALL_BUSY)) {
            node_lost(s);
            return;
        }
        m->loaded = state == EXPORT_PRESENT;
        if (state == EXPORT_UNKNOWN)
            cannot_verify(s, m, q.outcome, q.reason);
        else if (!m->loaded)
            refuse_module(s, m, NULL);
        s->modules_done++;
    }
    if (s->modules_done == s->modules_count)
        begin_store(s);
}

static void on_module(struct export_waiter *waiter)
{
    check_modules(container_of(waiter, struct pulled_service, waiter));
}

/* ---- life ---- */

enum { STARTING_POLL_US = 100 * 1000 };

/* Who has answered before does so again, unless somebody may bring something new. Nodes that are starting come later, and
 * those that are stopping or away last (N-049). NULL without memory. */
static struct node_set *nodes_in_order(const struct pulled_service *s)
{
    const struct node_set *all = s->nodes;
    uint32_t first = node_set_find(all, slice_str(s->newcomer[0] ? s->newcomer : s->delivered_by));
    struct node_set *order = node_set_new(s->config.service);
    for (uint32_t i = 0; order && i < 3 * all->count; i++) {
        struct slice node = all->nodes[(first + i) % all->count];
        bool its_turn = i < all->count ? call_node_ready(&s->o->call, node)
                                       : i >= 2 * all->count || s->o->call.node_up(s->o->call.ctx, node);
        if (its_turn && node_set_add(order, node) != BG_OK) {
            node_set_free(order);
            return NULL;
        }
    }
    return order;
}

static void fail_without_nodes(struct pulled_service *s)
{
    s->error_kind = CALL_NODEDOWN;
    snprintf(s->error, sizeof(s->error), "%s", s->asked ? "no matching node has the function" : "out of memory");
    memcpy(s->logged_error, s->error, sizeof(s->error));
    fail_round(s);
}

static void start_round(struct pulled_service *s)
{
    metric_inc(s->o->metrics, METRIC_PULL_ROUNDS);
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
        ask_version(s);
    else
        ask_configs(s);
}

/* What the timer means depends on the state that it was armed in. */
static void on_timer(struct timer *t)
{
    struct pulled_service *s = container_of(t, struct pulled_service, timer);
    if (s->state == PULL_MODULES)
        check_modules(s);
    else if (s->state == PULL_STORING)
        store_some(s);
    else if (s->state == PULL_KEEPING)
        keep_some(s);
    else if (s->state == PULL_REMOVING)
        remove_missing(s);
    else
        start_round(s);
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
    if (call_node_ready(&s->o->call, node) || !serves(s, source) || !call_node_ready(&s->o->call, source))
        return false;
    slice_cstr(node, s->starting, sizeof(s->starting));
    return timer_arm_in(s->o->timers, &s->starting_timer, STARTING_POLL_US) == BG_OK;
}

/* A node that comes up is asked before the others. A running round is left alone: it may be asking that node. */
static void on_node(void *owner, struct slice node)
{
    struct pulled_service *s = owner;
    if (s->state == PULL_IDLE && !timer_armed(&s->timer))
        return; /* it is being added, and has nodes that are up already */
    if (waits_for_start(s, node))
        return;
    slice_cstr(node, s->newcomer, sizeof(s->newcomer));
    s->young = 0;
    if (s->state == PULL_IDLE)
        pulled_service_pull(s, false);
    else
        s->came_up = true;
}

static void on_starting_timer(struct timer *t)
{
    struct pulled_service *s = container_of(t, struct pulled_service, starting_timer);
    char node[PULL_NAME_MAX];
    memcpy(node, s->starting, sizeof(node));
    if (serves(s, slice_str(node)))
        on_node(s, slice_str(node));
}

bool pulled_service_has_node(const struct pulled_service *s)
{
    for (uint32_t i = 0; i < s->nodes->count; i++)
        if (s->o->call.node_up(s->o->call.ctx, s->nodes->nodes[i]))
            return true;
    return false;
}

/* The functions of a pushed service that was not pulled yet may come from any of its nodes. A round that is under way may be
 * about to store those of the node that leaves. Without another node there is nobody to ask until one comes up. */
void pulled_service_node_leaves(struct pulled_service *s, struct slice node)
{
    bool pushed_there = !s->source[0] && s->config.start == PULL_PUSHED && node_set_find(s->nodes, node) < s->nodes->count;
    bool being_asked = s->state != PULL_IDLE && slice_eq(node, node_now(s));
    if (!(slice_is(node, s->source) || pushed_there || being_asked) || !pulled_service_has_node(s))
        return;
    s->replacing = true;
    pulled_service_pull(s, false);
}

void pulled_service_pull_in(struct pulled_service *s, uint64_t ms)
{
    assert_always(s->state == PULL_IDLE);
    step_in(s, ms);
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
    good = good && function_nodes_replace(f, entries, count) == BG_OK;
    while (count > 0)
        free(entries[--count]);
    free(entries);
    s->nodes = f->nodes;
    if (good && from->nodes_function.len > 0)
        good = (s->nodes_function = pull_nodes_new(s->o, from, f)) != NULL;
    return good;
}

struct pulled_service *pulled_service_new(const struct config_puller_options *o, const struct service_config *config)
{
    struct pulled_service *s = calloc(1, sizeof(*s));
    if (!s)
        return NULL;
    s->o = o;
    s->timer.fn = on_timer;
    s->waiter.fn = on_module;
    s->starting_timer.fn = on_starting_timer;
    arena_init(&s->memory);
    map_init(&s->module_by_name);
    buf_init(&s->new_version, VERSION_MAX);
    buf_init(&s->version, VERSION_MAX);
    buf_init(&s->list, LIST_MAX);
    if (copy_config(s, config) && copy_nodes(s, config))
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
    release_round(s);
    buf_fini(&s->new_version);
    buf_fini(&s->version);
    buf_fini(&s->list);
    node_set_free(s->asked);
    pull_nodes_free(s->nodes_function);
    function_nodes_fini(&s->supporters);
    arena_fini(&s->memory);
    free(s);
}
