/* test_client_buf_reuse.c: a buffer that is used again has nothing of its last client, and one in use keeps no memory
 * that the budget does not count. */
#include "unit.h"

#include "net/client_buf.h"

static void on_deadline(struct timer *t)
{
    (void)t;
}

static void a_reused_buffer_keeps_only_its_memory(void **state)
{
    static struct metrics metrics;
    static struct timers timers;
    struct client_bufs all;
    client_bufs_init(&all, &timers, &metrics, SIZE_MAX);
    struct client_buf *cb = client_buf_get(&all, 1000);
    client_buf_frame_begin(cb);
    cb->deadline.fn = on_deadline;
    cb->of = (struct transport *)state;
    cb->acked = cb->largest = 7;
    const uint8_t *memory = cb->b.data;
    client_buf_put(&all, &cb);

    cb = client_buf_get(&all, 0);
    assert_ptr_equal(cb->b.data, memory);
    assert_true(cb->deadline.fn == NULL);
    assert_null(cb->of);
    assert_false(cb->frame_open);
    assert_int_equal(cb->acked + cb->largest + cb->b.len + cb->b.limit, 0);
    client_buf_put(&all, &cb);
    client_bufs_fini(&all);
}

static struct client_buf *filled(struct client_bufs *all, size_t frames)
{
    static const char payload[60000];
    struct client_buf *cb = client_buf_get(all, 0);
    for (size_t i = 0; i < frames; i++) {
        client_buf_frame_begin(cb);
        buf_add(&cb->b, payload, sizeof(payload));
        assert_true(client_buf_frame_end(cb, FRAME_TEXT));
    }
    return cb;
}

static void memory_returns_when_output_is_read_or_dropped(void **state)
{
    enum { FRAMES = 100, SMALL = 200000 };
    static struct metrics metrics;
    static struct timers timers;
    struct client_bufs all;
    (void)state;
    client_bufs_init(&all, &timers, &metrics, SIZE_MAX);
    struct client_buf *reader = filled(&all, FRAMES), *stalled = filled(&all, FRAMES);
    for (size_t i = 0; i < FRAMES - 1; i++) {
        client_buf_sent(reader, client_buf_peek(reader).whole.len);
        client_buf_compact(&all, reader);
    }
    client_buf_drop_unsent(stalled);
    assert_in_range(reader->b.cap, client_buf_left(reader), SMALL);
    assert_in_range(stalled->b.cap, 0, SMALL);
    client_buf_put(&all, &reader);
    client_buf_put(&all, &stalled);
    client_bufs_fini(&all);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_reused_buffer_keeps_only_its_memory),
                                       cmocka_unit_test(memory_returns_when_output_is_read_or_dropped)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
