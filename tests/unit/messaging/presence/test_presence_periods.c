/*
 * test_presence_periods.c: the periods that suit the options of a node's tracker (T-025, T-026).
 */
#include "unit.h"

#include "c_src/messaging/presence/presence_periods.h"
#include "codec/term/term_pairs.h"

/* The child specification of a shard with one option. */
static void put_spec(struct buf *b, const char *key, uint64_t value)
{
    term_put_tuple(b, 2);
    term_put_atom(b, "ok");
    term_put_map(b, 1);
    pair_key(b, "start");
    term_put_tuple(b, 3);
    term_put_atom(b, "Elixir.Phoenix.Tracker.Shard");
    term_put_atom(b, "start_link");
    term_put_list(b, 3);
    term_put_atom(b, "tracker");
    term_put_nil(b);
    term_put_list(b, 2);
    prop_uint(b, "shard_number", 0);
    prop_uint(b, key, value);
    term_put_nil(b);
    term_put_nil(b);
}

static void the_periods_follow_the_options(void **state)
{
    static const struct {
        const char *key;
        uint64_t value, sign_of_life_ms, silence_ms;
    } cases[] = {
        {"pool_size", 4, 5000, 45000},
        {"broadcast_period", 5000, 5000, 150000},
        {"broadcast_period", 200, 666, 45000},
        {"max_silent_periods", 40, 5000, 180000},
        {"down_period", 6000, 1000, 45000},
        {"down_period", 0, 10, 45000},
        {"broadcast_period", INT64_MAX, 5000, 45000},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct presence_periods one, all = PRESENCE_PERIODS_DEFAULT;
        struct buf b = {0};
        put_spec(&b, cases[i].key, cases[i].value);
        assert_true(presence_periods_read(buf_slice(&b), &one));
        presence_periods_merge(&all, &one);
        assert_int_equal(all.sign_of_life_us / 1000, cases[i].sign_of_life_ms);
        assert_int_equal(all.silence_us / 1000, cases[i].silence_ms);
        buf_fini(&b);
    }
}

static void another_answer_is_refused(void **state)
{
    struct presence_periods p;
    (void)state;
    assert_false(presence_periods_read(SLICE_LIT("h\2w\5errorw\11not_found"), &p));
    assert_false(presence_periods_read(SLICE_LIT("h\2w\2okj"), &p));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_periods_follow_the_options),
        cmocka_unit_test(another_answer_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
