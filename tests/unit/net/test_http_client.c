/* test_http_client.c: which URLs are taken, and that a silent name server holds nothing up. */
#include "unit.h"

#include <semaphore.h>

#include "net/http_client.h"
#include "other_threads.h"

static sem_t entered, released;
static unsigned answers;

static int hanging_resolver(const char *host, const char *service, const struct addrinfo *wanted,
                            struct addrinfo **found)
{
    (void)host;
    (void)service;
    (void)wanted;
    (void)found;
    sem_post(&entered);
    sem_wait(&released);
    return EAI_AGAIN;
}

static void on_answer(void *ctx, const struct http_client_answer *a)
{
    (void)ctx;
    assert_int_equal(a->status, 0);
    assert_string_equal(a->error, "it does not answer in time");
    answers++;
}

/* The resolver is released only at the end, so any wait for it would hang this test. */
static void a_hanging_resolver_delays_neither_the_timeout_nor_the_end(void **state)
{
    struct timers timers;
    uv_loop_t loop;
    (void)state;
    sem_init(&entered, 0, 0);
    sem_init(&released, 0, 0);
    timers_init(&timers, 1);
    assert_int_equal(uv_loop_init(&loop), 0);
    const struct http_client_options o = {.loop = &loop,
                                          .timers = &timers,
                                          .url = "https://localhost/keys",
                                          .max_body_bytes = 100,
                                          .timeout_us = 1000,
                                          .resolve = hanging_resolver,
                                          .done = on_answer};
    struct http_client *c = http_client_new(&o);
    assert_non_null(c);
    assert_int_equal(http_client_send(c, SLICE_NONE), BG_OK);
    sem_wait(&entered);
    timers_run(&timers, 2000, 0);
    assert_int_equal(answers, 1);
    assert_int_equal(http_client_send(c, SLICE_NONE), BG_OK);
    http_client_free(c);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
    assert_int_equal(answers, 1);
    timers_fini(&timers);
    for (; has_other_threads(); uv_sleep(1)) /* The resolver's thread must not outlive the program. */
        sem_post(&released);
}

static void only_web_urls_without_credentials_are_valid(void **state)
{
    static const char *const good[] = {"http://a", "https://a.example:8443/b/?c=d", "http://[::1]:4318/"};
    static const char *const bad[] = {"",
                                      "a:4318",
                                      "file:///a",
                                      "ftp://a",
                                      "http://",
                                      "http:///a",
                                      "https://u:p@a/",
                                      "https://a/#b",
                                      "https://a/b c",
                                      "https://a:99999",
                                      "https://\xc3\xa4.example",
                                      "https://%c3%a4.example"};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(good); i++)
        assert_true(http_client_url_valid(good[i]));
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        assert_false(http_client_url_valid(bad[i]));
}

static void no_proxy_lists_hosts_and_their_domains(void **state)
{
    static const struct {
        const char *list, *host;
        bool listed;
    } cases[] = {
        {"", "a.example", false},         {"*", "a.example", true},        {"x, A.Example", "a.example", true},
        {"example", "a.example", true},   {".example", "a.example", true}, {"*.example", "a.example", true},
        {"ample", "a.example", false},    {",.,", "a.example", false},     {"b.a.example", "a.example", false},
        {"127.0.0.1", "127.0.0.1", true}, {"::1", "[::1]", true},          {"[::1]", "[::1]", true},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
        assert_int_equal(http_client_host_listed(slice_str(cases[i].list), slice_str(cases[i].host)), cases[i].listed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_hanging_resolver_delays_neither_the_timeout_nor_the_end),
                                       cmocka_unit_test(no_proxy_lists_hosts_and_their_domains),
                                       cmocka_unit_test(only_web_urls_without_credentials_are_valid)};
    return cmocka_run_group_tests_name("http_client", tests, NULL, NULL);
}
