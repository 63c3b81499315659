/* test_http2.c: HTTP/2 in raw frames: its limits (U-033), its heads (U-019) and how it closes (U-020). */
#include "exchange_rig.h"

#include "linux_only.h"

#include <nghttp2/nghttp2.h>

#include "system/tcp_bytes.h"

enum { END = NGHTTP2_FLAG_END_STREAM, WHOLE = NGHTTP2_FLAG_END_HEADERS, FRAME_MAX = 16384 };

static struct buf out; /* frames that flush() sends in one piece */

static void frame(uint8_t type, uint8_t flags, uint32_t id, const void *payload, size_t len)
{
    uint8_t head[9];
    put_be32(head, (uint32_t)len << 8 | type);
    head[4] = flags;
    put_be32(head + 5, id);
    buf_add(&out, head, sizeof(head));
    buf_add(&out, payload, len);
}

static void number_frame(uint8_t type, uint32_t id, uint32_t n)
{
    uint8_t bytes[4];
    put_be32(bytes, n);
    frame(type, 0, id, bytes, sizeof(bytes));
}

static void flush(void)
{
    send_all(buf_slice(&out));
    buf_fini(&out);
    pass(0);
}

/* fields is "name=value" with '|' between them. Each is a literal of less than 127 bytes. */
static void request(uint32_t id, uint8_t flags, const char *method, const char *path, const char *fields)
{
    struct buf text = {0}, block = {0};
    buf_printf(&text, ":method=%s|:scheme=http|:path=%s|:authority=x|%s", method, path, fields);
    for (struct slice rest = buf_slice(&text); rest.len;) {
        struct slice value = slice_split(&rest, '|'), name = slice_split(&value, '=');
        buf_printf(&block, "%c%c%.*s%c%.*s", 0, (int)name.len, (int)name.len, name.ptr, (int)value.len, (int)value.len,
                   value.ptr);
    }
    frame(NGHTTP2_HEADERS, flags, id, block.data, block.len);
    buf_fini(&text);
    buf_fini(&block);
}

static void get(uint32_t id)
{
    request(id, END | WHOLE, "GET", "/", "");
}

static void reset(uint32_t id)
{
    number_frame(NGHTTP2_RST_STREAM, id, NGHTTP2_CANCEL);
}

struct heard {
    unsigned count;
    size_t bytes;
    uint64_t sum; /* of the numbers with which the payloads begin */
    uint8_t flags;
    const uint8_t *last;
};

static struct heard heard(uint8_t type, uint32_t id)
{
    struct heard h = {0};
    for (size_t at = 0, len; at + 9 <= w.got.len && at + 9 + (len = get_be32(w.got.data + at) >> 8) <= w.got.len;
         at += 9 + len) {
        const uint8_t *f = w.got.data + at;
        if (f[3] == type && get_be32(f + 5) == id)
            h = (struct heard){h.count + 1, h.bytes + len, h.sum + (len >= 4 ? get_be32(f + 9) : 0), f[4], f + 9};
    }
    return h;
}

static int greet(void **state)
{
    start(state);
    send_all(SLICE_LIT("PRI * HT"));
    buf_puts(&out, "TP/2.0\r\n\r\nSM\r\n\r\n");
    frame(NGHTTP2_SETTINGS, 0, 0, NULL, 0);
    frame(NGHTTP2_SETTINGS, NGHTTP2_FLAG_ACK, 0, NULL, 0);
    flush();
    WAIT_FOR(heard(NGHTTP2_SETTINGS, 0).count == 2);
    return 0;
}

