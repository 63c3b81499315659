/*
 * test_presence_room.c: what the clients of one topic believe about who is there, while people come and go and the application
 * is slow (T-001, T-002, T-006). Clients take each message as it comes, by the rules of phoenix.js.
 */
#include "c_src/messaging/presence/presence_internal.h"
#include "codec/json/json.h"
#include "codec/term/term_pairs.h"
#include "base/log.h"
#include "term_text.h"

#define TOPIC SLICE_LIT("room:1")

enum { PEOPLE = 2500, CLIENTS = 8, NODES = 2 };

struct client {
    struct member member;
    unsigned states;
    unsigned plain;       /* entries that came without what fetch/2 adds */
    unsigned whole;       /* the others */
    uint8_t sees[PEOPLE]; /* metas of each */
    bool named[PEOPLE];   /* whether any message has had that key, also as a leave */
};

static struct {
    struct timers timers;
    struct metrics metrics;
    struct client_bufs bufs;
    struct fanout fanout;
    struct presence_settings settings;
    struct presences ps;
    struct tracker tracker;
    struct shard shard;
    struct tracker_node nodes[NODES];
    struct client clients[CLIENTS];
    uint64_t there[PEOPLE]; /* the clock of each one's join; 0: he is not there */
    bool hides_first;       /* whether fetch/2 leaves out the key 0 */
    struct {
        struct slice node;
        struct buf args;
        call_done_fn *done; /* NULL: nothing is being asked */
        void *owner;
    } call;
} w;

/* ---- clients ------------------------------------------------------------------------------------------- */

struct fanout *edge_fanout(struct edge *ed)
{
    (void)ed;
    return &w.fanout;
}

static unsigned occurrences(struct slice text, const char *word)
{
    unsigned n = 0;
    for (size_t i = 0, len = strlen(word); i + len <= text.len; i++)
        n += memcmp(text.ptr + i, word, len) == 0;
    return n;
}

static void take(struct client *c, struct slice entries, bool joined)
{
    struct json_iter it;
    struct slice key, entry;
    for (json_iter_init(&it, entries); json_iter_next(&it, &key, &entry);) {
        c->sees[strtoul(key.ptr + 1, NULL, 10)] = joined ? (uint8_t)occurrences(entry, "phx_ref") : 0;
        c->named[strtoul(key.ptr + 1, NULL, 10)] = true;
        c->plain += joined && !occurrences(entry, "user");
        c->whole += joined && occurrences(entry, "user");
    }
}

static void hear(struct client *c, const struct message *m)
{
    struct json_iter it;
    struct slice key, entries;
    if (slice_is(m->event, "presence_state")) {
        c->states++;
        memset(c->sees, 0, sizeof(c->sees));
        take(c, m->payload, true);
        return;
    }
    for (json_iter_init(&it, m->payload); json_iter_next(&it, &key, &entries);)
        take(c, entries, json_string_is(key, SLICE_LIT("joins")));
}

static void deliver(void *ctx, const struct member *m, struct message *first, const struct message *last)
{
    (void)ctx;
    for (struct message *msg = first; msg; msg = msg == last ? NULL : msg->next)
        if (member_gets(m, msg))
            hear(&w.clients[m->channel], msg);
}

static struct client *enter(unsigned i)
{
    w.clients[i] = (struct client){0};
    room_enter(room_of(&w.tracker, TOPIC), &w.clients[i].member, i);
    return &w.clients[i];
}

static void leave(struct client *c)
{
    if (c->member.of)
        room_leave(room_find(&w.tracker, TOPIC), &c->member);
}

static void sees_everybody(const struct client *c)
{
    for (unsigned i = 0; i < PEOPLE; i++)
        if (c->sees[i] != (w.there[i] != 0))
            fail_msg("client %td has %u metas of %u", c - w.clients, c->sees[i], i);
}

/* ---- people -------------------------------------------------------------------------------------------- */

