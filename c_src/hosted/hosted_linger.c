/*
 * hosted_linger.c: channels that are still busy on a stopping node when their socket ends (H-5307). Their client goes
 * on to its next node, and only their topics wait. The socket's process stays, to pass on their replies and to tell
 * which of them are left.
 */
#include "frames.h"
#include "move.h"

#include <stdlib.h>

#include "codec/json.h"

enum { UNSENT_MAX = 256 * 1024, LOOK_US = 20000 }; /* Beyond that output, a client's old channels get no credit. */

/* The busy channels of one former socket. It lasts while they run, and while their topics wait. */
struct lingering {
    struct exchange x;            /* the socket's request; it has no node once all channels have ended */
    struct hosted_client *client; /* NULL if that has ended */
    channels_ended_fn *ended;
    struct list of_move;
    struct list of_stop; /* while channels run */
    struct remote_pid pid;
    uint64_t join_end_us; /* as in move_facts; it orders the releases */
    uint64_t unwritten;   /* how much credit the process is owed */
    struct buf busy;      /* the topics that the node has named last, as a term; empty for none */
    struct buf waiting;   /* the topics whose messages are held, likewise */
};

static struct lingering *linger_of(struct exchange *x)
{
    return container_of(x, struct lingering, x);
}

static void leave_client(struct lingering *l)
{
    l->client = NULL;
    list_remove(&l->of_move);
}

static void linger_free(struct lingering *l)
{
    leave_client(l);
    exchange_end(&l->x);
    list_remove(&l->of_stop);
    buf_fini(&l->busy);
    buf_fini(&l->waiting);
    free(l);
}

/* `busy` only ever loses topics, so it fits where the first list has stood. */
static void set_topics(struct buf *to, struct slice topics)
{
    buf_truncate(to, 0);
    buf_add_slice(to, topics);
}

/* Returns for how long the client has been buffering its pushes. */
static uint64_t us_since_told(const struct lingering *l)
{
    return l->x.host->app->h->o.timers->now_us + MOVE_JOIN_US - l->join_end_us;
}

static void release(struct lingering *l)
{
    const uint64_t waited_us = us_since_told(l);
    if (waited_us >= MOVE_REPLAY_US)
        log_limited(LOG_WARNING, "hosted", "a topic has waited long for its old channel, so pushes may have timed out",
                    "conn=%u waited_ms=%llu hint=\"do long work in a job\"", l->client->transport->id,
                    (unsigned long long)(waited_us / 1000));
    if (l->x.node)
        set_topics(&l->waiting, buf_slice(&l->busy));
    else
        linger_free(l);
}

bool linger_release(struct hosted_client *c)
{
    struct list *it, *next;
    bool has_released = false;
    list_each_safe (it, next, &c->move->lingers) {
        struct lingering *l = container_of(it, struct lingering, of_move);
        if (l->x.node && l->busy.len == l->waiting.len)
            continue;
        release(l);
        has_released = true;
    }
    return has_released;
}

static void on_ended(struct exchange *x)
{
    struct lingering *l = linger_of(x);
    exchange_end(x);
    list_remove(&l->of_stop);
    if (l->client)
        l->ended(l->client, l->join_end_us);
    else
        linger_free(l);
}

/* A client that no node takes waits with all its topics, and their buffered pushes would expire. */
static bool is_overdue(const struct lingering *l)
{
    return l->client && l->client->state == CLIENT_CLOSING && us_since_told(l) >= MOVE_REPLAY_US;
}

static void kill_channels(const struct lingering *l)
{
    log_limited(LOG_WARNING, "hosted", "killing the busy channels of a client that no node takes",
                "conn=%u node=%s hint=\"do long work in a job\"", l->client->transport->id, l->x.node->at.name);
    (void)node_tell(l->x.node, l->pid, "kill", 0); /* If that fails the link is closed, and the node lost. */
}

static void on_item(struct exchange *x, struct app_node *n, const struct item *it)
{
    struct lingering *l = linger_of(x);
    (void)n;
    if (!x->node) {
        on_ended(x);
    } else if (it->kind == ITEM_BUSY && is_overdue(l)) {
        kill_channels(l);
    } else if (l->client && it->kind == ITEM_BUSY && it->bytes.len < l->busy.len) {
        set_topics(&l->busy, it->bytes);
        l->ended(l->client, l->join_end_us);
    }
}

static void report_written(struct timer *t)
{
    struct lingering *l = container_of(t, struct lingering, x.timer);
    if (l->client && transport_unsent(l->client->transport) >= UNSENT_MAX)
        timer_arm_in(l->x.host->app->h->o.timers, t, LOOK_US);
    else if (node_tell(l->x.node, l->pid, "written", l->unwritten))
        l->unwritten = 0;
}

static void owe_credit(struct lingering *l, uint32_t credit)
{
    l->unwritten += credit;
    if (l->unwritten > 0 && !timer_armed(&l->x.timer))
        timer_arm_in(l->x.host->app->h->o.timers, &l->x.timer, 0);
}

static const struct exchange_ops linger_ops = {.item = on_item, .failed = on_ended};

bool linger_begin(struct hosted_client *c, struct slice topics, channels_ended_fn *ended)
{
    struct lingering *l = malloc(sizeof(*l));
    if (!l)
        return false;
    *l = (struct lingering){.client = c, .ended = ended, .pid = c->pid, .join_end_us = c->move->join_end_us};
    exchange_init(&l->x, &linger_ops, c->x.host, c->x.address);
    l->x.timer.fn = report_written;
    list_append(&c->move->lingers, &l->of_move);
    list_append(&c->node->stop->lingers, &l->of_stop);
    buf_init(&l->busy, 0);
    buf_init(&l->waiting, 0);
    set_topics(&l->busy, topics);
    set_topics(&l->waiting, topics);
    if (!buf_ok(&l->busy) || !buf_ok(&l->waiting)) {
        linger_free(l);
        return false;
    }
    exchange_take_over(&l->x, &c->x);
    owe_credit(l, c->unwritten);
    return true;
}

static bool has_topic(const struct buf *topics, struct slice json)
{
    struct term_reader r = term_reader(buf_slice(topics));
    struct slice topic;
    uint32_t count;
    if (term_read_list(&r, &count) != BG_OK)
        return false;
    while (count-- > 0 && term_read_binary(&r, &topic) == BG_OK)
        if (json_string_is(json, topic))
            return true;
    return false;
}

bool linger_has_topic(const struct hosted_client *c, struct slice topic)
{
    list_each (l, struct lingering, of_move, &c->move->lingers)
        if (has_topic(&l->waiting, topic))
            return true;
    return false;
}

void linger_take_frame(struct exchange *x, enum frame_type type, struct slice payload)
{
    if (x->ops != &linger_ops)
        return;
    struct lingering *l = linger_of(x);
    owe_credit(l, flow_frame_cost(payload.len));
    if (l->client)
        parting_take_late_frame(l->client, type, payload);
}

void linger_lose_node(struct node_stop *stop)
{
    for (struct list *it; (it = list_pop(&stop->lingers)) != NULL;)
        on_ended(&container_of(it, struct lingering, of_stop)->x);
}

void linger_cancel(struct hosted_client *c)
{
    for (struct list *it; (it = list_pop(&c->move->lingers)) != NULL;) {
        struct lingering *l = container_of(it, struct lingering, of_move);
        if (l->x.node)
            leave_client(l);
        else
            linger_free(l);
    }
}
