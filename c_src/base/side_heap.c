/*
 * side_heap.c: see side_heap.h. The heap is a row of slabs, each of which holds blocks of one size. Their records lie
 * apart, so a block has no header, and an empty slab needs none of its pages.
 *
 * Invariant: a slab that has been taken is on the list of its size if it has both used and free blocks, on a list of
 * empty or trimmed ones if it has no used blocks, and on no list if it is full.
 */
#include "base/side_heap.h"

#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/base.h"
#include "base/list.h"
#include "system/system.h"

#if defined(__SANITIZE_ADDRESS__)
#define SANITIZED true
#elif defined(__has_feature)
#define SANITIZED __has_feature(address_sanitizer)
#else
#define SANITIZED false
#endif

enum {
    SLAB_BYTES = 64 * 1024,
    SLABS_MAX = 60 * 1024, /* 3.75 GiB, for more than 80,000 connections */
    FINE_STEP = 16,        /* between the sizes up to FINE_MAX; also the alignment */
    FINE_MAX = 1024,
    COARSE_STEP = 128,
    SPARSE_MIN = 16 * 1024, /* size of a buffer, of which mostly the beginning is used */
    SIZES = FINE_MAX / FINE_STEP + (SIDE_HEAP_BLOCK_MAX - FINE_MAX) / COARSE_STEP + 1
};

/* The beginning of a free block. Both words are masked by heap.secret, since blocks hold what strangers have sent. */
struct free_block {
    uint64_t next; /* offset of the slab's next free block, or SLAB_BYTES */
    uint64_t mark; /* its own address, by which a second free is noticed */
};

struct slab {
    struct list node;
    uint32_t freed; /* offset of its first free block, or SLAB_BYTES */
    uint32_t block_size;
    uint32_t used;   /* number of blocks */
    uint32_t carved; /* bytes at its beginning that have been blocks */
};

static struct {
    pthread_mutex_t lock;
    uint8_t *base;
    size_t size;
    struct slab *slabs;
    size_t taken; /* number of slabs that have ever been used */
    size_t used_bytes;
    uint64_t secret;
    struct list with_room[SIZES];
    struct list empty;        /* slabs that still have their pages, the longest empty first */
    struct list empty_sparse; /* the same of buffers, which have touched few of them */
    struct list trimmed;      /* slabs without pages */
} heap = {.lock = PTHREAD_MUTEX_INITIALIZER};

bool side_heap_start(void)
{
    const size_t size = (size_t)SLABS_MAX * SLAB_BYTES;
    if (!heap.base && !SANITIZED)
        heap.base = system_reserve(size + SLABS_MAX * sizeof(struct slab));
    if (!heap.base || heap.size)
        return heap.base != NULL;
    heap.size = size;
    heap.slabs = (void *)(heap.base + size);
    system_include_in_core(heap.slabs, SLABS_MAX * sizeof(struct slab));
    random_bytes(&heap.secret, sizeof(heap.secret));
    for (size_t i = 0; i < SIZES; i++)
        list_init(&heap.with_room[i]);
    list_init(&heap.empty);
    list_init(&heap.empty_sparse);
    list_init(&heap.trimmed);
    return true;
}

static uint32_t block_size_for(size_t size)
{
    const size_t step = size <= FINE_MAX ? FINE_STEP : COARSE_STEP;
    return (uint32_t)(size ? (size + step - 1) & ~(step - 1) : step);
}

static struct list *slabs_with_room(uint32_t block_size)
{
    if (block_size <= FINE_MAX)
        return &heap.with_room[block_size / FINE_STEP];
    return &heap.with_room[FINE_MAX / FINE_STEP + (block_size - FINE_MAX) / COARSE_STEP];
}

/* A buffer in a slab that small blocks have filled before would keep all its pages. */
static struct list *empty_slabs(uint32_t block_size)
{
    return block_size >= SPARSE_MIN ? &heap.empty_sparse : &heap.empty;
}

static uint8_t *memory_of(const struct slab *s)
{
    return heap.base + (size_t)(s - heap.slabs) * SLAB_BYTES;
}

/* Returns NULL for a block of malloc(). */
static struct slab *slab_of(const void *block)
{
    const size_t at = (uintptr_t)block - (uintptr_t)heap.base;
    return at < heap.size ? &heap.slabs[at / SLAB_BYTES] : NULL;
}

static bool is_full(const struct slab *s)
{
    return s->freed == SLAB_BYTES && s->carved + s->block_size > SLAB_BYTES;
}

