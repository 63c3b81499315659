/* test_backoff.c: the pause doubles up to its bound, however many failures there are. */
#include "unit.h"

#include "base/backoff.h"

static void the_pause_doubles_up_to_its_bound(void **state)
{
    (void)state;
    assert_int_equal(backoff_pause(100, 0, 5000), 100);
    assert_int_equal(backoff_pause(100, 5, 5000), 3200);
    assert_int_equal(backoff_pause(100, 6, 5000), 5000);
    assert_int_equal(backoff_pause(6000, 0, 5000), 5000);
    assert_int_equal(backoff_pause(100, 63, UINT64_MAX), UINT64_MAX);
    assert_int_equal(backoff_pause(100, UINT32_MAX, 5000), 5000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_pause_doubles_up_to_its_bound)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
