/* The table of health checks and the manual's (O-160). */
#include "unit.h"

#include <stdio.h>

#include "../../../c_src/health/health_checks.h"

static void every_check_has_its_row_in_the_manual_and_no_row_is_left_over(void **state)
{
    (void)state;
    static char text[64 * 1024];
    FILE *file = fopen("docs/monitoring.md", "r");
    assert_true(file && fread(text, 1, sizeof(text) - 1, file) > 0 && fclose(file) == 0);
    const char *table = strstr(text, "\n| check | finds | remedy |\n");
    if (!table) {
        fail_msg("docs/monitoring.md has no table of checks");
        return;
    }
    const char *end = strstr(table, "\n\n"), *name;
    size_t checks = 0, rows = 0;
    for (; (name = health_check_name(checks)); checks++) {
        char begin[64];
        (void)snprintf(begin, sizeof(begin), "\n| `%s` | ", name);
        const char *row = strstr(table, begin);
        if (!row || row > end)
            fail_msg("docs/monitoring.md lacks a row \"| `%s` | FINDS | REMEDY |\"", name);
    }
    for (const char *at = table; (at = strstr(at + 1, "\n| `")) && at < end;)
        rows++;
    assert_int_equal(rows, checks);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(every_check_has_its_row_in_the_manual_and_no_row_is_left_over)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
