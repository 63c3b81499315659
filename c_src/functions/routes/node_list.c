/* node_list.c: see node_list.h. A list and its names are one block of memory. */
#include "functions/routes/node_list.h"

#include <stdlib.h>

struct node_list *node_list_new(const struct slice *names, uint32_t count)
{
    static uint64_t last_serial;
    size_t bytes = sizeof(struct node_list) + count * sizeof(*names);
    for (uint32_t i = 0; i < count; i++)
        bytes += names[i].len;
    struct node_list *l = malloc(bytes);
    if (!l)
        return NULL;
    *l = (struct node_list){.refs = 1, .count = count, .name = (struct slice *)(l + 1), .serial = ++last_serial};
    char *text = (char *)(l->name + count);
    for (uint32_t i = 0; i < count; i++)
        l->name[i] = slice_keep(&text, names[i]);
    return l;
}

struct node_list *node_list_of_config(struct fun_config *fc)
{
    struct node_list *l = malloc(sizeof(*l));
    if (l)
        *l = (struct node_list){.refs = 1, .count = fc->nodes_count, .name = fc->nodes, .fc = fun_config_ref(fc)};
    return l;
}

/* Reads the next element of a list of nodes. A name is an atom or a binary. Returns false for nil and for any other
 * term, which the callers skip (E-161, E-162). */
static bool read_name(struct term_reader *t, struct slice *name)
{
    struct slice item;
    return term_skip(t, &item) == BG_OK && !term_is_nil(item) && term_text(item, name);
}

static struct node_list *take_names(struct buf *names)
{
    uint32_t count = (uint32_t)(names->len / sizeof(struct slice));
    struct node_list *l = buf_ok(names) ? node_list_new((const void *)names->data, count) : NULL;
    buf_fini(names);
    return l;
}

/* Duplicates are kept on purpose: a node that is listed twice gets twice as many of the hashed keys. */
struct node_list *node_list_of_term(struct slice term)
{
    struct term_reader t = term_reader(term);
    struct buf names = {0};
    uint32_t left = 0;
    if (term_read_list(&t, &left) != BG_OK || left > NODE_LIST_MAX)
        return NULL;
    for (struct slice name; left > 0; left--)
        if (read_name(&t, &name))
            buf_add(&names, &name, sizeof(name));
    return take_names(&names);
}

struct node_list *node_list_ref(struct node_list *l)
{
    if (l)
        l->refs++;
    return l;
}

void node_list_unref(struct node_list *l)
{
    if (!l || --l->refs > 0)
        return;
    fun_config_unref(l->fc);
    free(l->ids);
    free(l);
}

static int compare_names(const void *a, const void *b)
{
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

void node_list_sort(struct node_list *l)
{
    qsort(l->name, l->count, sizeof(l->name[0]), compare_names);
}

uint32_t node_list_index(const struct slice *names, uint32_t count, struct slice node)
{
    uint32_t index = 0;
    while (index < count && !slice_eq(names[index], node))
        index++;
    return index;
}

void node_join_add(struct node_join *join, struct slice node)
{
    if (map_get(&join->seen, node) || join->seen.count == NODE_LIST_MAX)
        return;
    buf_add(&join->names, &node, sizeof(node));
    if (map_put(&join->seen, node, join) != BG_OK)
        join->names.failed = true;
}

void node_join_term(struct node_join *join, struct slice term)
{
    struct term_reader t = term_reader(term);
    uint32_t left = 0;
    if (term_read_list(&t, &left) != BG_OK)
        return;
    for (struct slice name; left > 0; left--)
        if (read_name(&t, &name))
            node_join_add(join, name);
}

struct node_list *node_join_end(struct node_join *join)
{
    map_fini(&join->seen);
    return take_names(&join->names);
}
