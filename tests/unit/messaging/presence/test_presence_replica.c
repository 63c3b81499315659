/* test_presence_replica.c: the replica against what real trackers sent and took, and against itself (T-022 to T-060). */
#include "codec/json/json.h"
#include "messaging/presence/presence_replica.h"
#include "term_text.h"
#include "vectors.h"

#define DATA "tests/data/presence"

enum { EVENTS_MAX = 4096, EVENT_SIZE = 160, SAID_MAX = 4 };

struct world;

/* One node: a replica, and what it has said. */
struct node {
    const char *name;
    struct presence_budget budget;
    struct presence_replica *r;
    char event[EVENTS_MAX][EVENT_SIZE];
    unsigned events;
    struct buf said[SAID_MAX]; /* the last messages to single nodes, the newest first */
    struct world *world;       /* gets them; NULL: nobody */
};

static void event(struct node *n, const char *fmt, ...) PRINTF_LIKE(2, 3);
static void event(struct node *n, const char *fmt, ...)
{
    va_list ap;
    assert_true(n->events < EVENTS_MAX);
    va_start(ap, fmt);
    vsnprintf(n->event[n->events++], EVENT_SIZE, fmt, ap);
    va_end(ap);
}

/* Without quotes. */
static struct slice bare(struct slice json)
{
    return slice_make(json.ptr + 1, json.len - 2);
}

static void describe(const struct presence *p, const char *what, char out[EVENT_SIZE])
{
    struct json_iter it;
    struct slice name, value, ref = SLICE_LIT("\"\""), key = bare(p->key);
    for (json_iter_init(&it, p->meta); json_iter_next(&it, &name, &value);)
        if (json_string_is(name, SLICE_LIT("phx_ref")))
            ref = value;
    ref = bare(ref);
    snprintf(out, EVENT_SIZE, "%s %.*s %.*s %.*s", what, (int)p->topic.len, p->topic.ptr, (int)key.len, key.ptr,
             (int)ref.len, ref.ptr);
}

static void on_changed(void *ctx, struct presence *p, bool joined)
{
    char text[EVENT_SIZE];
    describe(p, joined ? "joins" : "leaves", text);
    event(ctx, "%s", text);
}

static struct slice element(struct slice tuple, uint32_t i)
{
    struct term_reader t = term_reader(tuple);
    struct slice e = SLICE_NONE;
    uint32_t n;
    assert_int_equal(term_read_tuple(&t, &n), BG_OK);
    assert_true(i < n);
    for (; i != UINT32_MAX; i--)
        assert_int_equal(term_skip(&t, &e), BG_OK);
    return e;
}

/* {pub, transfer_req, Ref, Me, {Me, #{Replica => Clock}}} */
static void note_ask(struct node *n, struct slice node, struct slice msg)
{
    struct term_reader t = term_reader(element(element(msg, 4), 1));
    struct slice who;
    int64_t clock;
    uint32_t pairs;
    assert_int_equal(term_read_map(&t, &pairs), BG_OK);
    if (!pairs)
        return;
    assert_int_equal(term_skip(&t, &who), BG_OK);
    assert_int_equal(term_read_int(&t, &clock), BG_OK);
    event(n, "ask %.*s %lld", (int)node.len, node.ptr, (long long)clock);
}

static void world_send(struct world *w, const char *from, struct slice to, struct slice msg);

static void on_send(void *ctx, struct slice node, struct slice msg)
{
    struct node *n = ctx;
    size_t used;
    assert_int_equal(term_check(msg.ptr, msg.len, TERM_DEPTH_DEFAULT, &used, NULL), BG_OK);
    assert_int_equal(used, msg.len);
    buf_fini(&n->said[SAID_MAX - 1]);
    memmove(&n->said[1], &n->said[0], (SAID_MAX - 1) * sizeof(n->said[0]));
    n->said[0] = (struct buf){0};
    buf_add_slice(&n->said[0], msg);
    if (term_is_atom(element(msg, 1), "transfer_req"))
        note_ask(n, node, msg);
    if (n->world)
        world_send(n->world, n->name, node, msg);
}

static struct node *node_new(const char *name, int64_t vsn)
{
    struct node *n = calloc(1, sizeof(*n));
    assert_non_null(n);
    n->name = name;
    n->budget.max_bytes = 1 << 20;
    const struct presence_replica_options o = {.node = slice_str(name), .creation = 7, .vsn = vsn, .silence_us = 45000000,
                                               .budget = &n->budget, .changed = on_changed, .send = on_send, .ctx = n};
    n->r = presence_replica_new(&o);
    assert_non_null(n->r);
    return n;
}

static void node_free(struct node *n)
{
    presence_replica_free(n->r);
    assert_int_equal(n->budget.bytes + n->budget.message_bytes, 0);
    for (unsigned i = 0; i < SAID_MAX; i++)
        buf_fini(&n->said[i]);
    free(n);
}

