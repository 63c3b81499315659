/*
 * rpc_config_puller.c: PhoenixGenApi.ConfigPuller (S-050..S-064) over rpc. Services are named by text, atom or binary
 * alike. What is added or deleted here lasts until the gateway ends: the configuration file stays as it is.
 */
#include <stdlib.h>

#include "base/log.h"
#include "cluster/otp/rpc_args.h"
#include "codec/term/term_pairs.h"
#include "ops/rpc/rpc_api.h"
#include "rpc_request.h"

#define CONFIG_PULLER "Elixir.PhoenixGenApi.ConfigPuller"

static const char struct_name[] = "Elixir.PhoenixGenApi.Structs.ServiceConfig";

/* ---- adding and deleting ------------------------------------------------------------------------------- */

static struct slice args_of(struct slice term, const char *key)
{
    struct slice value;
    return fun_config_field(term, key, &value) && !term_is_nil(value) ? value : SLICE_NONE;
}

/* Names of nodes, atoms or texts. False when it is no such list. */
static bool read_nodes(struct slice term, struct slice **nodes, uint32_t *count)
{
    struct slice list, item;
    uint32_t n;
    if (!fun_config_field(term, "nodes", &list))
        return false;
    struct term_reader r = term_reader(list);
    if (term_read_list(&r, &n) != BG_OK || n == 0 || n > FUN_CONFIG_LIST_MAX)
        return false;
    *nodes = calloc(n, sizeof(**nodes));
    for (*count = 0; *nodes && *count < n; ++*count)
        if (term_skip(&r, &item) != BG_OK || !term_text(item, &(*nodes)[*count]))
            return false;
    return *nodes != NULL;
}

static bool find_service(const struct config_api *a, struct slice service, struct config_puller_status *status)
{
    for (size_t pos = 0; config_puller_next(a->puller, &pos, status);)
        if (slice_eq(status->config->service, service))
            return true;
    return false;
}

static int add_service(const struct config_api *a, const struct rpc_call *call, struct slice term, struct err *e)
{
    struct slice *nodes = NULL;
    struct service_config c = {
        .service = fun_config_field_text(term, "service"),
        .module = fun_config_field_text(term, "module"),
        .function = fun_config_field_text(term, "function"),
        .args = args_of(term, "args"),
        .version_module = fun_config_field_text(term, "version_module"),
        .version_function = fun_config_field_text(term, "version_function"),
        .version_args = args_of(term, "version_args"),
        .start = PULL_ADDED,
        .added_by = call->caller_node,
    };
    struct term_reader given = term_reader(args_of(term, "nodes"));
    uint32_t arity;
    int rc = BG_OK;
    if (term_read_tuple(&given, &arity) == BG_OK)
        c.nodes_function = args_of(term, "nodes");
    else if (!read_nodes(term, &nodes, &c.nodes_count))
        rc = err_set(e, BG_EINVAL, 0, "service %s: nodes must be a list of 1 to %d node names", log_text(c.service),
                     FUN_CONFIG_LIST_MAX);
    c.nodes = nodes;
    if (rc == BG_OK)
        rc = config_puller_add(a->puller, &c, e);
    free(nodes);
    return rc;
}

/* S-061: gone, or was not there. */
static int delete_service(const struct config_api *a, const struct rpc_call *call, struct slice term, struct err *e)
{
    (void)call;
    (void)e;
    config_puller_delete(a->puller, fun_config_field_text(term, "service"));
    return BG_OK;
}

/* S-065: appends {error, {node_not_allowed, Nodes}} if the ServiceConfig lists such nodes. */
static bool refuses_nodes(const struct config_api *a, struct slice term, struct buf *out)
{
    struct term_reader r = term_reader(args_of(term, "nodes"));
    struct slice item, node;
    uint32_t n = 0, refused = 0;
    for (bool is_list = term_read_list(&r, &n) == BG_OK; is_list && n > 0 && term_skip(&r, &item) == BG_OK; n--) {
        if (!term_text(item, &node) || config_puller_allows(a->puller, node))
            continue;
        if (refused++ == 0) {
            term_put_tagged(out, "error", 2);
            term_put_tagged(out, "node_not_allowed", 2);
        }
        term_put_list(out, 1); /* Each cell is the tail of the one before. */
        term_put_raw(out, item);
    }
    if (refused > 0)
        term_put_nil(out);
    return refused > 0;
}

