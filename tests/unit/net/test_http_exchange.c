/* test_http_exchange.c: proxied requests over HTTP/1, and how a drain ends connections (U-013, U-017, U-032). */
#include "exchange_rig.h"

#define GET "GET / HTTP/1.1\r\nHost: x\r\n\r\n"
#define POST(headers) "POST / HTTP/1.1\r\nHost: x\r\n" headers "\r\n\r\n"
#define OK "HTTP/1.1 200 OK\r\n"
#define NO_CONTENT "HTTP/1.1 204 No Content\r\ndate: d\r\n"
#define CHUNKS OK "transfer-encoding: chunked\r\ndate: d\r\n\r\n"

static void say(const char *text)
{
    send_all(slice_str(text));
}

static void ask(const char *text)
{
    unsigned before = w.count;
    say(text);
    WAIT_FOR(w.count > before);
}

static void hear(const char *text)
{
    WAIT_FOR(w.got.len >= strlen(text) || w.closed);
    buf_putc(&w.got, 0);
    assert_string_equal((const char *)w.got.data, text);
    buf_reset(&w.got);
}

static void each_kind_of_response_has_its_framing(void **state)
{
    static const struct {
        const char *request;
        int64_t length;
        unsigned status;
        const char *heard;
    } cases[] = {
        {GET, 2, 200, OK "content-length: 2\r\ndate: d\r\n\r\nab"},
        {GET, -1, 200, CHUNKS "2\r\nab\r\n0\r\n\r\n"},
        {"HEAD / HTTP/1.1\r\nHost: x\r\n\r\n", 7, 200, OK "content-length: 7\r\ndate: d\r\n\r\n"},
        {"HEAD / HTTP/1.1\r\nHost: x\r\n\r\n", -1, 200, CHUNKS},
        {"OPTIONS * HTTP/1.1\r\nHost: x\r\n\r\n", 0, 204, "HTTP/1.1 204 No Content\r\ndate: d\r\n\r\n"},
        {"GET /#a HTTP/1.1\r\nHost: x\r\n\r\n", -1, 304, "HTTP/1.1 304 Not Modified\r\ndate: d\r\n\r\n"},
        {GET, 7, 304, "HTTP/1.1 304 Not Modified\r\ncontent-length: 7\r\ndate: d\r\n\r\n"},
        {"GET / HTTP/1.0\r\n\r\n", -1, 200, "HTTP/1.0 200 OK\r\ndate: d\r\nconnection: close\r\n\r\nab"},
    };
    (void)state;
    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        ask(cases[i].request);
        assert_true(w.pages[i].ended);
        respond(i, cases[i].status, cases[i].length, "ab", true);
        hear(cases[i].heard);
    }
    WAIT_FOR(w.closed);
}

static void other_routes_refuse_an_odd_target(void **state)
{
    (void)state;
    say("GET /own#a HTTP/1.1\r\nHost: x\r\n\r\n");
    hear("HTTP/1.0 400 Bad Request\r\nconnection: close\r\n\r\n");
}

static void pipelined_bodies_are_kept_apart(void **state)
{
    (void)state;
    ask(POST("Transfer-Encoding: chunked") "1\r\na\r\n2;x\r\nbc\r\n0\r\n\r\n" POST("Content-Length: 2") "de" GET);
    for (unsigned i = 0; i < 3; i++) {
        WAIT_FOR(w.pages[i].ended);
        assert_int_equal(w.count, i + 1);
        assert_true(slice_is(buf_slice(&w.pages[i].body), i == 0 ? "abc" : i == 1 ? "de" : ""));
        respond(i, 204, -1, "", true);
    }
}

