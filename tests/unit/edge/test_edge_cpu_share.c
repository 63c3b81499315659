/*
 * test_edge_cpu_share.c: the shares of the CPU over real sockets (W-8100 to W-8105). The clock is held. It moves only
 * by a whole share for each message or request head that the edge takes in, so an address gets one of them in a turn.
 */
#include "edge_harness.h"

#include "codec/http/http_head.h"
#include "edge/topics/topics.h"
#include "system/tcp_bytes.h"
#include "test_certs.h"

#define BEAT "[null,\"hb\",\"phoenix\",\"heartbeat\",{}]"
#define BEAT_REPLY "[null,\"hb\",\"phoenix\",\"phx_reply\"," OK_REPLY "]"
#define HEALTH "GET /health HTTP/1.1\r\n" HOST "\r\n"
#define FOR(address) "X-Forwarded-For: " address "\r\n"

enum { CROWD = 8, PROXY = 1, COSTLY = 2, BYSTANDER = 3 }; /* the last three are the addresses 127.0.0.N */
#define START_US UINT64_C(1000000000)
#define MINUTE_US UINT64_C(60000000)

static struct rig rig;
static struct listener_config listener;
static uint64_t heads;

static uint64_t taken_in(void)
{
    return heads + rig.metrics.value[METRIC_CLIENT_FRAMES_IN];
}

uint64_t held_clock_us(void) __asm__("__wrap_clock_now_us");
uint64_t held_clock_us(void)
{
    return START_US + taken_in() * CPU_SHARE_US;
}

int real_parse(struct slice in, struct http_head *h, size_t *used, struct err *e) __asm__("__real_http_head_parse");
int counted_parse(struct slice in, struct http_head *h, size_t *used, struct err *e) __asm__("__wrap_http_head_parse");
int counted_parse(struct slice in, struct http_head *h, size_t *used, struct err *e)
{
    heads++;
    return real_parse(in, h, used, e);
}

/* The kernel's clock is not held, so only a test may say when the last bytes came. */
static uint64_t silent_us;

uint64_t tcp_silent_us(int fd)
{
    (void)fd;
    return silent_us;
}

/* Prepares the rig. The test may change it before rig_start(). */
static void prepare(void)
{
    static struct ip_range proxy;
    assert_int_equal(ip_range_parse(SLICE_LIT("127.0.0.1"), &proxy), BG_OK);
    rig_init(&rig);
    silent_us = UINT64_MAX;
    listener = (struct listener_config){.address = "127.0.0.1", .http2 = true};
    rig.options.listeners = &listener;
    rig.options.trusted = &proxy;
    rig.options.trusted_count = 1;
    rig.from = COSTLY;
}

static void start(void)
{
    prepare();
    rig_start(&rig);
}

static void close_all(const int *fds, int count)
{
    for (int i = 0; i < count; i++)
        close(fds[i]);
}

/* Sends the bytes, and returns when the edge's kernel has them all. The loop does not turn meanwhile. */
static void deliver(int fd, const void *bytes, size_t len)
{
    assert_int_equal(send(fd, bytes, len, MSG_NOSIGNAL), len);
    while (tcp_delivery(fd) != TCP_DELIVERED)
        usleep(100);
}

static void deliver_text(int fd, const char *text)
{
    deliver(fd, text, strlen(text));
}

static void deliver_frame(int fd, const char *text)
{
    uint8_t frame[512];
    deliver(fd, frame, frame_make(frame, 0x81, text, strlen(text)));
}

static void open_sockets(int fds[CROWD])
{
    for (int i = 0; i < CROWD; i++)
        fds[i] = ws_open(&rig, V2);
    rig_turn(&rig);
}

static void open_connections(int fds[CROWD])
{
    const uint64_t *accepted = &rig.metrics.value[METRIC_CLIENT_ACCEPTED];
    uint64_t before = *accepted;
    for (int i = 0; i < CROWD; i++)
        fds[i] = tcp_open(&rig);
    WAIT_FOR(&rig, *accepted == before + CROWD);
}

static int open_socket_by_proxy(const char *request)
{
    char answer[512];
    int fd = tcp_open(&rig);
    tcp_send(&rig, fd, request, strlen(request));
    http_read_head(&rig, fd, answer, sizeof(answer));
    assert_memory_equal(answer, "HTTP/1.1 101", 12);
    return fd;
}