/* add/1 and delete/1. Every item is looked at before the first is taken. What then cannot be taken raises ArgumentError
 * (S-060) instead of being passed over. */
static enum rpc_outcome change(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct config_api *a = ctx;
    int (*take)(const struct config_api *, const struct rpc_call *, struct slice, struct err *) =
        slice_is(call->function, "add") ? add_service : delete_service;
    struct term_reader r = term_reader(call->argv[0]), check;
    struct slice item, name;
    struct err e = {.text = "nodes must be a list of ServiceConfig"};
    uint32_t n;
    if (term_read_list(&r, &n) != BG_OK)
        return rpc_argument_error(out, slice_str(e.text));
    check = r;
    for (uint32_t i = 0; i < n; i++)
        if (term_skip(&check, &item) != BG_OK || !fun_config_field(item, "__struct__", &name) ||
            !term_is_atom(name, struct_name))
            return rpc_argument_error(out, slice_str(e.text));
    if (take == add_service && a->refuses_pushes) /* S-022: the service's functions would be served all the same */
        return rpc_put_error(out, "push_disabled");
    check = r;
    for (uint32_t i = 0; take == add_service && i < n && term_skip(&check, &item) == BG_OK; i++)
        if (refuses_nodes(ctx, item, out))
            return RPC_RETURN;
    for (uint32_t i = 0; i < n; i++)
        if (term_skip(&r, &item) != BG_OK || take(ctx, call, item, &e) != BG_OK)
            return rpc_argument_error(out, slice_str(e.text));
    return rpc_put_atom(out, "ok");
}

/* ---- showing them -------------------------------------------------------------------------------------- */

/* What is known of one service: appends a term, or nothing where there is none yet. */
typedef void known_fn(const struct config_api *a, const struct config_puller_status *status, struct buf *out);

static void put_args(struct buf *out, const char *key, struct slice list)
{
    pair_key(out, key);
    if (list.len > 0)
        term_put_raw(out, list);
    else
        term_put_nil(out);
}

static void put_nodes(const struct config_puller_status *status, struct buf *out)
{
    if (status->config->nodes_function.len > 0) {
        term_put_raw(out, status->config->nodes_function);
        return;
    }
    if (status->nodes->count > 0)
        term_put_list(out, status->nodes->count);
    for (uint32_t i = 0; i < status->nodes->count; i++)
        term_put_atom_slice(out, status->nodes->nodes[i]);
    term_put_nil(out);
}

static void put_config(const struct config_api *a, const struct config_puller_status *status, struct buf *out)
{
    const struct service_config *c = status->config;
    (void)a;
    term_put_map(out, 9);
    pair_atom(out, "__struct__", struct_name);
    pair_binary(out, "service", c->service);
    pair_key(out, "nodes");
    put_nodes(status, out);
    pair_name(out, "module", c->module);
    pair_name(out, "function", c->function);
    put_args(out, "args", c->args);
    pair_name(out, "version_module", c->version_module);
    pair_name(out, "version_function", c->version_function);
    put_args(out, "version_args", c->version_args);
}

/* S-059: the request types of a service that was pulled, each once. */
static void put_api_list(const struct config_api *a, const struct config_puller_status *status, struct buf *out)
{
    size_t count = 0;
    if (status->pulled_at_us == 0)
        return;
    struct fun_config **all = config_db_sorted(a->db, status->config->service, &count);
    struct term_list_mark m = term_list_open(out);
    for (size_t i = 0; i < count; i++) {
        if (i > 0 && slice_eq(all[i]->request_type, all[i - 1]->request_type))
            continue;
        term_put_binary(out, all[i]->request_type);
        m.count++;
    }
    term_list_close(out, &m);
    free(all);
}

