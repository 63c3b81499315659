/* test_asset_cache.c: which paths are digested, which answers are kept, and what makes room (U-040, U-042 to U-044). */
#include "unit.h"

#include "c_src/pages/asset_cache.h"

#define YEAR "cache-control: public, max-age=31536000\r\n"
#define DIGEST "0123456789abcdef0123456789abcdef"

enum { SECOND_US = 1000000 };

static struct timers timers;
static struct metrics metrics;
static struct asset_cache *cache;
static struct client_source from;
static struct buf lines;

static int set_up(void **state)
{
    (void)state;
    from = (struct client_source){.text = "192.0.2.1"};
    timers.now_us = SECOND_US;
    cache = asset_cache_new(&timers, &metrics);
    return !cache;
}

static int tear_down(void **state)
{
    (void)state;
    asset_cache_free(cache);
    buf_fini(&lines);
    return metrics.value[METRIC_ASSET_CACHE_BYTES] != 0;
}

static struct page_head request(const char *target, const char *headers)
{
    char text[1024];
    struct http_head h;
    struct page_head head;
    struct err e;
    size_t used;
    snprintf(text, sizeof(text), "GET %s HTTP/1.1\r\nHost: a\r\n%s\r\n", target, headers);
    assert_int_equal(http_head_parse(slice_str(text), &h, &used, &e), BG_OK);
    assert_true(page_head_make(&head, &h, &from, NULL));
    return head;
}

static void answer(const char *target, const char *asked, const char *told, struct slice body)
{
    struct page_head head = request(target, asked);
    struct asset_fill *f =
        asset_is_plain_request(&head) ? asset_fill_begin(cache, 0, &head, slice_str(told), -1) : NULL;
    asset_fill_add(f, body);
    asset_fill_end(f, true);
    buf_fini(&head.text);
}

static struct blob *find(const char *target, const char *asked)
{
    struct page_head head = request(target, asked);
    buf_reset(&lines);
    struct blob *body = asset_cache_find(cache, 0, &head, &lines);
    buf_fini(&head.text);
    return body;
}

static void digests_and_hashes_are_told_from_words(void **state)
{
    static const char *const digested[] = {"/a/app-" DIGEST ".js",  "/app.js-" DIGEST ".map", "/LICENSE-" DIGEST,
                                           "/a/chunk-ABCDEFGH.js",  "/index-Bx_3-a9d.js",     "/index-aBcdefgh.js.map",
                                           "/a/vendor.0a1b2c3d.css"};
    static const char *const others[] = {"/",
                                         "*",
                                         "/app.js",
                                         "/user-settings.js",
                                         "/my-Favorite.html",
                                         "/report-20240101.pdf",
                                         ("/u/" DIGEST),
                                         ("/a-" DIGEST "/b"),
                                         "/p/a-A2B3C4D5",
                                         "/a-A2B3C4D5E.js"};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(digested); i++)
        assert_true(asset_is_digested(slice_str(digested[i])));
    for (size_t i = 0; i < ARRAY_SIZE(others); i++)
        assert_false(asset_is_digested(slice_str(others[i])));
}

static void only_public_and_lasting_answers_are_kept(void **state)
{
    static const struct {
        const char *asked, *told;
        bool is_kept;
    } rows[] = {
        {"", YEAR, true},
        {"", "Cache-Control: Public\r\ncache-control: immutable\r\n", true},
        {"", "cache-control: public, max-age=60, immutable\r\n", true},
        {"Sec-Fetch-Site: same-origin\r\nCookie: a=1\r\n", YEAR "cross-origin-resource-policy: same-origin\r\n", true},
        {"", "cache-control: public\r\n", false},
        {"", "cache-control: public, max-age=31535999\r\n", false},
        {"", "cache-control: max-age=31536000, immutable\r\n", false},
        {"", "cache-control: public, max-age=0, immutable\r\n", false},
        {"", "cache-control: public, immutable\r\nexpires: 0\r\n", false},
        {"", YEAR "cache-control: s-maxage=5\r\n", false},
        {"", YEAR "cache-control: private\r\n", false},
        {"", YEAR "cache-control: no-cache=\"a\"\r\n", false},
        {"", YEAR "cache-control: no-store\r\n", false},
        {"", YEAR "Set-Cookie: a=1\r\n", false},
        {"", YEAR "vary: a, *\r\n", false},
        {"", YEAR "age: 99999999999999999999999\r\n", false},
        {"Authorization: x\r\n", YEAR, false},
        {"Content-Length: 1\r\n", YEAR, false},
        {"X-Name: evil.exe\r\n", YEAR "content-disposition: attachment; filename=evil.exe\r\n", false},
        {"Accept-Language: de\r\n", YEAR "content-language: de\r\n", false},
        {"Accept-Language: de\r\n", YEAR "content-language: de\r\nvary: accept-language\r\n", true},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        answer("/a", rows[i].asked, rows[i].told, SLICE_LIT("x"));
        assert_int_equal(asset_cache_clear(cache), rows[i].is_kept);
    }
    from.certificate = SLICE_LIT("der");
    answer("/a", "", YEAR, SLICE_LIT("x"));
    assert_int_equal(asset_cache_clear(cache), 0);
}