/* Returns how many messages and heads the edge has taken in during one turn. */
static uint64_t one_turn(void)
{
    uint64_t before = taken_in();
    rig_turn(&rig);
    return taken_in() - before;
}

static void expect_ok(int fd)
{
    char answer[512];
    http_read_head(&rig, fd, answer, sizeof(answer));
    assert_non_null(strstr(answer, "HTTP/1.1 200 "));
}

/* epoll reports a socket of the last turn before all others, unless a turn has found that socket without an event. */
static void forget_last_events(void)
{
    rig_turn(&rig);
    rig_turn(&rig);
}

/* --- who waits ---------------------------------------------------------------------------------------------------- */

static void a_bystander_is_served_in_the_first_turn(void **state)
{
    int fds[CROWD];
    (void)state;
    start();
    open_sockets(fds);
    rig.from = BYSTANDER;
    int bystander = ws_open(&rig, V2);
    rig_turn(&rig);
    for (int i = 0; i < CROWD; i++)
        deliver_frame(fds[i], BEAT);
    deliver_frame(bystander, BEAT);
    uint64_t before = taken_in();
    assert_int_equal(one_turn(), 2);
    expect_text(&rig, bystander, BEAT_REPLY);
    while (taken_in() - before < CROWD + 1)
        assert_in_range(one_turn(), 0, 1);
    for (int i = 0; i < CROWD; i++)
        expect_text(&rig, fds[i], BEAT_REPLY);
    close_all(fds, CROWD);
    close(bystander);
    rig_stop(&rig);
}

static void requests_and_messages_of_an_address_have_one_share(void **state)
{
    int sockets[CROWD];
    int connections[CROWD];
    (void)state;
    start();
    open_sockets(sockets);
    open_connections(connections);
    for (int i = 0; i < CROWD; i++) {
        deliver_frame(sockets[i], BEAT);
        deliver_text(connections[i], HEALTH);
    }
    assert_int_equal(one_turn(), 1);
    for (int i = 0; i < CROWD; i++) {
        expect_text(&rig, sockets[i], BEAT_REPLY);
        expect_ok(connections[i]);
    }
    close_all(sockets, CROWD);
    close_all(connections, CROWD);
    rig_stop(&rig);
}

static void a_trusted_proxy_never_waits_but_its_websockets_count_for_their_clients(void **state)
{
    int fds[CROWD];
    (void)state;
    start();
    rig.from = PROXY;
    open_connections(fds);
    for (int i = 0; i < CROWD; i++)
        deliver_text(fds[i], HEALTH);
    assert_int_equal(one_turn(), CROWD);
    close_all(fds, CROWD);
    for (int i = 1; i < CROWD; i++)
        fds[i] = open_socket_by_proxy(GET_WS("?" V2, HOST UPGRADE FOR("192.0.2.1")));
    fds[0] = open_socket_by_proxy(GET_WS("?" V2, HOST UPGRADE FOR("192.0.2.2")));
    rig_turn(&rig);
    for (int i = CROWD - 1; i >= 0; i--)
        deliver_frame(fds[i], BEAT);
    assert_int_equal(one_turn(), 2);
    close_all(fds, CROWD);
    rig_stop(&rig);
}

/* The bytes are no hello, so the count of failed handshakes shows when the edge looks at them. */
static void a_hello_behind_a_proxy_header_waits_for_the_share_of_its_client(void **state)
{
    struct test_certs certs;
    struct err e;
    int fds[CROWD];
    (void)state;
    certs_make(&certs);
    const struct tls_options o = {.certificate = certs_path(&certs, "gw.crt"), .key = certs_path(&certs, "gw.key")};
    struct tls_context *tls = tls_context_new(&o, &e);
    prepare();
    struct listener_config ports[] = {{.address = "127.0.0.1"},
                                      {.address = "127.0.0.1", .tls = tls, .proxy_protocol = true}};
    rig.options.listeners = ports;
    rig.options.listeners_count = 2;
    rig_start(&rig);
    open_sockets(fds);
    rig.from = PROXY;
    rig.listener = 1;
    int proxied = tcp_open(&rig);
    WAIT_FOR(&rig, edge_connections(rig.edge) == CROWD + 1);
    for (int i = 0; i < CROWD; i++)
        deliver_frame(fds[i], BEAT);
    deliver_text(proxied, "PROXY TCP4 127.0.0.2 127.0.0.1 5 6\r\nthis is no hello");
    uint64_t before = taken_in();
    WAIT_FOR(&rig, rig.metrics.value[METRIC_TLS_REFUSED] == 1);
    assert_int_equal(taken_in() - before, CROWD);
    close_all(fds, CROWD);
    close(proxied);
    rig_stop(&rig);
    tls_context_free(tls);
    certs_remove(&certs);
}

