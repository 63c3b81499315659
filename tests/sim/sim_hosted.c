/*
 * sim_hosted.c: see sim_hosted.h. The real edge (but its sockets), request pipeline, relay groups, process table,
 * remote_call.c, dist_dispatch.c and hosted/ on links that only exist here. Packets are the real ones, in both directions.
 *
 * What must hold when all links are quiet, besides what each client may expect (sim_visitor.c): each channel that a client
 * has joined has one process, and no process is left without such a client (H-046). When all clients have gone nothing is
 * left of them in any table, count or common thing.
 */
#include <stdio.h>
#include <stdlib.h>

#include "c_src/hosted/hosted_internal.h"
#include "cluster/otp/dist_dispatch.h"
#include "sim_hosted.h"
#include "term_text.h"

enum { EVENTS = 250, QUIET_ROUNDS = 4000 };

/* ---- links ---- */

/* Where packets go that the gateway writes. */
static void on_sent(struct dist_link *l, struct slice packet)
{
    struct hosting *w = l->sim->hosting;
    struct buf whole;
    buf_init(&whole, 0);
    buf_putc(&whole, DIST_PASS_THROUGH);
    buf_add_slice(&whole, packet);
    mail_put(&w->beam[l->node].in, buf_slice(&whole));
    buf_fini(&whole);
}

/* In the server's order, as below. */
static void link_up(struct beam *b)
{
    struct hosting *w = b->w;
    struct slice name = slice_str(sim_node_name(b->link->node));
    sim_trace(w->s, "%s is connected", name.ptr);
    b->link->up = true;
    b->link->handle += (handle_t)1 << 32;
    dist_dispatch_link_up(w->dispatch, b->link);
    node_registry_notify(&w->registry, name, true, b->link);
    gateway_node_up(w->s->gw, name);
}

static void link_down(struct beam *b)
{
    struct hosting *w = b->w;
    if (!b->link->up)
        return;
    b->link->up = b->link->busy = false;
    hosted_link_down(w->hosted);
    node_registry_notify(&w->registry, dist_link_node(b->link), false, b->link);
    dist_dispatch_link_down(w->dispatch, b->link);
    gateway_node_down(w->s->gw, slice_str(sim_node_name(b->link->node)));
    beam_cut_off(b);
}

static bool deliver(struct beam *b)
{
    if (!b->out.count || b->hangs)
        return false;
    struct letter *letter = mail_take(&b->out, 0);
    dist_dispatch_packet(b->w->dispatch, b->link, slice_make(letter->bytes, letter->len));
    free(letter);
    return true;
}

/* ---- a turn of the loop ---- */

static void turn(struct hosting *w, uint64_t us)
{
    timers_run(&w->s->timers, w->s->timers.now_us + us, 0);
    transports_flush(&w->edge.transports);
    visitors_part(w);
}

/* Some of what is under way, over all links. */
static void network(struct hosting *w, uint32_t steps)
{
    while (steps-- > 0) {
        struct beam *b = &w->beam[sim_random(w->s, SIM_NODES)];
        if (sim_chance(w->s, 50))
            beam_work(b);
        else
            deliver(b);
    }
}

/* ---- what happens ---- */

static void event_network(struct hosting *w)
{
    network(w, sim_random(w->s, 60));
}

static void event_visitor(struct hosting *w)
{
    struct visitor *v = &w->visitor[sim_random(w->s, VISITORS)];
    bool in = v->conn && v->conn->t.state == TRANSPORT_OPEN;
    if (!v->conn && v->ticket == HANDLE_NONE)
        visitor_come(w, v);
    else if (sim_chance(w->s, 4))
        visitor_go(w, v);
    else if (in && sim_chance(w->s, 4))
        v->reads = !v->reads;
    else if (in)
        visitor_act(w, v);
}

