/*
 * sim_hosted.c: runs the world of sim_hosted.h, and checks its end. The real edge without its sockets, the request
 * pipeline, relay groups, the process table, remote_call.c, dist_dispatch.c and hosted/ run on links that only exist
 * here.
 *
 * After the random events everything is mended. Each client must then have all that it is owed, and one socket. Then a
 * large broadcast must exist once, and one more node is lost, with nothing in the way of the table of on_node_loss.
 * When all clients have gone, nothing may be left of them on any node or in any table of the gateway.
 */
#include <stdio.h>
#include <stdlib.h>

#include "c_src/hosted/node.h"
#include "cluster/otp/dist_dispatch.h"
#include "sim_hosted.h"
#include "term_text.h"

enum { EVENTS = 400, QUIET_ROUNDS = 20000 };

/* ---- links ---- */

/* hosting_link_up() and hosting_link_down() keep the server's order. */
void hosting_link_up(struct beam *b)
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

void hosting_link_down(struct beam *b)
{
    struct hosting *w = b->w;
    if (!b->link->up)
        return;
    b->link->up = b->link->busy = false;
    hosted_node_down(w->hosted, dist_link_node(b->link));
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
    dist_dispatch_packet(b->w->dispatch, b->link, letter_bytes(letter));
    free(letter);
    return true;
}

/* ---- a turn of the loop ---- */

static void turn(struct hosting *w, uint64_t us)
{
    timers_run(&w->s->timers, w->s->timers.now_us + us, 0);
    transports_flush(&w->edge.transports);
    visitors_part(w);
    for (uint32_t i = 0; i < VISITORS; i++) {
        const struct visitor *v = &w->visitor[i];
        size_t most = (size_t)(v->sockets + 1) * FLOOD_BYTES + (size_t)v->sockets * OUT_WINDOW;
        sim_rule(w->s, !v->conn || transport_unsent(&v->conn->t) <= most,
                 "more waits for client %u than its credit allows (A-083)", i);
    }
}

/* Some of what is under way arrives. */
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
    network(w, sim_random(w->s, 240));
}

static void set_reading(struct visitor *v, bool reads)
{
    v->reads = reads;
    if (v->conn)
        transport_want_flush(&v->conn->t);
}

static void event_visitor(struct hosting *w)
{
    struct visitor *v = &w->visitor[sim_random(w->s, VISITORS)];
    if (!v->conn && v->asked == HANDLE_NONE)
        visitor_come(w, v);
    else if (sim_chance(w->s, 3))
        visitor_go(w, v);
    else if (sim_chance(w->s, 8))
        set_reading(v, !v->reads);
    else
        visitor_act(w, v);
}

static void event_collector(struct hosting *w)
{
    struct proc *p = w->procs ? w->proc[sim_random(w->s, w->procs)] : NULL;
    uint32_t what = sim_random(w->s, 10);
    if (!p || !p->alive)
        return;
    p = p->collector ? p->collector : p;
    sim_trace(w->s, "collector %u %s", p->number, what == 0 ? "is killed" : "sends a stray item");
    if (what == 0)
        host_end_collector(p);
    else
        host_add_stray_item(p, what > 1);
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
        hosting_link_up(b);
    } else if (b->hangs || what == 0) {
        sim_trace(w->s, "%s %s", name, b->hangs ? "goes on" : "hangs");
        b->hangs = !b->hangs;
    } else if (!b->open) {
        sim_trace(w->s, "the endpoint of %s opens", name);
        b->open = true;
    } else if (what < 3) {
        sim_trace(w->s, "%s dies", name);
        hosting_link_down(b);
        beam_die(b);
    } else if (what < 5) {
        sim_trace(w->s, "%s stops", name);
        host_stop_endpoint(b);
    } else if (what < 8) {
        sim_trace(w->s, "%s is cut off", name);
        hosting_link_down(b);
    } else {
        b->link->busy = !b->link->busy;
    }
}

