/*
 * observer_tree.c: the processes as the tree of one application: the parts under the first, links under the cluster,
 * clients' sockets with their channels and streams (08 §5, D-21).
 *
 * Invariant: every box but the root hangs on one that is there; Observer dies of one that does not.
 */
#include "observer_internal.h"

#include <stdio.h>

enum { BOX_TEXT = 320, TREE_DEPTH = 8 };

struct tree {
    const struct observer *o;
    handle_t drawn[TREE_NODES];
    unsigned count;
    struct buf *names; /* [{Pid, Text}] */
    struct buf edges;  /* [{ParentText, Text}] */
    struct term_list_mark names_mark, edges_mark;
};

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

/* A box under parent; under none that is the root. */
static void put_box(struct tree *t, handle_t p, const char *text, handle_t parent)
{
    char above[BOX_TEXT];
    term_put_tuple(t->names, 2);
    observer_put_pid(t->o, t->names, p);
    term_put_string(t->names, text);
    t->names_mark.count++;
    if (parent == HANDLE_NONE)
        return;
    box_text(t->o, parent, above);
    term_put_tuple(&t->edges, 2);
    term_put_string(&t->edges, above);
    term_put_string(&t->edges, text);
    t->edges_mark.count++;
}

static bool is_drawn(const struct tree *t, handle_t p)
{
    for (unsigned i = 0; i < t->count; i++)
        if (t->drawn[i] == p)
            return true;
    return false;
}

/* With all above it that are not yet there; nothing when they do not all fit. */
static void draw(struct tree *t, handle_t p)
{
    handle_t chain[TREE_DEPTH];
    char text[BOX_TEXT];
    unsigned n = 0;
    for (; p != HANDLE_NONE && !is_drawn(t, p); p = observer_parent_of(t->o, p)) {
        if (n == TREE_DEPTH)
            return;
        chain[n++] = p;
    }
    if (t->count + n > TREE_NODES)
        return;
    while (n-- > 0) {
        box_text(t->o, chain[n], text);
        put_box(t, chain[n], text, observer_parent_of(t->o, chain[n]));
        t->drawn[t->count++] = chain[n];
    }
}

/* A box is all those that have none. Their number is rounded down, for a tree that is another is drawn anew. */
static void draw_rest(struct tree *t)
{
    char text[BOX_TEXT];
    uint32_t rest = process_count(t->o->processes) - t->count, unit = 1;
    while (rest / unit >= 100)
        unit *= 10;
    snprintf(text, sizeof(text), "%s%u processes more", unit > 1 ? "over " : "", rest / unit * unit);
    if (rest > 0)
        put_box(t, t->o->part[PART_CLIENTS], text, t->o->part[PART_CLIENTS]);
}

/* The parts come first, so no number of channels keeps them, and with them the root, out of the tree. */
void observer_put_tree(const struct observer *o, struct buf *b)
{
    struct tree t = {.o = o, .names = b};
    uint32_t pos = 0;
    handle_t p;
    term_put_tuple(b, 4);
    term_put_string(b, "beamgate");
    t.names_mark = term_list_open(b);
    buf_init(&t.edges, 0);
    t.edges_mark = term_list_open(&t.edges);
    for (unsigned i = 0; i < OBSERVER_PARTS; i++)
        draw(&t, o->part[i]);
    for (unsigned i = 0; i < 2 * TREE_NODES && (p = process_next(o->processes, &pos)) != HANDLE_NONE; i++)
        draw(&t, p);
    draw_rest(&t);
    term_list_close(b, &t.names_mark);
    term_list_close(&t.edges, &t.edges_mark);
    b->failed |= t.edges.failed;
    buf_add_slice(b, buf_slice(&t.edges));
    term_put_nil(b);
    buf_fini(&t.edges);
}
