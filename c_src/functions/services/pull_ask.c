/* pull_ask.c: asks a service's nodes in turn for its version and its FunConfigs, until one answers well (S-055). */
#include "config_pull.h"

/* A push cannot name the ConfigDb of an old gateway (E-049). */
static bool is_config_db(const struct pulled_service *s, struct slice module, struct slice function)
{
    return s->config.start != PULL_PUSHED && slice_is(module, "Elixir.PhoenixGenApi.ConfigDb") &&
           slice_is(function, "get_all_functions");
}

/* Appends a clause of a match specification that gives the FunConfigs of one service. */
static void put_match(struct buf *b, struct slice service, bool as_atom)
{
    term_put_tuple(b, 3);
    term_put_tuple(b, 2);
    term_put_tuple(b, 3);
    (as_atom ? term_put_atom_slice : term_put_binary)(b, service);
    term_put_atom(b, "_");
    term_put_atom(b, "_");
    term_put_atom(b, "$1");
    term_put_nil(b);
    term_put_list(b, 1);
    term_put_atom(b, "$1");
    term_put_nil(b);
}

/* The library has no function that returns the FunConfigs of a service, so its table is read. In a match specification
 * the atoms _ and $N stand for anything. */
static handle_t read_config_db(struct pulled_service *s, struct slice node, call_done_fn *done, enum call_outcome *why)
{
    const struct call_ops *call = &s->o->store->call;
    const struct slice service = s->config.service;
    bool may_be_atom = !strchr("_$", service.ptr[0]) && service.len <= UINT8_MAX;
    struct buf *b = call->begin(call->ctx, node, SLICE_LIT("ets"), SLICE_LIT("select"), 2, why);
    if (!b)
        return HANDLE_NONE;
    *why = CALL_BUSY;
    term_put_atom_slice(b, s->config.module);
    term_put_list(b, 1 + may_be_atom);
    put_match(b, service, false);
    if (may_be_atom)
        put_match(b, service, true);
    term_put_nil(b);
    return call->commit(call->ctx, (uint64_t)s->o->pull_timeout_ms * 1000, done, s, 0);
}

handle_t pull_send(struct pulled_service *s, struct slice node, struct slice module, struct slice function,
                   const struct call_args *args, call_done_fn *done, enum call_outcome *why)
{
    const struct call_ops *call = &s->o->store->call;
    if (is_config_db(s, module, function))
        return read_config_db(s, node, done, why);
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
    s->call = pull_send(s, s->asked->nodes[index], module, function, args, done, &why);
    if (s->call != HANDLE_NONE)
        return 0;
    pull_set_error(s, "", why, SLICE_NONE);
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

void pull_next_node(struct pulled_service *s)
{
    s->search.passed++;
    s->args.turned = s->version_args.turned = false;
}

/* What the last full pull stored is all there still, and so is its node. */
static bool store_intact(const struct pulled_service *s)
{
    return !s->forced && config_db_losses(s->o->store->db) == s->losses && !pull_source_has_left(s);
}

static void on_version(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct pulled_service *s = owner;
    (void)tag;
    s->call = HANDLE_NONE;
    s->answered = s->answered || outcome != CALL_NODEDOWN;
    if (outcome != CALL_RETURN) {
        pull_set_error(s, "version: ", outcome, value);
        if (!other_arity(s, &s->version_args, outcome, value))
            pull_next_node(s);
        pull_ask_version(s);
        return;
    }
    if (s->settled && s->version.len > 0 && term_equal(value, buf_slice(&s->version)) && store_intact(s)) {
        pull_unchanged(s, "version");
        return;
    }
    if (value.len <= PULL_VERSION_MAX)
        buf_add_slice(&s->new_version, value);
    /* The node that told its version is the one to ask for the configs of that version. */
    s->search = (struct node_search){.first = pull_node_index(s)};
    pull_ask_configs(s);
}

static uint64_t try_version(void *ctx, uint32_t index)
{
    struct pulled_service *s = ctx;
    return send_call(s, index, s->config.version_module, s->config.version_function, &s->version_args, on_version);
}

void pull_ask_version(struct pulled_service *s)
{
    s->state = PULL_VERSION;
    if (node_set_choose(s->asked, &s->search, try_version, s))
        return;
    s->search.passed = 0;
    pull_ask_configs(s);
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

bool pull_accept_list(struct pulled_service *s, struct slice value)
{
    struct slice list = value;
    /* A ConfigDb gives a bare list. It is empty until its application has started, which must remove nothing (E-049).
     */
    bool is_bare = is_config_db(s, s->config.module, s->config.function) && term_kind(value) == TERM_LIST;
    if (!is_bare && !ok_list(value, &list)) {
        pull_set_error(s, "unexpected result: ", CALL_RETURN, value);
        return false;
    }
    buf_reset(&s->list);
    buf_add_slice(&s->list, list);
    if (!buf_ok(&s->list))
        pull_set_error(s, "more than 32 MiB of configs", CALL_RETURN, SLICE_NONE);
    return buf_ok(&s->list);
}

void pull_keep_version(struct pulled_service *s)
{
    if (s->new_version.len == 0)
        return;
    buf_reset(&s->version);
    buf_add_slice(&s->version, buf_slice(&s->new_version));
}

/* A service without a version function sends the same list each time: comparing is cheaper than compiling. */
static void take_list(struct pulled_service *s)
{
    uint64_t hash = hash_bytes(s->list.data, s->list.len);
    s->new_hash = hash ? hash : 1; /* 0 stands for none. */
    if (s->new_hash == s->list_hash && store_intact(s)) {
        pull_keep_version(s);
        s->settled = true;
        pull_unchanged(s, "content");
        return;
    }
    pull_modules_begin(s);
}

static void on_configs(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct pulled_service *s = owner;
    (void)tag;
    s->call = HANDLE_NONE;
    s->answered = s->answered || outcome != CALL_NODEDOWN;
    if (outcome == CALL_RETURN && pull_accept_list(s, value)) {
        take_list(s);
        return;
    }
    if (outcome != CALL_RETURN)
        pull_set_error(s, "", outcome, value);
    if (!other_arity(s, &s->args, outcome, value))
        pull_next_node(s);
    pull_ask_configs(s);
}

static uint64_t try_configs(void *ctx, uint32_t index)
{
    struct pulled_service *s = ctx;
    return send_call(s, index, s->config.module, s->config.function, &s->args, on_configs);
}

void pull_ask_configs(struct pulled_service *s)
{
    s->state = PULL_CONFIGS;
    if (!node_set_choose(s->asked, &s->search, try_configs, s))
        pull_fail(s);
}
