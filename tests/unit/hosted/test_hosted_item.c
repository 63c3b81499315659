/* test_hosted_item.c: which headers and tokens of an application the gateway passes on. */
#include "unit.h"

#include "c_src/hosted/hosted_item.h"

static void a_header_is_refused_for_each_byte_that_could_split_the_response(void **state)
{
    static const struct {
        struct slice name, value;
        const char *written; /* NULL: refused */
    } rows[] = {
        {SLICE_LIT("set-cookie"), SLICE_LIT("a=b;\tc"), "set-cookie: a=b;\tc\r\n"},
        {SLICE_LIT("a"), SLICE_LIT("b\r"), NULL},
        {SLICE_LIT("a"), SLICE_LIT("\nb"), NULL},
        {SLICE_LIT("a"), SLICE_LIT("b\0c"), NULL},
        {SLICE_LIT("a\r\nb"), SLICE_LIT("c"), NULL},
        {SLICE_LIT("a:"), SLICE_LIT("c"), NULL},
        {SLICE_LIT("a\0"), SLICE_LIT("c"), NULL},
        {SLICE_LIT("content-length "), SLICE_LIT("1"), NULL},
        {SLICE_LIT(""), SLICE_LIT("c"), NULL},
        {SLICE_LIT("Transfer-Encoding"), SLICE_LIT("chunked"), ""},
        {SLICE_LIT("connection"), SLICE_LIT("close"), ""},
        {SLICE_LIT("upgrade"), SLICE_LIT("h2c"), ""},
        {SLICE_LIT("sec-websocket-extensions"), SLICE_LIT("permessage-deflate"), ""},
        {SLICE_LIT("upgrade-insecure-requests"), SLICE_LIT("1"), "upgrade-insecure-requests: 1\r\n"},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct buf headers = {0}, out = {0};
        term_put_list(&headers, 1);
        term_put_tuple(&headers, 2);
        term_put_binary(&headers, rows[i].name);
        term_put_binary(&headers, rows[i].value);
        term_put_nil(&headers);
        if (item_put_headers(buf_slice(&headers), &out) != (rows[i].written != NULL))
            fail_msg("row %zu", i);
        assert_slice_is(buf_slice(&out), rows[i].written ? rows[i].written : "");
        buf_fini(&headers);
        buf_fini(&out);
    }
}

/* The gateway writes a token into the query of its polls as it is. */
static void a_token_that_would_change_a_query_is_none(void **state)
{
    static const char *const tokens[] = {"a.B-1_~=", "a&user=b", "a%26", "a b", "a#", "a+"};
    struct poll_reply reply;
    char body[64];
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(tokens); i++) {
        (void)snprintf(body, sizeof(body), "{\"status\":410,\"token\":\"%s\"}", tokens[i]);
        assert_true(poll_reply_read(slice_str(body), &reply));
        assert_slice_is(reply.token, i == 0 ? tokens[0] : "");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_header_is_refused_for_each_byte_that_could_split_the_response),
        cmocka_unit_test(a_token_that_would_change_a_query_is_none),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