/* An operator disconnects a user by the id that the application has given it. */
static void event_disconnect(struct hosting *w)
{
    uint32_t closed = phoenix_disconnect(&w->edge.phoenix, SLICE_LIT("user:1"), false);
    sim_trace(w->s, "%u clients are disconnected", closed);
}

static void event_time(struct hosting *w)
{
    turn(w, sim_random(w->s, sim_chance(w->s, 93) ? 300000 : 12000000));
}

/* Somebody sends to the group, or a node broadcasts on the topic. */
static void event_feed(struct hosting *w)
{
    uint32_t feed = sim_random(w->s, FEEDS), n;
    char number[16];
    (void)snprintf(number, sizeof(number), "%u", w->fed[feed]);
    sim_trace(w->s, "message %s of feed %u", number, feed);
    if (feed == 1) {
        (void)topics_broadcast(&w->edge.phoenix.topics, SLICE_LIT("api:lobby"), SLICE_LIT("news"), slice_str(number),
                               false);
        w->fed[feed]++;
        return;
    }
    const struct relay_message m = {.group = SLICE_LIT("lobby"),
                                    .user = SLICE_LIT("u0"),
                                    .request_id = SLICE_LIT("null"),
                                    .message = slice_str(number),
                                    .any_sender = true};
    w->fed[feed] += relay_groups_send(w->groups, &m, &n) == NULL;
}

static const struct {
    uint32_t weight;
    void (*happen)(struct hosting *w);
} events[] = {{450, event_visitor}, {330, event_network},  {120, event_time},    {35, event_node},
              {48, event_feed},     {2, event_disconnect}, {15, event_collector}};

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

void hosting_pass_time(struct hosting *w, uint64_t us, uint64_t step)
{
    for (uint64_t passed = 0; passed < us; passed += step) {
        for (uint32_t rounds = 0; work_is_left(w); rounds++)
            sim_rule(w->s, rounds < QUIET_ROUNDS, "the links never come to rest");
        turn(w, step);
    }
}

/* Each process that is left on a node must be the one socket of a connected client. */
static void check_all(struct hosting *w)
{
    for (uint32_t i = 0; i < w->procs; i++) {
        const struct proc *p = w->proc[i];
        const struct visitor *v = &w->visitor[p->visitor];
        sim_rule(w->s, !p->alive || p->kind == PROC_COLLECTOR || (v->conn && socket_of(w, v) == p),
                 "process %u is left behind on %s", p->number, sim_node_name(p->beam->link->node));
    }
    for (uint32_t i = 0; i < VISITORS; i++)
        heard_everything(w, &w->visitor[i]);
}

/* All nodes come back, and each client can connect and join what it has lost. */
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
            hosting_link_up(b);
    }
    for (uint32_t i = 0; i < VISITORS; i++)
        set_reading(&w->visitor[i], true);
    hosting_pass_time(w, 70000000, 1000000);
    for (uint32_t i = 0; i < VISITORS; i++)
        if (!w->visitor[i].conn)
            visitor_come(w, &w->visitor[i]);
    hosting_pass_time(w, 2000000, 500000);
    for (uint32_t i = 0; i < VISITORS * TOPICS; i++)
        if (i % TOPICS == TOPIC_PLAIN || sim_chance(w->s, 40))
            visitor_want(w, &w->visitor[i / TOPICS], i % TOPICS);
    hosting_pass_time(w, 2000000, 500000);
    for (uint32_t i = 0; i < VISITORS; i++) {
        const struct visitor *v = &w->visitor[i];
        sim_rule(w->s, v->conn && (!v->hosted || v->join[TOPIC_PLAIN]), "client %u cannot come back", i);
    }
    check_all(w);
}

