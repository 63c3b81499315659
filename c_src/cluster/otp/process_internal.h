/*
 * process_internal.h: our processes, as the files that make them up see them. Each calls only those below it:
 *   process_signals.c    what reaches them: messages and exit signals
 *   process_system.c     what they tell of themselves
 *   process_table.c      who there is: their beginning and end
 *   process_relations.c  who watches whom: monitors and links
 *   process_names.c      who is meant: pids and names
 */
#ifndef BEAMGATE_PROCESS_INTERNAL_H
#define BEAMGATE_PROCESS_INTERNAL_H

#include "base/list.h"
#include "base/map.h"
#include "cluster/dist/peer_table.h"
#include "cluster/otp/process_table.h"

struct process_name;

/* The record of a process. There may be tens of thousands, nearly all without name, monitor or link, so everything that
 * only some need hangs outside. */
struct process {
    const struct process_ops *ops;
    void *owner;
    handle_t self;
    struct list relations;
    struct process_name *names;
    uint32_t messages;
};

_Static_assert(sizeof(struct process) <= 56, "a process fits malloc's 64-byte class: there may be one per channel");

struct process_table {
    const struct node_identity *self;
    struct cluster *cluster;
    struct metrics *metrics;
    struct slots processes;
    struct slots monitors; /* relations of kind WATCHING */
    struct map names;
    struct map relations; /* by key; WATCHED_BY and LINKED */
    struct peer_table peers;
    uint32_t relation_count;
    uint32_t relation_limit;
    struct buf pid_head; /* the part of our pids that never changes */
    struct buf scratch;
    struct slice sender; /* of the message that is being delivered */
    struct {
        struct remote_calls *calls;
        struct list waiting;
        size_t bytes;
    } state_replies; /* of state_reply.c */
};

/* Atoms as they stand on the wire: w, length, text. */
#define TERM_NOPROC SLICE_LIT("w\6noproc")
#define TERM_NOCONNECTION SLICE_LIT("w\14noconnection")
#define TERM_SYSTEM_LIMIT SLICE_LIT("w\14system_limit")
#define TERM_KILLED SLICE_LIT("w\6killed")

static inline struct process *process_find(const struct process_table *pt, handle_t p)
{
    return slots_get(&pt->processes, p);
}

/* ---- process_names.c ---- */

/* Names end with their process, before anybody hears of its end: whoever reacts can take the name at once. */
void names_drop(struct process_table *pt, struct process *p);
/* The one registered last; empty: it has none. */
struct slice names_last(const struct process *p);

/* ---- process_relations.c ---- */

enum relation_kind {
    WATCHED_BY = 1, /* a remote process monitors ours */
    LINKED,         /* a remote process has linked to ours */
    WATCHING        /* our process monitors a remote one */
};

/* What finds a relation again. Cleared with memset before it is filled, since it is compared and hashed as bytes. */
struct relation_key {
    handle_t link;
    handle_t process; /* LINKED only */
    uint32_t kind;
    uint32_t creation;
    uint32_t words;
    uint32_t id[TERM_REF_WORDS];
};

/* A monitor or a link. Terms that must be sent back (the pid or name that was asked for, the remote pid, the reference)
 * are kept as they came: the other side compares them, and re-encoding could only lose something. */
struct relation {
    struct list by_process;
    struct list by_link;
    struct process *process;
    struct link_relations *peer;
    handle_t monitor; /* WATCHING: its own handle */
    struct relation_key key;
    struct slice target; /* WATCHED_BY, WATCHING: the pid or name as it was asked for */
    struct slice remote; /* the remote pid; empty for WATCHING */
    struct slice ref;    /* WATCHED_BY */
    char bytes[];        /* what the slices point to */
};

/* Those of one link. Made at the first: most links of a gateway never have one. */
struct link_relations {
    handle_t link;
    struct list relations;
    uint32_t count;
};

/* A pid of the link's own node: the only ones that node may speak for. */
bool relation_read_pid(struct dist_link *l, struct slice term, struct term_pid *pid);
/* The link between a local process and a remote pid; or NULL. */
struct relation *relation_find_link(struct process_table *pt, handle_t h, struct dist_link *l, struct slice remote);
/* Takes it out of all tables; the memory is the caller's to free. */
void relation_detach(struct process_table *pt, struct relation *r);

/* The bounds follow from that of processes. */
void relations_init(struct process_table *pt, uint32_t max_processes);
/* Once every process has dropped its own. */
void relations_fini(struct process_table *pt);
/* All monitors and links of p, which is out of the table already: the other ends are told the reason. */
void relations_end(struct process_table *pt, struct process *p, struct slice reason);
/* The same without a word to anybody. */
void relations_drop(struct process_table *pt, struct process *p);
uint32_t relations_count(const struct process *p);

#endif
