/* test_session_token.c: finding a session's token, and keeping it out of reasons and ids (H-204). */
#include "unit.h"

#include "auth/session_token.h"
#include "erlang_text.h"

#define TOKEN "0123456789abcdef"
#define STARS "****************"

static void expect_token(const char *assigns, const char *token)
{
    struct buf term = {0};
    put_text(&term, assigns);
    assert_true(slice_eq(session_token_of(buf_slice(&term)), slice_str(token)));
    buf_fini(&term);
}

static void only_a_binary_under_the_atom_is_a_token(void **state)
{
    (void)state;
    expect_token("#{user_id=>1,session=><<\"t\">>}", "t");
    expect_token("#{session=>nil}", "");
    expect_token("#{session=>#{}}", "");
    expect_token("#{<<\"session\">>=><<\"t\">>}", "");
    assert_int_equal(session_token_of(SLICE_NONE).len, 0);
}

static void expect_hidden(struct slice token, const char *reason, const char *shown)
{
    struct buf term = {0};
    struct buf wanted = {0};
    struct buf copy = {0};
    put_text(&term, reason);
    put_text(&wanted, shown);
    assert_true(term_equal(session_token_hide(token, buf_slice(&term), &copy), buf_slice(&wanted)));
    buf_fini(&term);
    buf_fini(&wanted);
    buf_fini(&copy);
}

static void each_occurrence_is_overwritten_and_a_term_remains(void **state)
{
    (void)state;
    expect_hidden(SLICE_LIT(TOKEN), "{[<<\"no " TOKEN "!\">>],<<\"" TOKEN "\">>}",
                  "{[<<\"no " STARS "!\">>],<<\"" STARS "\">>}");
    expect_hidden(SLICE_LIT("bad"), "badarg", "badarg");
    expect_hidden(SLICE_NONE, "badarg", "badarg");
    expect_hidden(SLICE_LIT("m\0\0\0\20" TOKEN), "{<<\"" TOKEN "\">>}", "hidden"); /* with the binary's tag */
}

/* The atom has 50 bytes, and "2" is that length. A star makes it 42, so the copy is a term with bytes left over. */
static void a_term_that_the_stars_shorten_is_hidden_whole(void **state)
{
    (void)state;
    expect_hidden(SLICE_LIT("2" TOKEN), "'" TOKEN TOKEN TOKEN "01'", "hidden");
}

static void an_id_is_cut_only_if_it_could_hold_a_token(void **state)
{
    static const char by_uuid[] = "users_socket:01234567-0123-0123-0123-0123456789ab";
    (void)state;
    assert_slice_is(session_id_shown(slice_str(by_uuid)), by_uuid);
    assert_slice_is(session_id_shown(SLICE_LIT("users_sessions:" TOKEN TOKEN "0123456789a=")), "users_sessions:");
    assert_int_equal(session_id_shown(SLICE_LIT(TOKEN TOKEN TOKEN)).len, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_binary_under_the_atom_is_a_token),
        cmocka_unit_test(each_occurrence_is_overwritten_and_a_term_remains),
        cmocka_unit_test(a_term_that_the_stars_shorten_is_hidden_whole),
        cmocka_unit_test(an_id_is_cut_only_if_it_could_hold_a_token),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
