/* test_asset_cache.c: which paths are digested, which answers are kept, and what makes room (U-040, U-042 to U-044). */
#include "unit.h"

#include "c_src/pages/asset_cache.h"

#define YEAR "cache-control: public, max-age=31536000\r\n"
#define DIGEST "0123456789abcdef0123456789abcdef"
#define SCRIPT "/a-" DIGEST ".js"

enum { SECOND_US = 1000000, DAY_MINUTES = 24 * 60, ORIGIN = 1, OTHER = 2 };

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
    assert_true(page_head_make(&head, &h, &from, NULL, false));
    return head;
}

static void answer(const char *target, const char *asked, const char *told, struct slice body)
{
    struct page_head head = request(target, asked);
    struct asset_fill *f =
        asset_is_plain_request(&head) ? asset_fill_begin(cache, 0, &head, ORIGIN, slice_str(told), -1) : NULL;
    asset_fill_add(f, body);
    asset_body_release(f ? asset_fill_keep(f) : NULL);
    buf_fini(&head.text);
}

static struct asset *kept(const char *target, const char *asked)
{
    struct page_head head = request(target, asked);
    struct asset *a = asset_cache_find(cache, 0, &head);
    buf_fini(&head.text);
    return a;
}

static struct asset_body *find(const char *target, const char *asked)
{
    struct asset *a = kept(target, asked);
    buf_reset(&lines);
    struct asset_body *body = a ? asset_hit(a, &lines) : NULL;
    asset_body_release(body);
    return body;
}

static void digests_and_hashes_are_told_from_words(void **state)
{
    static const char *const digested[] = {"/a/app-" DIGEST ".js",  "/app.js-" DIGEST ".map", ("/LICENSE-" DIGEST),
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
        {"", YEAR "cdn-cache-control: no-store\r\n", false},
        {"", YEAR "Surrogate-Control: no-store\r\n", false},
        {"", YEAR "cdn-cache-control: max-age=60\r\n", true},
        {"", YEAR "Set-Cookie: a=1\r\n", false},
        {"", YEAR "vary: a, *\r\n", false},
        {"", YEAR "age: 99999999999999999999999\r\n", false},
        {"Authorization: x\r\n", YEAR, false},
        {"Range: bytes=0-\r\n", YEAR, false},
        {"If-None-Match: \"a\"\r\n", YEAR, false},
        {"Transfer-Encoding: chunked\r\n", YEAR, false},
        {"", YEAR "cdn-cache-control: private\r\n", false},
        {"", "cache-control: s-maxage=5\r\n" YEAR, false},
        {"", "cache-control: publicly, max-age=31536000\r\n", false},
        {"Cookie: user=ann\r\n", YEAR "etag: \"user=ann\"\r\n", false},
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
                                         "A: 11\r\n",
                                         "A: 1\r\nA:\r\n",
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
    assert_null(asset_cache_find(cache, 1, &head));
    buf_fini(&head.text);
    from.tls = true;
    assert_null(find("/a?q", "A: 1\r\n"));
}

static void the_host_that_a_proxy_names_is_part_of_the_key(void **state)
{
    (void)state;
    from.forwarded = true;
    answer("/a", "X-Forwarded-Host: shop\r\n", YEAR, SLICE_LIT("x"));
    assert_true(kept("/a", "X-Forwarded-Host: shop\r\n") && !kept("/a", "X-Forwarded-Host: blog\r\n"));
}

static void each_header_of_vary_keeps_visitors_apart(void **state)
{
    (void)state;
    answer("/a", "Cookie: ann\r\nAccept: a\r\nOrig: a\r\n", YEAR "vary: Cookie , accept,orig\r\n", SLICE_LIT("x"));
    assert_non_null(kept("/a", "Cookie: ann\r\nAccept: a\r\nOrig: a\r\n"));
    assert_null(kept("/a", "Cookie: Ann\r\nAccept: a\r\nOrig: a\r\n"));
    assert_null(kept("/a", "Cookie: ann\r\nAccept: b\r\nOrig: a\r\n"));
    assert_null(kept("/a", "Cookie: ann\r\nAccept: a\r\nOrig: b\r\n"));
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

static void invented_queries_share_a_body_and_push_out_nothing_in_use(void **state)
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
        if (i % 10000 == 0)
            assert_non_null(find("/a?vsn=d", ""));
    }
    assert_in_range(metrics.value[METRIC_ASSET_CACHE_BYTES], ASSET_ALIAS_BYTES - 2000, ASSET_ALIAS_BYTES + 2000);
    assert_true(find("/old", "") && find("/a?vsn=d", ""));
    answer("/new", "", YEAR, SLICE_LIT("new"));
    assert_non_null(find("/new", ""));
    answer("/new?vsn=d", "", YEAR, SLICE_LIT("new"));
    assert_non_null(find("/new?vsn=d", ""));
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

static void answers_without_a_hit_make_room_first(void **state)
{
    (void)state;
    answer_large(0, ASSET_BYTES_MAX + 1, false);
    assert_null(find("/0", ""));
    for (int i = 1; i <= 20; i++)
        answer_large(i, ASSET_BYTES_MAX, i <= 5);
    assert_true(kept("/1", "") && kept("/5", "") && !kept("/18", "") && kept("/19", ""));
    timers.now_us += 3601ULL * SECOND_US;
    assert_non_null(find("/1", ""));
    answer_large(21, ASSET_BYTES_MAX, true);
    assert_true(kept("/1", "") && !kept("/2", "") && kept("/3", "") && kept("/19", ""));
}

static void a_full_cache_takes_new_files_that_are_asked_in_turn(void **state)
{
    (void)state;
    for (int i = 1; i <= 70; i++)
        answer_large(i, 1 << 20, true);
    for (int i = 71; i <= 80; i++)
        answer_large(i, 1 << 20, false);
    assert_true(kept("/71", "") && kept("/80", "") && kept("/70", "") && !kept("/1", ""));
}

static void bodies_that_are_still_sent_stay_bounded(void **state)
{
    struct asset_body *held[ASSET_LOOSE_BYTES / ASSET_BYTES_MAX];
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(held); i++) {
        answer_large(1, ASSET_BYTES_MAX, true);
        held[i] = asset_hit(kept("/1", ""), &lines);
        asset_cache_clear(cache);
    }
    answer("/a", "", YEAR, SLICE_LIT("x"));
    assert_null(kept("/a", ""));
    for (size_t i = 0; i < ARRAY_SIZE(held); i++) {
        assert_int_equal(asset_body_bytes(held[i]).ptr[0], 1);
        asset_body_release(held[i]);
    }
    answer("/a", "", YEAR, SLICE_LIT("x"));
    assert_non_null(kept("/a", ""));
}

