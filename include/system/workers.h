/* workers.h: what only workers and their parent need beyond POSIX. Without this_system.has_workers, all of it fails. */
#ifndef BEAMGATE_SYSTEM_WORKERS_H
#define BEAMGATE_SYSTEM_WORKERS_H

#include <stdint.h>
#include <sys/socket.h>
#include <sys/types.h>

/* Returns the path by which the program was started, with its links unresolved, or NULL. */
const char *system_program_path(void);
/* Opens a program, so that it can be run when its file has been replaced. Returns -1 with errno if it fails. */
int system_open_program(const char *path);
/* Runs that program in place of this one. It returns only if that fails, with errno. */
void system_run_program(int fd, char **argv);
/* Sets the name that ps shows. */
void system_set_name(const char *name);
/* Returns on how many cores this process may run, or less than 1. */
long system_cores(void);
/* As recvmsg(), without waiting. A descriptor in the message is closed by exec. */
ssize_t system_receive(int fd, struct msghdr *message);
/* Returns how many connections wait on a listening socket, or 0. */
uint32_t system_queue_length(int listener);

#endif
