/* parent_state.h: what the parent owns, for the files parent*.c only. */
#ifndef BEAMGATE_PARENT_STATE_H
#define BEAMGATE_PARENT_STATE_H

#include <uv.h>

#include "base/timers.h"
#include "config/config.h"
#include "ops/ctl/ctl.h"
#include "worker_board.h"
#include "worker_crashes.h"

/* A program with its configuration. The parent keeps them open, so a worker that is replaced runs what the others run,
 * whatever has happened to the files since. */
struct release {
    uint32_t number;
    int program_fd;
    int start_config_fd; /* -1 until the spare of an upgrade has read the disk */
    int live_config_fd;  /* -1 until a reload */
    uint32_t reloads;
};

/* A slot, and the worker in it if pid is not 0. */
struct child {
    struct parent *parent;
    uint32_t slot;
    pid_t pid;
    int channel;
    uv_poll_t *poll;
    uint32_t release;
    uint32_t reloads; /* of its release when it was started */
    bool retiring;
    bool was_ready;
    bool has_drained; /* see WORKER_DRAINED */
    bool wants_metrics;
    bool owes_metrics;
    uint64_t started_us;
    uint64_t seen_beat_us;
    uint32_t silent_ticks;
    uint32_t aborted_ticks; /* since the parent has sent SIGABRT for a hang, or 0 */
    uint32_t failures;      /* in a row, for the backoff */
    uint32_t failed_starts; /* since a worker was last ready in this slot */
    uint32_t restarts;
    uint64_t next_start_us;
};

enum upgrade_step { UPGRADE_NONE, UPGRADE_SPARE, UPGRADE_WORKERS, UPGRADE_LAST };

struct upgrade {
    enum upgrade_step step;
    struct release other; /* the new one during UPGRADE_SPARE, the old one during UPGRADE_WORKERS */
    uint64_t deadline_us;
    bool needs_ready; /* whether the new workers must become ready, because one was at the beginning */
    struct err outcome;
    char needs_restart[WORKER_TEXT_BYTES]; /* the options that it does not apply */
};

enum { PARENT_SIGNALS = 6 };

struct parent {
    const struct server_config *config;
    char **argv;
    const char *program; /* the path by which it was started */
    uv_loop_t loop;
    uv_signal_t signals[PARENT_SIGNALS];
    uv_timer_t wake;
    struct timers timers;
    struct timer tick;
    struct worker_board *board;
    int board_fd;
    int files_fd; /* see WORKER_FILES_VARIABLE */
    struct child children[WORKER_SLOTS];
    struct release release;
    uint32_t releases;
    uint32_t generations;
    struct upgrade upgrade;
    struct worker_crashes crashes;
    struct ctl_workers ctl_workers;
    struct ctl_server *ctl;
    struct metrics_sum *metrics;
    struct timer metrics_timer; /* armed while pages are awaited */
    uint64_t started_wall_ms;
    uint64_t tickets_us;
    uint64_t status_us;
    char status[WORKER_TEXT_BYTES + 64];
    uint32_t states_to_log; /* so many slots, the last ones, still have to answer a SIGUSR1 */
    bool started_told;
    bool ports_closed;
    bool has_told_of_drain; /* the supervisor of `beamgate run` */
    bool quitting;
    int exit_code;
};

static inline struct worker_entry *child_entry(const struct child *c)
{
    return &c->parent->board->entries[c->slot];
}

/* parent.c */
/* Begins the drain of all workers. */
void parent_stop(struct parent *p);
/* Ends all workers at once. The first call decides the exit code. */
void parent_quit(struct parent *p, int exit_code);
/* Makes new keys for TLS session tickets. */
void parent_renew_tickets(struct parent *p);

/* parent_children.c */
/* Opens the program at path. Returns BG_OK, or BG_ESYS with a text. */
int release_open(struct parent *p, struct release *r, const char *path, struct err *e) MUST_CHECK;
void release_close(struct release *r);
/* Starts a worker in an empty slot. Returns false if there can be no process. */
bool child_start(struct child *c, const struct release *r);
/* Has the worker drain while the others go on. */
void child_retire(struct child *c);
/* Collects the workers that have ended. */
void children_reap(struct parent *p);
/* Starts the workers that are missing and due. Under `beamgate run`, it quits if none can start (N-7502). */
void children_fill(struct parent *p);
/* Kills the workers that hang. It is called every WORKER_BEAT_US. */
void children_watch(struct parent *p);
void children_send(struct parent *p, enum worker_message message);
/* Counts the workers, the spare among them, whose state is between first and last. */
uint32_t children_count(const struct parent *p, enum worker_state first, enum worker_state last);

/* parent_upgrade.c */
/* Returns BG_OK, or a negative code with the reason why no upgrade can begin. It logs both. */
int upgrade_begin(struct parent *p, struct err *e);
/* Takes the next step if it is due. */
void upgrade_go_on(struct parent *p);
/* Keeps the text of WORKER_NEEDS_RESTART for `ctl upgrade`. */
void upgrade_take_needs_restart(struct parent *p, int fd);
/* Takes the file of WORKER_OBJECTS, and fails the upgrade with its text. */
void upgrade_take_objection(struct parent *p, int fd);
/* Gives up an upgrade that is under way. */
void upgrade_fail(struct parent *p, const char *reason);
/* Tells a worker why the last upgrade has failed, if it has (O-163). */
void upgrade_tell_failure(const struct child *c);

/* parent_reports.c */
/* Opens the control socket and prepares the metrics. */
int reports_start(struct parent *p, struct err *e) MUST_CHECK;
void reports_end(struct parent *p);
void reports_want_metrics(struct child *c);
void reports_take_metrics(struct child *c, int fd);
/* Keeps what a worker has counted when it ends, for `ctl stats`. */
void reports_take_last_stats(struct child *c, int fd);
void reports_child_gone(struct child *c);

#endif
