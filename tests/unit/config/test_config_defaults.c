/* test_config_defaults.c: `defaults`, and what the number of each release stands for (N-071). */
#include "unit.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/file.h"
#include "config/config.h"

#define BASE "listen: {port: 4000}\napplications: [{nodes: [a@h]}]\nsockets: [{path: /s, channels: [{topic: t}]}]\n"

/* In the order of options.def. Once a release is out, its text never changes. */
#define DEFAULTS_0_4                                                                                                   \
    "node.call_way=batch\n"                                                                                            \
    "listen.strict_http=true\n"                                                                                        \
    "requests.report_exceptions=true\n"                                                                                \
    "requests.typed_errors=true\n"                                                                                     \
    "requests.named_types=true\n"                                                                                      \
    "requests.spec_arguments=true\n"                                                                                   \
    "http_api.idempotency_by_value=true\n"                                                                             \
    "mcp.tool_names=portable\n"                                                                                        \
    "mcp.strict=true\n"

static void add_value(void *lines, struct slice path, struct slice value, bool is_default)
{
    (void)is_default;
    buf_printf(lines, "\n%.*s=%.*s\n", (int)path.len, path.ptr, (int)value.len, value.len ? value.ptr : "");
}

/* Returns what `ctl config` would show, or the errors. The caller frees it. */
static char *shown(const char *yaml, const char *flag)
{
    struct config_report report;
    struct buf lines = {0};
    config_report_init(&report);
    struct server_config *c = config_parse_with("f.yml", slice_str(yaml), flag, &report);
    for (size_t at = 0, item = 0; c && config_next_values(c, c, &at, &item, add_value, &lines);)
        ;
    if (!c)
        buf_add_slice(&lines, buf_slice(&report.text));
    buf_putc(&lines, '\0');
    config_free(c);
    config_report_fini(&report);
    char *text = strdup((char *)lines.data);
    buf_fini(&lines);
    return text;
}

/* Compares the lines that differ from those of BASE. */
static void expect(const char *yaml, const char *flag, const char *wanted)
{
    char *plain = shown(BASE, NULL), *text = shown(yaml, flag), *rest = NULL, changed[2048] = "", whole[512];
    for (char *line = strtok_r(text, "\n", &rest); line; line = strtok_r(NULL, "\n", &rest)) {
        snprintf(whole, sizeof(whole), "\n%s\n", line);
        if (!strstr(plain, whole))
            snprintf(changed + strlen(changed), sizeof(changed) - strlen(changed), "%s", whole + 1);
    }
    assert_string_equal(changed, wanted);
    free(plain);
    free(text);
}

static void each_release_stands_for_fixed_values(void **state)
{
    (void)state;
    expect("defaults: 0.1\n" BASE, NULL, "defaults=0.1\n");
    expect("defaults: 0.2\n" BASE, NULL, "defaults=0.2\n");
    expect("defaults: 0.3\n" BASE, NULL, "defaults=0.3\n");
    expect("defaults: 0.4\n" BASE, NULL, "defaults=0.4\n" DEFAULTS_0_4);
}

static void the_number_may_stand_last_be_quoted_or_come_from_a_variable(void **state)
{
    (void)state;
    expect(BASE "defaults: 0.4\n", NULL, "defaults=0.4\n" DEFAULTS_0_4);
    expect(BASE "defaults: \"0.4\"\n", NULL, "defaults=0.4\n" DEFAULTS_0_4);
    expect(BASE "defaults: ${BEAMGATE_TEST_UNSET:-0.4}\n", NULL, "defaults=0.4\n" DEFAULTS_0_4);
    expect(BASE "defaults:\n", NULL, "");
}

static void a_written_option_wins_and_an_empty_one_does_not(void **state)
{
    (void)state;
    char *text = shown(BASE "requests: {typed_errors: false, named_types: }\ndefaults: 0.4\n", NULL);
    assert_non_null(strstr(text, "\nrequests.typed_errors=false\n"));
    assert_non_null(strstr(text, "\nrequests.named_types=true\n"));
    free(text);
}

static void add_unusual(void *lines, struct slice path, struct slice value, bool is_default)
{
    if (!is_default && !memchr(path.ptr, '[', path.len))
        add_value(lines, path, value, false);
}

static void the_values_of_the_release_are_shown_as_defaults(void **state)
{
    (void)state;
    struct config_report report;
    struct buf lines = {0};
    config_report_init(&report);
    struct server_config *c =
        config_parse("f.yml", slice_str(BASE "defaults: 0.4\nrequests: {typed_errors: false}\n"), &report);
    for (size_t at = 0, item = 0; config_next_values(c, c, &at, &item, add_unusual, &lines);)
        ;
    buf_putc(&lines, '\0');
    assert_string_equal(lines.data, "\ndefaults=0.4\n\nlisten.port=4000\n\nrequests.typed_errors=false\n");
    buf_fini(&lines);
    config_free(c);
    config_report_fini(&report);
}

