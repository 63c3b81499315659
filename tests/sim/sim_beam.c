/*
 * sim_beam.c: simulates the nodes and their links. A node exchanges real packets with the gateway. They keep their
 * order on the link, but calls and processes take their turns in any order.
 */
#include <stdio.h>
#include <stdlib.h>

#include "cluster/dist/dist_message.h"
#include "sim_hosted.h"
#include "term_text.h"

enum { FIRST_WORKER = 20000 }; /* above the numbers of the module's processes */

/* ---- mail ---- */

void mail_init(struct mail *m)
{
    list_init(&m->letters);
    m->count = 0;
}

struct letter *mail_put(struct mail *m, struct slice bytes)
{
    struct letter *letter = malloc(sizeof(*letter) + bytes.len);
    assert_always(letter);
    *letter = (struct letter){.len = bytes.len};
    memcpy(letter->bytes, bytes.ptr, bytes.len);
    list_init(&letter->link);
    list_append(&m->letters, &letter->link);
    m->count++;
    return letter;
}

struct letter *mail_at(const struct mail *m, uint32_t i)
{
    if (i >= m->count)
        return NULL;
    struct list *it = m->letters.next;
    while (i-- > 0)
        it = it->next;
    return container_of(it, struct letter, link);
}

struct letter *mail_take(struct mail *m, uint32_t i)
{
    struct letter *letter = mail_at(m, i);
    assert_always(letter);
    list_remove(&letter->link);
    m->count--;
    return letter;
}

void mail_drop(struct mail *m)
{
    struct list *it, *next;
    list_each_safe (it, next, &m->letters)
        free(container_of(it, struct letter, link));
    mail_init(m);
}

/* ---- what leaves the node ---- */