/* ---- what real nodes sent ------------------------------------------------------------------------------ */

static uint8_t *from_hex(const char *hex, size_t *len)
{
    uint8_t *bytes = malloc(strlen(hex) / 2 + 1);
    unsigned byte;
    *len = 0;
    for (; sscanf(hex, " %2x", &byte) == 1; hex += 2) {
        bytes[(*len)++] = (uint8_t)byte;
        while (*hex == '\n')
            hex++;
    }
    return bytes;
}

/* The message inside {forward_to_local, Topic, Message, Dispatcher}. */
static struct slice message_in(const uint8_t *bytes, size_t len)
{
    size_t used;
    assert_int_equal(bytes[0], TERM_VERSION);
    assert_int_equal(term_check(bytes + 1, len - 1, TERM_DEPTH_DEFAULT, &used, NULL), BG_OK);
    return element(slice_make(bytes + 1, len - 1), 2);
}

static int by_text(const void *a, const void *b)
{
    return strcmp(a, b);
}

static void compare_events(struct node *n, char (*want)[EVENT_SIZE], unsigned count, unsigned line)
{
    qsort(n->event, n->events, EVENT_SIZE, by_text);
    qsort(want, count, EVENT_SIZE, by_text);
    for (unsigned i = 0; i < (count > n->events ? count : n->events); i++)
        if (i >= count || i >= n->events || strcmp(want[i], n->event[i]) != 0)
            fail_msg("the message before line %u: got \"%s\", want \"%s\"", line, i < n->events ? n->event[i] : "",
                     i < count ? want[i] : "");
    n->events = 0;
}

static void receive_hex(struct node *n, const char *hex)
{
    size_t len;
    uint8_t *bytes = from_hex(hex, &len);
    struct slice msg = message_in(bytes, len);
    struct slice who = term_is_atom(element(msg, 1), "transfer_ack") ? element(msg, 3) : element(msg, 2), from;
    struct term_reader t = term_reader(element(who, 0));
    assert_int_equal(term_read_atom(&t, &from), BG_OK);
    assert_int_equal(presence_replica_receive(n->r, from, msg, 0), BG_OK);
    free(bytes);
}

/* "list TOPIC KEY PHX_REF" of all topics that begin with t: and a digit, as those of the random run do. */
static void list_all(struct node *n)
{
    char topic[8], text[EVENT_SIZE];
    for (int i = 0; i < 10; i++) {
        struct slice name = slice_make(topic, (size_t)snprintf(topic, sizeof(topic), "t:%d", i));
        for (struct presence *p = NULL; (p = presence_replica_next(n->r, name, p));) {
            describe(p, "list", text);
            event(n, "%s", text);
        }
    }
}

/* Returns how many messages the file had. */
static unsigned replay(const char *name)
{
    static char want[EVENTS_MAX][EVENT_SIZE];
    struct node *n = node_new("gw1@127.0.0.1", 1);
    char *text = vector_text(DATA, name, ".txt");
    unsigned count = 0, line = 0, messages = 0;
    bool listed = false;
    assert_non_null(text);
    for (char *p = text, *end; p && *p; p = end ? end + 1 : NULL) {
        line++;
        end = strchr(p, '\n');
        if (end)
            *end = '\0';
        if (strncmp(p, "in ", 3) == 0 || (strncmp(p, "list ", 5) == 0 && !listed)) {
            compare_events(n, want, count, line);
            count = 0;
        }
        if (strncmp(p, "in ", 3) == 0) {
            receive_hex(n, p + 3);
            messages++;
        } else if (*p && *p != '#') {
            snprintf(want[count++], EVENT_SIZE, "%s", p);
            listed = listed || strncmp(p, "list ", 5) == 0;
        }
    }
    if (listed)
        list_all(n);
    compare_events(n, want, count, line);
    free(text);
    node_free(n);
    return messages;
}

/* T-050 to T-052, T-300. */
static void two_real_nodes_are_followed(void **state)
{
    (void)state;
    assert_int_equal(replay("replica_script"), 27);
    assert_int_equal(replay("replica_random"), 40);
}

/* ---- what real nodes took ------------------------------------------------------------------------------ */

struct vector {
    uint8_t *bytes;
    struct slice msg;
};

static struct vector vector_of(const char *name)
{
    char *text = vector_text(DATA, name, ".txt");
    size_t len;
    assert_non_null(text);
    struct vector v = {.bytes = from_hex(strstr(text, "\nhex:\n") + 6, &len)};
    v.msg = message_in(v.bytes, len);
    free(text);
    return v;
}

static struct slice field(struct slice map, const char *key)
{
    struct slice value;
    assert_true(term_map_get(map, key, &value));
    return value;
}

static uint64_t clock_of(const struct presence *p)
{
    assert_non_null(p);
    return p->clock;
}