static void a_head_becomes_that_of_http_1_with_one_cookie(void **state)
{
    (void)state;
    request(1, WHOLE, "GET", "/a?b", "cookie=a=1|x_y=z|cookie=b=2");
    frame(NGHTTP2_DATA, END, 1, NULL, 0);
    flush();
    assert_slice_is(buf_slice(&w.head), "GET /a?b|host=x|x_y=z|cookie=a=1; b=2");
    request(3, WHOLE, "POST", "/", "");
    flush();
    assert_slice_is(buf_slice(&w.head), "POST /|host=x|transfer-encoding=chunked");
    frame(NGHTTP2_DATA, 0, 3, "ab", 2);
    request(5, END | WHOLE, "GET", "/", "x=a\r\nb: c");
    flush();
    assert_false(w.pages[1].ended);
    frame(NGHTTP2_DATA, END, 3, NULL, 0);
    flush();
    assert_true(w.pages[1].ended && slice_is(buf_slice(&w.pages[1].body), "ab"));
    assert_true(w.count == 2 && heard(NGHTTP2_RST_STREAM, 5).count == 1);
}

static void a_host_must_agree_with_the_authority(void **state)
{
    (void)state;
    request(1, END | WHOLE, "GET", "/", "host=X");
    request(3, END | WHOLE, "GET", "/other", "host=y");
    flush();
    WAIT_FOR(heard(NGHTTP2_DATA, 3).flags == END);
    assert_int_equal(heard(NGHTTP2_HEADERS, 3).last[0], 0x8c); /* the status 400 in HPACK's static table */
    assert_int_equal(w.count, 1);
    assert_slice_is(buf_slice(&w.head), "GET /|host=x");
}

static void other_routes_get_whole_bodies_within_their_limit(void **state)
{
    static const char zeros[101];
    (void)state;
    request(1, WHOLE, "POST", "/own", "");
    request(3, WHOLE, "POST", "/own", "");
    frame(NGHTTP2_DATA, 0, 1, "ab", 2);
    flush();
    frame(NGHTTP2_DATA, 0, 3, zeros, sizeof(zeros));
    frame(NGHTTP2_DATA, END, 1, "c", 1);
    flush();
    WAIT_FOR(heard(NGHTTP2_RST_STREAM, 3).count && heard(NGHTTP2_DATA, 1).flags == END);
    assert_memory_equal(heard(NGHTTP2_DATA, 1).last, "abc", 3);
    assert_memory_equal(heard(NGHTTP2_HEADERS, 3).last + 2, "413", 3);
    assert_int_equal(heard(NGHTTP2_RST_STREAM, 3).sum, NGHTTP2_NO_ERROR);
}

static void requests_that_are_reset_at_once_never_start(void **state)
{
    (void)state;
    for (uint32_t id = 1; id < 400; id += 2) {
        get(id);
        reset(id);
    }
    get(401);
    flush();
    assert_true(w.count == 1 && !heard(NGHTTP2_GOAWAY, 0).count);
    for (uint32_t id = 403; id < 1800; id += 2) {
        get(id);
        reset(id);
    }
    flush();
    WAIT_FOR(heard(NGHTTP2_GOAWAY, 0).count);
    assert_int_equal(w.count, 1);
    assert_int_equal(w.limits.refusals[LIMIT_RESETS].count, 1);
}

static void a_reset_stream_counts_until_its_handler_is_done(void **state)
{
    (void)state;
    for (uint32_t id = 1; id < 200; id += 2)
        get(id);
    flush();
    for (uint32_t id = 1; id < 200; id += 2)
        reset(id);
    get(201);
    get(203);
    flush();
    assert_true(w.count == 100 && w.pages[0].gone && w.pages[99].gone);
    assert_false(respond(0, 200, 0, "", true));
    http_exchange_close(w.http, w.pages[0].exchange);
    pass(0);
    assert_int_equal(w.count, 101);
}

static void more_than_a_hundred_streams_end_the_connection(void **state)
{
    (void)state;
    for (uint32_t id = 1; id <= 201; id += 2)
        get(id);
    flush();
    WAIT_FOR(w.closed);
    assert_true(w.count <= 100);
}

static void continuations_are_bounded(void **state)
{
    (void)state;
    for (uint32_t id = 1, count = 64; id <= 3; id += 2, count = 80) {
        request(id, END, "GET", "/", "");
        for (uint32_t i = 1; i <= count; i++)
            frame(NGHTTP2_CONTINUATION, i == count ? WHOLE : 0, id, NULL, 0);
        flush();
    }
    WAIT_FOR(w.closed);
    assert_int_equal(w.count, 1);
}

