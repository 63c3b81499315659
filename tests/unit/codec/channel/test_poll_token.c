/* test_poll_token.c: the token of a long-polling session, and where a request shows it (L-020, L-023). */
#include "unit.h"

#include "codec/channel/poll_token.h"

#define MAC "ffeeddccbbaa99887766554433221100"
#define TOKEN "bglp-0102030405060708000000070000000500112233445566778899aabbccddeeff" MAC

static const struct poll_token sample = {
    .gateway = 0x0102030405060708,
    .session = 0x0000000700000005,
    .secret = {0x00, 0x11, 0x22, 0x33, 0x44, 0x55, 0x66, 0x77, 0x88, 0x99, 0xaa, 0xbb, 0xcc, 0xdd, 0xee, 0xff},
    .mac = {0xff, 0xee, 0xdd, 0xcc, 0xbb, 0xaa, 0x99, 0x88, 0x77, 0x66, 0x55, 0x44, 0x33, 0x22, 0x11, 0x00}};

static void what_is_written_is_read(void **state)
{
    (void)state;
    struct buf out;
    struct poll_token t;
    buf_init(&out, 0);
    poll_token_put(&out, &sample);
    assert_true(slice_is(buf_slice(&out), TOKEN));
    assert_int_equal(poll_token_parse(buf_slice(&out), &t), BG_OK);
    assert_memory_equal(&t, &sample, sizeof(t));
    buf_fini(&out);
}

static void nothing_else_is_one(void **state)
{
    (void)state;
    struct poll_token t;
    char text[] = TOKEN "0";
    assert_int_equal(poll_token_parse(SLICE_NONE, &t), BG_EINVAL);
    assert_int_equal(poll_token_parse(slice_make(text, sizeof(text) - 1), &t), BG_EINVAL);
    for (size_t len = 0; len < POLL_TOKEN_LEN; len++)
        assert_int_equal(poll_token_parse(slice_make(text, len), &t), BG_EINVAL);
    for (size_t i = 0; i < POLL_TOKEN_LEN; i++) {
        char was = text[i];
        text[i] = 'G';
        assert_int_equal(poll_token_parse(slice_make(text, POLL_TOKEN_LEN), &t), BG_EINVAL);
        text[i] = was;
    }
}

static void a_request_shows_it_in_one_place(void **state)
{
    (void)state;
    static const struct {
        const char *request;
        bool shown;
    } cases[] = {
        {"GET /?a=1&token=" TOKEN " HTTP/1.1\r\nHost: x\r\n\r\n", true},
        {"GET /?token=alice&vsn=2.0.0&token=" TOKEN " HTTP/1.1\r\nHost: x\r\n\r\n", true},
        {"GET /?token=alice&vsn=2.0.0& HTTP/1.1\r\nHost: x\r\n\r\n", false},
        {"GET /?token=" TOKEN "&token=alice HTTP/1.1\r\nHost: x\r\n\r\n", false},
        {"GET / HTTP/1.1\r\nHost: x\r\nX-Phoenix-LongPoll-Token: " TOKEN "\r\n\r\n", true},
        {"GET /?token=" TOKEN " HTTP/1.1\r\nHost: x\r\nx-phoenix-longpoll-token: no\r\n\r\n", false},
        {"GET /?token[]=" TOKEN " HTTP/1.1\r\nHost: x\r\n\r\n", false},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct http_head h;
        struct poll_token t;
        size_t used;
        assert_int_equal(http_head_parse(slice_str(cases[i].request), &h, &used, NULL), BG_OK);
        if (poll_token_of(&h, &t) != cases[i].shown)
            fail_msg("%s", cases[i].request);
    }
}

static void only_who_has_the_key_can_sign(void **state)
{
    (void)state;
    const struct slice key = SLICE_LIT("cookie"), path = SLICE_LIT("/socket");
    struct poll_token t = sample;
    assert_false(poll_token_is_signed(&t, key, path));
    poll_token_sign(&t, key, path);
    assert_true(poll_token_is_signed(&t, key, path));
    assert_false(poll_token_is_signed(&t, SLICE_LIT("cookiE"), path));
    assert_false(poll_token_is_signed(&t, key, SLICE_LIT("/sockeT")));
    t.session++;
    assert_false(poll_token_is_signed(&t, key, path));
    assert_true(poll_gateway_id(key, SLICE_LIT("a@x")) != poll_gateway_id(key, SLICE_LIT("b@x")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_written_is_read),
        cmocka_unit_test(nothing_else_is_one),
        cmocka_unit_test(only_who_has_the_key_can_sign),
        cmocka_unit_test(a_request_shows_it_in_one_place),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
