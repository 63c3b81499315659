/*
 * sim_host.c: simulates erl_src/node/beamgate_host.erl, and judges the gateway's messages: a client's messages come
 * once and in order, and both sides keep to their credit.
 */
#include <stdio.h>
#include <stdlib.h>

#include "cluster/dist/dist_message.h"
#include "codec/term/term_pairs.h"
#include "sim_hosted.h"
#include "term_text.h"

enum {
    /* cost of the joins that come on top of what was held, after a move */
    REJOINS_COST = TOPICS * (IN_FRAME_COST + 128),
    NO_FRAME = 5000,
    NOBODY = 999999
};

static struct proc *proc_new(struct beam *b, enum proc_kind kind)
{
    struct hosting *w = b->w;
    struct proc *p = calloc(1, sizeof(*p));
    assert_always(p);
    w->proc = (struct proc **)sim_grow((void *)w->proc, w->procs, sizeof(struct proc *));
    w->proc[w->procs++] = p;
    *p = (struct proc){.beam = b, .number = w->procs, .kind = kind, .alive = true};
    mail_init(&p->mail);
    mail_init(&p->known);
    mail_init(&p->blocked);
    mail_init(&p->owed);
    return p;
}

static void proc_end(struct proc *p, const char *why)
{
    if (p->alive)
        sim_trace(p->beam->w->s, "  process %u ends: %s", p->number, why);
    p->alive = false;
    mail_drop(&p->mail);
    mail_drop(&p->known);
    mail_drop(&p->blocked);
}

void host_free(struct hosting *w)
{
    for (uint32_t i = 0; i < w->procs; i++) {
        struct proc *p = w->proc[i];
        proc_end(p, "the world ends");
        mail_drop(&p->owed);
        buf_fini(&p->gateway);
        buf_fini(&p->watcher);
        buf_fini(&p->items);
        free(p);
    }
    free((void *)w->proc);
}

/* ---- the collector ---- */

uint32_t host_start(struct beam *b, struct slice gateway)
{
    struct proc *c = proc_new(b, PROC_COLLECTOR);
    struct buf pid, term;
    sim_trace(b->w->s, "  process %u collects on %s", c->number, sim_node_name(b->link->node));
    term_put_raw(&c->gateway, gateway);
    buf_init(&pid, 0);
    buf_init(&term, 0);
    beam_put_pid(b, &pid, c->number);
    term_put_ref(&term, &(struct term_ref){slice_str(sim_node_name(b->link->node)), b->creation, 3, {c->number, 0, 0}});
    beam_post(b, DIST_MONITOR_P, (struct slice[]){buf_slice(&pid), gateway, buf_slice(&term)}, 3, SLICE_NONE);
    buf_fini(&pid);
    buf_fini(&term);
    return c->number;
}

void host_end_collector(struct proc *collector)
{
    struct hosting *w = collector->beam->w;
    struct term_reader r = term_reader(buf_slice(&collector->watcher));
    struct slice pid, ref;
    collector->torn = true;
    if (!collector->alive)
        return;
    proc_end(collector, "it collects no more");
    for (uint32_t i = 0; i < w->procs; i++)
        if (w->proc[i]->collector == collector)
            proc_end(w->proc[i], "its collector has ended");
    if (!collector->watcher.len)
        return;
    assert_always(term_skip(&r, &pid) == BG_OK && term_skip(&r, &ref) == BG_OK);
    buf_reset(&w->s->term);
    beam_put_pid(collector->beam, &w->s->term, collector->number);
    const struct slice terms[] = {buf_slice(&w->s->term), pid, ref, SLICE_LIT("w\6killed")};
    beam_post(collector->beam, DIST_MONITOR_P_EXIT, terms, ARRAY_SIZE(terms), SLICE_NONE);
}

/* Begins an item, whose other elements the caller appends. */
static struct buf *item_begin(struct proc *collector, int64_t id, uint32_t arity)
{
    collector->items_count++;
    term_put_tuple(&collector->items, arity);
    term_put_int(&collector->items, id);
    return &collector->items;
}

static void tell(const struct proc *p, const char *text)
{
    term_put_raw(item_begin(p->collector, p->id, 2), term_of(&p->beam->w->s->term, text));
}

static void tell_last(struct proc *p, const char *text)
{
    tell(p, text);
    proc_end(p, text);
}

/* A frame crosses the link once, and is then named by its number. */
static void add_frame(struct proc *collector, int64_t id, bool binary, struct slice frame)
{
    uint32_t number = 0;
    struct list *it, *next;
    list_each_safe (it, next, &collector->known.letters) {
        if (slice_eq(letter_bytes(container_of(it, struct letter, link)), frame)) {
            term_put_uint(item_begin(collector, id, 2), number);
            return;
        }
        number++;
    }
    if (number >= collector->beam->w->known_max) {
        mail_drop(&collector->known);
        collector->items_count++;
        term_put_atom(&collector->items, "forget");
    }
    mail_put(&collector->known, frame);
    term_put_atom(item_begin(collector, id, 3), binary ? "binary" : "text");
    term_put_binary(&collector->items, frame);
}