/* One field of 4,000 bytes goes into the table, and each further byte repeats it. */
static void repeat_field(uint32_t id, size_t times)
{
    static uint8_t block[FRAME_MAX] = {0x40, 1, 'x', 0x7f, 0x80 | (4000 - 127) % 128, (4000 - 127) / 128};
    memset(block + 6, 'v', 4000);
    memset(block + 4006, 0x80 | 62, times);
    request(id, END, "GET", "/", "");
    frame(NGHTTP2_CONTINUATION, WHOLE, id, block, 4006 + times);
    flush();
}

static void a_head_is_measured_after_decoding(void **state)
{
    (void)state;
    w.limits.value[LIMIT_HEAD_BYTES] = 20000;
    repeat_field(1, 3);
    repeat_field(3, 5);
    WAIT_FOR(heard(NGHTTP2_HEADERS, 3).count);
    assert_memory_equal(heard(NGHTTP2_HEADERS, 3).last + 2, "431", 3);
    repeat_field(5, 12000);
    WAIT_FOR(w.closed);
    assert_int_equal(w.count, 1);
}

static void an_unfinished_head_keeps_to_the_share_of_its_address(void **state)
{
    static uint8_t block[FRAME_MAX] = {0x40 | 32, 0x7f, 0x80 | (4000 - 127) % 128, (4000 - 127) / 128}; /* a cookie */
    (void)state;
    w.messages.total = 200000;
    memset(block + 4, 'v', 4000);
    memset(block + 4004, 0x80 | 62, 100);
    request(1, END, "GET", "/", "");
    frame(NGHTTP2_CONTINUATION, 0, 1, block, 4104);
    flush();
    WAIT_FOR(heard(NGHTTP2_RST_STREAM, 1).count);
    frame(NGHTTP2_CONTINUATION, WHOLE, 1, block + 4004, 1);
    get(3);
    flush();
    assert_slice_is(buf_slice(&w.head), "GET /|host=x");
}

static void window_is_given_only_for_what_the_handler_has_taken(void **state)
{
    static const char zeros[FRAME_MAX];
    (void)state;
    w.paused = true;
    request(1, WHOLE, "POST", "/", "");
    for (int i = 0; i < 32; i++)
        frame(NGHTTP2_DATA, 0, 1, zeros, FRAME_MAX);
    flush();
    WAIT_FOR(w.messages.used >= (size_t)32 * FRAME_MAX);
    pass(600ULL * SECOND);
    assert_true(!heard(NGHTTP2_WINDOW_UPDATE, 1).count && !w.pages[0].gone);
    w.pages[0].paused = false;
    on_readable(&w.pages[0]);
    WAIT_FOR(heard(NGHTTP2_WINDOW_UPDATE, 1).sum == (size_t)32 * FRAME_MAX);
    pass(61ULL * SECOND);
    assert_true(w.pages[0].gone && !w.closed);
}

static void uploads_that_wait_leave_window_for_another(void **state)
{
    enum { FRAMES = 32, WAITING = 99, FIRST_WINDOW = 65535 };
    static const char zeros[FRAME_MAX];
    uint64_t sent = 0;
    (void)state;
    w.messages.total = (size_t)4 * ROOM;
    for (uint32_t i = 0; i < 3 * WAITING; i++) { /* The last stream is read, and sends as much as all others twice. */
        uint32_t id = 2 * (i < WAITING ? i : WAITING) + 1;
        w.paused = i < WAITING;
        if (i <= WAITING)
            request(id, WHOLE, "POST", "/", "");
        sent += (uint64_t)FRAMES * FRAME_MAX;
        assert_true(sent <= FIRST_WINDOW + heard(NGHTTP2_WINDOW_UPDATE, 0).sum);
        for (int n = 0; n < FRAMES; n++)
            frame(NGHTTP2_DATA, 0, id, zeros, FRAME_MAX);
        flush();
        WAIT_FOR(w.paused ? w.count > i : w.pages[WAITING].body.len == (size_t)FRAMES * FRAME_MAX);
        buf_reset(&w.pages[WAITING].body);
    }
    assert_true(!w.pages[0].gone && !w.pages[WAITING].gone);
}

