/* linux.c: system.h on Linux. */
#define _GNU_SOURCE 1 /* accept4, memfd_create, qsort_r */
#include "system/system.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#ifndef TCP_RTO_MAX_MS
#define TCP_RTO_MAX_MS 44 /* Linux 6.15 */
#endif

const struct system_traits this_system = {.has_workers = true,
                                          .inherits_options = true,
                                          .shares_bound_ports = true,
                                          .has_packet_sockets = true,
                                          .open_files_max = UINT64_MAX,
                                          .descriptor_folder = "/proc/self/fd"};

/* ---- sockets ---- */

static int flags_of(enum socket_mode mode)
{
    return SOCK_CLOEXEC | (mode == SOCKET_NONBLOCKING ? SOCK_NONBLOCK : 0);
}

int system_socket(int family, int type, enum socket_mode mode)
{
    return socket(family, type | flags_of(mode), 0);
}

bool system_socket_pair(int type, enum socket_mode mode, int pair[2])
{
    return socketpair(AF_UNIX, type | flags_of(mode), 0, pair) == 0;
}

int system_accept(int listener, struct sockaddr_storage *peer)
{
    return accept4(listener, (struct sockaddr *)peer, &(socklen_t){sizeof(*peer)}, SOCK_NONBLOCK | SOCK_CLOEXEC);
}

/* The filter drops further SYNs. Their senders are refused when they repeat them, once the port is closed. */
void system_ignore_new_clients(int listener)
{
    enum { TCP_FLAGS_AT = 13, TCP_FLAG_SYN = 0x02 };
    struct sock_filter no_syn[] = {BPF_STMT(BPF_LD | BPF_B | BPF_ABS, TCP_FLAGS_AT),
                                   BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, TCP_FLAG_SYN, 0, 1),
                                   BPF_STMT(BPF_RET | BPF_K, 0), BPF_STMT(BPF_RET | BPF_K, UINT32_MAX)};
    const struct sock_fprog filter = {sizeof(no_syn) / sizeof(*no_syn), no_syn};
    (void)setsockopt(listener, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof(filter));
}

/* Linux derives the time after which it gives up from the longest pause, so that is set to its usual value. An older
 * kernel refuses the first option. */
void system_retransmit_each_second(int fd)
{
    static const int longest_pause_ms = 1000, give_up_ms = 15 * 60 * 1000;
    if (setsockopt(fd, IPPROTO_TCP, TCP_RTO_MAX_MS, &longest_pause_ms, sizeof(longest_pause_ms)) == 0)
        setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &give_up_ms, sizeof(give_up_ms));
}

/* ---- output that others have open too ---- */

int system_open_again(int fd)
{
    char path[32];
    snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    return open(path, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
}

static bool is_writable(int fd, int wait_ms)
{
    struct pollfd out = {.fd = fd, .events = POLLOUT};
    return poll(&out, 1, wait_ms) == 1 && (out.revents & POLLOUT);
}

/* Returns the bytes written, or -1 and sets errno. */
static ssize_t write_without_waiting(int fd, const char *bytes, size_t n)
{
    if (is_writable(fd, 0))
        return write(fd, bytes, n);
    errno = EAGAIN;
    return -1;
}

static int64_t monotonic_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

/* A terminal takes nothing while another process is inside its own write, which usually lasts microseconds. That looks
 * just like a terminal that is full, so all waits of one second share a small budget. Returns false, without waiting,
 * when the budget is spent. */
static bool wait_for_terminal(int fd)
{
    enum { BUDGET_US = 20000 };
    static _Atomic int64_t second, spent_us;
    int64_t began_us = monotonic_us();
    if (atomic_exchange(&second, began_us / 1000000) != began_us / 1000000)
        spent_us = 0;
    int64_t left_ms = (BUDGET_US - spent_us) / 1000;
    if (left_ms <= 0)
        return false;
    (void)is_writable(fd, (int)left_ms);
    spent_us += monotonic_us() - began_us;
    return true;
}

bool system_write_now(int fd, bool is_socket, const char *bytes, size_t n)
{
    if (is_socket) /* poll() would call a Unix socket full at a quarter of its buffer. */
        return send(fd, bytes, n, MSG_DONTWAIT | MSG_NOSIGNAL) == (ssize_t)n;
    ssize_t written = write_without_waiting(fd, bytes, n);
    while (written < 0 && errno == EAGAIN && isatty(fd) && wait_for_terminal(fd))
        written = write_without_waiting(fd, bytes, n);
    return written == (ssize_t)n;
}

/* ---- memory ---- */

int system_memory_file(const char *name)
{
    return memfd_create(name, MFD_CLOEXEC);
}

/* Untouched pages count against these limits, and where the kernel does not overcommit. */
static bool is_space_free(void)
{
    struct rlimit space, data;
    char mode = '2';
    int fd = open("/proc/sys/vm/overcommit_memory", O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        (void)!read(fd, &mode, 1);
        close(fd);
    }
    return mode != '2' && !getrlimit(RLIMIT_AS, &space) && !getrlimit(RLIMIT_DATA, &data) &&
           space.rlim_cur == RLIM_INFINITY && data.rlim_cur == RLIM_INFINITY;
}

static bool is_under_valgrind(void)
{
    const char *preloaded = getenv("LD_PRELOAD");
    return preloaded && strstr(preloaded, "vgpreload_memcheck");
}

void *system_reserve(size_t size)
{
    if (!is_space_free() || is_under_valgrind())
        return NULL;
    void *base = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (base == MAP_FAILED)
        return NULL;
    madvise(base, size, MADV_NOHUGEPAGE);
    system_exclude_from_core(base, size);
    return base;
}

void system_include_in_core(void *pages, size_t size)
{
    madvise(pages, size, MADV_DODUMP);
}

void system_exclude_from_core(void *pages, size_t size)
{
    madvise(pages, size, MADV_DONTDUMP);
}

struct process_memory system_memory(void)
{
    enum { SIZE, RESIDENT, SHARED, TEXT, FIELDS };
    uint64_t bytes[FIELDS] = {0};
    char line[128] = "", *at = line;
    FILE *f = fopen("/proc/self/statm", "re");
    if (!f)
        return (struct process_memory){0};
    if (fgets(line, sizeof(line), f))
        for (int i = 0; i < FIELDS; i++)
            bytes[i] = strtoull(at, &at, 10) * (uint64_t)sysconf(_SC_PAGESIZE);
    (void)fclose(f);
    return (struct process_memory){bytes[RESIDENT], bytes[TEXT]};
}

bool system_lock_init(pthread_mutex_t *lock)
{
    pthread_mutexattr_t attributes;
    if (pthread_mutexattr_init(&attributes) != 0)
        return false;
    bool ok = pthread_mutexattr_setpshared(&attributes, PTHREAD_PROCESS_SHARED) == 0 &&
              pthread_mutexattr_setrobust(&attributes, PTHREAD_MUTEX_ROBUST) == 0 &&
              pthread_mutex_init(lock, &attributes) == 0;
    pthread_mutexattr_destroy(&attributes);
    return ok;
}

int system_lock_wait(pthread_mutex_t *lock, const struct timespec *until)
{
    return pthread_mutex_timedlock(lock, until);
}

int system_lock_mend(pthread_mutex_t *lock)
{
    return pthread_mutex_consistent(lock);
}

/* ---- the C library ---- */

ssize_t system_random(void *dst, size_t n)
{
    return getrandom(dst, n, 0);
}

void system_sort(void *items, size_t count, size_t size, int (*compare)(const void *, const void *, void *), void *ctx)
{
    qsort_r(items, count, size, compare, ctx);
}