static void an_answer_is_due_after_a_while_or_without_its_node(void **state)
{
    (void)state;
    answer("/a?vsn=d", "", YEAR, SLICE_LIT("x"));
    answer("/a-" DIGEST, "", YEAR, SLICE_LIT("x"));
    struct asset *plain = kept("/a?vsn=d", ""), *digested = kept("/a-" DIGEST, "");
    assert_true(asset_state(plain, true) == ASSET_FRESH && asset_state(digested, false) == ASSET_DUE);
    timers.now_us += 3ULL * SECOND_US;
    assert_true(asset_state(plain, true) == ASSET_DUE && asset_state(digested, true) == ASSET_FRESH);
    asset_set_checking(plain, true);
    assert_int_equal(asset_state(plain, true), ASSET_CHECKING);
    timers.now_us += 57ULL * SECOND_US;
    assert_true(asset_state(plain, true) == ASSET_DUE && asset_state(digested, true) == ASSET_DUE);
}

static void a_check_keeps_only_a_digested_file_that_its_own_node_has_not_denied(void **state)
{
    enum { GONE = -1 };
    static const struct {
        const char *target;
        uint64_t node;
        unsigned status;
        bool stands_in;
        int fresh_s;
    } rows[] = {
        {"/a", ORIGIN, 404, false, GONE},
        {"/a", OTHER, 404, false, GONE},
        {"/a", OTHER, 500, false, GONE},
        {"/a", 0, 0, false, GONE},
        {"/a-" DIGEST, ORIGIN, 404, false, GONE},
        {"/a-" DIGEST, ORIGIN, 403, false, GONE},
        {"/a-" DIGEST, ORIGIN, 200, false, GONE},
        {"/a-" DIGEST, OTHER, 302, true, 60},
        {"/a-" DIGEST, OTHER, 200, true, 60},
        {"/a-" DIGEST, OTHER, 404, true, 60},
        {"/a-" DIGEST, OTHER, 500, true, 3},
        {"/a-" DIGEST, ORIGIN, 0, true, 3},
        {"/a-" DIGEST, 0, 0, true, 0},
        {"/a-" DIGEST, OTHER, 431, false, 0},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        answer(rows[i].target, "", YEAR, SLICE_LIT("x"));
        timers.now_us += 60ULL * SECOND_US;
        assert_int_equal(asset_checked(kept(rows[i].target, ""), rows[i].node, rows[i].status), rows[i].stands_in);
        const struct asset *a = kept(rows[i].target, "");
        int fresh_s = a ? 0 : GONE;
        for (; a && asset_state(a, rows[i].node == ORIGIN) == ASSET_FRESH; fresh_s++)
            timers.now_us += SECOND_US;
        assert_int_equal(fresh_s, rows[i].fresh_s);
    }
}

