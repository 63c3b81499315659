/* test_move_rule.c: the tables of H-7201 and H-5310, for a client's next step, its messages, and a stop's turns. */
#include "unit.h"

#include "hosted/move_rule.h"

#define MS(n) ((uint64_t)(n)*1000)
/* The client's state, so many milliseconds into its node's wait, which is long here. */
#define AT(ms, name) .now_us = MS(ms), .state = CLIENT_##name, .stop_end_us = MS(7000)
#define GIVEN .turn = TURN_GIVEN, .may_part = true
#define WARNED_AT(ms) GIVEN, .join_end_us = MS((ms) + 1000)
#define OWES(end_ms) .owes_joins = true, .rejoin_end_us = MS(end_ms)
#define DO(name, what, ms) .state = CLIENT_##name, .action = MOVE_##what, .until_us = MS(ms)
#define JOIN_END(ms) .join_end_us = MS(ms)

static const struct {
    const char *name;
    struct move_facts facts;
    struct move_step step;
} steps[] = {
    {"before its turn", {AT(100, AWAITING_TURN), .may_part = true, .has_unwarned = true}, {DO(AWAITING_TURN, WAIT, 0)}},
    {"its turn",
     {AT(100, AWAITING_TURN), GIVEN, .has_unwarned = true},
     {DO(AWAITING_REJOIN, WAIT, 1100), JOIN_END(1100), .warns = true}},
    {"only rejoin_topics", {AT(100, AWAITING_TURN), GIVEN}, {DO(DRAINING, FENCE, 0), JOIN_END(1100)}},
    {"a join runs",
     {AT(100, AWAITING_TURN), GIVEN, .awaits_join = true},
     {DO(AWAITING_REJOIN, WAIT, 1100), JOIN_END(1100)}},
    {"that join has its reply",
     {AT(900, AWAITING_REJOIN), WARNED_AT(100), .has_unwarned = true},
     {DO(AWAITING_REJOIN, WAIT, 1900), JOIN_END(1900), .warns = true}},
    {"a join is missing",
     {AT(1099, AWAITING_REJOIN), WARNED_AT(100), .awaits_join = true},
     {DO(AWAITING_REJOIN, WAIT, 1100), JOIN_END(1100)}},
    {"all have joined", {AT(600, AWAITING_REJOIN), WARNED_AT(100)}, {DO(DRAINING, FENCE, 0), JOIN_END(1100)}},
    {"it does not join",
     {AT(1100, AWAITING_REJOIN), WARNED_AT(100), .awaits_join = true},
     {DO(DRAINING, FENCE, 0), JOIN_END(1100)}},
    {"its join is behind a long message",
     {AT(1100, AWAITING_REJOIN), WARNED_AT(100), .awaits_join = true, .is_sending = true},
     {DO(AWAITING_REJOIN, WAIT, 1350), JOIN_END(1100)}},
    {"that message outlasts the wait",
     {AT(7000, AWAITING_REJOIN), WARNED_AT(100), .awaits_join = true, .is_sending = true},
     {DO(DRAINING, FENCE, 0), JOIN_END(1100)}},
    {"a long message follows its joins",
     {AT(600, AWAITING_REJOIN), WARNED_AT(100), .is_sending = true},
     {DO(DRAINING, FENCE, 0), JOIN_END(1100)}},
    {"the wait ends before its join",
     {AT(7000, AWAITING_REJOIN), WARNED_AT(6500), .awaits_join = true},
     {DO(AWAITING_REJOIN, WAIT, 7500), JOIN_END(7500)}},
    {"mailboxes", {AT(1200, DRAINING), WARNED_AT(100)}, {DO(DRAINING, WAIT, 0), JOIN_END(1100)}},
    {"no timer ends a socket", {AT(60000, DRAINING), WARNED_AT(100)}, {DO(DRAINING, WAIT, 0), JOIN_END(1100)}},
    {"no turn in time",
     {AT(3000, AWAITING_TURN), .turn = TURN_MISSED, .may_part = true, .has_unwarned = true},
     {DO(DRAINING, FENCE, 0)}},
    {"mailboxes, not told",
     {AT(3100, DRAINING), .turn = TURN_MISSED, JOIN_END(5000), .has_unwarned = true},
     {DO(DRAINING, WAIT, 0), JOIN_END(5000)}},
    {"it pushes meanwhile",
     {AT(3100, DRAINING), .turn = TURN_MISSED, JOIN_END(5000), .has_unwarned = true, .has_kept_push = true},
     {DO(DRAINING, WAIT, 0), JOIN_END(5000), .warns = true}},
    {"it has joined a LiveView",
     {AT(100, AWAITING_TURN), .turn = TURN_GIVEN, .has_unwarned = true},
     {DO(SETTLED, WAIT, 0)}},
    {"it came after the wait",
     {AT(7000, AWAITING_TURN), .turn = TURN_MISSED, .may_part = true},
     {DO(SETTLED, WAIT, 0)}},

    {"the application ends, not told",
     {AT(1200, AWAITING_SHUTDOWN), .turn = TURN_MISSED, .has_unwarned = true},
     {DO(AWAITING_SHUTDOWN, WAIT, 0)}},
    {"it pushes during that end",
     {AT(1200, AWAITING_SHUTDOWN), .turn = TURN_MISSED, .has_unwarned = true, .has_kept_push = true},
     {DO(AWAITING_SHUTDOWN, WAIT, 0), .warns = true}},
    {"a LiveView's event does too",
     {AT(1200, AWAITING_SHUTDOWN), .has_unwarned = true, .has_held_push = true},
     {DO(AWAITING_SHUTDOWN, WAIT, 0), .warns = true}},

    {"settled", {AT(20000, SETTLED), .rejoin_end_us = MS(15000)}, {DO(SETTLED, WAIT, 0)}},
    {"it owes a join", {AT(14999, SETTLED), OWES(15000)}, {DO(SETTLED, WAIT, 15000)}},
    {"it is deaf", {AT(15000, SETTLED), OWES(15000)}, {DO(SETTLED, RECONNECT, 0)}},
    {"deaf before its turn", {AT(100, AWAITING_TURN), OWES(100), .may_part = true}, {DO(AWAITING_TURN, RECONNECT, 0)}},
    {"deaf, and about to move", {AT(100, DRAINING), WARNED_AT(0), OWES(100)}, {DO(DRAINING, WAIT, 0), JOIN_END(1000)}},
    {"without a socket", {AT(20000, CONNECTING), OWES(15000)}, {DO(CONNECTING, WAIT, 0)}},
};

