/* test_http_server.c: bodies, streams and kept connections, through the HTTP server on a loopback socket. */
#include "unit.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "net/http_server.h"
#include "system/system.h"

#define GET "GET / HTTP/1.1\r\nHost: x\r\n\r\n"
#define POST(headers) "POST / HTTP/1.1\r\nHost: x\r\n" headers "\r\n"
#define CHUNKED POST("Transfer-Encoding: chunked\r\n")
#define WAIT_FOR(condition)                                                                                            \
    for (uint64_t end = clock_now_us() + unit_patience_us(0); !(condition); turn())                                    \
    assert_true(clock_now_us() < end)

enum { BODY_MAX = 100, UNSENT_MAX = 1024 * 1024, ROOM = 8 * 1024 * 1024, PIECE = 64 * 1024, SECOND = 1000000 };

static struct world {
    uv_loop_t loop;
    struct timers timers;
    struct metrics metrics;
    struct client_limits limits;
    struct common messages;
    struct conns conns;
    struct gate *gate;
    struct http_server *http;
    int client, served;
    bool holds, answers_inside, reads, closed;
    handle_t held;
    unsigned requests, gone, drained, calls;
    struct buf got;
} w;

/* The linker sends the server's system calls through these. */
ssize_t real_recv(int fd, void *p, size_t n, int flags) __asm__("__real_recv");
ssize_t real_send(int fd, const void *p, size_t n, int flags) __asm__("__real_send");
bool real_change(struct watches *set, struct watch *watch, unsigned events) __asm__("__real_watches_change");
ssize_t counted_recv(int fd, void *p, size_t n, int flags) __asm__("__wrap_recv");
ssize_t counted_send(int fd, const void *p, size_t n, int flags) __asm__("__wrap_send");
bool counted_change(struct watches *set, struct watch *watch, unsigned events) __asm__("__wrap_watches_change");

ssize_t counted_recv(int fd, void *p, size_t n, int flags)
{
    w.calls += fd == w.served;
    return real_recv(fd, p, n, flags);
}

ssize_t counted_send(int fd, const void *p, size_t n, int flags)
{
    w.calls += fd == w.served;
    return real_send(fd, p, n, flags);
}

bool counted_change(struct watches *set, struct watch *watch, unsigned events)
{
    w.calls++;
    return real_change(set, watch, events);
}

static unsigned on_identify(void *ctx, const struct http_head *h, struct client_source *from, bool proxied)
{
    (void)ctx, (void)h, (void)from, (void)proxied;
    return 0;
}

static size_t on_body(void *ctx, const struct http_head *h)
{
    (void)ctx, (void)h;
    return BODY_MAX;
}

static void on_gone(void *ctx, uint64_t tag, struct slice unsent)
{
    (void)ctx, (void)tag, (void)unsent;
    w.gone++;
}

static void on_writable(void *ctx)
{
    (void)ctx;
    w.drained++;
}

static const struct http_exchange_events exchange_events = {.writable = on_writable, .gone = on_gone};

/* Answers with the body in brackets, or holds the client. */
static bool on_request(void *ctx, const struct http_head *h, const struct client_source *from, bool again,
                       struct http_response *res)
{
    struct slice body = http_server_body(w.http);
    (void)ctx, (void)h, (void)from, (void)again;
    w.requests++;
    res->status = 200;
    res->keep = true;
    buf_putc(&res->body, '[');
    buf_add_slice(&res->body, body);
    buf_putc(&res->body, ']');
    if (!w.holds)
        return false;
    w.held = http_exchange_open(w.http, &exchange_events, NULL, 0);
    http_exchange_park(w.http, w.held, HTTP_PARK_COUNTED);
    if (w.answers_inside)
        http_exchange_answer(w.http, w.held, res);
    return false;
}

static void turn(void)
{
    static char bytes[PIECE];
    timers_run(&w.timers, w.timers.now_us, 0);
    uv_run(&w.loop, UV_RUN_NOWAIT);
    ssize_t n = w.reads ? read(w.client, bytes, sizeof(bytes)) : -1;
    if (n > 0)
        buf_add(&w.got, bytes, (size_t)n);
    else if (w.reads && (n == 0 || errno != EAGAIN))
        w.closed = true;
}