static void a_stream_without_window_holds_up_no_other_and_is_dropped(void **state)
{
    (void)state;
    number_frame(NGHTTP2_WINDOW_UPDATE, 0, ROOM);
    get(1);
    get(3);
    flush();
    respond(0, 200, -1, "", false);
    assert_true(write_until_paused(0) <= (size_t)3 * PIECE);
    respond(1, 200, -1, "ab", false);
    WAIT_FOR(heard(NGHTTP2_DATA, 3).bytes == 2);
    number_frame(NGHTTP2_WINDOW_UPDATE, 1, 2 * PIECE);
    flush();
    WAIT_FOR(w.pages[0].writable == 1);
    write_until_paused(0);
    for (int i = 0; i < 3; i++)
        pass(31ULL * SECOND);
    assert_true(w.pages[0].gone && heard(NGHTTP2_RST_STREAM, 1).count == 1 && !w.pages[1].gone);
}

static void requests_go_on_beside_a_download_that_keeps_the_socket_full(void **state)
{
    static const char download[ROOM / 4];
    static const int small = 16384;
    (void)state;
    setsockopt(w.served, SOL_SOCKET, SO_SNDBUF, &small, sizeof(small));
    get(1);
    number_frame(NGHTTP2_WINDOW_UPDATE, 0, ROOM);
    number_frame(NGHTTP2_WINDOW_UPDATE, 1, ROOM);
    flush();
    respond(0, 200, -1, "", false);
    http_exchange_write(w.http, w.pages[0].exchange, slice_make(download, sizeof(download)), false);
    for (uint32_t first = 1; first < 120; first += 60) {
        for (uint32_t i = first; i < first + 60; i++)
            get(2 * i + 1);
        send_all(buf_slice(&out));
        buf_fini(&out);
        WAIT_FOR(w.count == first + 60);
        for (uint32_t i = first; i < first + 60; i++)
            respond(i, 200, 2, "ab", true);
        WAIT_FOR(heard(NGHTTP2_DATA, 2 * (first + 59) + 1).count);
    }
    assert_true(heard(NGHTTP2_DATA, 1).bytes < sizeof(download) / 2);
}

static void a_response_that_breaks_off_is_reset_behind_its_data(void **state)
{
    (void)state;
    get(1);
    flush();
    respond(0, 200, -1, "ab", false);
    http_exchange_close(w.http, w.pages[0].exchange);
    WAIT_FOR(heard(NGHTTP2_RST_STREAM, 1).sum == NGHTTP2_INTERNAL_ERROR);
    assert_true(heard(NGHTTP2_DATA, 1).bytes == 2 && heard(NGHTTP2_DATA, 1).flags == 0);
}

static void a_request_that_crosses_the_first_goaway_is_served(void **state)
{
    (void)state;
    http_server_keep_none(w.http);
    WAIT_FOR(heard(NGHTTP2_PING, 0).count);
    assert_int_equal(heard(NGHTTP2_GOAWAY, 0).sum, INT32_MAX);
    get(1);
    frame(NGHTTP2_PING, NGHTTP2_FLAG_ACK, 0, heard(NGHTTP2_PING, 0).last, 8);
    flush();
    WAIT_FOR(heard(NGHTTP2_GOAWAY, 0).count == 2);
    assert_int_equal(get_be32(heard(NGHTTP2_GOAWAY, 0).last), 1);
    pass(600ULL * SECOND);
    respond(0, 200, 2, "ab", true);
    WAIT_FOR(w.closed);
    assert_true(heard(NGHTTP2_DATA, 1).bytes == 2 && heard(NGHTTP2_DATA, 1).flags == END);
}

static void cross_the_end_of_an_idle_connection(void)
{
    pass(76ULL * SECOND);
    WAIT_FOR(heard(NGHTTP2_PING, 0).count);
    request(1, END | WHOLE, "POST", "/", "");
    flush();
    assert_int_equal(w.count, 0);
}