static void an_answer_without_room_ends_only_one_of_another_length(void **state)
{
    (void)state;
    answer("/a", "", YEAR, SLICE_LIT("old"));
    asset_superseded(kept("/a", ""), 3);
    assert_non_null(kept("/a", ""));
    asset_superseded(kept("/a", ""), 4);
    assert_null(kept("/a", ""));
}

/* Returns whether the answer is still kept. */
static bool audit(uint64_t node, unsigned status, bool is_immutable)
{
    struct asset_audit next;
    assert_false(asset_audit_next(cache, &next));
    timers.now_us += DIGESTED_TRUST_US;
    assert_true(asset_audit_next(cache, &next));
    asset_audited(cache, &next, node, status, is_immutable);
    return asset_cache_has_audits(cache);
}

static void an_audit_ends_what_the_last_node_that_had_it_denies(void **state)
{
    (void)state;
    answer(SCRIPT, "", YEAR, SLICE_LIT("x"));
    assert_true(audit(ORIGIN, 200, true) && audit(ORIGIN, 503, false) && audit(OTHER, 404, false));
    assert_false(audit(ORIGIN, 200, false));
    answer(SCRIPT, "", YEAR, SLICE_LIT("x"));
    assert_true(audit(OTHER, 200, true));
    assert_int_equal(asset_state(kept(SCRIPT, ""), true), ASSET_DUE);
    assert_false(audit(OTHER, 404, false));
}

static void a_denial_of_any_node_ends_an_answer(void **state)
{
    static const unsigned denials[] = {401, 403, 410, 451};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(denials); i++) {
        answer(SCRIPT, "", YEAR, SLICE_LIT("x"));
        assert_false(asset_checked(kept(SCRIPT, ""), OTHER, denials[i]));
        assert_null(kept(SCRIPT, ""));
        answer(SCRIPT, "", YEAR, SLICE_LIT("x"));
        assert_false(audit(OTHER, denials[i], false));
    }
}

/* Lets two days pass without a visitor. Returns how many requests the node got, which confirms each. */
static unsigned count_audits(void)
{
    unsigned count = 0;
    for (int minute = 0; minute < 2 * DAY_MINUTES; minute++) {
        timers.now_us += DIGESTED_TRUST_US;
        for (struct asset_audit next; asset_audit_next(cache, &next); count += next.key.len > 0)
            if (next.key.len)
                asset_audited(cache, &next, ORIGIN, 200, true);
    }
    return count;
}

/* U-2480 */
static void audits_end_without_visitors_and_take_the_answer_along(void **state)
{
    static const struct {
        const char *target, *told;
        bool has_hit;
        unsigned audits;
    } rows[] = {
        {"/p-" DIGEST ".jpg", YEAR, false, 0},
        {"/p-" DIGEST ".jpg?a.js", YEAR, true, 0},
        {SCRIPT "?vsn=d", YEAR, false, DAY_MINUTES},
        {SCRIPT, "cache-control: public, max-age=150, immutable\r\n", true, 2},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        answer(rows[i].target, "", rows[i].told, SLICE_LIT("x"));
        assert_true(!rows[i].has_hit || find(rows[i].target, ""));
        assert_int_equal(count_audits(), rows[i].audits);
        assert_int_equal(asset_cache_clear(cache), 0);
    }
}

