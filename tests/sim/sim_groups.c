/*
 * sim_groups.c: relay groups and broadcasts on three gateways that only exist here: the real relay*.c, relay_groups.c,
 * relay_peers.c, topics.c, history.c and fanout.c, with channels that come and go, links between gateways that are slow, fail
 * and come back, gateways that are killed or stopped and start anew, and clocks that jump.
 *
 * What must hold: a client gets each message at most once, and those of one sender to one group in their order; exactly once while it
 * stays in the group and its gateway is connected. When all have heard everything, all gateways say the same.
 * A client that has missed a message over a failed link is told so by the end of its channel, and so is one whose group is
 * deleted; nobody is told while nothing fails. A group that the application has created has its type everywhere, and no admin but
 * the application's, whatever clients have created meanwhile.
 *
 * Two nodes broadcast on the same topics. Their messages come to each gateway in their order, but late, and those of the two in any
 * order. A client gets each one between its join and its end; who comes back, to any gateway, gets those that it has missed, or is
 * told that it cannot.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cluster/otp/process_state.h"
#include "messaging/relay/relay_groups.h"
#include "sim.h"
#include "sim_edge.h"

enum { GATEWAYS = 3, CHANNELS = 160, MESSAGES = 160, USERS = 5, GROUPS = 2, EVENTS = 300, HISTORY = 8, NODES = 2 };
#define DELAY_US UINT64_C(2000000)
enum { CLOCK_SKEW_US = 20000000 };

/* Broadcasts that are on their way to a gateway. */
struct news {
    uint16_t coming[NODES][EVENTS], count[NODES];
};

struct gateways {
    void (*message)(void *ctx, struct slice node, struct slice msg);
    void (*met)(void *ctx, struct slice node, bool up);
    void *ctx;
    struct buf queue[GATEWAYS]; /* to each other one: length, term, length, term... */
    bool linked[GATEWAYS];
    uint32_t starts;
};

/* A client's channel, from its join to its end. */
struct chan {
    bool open;
    handle_t process;
    bool settled; /* a member, and all gateways know */
    uint8_t due[MESSAGES]; /* it gets these, or is told, whatever becomes of the links */
    bool known;   /* it was settled once */
    uint32_t gateway, user, group;
    int last[GROUPS][GATEWAYS][USERS]; /* the last message of each sender to each group */
    uint8_t got[MESSAGES], owed[MESSAGES];
    struct member hears;
    uint32_t since;       /* the first broadcast that it must get */
    bool heard[EVENTS];
    bool repeated;        /* it has been told that some may come twice */
    struct position position; /* of the last; number 0: there was none */
};

/* The last deletion of a group of the application. */
struct deletion {
    uint64_t at_us, counter;
    uint32_t gateway;
};

struct groups {
    struct sim *s;
    struct node_identity self[GATEWAYS];
    struct edge edge[GATEWAYS];
    struct news news_of[GATEWAYS];
    struct process_table *processes[GATEWAYS];
    struct gateways gateways[GATEWAYS];
    struct relay_groups *rg[GATEWAYS];
    struct chan chan[CHANNELS];
    uint32_t chans, messages;
    uint32_t from[MESSAGES][3]; /* group, gateway and user */
    bool has_failed;            /* a link has failed or come up, or a group has ended, since all was settled */
    bool left[USERS][GROUPS];   /* the user has left the group once, which ends no channel */
    bool sender_known[MESSAGES]; /* all gateways know a channel of its sender, which is open */
    bool made[GROUPS];          /* by the application, and not deleted */
    uint8_t made_at[GROUPS];    /* on which gateways, as bits; it may end with each of them */
    struct deletion deletion[GROUPS];
    bool restarted[GATEWAYS];   /* since all was settled */
    uint32_t news;              /* broadcasts so far */
    uint8_t topic[EVENTS];      /* a group for each of them */
    uint64_t no_delay_us;       /* when none was on its way */
};

static struct groups *world;

/* Of each gateway the clock may be wrong: each call may be another's. */
int64_t sim_groups_clock(int64_t now_us)
{
    return world ? now_us + 1767225600000000 + sim_random(world->s, CLOCK_SKEW_US) : now_us;
}

/* ---- what stands around a gateway ---- */

static struct slice group_id(uint32_t group)
{
    static const char *const ids[GROUPS] = {"g0", "g1"};
    return slice_str(ids[group]);
}

static struct slice user_id(uint32_t user)
{
    static const char *const ids[USERS] = {"u0", "u1", "u2", "u3", "u4"};
    return slice_str(ids[user]);
}

