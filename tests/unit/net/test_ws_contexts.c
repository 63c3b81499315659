/* test_ws_contexts.c: the buffers for large reads, as they lie on kernels with pages of 4, 16 and 64 KB. */
#define _GNU_SOURCE /* RTLD_NEXT */
#include "unit.h"

#include "linux_only.h"

#include <dlfcn.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "c_src/net/ws_contexts.h"
#include "c_src/net/ws_internal.h"

enum { FIRST_FD = 600, CLIENTS = 8 };

/* This file replaces the three functions by which the code sees the kernel's pages and hands out the buffers. */
static long page_bytes;
static uint8_t *erased;
static size_t erased_len;
static void *(*allocate)(void *p, size_t size, const char *reason);

long sysconf(int name)
{
    long (*real)(int);
    void *symbol = dlsym(RTLD_NEXT, "sysconf");
    memcpy((void *)&real, (void *)&symbol, sizeof(real));
    return name == _SC_PAGESIZE && page_bytes ? page_bytes : real(name);
}

int madvise(void *addr, size_t len, int advice)
{
    if (advice == MADV_DONTNEED) {
        erased = addr;
        erased_len = len;
    }
    return 0;
}

void lws_set_allocator(void *(*fn)(void *p, size_t size, const char *reason))
{
    allocate = fn;
}

/* The kernel refuses an address inside a page, and rounds a length up. */
static bool erases_only_own_pages(void)
{
    static struct ws_contexts all = {.callback = lws_callback_http_dummy};
    uint8_t *buffers[CLIENTS];
    size_t page = (size_t)page_bytes;
    bool good = ws_vhost_for(&all, 0, false) && allocate;
    for (int i = 0; good && i < CLIENTS; i++)
        good = ws_vhost_for(&all, FIRST_FD + i, true) && (buffers[i] = allocate(NULL, WS_READ_LARGE, ""));
    for (int i = 0; good && i + 1 < CLIENTS; i++)
        good = !allocate(buffers[i], 0, "") && erased == buffers[i] && (size_t)(erased - buffers[0]) % page == 0 &&
               erased + (erased_len + page - 1) / page * page <= buffers[i + 1];
    ws_contexts_fini(&all);
    return good;
}

/* The buffers are mapped once in a process. */
static void a_closing_client_erases_no_other_buffer(void **state)
{
    (void)state;
    skip_unless_linux("the portable forms have no large read buffers");
    for (long size = 4096; size <= 65536; size *= 4) {
        int status = -1;
        pid_t child = fork();
        if (child == 0) {
            page_bytes = size;
            unsetenv("LD_PRELOAD"); /* Where that names valgrind, system_reserve() maps no buffers. */
            _exit(erases_only_own_pages() ? 0 : 1);
        }
        assert_int_equal(waitpid(child, &status, 0), child);
        if (status != 0)
            fail_msg("pages of %ld bytes", size);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_closing_client_erases_no_other_buffer)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
