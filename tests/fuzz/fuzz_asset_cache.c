/*
 * fuzz_asset_cache.c: any request, followed by any response, as the cache of assets gets them. What is kept is found
 * again by that request, with its body, and with header lines that are well-formed and set no cookie.
 */
#include "fuzz.h"

#include "base/text.h"
#include "c_src/pages/asset_cache.h"
#include "codec/http/http_reply.h"

static void check_lines(struct slice lines)
{
    while (lines.len) {
        struct slice line = slice_split(&lines, '\n');
        struct http_header h;
        assert_always(line.len > 0 && http_header_parse(slice_make(line.ptr, line.len - 1), &h));
        assert_always(!slice_eq_nocase(h.name, SLICE_LIT("set-cookie")));
    }
}

static void keep_and_find(const struct page_head *request, struct slice lines, struct slice body)
{
    static struct timers timers;
    static struct metrics metrics;
    struct buf replayed = {0};
    struct asset_cache *cache = asset_cache_new(&timers, &metrics);
    assert_always(cache);
    struct asset_fill *f = asset_fill_begin(cache, 0, request, 1, lines, -1);
    bool is_kept = f && body.len;
    asset_fill_add(f, body);
    asset_body_release(f ? asset_fill_keep(f) : NULL);
    struct asset *kept = asset_cache_find(cache, 0, request);
    struct asset_body *found = kept ? asset_hit(kept, &replayed) : NULL;
    assert_always(is_kept ? found && slice_eq(asset_body_bytes(found), body) : !found);
    asset_body_release(found);
    check_lines(buf_slice(&replayed));
    asset_cache_free(cache);
    assert_always(metrics.value[METRIC_ASSET_CACHE_BYTES] == 0);
    buf_fini(&replayed);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct client_source from = {.text = "192.0.2.1"};
    struct slice in = slice_make(data, size);
    struct http_head h;
    struct http_reply reply;
    struct page_head request;
    struct buf lines = {0};
    struct err e;
    size_t used, length;
    (void)asset_is_digested(in);
    if (http_head_parse(in, &h, &used, &e) != BG_OK || http_body_length(&h, &length) == BG_EINVAL)
        return 0;
    in = slice_drop(in, used);
    assert_always(page_head_make(&request, &h, &from, NULL, false));
    if (asset_is_plain_request(&request) && http_reply_head(&reply, &in, false, &lines) == BG_OK)
        keep_and_find(&request, buf_slice(&lines), in);
    buf_fini(&lines);
    buf_fini(&request.text);
    return 0;
}