/* --- what a wait must not cost ------------------------------------------------------------------------------------ */

/* Lets each turn last a minute, which is longer than the timeouts in question. */
static void serve_slowly(uint64_t until_taken_in)
{
    for (int turns = 0; taken_in() < until_taken_in; turns++) {
        assert_in_range(turns, 0, 4 * CROWD);
        rig_turn(&rig);
        rig.skew_us += MINUTE_US;
    }
}

static void turn_until_timers_have_run(void)
{
    do {
        rig.skew_us++;
        rig_turn(&rig);
    } while (timers_next(&rig.timers) <= rig.timers.now_us + 1);
}

static void a_wait_does_not_count_against_the_time_for_a_request(void **state)
{
    int fds[CROWD];
    (void)state;
    start();
    open_connections(fds);
    for (int i = 0; i < CROWD; i++)
        deliver_text(fds[i], HEALTH);
    serve_slowly(taken_in() + CROWD);
    for (int i = 0; i < CROWD; i++)
        expect_ok(fds[i]);
    close_all(fds, CROWD);
    rig_stop(&rig);
}

static void after_its_wait_a_slow_client_has_only_the_rest_of_its_time(void **state)
{
    int fds[CROWD];
    (void)state;
    start();
    open_connections(fds);
    for (int i = 0; i < CROWD; i++)
        deliver_text(fds[i], i < CROWD - 1 ? HEALTH : "GET /health HTTP/1.1\r\n");
    serve_slowly(taken_in() + CROWD);
    rig.skew_us -= MINUTE_US; /* The edge has not seen the last minute yet. */
    const uint64_t *timeouts = &rig.metrics.value[limit_rows[LIMIT_SLOW_HEAD].counter];
    rig.skew_us += rig.limits.value[LIMIT_HANDSHAKE] * UINT64_C(900);
    turn_until_timers_have_run();
    assert_int_equal(*timeouts, 0);
    rig.skew_us += rig.limits.value[LIMIT_HANDSHAKE] * UINT64_C(200);
    turn_until_timers_have_run();
    assert_int_equal(*timeouts, 1);
    close_all(fds, CROWD);
    rig_stop(&rig);
}

/* Lets the bytes lie unread for a minute, as other addresses can by making a turn long. */
static void deliver_in_long_turn(int fd, const char *text)
{
    deliver_text(fd, text);
    rig.skew_us += MINUTE_US;
    silent_us = MINUTE_US;
    rig_turn(&rig);
    turn_until_timers_have_run();
}

static void a_long_turn_does_not_count_against_the_time_for_a_request(void **state)
{
    const uint64_t *timeouts = &rig.metrics.value[limit_rows[LIMIT_HANDSHAKE].counter];
    (void)state;
    start();
    int prompt = tcp_open(&rig), silent = tcp_open(&rig);
    rig.from = BYSTANDER; /* With one address, whichever is read second would also wait for its share. */
    int slow = tcp_open(&rig);
    WAIT_FOR(&rig, rig.metrics.value[METRIC_CLIENT_ACCEPTED] == 3);
    deliver_text(slow, "GET /health HTTP/1.1\r\n");
    deliver_in_long_turn(prompt, "GET /health HTTP/1.1\r\n");
    assert_int_equal(*timeouts, 1);
    deliver_in_long_turn(prompt, HOST "\r\n");
    expect_ok(prompt);
    assert_int_equal(*timeouts, 2);
    close(prompt);
    close(slow);
    close(silent);
    rig_stop(&rig);
}

