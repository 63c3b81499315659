/*
 * rpc_config_failed.c: PhoenixGenApi.ConfigFailed (S-090..S-094) over rpc. Expired entries are removed before anything
 * is shown or counted (S-091).
 */
#include <stdlib.h>

#include "cluster/otp/rpc_args.h"
#include "codec/term/term_pairs.h"
#include "ops/rpc/rpc_api.h"

#define LIBRARY "Elixir.PhoenixGenApi"
#define CONFIG_FAILED LIBRARY ".ConfigFailed"

enum { LIST_DEFAULT = 100 };

/* Every entry that still holds, newest first; the caller frees it. NULL when there is none, or no memory. */
static struct config_failed_entry *current(const struct config_api *a, size_t *count)
{
    config_failed_cleanup(a->failed, clock_wall_ms());
    size_t n = config_failed_count(a->failed), pos = 0;
    struct config_failed_entry *all = n ? calloc(n, sizeof(*all)) : NULL;
    *count = 0;
    while (all && *count < n && config_failed_next(a->failed, &pos, &all[*count]))
        ++*count;
    return all;
}

/* ---- entries ------------------------------------------------------------------------------------------- */

/* The atom or text that the config had, when it is the same. */
static void put_service(struct buf *out, const struct config_failed_entry *e)
{
    struct slice as_it_came, text;
    if (fun_config_field(e->term, "service", &as_it_came) && term_text(as_it_came, &text) &&
        slice_eq(text, e->service))
        term_put_raw(out, as_it_came);
    else
        term_put_optional(out, e->service);
}

/* The struct as a plain map. What is no map, or was too large to keep, is shown as an empty one. */
static void put_config(struct buf *out, struct slice term)
{
    struct term_reader r = term_reader(term);
    struct term_list_mark m = term_map_open(out);
    struct slice key, value, name;
    uint32_t n = 0;
    if (term.len == 0 || term_read_map(&r, &n) != BG_OK)
        n = 0;
    for (; n > 0 && term_skip(&r, &key) == BG_OK && term_skip(&r, &value) == BG_OK; n--) {
        if (term_text(key, &name) && slice_is(name, "__struct__"))
            continue;
        term_put_raw(out, key);
        term_put_raw(out, value);
        m.count++;
    }
    term_map_close(out, &m);
}

/* S-090, and how often it failed, since an entry that fails again is not repeated (S-093 want). */
static void put_entry(struct buf *out, const struct config_failed_entry *e)
{
    term_put_map(out, 11);
    pair_uint(out, "id", e->id);
    pair_key(out, "service");
    put_service(out, e);
    pair_binary(out, "request_type", e->request_type);
    pair_binary(out, "version", e->version);
    pair_atom(out, "source", e->source == CONFIG_PUSH ? "push" : "pull");
    pair_name(out, "node", e->node);
    pair_key(out, "reason");
    struct term_list_mark reasons = term_list_open(out);
    for (; reasons.count < e->reasons_count; reasons.count++)
        term_put_text(out, e->reasons[reasons.count]);
    term_list_close(out, &reasons);
    pair_key(out, "config");
    put_config(out, e->term);
    pair_uint(out, "inserted_at_ms", (uint64_t)e->inserted_at_ms);
    pair_uint(out, "expires_at_ms", (uint64_t)e->expires_at_ms);
    pair_uint(out, "times", e->times);
}

static void put_entries(struct buf *out, const struct config_failed_entry *e, size_t n)
{
    struct term_list_mark m = term_list_open(out);
    for (; m.count < n; m.count++)
        put_entry(out, &e[m.count]);
    term_list_close(out, &m);
}

/* ---- list ---------------------------------------------------------------------------------------------- */

struct filter {
    struct slice service; /* text; ptr NULL: any */
    int source;           /* enum config_source; -1: any */
    int64_t limit;
    bool oldest_first;
};

/* *chosen becomes 0 for the first word and 1 for the second; nil and nothing leave it. False for anything else. */
static bool read_choice(struct slice value, const char *first, const char *second, int *chosen)
{
    if (!value.ptr || term_is_nil(value))
        return true;
    *chosen = term_is_atom(value, second);
    return *chosen || term_is_atom(value, first);
}