/* Each channel has a socket of its own. */
static void put_row(void *owner, handle_t self, struct process_row *row)
{
    (void)owner;
    row->parent = self;
}

static void on_exit_signal(void *owner, handle_t self, struct slice from_pid, struct slice reason, bool kill);
static const struct process_ops channel_ops = {.kind = "channel", .row = put_row, .exit = on_exit_signal};

static const struct session *session_of(void *ctx, handle_t channel)
{
    static struct session who;
    const struct edge *ed = ctx;
    who.user_id = user_id(((const struct chan *)process_owner(ed->phoenix.processes, channel))->user);
    return &who;
}

int gateways_listen(struct gateways *g, const char *name, void (*message)(void *ctx, struct slice node, struct slice msg),
                    void (*met)(void *ctx, struct slice node, bool up), void *ctx)
{
    (void)name;
    g->message = message;
    g->met = met;
    g->ctx = ctx;
    return BG_OK;
}

static bool enqueue(struct gateways *g, uint32_t to, struct slice msg)
{
    uint32_t len = (uint32_t)msg.len;
    if (!g->linked[to])
        return false;
    buf_add(&g->queue[to], &len, sizeof(len));
    buf_add_slice(&g->queue[to], msg);
    return true;
}

uint32_t gateways_send(struct gateways *g, const char *name, struct slice msg)
{
    uint32_t sent = 0;
    (void)name;
    for (uint32_t to = 0; to < GATEWAYS; to++)
        sent += enqueue(g, to, msg);
    return sent;
}

bool gateways_all_met(const struct gateways *g, const char *name)
{
    (void)g;
    (void)name;
    return true;
}

uint32_t gateways_creation(const struct gateways *g, struct slice node)
{
    uint32_t i = 0;
    (void)g;
    while (!slice_is(node, world->self[i].name))
        i++;
    return world->gateways[i].starts;
}

bool gateways_send_to(struct gateways *g, struct slice node, const char *name, struct slice msg)
{
    uint32_t to = 0;
    (void)name;
    while (!slice_is(node, world->self[to].name))
        to++;
    return enqueue(g, to, msg);
}

/* ---- what clients get ---- */

static void got(struct groups *w, struct chan *c, uint32_t number)
{
    const uint32_t *from = w->from[number];
    int *last = &c->last[from[0]][from[1]][from[2]];
    sim_rule(w->s, c->open, "channel %td has ended and gets message %u", c - w->chan, number);
    sim_rule(w->s, !c->got[number], "channel %td gets message %u twice", c - w->chan, number);
    sim_rule(w->s, (int)number > *last, "channel %td gets message %u after %d", c - w->chan, number, *last);
    *last = (int)number;
    c->got[number] = 1;
    c->owed[number] = c->due[number] = 0;
}

static void got_news(struct groups *w, struct chan *c, const struct message *msg)
{
    char text[16];
    uint32_t number = (uint32_t)strtoul(slice_cstr(msg->payload, text, sizeof(text)), NULL, 10);
    sim_rule(w->s, c->open && w->topic[number] == c->group, "channel %td gets broadcast %u", c - w->chan, number);
    sim_rule(w->s, c->repeated || !c->heard[number], "channel %td gets broadcast %u twice", c - w->chan, number);
    c->heard[number] = true;
    c->position = msg->position;
}

static void deliver(void *ctx, const struct member *m, struct message *first, const struct message *last)
{
    static const char key[] = "\"message\":";
    struct groups *w = world;
    const struct edge *ed = ctx;
    struct chan *c = process_owner(ed->phoenix.processes, m->channel);
    sim_rule(w->s, c, "a channel that has ended gets a message");
    for (struct message *msg = first; msg; msg = msg == last ? NULL : msg->next) {
        if (!member_gets(m, msg))
            continue;
        if (msg->kind == MESSAGE_BROADCAST) {
            got_news(w, c, msg);
            continue;
        }
        const char *at = memmem(msg->payload.ptr, msg->payload.len, key, sizeof(key) - 1);
        sim_rule(w->s, at, "a message of no known form");
        got(w, c, (uint32_t)strtoul(at + sizeof(key) - 1, NULL, 10));
    }
}

/* Nobody is owed anything by a group that he may have left, or over a link that fails. */
static void forgive(struct chan *c)
{
    c->settled = false;
    memset(c->owed, 0, sizeof(c->owed));
}

/* ---- broadcasts ---- */

static struct slice topic_json(uint32_t group)
{
    return group ? SLICE_LIT("\"room:g1\"") : SLICE_LIT("\"room:g0\"");
}