static void a_wait_does_not_count_against_the_time_of_an_http2_stream(void **state)
{
    static const char begun[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
                                "\0\0\0\4\0\0\0\0\0"          /* SETTINGS */
                                "\0\0\2\1\1\0\0\0\1\x82\x86"; /* HEADERS, to be continued: GET, http */
    static const char rest[] = "\0\0\x0c\x09\4\0\0\0\1\4\7/health\1\1x";
    enum { HEADERS = 1, RST_STREAM = 3, GOAWAY = 7 };
    uint8_t frame[9 + 256];
    int fds[CROWD];
    (void)state;
    start();
    open_sockets(fds);
    int fd = tcp_open(&rig);
    deliver(fd, begun, sizeof(begun) - 1);
    assert_true(tcp_recv(&rig, fd, frame, 9) && tcp_recv(&rig, fd, frame + 9, frame[2]));
    forget_last_events();
    for (int i = 0; i < CROWD; i++)
        deliver_frame(fds[i], BEAT);
    deliver(fd, rest, sizeof(rest) - 1);
    serve_slowly(taken_in() + CROWD);
    do
        assert_true(tcp_recv(&rig, fd, frame, 9) && tcp_recv(&rig, fd, frame + 9, frame[2]));
    while (frame[3] != HEADERS && frame[3] != RST_STREAM && frame[3] != GOAWAY);
    assert_int_equal(frame[3], HEADERS);
    close_all(fds, CROWD);
    close(fd);
    rig_stop(&rig);
}

static void a_socket_whose_heartbeat_waits_is_not_silent(void **state)
{
    int fds[CROWD];
    (void)state;
    prepare();
    rig.socket.timeout_ms = 1000;
    rig_start(&rig);
    open_sockets(fds);
    for (int i = 0; i < CROWD; i++)
        deliver_frame(fds[i], BEAT);
    serve_slowly(taken_in() + CROWD);
    for (int i = 0; i < CROWD; i++)
        expect_text(&rig, fds[i], BEAT_REPLY);
    close_all(fds, CROWD);
    rig_stop(&rig);
}

static void the_last_message_of_a_client_that_leaves_during_its_wait_is_served(void **state)
{
    enum { LEAVING = 80 }; /* enough for a crowd that leaves (W-013) */
    int fds[LEAVING];
    (void)state;
    start();
    for (int i = 0; i < LEAVING; i++)
        fds[i] = ws_open(&rig, V2);
    rig_turn(&rig);
    for (int i = 0; i < LEAVING; i++) {
        deliver_frame(fds[i], BEAT);
        shutdown(fds[i], SHUT_WR);
    }
    while (edge_connections(rig.edge))
        assert_in_range(one_turn(), 0, 2);
    assert_int_equal(rig.metrics.value[METRIC_CLIENT_FRAMES_IN], LEAVING);
    close_all(fds, LEAVING);
    rig_stop(&rig);
}

static void reset(int fd)
{
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1}, sizeof(struct linger)), 0);
    close(fd);
}

static void what_a_client_has_sent_before_its_reset_is_served(void **state)
{
    enum { LEAVING = 80 };
    int fds[LEAVING];
    (void)state;
    start();
    for (int i = 0; i < LEAVING; i++)
        fds[i] = ws_open(&rig, V2);
    rig_turn(&rig);
    for (int i = 0; i < LEAVING; i++) {
        deliver_frame(fds[i], BEAT);
        reset(fds[i]);
    }
    while (edge_connections(rig.edge))
        assert_in_range(one_turn(), 0, 2);
    assert_int_equal(rig.metrics.value[METRIC_CLIENT_FRAMES_IN], LEAVING);
    rig_stop(&rig);
}

/* The input takes several turns, so the first replies are written, and draw a reset, while most of it is unread. */
static void a_reply_that_cannot_be_written_discards_no_input(void **state)
{
    enum { BEATS = 400 };
    static uint8_t frames[BEATS * 64];
    size_t len = 0;
    (void)state;
    start();
    int fd = ws_open(&rig, V2);
    rig_turn(&rig);
    for (int i = 0; i < BEATS; i++)
        len += frame_make(frames + len, 0x81, BEAT, strlen(BEAT));
    deliver(fd, frames, len);
    close(fd);
    WAIT_FOR(&rig, edge_connections(rig.edge) == 0);
    assert_int_equal(rig.metrics.value[METRIC_CLIENT_FRAMES_IN], BEATS);
    rig_stop(&rig);
}

/* What the gateway writes to clients that have left, before it has read all their messages (W-015). */
enum last_output { OUTPUT_BROADCASTS, OUTPUT_PONG, OUTPUT_REMAINDER, LAST_OUTPUTS };

static void broadcast_bytes(size_t bytes)
{
    static char payload[1024 * 1024];
    memset(payload, '1', bytes);
    (void)topics_broadcast(edge_topics(rig.edge), SLICE_LIT("room:a"), SLICE_LIT("msg"), slice_make(payload, bytes),
                           false);
}

