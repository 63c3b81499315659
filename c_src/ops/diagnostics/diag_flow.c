/*
 * diag_flow.c: call_flow, list_call_flows and inspect_request (O-070..O-080, O-090): what becomes of a request to one
 * function, from its config and the state of the cluster now. Nothing is called.
 */
#include "diagnostics_internal.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    TEXT_MAX = 1000,    /* bytes of one description */
    LIMITS_SHOWN = 100, /* rate limits of one function, of each kind */
    FLOW_KEYS = 17,
    ERROR_KEYS = 5,
    DISABLED_KEYS = 5
};

/* The value under one of a FunConfig's keys; nil when it is missing. */
static struct slice field(struct slice map, const char *key)
{
    struct slice value;
    return fun_config_field(map, key, &value) ? value : SLICE_LIT("w\3nil");
}

/* Under key the text with the term as inspect/1 shows it; term may be SLICE_NONE. */
static void put_described(struct buf *out, const char *key, const char *text, struct slice term)
{
    struct buf b;
    buf_init(&b, 0);
    buf_puts(&b, text);
    if (term.len)
        term_inspect(term, &b, TEXT_MAX);
    pair_key(out, key);
    term_put_binary(out, buf_slice(&b));
    buf_fini(&b);
}

/* ---- rate limits, permission, hooks, retry ------------------------------------------------------------- */

static void put_limits(const struct facts *f, const char *scope, struct rate_scope of, struct buf *out)
{
    struct rate_limit_view v;
    pair_key(out, scope);
    struct term_list_mark m = term_list_open(out);
    for (size_t pos = 0; m.count < LIMITS_SHOWN && f->limiter && rate_limiter_next_of(f->limiter, of, &pos, &v);
         m.count++) {
        term_put_map(out, 4);
        pair_atom(out, "scope", scope);
        pair_key(out, "key");
        rate_put_key(&v.limit->key, out);
        pair_uint(out, "max_requests", v.limit->max_requests);
        pair_uint(out, "window_ms", v.limit->window_ms);
    }
    term_list_close(out, &m);
}

/* O-071. A callback decides alone, so it is what is shown. */
static void put_permission(const struct fun_config *fc, struct buf *out)
{
    enum { CALLBACK = PERMIT_ROLE + 1 };
    static const struct {
        const char *strategy;
        const char *key; /* under which the map has the config's value; NULL: it says nothing more */
        const char *description;
    } kinds[] = {
        [PERMIT_ALL] = {"none", NULL, "No permission check"},
        [PERMIT_AUTHENTICATED] = {"unknown", "raw", "Any user: "}, /* the library has no name for it */
        [PERMIT_ARG] = {"arg_based", "field", "The user named by the argument "},
        [PERMIT_ROLE] = {"role_based", "roles", "Users with one of the roles "},
        [CALLBACK] = {"custom_mfa", "mfa", "The service is asked: "},
    };
    unsigned kind = fc->permission_callback.present ? CALLBACK : fc->permission;
    struct slice value = field(fc->term, kind == CALLBACK ? "permission_callback" : "check_permission");
    struct term_reader r = term_reader(value);
    if (kind != CALLBACK && term_read_tuple_of(&r, 2)) /* {arg, Name}, {role, Roles} */
        value = term_skip(&r, &value) == BG_OK && term_skip(&r, &value) == BG_OK ? value : SLICE_NONE;
    pair_key(out, "permission");
    term_put_map(out, kinds[kind].key ? 3 : 2);
    pair_atom(out, "strategy", kinds[kind].strategy);
    if (kinds[kind].key) {
        pair_term(out, kinds[kind].key, value);
    }
    put_described(out, "description", kinds[kind].description, kinds[kind].key ? value : SLICE_NONE);
}

/* O-072. before is asked with request and config, after with the result as well (E-044). */
static void put_hook(const struct fun_config *fc, const char *key, const struct mfa *hook, struct buf *out)
{
    pair_key(out, key);
    term_put_map(out, hook->present ? 4 : 2);
    pair_flag(out, "configured", hook->present);
    if (!hook->present) {
        pair_text(out, "description", "No hook configured");
        return;
    }
    pair_key(out, "mfa");
    term_put_tuple(out, 2);
    term_put_atom_slice(out, hook->module);
    term_put_atom_slice(out, hook->function);
    pair_uint(out, "args", 2 + hook->args_count);
    put_described(out, "description", "", field(fc->term, key));
}

