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
    struct list of_move;
    struct list of_stop;     /* while channels run */
    struct list of_releases; /* while `waiting` has topics that `busy` lacks */
    struct remote_pid pid;
    uint64_t join_end_us; /* as in move_facts; it orders the releases */
    uint64_t unwritten;   /* how much credit the process is owed */
    bool keeps_pace;      /* whether it is in app->owed_count */
    struct buf busy;      /* the topics that the node has named last, as a term; empty for none */
    struct buf waiting;   /* the topics whose messages are held, likewise */
};

static struct lingering *linger_of(struct exchange *x)
{
    return container_of(x, struct lingering, x);
}

static void leave_pace(struct lingering *l)
{
    l->x.host->app->owed_count -= l->keeps_pace;
    l->keeps_pace = false;
}

static void leave_client(struct lingering *l)
{
    leave_pace(l);
    l->client = NULL;
    list_remove(&l->of_move);
    list_remove(&l->of_releases);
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

static void release(struct lingering *l)
{
    list_remove(&l->of_releases);
    leave_pace(l);
    if (l->x.node)
        set_topics(&l->waiting, buf_slice(&l->busy));
    else
        linger_free(l);
}

static struct lingering *release_at(const struct list *it)
{
    return container_of(it, struct lingering, of_releases);
}

/* Many channels may end together, as when their handlers wait for one lock. So the joins that have waited for them keep
 * the pace, in the order of the turns. A client counts once, and as after a loss, one whose user expects an answer does
 * not wait. Without a socket, the client's arrival sees to the pace. */
static void release_in_turn(struct lingering *l)
{
    struct app *app = l->x.host->app;
    struct list *before = &app->releases;
    if (!l->client || !client_has_socket(l->client)) {
        release(l);
        return;
    }
    if (!list_empty(&l->of_releases))
        return;
    if (l->client->move->holds_push || l->client->move->rejoins.pushes)
        leave_pace(l);
    while (l->keeps_pace && before->prev != &app->releases && release_at(before->prev)->keeps_pace &&
           release_at(before->prev)->join_end_us > l->join_end_us)
        before = before->prev;
    list_append(l->keeps_pace ? before : app->releases.next, &l->of_releases);
    timer_arm_in(app->h->o.timers, &app->pace, 0);
}

bool linger_next_keeps_pace(const struct app *app)
{
    return release_at(app->releases.next)->keeps_pace &&
           move_backlog_keeps_pace(app->owed_count, app->set->rejoin_rate);
}

struct hosted_client *linger_release_next(struct app *app)
{
    struct lingering *l = release_at(app->releases.next);
    struct hosted_client *c = l->client;
    const uint64_t waited_us = app->h->o.timers->now_us + MOVE_JOIN_US - l->join_end_us;
    if (waited_us >= MOVE_REPLAY_US)
        log_limited(LOG_WARNING, "hosted", "a topic has waited long for its old channel, so pushes may have timed out",
                    "conn=%u waited_ms=%llu hint=\"do long work in a job\"", c->transport->id,
                    (unsigned long long)(waited_us / 1000));
    release(l);
    return c;
}

static void on_ended(struct exchange *x)
{
    exchange_end(x);
    list_remove(&linger_of(x)->of_stop);
    release_in_turn(linger_of(x));
}

static void on_item(struct exchange *x, struct app_node *n, const struct item *it)
{
    struct lingering *l = linger_of(x);
    (void)n;
    if (!x->node) {
        on_ended(x);
    } else if (it->kind == ITEM_BUSY && it->bytes.len < l->busy.len) {
        set_topics(&l->busy, it->bytes);
        release_in_turn(l);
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

static const struct exchange_ops linger_ops = {.item = on_item, .failed = on_ended};

bool linger_begin(struct hosted_client *c, struct slice topics)
{
    struct lingering *l = malloc(sizeof(*l));
    if (!l)
        return false;
    *l = (struct lingering){.client = c, .pid = c->pid, .join_end_us = c->move->join_end_us};
    l->keeps_pace = true;
    c->x.host->app->owed_count++;
    exchange_init(&l->x, &linger_ops, c->x.host, c->x.address);
    l->x.timer.fn = report_written;
    list_init(&l->of_releases);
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
    l->unwritten += flow_frame_cost(payload.len);
    if (!timer_armed(&x->timer))
        timer_arm_in(x->host->app->h->o.timers, &x->timer, 0);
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