/* Broadcasts until the kernel takes no more for the clients, so that the gateway holds the rest of a write. */
static void fill_queues(void)
{
    while (rig.metrics.value[METRIC_CLIENT_BUFFERED_BYTES] < 512 * 1024) {
        broadcast_bytes(60000);
        forget_last_events();
    }
}

static int open_member(bool compresses)
{
    const int fd = open_socket_by_proxy(
        compresses ? GET_WS("?" V2, HOST UPGRADE "Sec-WebSocket-Extensions: permessage-deflate\r\n")
                   : GET_WS("?" V2, HOST UPGRADE));
    join_as(&rig, fd, "room:a", "1", OK_REPLY);
    return fd;
}

static void leave_with_messages(enum last_output output, bool resets, bool compresses)
{
    enum { BEATS = 200 }; /* more than are read in one turn */
    uint8_t frames[BEATS * 64];
    int fds[CROWD];
    size_t len = output == OUTPUT_PONG ? frame_make(frames, 0x89, "", 0) : 0;
    for (int i = 0; i < BEATS; i++)
        len += frame_make(frames + len, 0x81, BEAT, strlen(BEAT));
    prepare();
    rig.channels[0].broadcasts = true;
    rig.socket.compress = compresses;
    rig_start(&rig);
    for (int i = 0; i < CROWD; i++)
        fds[i] = open_member(compresses);
    if (output == OUTPUT_REMAINDER)
        fill_queues();
    forget_last_events();
    const uint64_t before = taken_in();
    for (int i = 0; i < CROWD; i++)
        deliver(fds[i], frames, len);
    forget_last_events(); /* Most of them now wait, and are not watched. */
    for (int i = 0; i < CROWD; i++)
        resets ? reset(fds[i]) : (void)close(fds[i]);
    while (edge_connections(rig.edge)) {
        if (output != OUTPUT_PONG)
            broadcast_bytes(1);
        rig_turn(&rig);
    }
    if (taken_in() - before != CROWD * BEATS)
        fail_msg("output %d, resets %d, compresses %d: %d of %d messages were taken", output, resets, compresses,
                 (int)(taken_in() - before), CROWD * BEATS);
    rig_stop(&rig);
}

static void no_write_to_a_client_that_has_left_discards_its_input(void **state)
{
    (void)state;
    for (enum last_output output = 0; output < LAST_OUTPUTS; output++)
        for (int way = 0; way < (output == OUTPUT_REMAINDER ? 2 : 4); way++)
            leave_with_messages(output, way % 2, way / 2);
}

static void a_request_that_came_before_a_reset_is_served(void **state)
{
    int fds[CROWD];
    (void)state;
    start();
    open_connections(fds);
    uint64_t before = heads;
    for (int i = 0; i < CROWD; i++) {
        deliver_text(fds[i], HEALTH);
        reset(fds[i]);
    }
    while (edge_connections(rig.edge))
        assert_in_range(one_turn(), 0, 2);
    assert_int_equal(heads - before, CROWD);
    rig_stop(&rig);
}

static void a_wait_does_not_count_against_the_time_for_a_message(void **state)
{
    uint8_t frame[512];
    int fds[CROWD];
    (void)state;
    start();
    open_sockets(fds);
    deliver(fds[CROWD - 1], frame, frame_make(frame, 0x01, BEAT, strlen(BEAT)));
    forget_last_events();
    for (int i = 0; i < CROWD - 1; i++)
        deliver_frame(fds[i], BEAT);
    deliver(fds[CROWD - 1], frame, frame_make(frame, 0x80, " ", 1));
    serve_slowly(taken_in() + CROWD);
    expect_text(&rig, fds[CROWD - 1], BEAT_REPLY);
    close_all(fds, CROWD);
    rig_stop(&rig);
}

static void note_done(void *is_done)
{
    *(bool *)is_done = true;
}

static void begin_stop(bool *is_done)
{
    const struct edge_stop stop = {.timeout_ms = 3600000, .stall_ms = 1000, .http_stall_ms = 1000};
    edge_begin_stop(rig.edge, &stop);
    edge_drain(rig.edge, 1000, 1, 0, note_done, is_done);
}

