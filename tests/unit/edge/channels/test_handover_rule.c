/* test_handover_rule.c: the table of P-4242, for the next step of a client that leaves. */
#include "unit.h"

#include "edge/channels/handover_rule.h"

#define MS(n) ((uint64_t)(n)*1000)
/* The client's state, so many milliseconds after its turn. The drain has 24 s. */
#define AT(ms, name) .now_us = MS(ms), .state = HANDOVER_##name
#define UPGRADE .times.patience_us = MS(12000)
#define EXPIRED .times.patience_us = MS(2000), .has_expired = true
#define STOP_WITH(streams_ms) .is_stopping = true, .stop = {MS(12000), MS(streams_ms), MS(3000)}
#define STOP STOP_WITH(3000)
#define OLD_STOP STOP_WITH(3600000)
#define RUN_STOP .is_stopping = true, .stop = {MS(3500), MS(3000), MS(875)}
#define LEFT .ends_with_endpoint = true
#define CHANNEL .has_application = true, .has_application_channels = true
#define VIEW .has_application = true, .has_live_views = true
#define BEGUN .times.patience_us = MS(3000)
#define CALL .awaits_answer = true, .has_calls = true
#define STREAM CALL, .has_stream = true
#define UNSENT .has_calls = true, .has_unsent_calls = true
#define PUSH .has_application = true, .awaits_reply = true
#define POLLS .polls = true, .has_channels = true
#define DO(name, what, ms) .state = HANDOVER_##name, .action = HANDOVER_##what, .until_us = MS(ms)
#define ENDS .ends_streams = true
#define RELEASES .releases_session = true

