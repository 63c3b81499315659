/* test_key_fetch.c: how long an issuer's keys are used, with a clock and an issuer that the test leads. */
#include "unit.h"

#include "config/key_fetch.h"
#include "net/http_client.h"

#define SECOND_US UINT64_C(1000000)
#define ONE_KEY                                                                                                        \
    "{\"keys\":[{\"kty\":\"OKP\",\"crv\":\"Ed25519\",\"x\":\"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo\"}]}"

static const struct http_client_answer has_key = {.status = 200, .body = SLICE_LIT(ONE_KEY)}, is_down = {.status = 503};
static struct timers timers;
static struct metrics metrics;
static struct auth_settings settings;
static struct auth_method method;
static struct http_client_options client;
static bool is_asked;

struct http_client *note_client(const struct http_client_options *o) __asm__("__wrap_http_client_new");
struct http_client *note_client(const struct http_client_options *o)
{
    client = *o;
    return (struct http_client *)&client;
}

int take_url(struct http_client *c, const char *url) __asm__("__wrap_http_client_set_url");
int take_url(struct http_client *c, const char *url)
{
    (void)c, (void)url;
    return BG_OK;
}

int note_request(struct http_client *c, struct slice body) __asm__("__wrap_http_client_send");
int note_request(struct http_client *c, struct slice body)
{
    (void)c, (void)body;
    is_asked = true;
    return BG_OK;
}

void free_nothing(struct http_client *c) __asm__("__wrap_http_client_free");
void free_nothing(struct http_client *c)
{
    (void)c;
}

static int start(void **state)
{
    static char url[] = "https://issuer.test/keys";
    (void)state;
    timers_init(&timers, 1000 * SECOND_US);
    settings = (struct auth_settings){.jwks_url = url};
    method = (struct auth_method){0};
    is_asked = false;
    return key_fetch_start(NULL, &timers, &metrics, &settings, &method, NULL);
}

static int stop(void **state)
{
    (void)state;
    key_fetch_stop(&method);
    jwt_keys_free(method.jwt_keys);
    timers_fini(&timers);
    return 0;
}

/* Returns whether the issuer has been asked by then. */
static bool pass(uint64_t us)
{
    timers_run(&timers, timers.now_us + us, 10);
    return is_asked;
}

static void answer_after(uint64_t us, const struct http_client_answer *answer)
{
    assert_true(pass(us));
    is_asked = false;
    client.done(client.ctx, answer);
}

static bool knows_key(void)
{
    return method.jwt_keys && jwt_keys_count(method.jwt_keys) == 1;
}

static void keys_are_fetched_again_after_five_minutes_or_jwks_refresh_s(void **state)
{
    (void)state;
    answer_after(0, &has_key);
    assert_false(pass(300 * SECOND_US - 1));
    settings.jwks_refresh_s = 20;
    answer_after(1, &has_key);
    assert_false(pass(20 * SECOND_US - 1));
    assert_true(pass(1));
}

static void unknown_keys_cause_one_fetch_in_five_seconds(void **state)
{
    (void)state;
    answer_after(0, &has_key);
    method.key_source->refresh(method.key_source);
    assert_false(pass(5 * SECOND_US - 1));
    assert_true(pass(1));
}

static void an_outage_ends_the_keys_at_jwks_max_age_s_after_the_last_answer(void **state)
{
    (void)state;
    settings.jwks_max_age_s = 1000;
    answer_after(0, &has_key);
    for (uint64_t late_us = 0; late_us < 2; late_us++) {
        answer_after(500 * SECOND_US, &has_key);
        answer_after(1000 * SECOND_US - 1 + late_us, &is_down);
        assert_int_equal(knows_key(), !late_us);
    }
    answer_after(60 * SECOND_US, &has_key);
    assert_true(knows_key());
}

static void inherited_keys_keep_their_age_and_replace_no_newer_ones(void **state)
{
    (void)state;
    settings.jwks_max_age_s = 100;
    key_fetch_restore(&method, has_key.body, timers.now_us - 40 * SECOND_US);
    answer_after(0, &is_down);
    assert_true(knows_key());
    answer_after(60 * SECOND_US, &is_down);
    assert_false(knows_key());
    answer_after(60 * SECOND_US, &(struct http_client_answer){.status = 410});
    key_fetch_restore(&method, has_key.body, timers.now_us);
    assert_false(knows_key());
}

static void only_a_whole_set_or_a_410_takes_keys_away(void **state)
{
    static const struct {
        struct http_client_answer answer;
        bool keeps;
    } rows[] = {
        {{.status = 200, .body = SLICE_LIT("{\"keys\":[]}")}, false},
        {{.status = 410, .body = SLICE_LIT(ONE_KEY)}, false},
        {{.status = 404, .body = SLICE_LIT("{\"keys\":[]}")}, true},
        {{.status = 200, .error = "cut short", .body = SLICE_LIT("{\"keys\":[]}")}, true},
        {{.status = 200, .body = SLICE_LIT("<html>")}, true},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        answer_after(300 * SECOND_US, &has_key);
        assert_true(knows_key());
        answer_after(86400 * SECOND_US, &rows[i].answer);
        assert_int_equal(knows_key(), rows[i].keeps);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, stop)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(keys_are_fetched_again_after_five_minutes_or_jwks_refresh_s),
        TEST(unknown_keys_cause_one_fetch_in_five_seconds),
        TEST(an_outage_ends_the_keys_at_jwks_max_age_s_after_the_last_answer),
        TEST(inherited_keys_keep_their_age_and_replace_no_newer_ones),
        TEST(only_a_whole_set_or_a_410_takes_keys_away),
    };
    return cmocka_run_group_tests_name("key_fetch", tests, NULL, NULL);
}
