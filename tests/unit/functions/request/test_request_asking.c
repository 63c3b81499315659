/* test_request_asking.c: for which nodes functions a request waits while releases differ, and how long (E-9505). */
#include "route_rig.h"

#include "functions/routes/route_decision.h"

#define ASKED "timeout: 20000, nodes: {N, :nodes, []}"
#define KEYED ASKED ", choose_node_mode: {:hash, \"k\"}"
#define LISTS_A_GONE_NODE "timeout: 20000, nodes: [:gone@h]"
#define asking_are(nodes) assert_string_equal(open_on(":nodes"), nodes)
#define called_are(nodes) assert_string_equal(open_on("M:f"), nodes)

enum { SLOW_MS = 500 };

static void names(char node, const char *list)
{
    ends(node, ":nodes", CALL_RETURN, list);
}

static void deploy_and_ask(const char *fields)
{
    offers('a', 1, fields);
    offers('c', 2, fields);
    ask_for(1);
    asking_are("ac");
}

static void all_releases_are_asked_once_for_all_requests(void **state)
{
    (void)state;
    deploy_and_ask(ASKED);
    ask_for(1);
    names('a', "[:a@h]");
    called_are("");
    names('c', "[]");
    ask_for(1);
    called_are("aaa");
    asking_are("");
}

static void a_slow_release_is_left_out_once_another_has_answered(void **state)
{
    (void)state;
    deploy_and_ask(ASKED);
    names('c', "[:c@h]");
    pass_ms(SLOW_MS - 1);
    called_are("");
    pass_ms(1);
    ask_for(1);
    called_are("cc");
}

static void two_slow_releases_are_awaited_until_either_answers(void **state)
{
    (void)state;
    deploy_and_ask(ASKED);
    pass_ms(2000);
    assert_int_equal(world.frames, 0);
    names('c', "[:c@h]");
    pass_ms(SLOW_MS);
    called_are("c");
}

static void a_key_waits_for_the_oldest_release_until_that_has_timed_out_once(void **state)
{
    (void)state;
    deploy_and_ask(KEYED);
    names('c', "[:c@h]");
    pass_ms(2000);
    called_are("");
    ends('a', ":nodes", CALL_TIMEOUT, NULL);
    called_are("c");
    ask_for(1);
    pass_ms(SLOW_MS);
    called_are("cc");
}

static void the_answer_from_before_the_deploy_stands_in_for_the_oldest_release(void **state)
{
    (void)state;
    offers('a', 1, KEYED);
    ask_for(1);
    names('a', "[:a@h]");
    deploy_and_ask(KEYED);
    names('c', "[]");
    pass_ms(SLOW_MS);
    called_are("aa");
}

static void a_release_without_a_sound_node_is_asked_only_for_want_of_another(void **state)
{
    (void)state;
    offers('a', 1, ASKED);
    offers('c', 2, ASKED);
    set_linked('a', NODE_RANK_AVOIDED);
    ask_for(1);
    asking_are("c");
    set_linked('c', NODE_RANK_AVOIDED);
    ask_for(1);
    asking_are("ca");
}

static void a_slow_release_is_awaited_if_no_other_has_a_usable_node(void **state)
{
    (void)state;
    offers('b', 0, LISTS_A_GONE_NODE);
    offers('a', 1, ASKED);
    ask_for(1);
    pass_ms(2000);
    names('a', "[:a@h]");
    called_are("a");
}

static void but_not_after_it_has_timed_out_on_one_node(void **state)
{
    (void)state;
    offers('b', 0, LISTS_A_GONE_NODE);
    offers('a', 1, ASKED);
    offers('c', 1, ASKED);
    ask_for(1);
    pass_ms(2000);
    ends('a', ":nodes", CALL_TIMEOUT, NULL);
    asking_are("c");
    ask_for(1);
    assert_int_equal(refusals(), 2);
}

static void a_useless_answer_that_was_asked_for_earlier_is_asked_for_again(void **state)
{
    (void)state;
    offers('b', 0, LISTS_A_GONE_NODE);
    offers('a', 1, ASKED);
    ask_for(1);
    ask_for(1);
    pass_ms(1100);
    names('a', "[:gone@h]");
    assert_int_equal(refusals(), 1);
    names('a', "[:a@h]");
    called_are("a");
}

static void a_failure_is_not_asked_for_again(void **state)
{
    (void)state;
    offers('b', 0, LISTS_A_GONE_NODE);
    offers('a', 1, ASKED);
    ask_for(1);
    ask_for(1);
    ends('a', ":nodes", CALL_EXIT, ":oops");
    assert_int_equal(refusals(), 2);
}

