/*
 * rpc_rules.c: the library's NodeSelector, Permission, ArgumentHandler and Security over rpc (S-008, S-080, S-082).
 * They apply the rules that requests go through to the Request and FunConfig that the caller hands over.
 *
 * What the library would run on the gateway itself, a permission callback or a nodes {M, F, A}, cannot run here. Such a
 * call ends with an error that says so.
 */
#include "ops/rpc/rpc_api.h"

#include "codec/term/term_pairs.h"
#include "functions/routes/node_selector.h"
#include "functions/rules/args.h"
#include "functions/rules/permission.h"
#include "ops/facts/facts.h"
#include "rpc_request.h"

static enum rpc_outcome put_bool(struct buf *out, bool yes)
{
    return rpc_put_atom(out, yes ? "true" : "false");
}

/* The arguments of a function that takes a Request and a FunConfig. */
struct question {
    const struct facts *facts;
    const struct rpc_call *call;
    struct rpc_request request;
    struct fun_config *fc;
};

typedef enum rpc_outcome answer_fn(const struct question *q, struct buf *out);

/* Reads both and lets fn answer. request_at: the position of the Request, 0 or 1. */
static enum rpc_outcome ask(const struct rules_api *a, const struct rpc_call *call, unsigned request_at, answer_fn *fn,
                            struct buf *out)
{
    struct question q = {.facts = a->facts, .call = call};
    struct err e = {0};
    enum rpc_outcome outcome = RPC_ERROR;
    if (!rpc_is_struct(call->argv[request_at], RPC_STRUCT_REQUEST))
        return RPC_ERROR;
    if (rpc_request_read(&q.request, call->argv[request_at], &json_limits_default, &e) != BG_OK)
        outcome = rpc_argument_error(out, slice_str(e.text));
    else
        q.fc = rpc_read_fun_config(call->argv[1 - request_at], out);
    if (q.fc)
        outcome = fn(&q, out);
    rpc_request_fini(&q.request);
    fun_config_unref(q.fc);
    return outcome;
}

/* ---- Permission ---------------------------------------------------------------------------------------- */

static void put_field(struct buf *out, const char *key, struct slice map, const char *field)
{
    struct slice value;
    if (fun_config_field(map, field, &value))
        pair_term(out, key, value);
    else
        pair_atom(out, key, "nil");
}

/* check_permission/2 is true or false; check_permission!/2 is nil, or raises PermissionDenied. */
static enum rpc_outcome answer_permission(const struct question *q, struct buf *out)
{
    const struct session *who = &q->request.who;
    const struct slice *argv = q->call->argv;
    enum permission p = permission_check(q->fc, who->user_id, who->roles, who->roles_count, q->request.f.args);
    if (p == PERMISSION_ASK)
        return rpc_argument_error(out, SLICE_LIT("a permission_callback runs on its service's node only"));
    if (slice_is(q->call->function, "check_permission"))
        return put_bool(out, p == PERMISSION_ALLOWED);
    if (p == PERMISSION_ALLOWED)
        return rpc_put_atom(out, "nil");
    rpc_put_exception(out, "Elixir.PhoenixGenApi.Permission.PermissionDenied", SLICE_LIT("Permission denied"), 4);
    put_field(out, "user_id", argv[0], "user_id");
    put_field(out, "request_id", argv[0], "request_id");
    put_field(out, "request_type", argv[0], "request_type");
    put_field(out, "permission_mode", argv[1], "check_permission");
    return RPC_ERROR;
}

static enum rpc_outcome check_permission(void *ctx, const struct rpc_call *call, struct buf *out)
{
    return ask(ctx, call, 0, answer_permission, out);
}

/* ---- ArgumentHandler ----------------------------------------------------------------------------------- */

/* convert_args!/2 is the list of arguments, validate_args!/2 is ok. Both raise an ArgumentError with the text that a
 * client would get (E-100..E-129). */
static enum rpc_outcome answer_args(const struct question *q, struct buf *out)
{
    const struct requests_settings *r = &q->facts->config->requests;
    const struct args_limits limits = {r->string_max_bytes, r->list_max_items, r->map_max_items, json_limits_default};
    struct term_list_mark m = term_list_open(out);
    struct buf message;
    buf_init(&message, 0);
    int rc = args_build(q->fc, q->request.f.args, &limits, out, &m.count, &message);
    if (rc == BG_OK && slice_is(q->call->function, "convert_args!")) {
        term_list_close(out, &m);
    } else {
        buf_truncate(out, m.at);
        if (rc == BG_OK)
            term_put_atom(out, "ok");
        else
            (void)rpc_argument_error(out,
                                     rc == BG_EINVAL ? buf_slice(&message) : SLICE_LIT("the arguments are too large"));
    }
    buf_fini(&message);
    return rc == BG_OK ? RPC_RETURN : RPC_ERROR;
}

