/*
 * remote_script.c: see remote_script.h. It takes three calls, each of which passes on the result of the one before.
 */
#include "cluster/otp/remote_script.h"

#include "codec/term_pairs.h"

#define CALL_US UINT64_C(30000000)

/* This releases args. */
static void call(struct remote_script *s, const struct dist_link *l, const char *module, const char *function,
                 struct buf *args, call_done_fn *done)
{
    if (!buf_ok(args) || remote_call(s->calls, dist_link_node(l), CALL_REX, module, function, buf_slice(args), CALL_US,
                                     done, s, dist_link_handle(l)) == HANDLE_NONE)
        s->failed(l, "no room for the call", SLICE_NONE);
    buf_fini(args);
}

static void on_spawned(void *owner, uint64_t link, enum call_outcome outcome, struct slice value)
{
    const struct remote_script *s = owner;
    const struct dist_link *l = cluster_link_by_handle(s->cluster, link);
    /* A call that has timed out still runs when the node gets to it. */
    if (l && outcome != CALL_RETURN && outcome != CALL_NODEDOWN && outcome != CALL_TIMEOUT)
        s->failed(l, "the script cannot be spawned", value);
}

/* Takes the result out of {ok, Result, ...} and returns the link, or deals with the failure and returns NULL. */
static const struct dist_link *take_result(struct remote_script *s, uint64_t link, enum call_outcome outcome,
                                           struct slice value, struct slice *result)
{
    const struct dist_link *l = cluster_link_by_handle(s->cluster, link);
    struct term_reader r = term_reader(value);
    uint32_t arity;
    if (!l || outcome == CALL_NODEDOWN)
        return NULL;
    if (outcome == CALL_RETURN && term_read_tagged(&r, "ok", &arity) == BG_OK && arity >= 2 &&
        term_skip(&r, result) == BG_OK)
        return l;
    if (outcome == CALL_TIMEOUT)
        remote_script_start(s, l);
    else
        s->failed(l, "the node cannot read the script", value);
    return NULL;
}

/* This calls spawn(erl_eval, exprs, [Expressions, Bindings]). */
static void on_parsed(void *owner, uint64_t link, enum call_outcome outcome, struct slice value)
{
    struct remote_script *s = owner;
    struct slice expressions;
    const struct dist_link *l = take_result(s, link, outcome, value, &expressions);
    if (!l)
        return;
    struct buf args;
    buf_init(&args, 0);
    term_put_list(&args, 3);
    term_put_atom(&args, "erl_eval");
    term_put_atom(&args, "exprs");
    term_put_list(&args, 2);
    term_put_raw(&args, expressions);
    s->put_bindings(s, &args);
    term_put_nil(&args);
    term_put_nil(&args);
    call(s, l, "erlang", "spawn", &args, on_spawned);
}

static void on_scanned(void *owner, uint64_t link, enum call_outcome outcome, struct slice value)
{
    struct slice tokens;
    const struct dist_link *l = take_result(owner, link, outcome, value, &tokens);
    if (!l)
        return;
    struct buf args;
    buf_init(&args, 0);
    term_put_list(&args, 1);
    term_put_raw(&args, tokens);
    term_put_nil(&args);
    call(owner, l, "erl_parse", "parse_exprs", &args, on_parsed);
}

void remote_script_start(struct remote_script *s, const struct dist_link *l)
{
    struct buf args;
    buf_init(&args, 0);
    term_put_list(&args, 1);
    term_put_string(&args, s->source);
    term_put_nil(&args);
    call(s, l, "erl_scan", "string", &args, on_scanned);
}