static void a_request_does_not_wait_for_what_later_ones_ask(void **state)
{
    (void)state;
    offers('b', 0, LISTS_A_GONE_NODE);
    deploy_and_ask(ASKED);
    names('a', "[:gone@h]");
    pass_ms(SLOW_MS);
    ask_for(1);
    asking_are("ca");
    names('c', "[:gone@h]");
    assert_int_equal(refusals(), 1);
}

static void only_who_renews_an_answer_waits_for_it(void **state)
{
    (void)state;
    deploy_and_ask(ASKED);
    names('a', "[:a@h]");
    names('c', "[]");
    pass_ms(60000);
    ask_for(1);
    ask_for(1);
    called_are("aa");
    names('a', "[]");
    names('c', "[:c@h]");
    called_are("aac");
}

static void the_releases_of_now_are_asked_if_they_change_meanwhile(void **state)
{
    (void)state;
    offers('b', 0, LISTS_A_GONE_NODE);
    deploy_and_ask(ASKED);
    names('a', "[:gone@h]");
    offers('c', 3, ASKED);
    names('c', "[:gone@h]");
    asking_are("ac");
    names('a', "[:a@h]");
    names('c', "[]");
    called_are("a");
}

static void deploy_and_expire(const char *fields)
{
    deploy_and_ask(fields);
    names('a', "[:a@h]");
    names('c', "[]");
    ends('a', "M:f", CALL_RETURN, "1");
    pass_ms(60000);
    ask_for(1);
}

static void old_answers_serve_only_once_some_release_has_answered_again(void **state)
{
    (void)state;
    deploy_and_expire(KEYED);
    pass_ms(2000);
    called_are("");
    names('c', "[]");
    pass_ms(SLOW_MS);
    called_are("a");
}

static void an_answer_that_is_outdated_when_it_comes_serves_those_who_waited(void **state)
{
    (void)state;
    deploy_and_ask(ASKED);
    gateway_offers_changed(world.gw, SLICE_LIT("svc"));
    names('a', "[:a@h]");
    names('c', "[]");
    called_are("a");
}

static void a_better_node_is_not_worth_a_slow_answer(void **state)
{
    (void)state;
    const struct release_facts slow = {.cached.question = QUESTION_PENDING, .has_sound_node = true, .was_asked = true};
    struct route_facts facts = {.releases = &slow, .releases_count = 1, .has_lists = true, .need = NEED_BETTER_NODE};
    facts.now_us = SLOW_MS * 1000ULL;
    facts.search.deadline_us = 2 * facts.now_us;
    assert_int_equal(route_decide(&facts).verdict, ROUTE_CALL);
    facts.need = NEED_USABLE_NODE;
    assert_int_equal(route_decide(&facts).verdict, ROUTE_AWAIT_ANSWER);
}

static void at_its_deadline_it_takes_the_answer_from_before_the_deploy(void **state)
{
    (void)state;
    offers('a', 1, ASKED);
    ask_for(1);
    names('a', "[:a@h]");
    deploy_and_ask("timeout: 1234, nodes: {N, :nodes, []}");
    pass_ms(1233);
    called_are("a");
    pass_ms(1);
    called_are("aa");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        RIG_TEST(all_releases_are_asked_once_for_all_requests),
        RIG_TEST(a_slow_release_is_left_out_once_another_has_answered),
        RIG_TEST(two_slow_releases_are_awaited_until_either_answers),
        RIG_TEST(a_key_waits_for_the_oldest_release_until_that_has_timed_out_once),
        RIG_TEST(the_answer_from_before_the_deploy_stands_in_for_the_oldest_release),
        RIG_TEST(a_release_without_a_sound_node_is_asked_only_for_want_of_another),
        RIG_TEST(a_slow_release_is_awaited_if_no_other_has_a_usable_node),
        RIG_TEST(but_not_after_it_has_timed_out_on_one_node),
        RIG_TEST(a_useless_answer_that_was_asked_for_earlier_is_asked_for_again),
        RIG_TEST(a_failure_is_not_asked_for_again),
        RIG_TEST(a_request_does_not_wait_for_what_later_ones_ask),
        RIG_TEST(only_who_renews_an_answer_waits_for_it),
        RIG_TEST(the_releases_of_now_are_asked_if_they_change_meanwhile),
        RIG_TEST(old_answers_serve_only_once_some_release_has_answered_again),
        RIG_TEST(an_answer_that_is_outdated_when_it_comes_serves_those_who_waited),
        RIG_TEST(a_better_node_is_not_worth_a_slow_answer),
        RIG_TEST(at_its_deadline_it_takes_the_answer_from_before_the_deploy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