static struct history_limits history_limits(void *ctx, struct slice topic)
{
    (void)ctx;
    (void)topic;
    return (struct history_limits){HISTORY, 60};
}

static bool is_coming(const struct edge *ed, uint32_t number)
{
    for (uint32_t node = 0; node < NODES; node++)
        for (uint32_t i = 0; i < ed->news->count[node]; i++)
            if (ed->news->coming[node][i] == number)
                return true;
    return false;
}

/* It has all that its gateway has heard, or should have heard. */
static void has_all_news(struct groups *w, const struct chan *c)
{
    for (uint32_t i = c->since; i < w->news; i++)
        sim_rule(w->s, w->topic[i] != c->group || c->heard[i] || is_coming(&w->edge[c->gateway], i),
                 "channel %td has not got broadcast %u", c - w->chan, i);
}

/* Somebody who was there before, perhaps on another gateway, comes back with the last position that he has seen. */
static void recover(struct groups *w, struct chan *c, const struct chan *was)
{
    struct history *h = topics_history(&c->hears);
    struct missed missed;
    char text[POSITION_MAX];
    struct slice raw = position_print(&was->position, text);
    bool found = history_find(h, slice_make(raw.ptr + 1, raw.len - 2), &missed);
    sim_trace(w->s, "channel %td of gateway %u comes back as %td: %s", was - w->chan, was->gateway, c - w->chan, found ? "recovered" : "too late");
    if (!found)
        return;
    c->since = was->since;
    c->repeated = was->repeated || missed.repeated;
    c->position = was->position;
    memcpy(c->heard, was->heard, sizeof(c->heard));
    sim_rule(w->s, missed.repeated == (was->gateway != c->gateway) || was->repeated, "it is told wrongly what comes twice");
    for (const struct message *m = history_after(h, missed.after); m; m = history_next(h, m))
        got_news(w, c, m);
    has_all_news(w, c);
}

static void hear(struct groups *w, struct chan *c)
{
    int rc = topics_join(&w->edge[c->gateway].phoenix.topics, topic_json(c->group), &c->hears, c->process);
    assert_always(rc == BG_OK);
    c->since = w->news;
    for (const struct chan *was = c; was-- > w->chan;)
        if (!was->open && was->position.number && was->user == c->user && was->group == c->group) {
            recover(w, c, was);
            return;
        }
}

/* What a node has sent comes to a gateway. */
static void arrive(struct groups *w, struct edge *ed, uint32_t node)
{
    for (uint32_t i = 0; i < ed->news->count[node]; i++) {
        char number[16];
        uint32_t n = ed->news->coming[node][i];
        snprintf(number, sizeof(number), "%u", n);
        sim_trace(w->s, "broadcast %s of node %u comes to gateway %td", number, node, ed - w->edge);
        struct slice topic = w->topic[n] ? SLICE_LIT("room:g1") : SLICE_LIT("room:g0");
        int rc = topics_broadcast(&ed->phoenix.topics, topic, SLICE_LIT("news"), slice_str(number), false);
        sim_rule(w->s, rc == BG_OK, "a broadcast is dropped");
    }
    ed->news->count[node] = 0;
}

/* The connection of a node to a gateway is lost, and what was on its way. Those who are there are not told. */
static void lose_node(struct groups *w, struct edge *ed, uint32_t node)
{
    sim_trace(w->s, "node %u loses gateway %td", node, ed - w->edge);
    for (uint32_t i = 0; i < w->chans; i++)
        for (uint32_t k = 0; k < ed->news->count[node]; k++)
            if (w->chan[i].open && &w->edge[w->chan[i].gateway] == ed)
                w->chan[i].heard[ed->news->coming[node][k]] = true;
    ed->news->count[node] = 0;
    histories_gap(&ed->phoenix.topics.histories);
}

static void event_news(struct groups *w)
{
    uint32_t node = sim_random(w->s, NODES);
    w->topic[w->news] = (uint8_t)sim_random(w->s, GROUPS);
    sim_trace(w->s, "node %u broadcasts %u to g%u", node, w->news, w->topic[w->news]);
    for (struct edge *ed = w->edge; ed < w->edge + GATEWAYS; ed++) {
        ed->news->coming[node][ed->news->count[node]++] = (uint16_t)w->news;
        if (sim_chance(w->s, 70))
            arrive(w, ed, node);
    }
    w->news++;
}

/* Each gateway asks each other one for its clock. */
static void compare_clocks(struct groups *w)
{
    for (struct edge *asks = w->edge; asks < w->edge + GATEWAYS; asks++)
        for (struct edge *other = w->edge; other < w->edge + GATEWAYS; other++) {
            const struct position p = histories_now(&other->phoenix.topics.histories);
            if (asks != other)
                histories_compare(&asks->phoenix.topics.histories, &p, w->s->timers.now_us - sim_random(w->s, 1000));
        }
}