static void a_stop_answers_what_waits_before_it_closes(void **state)
{
    int sockets[CROWD];
    int connections[CROWD];
    bool is_done = false;
    (void)state;
    start();
    open_sockets(sockets);
    open_connections(connections);
    for (int i = 0; i < CROWD; i++)
        deliver_frame(sockets[i], BEAT);
    for (int i = 0; i < CROWD; i++)
        deliver_text(connections[i], HEALTH);
    uint64_t all = taken_in() + UINT64_C(2) * CROWD;
    rig_turn(&rig);
    begin_stop(&is_done);
    serve_slowly(all);
    for (int i = 0; i < CROWD; i++) {
        expect_text(&rig, sockets[i], BEAT_REPLY);
        expect_ok(connections[i]);
    }
    close_all(sockets, CROWD);
    close_all(connections, CROWD);
    rig.skew_us += MINUTE_US;
    for (int turns = 0; !is_done; turns++, rig.skew_us += MINUTE_US) {
        assert_in_range(turns, 0, 100);
        rig_turn(&rig);
    }
    rig_stop(&rig);
}

static void a_stop_takes_the_waiting_message_of_a_polling_client(void **state)
{
    char text[1024];
    int fds[CROWD];
    bool is_done = false;
    (void)state;
    prepare();
    rig.socket.poll_ms = 3600000;
    rig_start(&rig);
    char answer[1024];
    http_exchange(&rig, "GET /socket/longpoll?" V2 " HTTP/1.1\r\n" HOST "Connection: close\r\n\r\n", answer,
                  sizeof(answer));
    const char *token = strstr(answer, "\"token\":\"") + strlen("\"token\":\"");
    (void)snprintf(text, sizeof(text),
                   "POST /socket/longpoll?" V2 "&token=%.*s HTTP/1.1\r\n" HOST
                   "Content-Type: application/x-ndjson\r\nContent-Length: %zu\r\n\r\n" BEAT,
                   (int)strcspn(token, "\""), token, strlen(BEAT));
    open_connections(fds);
    for (int i = 0; i < CROWD; i++)
        deliver_text(fds[i], i < CROWD - 1 ? HEALTH : text);
    uint64_t all_heads = heads + CROWD;
    rig_turn(&rig);
    begin_stop(&is_done);
    for (int turns = 0; heads < all_heads; turns++, rig.skew_us += MINUTE_US) {
        assert_in_range(turns, 0, 4 * CROWD);
        rig_turn(&rig);
    }
    assert_int_equal(rig.metrics.value[METRIC_CLIENT_FRAMES_IN], 1);
    close_all(fds, CROWD);
    rig_stop(&rig);
}

static void sockets_that_keep_sending_do_not_hold_a_stop(void **state)
{
    uint8_t frame[512];
    const size_t len = frame_make(frame, 0x81, BEAT, strlen(BEAT));
    int fds[CROWD];
    bool is_done = false;
    (void)state;
    start();
    open_sockets(fds);
    for (int turns = 0; !is_done; turns++, rig.skew_us += 100000) {
        assert_in_range(turns, 0, 100);
        for (int i = 0; i < CROWD; i++)
            tcp_send(&rig, fds[i], frame, len);
        rig_turn(&rig);
        if (turns == 2)
            begin_stop(&is_done);
    }
    close_all(fds, CROWD);
    rig_stop(&rig);
}

static void a_full_gateway_does_not_take_a_waiting_connection_for_idle(void **state)
{
    static const char preflight[] =
        "OPTIONS /socket/longpoll?" V2 " HTTP/1.1\r\n" HOST "\r\n"; /* /health would close. */
    int fds[CROWD];
    (void)state;
    prepare();
    rig.socket.poll_ms = 10000;
    rig.limits.value[LIMIT_CONNECTIONS] = CROWD;
    rig_start(&rig);
    open_connections(fds);
    for (int i = 0; i < CROWD; i++) {
        deliver_text(fds[i], preflight);
        expect_ok(fds[i]);
    }
    forget_last_events();
    for (int i = CROWD - 1; i >= 0; i--)
        deliver_text(fds[i], preflight);
    rig_turn(&rig);
    rig.from = BYSTANDER;
    int newcomer = tcp_open(&rig);
    for (int i = 0; i < CROWD; i++)
        expect_ok(fds[i]);
    close_all(fds, CROWD);
    close(newcomer);
    rig_stop(&rig);
}