/* O-073. */
static void put_retry(const struct fun_config *fc, struct buf *out)
{
    bool configured = fc->retry_mode != RETRY_NONE, same = fc->retry_mode == RETRY_SAME_NODE;
    char text[64] = "No retry";
    if (configured)
        snprintf(text, sizeof(text), "Up to %u times on %s", fc->retry_count, same ? "the same node" : "all nodes");
    pair_key(out, "retry");
    term_put_map(out, configured ? 4 : 2);
    pair_flag(out, "configured", configured);
    pair_text(out, "description", text);
    if (!configured)
        return;
    pair_atom(out, "mode", same ? "same_node" : "all_nodes");
    pair_uint(out, "attempts", fc->retry_count);
}

/* ---- phases -------------------------------------------------------------------------------------------- */

/* O-074: the library's, by name and order. What this gateway does, and the config's value under key. */
static const struct phase {
    const char *name;
    const char *text;
    const char *key;
} phases[] = {
    {"channel", "The event arrives on the client's channel", NULL},
    {"decode", "The payload's fields are read and checked", NULL},
    {"config_lookup", "The function is looked up by service, request_type and version", NULL},
    {"hooks_before", "Hook, asked on the service node: ", "before_execute"},
    {"permission", "The user and the roles are checked", NULL},
    {"rate_limit", "The request is counted by each limit", NULL},
    {"argument_validation", "Arguments are checked and converted to terms", NULL},
    {"node_selection", "One of the nodes is chosen: ", "choose_node_mode"},
    {"execution", "Called on the service node: ", "mfa"},
    {"retry", "On failure: ", "retry"},
    {"hooks_after", "Hook, asked on the service node: ", "after_execute"},
    {"response", "The client gets the result: ", "response_type"},
};

static void put_steps(const struct fun_config *fc, struct buf *out)
{
    pair_key(out, "steps");
    struct term_list_mark m = term_list_open(out);
    for (size_t i = 0; i < ARRAY_SIZE(phases); i++) {
        const struct phase *p = &phases[i];
        if (fc->retry_mode == RETRY_NONE && strcmp(p->name, "retry") == 0)
            continue;
        term_put_map(out, 2);
        pair_atom(out, "phase", p->name);
        put_described(out, "desc", p->text, p->key ? field(fc->term, p->key) : SLICE_NONE);
        m.count++;
    }
    term_list_close(out, &m);
}

/* ---- one flow ------------------------------------------------------------------------------------------ */

/* O-077: this node, or a connected one. */
static bool is_reachable(const struct facts *f, struct slice node)
{
    return slice_is(node, f->self->name) || (f->cluster && cluster_link(f->cluster, node));
}

/* All nodes of the config, and which of them are reachable and which are not. */
static void put_nodes(const struct facts *f, const struct fun_config *fc, struct buf *out)
{
    static const char *const keys[] = {"unreachable_nodes", "reachable_nodes", "nodes"};
    uint32_t count;
    const struct slice *nodes = gateway_known_nodes(f->gateway, fc, &count);
    for (unsigned which = 0; which < ARRAY_SIZE(keys); which++) {
        pair_key(out, keys[which]);
        struct term_list_mark m = term_list_open(out);
        for (uint32_t i = 0; i < count; i++) {
            if (which < 2 && is_reachable(f, nodes[i]) != which)
                continue;
            term_put_atom_slice(out, nodes[i]);
            m.count++;
        }
        term_list_close(out, &m);
    }
}

/* The FLOW_KEYS pairs of a flow, behind the head of their map. */
static void put_flow(const struct facts *f, const struct fun_config *fc, struct slice service, struct slice type,
                     struct buf *out)
{
    static const char *const fields[] = {"version", "response_type", "choose_node_mode", "timeout", "mfa"};
    pair_term(out, "service", service);
    pair_term(out, "request_type", type);
    for (size_t i = 0; i < ARRAY_SIZE(fields); i++) {
        pair_term(out, fields[i], field(fc->term, fields[i]));
    }
    pair_key(out, "config");
    fun_config_put_term(fc, out);
    pair_flag(out, "local?", false); /* nothing runs on this node */
    put_nodes(f, fc, out);
    pair_key(out, "rate_limit");
    term_put_map(out, 2);
    put_limits(f, "global", RATE_GLOBAL, out);
    put_limits(f, "api", (struct rate_scope){fc->service, fc->request_type}, out);
    put_permission(fc, out);
    pair_key(out, "hooks");
    term_put_map(out, 2);
    put_hook(fc, "before_execute", &fc->before_execute, out);
    put_hook(fc, "after_execute", &fc->after_execute, out);
    put_retry(fc, out);
    put_steps(fc, out);
}