/* Of the clients that get the same frame from a node, only the first may have a copy of its own. */
static void broadcast_to_slow_clients(struct hosting *w, struct beam *b)
{
    uint32_t copies[SERIALIZER_OWN + 1] = {0};
    w->known_max = 256 + ARRAY_SIZE(copies); /* So the collector does not forget the frame halfway. */
    for (uint32_t i = 0; i < VISITORS; i++)
        set_reading(&w->visitor[i], false);
    app_broadcast(b, TOPIC_PLAIN, LARGE_BYTES);
    hosting_pass_time(w, 1000, 1000);
    for (uint32_t i = 0; i < VISITORS; i++) {
        struct visitor *v = &w->visitor[i];
        copies[v->v] += v->conn->t.out && v->conn->t.out->b.len >= LARGE_BYTES;
        sim_rule(w->s, copies[v->v] <= 1, "a broadcast is copied for each client (A-031)");
        set_reading(v, true);
    }
    hosting_pass_time(w, 1000, 1000);
    check_all(w);
}

/* The table of applications[].on_node_loss, for a client that another node would take. */
static bool must_stay(const struct hosting *w, const struct visitor *v)
{
    if (policy_is(w, "close") || v->v == SERIALIZER_OWN)
        return false;
    if (v->quick || policy_is(w, "keep"))
        return true;
    const bool has_rejoin_topic = v->join[TOPIC_KEPT] && w->settings.rejoin_topics_count;
    return !v->join[TOPIC_LIVE_VIEW] && (has_rejoin_topic || (!v->join[TOPIC_PLAIN] && !v->join[TOPIC_KEPT]));
}

static void lose_node(struct hosting *w, struct beam *b)
{
    uint32_t how = sim_random(w->s, 3);
    sim_trace(w->s, "%s is lost in way %u", sim_node_name(b->link->node), how);
    if (how == 0) {
        hosting_link_down(b);
        beam_die(b);
    } else if (how == 1) {
        host_stop_endpoint(b);
    } else {
        b->hangs = true;
    }
    hosting_pass_time(w, 14000000, 250000); /* After 15 s, a client that has not joined again is closed (H-5312). */
    b->hangs = false;
    hosting_pass_time(w, 500000, 250000);
}

static void check_node_loss(struct hosting *w, struct beam *b)
{
    struct visitor before[VISITORS];
    bool there[VISITORS];
    for (uint32_t i = 0; i < VISITORS; i++) {
        before[i] = w->visitor[i];
        there[i] = before[i].hosted && socket_of(w, &w->visitor[i])->beam == b;
    }
    lose_node(w, b);
    for (uint32_t i = 0; i < VISITORS; i++) {
        const struct visitor *v = &w->visitor[i];
        bool stays = !there[i] || must_stay(w, &before[i]);
        if (!v->conn) {
            sim_rule(w->s, v->close_code == CLOSE_RESTART && !stays,
                     "client %u is closed with %u, against on_node_loss", i, v->close_code);
            continue;
        }
        sim_rule(w->s, stays, "client %u stays, against on_node_loss", i);
        sim_rule(w->s, v->moves_told == before[i].moves_told + (there[i] && v->quick),
                 "client %u is not told of each move once (A-054)", i);
        for (uint32_t topic = 0; topic <= TOPIC_FUNCTIONS; topic++) {
            bool kept =
                !there[i] || topic == TOPIC_FUNCTIONS || (topic == TOPIC_KEPT && w->settings.rejoin_topics_count);
            sim_rule(w->s, v->join[topic] == (kept ? before[i].join[topic] : 0), "client %u has %s %s", i,
                     kept ? "lost" : "kept", topic_names[topic]);
        }
    }
    check_all(w);
}

/* A client that takes a topic for joined keeps no copy of its pushes, so it must not wait long for a node. */
static void check_outage(struct hosting *w)
{
    sim_trace(w->s, "all nodes of the application die");
    for (uint32_t i = 0; i < HOSTING; i++) {
        hosting_link_down(&w->beam[i]);
        if (w->beam[i].runs)
            beam_die(&w->beam[i]);
    }
    hosting_pass_time(w, 2500000, 100000);
    for (uint32_t i = 0; i < VISITORS; i++)
        for (uint32_t topic = 0; topic < TOPIC_FUNCTIONS; topic++)
            sim_rule(w->s, !w->visitor[i].conn || !w->visitor[i].join[topic],
                     "client %u still takes %s for joined (A-057)", i, topic_names[topic]);
}