/* Some connections hold messages for longer, or are lost. */
static void end_delays(struct groups *w, bool all)
{
    w->no_delay_us = w->s->timers.now_us;
    compare_clocks(w);
    for (struct edge *ed = w->edge; ed < w->edge + GATEWAYS; ed++) {
        for (uint32_t node = 0; node < NODES; node++)
            if (!ed->news->count[node] || all || sim_chance(w->s, 60))
                arrive(w, ed, node);
            else if (sim_chance(w->s, 30))
                lose_node(w, ed, node);
    }
}

/* ---- events ---- */

static void join(struct groups *w, uint32_t gateway, uint32_t user, uint32_t group)
{
    static const struct channel_config config = {.topic = "room:*", .relay_group = "{topic_rest}", .relay_create = "public"};
    if (w->chans == CHANNELS || !relay_groups_ready(w->rg[gateway]))
        return;
    struct chan *c = &w->chan[w->chans++];
    *c = (struct chan){.open = true, .gateway = gateway, .user = user, .group = group};
    memset(c->last, 0xff, sizeof(c->last));
    const struct session who = {.user_id = user_id(c->user)};
    const struct channel_watch *watch = w->edge[c->gateway].phoenix.watch[0];
    struct buf reason;
    buf_init(&reason, 0);
    c->process = process_start(w->processes[c->gateway], &channel_ops, c);
    sim_trace(w->s, "channel %u: u%u joins g%u on gateway %u", w->chans - 1, c->user, c->group, c->gateway);
    struct slice topic = c->group ? SLICE_LIT("room:g1") : SLICE_LIT("room:g0");
    bool may = watch->joining(watch->ctx, c->process, &config, &who, topic, &reason);
    sim_rule(w->s, may, "the join is refused: %.*s", (int)reason.len, (const char *)reason.data);
    watch->joined(watch->ctx, c->process, &config, &who, topic, SLICE_NONE);
    buf_fini(&reason);
    hear(w, c);
}

static void event_join(struct groups *w)
{
    uint32_t gateway = sim_random(w->s, GATEWAYS), user = sim_random(w->s, USERS);
    join(w, gateway, user, sim_random(w->s, GROUPS));
}

/* Somebody becomes a member with all his sockets. */
static void event_join_wide(struct groups *w)
{
    uint32_t gateway = sim_random(w->s, GATEWAYS), user = sim_random(w->s, USERS), group = sim_random(w->s, GROUPS);
    sim_trace(w->s, "u%u joins g%u with nil on gateway %u", user, group, gateway);
    (void)relay_groups_join(w->rg[gateway], group_id(group), user_id(user), (struct relay_process){.channel = HANDLE_NONE});
}

static struct chan *pick(struct groups *w)
{
    for (int i = 0; w->chans && i < 20; i++) {
        struct chan *c = &w->chan[sim_random(w->s, w->chans)];
        if (c->open)
            return c;
    }
    return NULL;
}

static void close_channel(struct groups *w, struct chan *c)
{
    sim_trace(w->s, "channel %td ends", c - w->chan);
    const struct channel_watch *watch = w->edge[c->gateway].phoenix.watch[0];
    c->open = false;
    for (uint32_t n = 0; n < w->messages; n++)
        w->sender_known[n] = w->sender_known[n] && (w->from[n][1] != c->gateway || w->from[n][2] != c->user);
    topics_leave(&w->edge[c->gateway].phoenix.topics, &c->hears);
    forgive(c);
    watch->ended(watch->ctx, c->process, false);
    process_end_atom(w->processes[c->gateway], c->process, "shutdown");
}

static void event_close(struct groups *w)
{
    struct chan *c = pick(w);
    if (c)
        close_channel(w, c);
}

/* phx_error. The member keeps the place. */
static void on_exit_signal(void *owner, handle_t self, struct slice from_pid, struct slice reason, bool kill)
{
    struct groups *w = world;
    struct chan *c = owner;
    const struct relay *r = relay_groups_rules(w->rg[c->gateway]);
    uint32_t members = r->joined;
    (void)self;
    (void)from_pid;
    sim_trace(w->s, "channel %td is told: %.*s", c - w->chan, (int)reason.len - 2, (const char *)reason.ptr + 2);
    sim_rule(w->s, !kill && (term_is_atom(reason, "relay_messages_missed") || term_is_atom(reason, "relay_group_deleted")),
             "a channel is ended for an unknown reason");
    sim_rule(w->s, w->has_failed || !c->settled, "channel %td is ended while nothing has failed", c - w->chan);
    close_channel(w, c);
    sim_rule(w->s, r->joined == members, "the user of channel %td has lost a membership", c - w->chan);
}

