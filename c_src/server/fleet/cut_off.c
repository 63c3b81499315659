/*
 * cut_off.c: see cut_off.h. A link whose packets are dropped stays up for a minute, so silence counts as a loss, and a
 * quiet link is asked for a sign of life. Seconds are counted, not measured, so that a pause of this process is no
 * silence.
 */
#include "cut_off.h"

#include <stdlib.h>

#include "../server_state.h"
#include "../workers/worker.h"
#include "base/log.h"
#include "base/log_hint.h"

#define SECOND_US UINT64_C(1000000)
#define PART "cut_off"
#define EDGE_PART "edge" /* A gateway of any release leaves this group when it stops in order. */

enum {
    QUIET_S = 2,      /* silence until the nodes are asked */
    LOST_S = 10,      /* silence that counts as a loss */
    CONFIRM_S = 3,    /* time for this gateway to hear of a node that another has just found again */
    WITNESS_S = 10,   /* life of another gateway's word */
    NODES_ASKED = 16, /* most nodes in one question */
};

struct lost_node {
    uint64_t down_us;
    char name[NODE_NAME_MAX + 1];
};

struct cut_off {
    struct server *s;
    struct timer second;
    struct timer shed;
    bool is_aside;
    struct buf question;
    uint64_t node_bytes, gateway_bytes;       /* sums of the input of the links, a second ago */
    uint32_t nodes_silent_s, others_silent_s; /* seconds without input from any node; from any other gateway */
    uint64_t heard_us;                        /* time of the last input from a node */
    uint64_t gateway_lost_us;                 /* time of the last loss of a gateway that counts, or 0 */
    uint32_t first_witness_s, last_witness_s; /* nodes_silent_s at the first and last "reached", or 0 */
    uint32_t shown_s;                         /* nodes_silent_s at the last sign of being cut off, or 0 */
    char witness[NODE_NAME_MAX + 1];
    struct lost_node lost[NODES_ASKED];
    uint32_t lost_count;
};

/* ---- links --------------------------------------------------------------------------------------------- */

static bool is_node(const struct cut_off *c, const struct dist_link *l)
{
    return !dist_link_is_gateway(l) &&
           !(dist_link_is_hidden(l) && node_registry_is_visitor(&c->s->nodes, dist_link_node(l)));
}

static bool is_other_gateway(const struct cut_off *c, const struct dist_link *l)
{
    return dist_link_is_gateway(l) && !worker_is_sibling(c->s->worker, dist_link_node(l));
}

void cut_off_link_down(struct cut_off *c, const struct dist_link *l)
{
    if (!c || c->s->ending)
        return;
    if (is_other_gateway(c, l) && gateways_has(c->s->gateways, dist_link_node(l), EDGE_PART))
        c->gateway_lost_us = c->s->timers.now_us;
    if (is_node(c, l)) {
        struct lost_node *n = &c->lost[c->lost_count++ % NODES_ASKED];
        n->down_us = c->s->timers.now_us;
        slice_cstr(dist_link_node(l), n->name, sizeof(n->name));
    }
}

static void on_sign_of_life(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    (void)owner, (void)tag, (void)outcome, (void)value;
}

static void ping(struct cut_off *c, const struct dist_link *l, call_done_fn *done, uint64_t tag)
{
    static const char no_arguments[] = {106}; /* NIL_EXT */
    (void)remote_call(c->s->calls, dist_link_node(l), CALL_REX, "erlang", "node", slice_make(no_arguments, 1),
                      LOST_S * SECOND_US, done, c, tag);
}

/* ---- the question and its answer ----------------------------------------------------------------------- */

/* Asks the other gateways whether they reach one of the lost nodes. The question is a list of names. A gateway that is
 * cut off already sends none, which means any node, since a deploy may have replaced them all. Returns false if this
 * gateway has had no node. */
static bool ask_others(struct cut_off *c)
{
    struct slice names[NODES_ASKED];
    uint32_t count = 0, pos = 0;
    for (const struct dist_link *l = cluster_next_link(c->s->cluster, &pos); l && count < NODES_ASKED;
         l = cluster_next_link(c->s->cluster, &pos))
        if (is_node(c, l))
            names[count++] = dist_link_node(l);
    for (const struct lost_node *n = c->lost; n < c->lost + NODES_ASKED && count < NODES_ASKED; n++)
        if (n->down_us && n->down_us + LOST_S * SECOND_US >= c->heard_us)
            names[count++] = slice_str(n->name);
    if (count == 0)
        return false;
    buf_reset(&c->question);
    if (!c->s->facts.is_cut_off) {
        term_put_list(&c->question, count);
        for (uint32_t i = 0; i < count; i++)
            term_put_atom_slice(&c->question, names[i]);
    }
    term_put_nil(&c->question);
    if (buf_ok(&c->question))
        (void)gateways_send(c->s->gateways, PART, buf_slice(&c->question));
    return true;
}

