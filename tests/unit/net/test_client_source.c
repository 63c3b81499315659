/* test_client_source.c: who a client is behind proxies, by what they write into the request. */
#include "unit.h"

#include <stdio.h>

#include "base/buf.h"
#include "net/client_source.h"

/* The client, after a request from peer with these headers; 10.0.0.0/8, 127.0.0.1 and 2001:db8:ffff::/48 are trusted. */
static struct client_source after_with(const char *name, const char *peer, const char *headers)
{
    struct ip_range trusted[3];
    struct client_source from = {.tls = false};
    struct http_head h;
    struct err e;
    char head[1024];
    size_t used;
    snprintf(head, sizeof(head), "GET / HTTP/1.1\r\nHost: a\r\n%s\r\n", headers);
    assert_int_equal(ip_range_parse(SLICE_LIT("10.0.0.0/8"), &trusted[0]), BG_OK);
    assert_int_equal(ip_range_parse(SLICE_LIT("2001:db8:ffff::/48"), &trusted[1]), BG_OK);
    assert_int_equal(ip_range_parse(SLICE_LIT("127.0.0.1"), &trusted[2]), BG_OK);
    assert_int_equal(ip_parse(slice_str(peer), &from.peer), BG_OK);
    client_source_set(&from, &from.peer);
    assert_int_equal(http_head_parse(slice_str(head), &h, &used, &e), BG_OK);
    client_source_forwarded(&from, &h, name, trusted, 3);
    return from;
}

static struct client_source after(const char *peer, const char *headers)
{
    return after_with("X-Forwarded-For", peer, headers);
}

static void only_the_named_header_counts(void **state)
{
    (void)state;
    static const struct {
        const char *name, *headers, *client;
        bool tls;
    } cases[] = {
        {"X-Forwarded-For", "X-Forwarded-Proto: wss", "10.0.0.1", true},
        {"X-Forwarded-For", "X-Forwarded-Proto: ws", "10.0.0.1", false},
        {"X-Forwarded-For", "Forwarded: for=192.0.2.7;proto=https", "10.0.0.1", false},
        {"Fly-Client-IP", "fly-client-ip: 192.0.2.7\r\nX-Forwarded-For: 192.0.2.9", "192.0.2.7", false},
        {"Fly-Client-IP", "X-Forwarded-For: 192.0.2.9", "10.0.0.1", false},
        {"Forwarded", "Forwarded: For=192.0.2.7;Proto=https;by=10.0.0.1", "192.0.2.7", true},
        {"Forwarded", "Forwarded: for=\"[2001:db8::7]:4711\";proto=\"https\"", "2001:db8::7", true},
        {"Forwarded", "Forwarded: for=192.0.2.9;proto=https, for=192.0.2.7;proto=http", "192.0.2.7", false},
        {"Forwarded", "Forwarded: for=192.0.2.7;proto=https\r\nForwarded: for=10.0.0.2;proto=http", "192.0.2.7", true},
        {"Forwarded", "Forwarded: for=192.0.2.9;x=\", for=192.0.2.7", "192.0.2.7", false},
        {"Forwarded", "Forwarded: for=192.0.2.7;host=\"a\\\",for=192.0.2.9;proto=https\"", "192.0.2.7", false},
        {"Forwarded", "Forwarded: for=192.0.2.9, for=unknown;proto=https", "10.0.0.1", true},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        char headers[256];
        snprintf(headers, sizeof(headers), "%s\r\n", cases[i].headers);
        struct client_source from = after_with(cases[i].name, "10.0.0.1", headers);
        assert_string_equal(from.text, cases[i].client);
        assert_int_equal(from.tls, cases[i].tls);
        from = after_with(cases[i].name, "198.51.100.1", headers);
        assert_string_equal(from.text, "198.51.100.1");
        assert_false(from.tls);
    }
}

#define XFF "X-Forwarded-For: "
#define END "\r\n"

