/*
 * observer_tables.c: what the gateway keeps, as ets tables: the Table Viewer (D-1500). What the tables hold is in
 * fact_tables.c; here their rows are objects, {Key, ...}. They can be read, not changed: whoever tries gets undef.
 */
#include "observer_internal.h"

const struct fact_table *observer_table_of(const struct observer *o, struct slice name)
{
    struct slice text;
    const struct fact_table *t = term_as_atom(name, &text) ? fact_table_find_ets(text) : NULL;
    return t && fact_table_exists(t, o->facts) ? t : NULL;
}

uint32_t observer_table_count(const struct facts *f)
{
    uint32_t n = 0;
    for (size_t i = 0; i < fact_tables_count; i++)
        n += fact_table_exists(&fact_tables[i], f);
    return n;
}

/* ---- the list ------------------------------------------------------------------------------------------- */

void observer_put_table_info(const struct observer *o, const struct fact_table *t, struct buf *b)
{
    static const char *const off[] = {"compressed", "read_concurrency", "write_concurrency", "decentralized_counters"};
    prop_atom(b, "id", t->ets_name);
    prop_atom(b, "name", t->ets_name);
    prop_atom(b, "named_table", "true");
    prop_atom(b, "node", o->facts->self->name);
    prop_key(b, "owner");
    observer_put_pid(o, b, o->part[PART_ROOT]);
    prop_atom(b, "heir", "none");
    prop_atom(b, "type", "set");
    prop_atom(b, "protection", "protected");
    prop_uint(b, "keypos", 1);
    prop_uint(b, "size", fact_table_size(t, o->facts));
    prop_uint(b, "memory", fact_table_bytes(t, o->facts) / sizeof(void *));
    for (size_t i = 0; i < ARRAY_SIZE(off); i++)
        prop_atom(b, off[i], "false");
}

/* A row of the Table Viewer, which takes the first value of a key: what it wants otherwise comes before the rest. */
static void put_table(const struct observer *o, const struct fact_table *t, struct buf *b)
{
    struct term_list_mark m = term_list_open(b);
    prop_atom(b, "id", "ignore");
    prop_atom(b, "reg_name", "beamgate");
    prop_uint(b, "memory", fact_table_bytes(t, o->facts));
    observer_put_table_info(o, t, b);
    term_list_end(b, m);
}

/* get_table_list(ets, Options): the options hide what this node has none of. No other kind of table exists. */
enum rpc_outcome observer_table_list(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct observer *o = ctx;
    struct term_list_mark m = term_list_open(out);
    for (size_t i = 0; i < fact_tables_count && term_is_atom(call->argv[0], "ets"); i++) {
        if (!fact_table_exists(&fact_tables[i], o->facts))
            continue;
        put_table(o, &fact_tables[i], out);
        m.count++;
    }
    term_list_close(out, &m);
    return RPC_RETURN;
}

enum rpc_outcome observer_table_info(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct fact_table *t = observer_table_of(ctx, call->argv[0]);
    if (!t)
        return rpc_put_atom(out, "undefined");
    struct term_list_mark m = term_list_open(out);
    observer_put_table_info(ctx, t, out);
    term_list_end(out, m);
    return RPC_RETURN;
}

/* Observer asks for keypos before it opens a table's window. */
enum rpc_outcome observer_table_item(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct fact_table *t = observer_table_of(ctx, call->argv[0]);
    struct slice value;
    struct buf info;
    if (!t)
        return rpc_put_atom(out, "undefined");
    buf_init(&info, 0);
    struct term_list_mark m = term_list_open(&info);
    observer_put_table_info(ctx, t, &info);
    term_list_end(&info, m);
    bool known = observer_item(buf_slice(&info), call->argv[1], &value);
    if (known)
        term_put_raw(out, value);
    buf_fini(&info);
    return known ? RPC_RETURN : rpc_badarg(out);
}

/* ---- objects ------------------------------------------------------------------------------------------- */

static void put_texts(const struct fact_cell *c, struct buf *b)
{
    if (c->number)
        term_put_list(b, (uint32_t)c->number);
    for (uint64_t i = 0; i < c->number; i++)
        term_put_binary(b, c->texts[i]);
    term_put_nil(b);
}

static void put_cell(enum fact_kind kind, const struct fact_cell *c, struct buf *b)
{
    bool is_text = kind == FACT_TEXT || kind == FACT_ATOM || kind == FACT_TERM;
    if (kind == FACT_TEXTS)
        put_texts(c, b);
    else if (is_text ? !c->text.ptr : c->number == FACT_UNKNOWN)
        term_put_atom(b, "nil");
    else if (kind == FACT_TEXT)
        term_put_binary(b, c->text);
    else if (kind == FACT_ATOM)
        term_put_atom_slice(b, c->text);
    else if (kind == FACT_TERM)
        term_put_raw(b, c->text);
    else if (kind == FACT_FLAG)
        term_put_atom(b, c->number ? "true" : "false");
    else
        term_put_uint(b, c->number);
}

struct listing {
    const struct fact_table *table;
    struct buf *out;
    struct term_list_mark mark;
};

/* [{Key, ...}], where a key of several columns is a tuple. */
static void put_object(void *ctx, const struct fact_cell *row)
{
    struct listing *l = ctx;
    const struct fact_table *t = l->table;
    term_put_list(l->out, 1);
    term_put_tuple(l->out, 1 + t->object - t->keys);
    if (t->keys > 1)
        term_put_tuple(l->out, t->keys);
    for (uint32_t i = 0; i < t->object; i++)
        put_cell(t->columns[i].kind, &row[i], l->out);
    term_put_nil(l->out);
    l->mark.count++;
}

bool observer_put_objects(const struct observer *o, const struct fact_table *t, struct fact_position *pos,
                          uint32_t *count, struct buf *b)
{
    struct listing l = {.table = t, .out = b, .mark = term_list_open(b)};
    bool more = fact_table_read(t, o->facts, pos, TABLE_ROWS_A_TURN, put_object, &l);
    term_list_close(b, &l.mark);
    *count = l.mark.count;
    return more;
}
