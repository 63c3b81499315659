/*
 * test_history.c: what clients recover that come from another gateway (B-206), and above all what they must not be told: that
 * they have missed nothing when they have. Two gateways, each with a clock of its own.
 */
#include "unit.h"

#include "edge/topics/history_copy.h"
#include "thresholds.h"

#define SECOND UINT64_C(1000000)

enum { SIZE = 8, TTL_S = 60 };

struct gateway {
    struct metrics metrics;
    struct client_bufs bufs;
    struct fanout fanout;
    struct topics topics;
    struct member member;
    struct timer tell;
};

static struct {
    struct timers timers;
    struct gateway one, two;
    char got[256]; /* what a client gets that comes back */
} w;

static void deliver(void *ctx, const struct member *m, struct message *first, const struct message *last)
{
    (void)ctx;
    (void)m;
    (void)first;
    (void)last;
}

static struct history_limits limits(void *ctx, struct slice topic)
{
    (void)ctx;
    return (struct history_limits){slice_is(topic, "none") ? 0 : SIZE, TTL_S};
}

/* These tests ask the history what is missing, so the member needs no notice. */
static void tell_nobody(struct timer *timer)
{
    (void)timer;
}

static void start(struct gateway *g)
{
    *g = (struct gateway){.tell.fn = tell_nobody};
    client_bufs_init(&g->bufs, &w.timers, &g->metrics, 1000000);
    fanout_init(&g->fanout, &w.timers, &g->metrics, &g->bufs, deliver, NULL);
    topics_init(&g->topics, &g->fanout, &g->tell, 100000, limits, NULL);
}

static void stop(struct gateway *g)
{
    topics_leave(&g->topics, &g->member);
    topics_fini(&g->topics);
    timer_disarm(&w.timers, &g->tell);
    fanout_fini(&g->fanout);
    assert_int_equal(g->bufs.kept.used, 0);
    client_bufs_fini(&g->bufs);
}

/* One asks the other for its position; the answer takes a while. */
static void compare(struct gateway *asks, struct gateway *other, uint64_t delay_us)
{
    uint64_t asked_us = w.timers.now_us;
    timers_run(&w.timers, w.timers.now_us + delay_us, 0);
    const struct position p = histories_now(&other->topics.histories);
    timers_run(&w.timers, w.timers.now_us + delay_us, 0);
    histories_compare(&asks->topics.histories, &p, asked_us);
}

static void pass(uint64_t us)
{
    timers_run(&w.timers, w.timers.now_us + us, 0);
    compare(&w.two, &w.one, 0);
    w.one.topics.histories.heard_us = w.two.topics.histories.heard_us = w.timers.now_us;
}

/* Both have been there for a while. */
static int setup(void **state)
{
    (void)state;
    timers_init(&w.timers, 1000);
    start(&w.one);
    start(&w.two);
    compare(&w.two, &w.one, 0);
    pass(10 * SECOND);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    stop(&w.one);
    stop(&w.two);
    timers_fini(&w.timers);
    return 0;
}

/* Each character is a message. */
static void hear(struct gateway *g, const char *messages)
{
    for (; *messages; messages++)
        assert_int_equal(topics_broadcast(&g->topics, SLICE_LIT("t"), SLICE_LIT("e"), slice_make(messages, 1), false), BG_OK);
}

static void both_hear(const char *messages)
{
    hear(&w.one, messages);
    hear(&w.two, messages);
}

static struct history *join(struct gateway *g)
{
    if (!g->member.of)
        assert_int_equal(topics_join(&g->topics, SLICE_LIT("\"t\""), &g->member, 1), BG_OK);
    return topics_history(&g->member);
}

/* That of a client that has got everything so far; valid until the next call. */
static const char *position_at(struct gateway *g)
{
    static char text[POSITION_MAX];
    char quoted[POSITION_MAX];
    const struct history *h = join(g);
    const struct message *m = history_after(h, 0);
    while (m && history_next(h, m))
        m = history_next(h, m);
    const struct position p = m ? m->position : histories_now(&g->topics.histories);
    struct slice raw = position_print(&p, quoted);
    return slice_cstr(slice_make(raw.ptr + 1, raw.len - 2), text, sizeof(text));
}