/* Joins as the presence with that clock in #{Tag => {Pid, Topic, Key, Meta}} did. */
static uint64_t join_as(struct node *n, struct slice values, int64_t clock)
{
    struct term_reader t = term_reader(values);
    struct slice tag, value, topic, key;
    uint32_t left;
    assert_int_equal(term_read_map(&t, &left), BG_OK);
    for (; left; left--) {
        int64_t c;
        assert_int_equal(term_skip(&t, &tag) | term_skip(&t, &value), BG_OK);
        struct term_reader of = term_reader(element(tag, 1)), a = term_reader(element(value, 1)),
                           b = term_reader(element(value, 2));
        assert_int_equal(term_read_int(&of, &c) | term_read_binary(&a, &topic) | term_read_binary(&b, &key), BG_OK);
        if (c == clock)
            return clock_of(presence_replica_join(n->r, element(value, 0), topic, key, element(value, 3)));
    }
    fail_msg("no presence with clock %lld", (long long)clock);
    return 0;
}

static uint64_t join(struct node *n, const char *topic, const char *key, unsigned ref)
{
    struct buf meta = {0}, pid = {0};
    char text[64];
    term_put_pid(&pid, &(struct term_pid){slice_str(n->name), 100 + ref, 0, 7});
    snprintf(text, sizeof(text), "%%{phx_ref: \"%016u\"}", ref);
    uint64_t id =
        clock_of(presence_replica_join(n->r, buf_slice(&pid), slice_str(topic), slice_str(key), term_of(&meta, text)));
    buf_fini(&meta);
    buf_fini(&pid);
    return id;
}

static void heartbeat_is(struct node *n, struct slice want, bool whole)
{
    struct buf out = {0};
    assert_true(presence_replica_heartbeat(n->r, &out));
    assert_true(whole ? term_equal(buf_slice(&out), want) : term_equal(element(buf_slice(&out), 3), element(want, 3)));
    buf_fini(&out);
}

/* T-030, T-031, T-033: the same life gives the same deltas as a real tracker's. */
static void deltas_are_those_of_a_real_tracker(void **state)
{
    (void)state;
    struct node *n = node_new("a@127.0.0.1", 1797522821158713);
    struct vector joined = vector_of("t02_heartbeat_join"), updated = vector_of("t03_heartbeat_update"),
                  passed = vector_of("t05_heartbeat_joined_and_left"), left = vector_of("t06_heartbeat_leave");
    struct buf out = {0};
    uint64_t u1 = join_as(n, field(element(joined.msg, 3), "values"), 1);
    heartbeat_is(n, joined.msg, false);
    presence_replica_leave(n->r, u1);
    u1 = join_as(n, field(element(updated.msg, 3), "values"), 3);
    heartbeat_is(n, updated.msg, false);
    presence_replica_leave(n->r, join(n, "room:2", "u1", 1));
    heartbeat_is(n, passed.msg, false);
    assert_int_equal(join(n, "room:1", "u3", 2), 6);
    assert_int_equal(join(n, "room:2", "u3", 3), 7);
    assert_true(presence_replica_heartbeat(n->r, &out));
    presence_replica_leave(n->r, u1);
    heartbeat_is(n, left.msg, false);
    assert_false(presence_replica_has_news(n->r));
    buf_fini(&out);
    free(joined.bytes);
    free(updated.bytes);
    free(passed.bytes);
    free(left.bytes);
    node_free(n);
}

/* {pub, Kind, Ref, ...}: references differ. */
static void same_but_for_its_reference(struct slice got, struct slice want)
{
    for (uint32_t i = 0; i < 5; i++)
        assert_true(i == 2 ? term_kind(element(got, i)) == TERM_REF : term_equal(element(got, i), element(want, i)));
}

static void receive_at(struct node *n, const char *from, struct slice msg, uint64_t now_us)
{
    assert_int_equal(presence_replica_receive(n->r, slice_str(from), msg, now_us), BG_OK);
    while (presence_replica_busy(n->r))
        presence_replica_work(n->r);
    assert_int_equal(n->budget.malformed, 0);
}

static void receive(struct node *n, const char *from, struct slice msg)
{
    receive_at(n, from, msg, 0);
}

/* T-053, T-054, T-056, T-060. */
static void messages_are_those_that_real_nodes_took(void **state)
{
    (void)state;
    struct node *n = node_new("gw1@127.0.0.1", 1797522823735801);
    struct vector first = vector_of("t07_heartbeat_from_gateway"), greeting = vector_of("t07b_greeting_from_gateway"),
                  who = vector_of("t08_who_are_you"), asked = vector_of("t12_transfer_req_from_node"),
                  answer = vector_of("t13_transfer_ack_from_gateway");
    struct slice values = field(element(greeting.msg, 3), "values");
    presence_replica_greet(n->r, SLICE_LIT("b@127.0.0.1"));
    same_but_for_its_reference(buf_slice(&n->said[1]), who.msg);
    assert_true(term_is_atom(element(buf_slice(&n->said[0]), 3), "empty"));
    assert_int_equal(join_as(n, values, 1), 1);
    heartbeat_is(n, first.msg, true);
    assert_int_equal(join_as(n, values, 2), 2);
    presence_replica_greet(n->r, SLICE_LIT("b@127.0.0.1"));
    assert_true(term_equal(buf_slice(&n->said[0]), greeting.msg));
    receive(n, "b@127.0.0.1", asked.msg);
    assert_true(term_equal(buf_slice(&n->said[0]), answer.msg));
    struct vector *const all[] = {&first, &greeting, &who, &asked, &answer};
    for (size_t i = 0; i < ARRAY_SIZE(all); i++)
        free(all[i]->bytes);
    node_free(n);
}

