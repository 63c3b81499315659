/* dashboard_applications.c: the Applications page with its one row, and the window with the application's tree. */
#include "dashboard_internal.h"

static const char *const columns[] = {"name", "state", NULL};

static bool step(struct dashboard_list *l)
{
    const bool is_found = dashboard_finds(l, SLICE_LIT("beamgate\n" OBSERVER_DESCRIPTION "\n" BEAMGATE_VERSION));
    struct buf *row = is_found ? dashboard_list_offer(l, &(struct dashboard_key){0}) : NULL;
    if (!row)
        return false;
    term_put_list(row, 5);
    prop_atom(row, "name", "beamgate");
    prop_key(row, "description");
    term_put_text(row, OBSERVER_DESCRIPTION);
    prop_key(row, "version");
    term_put_text(row, BEAMGATE_VERSION);
    prop_atom(row, "state", "started");
    prop_atom(row, "tree?", "true");
    term_put_nil(row);
    return false;
}

enum rpc_outcome dashboard_applications(void *ctx, const struct rpc_call *call, struct buf *out)
{
    static const struct dashboard_list_kind kind = {.columns = columns, .step = step};
    return dashboard_list_call(ctx, &kind, call, out);
}

/* ---- the tree: {{Type, Pid, Name}, Children} ---- */

/* A box whose children are being written. */
struct open_box {
    handle_t process;
    unsigned next; /* the place in the tree from which its next child is looked for */
    struct term_list_mark children;
};

/* Writes a box up to its children. The dashboard inspects the name, so a registered one stays an atom. */
static struct open_box open_box(const struct observer *o, const struct observer_tree *t, unsigned index,
                                struct buf *out)
{
    const handle_t p = t->boxes[index].process;
    const struct process_usage u = usage_process(o->facts, p);
    struct buf text = {0};
    term_put_tuple(out, 2);
    term_put_tagged(out, index < OBSERVER_PARTS ? "supervisor" : "worker", 3);
    observer_put_pid(o, out, p);
    if (u.info.name.len) {
        term_put_atom_slice(out, u.info.name);
    } else {
        dashboard_add_process_name(&text, &u);
        term_put_binary(out, buf_slice(&text));
    }
    out->failed |= text.failed;
    buf_fini(&text);
    return (struct open_box){.process = p, .next = index + 1, .children = term_list_open(out)};
}

static void close_box(const struct observer *o, const struct observer_tree *t, struct open_box *box, struct buf *out)
{
    if (box->process == o->part[PART_CLIENTS] && t->rest[0]) {
        term_put_tuple(out, 2);
        term_put_tagged(out, "worker", 3);
        observer_put_pid(o, out, box->process);
        term_put_text(out, t->rest);
        term_put_nil(out);
        box->children.count++;
    }
    term_list_close(out, &box->children);
}

static void put_tree(const struct observer *o, const struct observer_tree *t, struct buf *out)
{
    struct open_box path[TREE_DEPTH];
    unsigned depth = 0;
    path[depth++] = open_box(o, t, 0, out);
    while (depth > 0) {
        struct open_box *box = &path[depth - 1];
        while (box->next < t->count && t->boxes[box->next].parent != box->process)
            box->next++;
        if (box->next < t->count && depth < TREE_DEPTH) {
            box->children.count++;
            path[depth++] = open_box(o, t, box->next++, out);
        } else {
            close_box(o, t, box, out);
            depth--;
        }
    }
}

enum rpc_outcome dashboard_application_tree(void *ctx, const struct rpc_call *call, struct buf *out)
{
    const struct dashboard *d = ctx;
    struct observer_tree tree;
    if (!term_is_atom(call->argv[0], "beamgate"))
        return rpc_put_atom(out, "error");
    observer_look_at_work(d->observer);
    observer_choose_tree(d->observer, &tree);
    put_tree(d->observer, &tree, out);
    return RPC_RETURN;
}
