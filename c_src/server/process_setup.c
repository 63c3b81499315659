/* process_setup.c: corrects inherited settings that could end the process without a reason. */
#include "process_setup.h"

#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>
#include <uv.h>

#include "base/text.h"
#include "codec/tls/tls_memory.h"

enum { POOL_THREADS = 4, POOL_THREADS_MAX = 1024, POOL_STACK_BYTES = 8 << 20, FIXED_STACKS_SINCE = 0x012d00 };

/* Standard output cannot be written, so that a command whose output nobody gets still fails. */
void process_prepare(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
        if (fcntl(fd, F_GETFD) < 0 && open("/dev/null", fd == STDERR_FILENO ? O_WRONLY : O_RDONLY) < 0)
            break;
    (void)signal(SIGXFSZ, SIG_IGN);
    tls_memory_start();
}

static uint64_t first_signal_us; /* 0: none has come */

enum stop_signal process_note_stop_signal(void)
{
    enum { REPEAT_US = 1000000 };
    if (first_signal_us)
        return clock_now_us() - first_signal_us < REPEAT_US ? STOP_SIGNAL_REPEATED : STOP_SIGNAL_SECOND;
    first_signal_us = clock_now_us();
    return STOP_SIGNAL_FIRST;
}

void process_forget_stop_signals(void)
{
    first_signal_us = 0;
}

static void idle_thread(void *unused)
{
    (void)unused;
}

static void idle_work(uv_work_t *unused)
{
    (void)unused;
}

/* Makes as many threads as the pool will, with the same stacks. A stack is held until its thread is joined. */
static bool has_room(unsigned wanted)
{
    const uv_thread_options_t o = {UV_THREAD_HAS_STACK_SIZE, uv_version() >= FIXED_STACKS_SINCE ? POOL_STACK_BYTES : 0};
    uv_thread_t threads[POOL_THREADS_MAX];
    unsigned made = 0;
    while (made < wanted && uv_thread_create_ex(&threads[made], &o, idle_thread, NULL) == 0)
        made++;
    for (unsigned i = 0; i < made; i++)
        uv_thread_join(&threads[i]);
    return made == wanted;
}

int process_start_threads(struct err *e)
{
    struct rlimit limit;
    uv_loop_t loop;
    uv_work_t work;
    unsigned wanted = 0;
    if (getrlimit(RLIMIT_AS, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY)
        return BG_OK;
    if (!slice_decimal(slice_optional(getenv("UV_THREADPOOL_SIZE")), POOL_THREADS_MAX, &wanted))
        wanted = POOL_THREADS;
    if (!has_room(wanted ? wanted : 1))
        return err_set(e, BG_ESYS, 0, "no address space for %u threads of %d MiB each; raise ulimit -v or LimitAS",
                       wanted, POOL_STACK_BYTES >> 20);
    if (uv_loop_init(&loop) != 0)
        return err_set(e, BG_ESYS, 0, "no memory for the loop");
    if (uv_queue_work(&loop, &work, idle_work, NULL) == 0)
        uv_run(&loop, UV_RUN_DEFAULT);
    (void)uv_loop_close(&loop);
    return BG_OK;
}
