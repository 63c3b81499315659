/*
 * worker_board.h: what the parent and its workers share: a page of memory that tells how each worker is, and a socket
 * pair for each worker on which they send short messages.
 *
 * After an upgrade the parent is of an older release than its workers. A change of anything in this file therefore
 * needs a new WORKER_PROTOCOL; such a release can only be reached by a restart. Only messages and variables may be
 * added, since each side ignores those that it does not know. Each field has one writer and no lock, so a worker may
 * die at any instruction.
 */
#ifndef BEAMGATE_WORKER_BOARD_H
#define BEAMGATE_WORKER_BOARD_H

#include <netinet/in.h>
#include <stdatomic.h>

#include "base/buf.h"

/* The variable that makes a process a worker. It holds WORKER_PROTOCOL and the descriptor of the board, as in "1:7",
 * followed by ":SLOT". */
#define WORKER_VARIABLE "BEAMGATE_WORKER"
/* The variable with the descriptor of the files that the parent has read (struct file_set). Among them are the
 * parent's own options, each under WORKER_OPTION and its name. */
#define WORKER_FILES_VARIABLE "BEAMGATE_PARENT_FILES"
#define WORKER_OPTION "option "

enum {
    WORKER_PROTOCOL = 1,
    WORKER_SLOTS = 129, /* the workers' slots, then one for the spare */
    WORKER_SOCKETS = 66,
    WORKER_TICKET_BYTES = 80,
    WORKER_TEXT_BYTES = 256,
    WORKER_BEAT_US = 100000
};

enum worker_state {
    WORKER_ABSENT,
    WORKER_STARTING, /* before its loop turns */
    WORKER_UNREADY,
    WORKER_READY,
    WORKER_DRAINING, /* waiting for drain.delay_ms */
    WORKER_CLOSING
};

/* The parent fills an entry before it starts the worker, and clears it when the worker is gone. In between only the
 * worker writes to it. */
struct worker_entry {
    _Alignas(64) _Atomic uint32_t state;
    _Atomic uint32_t connections;
    _Atomic uint64_t beat_us;  /* CLOCK_MONOTONIC when its loop last turned */
    _Atomic uint32_t has_name; /* registered with epmd, or in no need of that */
    _Atomic uint32_t drain_delay_ms;
    _Atomic uint32_t drain_timeout_ms;
    uint32_t generation;
    int32_t channel_fd;
    /* two descriptors that the parent passes on from a worker of the same release, whatever their form */
    int32_t start_config_fd; /* the configuration's files at the last start or upgrade; -1: the disk */
    int32_t live_config_fd;  /* the files at the last reload, or -1 */
    /* valid from WORKER_UNREADY on, like the members below */
    uint32_t creation;
    uint16_t node_port;
    char node_ip[INET6_ADDRSTRLEN];
    char node[WORKER_TEXT_BYTES];
    char version[32];
    char reason[WORKER_TEXT_BYTES]; /* what the worker lacks; a reader may see a mixture of two texts */
};

/* A listening socket. The descriptor has the same number in every process. */
struct worker_socket {
    char address[72];
    uint16_t port; /* as configured */
    int32_t fd;
    uint8_t ticket_keys[WORKER_TICKET_BYTES];
};

struct worker_board {
    uint32_t count; /* of workers, without the spare */
    int32_t counters_fd;
    uint32_t sockets_count;
    _Atomic uint32_t started;      /* whether all workers have been ready once */
    _Atomic uint32_t stopping;     /* whether the whole gateway drains */
    _Atomic uint32_t ticket_epoch; /* counter that grows after new ticket keys have been written */
    /* three members that any worker writes */
    _Atomic uint32_t log_level;
    _Atomic uint32_t log_json;
    _Alignas(64) _Atomic uint32_t last_client_id;
    struct worker_socket sockets[WORKER_SOCKETS];
    struct worker_entry entries[WORKER_SLOTS];
};

/* A message is one of these bytes, and some bring a descriptor. */
enum worker_message {
    /* From the parent. */
    WORKER_STOP = 's',
    WORKER_STAY = 'y',
    WORKER_QUIT = 'q',
    WORKER_RETIRE = 'r',       /* drain without drain.delay_ms, because the others go on */
    WORKER_COMMAND = 'c',      /* with a connection that carries a command of `beamgate ctl` */
    WORKER_MAKE_METRICS = 'm', /* request for WORKER_METRICS */
    WORKER_ALL_METRICS = 'a',  /* with a file */
    WORKER_NOT_UPGRADED = 'u', /* with a file that says why the last upgrade has failed */
    WORKER_CRASHES = 'k',      /* with a file; see worker_crashes.h */
    /* From a worker. */
    WORKER_CHANGED = 'C',       /* a change of the worker's state */
    WORKER_START_CONFIG = 'S',  /* with a file */
    WORKER_LIVE_CONFIG = 'L',   /* with a file */
    WORKER_NEEDS_RESTART = 'R', /* with a file that names the options which an upgrade has not applied */
    WORKER_OBJECTS = 'O',       /* with a file in which the spare says why the upgrade must not go on */
    WORKER_WANT_METRICS = 'W',  /* request for WORKER_ALL_METRICS */
    WORKER_DRAINED = 'D',       /* only sockets are left that the application of `beamgate run` closes (P-7211) */
    WORKER_METRICS = 'M',       /* with a file */
    WORKER_LAST_STATS = 'F'     /* with a file that holds the metrics of `ctl stats` as a JSON object */
};

/* Sends a message without waiting. fd is -1 or a descriptor, which stays the caller's. Returns whether it was sent. */
bool worker_send(int channel, enum worker_message message, int fd);
/* Returns the descriptor of a new file in memory that holds the text, or -1. */
int worker_text_file(struct slice text) MUST_CHECK;
/* Sends a message with a file in memory that holds the text. */
bool worker_send_text(int channel, enum worker_message message, struct slice text);
/* Returns the next message, BG_EMORE if none waits, or BG_EGONE if the other side has gone. *fd is -1 or a descriptor
 * that the caller closes. */
int worker_receive(int channel, int *fd) MUST_CHECK;
/* Appends the content of a file in memory to out. Returns false if it cannot be read or does not fit. */
bool worker_read_text(int fd, struct buf *out) MUST_CHECK;

/* Tells whether the worker's loop has turned within the last within_us. */
static inline bool worker_is_responsive(const struct worker_entry *entry, uint64_t now_us, uint64_t within_us)
{
    return entry->state >= WORKER_UNREADY && entry->beat_us + within_us >= now_us;
}

#endif