/* What a client gets that comes to g: the messages, behind "again:" if it may have some already. "no": it is told that it has
 * missed something. */
static const char *recover(struct gateway *g, const char *position)
{
    struct missed missed;
    struct history *h = join(g);
    if (!history_find(h, slice_str(position), &missed))
        return "no";
    snprintf(w.got, sizeof(w.got), "%s", missed.repeated ? "again:" : "");
    for (const struct message *m = history_after(h, missed.after); m; m = history_next(h, m))
        strncat(w.got, m->payload.ptr, m->payload.len);
    return w.got;
}

static void who_comes_to_another_gateway_goes_on_there(void **state)
{
    (void)state; /* nobody has joined the topic there before */
    both_hear("a");
    pass(10 * SECOND);
    both_hear("b");
    const char *position = position_at(&w.one);
    assert_string_equal(recover(&w.two, position), "again:");
    both_hear("cd");
    assert_string_equal(recover(&w.two, position), "again:cd");
    assert_string_equal(recover(&w.one, position), "cd");
}

static void what_came_shortly_before_comes_again(void **state)
{
    (void)state; /* x and b are of different nodes */
    both_hear("o");
    pass(10 * SECOND);
    hear(&w.one, "ab");
    hear(&w.two, "axb");
    const char *position = position_at(&w.one);
    hear(&w.one, "x");
    both_hear("c");
    assert_string_equal(recover(&w.two, position), "again:axbc");
}

static void a_gateway_that_came_later_does_not_know(void **state)
{
    (void)state;
    stop(&w.two);
    hear(&w.one, "a");
    start(&w.two);
    assert_string_equal(recover(&w.two, position_at(&w.one)), "no");
    /* It has the message, but what came a moment before it may be missing. */
    pass(2 * SECOND);
    both_hear("b");
    assert_string_equal(recover(&w.two, position_at(&w.one)), "no");
    pass(6 * SECOND);
    both_hear("cd");
    assert_string_equal(recover(&w.two, position_at(&w.one)), "again:cd");
}

static void what_a_gateway_may_have_missed_counts(void **state)
{
    (void)state;
    both_hear("ab");
    const char *position = position_at(&w.one);
    assert_string_equal(recover(&w.two, position), "again:ab");
    histories_gap(&w.two.topics.histories);
    both_hear("c");
    assert_string_equal(recover(&w.two, position), "no");
    pass(6 * SECOND);
    both_hear("d");
    position = position_at(&w.one);
    assert_string_equal(recover(&w.two, position), "again:");
    topics_gap(&w.two.topics, SLICE_LIT("t"));
    assert_string_equal(recover(&w.two, position), "no");
}

static void what_was_forgotten_counts(void **state)
{
    (void)state;
    both_hear("a");
    pass(10 * SECOND);
    both_hear("b");
    const char *position = position_at(&w.one);
    both_hear("1234567");
    assert_string_equal(recover(&w.two, position), "again:1234567");
    both_hear("8");
    assert_string_equal(recover(&w.two, position), "no");
    assert_string_equal(recover(&w.one, position), "12345678"); /* its own clients need nothing but the rest */
    both_hear("9");
    assert_string_equal(recover(&w.one, position), "no");
}

static void equal_messages_are_told_apart(void **state)
{
    (void)state;
    both_hear("aaa");
    const char *position = position_at(&w.one);
    pass(10 * SECOND);
    both_hear("aba");
    assert_string_equal(recover(&w.two, position), "again:aaaba");
    position = position_at(&w.one);
    pass(10 * SECOND);
    both_hear("a");
    assert_string_equal(recover(&w.one, position), "a");
    assert_string_equal(recover(&w.two, position_at(&w.one)), "again:");
}

static void a_client_without_a_message_goes_on_from_its_join(void **state)
{
    (void)state;
    const char *position = position_at(&w.one);
    pass(30 * SECOND);
    assert_string_equal(recover(&w.two, position), "again:");
    both_hear("a");
    assert_string_equal(recover(&w.two, position), "again:a");
}

