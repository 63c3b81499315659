/* children.h: what the supervisor of `beamgate run` needs beyond POSIX. */
#ifndef BEAMGATE_SYSTEM_CHILDREN_H
#define BEAMGATE_SYSTEM_CHILDREN_H

#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/* In a new child: has it killed when its parent ends. Only on Linux does that outlast an exec. Returns false if it
 * fails, or the parent has ended already. */
bool system_end_with_parent(pid_t parent);
/* Makes this process the parent of its descendants' orphans, where that is possible. */
void system_adopt_orphans(void);
/* Writes the word by which erl_src/node/beamgate_run.erl recognises an inherited socket. Call it in the supervisor's
 * child. Returns false if it fails. */
bool system_name_socket(int fd, char *word, size_t size);

struct taken_signal {
    int number;
    bool is_from_terminal; /* Ctrl-C or a hangup, as opposed to kill() */
};

/* Returns a descriptor for the signals of the set, which the caller has blocked, or -1 with errno. A process does this
 * once. Its children get the signals as if it had not. */
int system_signals_open(const sigset_t *taken);
/* Waits until a signal has come or one of two sockets can be read, for wait_ms at most. Each of those three may be -1.
 * It may return earlier, and does so regularly where orphans end without a signal. */
void system_signals_wait(int signals, int socket_fd, int other_fd, int wait_ms);
/* Takes the next signal. Returns false if there is none. */
bool system_signals_read(int signals, struct taken_signal *taken);

#endif