static void answer_with_queries(int count)
{
    for (int i = 0; i < count; i++) {
        char target[64];
        snprintf(target, sizeof(target), SCRIPT "?%d", i);
        answer(target, "", YEAR, SLICE_LIT("x"));
    }
}

static void invented_keys_are_not_audited(void **state)
{
    (void)state;
    answer_with_queries(300);
    assert_int_equal(count_audits(), 4 * DAY_MINUTES);
}

static void pictures_take_no_turn_from_a_script(void **state)
{
    char target[64];
    struct asset_audit next;
    (void)state;
    for (int i = 0; i < 1500; i++) {
        (void)snprintf(target, sizeof(target), "/%d-" DIGEST ".png", i);
        answer(target, "", YEAR, slice_str(target));
        assert_non_null(find(target, ""));
    }
    answer(SCRIPT, "", YEAR, SLICE_LIT("x"));
    for (int turn = 0; turn < 7 * 600; turn++, timers.now_us += SECOND_US / 10)
        while (asset_audit_next(cache, &next) && !next.key.len)
            continue;
    assert_non_null(kept(SCRIPT, ""));
    assert_null(kept(target, ""));
}

static void a_picture_outlasts_its_node_while_visitors_ask_for_it(void **state)
{
    struct asset_audit next;
    (void)state;
    answer("/p-" DIGEST ".jpg", "", YEAR, SLICE_LIT("x"));
    for (int minute = 0; minute < 30; minute++) {
        timers.now_us += DIGESTED_TRUST_US / 2;
        assert_true(asset_checked(kept("/p-" DIGEST ".jpg", ""), OTHER, 404));
        timers.now_us += DIGESTED_TRUST_US / 2;
        assert_true(asset_audit_next(cache, &next) && !next.key.len && asset_cache_has_audits(cache));
    }
    assert_int_equal(count_audits() + asset_cache_clear(cache), 0);
}

static void a_hit_prolongs_the_audits_and_an_earlier_version_outlasts_them(void **state)
{
    (void)state;
    answer(SCRIPT, "", YEAR, SLICE_LIT("x"));
    for (int minute = 0; minute < 2 * DAY_MINUTES; minute++)
        assert_true(find(SCRIPT, "") && audit(ORIGIN, 200, true));
    for (int minute = 0; minute < 2 * DAY_MINUTES; minute++)
        assert_true(audit(OTHER, 404, false));
}

static void an_audit_asks_with_the_key_and_aliases_give_way_in_a_backlog(void **state)
{
    struct asset_audit next;
    (void)state;
    answer(SCRIPT "?b", "Cookie: c\r\nX-A: 1\r\nX-A: 2\r\n", YEAR "vary: x-a\r\n", SLICE_LIT("x"));
    answer_with_queries(4);
    assert_non_null(find(SCRIPT "?3", ""));
    timers.now_us += DIGESTED_TRUST_US + 11 * SECOND_US;
    assert_true(asset_audit_next(cache, &next));
    buf_reset(&lines);
    assert_false(asset_audit_put_request(cache, next.key, &lines));
    assert_true(slice_is(buf_slice(&lines), "HEAD " SCRIPT "?b HTTP/1.1\r\nhost: a\r\nx-a: 1\r\nx-a: 2\r\n\r\n"));
    for (int i = 0; i < 4; i++)
        assert_true(asset_audit_next(cache, &next) && (next.key.len > 0) == (i < 3));
    assert_null(kept(SCRIPT "?3", ""));
    timers.now_us += 2 * DIGESTED_TRUST_US + SECOND_US;
    for (int i = 0; i < 4; i++)
        assert_true(asset_audit_next(cache, &next));
    assert_false(asset_cache_has_audits(cache));
}

