/* test_limit.c: the table of limits, and that the options and the documents agree with it. */
#include "unit.h"

#include <stdio.h>

#include "config/config.h"
#include "base/limit.h"

static struct metrics metrics;
static struct client_limits limits;

static int setup(void **state)
{
    (void)state;
    memset(&metrics, 0, sizeof(metrics));
    limit_init(&limits, &metrics);
    log_set_level(LOG_ERROR);
    return 0;
}

static const char *file_text(const char *path)
{
    static char text[262144];
    FILE *f = fopen(path, "rb");
    assert_non_null(f);
    text[fread(text, 1, sizeof(text) - 1, f)] = '\0';
    fclose(f);
    return text;
}

static bool find_option(const char *path, struct config_option *o)
{
    for (size_t pos = 0; config_next_option(&pos, o);)
        if (strcmp(o->path, path) == 0)
            return true;
    return false;
}

static void every_limit_is_an_option_with_the_same_default(void **state)
{
    (void)state;
    for (unsigned i = 0; i < LIMIT_COUNT; i++) {
        struct config_option o;
        if (!find_option(limit_rows[i].option, &o))
            fail_msg("no option %s", limit_rows[i].option);
        if (i != LIMIT_SPEC_ARGUMENTS) /* the only switch */
            assert_string_equal(o.kind, "number");
        if (i == LIMIT_USER_CONNECTIONS) /* Its 0 stands for the table's value. */
            assert_string_equal(o.fallback, "0");
        else if (limits.value[i] && strtoul(o.fallback, NULL, 10) != limits.value[i])
            fail_msg("%s: default %s, in the table %u", o.path, o.fallback, limits.value[i]);
    }
    char promise[64];
    (void)snprintf(promise, sizeof(promise), "0 means %u for a user", limits.value[LIMIT_USER_CONNECTIONS]);
    assert_non_null(strstr(file_text("docs/configuration.md"), promise));
}

/* | `OPTION` | what happens | `COUNTER` | */
static void every_limit_has_its_row_in_the_manual(void **state)
{
    (void)state;
    const char *text = file_text("docs/reference/limits.md");
    for (unsigned i = 0; i < LIMIT_COUNT; i++) {
        char begin[128], end[128];
        struct config_option o;
        assert_true(find_option(limit_rows[i].option, &o));
        snprintf(begin, sizeof(begin), "\n| `%s` |", limit_rows[i].option);
        snprintf(end, sizeof(end), "| `%s` |\n", metric_name[limit_rows[i].counter]);
        const char *row = strstr(text, begin), *tail = row ? strstr(row + 1, end) : NULL;
        if (!row || !tail || memchr(row + 1, '\n', (size_t)(tail - row - 1)))
            fail_msg("docs/reference/limits.md lacks a row \"| `%s` | ... | `%s` |\"", limit_rows[i].option,
                     metric_name[limit_rows[i].counter]);
    }
}

static void every_limit_is_found_by_its_option_and_by_its_last_part(void **state)
{
    (void)state;
    for (unsigned i = 0; i < LIMIT_COUNT; i++) {
        assert_int_equal(limit_by_option(slice_str(limit_rows[i].option)), i);
        assert_int_equal(limit_by_option(slice_str(strrchr(limit_rows[i].option, '.') + 1)), i);
    }
    assert_int_equal(limit_by_option(SLICE_LIT("")), LIMIT_COUNT);
    assert_int_equal(limit_by_option(SLICE_LIT("max_")), LIMIT_COUNT);
}

static void every_limit_counts_for_itself_and_refuses_unless_it_runs_dry(void **state)
{
    (void)state;
    for (unsigned i = 0; i < LIMIT_COUNT; i++) {
        struct metrics before = metrics;
        assert_true(limit_refuse(&limits, (enum limit)i, 7, SLICE_LIT("10.0.0.1")));
        limits.dry_run[i] = true;
        assert_false(limit_refuse(&limits, (enum limit)i, 7, SLICE_LIT("10.0.0.1")));
        before.value[limit_rows[i].counter] += 2;
        before.in_dry_run[limit_rows[i].counter]++;
        assert_memory_equal(&before, &metrics, sizeof(before));
    }
}

