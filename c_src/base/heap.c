/* heap.c: see heap.h. */
#include "base/heap.h"

#include <malloc.h>

struct heap_usage heap_usage(void)
{
#if !defined(__GLIBC__)
    return (struct heap_usage){0};
#else
#if __GLIBC__ > 2 || __GLIBC_MINOR__ >= 33
    const struct mallinfo2 m = mallinfo2();
#else
    const struct mallinfo m = mallinfo();
#endif
    return (struct heap_usage){.used_bytes = m.uordblks,
                               .free_bytes = m.fordblks,
                               .free_blocks = m.ordblks,
                               .mapped_bytes = m.hblkhd,
                               .mapped_blocks = m.hblks};
#endif
}

/* Left to itself, glibc raises the threshold with each large block that is freed, and so keeps the memory of its
 * busiest hour. The threshold of musl is fixed. */
void heap_return_large_blocks(void)
{
#ifdef M_MMAP_THRESHOLD
    enum { LARGE_BYTES = 128 * 1024 };
    (void)mallopt(M_MMAP_THRESHOLD, LARGE_BYTES);
#endif
}
