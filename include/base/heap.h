/* heap.h: what the gateway asks of the C library's allocator beyond the standard. Only glibc offers it. */
#ifndef BEAMGATE_HEAP_H
#define BEAMGATE_HEAP_H

#include <stdint.h>

struct heap_usage {
    uint64_t used_bytes;
    uint64_t free_bytes, free_blocks;
    uint64_t mapped_bytes, mapped_blocks; /* large blocks, which are mapped one by one outside the heap */
};

/* Returns the allocator's figures. They are 0 where it keeps none, as with musl. */
struct heap_usage heap_usage(void);

/* Makes the allocator return each large block to the system when it is freed. */
void heap_return_large_blocks(void);

#endif