/* T-051: a question names what is known already. T-058. */
static void gaps_are_asked_for(void **state)
{
    (void)state;
    static const char *const heard[] = {"t02_heartbeat_join", "t03_heartbeat_update", "t05_heartbeat_joined_and_left",
                                        "t06_heartbeat_leave"};
    struct node *n = node_new("gw1@127.0.0.1", 1797522823735801), *b = node_new("b@127.0.0.1", 1797522822599044);
    struct vector ask = vector_of("t10_transfer_req"), bye = vector_of("t14_permdown");
    struct buf out = {0};
    for (size_t i = 0; i < ARRAY_SIZE(heard); i++) {
        struct vector v = vector_of(heard[i]);
        receive(n, "a@127.0.0.1", v.msg);
        free(v.bytes);
    }
    same_but_for_its_reference(buf_slice(&n->said[0]), ask.msg);
    presence_replica_goodbye(b->r, &out);
    assert_true(term_equal(buf_slice(&out), bye.msg));
    buf_fini(&out);
    free(ask.bytes);
    free(bye.bytes);
    node_free(b);
    node_free(n);
}

/* ---- limits -------------------------------------------------------------------------------------------- */

static unsigned count(const struct node *n, const char *topic)
{
    unsigned found = 0;
    for (struct presence *p = NULL; (p = presence_replica_next(n->r, slice_str(topic), p));)
        found++;
    return found;
}

static void heartbeat(struct node *from, struct node *to, uint64_t now_us)
{
    struct buf out = {0};
    size_t used;
    assert_true(presence_replica_heartbeat(from->r, &out));
    assert_int_equal(term_check(out.data, out.len, TERM_DEPTH_DEFAULT, &used, NULL), BG_OK);
    if (to)
        receive_at(to, from->name, buf_slice(&out), now_us);
    buf_fini(&out);
}

/* What the last message said goes to the other. */
static void hand_over(struct node *from, struct node *to)
{
    struct slice msg = buf_slice(&from->said[0]);
    struct buf copy = {0};
    buf_add_slice(&copy, msg);
    receive(to, from->name, buf_slice(&copy));
    buf_fini(&copy);
}

/* T-057. */
static void a_message_has_a_thousand_changes(void **state)
{
    (void)state;
    enum { MANY = 2500 };
    struct node *a = node_new("a@h", 1), *b = node_new("b@h", 1);
    uint64_t id[MANY];
    unsigned after[] = {1000, 2000, 2500, 1500, 500, 0};
    a->budget.max_bytes = b->budget.max_bytes = 1 << 24;
    for (unsigned i = 0; i < MANY; i++) {
        id[i] = join(a, "t", "k", i);
        a->events = 0;
    }
    for (unsigned i = 0; i < ARRAY_SIZE(after); i++) {
        for (unsigned k = 0; i == 3 && k < MANY; k++) {
            presence_replica_leave(a->r, id[k]);
            a->events = 0;
        }
        assert_true(presence_replica_has_news(a->r));
        heartbeat(a, b, 0);
        assert_int_equal(count(b, "t"), after[i]);
        b->events = 0;
    }
    assert_false(presence_replica_has_news(a->r));
    node_free(a);
    node_free(b);
}

/* Large messages are taken in piece by piece, in the order in which they came. */
static void no_piece_is_long(void **state)
{
    (void)state;
    enum { MANY = 5000 };
    struct node *a = node_new("a@h", 1), *b = node_new("b@h", 1);
    struct buf greeting = {0}, news = {0};
    a->budget.max_bytes = b->budget.max_bytes = 1 << 24;
    for (unsigned i = 0; i < MANY; i++) {
        join(a, "t", "k", i);
        a->events = 0;
    }
    presence_replica_greet(a->r, SLICE_LIT("b@h"));
    buf_add_slice(&greeting, buf_slice(&a->said[0]));
    for (unsigned i = 0; i < MANY / PRESENCE_CHANGES_MAX; i++)
        assert_true(presence_replica_heartbeat(a->r, &news));
    presence_replica_leave(a->r, 1);
    assert_true(presence_replica_heartbeat(a->r, &news));
    assert_int_equal(presence_replica_receive(b->r, SLICE_LIT("a@h"), buf_slice(&greeting), 0), BG_OK);
    assert_int_equal(presence_replica_receive(b->r, SLICE_LIT("a@h"), buf_slice(&news), 0), BG_OK);
    unsigned turns = 0, most = 0;
    for (; presence_replica_busy(b->r); turns++, b->events = 0) {
        presence_replica_work(b->r);
        most = b->events > most ? b->events : most;
    }
    assert_in_range(turns, 10, 50);
    assert_in_range(most, 900, 1000);
    assert_int_equal(count(b, "t"), MANY - 1);
    presence_replica_look(b->r, 45000001);
    assert_int_equal(b->events, 1000);
    assert_true(presence_replica_busy(b->r));
    buf_fini(&greeting);
    buf_fini(&news);
    node_free(a);
    node_free(b);
}