static void each_step_is_as_in_the_table(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
        const struct move_step got = move_decide(&steps[i].facts), *want = &steps[i].step;
        if (got.state != want->state || got.action != want->action || got.warns != want->warns ||
            got.join_end_us != want->join_end_us || got.until_us != want->until_us)
            fail_msg("%s: state %d, action %d, warns %d, join end %llu, until %llu", steps[i].name, got.state,
                     got.action, got.warns, (unsigned long long)got.join_end_us, (unsigned long long)got.until_us);
    }
}

/* A letter for each move_topic: unknown, served, repeated, lost, superseded. The message is Sent, Held for the
 * connect, Kept for the join, Answered or Dropped. */
static const struct {
    enum move_state state;
    const char *replayable_push, *other_push, *join, *leave, *heartbeat;
} routes[] = {
    {CLIENT_SETTLED, "SSSKS", "SSSSS", "SSSSS", "SSSSS", "SSSSS"},
    {CLIENT_AWAITING_TURN, "SSSKS", "SSSSS", "SSSSS", "SSSSS", "SSSSS"},
    {CLIENT_AWAITING_REJOIN, "HSSKH", "HSSHH", "HHHHH", "HSSHH", "SSSSS"},
    {CLIENT_DRAINING, "HKHKH", "HHHHH", "HHHHH", "HHHHH", "AAAAA"},
    {CLIENT_AWAITING_SHUTDOWN, "HKHKH", "HHHHH", "HHHHH", "HHHHH", "AAAAA"},
    {CLIENT_NODE_LOST, "HKHKH", "HHHHH", "HHHHH", "HHHHH", "AAAAA"},
    {CLIENT_QUEUED, "HKHKH", "HHHHH", "HHHHH", "HHHHH", "AAAAA"},
    {CLIENT_CONNECTING, "HKHKH", "HHHHH", "HHHHH", "HHHHH", "AAAAA"},
    {CLIENT_CLOSING, "DDDDD", "DDDDD", "DDDDD", "DDDDD", "AAAAA"},
};

static void expect_routes(enum move_state state, enum move_message message, bool is_replayable, const char *expected)
{
    static const char letters[] = {[ROUTE_SEND] = 'S',
                                   [ROUTE_AFTER_CONNECT] = 'H',
                                   [ROUTE_AFTER_JOIN] = 'K',
                                   [ROUTE_ANSWER] = 'A',
                                   [ROUTE_DROP] = 'D'};
    char got[MOVE_TOPIC_SUPERSEDED + 2] = "";
    for (unsigned topic = 0; topic <= MOVE_TOPIC_SUPERSEDED; topic++)
        got[topic] = letters[move_route(state, message, (enum move_topic)topic, is_replayable)];
    if (strcmp(got, expected) != 0)
        fail_msg("state %d, message %d: %s, not %s", state, message, got, expected);
}

static void each_message_goes_as_in_the_table(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(routes); i++) {
        expect_routes(routes[i].state, SENT_PUSH, true, routes[i].replayable_push);
        expect_routes(routes[i].state, SENT_PUSH, false, routes[i].other_push);
        for (unsigned is_replayable = 0; is_replayable < 2; is_replayable++) {
            expect_routes(routes[i].state, SENT_JOIN, is_replayable, routes[i].join);
            expect_routes(routes[i].state, SENT_LEAVE, is_replayable, routes[i].leave);
            expect_routes(routes[i].state, SENT_HEARTBEAT, is_replayable, routes[i].heartbeat);
        }
    }
}

static void without_a_successor_nobody_is_told(void **state)
{
    (void)state;
    assert_int_equal(move_turns(true, false), TURNS_RUNNING);
    assert_int_equal(move_turns(true, true), TURNS_OVER);
    assert_int_equal(move_turns(false, false), TURNS_PAUSED);
    assert_int_equal(move_turns(false, true), TURNS_PAUSED);
}

static void an_endpoint_waits_for_what_the_calls_have_left(void **state)
{
    (void)state; /* H-7202 */
    assert_int_equal(move_endpoint_wait_us(0, 600000), MS(1500));
    assert_int_equal(move_endpoint_wait_us(MS(6000), 7000), MS(1000));
    assert_int_equal(move_endpoint_wait_us(MS(7100), 7000), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_step_is_as_in_the_table),
        cmocka_unit_test(each_message_goes_as_in_the_table),
        cmocka_unit_test(without_a_successor_nobody_is_told),
        cmocka_unit_test(an_endpoint_waits_for_what_the_calls_have_left),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
