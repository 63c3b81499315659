/* test_replies_due.c: a stop waits for the replies that each long-polling session still lacks (P-4240). */
#include "unit.h"

#include "base/metrics.h"
#include "c_src/hosted/replies_due.h"

#define REPLY "[\"1\",\"2\",\"t\",\"phx_reply\",{}]"

enum { NOW_US = 1000000, PUSH_TIMEOUT_US = 10000000 };

static struct metrics metrics;
static struct replies_due due;
static uint64_t ann, eve;

static int set_up(void **state)
{
    struct err e;
    (void)state;
    assert_int_equal(replies_due_init(&due, NULL, &metrics, &e), BG_OK);
    ann = replies_due_key(&due, SLICE_LIT("token"));
    eve = replies_due_key(&due, SLICE_LIT("token2"));
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    replies_due_fini(&due);
    return 0;
}

static void each_message_needs_a_reply_in_its_own_session(void **state)
{
    (void)state;
    replies_due_add(&due, ann, SLICE_LIT("one\ntwo\n"), NOW_US);
    replies_due_add(&due, ann, SLICE_LIT("three"), NOW_US);
    assert_false(replies_are_due(&due, eve, NOW_US));
    replies_due_subtract(&due, eve, SLICE_LIT(REPLY REPLY REPLY));
    replies_due_subtract(&due, ann, SLICE_LIT(REPLY REPLY));
    replies_due_subtract(&due, ann, SLICE_LIT("[null,null,\"t\",\"news\",{}]"));
    assert_true(replies_are_due(&due, ann, NOW_US));
    replies_due_subtract(&due, ann, SLICE_LIT(REPLY));
    assert_false(replies_are_due(&due, ann, NOW_US));
}

static void a_reply_is_due_until_the_client_gives_up(void **state)
{
    (void)state;
    replies_due_add(&due, ann, SLICE_LIT("one"), NOW_US);
    assert_true(replies_are_due(&due, ann, NOW_US + PUSH_TIMEOUT_US - 1));
    assert_false(replies_are_due(&due, ann, NOW_US + PUSH_TIMEOUT_US));
    replies_due_add(&due, ann, SLICE_LIT("two"), NOW_US + PUSH_TIMEOUT_US);
    replies_due_subtract(&due, ann, SLICE_LIT(REPLY));
    assert_false(replies_are_due(&due, ann, NOW_US + PUSH_TIMEOUT_US));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_message_needs_a_reply_in_its_own_session, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_reply_is_due_until_the_client_gives_up, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("replies_due", tests, NULL, NULL);
}
