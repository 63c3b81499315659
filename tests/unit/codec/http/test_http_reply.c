/* test_http_reply.c: a node's responses, and where they end (U-013). */
#include "unit.h"

#include "base/text.h"
#include "codec/http/http_reply.h"

#define OK "HTTP/1.1 200 OK\r\n"
#define CHUNKED "Transfer-Encoding: chunked\r\n\r\n"

static int read_head(struct slice in, struct http_reply *r)
{
    struct buf lines = {0};
    int rc = http_reply_head(r, &in, false, &lines);
    buf_fini(&lines);
    return rc;
}

static void a_response_ends_where_its_head_says(void **state)
{
    static const struct {
        const char *text, *body, *rest;
        int rc;
        bool to_head;
    } rows[] = {
        {OK "Content-Length: 2\r\n\r\nhi\n", "hi", "\n", BG_OK, false},
        {OK "content-length: 2\r\nContent-Length: 2\r\n\r\nhi\n", "hi", "\n", BG_OK, false},
        {OK "content-length: 3\r\n\r\nhi", "hi", "", BG_EMORE, false},
        {OK "content-length: 2\r\n\r\nhi", "", "hi", BG_OK, true},
        {OK CHUNKED "1\r\na\r\n2\r\nbc\r\n1\r\nd\r\n0\r\n\r\nnext", "abcd", "next", BG_OK, false},
        {OK "transfer-encoding: chunked\r\n" CHUNKED "1\r\na\r\n0\r\n\r\n", "a", "", BG_OK, false},
        {OK CHUNKED "1\r\na\r\nx", "a", NULL, BG_EINVAL, false},
        {OK CHUNKED "0\r\n\r\n", "", "0\r\n\r\n", BG_OK, true},
        {OK "\r\nall the rest", "all the rest", "", BG_EMORE, false},
        {OK "connection: a, Close\r\ncontent-length: 0\r\n\r\n", "", "", BG_OK, false},
        {"HTTP/1.0 200 OK\r\n" CHUNKED "1\r\na\r\n0\r\n\r\n", "a", "", BG_OK, false},
        {"HTTP/1.1 204 \r\n\r\nnext", "", "next", BG_OK, false},
        {"HTTP/1.1 304\r\ncontent-length: 4\r\n\r\nnext", "", "next", BG_OK, false},
        {"HTTP/1.1 103 Early Hints\r\n\r\nnext", "", "next", BG_OK, false},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct slice in = slice_str(rows[i].text), data;
        struct buf lines = {0}, room = {0};
        struct http_reply r;
        assert_int_equal(http_reply_head(&r, &in, rows[i].to_head, &lines), BG_OK);
        assert_int_equal(http_reply_body(&r, &in, &room, &data), rows[i].rc);
        assert_true(slice_is(data, rows[i].body));
        assert_true(!rows[i].rest || slice_is(in, rows[i].rest));
        buf_fini(&lines);
        buf_fini(&room);
    }
}

static void only_the_headers_of_the_connection_are_left_out(void **state)
{
    struct slice in = SLICE_LIT("HTTP/1.1 418 I'm a teapot\r\nSet-Cookie: a\r\nKeep-Alive: 5\r\nset-cookie:b\r\n"
                                "Upgrade: h2c\r\nConnection: keep-alive\r\nContent-Length: 5000000000\r\nx:\r\n\r\n");
    struct buf lines = {0};
    struct http_reply r;
    (void)state;
    assert_int_equal(http_reply_head(&r, &in, false, &lines), BG_OK);
    assert_true(slice_is(buf_slice(&lines), "Set-Cookie: a\r\nset-cookie:b\r\nx:\r\n"));
    assert_true(r.status == 418 && slice_is(r.reason, "I'm a teapot") && r.length == 5000000000);
    buf_fini(&lines);
}

static void what_another_reader_could_take_otherwise_is_refused(void **state)
{
    static const char *const rows[] = {
        "HTTP/2 200\r\n",
        "HTTP/1.1 20 OK\r\n",
        "HTTP/1.1 099 OK\r\n",
        "HTTP/1.1 101 Switching Protocols\r\n",
        "HTTP/1.1 200 O\rK\r\n",
        "HTTP/1.1 200 OK\n",
        "\r\n" OK,
        OK "a: b\n",
        OK "a : b\r\n",
        OK "a: b\r\n c\r\n",
        OK "a: b\rc: d\r\n",
        OK "content-length: 1\r\ncontent-length: 2\r\n",
        OK "content-length: 1, 1\r\n",
        OK "content-length: -1\r\n",
        OK "content-length:\r\n",
        OK "content-length: 9999999999999999999\r\n",
        OK "content-length: 1\r\n" CHUNKED,
        OK "transfer-encoding: chunked\r\ncontent-length: 1\r\n",
        OK "transfer-encoding: gzip, chunked\r\n",
    };
    struct http_reply r;
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        if (read_head(slice_str(rows[i]), &r) != BG_EINVAL)
            fail_msg("row %zu is not refused", i);
}

static void a_head_is_awaited_up_to_its_limit(void **state)
{
    static char text[HTTP_REPLY_HEAD_MAX + 1];
    const struct slice start = SLICE_LIT(OK "a: "), end = SLICE_LIT("\r\n\r\n");
    struct http_reply r;
    (void)state;
    for (size_t size = HTTP_REPLY_HEAD_MAX; size <= sizeof(text); size++) {
        memset(text, 'x', size);
        memcpy(text, start.ptr, start.len);
        memcpy(text + size - end.len, end.ptr, end.len);
        assert_int_equal(read_head(slice_make(text, HTTP_REPLY_HEAD_MAX - 1), &r), BG_EMORE);
        assert_int_equal(read_head(slice_make(text, size), &r), size == HTTP_REPLY_HEAD_MAX ? BG_OK : BG_ELIMIT);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_response_ends_where_its_head_says),
        cmocka_unit_test(only_the_headers_of_the_connection_are_left_out),
        cmocka_unit_test(what_another_reader_could_take_otherwise_is_refused),
        cmocka_unit_test(a_head_is_awaited_up_to_its_limit),
    };
    return cmocka_run_group_tests_name("http_reply", tests, NULL, NULL);
}
