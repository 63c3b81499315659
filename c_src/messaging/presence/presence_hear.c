/*
 * presence_hear.c: what other nodes tell about their presences. A message is looked at as a whole before anything of it is
 * taken; what a node says about others is passed over (T-050).
 *
 * A node with ten thousand users tells them in one message. Such a letter is kept and taken in piece by piece, so that no
 * turn of the loop is long; others wait behind it, since a node's messages mean something only in their order. They also wait
 * until the users of a node that has gone have left, who may be back in the next message.
 */
#include <stdlib.h>

#include "base/log.h"
#include "presence_replica_internal.h"

enum {
    NODES_MAX = 1000,
    SMALL_BYTES = 65536, /* taken in at once */
    WORK = 1000          /* presences that are looked at in one turn */
};

/* One life of a node's tracker: another vsn, another life (T-022). */
struct life {
    struct slice node;
    int64_t vsn;
};

/* What a message says of its sender. */
struct news {
    struct slice values; /* #{Tag => {Pid, Topic, Key, Meta}}; empty: none */
    struct slice tags;   /* #{Tag => []}; empty: none */
    bool ranges;         /* from and to are there */
    uint64_t from, to;
    bool complete;       /* what is at or below context and not in values has left */
    uint64_t context;
    bool everybody;      /* a whole state, no changes */
};

/* Walks values or tags. */
struct walk {
    struct term_reader t;
    uint32_t left;
};

struct letter {
    struct list node;
    struct slice from;
    struct slice msg;
    uint64_t now_us;
    unsigned step;
    struct life who;
    struct news news;
    struct walk walk;
    uint32_t left;    /* presences that may have left without a word */
    bool is_answer;   /* to a question of ours; else a heartbeat */
    uint64_t clock;   /* of the sender, as a heartbeat tells it */
    bool knows_us;
    bool is_new;      /* the sender was not known */
    size_t size;
    char bytes[];
};

/* ---- reading ------------------------------------------------------------------------------------------- */

static int read_life(struct term_reader *t, struct life *l)
{
    if (!term_read_tuple_of(t, 2) || term_read_atom(t, &l->node) != BG_OK)
        return BG_EINVAL;
    return term_read_int(t, &l->vsn);
}

/* A message's sender, who must be the node that it came from. */
static int read_sender(struct term_reader *t, const struct letter *l, struct life *who)
{
    return read_life(t, who) == BG_OK && slice_eq(who->node, l->from) ? BG_OK : BG_EINVAL;
}

static int read_clock(struct term_reader *t, uint64_t *clock)
{
    int64_t v;
    if (term_read_int(t, &v) != BG_OK || v < 0)
        return BG_EINVAL;
    *clock = (uint64_t)v;
    return BG_OK;
}

static bool same_life(const struct life *a, const struct life *b)
{
    return a->vsn == b->vsn && slice_eq(a->node, b->node);
}

/* A clock in #{Life => Clock}. BG_EGONE: it is not there. */
static int clock_in(struct slice clocks, const struct life *whose, uint64_t *clock)
{
    struct term_reader t = term_reader(clocks);
    struct life l;
    uint64_t c;
    uint32_t n;
    int rc = BG_EGONE;
    if (term_read_map(&t, &n) != BG_OK)
        return BG_EINVAL;
    for (; n; n--) {
        if (read_life(&t, &l) != BG_OK || read_clock(&t, &c) != BG_OK)
            return BG_EINVAL;
        if (same_life(&l, whose)) {
            *clock = c;
            rc = BG_OK;
        }
    }
    return rc;
}

static int walk_begin(struct walk *w, struct slice map)
{
    *w = (struct walk){.t = term_reader(map)};
    return map.len ? term_read_map(&w->t, &w->left) : BG_OK;
}

/* The next {Life, Clock} => Value. *clock is 0 when it is not of that life. */
static int walk_next(struct walk *w, const struct life *whose, uint64_t *clock, struct slice *value)
{
    struct life l;
    w->left--;
    if (!term_read_tuple_of(&w->t, 2) || read_life(&w->t, &l) != BG_OK || read_clock(&w->t, clock) != BG_OK ||
        term_skip(&w->t, value) != BG_OK)
        return BG_EINVAL;
    if (!same_life(&l, whose))
        *clock = 0;
    return BG_OK;
}