/* Nobody is owed anything by a group that may end. */
static void forgive_group(struct groups *w, uint32_t group)
{
    w->has_failed = true;
    for (struct chan *c = w->chan; c < w->chan + w->chans; c++)
        if (c->group == group) {
            forgive(c);
            c->known = false;
            memset(c->due, 0, sizeof(c->due));
        }
}

/* Whether any gateway still has the record of the last deletion. */
static bool is_deletion_known(struct groups *w, uint32_t group)
{
    for (uint32_t i = 0; i < GATEWAYS; i++) {
        const struct relay_group *g = map_get(&relay_groups_rules(w->rg[i])->by_id[0], group_id(group));
        if (g && g->deleted.counter == w->deletion[group].counter)
            return true;
    }
    return false;
}

/* A new group loses to an earlier deletion only if its gateway has not heard of that and its clock is behind. */
static bool loses_to_deletion(struct groups *w, uint32_t gateway, uint32_t group)
{
    const struct relay_group *g = relay_group(relay_groups_rules(w->rg[gateway]), group_id(group));
    const struct deletion *d = &w->deletion[group];
    uint64_t counter = g->created.counter, ago_us = w->s->timers.now_us - d->at_us;
    if (counter > d->counter || (counter == d->counter && gateway > d->gateway) || !is_deletion_known(w, group))
        return false;
    sim_trace(w->s, "its stamp is %" PRIu64 " ms behind the deletion of %" PRIu64 " ms ago", d->counter - counter, ago_us / 1000);
    sim_rule(w->s, w->restarted[gateway] && g->deleted.counter < d->counter && ago_us < CLOCK_SKEW_US + EVENTS * 1000,
             "g%u is created with a stamp before its deletion", group);
    return true;
}

static void event_create(struct groups *w)
{
    static const struct relay_new new = {.type = RELAY_STRICT_PRIVATE};
    uint32_t gateway = sim_random(w->s, GATEWAYS), group = sim_random(w->s, GROUPS);
    const struct relay_group *g = relay_group(relay_groups_rules(w->rg[gateway]), group_id(group));
    bool is_ours = g && g->type == RELAY_STRICT_PRIVATE;
    enum relay_answer a = relay_groups_create(w->rg[gateway], group_id(group), &new, SLICE_LIT("boss"), (struct relay_process){0});
    sim_trace(w->s, "the application creates g%u on gateway %u: %s", group, gateway, relay_words[a]);
    sim_rule(w->s, a == (is_ours ? RELAY_ALREADY_EXISTS : RELAY_OK), "the application cannot create its group");
    if (a != RELAY_OK)
        return;
    forgive_group(w, group);
    if (loses_to_deletion(w, gateway, group))
        return;
    w->made_at[group] |= (uint8_t)(1u << gateway);
    w->made[group] = true;
}

static void event_accept(struct groups *w)
{
    const struct chan *c = pick(w);
    if (c)
        (void)relay_accept(relay_groups_rules(w->rg[c->gateway]), group_id(c->group), SLICE_LIT("boss"), user_id(c->user));
}

/* The user leaves with all his connections, wherever they are. */
static void event_leave(struct groups *w)
{
    struct chan *c = pick(w);
    if (!c)
        return;
    sim_trace(w->s, "u%u leaves g%u on gateway %u", c->user, c->group, c->gateway);
    (void)relay_leave(relay_groups_rules(w->rg[c->gateway]), group_id(c->group), user_id(c->user));
    for (uint32_t i = 0; i < w->chans; i++)
        if (w->chan[i].user == c->user && w->chan[i].group == c->group) {
            forgive(&w->chan[i]);
            w->chan[i].known = false;
            memset(w->chan[i].due, 0, sizeof(c->due));
        }
    w->left[c->user][c->group] = true;
    memset(w->sender_known, 0, sizeof(w->sender_known));
}

/* The application's group and the clients' group of one id are two groups. */
static bool is_same_group(struct groups *w, const struct chan *a, const struct chan *b)
{
    const struct relay_group *of_a = relay_group(relay_groups_rules(w->rg[a->gateway]), group_id(a->group));
    const struct relay_group *of_b = relay_group(relay_groups_rules(w->rg[b->gateway]), group_id(b->group));
    return a->group == b->group && of_a && of_b && of_a->origin == of_b->origin;
}