static void check_empty(struct hosting *w)
{
    const uint64_t *m = w->s->metrics.value;
    const struct hosted *h = w->hosted;
    uint32_t processes = w->processes_at_rest;
    check_all(w);
    sim_rule(w->s, h->exchanges.count + h->asked.count + h->topics.count == 0, "%u requests and %u topics are left",
             h->exchanges.count + h->asked.count, h->topics.count);
    for (uint32_t i = 0; i < HOSTING; i++) {
        const struct app_node *n = h->apps[0].nodes[i];
        processes += n->pid != HANDLE_NONE;
        sim_rule(w->s, n->clients_count + n->busy + n->connects.used == 0,
                 "%s has %u clients, %u admissions and %zu connects", n->at.name, n->clients_count, n->busy,
                 n->connects.used);
    }
    sim_rule(w->s, process_count(w->processes) == processes, "%u processes are left",
             process_count(w->processes) - processes);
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
        (void)snprintf(text, sizeof(text),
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
                                        .max_buffered_bytes = w->tight ? 20000 : 2 * OUT_WINDOW,
                                        .max_frame_bytes = FLOOD_BYTES + 1000,
                                        .max_unread_us = 30000000,
                                        .max_held_bytes = 100000000,
                                        .handlers = phoenix_handlers()};
    int rc = phoenix_init(&ed->phoenix, w->processes, &s->o.call, &s->metrics);
    assert_always(rc == BG_OK);
    ed->phoenix.limits = &s->limits;
    ed->phoenix.gate = gate_new(&s->limits);
    ed->phoenix.timers = &s->timers;
    transports_init(&ed->transports, &o);
    fanout_init(&ed->phoenix.fanout, &s->timers, &s->metrics, &ed->transports.bufs, phoenix_deliver, &ed->phoenix);
    topics_init(&ed->phoenix.topics, &ed->phoenix.fanout, &ed->phoenix.replay, 1000000, NULL, NULL);
}

static void start_gateway(struct hosting *w)
{
    static const struct rpc_table no_functions;
    struct sim *s = w->s;
    s->self =
        (struct node_identity){.name = "gw@h", .alive = "gw", .host = "h", .creation = 5, .flags = DIST_FLAGS_DEFAULT};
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
    static char nodes[HOSTING][8], kept[] = "room:kept", policies[][6] = {"auto", "auto", "keep", "close"};
    static char legacy[] = "legacy", service[] = "relay";
    static char *names[HOSTING], *rejoins[] = {kept};
    static const struct relay_groups_settings groups = {
        .trust_mode = legacy, .max_groups = 100, .max_members = 1000, .service = service};
    struct sim *s = w->s;
    for (uint32_t i = 0; i < HOSTING; i++) {
        (void)snprintf(nodes[i], sizeof(nodes[i]), "%s", sim_node_name(i));
        names[i] = nodes[i];
    }
    w->settings = (struct application_settings){.nodes = names,
                                                .nodes_count = HOSTING,
                                                .rejoin_rate = sim_chance(s, 50) ? 1000 : 1,
                                                .rejoin_topics = rejoins,
                                                .rejoin_topics_count = sim_chance(s, 50),
                                                .on_node_loss = policies[sim_random(s, ARRAY_SIZE(policies))]};
    sim_trace(s, "on_node_loss=%s rejoin_topics=%u", w->settings.on_node_loss, w->settings.rejoin_topics_count);
    w->groups = relay_groups_new(&(struct relay_groups_options){.settings = &groups,
                                                                .self = &s->self,
                                                                .cluster = &s->cluster,
                                                                .processes = w->processes,
                                                                .timers = &s->timers,
                                                                .metrics = &s->metrics,
                                                                .edge = &w->edge},
                                 NULL);
    node_registry_init(&w->registry, NULL, NULL, NULL);
    w->hosted = hosted_new(&(struct hosted_options){.edge = &w->edge,
                                                    .nodes = &w->registry,
                                                    .cluster = &s->cluster,
                                                    .processes = w->processes,
                                                    .calls = s->rc,
                                                    .max_packet_bytes = 64000000,
                                                    .timers = &s->timers,
                                                    .metrics = &s->metrics,
                                                    .applications = &w->settings,
                                                    .applications_count = 1,
                                                    .awaits_saves = true,
                                                    .gives_notice = true},
                           NULL);
    assert_always(w->groups && w->hosted);
    w->processes_at_rest = process_count(w->processes);
}

