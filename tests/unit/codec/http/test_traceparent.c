/* test_traceparent.c: what W3C Trace Context allows, and that nothing else is taken for it. */
#include "unit.h"

#include "codec/http/traceparent.h"

#define GOOD "00-5b8efff798038103d269b633813fc60c-eee19b7ec3c1b174-01"

static void it_reads_what_it_writes(void **state)
{
    struct trace_context c;
    char text[TRACEPARENT_LEN + 1];
    (void)state;
    assert_int_equal(traceparent_parse(SLICE_LIT(GOOD), &c), BG_OK);
    assert_true(c.sampled && c.trace_id[0] == 0x5b && c.trace_id[15] == 0x0c && c.span_id[7] == 0x74);
    traceparent_print(&c, text);
    assert_string_equal(text, GOOD);
    assert_int_equal(traceparent_parse(SLICE_LIT("00-5b8efff798038103d269b633813fc60c-eee19b7ec3c1b174-fe"), &c), BG_OK);
    assert_false(c.sampled);
    assert_int_equal(traceparent_parse(SLICE_LIT("cc-5b8efff798038103d269b633813fc60c-eee19b7ec3c1b174-01-later"), &c), BG_OK);
}

static void what_is_none_is_refused(void **state)
{
    static const char *const texts[] = {
        "",
        "00-5b8efff798038103d269b633813fc60c-eee19b7ec3c1b174-0",
        "00-5b8efff798038103d269b633813fc60c-eee19b7ec3c1b174-01-more",
        "cc-5b8efff798038103d269b633813fc60c-eee19b7ec3c1b174-01.more",
        "ff-5b8efff798038103d269b633813fc60c-eee19b7ec3c1b174-01",
        "00-5B8EFFF798038103D269B633813FC60C-EEE19B7EC3C1B174-01",
        "00-00000000000000000000000000000000-eee19b7ec3c1b174-01",
        "00-5b8efff798038103d269b633813fc60c-0000000000000000-01",
        "00_5b8efff798038103d269b633813fc60c-eee19b7ec3c1b174-01",
        "00-5b8efff798038103d269b633813fc60c_eee19b7ec3c1b174-01",
        "00-5b8efff798038103d269b633813fc60c-eee19b7ec3c1b174_01",
    };
    struct trace_context c = {.sampled = true};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
        if (traceparent_parse(slice_str(texts[i]), &c) != BG_EINVAL)
            fail_msg("%s is taken", texts[i]);
    assert_int_equal(c.trace_id[0], 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_reads_what_it_writes),
        cmocka_unit_test(what_is_none_is_refused),
    };
    return cmocka_run_group_tests_name("traceparent", tests, NULL, NULL);
}