static enum rpc_outcome convert_args(void *ctx, const struct rpc_call *call, struct buf *out)
{
    return ask(ctx, call, 1, answer_args, out);
}

static enum rpc_outcome args_limit(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct requests_settings *r = &((const struct rules_api *)ctx)->facts->config->requests;
    if (slice_is(call->function, "string_max_bytes"))
        return rpc_put_count(out, r->string_max_bytes);
    return rpc_put_count(out, slice_is(call->function, "list_max_items") ? r->list_max_items : r->map_max_items);
}

/* ---- NodeSelector -------------------------------------------------------------------------------------- */

static enum rpc_outcome no_dynamic_nodes(struct buf *out)
{
    prop_key(out, "error");
    rpc_put_pair(out, "dynamic_node_resolution_failed", "not_run_here");
    return RPC_RETURN;
}

/* get_nodes/2 is {ok, [Node]} in the order in which they would be tried; get_node/2 has the first. Whether a node is up
 * does not count (E-161). */
static enum rpc_outcome answer_nodes(const struct question *q, struct buf *out)
{
    uint16_t order[FUN_CONFIG_LIST_MAX];
    const struct request_fields *f = &q->request.f;
    const struct node_key_source source = {.request_id = f->request_id,
                                           .user_id = f->user_id,
                                           .device_id = f->device_id,
                                           .service = f->service,
                                           .request_type = f->request_type,
                                           .version = f->version,
                                           .args = f->args};
    struct node_key key = node_selector_key(gateway_node_selector(q->facts->gateway), q->fc, &source);
    /* The caller's FunConfig may have any list, which must move no value of the real one. */
    const struct node_choice choice = {.key = &key, .is_partial = true, .now_us = q->facts->timers->now_us};
    if (q->fc->nodes_kind == NODES_MFA)
        return no_dynamic_nodes(out);
    uint32_t n =
        node_selector_choose(gateway_node_selector(q->facts->gateway), q->fc, &choice, order, ARRAY_SIZE(order)).count;
    if (n == 0)
        return rpc_put_error(out, "no_nodes_available");
    prop_key(out, "ok");
    if (slice_is(q->call->function, "get_node")) {
        term_put_atom_slice(out, q->fc->nodes[order[0]]);
        return RPC_RETURN;
    }
    term_put_list(out, n);
    for (uint32_t i = 0; i < n; i++)
        term_put_atom_slice(out, q->fc->nodes[order[i]]);
    term_put_nil(out);
    return RPC_RETURN;
}

static enum rpc_outcome get_nodes(void *ctx, const struct rpc_call *call, struct buf *out)
{
    return ask(ctx, call, 1, answer_nodes, out);
}

/* resolve_nodes/1 is {ok, Config}; resolve_nodes_list/1 is {ok, [Node]}. */
static enum rpc_outcome resolve_nodes(void *ctx, const struct rpc_call *call, struct buf *out)
{
    struct fun_config *fc = rpc_read_fun_config(call->argv[0], out);
    (void)ctx;
    if (!fc)
        return RPC_ERROR;
    if (fc->nodes_kind == NODES_MFA) {
        (void)no_dynamic_nodes(out);
    } else if (slice_is(call->function, "resolve_nodes")) {
        prop_key(out, "ok");
        term_put_raw(out, call->argv[0]);
    } else {
        prop_key(out, "ok");
        struct term_list_mark m = term_list_open(out);
        for (; m.count < fc->nodes_count; m.count++)
            term_put_atom_slice(out, fc->nodes[m.count]);
        term_list_close(out, &m);
    }
    fun_config_unref(fc);
    return RPC_RETURN;
}

/* Only the shape of the mode counts. */
static enum rpc_outcome choose_node_valid(void *ctx, const struct rpc_call *call, struct buf *out)
{
    struct slice mode;
    uint32_t arity;
    (void)ctx;
    if (!rpc_is_struct(call->argv[0], RPC_STRUCT_FUN_CONFIG))
        return RPC_ERROR;
    if (!fun_config_field(call->argv[0], "choose_node_mode", &mode))
        return put_bool(out, false);
    struct term_reader hash = term_reader(mode), sticky = hash;
    if (term_read_tagged(&hash, "hash", &arity) == BG_OK || term_read_tagged(&sticky, "sticky", &arity) == BG_OK)
        return put_bool(out, arity == 2);
    return put_bool(out,
                    term_is_atom(mode, "random") || term_is_atom(mode, "hash") || term_is_atom(mode, "round_robin"));
}

/* Reads an option of at least 0 into *v, which stays as it is without one. False: it is of another kind. */
static bool count_option(struct slice options, const char *key, int64_t *v)
{
    struct slice value;
    if (!rpc_option(options, key, &value))
        return false;
    if (!value.ptr)
        return true;
    return term_as_int(value, v) && *v >= 0;
}