/* The tags under the sender's own name in #{Life => MapSet}. */
static int tags_in(struct slice clouds, const struct life *whose, struct slice *tags)
{
    struct term_reader t = term_reader(clouds);
    struct life l;
    struct slice set;
    uint32_t n;
    if (term_read_map(&t, &n) != BG_OK)
        return BG_EINVAL;
    for (; n; n--) {
        if (read_life(&t, &l) != BG_OK || term_skip(&t, &set) != BG_OK)
            return BG_EINVAL;
        if (same_life(&l, whose) && !term_map_get(set, "map", tags))
            return BG_EINVAL;
    }
    return BG_OK;
}

static int read_range(struct slice range, const struct life *whose, struct news *n)
{
    struct term_reader t = term_reader(range);
    struct slice from, to;
    if (!term_read_tuple_of(&t, 2) || term_skip(&t, &from) != BG_OK || term_skip(&t, &to) != BG_OK)
        return BG_EINVAL;
    int a = clock_in(from, whose, &n->from), b = clock_in(to, whose, &n->to);
    n->ranges = a == BG_OK && b == BG_OK;
    return a == BG_EINVAL || b == BG_EINVAL ? BG_EINVAL : BG_OK;
}

/* The fields of a map with atoms as keys, in one walk, since among them may be megabytes. Those that are not there stay. */
struct field {
    const char *key;
    struct slice value;
};

static int read_fields(struct slice map, struct field *fields, size_t count)
{
    struct term_reader t = term_reader(map);
    struct slice key, value;
    uint32_t n;
    if (term_read_map(&t, &n) != BG_OK)
        return BG_EINVAL;
    for (; n; n--) {
        if (term_skip(&t, &key) != BG_OK || term_skip(&t, &value) != BG_OK)
            return BG_EINVAL;
        for (size_t i = 0; i < count; i++)
            if (term_is_atom(key, fields[i].key))
                fields[i].value = value;
    }
    return BG_OK;
}

/* A Phoenix.Tracker.State. values: beside it, or in it where that is empty. */
static int read_state(struct slice state, const struct life *whose, struct slice values, struct news *n)
{
    enum { STRUCT, RANGE, CONTEXT, CLOUDS, VALUES, FIELDS };
    struct field f[FIELDS] = {
        [STRUCT] = {.key = "__struct__"}, [RANGE] = {.key = "range"},   [CONTEXT] = {.key = "context"},
        [CLOUDS] = {.key = "clouds"},     [VALUES] = {.key = "values"},
    };
    if (read_fields(state, f, FIELDS) != BG_OK || !term_is_atom(f[STRUCT].value, TRACKER_STATE) ||
        read_range(f[RANGE].value, whose, n) != BG_OK || tags_in(f[CLOUDS].value, whose, &n->tags) != BG_OK)
        return BG_EINVAL;
    n->values = values.len ? values : f[VALUES].value;
    int rc = clock_in(f[CONTEXT].value, whose, &n->context);
    n->complete = rc == BG_OK;
    return rc == BG_EINVAL || !n->values.len ? BG_EINVAL : BG_OK;
}

/* {Replica, Clocks}: what it knows of the sender, 0 for nothing, and whether of us. */
static int read_clocks(const struct presence_replica *r, struct term_reader *t, const struct life *whose, uint64_t *clock,
                       bool *knows_us)
{
    const struct life me = {r->o.node, r->o.vsn};
    struct life l;
    struct slice clocks;
    uint64_t ours;
    *clock = 0;
    if (!term_read_tuple_of(t, 2) || read_life(t, &l) != BG_OK || term_skip(t, &clocks) != BG_OK ||
        clock_in(clocks, whose, clock) == BG_EINVAL)
        return BG_EINVAL;
    *knows_us = clock_in(clocks, &me, &ours) == BG_OK;
    return BG_OK;
}

/* {pub, heartbeat, Life, empty | State, Clocks} from its third element on. */
static int read_heartbeat(const struct presence_replica *r, struct term_reader *t, struct letter *l)
{
    struct slice delta;
    if (read_sender(t, l, &l->who) != BG_OK || term_skip(t, &delta) != BG_OK ||
        read_clocks(r, t, &l->who, &l->clock, &l->knows_us) != BG_OK)
        return BG_EINVAL;
    return term_is_atom(delta, "empty") ? BG_OK : read_state(delta, &l->who, SLICE_NONE, &l->news);
}

