/* test_ws_readers.c: libwebsockets and ws_reader.c get the same frames, cut at every place, and must come to the same
 * outcome. They may differ only as P-077 says. SEED=7 runs one sequence. */
#include "unit.h"

#include <sys/socket.h>

#include "base/log.h"
#include "net/ws_server.h"
#include "system/tcp_bytes.h"

enum { SEEDS = 150, MESSAGE_MAX = 70000, CUT_EVERYWHERE = 400, UNREAD_US = 5000000, FIN = 0x80 };
enum flaw { NO_FLAW, UNMASKED, LONG_LENGTH };

static struct {
    uv_loop_t loop;
    struct timers timers;
    struct metrics metrics;
    struct client_limits limits;
    struct transports transports;
    struct conns conns;
    struct ws_server *ws;
    struct deflater *deflater;
    struct transport *t;
    struct buf *told;
    unsigned seed;
    int leaver;  /* a client's socket that is closed at the first message; 0: none */
    bool pauses; /* a pause after each message until the next turn, as for a hosted socket with a full window */
} w;

struct reading {
    struct buf told; /* what the socket has been told */
    struct buf sent; /* what the client has got, from the 101 on */
};

static void on_message(struct phoenix_socket *s, bool binary, struct slice message)
{
    (void)s;
    buf_printf(w.told, "%s %zu ", binary ? "binary" : "text", message.len);
    buf_add_slice(w.told, message);
    transport_pause(w.t, w.pauses);
    if (w.leaver)
        close(w.leaver);
    w.leaver = 0;
}

static void on_pong(struct phoenix_socket *s, struct slice payload)
{
    (void)s;
    buf_printf(w.told, "pong %zu ", payload.len);
    buf_add_slice(w.told, payload);
}

static void on_ended(struct phoenix_socket *s)
{
    (void)s;
    buf_printf(w.told, "ended %d", w.t->end);
}

static void on_release(struct phoenix_socket *s)
{
    (void)s;
    w.t = NULL;
}

static int start(void **state)
{
    struct err e;
    (void)state;
    log_set_level(LOG_ERROR);
    uv_loop_init(&w.loop);
    timers_init(&w.timers, 1000000);
    limit_init(&w.limits, &w.metrics);
    conns_init(&w.conns, &w.loop, &w.timers, &w.limits, NULL);
    const struct transport_options o = {
        .timers = &w.timers,
        .metrics = &w.metrics,
        .limits = &w.limits,
        .max_buffered_bytes = 1 << 20,
        .max_held_bytes = 1 << 26,
        .max_unread_us = UNREAD_US,
        .handlers = {.message = on_message, .pong = on_pong, .ended = on_ended, .release = on_release},
    };
    transports_init(&w.transports, &o);
    const struct ws_options ws = {.loop = &w.loop, .cpu_shares = &w.conns.cpu_shares, .transports = &w.transports};
    w.ws = ws_server_new(&ws, &e);
    w.deflater = deflater_new();
    return !w.ws || !w.deflater;
}

static int stop(void **state)
{
    (void)state;
    deflater_free(w.deflater);
    ws_server_free(w.ws);
    conns_fini(&w.conns);
    transports_fini(&w.transports);
    timers_fini(&w.timers);
    uv_run(&w.loop, UV_RUN_DEFAULT);
    return uv_loop_close(&w.loop);
}

static void turn(int fd, struct buf *sent)
{
    char bytes[4096];
    if (w.t)
        transport_pause(w.t, false);
    uv_run(&w.loop, UV_RUN_NOWAIT);
    timers_run(&w.timers, w.timers.now_us + 1, 0);
    cpu_shares_end_turn(&w.conns.cpu_shares);
    transports_flush(&w.transports);
    for (ssize_t n; (n = recv(fd, bytes, sizeof(bytes), 0)) > 0;)
        buf_add(sent, bytes, (size_t)n);
}

/* The client gets fd[1]. Input that has come with the request takes it to the own reader. */
static void open_client(bool own, bool compress, int fd[2], struct buf *told)
{
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fd), 0);
    struct conn *conn = conn_new(&w.conns, fd[0], &(struct client_source){0});
    w.told = told;
    w.t = ws_new(w.ws, &(struct ws_client){.max_message_bytes = MESSAGE_MAX, .deflate = compress});
    assert_always(conn && w.t);
    if (own)
        buf_puts(&conn->in, "\x8a\x80mask");
    assert_int_equal(ws_adopt(w.ws, w.t, conn, SLICE_LIT("AAAAAAAAAAAAAAAAAAAAAA=="), SLICE_LIT("X: y\r\n")), BG_OK);
}