/* False for a value of a wrong kind; keys that are not known are passed over. */
static bool read_filter(struct filter *f, struct slice options)
{
    struct slice limit, service, source, order;
    int oldest_first = false;
    *f = (struct filter){.source = -1, .limit = LIST_DEFAULT};
    if (!rpc_option(options, "limit", &limit) || !rpc_option(options, "service", &service) ||
        !rpc_option(options, "source", &source) || !rpc_option(options, "order", &order))
        return false;
    bool good = (!limit.ptr || (term_as_int(limit, &f->limit) && f->limit >= 0)) &&
                (!service.ptr || term_is_nil(service) || term_text(service, &f->service)) &&
                read_choice(source, "pull", "push", &f->source) && /* in the order of enum config_source */
                read_choice(order, "newest_first", "oldest_first", &oldest_first);
    f->oldest_first = oldest_first;
    return good;
}

/* Keeps what passes, in the order asked for, up to the limit. Returns how many. */
static size_t select_entries(struct config_failed_entry *all, size_t count, const struct filter *f)
{
    size_t n = 0;
    for (size_t i = 0; i < count; i++)
        if ((f->source < 0 || f->source == (int)all[i].source) &&
            (!f->service.ptr || slice_eq(f->service, all[i].service)))
            all[n++] = all[i];
    for (size_t i = 0; f->oldest_first && i < n / 2; i++) {
        struct config_failed_entry swap = all[i];
        all[i] = all[n - 1 - i];
        all[n - 1 - i] = swap;
    }
    return (int64_t)n > f->limit ? (size_t)f->limit : n;
}

/* list/0 and list/1 (S-091). */
static enum rpc_outcome failed_list(void *ctx, const struct rpc_call *call, struct buf *out)
{
    struct filter f;
    size_t count;
    if (!read_filter(&f, call->argc > 0 ? call->argv[0] : SLICE_NONE))
        return RPC_ERROR;
    struct config_failed_entry *all = current(ctx, &count);
    put_entries(out, all, select_entries(all, count, &f));
    free(all);
    return RPC_RETURN;
}

/* ---- counting and clearing ----------------------------------------------------------------------------- */

static enum rpc_outcome failed_count(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct config_api *a = ctx;
    (void)call;
    config_failed_cleanup(a->failed, clock_wall_ms());
    return rpc_put_count(out, config_failed_count(a->failed));
}

static enum rpc_outcome failed_cleanup(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct config_api *a = ctx;
    (void)call;
    return rpc_put_count(out, config_failed_cleanup(a->failed, clock_wall_ms()));
}

static enum rpc_outcome failed_clear(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct config_api *a = ctx;
    (void)call;
    config_failed_clear(a->failed);
    return rpc_put_atom(out, "ok");
}

/* ---- summary ------------------------------------------------------------------------------------------- */

/* By service; the newest first within one, which the equal ids of one entry cannot disturb. */
static int by_service(const void *a, const void *b)
{
    const struct config_failed_entry *x = a, *y = b;
    int c = slice_compare(x->service, y->service);
    return c ? c : (x->inserted_at_ms < y->inserted_at_ms) - (x->inserted_at_ms > y->inserted_at_ms);
}

static void put_by_service(struct buf *out, struct config_failed_entry *all, size_t count)
{
    struct term_list_mark m = term_map_open(out);
    if (count > 0)
        qsort(all, count, sizeof(*all), by_service);
    for (size_t i = 0, end; i < count; i = end, m.count++) {
        for (end = i + 1; end < count && slice_eq(all[end].service, all[i].service);)
            end++;
        put_service(out, &all[i]);
        put_entries(out, all + i, end - i);
    }
    term_map_close(out, &m);
}

static void put_one(struct buf *out, const char *key, const struct config_failed_entry *e)
{
    pair_key(out, key);
    if (e)
        put_entry(out, e);
    else
        term_put_atom(out, "nil");
}

