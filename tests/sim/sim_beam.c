/*
 * sim_beam.c: see sim_hosted.h. A node: its processes, and the packets that it exchanges with the gateway. A process takes
 * its messages in their order; between processes everything happens in any order. Signals between two processes never
 * overtake each other.
 */
#include <stdio.h>
#include <stdlib.h>

#include "cluster/dist/dist_message.h"
#include "sim_hosted.h"
#include "codec/term_pairs.h"

/* ---- mail ---- */

void mail_put(struct mail *m, struct slice bytes)
{
    struct letter *letter = malloc(sizeof(*letter) + bytes.len);
    assert_always(letter);
    *letter = (struct letter){.len = bytes.len};
    memcpy(letter->bytes, bytes.ptr, bytes.len);
    m->letter = sim_grow(m->letter, m->count, sizeof(struct letter *));
    m->letter[m->count++] = letter;
}

struct letter *mail_take(struct mail *m, uint32_t i)
{
    struct letter *letter = m->letter[i];
    memmove(m->letter + i, m->letter + i + 1, (--m->count - i) * sizeof(struct letter *));
    return letter;
}

static void mail_drop(struct mail *m)
{
    while (m->count)
        free(m->letter[--m->count]);
    free(m->letter);
    m->letter = NULL;
}

/* ---- what leaves the node ---- */

static const struct slice no_connection = SLICE_LIT("w\14noconnection");

void beam_put_pid(const struct beam *b, struct buf *out, uint32_t number)
{
    term_put_pid(out, &(struct term_pid){slice_str(sim_node_name(b->link->node)), number, 0, b->creation});
}

void beam_put_ref(const struct beam *b, struct buf *out, uint32_t number)
{
    term_put_ref(out, &(struct term_ref){slice_str(sim_node_name(b->link->node)), b->creation, 3, {number, 0, 0}});
}

void beam_post(struct beam *b, enum dist_op op, const struct slice *terms, unsigned n, struct slice message)
{
    struct buf packet;
    buf_init(&packet, 0);
    buf_putc(&packet, DIST_PASS_THROUGH);
    dist_put_control(&packet, op, terms, n);
    if (message.len) {
        term_put_version(&packet);
        term_put_raw(&packet, message);
    }
    if (b->link->up)
        mail_put(&b->out, buf_slice(&packet));
    buf_fini(&packet);
}

bool beam_is_here(const struct beam *b, struct slice pid)
{
    struct term_reader r = term_reader(pid);
    struct term_pid at;
    assert_always(term_read_pid(&r, &at) == BG_OK);
    return slice_is(at.node, sim_node_name(b->link->node));
}

struct beam_process *beam_process_at(const struct beam *b, struct slice pid)
{
    struct term_reader r = term_reader(pid);
    struct term_pid at;
    assert_always(beam_is_here(b, pid) && term_read_pid(&r, &at) == BG_OK);
    struct beam_process *p = at.creation == b->creation ? beam_process(b->w, at.id) : NULL;
    return p && p->alive ? p : NULL;
}

void beam_send(struct beam *b, uint32_t number, struct slice to, struct slice message)
{
    struct buf from;
    if (beam_is_here(b, to)) {
        struct beam_process *p = beam_process_at(b, to);
        if (p)
            mail_put(&p->mail, message);
        return;
    }
    buf_init(&from, 0);
    beam_put_pid(b, &from, number);
    beam_post(b, DIST_SEND_SENDER, (struct slice[]){buf_slice(&from), to}, 2, message);
    buf_fini(&from);
}

/* {MONITOR_P | DEMONITOR_P, Process, Pid, Ref} for whom its messages go to. */
static void send_monitor(struct beam *b, enum dist_op op, const struct beam_process *p)
{
    struct buf from, ref;
    buf_init(&from, 0);
    buf_init(&ref, 0);
    beam_put_pid(b, &from, p->number);
    beam_put_ref(b, &ref, 2 * p->number + p->joined);
    beam_post(b, op, (struct slice[]){buf_slice(&from), buf_slice(&p->client), buf_slice(&ref)}, 3, SLICE_NONE);
    buf_fini(&from);
    buf_fini(&ref);
}

/* {'DOWN', Reason}, as far as it matters. */
static void put_down(struct beam_process *p, struct slice reason)
{
    struct buf message;
    buf_init(&message, 0);
    term_put_tuple(&message, 2);
    term_put_atom(&message, "DOWN");
    term_put_raw(&message, reason);
    if (p->alive)
        mail_put(&p->mail, buf_slice(&message));
    buf_fini(&message);
}