static void event_node(struct hosting *w)
{
    struct beam *b = &w->beam[sim_random(w->s, SIM_NODES)];
    const char *name = sim_node_name(b->link->node);
    uint32_t what = sim_random(w->s, 10);
    if (!b->runs) {
        sim_trace(w->s, "%s starts", name);
        beam_start(b);
        b->open = sim_chance(w->s, 60);
    } else if (!b->link->up) {
        link_up(b);
    } else if (b->hangs || what == 0) {
        sim_trace(w->s, "%s %s", name, b->hangs ? "goes on" : "hangs");
        b->hangs = !b->hangs;
    } else if (!b->open) {
        sim_trace(w->s, "the endpoint of %s opens", name);
        b->open = true;
    } else if (what < 3) {
        sim_trace(w->s, "%s dies", name);
        link_down(b);
        beam_die(b);
    } else if (what < 5) {
        sim_trace(w->s, "%s stops", name);
        app_drain(b);
    } else if (what < 8) {
        sim_trace(w->s, "%s is cut off", name);
        link_down(b);
    } else {
        b->link->busy = !b->link->busy;
    }
}

/* The application logs a user out (H-030). */
static void event_disconnect(struct hosting *w)
{
    uint32_t closed = phoenix_disconnect(&w->edge.phoenix, SLICE_LIT("user:1"));
    sim_trace(w->s, "%u clients are disconnected", closed);
}

static void event_time(struct hosting *w)
{
    turn(w, sim_random(w->s, sim_chance(w->s, 85) ? 300000 : 12000000));
}

/* Somebody sends to the group, or a node broadcasts on the topic. */
static void event_feed(struct hosting *w)
{
    uint32_t feed = sim_random(w->s, FEEDS), n;
    char number[16];
    snprintf(number, sizeof(number), "%u", w->fed[feed]);
    sim_trace(w->s, "message %s of feed %u", number, feed);
    if (feed == 1) {
        (void)topics_broadcast(&w->edge.phoenix.topics, SLICE_LIT("api:lobby"), SLICE_LIT("news"), slice_str(number), false);
        w->fed[feed]++;
        return;
    }
    const struct relay_message m = {
        .group = SLICE_LIT("lobby"), .user = SLICE_LIT("u0"), .request_id = SLICE_LIT("null"), .message = slice_str(number),
        .any_sender = true};
    w->fed[feed] += relay_groups_send(w->groups, &m, &n) == NULL;
}

static const struct {
    uint32_t weight;
    void (*happen)(struct hosting *w);
} events[] = {{450, event_visitor}, {350, event_network}, {120, event_time},
              {30, event_node},     {48, event_feed},     {2, event_disconnect}};

/* ---- when all is quiet ---- */

static bool work_is_left(struct hosting *w)
{
    bool left = false;
    for (uint32_t i = 0; i < SIM_NODES; i++) {
        bool worked = beam_work(&w->beam[i]), delivered = deliver(&w->beam[i]);
        left = left || worked || delivered;
    }
    return left;
}

/* Everything that is under way arrives, and the time passes that anybody could wait for. */
static void pass_time(struct hosting *w, uint64_t us, uint64_t step)
{
    for (uint64_t passed = 0; passed < us; passed += step) {
        for (uint32_t rounds = 0; work_is_left(w); rounds++)
            sim_rule(w->s, rounds < QUIET_ROUNDS, "the links never come to rest");
        turn(w, step);
    }
}

static const struct beam_process *forwarder_of(const struct hosting *w, struct slice client)
{
    for (uint32_t i = 0; i < SIM_NODES; i++)
        for (uint32_t k = 0; k < w->beam[i].processes; k++) {
            const struct beam_process *p = w->beam[i].process[k];
            if (p->alive && p->forwards && slice_eq(buf_slice(&p->client), client))
                return p;
        }
    return NULL;
}