static void every_other_limit_is_in_the_manual(void **state)
{
    (void)state;
    const char *text = file_text("docs/reference/limits.md");
    for (unsigned i = LIMIT_COUNT + 1; i < LIMIT_END; i++)
        if (!strstr(text, limit_rows[i].option))
            fail_msg("docs/reference/limits.md lacks \"%s\"", limit_rows[i].option);
}

static void refuse_addresses(enum limit which, const char *format, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        char peer[64];
        snprintf(peer, sizeof(peer), "%s%u", format, i);
        assert_true(limit_refuse(&limits, which, 0, slice_str(peer)));
    }
}

/* O-2500 */
static void a_limit_hits_most_clients_only_if_these_are_many_and_few_others_are_there(void **state)
{
    (void)state;
    struct limit_verdict v;
    assert_false(limit_judge(&limits, LIMIT_FRAME_SIZE, &v));
    refuse_addresses(LIMIT_FRAME_SIZE, "2001:db8:1:2::", 100);
    assert_true(limit_judge(&limits, LIMIT_FRAME_SIZE, &v));
    assert_true(v.count == 100 && v.addresses == 1 && !v.hits_most);
    refuse_addresses(LIMIT_FRAME_SIZE, "192.0.2.", 30);
    assert_true(limit_judge(&limits, LIMIT_FRAME_SIZE, &v) && v.hits_most);
    metrics.value[METRIC_CLIENT_ADDRESSES] = 100;
    assert_true(limit_judge(&limits, LIMIT_FRAME_SIZE, &v) && !v.hits_most);
    limits.refusals[LIMIT_FRAME_SIZE].last_us -= UINT64_C(60000000);
    assert_false(limit_judge(&limits, LIMIT_FRAME_SIZE, &v));
}

static void a_delay_or_a_dry_run_is_no_refusal(void **state)
{
    (void)state;
    struct limit_verdict v;
    refuse_addresses(LIMIT_BYTES, "192.0.2.", 30);
    assert_false(limit_judge(&limits, LIMIT_BYTES, &v));
    limits.dry_run[LIMIT_MESSAGE_BYTES] = true;
    assert_false(limit_refuse(&limits, LIMIT_FRAME_SIZE, 0, SLICE_NONE));
    assert_false(limit_judge(&limits, LIMIT_FRAME_SIZE, &v));
    assert_true(limit_refuse(&limits, LIMIT_PACKET_BYTES, 0, SLICE_NONE));
}

static void rates_follow_their_values(void **state)
{
    (void)state;
    struct token_bucket b = {0};
    limits.value[LIMIT_JOINS] = 1;
    limit_ready(&limits);
    for (int i = 0; i < LIMIT_BURST_S; i++)
        assert_true(token_bucket_try(&b, &limits.rate[LIMIT_JOINS], 1));
    assert_false(token_bucket_try(&b, &limits.rate[LIMIT_JOINS], 1));
    limits.value[LIMIT_JOINS] = 10;
    limit_ready(&limits);
    assert_true(token_bucket_try(&b, &limits.rate[LIMIT_JOINS], 100001));
    assert_false(token_bucket_try(&b, &limits.rate[LIMIT_JOINS], 100001));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(every_limit_is_an_option_with_the_same_default, setup),
        cmocka_unit_test_setup(every_limit_has_its_row_in_the_manual, setup),
        cmocka_unit_test_setup(every_limit_is_found_by_its_option_and_by_its_last_part, setup),
        cmocka_unit_test_setup(every_limit_counts_for_itself_and_refuses_unless_it_runs_dry, setup),
        cmocka_unit_test_setup(every_other_limit_is_in_the_manual, setup),
        cmocka_unit_test_setup(a_limit_hits_most_clients_only_if_these_are_many_and_few_others_are_there, setup),
        cmocka_unit_test_setup(a_delay_or_a_dry_run_is_no_refusal, setup),
        cmocka_unit_test_setup(rates_follow_their_values, setup),
    };
    return cmocka_run_group_tests_name("limit", tests, NULL, NULL);
}