static const struct {
    const char *name;
    struct handover_facts facts;
    struct handover_step step;
} cases[] = {
    {"upgrade: idle", {UPGRADE, AT(0, SERVING)}, {DO(ANNOUNCED, ANNOUNCE, 3000)}},
    {"upgrade: no pong yet", {UPGRADE, AT(1, ANNOUNCED), .times.notice_end_us = MS(3000)}, {DO(ANNOUNCED, WAIT, 3000)}},
    {"upgrade: notice read", {UPGRADE, AT(160, ANNOUNCED)}, {DO(ANNOUNCED, CLOSE, 0)}},
    {"upgrade: a call has crossed it", {UPGRADE, AT(160, ANNOUNCED), CALL}, {DO(ANNOUNCED, WAIT, 190)}},
    {"upgrade: that call is slow", {UPGRADE, AT(12000, ANNOUNCED), CALL}, {DO(CLOSING, WAIT, 12500)}},
    {"upgrade: busy", {UPGRADE, AT(11999, SERVING), CALL}, {DO(SERVING, WAIT, 12499)}},
    {"upgrade: busy too long", {UPGRADE, AT(12000, SERVING), CALL}, {DO(REFUSING, WAIT, 12500)}},
    {"upgrade: idle at last", {UPGRADE, AT(13000, REFUSING)}, {DO(CLOSING, ANNOUNCE, 16000)}},
    {"upgrade: a subscriber", {UPGRADE, AT(13000, REFUSING), STREAM}, {DO(REFUSING, WAIT, 13500)}},
    {"upgrade: it calls",
     {UPGRADE, AT(13000, REFUSING), STREAM, .has_refused = true},
     {DO(REFUSING, WAIT, 13500), ENDS}},
    {"upgrade: a none call runs", {UPGRADE, AT(0, SERVING), .has_calls = true}, {DO(SERVING, WAIT, 20)}},
    {"upgrade: it runs on", {UPGRADE, AT(12000, SERVING), .has_calls = true}, {DO(ANNOUNCED, ANNOUNCE, 15000)}},
    {"upgrade: a none call waits",
     {UPGRADE, AT(12000, SERVING), UNSENT},
     {DO(KEEPING_ORDER, WAIT, 12500), .order_end_us = MS(24000)}},
    {"upgrade: it waits on",
     {UPGRADE, AT(24000, KEEPING_ORDER), UNSENT, .times.order_end_us = MS(35500)},
     {DO(ANNOUNCED, ANNOUNCE, 27000), .order_end_us = MS(35500)}},
    {"upgrade: overdue",
     {UPGRADE, AT(35500, REFUSING), CALL, .times.order_end_us = MS(35500)},
     {DO(REFUSING, GIVE_UP, 0), .order_end_us = MS(35500)}},
    {"upgrade: a push", {UPGRADE, AT(0, SERVING), PUSH}, {DO(SERVING, WAIT, 20), RELEASES}},
    {"upgrade: endless pushes", {UPGRADE, AT(12000, SERVING), PUSH}, {DO(ANNOUNCED, ANNOUNCE, 15000), RELEASES}},
    {"upgrade: the last push", {UPGRADE, AT(17999, ANNOUNCED), PUSH}, {DO(CLOSING, WAIT, 18499), RELEASES}},
    {"upgrade: no reply to it", {UPGRADE, AT(18000, CLOSING), PUSH}, {DO(CLOSING, CLOSE, 0), RELEASES}},

    {"expiry: none calls", {EXPIRED, AT(0, SERVING), UNSENT}, {DO(ANNOUNCED, ANNOUNCE, 2000), ENDS}},
    {"expiry: a stream", {EXPIRED, AT(0, SERVING), STREAM}, {DO(SERVING, WAIT, 20), ENDS}},
    {"expiry: locked out",
     {EXPIRED, AT(2000, SERVING), CALL, PUSH},
     {DO(REFUSING, TELL_APPLICATION, 2145), ENDS, RELEASES}},
    {"expiry: a second later",
     {EXPIRED, AT(3200, REFUSING), CALL, PUSH},
     {DO(REFUSING, END_APPLICATION, 3420), ENDS, RELEASES}},

    {"stop: idle", {STOP, AT(0, STAYING)}, {DO(REFUSING, CLOSE, 0)}},
    {"stop: idle with a channel", {STOP, AT(0, STAYING), .has_channels = true}, {DO(REFUSING, CLOSE, 0)}},
    {"stop: polling without a channel", {STOP, AT(0, STAYING), .polls = true}, {DO(REFUSING, CLOSE, 0)}},
    {"stop: an idle LiveView", {STOP, AT(0, STAYING), VIEW}, {DO(REFUSING, CLOSE, 0)}},
    {"stop: an idle channel (P-7210)", {STOP, AT(0, STAYING), CHANNEL}, {DO(KEEPING_ORDER, BEGIN, 3000)}},
    {"stop: it has read the notice", {STOP, BEGUN, AT(200, ANNOUNCED), CHANNEL}, {DO(ANNOUNCED, CLOSE, 0), RELEASES}},
    {"stop: an idle channel that polls", {STOP, AT(0, STAYING), CHANNEL, .polls = true}, {DO(REFUSING, CLOSE, 0)}},
    {"stop: calls beside an application",
     {STOP, AT(0, STAYING), .has_application = true, .has_channels = true},
     {DO(REFUSING, CLOSE, 0)}},
    {"stop: a call", {STOP, AT(0, STAYING), CALL}, {DO(REFUSING, WAIT, 0)}},
    {"stop: a none call", {STOP, AT(20000, REFUSING), .has_calls = true}, {DO(REFUSING, WAIT, 0)}},
    {"stop: polling", {STOP, AT(0, STAYING), POLLS}, {DO(REFUSING, BEGIN, 3000)}},
    {"stop: its notice", {STOP, BEGUN, AT(0, REFUSING), POLLS}, {DO(CLOSING, ANNOUNCE, 3000)}},
    {"stop: a push", {STOP, AT(0, STAYING), PUSH}, {DO(KEEPING_ORDER, BEGIN, 3000)}},
    {"stop: no reply yet", {STOP, BEGUN, AT(0, KEEPING_ORDER), PUSH}, {DO(KEEPING_ORDER, WAIT, 20)}},
    {"stop: no reply", {STOP, BEGUN, AT(3000, KEEPING_ORDER), PUSH}, {DO(ANNOUNCED, ANNOUNCE, 6000), RELEASES}},
    {"stop: a none call beside it",
     {STOP, BEGUN, AT(9000, KEEPING_ORDER), PUSH, UNSENT},
     {DO(REFUSING, WAIT, 9500), RELEASES}},
    {"stop: a stream", {STOP, AT(2999, STAYING), STREAM}, {DO(KEEPING_ORDER, WAIT, 0)}},
    {"stop: its timeout", {STOP, AT(3000, KEEPING_ORDER), STREAM}, {DO(REFUSING, BEGIN, 6000), ENDS}},
    {"stop: it has ended", {STOP, BEGUN, AT(3001, REFUSING)}, {DO(REFUSING, CLOSE, 0)}},
    {"stop: a stream without a timeout",
     {OLD_STOP, AT(11999, KEEPING_ORDER), STREAM, .has_refused = true},
     {DO(KEEPING_ORDER, WAIT, 0)}},
    {"stop: half of the time", {OLD_STOP, AT(12000, KEEPING_ORDER), STREAM}, {DO(REFUSING, WAIT, 0)}},
    {"stop: its next call",
     {OLD_STOP, AT(13000, REFUSING), STREAM, .has_refused = true},
     {DO(REFUSING, WAIT, 0), ENDS}},
    {"stop in an upgrade: a call", {STOP, UPGRADE, AT(0, SERVING), CALL}, {DO(REFUSING, WAIT, 20)}},
    {"stop in an upgrade: no pong",
     {STOP, UPGRADE, AT(1, ANNOUNCED), .times.notice_end_us = MS(3000)},
     {DO(CLOSING, CLOSE, 0)}},

    {"run: a slow drainer's channel", {RUN_STOP, AT(0, STAYING), CHANNEL}, {DO(KEEPING_ORDER, BEGIN, 875)}},
    {"run: a slow drainer's LiveView", {RUN_STOP, AT(0, STAYING), VIEW}, {DO(REFUSING, CLOSE, 0)}},
    {"run: an idle channel (P-7211)", {RUN_STOP, LEFT, AT(0, STAYING), CHANNEL}, {DO(REFUSING, WAIT, 0)}},
    {"run: a busy one", {RUN_STOP, LEFT, AT(0, STAYING), CHANNEL, .awaits_reply = true}, {DO(REFUSING, WAIT, 0)}},
    {"run: a LiveView", {RUN_STOP, LEFT, AT(0, STAYING), VIEW}, {DO(REFUSING, WAIT, 0)}},
    {"run: a transport without channels",
     {RUN_STOP, LEFT, AT(0, STAYING), .has_application = true},
     {DO(REFUSING, WAIT, 0)}},
    {"run: a call beside a channel",
     {RUN_STOP, LEFT, AT(0, STAYING), CHANNEL, CALL, .has_channels = true},
     {DO(REFUSING, WAIT, 0)}},
    {"run: a stream that has time left beside a channel",
     {RUN_STOP, LEFT, AT(0, STAYING), CHANNEL, STREAM, .has_channels = true},
     {DO(REFUSING, WAIT, 0)}},
    {"run: a stream beside a channel",
     {RUN_STOP, LEFT, AT(3000, KEEPING_ORDER), CHANNEL, STREAM, .has_channels = true},
     {DO(REFUSING, WAIT, 0), ENDS}},
    {"run: long after the drain", {RUN_STOP, LEFT, AT(600000, REFUSING), CHANNEL}, {DO(REFUSING, WAIT, 0)}},
    {"run: only calls",
     {RUN_STOP, LEFT, AT(0, STAYING), .has_application = true, .has_channels = true},
     {DO(REFUSING, CLOSE, 0)}},
    {"run: polling", {RUN_STOP, LEFT, AT(0, STAYING), CHANNEL, .polls = true}, {DO(REFUSING, CLOSE, 0)}},
    {"run: told in an upgrade",
     {RUN_STOP, LEFT, UPGRADE, AT(200, ANNOUNCED), CHANNEL},
     {DO(ANNOUNCED, CLOSE, 0), RELEASES}},
    {"run: an expired token",
     {RUN_STOP, LEFT, EXPIRED, AT(200, ANNOUNCED), CHANNEL},
     {DO(ANNOUNCED, CLOSE, 0), ENDS, RELEASES}},
};

