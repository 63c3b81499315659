/*
 * process_table.c: see process_table.h, and process_internal.h for the files beside it. Who there is: a process is a
 * small record behind a handle, with its names, monitors and links beside it.
 *
 * Invariant: a process is out of the table, and its names are free, before its signals go, so a callback that comes
 * back finds it gone.
 */
#include "process_internal.h"

#include <stdlib.h>

/* ---- the table ---- */

struct process_table *process_table_new(const struct node_identity *self, struct cluster *cluster, struct metrics *m,
                                        uint32_t max_processes)
{
    struct process_table *pt = calloc(1, sizeof(*pt));
    if (!pt)
        return NULL;
    *pt = (struct process_table){.self = self, .cluster = cluster, .metrics = m};
    slots_init(&pt->processes, max_processes);
    map_init(&pt->names);
    relations_init(pt, max_processes);
    buf_init(&pt->pid_head, 0);
    buf_init(&pt->scratch, 0);
    node_put_pid(self, &pt->pid_head, HANDLE_NONE);
    if (!buf_ok(&pt->pid_head)) {
        process_table_free(pt);
        return NULL;
    }
    /* Twelve bytes of numbers end a pid: id, serial, creation. */
    assert_always(pt->pid_head.len > 12 && pt->pid_head.len <= PROCESS_PID_MAX);
    return pt;
}

void process_table_free(struct process_table *pt)
{
    if (!pt)
        return;
    uint32_t pos = 0;
    handle_t h;
    struct process *p;
    while ((p = slots_next(&pt->processes, &pos, &h))) {
        relations_drop(pt, p);
        names_drop(pt, p);
        free(p);
    }
    relations_fini(pt);
    slots_fini(&pt->processes);
    map_fini(&pt->names);
    buf_fini(&pt->pid_head);
    buf_fini(&pt->scratch);
    free(pt);
}

/* The handle is the pid: index as id, generation as serial. A slot that is used again gives another pid. */
handle_t process_start(struct process_table *pt, const struct process_ops *ops, void *owner)
{
    struct process *p = malloc(sizeof(*p)); /* not calloc(): the C library has no short way for that */
    if (!p)
        return HANDLE_NONE;
    *p = (struct process){.ops = ops, .owner = owner};
    list_init(&p->relations);
    p->self = slots_add(&pt->processes, p);
    if (p->self != HANDLE_NONE)
        return p->self;
    free(p);
    return HANDLE_NONE;
}

bool process_adopt(struct process_table *pt, handle_t h, const struct process_ops *ops, void *owner)
{
    struct process *p = process_find(pt, h);
    if (!p)
        return false;
    p->ops = ops;
    p->owner = owner;
    return true;
}

const struct process_ops *process_ops(const struct process_table *pt, handle_t h)
{
    const struct process *p = process_find(pt, h);
    return p ? p->ops : NULL;
}

void *process_owner(const struct process_table *pt, handle_t h)
{
    const struct process *p = slots_get(&pt->processes, h);
    return p ? p->owner : NULL;
}

void *process_owned(const struct process_table *pt, handle_t h, const struct process_ops *ops)
{
    const struct process *p = process_find(pt, h);
    return p && p->ops == ops ? p->owner : NULL;
}

bool process_alive(const struct process_table *pt, handle_t p)
{
    return process_find(pt, p) != NULL;
}

uint32_t process_count(const struct process_table *pt)
{
    return pt->processes.count;
}

handle_t process_next(const struct process_table *pt, uint32_t *pos)
{
    handle_t h;
    return slots_next(&pt->processes, pos, &h) ? h : HANDLE_NONE;
}

struct process_info process_info(const struct process_table *pt, handle_t h)
{
    const struct process *p = process_find(pt, h);
    struct process_info info = {0};
    if (!p)
        return info;
    info.kind = p->ops->kind;
    info.messages = p->messages;
    info.name = names_last(p);
    info.relations = relations_count(p);
    return info;
}

/* Out of the table first: what is sent to others may come back as a question about this pid, and must find it gone. */
void process_end(struct process_table *pt, handle_t h, struct slice reason)
{
    struct process *p = slots_remove(&pt->processes, h);
    if (!p)
        return;
    names_drop(pt, p);
    relations_end(pt, p, reason);
    free(p);
}

void process_end_atom(struct process_table *pt, handle_t p, const char *reason)
{
    struct buf b;
    buf_init(&b, 0);
    term_put_atom(&b, reason);
    /* Without memory for the atom the end is told all the same, with a reason that is at hand. */
    process_end(pt, p, buf_ok(&b) ? buf_slice(&b) : TERM_KILLED);
    buf_fini(&b);
}

void process_end_all(struct process_table *pt, const char *reason)
{
    uint32_t pos = 0;
    handle_t h;
    while ((h = process_next(pt, &pos)) != HANDLE_NONE)
        process_end_atom(pt, h, reason);
}

void process_stay(void *owner, handle_t self, struct slice from_pid, struct slice reason, bool kill)
{
    (void)owner;
    (void)self;
    (void)from_pid;
    (void)reason;
    (void)kill;
}
