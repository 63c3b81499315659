/*
 * short_memory.c: preloaded into a gateway, lets every fourth allocation fail, by chance, while the file SHORT_MEMORY exists: what a process
 * meets that has used up its address space. For tests/e2e/cluster/faults.test.js.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdlib.h>
#include <unistd.h>

enum { ONE_IN = 4, LOOK_EVERY = 64 };

static void *(*real_malloc)(size_t);
static void *(*real_realloc)(void *, size_t);
static void *(*real_calloc)(size_t, size_t);

__attribute__((constructor)) static void find_real(void)
{
    real_malloc = dlsym(RTLD_NEXT, "malloc");
    real_realloc = dlsym(RTLD_NEXT, "realloc");
    real_calloc = dlsym(RTLD_NEXT, "calloc");
}

/* Threads may race here: any number will do. */
static bool is_short(void)
{
    static unsigned count, chance = 1;
    static bool on;
    if (++count % LOOK_EVERY == 0) {
        const char *file = getenv("SHORT_MEMORY");
        on = file && access(file, F_OK) == 0;
    }
    chance = chance * 1103515245u + 12345u;
    if (!on || (chance >> 16) % ONE_IN != 0)
        return false;
    errno = ENOMEM;
    return true;
}

void *malloc(size_t size)
{
    if (!real_malloc)
        find_real();
    return is_short() ? NULL : real_malloc(size);
}

void *realloc(void *p, size_t size)
{
    if (!real_realloc)
        find_real();
    return is_short() ? NULL : real_realloc(p, size);
}

/* dlsym() itself allocates before the real one is known, and lives with a refusal. */
void *calloc(size_t count, size_t size)
{
    return !real_calloc || is_short() ? NULL : real_calloc(count, size);
}