/* Sends the stream in two parts, and ends it. */
static struct reading run(bool own, bool compress, struct slice stream, size_t cut)
{
    struct reading o = {0};
    int fd[2];
    open_client(own, compress, fd, &o.told);
    for (size_t at = 0; at < stream.len && w.t; turn(fd[1], &o.sent)) {
        ssize_t n = send(fd[1], stream.ptr + at, (at < cut ? cut : stream.len) - at, MSG_NOSIGNAL);
        at += n > 0 ? (size_t)n : 0;
    }
    for (int quiet = 0; w.t && quiet < 2; turn(fd[1], &o.sent))
        quiet = tcp_unread_bytes(fd[0]) ? 0 : quiet + 1;
    shutdown(fd[1], SHUT_WR);
    for (int turns = 0; w.t; turn(fd[1], &o.sent))
        assert_true(++turns < 10000);
    close(fd[1]);
    return o;
}

static bool agree(struct reading a, const struct reading *b)
{
    bool same = slice_eq(buf_slice(&a.told), buf_slice(&b->told)) && slice_eq(buf_slice(&a.sent), buf_slice(&b->sent));
    if (!same)
        print_error("told %zu bytes, sent ...%08x; wanted %zu and ...%08x\n", a.told.len,
                    get_be32(a.sent.data + a.sent.len - 4), b->told.len, get_be32(b->sent.data + b->sent.len - 4));
    buf_fini(&a.told);
    buf_fini(&a.sent);
    return same;
}

/* --- sequences ---------------------------------------------------------------------------------------------------- */

static unsigned below(unsigned n)
{
    return (unsigned)rand_r(&w.seed) % n;
}

/* Masks are often made of bytes that headers have. */
static void put_frame(struct buf *out, unsigned first, struct slice payload, enum flaw flaw)
{
    uint8_t head[10] = {(uint8_t)first}, mask[4] = {0};
    size_t size = payload.len > UINT16_MAX ? 10 : payload.len > 125 || flaw == LONG_LENGTH ? 4 : 2;
    head[1] = (uint8_t)((flaw == UNMASKED ? 0 : 0x80) | (size == 2 ? payload.len : size == 4 ? 126 : 127));
    put_be64(head + 2, size == 4 ? (uint64_t)payload.len << 48 : payload.len);
    buf_add(out, head, size);
    for (size_t i = 0; i < 4 && flaw != UNMASKED; i++) {
        mask[i] = below(2) ? (uint8_t)(i % 2 ? payload.len : first) : (uint8_t)below(256);
        buf_putc(out, mask[i]);
    }
    for (size_t i = 0; i < payload.len; i++)
        buf_putc(out, (uint8_t)payload.ptr[i] ^ mask[i % 4]);
}

static struct slice some_text(size_t len)
{
    static char text[MESSAGE_MAX + 1];
    for (size_t i = 0; i < len; i++)
        text[i] = (char)('a' + below(4));
    return slice_make(text, len);
}

/* A sequence has one ping at most, since libwebsockets answers only the first of a read. */
static void put_control(struct buf *out, bool *pinged)
{
    static const unsigned sizes[] = {0, 1, 5, 125};
    bool ping = !*pinged && below(2);
    *pinged = *pinged || ping;
    put_frame(out, FIN | (ping ? FRAME_PING : FRAME_PONG), some_text(sizes[below(ARRAY_SIZE(sizes))]), NO_FLAW);
}