/* T-004: so that they can be told as one. */
static void those_with_one_key_stand_together(void **state)
{
    (void)state;
    enum { MANY = 60, KEYS = 7 };
    struct node *n = node_new("a@h", 1);
    uint64_t id[MANY];
    char key[8];
    for (unsigned i = 0; i < MANY; i++) {
        snprintf(key, sizeof(key), "k%u", i * 5 % KEYS);
        id[i] = join(n, "t", key, i);
    }
    for (unsigned i = 0; i < MANY; i++) {
        unsigned groups = 0, keys = 0;
        bool left[KEYS] = {false};
        struct slice last = SLICE_NONE;
        for (struct presence *p = NULL; (p = presence_replica_next(n->r, SLICE_LIT("t"), p)); last = p->key)
            groups += !slice_eq(last, p->key);
        for (unsigned k = i; k < MANY; k++)
            left[k * 11 % MANY * 5 % KEYS] = true;
        for (unsigned k = 0; k < KEYS; k++)
            keys += left[k];
        assert_int_equal(groups, keys);
        presence_replica_leave(n->r, id[i * 11 % MANY]);
    }
    assert_int_equal(count(n, "t"), 0);
    node_free(n);
}

/* Whoever has no room is not shown, until there is some. */
static void memory_is_bounded(void **state)
{
    (void)state;
    enum { MANY = 100 };
    struct node *a = node_new("a@h", 1), *b = node_new("b@h", 1);
    uint64_t id[MANY];
    b->budget.max_bytes = 10000;
    for (unsigned i = 0; i < MANY; i++)
        id[i] = join(a, "t", "k", i);
    heartbeat(a, b, 0);
    unsigned room = count(b, "t");
    assert_in_range(room, 10, MANY / 2);
    assert_int_equal(b->budget.refused, MANY - room);
    assert_true(b->budget.bytes <= b->budget.max_bytes);
    for (unsigned i = 0; i < MANY - room / 2; i++)
        presence_replica_leave(a->r, id[i]);
    heartbeat(a, b, 0);
    assert_int_equal(count(b, "t"), 0);
    presence_replica_look(b->r, 0);
    assert_string_equal(b->event[b->events - 1], "ask a@h 0");
    hand_over(b, a);
    hand_over(a, b);
    assert_int_equal(count(b, "t"), room / 2);
    node_free(a);
    node_free(b);
}

/* T-063. */
static void a_message_above_the_limit_shows_those_who_fit(void **state)
{
    (void)state;
    enum { MANY = 3000 };
    struct node *a = node_new("a@h", 1), *b = node_new("b@h", 1);
    b->budget.max_bytes = 20000;
    for (unsigned i = 0; i < MANY; i++)
        join(a, "t", "k", i);
    heartbeat(a, b, 0);
    assert_in_range(count(b, "t"), 10, 200);
    assert_int_equal(b->budget.refused, PRESENCE_CHANGES_MAX - count(b, "t"));
    node_free(a);
    node_free(b);
}

/* The message that makes room needs some itself. */
static void a_full_replica_hears_who_has_left(void **state)
{
    (void)state;
    enum { MANY = 3000, STAY = 1000 };
    struct node *a = node_new("a@h", 1), *b = node_new("b@h", 1);
    for (unsigned i = 0; i < MANY; i++)
        join(a, "t", "k", i);
    while (presence_replica_has_news(a->r))
        heartbeat(a, b, 0);
    b->budget.max_bytes = b->budget.bytes;
    a->events = b->events = 0;
    for (unsigned i = STAY; i < MANY; i++)
        presence_replica_leave(a->r, i + 1);
    presence_replica_greet(a->r, SLICE_LIT("b@h"));
    hand_over(a, b);
    assert_int_equal(count(b, "t"), STAY);
    node_free(a);
    node_free(b);
}

