/* test_ctl_request.c: what may come over the command line's socket, and terms as JSON. */
#include "unit.h"

#include "c_src/ops/ctl/ctl_job.h"
#include "codec/json/json.h"
#include "codec/term/term.h"

/* ---- requests ------------------------------------------------------------------------------------------ */

static void a_request_is_taken_apart(void **state)
{
    (void)state;
    struct ctl_request r;
    struct err e;
    uint64_t n;
    const struct slice line = SLICE_LIT("{\"command\":\"c\\u00e4ll\",\"args\":[\"a\\\"b\",\"\"],"
                                        "\"options\":{\"timeout\":\"50\",\"all\":\"\",\"bad\":\"5x\"}}");
    assert_int_equal(ctl_request_parse(line, &r, &e), BG_OK);
    assert_true(slice_is(r.command, "c\xc3\xa4ll"));
    assert_int_equal(r.argc, 2);
    assert_true(slice_is(r.args[0], "a\"b"));
    assert_true(slice_is(r.args[1], ""));
    assert_non_null(ctl_request_option(&r, "all").ptr);
    assert_null(ctl_request_option(&r, "none").ptr);
    assert_int_equal(ctl_request_number(&r, "timeout", 1, 100, &n), BG_OK);
    assert_int_equal(n, 50);
    assert_int_equal(ctl_request_number(&r, "timeout", 1, 49, &n), BG_EINVAL);
    assert_int_equal(ctl_request_number(&r, "bad", 1, 100, &n), BG_EINVAL);
    assert_int_equal(ctl_request_number(&r, "all", 1, 100, &n), BG_EINVAL);
    assert_int_equal(ctl_request_number(&r, "none", 7, 100, &n), BG_OK);
    assert_int_equal(n, 7);
    ctl_request_fini(&r);
}

static void what_is_no_request_is_refused_with_a_reason(void **state)
{
    (void)state;
    static const char *const bad[] = {"", "x", "[]", "{}", "{\"command\":1}", "{\"command\":\"a\"} x",
                                      "{\"command\":\"a\",\"args\":{}}", "{\"command\":\"a\",\"args\":[1]}",
                                      "{\"command\":\"a\",\"options\":[]}", "{\"command\":\"a\",\"options\":{\"a\":1}}",
                                      "{\"command\":\"a\",\"more\":1}", "{\"command\":\"a\",\"args\":[[[[1]]]]}",
                                      "{\"command\":\"a\",\"args\":[\"1\",\"2\",\"3\",\"4\",\"5\",\"6\",\"7\",\"8\",\"9\"]}",
                                      "{\"command\":\"\xff\"}"};
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        struct ctl_request r;
        struct err e = {.text = ""};
        if (ctl_request_parse(slice_str(bad[i]), &r, &e) == BG_OK)
            fail_msg("taken: %s", bad[i]);
        assert_true(e.text[0] != '\0');
        ctl_request_fini(&r);
    }
}

/* ---- terms --------------------------------------------------------------------------------------------- */

static void expect_json(struct buf *term, const char *want)
{
    struct buf out;
    buf_init(&out, 0);
    ctl_put_term(buf_slice(term), &out);
    buf_putc(&out, '\0');
    assert_string_equal((char *)out.data, want);
    buf_fini(&out);
    buf_fini(term);
}

static void every_term_has_a_form_in_json(void **state)
{
    (void)state;
    struct buf b;
    buf_init(&b, 0);
    term_put_map(&b, 3);
    term_put_atom(&b, "nodes");
    term_put_list(&b, 2);
    term_put_atom(&b, "a@h");
    term_put_tuple(&b, 2);
    term_put_int(&b, -1);
    term_put_float(&b, 1.5);
    term_put_nil(&b);
    term_put_text(&b, "k\n");
    term_put_atom(&b, "nil");
    term_put_tuple(&b, 0);
    term_put_atom(&b, "true");
    expect_json(&b, "{\"nodes\":[\"a@h\",[-1,1.5]],\"k\\n\":null,\"{}\":true}");
    buf_init(&b, 0);
    term_put_list(&b, 1);
    term_put_int(&b, 1);
    term_put_int(&b, 2);
    expect_json(&b, "[1,\"2\"]"); /* [1 | 2] */
    buf_init(&b, 0);
    term_put_uint(&b, UINT64_MAX);
    expect_json(&b, "\"18446744073709551615\""); /* more than many programs read as a number */
    buf_init(&b, 0);
    term_put_tuple(&b, 0);
    expect_json(&b, "[]");
    buf_init(&b, 0);
    term_put_map(&b, 0);
    expect_json(&b, "{}");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_request_is_taken_apart),
        cmocka_unit_test(what_is_no_request_is_refused_with_a_reason),
        cmocka_unit_test(every_term_has_a_form_in_json),
    };
    return cmocka_run_group_tests_name("ctl_request", tests, NULL, NULL);
}