static void put_message(struct buf *out, bool compress, bool *pinged)
{
    static const unsigned edges[] = {0, 125, 126, 127, 1008, 65535, 65536, MESSAGE_MAX, MESSAGE_MAX + 1};
    struct slice text = some_text(below(8) ? below(40) : edges[below(ARRAY_SIZE(edges))]);
    struct buf body = {0};
    unsigned first = (below(2) ? FRAME_TEXT : FRAME_BINARY) | (compress && below(3) ? 0x40 : 0);
    if (first & 0x40)
        deflater_put(w.deflater, &body, text, true);
    else
        buf_add_slice(&body, text);
    struct slice rest = body.len ? buf_slice(&body) : SLICE_LIT("");
    for (unsigned more = below(2) ? 0 : below(4); more; more--, first = FRAME_CONTINUATION) {
        size_t len = below((unsigned)rest.len + 1);
        put_frame(out, first, slice_make(rest.ptr, len), NO_FLAW);
        rest = slice_make(rest.ptr + len, rest.len - len);
        if (!below(3))
            put_control(out, pinged);
    }
    put_frame(out, FIN | first, rest, NO_FLAW);
    buf_fini(&body);
}

/* The end is a close of any kind, any first byte, a control frame that is too long, or nothing. */
static void put_end(struct buf *out)
{
    static const unsigned codes[] = {0, 999, 1000, 1001, 1002, 1004, 1006, 1011, 1012, 1016, 2999, 3000, 4999, 5000};
    uint8_t body[] = {0, 0, 'o', below(4) ? 'k' : 0xff};
    unsigned kind = below(6), first = below(256);
    put_be16(body, (uint16_t)codes[below(ARRAY_SIZE(codes))]);
    if (kind < 2)
        put_frame(out, FIN | FRAME_CLOSE, slice_make(body, below(sizeof(body) + 1)), NO_FLAW);
    else if (kind < 4 && (first & 0x8f) != (FIN | FRAME_PING))
        put_frame(out, below(2) ? first : first & 0x8f, some_text(1 + below(5)), NO_FLAW);
    else if (kind == 4)
        put_frame(out, FIN | (FRAME_CLOSE + below(3)), some_text(126), NO_FLAW);
}

static const char *buf_text(struct buf *b)
{
    buf_putc(b, 0);
    b->len--;
    return (const char *)b->data;
}

/* libwebsockets forgets a ping when the same read brings the close. So a pong in front of a close frame is left out. */
static void drop_pong(struct buf *sent)
{
    uint8_t *frames = (uint8_t *)strstr(buf_text(sent), "\r\n\r\n") + 4;
    size_t left = sent->len - (size_t)(frames - sent->data),
           len = left && frames[0] == (FIN | FRAME_PONG) ? 2U + frames[1] : 0;
    if (len && len < left) {
        memmove(frames, frames + len, left - len);
        sent->len -= len;
    }
}

static struct reading compared(bool own, bool compress, struct slice stream, size_t cut)
{
    struct reading o = run(own, compress, stream, cut);
    drop_pong(&o.sent);
    return o;
}

/* Returns whether a message has arrived. A long stream is cut at every place of its two ends, and at some between. */
static bool check_sequence(unsigned seed)
{
    struct buf stream = {0};
    bool pinged = false, compress = seed % 3 == 0;
    w.seed = seed;
    for (unsigned n = below(4); n; n--)
        below(4) ? put_message(&stream, compress, &pinged) : put_control(&stream, &pinged);
    put_end(&stream);
    struct reading wanted = compared(false, compress, buf_slice(&stream), 0);
    for (size_t cut = 0; cut < stream.len;) {
        for (int own = 0; own < 2; own++)
            if (!agree(compared(own, compress, buf_slice(&stream), cut), &wanted))
                fail_msg("SEED=%u, cut at %zu of %zu: %s differs", seed, cut, stream.len,
                         own ? "the own reader" : "lws");
        bool skips = stream.len > CUT_EVERYWHERE && cut > 20 && cut + 20 < stream.len;
        cut += skips ? 1 + below((unsigned)(stream.len - cut - 20)) : 1;
    }
    bool arrived = wanted.told.data[0] != 'e';
    buf_fini(&wanted.told);
    buf_fini(&wanted.sent);
    buf_fini(&stream);
    return arrived;
}

static void both_readers_come_to_the_same_outcome(void **state)
{
    const char *one = getenv("SEED");
    unsigned arrived = 0;
    (void)state;
    for (unsigned seed = 1; seed <= (one ? 1 : SEEDS); seed++)
        arrived += check_sequence(one ? (unsigned)strtoul(one, NULL, 10) : seed);
    assert_true(one || arrived > SEEDS / 2);
}