/* T-025: clients know them by phx_ref, so a leave that came late would take them away again. */
static void those_of_a_silent_node_leave_before_they_are_back(void **state)
{
    (void)state;
    enum { MANY = 1500 };
    struct node *a = node_new("a@h", 1), *b = node_new("b@h", 1);
    for (unsigned i = 0; i < MANY; i++)
        join(a, "t", "k", i);
    while (presence_replica_has_news(a->r))
        heartbeat(a, b, 0);
    for (unsigned i = 1; i < MANY; i++)
        presence_replica_leave(a->r, i);
    presence_replica_look(b->r, 45000001);
    presence_replica_greet(a->r, SLICE_LIT("b@h"));
    hand_over(a, b);
    assert_int_equal(count(b, "t"), 1);
    assert_memory_equal(b->event[b->events - 1], "joins", 5);
    node_free(a);
    node_free(b);
}

/* T-303: Elixir nodes send one every 16.5 seconds. */
static void a_lost_heartbeat_makes_nobody_leave(void **state)
{
    (void)state;
    struct node *a = node_new("a@h", 1), *b = node_new("b@h", 1);
    join(a, "t", "old", 1);
    heartbeat(a, b, 0);
    join(a, "t", "new", 2);
    heartbeat(a, NULL, 16500000);
    b->events = 0;
    presence_replica_look(b->r, 33000000);
    heartbeat(a, b, 33000000);
    hand_over(b, a);
    hand_over(a, b);
    assert_int_equal(b->events, 2);
    assert_string_equal(b->event[0], "ask a@h 1");
    assert_string_equal(b->event[1], "joins t new 0000000000000002");
    node_free(a);
    node_free(b);
}

/* T-022, T-025, T-305. */
static void nodes_go_and_come_back(void **state)
{
    (void)state;
    struct node *a = node_new("a@h", 1), *b = node_new("b@h", 1), *again = node_new("a@h", 2);
    assert_int_equal(join(a, "t", "old", 1), 1);
    heartbeat(a, b, 1000000);
    presence_replica_look(b->r, 46000000);
    assert_int_equal(count(b, "t"), 1);
    presence_replica_look(b->r, 46000001);
    assert_int_equal(count(b, "t"), 0);
    heartbeat(a, b, 47000000);
    hand_over(b, a);
    hand_over(a, b);
    assert_int_equal(count(b, "t"), 1);
    assert_int_equal(join(again, "t", "new", 2), 1);
    b->events = 0;
    heartbeat(again, b, 48000000);
    assert_int_equal(b->events, 2);
    assert_string_equal(b->event[0], "leaves t old 0000000000000001");
    assert_string_equal(b->event[1], "joins t new 0000000000000002");
    node_free(a);
    node_free(b);
    node_free(again);
}

/* T-052. */
static void old_answers_are_passed_over(void **state)
{
    (void)state;
    struct node *a = node_new("a@h", 1), *b = node_new("b@h", 1);
    join(a, "t", "u1", 1);
    heartbeat(a, NULL, 0);
    join(a, "t", "u2", 2);
    heartbeat(a, b, 0);
    receive(a, b->name, buf_slice(&b->said[1])); /* b has asked, and then told its own. */
    assert_true(term_is_atom(element(buf_slice(&a->said[0]), 1), "transfer_ack"));
    hand_over(a, b);
    assert_int_equal(count(b, "t"), 2);
    join(a, "t", "u3", 3);
    heartbeat(a, b, 0);
    hand_over(a, b);
    assert_int_equal(count(b, "t"), 3);
    node_free(a);
    node_free(b);
}

/* T-050: and what is malformed changes nothing. */
static void nobody_speaks_for_others(void **state)
{
    (void)state;
    struct node *n = node_new("gw@h", 1);
    struct vector v = vector_of("t02_heartbeat_join");
    static const char *const wrong[] = {
        ":pub", "{:pub, :heartbeat}", "{:pub, :hello, {:\"a@h\", 1}, :empty, {{:\"a@h\", 1}, %{}}}",
        "{:pub, :heartbeat, {:\"a@h\", 1}, %{}, {{:\"a@h\", 1}, %{}}}",
        "{:pub, :heartbeat, {:\"a@h\", 1}, :empty, {{:\"a@h\", 1}, %{{:\"a@h\", 1} => -1}}}",
        "{:pub, :heartbeat, {:\"a@h\", \"1\"}, :empty, {{:\"a@h\", 1}, %{}}}",
        "{:pub, :transfer_req, 5, {:\"a@h\", 1}, {{:\"a@h\", 1}, %{}}}", "{:pub, :graceful_permdown, :\"a@h\"}"};
    struct buf b = {0};
    assert_int_equal(presence_replica_receive(n->r, SLICE_LIT("b@127.0.0.1"), v.msg, 0), BG_EINVAL);
    for (size_t i = 0; i < ARRAY_SIZE(wrong); i++)
        assert_int_equal(presence_replica_receive(n->r, SLICE_LIT("a@h"), term_of(&b, wrong[i]), 0), BG_EINVAL);
    assert_int_equal(n->events, 0);
    buf_fini(&b);
    free(v.bytes);
    node_free(n);
}

static void put(struct buf *b, const char *text)
{
    text_term(&text, b);
}

#define OWN_TAG "{{:\"a@h\", 1}, 1}"