static void a_request_that_crosses_the_idle_time_runs_once_its_client_has_answered(void **state)
{
    (void)state;
    cross_the_end_of_an_idle_connection();
    frame(NGHTTP2_PING, NGHTTP2_FLAG_ACK, 0, heard(NGHTTP2_PING, 0).last, 8);
    flush();
    WAIT_FOR(heard(NGHTTP2_GOAWAY, 0).count == 2);
    assert_int_equal(get_be32(heard(NGHTTP2_GOAWAY, 0).last), 1);
    assert_int_equal(w.count, 1);
}

/* So do undici 7 and Java 17.0.15, which report the request as failed. */
static void it_never_runs_if_its_client_leaves_at_the_first_goaway(void **state)
{
    (void)state;
    cross_the_end_of_an_idle_connection();
    shutdown(w.client, SHUT_WR);
    WAIT_FOR(w.closed);
    assert_int_equal(w.count, 0);
}

static void it_is_refused_if_its_client_does_not_answer(void **state)
{
    (void)state;
    cross_the_end_of_an_idle_connection();
    pass(3ULL * SECOND);
    WAIT_FOR(w.closed);
    assert_int_equal(get_be32(heard(NGHTTP2_GOAWAY, 0).last), 0);
    assert_int_equal(w.count, 0);
}

/* Returns a connection of HTTP/1 that has been idle for a second longer than the one of HTTP/2. */
static int idle_connections_of_both_kinds(void)
{
    int http2 = w.client, served = w.served;
    connect_client();
    send_all(SLICE_LIT("GET /own HTTP/1.1\r\nhost: x\r\n\r\n"));
    WAIT_FOR(w.got.len);
    int http1 = w.client;
    w.client = http2;
    buf_reset(&w.got);
    pass(SECOND);
    request(1, END | WHOLE, "GET", "/own", "");
    flush();
    WAIT_FOR(heard(NGHTTP2_HEADERS, 1).count && tcp_delivery(served) == TCP_DELIVERED);
    return http1;
}

static void an_idle_connection_gives_way_before_an_older_one_of_http_1(void **state)
{
    (void)state;
    int http1 = idle_connections_of_both_kinds();
    pass(10ULL * SECOND);
    assert_int_equal(http_server_count(w.http), 2);
    assert_true(http_server_make_room(w.http));
    WAIT_FOR(w.closed);
    assert_int_equal(get_be32(heard(NGHTTP2_GOAWAY, 0).last), 1);
    assert_int_equal(http_server_count(w.http), 1);
    close(http1);
}

static void one_that_has_just_been_used_does_not(void **state)
{
    (void)state;
    int http1 = idle_connections_of_both_kinds();
    assert_true(http_server_make_room(w.http));
    request(3, END | WHOLE, "GET", "/own", "");
    flush();
    WAIT_FOR(heard(NGHTTP2_HEADERS, 3).count || w.closed);
    assert_false(w.closed);
    assert_int_equal(http_server_count(w.http), 1);
    close(http1);
}

static void a_connection_whose_response_is_under_way_does_not_give_way(void **state)
{
    static const char download[128 * 1024];
    static const int small = 4096, large = 2 * sizeof(download);
    (void)state;
    skip_unless_linux("the portable forms do not know what is under way");
    setsockopt(w.client, SOL_SOCKET, SO_RCVBUF, &small, sizeof(small));
    setsockopt(w.served, SOL_SOCKET, SO_SNDBUF, &large, sizeof(large));
    get(1);
    number_frame(NGHTTP2_WINDOW_UPDATE, 0, ROOM);
    number_frame(NGHTTP2_WINDOW_UPDATE, 1, ROOM);
    flush();
    w.reads = false;
    respond(0, 200, -1, "", false);
    http_exchange_write(w.http, w.pages[0].exchange, slice_make(download, sizeof(download)), true);
    pass(0);
    assert_false(http_server_make_room(w.http));
    w.reads = true;
    WAIT_FOR(heard(NGHTTP2_DATA, 1).flags == END);
    WAIT_FOR(http_server_count(w.http) == 0 || http_server_make_room(w.http));
}