/* Each answer says too much by the time that it took, so the best one counts. */
static void slow_answers_cost_repeats_but_never_a_gap(void **state)
{
    (void)state;
    stop(&w.two);
    start(&w.two);
    compare(&w.two, &w.one, SECOND / 2);
    timers_run(&w.timers, w.timers.now_us + 20 * SECOND, 0);
    both_hear("a");
    timers_run(&w.timers, w.timers.now_us + 53 * SECOND / 10, 0);
    w.one.topics.histories.heard_us = w.timers.now_us;
    both_hear("b");
    const char *position = position_at(&w.one);
    compare(&w.two, &w.one, SECOND / 3);
    assert_string_equal(recover(&w.two, position), "again:ab");
    compare(&w.two, &w.one, 0);
    assert_string_equal(recover(&w.two, position), "again:ab");
    both_hear("c");
    assert_string_equal(recover(&w.two, position), "again:abc");
}

static void a_gateway_that_hears_other_nodes_is_no_help(void **state)
{
    (void)state;
    both_hear("a");
    const char *position = position_at(&w.one);
    struct position p = histories_now(&w.one.topics.histories);
    for (p.hash = 1; p.hash < 3; p.hash++) {
        w.two.topics.histories.members = 1;
        histories_compare(&w.two.topics.histories, &p, w.timers.now_us);
        assert_string_equal(recover(&w.two, position), p.hash == 1 ? "again:" : "no");
    }
}

/* B-206: after a gap all clients join anew, and on a quiet topic they keep that position. */
static void a_join_just_after_a_gap_holds_on_another_gateway(void **state)
{
    (void)state;
    char quoted[POSITION_MAX], position[POSITION_MAX];
    const struct position before = histories_begin(&w.one.topics.histories);
    pass(SECOND);
    histories_gap(&w.one.topics.histories);
    histories_gap(&w.two.topics.histories);
    both_hear("a");
    pass(SECOND);
    const struct position after = histories_begin(&w.one.topics.histories);
    pass(SECOND);
    both_hear("b");
    struct slice raw = position_print(&after, quoted);
    slice_cstr(slice_make(raw.ptr + 1, raw.len - 2), position, sizeof(position));
    assert_string_equal(recover(&w.two, position), "again:b");
    raw = position_print(&before, quoted);
    slice_cstr(slice_make(raw.ptr + 1, raw.len - 2), position, sizeof(position));
    assert_string_equal(recover(&w.two, position), "no");
}

static void a_gateway_that_nobody_has_met_is_not_understood(void **state)
{
    (void)state;
    both_hear("a");
    const char *position = position_at(&w.two);
    assert_string_equal(recover(&w.one, position), "no");
    compare(&w.one, &w.two, 0);
    assert_string_equal(recover(&w.one, position), "no"); /* it was before that */
    pass(6 * SECOND);
    compare(&w.one, &w.two, 0);
    both_hear("b");
    assert_string_equal(recover(&w.one, position_at(&w.two)), "again:");
    for (unsigned i = 0; i < OTHER_CLOCKS; i++) {
        const struct position p = {2 * i, 1000, 0};
        pass(SECOND);
        histories_compare(&w.one.topics.histories, &p, w.timers.now_us);
    }
    assert_string_equal(recover(&w.one, position_at(&w.two)), "no"); /* forgotten for others */
}

/* x is stuck on its way to one gateway when the client leaves it. */
static void what_one_gateway_waits_for_counts(void **state)
{
    (void)state;
    hear(&w.two, "x");
    pass(10 * SECOND);
    both_hear("a");
    assert_string_equal(recover(&w.two, position_at(&w.one)), "again:"); /* unless somebody says so */
    timers_run(&w.timers, w.timers.now_us + 4 * SECOND, 0);
    both_hear("b");
    const char *position = position_at(&w.one);
    assert_string_equal(recover(&w.two, position), "no");
    hear(&w.one, "x");
    assert_string_equal(recover(&w.one, position), "x");
}

/* A node's clock, which others have when the first gateway has stopped. */
static void ask_node(unsigned node, uint64_t time)
{
    const struct position p = {1000 + 2 * node, time, 0};
    histories_compare(&w.two.topics.histories, &p, w.timers.now_us);
}