/* The term that the version function gave last. */
static void put_version(const struct config_api *a, const struct config_puller_status *status, struct buf *out)
{
    (void)a;
    if (status->version.len)
        term_put_raw(out, status->version);
    else if (status->stored_at_us)
        term_put_atom(out, "nil");
}

/* Of the service that the call names; nil when there is none. */
static enum rpc_outcome put_one(const struct config_api *a, const struct rpc_call *call, known_fn *put, struct buf *out)
{
    struct config_puller_status status;
    struct slice service;
    size_t before = out->len;
    if (term_text(call->argv[0], &service) && find_service(a, service, &status))
        put(a, &status, out);
    return out->len > before ? RPC_RETURN : rpc_put_atom(out, "nil");
}

/* #{Service => ...} of those that have it. */
static enum rpc_outcome put_all(const struct config_api *a, known_fn *put, struct buf *out)
{
    struct config_puller_status status;
    struct term_list_mark m = term_map_open(out);
    for (size_t pos = 0; config_puller_next(a->puller, &pos, &status);) {
        size_t before = out->len, key_end;
        term_put_binary(out, status.config->service);
        key_end = out->len;
        put(a, &status, out);
        if (out->len > key_end)
            m.count++;
        else if (buf_ok(out))
            buf_truncate(out, before);
    }
    term_map_close(out, &m);
    return RPC_RETURN;
}

static enum rpc_outcome services(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)call;
    return put_all(ctx, put_config, out);
}

static enum rpc_outcome api_list(void *ctx, const struct rpc_call *call, struct buf *out)
{
    return put_one(ctx, call, put_api_list, out);
}

static enum rpc_outcome version(void *ctx, const struct rpc_call *call, struct buf *out)
{
    return put_one(ctx, call, put_version, out);
}

static enum rpc_outcome versions(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)call;
    return put_all(ctx, put_version, out);
}

/* S-051: a round of the library fails when every service does; so many have, in a row. */
static uint32_t failed_rounds(const struct config_api *a)
{
    struct config_puller_status status;
    uint32_t least = UINT32_MAX;
    for (size_t pos = 0; config_puller_next(a->puller, &pos, &status);)
        least = status.failures < least ? status.failures : least;
    return least == UINT32_MAX ? 0 : least;
}

/* S-060. */
static enum rpc_outcome puller_status(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)call;
    term_put_map(out, 5);
    pair_atom(out, "status", "ok");
    pair_key(out, "services");
    (void)put_all(ctx, put_config, out);
    pair_key(out, "api_list");
    (void)put_all(ctx, put_api_list, out);
    pair_key(out, "service_versions");
    (void)put_all(ctx, put_version, out);
    pair_uint(out, "failure_count", failed_rounds(ctx));
    return RPC_RETURN;
}

/* S-053: both only start a pull. */
static enum rpc_outcome pull(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct config_api *a = ctx;
    bool is_forced = slice_is(call->function, "force_pull");
    if (is_forced && a->refuses_pushes)
        return rpc_put_error(out, "push_disabled");
    config_puller_pull(a->puller, is_forced);
    return rpc_put_atom(out, "ok");
}

struct rpc_group rpc_config_puller(struct config_api *a)
{
    static const struct rpc_entry entries[] = {
        {CONFIG_PULLER, "add", 1, change},
        {CONFIG_PULLER, "delete", 1, change},
        {CONFIG_PULLER, "get_services", 0, services},
        {CONFIG_PULLER, "get_api_list", 1, api_list},
        {CONFIG_PULLER, "get_service_version", 1, version},
        {CONFIG_PULLER, "get_all_versions", 0, versions},
        {CONFIG_PULLER, "status", 0, puller_status},
        {CONFIG_PULLER, "pull", 0, pull},
        {CONFIG_PULLER, "force_pull", 0, pull},
    };
    return (struct rpc_group){entries, ARRAY_SIZE(entries), a};
}