static void the_rightmost_address_that_is_no_proxy_is_the_client(void **state)
{
    (void)state;
    static const struct {
        const char *peer, *headers, *client;
    } cases[] = {
        {"10.0.0.1", "", "10.0.0.1"},
        {"10.0.0.1", XFF "203.0.113.7" END, "203.0.113.7"},
        {"10.0.0.1", XFF "198.51.100.1, 203.0.113.7" END, "203.0.113.7"},
        {"10.0.0.1", XFF "198.51.100.1,203.0.113.7,10.9.9.9 , 10.8.8.8" END, "203.0.113.7"},
        {"10.0.0.1", "x-forwarded-for:203.0.113.7" END, "203.0.113.7"},
        {"10.0.0.1", XFF "203.0.113.7" END "Via: x" END XFF "10.1.1.1" END, "203.0.113.7"},
        {"10.0.0.1", XFF "198.51.100.1" END XFF "203.0.113.7" END, "203.0.113.7"},
        {"10.0.0.1", XFF "2001:db8::7" END, "2001:db8::7"},
        {"10.0.0.1", XFF "[2001:db8::7]:4711" END, "2001:db8::7"},
        {"10.0.0.1", XFF "[2001:db8::7]" END, "2001:db8::7"},
        {"10.0.0.1", XFF "203.0.113.7:4711" END, "203.0.113.7"},
        {"10.0.0.1", XFF "::ffff:203.0.113.7" END, "203.0.113.7"},
        {"2001:db8:ffff::1", XFF "203.0.113.7, 2001:db8:ffff:1::2" END, "203.0.113.7"},
        {"::ffff:10.0.0.1", XFF "203.0.113.7" END, "203.0.113.7"},
        /* N-8704: loopback may be a hop, but it is no client's address once the request has crossed the network. */
        {"10.0.0.1", XFF "127.0.0.1" END, "10.0.0.1"},
        {"10.0.0.1", XFF "::1" END, "10.0.0.1"},
        {"10.0.0.1", XFF "::ffff:127.0.0.2" END, "10.0.0.1"},
        {"127.0.0.1", XFF "127.0.0.1, 10.1.1.1" END, "10.1.1.1"},
        {"10.0.0.1", XFF "203.0.113.7, 127.0.0.1" END, "203.0.113.7"},
        {"127.0.0.1", XFF "127.0.0.2" END, "127.0.0.2"},
        /* Nor can a host of a trusted range choose another address of that range. */
        {"10.0.0.1", XFF "10.0.5.5" END, "10.0.0.1"},
        {"10.0.0.1", XFF "10.0.5.5, 10.2.2.2" END, "10.0.0.1"},
        {"10.0.0.1", XFF "2001:db8:ffff::5" END, "10.0.0.1"},
        {"127.0.0.1", XFF "10.0.5.5, 10.2.2.2" END, "10.2.2.2"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const struct client_source from = after(cases[i].peer, cases[i].headers);
        if (strcmp(from.text, cases[i].client) != 0)
            fail_msg("case %zu: %s, want %s", i, from.text, cases[i].client);
    }
}

static void from_others_nothing_is_believed(void **state)
{
    (void)state;
    const struct client_source from = after("203.0.113.9", XFF "198.51.100.1" END "X-Forwarded-Proto: https" END);
    assert_string_equal(from.text, "203.0.113.9");
    assert_false(from.tls);
}

static void what_is_no_address_ends_the_search(void **state)
{
    (void)state;
    static const char *const bad[] = {"unknown",     "_hidden",     "",           "1.2.3", "[::1",
                                      "\"1.2.3.4\"", "1.2.3.4:5:6", "for=1.2.3.4"};
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        char headers[256];
        snprintf(headers, sizeof(headers), XFF "198.51.100.1, %s, 10.7.7.7" END, bad[i]);
        const struct client_source from = after("10.0.0.1", headers);
        if (strcmp(from.text, "10.0.0.1") != 0)
            fail_msg("%s gives %s", bad[i], from.text);
    }
}

static void the_scheme_is_what_the_last_proxy_says(void **state)
{
    (void)state;
    assert_true(after("10.0.0.1", "X-Forwarded-Proto: https" END).tls);
    assert_true(after("10.0.0.1", "X-Forwarded-Proto: http, HTTPS" END).tls);
    assert_false(after("10.0.0.1", "X-Forwarded-Proto: https, http" END).tls);
    assert_false(after("10.0.0.1", "X-Forwarded-Proto: https" END "X-Forwarded-Proto: http" END).tls);
    assert_false(after("10.0.0.1", "X-Forwarded-Proto: httpsx" END).tls);
    assert_false(after("10.0.0.1", "X-Forwarded-Proto:" END).tls);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_named_header_counts),
        cmocka_unit_test(the_rightmost_address_that_is_no_proxy_is_the_client),
        cmocka_unit_test(from_others_nothing_is_believed),
        cmocka_unit_test(what_is_no_address_ends_the_search),
        cmocka_unit_test(the_scheme_is_what_the_last_proxy_says),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