/* x has come to both, and y only to the first one: ours has stood still meanwhile. */
static const char *position_from_a_pause(void)
{
    both_hear("x");
    pass(10 * SECOND);
    ask_node(1, w.timers.now_us);
    w.one.topics.histories.clock_us += 15 * SECOND; /* its time goes on, and ours does not */
    hear(&w.one, "y");
    return position_at(&w.one);
}

static void a_position_from_the_future_shows_that_our_machine_stood_still(void **state)
{
    (void)state;
    const char *position = position_from_a_pause();
    hear(&w.two, "yz");
    assert_string_equal(recover(&w.two, position), "no");
    timers_run(&w.timers, w.timers.now_us + 2 * SECOND, 0);
    assert_string_equal(recover(&w.two, position), "no");
}

static void what_came_while_a_machine_stood_still_counts(void **state)
{
    (void)state;
    const char *position = position_from_a_pause();
    hear(&w.two, "yz");
    for (int second = 0; second < 16; second++) {
        assert_string_equal(recover(&w.two, position), "no");
        timers_run(&w.timers, w.timers.now_us + SECOND, 0);
        ask_node(1, w.timers.now_us + 15 * SECOND);
    }
}

/* Others are asked now, of whom none was asked before: ours could have stood still meanwhile. */
static void nothing_is_certain_between_two_clocks(void **state)
{
    (void)state;
    both_hear("a");
    const char *position = position_at(&w.one);
    for (int both = 1; both >= 0; both--) {
        ask_node(1, w.timers.now_us);
        if (both)
            ask_node(2, 0);
        assert_string_equal(recover(&w.two, position), "again:");
        timers_run(&w.timers, w.timers.now_us + SECOND, 0);
        ask_node(both ? 2 : 3, SECOND);
        timers_run(&w.timers, w.timers.now_us + SECOND, 0);
        ask_node(both ? 2 : 3, 2 * SECOND);
        assert_string_equal(recover(&w.two, position), both ? "again:" : "no");
    }
}

static void without_other_clocks_nothing_is_certain(void **state)
{
    (void)state;
    both_hear("a");
    const char *position = position_at(&w.one);
    timers_run(&w.timers, w.timers.now_us + 4 * SECOND, 0);
    assert_string_equal(recover(&w.two, position), "no");
    compare(&w.two, &w.one, 0);
    assert_string_equal(recover(&w.two, position), "again:");
}

/* For an hour there is a message in another topic each minute, but none in this one. */
static void what_busy_topics_forget_is_nothing_to_a_quiet_one(void **state)
{
    (void)state;
    const char *position = position_at(&w.one);
    for (int i = 0; i < 60; i++) {
        assert_int_equal(topics_broadcast(&w.two.topics, SLICE_LIT("busy"), SLICE_LIT("e"), SLICE_LIT("1"), false), BG_OK);
        pass(70 * SECOND);
    }
    assert_string_equal(recover(&w.two, position), "again:");
    both_hear("a");
    assert_string_equal(recover(&w.two, position), "again:a");
}

/* Otherwise all clients of a quiet topic would load everything when a gateway restarts. */
static void the_newest_message_is_known_for_long(void **state)
{
    (void)state;
    both_hear("a");
    const char *position = position_at(&w.one);
    assert_string_equal(recover(&w.two, position), "again:");
    for (int i = 0; i < 100; i++)
        pass(TTL_S * SECOND);
    assert_string_equal(recover(&w.two, position), "again:");
    assert_string_equal(recover(&w.one, position), "");
    both_hear("b");
    assert_string_equal(recover(&w.two, position), "no"); /* now it is old */
}

/* The messages that are pushed out are older than the gap. */
static void a_gap_is_not_forgotten_with_the_messages_before_it(void **state)
{
    (void)state;
    hear(&w.one, "12345678");
    const char *position = position_at(&w.one);
    topics_gap(&w.one.topics, SLICE_LIT("t"));
    hear(&w.one, "ab");
    assert_string_equal(recover(&w.one, position), "no");
}

