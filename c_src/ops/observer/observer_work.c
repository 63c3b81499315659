/*
 * observer_work.c: shows pages, calls and the applications' channels as processes (O-2704). They get a process only
 * while somebody looks, so that nobody else pays for it. Such a process is as new as the last look.
 */
#include "observer_internal.h"

#include <stdio.h>
#include <stdlib.h>

#include "functions/request/request_work.h"
#include "hosted/hosted_work.h"

enum { SHOWN_OF_KIND = 1000, NAME_BYTES = 80, KEPT_US = 30000000 };

struct shown {
    struct list all;
    struct observer *observer;
    uint64_t key[2]; /* kind and id */
    handle_t process, parent;
    uint64_t begun_us;
    bool is_current; /* whether the look that is under way has seen it */
    char name[NAME_BYTES], peer[IP_TEXT_MAX], node[NODE_NAME_MAX + 1];
};

static struct slice key_of(const uint64_t key[2])
{
    return slice_make(key, 2 * sizeof(key[0]));
}

static void put_row(void *owner, handle_t self, struct process_row *row)
{
    const struct shown *s = owner;
    (void)self;
    row->parent = s->parent;
    row->group = slice_str(s->node);
    process_row_about(row, slice_str(s->name));
    if (s->node[0]) {
        process_row_about(row, SLICE_LIT(" on "));
        process_row_about(row, slice_str(s->node));
    }
    if (s->peer[0]) {
        process_row_about(row, SLICE_LIT(" for "));
        process_row_about(row, slice_str(s->peer));
    }
}

static void put_state(void *owner, handle_t self, struct process_state *st)
{
    const struct shown *s = owner;
    (void)self;
    process_state_text(st, "name", slice_str(s->name));
    process_state_text(st, "node", s->node[0] ? slice_str(s->node) : SLICE_NONE);
    if (s->peer[0])
        process_state_text(st, "peer", slice_str(s->peer));
    if (s->begun_us)
        process_state_uint(st, "age_ms", (s->observer->timers->now_us - s->begun_us) / 1000);
}

static const struct process_ops kinds[WORK_KINDS] = {
    [WORK_PAGE] = {.kind = "page", .exit = process_stay, .row = put_row, .state = put_state},
    [WORK_CALL] = {.kind = "call", .exit = process_stay, .row = put_row, .state = put_state},
    [WORK_CHANNEL] = {.kind = "app_channel", .exit = process_stay, .row = put_row, .state = put_state},
};

static void end_shown(struct shown *s)
{
    process_end_atom(s->observer->processes, s->process, "normal");
    (void)map_del(&s->observer->shown_by_key, key_of(s->key));
    list_remove(&s->all);
    free(s);
}

/* Clients need the table of processes more, so half of it stays theirs. */
static struct shown *shown_new(struct observer *o, const uint64_t key[2])
{
    bool has_room = process_count(o->processes) < o->facts->config->limits.max_processes / 2;
    struct shown *s = has_room ? calloc(1, sizeof(*s)) : NULL;
    if (!s)
        return NULL;
    *s = (struct shown){.observer = o, .key = {key[0], key[1]}};
    list_append(&o->shown, &s->all);
    s->process = process_start(o->processes, &kinds[key[0]], s);
    if (s->process != HANDLE_NONE && map_put(&o->shown_by_key, key_of(s->key), s) == BG_OK)
        return s;
    end_shown(s);
    return NULL;
}

static void take(void *observer, const struct work *w)
{
    struct observer *o = observer;
    const uint64_t key[2] = {w->kind, w->id};
    struct shown *s = map_get(&o->shown_by_key, key_of(key));
    if (!s && !(s = shown_new(o, key)))
        return;
    s->is_current = true;
    s->parent = w->parent;
    s->begun_us = w->begun_us;
    slice_cstr(w->name, s->name, sizeof(s->name));
    slice_cstr(w->peer, s->peer, sizeof(s->peer));
    slice_cstr(w->node, s->node, sizeof(s->node));
}

static void take_page(void *observer, const struct shown_page *p)
{
    char name[NAME_BYTES];
    (void)snprintf(name, sizeof(name), "%.*s %.*s", (int)p->method.len, p->method.ptr, (int)p->path.len, p->path.ptr);
    take(observer, &(struct work){.kind = WORK_PAGE,
                                  .id = p->exchange,
                                  .begun_us = p->begun_us,
                                  .name = slice_str(name),
                                  .peer = slice_str(p->peer),
                                  .node = slice_str(p->node ? p->node : "")});
}

static void end_unseen(struct observer *o)
{
    struct list *it, *next;
    list_each_safe (it, next, &o->shown) {
        struct shown *s = container_of(it, struct shown, all);
        if (s->is_current)
            s->is_current = false;
        else
            end_shown(s);
    }
}

static void on_unwatched(struct timer *t)
{
    observer_forget_work(container_of(t, struct observer, unwatched));
}

void observer_look_at_work(struct observer *o)
{
    o->unwatched.fn = on_unwatched;
    if (timer_arm_in(o->timers, &o->unwatched, KEPT_US) != BG_OK)
        return;
    pages_each(o->facts->pages, SHOWN_OF_KIND, take_page, o);
    gateway_each_work(o->facts->gateway, SHOWN_OF_KIND, take, o);
    hosted_each_work(o->facts->hosted, SHOWN_OF_KIND, take, o);
    end_unseen(o);
}

void observer_forget_work(struct observer *o)
{
    timer_disarm(o->timers, &o->unwatched);
    end_unseen(o);
    map_fini(&o->shown_by_key);
    map_init(&o->shown_by_key);
}
