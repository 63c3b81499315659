/*
 * rpc_rate_limiter.c: PhoenixGenApi.RateLimiter (E-081) over rpc, and PhoenixGenApi's functions that pass on to it.
 *
 * Two differences from the library: scope global means the global limits of the named key only, since each limit and
 * value has a counter of its own here (E-074 want); and whatever changes limits or forgets all counts is an admin
 * action, not update_config alone (E-081 quirk). What is changed here lasts until the gateway ends or reloads.
 */
#include <stdlib.h>

#include "base/log.h"
#include "cluster/otp/rpc_args.h"
#include "codec/term/term_pairs.h"
#include "functions/rules/telemetry.h"
#include "ops/rpc/rpc_api.h"
#include "rpc_request.h"

/* ---- terms of limits ----------------------------------------------------------------------------------- */

/* user_id, device_id and ip_address are atoms, an argument's name is a binary (E-071). */
static bool read_key(struct slice term, struct rate_key *key)
{
    struct term_reader r = term_reader(term);
    struct slice name;
    if (term_read_binary(&r, &name) == BG_OK)
        *key = (struct rate_key){RATE_KEY_ARG, name};
    else if (term_read_atom(&r, &name) != BG_OK)
        return false;
    else if (rate_key_parse(name, key) != BG_OK || key->kind == RATE_KEY_ARG)
        *key = (struct rate_key){RATE_KEY_NEVER, name};
    return true;
}

/* global | {Service, RequestType} */
static bool read_scope(struct slice term, struct rate_scope *scope)
{
    struct term_reader r = term_reader(term);
    struct slice service, type;
    *scope = RATE_GLOBAL;
    if (term_is_atom(term, "global"))
        return true;
    return term_read_tuple_of(&r, 2) && term_skip(&r, &service) == BG_OK && term_skip(&r, &type) == BG_OK &&
           term_text(service, &scope->service) && term_text(type, &scope->request_type) && scope->service.len > 0;
}

static bool is_global(const struct rate_limit *l)
{
    return l->scope.service.len == 0;
}

/* E-070. dry_run, which the library does not have, is shown where it is on. */
static void put_limit(struct buf *out, const struct rate_limit *l)
{
    term_put_map(out, 3u + (is_global(l) ? 0 : 2) + (l->dry_run ? 1 : 0));
    if (!is_global(l)) {
        pair_binary(out, "service", l->scope.service);
        pair_binary(out, "request_type", l->scope.request_type);
    }
    pair_key(out, "key");
    rate_put_key(&l->key, out);
    pair_uint(out, "max_requests", l->max_requests);
    pair_uint(out, "window_ms", l->window_ms);
    if (l->dry_run)
        pair_flag(out, "dry_run", true);
}

/* Returns how many values they hold. */
static uint64_t put_limits(const struct limiter_api *a, bool global, struct buf *out)
{
    struct rate_limit_view v;
    struct term_list_mark m = term_list_open(out);
    uint64_t values = 0;
    for (size_t pos = 0; a->limiter && rate_limiter_next_limit(a->limiter, &pos, &v);) {
        if (is_global(v.limit) != global)
            continue;
        put_limit(out, v.limit);
        m.count++;
        values += v.values;
    }
    term_list_close(out, &m);
    return values;
}

static bool read_number(struct slice map, const char *key, uint32_t *v)
{
    struct slice term;
    int64_t n;
    if (!term_map_get(map, key, &term))
        return false;
    if (!term_as_int(term, &n) || n < 0 || n > UINT32_MAX)
        return false;
    *v = (uint32_t)n;
    return true;
}

static bool read_limit(struct slice map, bool global, struct rate_limit *l)
{
    struct slice key, service, type;
    *l = (struct rate_limit){.scope = RATE_GLOBAL};
    if (!term_map_get(map, "key", &key) || !read_key(key, &l->key) ||
        !read_number(map, "max_requests", &l->max_requests) || !read_number(map, "window_ms", &l->window_ms))
        return false;
    l->dry_run = term_map_has_atom(map, "dry_run", "true");
    return global || (term_map_get(map, "service", &service) && term_text(service, &l->scope.service) &&
                      term_map_get(map, "request_type", &type) && term_text(type, &l->scope.request_type));
}