static void nobody_recovers_while_broadcasts_are_missing(void **state)
{
    (void)state;
    w.one.topics.histories.missing = true;
    both_hear("a");
    const char *position = position_at(&w.one);
    assert_string_equal(recover(&w.one, position), "no");
    assert_string_equal(recover(&w.two, position), "no");
}

/* B-211: the second gateway asks the first for a page. */
static enum history_page fetch(uint64_t *cursor)
{
    struct buf question, answer;
    buf_init(&question, 0);
    buf_init(&answer, 0);
    history_copy_ask(&w.two.topics, *cursor, &question);
    assert_true(history_copy_answer(&w.one.topics, buf_slice(&question), &answer));
    enum history_page page = history_copy_take(&w.two.topics, buf_slice(&answer), w.timers.now_us, cursor);
    buf_fini(&question);
    buf_fini(&answer);
    return page;
}

static void hear_objects(struct gateway *g, int n)
{
    for (; n > 0; n--)
        assert_int_equal(topics_broadcast(&g->topics, SLICE_LIT("t"), SLICE_LIT("e"), SLICE_LIT("{}"), false), BG_OK);
}

static void a_copy_helps_only_as_far_as_it_is_complete(void **state)
{
    enum { WHOLE, GAP_THERE, GAP_HERE, TOO_MANY, CASES };
    for (int c = WHOLE; c < CASES; c++) {
        uint64_t cursor = 0;
        teardown(state);
        setup(state);
        const char *position = position_at(&w.one);
        if (c == GAP_THERE)
            topics_gap(&w.one.topics, SLICE_LIT("t"));
        hear_objects(&w.one, c == TOO_MANY ? SIZE : 2);
        timers_run(&w.timers, w.timers.now_us + SECOND, 0);
        stop(&w.two);
        start(&w.two);
        assert_int_equal(fetch(&cursor), PAGE_EARLY); /* the first has not heard everything up to now */
        pass(SECOND);
        w.two.topics.histories.members = 1;
        assert_int_equal(fetch(&cursor), PAGE_EARLY);
        w.two.topics.histories.members = 0;
        hear(&w.two, "z");
        assert_int_equal(fetch(&cursor), PAGE_LAST);
        if (c == GAP_HERE)
            histories_gap(&w.two.topics.histories);
        assert_string_equal(recover(&w.two, position), c == WHOLE ? "again:{}{}z" : "no");
    }
}

static void large_histories_are_copied_in_pages(void **state)
{
    enum { TOPICS = 5000 };
    uint64_t cursor = 0;
    char name[24];
    int pages = 1;
    (void)state;
    w.one.topics.histories.total = w.two.topics.histories.total = 100000000;
    for (int i = 0; i < TOPICS; i++) {
        snprintf(name, sizeof(name), "topic%d", i);
        assert_int_equal(topics_broadcast(&w.one.topics, slice_str(name), SLICE_LIT("e"), SLICE_LIT("{}"), false), BG_OK);
    }
    while (fetch(&cursor) == PAGE_MORE)
        pages++;
    assert_true(pages > 1);
    assert_int_equal(w.two.topics.histories.used, w.one.topics.histories.used);
}

static void topics_that_nobody_joins_are_bounded(void **state)
{
    (void)state;
    char name[24];
    for (int i = 0; i < 1000; i++) {
        snprintf(name, sizeof(name), "t%d", i);
        assert_int_equal(topics_broadcast(&w.one.topics, slice_str(name), SLICE_LIT("e"), SLICE_LIT("1"), false), BG_OK);
        assert_true(w.one.topics.histories.used <= w.one.topics.histories.total);
    }
    assert_in_range(w.one.topics.by_name.count, 100, 200);
    for (int i = 0; i < 1000; i++) {
        struct member m = {0};
        snprintf(name, sizeof(name), "\"j%d\"", i);
        assert_int_equal(topics_join(&w.one.topics, slice_str(name), &m, 1), BG_OK);
        topics_leave(&w.one.topics, &m);
        snprintf(name, sizeof(name), "lost%d", i);
        topics_gap(&w.one.topics, slice_str(name));
        assert_true(w.one.topics.histories.used <= w.one.topics.histories.total);
    }
    assert_in_range(w.one.topics.by_name.count, 100, 200);
    assert_int_equal(topics_broadcast(&w.one.topics, SLICE_LIT("none"), SLICE_LIT("e"), SLICE_LIT("1"), false), BG_EGONE);
    for (int i = 0; i < 40; i++)
        pass(5 * SECOND);
    assert_int_equal(w.one.topics.by_name.count, 0);
    assert_int_equal(w.one.topics.histories.used, 0);
}

