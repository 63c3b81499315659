/*
 * dashboard_list.c: the dashboard wants the first rows of a sorted list in one answer, so all rows must be looked at
 * before it. That is done for a millisecond in each turn, and only the rows that are first so far are kept.
 *
 * Invariant: only the first list of the queue is worked on, so neither the length of a turn nor the memory for rows
 * grows with the number of open dashboards.
 */
#include "dashboard_internal.h"

#include <stdlib.h>

#include "system/system.h"

enum { WORK_US = 1000, PAUSE_US = 1000 };

struct dashboard_row {
    struct dashboard_key key;
    uint32_t arrival; /* its number among the offered ones, which orders rows of the same key */
    struct buf term;
};

/* ---- the first rows: a heap whose top is the last of them ---- */

static int compare_rows(const void *first, const void *second, void *list)
{
    const struct dashboard_list *l = list;
    const struct dashboard_row *a = first, *b = second;
    int order = (a->key.number > b->key.number) - (a->key.number < b->key.number);
    if (order == 0)
        order = strcmp(a->key.text, b->key.text);
    if (order == 0)
        return (a->arrival > b->arrival) - (a->arrival < b->arrival);
    return l->query.is_descending ? -order : order;
}

static bool comes_after(struct dashboard_list *l, const struct dashboard_row *a, const struct dashboard_row *b)
{
    return compare_rows(a, b, l) > 0;
}

/* Both return where the row is now. */
static struct dashboard_row *add_row(struct dashboard_list *l, const struct dashboard_row *row)
{
    uint32_t at = l->rows_count++;
    while (at > 0 && comes_after(l, row, &l->rows[(at - 1) / 2])) {
        l->rows[at] = l->rows[(at - 1) / 2];
        at = (at - 1) / 2;
    }
    l->rows[at] = *row;
    return &l->rows[at];
}

static struct dashboard_row *replace_last_row(struct dashboard_list *l, const struct dashboard_row *row)
{
    struct buf term = l->rows[0].term;
    uint32_t at = 0;
    for (uint32_t child = 1; child < l->rows_count; child = 2 * at + 1) {
        if (child + 1 < l->rows_count && comes_after(l, &l->rows[child + 1], &l->rows[child]))
            child++;
        if (!comes_after(l, &l->rows[child], row))
            break;
        l->rows[at] = l->rows[child];
        at = child;
    }
    buf_reset(&term);
    l->rows[at] = *row;
    l->rows[at].term = term;
    return &l->rows[at];
}

struct buf *dashboard_list_offer(struct dashboard_list *l, const struct dashboard_key *key)
{
    const struct dashboard_row row = {.key = *key, .arrival = l->count++};
    if (l->rows_count < l->query.limit)
        return &add_row(l, &row)->term;
    if (l->rows_count > 0 && comes_after(l, &l->rows[0], &row))
        return &replace_last_row(l, &row)->term;
    return NULL;
}

struct slice dashboard_list_row(const struct dashboard_list *l, uint32_t index)
{
    return buf_slice(&l->rows[index].term);
}

void dashboard_list_put_rows(const struct dashboard_list *l, struct buf *out)
{
    term_put_list(out, l->rows_count);
    for (uint32_t i = 0; i < l->rows_count; i++)
        term_put_raw(out, dashboard_list_row(l, i));
    if (l->rows_count > 0)
        term_put_nil(out);
}

/* ---- the queue ---- */

static void list_free(struct dashboard_list *l)
{
    list_remove(&l->queue);
    l->dashboard->lists_count--;
    for (uint32_t i = 0; i < l->rows_count; i++)
        buf_fini(&l->rows[i].term);
    free(l->rows);
    buf_fini(&l->search);
    buf_fini(&l->text);
    buf_fini(&l->lower);
    free(l);
}

/* Freed first, since the end of the waiter's process may call anybody. */
static void list_end(struct dashboard_list *l, enum rpc_outcome outcome, struct slice value)
{
    struct rpc_later *later = l->dashboard->later;
    const handle_t waiter = l->waiter;
    list_free(l);
    rpc_later_answer(later, waiter, outcome, value);
}

static void list_fail(struct dashboard_list *l)
{
    static const struct slice system_limit = SLICE_LIT("\x77\x0csystem_limit"); /* as a term, which takes no memory */
    list_end(l, RPC_EXIT, system_limit);
}

static bool has_lacked_memory(const struct dashboard_list *l)
{
    for (uint32_t i = 0; i < l->rows_count; i++)
        if (!buf_ok(&l->rows[i].term))
            return true;
    return !buf_ok(&l->search) || !buf_ok(&l->text) || !buf_ok(&l->lower);
}

