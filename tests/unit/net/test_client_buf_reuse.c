/* test_client_buf_reuse.c: a buffer that is used again has nothing of its last client. */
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

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_reused_buffer_keeps_only_its_memory)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
