/* posix.c: the portable forms of system.h, tcp_bytes.h and heap.h. */
#include "system/system.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/random.h>
#include <sys/select.h>
#include <unistd.h>
#include <uv.h>

#include "system/heap.h"
#include "system/tcp_bytes.h"

/* macOS calls its hard limit of open files infinite, but refuses a soft one above OPEN_MAX, and so does its poll(). */
const struct system_traits this_system = {.open_files_max = 10240, .descriptor_folder = "/dev/fd"};

/* ---- sockets ---- */

static int with_mode(int fd, enum socket_mode mode)
{
    if (fd >= 0) {
        (void)fcntl(fd, F_SETFD, FD_CLOEXEC);
        (void)fcntl(fd, F_SETFL, mode == SOCKET_NONBLOCKING ? O_NONBLOCK : 0);
    }
    return fd;
}

int system_socket(int family, int type, enum socket_mode mode)
{
    return with_mode(socket(family, type, 0), mode);
}

bool system_socket_pair(int type, enum socket_mode mode, int pair[2])
{
    if (socketpair(AF_UNIX, type, 0, pair) != 0)
        return false;
    with_mode(pair[0], mode);
    with_mode(pair[1], mode);
    return true;
}

/* macOS gives no address for a client that has left already. */
int system_accept(int listener, struct sockaddr_storage *peer)
{
    *peer = (struct sockaddr_storage){0};
    return with_mode(accept(listener, (struct sockaddr *)peer, &(socklen_t){sizeof(*peer)}), SOCKET_NONBLOCKING);
}

void system_ignore_new_clients(int listener)
{
    (void)listener;
}

void system_retransmit_each_second(int fd)
{
    (void)fd;
}

__attribute__((weak)) uint64_t tcp_silent_us(int fd)
{
    (void)fd;
    return UINT64_MAX;
}

size_t tcp_unread_bytes(int fd)
{
    int n = 0;
    return ioctl(fd, FIONREAD, &n) == 0 && n > 0 ? (size_t)n : 0;
}

size_t tcp_send_room(int fd)
{
    (void)fd;
    return 0;
}

enum tcp_delivery tcp_delivery(int fd)
{
    (void)fd;
    return TCP_DELIVERED;
}

/* ---- output that others have open too ---- */

/* Only a terminal has a name. An entry of /dev/fd would share its flags with the original. */
int system_open_again(int fd)
{
    char path[128];
    return ttyname_r(fd, path, sizeof(path)) == 0 ? open(path, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC) : -1;
}

/* On macOS, poll() does not work for devices. */
static bool becomes_writable(int fd, int wait_us)
{
    fd_set one;
    if (fd < 0 || fd >= FD_SETSIZE)
        return false;
    FD_ZERO(&one);
    FD_SET(fd, &one);
    return select(fd + 1, NULL, &one, NULL, &(struct timeval){.tv_usec = wait_us}) == 1;
}

/* MSG_DONTWAIT does not keep a send from blocking on macOS, and a writable pipe promises room for one piece only. Its
 * terminals hold only a few lines, so a reader that took the last text gets a moment for the next. */
bool system_write_now(int fd, bool is_socket, const char *bytes, size_t n)
{
    enum { PIECE = 512, PATIENCE_US = 20000 };
    static atomic_bool has_stopped;
    while (n > 0 && becomes_writable(fd, has_stopped ? 0 : PATIENCE_US)) {
        size_t piece = n < PIECE ? n : PIECE;
        ssize_t written = is_socket ? send(fd, bytes, piece, MSG_NOSIGNAL) : write(fd, bytes, piece);
        if (written <= 0)
            break;
        bytes += written;
        n -= (size_t)written;
        has_stopped = false;
    }
    has_stopped = n > 0;
    return n == 0;
}

/* ---- memory ---- */

int system_memory_file(const char *name)
{
    FILE *file = tmpfile();
    (void)name;
    if (!file)
        return -1;
    int fd = fcntl(fileno(file), F_DUPFD_CLOEXEC, 0);
    (void)fclose(file);
    return fd;
}

void *system_reserve(size_t size)
{
    (void)size;
    return NULL;
}

void system_include_in_core(void *pages, size_t size)
{
    (void)pages, (void)size;
}

void system_exclude_from_core(void *pages, size_t size)
{
    (void)pages, (void)size;
}

struct process_memory system_memory(void)
{
    size_t resident = 0;
    return (struct process_memory){.resident_bytes = uv_resident_set_memory(&resident) == 0 ? resident : 0};
}

/* Observer divides by the used bytes. */
struct heap_usage heap_usage(void)
{
    return (struct heap_usage){.used_bytes = system_memory().resident_bytes};
}

void heap_return_large_blocks(void)
{
}

bool heap_trim_step(struct heap_trim *trim)
{
    (void)trim;
    return false;
}

/* Without workers no other process holds a lock, or dies with it. */
bool system_lock_init(pthread_mutex_t *lock)
{
    return pthread_mutex_init(lock, NULL) == 0;
}

int system_lock_wait(pthread_mutex_t *lock, const struct timespec *until)
{
    (void)until;
    return pthread_mutex_trylock(lock);
}

int system_lock_mend(pthread_mutex_t *lock)
{
    (void)lock;
    return 0;
}

/* ---- the C library ---- */

ssize_t system_random(void *dst, size_t n)
{
    enum { AT_ONCE = 256 };
    size_t piece = n < AT_ONCE ? n : AT_ONCE;
    return getentropy(dst, piece) == 0 ? (ssize_t)piece : -1;
}

struct sorting {
    int (*compare)(const void *, const void *, void *);
    void *ctx;
};

static _Thread_local struct sorting sorting;

static int compare_in_context(const void *a, const void *b)
{
    return sorting.compare(a, b, sorting.ctx);
}

void system_sort(void *items, size_t count, size_t size, int (*compare)(const void *, const void *, void *), void *ctx)
{
    const struct sorting outer = sorting;
    sorting = (struct sorting){compare, ctx};
    qsort(items, count, size, compare_in_context);
    sorting = outer;
}