/* {pub, transfer_ack, Ref, Life, State | {State, Values}} from its third element on. */
static int read_answer(struct term_reader *t, struct letter *l)
{
    struct slice ref, state, values = SLICE_NONE;
    if (term_skip(t, &ref) != BG_OK || read_sender(t, l, &l->who) != BG_OK)
        return BG_EINVAL;
    l->is_answer = true;
    l->news.everybody = term_peek(t) == TERM_TUPLE;
    if (l->news.everybody && !term_read_tuple_of(t, 2))
        return BG_EINVAL;
    if (term_skip(t, &state) != BG_OK || (l->news.everybody && term_skip(t, &values) != BG_OK))
        return BG_EINVAL;
    return read_state(state, &l->who, values, &l->news);
}

/* ---- nodes --------------------------------------------------------------------------------------------- */

static struct slice other_name(const struct other *n)
{
    return slice_make(n->name, n->name_len);
}

static struct other *other_find(const struct presence_replica *r, struct slice name)
{
    list_each (n, struct other, node, &r->others)
        if (slice_eq(other_name(n), name))
            return n;
    return NULL;
}

static void other_free(struct presence_replica *r, struct other *n)
{
    holding_empty(r, &n->has);
    list_remove(&n->node);
    r->others_count--;
    free(n);
}

static struct other *other_new(struct presence_replica *r, const struct life *who)
{
    struct other *n = calloc(1, sizeof(*n) + who->node.len);
    if (!n)
        return NULL;
    holding_init(&n->has);
    n->vsn = who->vsn;
    n->name_len = (uint32_t)who->node.len;
    memcpy(n->name, who->node.ptr, who->node.len);
    list_append(&r->others, &n->node);
    r->others_count++;
    return n;
}

/* The old life's presences leave. */
static void begin_anew(struct presence_replica *r, struct other *n, const struct life *who)
{
    uint32_t work = WORK;
    holding_empty(r, &n->has);
    presence_leaving(r, &work);
    n->vsn = who->vsn;
    n->clock = 0;
    n->partial = false;
}

/* It has been heard. */
static int meet(struct presence_replica *r, struct letter *l, struct other **met)
{
    struct other *n = other_find(r, l->who.node);
    l->is_new = !n || n->vsn != l->who.vsn;
    if (!n && r->others_count >= NODES_MAX)
        return BG_ELIMIT;
    if (!n)
        n = other_new(r, &l->who);
    else if (l->is_new)
        begin_anew(r, n, &l->who);
    if (!n)
        return BG_ENOMEM;
    n->heard_us = l->now_us;
    *met = n;
    return BG_OK;
}

/* ---- taking news in ------------------------------------------------------------------------------------ */

/* Each step moves on to the next, and is called again when it says BG_EMORE: there was no work left. */
enum { READ, CHECK_VALUES, CHECK_TAGS, MEET, VALUES, TAGS, SILENT, ASK, DONE };

static int on_transfer_req(struct presence_replica *r, struct term_reader *t, const struct letter *l)
{
    struct life who;
    struct slice ref;
    uint64_t clock;
    bool about_us;
    if (term_peek(t) != TERM_REF || term_skip(t, &ref) != BG_OK || read_sender(t, l, &who) != BG_OK ||
        read_clocks(r, t, &who, &clock, &about_us) != BG_OK)
        return BG_EINVAL;
    presence_answer(r, l->from, ref, about_us);
    return BG_OK;
}

static int on_goodbye(struct presence_replica *r, struct term_reader *t, const struct letter *l)
{
    uint32_t work = WORK;
    struct life who;
    if (read_sender(t, l, &who) != BG_OK)
        return BG_EINVAL;
    struct other *n = other_find(r, l->from);
    if (n && n->vsn == who.vsn)
        other_free(r, n);
    presence_leaving(r, &work);
    return BG_OK;
}

static int read_letter(struct presence_replica *r, struct letter *l)
{
    struct term_reader t = term_reader(l->msg);
    struct slice kind;
    uint32_t n;
    int rc = BG_EINVAL;
    if (term_read_tagged(&t, "pub", &n) != BG_OK || term_read_atom(&t, &kind) != BG_OK)
        return BG_EINVAL;
    l->step = DONE;
    if (n == 5 && slice_is(kind, "transfer_req"))
        return on_transfer_req(r, &t, l);
    if (n == 3 && slice_is(kind, "graceful_permdown"))
        return on_goodbye(r, &t, l);
    if (n == 5 && slice_is(kind, "heartbeat"))
        rc = read_heartbeat(r, &t, l);
    else if (n == 5 && slice_is(kind, "transfer_ack"))
        rc = read_answer(&t, l);
    l->step = CHECK_VALUES;
    return rc == BG_OK ? walk_begin(&l->walk, l->news.values) : rc;
}

