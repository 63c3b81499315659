/*
 * presence_tell.c: what other nodes are told about the presences here.
 *
 * Invariant: a term that Phoenix.Tracker does not know ends it, and the channels of all who are tracked there (T-060). What
 * goes out is built here and nowhere else.
 */
#include "codec/term/term_pairs.h"
#include "presence_replica_internal.h"

/* A leave that others have not heard of: theirs is the tag, ours the clock. */
struct goner {
    uint64_t clock;
    uint64_t tag;
};

/* {pub, Kind, ... */
static struct buf *begin(struct buf *b, uint32_t arity, const char *kind)
{
    buf_reset(b);
    term_put_tagged(b, "pub", arity);
    term_put_atom(b, kind);
    return b;
}

static void put_me(const struct presence_replica *r, struct buf *b)
{
    term_put_raw(b, buf_slice(&r->me));
}

/* #{Me => Clock} */
static void put_clock(const struct presence_replica *r, struct buf *b, uint64_t clock)
{
    term_put_map(b, 1);
    put_me(r, b);
    term_put_uint(b, clock);
}

/* {Me, Clocks}, of which nobody's but our own may be there (T-053). */
static void put_clocks(const struct presence_replica *r, struct buf *b, uint64_t clock)
{
    term_put_tuple(b, 2);
    put_me(r, b);
    put_clock(r, b, clock);
}

static void put_tag(const struct presence_replica *r, struct buf *b, uint64_t clock)
{
    term_put_tuple(b, 2);
    put_me(r, b);
    term_put_uint(b, clock);
}

/* Those of a list that joined by then, as #{Tag => Value}. */
static void put_values(const struct presence_replica *r, struct buf *b, const struct list *all, uint64_t to,
                       struct term_list_mark *m)
{
    for (const struct list *it = all->next; it != all; it = it->next) {
        const struct presence *p = container_of(it, const struct presence, of_node);
        if (p->clock > to)
            return;
        put_tag(r, b, p->clock);
        term_put_raw(b, p->value);
        m->count++;
    }
}

static void put_all_values(const struct presence_replica *r, struct buf *b)
{
    struct term_list_mark m = term_map_open(b);
    put_values(r, b, &r->has.all, UINT64_MAX, &m);
    put_values(r, b, &r->untold, UINT64_MAX, &m);
    term_map_close(b, &m);
}

/* What all our states have in common; values, clouds, context and range follow. */
static void begin_state(const struct presence_replica *r, struct buf *b, const char *mode)
{
    enum { FIELDS = 10 };
    term_put_map(b, FIELDS);
    pair_atom(b, "__struct__", TRACKER_STATE);
    pair_atom(b, "mode", mode);
    pair_atom(b, "delta", "unset");
    pair_atom(b, "pids", "nil");
    pair_key(b, "replicas");
    term_put_map(b, 0);
    pair_key(b, "replica");
    put_me(r, b);
}

static void put_range(const struct presence_replica *r, struct buf *b, uint64_t from, uint64_t to)
{
    pair_key(b, "range");
    term_put_tuple(b, 2);
    put_clock(r, b, from);
    put_clock(r, b, to);
}

/* #{Me => a MapSet of tags}; the tags follow, each with []. */
static struct term_list_mark open_cloud(const struct presence_replica *r, struct buf *b)
{
    pair_key(b, "clouds");
    term_put_map(b, 1);
    put_me(r, b);
    term_put_map(b, 2);
    pair_atom(b, "__struct__", "Elixir.MapSet");
    pair_key(b, "map");
    return term_map_open(b);
}

static void put_in_cloud(const struct presence_replica *r, struct buf *b, uint64_t clock, struct term_list_mark *m)
{
    put_tag(r, b, clock);
    term_put_nil(b);
    m->count++;
}

static uint32_t goners_count(const struct presence_replica *r)
{
    return (uint32_t)(r->goners.len / sizeof(struct goner));
}

static struct goner goner_at(const struct presence_replica *r, uint32_t i)
{
    struct goner g;
    memcpy(&g, r->goners.data + i * sizeof(g), sizeof(g));
    return g;
}

/* All that happened behind told, up to a clock (t02, t06). */
static void put_changes(const struct presence_replica *r, struct buf *b, uint64_t to)
{
    begin_state(r, b, "delta");
    pair_key(b, "values");
    struct term_list_mark values = term_map_open(b);
    put_values(r, b, &r->untold, to, &values);
    term_map_close(b, &values);
    struct term_list_mark cloud = open_cloud(r, b);
    for (uint32_t i = 0; i < goners_count(r) && goner_at(r, i).clock <= to; i++)
        put_in_cloud(r, b, goner_at(r, i).tag, &cloud);
    for (uint64_t c = r->told + 1; c <= to; c++)
        put_in_cloud(r, b, c, &cloud);
    term_map_close(b, &cloud);
    pair_key(b, "context");
    term_put_map(b, 0);
    put_range(r, b, r->told, to);
}

