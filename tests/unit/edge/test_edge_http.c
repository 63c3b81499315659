/* test_edge_http.c: what the client port answers before there is a WebSocket: routes, upgrades, heads that are none (C-). */
#define _GNU_SOURCE 1 /* strcasestr */
#include "edge_harness.h"
#include "thresholds.h"

#include "codec/http/http_head.h"
#include "edge/app_clients.h"
#include "ops/console/console.h"

#define CLOSE "Host: x\r\nConnection: close\r\n"
#define POLL(method, headers) method " /socket/longpoll?vsn=2.0.0 HTTP/1.1\r\n" CLOSE headers "\r\n"
#define ZEROS "000000000000000000000000000000000000000000000000"
#define GONE "bglp-" ZEROS ZEROS
#define BAD_REQUEST_LINE "HTTP/1.0 400 Bad Request\r\nconnection: close\r\n\r\n"

static const struct exchange {
    const char *name;
    const char *request;
    const char *status; /* how the answer begins */
    const char *body;   /* how it ends, behind the empty line; NULL: empty */
} exchanges[] = {
    {"C-03 vsn 3.0.0", GET_WS("?vsn=3.0.0", HOST UPGRADE), "HTTP/1.1 403 Forbidden\r\n", NULL},
    {"C-03 vsn 123.1.1", GET_WS("?vsn=123.1.1", HOST UPGRADE), "HTTP/1.1 403 ", NULL},
    {"C-03 vsn 2.0", GET_WS("?vsn=2.0", HOST UPGRADE), "HTTP/1.1 403 ", NULL},
    {"C-03 vsn 2.1.0", GET_WS("?vsn=2.1.0", HOST UPGRADE), "HTTP/1.1 403 ", NULL},
    {"C-03 vsn[]=2", GET_WS("?vsn[]=2", HOST UPGRADE), "HTTP/1.1 403 ", NULL},
    {"C-03 vsn%5b%5d=2", GET_WS("?vsn%5b%5d=2", HOST UPGRADE), "HTTP/1.1 403 ", NULL},
    {"transcript: vsn abc", GET_WS("?vsn=abc", HOST UPGRADE), "HTTP/1.1 403 ", NULL},
    {"vsn 02.0.0 is no version", GET_WS("?vsn=02.0.0", HOST UPGRADE), "HTTP/1.1 403 ", NULL},
    {"vsn 2.0.0-rc.1 comes before 2.0.0", GET_WS("?vsn=2.0.0-rc.1", HOST UPGRADE), "HTTP/1.1 403 ", NULL},
    {"vsn 2.1.0-rc.1 is beyond 2.0", GET_WS("?vsn=2.1.0-rc.1", HOST UPGRADE), "HTTP/1.1 403 ", NULL},
    {"vsn with a NUL", GET_WS("?vsn=2.0.0%00", HOST UPGRADE), "HTTP/1.1 403 ", NULL},
    {"vsn 2.0.1-rc.1+b passes", GET_WS("?vsn=2.0.1-rc.1%2Bb", HOST), "HTTP/1.1 400 ",
     "'connection' header must contain 'upgrade', got []"},
    {"vsn 1.0.9 passes", GET_WS("?vsn=1.0.9", HOST), "HTTP/1.1 400 ",
     "'connection' header must contain 'upgrade', got []"},
    {"vsn empty", GET_WS("?vsn=", HOST UPGRADE), "HTTP/1.1 403 ", NULL},
    {"the last of two vsn counts", GET_WS("?vsn=2.0.0&vsn=3.0.0", HOST UPGRADE), "HTTP/1.1 403 ", NULL},
    {"user id that is not UTF-8", GET_WS("?vsn=2.0.0&user_id=%ff", HOST UPGRADE), "HTTP/1.1 403 ", NULL},
    {"user id with a NUL", GET_WS("?vsn=2.0.0&user_id=a%00", HOST UPGRADE), "HTTP/1.1 403 ", NULL},
    {"broken percent sign", GET_WS("?vsn=2.0.0&user_id=%4", HOST UPGRADE), "HTTP/1.1 403 ", NULL},
    {"upgrade in HTTP/1.0, which has none (RFC 6455 4.2.1)",
     "GET /socket/websocket?vsn=2.0.0 HTTP/1.0\r\n" HOST UPGRADE "\r\n", "HTTP/1.1 400 ", "HTTP version HTTP/1.0 unsupported"},
    {"two keys (RFC 6455 11.3.1)", GET_WS("?vsn=2.0.0", HOST UPGRADE "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"),
     "HTTP/1.1 400 ", "'sec-websocket-key' header must come once"},
    {"C-17 plain GET", GET_WS("?vsn=2.0.0", "Host: x\r\n"), "HTTP/1.1 400 Bad Request\r\n",
     "'connection' header must contain 'upgrade', got []"},
    {"connection without upgrade", GET_WS("?vsn=2.0.0", "Host: x\r\nConnection: keep-alive\r\nConnection: a\"b\r\n"),
     "HTTP/1.1 400 ", "'connection' header must contain 'upgrade', got [\"keep-alive\", \"a\\\"b\"]"},
    {"h2c is refused",
     GET_WS("?vsn=2.0.0", "Host: x\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\n"
                          "HTTP2-Settings: AAMAAABkAARAAAAAAAIAAAAA\r\n"),
     "HTTP/1.1 400 ", "'upgrade' header must contain 'websocket', got [\"h2c\"]"},
    {"transcript: no key", GET_WS("?vsn=2.0.0", "Host: x\r\n" UPGRADE_WITHOUT_KEY), "HTTP/1.1 400 ",
     "'sec-websocket-key' header is absent"},
    {"transcript: version 8",
     GET_WS("?vsn=2.0.0", "Host: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 8\r\n"
                          "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"),
     "HTTP/1.1 400 ", "'sec-websocket-version' header must equal '13', got [\"8\"]"},
    {"P-008 vsn is judged before the headers", GET_WS("?vsn=3.0.0", "Host: x\r\n"), "HTTP/1.1 403 ", NULL},
    {"C-18 POST", "POST /socket/websocket?vsn=2.0.0 HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n", "HTTP/1.1 400 ",
     NULL},
    {"P-008 the method is judged before vsn", "PUT /socket/websocket?vsn=9 HTTP/1.1\r\nHost: x\r\n\r\n",
     "HTTP/1.1 400 ", NULL},
    {"POST with a body", "POST /socket/websocket HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nhello",
     "HTTP/1.1 400 ", NULL},
    {"transcript: wrong path", "GET /socket/websocketx?vsn=2.0.0 HTTP/1.1\r\n" HOST UPGRADE "\r\n",
     "HTTP/1.1 404 Not Found\r\n", "not found"},
    {"P-002 bare socket path", "GET /socket HTTP/1.1\r\n" HOST "\r\n", "HTTP/1.1 404 ", "not found"},
    {"transcript: no Host", GET_WS("?vsn=2.0.0", UPGRADE), BAD_REQUEST_LINE, NULL},
    {"two Hosts", "GET /health HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n", BAD_REQUEST_LINE, NULL},
    {"transcript: not HTTP at all", "hello\r\n", BAD_REQUEST_LINE, NULL},
    {"HTTP/2 preface", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", BAD_REQUEST_LINE, NULL},
    {"CONNECT", "CONNECT localhost:80 HTTP/1.1\r\nHost: x\r\n\r\n", BAD_REQUEST_LINE, NULL},
    {"folded header", "GET /health HTTP/1.1\r\nHost: x\r\nA: b\r\n c\r\n\r\n", BAD_REQUEST_LINE, NULL},
    {"blank before the colon", "GET /health HTTP/1.1\r\nHost : x\r\n\r\n", BAD_REQUEST_LINE, NULL},
    {"bare line feeds", "GET /health HTTP/1.1\nHost: x\n\n", BAD_REQUEST_LINE, NULL},
    {"C-07 another host", GET_WS("?vsn=2.0.0", "Host: x\r\nOrigin: https://example.com\r\n" UPGRADE), "HTTP/1.1 403 ",
     NULL},
    {"C-13 Origin null", GET_WS("?vsn=2.0.0", "Host: x\r\nOrigin: null\r\n" UPGRADE), "HTTP/1.1 403 ", NULL},
    {"Origin twice", GET_WS("?vsn=2.0.0", "Host: x\r\nOrigin: http://x\r\nOrigin: http://x\r\n" UPGRADE),
     "HTTP/1.1 403 ", NULL},
    {"P-008 a bad Origin wins over bad upgrade headers", GET_WS("?vsn=2.0.0", "Host: x\r\nOrigin: http://y\r\n"),
     "HTTP/1.1 403 ", NULL},
    {"C-08 the Origin passes, the missing headers do not", GET_WS("?vsn=2.0.0", "Host: x\r\nOrigin: http://x:81\r\n"),
     "HTTP/1.1 400 ", "'connection' header must contain 'upgrade', got []"},
    {"P-008 the method is judged before the Origin",
     "POST /socket/websocket HTTP/1.1\r\nHost: x\r\nOrigin: null\r\nContent-Length: 0\r\n\r\n", "HTTP/1.1 400 ", NULL},
    {"health", "GET /health HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 200 OK\r\n", "{\"status\":\"ok\"}"},
    {"health of a probe that speaks 1.0", "GET /health HTTP/1.0\r\n\r\n", "HTTP/1.1 200 OK\r\n", "{\"status\":\"ok\"}"},
    {"health asked with HEAD", "HEAD /health HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 200 OK\r\n", NULL},
    {"health asked with DELETE", "DELETE /health HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 405 ", NULL},
    {"absolute form", "GET http://x/health?a=b HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 200 ", "{\"status\":\"ok\"}"},
    {"no console, no page", "GET / HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 404 ", "not found"},
    {"no console, no functions", "GET /functions.json HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 404 ", "not found"},
    {"absolute form with https", "GET https://x/health HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 200 ", "{\"status\":\"ok\"}"},
    {"empty lines before the request", "\r\n\r\nGET /health HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 200 ", "{\"status\":\"ok\"}"},
    {"P-002 slashes too many", "GET //health/ HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 200 ", "{\"status\":\"ok\"}"},
    {"P-002 slashes too many for a socket", "GET //socket///websocket// HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 400 ",
     "'connection' header must contain 'upgrade', got []"},
    {"a part too many", "GET /health/x HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 404 ", "not found"},
    {"a part too many for a socket", "GET /socket/websocket/x HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 404 ", "not found"},
    {"a part less", "GET /socket HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 404 ", "not found"},
    {"parts run together", "GET /socketwebsocket HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 404 ", "not found"},
    {"C-80 long polling without a session", POLL("POST", "Content-Length: 0\r\n"), "HTTP/1.1 200 ", "{\"status\":410}"},
    {"C-81 a session that has gone", "GET /socket/longpoll?vsn=2.0.0&token=" GONE " HTTP/1.1\r\n" CLOSE "\r\n", "HTTP/1.1 200 ",
     "{\"status\":500}"},
    {"C-83 long polling from another host", POLL("GET", "Origin: http://y\r\n"), "HTTP/1.1 200 ", "{\"status\":403}"},
    {"L-054 also for who sends", POLL("POST", "Origin: http://y\r\nContent-Length: 0\r\n"), "HTTP/1.1 200 ", "{\"status\":403}"},
    {"C-84 long polling with another vsn", "GET /socket/longpoll?vsn=2.1.0 HTTP/1.1\r\n" CLOSE "\r\n", "HTTP/1.1 200 ",
     "{\"status\":403}"},
    {"C-89 preflight", POLL("OPTIONS", "Access-Control-Request-Headers: content-type\r\n"), "HTTP/1.1 200 ", NULL},
    {"C-90 long polling with PUT", POLL("PUT", ""), "HTTP/1.1 400 ", NULL},
    {"path traversal", "GET /../../etc/passwd HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 404 ", "not found"},
    {"path traversal, encoded", "GET /%2e%2e/%2e%2e/etc/passwd HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 404 ",
     "not found"},
};

static void check_exchange(struct rig *r, const struct exchange *x)
{
    char answer[4096];
    if (getenv("SHOW_CASES"))
        print_message("  %s\n", x->name);
    http_exchange(r, x->request, answer, sizeof(answer));
    const char *body = strstr(answer, "\r\n\r\n");
    if (strncmp(answer, x->status, strlen(x->status)) != 0 || !body || strcmp(body + 4, x->body ? x->body : "") != 0)
        fail_msg("%s: got\n%s", x->name, answer);
}

static void http_answers_as_recorded(void **state)
{
    (void)state;
    struct rig r;
    rig_init(&r);
    rig_start(&r);
    for (size_t i = 0; i < ARRAY_SIZE(exchanges); i++)
        check_exchange(&r, &exchanges[i]);
    WAIT_FOR(&r, edge_connections(r.edge) == 0);
    assert_int_equal(r.metrics.value[METRIC_CLIENT_CONNECTED], 0);
    rig_stop(&r);
}

static void upgrade_answer_offers_nothing_that_was_not_meant(void **state)
{
    (void)state;
    static const char request[] =
        "GET /socket/websocket/?vsn=2.0.0 HTTP/1.1\r\n" HOST UPGRADE
        "Sec-WebSocket-Extensions: permessage-deflate; client_max_window_bits\r\n"
        /* P-017: any subprotocol is accepted; tokens are longer than lws could take */
        "Sec-WebSocket-Protocol: phoenix, base64url.bearer.phx." X130 X130 "\r\n\r\n";
    struct rig r;
    char answer[1024];
    rig_init(&r);
    rig_start(&r);
    int fd = tcp_open(&r);
    tcp_send(&r, fd, request, strlen(request));
    http_read_head(&r, fd, answer, sizeof(answer));
    assert_int_equal(strncmp(answer, "HTTP/1.1 101 Switching Protocols\r\n", 34), 0);
    /* The accept value of RFC 6455 section 1.3. */
    assert_non_null(strstr(answer, "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n"));
    assert_null(strcasestr(answer, "extensions"));
    assert_non_null(strstr(answer, "Sec-WebSocket-Protocol: phoenix\r\n"));
    expect_heartbeat(&r, fd, false);
    close(fd);
    rig_stop(&r);
}

static void frames_right_behind_the_request_are_read(void **state)
{
    (void)state;
    struct rig r;
    char bytes[1024], answer[512];
    static const char beat[] = "[null,\"1\",\"phoenix\",\"heartbeat\",{}]";
    rig_init(&r);
    rig_start(&r);
    int fd = tcp_open(&r);
    size_t n = (size_t)snprintf(bytes, sizeof(bytes), "%s", GET_WS("?vsn=2.0.0", HOST UPGRADE));
    n += frame_make((uint8_t *)bytes + n, 0x81, beat, strlen(beat));
    tcp_send(&r, fd, bytes, n);
    http_read_head(&r, fd, answer, sizeof(answer));
    expect_text(&r, fd, "[null,\"1\",\"phoenix\",\"phx_reply\",{\"status\":\"ok\",\"response\":{}}]");
    close(fd);
    rig_stop(&r);
}

static unsigned heads_parsed;
int __real_http_head_parse(struct slice bytes, struct http_head *h, size_t *used, struct err *e);
int __wrap_http_head_parse(struct slice bytes, struct http_head *h, size_t *used, struct err *e);

int __wrap_http_head_parse(struct slice bytes, struct http_head *h, size_t *used, struct err *e)
{
    heads_parsed++;
    return __real_http_head_parse(bytes, h, used, e);
}

/* It is looked at once a line, or a long one would cost the square of its length. */
static void request_head_may_come_byte_by_byte(void **state)
{
    (void)state;
    static const char request[] = GET_WS("?vsn=2.0.0", HOST UPGRADE);
    struct rig r;
    char answer[512];
    rig_init(&r);
    rig_start(&r);
    int fd = tcp_open(&r);
    unsigned lines = 0;
    heads_parsed = 0;
    for (size_t i = 0; i < sizeof(request) - 1; i++) {
        lines += request[i] == '\n';
        tcp_send(&r, fd, request + i, 1);
        rig_turn(&r);
    }
    http_read_head(&r, fd, answer, sizeof(answer));
    assert_in_range(heads_parsed, 1, lines);
    expect_heartbeat(&r, fd, false);
    close(fd);
    rig_stop(&r);
}

static void endless_head_is_refused(void **state)
{
    (void)state;
    struct rig r;
    char answer[256];
    static char request[HTTP_LINE_MAX + 1024];
    rig_init(&r);
    rig_start(&r);
    size_t n = (size_t)snprintf(request, sizeof(request), "GET /health HTTP/1.1\r\nHost: x\r\nA: ");
    memset(request + n, 'a', sizeof(request) - 1 - n);
    http_exchange(&r, request, answer, sizeof(answer));
    assert_int_equal(strncmp(answer, "HTTP/1.1 431 ", 13), 0);
    assert_int_equal(r.metrics.value[METRIC_LIMIT_HEAD_BYTES], 1);
    rig_stop(&r);
}

/* What the log says to the operator: what was wrong, and what to change. */
static const struct {
    const char *request, *says;
} told[] = {
    {"\x16\x03\x01\x02hello\r\n", "listen.tls_certificate"},
    {"PROXY TCP4 192.0.2.1 192.0.2.2 5 6\r\n", "listen.proxy_protocol"},
    {"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "HTTP/1.1"},
    {GET_WS("?vsn=2.0.0", "Host: x\r\nConnection: close\r\n"), "proxy_set_header Upgrade"},
    {GET_WS("?vsn=2.1.0", "Host: x\r\n" UPGRADE), "vsn=\"2.1.0\""},
    {GET_WS("?vsn=2.0.0", "Host: backend:4000\r\nOrigin: https://shop.example\r\n" UPGRADE), "compared_with=\"backend:4000\""},
    {GET_WS("?vsn=2.0.0", "Host: backend:4000\r\nOrigin: https://shop.example\r\n" UPGRADE), "proxy_set_header Host"},
    {"GET /health HTTP/1.1\r\nHost: x\r\nX-Forwarded-For: 192.0.2.7\r\n\r\n", "listen.trusted_proxies"},
};

static void refusals_say_what_to_change(void **state)
{
    (void)state;
    static char text[64 * 1024], answer[4096];
    struct rig r;
    FILE *log = tmpfile();
    rig_init(&r);
    rig_start(&r);
    log_open(fileno(log));
    log_set_level(LOG_INFO);
    for (size_t i = 0; i < ARRAY_SIZE(told); i++)
        http_exchange(&r, told[i].request, answer, sizeof(answer));
    log_open(2);
    rig_quiet(NULL);
    rewind(log);
    text[fread(text, 1, sizeof(text) - 1, log)] = '\0';
    fclose(log);
    for (size_t i = 0; i < ARRAY_SIZE(told); i++)
        if (!strstr(text, told[i].says))
            fail_msg("nothing says %s:\n%s", told[i].says, text);
    rig_stop(&r);
}

static void addresses_are_limited_in_length(void **state)
{
    (void)state;
    static const struct {
        int length;
        const char *status;
    } rows[] = {{HTTP_TARGET_MAX, "HTTP/1.1 200 "}, {HTTP_TARGET_MAX + 1, "HTTP/1.1 414 URI Too Long\r\n"}, {60000, "HTTP/1.1 414 "}};
    static char request[64 * 1024], answer[1024];
    struct rig r;
    rig_init(&r);
    rig_start(&r);
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        snprintf(request, sizeof(request), "GET /health?token=%0*d HTTP/1.1\r\nHost: x\r\n\r\n", rows[i].length - 14, 0);
        http_exchange(&r, request, answer, sizeof(answer));
        if (strncmp(answer, rows[i].status, strlen(rows[i].status)) != 0)
            fail_msg("%d bytes: got %s", rows[i].length, answer);
    }
    assert_int_equal(r.metrics.value[METRIC_HTTP_LONG_ADDRESSES], 2);
    rig_stop(&r);
}

static bool is_ready(void *ctx, char *reason, size_t size)
{
    const bool *ready = ctx;
    if (!*ready)
        snprintf(reason, size, "no link to \"svc@host\"");
    return *ready;
}

static void readiness_says_why_not(void **state)
{
    (void)state;
    static const char ask[] = "GET /ready HTTP/1.1\r\nHost: x\r\n\r\n";
    struct rig r;
    bool ready = false;
    rig_init(&r);
    r.probes.ready = is_ready;
    r.probes.ctx = &ready;
    rig_start(&r);
    check_exchange(&r, &(struct exchange){"not ready", ask, "HTTP/1.1 503 Service Unavailable\r\n",
                                          "{\"status\":\"not ready\",\"reason\":\"no link to \\\"svc@host\\\"\"}"});
    ready = true;
    check_exchange(&r, &(struct exchange){"ready", ask, "HTTP/1.1 200 ", "{\"status\":\"ready\"}"});
    rig_stop(&r);
}

static int start_console(struct rig *r, struct fun_config *const *list, const char *phoenix_js, struct err *e)
{
    static struct console c;
    console_fini(&c);
    c = (struct console){
        .phoenix_js = phoenix_js, .db = (void *)(uintptr_t)list, .sockets = &r->socket, .sockets_count = 1};
    rig_start(r);
    return console_start(&c, edge_routes(r->edge), e);
}

/* There may be 10,000: an answer with all of them would hold up everybody. */
static void many_functions_come_in_pieces(void **state)
{
    enum { ALL = 501 };
    static struct fun_config *list[ALL + 1];
    static char answer[256 * 1024];
    struct fun_config f = {.service = SLICE_LIT("s"), .request_type = SLICE_LIT("t")};
    struct rig r;
    (void)state;
    for (int i = 0; i < ALL; i++)
        list[i] = &f;
    rig_init(&r);
    assert_int_equal(start_console(&r, list, NULL, NULL), BG_OK);
    http_exchange(&r, "GET /functions.json HTTP/1.1\r\nHost: x\r\n\r\n", answer, sizeof(answer));
    assert_non_null(strstr(answer, "}],\"next\":500}"));
    http_exchange(&r, "GET /functions.json?from=500 HTTP/1.1\r\nHost: x\r\n\r\n", answer, sizeof(answer));
    const char *one = strstr(answer, "\"functions\":[{");
    assert_non_null(one);
    assert_null(strstr(one, "},{"));
    assert_null(strstr(one, "next"));
    rig_stop(&r);
}

static void console_lists_the_functions(void **state)
{
    (void)state;
    static const char want[] = "{\"sockets\":[{\"path\":\"/socket\",\"user_id_param\":\"user_id\",\"token_params\":[],\"channels\":["
                               "{\"topic\":\"room:*\",\"event\":\"api\"},{\"topic\":\"lobby\",\"event\":\"api\"}]}],"
                               "\"functions\":[{\"service\":\"user_service\",\"request_type\":\"add\",\"version\":null,"
                               "\"response_type\":\"async\","
                               "\"args\":[{\"name\":\"a\",\"type\":\"num\",\"required\":true},{\"name\":\"note\","
                               "\"type\":\"string\",\"required\":false,\"max_bytes\":20,\"default\":\"hi\"}]}]}";
    struct arg_spec args[] = {{.name = SLICE_LIT("a"), .type = ARG_NUM},
                              {.name = SLICE_LIT("note"), .type = ARG_STRING, .allow_nil = true,
                               .max_bytes = 20, .default_term = SLICE_LIT("m\0\0\0\2hi")}};
    struct fun_config add = {.service = SLICE_LIT("user_service"),
                             .request_type = SLICE_LIT("add"),
                             .args = args,
                             .args_count = 2,
                             .response_type = RESPONSE_ASYNC};
    struct fun_config off = add;
    off.disabled = true;
    struct fun_config *const list[] = {&off, &add, NULL};
    struct rig r;
    static char answer[65536];
    rig_init(&r);
    assert_int_equal(start_console(&r, list, NULL, NULL), BG_OK);
    check_exchange(
        &r, &(struct exchange){"functions", "GET /functions.json HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 200 ", want});
    http_exchange(&r, "GET / HTTP/1.1\r\nHost: x\r\n\r\n", answer, sizeof(answer));
    assert_non_null(strstr(answer, "content-type: text/html; charset=utf-8\r\n"));
    assert_non_null(strstr(answer, "x-frame-options: SAMEORIGIN\r\n"));
    assert_non_null(strstr(answer, "data-testid=\"frames\""));
    assert_non_null(strstr(answer, "</html>\n"));
    http_exchange(&r, "GET /phoenix.js HTTP/1.1\r\nHost: x\r\n\r\n", answer, sizeof(answer));
    assert_non_null(strstr(answer, "content-type: text/javascript"));
    assert_non_null(strstr(answer, "var Phoenix"));
    rig_stop(&r);
}

static void phoenix_js_is_the_file_that_was_named(void **state)
{
    (void)state;
    struct rig r;
    char path[] = "/tmp/beamgate-test-XXXXXX";
    int file = mkstemp(path);
    assert_int_equal(write(file, "var Phoenix = 7;", 16), 16);
    close(file);
    rig_init(&r);
    assert_int_equal(start_console(&r, NULL, path, NULL), BG_OK);
    unlink(path); /* read at start, never again */
    check_exchange(&r, &(struct exchange){"phoenix.js", "GET /phoenix.js HTTP/1.1\r\nHost: x\r\n\r\n", "HTTP/1.1 200 ",
                                          "var Phoenix = 7;"});
    rig_stop(&r);
    struct err e;
    rig_init(&r);
    assert_int_equal(start_console(&r, NULL, path, &e), BG_ESYS);
    assert_non_null(strstr(e.text, path));
    rig_stop(&r);
}

static void address_that_cannot_be_had_is_told(void **state)
{
    (void)state;
    struct rig r, second;
    struct err e;
    rig_init(&r);
    rig_start(&r);
    rig_init(&second);
    struct listener_config listener = {.address = "127.0.0.1", .port = edge_port(r.edge, 0)};
    second.options.listeners = &listener;
    assert_null(edge_new(&second.options, &e));
    assert_non_null(strstr(e.text, "Address already in use"));
    listener.address = "nowhere";
    assert_null(edge_new(&second.options, &e));
    assert_string_equal(e.text, "\"nowhere\" is no IP address");
    rig_stop(&second);
    rig_stop(&r);
}

static void socket_of_systemd_is_taken_over(void **state)
{
    (void)state;
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof(at);
    struct rig r;
    char number[16], answer[512];
    int theirs = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(theirs, (struct sockaddr *)&at, len), 0);
    assert_int_equal(listen(theirs, 10), 0);
    assert_int_equal(getsockname(theirs, (struct sockaddr *)&at, &len), 0);
    int kept = dup(theirs); /* as systemd keeps it */
    snprintf(number, sizeof(number), "%d", theirs - 2);
    setenv("LISTEN_FDS", number, 1);
    snprintf(number, sizeof(number), "%d", getpid());
    setenv("LISTEN_PID", number, 1);
    rig_init(&r);
    struct listener_config listener = {.address = "127.0.0.1", .port = ntohs(at.sin_port)};
    r.options.listeners = &listener;
    rig_start(&r);
    http_exchange(&r, "GET /health HTTP/1.1\r\nHost: x\r\n\r\n", answer, sizeof(answer));
    assert_int_equal(strncmp(answer, "HTTP/1.1 200 ", 13), 0);
    rig_stop(&r);
    /* Nobody accepts, and nobody is refused. */
    int late = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(late, (struct sockaddr *)&at, len), 0);
    close(late);
    close(kept);
    unsetenv("LISTEN_FDS");
    unsetenv("LISTEN_PID");
}

