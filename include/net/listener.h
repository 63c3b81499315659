/*
 * listener.h: a listening socket. Accepts in batches, and goes on when file descriptors run out. What becomes of a
 * connection is its owner's affair.
 */
#ifndef BEAMGATE_LISTENER_H
#define BEAMGATE_LISTENER_H

#include <uv.h>

#include "base/base.h"
#include "base/timers.h"

struct listener;

struct listener_options {
    uv_loop_t *loop;
    struct timers *timers;
    const char *address; /* an IP address */
    uint16_t port;       /* 0: the kernel chooses */
    bool reuse_port;     /* SO_REUSEPORT: several processes share the port */
    bool ipv6_only;      /* whether :: leaves IPv4 to another socket */
    /* A new connection: fd is the callee's, non-blocking. */
    void (*accepted)(void *ctx, int fd, const struct sockaddr *peer);
    /* The same, but there is no descriptor for another one: turn it away at once. */
    void (*starved)(void *ctx, int fd);
    void *ctx;
};

/* For a process whose listening sockets are another's, and shared with further ones. */
struct listener_sharing {
    /* Returns the socket for these options, or a negative code with a text. */
    int (*socket)(void *ctx, const struct listener_options *o, struct err *e);
    /* Tells whether the next connection on fd is for this process. If not, it is asked again a moment later. */
    bool (*may_accept)(void *ctx, int fd);
    /* A connection may wait that this process will not take. The kernel has woken no other process for it. */
    void (*pass_on)(void *ctx);
    void *ctx;
};

/* Accepts what waits on the shared sockets and is for this process, although the kernel has woken another. */
void listener_look_for_clients(void);
/* It holds for all listeners that this process makes from now on. *s is borrowed. */
void listener_share(const struct listener_sharing *s);
/* From now on this process only binds its sockets, but for that of this port, so clients are refused. The
 * first port that opens ends log_set_quiet(), and logs the URL unless that is NULL. url is borrowed. */
void listener_defer(uint16_t except_port, const char *url);
/* Ends that: the listeners open their ports within a moment. */
void listener_end_deferral(void);
/* Tells whether the time between those two calls lasts. */
bool listener_is_deferring(void);
/* Returns a listening socket for o's address and port, which may be systemd's, or a negative code with a text. */
int listener_open(const struct listener_options *o, struct err *e) MUST_CHECK;
/* Listens. NULL with a text for the operator. */
struct listener *listener_new(const struct listener_options *o, struct err *e) MUST_CHECK;
/* Accepts nothing for so long; who comes meanwhile waits in the kernel's queue. Also from `accepted`. */
void listener_pause(struct listener *l, uint64_t delay_us);
/* The whole gateway stops, so nobody else will accept what waits in the kernel's queues: from now on listener_stop()
 * does, and closes the port for all processes that share it. Sockets of systemd keep their queues for a successor. */
void listener_stop_for_all(void);
/* Refuses connections from now on (the port is closed). */
void listener_stop(struct listener *l);
/* Stops it; the memory is freed once the loop has closed its handle. Not from a callback. NULL is allowed. */
void listener_free(struct listener *l);
uint16_t listener_port(const struct listener *l);
/* When all have been made: l also serves the sockets of systemd that have its port and that none has taken, as for IPv4
 * and IPv6. BG_ESYS with a text for the operator. */
int listener_take_siblings(struct listener *l, struct err *e) MUST_CHECK;
/* After that: warns of sockets that systemd has opened for us and that none of them has taken, since whoever
 * connects there waits for ever. */
void listener_tell_unused(void);

#endif
