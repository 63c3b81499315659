/* worker.h: what a gateway does in addition when it is one of several workers under a parent. */
#ifndef BEAMGATE_WORKER_H
#define BEAMGATE_WORKER_H

#include <uv.h>

#include "base/file.h"
#include "base/timers.h"
#include "config/config.h"
#include "net/listener.h"
#include "worker_board.h"
#include "worker_crashes.h"

struct server;

/* Another worker, as this one has last seen it. */
struct sibling {
    uint32_t generation; /* 0: none */
    char node[WORKER_TEXT_BYTES];
};

struct worker {
    uint32_t slot;       /* unique among living workers; 0 for the one with the configured node name */
    uint32_t generation; /* start number under this parent, growing and never 0 */
    int counters_fd;     /* a memory file of all workers, which the parent neither sizes nor touches */
    /* private to worker*.c from here on */
    struct worker_board *board;
    struct worker_entry *entry;
    struct server *server;
    struct worker_changes *changes;
    uv_poll_t channel;
    uv_signal_t wake_up;
    uint32_t last_woken; /* slot of the worker to which this one has last passed a connection on */
    struct timer beat;
    struct listener_sharing sharing;
    bool taken[WORKER_SOCKETS];
    struct sibling siblings[WORKER_SLOTS];
    struct holdings *holdings;
    struct file_set files;         /* of the start or the reload that is under way */
    size_t files_given;            /* bytes of them that have come from the parent */
    int next_files_fd;             /* source of the next files; -1: the disk */
    struct buf parent_files;       /* see WORKER_FILES_VARIABLE */
    struct buf needs_restart;      /* the options that keep the value of the parent's start, with commas between them */
    struct worker_crashes crashes; /* as the parent has last told them */
    uint32_t ticket_epoch;
    enum log_level log_level;
    bool was_ready;
    /* three values that were read after the last entry of the journal */
    uint64_t applied;
    uint64_t db_generation;
    uint64_t db_losses;
    uint64_t db_lost_us; /* when a change by rpc last replaced or removed a function; 0 if none has */
};

/* Returns 1 with *w filled in if this process was started as a worker, 0 if it was not, or BG_EINVAL with a text. */
int worker_attach(struct worker *w, struct err *e) MUST_CHECK;

/* worker_config.c */
/* Has all files read from the set that is in force, or from the disk if this worker is to read them first. It is called
 * before the start and before each reload. Returns false if the set cannot be read. */
bool worker_begin_reading(struct worker *w) MUST_CHECK;
/* Ends that, and hands what was read from the disk to the parent if it is in force from now on. */
void worker_end_reading(struct worker *w, enum worker_message message, bool in_force);
/* Gives c this worker's node name and port. Returns BG_OK, or BG_EINVAL with the problem in the report. */
int worker_adapt_config(const struct worker *w, struct server_config *c, struct config_report *report) MUST_CHECK;
/* Gives the configuration of the start the values that stay in force until the whole gateway restarts. */
void worker_keep_options(struct worker *w, struct server_config *c);
/* Adds the options that worker_keep_options() needs to the parent's files. */
void worker_add_parent_options(struct file_set *files, const struct server_config *c);
/* Returns the number of workers that the configuration asks for. */
uint32_t worker_count(const struct server_config *c);
/* Frees what worker_attach() and the functions above have made. */
void worker_detach(struct worker *w);

/* The functions below are for a server whose member `worker` is set. */
/* Makes the listeners use the parent's sockets. It is called before they are made. */
void worker_prepare(struct server *s);
/* Begins to hear the parent. It is called when all parts have started. Returns BG_OK, or a negative code with a text.
 */
int worker_start(struct server *s, struct err *e) MUST_CHECK;
/* Catches up with the reloads and the log level of the other workers. It is called before the first turn. */
void worker_catch_up(struct server *s);
/* Tells the parent and the other workers how this one is. It is called in each turn of the loop. */
void worker_turn(struct server *s);
/* Sends WORKER_DRAINED, which the parent passes on when all workers are that far. Returns whether it was sent. */
bool worker_tell_drained(const struct worker *w) MUST_CHECK;
/* Ends worker_begin_reading() for a reload. */
void worker_reloaded(struct server *s, bool succeeded);
/* Answers /ready for the whole gateway, as struct probes asks. */
bool worker_gateway_ready(void *server, char *reason, size_t size);
/* Hands the last metrics to the parent. It is called while all parts still exist. */
void worker_end(struct server *s);

/* worker_siblings.c */
/* Tells whether no running worker has a lower number. That worker does what only one should. */
bool worker_is_first(const struct worker *w);
/* Connects to the workers that are new on the board, and forgets those that have gone. */
void worker_meet_siblings(struct worker *w);
/* Tells whether all workers that serve are connected and known as gateways. */
bool worker_has_met_siblings(const struct worker *w);
/* Tells whether the node is another worker of this gateway. w may be NULL. */
bool worker_is_sibling(const struct worker *w, struct slice node);

/* worker_accept.c */
/* Tells whether the next connection is this worker's to accept, as struct listener_sharing asks. */
bool worker_may_accept(void *worker, int fd);
/* Wakes a worker that would take the connection instead, likewise. */
void worker_pass_on(void *worker);
/* Lets the others wake this worker, until w->wake_up is closed. w->server must be set. */
void worker_hear_wake_ups(struct worker *w);
/* Tells whether an earlier worker has opened all ports, so that clients already wait there. w may be NULL. */
bool worker_inherits_open_ports(const struct worker *w);

#endif