static int check_letter(struct letter *l, uint32_t *work)
{
    struct slice value;
    uint64_t clock;
    for (; l->walk.left; --*work) {
        if (!*work)
            return BG_EMORE;
        if (walk_next(&l->walk, &l->who, &clock, &value) != BG_OK ||
            (clock && l->step == CHECK_VALUES && presence_check_value(value) != BG_OK))
            return BG_EINVAL;
    }
    return l->step++ == CHECK_VALUES ? walk_begin(&l->walk, l->news.tags) : BG_OK;
}

/* After a gap, changes mean nothing (T-051); a state that is older than what we know is passed over (T-052). */
static bool is_news(const struct news *news, const struct other *n)
{
    if (news->everybody)
        return news->complete && news->context >= n->clock;
    return news->ranges && news->from <= n->clock;
}

static int meet_sender(struct presence_replica *r, struct letter *l)
{
    struct other *n;
    int rc = meet(r, l, &n);
    if (rc != BG_OK)
        return rc;
    r->seen++;
    l->step = is_news(&l->news, n) ? VALUES : ASK;
    return walk_begin(&l->walk, l->news.values);
}

static void take_value(struct presence_replica *r, struct other *n, uint64_t clock, struct slice value)
{
    struct presence *p = holding_get(&n->has, clock);
    int rc = BG_OK;
    if (p)
        p->seen = r->seen;
    if (p || clock <= n->clock || holding_add(r, &n->has, &n->has.all, clock, value, &rc))
        return;
    const struct slice topic = presence_value_topic(value);
    if (rc == BG_EINVAL) {
        log_limited(LOG_WARNING, "pubsub", "a presence is not shown, since its key is no text or it has no phx_ref",
                    "topic=%s hint=\"give Presence.track a key that is a string in UTF-8, an atom or a number\"",
                    log_text(topic));
        return;
    }
    n->partial = true;
    r->o.budget->refused++;
    presence_log_no_room(r->o.budget, topic);
}

/* A tag without a value has left (T-033). */
static void take_tag(struct presence_replica *r, struct other *n, uint64_t clock)
{
    struct presence *p = holding_get(&n->has, clock);
    if (p && p->seen != r->seen)
        holding_leave(r, &n->has, p);
}

static int take_walk(struct presence_replica *r, struct other *n, struct letter *l, uint32_t *work)
{
    struct slice value;
    uint64_t clock;
    for (; l->walk.left; --*work) {
        if (!*work)
            return BG_EMORE;
        if (walk_next(&l->walk, &l->who, &clock, &value) != BG_OK)
            return BG_EINVAL;
        if (clock && l->step == VALUES)
            take_value(r, n, clock, value);
        else if (clock)
            take_tag(r, n, clock);
    }
    l->left = l->news.complete ? (uint32_t)n->has.by_clock.count : 0;
    return l->step++ == VALUES ? walk_begin(&l->walk, l->news.tags) : BG_OK;
}

/* Those of whom a complete state says nothing have left. Each is looked at once, and goes to the end. */
static int take_silent(struct presence_replica *r, struct other *n, struct letter *l, uint32_t *work)
{
    uint64_t up_to = l->news.everybody ? UINT64_MAX : l->news.context;
    for (; l->left && !list_empty(&n->has.all); l->left--, --*work) {
        if (!*work)
            return BG_EMORE;
        struct presence *p = container_of(n->has.all.next, struct presence, of_node);
        if (p->clock <= up_to && p->seen != r->seen) {
            holding_leave(r, &n->has, p);
        } else {
            list_remove(&p->of_node);
            list_append(&n->has.all, &p->of_node);
        }
    }
    uint64_t known = l->news.everybody ? l->news.context : l->news.to;
    n->clock = known > n->clock ? known : n->clock;
    l->step = ASK;
    return BG_OK;
}

/* The first answer of a node tells only who it is: then it is asked for the rest (T-056). */
static void ask_for_rest(struct presence_replica *r, const struct other *n, const struct letter *l)
{
    if (l->is_answer ? l->is_new && !n->clock : l->clock > n->clock)
        presence_ask(r, l->from, n);
    if (!l->is_answer && l->is_new && !l->knows_us) /* its tracker started later than the node */
        presence_tell_everybody(r, l->from);
}

