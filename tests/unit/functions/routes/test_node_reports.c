/* test_node_reports.c: what workers tell each other of nodes that have come up (E-9508). */
#include "shared_rig.h"

#include "functions/routes/unknown_nodes.h"

enum { WORKERS = 2, NOW_US = 1000 };

static struct shared_memory memories[WORKERS];
static struct node_reports workers[WORKERS];

static int setup(void **state)
{
    assert_int_equal(shared_setup(state), BG_OK);
    for (int i = 0; i < WORKERS; i++) {
        assert_int_equal(shared_memory_open(&memories[i], memory.fd, &metrics, NULL), BG_OK);
        assert_int_equal(node_reports_open(&workers[i], &memories[i], SHARED_NODE_REPORTS, NULL), BG_OK);
    }
    return 0;
}

static int teardown(void **state)
{
    for (int i = 0; i < WORKERS; i++)
        node_reports_close(&workers[i]);
    return shared_teardown(state);
}

static void tell(int worker)
{
    node_reports_publish(&workers[worker], &(struct node_report){.node = SLICE_LIT("a@h"), .at_us = NOW_US});
}

static void count_news(void *count, const struct node_report *news)
{
    assert_true(slice_is(news->node, "a@h"));
    ++*(int *)count;
}

static int read_news(int worker)
{
    int count = 0;
    node_reports_read(&workers[worker], NOW_US, count_news, &count);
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
    uint64_t service = node_reports_service_id(&workers[0], SLICE_LIT("shop"));
    node_reports_publish(&workers[0], &(struct node_report){SLICE_LIT("a@h"), service, rank, creation, at_us});
    unknown_nodes_read_reports(u);
}

static bool is_ready(const struct unknown_nodes *u, uint32_t creation)
{
    return node_is_ready_for_sibling(u, SLICE_LIT("shop"), SLICE_LIT("a@h"), creation);
}

static void news_of_one_start_say_nothing_of_another(void **state)
{
    (void)state;
    struct unknown_nodes u = {.timers = &(struct timers){.now_us = NOW_US}};
    assert_int_equal(unknown_nodes_share(&u, &memories[1], NULL), BG_OK);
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
    const struct node_report offer = {SLICE_LIT("a@h"), node_reports_service_id(&workers[0], SLICE_LIT("shop")),
                                      NODE_RANK_READY, .creation = 1, .at_us = NOW_US};
    (void)state;
    assert_int_equal(unknown_nodes_share(&u, &memories[1], NULL), BG_OK);
    node_reports_publish(&workers[0], &offer);
    unknown_nodes_link_lost(&u, offer.node);
    unknown_nodes_read_reports(&u);
    assert_true(is_ready(&u, 1));
    unknown_nodes_fini(&u);
}

static struct node_state is_dialled(void *ctx, struct slice node)
{
    (void)ctx, (void)node;
    return (struct node_state){NODE_RANK_AWAY, .is_dialled = true};
}

static bool is_awaited(struct unknown_nodes *u)
{
    unknown_nodes_read_reports(u);
    return unknown_nodes_has(u, NULL, SLICE_LIT("a@h"));
}

static void a_siblings_failed_dial_ends_the_wait_until_there_is_a_later_sign_of_life(void **state)
{
    const struct call_ops call = {.node_state = is_dialled};
    const struct slice node = SLICE_LIT("a@h");
    struct timers timers = {.now_us = NOW_US};
    struct unknown_nodes sibling = {.call = &call, .timers = &timers};
    struct unknown_nodes u = sibling;
    (void)state;
    assert_int_equal(unknown_nodes_share(&sibling, &memories[0], NULL), BG_OK);
    assert_int_equal(unknown_nodes_share(&u, &memories[1], NULL), BG_OK);
    unknown_nodes_link_up(&sibling, node);
    assert_true(is_awaited(&u));
    unknown_nodes_dial_failed(&sibling, node, NOW_US - 1); /* It began before the link came up. */
    assert_true(is_awaited(&u));
    unknown_nodes_dial_failed(&sibling, node, ++timers.now_us);
    assert_false(is_awaited(&u));
    timers.now_us++;
    unknown_nodes_link_up(&sibling, node);
    assert_true(is_awaited(&u));
    timers.now_us++;
    unknown_nodes_stops(&sibling, node);
    unknown_nodes_link_lost(&sibling, node);
    assert_false(is_awaited(&u));
    unknown_nodes_link_lost(&u, node);
    assert_true(is_awaited(&u));
    unknown_nodes_fini(&sibling);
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
        cmocka_unit_test_setup_teardown(a_siblings_failed_dial_ends_the_wait_until_there_is_a_later_sign_of_life, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