static void event_send(struct groups *w)
{
    struct chan *c = pick(w);
    char number[16];
    uint32_t n;
    if (!c || w->messages == MESSAGES)
        return;
    snprintf(number, sizeof(number), "%u", w->messages);
    const struct relay_message m = {
        .group = group_id(c->group), .user = user_id(c->user), .request_id = SLICE_LIT("null"), .message = slice_str(number)};
    w->from[w->messages][0] = c->group;
    w->from[w->messages][1] = c->gateway;
    w->from[w->messages][2] = c->user;
    const char *no = relay_groups_send(w->rg[c->gateway], &m, &n);
    sim_trace(w->s, "message %s of u%u to g%u on gateway %u: %s", number, c->user, c->group, c->gateway, no ? no : "sent");
    sim_rule(w->s, !no || !c->settled, "a member cannot send: %s", no);
    for (uint32_t i = 0; !no && i < w->chans; i++) {
        struct chan *to = &w->chan[i];
        bool linked = to->gateway == c->gateway || w->gateways[c->gateway].linked[to->gateway];
        to->owed[w->messages] = to->settled && to->group == c->group && linked;
        to->due[w->messages] = to->known && is_same_group(w, c, to);
    }
    w->sender_known[w->messages++] = c->settled;
}

static bool pass(struct groups *w, uint32_t from, uint32_t to)
{
    struct buf *q = &w->gateways[from].queue[to], msg;
    uint32_t len;
    if (q->len == 0)
        return false;
    memcpy(&len, q->data, sizeof(len));
    buf_init(&msg, 0);
    buf_add(&msg, q->data + sizeof(len), len);
    buf_consume(q, sizeof(len) + len);
    w->gateways[to].message(w->gateways[to].ctx, slice_str(w->self[from].name), buf_slice(&msg));
    buf_fini(&msg);
    return true;
}

static void event_pass(struct groups *w)
{
    for (uint32_t n = 1 + sim_random(w->s, 6); n > 0; n--)
        pass(w, sim_random(w->s, GATEWAYS), sim_random(w->s, GATEWAYS));
}

static void event_time(struct groups *w)
{
    static const uint32_t most_us[] = {1000, 1000, 1000, 1000, 1000, 1000, 1000, 500000, 500000, 40000000};
    uint64_t us = sim_random(w->s, most_us[sim_random(w->s, ARRAY_SIZE(most_us))]);
    if (w->s->timers.now_us + us > w->no_delay_us + DELAY_US)
        end_delays(w, false);
    timers_run(&w->s->timers, w->s->timers.now_us + us, sim_random(w->s, 3));
    for (struct edge *ed = w->edge; ed < w->edge + GATEWAYS; ed++)
        if (ed->news->count[0] + ed->news->count[1] == 0)
            ed->phoenix.topics.histories.heard_us = w->s->timers.now_us;
}

static void link_gateways(struct groups *w, uint32_t a, uint32_t b, bool up)
{
    const uint32_t ends[2][2] = {{a, b}, {b, a}};
    w->has_failed = true;
    for (int i = 0; i < 2; i++) {
        struct gateways *g = &w->gateways[ends[i][0]];
        g->linked[ends[i][1]] = up;
        buf_reset(&g->queue[ends[i][1]]);
    }
    for (int i = 0; i < 2; i++)
        w->gateways[ends[i][0]].met(w->gateways[ends[i][0]].ctx, slice_str(w->self[ends[i][1]].name), up);
}

static void event_link(struct groups *w)
{
    uint32_t a = sim_random(w->s, GATEWAYS), b = (a + 1) % GATEWAYS;
    bool up = !w->gateways[a].linked[b];
    sim_trace(w->s, "gateways %u and %u %s", a, b, up ? "meet" : "are parted");
    for (uint32_t i = 0; i < w->chans; i++)
        forgive(&w->chan[i]);
    link_gateways(w, a, b, up);
}

static void start_groups(struct groups *w, uint32_t i);

/* The application's group ends with the last gateway that has it. */
static bool is_known_elsewhere(struct groups *w, uint32_t group, uint32_t at)
{
    for (uint32_t i = 0; i < GATEWAYS; i++) {
        const struct relay_group *g = relay_group(relay_groups_rules(w->rg[i]), group_id(group));
        if (i != at && g && g->origin == RELAY_BY_APPLICATION)
            return true;
    }
    return false;
}

