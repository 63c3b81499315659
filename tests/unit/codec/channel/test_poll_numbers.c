/* test_poll_numbers.c: the numbers of long polling in a query, and their rules on a network that drops, repeats and
 * reorders (L-090 to L-094). SEED chooses the sessions. */
#include "unit.h"

#include "codec/channel/poll_numbers.h"

static void a_query_names_one_number(void **state)
{
    static const struct {
        const char *query;
        enum poll_method method;
        struct poll_number want;
    } cases[] = {
        {"", POLL_GET, {0, false, false}},
        {"vsn=2.0.0&phx:seq=3&phx:resume=1", POLL_GET, {0, false, false}},
        {"a=%zz&xphx:ack=1&phx:acks=1&phx:resumable=1&%", POLL_GET, {0, false, false}},
        {"vsn=2.0.0&phx%3Aack=0", POLL_GET, {0, true, false}},
        {"phx%3aresume=1&%70hx:ack=9007199254740991", POLL_GET, {9007199254740991, true, true}},
        {"phx:ack=x&phx:ack=7", POLL_GET, {7, true, false}},
        {"phx:ack=x&phx:seq=12&phx:resume=1", POLL_POST, {12, true, false}},
    };
    static const char *const malformed[] = {"phx:seq",    "phx:seq=",   "phx:seq=0",
                                            "phx:seq=-1", "phx:seq=1x", "phx:seq=18446744073709551617"};
    struct poll_number got;
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        assert_true(poll_number_read(slice_str(cases[i].query), cases[i].method, &got));
        assert_int_equal(got.value, cases[i].want.value);
        assert_int_equal(got.is_given, cases[i].want.is_given);
        assert_int_equal(got.resumes, cases[i].want.resumes);
    }
    for (size_t i = 0; i < ARRAY_SIZE(malformed); i++)
        assert_false(poll_number_read(slice_str(malformed[i]), POLL_POST, &got));
}

static void only_the_transports_parameters_are_stripped(void **state)
{
    static const char *const cases[][2] = {
        {"a=1&&b&phx:other=%zz&", "a=1&&b&phx:other=%zz&"},
        {"phx%3Aresumable=1&vsn=2.0.0&phx:resume=1&t=phx:ack", "vsn=2.0.0&t=phx:ack"},
        {"phx:ack=1&phx:seq&phx:resume[]=1&phx:resumable%5Ba%5D=1", ""},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct buf out = {0};
        poll_numbers_strip(&out, slice_str(cases[i][0]));
        assert_slice_is(buf_slice(&out), cases[i][1]);
        buf_fini(&out);
    }
}

static void a_gap_and_endless_repeats_are_told(void **state)
{
    struct poll_counts counts = {.sent = 2};
    (void)state;
    assert_int_equal(poll_counts_receive(&counts, 2), POLL_GAP);
    assert_int_equal(poll_counts_acknowledge(&counts, 3), POLL_STRAY);
    for (uint64_t acknowledged = 0; acknowledged < 6; acknowledged += 2, counts.sent += 2) {
        for (int i = 0; i < POLL_REPEATS_MAX; i++)
            assert_int_equal(poll_counts_acknowledge(&counts, acknowledged), POLL_MISSED);
        assert_int_equal(poll_counts_acknowledge(&counts, acknowledged), POLL_KEEPS_MISSING);
        assert_int_equal(poll_counts_acknowledge(&counts, counts.sent), POLL_ARRIVED);
    }
}

enum { MESSAGES = 200, IN_FLIGHT = 8, BATCH = 5 };

/* Messages with the numbers from first to last, in a POST or an answer; a GET has its ack in last. */
struct packet {
    enum { NOTHING, GET, POST, ANSWER, POSTED } kind;
    uint64_t first, last;
};

/* The server answers each message with one of its own. */
struct world {
    struct poll_counts client, server;
    struct packet kept, flying[IN_FLIGHT];
    uint64_t run, shown; /* messages that the server has run, and that the client has shown */
    bool has_ended;
};

/* A packet takes the place of another, which is lost so. */
static void launch(struct world *w, struct packet p)
{
    w->flying[unit_random() % IN_FLIGHT] = p;
}

static void take(struct poll_counts *counts, struct packet p, uint64_t *taken)
{
    for (uint64_t number = p.first; number <= p.last; number++) {
        enum poll_order order = poll_counts_receive(counts, number);
        assert_int_not_equal(order, POLL_GAP);
        if (order == POLL_NEXT)
            assert_int_equal(number, ++*taken);
    }
}

static void serve_get(struct world *w, uint64_t ack)
{
    enum poll_receipt receipt = poll_counts_acknowledge(&w->server, ack);
    if (receipt == POLL_ARRIVED) {
        assert_true(w->shown >= w->kept.last); /* Nothing is forgotten that the client lacks. */
        w->kept = (struct packet){ANSWER, w->server.sent + 1, w->run};
        w->server.sent = w->run;
    }
    if (receipt == POLL_STRAY)
        assert_true(ack < w->shown); /* The GET that the client waits for is never refused. */
    else
        launch(w, w->kept);
    w->has_ended = receipt == POLL_KEEPS_MISSING;
}

static void arrive(struct world *w, struct packet p)
{
    if (p.kind == GET) {
        serve_get(w, p.last);
    } else if (p.kind == POST) {
        take(&w->server, p, &w->run);
        launch(w, (struct packet){POSTED, p.first, p.last});
    } else if (p.kind == ANSWER) {
        take(&w->client, p, &w->shown);
    } else if (p.kind == POSTED && p.last > w->client.sent) {
        w->client.sent = p.last;
    }
}

/* The client asks again whenever it likes. A packet that has arrived may arrive once more, however late. */
static void step(struct world *w)
{
    uint64_t dice = unit_random() % 16, last = w->client.sent + 1 + unit_random() % BATCH;
    struct packet *place = &w->flying[unit_random() % IN_FLIGHT], p = *place;
    if (dice == 0) {
        launch(w, (struct packet){GET, 0, w->client.received});
    } else if (dice == 1) {
        launch(w, (struct packet){POST, w->client.sent + 1, last < MESSAGES ? last : MESSAGES});
    } else {
        place->kind = dice < 6 ? p.kind : NOTHING;
        arrive(w, p);
    }
}

static void each_message_is_taken_once_and_in_order(void **state)
{
    enum { SESSIONS = 300, STEPS_MAX = 1000000 };
    int complete = 0;
    (void)state;
    for (int i = 0; i < SESSIONS; i++) {
        struct world w = {0};
        for (int n = 0; n < STEPS_MAX && w.shown < MESSAGES && !w.has_ended; n++)
            step(&w);
        assert_true(w.has_ended || w.run == MESSAGES);
        complete += w.shown == MESSAGES;
    }
    assert_true(complete > SESSIONS * 9 / 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_query_names_one_number),
        cmocka_unit_test(only_the_transports_parameters_are_stripped),
        cmocka_unit_test(a_gap_and_endless_repeats_are_told),
        cmocka_unit_test(each_message_is_taken_once_and_in_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