void beam_watch(struct beam *b, struct beam_process *p, struct slice pid)
{
    buf_reset(&p->client);
    term_put_raw(&p->client, pid);
    bool here = beam_is_here(b, pid);
    p->watches = here ? beam_process_at(b, pid) != NULL : b->link->up;
    if (!p->watches)
        put_down(p, here ? SLICE_LIT("w\6noproc") : no_connection);
    else if (!here)
        send_monitor(b, DIST_MONITOR_P, p);
}

void beam_unwatch(struct beam *b, struct beam_process *p)
{
    if (p->watches && !beam_is_here(b, buf_slice(&p->client)))
        send_monitor(b, DIST_DEMONITOR_P, p);
    p->watches = false;
}

/* watcher: a pid and a reference. */
static void send_down(struct beam *b, struct slice process, struct slice watcher, struct slice reason)
{
    struct term_reader r = term_reader(watcher);
    struct slice pid, ref;
    assert_always(term_skip(&r, &pid) == BG_OK && term_skip(&r, &ref) == BG_OK);
    if (!beam_is_here(b, pid)) {
        beam_post(b, DIST_MONITOR_P_EXIT, (struct slice[]){process, pid, ref, reason}, 4, SLICE_NONE);
        return;
    }
    struct buf message;
    buf_init(&message, 0);
    term_put_tuple(&message, 5);
    term_put_atom(&message, "DOWN");
    term_put_raw(&message, ref);
    term_put_atom(&message, "process");
    term_put_raw(&message, process);
    term_put_raw(&message, reason);
    beam_send(b, 0, pid, buf_slice(&message));
    buf_fini(&message);
}

void beam_set_watcher(struct beam *b, struct beam_process *p, struct slice pid, struct slice watcher)
{
    if (!p) {
        send_down(b, pid, watcher, SLICE_LIT("w\6noproc"));
        return;
    }
    sim_rule(b->w->s, !p->watcher.len, "process %u is monitored twice", p->number);
    term_put_raw(&p->watcher, watcher);
}

/* ---- processes ---- */

struct beam_process *beam_process(const struct hosting *w, uint32_t number)
{
    for (uint32_t i = 0; i < SIM_NODES; i++)
        for (uint32_t k = 0; k < w->beam[i].processes; k++)
            if (w->beam[i].process[k]->number == number)
                return w->beam[i].process[k];
    return NULL;
}

const struct beam_process *beam_process_of(const struct hosting *w, uint32_t join)
{
    for (uint32_t i = 0; i < SIM_NODES; i++)
        for (uint32_t k = 0; k < w->beam[i].processes; k++)
            if (w->beam[i].process[k]->alive && w->beam[i].process[k]->join == join)
                return w->beam[i].process[k];
    return NULL;
}

static void trace_end(struct sim *s, uint32_t number, struct slice reason)
{
    struct buf text;
    buf_init(&text, 0);
    term_inspect(reason, &text, 80);
    sim_trace(s, "  process %u ends: %.*s", number, (int)text.len, (const char *)text.data);
    buf_fini(&text);
}

void beam_process_end(struct beam *b, struct beam_process *p, struct slice reason)
{
    struct buf pid;
    if (!p->alive)
        return;
    trace_end(b->w->s, p->number, reason);
    buf_init(&pid, 0);
    beam_put_pid(b, &pid, p->number);
    p->alive = false;
    beam_unwatch(b, p);
    if (p->watcher.len)
        send_down(b, buf_slice(&pid), buf_slice(&p->watcher), reason);
    for (uint32_t i = 0; p->forwards && i < b->processes; i++)
        if (b->process[i]->watches && slice_eq(buf_slice(&b->process[i]->client), buf_slice(&pid)))
            put_down(b->process[i], reason);
    buf_fini(&pid);
    mail_drop(&p->mail);
}

struct beam_process *beam_process_new(struct beam *b, struct slice client)
{
    struct beam_process *p = calloc(1, sizeof(*p));
    assert_always(p);
    b->process = sim_grow(b->process, b->processes, sizeof(*b->process));
    b->process[b->processes++] = p;
    p->number = ++b->w->pids;
    p->alive = true;
    buf_init(&p->client, 0);
    buf_init(&p->watcher, 0);
    beam_watch(b, p, client);
    return p;
}

