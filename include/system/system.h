/*
 * system.h: what the gateway needs beyond POSIX. Each function has a form for Linux and a portable one, which macOS
 * uses. docs/reference/systems.md names the files, and what the portable forms lack.
 *
 * A function that returns a descriptor returns -1 with errno if it fails. Descriptors are closed by exec.
 */
#ifndef BEAMGATE_SYSTEM_H
#define BEAMGATE_SYSTEM_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <sys/types.h>

struct system_traits {
    bool has_workers;              /* whether workers.h works */
    bool inherits_options;         /* whether an accepted socket has the options of its listener */
    bool shares_bound_ports;       /* whether a socket may listen on a port that another has bound, by SO_REUSEADDR */
    bool has_packet_sockets;       /* whether local sockets may have the type SOCK_SEQPACKET */
    uint64_t open_files_max;       /* a bound that the hard limit does not show, or UINT64_MAX */
    const char *descriptor_folder; /* the folder with an entry for each open descriptor */
};

extern const struct system_traits this_system;

/* ---- sockets ---- */

enum socket_mode { SOCKET_BLOCKING, SOCKET_NONBLOCKING };

/* As socket(). */
int system_socket(int family, int type, enum socket_mode mode);
/* As socketpair(), for local sockets. Returns false with errno if it fails. */
bool system_socket_pair(int type, enum socket_mode mode, int pair[2]);
/* As accept(). The socket does not block. */
int system_accept(int listener, struct sockaddr_storage *peer);

/* Makes a listening socket ignore further clients, while its queue can still be emptied, where that is possible. */
void system_ignore_new_clients(int listener);
/* Makes a TCP connection repeat lost packets at least each second, where that is possible. */
void system_retransmit_each_second(int fd);

/* Tells who has connected to a local socket. Returns false if that is not known. */
bool system_peer(int fd, uid_t *uid, gid_t *gid);
/* Returns whether that peer has the group among its supplementary ones. */
bool system_peer_has_group(int fd, gid_t group);

/* ---- output that others have open too ---- */

/* Opens a pipe or a terminal a second time, for writing without blocking. Returns -1 where that is not possible. */
int system_open_again(int fd);
/* Writes to a descriptor that may block, without waiting for a reader that has stopped. A terminal may cost a wait
 * of 20 ms. n is at most 4096. Returns whether all was written. */
bool system_write_now(int fd, bool is_socket, const char *bytes, size_t n);

/* ---- memory ---- */

/* Opens a sparse file without a name in any folder. The name is for debugging. */
int system_memory_file(const char *name);
/* Maps pages that take no memory until they are touched, and again after MADV_DONTNEED. Returns NULL where untouched
 * pages would count against a limit, or cannot be given back, and under valgrind, which sees no blocks in them. */
void *system_reserve(size_t size);
/* Includes such pages in a core file, which leaves them out at first. */
void system_include_in_core(void *pages, size_t size);
/* Leaves mapped pages out of a core file, where that is possible. */
void system_exclude_from_core(void *pages, size_t size);

struct process_memory {
    uint64_t resident_bytes, text_bytes;
};

/* Returns the memory of this process. What is not known is 0. */
struct process_memory system_memory(void);

/* Prepares a mutex in memory that workers share. If its holder dies, the next one gets it with EOWNERDEAD. Returns
 * false if it fails. */
bool system_lock_init(pthread_mutex_t *lock);
/* As pthread_mutex_timedlock(). */
int system_lock_wait(pthread_mutex_t *lock, const struct timespec *until);
/* As pthread_mutex_consistent(). */
int system_lock_mend(pthread_mutex_t *lock);

/* ---- the C library ---- */

/* Writes up to n bytes for secrets. Returns how many, or -1 with errno. */
ssize_t system_random(void *dst, size_t n);
/* As qsort_r() of glibc, whose arguments have another order elsewhere. */
void system_sort(void *items, size_t count, size_t size, int (*compare)(const void *, const void *, void *), void *ctx);

#endif
