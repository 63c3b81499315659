/* posix_children.c: the portable forms of children.h, and the refusals of workers.h. */
#include "system/children.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "system/system.h"
#include "system/workers.h"

enum { LOOK_MS = 100, SIGNALS = 32 };

static pid_t followed_parent;

static void *follow_parent(void *unused)
{
    while (getppid() == followed_parent)
        (void)poll(NULL, 0, LOOK_MS);
    (void)kill(getpid(), SIGKILL);
    return unused;
}

/* The thread takes no signal, so that those which the process has blocked stay pending. */
bool system_end_with_parent(pid_t parent)
{
    pthread_t thread;
    sigset_t all, before;
    followed_parent = parent;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    bool follows = pthread_create(&thread, NULL, follow_parent, NULL) == 0 && pthread_detach(thread) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return follows && getppid() == parent;
}

void system_adopt_orphans(void)
{
}

/* The word has the inode as Erlang reads it, by this path and in 32 bits, and the supervisor's pid. */
bool system_name_socket(int fd, char *word, size_t size)
{
    char path[32];
    struct stat st;
    snprintf(path, sizeof(path), "/dev/fd/%d", fd);
    return stat(path, &st) == 0 && snprintf(word, size, "inode:%u:%d", (unsigned)st.st_ino, (int)getppid()) > 0;
}

/* ---- signals: a handler writes each number to a socket, and runs only during the wait ---- */

static struct {
    sigset_t taken;
    struct sigaction before[SIGNALS];
    int write_fd;
    time_t in_foreground_at; /* when the process was last seen in the foreground of its terminal, or 0 */
} caught;

static void on_signal(int number)
{
    int error = errno;
    (void)!write(caught.write_fd, &(char){(char)number}, 1);
    errno = error;
}

static void restore_in_child(void)
{
    if (caught.write_fd < 0)
        return;
    for (int number = 1; number < SIGNALS; number++)
        if (sigismember(&caught.taken, number) == 1)
            sigaction(number, &caught.before[number], NULL);
    close(caught.write_fd);
    caught.write_fd = -1;
}

int system_signals_open(const sigset_t *taken)
{
    int pair[2];
    if (!system_socket_pair(SOCK_STREAM, SOCKET_NONBLOCKING, pair))
        return -1;
    caught.taken = *taken;
    caught.write_fd = pair[1];
    for (int number = 1; number < SIGNALS; number++)
        if (sigismember(taken, number) == 1)
            sigaction(number, &(struct sigaction){.sa_handler = on_signal}, &caught.before[number]);
    (void)pthread_atfork(NULL, NULL, restore_in_child);
    return pair[0];
}

/* Returns the process group in the foreground of the controlling terminal, or -1 without one. */
static pid_t foreground_group(void)
{
    int terminal = open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (terminal < 0)
        return -1;
    pid_t group = tcgetpgrp(terminal);
    close(terminal);
    return group;
}

void system_signals_wait(int signals, int socket_fd, int other_fd, int wait_ms)
{
    struct pollfd fds[] = {{signals, POLLIN, 0}, {socket_fd, POLLIN, 0}, {other_fd, POLLIN, 0}};
    if (foreground_group() == getpgrp())
        caught.in_foreground_at = time(NULL);
    sigprocmask(SIG_UNBLOCK, &caught.taken, NULL);
    (void)poll(fds, 3, wait_ms < 0 || wait_ms > LOOK_MS ? LOOK_MS : wait_ms);
    sigprocmask(SIG_BLOCK, &caught.taken, NULL);
}

/* A signal does not tell whether the terminal has sent it: macOS names the terminal's program as the sender. So the
 * state of the terminal decides. */
static bool is_from_terminal(int number)
{
    enum { JUST_NOW_S = 3 };
    bool was_in_foreground = time(NULL) - caught.in_foreground_at <= JUST_NOW_S;
    if (number == SIGINT)
        return foreground_group() == getpgrp();
    return number == SIGHUP && was_in_foreground && foreground_group() < 0;
}

bool system_signals_read(int signals, struct taken_signal *taken)
{
    unsigned char number;
    if (read(signals, &number, 1) != 1)
        return false;
    *taken = (struct taken_signal){number, is_from_terminal(number)};
    return true;
}

/* ---- workers ---- */

static int refuse(void)
{
    errno = ENOSYS;
    return -1;
}

const char *system_program_path(void)
{
    return NULL;
}

int system_open_program(const char *path)
{
    (void)path;
    return refuse();
}

void system_run_program(int fd, char **argv)
{
    (void)fd, (void)argv;
    refuse();
}

void system_set_name(const char *name)
{
    (void)name;
}

long system_cores(void)
{
    return refuse();
}

ssize_t system_receive(int fd, struct msghdr *message)
{
    (void)fd, (void)message;
    return refuse();
}

uint32_t system_queue_length(int listener)
{
    (void)listener;
    return 0;
}