/* ---- clients that wait for an application (A-058) ---- */

enum { WAITERS_MAX = 400 };

/* An application that has not told its paths yet. A client's path begins with its number. */
static struct {
    bool expects_node;
    size_t asked[WAITERS_MAX], asked_count; /* the clients that were routed, in their order */
    size_t routed;                          /* the client that is being routed */
} application;

static struct hosted_path *find_no_path(void *ctx, const struct http_head *h, uint16_t port,
                                        const struct socket_config **config)
{
    (void)ctx, (void)port, (void)config;
    application.routed = strtoul(h->path.ptr + 1, NULL, 10);
    return NULL;
}

static struct slice find_no_base(void *ctx, const struct http_head *h, uint16_t port, struct slice *rest)
{
    (void)ctx, (void)h, (void)port, (void)rest;
    return SLICE_NONE;
}

static bool may_be_ours(void *ctx)
{
    (void)ctx;
    return true;
}

static bool expects_node(void *ctx, const struct hosted_path *host)
{
    (void)ctx, (void)host;
    assert_true(application.asked_count < WAITERS_MAX);
    application.asked[application.asked_count++] = application.routed;
    return application.expects_node;
}

static enum app_poll never_polls(void *ctx, const struct http_head *h)
{
    (void)ctx, (void)h;
    return APP_POLL_NONE;
}