/* The client is told that it may repeat such a request elsewhere. */
static void a_request_that_the_last_goaway_refuses_never_starts(void **state)
{
    (void)state;
    http_server_keep_none(w.http);
    WAIT_FOR(heard(NGHTTP2_PING, 0).count);
    frame(NGHTTP2_PING, NGHTTP2_FLAG_ACK, 0, heard(NGHTTP2_PING, 0).last, 8);
    request(1, END | WHOLE, "POST", "/", "");
    flush();
    WAIT_FOR(w.closed);
    assert_int_equal(get_be32(heard(NGHTTP2_GOAWAY, 0).last), 0);
    assert_int_equal(w.count, 0);
}

static void an_idle_connection_is_closed_in_spite_of_pings(void **state)
{
    (void)state;
    pass(74ULL * SECOND);
    frame(NGHTTP2_PING, 0, 0, "12345678", 8);
    flush();
    assert_int_equal(heard(NGHTTP2_GOAWAY, 0).count, 0);
    pass(2ULL * SECOND);
    pass(3ULL * SECOND);
    WAIT_FOR(w.closed);
    assert_int_equal(heard(NGHTTP2_GOAWAY, 0).count, 2);
}

static void a_request_that_is_answered_at_once_begins_the_idle_time_anew(void **state)
{
    (void)state;
    for (uint32_t id = 1; id < 7; id += 2) {
        pass(40ULL * SECOND);
        request(id, END | WHOLE, "GET", "/own", "");
        flush();
        assert_int_equal(heard(NGHTTP2_GOAWAY, 0).count, 0);
        WAIT_FOR(heard(NGHTTP2_HEADERS, id).count);
    }
}

static void the_idle_time_can_be_raised(void **state)
{
    (void)state;
    pass(299ULL * SECOND);
    assert_int_equal(heard(NGHTTP2_GOAWAY, 0).count, 0);
    pass(2ULL * SECOND);
    WAIT_FOR(heard(NGHTTP2_GOAWAY, 0).count);
}

static int greet_patiently(void **state)
{
    http2_idle_us = 300ULL * SECOND;
    greet(state);
    http2_idle_us = 0;
    return 0;
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, greet, stop)
    const struct CMUnitTest tests[] = {
        CASE(a_head_becomes_that_of_http_1_with_one_cookie),
        CASE(a_host_must_agree_with_the_authority),
        CASE(other_routes_get_whole_bodies_within_their_limit),
        CASE(requests_that_are_reset_at_once_never_start),
        CASE(a_reset_stream_counts_until_its_handler_is_done),
        CASE(more_than_a_hundred_streams_end_the_connection),
        CASE(continuations_are_bounded),
        CASE(a_head_is_measured_after_decoding),
        CASE(an_unfinished_head_keeps_to_the_share_of_its_address),
        CASE(window_is_given_only_for_what_the_handler_has_taken),
        CASE(uploads_that_wait_leave_window_for_another),
        CASE(a_stream_without_window_holds_up_no_other_and_is_dropped),
        CASE(requests_go_on_beside_a_download_that_keeps_the_socket_full),
        CASE(a_response_that_breaks_off_is_reset_behind_its_data),
        CASE(a_request_that_crosses_the_first_goaway_is_served),
        CASE(a_request_that_crosses_the_idle_time_runs_once_its_client_has_answered),
        CASE(it_never_runs_if_its_client_leaves_at_the_first_goaway),
        CASE(it_is_refused_if_its_client_does_not_answer),
        cmocka_unit_test_setup_teardown(an_idle_connection_gives_way_before_an_older_one_of_http_1, greet_patiently,
                                        stop),
        CASE(one_that_has_just_been_used_does_not),
        CASE(a_connection_whose_response_is_under_way_does_not_give_way),
        CASE(a_request_that_the_last_goaway_refuses_never_starts),
        CASE(an_idle_connection_is_closed_in_spite_of_pings),
        CASE(a_request_that_is_answered_at_once_begins_the_idle_time_anew),
        cmocka_unit_test_setup_teardown(the_idle_time_can_be_raised, greet_patiently, stop),
    };
    return cmocka_run_group_tests_name("http2", tests, NULL, NULL);
}
