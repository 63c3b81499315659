/* test_page_head.c: the head of a request as a node gets it (U-008). */
#include "unit.h"

#include "c_src/pages/page_head.h"

#define GET "GET / HTTP/1.1\r\nHost: a\r\n"
#define CLIENT "beamgate-client: AB 192.0.2.1 4711 http 80 1\r\n\r\n"
#define FORWARDING "Forwarded: for=x\r\nX-Forwarded-Host: x\r\nX-Real-IP: x\r\nX-Client-IP: x\r\nfly-client-ip: x\r\n"

static const struct client_source plain = {.text = "192.0.2.1", .port = 4711, .local_port = 80};
static bool adds_forwarding;

static void check(const char *sent, const struct client_source *from, const char *secret, const char *wanted)
{
    struct http_head h;
    struct page_head head;
    struct buf out = {0};
    struct err e;
    size_t used;
    assert_int_equal(http_head_parse(slice_str(sent), &h, &used, &e), BG_OK);
    assert_true(page_head_make(&head, &h, from, "Fly-Client-IP", adds_forwarding));
    assert_true(slice_eq(page_head_method(&head), h.method) && slice_eq(page_head_path(&head), h.path));
    page_head_put(&head, secret, &out);
    buf_putc(&out, '\0');
    assert_string_equal((const char *)out.data, wanted);
    buf_fini(&out);
    buf_fini(&head.text);
}

static void a_head_is_written_anew(void **state)
{
    static const char *const rows[][2] = {
        {"\r\n" GET "a:\t b \r\nA:c\r\n\r\n", GET "a: b\r\nA: c\r\n" CLIENT},
        {"GET /a%2F?b=%20#c HTTP/1.0\r\n\r\n", "GET /a%2F?b=%20 HTTP/1.0\r\n" CLIENT},
        {"GET / HTTP/1.0\r\nHost: a\r\n\r\n", "GET / HTTP/1.1\r\nHost: a\r\n" CLIENT},
        {"GET http://b:81/c HTTP/1.1\r\nHost: a\r\n\r\n", "GET /c HTTP/1.1\r\nhost: b:81\r\n" CLIENT},
        {GET "Transfer-Encoding:  CHUNKED\r\n\r\n", GET "transfer-encoding: chunked\r\n" CLIENT},
        {GET "TE: trailers\r\nUpgrade: h2c\r\nKeep-Alive: 5\r\nProxy-Connection: x\r\n\r\n", GET CLIENT},
        {GET "Connection: a, Host, content-length\r\nA: 1\r\nContent-Length: 5\r\n\r\n",
         GET "Content-Length: 5\r\n" CLIENT},
        {GET "Beamgate-Client: AB 10.0.0.1 1 https 1\r\nbeamgate-client: AB\r\n\r\n", GET CLIENT},
        {GET "Connection: a\r\nConnection: b\r\nA: 1\r\nB: 2\r\n\r\n", GET CLIENT},
        {GET FORWARDING "\r\n", GET CLIENT},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        check(rows[i][0], &plain, "AB", rows[i][1]);
}

static void a_trusted_proxy_keeps_its_headers_but_not_the_gateways(void **state)
{
    struct client_source from = plain;
    (void)state;
    from.forwarded = true;
    check(GET FORWARDING "beamgate-client: x\r\n\r\n", &from, "AB", GET FORWARDING CLIENT);
    check(GET FORWARDING "\r\n", &from, "", GET FORWARDING "connection: close\r\n\r\n");
}

static void the_client_is_described_to_each_kind_of_listener(void **state)
{
    const struct client_source from = {
        .text = "2001:db8::1", .tls = true, .http2 = true, .local_port = 443, .certificate = SLICE_LIT("\0\1\2\3")};
    (void)state;
    check(GET "\r\n", &from, "AB", GET "beamgate-client: AB 2001:db8::1 0 https 443 2 AAECAw==\r\n\r\n");
    check(GET FORWARDING "\r\n", &from, "",
          GET "x-forwarded-for: 2001:db8::1\r\nx-forwarded-proto: https\r\nconnection: close\r\n\r\n");
}

static void forwarding_headers_are_added_once_unless_a_trusted_proxy_has_sent_them(void **state)
{
#define ADDED "x-forwarded-for: 192.0.2.1\r\nx-forwarded-proto: http\r\n"
    struct client_source from = plain;
    (void)state;
    adds_forwarding = true;
    check(GET FORWARDING "\r\n", &from, "AB", GET ADDED "x-forwarded-host: a\r\n" CLIENT);
    check(GET "\r\n", &from, "", GET ADDED "x-forwarded-host: a\r\nconnection: close\r\n\r\n");
    check("GET / HTTP/1.0\r\n\r\n", &from, "AB", "GET / HTTP/1.0\r\n" ADDED CLIENT);
    from.forwarded = true;
    check(GET FORWARDING "\r\n", &from, "AB", GET FORWARDING ADDED CLIENT);
    check(GET "Connection: x-forwarded-for\r\n" ADDED "\r\n", &from, "AB", GET ADDED "x-forwarded-host: a\r\n" CLIENT);
    adds_forwarding = false;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_head_is_written_anew),
        cmocka_unit_test(a_trusted_proxy_keeps_its_headers_but_not_the_gateways),
        cmocka_unit_test(the_client_is_described_to_each_kind_of_listener),
        cmocka_unit_test(forwarding_headers_are_added_once_unless_a_trusted_proxy_has_sent_them),
    };
    return cmocka_run_group_tests_name("page_head", tests, NULL, NULL);
}