/* The edge accepts faster than one address is served, so what the kernel's queue would hold waits here. */
static void a_storm_from_one_address_neither_overflows_nor_holds_up_its_open_sockets(void **state)
{
    enum { STORM = 3 * CPU_SHARE_NEWCOMERS };
    int fds[STORM];
    (void)state;
    prepare();
    rig.limits.value[LIMIT_PENDING] = 2 * CROWD;
    rig.limits.value[LIMIT_ADDRESS_CONNECTS] = 10 * STORM;
    limit_ready(&rig.limits);
    rig_start(&rig);
    int open = ws_open(&rig, V2);
    for (int i = 0; i < STORM; i++) {
        fds[i] = tcp_open(&rig);
        deliver_text(fds[i], HEALTH);
        if (i % CROWD == CROWD - 1)
            rig_turn(&rig);
    }
    rig_turn(&rig);
    uint64_t heads_before = heads;
    deliver_frame(open, BEAT);
    WAIT_FOR(&rig, rig.metrics.value[METRIC_CLIENT_FRAMES_IN] == 1);
    assert_in_range(heads - heads_before, 0, CPU_SHARE_NEWCOMERS);
    for (int i = 0; i < STORM; i++)
        expect_ok(fds[i]);
    close_all(fds, STORM);
    close(open);
    rig_stop(&rig);
}

/* --- the rate of connects ----------------------------------------------------------------------------------------- */

static void refuse_connects(uint8_t from, const char *request)
{
    enum { RATE = 10 };
    char answer[512];
    prepare();
    rig.from = from;
    rig.frozen_us = START_US;
    rig.limits.value[LIMIT_CONNECTS] = RATE;
    rig.limits.value[LIMIT_ADDRESS_CONNECTIONS] = 1;
    limit_ready(&rig.limits);
    rig_start(&rig);
    int admitted = open_socket_by_proxy(request);
    for (int i = 0; i < 10 * RATE; i++) {
        http_exchange(&rig, request, answer, sizeof(answer));
        assert_memory_equal(answer, "HTTP/1.1 429", 12);
        assert_int_equal(rig.metrics.value[limit_rows[LIMIT_CONNECTS].counter], 0);
    }
    close(admitted);
    rig_stop(&rig);
}

static void refused_connects_do_not_use_up_the_rate_of_all(void **state)
{
    (void)state;
    refuse_connects(COSTLY, GET_WS("?" V2, HOST UPGRADE));
    refuse_connects(PROXY, GET_WS("?" V2, HOST UPGRADE FOR("192.0.2.1")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_bystander_is_served_in_the_first_turn),
        cmocka_unit_test(requests_and_messages_of_an_address_have_one_share),
        cmocka_unit_test(a_trusted_proxy_never_waits_but_its_websockets_count_for_their_clients),
        cmocka_unit_test(a_hello_behind_a_proxy_header_waits_for_the_share_of_its_client),
        cmocka_unit_test(a_wait_does_not_count_against_the_time_for_a_request),
        cmocka_unit_test(after_its_wait_a_slow_client_has_only_the_rest_of_its_time),
        cmocka_unit_test(a_long_turn_does_not_count_against_the_time_for_a_request),
        cmocka_unit_test(a_wait_does_not_count_against_the_time_of_an_http2_stream),
        cmocka_unit_test(a_socket_whose_heartbeat_waits_is_not_silent),
        cmocka_unit_test(the_last_message_of_a_client_that_leaves_during_its_wait_is_served),
        cmocka_unit_test(what_a_client_has_sent_before_its_reset_is_served),
        cmocka_unit_test(a_reply_that_cannot_be_written_discards_no_input),
        cmocka_unit_test(no_write_to_a_client_that_has_left_discards_its_input),
        cmocka_unit_test(a_request_that_came_before_a_reset_is_served),
        cmocka_unit_test(a_wait_does_not_count_against_the_time_for_a_message),
        cmocka_unit_test(a_stop_answers_what_waits_before_it_closes),
        cmocka_unit_test(a_stop_takes_the_waiting_message_of_a_polling_client),
        cmocka_unit_test(sockets_that_keep_sending_do_not_hold_a_stop),
        cmocka_unit_test(a_full_gateway_does_not_take_a_waiting_connection_for_idle),
        cmocka_unit_test(a_storm_from_one_address_neither_overflows_nor_holds_up_its_open_sockets),
        cmocka_unit_test(refused_connects_do_not_use_up_the_rate_of_all),
    };
    return RUN_WITH_BOTH_READERS("edge_cpu_share", tests);
}
