/*
 * fuzz_poll_numbers.c: any bytes as the query of a poll. A number that is read can be written and read again. Once the
 * query is stripped, the general reader of queries finds none of the parameters, and the others as they were.
 */
#include "fuzz.h"

#include "codec/channel/poll_numbers.h"
#include "codec/http/http_head.h"

static bool is_same(struct poll_number a, struct poll_number b)
{
    return a.value == b.value && a.is_given == b.is_given && a.resumes == b.resumes;
}

static void check_number(struct slice query, struct slice stripped, enum poll_method method)
{
    struct poll_number number, again;
    struct buf written = {0};
    assert_always(poll_number_read(stripped, method, &number) && !number.is_given);
    if (!poll_number_read(query, method, &number))
        return;
    buf_add_slice(&written, stripped);
    poll_number_put(&written, method, number);
    assert_always(poll_number_read(buf_slice(&written), method, &again) && is_same(number, again));
    buf_fini(&written);
}

static void check_parameters(struct slice query, struct slice stripped)
{
    static const char *const names[] = {"phx:ack", "phx:seq", "phx:resume", "phx:resumable"};
    struct buf before = {0}, after = {0};
    if (http_query_get(query, "vsn", &before) == BG_OK)
        assert_always(http_query_get(stripped, "vsn", &after) == BG_OK &&
                      slice_eq(buf_slice(&before), buf_slice(&after)));
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        assert_always(http_query_get(stripped, names[i], &after) != BG_OK);
    buf_fini(&before);
    buf_fini(&after);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice query = slice_make(data, size);
    struct buf stripped = {0};
    poll_numbers_strip(&stripped, query);
    assert_always(stripped.len <= size);
    check_number(query, buf_slice(&stripped), POLL_GET);
    check_number(query, buf_slice(&stripped), POLL_POST);
    check_parameters(query, buf_slice(&stripped));
    buf_fini(&stripped);
    return 0;
}
