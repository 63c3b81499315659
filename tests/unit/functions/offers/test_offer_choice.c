/* test_offer_choice.c: the one node of a function with [node()] (S-202, S-205). */
#include "unit.h"

#include "functions/offers/offer_choice.h"
#include "functions/offers/offer_store.h"

static struct definition changed;
static struct definition earlier;

static struct offer_candidate own(const char *node, uint64_t started_us, struct definition *d)
{
    return (struct offer_candidate){.node = slice_str(node),
                                    .rank = NODE_RANK_READY,
                                    .source = CONFIG_PUSH,
                                    .started_us = started_us,
                                    .pushed_us = d == &changed ? 200 : 100,
                                    .release = d == &changed ? 2 : 1,
                                    .counts = true,
                                    .names_itself = true,
                                    .definition = d,
                                    .sender = slice_str(node)};
}

static struct offer_candidate lent_by_gone_node(const char *node, uint64_t started_us)
{
    struct offer_candidate c = own(node, started_us, &changed);
    c.names_itself = false;
    c.sender = SLICE_LIT("gone@h");
    return c;
}

static bool runs_on(const struct offer_candidate *all, uint32_t count, const char *node)
{
    return slice_is(offer_choose(all, count).serving->sender, node) &&
           slice_is(offer_choose_lead(all, count)->sender, node);
}

static void the_node_that_has_run_longest_takes_the_calls(void **state)
{
    const struct offer_candidate all[] = {own("a@h", 30, &earlier), own("b@h", 10, &earlier), own("c@h", 20, &earlier)};
    (void)state;
    assert_true(runs_on(all, ARRAY_SIZE(all), "b@h"));
}

static void a_loan_gives_way_to_a_node_that_offers_the_same(void **state)
{
    const struct offer_candidate all[] = {lent_by_gone_node("b@h", 10), own("c@h", 20, &changed)};
    (void)state;
    assert_true(runs_on(all, ARRAY_SIZE(all), "c@h"));
}

static void but_not_to_an_earlier_fun_config(void **state)
{
    const struct offer_candidate all[] = {lent_by_gone_node("b@h", 10), own("c@h", 20, &earlier)};
    (void)state;
    assert_true(runs_on(all, ARRAY_SIZE(all), "gone@h"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_node_that_has_run_longest_takes_the_calls),
        cmocka_unit_test(a_loan_gives_way_to_a_node_that_offers_the_same),
        cmocka_unit_test(but_not_to_an_earlier_fun_config),
    };
    return cmocka_run_group_tests_name("offer_choice", tests, NULL, NULL);
}