/* Chance leaves some of these out. */
static void both_agree_on_every_first_byte_in_and_between_messages(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 4 * 256; i++) {
        unsigned first = i % 256;
        bool in_message = i & 256, compress = i & 512;
        struct buf stream = {0};
        if (compress && (first & 0xcf) == (FIN | 0x40 | FRAME_PING))
            continue;
        if (in_message)
            put_frame(&stream, FRAME_TEXT, SLICE_LIT("a"), NO_FLAW);
        put_frame(&stream, first, SLICE_LIT("\x03\xe8"), NO_FLAW);
        struct reading wanted = run(false, compress, buf_slice(&stream), 0);
        if (!agree(run(true, compress, buf_slice(&stream), 0), &wanted))
            fail_msg("they differ on %#x, in_message=%d, compress=%d", first, in_message, compress);
        buf_fini(&wanted.told);
        buf_fini(&wanted.sent);
        buf_fini(&stream);
    }
}

static void a_client_that_is_paused_loses_nothing_before_its_end(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 4; i++) {
        struct buf stream = {0};
        bool compress = i & 1;
        for (unsigned n = 0; n < 500; n++)
            put_frame(&stream, FIN | FRAME_TEXT, some_text(n % 100 ? below(200) : 66000), NO_FLAW);
        if (i & 2)
            put_frame(&stream, FIN | FRAME_CLOSE, SLICE_LIT(""), NO_FLAW);
        struct reading wanted = run(false, compress, buf_slice(&stream), 0);
        assert_true(wanted.told.len > 5 * 66000);
        w.pauses = true;
        for (int own = 0; own < 2; own++)
            assert_true(agree(run(own, compress, buf_slice(&stream), 0), &wanted));
        w.pauses = false;
        buf_fini(&wanted.told);
        buf_fini(&wanted.sent);
        buf_fini(&stream);
    }
}

/* --- the departures ----------------------------------------------------------------------------------------------- */

static void expect(bool own, struct buf *stream, const char *told, struct slice frames)
{
    struct reading o = run(own, true, buf_slice(stream), 0);
    const char *end = strstr(buf_text(&o.sent), "\r\n\r\n") + 4;
    assert_true(slice_eq(slice_make(end, o.sent.len - (size_t)(end - (char *)o.sent.data)), frames));
    assert_string_equal(buf_text(&o.told), told);
    buf_fini(&o.told);
    buf_fini(&o.sent);
}

static void only_libwebsockets_departs_from_rfc_6455(void **state)
{
    const struct slice refused = SLICE_LIT("\x88\x02\x03\xea");
    struct buf stream = {0};
    char refusal[16];
    (void)state;
    snprintf(refusal, sizeof(refusal), "ended %d", TRANSPORT_REFUSED);
    for (enum flaw flaw = UNMASKED; flaw <= LONG_LENGTH; flaw++) {
        put_frame(&stream, FIN | FRAME_TEXT, SLICE_LIT("a"), flaw);
        expect(false, &stream, "text 1 aended 0", SLICE_LIT(""));
        expect(true, &stream, refusal, refused);
        buf_reset(&stream);
    }
    put_frame(&stream, FIN | 0x40 | FRAME_PING, SLICE_LIT("a"), NO_FLAW);
    expect(false, &stream, "ended 0", SLICE_LIT("\x8a\001a"));
    expect(true, &stream, refusal, refused);
    buf_reset(&stream);
    put_frame(&stream, FIN | FRAME_PING, SLICE_LIT("a"), NO_FLAW);
    put_frame(&stream, FIN | FRAME_PING, SLICE_LIT("b"), NO_FLAW);
    expect(false, &stream, "ended 0", SLICE_LIT("\x8a\001a"));
    expect(true, &stream, "ended 0", SLICE_LIT("\x8a\001a\x8a\001b"));
    buf_fini(&stream);
}

/* --- a full socket ------------------------------------------------------------------------------------------------ */

