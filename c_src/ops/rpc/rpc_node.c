/*
 * rpc_node.c: what other nodes may ask about this node, its modules and functions: erlang:node, function_exported,
 * module_info, code:which and their kin. What there is is read off the one table of functions, so that an answer and a
 * call can never disagree: a module exists when the table has a function of it.
 *
 * A module that is here has no file and no byte code: it is `preloaded`, which is what a BEAM says of such.
 */
#include "cluster/otp/rpc_args.h"
#include "codec/term/term_pairs.h"
#include "ops/rpc/rpc_api.h"

/* ---- the node ------------------------------------------------------------------------------------------ */

static enum rpc_outcome node(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct node_api *a = ctx;
    (void)call;
    return rpc_put_atom(out, a->self->name);
}

enum { NODES_THIS = 1, NODES_VISIBLE = 2, NODES_HIDDEN = 4, NODES_CONNECTED = NODES_VISIBLE | NODES_HIDDEN };

static enum rpc_outcome put_nodes(const struct node_api *a, unsigned kinds, struct buf *out)
{
    struct term_list_mark m = term_list_open(out);
    struct dist_link *l;
    if (kinds & NODES_THIS) {
        term_put_atom(out, a->self->name);
        m.count++;
    }
    for (uint32_t pos = 0; (l = cluster_next_link(a->cluster, &pos)) != NULL;) {
        if (kinds & (dist_link_is_hidden(l) ? NODES_HIDDEN : NODES_VISIBLE)) {
            term_put_atom_slice(out, dist_link_node(l));
            m.count++;
        }
    }
    term_list_close(out, &m);
    return RPC_RETURN;
}

/* Every connected node. A BEAM leaves hidden ones out; to this node, which is hidden itself, all are equal. */
static enum rpc_outcome nodes(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)call;
    return put_nodes(ctx, NODES_CONNECTED, out);
}

/* Node.list/0 answers as on an Elixir gateway. */
static enum rpc_outcome visible_nodes(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)call;
    return put_nodes(ctx, NODES_VISIBLE, out);
}

/* Returns 0 for a term that names no kind of node. */
static unsigned node_kinds(struct slice term)
{
    static const struct {
        const char *name;
        unsigned kinds;
    } all[] = {{"this", NODES_THIS},
               {"visible", NODES_VISIBLE},
               {"hidden", NODES_HIDDEN},
               {"connected", NODES_CONNECTED},
               {"known", NODES_THIS | NODES_CONNECTED}};
    for (size_t i = 0; i < ARRAY_SIZE(all); i++)
        if (term_is_atom(term, all[i].name))
            return all[i].kinds;
    return 0;
}

/* erlang:nodes/1 and Node.list/1 take a kind, or a list of kinds. */
static enum rpc_outcome nodes_of_kinds(void *ctx, const struct rpc_call *call, struct buf *out)
{
    struct term_reader r = term_reader(call->argv[0]);
    uint32_t count = 1;
    unsigned kinds = 0;
    if (term_peek(&r) != TERM_ATOM && term_read_list(&r, &count) != BG_OK)
        return rpc_badarg(out);
    for (uint32_t i = 0; i < count; i++) {
        struct slice each;
        if (term_skip(&r, &each) != BG_OK || !node_kinds(each))
            return rpc_badarg(out);
        kinds |= node_kinds(each);
    }
    return put_nodes(ctx, kinds, out);
}

static enum rpc_outcome is_alive(void *ctx, const struct rpc_call *call, struct buf *out)
{
    (void)ctx;
    (void)call;
    return rpc_put_atom(out, "true");
}

static enum rpc_outcome whereis(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct node_api *a = ctx;
    struct slice name;
    if (!term_as_atom(call->argv[0], &name))
        return RPC_ERROR;
    handle_t h = process_whereis(a->processes, name);
    if (h == HANDLE_NONE)
        return rpc_put_atom(out, "undefined");
    node_put_pid(a->self, out, h);
    return RPC_RETURN;
}

/* ---- one function, one module -------------------------------------------------------------------------- */

static enum rpc_outcome put_bool(struct buf *out, bool yes)
{
    return rpc_put_atom(out, yes ? "true" : "false");
}

/* erlang:function_exported/3 and Kernel.function_exported?/3. */
static enum rpc_outcome function_exported(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct node_api *a = ctx;
    struct slice module, function;
    int64_t arity;
    if (!term_as_atom(call->argv[0], &module) || !term_as_atom(call->argv[1], &function) ||
        !term_as_int(call->argv[2], &arity) || arity < 0)
        return rpc_badarg(out);
    return put_bool(out, arity <= RPC_ARITY_MAX && rpc_find(a->table, module, function, (unsigned)arity));
}

/* Code.ensure_loaded?/1, Code.loaded?/1, erlang:module_loaded/1. */
static enum rpc_outcome is_module(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct node_api *a = ctx;
    struct slice module;
    return term_as_atom(call->argv[0], &module) ? put_bool(out, rpc_has_module(a->table, module)) : RPC_ERROR;
}

/* {module, M} | {error, nofile} */
static enum rpc_outcome ensure_loaded(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct node_api *a = ctx;
    struct slice module;
    if (!term_as_atom(call->argv[0], &module))
        return RPC_ERROR;
    if (!rpc_has_module(a->table, module))
        return rpc_put_error(out, "nofile");
    term_put_tagged(out, "module", 2);
    term_put_raw(out, call->argv[0]);
    return RPC_RETURN;
}