/* ---- checking ------------------------------------------------------------------------------------------ */

static struct slice text_of(struct slice raw, struct buf *room)
{
    return json_kind(raw) == JSON_STRING ? json_string_in(raw, room) : SLICE_NONE;
}

static enum rpc_outcome check_request(const struct limiter_api *a, const struct rpc_request *q, struct buf *out)
{
    struct rate_result res;
    struct slice value = SLICE_NONE;
    struct buf service, type;
    buf_init(&service, 0);
    buf_init(&type, 0);
    const struct rate_subject subject = {
        .function = {text_of(q->f.service, &service), text_of(q->f.request_type, &type)},
        .user_id = q->who.user_id,
        .device_id = q->f.device_id,
        .args = q->f.args};
    enum rate_verdict verdict = rate_limiter_check(a->limiter, a->timers->now_us, &subject, &res);
    if (verdict == RATE_LIMITED)
        value = rate_subject_value(a->limiter, &subject, &res.refused.limit->key);
    rate_put_verdict(verdict, &res, value, out);
    buf_fini(&service);
    buf_fini(&type);
    return RPC_RETURN;
}

/* check_rate_limit/1: counts the request as if it had been made. */
static enum rpc_outcome check(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct limiter_api *a = ctx;
    struct rpc_request q;
    struct err e = {0};
    if (!rpc_is_struct(call->argv[0], RPC_STRUCT_REQUEST))
        return RPC_ERROR;
    if (!a->limiter)
        return rpc_put_atom(out, "ok");
    int rc = rpc_request_read(&q, call->argv[0], &json_limits_default, &e);
    enum rpc_outcome outcome = rc == BG_OK ? check_request(a, &q, out) : rpc_argument_error(out, slice_str(e.text));
    rpc_request_fini(&q);
    return outcome;
}

/* The three arguments that name one value: Value, Scope, Key. */
struct one_value {
    struct slice value;
    struct rate_scope scope;
    struct rate_key key;
};

static bool read_value(const struct rpc_call *call, struct one_value *v)
{
    return term_as_binary(call->argv[0], &v->value) && read_scope(call->argv[1], &v->scope) &&
           read_key(call->argv[2], &v->key);
}

static enum rpc_outcome check_value(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct limiter_api *a = ctx;
    struct one_value v;
    struct rate_result res;
    if (!read_value(call, &v))
        return RPC_ERROR;
    if (!a->limiter)
        return rpc_put_atom(out, "ok");
    enum rate_verdict verdict = rate_limiter_check_value(a->limiter, a->timers->now_us, v.scope, v.key, v.value, &res);
    rate_put_verdict(verdict, &res, v.value, out);
    return RPC_RETURN;
}

/* O-008. */
static void tell_reset(const struct limiter_api *a, const struct rpc_call *call)
{
    static const char *const keys[] = {"key", "scope", "rate_limit_key"};
    struct buf *b = telemetry_begin(a->telemetry, TELEMETRY_RATE_RESET);
    if (!b)
        return;
    telemetry_put_nothing(b);
    term_put_map(b, ARRAY_SIZE(keys));
    for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
        pair_term(b, keys[i], call->argv[i]);
    }
    telemetry_end(a->telemetry);
}

static enum rpc_outcome reset(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct limiter_api *a = ctx;
    struct one_value v;
    if (!read_value(call, &v))
        return RPC_ERROR;
    if (!config_allows(a->config, "update_rate_limit_config"))
        return rpc_put_error(out, "admin_action_denied");
    if (a->limiter)
        rate_limiter_reset(a->limiter, v.scope, v.key, v.value);
    tell_reset(a, call);
    return rpc_put_atom(out, "ok");
}

/* A list of maps, one for each limit that applies. */
static enum rpc_outcome status_of(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct limiter_api *a = ctx;
    struct one_value v;
    struct rate_status st;
    if (!read_value(call, &v))
        return RPC_ERROR;
    struct term_list_mark m = term_list_open(out);
    for (size_t pos = 0; a->limiter && rate_limiter_next_status(a->limiter, a->timers->now_us, v.scope, v.key, v.value,
                                                                &pos, &st);
         m.count++) {
        term_put_map(out, 6);
        pair_key(out, "key");
        rate_put_value(st.limit, v.value, out);
        pair_uint(out, "max_requests", st.limit->max_requests);
        pair_uint(out, "current_requests", st.current_requests);
        pair_uint(out, "window_ms", st.limit->window_ms);
        pair_uint(out, "remaining", st.remaining);
        pair_term(out, "scope", call->argv[1]);
    }
    term_list_close(out, &m);
    return RPC_RETURN;
}

