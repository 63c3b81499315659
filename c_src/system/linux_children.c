/* linux_children.c: children.h and workers.h on Linux. */
#define _GNU_SOURCE 1 /* O_PATH, environ, sched_getaffinity, struct tcp_info in musl */
#include "system/children.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "system/workers.h"

bool system_end_with_parent(pid_t parent)
{
    return prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent;
}

void system_adopt_orphans(void)
{
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
}

/* The word is what the socket's link in /proc says. */
bool system_name_socket(int fd, char *word, size_t size)
{
    struct stat st;
    return fstat(fd, &st) == 0 && snprintf(word, size, "socket:[%llu]", (unsigned long long)st.st_ino) > 0;
}

int system_signals_open(const sigset_t *taken)
{
    return signalfd(-1, taken, SFD_NONBLOCK | SFD_CLOEXEC);
}

void system_signals_wait(int signals, int socket_fd, int other_fd, int wait_ms)
{
    struct pollfd fds[] = {{signals, POLLIN, 0}, {socket_fd, POLLIN, 0}, {other_fd, POLLIN, 0}};
    (void)poll(fds, 3, wait_ms);
}

bool system_signals_read(int signals, struct taken_signal *taken)
{
    struct signalfd_siginfo info;
    if (read(signals, &info, sizeof(info)) != sizeof(info))
        return false;
    *taken = (struct taken_signal){(int)info.ssi_signo, info.ssi_code == SI_KERNEL};
    return true;
}

/* ---- workers ---- */

const char *system_program_path(void)
{
    const char *path;
    unsigned long address = getauxval(AT_EXECFN);
    memcpy((void *)&path, &address, sizeof(path));
    return path;
}

int system_open_program(const char *path)
{
    return open(path, O_PATH | O_CLOEXEC);
}

void system_run_program(int fd, char **argv)
{
    fexecve(fd, argv, environ);
}

void system_set_name(const char *name)
{
    (void)prctl(PR_SET_NAME, name);
}

long system_cores(void)
{
    cpu_set_t set;
    return sched_getaffinity(0, sizeof(set), &set) == 0 ? CPU_COUNT(&set) : sysconf(_SC_NPROCESSORS_ONLN);
}

ssize_t system_receive(int fd, struct msghdr *message)
{
    return recvmsg(fd, message, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
}

/* For a listening socket, Linux reports the length of its queue in this field. */
uint32_t system_queue_length(int listener)
{
    struct tcp_info info = {0};
    socklen_t size = sizeof(info);
    return getsockopt(listener, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 ? info.tcpi_unacked : 0;
}