/* base * 2^(attempt - 1), at most max, times 0.5 to 1.5 (E-192). */
static enum rpc_outcome calculate_backoff(void *ctx, const struct rpc_call *call, struct buf *out)
{
    enum { SHIFT_MAX = 30 };
    struct slice options = call->argc > 1 ? call->argv[1] : SLICE_NONE, jitter;
    int64_t attempt, base = 100, max = 5000;
    (void)ctx;
    if (!term_as_int(call->argv[0], &attempt) || attempt < 1 || !count_option(options, "base_ms", &base) ||
        !count_option(options, "max_ms", &max) || !rpc_option(options, "jitter", &jitter))
        return RPC_ERROR;
    int64_t shift = attempt - 1 < SHIFT_MAX ? attempt - 1 : SHIFT_MAX;
    uint64_t delay = (uint64_t)(base > max >> shift ? max : base << shift);
    if (!jitter.ptr || !(term_is_atom(jitter, "false") || term_is_nil(jitter)))
        delay = delay / 2 + random_u64() % (delay + 1);
    term_put_uint(out, delay);
    return RPC_RETURN;
}

static enum rpc_outcome reset_round_robin(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct rules_api *a = ctx;
    (void)call;
    node_selector_reset_turn(gateway_node_selector(a->facts->gateway));
    return rpc_put_atom(out, "ok");
}

static enum rpc_outcome cleanup_sticky_table(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct rules_api *a = ctx;
    (void)call;
    (void)sticky_records_clean(gateway_sticky_records(a->facts->gateway), a->facts->timers->now_us);
    return rpc_put_atom(out, "ok");
}

/* ---- Security ------------------------------------------------------------------------------------------ */

static enum rpc_outcome admin_action_allowed(void *ctx, const struct rpc_call *call, struct buf *out)
{
    static const char *const actions[] = {"change_detail_error", "update_rate_limit_config", "push_config",
                                          "enable_tracing", "disable_tracing"};
    const struct rules_api *a = ctx;
    for (size_t i = 0; i < ARRAY_SIZE(actions); i++)
        if (term_is_atom(call->argv[0], actions[i]))
            return put_bool(out, config_allows(a->facts->config, actions[i]));
    return RPC_ERROR;
}

/* ok | {error, {mfa_not_allowed, Term}} */
static enum rpc_outcome validate_mfa(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct rules_api *a = ctx;
    struct term_reader r = term_reader(call->argv[0]);
    struct slice module, function;
    if (term_read_tuple_of(&r, 3) && term_read_atom(&r, &module) == BG_OK && term_read_atom(&r, &function) == BG_OK &&
        mfa_rules_allow(a->rules, module, function))
        return rpc_put_atom(out, "ok");
    prop_key(out, "error");
    prop_key(out, "mfa_not_allowed");
    term_put_raw(out, call->argv[0]);
    return RPC_RETURN;
}

#define PERMISSION "Elixir.PhoenixGenApi.Permission"
#define ARGUMENTS "Elixir.PhoenixGenApi.ArgumentHandler"
#define SELECTOR "Elixir.PhoenixGenApi.NodeSelector"
#define SECURITY "Elixir.PhoenixGenApi.Security"

struct rpc_group rpc_rules(struct rules_api *a)
{
    static const struct rpc_entry entries[] = {
        {PERMISSION, "check_permission", 2, check_permission},
        {PERMISSION, "check_permission!", 2, check_permission},
        {ARGUMENTS, "convert_args!", 2, convert_args},
        {ARGUMENTS, "validate_args!", 2, convert_args},
        {ARGUMENTS, "string_max_bytes", 0, args_limit},
        {ARGUMENTS, "list_max_items", 0, args_limit},
        {ARGUMENTS, "map_max_items", 0, args_limit},
        {SELECTOR, "get_node", 2, get_nodes},
        {SELECTOR, "get_nodes", 2, get_nodes},
        {SELECTOR, "resolve_nodes", 1, resolve_nodes},
        {SELECTOR, "resolve_nodes_list", 1, resolve_nodes},
        {SELECTOR, "choose_node_valid?", 1, choose_node_valid},
        {SELECTOR, "calculate_backoff", 1, calculate_backoff},
        {SELECTOR, "calculate_backoff", 2, calculate_backoff},
        {SELECTOR, "reset_round_robin", 0, reset_round_robin},
        {SELECTOR, "cleanup_sticky_table", 0, cleanup_sticky_table},
        {SECURITY, "admin_action_allowed?", 1, admin_action_allowed},
        {SECURITY, "validate_mfa", 1, validate_mfa},
    };
    return (struct rpc_group){entries, ARRAY_SIZE(entries), a};
}