static void connect_client(void)
{
    static const int on = 1;
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct sockaddr *address = (struct sockaddr *)&at;
    struct client_source from;
    socklen_t len = sizeof(at);
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    w.client = socket(AF_INET, SOCK_STREAM, 0);
    assert_always(listener >= 0 && w.client >= 0 && bind(listener, address, len) == 0 && listen(listener, 1) == 0);
    assert_always(getsockname(listener, address, &len) == 0 && connect(w.client, address, len) == 0);
    w.served = accept(listener, address, &len);
    assert_always(fcntl(w.served, F_SETFL, O_NONBLOCK) == 0);
    close(listener);
    assert_always(w.served >= 0 && fcntl(w.client, F_SETFL, O_NONBLOCK) == 0);
    setsockopt(w.client, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    setsockopt(w.served, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    client_source_init(&from, address, w.timers.now_us);
    assert_true(gate_enter(w.gate, &from, w.timers.now_us));
    struct conn *conn = conn_new(&w.conns, w.served, &from);
    assert_non_null(conn);
    http_server_adopt(w.http, conn);
    w.closed = false;
    buf_reset(&w.got);
}

static void connect_again(void)
{
    close(w.client);
    WAIT_FOR(http_server_count(w.http) == 0);
    connect_client();
}

static int start(void **state)
{
    (void)state;
    memset(&w, 0, sizeof(w));
    log_set_level(LOG_ERROR);
    uv_loop_init(&w.loop);
    timers_init(&w.timers, SECOND);
    limit_init(&w.limits, &w.metrics);
    w.messages = (struct common){.kind = COMMON_MESSAGE_BYTES, .total = ROOM};
    w.gate = gate_new(&w.limits);
    conns_init(&w.conns, &w.loop, &w.timers, &w.limits, w.gate);
    const struct http_options o = {
        .timers = &w.timers,
        .metrics = &w.metrics,
        .limits = &w.limits,
        .gate = w.gate,
        .messages = &w.messages,
        .max_unsent_bytes = UNSENT_MAX,
        .max_unread_us = 30ULL * SECOND,
        .keep_alive_us = 620ULL * SECOND,
        .handlers = {.identify = on_identify, .body = on_body, .request = on_request},
    };
    w.http = http_server_new(&o);
    w.reads = true;
    connect_client();
    return 0;
}

static int stop(void **state)
{
    (void)state;
    close(w.client);
    http_server_free(w.http);
    uv_run(&w.loop, UV_RUN_DEFAULT);
    conns_fini(&w.conns);
    gate_free(w.gate);
    timers_fini(&w.timers);
    buf_fini(&w.got);
    return uv_loop_close(&w.loop) != 0 || w.messages.used != 0;
}

static void say(const char *text)
{
    for (size_t left = strlen(text); left && !w.closed; turn()) {
        ssize_t n = send(w.client, text, left, MSG_NOSIGNAL);
        text += n > 0 ? n : 0;
        left -= n > 0 ? (size_t)n : 0;
    }
}

static const char *heard(void)
{
    assert_non_null(buf_reserve(&w.got, 1));
    w.got.data[w.got.len] = '\0';
    return (const char *)w.got.data;
}

static void hear(const char *part)
{
    WAIT_FOR(strstr(heard(), part) || w.closed);
    if (!strstr(heard(), part))
        fail_msg("no %s in %s", part, heard());
}

static void pass(uint64_t seconds)
{
    w.timers.now_us += seconds * SECOND;
    turn();
    turn();
}

/* --- requests ----------------------------------------------------------------------------------------------------- */

static void a_chunked_body_is_read_whole_or_byte_by_byte(void **state)
{
    static const char request[] = CHUNKED "3;a=b\r\none\r\nA\r\n and other\r\n0\r\nSum: 1\r\n\r\n";
    (void)state;
    say(request);
    hear("[one and other]");
    buf_reset(&w.got);
    for (const char *p = request; *p; p++)
        say((char[]){*p, '\0'});
    hear("[one and other]");
    assert_int_equal(w.requests, 2);
}

static void a_doubtful_or_long_body_closes_the_connection(void **state)
{
    static const char *const rows[][2] = {
        {POST("Transfer-Encoding: chunked\r\nContent-Length: 5\r\n") "0\r\n\r\n" GET, "HTTP/1.1 400 "},
        {POST("Transfer-Encoding: gzip\r\n") GET, "HTTP/1.1 400 "},
        {"POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n" GET, "HTTP/1.1 400 "},
        {CHUNKED "1\r\nab\r\n0\r\n\r\n" GET, "HTTP/1.1 400 "},
        {CHUNKED "0\n\n" GET, "HTTP/1.1 400 "},
        {CHUNKED "65\r\n", "HTTP/1.1 413 "},
        {CHUNKED "1\r\na\r\nffffffffffffffff\r\n", "HTTP/1.1 413 "},
        {POST("Content-Length: 101\r\nExpect: 100-continue\r\n"), "HTTP/1.1 413 "},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        say(rows[i][0]);
        WAIT_FOR(w.closed);
        assert_ptr_equal(strstr(heard(), rows[i][1]), heard());
        assert_null(strstr(heard() + 1, "HTTP/1."));
        connect_again();
    }
    assert_int_equal(w.requests, 0);
}

static void a_client_that_asks_is_told_to_continue(void **state)
{
    (void)state;
    say(POST("Transfer-Encoding: chunked\r\nExpect: 100-Continue\r\n"));
    hear("HTTP/1.1 100 Continue\r\n\r\n");
    say("2\r\nhi\r\n0\r\n\r\n");
    hear("[hi]");
}

static void a_slow_body_times_out_though_it_trickles(void **state)
{
    (void)state;
    say(CHUNKED "1\r\na\r\n");
    WAIT_FOR(w.messages.used == 1);
    pass(59);
    say("1\r\nb\r\n");
    WAIT_FOR(w.messages.used == 2);
    pass(2);
    WAIT_FOR(w.closed);
    assert_int_equal(w.metrics.value[METRIC_LIMIT_MESSAGE_TIME], 1);
}

static void say_headers(unsigned count)
{
    static char line[10000];
    memset(line, 'a', sizeof(line));
    line[1] = ':';
    memcpy(line + sizeof(line) - 3, "\r\n", 3);
    say("GET / HTTP/1.1\r\nHost: x\r\n");
    for (unsigned i = 0; i < count; i++)
        say(line);
    say("\r\n");
}

static void a_head_may_be_as_large_as_with_bandit(void **state)
{
    (void)state;
    say_headers(50);
    hear("[]");
    say_headers(54);
    hear("HTTP/1.1 431 ");
}

static void a_large_head_counts_against_the_share_of_its_address(void **state)
{
    (void)state;
    w.messages.total = 200000;
    say_headers(10);
    hear("[]");
    say_headers(20);
    hear("HTTP/1.1 503 ");
}

/* --- kept connections --------------------------------------------------------------------------------------------- */

static void release(void)
{
    http_exchange_answer(w.http, w.held, &(struct http_response){.status = 204, .keep = true});
}

static void a_held_request_costs_one_recv_and_one_send(void **state)
{
    (void)state;
    w.holds = true;
    w.calls = 0;
    for (unsigned i = 1; i <= 10; i++) {
        say(POST("Content-Length: 2\r\n") "{}");
        WAIT_FOR(w.requests == i);
        release();
        hear("\r\n\r\n");
        assert_null(strstr(heard(), "content-length"));
        buf_reset(&w.got);
    }
    /* The portable forms also peek for the end of the stream. */
    assert_int_equal(w.calls, this_system.has_workers ? 20 : 30);
}

static void pipelined_requests_wait_for_the_answer_in_front(void **state)
{
    (void)state;
    w.holds = true;
    say(GET CHUNKED "1\r\na\r\n0\r\n\r\n" POST("Content-Length: 1\r\n") "b");
    WAIT_FOR(w.requests == 1);
    pass(100);
    assert_int_equal(w.requests, 1);
    w.answers_inside = true;
    release();
    hear("[b]");
    const char *first = strstr(heard(), " 204 "), *second = strstr(heard(), "[a]");
    assert_true(first && first < second && second < strstr(heard(), "[b]"));
}

static void an_idle_connection_is_kept_for_the_configured_time(void **state)
{
    (void)state;
    say(GET);
    hear("[]");
    pass(619);
    assert_int_equal(http_server_count(w.http), 1);
    pass(2);
    WAIT_FOR(w.closed);
}

/* --- streams ------------------------------------------------------------------------------------------------------ */

static void begin_stream(const char *request)
{
    unsigned before = w.requests;
    w.holds = true;
    say(request);
    WAIT_FOR(w.requests > before);
    http_exchange_begin(w.http, w.held, &(struct http_response){.status = 200, .keep = true});
}

static void write_piece(void)
{
    static const char piece[PIECE];
    http_exchange_write(w.http, w.held, slice_make(piece, sizeof(piece)), false);
}

/* Writes until the kernel takes no more. Returns the number of pieces. */
static size_t fill(void)
{
    size_t pieces = 0;
    w.reads = false;
    for (; !http_exchange_unsent(w.http, w.held); pieces++)
        write_piece();
    return pieces;
}

static void a_stream_comes_in_chunks_and_keeps_the_connection(void **state)
{
    (void)state;
    begin_stream(GET);
    hear("transfer-encoding: chunked\r\n");
    pass(3600);
    http_exchange_write(w.http, w.held, SLICE_LIT("seventeen letters"), false);
    http_exchange_write(w.http, w.held, SLICE_NONE, false);
    http_exchange_write(w.http, w.held, SLICE_NONE, true);
    hear("\r\n\r\n11\r\nseventeen letters\r\n0\r\n\r\n");
    assert_false(http_exchange_exists(w.http, w.held));
    w.holds = false;
    say(GET);
    hear("[]");
    assert_int_equal(w.gone, 0);
}

static void a_stream_has_no_chunks_for_an_old_client_and_no_body_for_head(void **state)
{
    static const char *const rows[][2] = {{"GET / HTTP/1.0\r\n\r\n", "\r\n\r\nabc"},
                                          {"HEAD / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n", "\r\n\r\n"}};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        begin_stream(rows[i][0]);
        http_exchange_write(w.http, w.held, SLICE_LIT("abc"), false);
        http_exchange_write(w.http, w.held, SLICE_NONE, true);
        WAIT_FOR(w.closed);
        assert_string_equal(strstr(heard(), "\r\n\r\n"), rows[i][1]);
        connect_again();
    }
}

static void the_writer_hears_when_the_client_leaves(void **state)
{
    (void)state;
    begin_stream(GET);
    hear("\r\n\r\n");
    connect_again();
    assert_int_equal(w.gone, 1);
    write_piece();
    http_exchange_write(w.http, w.held, SLICE_NONE, true);
    assert_int_equal(http_server_count(w.http), 1);
}

static void the_writer_hears_when_the_client_has_caught_up(void **state)
{
    (void)state;
    begin_stream(GET);
    hear("\r\n\r\n");
    buf_reset(&w.got);
    size_t pieces = fill();
    assert_true(w.messages.used > 0);
    w.reads = true;
    WAIT_FOR(w.drained);
    assert_int_equal(w.messages.used, 0);
    pieces += fill();
    http_exchange_write(w.http, w.held, SLICE_NONE, true);
    w.reads = true;
    size_t all = pieces * (PIECE + strlen("10000\r\n\r\n")) + strlen("0\r\n\r\n");
    WAIT_FOR(w.got.len >= all);
    assert_string_equal(heard() + all - 5, "0\r\n\r\n");
    assert_int_equal(w.drained, 1);
}

static void a_client_that_lets_too_much_wait_is_dropped(void **state)
{
    (void)state;
    begin_stream(GET);
    fill();
    for (int i = 0; i < 100; i++)
        write_piece();
    assert_in_range(http_exchange_unsent(w.http, w.held), UNSENT_MAX, UNSENT_MAX + 3 * PIECE);
    assert_int_equal(w.gone, 0);
    WAIT_FOR(w.gone);
    assert_int_equal(w.metrics.value[METRIC_LIMIT_BUFFERED], 1);
}

static void a_client_that_reads_nothing_is_dropped_in_time(void **state)
{
    (void)state;
    begin_stream(GET);
    fill();
    for (int i = 0; i < 8; i++)
        write_piece();
    pass(29);
    assert_int_equal(w.gone, 0);
    for (int i = 0; i < 20 && !w.gone; i++) /* What was on its way still counts as progress. */
        pass(31);
    assert_int_equal(w.gone, 1);
    assert_int_equal(w.metrics.value[METRIC_LIMIT_UNREAD], 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, stop)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_chunked_body_is_read_whole_or_byte_by_byte),
        TEST(a_doubtful_or_long_body_closes_the_connection),
        TEST(a_client_that_asks_is_told_to_continue),
        TEST(a_slow_body_times_out_though_it_trickles),
        TEST(a_head_may_be_as_large_as_with_bandit),
        TEST(a_large_head_counts_against_the_share_of_its_address),
        TEST(a_held_request_costs_one_recv_and_one_send),
        TEST(pipelined_requests_wait_for_the_answer_in_front),
        TEST(an_idle_connection_is_kept_for_the_configured_time),
        TEST(a_stream_comes_in_chunks_and_keeps_the_connection),
        TEST(a_stream_has_no_chunks_for_an_old_client_and_no_body_for_head),
        TEST(the_writer_hears_when_the_client_leaves),
        TEST(the_writer_hears_when_the_client_has_caught_up),
        TEST(a_client_that_lets_too_much_wait_is_dropped),
        TEST(a_client_that_reads_nothing_is_dropped_in_time),
    };
    return cmocka_run_group_tests_name("http_server", tests, NULL, NULL);
}
