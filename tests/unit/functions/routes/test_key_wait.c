/* test_key_wait.c: the table of E-171, for which nodes a keyed call waits. */
#include "unit.h"

#include "functions/routes/key_wait.h"

#define DIALLED .state = {NODE_RANK_AWAY, .is_dialled = true}
#define UNREACHABLE .state = {NODE_RANK_AWAY}
#define LINKED .state = {NODE_RANK_STARTING, .is_connected = true}
#define TOLD(rank) .state = {rank, .is_connected = true}, .has_told_status = true

static const struct {
    const char *name;
    struct node_facts facts;
    struct key_wait wait;
} cases[] = {
    {"first named", {DIALLED, .link_wait = LINK_WAIT_NOT_BEGUN}, {KEY_WAIT_LINK, LINK_ACTION_BEGIN}},
    {"first named, after a failed dial",
     {UNREACHABLE, .link_wait = LINK_WAIT_NOT_BEGUN},
     {KEY_WAIT_NONE, LINK_ACTION_BEGIN}},
    {"an event after a failed dial",
     {UNREACHABLE, .link_wait = LINK_WAIT_NEEDS_DIAL},
     {KEY_WAIT_LINK, LINK_ACTION_DIAL}},
    {"being dialled", {DIALLED, .link_wait = LINK_WAIT_RUNS}, {KEY_WAIT_LINK, LINK_ACTION_NONE}},
    {"the dial has failed", {UNREACHABLE, .link_wait = LINK_WAIT_RUNS}, {KEY_WAIT_NONE, LINK_ACTION_END}},
    {"failed, before the review",
     {UNREACHABLE, .link_wait = LINK_WAIT_OVER, .is_chosen_by_store = true},
     {KEY_WAIT_LINK, LINK_ACTION_NONE}},
    {"dialled for five seconds", {DIALLED, .link_wait = LINK_WAIT_OVER}, {KEY_WAIT_NONE, LINK_ACTION_NONE}},
    {"linked without a status", {LINKED, .link_wait = LINK_WAIT_RUNS}, {KEY_WAIT_STATUS, LINK_ACTION_NONE}},
    {"known", {TOLD(NODE_RANK_READY), .link_wait = LINK_WAIT_NEEDS_DIAL}, {KEY_WAIT_NONE, LINK_ACTION_NONE}},
    {"its first offer is due",
     {TOLD(NODE_RANK_READY), .lacks_offer = true, .expects_first_offer = true},
     {KEY_WAIT_FIRST_OFFER, LINK_ACTION_NONE}},
    {"no offer is due", {TOLD(NODE_RANK_READY), .lacks_offer = true}, {KEY_WAIT_NONE, LINK_ACTION_NONE}},
    {"a sibling has its offer",
     {TOLD(NODE_RANK_READY), .lacks_offer = true, .sibling_has_offer = true},
     {KEY_WAIT_SIBLINGS_OFFER, LINK_ACTION_NONE}},
    {"a sibling's pull has succeeded",
     {TOLD(NODE_RANK_READY), .retries_first_pull = true, .sibling_has_offer = true},
     {KEY_WAIT_SIBLINGS_OFFER, LINK_ACTION_NONE}},
    {"started for a sibling only",
     {TOLD(NODE_RANK_BOOTING), .sibling_has_offer = true, .sibling_rank = NODE_RANK_READY},
     {KEY_WAIT_SIBLINGS_RANK, LINK_ACTION_NONE}},
    {"boots for all",
     {TOLD(NODE_RANK_BOOTING), .sibling_has_offer = true, .sibling_rank = NODE_RANK_BOOTING},
     {KEY_WAIT_NONE, LINK_ACTION_NONE}},
    {"cordoned or silent",
     {.state = {NODE_RANK_AVOIDED, .is_connected = true}, .link_wait = LINK_WAIT_NEEDS_DIAL},
     {KEY_WAIT_NONE, LINK_ACTION_NONE}},
    {"stopping",
     {.state = {NODE_RANK_WAITING, .is_connected = true, .is_stopping = true}, .link_wait = LINK_WAIT_RUNS},
     {KEY_WAIT_NONE, LINK_ACTION_NONE}},
};

static void each_case_has_its_reason_and_action(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const struct key_wait wait = key_wait_decide(&cases[i].facts);
        if (wait.reason != cases[i].wait.reason || wait.action != cases[i].wait.action)
            fail_msg("%s: reason %d, action %d", cases[i].name, wait.reason, wait.action);
        assert_non_null(key_wait_words(wait.reason));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_case_has_its_reason_and_action)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
