/* test_side_heap.c: the side heap keeps blocks apart, and gives their pages back. */
#include "unit.h"

#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include "base/side_heap.h"
#include "system/system.h"

enum { BLOCKS = 2000, MIB = 1024 * 1024 };

struct block {
    uint8_t *bytes;
    size_t size;
    uint8_t fill;
};

static bool is_intact(const struct block *b, size_t size)
{
    for (size_t i = 0; i < size; i++)
        if (b->bytes[i] != b->fill)
            return false;
    return true;
}

static uint64_t next(uint64_t *seed)
{
    *seed = *seed * UINT64_C(6364136223846793005) + 1;
    return *seed >> 33;
}

/* Returns its argument if every block has kept its bytes, else NULL. */
static void *churn(void *seed)
{
    struct block *blocks = calloc(BLOCKS, sizeof(*blocks));
    bool intact = blocks != NULL;
    for (int step = 0; intact && step < 10 * BLOCKS; step++) {
        struct block *b = &blocks[next(seed) % BLOCKS];
        size_t size = 1 + next(seed) % (next(seed) % 20 ? 300 : SIDE_HEAP_BLOCK_MAX + 1000);
        intact = is_intact(b, b->size);
        if (next(seed) % 2) {
            side_heap_free(b->bytes);
            *b = (struct block){.bytes = next(seed) % 10 ? side_heap_alloc(size) : malloc(size)};
        } else {
            b->bytes = side_heap_realloc(b->bytes, size);
        }
        intact = intact && b->bytes && (uintptr_t)b->bytes % 16 == 0 && is_intact(b, b->size < size ? b->size : size);
        b->size = size;
        b->fill = (uint8_t)next(seed);
        if (b->bytes)
            memset(b->bytes, b->fill, size);
        if (step % 100 == 0)
            (void)side_heap_trim_step();
    }
    for (size_t i = 0; blocks && i < BLOCKS; i++)
        side_heap_free(blocks[i].bytes);
    free(blocks);
    return intact ? seed : NULL;
}

static void blocks_keep_their_bytes_among_threads(void **state)
{
    uint64_t ours = unit_random(), theirs = unit_random();
    pthread_t other;
    void *result;
    (void)state;
    (void)side_heap_start();
    assert_int_equal(pthread_create(&other, NULL, churn, &theirs), 0);
    assert_non_null(churn(&ours));
    assert_int_equal(pthread_join(other, &result), 0);
    assert_non_null(result);
    assert_int_equal(side_heap_used_bytes(), 0);
}

static void trim(void)
{
    while (side_heap_trim_step())
        continue;
}

static void blocks_that_end_leave_no_pages_among_those_that_stay(void **state)
{
    enum { COUNT = 20000, SIZE = 1000 };
    static void *brief[COUNT], *lasting[COUNT];
    (void)state;
    if (!side_heap_start())
        skip(); /* under a sanitizer or valgrind, or with a limit on addresses */
    for (size_t i = 0; i < COUNT; i++) {
        brief[i] = side_heap_alloc(SIZE);
        lasting[i] = malloc(SIZE);
        assert_always(brief[i] && lasting[i]);
        memset(brief[i], 1, SIZE);
        memset(lasting[i], 1, SIZE);
    }
    const uint64_t with_both = system_memory().resident_bytes;
    for (size_t i = 0; i < COUNT; i++)
        side_heap_free(brief[i]);
    trim();
    assert_true(system_memory().resident_bytes + (uint64_t)COUNT * SIZE - (uint64_t)2 * MIB < with_both);
    for (size_t i = 0; i < COUNT; i++)
        free(lasting[i]);
}

static void only_pages_of_zeros_are_dropped(void **state)
{
    enum { COUNT = 2000, SIZE = 16 * 1024 };
    static uint8_t *blocks[COUNT];
    (void)state;
    if (!side_heap_start() || sysconf(_SC_PAGESIZE) > SIZE / 4)
        skip(); /* as above, or with larger pages */
    for (size_t i = 0; i < COUNT; i++) {
        blocks[i] = side_heap_alloc(SIZE);
        assert_always(blocks[i]);
        memset(blocks[i], 0, SIZE);
        blocks[i][i * 37 % SIZE] = 1;
    }
    const uint64_t before = system_memory().resident_bytes;
    for (size_t i = 0; i < COUNT; i++)
        side_heap_drop_zero_pages(blocks[i]);
    assert_true(system_memory().resident_bytes + (uint64_t)COUNT * SIZE / 2 < before);
    for (size_t i = 0; i < COUNT; i++) {
        assert_int_equal(blocks[i][i * 37 % SIZE], 1);
        side_heap_free(blocks[i]);
    }
}

static void overwrite_and_allocate(void *block)
{
    memset(block, 0, sizeof(void *));
    for (int i = 0; i < 2; i++)
        (void)side_heap_alloc(1);
}

/* The block is not the last one that was freed, and its slab is still in use. */
static void expect_abort(void (*misuse)(void *freed))
{
    int status = 0;
    const pid_t child = fork();
    if (child == 0) {
        void *const blocks[] = {side_heap_alloc(1), side_heap_alloc(1), side_heap_alloc(1)};
        setrlimit(RLIMIT_CORE, &(struct rlimit){0});
        close(STDERR_FILENO);
        side_heap_free(blocks[0]);
        side_heap_free(blocks[1]);
        misuse(blocks[0]);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
}

static void the_misuse_of_a_freed_block_aborts(void **state)
{
    (void)state;
    if (!side_heap_start())
        skip(); /* as above */
    expect_abort(side_heap_free);
    expect_abort(overwrite_and_allocate);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(blocks_keep_their_bytes_among_threads),
        cmocka_unit_test(blocks_that_end_leave_no_pages_among_those_that_stay),
        cmocka_unit_test(only_pages_of_zeros_are_dropped),
        cmocka_unit_test(the_misuse_of_a_freed_block_aborts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