/* A gateway is killed, and starts anew without links. What only it knew is gone. */
static void event_restart(struct groups *w)
{
    uint32_t at = sim_random(w->s, GATEWAYS);
    sim_trace(w->s, "gateway %u is killed and starts anew", at);
    for (struct chan *c = w->chan; c < w->chan + w->chans; c++) {
        forgive(c);
        for (uint32_t n = 0; n < w->messages; n++) /* it cannot tell any more; R-115 covers those who knew its members */
            if (w->from[n][1] == at && !(w->gateways[at].linked[c->gateway] && !w->has_failed && w->sender_known[n]))
                c->due[n] = 0;
    }
    for (uint32_t other = 0; other < GATEWAYS; other++)
        if (w->gateways[at].linked[other])
            link_gateways(w, at, other, false);
    for (struct chan *c = w->chan; c < w->chan + w->chans; c++)
        if (c->open && c->gateway == at)
            close_channel(w, c);
    for (uint32_t group = 0; group < GROUPS; group++)
        if ((w->made_at[group] & (1u << at)) || !is_known_elsewhere(w, group, at))
            w->made[group] = false;
    relay_groups_free(w->rg[at]);
    w->edge[at].phoenix.watches = 0;
    w->has_failed = w->restarted[at] = true;
    start_groups(w, at);
}

/* ---- when everybody has heard everything ---- */

static void all_equal(struct groups *w, uint32_t group)
{
    const struct relay_group *first = relay_group(relay_groups_rules(w->rg[0]), group_id(group));
    for (uint32_t i = 1; i < GATEWAYS; i++) {
        const struct relay_group *g = relay_group(relay_groups_rules(w->rg[i]), group_id(group));
        sim_rule(w->s, !g == !first && (!g || (g->members == first->members && g->ends == first->ends)),
                 "g%u has %u members and %u connections on gateway 0, %u and %u on gateway %u", group, first ? first->members : 0,
                 first ? first->ends : 0, g ? g->members : 0, g ? g->ends : 0, i);
    }
}

/* */
static void is_the_applications(struct groups *w, uint32_t group)
{
    for (uint32_t i = 0; i < GATEWAYS; i++) {
        const struct relay_group *g = relay_group(relay_groups_rules(w->rg[i]), group_id(group));
        const struct relay_member *boss = g ? relay_member(g, SLICE_LIT("boss")) : NULL;
        sim_rule(w->s, boss && boss->said.admin && g->type == RELAY_STRICT_PRIVATE && g->admins == 1,
                 "g%u is not the application's on gateway %u", group, i);
    }
}

static uint32_t open_channels(const struct groups *w, const struct chan *like)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < w->chans; i++)
        n += w->chan[i].open && w->chan[i].gateway == like->gateway && w->chan[i].user == like->user && w->chan[i].group == like->group;
    return n;
}

static void settle(struct groups *w)
{
    end_delays(w, true);
    for (uint32_t a = 0; a < GATEWAYS; a++)
        if (!w->gateways[a].linked[(a + 1) % GATEWAYS])
            link_gateways(w, a, (a + 1) % GATEWAYS, true);
    for (int quiet = 0; quiet < 20; quiet++) {
        timers_run(&w->s->timers, w->s->timers.now_us + 100000, 0);
        for (uint32_t from = 0; from < GATEWAYS; from++)
            for (uint32_t to = 0; to < GATEWAYS; to++)
                while (from != to && pass(w, from, to))
                    quiet = 0;
        for (uint32_t i = 0; i < GATEWAYS; i++) { /* the time of a kept membership has just run out, or runs */
            const struct relay *r = relay_groups_rules(w->rg[i]);
            if (r->news_count || r->kept_s > w->s->timers.now_us / 1000000)
                quiet = 0;
        }
    }
    for (uint32_t group = 0; group < GROUPS; group++) {
        all_equal(w, group);
        if (w->made[group])
            is_the_applications(w, group);
        w->made_at[group] = 0;
    }
    w->has_failed = false;
    memset(w->restarted, 0, sizeof(w->restarted));
    for (uint32_t i = 0; i < w->chans; i++) {
        struct chan *c = &w->chan[i];
        for (uint32_t n = 0; n < w->messages; n++)
            sim_rule(w->s, !c->owed[n], "channel %u has not got message %u", i, n);
        for (uint32_t n = 0; c->open && n < w->messages; n++)
            sim_rule(w->s, !c->due[n], "channel %u has missed message %u and is not told", i, n);
        if (c->open)
            has_all_news(w, c);
        const struct relay_group *g = relay_group(relay_groups_rules(w->rg[c->gateway]), group_id(c->group));
        const struct relay_member *m = g ? relay_member(g, user_id(c->user)) : NULL;
        sim_rule(w->s, !c->settled || m, "channel %u is no member any more", i);
        sim_rule(w->s, !c->open || m || w->left[c->user][c->group], "channel %u is in no group and is not told", i);
        c->known = c->settled = c->open && m && relay_receives(m) && !w->left[c->user][c->group] && m->own >= open_channels(w, c);
    }
}