/* O-075: the ERROR_KEYS pairs of a flow that does not get beyond the look-up. */
static void put_error(bool disabled, struct slice service, struct slice type, struct buf *out)
{
    pair_term(out, "service", service);
    pair_term(out, "request_type", type);
    pair_atom(out, "config", "nil");
    pair_atom(out, "error", disabled ? "disabled" : "not_found");
    pair_key(out, "steps");
    term_put_list(out, 1);
    term_put_map(out, 2);
    pair_atom(out, "phase", "config_lookup");
    pair_text(out, "desc", disabled ? "The function is disabled" : "There is no such function");
    term_put_nil(out);
}

static struct slice text_of(struct slice term)
{
    struct slice text;
    return term_text(term, &text) ? text : SLICE_NONE;
}

/* A flow's map with room for so many more pairs, which the caller appends. The function is found as a request finds it;
 * a version that is not there shows the latest (O-076, quirk). */
static void put_found(const struct facts *f, struct slice service, struct slice type, struct slice version,
                      uint32_t more, struct buf *out)
{
    struct fun_config *fc = NULL;
    struct slice s = text_of(service), t = text_of(type);
    enum config_lookup found = config_db_find(f->db, s, t, text_of(version), &fc);
    if (found == CONFIG_NOT_FOUND)
        found = config_db_find(f->db, s, t, SLICE_NONE, &fc);
    if (found == CONFIG_FOUND) {
        term_put_map(out, FLOW_KEYS + more);
        put_flow(f, fc, service, type, out);
    } else {
        term_put_map(out, ERROR_KEYS + more);
        put_error(found == CONFIG_DISABLED, service, type, out);
    }
}

enum rpc_outcome diag_call_flow(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct diagnostics *d = ctx;
    put_found(d->facts, call->argv[0], call->argv[1], call->argc > 2 ? call->argv[2] : SLICE_NONE, 0, out);
    return RPC_RETURN;
}

/* Of a map with atom or text keys. {badmap, Request} for anything else, as Map.get raises. */
enum rpc_outcome diag_inspect_request(void *ctx, const struct rpc_call *call, struct buf *out)
{
    static const char *const keys[] = {"service", "request_type", "version", "user_id", "device_id", "request_id"};
    const struct diagnostics *d = ctx;
    struct slice request = call->argv[0];
    if (term_kind(request) != TERM_MAP) {
        term_put_tagged(out, "badmap", 2);
        term_put_raw(out, request);
        return RPC_ERROR;
    }
    put_found(d->facts, field(request, "service"), field(request, "request_type"), field(request, "version"), 1, out);
    pair_key(out, "request");
    term_put_map(out, ARRAY_SIZE(keys));
    for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
        pair_term(out, keys[i], field(request, keys[i]));
    }
    return RPC_RETURN;
}

/* ---- list_call_flows ----------------------------------------------------------------------------------- */

static void put_listed(const struct facts *f, const struct fun_config *fc, struct buf *out)
{
    struct slice service = field(fc->term, "service"), type = field(fc->term, "request_type");
    if (fc->disabled) {
        term_put_map(out, DISABLED_KEYS);
        pair_term(out, "service", service);
        pair_term(out, "request_type", type);
        pair_term(out, "version", field(fc->term, "version"));
        pair_atom(out, "status", "disabled");
    } else {
        term_put_map(out, FLOW_KEYS + 1);
        put_flow(f, fc, service, type, out);
    }
    pair_flag(out, "disabled", fc->disabled);
}

/* At most DIAG_FLOWS_MAX; offset is ours, and how to get the rest. */
enum rpc_outcome diag_list_call_flows(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct facts *f = ((const struct diagnostics *)ctx)->facts;
    bool with_disabled;
    uint64_t offset = 0, passed = 0;
    size_t count = 0;
    if (!diag_read_flag(call, "include_disabled", &with_disabled) || !diag_read_count(call, "offset", &offset))
        return RPC_ERROR;
    struct fun_config **all = config_db_sorted(f->db, SLICE_NONE, &count);
    struct term_list_mark m = term_list_open(out);
    for (size_t i = 0; i < count && m.count < DIAG_FLOWS_MAX; i++) {
        if ((all[i]->disabled && !with_disabled) || passed++ < offset)
            continue;
        put_listed(f, all[i], out);
        m.count++;
    }
    term_list_close(out, &m);
    free(all);
    return RPC_RETURN;
}
