/*
 * process_names.c: see process_table.h. Who is meant: the pids and registered names of our processes.
 */
#include "process_internal.h"

#include <stdlib.h>

/* One name of one process: the key of its entry in the map of names, and a link in the process's own chain. */
struct process_name {
    struct process_name *next;
    handle_t process;
    size_t len;
    char text[];
};

void names_drop(struct process_table *pt, struct process *p)
{
    while (p->names) {
        struct process_name *n = p->names;
        p->names = n->next;
        map_del(&pt->names, slice_make(n->text, n->len));
        free(n);
    }
}

struct slice names_last(const struct process *p)
{
    return p->names ? slice_make(p->names->text, p->names->len) : SLICE_NONE;
}

handle_t process_next_name(const struct process_table *pt, size_t *pos, struct slice *name)
{
    const struct process_name *n = map_next(&pt->names, pos, name);
    return n ? n->process : HANDLE_NONE;
}

int process_register(struct process_table *pt, handle_t h, struct slice name)
{
    struct process *p = process_find(pt, h);
    if (!p)
        return BG_EGONE;
    if (name.len == 0 || name.len > 255)
        return BG_EINVAL;
    if (map_get(&pt->names, name))
        return BG_EEXIST;
    struct process_name *n = malloc(sizeof(*n) + name.len);
    if (!n)
        return BG_ENOMEM;
    n->process = h;
    n->len = name.len;
    memcpy(n->text, name.ptr, name.len);
    if (map_put(&pt->names, slice_make(n->text, n->len), n) != BG_OK) {
        free(n);
        return BG_ENOMEM;
    }
    n->next = p->names;
    p->names = n;
    return BG_OK;
}

handle_t process_whereis(const struct process_table *pt, struct slice name)
{
    const struct process_name *n = map_get(&pt->names, name);
    return n ? n->process : HANDLE_NONE;
}

struct slice process_pid(const struct process_table *pt, handle_t h, uint8_t out[PROCESS_PID_MAX])
{
    size_t len = pt->pid_head.len;
    memcpy(out, pt->pid_head.data, len);
    put_be32(out + len - 12, handle_index(h));
    put_be32(out + len - 8, handle_generation(h));
    return slice_make(out, len);
}

/* A pid of an earlier start of this node has another creation, so it resolves to nothing, as it should. */
handle_t process_resolve(const struct process_table *pt, struct slice term)
{
    struct term_reader r = term_reader(term);
    struct term_pid pid;
    struct slice name;
    if (term_read_pid(&r, &pid) == BG_OK) {
        handle_t h = node_pid_handle(pt->self, &pid);
        return process_find(pt, h) ? h : HANDLE_NONE;
    }
    return term_read_atom(&r, &name) == BG_OK ? process_whereis(pt, name) : HANDLE_NONE;
}
