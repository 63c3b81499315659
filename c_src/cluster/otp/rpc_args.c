/*
 * rpc_args.c: see rpc_args.h.
 */
#include "cluster/otp/rpc_args.h"

#include "codec/term/term_pairs.h"

enum rpc_outcome rpc_put_atom(struct buf *out, const char *name)
{
    term_put_atom(out, name);
    return RPC_RETURN;
}

enum rpc_outcome rpc_put_count(struct buf *out, size_t n)
{
    term_put_uint(out, n);
    return RPC_RETURN;
}

void rpc_put_pair(struct buf *out, const char *a, const char *b)
{
    term_put_tagged(out, a, 2);
    term_put_atom(out, b);
}

enum rpc_outcome rpc_put_error(struct buf *out, const char *reason)
{
    rpc_put_pair(out, "error", reason);
    return RPC_RETURN;
}

void rpc_put_table(struct buf *out, const char *name, uint64_t size)
{
    term_put_map(out, 4);
    pair_flag(out, "exists", true);
    pair_atom(out, "name", name);
    pair_atom(out, "type", "set");
    pair_uint(out, "size", size);
}

enum rpc_outcome rpc_badarg(struct buf *out)
{
    term_put_atom(out, "badarg");
    return RPC_ERROR;
}

bool rpc_option(struct slice options, const char *key, struct slice *value)
{
    struct term_reader r = term_reader(options);
    struct slice name, v;
    uint32_t n, arity;
    *value = SLICE_NONE;
    if (options.len == 0)
        return true;
    if (term_read_list(&r, &n) != BG_OK)
        return false;
    for (uint32_t left = n; left > 0; left--) {
        if (term_read_tuple(&r, &arity) != BG_OK || arity != 2 || term_read_atom(&r, &name) != BG_OK ||
            term_skip(&r, &v) != BG_OK)
            return false;
        if (!value->ptr && slice_is(name, key))
            *value = v;
    }
    return n == 0 || term_read_tail(&r) == BG_OK;
}

bool rpc_names_service(struct slice wanted, struct slice service)
{
    struct term_reader r = term_reader(wanted);
    struct slice item, text;
    uint32_t n;
    if (term_text(wanted, &text))
        return slice_eq(text, service);
    if (term_read_list(&r, &n) != BG_OK)
        return false;
    for (uint32_t i = 0; i < n && term_skip(&r, &item) == BG_OK; i++)
        if (term_text(item, &text) && slice_eq(text, service))
            return true;
    return false;
}
