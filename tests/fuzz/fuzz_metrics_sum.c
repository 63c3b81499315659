/* fuzz_metrics_sum.c: any bytes are taken as a worker's page, and the sum is a page that is read without complaint. */
#include <stdlib.h>

#include "ops/admin/metrics_sum.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct metrics_sum *m = metrics_sum_new(2);
    struct buf page, out;
    buf_init(&page, 0);
    buf_init(&out, 0);
    if (metrics_sum_take(m, 0, slice_make(data, size), 0) > 0)
        abort();
    metrics_sum_write(m, 0, &page);
    if (metrics_sum_take(m, 1, buf_slice(&page), 0) != BG_OK)
        abort();
    metrics_sum_forget(m, 0);
    metrics_sum_forget(m, 1);
    metrics_sum_write(m, UINT64_MAX, &out);
    metrics_sum_expose(&(struct exposition){&out, size % 2, SLICE_LIT("-ready")}, slice_make(data, size));
    buf_fini(&page);
    buf_fini(&out);
    metrics_sum_free(m);
    return 0;
}
