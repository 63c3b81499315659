/* test_join_ref.c: frames with another join_ref (H-5302, H-5310). */
#include "unit.h"

#include "hosted/join_ref.h"

#define V2(text) SERIALIZER_V2, false, SLICE_LIT(text)
#define V1(text) SERIALIZER_V1, false, SLICE_LIT(text)
#define BYTES(text) SERIALIZER_V2, true, SLICE_LIT(text)
#define REFUSED SLICE_LIT("")

static const struct {
    enum serializer v;
    bool binary;
    struct slice frame;
    const char *join_ref;
    struct slice expected;
} cases[] = {
    {V2("[\"1\",\"2\",\"t\",\"e\",{}]"), "null", SLICE_LIT("[null,\"2\",\"t\",\"e\",{}]")},
    {V2(" [ \"a,b\" , 2,\"t\",\"e\",[1]]"), "17", SLICE_LIT(" [ 17 , 2,\"t\",\"e\",[1]]")},
    {V2("[null,null,\"t\",\"e\",{}]"), "\"9\"", SLICE_LIT("[\"9\",null,\"t\",\"e\",{}]")},
    {V2("[\"1\",\"2\"]"), "null", REFUSED},
    {V1("{\"payload\":{\"join_ref\":1},\"topic\":\"t\",\"join_ref\":1,\"event\":\"e\",\"ref\":2}"), "3",
     SLICE_LIT("{\"payload\":{\"join_ref\":1},\"topic\":\"t\",\"join_ref\":3,\"event\":\"e\",\"ref\":2}")},
    {V1("{\"topic\":\"t\",\"event\":\"e\",\"payload\":{},\"ref\":2}"), "3", REFUSED},
    {BYTES("\0\1\1\1\1"
           "12tedata"),
     "\"34\"",
     SLICE_LIT("\0\2\1\1\1"
               "342tedata")},
    {BYTES("\1\1\1\1\2"
           "12tokdata"),
     "null",
     SLICE_LIT("\1\0\1\1\2"
               "2tokdata")},
    {BYTES("\2\1\1"
           "tedata"),
     "\"34\"",
     SLICE_LIT("\0\2\1\1"
               "34tedata")},
    {BYTES("\0\1\1\1\1"
           "12te"),
     "34", REFUSED},
    {BYTES("\0\1\1\1\1"
           "12te"),
     "\"\\n\"", REFUSED},
    {BYTES("\0\7\1\1\1"
           "12te"),
     "null", REFUSED},
    {BYTES("\3\1\1\1\1"
           "12te"),
     "null", REFUSED},
};

static void each_frame_is_as_in_the_table(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct buf out = {0};
        bool is_put = join_ref_put(&out, cases[i].v, cases[i].binary, cases[i].frame, slice_str(cases[i].join_ref));
        if (is_put != (cases[i].expected.len > 0) || !slice_eq(buf_slice(&out), cases[i].expected))
            fail_msg("case %zu", i);
        buf_fini(&out);
    }
}

/* Each part has an allocation of its own, so that the sanitizers see a read beyond it. */
static void a_frame_that_is_cut_short_is_refused_or_keeps_its_end(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        for (size_t len = 1; len < cases[i].frame.len; len++) {
            struct buf out = {0};
            char *part = malloc(len);
            assert_non_null(part);
            memcpy(part, cases[i].frame.ptr, len);
            bool is_put = join_ref_put(&out, cases[i].v, cases[i].binary, slice_make(part, len), SLICE_LIT("null"));
            assert_true(is_put ? out.len > 0 && out.len <= len + strlen("null") : out.len == 0);
            buf_fini(&out);
            free(part);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_frame_is_as_in_the_table),
        cmocka_unit_test(a_frame_that_is_cut_short_is_refused_or_keeps_its_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