/* The application deletes a group that all know; all hear of it before it creates the next. */
static void event_delete(struct groups *w)
{
    uint32_t gateway = sim_random(w->s, GATEWAYS), group = sim_random(w->s, GROUPS);
    settle(w);
    sim_trace(w->s, "the application deletes g%u on gateway %u", group, gateway);
    struct relay *r = relay_groups_rules(w->rg[gateway]);
    const struct relay_group *g = relay_group(r, group_id(group));
    bool is_ours = g && g->origin == RELAY_BY_APPLICATION;
    if (relay_delete(r, group_id(group), SLICE_NONE) != RELAY_OK)
        return;
    if (is_ours)
        w->deletion[group] = (struct deletion){.at_us = w->s->timers.now_us, .counter = r->clock, .gateway = gateway};
    w->made[group] = false;
    forgive_group(w, group);
    settle(w);
}

/* ---- a run ---- */

static const struct {
    uint32_t weight;
    void (*happen)(struct groups *w);
} events[] = {
    {130, event_join}, {10, event_join_wide}, {70, event_close}, {6, event_leave}, {200, event_send}, {120, event_news},
    {220, event_pass}, {160, event_time}, {12, event_link}, {20, settle}, {4, event_create}, {40, event_accept},
    {3, event_delete}, {5, event_restart},
};

static void start(struct groups *w, uint32_t i)
{
    struct edge *ed = &w->edge[i];
    snprintf(w->self[i].name, sizeof(w->self[i].name), "gw%u@h", i);
    w->processes[i] = ed->phoenix.processes = process_table_new(&w->self[i], &w->s->cluster, &w->s->metrics, 2 * CHANNELS);
    ed->clients = (struct client_ops){.ctx = ed, .session = session_of};
    ed->news = &w->news_of[i];
    client_bufs_init(&ed->transports.bufs, &w->s->timers, &w->s->metrics, 100000000);
    fanout_init(&ed->phoenix.fanout, &w->s->timers, &w->s->metrics, &ed->transports.bufs, deliver, ed);
    topics_init(&ed->phoenix.topics, &ed->phoenix.fanout, &ed->phoenix.replay, 1000000, history_limits, NULL);
    start_groups(w, i);
}

static void start_groups(struct groups *w, uint32_t i)
{
    static char legacy[] = "legacy", service[] = "relay";
    static const struct relay_groups_settings set = {
        .trust_mode = legacy, .max_groups = 100, .max_members = 1000, .service = service};
    struct edge *ed = &w->edge[i];
    const struct relay_groups_options o = {.settings = &set,
                                           .self = &w->self[i],
                                           .processes = w->processes[i],
                                           .timers = &w->s->timers,
                                           .metrics = &w->s->metrics,
                                           .gateways = &w->gateways[i],
                                           .edge = ed};
    w->gateways[i].starts++;
    w->rg[i] = relay_groups_new(&o, NULL);
    assert_always(w->rg[i]);
}

void sim_groups_run(struct sim *s)
{
    struct groups *w = world = calloc(1, sizeof(*w));
    assert_always(w);
    w->s = s;
    for (uint32_t i = 0; i < GATEWAYS; i++)
        start(w, i);
    for (uint32_t n = 0; n < EVENTS; n++) {
        uint32_t i = 0;
        for (uint32_t at = sim_random(s, 1000); at >= events[i].weight; i++)
            at -= events[i].weight;
        s->step++;
        events[i].happen(w);
    }
    settle(w);
    settle(w);
    for (uint32_t i = 0; i < w->chans; i++)
        topics_leave(&w->edge[w->chan[i].gateway].phoenix.topics, &w->chan[i].hears);
    for (uint32_t i = 0; i < GATEWAYS; i++) {
        relay_groups_free(w->rg[i]);
        topics_fini(&w->edge[i].phoenix.topics);
        fanout_fini(&w->edge[i].phoenix.fanout);
        client_bufs_fini(&w->edge[i].transports.bufs);
        process_table_free(w->processes[i]);
        for (uint32_t k = 0; k < GATEWAYS; k++)
            buf_fini(&w->gateways[i].queue[k]);
    }
    sim_rule(s, timers_next(&s->timers) == UINT64_MAX, "a timer is armed after the end of the groups");
    free(w);
    world = NULL;
}