static void only_the_handler_says_continue_and_may_take_its_time(void **state)
{
    const struct http_exchange_head go_on = {.status = 100};
    const struct http_exchange_head hints = {103, SLICE_LIT("Early Hints"), SLICE_LIT("link: a\r\n"), 0};
    (void)state;
    ask(POST("Content-Length: 2\r\nExpect: 100-continue"));
    pass(600ULL * SECOND);
    assert_true(!w.got.len && !w.pages[0].gone);
    http_exchange_inform(w.http, w.pages[0].exchange, &hints);
    http_exchange_inform(w.http, w.pages[0].exchange, &go_on);
    hear("HTTP/1.1 103 Early Hints\r\nlink: a\r\n\r\nHTTP/1.1 100 Continue\r\n\r\n");
    pass(61ULL * SECOND);
    assert_true(w.pages[0].gone);
}

static void an_upload_is_limited_only_by_time_without_progress(void **state)
{
    (void)state;
    ask(POST("Content-Length: 20"));
    for (size_t i = 1; i <= 10; i++) {
        pass(59ULL * SECOND);
        say("a");
        WAIT_FOR(w.pages[0].body.len == i);
    }
    pass(61ULL * SECOND);
    assert_true(w.pages[0].gone);
}

static void a_paused_upload_takes_little_memory_and_has_no_deadline(void **state)
{
    static const char zeros[PIECE];
    size_t sent = 0;
    (void)state;
    w.paused = true;
    ask(POST("Content-Length: 9000000000"));
    for (ssize_t n; (n = send(w.client, zeros, PIECE, 0)) > 0; turn())
        sent += (size_t)n;
    pass(600ULL * SECOND);
    assert_true(!w.pages[0].gone && w.messages.used < (size_t)2 * PIECE);
    w.pages[0].paused = false;
    on_readable(&w.pages[0]);
    WAIT_FOR(w.pages[0].body.len == sent);
}

static void an_early_answer_survives_the_rest_of_the_upload(void **state)
{
    static const char zeros[PIECE];
    (void)state;
    ask(POST("Content-Length: 5000000") "abc");
    w.reads = false;
    respond(0, 413, 0, "", true);
    for (int i = 0; i < 70; i++)
        send_all(slice_make(zeros, PIECE));
    assert_int_equal(http_server_count(w.http), 1);
    w.reads = true;
    hear("HTTP/1.1 413 Content Too Large\r\ncontent-length: 0\r\ndate: d\r\nconnection: close\r\n\r\n");
}

static void malformed_chunks_end_the_exchange_with_400(void **state)
{
    (void)state;
    ask(POST("Transfer-Encoding: chunked") "1\r\nabc\r\n");
    WAIT_FOR(w.closed);
    assert_true(w.pages[0].gone && !w.pages[0].ended && slice_begins(buf_slice(&w.got), SLICE_LIT("HTTP/1.1 400")));
}

static void an_ambiguous_length_never_reaches_the_handler(void **state)
{
    (void)state;
    say(POST("Transfer-Encoding: chunked\r\nContent-Length: 1"));
    WAIT_FOR(w.closed);
    assert_true(w.count == 0 && slice_begins(buf_slice(&w.got), SLICE_LIT("HTTP/1.1 400")));
}

static void a_writer_pauses_for_a_slow_client_and_loses_a_stalled_one(void **state)
{
    (void)state;
    ask(GET);
    respond(0, 200, INT64_MAX, "", false);
    size_t sent = write_until_paused(0);
    assert_true(w.messages.used <= (size_t)2 * PIECE);
    WAIT_FOR(w.got.len > sent);
    assert_int_equal(w.pages[0].writable, 1);
    w.reads = false;
    for (unsigned seen = 0; seen != w.pages[0].writable; pass(0)) {
        seen = w.pages[0].writable;
        write_until_paused(0);
    }
    for (int i = 0; i < 3; i++)
        pass(31ULL * SECOND);
    assert_true(w.pages[0].gone);
}

static void a_response_that_breaks_off_lacks_its_last_chunk(void **state)
{
    (void)state;
    ask(GET);
    respond(0, 200, -1, "ab", false);
    http_exchange_close(w.http, w.pages[0].exchange);
    WAIT_FOR(w.closed);
    hear(CHUNKS "2\r\nab\r\n");
    assert_false(w.pages[0].gone);
}