static void list_answer(struct dashboard_list *l)
{
    struct buf value = {0};
    system_sort(l->rows, l->rows_count, sizeof(*l->rows), compare_rows, l);
    if (l->kind->put_answer) {
        l->kind->put_answer(l, &value);
    } else {
        term_put_tuple(&value, 2);
        dashboard_list_put_rows(l, &value);
        term_put_uint(&value, l->count);
    }
    if (buf_ok(&value) && !has_lacked_memory(l))
        list_end(l, RPC_RETURN, buf_slice(&value));
    else
        list_fail(l);
    buf_fini(&value);
}

static void work_on(struct dashboard_list *l)
{
    const uint64_t until_us = clock_now_us() + WORK_US;
    bool has_more;
    if (!l->has_begun)
        l->rows = calloc(l->query.limit + 1, sizeof(*l->rows));
    if (!l->rows) {
        list_fail(l);
        return;
    }
    do {
        has_more = l->kind->step(l);
        l->has_begun = true;
    } while (has_more && clock_now_us() < until_us);
    if (!has_more)
        list_answer(l);
}

static struct dashboard_list *first_list(const struct dashboard *d)
{
    return list_empty(&d->lists) ? NULL : container_of(d->lists.next, struct dashboard_list, queue);
}

static void on_turn(struct timer *t)
{
    struct dashboard *d = container_of(t, struct dashboard, next_turn);
    struct dashboard_list *l = first_list(d);
    /* A gateway that stops ends all processes without a word to their owners, and then frees what a list reads. */
    if (l && !process_alive(d->observer->processes, l->waiter))
        list_free(l);
    else if (l)
        work_on(l);
    while (first_list(d) && timer_arm_in(d->timers, t, PAUSE_US) != BG_OK)
        list_fail(first_list(d));
}

static void on_waiter_gone(void *list, handle_t waiter)
{
    (void)waiter;
    list_free(list);
}

enum rpc_outcome dashboard_list_begin(struct dashboard *d, const struct dashboard_list_kind *kind,
                                      const struct dashboard_query *q, const struct rpc_call *call, struct buf *out)
{
    static const struct rpc_waiter_ops waiter_ops = {.gone = on_waiter_gone};
    d->next_turn.fn = on_turn;
    const bool has_turn = timer_armed(&d->next_turn) || timer_arm_in(d->timers, &d->next_turn, 0) == BG_OK;
    struct dashboard_list *l = has_turn && d->lists_count < DASHBOARD_LISTS_MAX ? calloc(1, sizeof(*l)) : NULL;
    const handle_t waiter = l ? rpc_later_begin(d->later, call, &waiter_ops, l) : HANDLE_NONE;
    if (waiter == HANDLE_NONE) {
        free(l);
        term_put_atom(out, "system_limit");
        return RPC_EXIT;
    }
    *l = (struct dashboard_list){.dashboard = d, .kind = kind, .query = *q, .waiter = waiter};
    dashboard_add_lower(d, &l->search, q->search);
    l->query.search = buf_slice(&l->search);
    list_append(&d->lists, &l->queue);
    d->lists_count++;
    return RPC_LATER;
}

void dashboard_lists_end(struct dashboard *d)
{
    struct list *it, *next;
    timer_disarm(d->timers, &d->next_turn);
    list_each_safe (it, next, &d->lists)
        list_free(container_of(it, struct dashboard_list, queue));
}

/* ---- the arguments ---- */

bool dashboard_read_query(const struct dashboard_list_kind *kind, const struct rpc_call *call,
                          struct dashboard_query *q)
{
    const struct slice search = call->argv[0], sort_by = call->argv[1], sort_dir = call->argv[2];
    int64_t limit;
    *q = (struct dashboard_query){.is_descending = term_is_atom(sort_dir, "desc")};
    while (kind->columns[q->column] && !term_is_atom(sort_by, kind->columns[q->column]))
        q->column++;
    const bool has_search = term_is_nil(search) || term_as_binary(search, &q->search);
    const bool has_order = kind->columns[q->column] && (q->is_descending || term_is_atom(sort_dir, "asc"));
    if (!has_search || !has_order || !term_as_int(call->argv[3], &limit) || limit < 0)
        return false;
    q->limit = limit < DASHBOARD_ROWS_MAX ? (uint32_t)limit : DASHBOARD_ROWS_MAX;
    if (q->search.len > DASHBOARD_SEARCH_MAX)
        q->search.len = DASHBOARD_SEARCH_MAX;
    return true;
}

enum rpc_outcome dashboard_list_call(struct dashboard *d, const struct dashboard_list_kind *kind,
                                     const struct rpc_call *call, struct buf *out)
{
    struct dashboard_query q;
    if (!dashboard_read_query(kind, call, &q))
        return dashboard_not_understood(d, call, out);
    return dashboard_list_begin(d, kind, &q, call, out);
}