static void the_key_holds_all_that_an_answer_depends_on(void **state)
{
    static const char *const others[] = {"",
                                         "A: 1\r\nA: 1\r\n",
                                         "B: 1\r\n",
                                         "A: 1\r\nB:\r\n",
                                         "A: 1\r\nOrigin: o\r\n",
                                         "A: 1\r\nAccept-Encoding: br\r\n",
                                         "A: 1\r\nConnection: a\r\n"};
    (void)state;
    answer("/a?q", "A: 1\r\n", YEAR "vary: a\r\nx-request-id: 1\r\nVary: B\r\nx-mine: 1\r\ndate: x\r\n",
           SLICE_LIT("x"));
    assert_non_null(find("/a?q", "C: 1\r\na: 1\r\n"));
    assert_true(slice_is(buf_slice(&lines), YEAR "vary: a\r\nVary: B\r\nage: 0\r\n"));
    for (size_t i = 0; i < ARRAY_SIZE(others); i++)
        assert_null(find("/a?q", others[i]));
    assert_null(find("/a", "A: 1\r\n"));
    assert_null(find("http://b/a?q", "A: 1\r\n"));
    struct page_head head = request("/a?q", "A: 1\r\n");
    assert_null(asset_cache_find(cache, 1, &head, &lines));
    buf_fini(&head.text);
    from.tls = true;
    assert_null(find("/a?q", "A: 1\r\n"));
}

static void an_answer_is_kept_no_longer_than_it_says(void **state)
{
    (void)state;
    answer("/a", "", "cache-control: public, immutable, max-age=60\r\nage: 10\r\n", SLICE_LIT("x"));
    timers.now_us += 49ULL * SECOND_US;
    assert_non_null(find("/a", ""));
    assert_true(slice_is(slice_make(lines.data + lines.len - 9, 9), "age: 59\r\n"));
    timers.now_us += SECOND_US;
    assert_null(find("/a", ""));
}

static void invented_queries_share_a_body_and_push_out_nothing(void **state)
{
    char target[32];
    (void)state;
    answer("/old", "", YEAR, SLICE_LIT("never hit"));
    answer("/a?invented", "", YEAR, SLICE_LIT("x"));
    answer("/a?vsn=d", "", YEAR, SLICE_LIT("x"));
    assert_ptr_equal(find("/a?vsn=d", ""), find("/a?invented", ""));
    for (int i = 0; i < 40000; i++) {
        snprintf(target, sizeof(target), "/a?%d", i);
        answer(target, "", YEAR, SLICE_LIT("x"));
        if (i % 2)
            find(target, "");
    }
    assert_in_range(metrics.value[METRIC_ASSET_CACHE_BYTES], ASSET_ALIAS_BYTES - 2000, ASSET_ALIAS_BYTES + 2000);
    assert_true(find("/old", "") && find("/a?vsn=d", ""));
    answer("/new", "", YEAR, SLICE_LIT("new"));
    assert_non_null(find("/new", ""));
}

static void answer_large(int number, size_t bytes, bool hit)
{
    char target[32], *body = calloc(1, bytes);
    assert_non_null(body);
    body[0] = (char)number;
    snprintf(target, sizeof(target), "/%d", number);
    answer(target, "", YEAR, slice_make(body, bytes));
    free(body);
    assert_true(!hit || find(target, ""));
    assert_true(metrics.value[METRIC_ASSET_CACHE_BYTES] <= ASSET_CACHE_BYTES);
}

static void only_answers_that_are_not_in_use_make_room(void **state)
{
    (void)state;
    answer_large(0, ASSET_BYTES_MAX + 1, false);
    assert_null(find("/0", ""));
    for (int i = 1; i <= 8; i++)
        answer_large(i, ASSET_BYTES_MAX, i != 7);
    assert_null(find("/7", ""));
    answer_large(9, ASSET_BYTES_MAX, false);
    assert_null(find("/9", ""));
    timers.now_us += 3601ULL * SECOND_US;
    assert_non_null(find("/1", ""));
    answer_large(9, ASSET_BYTES_MAX, true);
    assert_true(find("/1", "") && !find("/2", "") && find("/3", ""));
}

static void an_answer_on_its_way_is_not_kept_after_a_clearing(void **state)
{
    struct page_head head = request("/a", "");
    struct asset_fill *f = asset_fill_begin(cache, 0, &head, SLICE_LIT(YEAR), 1);
    (void)state;
    assert_non_null(f);
    asset_fill_add(f, SLICE_LIT("x"));
    asset_cache_clear(cache);
    asset_fill_end(f, true);
    assert_null(find("/a", ""));
    buf_fini(&head.text);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(digests_and_hashes_are_told_from_words),
        CASE(only_public_and_lasting_answers_are_kept),
        CASE(the_key_holds_all_that_an_answer_depends_on),
        CASE(an_answer_is_kept_no_longer_than_it_says),
        CASE(invented_queries_share_a_body_and_push_out_nothing),
        CASE(only_answers_that_are_not_in_use_make_room),
        CASE(an_answer_on_its_way_is_not_kept_after_a_clearing),
    };
    return cmocka_run_group_tests_name("asset_cache", tests, NULL, NULL);
}
