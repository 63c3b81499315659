/* crashes.c: a library for LD_PRELOAD. On SIGWINCH, it makes its process crash or hang in the way that CRASH names. */
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

/* The compiler must not see through the mistakes below. */
static void *(*volatile fill)(void *, int, size_t) = memset;
static void (*volatile release)(void *) = free;
static void (*volatile callback)(void);

static void write_to_null(void)
{
    fill(NULL, 0, 1);
}

static void call_null(void)
{
    callback();
}

/* The return address becomes text, as if a client had sent it. */
static void smash_stack(void)
{
    char small[8];
    fill(small, 'A', 256);
    abort();
}

static void overflow_stack(void)
{
    char large[512];
    fill(large, 0, sizeof(large));
    callback = overflow_stack;
    callback();
}

static void *do_nothing(void *unused)
{
    return unused;
}

/* Once a process has had a second thread, the allocator holds its lock while it aborts. */
static void free_twice(void)
{
    pthread_t thread;
    if (pthread_create(&thread, NULL, do_nothing, NULL) == 0)
        pthread_join(thread, NULL);
    void *block = malloc(50000);
    release(block);
    release(block);
}

static void hang(void)
{
    for (;;)
        pause();
}

static void crash(void)
{
    static const struct {
        const char *name;
        void (*fn)(void);
    } crashes[] = {{"write_to_null", write_to_null},   {"call_null", call_null},   {"smash_stack", smash_stack},
                   {"overflow_stack", overflow_stack}, {"free_twice", free_twice}, {"hang", hang}};
    const char *chosen = getenv("CRASH");
    for (size_t i = 0; chosen && i < sizeof(crashes) / sizeof(*crashes); i++)
        if (strcmp(chosen, crashes[i].name) == 0)
            crashes[i].fn();
}

static volatile sig_atomic_t is_due;

static void on_signal(int number)
{
    (void)number;
    is_due = 1;
}

/* The crash comes when the loop next waits, so its stack does not depend on what the signal has interrupted. */
int epoll_wait(int epfd, struct epoll_event *events, int maxevents, int timeout)
{
    if (is_due)
        crash();
    return epoll_pwait(epfd, events, maxevents, timeout, NULL);
}

__attribute__((constructor)) static void install(void)
{
    sigaction(SIGWINCH, &(struct sigaction){.sa_handler = on_signal}, NULL);
}
