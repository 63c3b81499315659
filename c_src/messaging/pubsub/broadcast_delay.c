/*
 * broadcast_delay.c: see broadcast_delay.h. Ticks notice a connection that is stuck only after a minute. Until then other
 * gateways hear the node and this one does not. What a node sent before its answer has come with it.
 *
 * A connection of the node to a third one may be stuck as well. Who broadcasts is suspended there, with some gateways served
 * and others not. So each node is asked to broadcast something itself, which only we look at: then it answers late. If that
 * does not come before the answer, it does not know us yet, and we miss what it says.
 */
#include "broadcast_delay.h"

#define ROUND_US UINT64_C(1000000)

enum { NODES_ASKED = 64 }; /* for their time, at most */

/* Who could not broadcast goes on when its node can answer, not before. So a round counts when the next one has ended. */
static void look_for_end(struct broadcast_delay *d)
{
    if (d->waiting)
        return;
    if (d->came < d->broadcast)
        histories_gap(d->histories);
    uint64_t since = broadcast_queue_since(d->queue);
    if (d->ended_us)
        histories_heard(d->histories, since < d->ended_us ? since : d->ended_us);
    d->ended_us = d->asked_us;
}

static void on_answer(void *owner, uint64_t asked_us, enum call_outcome outcome, struct slice value)
{
    struct broadcast_delay *d = owner;
    struct position theirs;
    struct slice text;
    if (asked_us != d->asked_us || outcome == CALL_TIMEOUT)
        return;
    if (outcome == CALL_RETURN && term_is_atom(value, "ok"))
        d->broadcast++;
    if (outcome == CALL_RETURN && term_as_binary(value, &text) && position_read(text, &theirs))
        histories_compare(d->histories, &theirs, asked_us);
    d->waiting--;
    look_for_end(d);
}

/* One that cannot be asked counts as one that does not answer. args: a list. */
static void ask(struct broadcast_delay *d, struct slice node, const char *module, const char *function, struct slice args)
{
    d->waiting++;
    (void)remote_call(d->calls, node, CALL_REX, module, function, args, ROUND_US, on_answer, d, d->asked_us);
}

static void ask_to_broadcast(struct broadcast_delay *d, struct slice node, struct slice pubsub)
{
    struct buf args, name;
    buf_init(&args, 0);
    buf_init(&name, 0);
    buf_puts(&name, "Elixir.");
    buf_add_slice(&name, pubsub);
    term_put_list(&args, 3);
    term_put_atom_slice(&args, buf_slice(&name));
    term_put_text(&args, "");
    term_put_int(&args, d->mark);
    term_put_nil(&args);
    if (buf_ok(&args) && buf_ok(&name))
        ask(d, node, "Elixir.Phoenix.PubSub", "broadcast", buf_slice(&args));
    else
        d->waiting++;
    buf_fini(&args);
    buf_fini(&name);
}

static bool next_member(const struct broadcast_delay *d, size_t *pos, struct slice *node, struct slice *pubsub)
{
    while (pubsub_next_node(d->pubsub, pos, node)) {
        *pubsub = pubsub_of(d->pubsub, *node);
        const struct dist_link *l = cluster_link(d->cluster, *node); /* a hidden member is a gateway that starts or stops */
        if (pubsub->len && l && !dist_link_is_hidden(l) && !gateways_has(d->gateways, *node, d->part))
            return true;
    }
    return false;
}

/* Gateways that hear the same nodes have the same number. */
static uint64_t number_of_members(const struct broadcast_delay *d)
{
    static const uint64_t on_all_gateways[2] = {0};
    struct slice node, pubsub;
    uint64_t sum = 1;
    for (size_t pos = 0; next_member(d, &pos, &node, &pubsub);)
        sum += hash_keyed(on_all_gateways, node.ptr, node.len);
    return sum;
}

void broadcast_delay_count_members(const struct broadcast_delay *d)
{
    d->histories->members = number_of_members(d);
}

static void on_time(void *owner, uint64_t link, enum call_outcome outcome, struct slice value)
{
    const struct broadcast_delay *d = owner;
    int64_t time;
    if (outcome != CALL_RETURN || !term_as_int(value, &time))
        return;
    const struct position theirs = {UINT64_C(1) << 63 | link << 1, (uint64_t)time, 0}; /* no gateway's epoch is that high */
    histories_compare(d->histories, &theirs, d->asked_us);
}

/* If our machine has stood still, the clocks of others tell, also of those who broadcast nothing. Nobody waits for them. */
static void ask_time(struct broadcast_delay *d)
{
    static const struct slice args = SLICE_LIT("l\0\0\0\1w\13microsecondj");
    const struct dist_link *l;
    uint32_t pos = 0;
    for (int asked = 0; asked < NODES_ASKED && (l = cluster_next_link(d->cluster, &pos)) != NULL; asked++)
        if (!gateways_has(d->gateways, dist_link_node(l), d->part))
            (void)remote_call(d->calls, dist_link_node(l), CALL_REX, "erlang", "monotonic_time", args, ROUND_US / 2, on_time, d,
                              dist_link_handle(l));
}

static void on_round(struct timer *t)
{
    struct broadcast_delay *d = container_of(t, struct broadcast_delay, timer);
    struct slice node, pubsub;
    timer_arm_in(d->timers, t, ROUND_US);
    d->asked_us = d->timers->now_us;
    d->mark = (int64_t)(random_u64() >> 8);
    d->broadcast = d->came = 0;
    d->waiting = 1;
    broadcast_delay_count_members(d);
    for (size_t pos = 0; gateways_next_node(d->gateways, &pos, &node);)
        if (gateways_has(d->gateways, node, d->part))
            ask(d, node, "Elixir.Beamgate", "position", SLICE_LIT("j"));
    for (size_t pos = 0; next_member(d, &pos, &node, &pubsub);)
        ask_to_broadcast(d, node, pubsub);
    d->waiting--;
    look_for_end(d);
    ask_time(d);
}

bool broadcast_delay_hear(struct broadcast_delay *d, struct slice message)
{
    struct term_reader r = term_reader(message);
    int64_t mark;
    if (term_peek(&r) != TERM_INT || term_read_int(&r, &mark) != BG_OK)
        return false;
    d->came += mark == d->mark;
    return true;
}

int broadcast_delay_start(struct broadcast_delay *d)
{
    d->timer.fn = on_round;
    return timer_arm_in(d->timers, &d->timer, 0);
}

void broadcast_delay_stop(struct broadcast_delay *d)
{
    if (!d->timer.fn)
        return;
    timer_disarm(d->timers, &d->timer);
    remote_calls_forget(d->calls, d);
}