static void on_reached(void *owner, uint64_t asker, enum call_outcome outcome, struct slice node)
{
    const struct cut_off *c = owner;
    const struct dist_link *l = cluster_link_by_handle(c->s->cluster, asker);
    if (l && outcome == CALL_RETURN)
        (void)gateways_send_to(c->s->gateways, dist_link_node(l), PART, node);
}

/* A node that has just come back is no proof: the asker's next attempt to connect may be seconds away. */
static bool is_proof(const struct cut_off *c, const struct dist_link *l)
{
    struct dist_link_stats stats;
    if (!l || !is_node(c, l))
        return false;
    dist_link_stats(l, &stats);
    return c->s->timers.now_us - stats.up_since_us >= LOST_S * SECOND_US;
}

/* Tries one of the nodes, drawn by lot, since some may be down for everybody. */
static void answer(struct cut_off *c, const struct dist_link *asker, struct term_reader *names, uint32_t count)
{
    const struct dist_link *chosen = NULL;
    struct slice name;
    uint32_t fitting = 0, pos = 0;
    for (uint32_t i = 0; i < (count ? count : UINT32_MAX); i++) {
        if (count && (i == NODES_ASKED || term_read_atom(names, &name) != BG_OK))
            break;
        const struct dist_link *l = count ? cluster_link(c->s->cluster, name) : cluster_next_link(c->s->cluster, &pos);
        if (!count && !l)
            break;
        if (is_proof(c, l) && random_u64() % ++fitting == 0)
            chosen = l;
    }
    if (chosen)
        ping(c, chosen, on_reached, dist_link_handle(asker));
}

/* The answer is the name of the node that was reached. */
static void on_message(void *ctx, struct slice gateway, struct slice msg)
{
    struct cut_off *c = ctx;
    const struct dist_link *l = gateway.len ? cluster_link(c->s->cluster, gateway) : NULL;
    struct term_reader as_question = term_reader(msg), as_answer = term_reader(msg);
    struct slice node;
    uint32_t count;
    if (!l || !is_other_gateway(c, l))
        return;
    if (term_read_list(&as_question, &count) == BG_OK) {
        answer(c, l, &as_question, count);
    } else if (term_read_atom(&as_answer, &node) == BG_OK && c->nodes_silent_s > QUIET_S) {
        c->last_witness_s = c->nodes_silent_s;
        c->first_witness_s = c->first_witness_s ? c->first_witness_s : c->nodes_silent_s;
        slice_cstr(gateway, c->witness, sizeof(c->witness));
        if (cluster_knows(c->s->cluster, node))
            (void)cluster_want(c->s->cluster, node, true);
    }
}

/* ---- the verdict --------------------------------------------------------------------------------------- */

static void shed_clients(struct timer *t)
{
    struct server *s = container_of(t, struct cut_off, shed)->s;
    if (!container_of(t, struct cut_off, shed)->is_aside || s->closing)
        return;
    edge_send_away(s->edge, true);
    edge_shed(s->edge, s->live->drain.batch);
    (void)timer_arm_in(&s->timers, t, (uint64_t)s->live->drain.interval_ms * 1000);
}

static void set_cut_off(struct cut_off *c, bool is_cut_off)
{
    if (is_cut_off && !c->s->facts.is_cut_off)
        log_error("server", "cut off from the nodes: not ready, and closing clients with 1012",
                  "reached_by=%s reason=\"%s\" hint=\"%s\"", c->last_witness_s ? log_text(slice_str(c->witness)) : NULL,
                  "no node answers", "check the network between this gateway and the nodes");
    else if (!is_cut_off && c->s->facts.is_cut_off)
        log_info("server", "not cut off any more", "");
    c->s->facts.is_cut_off = is_cut_off;
}

void cut_off_admit_clients(const struct cut_off *c)
{
    edge_refuse_clients(c->s->edge, c->is_aside || !server_fleet_is_ready(c->s));
}

/* A gateway that waits for its name has no use for clients either. */
static void step_aside(struct cut_off *c, bool is_aside)
{
    if (is_aside == c->is_aside)
        return;
    c->is_aside = is_aside;
    cut_off_admit_clients(c);
    if (is_aside)
        shed_clients(&c->shed);
    else
        edge_send_away(c->s->edge, c->s->facts.draining);
}

