/* test_http_chunks.c: the chunked transfer coding, whole and in pieces (RFC 9112 section 7.1). */
#include "unit.h"

#include "base/buf.h"
#include "codec/http/http_chunks.h"

/* Feeds the text in pieces of at most `step` bytes. *rest is what has not been taken. */
static int decode(const char *text, size_t step, struct buf *body, const char **rest)
{
    struct http_chunks d = {0};
    int rc = BG_EMORE;
    while (rc == BG_EMORE && *text) {
        struct slice in = slice_make(text, strnlen(text, step)), data;
        rc = http_chunks_read(&d, &in, &data);
        buf_add_slice(body, data);
        text = in.ptr;
    }
    *rest = text;
    return rc;
}

static void check(const char *text, int rc, const char *body, const char *rest)
{
    static const size_t steps[] = {1, 2, 7, 100000};
    for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
        struct buf got = {0};
        const char *left;
        if (decode(text, steps[i], &got, &left) != rc)
            fail_msg("in steps of %zu: %s", steps[i], text);
        if (body) {
            assert_slice_is(buf_slice(&got), body);
            assert_string_equal(left, rest);
        }
        buf_fini(&got);
    }
}

static void a_body_ends_with_its_last_line(void **state)
{
    (void)state;
    check("0\r\n\r\nGET", BG_OK, "", "GET");
    check("2\r\nab\r\n00A\r\n0\r\n\r\n56789\r\n0\r\n\r\n\r\n", BG_OK, "ab0\r\n\r\n56789", "\r\n");
    check("1 ;a=\"b c\";d\r\nx\r\n0;e\r\nA: b\r\nC:\r\n\r\n", BG_OK, "x", "");
    check("1; a = \"\\\";\\\\\" ;b\t=c;d=\"\"\r\nx\r\n0\r\n\r\n", BG_OK, "x", "");
    check("5\r\nabc", BG_EMORE, "abc", "");
    check("0\r\n\r", BG_EMORE, "", "");
}

static void what_another_reader_could_take_otherwise_is_refused(void **state)
{
    static const char *const texts[] = {"\r\n",
                                        " 1\r\n",
                                        "1 \r\n",
                                        "+1\r\n",
                                        "-1\r\n",
                                        "0x1\r\n",
                                        "1 1\r\n",
                                        ";a\r\n",
                                        "1\n",
                                        "1\rx",
                                        "1;a\nb\r\n",
                                        "1;a\x01\r\n",
                                        "1\r\nab",
                                        "1\r\na\n",
                                        "1\r\na\r0",
                                        "00000000000000001\r\n",
                                        "0\r\n\n",
                                        "0\r\n\rx",
                                        "0\r\nA: b\n",
                                        "0\r\nA: b\r\n c\r\n",
                                        "0\r\nGET / HTTP/1.1\r\n",
                                        "0\r\n: a\r\n"};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
        check(texts[i], BG_EINVAL, NULL, NULL);
}

static void an_extension_must_be_complete_at_the_end_of_its_line(void **state)
{
    static const char *const texts[] = {
        "c;a=\"b\r\n", "c;a=\"b\\\"\r\n", "c;a=\"b\\\r\n", "c;a=\"b\"c\r\n", "c;a=b\"\r\n", "c;\"a\"\r\n", "c;=\r\n",
        "c;\r\n",      "c;a=\r\n",        "c;a b\r\n",     "c;a \r\n",       "c;a=b \r\n",  "c;a=b=c\r\n", "c;a;\r\n"};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
        check(texts[i], BG_EINVAL, NULL, NULL);
}

static void extensions_and_trailers_are_bounded(void **state)
{
    static char text[2 * HTTP_CHUNKS_EXTRA_MAX];
    (void)state;
    assert_true(snprintf(text, sizeof(text), "0;%0*d\r\n\r\n", HTTP_CHUNKS_EXTRA_MAX - 1, 0) > 0);
    check(text, BG_OK, "", "");
    assert_true(snprintf(text, sizeof(text), "0;%0*d\r\nA:\r\n\r\n", HTTP_CHUNKS_EXTRA_MAX - 1, 0) > 0);
    check(text, BG_ELIMIT, NULL, NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_body_ends_with_its_last_line),
        cmocka_unit_test(what_another_reader_could_take_otherwise_is_refused),
        cmocka_unit_test(an_extension_must_be_complete_at_the_end_of_its_line),
        cmocka_unit_test(extensions_and_trailers_are_bounded),
    };
    return cmocka_run_group_tests_name("http_chunks", tests, NULL, NULL);
}