/* A heartbeat of a@h with one presence in topic t. */
static void put_joined(struct buf *b, const char *tag, const char *key, const char *meta)
{
    term_put_tuple(b, 5);
    put(b, ":pub");
    put(b, ":heartbeat");
    put(b, "{:\"a@h\", 1}");
    term_put_map(b, 5);
    put(b, ":__struct__");
    put(b, "Phoenix.Tracker.State");
    put(b, ":clouds");
    put(b, "%{}");
    put(b, ":context");
    put(b, "%{}");
    put(b, ":range");
    put(b, "{%{{:\"a@h\", 1} => 0}, %{{:\"a@h\", 1} => 1}}");
    put(b, ":values");
    term_put_map(b, 1);
    put(b, tag);
    term_put_tuple(b, 4);
    term_put_pid(b, &(struct term_pid){SLICE_LIT("a@h"), 1, 0, 1});
    put(b, "\"t\"");
    put(b, key);
    put(b, meta);
    put(b, "{{:\"a@h\", 1}, %{{:\"a@h\", 1} => 1}}");
}

/* T-050 */
static void what_a_node_says_of_another_node_or_life_is_passed_over(void **state)
{
    static const char *const tags[] = {"{{:\"a@h\", 2}, 1}", "{{:\"a@h2\", 1}, 1}", OWN_TAG};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(tags); i++) {
        struct node *n = node_new("gw@h", 1);
        struct buf b = {0};
        put_joined(&b, tags[i], "\"u\"", "%{phx_ref: \"r\"}");
        receive(n, "a@h", buf_slice(&b));
        assert_int_equal(count(n, "t"), strcmp(tags[i], OWN_TAG) == 0);
        buf_fini(&b);
        node_free(n);
    }
}

/* T-022, T-058 */
static void a_goodbye_takes_only_those_of_that_node_and_life(void **state)
{
    struct node *senders[] = {node_new("a@h", 1), node_new("a@h2", 2), node_new("a@h", 2)};
    struct node *gateway = node_new("gw@h", 1);
    struct buf goodbye = {0};
    (void)state;
    join(senders[2], "t", "u", 1);
    heartbeat(senders[2], gateway, 0);
    for (size_t i = 0; i < ARRAY_SIZE(senders); i++) {
        presence_replica_goodbye(senders[i]->r, &goodbye);
        receive(gateway, senders[i]->name, buf_slice(&goodbye));
        assert_int_equal(count(gateway, "t"), i < 2);
        node_free(senders[i]);
    }
    buf_fini(&goodbye);
    node_free(gateway);
}

/* T-003, T-004: and a meta that is no JSON is told by its reference. */
static void keys_and_metas_are_told_as_json(void **state)
{
    (void)state;
    static const char *const cases[][3] = {
        {"\"u1\"", "%{phx_ref: \"r\", a: [1, nil]}", "\"u1\" {\"phx_ref\":\"r\",\"a\":[1,null]}"},
        {"17", "%{phx_ref: \"r\"}", "\"17\" {\"phx_ref\":\"r\"}"},
        {":admin", "%{phx_ref: \"r\", a: {1}}", "\"admin\" {\"phx_ref\":\"r\"}"},
        {"{1}", "%{phx_ref: \"r\"}", ""},
        {"\"u1\"", "%{}", ""}};
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct node *n = node_new("gw@h", 1);
        struct buf msg = {0};
        char text[128] = "";
        put_joined(&msg, OWN_TAG, cases[i][0], cases[i][1]);
        receive(n, "a@h", buf_slice(&msg));
        const struct presence *p = presence_replica_next(n->r, SLICE_LIT("t"), NULL);
        if (p)
            snprintf(text, sizeof(text), "%.*s %.*s", (int)p->key.len, p->key.ptr, (int)p->meta.len, p->meta.ptr);
        assert_string_equal(text, cases[i][2]);
        buf_fini(&msg);
        node_free(n);
    }
}

/* ---- three of them ------------------------------------------------------------------------------------- */

enum { NODES = 3, MAIL_MAX = 256, LIVE_MAX = 64 };

struct mail {
    unsigned from, to;
    struct buf msg;
};

/* Nodes that speak with each other over lines that lose things. Nobody is told of losses. */
struct world {
    struct node *node[NODES];
    uint64_t live[NODES][LIVE_MAX];
    unsigned lives[NODES];
    struct mail mail[MAIL_MAX];
    unsigned mails;
    unsigned lose; /* of a hundred messages */
    uint32_t seed;
    uint64_t now_us;
};

static const char *const world_names[NODES] = {"a@h", "b@h", "c@h"};

static unsigned roll(struct world *w, unsigned n)
{
    w->seed = w->seed * 1103515245 + 12345;
    return (w->seed >> 16) % n;
}

static unsigned world_index(struct slice name)
{
    unsigned i = 0;
    while (!slice_is(name, world_names[i]))
        i++;
    return i;
}