/* S-092. */
static enum rpc_outcome failed_summary(void *ctx, const struct rpc_call *call, struct buf *out)
{
    size_t count, pushed = 0;
    struct config_failed_entry *all = current(ctx, &count);
    (void)call;
    for (size_t i = 0; i < count; i++)
        pushed += all[i].source == CONFIG_PUSH;
    term_put_map(out, 6);
    pair_uint(out, "total", count);
    pair_uint(out, "pull", count - pushed);
    pair_uint(out, "push", pushed);
    put_one(out, "oldest", count > 0 ? &all[count - 1] : NULL);
    put_one(out, "newest", count > 0 ? &all[0] : NULL);
    pair_key(out, "by_service"); /* last: it puts them into another order */
    put_by_service(out, all, count);
    free(all);
    return RPC_RETURN;
}

/* ---- record -------------------------------------------------------------------------------------------- */

static void add_reason(struct fun_config_reasons *why, struct slice term)
{
    struct slice text;
    struct buf shown;
    buf_init(&shown, 0);
    if (!term_text(term, &text)) {
        term_inspect(term, &shown, FUN_CONFIG_REASON_MAX);
        text = buf_slice(&shown);
    }
    fun_config_reason(why, "%.*s", (int)text.len, text.len ? text.ptr : "");
    buf_fini(&shown);
}

/* A text, or a list of them, of which the first are kept. False for an improper list. */
static bool read_reasons(struct slice term, struct fun_config_reasons *why)
{
    struct term_reader r = term_reader(term);
    struct slice item;
    uint32_t n;
    if (term_read_list(&r, &n) != BG_OK) {
        add_reason(why, term);
        return true;
    }
    bool proper = n == 0;
    for (; n > 0 && term_skip(&r, &item) == BG_OK; n--)
        if (why->count < FUN_CONFIG_REASONS)
            add_reason(why, item);
    return proper || term_read_tail(&r) == BG_OK;
}

/* An atom; nil is none. */
static bool read_node(struct slice term, struct slice *node)
{
    return term_is_nil(term) || term_as_atom(term, node);
}

/* record/3 and record/4 (S-090): the entry as it is now. One that has failed before is the same entry (S-093 want). */
static enum rpc_outcome failed_record(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct config_api *a = ctx;
    struct fun_config_reasons why = {.count = 0};
    struct config_failed_entry entry;
    struct slice node = SLICE_NONE;
    bool push = term_is_atom(call->argv[2], "push");
    size_t newest = 0;
    if (term_kind(call->argv[0]) != TERM_MAP || (!push && !term_is_atom(call->argv[2], "pull")) ||
        (call->argc > 3 && !read_node(call->argv[3], &node)) || !read_reasons(call->argv[1], &why))
        return RPC_ERROR;
    config_failed_record(a->failed, call->argv[0], SLICE_NONE, &why, push ? CONFIG_PUSH : CONFIG_PULL, node,
                         clock_wall_ms());
    if (!config_failed_next(a->failed, &newest, &entry)) {
        term_put_atom(out, "system_limit");
        return RPC_ERROR;
    }
    put_entry(out, &entry);
    return RPC_RETURN;
}

struct rpc_group rpc_config_failed(struct config_api *a)
{
    static const struct rpc_entry entries[] = {
        {CONFIG_FAILED, "list", 0, failed_list},
        {CONFIG_FAILED, "list", 1, failed_list},
        {CONFIG_FAILED, "count", 0, failed_count},
        {CONFIG_FAILED, "summary", 0, failed_summary},
        {CONFIG_FAILED, "cleanup", 0, failed_cleanup},
        {CONFIG_FAILED, "clear", 0, failed_clear},
        {CONFIG_FAILED, "record", 3, failed_record},
        {CONFIG_FAILED, "record", 4, failed_record},
        {LIBRARY, "failed_configs", 0, failed_list},
        {LIBRARY, "failed_configs", 1, failed_list},
        {LIBRARY, "cleanup_failed_configs", 0, failed_cleanup},
        {LIBRARY, "clear_failed_configs", 0, failed_clear},
    };
    return (struct rpc_group){entries, ARRAY_SIZE(entries), a};
}