static void the_flag_wins_over_the_file(void **state)
{
    (void)state;
    expect(BASE, "0.4", "defaults=0.4\n" DEFAULTS_0_4);
    expect(BASE "defaults: 0.4\n", "0.3", "defaults=0.3\n");
}

static void an_unknown_number_is_refused_once_with_the_known_ones(void **state)
{
    (void)state;
#define KNOWN " is not a release that this program knows; use one of 0.1 to 0.9, or 1.0 to 1.3\n"
    expect("defaults: 0.10\n" BASE, NULL, "f.yml:1: defaults: \"0.10\"" KNOWN);
    expect("defaults: 1.4\n" BASE, NULL, "f.yml:1: defaults: \"1.4\"" KNOWN);
    expect("defaults: 10\n" BASE, NULL, "f.yml:1: defaults: \"10\"" KNOWN);
    expect("defaults: 0.40\n" BASE, NULL, "f.yml:1: defaults: \"0.40\"" KNOWN);
    expect("defaults: 0.4.\n" BASE, NULL, "f.yml:1: defaults: \"0.4.\"" KNOWN);
    expect("defaults: 0.4.x\n" BASE, NULL, "f.yml:1: defaults: \"0.4.x\"" KNOWN);
    expect("defaults: 0.4.0\n" BASE, NULL, "defaults=0.4.0\n" DEFAULTS_0_4);
    expect("defaults: [0.4]\n" BASE, NULL, "f.yml:1: defaults: must be a string, not a list\n");
    expect(BASE, "9.9", "--defaults: \"9.9\"" KNOWN);
}

static uint32_t http2_idle_ms_of(const char *yaml)
{
    struct config_report report;
    config_report_init(&report);
    struct server_config *c = config_parse("f.yml", slice_str(yaml), &report);
    assert_non_null(c);
    uint32_t ms = config_http2_idle_ms(c);
    config_free(c);
    config_report_fini(&report);
    return ms;
}

static void an_idle_http2_connection_follows_keep_alive_from_0_9_on(void **state)
{
    (void)state;
#define LISTEN(more) "applications: [{nodes: [a@h], endpoint: E}]\nlisten: {port: 4000" more "}\n"
    assert_int_equal(http2_idle_ms_of("defaults: 0.8\n" LISTEN("")), 0);
    assert_int_equal(http2_idle_ms_of("defaults: 0.9\n" LISTEN("")), 75000);
    assert_int_equal(http2_idle_ms_of("defaults: 1\n" LISTEN("")), 75000);
    assert_int_equal(http2_idle_ms_of("defaults: 1.0.0\n" LISTEN("")), 75000);
    assert_int_equal(http2_idle_ms_of("defaults: 0.9\n" LISTEN(", keep_alive_ms: 620000")), 620000);
    assert_int_equal(http2_idle_ms_of("defaults: 0.9\n" LISTEN(", http2_idle_ms: 10000")), 10000);
}

static void the_manual_says_how_each_older_default_behaves(void **state)
{
    (void)state;
    struct buf page = {0}, older = {0};
    struct err e;
    struct config_option o;
    assert_int_equal(file_read("docs/upgrading.md", 1 << 20, &page, NULL, &e), BG_OK);
    assert_int_equal(file_read("docs/advanced/upgrades.md", 1 << 20, &older, NULL, &e), BG_OK);
    buf_add(&page, older.data, older.len);
    buf_puts(&page, "\n#"); /* The last section ends like the others. */
    buf_putc(&page, '\0');
    for (size_t pos = 0; config_next_option(&pos, &o);) {
        for (const char *const *pair = o.since; pair && pair[0]; pair += 2) {
            char heading[64];
            snprintf(heading, sizeof(heading), "### Before `defaults: %s`", pair[0]);
            const char *section = strstr((char *)page.data, heading);
            const char *row = section ? strstr(section, o.path) : NULL;
            if (!row || row > strstr(section, "\n#"))
                fail_msg("the pages on upgrades lack a row for %s under %s", o.path, heading);
        }
    }
    buf_fini(&older);
    buf_fini(&page);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_release_stands_for_fixed_values),
        cmocka_unit_test(the_number_may_stand_last_be_quoted_or_come_from_a_variable),
        cmocka_unit_test(a_written_option_wins_and_an_empty_one_does_not),
        cmocka_unit_test(the_values_of_the_release_are_shown_as_defaults),
        cmocka_unit_test(the_flag_wins_over_the_file),
        cmocka_unit_test(an_unknown_number_is_refused_once_with_the_known_ones),
        cmocka_unit_test(an_idle_http2_connection_follows_keep_alive_from_0_9_on),
        cmocka_unit_test(the_manual_says_how_each_older_default_behaves),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
