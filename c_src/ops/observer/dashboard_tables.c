/*
 * dashboard_tables.c: the ETS page, and the window of a table. Neither shows what a table holds. The dashboard wants a
 * reference as a table's id; it carries the table's place in fact_tables.
 */
#include "dashboard_internal.h"

static const char *const columns[] = {"size", "memory", NULL};

static void put_id(const struct observer *o, struct buf *out, uint32_t index)
{
    prop_key(out, "id");
    node_put_ref(o->facts->self, out, handle_make(index, 1));
}

/* False when the term is the id of no table that exists now. */
static bool read_id(const struct observer *o, struct slice term, uint32_t *index)
{
    struct term_reader r = term_reader(term);
    struct term_ref ref;
    if (term_read_ref(&r, &ref) != BG_OK)
        return false;
    const handle_t id = node_ref_handle(o->facts->self, &ref);
    *index = handle_index(id);
    return handle_generation(id) == 1 && *index < fact_tables_count &&
           fact_table_exists(&fact_tables[*index], o->facts);
}

/* What Observer is told about the table; empty without memory. */
static struct slice read_info(const struct observer *o, uint32_t index, struct buf *info)
{
    struct term_list_mark m = term_list_open(info);
    observer_put_table_info(o, &fact_tables[index], info);
    term_list_end(info, m);
    return buf_ok(info) ? buf_slice(info) : SLICE_LIT("");
}

static void copy_common_items(struct buf *out, struct slice info)
{
    static const char *const keys[] = {
        "size",       "memory",           "protection",       "type", "keypos", "named_table", "node",
        "compressed", "read_concurrency", "write_concurrency"};
    for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
        dashboard_copy_item(out, info, keys[i]);
}

/* l->text has the table's name. */
static void offer(struct dashboard_list *l, uint32_t index)
{
    const struct observer *o = l->dashboard->observer;
    struct buf room = {0};
    const struct slice info = read_info(o, index, &room);
    struct slice value;
    int64_t number;
    if (!rpc_option(info, columns[l->query.column], &value) || !value.ptr || !term_as_int(value, &number))
        number = 0;
    struct buf *row = dashboard_list_offer(l, &(struct dashboard_key){.number = (uint64_t)number});
    if (row) {
        struct term_list_mark m = term_list_open(row);
        put_id(o, row, index);
        prop_key(row, "name");
        term_put_binary(row, buf_slice(&l->text));
        dashboard_copy_item(row, info, "owner");
        copy_common_items(row, info);
        term_list_end(row, m);
        row->failed |= room.failed;
    }
    buf_fini(&room);
}

/* One table a step, since some count their rows when they are asked for their size. */
static bool step(struct dashboard_list *l)
{
    const uint32_t index = l->position++;
    const struct fact_table *t = &fact_tables[index];
    l->text.len = 0;
    dashboard_add_atom_text(&l->text, slice_str(t->ets_name));
    if (fact_table_exists(t, l->dashboard->observer->facts) && dashboard_finds(l, buf_slice(&l->text)))
        offer(l, index);
    return l->position < fact_tables_count;
}

enum rpc_outcome dashboard_tables(void *ctx, const struct rpc_call *call, struct buf *out)
{
    static const struct dashboard_list_kind kind = {.columns = columns, .step = step};
    return dashboard_list_call(ctx, &kind, call, out);
}

enum rpc_outcome dashboard_table_info(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct observer *o = ((const struct dashboard *)ctx)->observer;
    struct buf room = {0};
    uint32_t index;
    if (!read_id(o, call->argv[0], &index))
        return rpc_put_atom(out, "error");
    const struct slice info = read_info(o, index, &room);
    prop_key(out, "ok");
    struct term_list_mark m = term_list_open(out);
    put_id(o, out, index);
    dashboard_copy_item(out, info, "name");
    prop_key(out, "owner");
    dashboard_put_process_link(o, out, o->part[PART_ROOT]);
    prop_atom(out, "heir", "nil");
    copy_common_items(out, info);
    term_list_end(out, m);
    out->failed |= room.failed;
    buf_fini(&room);
    return RPC_RETURN;
}