static enum rpc_outcome which(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct node_api *a = ctx;
    struct slice module;
    if (!term_as_atom(call->argv[0], &module))
        return RPC_ERROR;
    return rpc_put_atom(out, rpc_has_module(a->table, module) ? "preloaded" : "non_existing");
}

/* {file, preloaded} | false */
static enum rpc_outcome is_loaded(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct node_api *a = ctx;
    struct slice module;
    if (!term_as_atom(call->argv[0], &module))
        return RPC_ERROR;
    if (!rpc_has_module(a->table, module))
        return put_bool(out, false);
    rpc_put_pair(out, "file", "preloaded");
    return RPC_RETURN;
}

/* [{Module, preloaded}] */
static enum rpc_outcome all_loaded(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct rpc_table *t = ((const struct node_api *)ctx)->table;
    struct term_list_mark m = term_list_open(out);
    const char *last = RPC_ANY_MODULE;
    (void)call;
    for (size_t i = 0; i < t->count; i++) {
        const char *module = t->entries[t->order[i]].module;
        if (strcmp(module, last) != 0 && strcmp(module, RPC_ANY_MODULE) != 0)
            prop_atom(out, module, "preloaded");
        last = module;
    }
    term_list_end(out, m);
    return RPC_RETURN;
}

/* ---- module_info, __info__ ----------------------------------------------------------------------------- */

/* The functions of a module as pairs {Name, Arity}, in the order of their names. infos: those of every module too. */
static void put_functions(const struct rpc_table *t, struct slice module, bool infos, struct buf *out)
{
    struct term_list_mark m = term_list_open(out);
    for (size_t i = 0; i < t->count; i++) {
        const struct rpc_entry *e = &t->entries[t->order ? t->order[i] : i];
        bool info = strcmp(e->module, RPC_ANY_MODULE) == 0;
        if (info ? !infos : !slice_is(module, e->module))
            continue;
        term_put_tagged(out, e->function, 2);
        term_put_uint(out, (uint64_t)e->arity);
        m.count++;
    }
    term_list_close(out, &m);
}

/* What module_info/1 tells under one of its keys; false when it knows none of that name. */
static bool put_info(const struct node_api *a, struct slice module, struct slice key, struct buf *out)
{
    if (slice_is(key, "module"))
        term_put_atom_slice(out, module);
    else if (slice_is(key, "exports") || slice_is(key, "functions"))
        put_functions(a->table, module, true, out);
    else if (slice_is(key, "attributes") || slice_is(key, "compile") || slice_is(key, "nifs"))
        term_put_nil(out);
    else if (slice_is(key, "native"))
        term_put_atom(out, "false");
    else
        return false;
    return true;
}

static enum rpc_outcome module_info(void *ctx, const struct rpc_call *call, struct buf *out)
{
    static const char *const shown[] = {"module", "exports", "attributes", "compile"};
    term_put_list(out, ARRAY_SIZE(shown));
    for (size_t i = 0; i < ARRAY_SIZE(shown); i++) {
        prop_key(out, shown[i]);
        (void)put_info(ctx, call->module, slice_str(shown[i]), out);
    }
    term_put_nil(out);
    return RPC_RETURN;
}

static enum rpc_outcome module_info_of(void *ctx, const struct rpc_call *call, struct buf *out)
{
    struct slice key;
    return term_as_atom(call->argv[0], &key) && put_info(ctx, call->module, key, out) ? RPC_RETURN : rpc_badarg(out);
}

/* Elixir's: functions without the infos; no macros, no struct. */
static enum rpc_outcome elixir_info(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct node_api *a = ctx;
    struct slice key = call->argv[0];
    if (term_is_atom(key, "functions"))
        put_functions(a->table, call->module, false, out);
    else if (term_is_atom(key, "macros"))
        term_put_nil(out);
    else if (term_is_atom(key, "struct"))
        term_put_atom(out, "nil");
    else if (term_is_atom(key, "module") || term_is_atom(key, "attributes") || term_is_atom(key, "compile"))
        return module_info_of(ctx, call, out);
    else
        return RPC_ERROR;
    return RPC_RETURN;
}

struct rpc_group rpc_node(struct node_api *a)
{
    static const struct rpc_entry entries[] = {
        {"erlang", "node", 0, node},
        {"erlang", "nodes", 0, nodes},
        {"erlang", "nodes", 1, nodes_of_kinds},
        {"Elixir.Node", "list", 0, visible_nodes},
        {"Elixir.Node", "list", 1, nodes_of_kinds},
        {"erlang", "is_alive", 0, is_alive},
        {"erlang", "whereis", 1, whereis},
        {"erlang", "function_exported", 3, function_exported},
        {"erlang", "module_loaded", 1, is_module},
        {"Elixir.Kernel", "function_exported?", 3, function_exported},
        {"Elixir.Code", "ensure_loaded?", 1, is_module},
        {"Elixir.Code", "loaded?", 1, is_module},
        {"Elixir.Code", "ensure_loaded", 1, ensure_loaded},
        {"code", "ensure_loaded", 1, ensure_loaded},
        {"code", "all_loaded", 0, all_loaded},
        {"code", "which", 1, which},
        {"code", "is_loaded", 1, is_loaded},
        {RPC_ANY_MODULE, "module_info", 0, module_info},
        {RPC_ANY_MODULE, "module_info", 1, module_info_of},
        {RPC_ANY_MODULE, "__info__", 1, elixir_info},
    };
    return (struct rpc_group){entries, ARRAY_SIZE(entries), a};
}