/* ---- what comes in ---- */

static void take_call(struct beam *b, struct slice packet, const struct dist_message *m)
{
    struct buf worker;
    mail_put(&b->calls, packet);
    struct letter *letter = b->calls.letter[b->calls.count - 1];
    letter->worker = ++b->w->pids;
    letter->link = b->link->handle;
    if (m->kind != DIST_SPAWN_REQUEST)
        return;
    buf_init(&worker, 0);
    beam_put_pid(b, &worker, letter->worker);
    beam_post(b, DIST_SPAWN_REPLY, (struct slice[]){m->ref, m->from, SLICE_LIT("a\2"), buf_slice(&worker)}, 4, SLICE_NONE);
    buf_fini(&worker);
}

static void take_monitor(struct beam *b, struct beam_process *p, const struct dist_message *m)
{
    struct buf watcher;
    buf_init(&watcher, 0);
    term_put_raw(&watcher, m->from);
    term_put_raw(&watcher, m->ref);
    beam_set_watcher(b, p, m->to, buf_slice(&watcher));
    buf_fini(&watcher);
}

static void receive(struct beam *b, struct slice packet)
{
    struct dist_message m;
    struct err e = {0};
    if (dist_message_parse(packet, &m, &e) != BG_OK)
        sim_violation(b->w->s, "a node was sent a malformed packet: %s", e.text);
    if (m.kind == DIST_REG_SEND || m.kind == DIST_SPAWN_REQUEST) {
        take_call(b, packet, &m);
        return;
    }
    struct beam_process *p = beam_process_at(b, m.to);
    if (m.kind == DIST_MONITOR_P) {
        take_monitor(b, p, &m);
    } else if (!p) {
        return;
    } else if (m.kind == DIST_SEND) {
        mail_put(&p->mail, m.payload);
    } else if (m.kind == DIST_DEMONITOR_P) {
        buf_reset(&p->watcher);
    } else if (m.kind == DIST_MONITOR_P_EXIT) {
        put_down(p, m.reason);
    } else {
        sim_rule(b->w->s, m.kind == DIST_EXIT2, "a node was sent operation %u", m.op);
        beam_process_end(b, p, term_is_atom(m.reason, "kill") ? SLICE_LIT("w\6killed") : m.reason);
    }
}

/* ---- the node ---- */

bool beam_work(struct beam *b)
{
    struct sim *s = b->w->s;
    if (!b->runs || b->hangs)
        return false;
    if (b->in.count && (sim_chance(s, 60) || !b->calls.count)) {
        struct letter *letter = mail_take(&b->in, 0);
        receive(b, letter_bytes(letter));
        free(letter);
        return true;
    }
    if (b->calls.count && sim_chance(s, 60)) {
        app_run_call(b, sim_random(s, b->calls.count));
        return true;
    }
    for (uint32_t i = 0, from = b->processes ? sim_random(s, b->processes) : 0; i < b->processes; i++) {
        struct beam_process *p = b->process[(from + i) % b->processes];
        if (p->alive && p->mail.count && app_take_message(b, p))
            return true;
    }
    return b->in.count || b->calls.count;
}

void beam_start(struct beam *b)
{
    b->runs = true;
    b->hangs = false;
    b->open = true;
    b->creation++;
}

void beam_cut_off(struct beam *b)
{
    mail_drop(&b->in);
    mail_drop(&b->out);
    for (uint32_t i = 0; i < b->processes; i++) {
        struct beam_process *p = b->process[i];
        p->torn = true;
        if (p->watcher.len && !beam_is_here(b, buf_slice(&p->watcher)))
            buf_reset(&p->watcher);
        if (!p->watches || beam_is_here(b, buf_slice(&p->client)))
            continue;
        put_down(p, no_connection);
        p->watches = false;
    }
}

void beam_die(struct beam *b)
{
    beam_cut_off(b);
    mail_drop(&b->calls);
    for (uint32_t i = 0; i < b->processes; i++) {
        b->process[i]->alive = false;
        mail_drop(&b->process[i]->mail);
    }
    b->runs = b->open = false;
}

void beam_free(struct beam *b)
{
    beam_die(b);
    for (uint32_t i = 0; i < b->processes; i++) {
        buf_fini(&b->process[i]->client);
        buf_fini(&b->process[i]->watcher);
        free(b->process[i]);
    }
    free(b->process);
}