/* Checks that one turn routes just these clients again. */
static void expect_resumed(struct rig *r, size_t first, size_t end)
{
    application.asked_count = 0;
    timers_run(&r->timers, r->timers.now_us + 1, 0);
    assert_int_equal(application.asked_count, end - first);
    for (size_t i = first; i < end; i++)
        assert_int_equal(application.asked[i - first], i);
}

static void wait_twice(size_t count, size_t at_once)
{
    static const struct app_ops ops = {.find = find_no_path,
                                       .find_router = find_no_path,
                                       .find_base = find_no_base,
                                       .may_be_ours = may_be_ours,
                                       .expects_node = expects_node,
                                       .polls = never_polls};
    const size_t in_first = count < at_once ? count : at_once;
    struct rig r;
    int fds[WAITERS_MAX];
    char text[1024];
    assert_true(count <= WAITERS_MAX);
    rig_init(&r);
    r.frozen_us = r.timers.now_us;
    rig_start(&r);
    edge_set_app_ops(r.edge, &ops);
    application.expects_node = true;
    application.asked_count = 0;
    for (size_t i = 0; i < count; i++) {
        fds[i] = tcp_open(&r);
        snprintf(text, sizeof(text), "GET /%zu/websocket HTTP/1.1\r\n" CLOSE "\r\n", i);
        tcp_send(&r, fds[i], text, strlen(text));
        const uint64_t end_us = clock_now_us() + PATIENCE_MS * UINT64_C(1000);
        for (; application.asked_count <= i; rig_turn(&r))
            assert_true(clock_now_us() < end_us);
    }
    /* At first all are told to wait again. Then no node is expected any more. */
    for (int round = 0; round < 2; round++, application.expects_node = false) {
        app_clients_resume(r.edge);
        expect_resumed(&r, 0, in_first);
        expect_resumed(&r, in_first, count);
        expect_resumed(&r, count, count);
    }
    r.frozen_us = r.timers.now_us;
    for (size_t i = 0; i < count; i++) {
        http_read_head(&r, fds[i], text, sizeof(text));
        assert_int_equal(strncmp(text, "HTTP/1.1 503 ", 13), 0);
        close(fds[i]);
    }
    rig_stop(&r);
}