static void on_changed(void *ctx, struct presence *p, bool joined)
{
    struct room *r = room_find(ctx, p->topic);
    if (r)
        room_changed(r, p, joined);
}

/* Each has the same phx_ref whenever he comes, as those of a node that was silent for a while. */
static void come_or_go(unsigned i)
{
    struct buf meta = {0}, pid = {0};
    char key[16];
    if (w.there[i]) {
        presence_replica_leave(w.shard.replica, w.there[i]);
        w.there[i] = 0;
        return;
    }
    snprintf(key, sizeof(key), "%u", i);
    term_put_pid(&pid, &(struct term_pid){SLICE_LIT("gw@h"), i, 1, 1});
    struct slice ref = term_of(&meta, "%{phx_ref: \"r\"}");
    w.there[i] = presence_replica_join(w.shard.replica, buf_slice(&pid), TOPIC, slice_str(key), ref)->clock;
    buf_fini(&meta);
    buf_fini(&pid);
}

/* ---- the application ----------------------------------------------------------------------------------- */

static struct buf *call_begin(void *ctx, struct slice node, struct slice module, struct slice function, uint32_t nargs,
                              enum call_outcome *why)
{
    (void)ctx;
    (void)module;
    (void)why;
    assert_true(slice_is(function, "fetch") && nargs == 2 && !w.call.done);
    w.call.node = node;
    buf_reset(&w.call.args);
    return &w.call.args;
}

static handle_t call_commit(void *ctx, uint64_t timeout_us, call_done_fn *done, void *owner, uint64_t tag)
{
    (void)ctx;
    (void)timeout_us;
    (void)tag;
    w.call.done = done;
    w.call.owner = owner;
    return 1;
}

static void call_cancel(void *ctx, handle_t call)
{
    (void)ctx;
    (void)call;
    w.call.done = NULL;
}

/* If it is being asked. */
static void answer(enum call_outcome outcome)
{
    call_done_fn *done = w.call.done;
    struct term_reader t = term_reader(buf_slice(&w.call.args));
    struct buf value = {0};
    struct slice key, skipped;
    uint32_t n = 0;
    if (!done)
        return;
    assert_true(term_skip(&t, &skipped) == BG_OK && term_read_map(&t, &n) == BG_OK);
    assert_in_range(n, 1, 1000);
    struct term_list_mark entries = term_map_open(&value);
    while (term_skip(&t, &key) == BG_OK && term_skip(&t, &skipped) == BG_OK) {
        if (w.hides_first && slice_eq(key, SLICE_LIT("m\0\0\0\0010")))
            continue;
        entries.count++;
        term_put_raw(&value, key);
        term_put_map(&value, 1);
        term_put_atom(&value, "user");
        term_put_raw(&value, key);
    }
    term_map_close(&value, &entries);
    w.call.done = NULL;
    done(w.call.owner, 0, outcome, buf_slice(&value));
    buf_fini(&value);
}

/* ---- cases --------------------------------------------------------------------------------------------- */

static void turns(unsigned n)
{
    while (n--)
        timers_run(&w.timers, w.timers.now_us + 10000, 0);
}

static void settle(void)
{
    for (int i = 0; i < 50; i++) {
        turns(10);
        answer(CALL_RETURN);
    }
}