void beam_put_pid(const struct beam *b, struct buf *out, uint32_t number)
{
    term_put_pid(out, &(struct term_pid){slice_str(sim_node_name(b->link->node)), number, 0, b->creation});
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

void beam_send(struct beam *b, uint32_t number, struct slice to, struct slice message)
{
    struct buf from;
    buf_init(&from, 0);
    beam_put_pid(b, &from, number);
    beam_post(b, DIST_SEND_SENDER, (struct slice[]){buf_slice(&from), to}, 2, message);
    buf_fini(&from);
}

/* ---- calls ---- */

struct call {
    struct slice function, args;
    struct buf result;
};

static void read_mfa(struct term_reader *r, struct call *c)
{
    struct slice module;
    assert_always(term_read_atom(r, &module) == BG_OK && term_read_atom(r, &c->function) == BG_OK &&
                  term_skip(r, &c->args) == BG_OK);
}

static void put_description(const struct beam *b, struct buf *out)
{
    char drainer[64] = "nil", text[512];
    if (b->w->drainer.batch_size)
        (void)snprintf(drainer, sizeof(drainer), "%%{batch_size: %u, batch_interval: %u}", b->w->drainer.batch_size,
                       b->w->drainer.batch_interval_ms);
    (void)snprintf(text, sizeof(text),
                   "{:ok, %%{endpoint: App.Endpoint, phoenix: \"1.8.0\", plug: \"1.19.0\", server: true, flame: false, "
                   "websockets: true, client_cert: false, pubsub: App.PubSub, host: \"h\", warnings: [], sockets: "
                   "[%%{path: \"/socket\", module: App.Socket, routes: [\"/socket/websocket\"], timeout: 60000, "
                   "drainer: %s}]}}",
                   drainer);
    term_of(out, b->open ? text : "{:error, \"its endpoint does not run\"}");
}

static void run(struct beam *b, struct call *c)
{
    struct term_reader r = term_reader(c->args);
    struct slice first;
    uint32_t n;
    if (slice_is(c->function, "expr")) {
        term_of(&c->result, ":loaded");
    } else if (slice_is(c->function, "start")) {
        assert_always(term_read_list(&r, &n) == BG_OK && term_skip(&r, &first) == BG_OK);
        beam_put_pid(b, &c->result, b->link->up ? host_start(b, first) : FIRST_WORKER);
    } else if (slice_is(c->function, "describe")) {
        put_description(b, &c->result);
    } else if (slice_is(c->function, "encode")) { /* The module has no @specs. */
        term_put_text(&c->result, "{}");
    } else if (slice_is(c->function, "ensure_loaded")) {
        term_of(&c->result, "{:module, M}");
    } else if (slice_is(c->function, "run")) {
        assert_always(term_read_list(&r, &n) == BG_OK && term_skip(&r, &first) == BG_OK);
        term_put_tagged(&c->result, "ok", 2);
        term_put_raw(&c->result, first);
    } else {
        sim_rule(b->w->s, slice_is(c->function, "whereis") || slice_is(c->function, "node"),
                 "a node was asked for %.*s", (int)c->function.len, c->function.ptr);
        beam_put_pid(b, &c->result, FIRST_WORKER);
    }
}

/* The process of erpc:execute_call/4 ends with this. */
static void put_report(const struct call *c, struct buf *out, struct slice tag)
{
    term_put_tuple(out, 3);
    term_put_raw(out, tag);
    term_put_atom(out, "return");
    term_put_raw(out, buf_slice(&c->result));
}

/* Answers {'$gen_call', {Pid, Tag}, {call, M, F, Args, user}} with {Tag, Result}. */
static void run_for_rex(struct beam *b, struct call *c, uint32_t worker, struct slice request)
{
    struct term_reader r = term_reader(request);
    struct slice pid, tag, inner = SLICE_NONE;
    struct buf message;
    uint32_t n;
    assert_always(term_read_tagged(&r, "$gen_call", &n) == BG_OK && term_read_tuple(&r, &n) == BG_OK &&
                  term_skip(&r, &pid) == BG_OK && term_skip(&r, &tag) == BG_OK &&
                  term_read_tagged(&r, "call", &n) == BG_OK);
    read_mfa(&r, c);
    if (slice_is(c->function, "execute_call")) {
        r = term_reader(c->args);
        assert_always(term_read_list(&r, &n) == BG_OK && n == 4 && term_skip(&r, &inner) == BG_OK);
        read_mfa(&r, c);
    }
    run(b, c);
    buf_init(&message, 0);
    term_put_tuple(&message, 2);
    term_put_raw(&message, tag);
    if (inner.len) {
        term_put_tagged(&message, "badrpc", 2);
        term_put_tagged(&message, "EXIT", 2);
        put_report(c, &message, inner);
    } else {
        term_put_raw(&message, buf_slice(&c->result));
    }
    beam_send(b, worker, pid, buf_slice(&message));
    buf_fini(&message);
}

/* Answers a SPAWN_REQUEST of erpc:execute_call/4, which has [Tag, M, F, Args]. Until the gateway knows the node's
 * user process, that list comes inside [Expressions, [{'1', List}], none]. */
static void run_spawned(struct beam *b, struct call *c, uint32_t worker, const struct dist_message *m)
{
    struct term_reader r = term_reader(m->payload);
    struct slice expressions, tag;
    struct buf report, pid;
    uint32_t n;
    assert_always(term_read_list(&r, &n) == BG_OK);
    if (n == 3)
        assert_always(term_skip(&r, &expressions) == BG_OK && term_read_list(&r, &n) == BG_OK &&
                      term_read_tagged_of(&r, "1", 2) && term_read_list(&r, &n) == BG_OK);
    assert_always(n == 4 && term_skip(&r, &tag) == BG_OK);
    read_mfa(&r, c);
    run(b, c);
    buf_init(&report, 0);
    buf_init(&pid, 0);
    put_report(c, &report, tag);
    beam_put_pid(b, &pid, worker);
    const struct slice terms[] = {buf_slice(&pid), m->from, m->ref, buf_slice(&report)};
    beam_post(b, DIST_MONITOR_P_EXIT, terms, ARRAY_SIZE(terms), SLICE_NONE);
    buf_fini(&report);
    buf_fini(&pid);
}

static struct dist_message parse(const struct beam *b, const struct letter *packet)
{
    struct dist_message m;
    struct err e = {0};
    if (dist_message_parse(letter_bytes(packet), &m, &e) != BG_OK)
        sim_violation(b->w->s, "a node was sent a malformed packet: %s", e.text);
    return m;
}

static void run_call(struct beam *b, uint32_t i)
{
    struct letter *letter = mail_take(&b->calls, i);
    const struct dist_message m = parse(b, letter);
    struct call c;
    buf_init(&c.result, 0);
    if (m.kind == DIST_SPAWN_REQUEST)
        run_spawned(b, &c, letter->number, &m);
    else
        run_for_rex(b, &c, letter->number, m.payload);
    buf_fini(&c.result);
    free(letter);
}

static void take_call(struct beam *b, const struct letter *packet, const struct dist_message *m)
{
    uint32_t number = FIRST_WORKER + ++b->w->workers;
    struct buf worker;
    mail_put(&b->calls, letter_bytes(packet))->number = number;
    if (m->kind != DIST_SPAWN_REQUEST)
        return;
    buf_init(&worker, 0);
    beam_put_pid(b, &worker, number);
    const struct slice terms[] = {m->ref, m->from, SLICE_LIT("a\2"), buf_slice(&worker)};
    beam_post(b, DIST_SPAWN_REPLY, terms, ARRAY_SIZE(terms), SLICE_NONE);
    buf_fini(&worker);
}

/* ---- what comes in ---- */

/* Returns the process of the module that a signal is for, also if it has ended, or NULL. */
static struct proc *addressee(const struct beam *b, const struct dist_message *m)
{
    struct term_reader r = term_reader(m->to);
    struct term_pid pid;
    if (!m->to.len || term_read_pid(&r, &pid) != BG_OK || pid.id >= FIRST_WORKER)
        return NULL;
    struct proc *p = pid.id > 0 && pid.id <= b->w->procs ? b->w->proc[pid.id - 1] : NULL;
    sim_rule(b->w->s, p && p->beam == b && slice_is(pid.node, sim_node_name(b->link->node)),
             "a signal for process %u goes to a node that never had it", pid.id);
    return p;
}

void beam_sent(struct dist_link *l, struct slice packet)
{
    struct beam *b = &l->sim->hosting->beam[l->node];
    struct buf whole;
    buf_init(&whole, 0);
    buf_putc(&whole, DIST_PASS_THROUGH);
    buf_add_slice(&whole, packet);
    const struct dist_message m = parse(b, mail_put(&b->in, buf_slice(&whole)));
    struct proc *p = addressee(b, &m);
    if (p && m.kind == DIST_MONITOR_P_EXIT)
        p->torn = true;
    else if (p && m.kind == DIST_SEND && p->kind != PROC_COLLECTOR)
        host_judge_sent(p, m.payload);
    buf_fini(&whole);
}

static void receive(struct beam *b, const struct letter *packet)
{
    const struct dist_message m = parse(b, packet);
    struct proc *p = addressee(b, &m);
    if (m.kind == DIST_REG_SEND || m.kind == DIST_SPAWN_REQUEST) {
        take_call(b, packet, &m);
    } else if (m.kind == DIST_MONITOR_P && (!p || !p->alive)) {
        const struct slice terms[] = {m.to, m.from, m.ref, SLICE_LIT("w\6noproc")};
        beam_post(b, DIST_MONITOR_P_EXIT, terms, ARRAY_SIZE(terms), SLICE_NONE);
    } else if (!p || !p->alive) {
        return;
    } else if (m.kind == DIST_SEND) {
        mail_put(&p->mail, m.payload);
    } else if (m.kind == DIST_MONITOR_P) {
        sim_rule(b->w->s, !p->watcher.len, "process %u is monitored twice", p->number);
        term_put_raw(&p->watcher, m.from);
        term_put_raw(&p->watcher, m.ref);
    } else if (m.kind == DIST_DEMONITOR_P) {
        buf_reset(&p->watcher);
    } else {
        sim_rule(b->w->s, m.kind == DIST_MONITOR_P_EXIT, "process %u was sent operation %u", p->number, m.op);
        host_end_collector(p);
    }
}

/* ---- the node ---- */

bool beam_work(struct beam *b)
{
    struct hosting *w = b->w;
    if (!b->runs || b->hangs)
        return false;
    if (b->in.count && sim_chance(w->s, 50)) {
        struct letter *letter = mail_take(&b->in, 0);
        receive(b, letter);
        free(letter);
        return true;
    }
    if (b->calls.count && sim_chance(w->s, 50)) {
        run_call(b, sim_random(w->s, b->calls.count));
        return true;
    }
    for (uint32_t i = 0, from = w->procs ? sim_random(w->s, w->procs) : 0; i < w->procs; i++) {
        struct proc *p = w->proc[(from + i) % w->procs];
        if (p->beam == b && p->alive && host_work(p))
            return true;
    }
    return b->in.count || b->calls.count;
}

void beam_init(struct beam *b, struct hosting *w, struct dist_link *link)
{
    *b = (struct beam){.w = w, .link = link};
    mail_init(&b->in);
    mail_init(&b->out);
    mail_init(&b->calls);
}

void beam_start(struct beam *b)
{
    b->runs = b->open = true;
    b->hangs = false;
    b->creation++;
}

/* The calls stay, and their answers come late. */
void beam_cut_off(struct beam *b)
{
    for (uint32_t i = 0; i < b->w->procs; i++)
        if (b->w->proc[i]->beam == b && b->w->proc[i]->kind == PROC_COLLECTOR)
            host_end_collector(b->w->proc[i]);
    mail_drop(&b->in);
    mail_drop(&b->out);
}

void beam_die(struct beam *b)
{
    beam_cut_off(b);
    mail_drop(&b->calls);
    b->runs = b->open = false;
}