/* It ends with its client, who has no other. */
static void check_forwarder(struct hosting *w, const struct beam_process *p)
{
    struct term_reader r = term_reader(buf_slice(&p->client));
    struct term_pid pid;
    sim_rule(w->s, term_read_pid(&r, &pid) == BG_OK && process_alive(w->processes, node_pid_handle(&w->s->self, &pid)),
             "process %u stands for a client that has gone", p->number);
    sim_rule(w->s, forwarder_of(w, buf_slice(&p->client)) == p, "process %u is not the only one of its client", p->number);
}

static void check_processes(struct hosting *w)
{
    for (uint32_t i = 0; i < SIM_NODES; i++)
        for (uint32_t k = 0; k < w->beam[i].processes; k++) {
            const struct beam_process *p = w->beam[i].process[k];
            if (p->alive && p->forwards)
                check_forwarder(w, p);
            if (!p->alive || p->forwards)
                continue;
            const struct said *join = said(w, p->join);
            const struct visitor *v = join ? &w->visitor[join->visitor] : NULL;
            sim_rule(w->s, v && v->conn && v->visit == join->visit && v->join[join->topic] == p->join,
                     "process %u is left behind on %s: nobody has join %u (H-046)", p->number, sim_node_name(i), p->join);
            sim_rule(w->s, beam_process_of(w, p->join) == p, "join %u has two processes", p->join);
        }
}

/* All nodes are there, and each client can join what it has lost. */
static void settle(struct hosting *w)
{
    sim_trace(w->s, "all is well from now on");
    w->calm = true;
    w->s->memory_ends = 0;
    for (uint32_t i = 0; i < SIM_NODES; i++) {
        struct beam *b = &w->beam[i];
        if (!b->runs)
            beam_start(b);
        b->hangs = b->link->busy = false;
        b->open = true;
        if (!b->link->up)
            link_up(b);
    }
    for (uint32_t i = 0; i < VISITORS; i++)
        if (w->visitor[i].conn) {
            w->visitor[i].reads = true;
            transport_want_flush(&w->visitor[i].conn->t);
        }
    pass_time(w, 100000000, 2000000);
    for (uint32_t i = 0; i < VISITORS; i++)
        visitor_want_all(w, &w->visitor[i]);
    pass_time(w, 20000000, 1000000);
    check_processes(w);
    for (uint32_t i = 0; i < VISITORS; i++)
        visitor_check(w, &w->visitor[i]);
}

static void check_empty(struct hosting *w)
{
    const uint64_t *m = w->s->metrics.value;
    check_processes(w);
    sim_rule(w->s, w->hosted->guests.count + w->hosted->channels.count == 0, "%u clients and %u channels are left",
             w->hosted->guests.count, w->hosted->channels.count);
    for (uint32_t i = 0; i < HOSTING; i++) {
        const struct app_node *n = w->hosted->apps[0].nodes[i];
        sim_rule(w->s, n->guests_count + n->busy + n->connects.used == 0, "%s has %u clients, %u turns and %zu connects",
                 n->at.name, n->guests_count, n->busy, n->connects.used);
    }
    sim_rule(w->s, process_count(w->processes) == w->processes_at_rest, "%u processes are left",
             process_count(w->processes) - w->processes_at_rest);
    sim_rule(w->s, m[METRIC_CHANNEL_JOINED] + m[METRIC_CLIENT_CONNECTED] + m[METRIC_CLIENT_BUFFERED_BYTES] == 0,
             "%llu channels, %llu clients and %llu bytes are counted", (unsigned long long)m[METRIC_CHANNEL_JOINED],
             (unsigned long long)m[METRIC_CLIENT_CONNECTED], (unsigned long long)m[METRIC_CLIENT_BUFFERED_BYTES]);
    sim_rule(w->s, gateway_in_flight(w->s->gw) == 0, "requests are left in flight");
    sim_rule(w->s, relay_groups_connections(w->groups) == 0, "connections to groups are left");
}

/* ---- beginning and end ---- */