/* ---- limits -------------------------------------------------------------------------------------------- */

static enum rpc_outcome configured(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)call;
    term_put_map(out, 2);
    pair_key(out, "global");
    put_limits(ctx, true, out);
    pair_key(out, "api");
    put_limits(ctx, false, out);
    return RPC_RETURN;
}

static enum rpc_outcome global_limits(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)call;
    put_limits(ctx, true, out);
    return RPC_RETURN;
}

/* What an admin action does with its argument. BG_EINVAL without a text in e: the argument is of a wrong kind. */
typedef int change_fn(struct rate_limiter *rl, struct slice arg, struct err *e);

/* One of the two lists. */
static int set_list(struct rate_limiter *rl, struct slice term, bool global, struct err *e)
{
    struct term_reader r = term_reader(term);
    struct slice item;
    uint32_t n, read = 0;
    if (term_read_list(&r, &n) != BG_OK)
        return BG_EINVAL;
    if (n > RATE_LIMITS_MAX)
        return err_set(e, BG_ELIMIT, 0, "at most %d limits", RATE_LIMITS_MAX);
    struct rate_limit *limits = calloc(n + 1u, sizeof(*limits));
    if (!limits)
        return err_set(e, BG_ENOMEM, 0, "out of memory");
    while (read < n && term_skip(&r, &item) == BG_OK && read_limit(item, global, &limits[read]))
        read++;
    int rc = BG_EINVAL;
    if (read < n)
        (void)err_set(e, rc, read, "limit %u must be a map with key, max_requests and window_ms%s", read + 1,
                      global ? "" : ", service and request_type");
    else if (n == 0 || term_read_tail(&r) == BG_OK)
        rc = global ? rate_limiter_set_global(rl, limits, n, e) : rate_limiter_set_api(rl, limits, n, e);
    free(limits);
    return rc;
}

static int set_global(struct rate_limiter *rl, struct slice arg, struct err *e)
{
    return set_list(rl, arg, true, e);
}

static int add_global(struct rate_limiter *rl, struct slice arg, struct err *e)
{
    struct rate_limit l;
    if (term_kind(arg) != TERM_MAP)
        return BG_EINVAL;
    if (!read_limit(arg, true, &l))
        return err_set(e, BG_EINVAL, 0, "a limit must be a map with key, max_requests and window_ms");
    return rate_limiter_add_global(rl, &l, e);
}

static int remove_global(struct rate_limiter *rl, struct slice arg, struct err *e)
{
    struct rate_key key;
    return read_key(arg, &key) ? rate_limiter_remove_global(rl, key, e) : BG_EINVAL;
}

/* Keys that are not there, or are no lists, change nothing, as in the library. */
static int update_config(struct rate_limiter *rl, struct slice arg, struct err *e)
{
    struct slice list;
    if (term_kind(arg) != TERM_MAP)
        return BG_EINVAL;
    if (term_map_get(arg, "global_limits", &list))
        (void)set_list(rl, list, true, e);
    if (!e->text[0] && term_map_get(arg, "api_limits", &list))
        (void)set_list(rl, list, false, e);
    return e->text[0] ? e->code : BG_OK;
}

static int clear(struct rate_limiter *rl, struct slice arg, struct err *e)
{
    (void)arg;
    (void)e;
    rate_limiter_clear(rl);
    return BG_OK;
}

static const struct {
    const char *function;
    change_fn *fn;
    bool takes_away; /* which is done already where the limiter is switched off */
} changes[] = {
    {"set_global_limits", set_global, false},
    {"add_global_limit", add_global, false},
    {"remove_global_limit", remove_global, true},
    {"clear", clear, true},
    {"update_config", update_config, false},
    {"update_rate_limit_config", update_config, false}, /* last: also what no row names */
};