/* The node may have gone between two pieces, or begun another life. */
static int take_letter(struct presence_replica *r, struct letter *l, uint32_t *work)
{
    struct other *n = other_find(r, l->who.node);
    if (!n || n->vsn != l->who.vsn) {
        l->step = DONE;
        return BG_OK;
    }
    if (l->step == VALUES || l->step == TAGS)
        return take_walk(r, n, l, work);
    if (l->step == SILENT)
        return take_silent(r, n, l, work);
    ask_for_rest(r, n, l);
    l->step = DONE;
    return BG_OK;
}

static int go_on(struct presence_replica *r, struct letter *l, uint32_t *work)
{
    int rc = BG_OK;
    while (rc == BG_OK && l->step != DONE) {
        if (l->step == READ)
            rc = read_letter(r, l);
        else if (l->step == CHECK_VALUES || l->step == CHECK_TAGS)
            rc = check_letter(l, work);
        else if (l->step == MEET)
            rc = meet_sender(r, l);
        else
            rc = take_letter(r, l, work);
    }
    return rc;
}

/* ---- letters ------------------------------------------------------------------------------------------- */

static int keep_letter(struct presence_replica *r, struct slice node, struct slice msg, uint64_t now_us)
{
    struct presence_budget *b = r->o.budget;
    size_t size = sizeof(struct letter) + node.len + msg.len;
    if (b->message_bytes > 0 && b->message_bytes + size > b->max_bytes)
        return BG_ELIMIT;
    struct letter *l = calloc(1, size);
    if (!l)
        return BG_ENOMEM;
    char *at = l->bytes;
    l->from = slice_keep(&at, node);
    l->msg = slice_keep(&at, msg);
    l->now_us = now_us;
    l->size = size;
    b->message_bytes += size;
    struct list *link = &l->node; /* cppcheck sees only by a variable that the list keeps l. */
    list_append(&r->letters, link);
    return BG_OK;
}

static void drop_letter(struct presence_replica *r, struct letter *l)
{
    r->o.budget->message_bytes -= l->size;
    list_remove(&l->node);
    free(l);
}

int presence_replica_receive(struct presence_replica *r, struct slice node, struct slice msg, uint64_t now_us)
{
    uint32_t work = UINT32_MAX;
    struct letter l = {.from = node, .msg = msg, .now_us = now_us};
    return msg.len <= SMALL_BYTES && !presence_replica_busy(r) ? go_on(r, &l, &work) : keep_letter(r, node, msg, now_us);
}

bool presence_replica_busy(const struct presence_replica *r)
{
    return !list_empty(&r->letters) || !list_empty(&r->leaving);
}

void presence_replica_work(struct presence_replica *r)
{
    uint32_t work = WORK;
    presence_leaving(r, &work);
    while (work && list_empty(&r->leaving) && !list_empty(&r->letters)) {
        struct letter *l = container_of(r->letters.next, struct letter, node);
        int rc = go_on(r, l, &work);
        if (rc == BG_EMORE)
            return;
        r->o.budget->malformed += rc == BG_EINVAL;
        drop_letter(r, l);
    }
}

/* What had no room is asked for once a quarter of all is free. */
static void ask_again(struct presence_replica *r, struct other *n)
{
    const struct presence_budget *b = r->o.budget;
    if (!n->partial || !list_empty(&r->letters) || b->bytes > b->max_bytes - b->max_bytes / 4)
        return;
    n->partial = false;
    n->clock = 0;
    presence_ask(r, other_name(n), n);
}

void presence_replica_set_silence(struct presence_replica *r, uint64_t silence_us)
{
    r->o.silence_us = silence_us;
}

void presence_replica_look(struct presence_replica *r, uint64_t now_us)
{
    uint32_t work = WORK;
    struct list *it, *next;
    list_each_safe(it, next, &r->others) {
        struct other *n = container_of(it, struct other, node);
        if (now_us - n->heard_us > r->o.silence_us)
            other_free(r, n);
        else
            ask_again(r, n);
    }
    presence_leaving(r, &work);
}

void presence_forget_others(struct presence_replica *r)
{
    while (!list_empty(&r->letters))
        drop_letter(r, container_of(r->letters.next, struct letter, node));
    while (!list_empty(&r->others))
        other_free(r, container_of(r->others.next, struct other, node));
}
