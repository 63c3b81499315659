/* test_gzip.c: which requests have or accept gzip, and the bounds on inflating. */
#include "unit.h"

#include "codec/http/gzip.h"
#include "codec/http/http_head.h"

static struct http_head head_with(const char *name, const char *value)
{
    return (struct http_head){.headers = {{slice_str(name), slice_str(value)}}, .headers_count = 1};
}

static void headers_are_read(void **state)
{
    static const struct {
        const char *value;
        bool accepted;
        enum content_coding coding;
    } cases[] = {
        {"gzip", true, CODING_GZIP},          {"X-GZIP", true, CODING_GZIP},
        {"identity", false, CODING_NONE},     {"", false, CODING_NONE},
        {"br, gzip", true, CODING_OTHER},     {"gzip, gzip", true, CODING_OTHER},
        {"gzip;q=0.01", true, CODING_OTHER},  {"gzip; q=0.0", false, CODING_OTHER},
        {"*, gzip;q=0", false, CODING_OTHER}, {"*", true, CODING_OTHER},
        {"*;q=0", false, CODING_OTHER},       {"deflate", false, CODING_OTHER},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct http_head accept = head_with("Accept-Encoding", cases[i].value);
        struct http_head content = head_with("Content-Encoding", cases[i].value);
        if (gzip_is_accepted(&accept) != cases[i].accepted || gzip_coding_of(&content) != cases[i].coding)
            fail_msg("%s is misread", cases[i].value);
    }
}

static int inflated(struct slice body, size_t max, size_t *len)
{
    struct buf out = {0};
    int rc = gzip_inflate(body, &out, max, &(size_t){0});
    *len = out.len;
    buf_fini(&out);
    return rc;
}

static void inflating_is_bounded_and_checked(void **state)
{
    static const char zeros[100000];
    struct deflater *d = deflater_new();
    struct buf body = {0};
    size_t len;
    (void)state;
    for (int member = 0; member < 2; member++)
        gzip_put(&(struct gzip_writer){0}, d, &body, slice_make(zeros, sizeof(zeros)), true);
    assert_int_equal(inflated(buf_slice(&body), 2 * sizeof(zeros), &len), BG_OK);
    assert_int_equal(len, 2 * sizeof(zeros));
    assert_int_equal(inflated(buf_slice(&body), 2 * sizeof(zeros) - 1, &len), BG_ELIMIT);
    assert_int_equal(inflated(slice_make(body.data, body.len - 1), SIZE_MAX, &len), BG_EINVAL);
    body.data[body.len - 5] ^= 1;
    assert_int_equal(inflated(buf_slice(&body), SIZE_MAX, &len), BG_EINVAL);
    buf_reset(&body);
    for (int member = 0; member < 10000; member++)
        gzip_put(&(struct gzip_writer){0}, d, &body, SLICE_NONE, true);
    assert_int_equal(inflated(slice_make(body.data, body.len / 100), SIZE_MAX, &len), BG_OK);
    assert_int_equal(inflated(buf_slice(&body), SIZE_MAX, &len), BG_EINVAL);
    buf_fini(&body);
    deflater_free(d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(headers_are_read),
        cmocka_unit_test(inflating_is_bounded_and_checked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