/* Counts a second of silence for the nodes and for the other gateways. A gateway that is alone counts none. */
static void listen_to_links(struct cut_off *c)
{
    uint64_t node_bytes = 0, gateway_bytes = 0;
    uint32_t pos = 0;
    bool has_others = false;
    for (const struct dist_link *l = cluster_next_link(c->s->cluster, &pos); l;
         l = cluster_next_link(c->s->cluster, &pos)) {
        struct dist_link_stats stats;
        dist_link_stats(l, &stats);
        has_others = has_others || is_other_gateway(c, l);
        node_bytes += is_node(c, l) ? stats.bytes_in : 0;
        gateway_bytes += is_other_gateway(c, l) ? stats.bytes_in : 0;
    }
    if (node_bytes > c->node_bytes)
        c->heard_us = c->s->timers.now_us;
    if ((node_bytes > c->node_bytes || gateway_bytes > c->gateway_bytes) &&
        c->gateway_lost_us + LOST_S * SECOND_US <= c->s->timers.now_us)
        c->gateway_lost_us = 0;
    bool is_alone = !has_others && !c->gateway_lost_us;
    c->nodes_silent_s = node_bytes > c->node_bytes || is_alone ? 0 : c->nodes_silent_s + 1;
    c->others_silent_s = gateway_bytes > c->gateway_bytes || !c->nodes_silent_s ? 0 : c->others_silent_s + 1;
    c->node_bytes = node_bytes;
    c->gateway_bytes = gateway_bytes;
}

static void ping_all(struct cut_off *c)
{
    uint32_t pos = 0;
    for (const struct dist_link *l = cluster_next_link(c->s->cluster, &pos); l;
         l = cluster_next_link(c->s->cluster, &pos))
        if (is_node(c, l) || (c->others_silent_s > QUIET_S && is_other_gateway(c, l)))
            ping(c, l, on_sign_of_life, 0);
}

static void judge(struct cut_off *c)
{
    listen_to_links(c);
    if (!c->nodes_silent_s || c->nodes_silent_s > c->last_witness_s + WITNESS_S)
        c->first_witness_s = c->last_witness_s = 0;
    if (c->nodes_silent_s >= QUIET_S)
        ping_all(c);
    bool had_nodes = c->nodes_silent_s > QUIET_S && ask_others(c);
    bool is_witnessed = c->first_witness_s && c->nodes_silent_s >= c->first_witness_s + CONFIRM_S;
    bool is_shown = had_nodes && c->nodes_silent_s >= LOST_S && (is_witnessed || c->others_silent_s >= LOST_S);
    c->shown_s = is_shown ? c->nodes_silent_s : c->nodes_silent_s ? c->shown_s : 0;
    /* When the network returns, the gateways often answer before the nodes do. */
    set_cut_off(c, c->shown_s && c->nodes_silent_s <= c->shown_s + LOST_S);
}

static void on_second(struct timer *t)
{
    struct cut_off *c = container_of(t, struct cut_off, second);
    if (c->s->closing)
        return;
    judge(c);
    step_aside(c, facts_stands_aside(&c->s->facts) != NULL);
    if (timer_arm_in(&c->s->timers, t, SECOND_US) != BG_OK)
        log_error("server", "no memory for a timer: a gateway that is cut off stays ready", "hint=\"%s\"",
                  LOG_HINT_NO_MEMORY);
}

const char *cut_off_witness(const struct cut_off *c)
{
    return c->last_witness_s ? c->witness : NULL;
}

int server_start_cut_off(struct server *s, struct err *e)
{
    struct cut_off *c = calloc(1, sizeof(*c));
    s->cut_off = c;
    if (c)
        *c = (struct cut_off){.s = s, .second.fn = on_second, .shed.fn = shed_clients};
    if (!c || gateways_listen(s->gateways, PART, on_message, NULL, c) != BG_OK ||
        timer_arm_in(&s->timers, &c->second, SECOND_US) != BG_OK)
        return err_set(e, BG_ENOMEM, 0, "no memory to watch the links");
    cut_off_admit_clients(c);
    return BG_OK;
}

void server_stop_cut_off(struct server *s)
{
    struct cut_off *c = s->cut_off;
    if (!c)
        return;
    timer_disarm(&s->timers, &c->second);
    timer_disarm(&s->timers, &c->shed);
    remote_calls_forget(s->calls, c);
    buf_fini(&c->question);
    free(c);
    s->cut_off = NULL;
}
