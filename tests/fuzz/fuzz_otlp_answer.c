/* fuzz_otlp_answer.c: what a collector answers never rejects more spans than were sent. */
#include "fuzz.h"

#include "c_src/ops/admin/otlp_json.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    enum { SENT = 512 };
    struct buf message;
    buf_init(&message, 0);
    assert_always(otlp_read_rejected(slice_make(data, size), SENT, &message) <= SENT);
    assert_always(message.len <= size);
    buf_reset(&message);
    otlp_read_status(slice_make(data, size), &message);
    assert_always(message.len <= size && !(message.len && otlp_is_page(slice_make(data, size))));
    buf_fini(&message);
    return 0;
}
