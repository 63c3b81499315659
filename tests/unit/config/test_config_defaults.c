/* test_config_defaults.c: `defaults` marks what a file was written for, and changes nothing (N-071). */
#include "unit.h"

#include <stdio.h>
#include <stdlib.h>

#include "config/config.h"

#define BASE "listen: {port: 4000}\napplications: [{nodes: [a@h], endpoint: E}]\n"

static void add_value(void *lines, struct slice path, struct slice value, bool is_default)
{
    (void)is_default;
    if (!slice_is(path, "defaults"))
        buf_printf(lines, "%.*s=%.*s\n", (int)path.len, path.ptr, (int)value.len, value.len ? value.ptr : "");
}

/* Returns the errors and warnings, and then the other options as `ctl config` would show them. The caller frees it. */
static char *shown(const char *yaml)
{
    struct config_report report;
    struct buf lines = {0};
    config_report_init(&report);
    struct server_config *c = config_parse("f.yml", slice_str(yaml), &report);
    buf_add_slice(&lines, buf_slice(&report.text));
    for (size_t at = 0, item = 0; c && config_next_values(c, c, &at, &item, add_value, &lines);)
        ;
    buf_putc(&lines, '\0');
    config_free(c);
    config_report_fini(&report);
    char *text = strdup((char *)lines.data);
    buf_fini(&lines);
    return text;
}

static void expect(const char *yaml, const char *wanted)
{
    char *text = shown(yaml);
    assert_string_equal(text, wanted);
    free(text);
}

static void a_known_number_changes_nothing(void **state)
{
    (void)state;
    char *plain = shown(BASE);
    assert_non_null(strstr(plain, "\nnode.call_way=batch\n"));
    expect("defaults: 1.3\n" BASE, plain);
    expect("defaults: 1.3.0\n" BASE, plain);
    expect("defaults: 2\n" BASE, plain);
    expect(BASE "defaults: \"2.0\"\n", plain);
    expect(BASE "defaults: ${BEAMGATE_TEST_UNSET:-2.0.0}\n", plain);
    expect(BASE "defaults:\n", plain);
    free(plain);
}

static void any_other_number_is_refused_with_the_upgrade_page(void **state)
{
    (void)state;
    static const char *const numbers[] = {"0.1",  "0.4",  "1",     "1.0", "1.2", "1.2.0",
                                          "1.30", "1.3.", "1.3.x", "2.1", "20"};
    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++) {
        char yaml[128], error[128];
        snprintf(yaml, sizeof(yaml), "defaults: %s\n" BASE, numbers[i]);
        snprintf(
            error, sizeof(error),
            "f.yml:1: defaults: \"%s\" is neither 1.3 nor 2.0; read docs/upgrading.md before you raise or remove it\n",
            numbers[i]);
        expect(yaml, error);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_known_number_changes_nothing),
        cmocka_unit_test(any_other_number_is_refused_with_the_upgrade_page),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
