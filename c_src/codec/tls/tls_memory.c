/* tls_memory.c: see tls_memory.h. */
#include "codec/tls/tls_memory.h"

#include <openssl/crypto.h>
#include <stdlib.h>

#include "base/side_heap.h"

/* Larger blocks are buffers, which a session holds only while it works. */
enum { LASTING_MAX = 12 * 1024 };

static _Thread_local bool is_aside;

static void *allocate(size_t size, const char *file, int line)
{
    (void)file, (void)line;
    return is_aside && size <= LASTING_MAX ? side_heap_alloc(size) : malloc(size);
}

static void release(void *block, const char *file, int line)
{
    (void)file, (void)line;
    side_heap_free(block);
}

static void *reallocate(void *block, size_t size, const char *file, int line)
{
    if (!block)
        return allocate(size, file, line);
    if (size)
        return side_heap_realloc(block, size);
    side_heap_free(block);
    return NULL;
}

void tls_memory_start(void)
{
    if (side_heap_start())
        (void)CRYPTO_set_mem_functions(allocate, reallocate, release);
}

void tls_memory_set_aside(bool aside)
{
    is_aside = aside;
}