static void put_cloud_of(const struct presence_replica *r, struct buf *b, const struct list *all, struct term_list_mark *m)
{
    for (const struct list *it = all->next; it != all; it = it->next)
        put_in_cloud(r, b, container_of(it, const struct presence, of_node)->clock, m);
}

/* Everybody here, as if it had just happened: what is at or below the context's clock and not in it has left (t07b). */
static void put_everybody(const struct presence_replica *r, struct buf *b)
{
    begin_state(r, b, "delta");
    pair_key(b, "values");
    put_all_values(r, b);
    struct term_list_mark cloud = open_cloud(r, b);
    put_cloud_of(r, b, &r->has.all, &cloud);
    put_cloud_of(r, b, &r->untold, &cloud);
    term_map_close(b, &cloud);
    pair_key(b, "context");
    put_clock(r, b, r->clock);
    put_range(r, b, 0, r->clock);
}

/* {State, Values}, the answer to who asks for us. To others it says nothing: not even a clock (T-054). */
static void put_answer(const struct presence_replica *r, struct buf *b, bool about_us)
{
    term_put_tuple(b, 2);
    begin_state(r, b, "normal");
    pair_atom(b, "values", "nil");
    pair_key(b, "clouds");
    term_put_map(b, 0);
    pair_key(b, "context");
    if (about_us)
        put_clock(r, b, r->clock);
    else
        term_put_map(b, 0);
    pair_key(b, "range");
    term_put_tuple(b, 2);
    term_put_map(b, 0);
    term_put_map(b, 0);
    if (about_us)
        put_all_values(r, b);
    else
        term_put_map(b, 0);
}

static void send_out(struct presence_replica *r, struct slice node)
{
    if (buf_ok(&r->out))
        r->o.send(r->o.ctx, node, buf_slice(&r->out));
}

void presence_ask(struct presence_replica *r, struct slice node, const struct other *who)
{
    struct buf *b = begin(&r->out, 5, "transfer_req");
    const struct term_ref ref = {.node = r->o.node, .creation = r->o.creation, .words = 3, .id = {++r->refs & 0x3ffff}};
    term_put_ref(b, &ref);
    put_me(r, b);
    term_put_tuple(b, 2);
    put_me(r, b);
    term_put_map(b, who ? 1 : 0);
    if (who) {
        term_put_tuple(b, 2);
        term_put_atom_slice(b, node);
        term_put_int(b, who->vsn);
        term_put_uint(b, who->clock);
    }
    send_out(r, node);
}

void presence_tell_everybody(struct presence_replica *r, struct slice node)
{
    struct buf *b = begin(&r->out, 5, "heartbeat");
    put_me(r, b);
    if (r->clock)
        put_everybody(r, b);
    else
        term_put_atom(b, "empty");
    put_clocks(r, b, r->clock);
    send_out(r, node);
}

void presence_replica_greet(struct presence_replica *r, struct slice node)
{
    presence_ask(r, node, NULL);
    presence_tell_everybody(r, node);
}

bool presence_replica_has_news(const struct presence_replica *r)
{
    return r->clock > r->told;
}

/* They have been told up to there. */
static void note_told(struct presence_replica *r, uint64_t to)
{
    uint32_t n = 0;
    while (n < goners_count(r) && goner_at(r, n).clock <= to)
        n++;
    buf_consume(&r->goners, n * sizeof(struct goner));
    r->goners.failed = false;
    while (!list_empty(&r->untold) && container_of(r->untold.next, struct presence, of_node)->clock <= to)
        list_append(&r->has.all, list_pop(&r->untold));
    r->told = to;
}

/* When there was no memory to note who left, all are told who is here: that says the same. */
bool presence_replica_heartbeat(struct presence_replica *r, struct buf *out)
{
    bool everybody = !buf_ok(&r->goners);
    uint64_t news = r->clock - r->told;
    uint64_t to = r->told + (news < PRESENCE_CHANGES_MAX || everybody ? news : PRESENCE_CHANGES_MAX);
    begin(out, 5, "heartbeat");
    put_me(r, out);
    if (everybody)
        put_everybody(r, out);
    else if (news)
        put_changes(r, out, to);
    else
        term_put_atom(out, "empty");
    put_clocks(r, out, to);
    if (buf_ok(out))
        note_told(r, to);
    return buf_ok(out);
}

void presence_replica_goodbye(const struct presence_replica *r, struct buf *out)
{
    begin(out, 3, "graceful_permdown");
    put_me(r, out);
}

void presence_answer(struct presence_replica *r, struct slice node, struct slice ref, bool about_us)
{
    struct buf *b = begin(&r->out, 5, "transfer_ack");
    term_put_raw(b, ref);
    put_me(r, b);
    put_answer(r, b, about_us);
    send_out(r, node);
}

void presence_replica_leave(struct presence_replica *r, uint64_t clock)
{
    struct presence *p = holding_get(&r->has, clock);
    if (!p)
        return;
    r->clock++;
    if (clock <= r->told) { /* else its clock is in what they are told next, without a value */
        const struct goner g = {r->clock, clock};
        buf_add(&r->goners, &g, sizeof(g));
    }
    holding_leave(r, &r->has, p);
}