static int setup(void **state)
{
    (void)state;
    memset(&w, 0, sizeof(w));
    log_set_level(LOG_ERROR);
    timers_init(&w.timers, 1000);
    client_bufs_init(&w.bufs, &w.timers, &w.metrics, 1 << 24);
    fanout_init(&w.fanout, &w.timers, &w.metrics, &w.bufs, deliver, NULL);
    w.settings.fetch = TOGGLE_ON;
    w.ps.o = (struct presences_options){
        .timers = &w.timers, .metrics = &w.metrics, .call = {.begin = call_begin, .commit = call_commit, .cancel = call_cancel}};
    static const struct node_identity self = {.name = "gw@h"};
    w.ps.o.self = &self;
    w.ps.budget.max_bytes = 1 << 26;
    rooms_init(&w.ps);
    w.tracker = (struct tracker){.of = &w.ps, .settings = &w.settings, .shards = &w.shard, .shards_count = 1};
    map_init(&w.tracker.rooms);
    list_init(&w.tracker.nodes);
    for (unsigned i = 0; i < NODES; i++) {
        w.nodes[i] = (struct tracker_node){.has_module = true, .name = slice_str(i ? "b@h" : "a@h")};
        list_append(&w.tracker.nodes, &w.nodes[i].node);
    }
    const struct presence_replica_options o = {
        .node = SLICE_LIT("gw@h"), .vsn = 1, .budget = &w.ps.budget, .changed = on_changed, .ctx = &w.tracker};
    w.shard.replica = presence_replica_new(&o);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    for (unsigned i = 0; i < CLIENTS; i++)
        leave(&w.clients[i]);
    presence_replica_free(w.shard.replica);
    assert_int_equal(w.ps.budget.bytes + w.bufs.kept.used + w.tracker.rooms.count, 0);
    rooms_fini(&w.ps);
    fanout_fini(&w.fanout);
    client_bufs_fini(&w.bufs);
    timers_fini(&w.timers);
    map_fini(&w.tracker.rooms);
    buf_fini(&w.call.args);
    return 0;
}

static void clients_are_told_although_somebody_comes_during_each_fetch(void **state)
{
    (void)state;
    const struct client *c = enter(0);
    come_or_go(0);
    for (unsigned i = 1; i < 10; i++) {
        turns(20);
        come_or_go(i);
        answer(CALL_RETURN);
    }
    assert_int_equal(c->states, 1);
    assert_int_equal(c->sees[7], 1);
    assert_int_equal(c->plain, 0);
}

/* phoenix.js takes the joins of a diff first, then the leaves. */
static void who_goes_and_is_back_at_once_is_there(void **state)
{
    (void)state;
    const struct client *c = enter(0);
    come_or_go(0);
    settle();
    come_or_go(0);
    come_or_go(0);
    settle();
    sees_everybody(c);
}

static void those_who_enter_together_share_one_state(void **state)
{
    (void)state;
    for (unsigned i = 0; i < PEOPLE; i++)
        come_or_go(i);
    for (unsigned i = 0; i < CLIENTS; i++)
        enter(i);
    settle();
    assert_int_equal(w.metrics.value[METRIC_BROADCASTS], 1);
    for (const struct client *c = w.clients; c < w.clients + CLIENTS; c++) {
        sees_everybody(c);
        assert_int_equal(c->plain, 0);
    }
}

static void a_client_that_leaves_during_a_fetch_costs_the_next_nothing(void **state)
{
    (void)state;
    come_or_go(0);
    struct client *c = enter(0);
    turns(9);
    leave(c);
    c = enter(0);
    settle();
    sees_everybody(c);
    assert_int_equal(c->plain, 0);
}

static void after_a_node_that_hangs_the_next_is_asked(void **state)
{
    (void)state;
    come_or_go(0);
    const struct client *first = enter(0);
    turns(9);
    assert_slice_is(w.call.node, "a@h");
    answer(CALL_TIMEOUT);
    turns(9);
    assert_int_equal(first->states, 1);
    assert_int_equal(first->sees[0], 0);
    settle();
    assert_slice_is(w.call.node, "b@h");
    sees_everybody(first);
    assert_int_equal(first->plain, 0);
}

static void set_module(bool is_running)
{
    for (unsigned i = 0; i < NODES; i++) {
        w.nodes[i].answered = true;
        w.nodes[i].has_module = is_running;
    }
}

/* T-8700 */
static void nobody_new_is_shown_while_no_node_can_be_asked(void **state)
{
    (void)state;
    set_module(false);
    const struct client *c = enter(0);
    come_or_go(0);
    settle();
    assert_int_equal(c->states, 1);
    assert_int_equal(c->sees[0], 0);
    set_module(true);
    settle();
    sees_everybody(c);
    assert_int_equal(c->plain, 0);
}

