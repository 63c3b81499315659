/* http2_memory.c: see http2_memory.h. */
#include "http2_memory.h"

#include <stdint.h>
#include <string.h>

#include "base/side_heap.h"

enum { TABLE_MIN = 4096 };

static void *allocate(size_t size, void *ctx)
{
    (void)ctx;
    return side_heap_alloc(size);
}

static void *allocate_zeros(size_t count, size_t size, void *ctx)
{
    struct http2_memory *m = ctx;
    bool overflows = size && count > SIZE_MAX / size;
    void *block = overflows ? NULL : side_heap_alloc(count * size);
    if (!block)
        return NULL;
    if (count * size >= TABLE_MIN)
        m->table = block;
    return memset(block, 0, count * size);
}

static void forget(struct http2_memory *m, const void *block)
{
    if (m->table == block)
        m->table = NULL;
}

static void *reallocate(void *block, size_t size, void *ctx)
{
    forget(ctx, block);
    return side_heap_realloc(block, size ? size : 1);
}

static void release(void *block, void *ctx)
{
    forget(ctx, block);
    side_heap_free(block);
}

nghttp2_mem http2_memory_allocator(struct http2_memory *m)
{
    return (nghttp2_mem){
        .mem_user_data = m, .malloc = allocate, .free = release, .calloc = allocate_zeros, .realloc = reallocate};
}

void http2_memory_rest(const struct http2_memory *m)
{
    side_heap_drop_zero_pages(m->table);
}