static void start(struct hosting *w)
{
    struct sim *s = w->s;
    w->tight = sim_chance(s, 15);
    w->known_max = sim_chance(s, 50) ? 8 : 256;
    for (uint32_t i = 0; i < VISITORS; i++)
        w->visitor[i].v = sim_chance(s, 60) ? SERIALIZER_V2 : (enum serializer)sim_random(s, SERIALIZER_OWN + 1);
    start_gateway(w);
    start_parts(w);
    for (uint32_t i = 0; i < SIM_NODES; i++) {
        sim_link_init(s, i);
        beam_init(&w->beam[i], w, &s->cluster.link[i]);
        beam_start(&w->beam[i]);
        hosting_link_up(&w->beam[i]);
    }
}

/* Ends the parts in the server's order. */
static void end(struct hosting *w)
{
    struct sim *s = w->s;
    relay_groups_end(w->groups);
    gateway_free(s->gw);
    relay_groups_free(w->groups);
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
        beam_die(&w->beam[i]);
        buf_fini(&s->cluster.link[i].out);
    }
    host_free(w);
    moves_free(w);
    sim_rule(s, timers_next(&s->timers) == UINT64_MAX, "a timer is armed after the end");
    buf_fini(&s->term);
    free(w->said);
    free(w);
}

static struct hosting *new_world(struct sim *s)
{
    struct hosting *w = s->hosting = calloc(1, sizeof(*w));
    assert_always(w);
    w->s = s;
    s->sent = beam_sent;
    start(w);
    return w;
}

static void let_all_go(struct hosting *w)
{
    w->calm = false;
    for (uint32_t i = 0; i < VISITORS; i++)
        visitor_go(w, &w->visitor[i]);
    turn(w, 0);
}

void sim_moves_run(struct sim *s)
{
    struct hosting *w = new_world(s);
    moves_play(w);
    let_all_go(w);
    hosting_pass_time(w, 20000000, 1000000);
    check_empty(w);
    end(w);
}

void sim_hosted_run(struct sim *s)
{
    struct hosting *w = new_world(s);
    w->edge.transports.o.handlers.leave = heard_leave;
    if (sim_chance(s, 80))
        hosting_pass_time(w, 4000, 1000);
    s->memory_ends = sim_chance(s, 25);
    for (uint32_t n = 0; n < EVENTS; n++) {
        uint32_t i = 0;
        for (uint32_t at = sim_random(s, 1000); at >= events[i].weight; i++)
            at -= events[i].weight;
        s->step++;
        events[i].happen(w);
        turn(w, 1000);
    }
    bool forced = sim_chance(s, 20); /* The gateway ends without waiting for anything. */
    if (!forced) {
        settle(w);
        broadcast_to_slow_clients(w, &w->beam[sim_random(s, HOSTING)]);
        check_node_loss(w, &w->beam[sim_random(s, HOSTING)]);
        if (w->settings.rejoin_rate >= VISITORS)
            check_outage(w);
    }
    let_all_go(w);
    if (!forced) {
        hosting_pass_time(w, 20000000, 1000000);
        check_empty(w);
    }
    end(w);
}