static enum rpc_outcome change(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct limiter_api *a = ctx;
    struct slice arg = call->argc ? call->argv[0] : SLICE_NONE, detail;
    struct err e = {0};
    size_t i = 0;
    while (i < ARRAY_SIZE(changes) - 1 && !slice_is(call->function, changes[i].function))
        i++;
    if (!config_allows(a->config, "update_rate_limit_config") ||
        (changes[i].fn == update_config && term_map_get(arg, "detail_error", &detail) &&
         !config_allows(a->config, "change_detail_error")))
        return rpc_put_error(out, "admin_action_denied");
    if (!a->limiter && !changes[i].takes_away)
        return rpc_argument_error(out, SLICE_LIT("the rate limiter is switched off"));
    if (a->limiter && changes[i].fn(a->limiter, arg, &e) != BG_OK)
        return e.text[0] ? rpc_argument_error(out, slice_str(e.text)) : RPC_ERROR;
    log_info("server", "rate limits changed by another node", "node=%s function=%s", log_text(call->caller_node),
             log_text(call->function));
    return rpc_put_atom(out, "ok");
}

/* ---- status -------------------------------------------------------------------------------------------- */

/* One instance, since one thread counts. memory_bytes is ours: what all counters take. */
static void put_instance(const struct limiter_api *a, struct buf *out)
{
    term_put_map(out, 7);
    pair_atom(out, "status", "ok");
    pair_uint(out, "instance_index", 0);
    pair_key(out, "global_limits");
    uint64_t global = put_limits(a, true, out);
    pair_key(out, "api_limits");
    uint64_t api = put_limits(a, false, out);
    pair_uint(out, "cleanup_interval", (*a->live)->rate_limiter.cleanup_interval_ms);
    pair_uint(out, "memory_bytes", rate_limiter_bytes(a->limiter));
    pair_key(out, "ets");
    term_put_map(out, 2);
    pair_key(out, "global");
    rpc_put_table(out, "rate_limiter_global", global);
    pair_key(out, "api");
    rpc_put_table(out, "rate_limiter_api", api);
}

static enum rpc_outcome instance_count(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct limiter_api *a = ctx;
    (void)call;
    return rpc_put_count(out, a->limiter ? 1 : 0);
}

static enum rpc_outcome routing_strategy(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)ctx;
    (void)call;
    return rpc_put_atom(out, "hash");
}

static enum rpc_outcome status(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct limiter_api *a = ctx;
    (void)call;
    term_put_map(out, 3);
    pair_atom(out, "status", "ok");
    pair_uint(out, "instance_count", a->limiter ? 1 : 0);
    pair_key(out, "instances");
    struct term_list_mark m = term_list_open(out);
    if (a->limiter) {
        put_instance(a, out);
        m.count++;
    }
    term_list_close(out, &m);
    return RPC_RETURN;
}

#define LIBRARY "Elixir.PhoenixGenApi"
#define RATE_LIMITER LIBRARY ".RateLimiter"
#define BOTH(function, arity, fn) {RATE_LIMITER, function, arity, fn}, {LIBRARY, function, arity, fn}

struct rpc_group rpc_rate_limiter(struct limiter_api *a)
{
    static const struct rpc_entry entries[] = {
        BOTH("check_rate_limit", 1, check),
        {RATE_LIMITER, "check_rate_limit", 3, check_value},
        BOTH("reset_rate_limit", 3, reset),
        BOTH("get_rate_limit_status", 3, status_of),
        {RATE_LIMITER, "get_configured_limits", 0, configured},
        {LIBRARY, "get_rate_limit_config", 0, configured},
        BOTH("get_global_limits", 0, global_limits),
        BOTH("set_global_limits", 1, change),
        BOTH("add_global_limit", 1, change),
        BOTH("remove_global_limit", 1, change),
        {RATE_LIMITER, "update_config", 1, change},
        {LIBRARY, "update_rate_limit_config", 1, change},
        {RATE_LIMITER, "clear", 0, change},
        {RATE_LIMITER, "status", 0, status},
        {RATE_LIMITER, "instance_count", 0, instance_count},
        {RATE_LIMITER, "routing_strategy", 0, routing_strategy},
    };
    return (struct rpc_group){entries, ARRAY_SIZE(entries), a};
}