static void world_send(struct world *w, const char *from, struct slice to, struct slice msg)
{
    if (roll(w, 100) < w->lose)
        return;
    assert_true(w->mails < MAIL_MAX);
    struct mail *m = &w->mail[w->mails++];
    *m = (struct mail){.from = world_index(slice_str(from)), .to = world_index(to)};
    buf_add_slice(&m->msg, msg);
}

static void world_deliver(struct world *w)
{
    while (w->mails) {
        struct mail m = w->mail[0];
        memmove(&w->mail[0], &w->mail[1], --w->mails * sizeof(m));
        struct node *n = w->node[m.to];
        n->events = 0;
        assert_int_equal(presence_replica_receive(n->r, slice_str(world_names[m.from]), buf_slice(&m.msg), w->now_us), BG_OK);
        buf_fini(&m.msg);
    }
}

static void world_beat(struct world *w, unsigned i)
{
    struct buf out = {0};
    assert_true(presence_replica_heartbeat(w->node[i]->r, &out));
    for (unsigned to = 0; to < NODES; to++)
        if (to != i)
            world_send(w, world_names[i], slice_str(world_names[to]), buf_slice(&out));
    buf_fini(&out);
}

static void world_start(struct world *w, unsigned i, int64_t vsn)
{
    if (w->node[i])
        node_free(w->node[i]);
    w->node[i] = node_new(world_names[i], vsn);
    w->node[i]->world = w;
    w->lives[i] = 0;
    for (unsigned to = 0; to < NODES; to++)
        if (to != i && w->node[to]) {
            presence_replica_greet(w->node[i]->r, slice_str(world_names[to]));
            presence_replica_greet(w->node[to]->r, slice_str(world_names[i]));
        }
}

static void world_step(struct world *w, unsigned step)
{
    static const char *const topics[] = {"t:1", "t:2", "t:3"};
    unsigned i = roll(w, NODES), what = roll(w, 100);
    w->node[i]->events = 0;
    if (what < 40 && w->lives[i] < LIVE_MAX) {
        w->live[i][w->lives[i]++] = join(w->node[i], topics[roll(w, 3)], "u", step);
    } else if (what < 70 && w->lives[i]) {
        unsigned who = roll(w, w->lives[i]);
        presence_replica_leave(w->node[i]->r, w->live[i][who]);
        w->live[i][who] = w->live[i][--w->lives[i]];
    } else if (what < 98) {
        world_beat(w, i);
    } else {
        world_start(w, i, step + 10);
    }
    world_deliver(w);
}

/* T-059. */
static void all_agree_in_the_end(void **state)
{
    (void)state;
    static struct world w;
    for (uint32_t seed = 1; seed <= 200; seed++) {
        w = (struct world){.seed = seed, .lose = seed % 3 * 20};
        for (unsigned i = 0; i < NODES; i++)
            world_start(&w, i, i + 1);
        for (unsigned step = 1; step <= 300; step++)
            world_step(&w, step);
        w.lose = 0;
        for (unsigned round = 0; round < 2 * NODES; round++) {
            world_beat(&w, round % NODES);
            world_deliver(&w);
        }
        unsigned all = w.lives[0] + w.lives[1] + w.lives[2];
        for (unsigned i = 0; i < NODES; i++) {
            w.node[i]->events = 0;
            list_all(w.node[i]);
            if (w.node[i]->events != all)
                fail_msg("seed %u: %s lists %u of %u", seed, world_names[i], w.node[i]->events, all);
        }
        for (unsigned i = 1; i < NODES; i++)
            compare_events(w.node[i], w.node[0]->event, all, seed);
        for (unsigned i = 0; i < NODES; i++)
            node_free(w.node[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_real_nodes_are_followed),
        cmocka_unit_test(deltas_are_those_of_a_real_tracker),
        cmocka_unit_test(messages_are_those_that_real_nodes_took),
        cmocka_unit_test(gaps_are_asked_for),
        cmocka_unit_test(a_message_has_a_thousand_changes),
        cmocka_unit_test(no_piece_is_long),
        cmocka_unit_test(those_with_one_key_stand_together),
        cmocka_unit_test(memory_is_bounded),
        cmocka_unit_test(a_message_above_the_limit_shows_those_who_fit),
        cmocka_unit_test(a_full_replica_hears_who_has_left),
        cmocka_unit_test(those_of_a_silent_node_leave_before_they_are_back),
        cmocka_unit_test(a_lost_heartbeat_makes_nobody_leave),
        cmocka_unit_test(nodes_go_and_come_back),
        cmocka_unit_test(old_answers_are_passed_over),
        cmocka_unit_test(nobody_speaks_for_others),
        cmocka_unit_test(keys_and_metas_are_told_as_json),
        cmocka_unit_test(all_agree_in_the_end),
        cmocka_unit_test(what_a_node_says_of_another_node_or_life_is_passed_over),
        cmocka_unit_test(a_goodbye_takes_only_those_of_that_node_and_life),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