/* T-8700: a node that brings the module may change the number of shards, so that all presences are new. */
static void nobody_is_shown_when_the_first_node_fails_at_once(void **state)
{
    (void)state;
    const struct client *c = enter(0);
    settle();
    come_or_go(0);
    room_renew(room_find(&w.tracker, TOPIC));
    room_enrich(room_find(&w.tracker, TOPIC));
    turns(9);
    answer(CALL_NODEDOWN);
    turns(9);
    assert_int_equal(c->states, 2);
    assert_int_equal(c->sees[0], 0);
}

/* T-006 */
static void whom_fetch_hides_is_named_neither_after_a_failure_nor_at_the_leave(void **state)
{
    (void)state;
    w.hides_first = true;
    const struct client *early = enter(0);
    settle();
    come_or_go(0);
    come_or_go(10);
    settle();
    const struct client *late = enter(1);
    turns(9);
    answer(CALL_TIMEOUT);
    turns(9);
    assert_int_equal(late->states, 1);
    settle();
    come_or_go(0);
    settle();
    assert_true(early->sees[10] && late->sees[10]);
    assert_false(early->named[0] || late->named[0]);
}

/* T-006 */
static void whom_fetch_begins_to_hide_leaves_and_is_not_named_to_the_newcomer(void **state)
{
    (void)state;
    come_or_go(0);
    const struct client *early = enter(0);
    settle();
    assert_true(early->sees[0]);
    w.hides_first = true;
    const struct client *late = enter(1);
    settle();
    assert_false(early->sees[0]);
    assert_false(late->named[0]);
}

static void something_happens(unsigned *seed)
{
    enum { FEW = 12, TOO_MANY = 10001 };
    unsigned what = (unsigned)rand_r(seed) % 1000, who = (unsigned)rand_r(seed);
    struct room *r = room_find(&w.tracker, TOPIC);
    if (what < 400)
        come_or_go(who % FEW);
    else if (what < 700)
        turns(1 + who % 4);
    else if (what < 850)
        answer(who % 4 ? CALL_RETURN : CALL_TIMEOUT);
    else if (what < 970 && w.clients[who % CLIENTS].member.of)
        leave(&w.clients[who % CLIENTS]);
    else if (what < 970)
        enter(who % CLIENTS);
    else if (what < 999 && r)
        (who % 2 ? room_enrich : room_renew)(r);
    for (unsigned i = 0; what == 999 && i < TOO_MANY; i++)
        come_or_go(i % FEW);
}

/* T-059 */
static void whatever_happens_all_see_the_same_in_the_end(void **state)
{
    for (unsigned run = 0, seed = 1; run < 200; run++) {
        if (run == 150) { /* The option changes only with a restart. */
            teardown(state);
            setup(state);
            w.settings.fetch = TOGGLE_OFF;
        }
        for (int i = 0; i < 50; i++)
            something_happens(&seed);
        settle();
        for (const struct client *c = w.clients; c < w.clients + CLIENTS; c++)
            if (c->member.of) {
                assert_true(c->states > 0);
                sees_everybody(c);
            }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
        T(clients_are_told_although_somebody_comes_during_each_fetch),
        T(who_goes_and_is_back_at_once_is_there),
        T(those_who_enter_together_share_one_state),
        T(a_client_that_leaves_during_a_fetch_costs_the_next_nothing),
        T(after_a_node_that_hangs_the_next_is_asked),
        T(nobody_new_is_shown_while_no_node_can_be_asked),
        T(nobody_is_shown_when_the_first_node_fails_at_once),
        T(whatever_happens_all_see_the_same_in_the_end),
        T(whom_fetch_hides_is_named_neither_after_a_failure_nor_at_the_leave),
        T(whom_fetch_begins_to_hide_leaves_and_is_not_named_to_the_newcomer),
    };
    return cmocka_run_group_tests_name("presence rooms", tests, NULL, NULL);
}
