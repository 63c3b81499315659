/*
 * observer_tree.c: the processes as the tree of one application: the parts under the first, links under the cluster,
 * clients' sockets with their channels and streams (D-1500, D-21).
 *
 * Invariant: every box but the root hangs on one that is there; Observer dies of one that does not.
 */
#include "observer_internal.h"

#include <stdio.h>

enum { BOX_TEXT = 320 };

/* Where a process belongs that does not say itself. */
static enum observer_part part_of(const struct process_info *info)
{
    static const struct {
        const char *kind;
        enum observer_part part;
    } places[] = {{"socket", PART_CLIENTS},      {"channel", PART_CLIENTS},    {"stream", PART_CLIENTS},
                  {"link", PART_CLUSTER},        {"net_kernel", PART_CLUSTER}, {"rex", PART_CLUSTER},
                  {"remote_calls", PART_CLUSTER}, {"page", PART_CLIENTS},     {"call", PART_CLIENTS},
                  {"hosted", PART_CLUSTER},      {"pages", PART_CLUSTER}};
    static const char library[] = "Elixir.PhoenixGenApi.";
    for (size_t i = 0; i < ARRAY_SIZE(places); i++)
        if (strcmp(info->kind, places[i].kind) == 0)
            return places[i].part;
    bool ours = info->name.len >= sizeof(library) && memcmp(info->name.ptr, library, sizeof(library) - 1) == 0;
    return ours ? PART_CONFIG : PART_ROOT;
}

handle_t observer_parent_of(const struct observer *o, handle_t p)
{
    const struct process_info info = process_info(o->processes, p);
    handle_t root = o->part[PART_ROOT], parent = process_row(o->processes, p).parent;
    if (p == root || !info.kind)
        return HANDLE_NONE;
    if (process_alive(o->processes, parent))
        return parent;
    handle_t part = o->part[part_of(&info)];
    return part == p ? root : part;
}

/* Names tell boxes apart, so one without a name carries its pid. */
static void box_text(const struct observer *o, handle_t p, char text[BOX_TEXT])
{
    const struct process_info info = process_info(o->processes, p);
    const struct process_row row = process_row(o->processes, p);
    if (info.name.len)
        slice_cstr(info.name, text, BOX_TEXT);
    else
        snprintf(text, BOX_TEXT, "%s %s%s<0.%u.%u>", info.kind, row.about, row.about[0] ? " " : "", handle_index(p),
                 handle_generation(p));
}

/* Returns t->count when it has no box. */
static unsigned box_of(const struct observer_tree *t, handle_t p)
{
    unsigned i = 0;
    while (i < t->count && t->boxes[i].process != p)
        i++;
    return i;
}

/* With all above it that are not yet there; nothing when they do not all fit. */
static void draw(const struct observer *o, struct observer_tree *t, handle_t p)
{
    handle_t chain[TREE_DEPTH];
    unsigned n = 0;
    for (; p != HANDLE_NONE && box_of(t, p) == t->count; p = observer_parent_of(o, p)) {
        if (n == TREE_DEPTH)
            return;
        chain[n++] = p;
    }
    if (t->count + n > TREE_NODES)
        return;
    for (; n > 0; p = chain[--n])
        t->boxes[t->count++] = (struct observer_box){.process = chain[n - 1], .parent = p};
}

/* Their number is rounded down, for a tree that is another is drawn anew. */
static void name_rest(const struct observer *o, struct observer_tree *t)
{
    uint32_t rest = process_count(o->processes) - t->count, unit = 1;
    while (rest / unit >= 100)
        unit *= 10;
    if (rest > 0)
        snprintf(t->rest, sizeof(t->rest), "%s%u processes more", unit > 1 ? "over " : "", rest / unit * unit);
}

/* The parts come first, so no number of channels keeps them, and with them the root, out of the tree. */
void observer_choose_tree(const struct observer *o, struct observer_tree *t)
{
    uint32_t pos = 0;
    handle_t p;
    *t = (struct observer_tree){.count = 0};
    for (unsigned i = 0; i < OBSERVER_PARTS; i++)
        draw(o, t, o->part[i]);
    for (unsigned i = 0; i < 2 * TREE_NODES && (p = process_next(o->processes, &pos)) != HANDLE_NONE; i++)
        draw(o, t, p);
    name_rest(o, t);
}

/* {Pid, Text} */
static void put_name(const struct observer *o, struct buf *b, handle_t p, const char *text)
{
    term_put_tuple(b, 2);
    observer_put_pid(o, b, p);
    term_put_string(b, text);
}

/* {ParentText, Text} */
static void put_edge(const struct observer *o, struct buf *b, handle_t parent, const char *text)
{
    char above[BOX_TEXT];
    box_text(o, parent, above);
    term_put_tuple(b, 2);
    term_put_string(b, above);
    term_put_string(b, text);
}

void observer_put_tree(const struct observer *o, struct buf *b)
{
    struct observer_tree t;
    char text[BOX_TEXT];
    observer_choose_tree(o, &t);
    term_put_tuple(b, 4);
    term_put_string(b, "beamgate");
    struct term_list_mark names = term_list_open(b);
    for (unsigned i = 0; i < t.count; i++) {
        box_text(o, t.boxes[i].process, text);
        put_name(o, b, t.boxes[i].process, text);
    }
    if (t.rest[0])
        put_name(o, b, o->part[PART_CLIENTS], t.rest);
    term_list_end(b, names);
    struct term_list_mark edges = term_list_open(b);
    for (unsigned i = 1; i < t.count; i++) {
        box_text(o, t.boxes[i].process, text);
        put_edge(o, b, t.boxes[i].parent, text);
    }
    if (t.rest[0])
        put_edge(o, b, o->part[PART_CLIENTS], t.rest);
    term_list_end(b, edges);
    term_put_nil(b);
}