static void clients_that_wait_for_an_application_go_on_once_and_in_order(void **state)
{
    const size_t at_once = threshold("c_src/edge/app_clients.c", "RESUMED_AT_ONCE");
    (void)state;
    wait_twice(at_once, at_once);
    wait_twice(at_once + 1 + draw_below(20), at_once);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(http_answers_as_recorded),
        cmocka_unit_test(addresses_are_limited_in_length),
        cmocka_unit_test(refusals_say_what_to_change),
        cmocka_unit_test(socket_of_systemd_is_taken_over),
        cmocka_unit_test(upgrade_answer_offers_nothing_that_was_not_meant),
        cmocka_unit_test(frames_right_behind_the_request_are_read),
        cmocka_unit_test(request_head_may_come_byte_by_byte),
        cmocka_unit_test(endless_head_is_refused),
        cmocka_unit_test(readiness_says_why_not),
        cmocka_unit_test(console_lists_the_functions),
        cmocka_unit_test(many_functions_come_in_pieces),
        cmocka_unit_test(phoenix_js_is_the_file_that_was_named),
        cmocka_unit_test(address_that_cannot_be_had_is_told),
        cmocka_unit_test(clients_that_wait_for_an_application_go_on_once_and_in_order),
    };
    return cmocka_run_group_tests_name("edge_http", tests, rig_quiet, NULL);
}