static void a_client_that_closes_its_sending_side_gets_its_answer(void **state)
{
    (void)state;
    ask(GET);
    shutdown(w.client, SHUT_WR);
    pass(SECOND);
    respond(0, 200, -1, "a", false);
    pass(5ULL * SECOND);
    http_exchange_write(w.http, w.pages[0].exchange, SLICE_LIT("b"), true);
    hear(CHUNKS "1\r\na\r\n1\r\nb\r\n0\r\n\r\n");
}

static void a_client_that_leaves_is_noticed_without_a_write(void **state)
{
    (void)state;
    for (unsigned answered = 0; answered < 2; answered++) {
        ask(GET);
        if (answered) {
            respond(1, 200, -1, "", false);
            hear(CHUNKS);
            pass(2ULL * SECOND);
        }
        close(w.client);
        WAIT_FOR((pass(SECOND), w.pages[answered].gone));
        connect_client();
    }
}

static void a_drain_ends_kept_connections_with_their_next_answer_until_it_is_taken_back(void **state)
{
    (void)state;
    for (unsigned draining = 0; draining < 2; draining++) {
        http_server_drain(w.http, true);
        http_server_drain(w.http, draining);
        ask(GET);
        respond(draining, 204, -1, "", true);
        hear(draining ? NO_CONTENT "connection: close\r\n\r\n" : NO_CONTENT "\r\n");
    }
    WAIT_FOR(w.closed);
}

static void a_stop_gives_a_connection_in_use_the_time_for_a_last_answer(void **state)
{
    (void)state;
    ask(GET);
    respond(0, 200, -1, "", false);
    hear(CHUNKS);
    http_server_keep_none(w.http);
    http_exchange_write(w.http, w.pages[0].exchange, SLICE_NONE, true);
    hear("0\r\n\r\n");
    pass(SECOND / 2);
    http_server_keep_none(w.http);
    ask(GET);
    respond(1, 204, -1, "", true);
    hear(NO_CONTENT "connection: close\r\n\r\n");
}

static void a_stop_closes_quiet_connections_unless_a_request_has_come(void **state)
{
    (void)state;
    for (unsigned round = 0; round < 4; round++) {
        bool is_kept = round & 1, asks = round & 2;
        if (is_kept) {
            ask(GET);
            respond(0, 204, -1, "", true);
            hear(NO_CONTENT "\r\n");
        }
        pass(2ULL * SECOND);
        assert_true(!asks || write(w.client, GET, strlen(GET)) > 0); /* The server has not read it yet. */
        http_server_keep_none(w.http);
        assert_int_equal(http_server_count(w.http), asks);
        WAIT_FOR(asks ? w.count > is_kept : w.closed);
        assert_int_equal(stop(state), 0);
        start(state);
    }
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, start, stop)
    const struct CMUnitTest tests[] = {
        CASE(each_kind_of_response_has_its_framing),
        CASE(other_routes_refuse_an_odd_target),
        CASE(pipelined_bodies_are_kept_apart),
        CASE(only_the_handler_says_continue_and_may_take_its_time),
        CASE(an_upload_is_limited_only_by_time_without_progress),
        CASE(a_paused_upload_takes_little_memory_and_has_no_deadline),
        CASE(an_early_answer_survives_the_rest_of_the_upload),
        CASE(malformed_chunks_end_the_exchange_with_400),
        CASE(an_ambiguous_length_never_reaches_the_handler),
        CASE(a_writer_pauses_for_a_slow_client_and_loses_a_stalled_one),
        CASE(a_response_that_breaks_off_lacks_its_last_chunk),
        CASE(a_client_that_closes_its_sending_side_gets_its_answer),
        CASE(a_client_that_leaves_is_noticed_without_a_write),
        CASE(a_drain_ends_kept_connections_with_their_next_answer_until_it_is_taken_back),
        CASE(a_stop_gives_a_connection_in_use_the_time_for_a_last_answer),
        CASE(a_stop_closes_quiet_connections_unless_a_request_has_come),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