static void load_functions(struct sim *s)
{
    static const char *const types[] = {"sync", "async"};
    char text[300];
    for (size_t i = 0; i < ARRAY_SIZE(types); i++) {
        struct fun_config_reasons why = {0};
        snprintf(text, sizeof(text),
                 "%%{request_type: \"%s\", service: \"svc\", mfa: {M, :run, []}, nodes: [:n1@h, :n2@h, :n3@h], "
                 "response_type: :%s, timeout: 5000, arg_types: %%{\"n\" => :num}, arg_orders: [\"n\"]}",
                 types[i], types[i]);
        struct fun_config *fc = fun_config_from_term(term_of(&s->term, text), SLICE_NONE, &why);
        assert_always(fc && config_db_put(s->db, fc, SLICE_LIT("svc")) == BG_OK);
        fun_config_unref(fc);
    }
}

static void start_edge(struct hosting *w)
{
    struct sim *s = w->s;
    struct edge *ed = &w->edge;
    const struct transport_options o = {.timers = &s->timers,
                                        .metrics = &s->metrics,
                                        .limits = &s->limits,
                                        .max_buffered_bytes = sim_chance(s, 20) ? 2000 : 1000000,
                                        .max_frame_bytes = 65536,
                                        .max_unread_us = 30000000,
                                        .max_held_bytes = 10000000,
                                        .handlers = phoenix_handlers()};
    ed->admitted = visitor_admitted;
    guests_init(&ed->guests);
    int rc = phoenix_init(&ed->phoenix, w->processes, &s->o.call, &s->metrics);
    assert_always(rc == BG_OK);
    ed->phoenix.limits = &s->limits;
    ed->phoenix.gate = gate_new(&s->limits);
    ed->phoenix.timers = &s->timers;
    transports_init(&ed->transports, &o);
    fanout_init(&ed->phoenix.fanout, &s->timers, &s->metrics, &ed->transports.bufs, phoenix_deliver, &ed->phoenix);
    topics_init(&ed->phoenix.topics, &ed->phoenix.fanout, 1000000, NULL, NULL);
}

static void start_gateway(struct hosting *w)
{
    static const struct rpc_table no_functions;
    struct sim *s = w->s;
    s->self = (struct node_identity){.name = "gw@h", .alive = "gw", .host = "h", .creation = 5, .flags = DIST_FLAGS_DEFAULT};
    limit_init(&s->limits, &s->metrics);
    limit_ready(&s->limits);
    w->processes = process_table_new(&s->self, &s->cluster, &s->metrics, 10000);
    s->rc = remote_calls_new(&s->self, &s->cluster, &s->timers, &s->metrics, 10000);
    w->dispatch = dist_dispatch_new(&s->self, w->processes, s->rc, &no_functions, &s->metrics);
    s->db = config_db_new(&s->metrics, 100);
    gateway_options_default(&s->o);
    s->o.call = remote_calls_ops(s->rc, sim_chance(s, 50) ? CALL_SPAWN : CALL_REX);
    start_edge(w);
    s->o.db = s->db;
    s->o.timers = &s->timers;
    s->o.metrics = &s->metrics;
    s->o.client = phoenix_client_ops(&w->edge.phoenix);
    s->gw = w->edge.phoenix.gateway = gateway_new(&s->o);
    load_functions(s);
}