/* Returns NULL if the heap is full. */
static struct slab *take_slab(uint32_t block_size)
{
    const struct list *empty = empty_slabs(block_size);
    struct slab *s;
    if (!list_empty(empty)) {
        s = container_of(empty->prev, struct slab, node);
        list_remove(&s->node);
    } else if (!list_empty(&heap.trimmed)) {
        s = container_of(list_pop(&heap.trimmed), struct slab, node);
    } else if (heap.taken < SLABS_MAX) {
        s = &heap.slabs[heap.taken++];
        system_include_in_core(memory_of(s), SLAB_BYTES);
    } else {
        return NULL;
    }
    *s = (struct slab){.freed = SLAB_BYTES, .block_size = block_size};
    list_append(slabs_with_room(block_size), &s->node);
    return s;
}

static uint64_t free_mark(const struct free_block *block)
{
    return (uintptr_t)block ^ heap.secret;
}

static void *take_block(struct slab *s)
{
    const bool has_freed = s->freed != SLAB_BYTES;
    struct free_block *block = (void *)(memory_of(s) + (has_freed ? s->freed : s->carved));
    if (has_freed) {
        const uint64_t next = block->next ^ heap.secret;
        assert_always(block->mark == free_mark(block) && next <= SLAB_BYTES);
        s->freed = (uint32_t)next;
    } else {
        s->carved += s->block_size;
    }
    if (block->mark == free_mark(block)) /* A needless write would cost an untouched page its memory. */
        *block = (struct free_block){0};
    s->used++;
    heap.used_bytes += s->block_size;
    if (is_full(s))
        list_remove(&s->node);
    return block;
}

void *side_heap_alloc(size_t size)
{
    if (!heap.size || size > SIDE_HEAP_BLOCK_MAX)
        return malloc(size);
    const uint32_t block_size = block_size_for(size);
    const struct list *slabs = slabs_with_room(block_size);
    pthread_mutex_lock(&heap.lock);
    struct slab *s = list_empty(slabs) ? take_slab(block_size) : container_of(slabs->next, struct slab, node);
    void *block = s ? take_block(s) : NULL;
    pthread_mutex_unlock(&heap.lock);
    return block ? block : malloc(size);
}

void side_heap_free(void *block)
{
    struct slab *s = slab_of(block);
    if (!s) {
        free(block);
        return;
    }
    pthread_mutex_lock(&heap.lock);
    struct free_block *freed = block;
    assert_always(s->used > 0 && freed->mark != free_mark(freed));
    if (is_full(s))
        list_append(slabs_with_room(s->block_size), &s->node);
    *freed = (struct free_block){.next = s->freed ^ heap.secret, .mark = free_mark(freed)};
    s->freed = (uint32_t)((uint8_t *)block - memory_of(s));
    heap.used_bytes -= s->block_size;
    if (--s->used == 0) {
        list_remove(&s->node);
        list_append(empty_slabs(s->block_size), &s->node);
    }
    pthread_mutex_unlock(&heap.lock);
}

/* A slab's size does not change while it has a used block, so it is read without the lock. */
void *side_heap_realloc(void *block, size_t size)
{
    if (!block)
        return side_heap_alloc(size);
    const struct slab *s = slab_of(block);
    if (!s)
        return realloc(block, size);
    if (size <= s->block_size)
        return block;
    void *larger = side_heap_alloc(size);
    if (larger) {
        memcpy(larger, block, s->block_size);
        side_heap_free(block);
    }
    return larger;
}

static bool is_zero(const uint8_t *bytes, size_t size)
{
    return bytes[0] == 0 && memcmp(bytes, bytes + 1, size - 1) == 0;
}

void side_heap_drop_zero_pages(void *block)
{
    const struct slab *s = slab_of(block);
    const size_t page = (size_t)sysconf(_SC_PAGESIZE);
    uint8_t *bytes = block;
    for (size_t at = (page - (uintptr_t)block % page) % page; s && at + page <= s->block_size; at += page)
        if (is_zero(bytes + at, page))
            (void)madvise(bytes + at, page, MADV_DONTNEED);
}

bool side_heap_trim_step(void)
{
    if (!heap.size)
        return false;
    pthread_mutex_lock(&heap.lock);
    struct list *empty = list_empty(&heap.empty) ? &heap.empty_sparse : &heap.empty;
    const bool has_empty = !list_empty(empty);
    if (has_empty) {
        struct slab *s = container_of(list_pop(empty), struct slab, node);
        (void)madvise(memory_of(s), SLAB_BYTES, MADV_DONTNEED);
        list_append(&heap.trimmed, &s->node);
    }
    pthread_mutex_unlock(&heap.lock);
    return has_empty;
}

size_t side_heap_used_bytes(void)
{
    pthread_mutex_lock(&heap.lock);
    const size_t bytes = heap.used_bytes;
    pthread_mutex_unlock(&heap.lock);
    return bytes;
}