/* Returns whether a frame arrives that is queued while a pong waits for room, if the client reads again or not. */
static bool arrives_behind_pong(bool own, bool reads)
{
    struct reading o = {0};
    int fd[2];
    open_client(own, false, fd, &o.told);
    while (send(fd[0], "x", 1, 0) == 1)
        continue;
    assert_int_equal(send(fd[1], "\x89\x80mask", 6, 0), 6);
    for (int i = 0; i < 3; i++)
        turn(-1, NULL);
    buf_puts(transport_frame_begin(w.t), "last");
    transport_frame_end(w.t, FRAME_TEXT);
    turn(-1, NULL);
    timers_run(&w.timers, w.timers.now_us + (reads ? 0 : UNREAD_US + 1), 0);
    for (int i = 0; i < 4; i++)
        turn(fd[1], &o.sent);
    bool arrived = !memcmp(o.sent.data + o.sent.len - 8, "\x8a\x00\x81\x04last", 8);
    assert_int_equal(w.metrics.value[METRIC_CLIENT_SLOW_CLOSED], !reads);
    w.metrics.value[METRIC_CLIENT_SLOW_CLOSED] = 0;
    close(fd[1]);
    for (int turns = 0; w.t; turn(-1, NULL))
        assert_true(++turns < 100);
    buf_fini(&o.told);
    buf_fini(&o.sent);
    return arrived;
}

static void a_frame_behind_a_waiting_pong_is_sent_or_times_out(void **state)
{
    (void)state;
    for (int own = 1; own >= 0; own--) {
        assert_true(arrives_behind_pong(own, true));
        assert_false(arrives_behind_pong(own, false));
    }
}

/* --- a restart ---------------------------------------------------------------------------------------------------- */

static bool has_ended(int fd, struct buf *sent)
{
    for (int i = 0; i < 4; i++)
        turn(fd, sent);
    return recv(fd, &(char){0}, 1, 0) == 0;
}

/* A proxy that sees the end closes its client's connection, and that client's next call discards what it has not read.
 */
static void a_restart_ends_the_stream_only_after_the_answer_or_the_timeout(void **state)
{
    (void)state; /* P-083 */
    for (int i = 0; i < 4; i++) {
        bool own = i & 1, answers = i & 2;
        struct reading o = {0};
        int fd[2];
        open_client(own, false, fd, &o.told);
        turn(fd[1], &o.sent);
        transport_close(w.t, CLOSE_RESTART);
        assert_int_equal(send(fd[1], "\x81\x81maskx", 7, 0), 7);
        assert_false(has_ended(fd[1], &o.sent));
        assert_memory_equal(o.sent.data + o.sent.len - 4, "\x88\x02\x03\xf4", 4);
        if (answers)
            assert_int_equal(send(fd[1], "\x88\x80mask", 6, 0), 6);
        else
            timers_run(&w.timers, w.timers.now_us + UNREAD_US, 0);
        assert_true(has_ended(fd[1], &o.sent));
        close(fd[1]);
        for (int turns = 0; w.t; turn(-1, NULL))
            assert_true(++turns < 100);
        buf_fini(&o.told);
        buf_fini(&o.sent);
    }
}

/* The client leaves after the poll, and before the pong for its ping is written (W-015). */
static void a_pong_that_fails_loses_no_message(void **state)
{
    enum { MESSAGES = 140 }; /* more than one turn takes */
    struct reading o = {0};
    struct buf stream = {0};
    int fd[2];
    (void)state;
    buf_puts(&stream, "\x89\x80mask");
    for (unsigned i = 0; i < MESSAGES; i++)
        buf_puts(&stream, "\x82\x81maskx");
    open_client(false, false, fd, &o.told);
    turn(fd[1], &o.sent);
    assert_int_equal(send(fd[1], stream.data, stream.len, 0), stream.len);
    w.leaver = fd[1];
    for (int turns = 0; w.t; turn(-1, &o.sent))
        assert_true(++turns < 10000);
    assert_int_equal(o.told.len / strlen("binary 1 x"), MESSAGES);
    buf_fini(&stream);
    buf_fini(&o.told);
    buf_fini(&o.sent);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(both_readers_come_to_the_same_outcome),
        cmocka_unit_test(both_agree_on_every_first_byte_in_and_between_messages),
        cmocka_unit_test(a_client_that_is_paused_loses_nothing_before_its_end),
        cmocka_unit_test(only_libwebsockets_departs_from_rfc_6455),
        cmocka_unit_test(a_frame_behind_a_waiting_pong_is_sent_or_times_out),
        cmocka_unit_test(a_pong_that_fails_loses_no_message),
        cmocka_unit_test(a_restart_ends_the_stream_only_after_the_answer_or_the_timeout),
    };
    return cmocka_run_group_tests(tests, start, stop);
}
