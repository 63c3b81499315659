/* test_fanout.c: who gets which message of an audience, in what order, and who waits for whom. */
#include "unit.h"

#include <unistd.h>

#include "edge/topics/fanout.h"
#include "base/slots.h"

enum { MEMBERS_MAX = 1000, LOG_MAX = 65536 };

static struct {
    struct timers timers;
    struct metrics metrics;
    struct client_bufs bufs;
    struct fanout fanout;
    struct member members[MEMBERS_MAX];
    char log[LOG_MAX]; /* "3:a 3:b ": member 3 got a, then b */
    size_t logged;
    unsigned visits;
    bool slow; /* each visit takes a whole slice */
} w;

static void deliver(void *ctx, const struct member *m, struct message *first, const struct message *last)
{
    (void)ctx;
    w.visits++;
    if (w.slow)
        usleep(1100);
    for (struct message *msg = first; msg; msg = msg == last ? NULL : msg->next)
        if (member_gets(m, msg) && w.logged < LOG_MAX - 100)
            w.logged += (size_t)snprintf(w.log + w.logged, LOG_MAX - w.logged, "%u:%.*s ", (unsigned)m->channel,
                                         (int)msg->payload.len, msg->payload.ptr);
}

static int setup(void **state)
{
    (void)state;
    memset(&w, 0, sizeof(w));
    timers_init(&w.timers, 1000);
    client_bufs_init(&w.bufs, &w.timers, &w.metrics, 4000000);
    fanout_init(&w.fanout, &w.timers, &w.metrics, &w.bufs, deliver, NULL);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    fanout_fini(&w.fanout);
    assert_int_equal(w.bufs.kept.used, 0); /* every message and frame has gone */
    client_bufs_fini(&w.bufs);
    timers_fini(&w.timers);
    return 0;
}

static void join(struct audience *a, unsigned i)
{
    audience_join(a, &w.members[i], i);
}

static int say(struct audience *a, const char *text)
{
    struct message *m =
        message_new(&w.fanout, MESSAGE_BROADCAST, SLICE_LIT("\"t\""), SLICE_LIT("e"), slice_str(text));
    if (!m)
        return BG_ENOMEM;
    int rc = audience_send(a, m);
    message_unref(m);
    return rc;
}

static void turns(unsigned n)
{
    while (n--)
        timers_run(&w.timers, ++w.timers.now_us, 0);
}

static void expect(const char *log)
{
    assert_string_equal(w.log, log);
    w.log[w.logged = 0] = '\0';
}

static void members_get_what_comes_while_they_are_members(void **state)
{
    (void)state;
    struct audience a;
    audience_init(&a, &w.fanout);
    join(&a, 1);
    assert_int_equal(say(&a, "a"), BG_OK);
    join(&a, 2); /* too late for a */
    assert_int_equal(say(&a, "b"), BG_OK);
    assert_int_equal(w.visits, 0);
    turns(9); /* each may be short on a busy machine */
    expect("2:b 1:a 1:b ");
    assert_int_equal(say(&a, "c"), BG_OK);
    audience_leave(&w.members[1]);
    turns(9);
    expect("2:c ");
    audience_leave(&w.members[2]);
    audience_leave(&w.members[2]);
    assert_int_equal(say(&a, "d"), BG_OK); /* nobody */
    turns(9);
    expect("");
    assert_true(audience_is_served(&a));
    audience_fini(&a);
}

static void an_audience_can_go_with_messages_on_their_way(void **state)
{
    (void)state;
    struct audience a;
    audience_init(&a, &w.fanout);
    join(&a, 1);
    assert_int_equal(say(&a, "a"), BG_OK);
    assert_int_equal(say(&a, "b"), BG_OK);
    audience_leave(&w.members[1]);
    audience_fini(&a);
    turns(2);
    expect("");
}

/* Members come and go between the pieces of a pass; the model knows who must have which message. */
static void each_member_gets_each_message_once_and_in_order(void **state)
{
    (void)state;
    enum { ROUNDS = 3000, LIVE = 200 };
    struct audience a;
    uint32_t next[LIVE] = {0}; /* the message that the member gets next; 0: it is none */
    uint32_t sent = 0;
    audience_init(&a, &w.fanout);
    for (unsigned round = 0; round < ROUNDS; round++) {
        unsigned i = (unsigned)(unit_random() % LIVE);
        char text[16];
        if (next[i]) {
            audience_leave(&w.members[i]);
            next[i] = 0;
        } else {
            join(&a, i);
            next[i] = sent + 1;
        }
        if (round % 3 == 0) {
            snprintf(text, sizeof(text), "%u", ++sent);
            assert_int_equal(say(&a, text), BG_OK);
        }
        if (round % 2 == 0)
            turns(1);
        for (char *at = strtok(w.log, " "); at; at = strtok(NULL, " ")) {
            unsigned who, what;
            assert_int_equal(sscanf(at, "%u:%u", &who, &what), 2);
            if (next[who] != what)
                fail_msg("round %u: member %u got %u, expected %u", round, who, what, next[who]);
            next[who]++;
        }
        w.log[w.logged = 0] = '\0';
    }
    turns(100);
    for (unsigned i = 0; i < LIVE; i++)
        audience_leave(&w.members[i]);
    audience_fini(&a);
}