static void start_parts(struct hosting *w)
{
    static char nodes[HOSTING][8], gateway[] = "gateway", node[] = "node", topics[] = "room:1";
    static char legacy[] = "legacy", service[] = "relay";
    static char *names[HOSTING], *rejoins[] = {topics};
    static const struct relay_groups_settings groups = {
        .trust_mode = legacy, .max_groups = 100, .max_members = 1000, .service = service};
    static struct application_settings set;
    struct sim *s = w->s;
    for (uint32_t i = 0; i < HOSTING; i++) {
        snprintf(nodes[i], sizeof(nodes[i]), "%s", sim_node_name(i));
        names[i] = nodes[i];
    }
    set = (struct application_settings){.nodes = names,
                                        .nodes_count = HOSTING,
                                        .rejoin_rate = sim_chance(s, 50) ? 1000 : 1,
                                        .rejoin_topics = rejoins,
                                        .rejoin_topics_count = sim_chance(s, 50),
                                        .max_socket_bytes = 65536,
                                        .transport = sim_chance(s, 30) ? node : gateway};
    w->groups = relay_groups_new(&(struct relay_groups_options){.settings = &groups,
                                                                .self = &s->self,
                                                                .cluster = &s->cluster,
                                                                .processes = w->processes,
                                                                .timers = &s->timers,
                                                                .metrics = &s->metrics,
                                                                .edge = &w->edge}, NULL);
    node_registry_init(&w->registry, NULL, NULL, NULL);
    w->hosted = hosted_new(&(struct hosted_options){.edge = &w->edge,
                                                    .nodes = &w->registry,
                                                    .self = &s->self,
                                                    .cluster = &s->cluster,
                                                    .processes = w->processes,
                                                    .call = remote_calls_ops(s->rc, CALL_REX),
                                                    .timers = &s->timers,
                                                    .metrics = &s->metrics,
                                                    .applications = &set,
                                                    .applications_count = 1}, NULL);
    assert_always(w->groups && w->hosted);
    w->processes_at_rest = process_count(w->processes) + HOSTING; /* one for each connection */
}

static void start(struct hosting *w)
{
    struct sim *s = w->s;
    start_gateway(w);
    start_parts(w);
    for (uint32_t i = 0; i < SIM_NODES; i++) {
        s->cluster.link[i] = (struct dist_link){.sim = s, .node = i, .handle = handle_make(i, 1)};
        w->beam[i] = (struct beam){.w = w, .link = &s->cluster.link[i]};
        beam_start(&w->beam[i]);
        link_up(&w->beam[i]);
    }
}

/* In the server's order. */
static void end(struct hosting *w)
{
    struct sim *s = w->s;
    relay_groups_end(w->groups);
    gateway_free(s->gw);
    relay_groups_free(w->groups);
    guests_fini(&w->edge.guests);
    phoenix_fini(&w->edge.phoenix);
    transports_fini(&w->edge.transports);
    gate_free(w->edge.phoenix.gate);
    hosted_free(w->hosted);
    node_registry_fini(&w->registry);
    dist_dispatch_free(w->dispatch);
    remote_calls_free(s->rc);
    process_table_free(w->processes);
    config_db_free(s->db);
    for (uint32_t i = 0; i < SIM_NODES; i++) {
        beam_free(&w->beam[i]);
        buf_fini(&s->cluster.link[i].out);
    }
    sim_rule(s, timers_next(&s->timers) == UINT64_MAX, "a timer is armed after the end");
    buf_fini(&s->term);
    free(w->said);
    free(w);
}

void sim_hosted_run(struct sim *s)
{
    struct hosting *w = s->hosting = calloc(1, sizeof(*w));
    assert_always(w);
    w->s = s;
    s->sent = on_sent;
    start(w);
    s->memory_ends = 1;
    for (uint32_t n = 0; n < EVENTS; n++) {
        uint32_t i = 0;
        for (uint32_t at = sim_random(s, 1000); at >= events[i].weight; i++)
            at -= events[i].weight;
        s->step++;
        events[i].happen(w);
        turn(w, 1000);
    }
    bool forced = sim_chance(s, 20); /* the gateway does not wait for anything */
    if (!forced)
        settle(w);
    for (uint32_t i = 0; i < VISITORS; i++)
        visitor_go(w, &w->visitor[i]);
    turn(w, 0);
    if (!forced) {
        pass_time(w, 60000000, 1000000);
        check_empty(w);
    }
    end(w);
}
