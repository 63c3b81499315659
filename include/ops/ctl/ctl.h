/*
 * ctl.h: `beamgate ctl`, both of its ends: the command line, and the socket where a gateway answers it.
 *
 * On the socket, one command a connection, which stays open until the answer has ended:
 *   client:  {"command":"flows","args":["a"],"options":{"version":"1.0.0"}}  and a line end
 *   gateway: {"row":{...}} or {"value":...}, any number of lines, then {"end":true} or {"error":"text"}
 */
#ifndef BEAMGATE_CTL_H
#define BEAMGATE_CTL_H

#include <uv.h>

#include "base/base.h"

struct config_puller;
struct edge;
struct executor;
struct facts;
struct function_docs;
struct reload_report;
struct rpc_table;
struct server_config;
struct timers;
struct tracer;

/* A worker as its parent sees it. The texts are valid until the loop turns. */
struct ctl_worker {
    int pid;
    uint32_t generation;
    const char *node, *version, *state;
    bool answers; /* Its loop turns. */
    bool ready;
    bool leaves; /* It drains while the others go on. */
    uint32_t connections, drain_timeout_ms, restarts;
    uint64_t uptime_ms;
};

/* What the commands work with in the parent of workers. Slots are numbered from 0 to count, which is the spare's. */
struct ctl_workers {
    uint32_t count;
    bool (*show)(void *ctx, uint32_t slot,
                 struct ctl_worker *w);       /* It fills *w, and tells whether there is a process. */
    int (*connect)(void *ctx, uint32_t slot); /* It returns a socket on which that worker takes a command, or -1. */
    void (*stop)(void *ctx);
    /* These return BG_OK, or a negative code with a text. upgraded returns BG_EMORE while the upgrade is under way,
     * and with BG_OK its text names the options that need a restart. */
    int (*stay)(void *ctx, struct err *e);
    int (*upgrade)(void *ctx, struct err *e);
    int (*upgraded)(void *ctx, struct err *e);
    void *ctx;
    struct json_t *shown, *gone; /* private: the counters of `stats` */
};

/* Takes the last metrics of a worker that ends, as a JSON object, so that `stats` goes on counting them. */
void ctl_workers_keep_metrics(struct ctl_workers *all, uint32_t slot, uint32_t generation, struct slice metrics);
/* Frees the private members. */
void ctl_workers_fini(struct ctl_workers *all);

/* A name of acme.hosts. The pointers are valid until the loop turns. */
struct ctl_certificate {
    const char *host;
    const char *file;                   /* the certificate that its clients get, or NULL */
    const char *reason;                 /* why its last attempt has failed, or NULL */
    char expires[32], next_attempt[32]; /* times as text; empty if there is none */
    bool is_trusted;
    uint64_t failures;
};

/* What the commands work with; all is borrowed, the path for the start only. */
struct ctl_options {
    const char *path;     /* of the socket; one that a gateway left behind is replaced. NULL: see ctl_server_adopt() */
    const char *group;    /* whose members may look, but change nothing; NULL: only this user and root may use it */
    uint32_t max_clients; /* command lines at a time; 0: 8 */
    uv_loop_t *loop;
    struct timers *timers;
    struct ctl_workers *workers; /* In the parent of workers it stands for all that follows. */
    const struct facts *facts;
    const struct rpc_table *rpc; /* commands that other nodes can call, too, are run by their names there */
    struct tracer *tracer;
    struct executor *executor;
    struct config_puller *puller;
    struct function_docs *docs;
    struct edge *edge;
    struct diagnostics *diagnostics;
    /* What can be done to the gateway. */
    int (*reload)(void *ctx, struct reload_report *r);
    uint32_t (*disconnect)(void *ctx, struct slice id); /* how many sockets it has closed */
    /* Has the other members close the sockets with this id, or else of this user. It may be NULL. */
    void (*disconnect_in_fleet)(void *ctx, struct slice id, struct slice user);
    bool (*certificate_at)(void *ctx, uint32_t n, struct ctl_certificate *to); /* false after the last; may be NULL */
    int (*retry_certificates)(void *ctx, struct err *e);                       /* BG_OK, or a code with a text */
    void (*stop)(void *ctx);
    bool (*stay)(void *ctx); /* takes stop() back; false: it is too late, or there was none */
    void *ctx;
};

/* *o is copied. NULL with a text for the operator. */
struct ctl_server *ctl_server_new(const struct ctl_options *o, struct err *e) MUST_CHECK;
/* Listens anew if the socket's file has been deleted, and logs a failure. NULL is allowed. */
void ctl_server_restore(struct ctl_server *c);
/* Serves a command on a connected socket, which is the server's from now on. */
void ctl_server_adopt(struct ctl_server *server, int fd);
/* Ends every command; the memory is freed once the loop has closed the handles. NULL is fine. */
void ctl_server_free(struct ctl_server *c);
/* The path to listen on: of the configuration, ctl.sock in the directory that systemd gives, or one in the user's
 * private directory, which this makes (N-070). NULL, with a warning in the log: none. */
const char *ctl_socket_path(const struct server_config *c, char *dst, size_t size);

/* The command line; argv[0] is "ctl". Returns the exit code. */
int ctl_main(int argc, char **argv);

#endif
