/* test_sibling_news.c: what workers tell each other of nodes that have come up (E-171). */
#include "shared_rig.h"

#include "functions/routes/unknown_nodes.h"

enum { WORKERS = 2, NOW_US = 1000 };

static struct shared_memory memories[WORKERS];
static struct sibling_news workers[WORKERS];

static int setup(void **state)
{
    assert_int_equal(shared_setup(state), BG_OK);
    for (int i = 0; i < WORKERS; i++) {
        assert_int_equal(shared_memory_open(&memories[i], memory.fd, &metrics, NULL), BG_OK);
        assert_int_equal(sibling_news_open(&workers[i], &memories[i], NULL), BG_OK);
    }
    return 0;
}

static int teardown(void **state)
{
    for (int i = 0; i < WORKERS; i++)
        sibling_news_close(&workers[i]);
    return shared_teardown(state);
}

static void tell(int worker)
{
    sibling_news_tell(&workers[worker], &(struct node_news){.node = SLICE_LIT("a@h"), .at_us = NOW_US});
}

static void count_news(void *count, const struct node_news *news)
{
    assert_true(slice_is(news->node, "a@h"));
    ++*(int *)count;
}

static int read_news(int worker)
{
    int count = 0;
    sibling_news_read(&workers[worker], NOW_US, count_news, &count);
    return count;
}

static void only_the_others_read_news_and_only_once(void **state)
{
    (void)state;
    tell(0);
    assert_int_equal(read_news(0), 0);
    assert_int_equal(read_news(1), 1);
    assert_int_equal(read_news(1), 0);
}

static void a_worker_that_tells_the_same_still_reads_what_its_sibling_has_told(void **state)
{
    (void)state;
    tell(0);
    tell(1);
    tell(1);
    assert_int_equal(read_news(0), 1);
    assert_int_equal(read_news(1), 1);
}

/* Lets worker 0 tell of an offer, and u read that. */
static void hear(struct unknown_nodes *u, enum node_rank rank, uint32_t creation, uint64_t at_us)
{
    uint64_t service = sibling_news_service(&workers[0], SLICE_LIT("shop"));
    sibling_news_tell(&workers[0], &(struct node_news){SLICE_LIT("a@h"), service, rank, creation, at_us});
    unknown_nodes_read_news(u);
}

static bool is_ready(const struct unknown_nodes *u, uint32_t creation)
{
    return unknown_nodes_is_ready_for_sibling(u, SLICE_LIT("shop"), SLICE_LIT("a@h"), creation);
}

static void news_of_one_start_say_nothing_of_another(void **state)
{
    (void)state;
    struct unknown_nodes u = {.timers = &(struct timers){.now_us = NOW_US}};
    assert_int_equal(sibling_news_open(&u.siblings, &memories[1], NULL), BG_OK);
    hear(&u, NODE_RANK_STARTING, 1, 10);
    assert_false(is_ready(&u, 1));
    hear(&u, NODE_RANK_READY, 1, 20);
    assert_true(is_ready(&u, 1));
    assert_false(is_ready(&u, 2));
    hear(&u, NODE_RANK_STARTING, 2, 30);
    assert_false(is_ready(&u, 2));
    hear(&u, NODE_RANK_READY, 2, 40);
    hear(&u, NODE_RANK_STARTING, 1, 10); /* The table keeps no order. */
    assert_true(is_ready(&u, 2));
    unknown_nodes_fini(&u);
}

static void an_offer_stays_news_when_the_link_breaks_before_it_is_read(void **state)
{
    const struct timers timers = {.now_us = NOW_US + 1};
    struct unknown_nodes u = {.timers = &timers};
    const struct node_news offer = {SLICE_LIT("a@h"), sibling_news_service(&workers[0], SLICE_LIT("shop")),
                                    NODE_RANK_READY, .creation = 1, .at_us = NOW_US};
    (void)state;
    assert_int_equal(sibling_news_open(&u.siblings, &memories[1], NULL), BG_OK);
    sibling_news_tell(&workers[0], &offer);
    unknown_nodes_link_lost(&u, offer.node);
    unknown_nodes_read_news(&u);
    assert_true(is_ready(&u, 1));
    unknown_nodes_fini(&u);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_the_others_read_news_and_only_once, setup, teardown),
        cmocka_unit_test_setup_teardown(a_worker_that_tells_the_same_still_reads_what_its_sibling_has_told, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(news_of_one_start_say_nothing_of_another, setup, teardown),
        cmocka_unit_test_setup_teardown(an_offer_stays_news_when_the_link_breaks_before_it_is_read, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
