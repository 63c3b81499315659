/*
 * observer_shell.c: what a person asks from a shell about the things that Observer shows: memory, statistics, and the
 * objects of tables (S-1008). Tables are read in one turn of the loop, so only small ones can be.
 */
#include "observer_internal.h"

enum { SCANNED_MAX = 20000, LISTED_BYTES_MAX = 4 << 20 };

/* ---- the node ------------------------------------------------------------------------------------------ */

/* memory/0 has all kinds. memory/1 takes one kind and gives its bytes, or takes a list and gives pairs. */
static enum rpc_outcome memory(void *ctx, const struct rpc_call *call, struct buf *out)
{
    enum rpc_outcome outcome = RPC_RETURN;
    struct slice bytes;
    struct buf all;
    buf_init(&all, 0);
    observer_put_memory(ctx, call->argc ? &all : out);
    if (call->argc && observer_item(buf_slice(&all), call->argv[0], &bytes))
        term_put_raw(out, bytes);
    else if (call->argc)
        outcome = observer_copy_items(buf_slice(&all), call->argv[0], out);
    buf_fini(&all);
    return outcome;
}

/* {Total, SinceLastCall}. No call is remembered, so each is answered like a first one. */
static void put_since(struct buf *out, uint64_t total)
{
    term_put_tuple(out, 2);
    term_put_uint(out, total);
    term_put_uint(out, total);
}

static enum rpc_outcome statistics(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct facts *f = ((const struct observer *)ctx)->facts;
    struct slice what = call->argv[0];
    if (term_is_atom(what, "io")) {
        term_put_tuple(out, 2);
        prop_uint(out, "input", usage_input(f));
        prop_uint(out, "output", usage_output(f));
    } else if (term_is_atom(what, "runtime")) {
        put_since(out, usage_cpu(f).busy_us / 1000);
    } else if (term_is_atom(what, "wall_clock")) {
        put_since(out, facts_uptime_us(f) / 1000);
    } else if (term_is_atom(what, "reductions")) {
        put_since(out, usage_work(f));
    } else if (term_is_atom(what, "scheduler_wall_time")) {
        usage_put_scheduler(f, out);
    } else if (term_is_atom(what, "run_queue") || term_is_atom(what, "total_run_queue_lengths")) {
        term_put_uint(out, 0);
    } else {
        return rpc_badarg(out);
    }
    return RPC_RETURN;
}

/* ---- tables -------------------------------------------------------------------------------------------- */

static enum rpc_outcome ets_all(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct observer *o = ctx;
    struct term_list_mark m = term_list_open(out);
    (void)call;
    for (size_t i = 0; i < fact_tables_count; i++)
        if (fact_table_exists(&fact_tables[i], o->facts))
            term_put_atom(out, fact_tables[i].ets_name);
    term_list_end(out, m);
    return RPC_RETURN;
}

/* A table has no other identifier than its name. */
static enum rpc_outcome ets_whereis(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct fact_table *t = observer_table_of(ctx, call->argv[0]);
    return rpc_put_atom(out, t ? t->ets_name : "undefined");
}

/* Copies the objects of a chunk [[Object], ...] that have the key, or all when its ptr is NULL. Returns how many. */
static uint32_t copy_objects(struct slice chunk, struct slice key, struct buf *out)
{
    struct term_reader r = term_reader(chunk);
    struct slice object, first;
    uint32_t rows, n, copied = 0;
    if (term_read_list(&r, &rows) != BG_OK)
        return 0;
    for (;
         rows > 0 && term_read_list(&r, &n) == BG_OK && term_skip(&r, &object) == BG_OK && term_read_tail(&r) == BG_OK;
         rows--) {
        struct term_reader in = term_reader(object);
        if (key.ptr &&
            !(term_read_tuple(&in, &n) == BG_OK && term_skip(&in, &first) == BG_OK && term_equal(first, key)))
            continue;
        term_put_raw(out, object);
        copied++;
    }
    return copied;
}

/* tab2list/1, lookup/2 and member/2. A part of a table would be taken for the whole, so a table that is too large is
 * exit:system_limit. */
static enum rpc_outcome ets_read(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct observer *o = ctx;
    const struct fact_table *t = observer_table_of(o, call->argv[0]);
    struct slice key = call->argc > 1 ? call->argv[1] : SLICE_NONE;
    struct fact_position pos = {0};
    struct buf chunk;
    uint32_t rows;
    if (!t)
        return rpc_badarg(out);
    struct term_list_mark m = term_list_open(out);
    bool fits = fact_table_size(t, o->facts) <= (key.ptr ? SCANNED_MAX : TABLE_ROWS_SHOWN);
    buf_init(&chunk, 0);
    for (bool more = true; fits && more && !(key.ptr && m.count);) {
        buf_reset(&chunk);
        more = observer_put_objects(o, t, &pos, &rows, &chunk);
        m.count += buf_ok(&chunk) ? copy_objects(buf_slice(&chunk), key, out) : 0;
        fits = buf_ok(&chunk) && out->len - m.at <= LISTED_BYTES_MAX;
    }
    buf_fini(&chunk);
    if (fits && !slice_is(call->function, "member")) {
        term_list_close(out, &m);
        return RPC_RETURN;
    }
    buf_truncate(out, m.at);
    term_put_atom(out, !fits ? "system_limit" : m.count ? "true" : "false");
    return fits ? RPC_RETURN : RPC_EXIT;
}

struct rpc_group observer_shell(struct observer *o)
{
    static const struct rpc_entry entries[] = {
        {"erlang", "memory", 0, memory}, {"erlang", "memory", 1, memory},    {"erlang", "statistics", 1, statistics},
        {"ets", "all", 0, ets_all},      {"ets", "whereis", 1, ets_whereis}, {"ets", "tab2list", 1, ets_read},
        {"ets", "lookup", 2, ets_read},  {"ets", "member", 2, ets_read},
    };
    return (struct rpc_group){entries, ARRAY_SIZE(entries), o};
}