static void positions_are_what_clients_make_of_them(void **state)
{
    static const char *const bad[] = {"", ":", "::", "1:2", "1:2:", "1:2:3:", "1:2:3:4", "a b:1:2", "1:2:3 ", "11111111111111:1:1",
                                      "1:2:l", "xxxxxxxxxxxxx:xxxxxxxxxxxxx:xxxxxxxxxxxxx", "0:0:0", "0:xxxxxxxxxxxxx:1"};
    static const struct position all[] = {{0, 0, 0}, {UINT64_MAX, UINT64_MAX, UINT64_MAX}, {1, 31, 32}};
    struct position p;
    char text[POSITION_MAX];
    (void)state;
    both_hear("ab");
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        assert_string_equal(recover(&w.two, bad[i]), "no");
    for (size_t i = 0; i < ARRAY_SIZE(all); i++) {
        struct slice raw = position_print(&all[i], text);
        assert_true(raw.len < POSITION_MAX);
        assert_true(position_read(slice_make(raw.ptr + 1, raw.len - 2), &p));
        assert_memory_equal(&p, &all[i], sizeof(p));
    }
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

static void topics_that_are_over_end_in_one_turn_and_in_several(void **state)
{
    const size_t at_once = threshold("c_src/edge/topics/topics.c", "AT_ONCE");
    char name[24];
    (void)state;
    for (size_t count = at_once; count <= at_once + 1; count++) {
        for (size_t i = 0; i < count; i++) {
            snprintf(name, sizeof(name), "t%u", (unsigned)i);
            int rc = topics_broadcast(&w.one.topics, slice_str(name), SLICE_LIT("e"), SLICE_LIT("1"), false);
            assert_int_equal(rc, BG_OK);
        }
        pass(1000 * (uint64_t)SECOND);
        assert_int_equal(w.one.topics.by_name.count, count - at_once);
        pass(1);
        assert_int_equal(w.one.topics.by_name.count, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(who_comes_to_another_gateway_goes_on_there),
        TEST(what_came_shortly_before_comes_again),
        TEST(a_gateway_that_came_later_does_not_know),
        TEST(what_a_gateway_may_have_missed_counts),
        TEST(what_was_forgotten_counts),
        TEST(equal_messages_are_told_apart),
        TEST(a_client_without_a_message_goes_on_from_its_join),
        TEST(slow_answers_cost_repeats_but_never_a_gap),
        TEST(a_gateway_that_hears_other_nodes_is_no_help),
        TEST(a_join_just_after_a_gap_holds_on_another_gateway),
        TEST(a_gateway_that_nobody_has_met_is_not_understood),
        TEST(what_one_gateway_waits_for_counts),
        TEST(what_came_while_a_machine_stood_still_counts),
        TEST(a_position_from_the_future_shows_that_our_machine_stood_still),
        TEST(nothing_is_certain_between_two_clocks),
        TEST(without_other_clocks_nothing_is_certain),
        TEST(what_busy_topics_forget_is_nothing_to_a_quiet_one),
        TEST(the_newest_message_is_known_for_long),
        TEST(a_gap_is_not_forgotten_with_the_messages_before_it),
        TEST(nobody_recovers_while_broadcasts_are_missing),
        TEST(a_copy_helps_only_as_far_as_it_is_complete),
        TEST(large_histories_are_copied_in_pages),
        TEST(topics_that_nobody_joins_are_bounded),
        TEST(positions_are_what_clients_make_of_them),
        TEST(topics_that_are_over_end_in_one_turn_and_in_several),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
