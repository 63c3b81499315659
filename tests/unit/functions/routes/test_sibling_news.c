/* test_sibling_news.c: what workers tell each other of nodes that have come up (E-171). */
#include "shared_rig.h"

#include "functions/routes/sibling_news.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_the_others_read_news_and_only_once, setup, teardown),
        cmocka_unit_test_setup_teardown(a_worker_that_tells_the_same_still_reads_what_its_sibling_has_told, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