static void each_case_has_its_step(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const struct handover_step got = handover_decide(&cases[i].facts), *want = &cases[i].step;
        if (got.state != want->state || got.action != want->action)
            fail_msg("%s: state %d, action %d", cases[i].name, got.state, got.action);
        if (got.until_us != want->until_us || got.order_end_us != want->order_end_us)
            fail_msg("%s: until %u, order's end %u", cases[i].name, (unsigned)got.until_us, (unsigned)got.order_end_us);
        if (got.ends_streams != want->ends_streams || got.releases_session != want->releases_session)
            fail_msg("%s: ends streams %d, releases %d", cases[i].name, got.ends_streams, got.releases_session);
    }
}

static void only_the_wait_for_the_notice_is_no_work(void **state)
{
    (void)state; /* P-4240 */
    assert_true(handover_is_work(&(struct handover_facts){STOP, AT(0, STAYING)}));
    assert_true(handover_is_work(&(struct handover_facts){STOP, BEGUN, AT(0, ANNOUNCED), CALL}));
    assert_true(handover_is_work(&(struct handover_facts){STOP, BEGUN, AT(4499, ANNOUNCED), PUSH}));
    assert_false(handover_is_work(&(struct handover_facts){STOP, BEGUN, AT(4500, ANNOUNCED), PUSH}));
    assert_false(handover_is_work(&(struct handover_facts){STOP, BEGUN, AT(0, CLOSING), POLLS}));
}

static void only_calls_are_work_of_a_socket_that_is_left_to_its_endpoint(void **state)
{
    (void)state; /* P-7211 */
    assert_false(handover_is_work(&(struct handover_facts){RUN_STOP, LEFT, AT(0, STAYING), CHANNEL}));
    assert_false(handover_is_work(&(struct handover_facts){RUN_STOP, LEFT, AT(0, KEEPING_ORDER), PUSH}));
    assert_true(handover_is_work(&(struct handover_facts){RUN_STOP, LEFT, AT(0, KEEPING_ORDER), CHANNEL, CALL}));
    assert_true(handover_is_work(&(struct handover_facts){RUN_STOP, LEFT, AT(6000, REFUSING), CHANNEL, UNSENT}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_case_has_its_step),
                                       cmocka_unit_test(only_the_wait_for_the_notice_is_no_work),
                                       cmocka_unit_test(only_calls_are_work_of_a_socket_that_is_left_to_its_endpoint)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