void host_add_stray_item(struct proc *collector, bool readable)
{
    char text[32];
    (void)snprintf(text, sizeof(text), "stray %u", collector->beam->w->s->step);
    if (readable)
        add_frame(collector, NOBODY, false, slice_str(text)); /* The frame gets a number all the same. */
    else
        term_put_uint(item_begin(collector, NOBODY, 2), NO_FRAME);
}

static void flush(struct proc *collector)
{
    struct buf batch;
    buf_init(&batch, 0);
    term_put_tagged(&batch, "beamgate", 3);
    beam_put_pid(collector->beam, &batch, collector->number);
    term_put_list(&batch, collector->items_count);
    buf_add_slice(&batch, buf_slice(&collector->items));
    term_put_nil(&batch);
    beam_send(collector->beam, collector->number, buf_slice(&collector->gateway), buf_slice(&batch));
    buf_fini(&batch);
    buf_reset(&collector->items);
    collector->items_count = 0;
}

static void take_request(struct proc *collector, struct slice message)
{
    struct hosting *w = collector->beam->w;
    struct term_reader r = term_reader(message);
    struct slice request, value, query;
    int64_t id;
    if (term_as_pair(message, "probe", &value)) {
        collector->items_count++;
        term_put_atom(&collector->items, collector->beam->open ? "ready" : "not_ready");
        return;
    }
    bool valid = term_read_tagged_of(&r, "request", 4) && term_read_int(&r, &id) == BG_OK &&
                 term_read_is_atom(&r, "Elixir.App.Endpoint") && term_skip(&r, &request) == BG_OK &&
                 term_map_get(request, "query_string", &value) && term_as_binary(value, &query);
    if (!valid)
        sim_violation(w->s, "a collector was sent what is no request");
    for (uint32_t i = 0; i < w->procs; i++)
        sim_rule(w->s, w->proc[i]->collector != collector || w->proc[i]->id != id, "an Id is used twice (A-016)");
    struct proc *p = proc_new(collector->beam, PROC_REQUEST);
    p->collector = collector;
    p->id = id;
    p->visitor = number_after(query, "who=");
    p->visit = number_after(query, "visit=");
    p->busy_until_us = w->s->timers.now_us + (trouble(w, 10) ? sim_random(w->s, 12000000) : 0);
    sim_trace(w->s, "  process %u on %s is for client %u", p->number, sim_node_name(p->beam->link->node), p->visitor);
}

/* ---- a client's process ---- */

static void upgrade(struct proc *p)
{
    static const char *const serializers[] = {"Phoenix.Socket.V1.JSONSerializer", "Phoenix.Socket.V2.JSONSerializer",
                                              "App.Serializer"};
    struct hosting *w = p->beam->w;
    struct visitor *v = &w->visitor[p->visitor];
    struct buf *out = item_begin(p->collector, p->id, 2);
    char options[160];
    (void)snprintf(options, sizeof(options), "%%{timeout: 60000, compress: false, id: \"user:%u\", serializer: %s}",
                   p->visitor / 2, serializers[v->v]);
    term_put_tagged(out, "upgraded", 4);
    beam_put_pid(p->beam, out, p->number);
    term_put_raw(out, term_of(&w->s->term, "[{\"cache-control\", \"private\"}]"));
    term_put_raw(out, term_of(&w->s->term, options));
    p->kind = PROC_SOCKET;
    v->sockets += v->visit == p->visit;
}

static void answer_request(struct proc *p)
{
    struct hosting *w = p->beam->w;
    if (!p->beam->open)
        tell_last(p, ":unavailable");
    else if (w->moves && moves_refuses(p))
        tell_last(p, "{:response, 403, [], \"expired\"}");
    else if (trouble(w, 8))
        tell_last(p, sim_chance(w->s, 70) ? "{:response, 403, [], \"no\"}" : "{:close, 1006, \"\"}");
    else
        upgrade(p);
}

static void send_blocked(struct proc *p)
{
    while (p->blocked.count && p->unwritten < OUT_WINDOW) {
        struct letter *frame = mail_take(&p->blocked, 0);
        add_frame(p->collector, p->id, frame->binary, letter_bytes(frame));
        p->unwritten += frame->len + OUT_FRAME_COST;
        list_append(&p->owed.letters, &frame->link);
        p->owed.count++;
    }
}

void host_push(struct proc *p, bool binary, struct slice frame, uint32_t join)
{
    struct letter *letter = mail_put(&p->blocked, frame);
    letter->binary = binary;
    letter->number = join;
    send_blocked(p);
}