static void a_new_answer_replaces_the_old_one_but_not_its_aliases(void **state)
{
    (void)state;
    answer("/a?vsn=d", "", YEAR, SLICE_LIT("old"));
    answer("/a-" DIGEST, "", YEAR, SLICE_LIT("old"));
    answer("/a?vsn=d", "", YEAR, SLICE_LIT("new"));
    assert_true(slice_is(asset_body_bytes(find("/a?vsn=d", "")), "new"));
    assert_true(slice_is(asset_body_bytes(find("/a-" DIGEST, "")), "old"));
    answer("/a?vsn=d", "Origin: o\r\n", YEAR "vary: b\r\n", SLICE_LIT("new"));
    assert_true(!kept("/a?vsn=d", "") && kept("/a?vsn=d", "Origin: o\r\n"));
}

static void a_change_of_a_url_ends_all_its_variants(void **state)
{
    struct page_head head = request("/a", "");
    (void)state;
    answer("/a", "", YEAR, SLICE_LIT("x"));
    answer("/a", "Accept-Encoding: br\r\n", YEAR, SLICE_LIT("y"));
    asset_cache_invalidate(cache, 0, &head, 404);
    assert_int_equal(asset_state(kept("/a", ""), true), ASSET_FRESH);
    asset_cache_invalidate(cache, 0, &head, 302);
    assert_int_equal(asset_state(kept("/a", ""), true), ASSET_DUE);
    asset_cache_invalidate(cache, 0, &head, 204);
    assert_int_equal(asset_cache_clear(cache), 0);
    buf_fini(&head.text);
}

static void a_hit_has_the_standard_headers(void **state)
{
#define STANDARD                                                                                                       \
    YEAR "link: a\r\nreporting-endpoints: b\r\norigin-agent-cluster: ?1\r\ndocument-policy: c\r\n"                     \
         "clear-site-data: d\r\nsurrogate-control: e\r\n"
    (void)state;
    answer("/a", "", STANDARD, SLICE_LIT("x"));
    assert_non_null(find("/a", ""));
    assert_true(slice_is(buf_slice(&lines), STANDARD "age: 0\r\n"));
}

static void an_answer_on_its_way_is_not_kept_after_a_clearing(void **state)
{
    struct page_head head = request("/a", "");
    struct asset_fill *f = asset_fill_begin(cache, 0, &head, ORIGIN, SLICE_LIT(YEAR), 1);
    (void)state;
    assert_non_null(f);
    asset_fill_add(f, SLICE_LIT("x"));
    asset_cache_clear(cache);
    asset_body_release(asset_fill_keep(f));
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
        CASE(the_host_that_a_proxy_names_is_part_of_the_key),
        CASE(each_header_of_vary_keeps_visitors_apart),
        CASE(an_answer_is_kept_no_longer_than_it_says),
        CASE(invented_queries_share_a_body_and_push_out_nothing_in_use),
        CASE(answers_without_a_hit_make_room_first),
        CASE(a_full_cache_takes_new_files_that_are_asked_in_turn),
        CASE(bodies_that_are_still_sent_stay_bounded),
        CASE(an_answer_is_due_after_a_while_or_without_its_node),
        CASE(a_check_keeps_only_a_digested_file_that_its_own_node_has_not_denied),
        CASE(an_answer_without_room_ends_only_one_of_another_length),
        CASE(an_audit_ends_what_the_last_node_that_had_it_denies),
        CASE(a_denial_of_any_node_ends_an_answer),
        CASE(audits_end_without_visitors_and_take_the_answer_along),
        CASE(invented_keys_are_not_audited),
        CASE(pictures_take_no_turn_from_a_script),
        CASE(a_picture_outlasts_its_node_while_visitors_ask_for_it),
        CASE(a_hit_prolongs_the_audits_and_an_earlier_version_outlasts_them),
        CASE(an_audit_asks_with_the_key_and_aliases_give_way_in_a_backlog),
        CASE(a_new_answer_replaces_the_old_one_but_not_its_aliases),
        CASE(a_change_of_a_url_ends_all_its_variants),
        CASE(a_hit_has_the_standard_headers),
        CASE(an_answer_on_its_way_is_not_kept_after_a_clearing),
    };
    return cmocka_run_group_tests_name("asset_cache", tests, NULL, NULL);
}