static void a_small_audience_does_not_wait_for_a_large_one(void **state)
{
    (void)state;
    struct audience large, small;
    audience_init(&large, &w.fanout);
    audience_init(&small, &w.fanout);
    for (unsigned i = 0; i < MEMBERS_MAX - 1; i++)
        join(&large, i);
    join(&small, MEMBERS_MAX - 1);
    assert_int_equal(say(&large, "l"), BG_OK);
    assert_int_equal(say(&small, "s"), BG_OK);
    turns(2);
    const char *at = strstr(w.log, "999:s ");
    assert_non_null(at);
    unsigned before = 0;
    for (const char *p = w.log; p < at; p++)
        before += *p == ' ';
    assert_true(before <= 16);
    while (!audience_is_served(&small))
        turns(1);
    turns(1000);
    for (unsigned i = 0; i < MEMBERS_MAX; i++)
        audience_leave(&w.members[i]);
    audience_fini(&large);
    audience_fini(&small);
}

/* One may hold at most as much as is still free; the other still has room. */
static void a_busy_audience_has_its_share_of_the_memory(void **state)
{
    (void)state;
    struct audience busy, other;
    static char text[10001];
    unsigned taken = 0;
    memset(text, '1', sizeof(text) - 1);
    audience_init(&busy, &w.fanout);
    audience_init(&other, &w.fanout);
    join(&busy, 1);
    join(&other, 2);
    while (say(&busy, text) == BG_OK)
        taken++;
    assert_in_range(taken, 45, 52); /* half of a quarter */
    assert_int_equal(say(&other, text), BG_OK);
    assert_true(w.metrics.value[METRIC_BROADCASTS_DROPPED] > 0);
    turns(30);
    assert_int_equal(say(&busy, "again"), BG_OK);
    turns(1);
    audience_leave(&w.members[1]);
    audience_leave(&w.members[2]);
    audience_fini(&busy);
    audience_fini(&other);
}

static void join_all(struct audience *a, unsigned n)
{
    audience_init(a, &w.fanout);
    for (unsigned i = 0; i < n; i++)
        join(a, i);
}

static void leave_all(struct audience *a)
{
    while (a->count)
        audience_leave(&w.members[a->count - 1]);
    audience_fini(a);
}

/* B-202: it has got them from the history, while the others were being sent the first. */
static void who_catches_up_during_a_pass_gets_nothing_twice(void **state)
{
    (void)state;
    struct audience a;
    join_all(&a, 40);
    assert_int_equal(say(&a, "a"), BG_OK);
    w.slow = true;
    turns(1);
    w.slow = false;
    assert_int_equal(say(&a, "b"), BG_OK);
    audience_is_up_to_date(&w.members[0]);
    turns(100);
    assert_non_null(strstr(w.log, " 1:b "));
    assert_null(strstr(w.log, " 0:"));
    leave_all(&a);
}

/* B-102 */
static void a_slice_is_short_however_much_waits(void **state)
{
    (void)state;
    enum { WAITING = 1000 };
    struct audience a;
    join_all(&a, 40);
    for (unsigned i = 0; i < WAITING; i++)
        assert_int_equal(say(&a, "a"), BG_OK);
    w.slow = true;
    turns(1);
    assert_int_equal(w.visits, 1);
    assert_in_range(w.logged / strlen("39:a "), 100, WAITING / 2);
    leave_all(&a);
}

/* B-102 */
static void what_slow_readers_hold_costs_no_message(void **state)
{
    (void)state;
    struct audience a;
    join_all(&a, 1);
    client_bufs_keep(&w.bufs, w.bufs.kept.total);
    assert_int_equal(say(&a, "a"), BG_OK);
    assert_int_equal(say(&a, "b"), BG_OK);
    turns(9);
    expect("0:a 0:b ");
    client_bufs_keep(&w.bufs, -w.bufs.kept.total);
    leave_all(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
        T(members_get_what_comes_while_they_are_members),
        T(an_audience_can_go_with_messages_on_their_way),
        T(each_member_gets_each_message_once_and_in_order),
        T(a_small_audience_does_not_wait_for_a_large_one),
        T(a_busy_audience_has_its_share_of_the_memory),
        T(who_catches_up_during_a_pass_gets_nothing_twice),
        T(a_slice_is_short_however_much_waits),
        T(what_slow_readers_hold_costs_no_message),
    };
    return cmocka_run_group_tests_name("fanout", tests, NULL, NULL);
}