void host_leave(struct proc *p)
{
    tell_last(p, ":left");
}

void host_close(struct proc *p)
{
    p->close_code = APP_CLOSE_CODE;
    tell_last(p, "{:close, 4000, \"bye\"}");
}

void host_drain(struct proc *p)
{
    p->left = true;
    tell_last(p, ":leaving");
}

void host_stop_endpoint(struct beam *b)
{
    b->open = false;
    for (uint32_t i = 0; i < b->w->procs; i++) {
        struct proc *p = b->w->proc[i];
        if (p->beam == b && p->alive && p->kind == PROC_SOCKET)
            host_drain(p);
    }
}

/* Reads {beamgate, What, Value} up to the value, and returns What. */
static struct slice open_message(const struct proc *p, struct slice message, struct term_reader *r)
{
    struct slice what;
    *r = term_reader(message);
    if (!term_read_tagged_of(r, "beamgate", 3) || term_read_atom(r, &what) != BG_OK)
        sim_violation(p->beam->w->s, "process %u was sent what the module does not know", p->number);
    return what;
}

void host_judge_sent(struct proc *p, struct slice message)
{
    struct hosting *w = p->beam->w;
    struct term_reader r;
    struct slice frame;
    const struct slice kind = open_message(p, message, &r);
    if (!slice_is(kind, "text"))
        return;
    assert_always(term_read_binary(&r, &frame) == BG_OK);
    if (w->moves) {
        p->unacked += frame.len + IN_FRAME_COST;
        moves_judge_sent(p, frame);
        return;
    }
    uint32_t number = number_after(frame, "\"said\":");
    struct said *what = said(w, number);
    sim_rule(w->s, what && what->visitor == p->visitor && what->visit == p->visit && what->topic != TOPIC_FUNCTIONS,
             "message %u goes to process %u, which it is not for", number, p->number);
    sim_rule(w->s, number > p->last_said, "message %u goes to process %u after %u", number, p->number, p->last_said);
    sim_rule(w->s, !what->sent_to || what->kind == SAID_JOIN, "message %u is forwarded twice", number);
    sim_rule(w->s, p->unacked < IN_WINDOW + (w->visitor[p->visitor].sockets > 1 ? REJOINS_COST : 0),
             "message %u is forwarded without credit (A-081)", number);
    p->last_said = number;
    p->unacked += frame.len + IN_FRAME_COST;
    what->sent_to = p;
}

static void take_frame(struct proc *p, struct slice frame)
{
    char credit[40];
    p->taken += frame.len + IN_FRAME_COST;
    if (p->taken >= IN_WINDOW / 2) {
        (void)snprintf(credit, sizeof(credit), "{:credit, %zu}", p->taken);
        tell(p, credit);
        p->unacked -= p->taken;
        p->taken = 0;
    }
    (p->beam->w->moves ? moves_handle_in : app_handle_in)(p, frame);
}

static void take_message(struct proc *p, struct slice message)
{
    struct term_reader r;
    struct slice what = open_message(p, message, &r), frame;
    int64_t bytes;
    if (slice_is(what, "gone")) {
        proc_end(p, "its client has gone");
    } else if (slice_is(what, "leave")) {
        moves_leave(p);
    } else if (slice_is(what, "written")) {
        if (term_read_int(&r, &bytes) != BG_OK || bytes <= 0 || (size_t)bytes > p->unwritten)
            sim_violation(p->beam->w->s, "process %u gets credit for what it has not sent (A-083)", p->number);
        p->unwritten -= (size_t)bytes;
        send_blocked(p);
    } else {
        assert_always(slice_is(what, "text") && term_read_binary(&r, &frame) == BG_OK);
        take_frame(p, frame);
    }
}

/* A process that waits for credit takes no frames of its client. Returns p->mail.count if it can take nothing. */
static uint32_t next_message(const struct proc *p)
{
    uint32_t i = 0;
    struct term_reader r;
    while (p->blocked.count && i < p->mail.count &&
           slice_is(open_message(p, letter_bytes(mail_at(&p->mail, i)), &r), "text"))
        i++;
    return i;
}

bool host_work(struct proc *p)
{
    if (p->busy_until_us > p->beam->w->s->timers.now_us)
        return false;
    if (p->kind == PROC_REQUEST) {
        answer_request(p);
        return true;
    }
    if (p->items_count && !p->mail.count) {
        flush(p);
        return true;
    }
    uint32_t i = next_message(p);
    if (i == p->mail.count)
        return false;
    struct letter *letter = mail_take(&p->mail, i);
    if (p->kind == PROC_COLLECTOR)
        take_request(p, letter_bytes(letter));
    else
        take_message(p, letter_bytes(letter));
    free(letter);
    return true;
}
