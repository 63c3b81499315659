/*
 * remote_call_internal.h: calls of functions on other nodes, as the files that make them see them. Each calls only
 * those below it, but for the call that remote_call.c offers to a batch, and for what the lower ones tell the drain:
 *   call_drain.c   the wait of a stopping node for its calls
 *   call_batch.c   sending many as one message, to a runner on the node
 *   node_loader.c  the gateway's own code on nodes
 *   remote_call.c  sending them
 *   call_status.c  whether a node is starting or stopping
 *   call_answer.c  what comes back
 *   call_record.c  a call in flight, and the node that it goes to
 */
#ifndef BEAMGATE_REMOTE_CALL_INTERNAL_H
#define BEAMGATE_REMOTE_CALL_INTERNAL_H

#include "base/list.h"
#include "base/slots.h"
#include "cluster/dist/peer_table.h"
#include "cluster/otp/node_loader.h"

#define DFLAG_SEQ_TRACE_LABELS (UINT64_C(1) << 20)
#define DFLAG_SPAWN (UINT64_C(1) << 32)
#define SYSTEM_LIMIT "w\14system_limit" /* the atom */

enum {
    POOL_CHUNK = 128,
    REF_LEFT_TO_RUN = 1,    /* the third word of such a call's reference, by which late news of it is known; else 0 */
    ARGS_WHOLE = UINT32_MAX /* the caller appends one list term instead of elements */
};

/* One call. Taken from a pool that only grows to the most that were ever in flight: the steady state allocates nothing.
 */
struct call {
    struct timeout timeout;
    struct list by_link;
    struct call *next_free; /* in the pool */
    struct remote_calls *calls;
    struct callee *callee;
    handle_t self;
    call_done_fn *fn;
    void *owner;
    uint64_t tag;
    uint64_t function;      /* what is called on a node that is starting; else 0 */
    uint64_t at;            /* its packet, by dist_link_position() */
    struct term_pid worker; /* SPAWN: who runs it, once the reply came; node is not kept */
    bool spawned : 1;       /* sent as SPAWN_REQUEST */
    bool process : 1;       /* of the function itself, not of erpc: it ends without a report */
    bool question : 1;      /* only what is returned is an answer */
    bool tells_cause : 1;   /* its owner knows CALL_KILLED */
    bool has_worker : 1;
    bool left_to_run : 1;  /* its worker is never killed, and so need not be known */
    bool evaluated : 1;    /* sent inside the expressions of beamgate_call.erl */
    bool sends_result : 1; /* its worker answers with a message, as rex does, unless the function fails */
    bool uncounted : 1;    /* a question of call_status.c, or a runner: metrics and counts of calls leave it out */
    bool batched : 1;      /* given to the runner */
    bool may_encode : 1;   /* its runner may yet say that the result is being encoded */
    bool is_runner : 1;    /* the runner's process, whose messages are lists of answers */
    bool is_drain : 1;     /* the entry at beamgate_drain.erl, whose messages are the node's questions */
    bool is_stream : 1;    /* the call of a stream's function, which may run as long as the stream */
    bool awaited : 1;      /* one for which its stopping node waits */
    bool is_background : 1; /* one that is never awaited */
};

_Static_assert(sizeof(struct call) <= 168, "one for each request in flight: 100,000 take 17 MB, which the pool keeps");

struct pool_chunk {
    struct pool_chunk *next;
    struct call call[POOL_CHUNK];
};

/* What is known of the callee's user process. ASKED lasts one round trip; NONE lasts as long as the link. */
enum user_state { USER_UNKNOWN, USER_ASKED, USER_KNOWN, USER_NONE };

/* A node is in the cluster before its application has started. A function that it does not have in its first minute is
 * not called there again for a moment: calls go to the next node, and this one can start (see node_exports.h). */
enum { STARTING_US = 60 * 1000 * 1000, ABSENT_US = 1000 * 1000, ABSENT_MAX = 64 };

struct absent {
    uint64_t function; /* hash of module, name and arity; 0: free */
    uint64_t until_us;
};

/* What node_loader.c knows of a node. */
struct callee_code {
    struct remote_calls *calls;
    struct list waiting; /* These calls wait for the module whose index is in their `at`. */
    uint64_t loading;    /* It has a bit for each module with a step in flight. */
    uint64_t compile_after_us;
    bool bytecode_refused;
    bool runs[NODE_PROCESSES];
    struct buf modules; /* This is the last answer to node_code_ask(). */
};

/* What call_batch.c knows of a node. */
struct call_batch {
    handle_t runner;         /* the call that stands for its process */
    uint64_t start_after_us; /* the earliest time for the next runner; UINT64_MAX while one starts or runs */
    struct timer turn_end;
    struct buf calls;    /* the unsent ones, as terms */
    uint32_t count;      /* their number */
    uint32_t unanswered; /* calls for which the runner owes an answer, also those that have timed out */
};

enum drain_phase { DRAIN_NONE, DRAIN_FINISH, DRAIN_CLOSE, DRAIN_OVER };

/* What call_drain.c knows of a node. */
struct call_drain {
    enum drain_phase phase;
    enum { LOOK_NONE, LOOK_ASKED, LOOK_DONE } look; /* the state of the first question of call_drain_look() */
    bool is_enlisting;        /* the node has not answered the last attempt yet */
    struct buf abandoned;     /* functions that run on after their calls were cancelled, as struct abandoned_call */
    uint64_t enlist_after_us; /* the earliest time for the next attempt; UINT64_MAX during and after one that works */
    uint64_t since_us;        /* the time of the first question */
    uint64_t waited_us;       /* the time from then to the last question about calls */
    uint64_t waits_until_us;  /* the time by which a node that still waits has asked again */
};

/* The node at the other end of a link, as far as it is called. */
struct callee {
    handle_t link;
    uint64_t since_us;
    struct absent absent[ABSENT_MAX]; /* by hash; of two with the same place the later counts */
    struct list calls;
    uint32_t in_flight; /* on that list */
    enum user_state user_state;
    char *user; /* pid term of the node's user process, the group leader of what we run there */
    size_t user_len;
    bool down;
    bool started;                  /* it has said so, or has had its time (N-0491) */
    bool serves;                   /* called for a client at least once */
    bool booting;                  /* still in its boot script, by its last answer */
    bool stopping;                 /* it has said so (N-049) */
    bool last_choice;              /* the last answer of node_watcher.is_last_choice() */
    uint64_t last_choice_until_us; /* the end of the time for which that holds */
    struct remote_calls *calls_of; /* NULL: nobody watches its status */
    struct timer status_timer;
    struct timer silence_timer; /* armed while the question for the status has no answer */
    uint64_t asked_us;    /* when the open question for its status was sent, or 0 */
    uint64_t heard_us;    /* when its link was last found to have got a packet */
    uint64_t heard_packets;
    uint64_t starting_us; /* when it last said that it starts, or 0 */
    uint64_t start_ns;    /* sum of the parts of its start time that have come */
    uint8_t start_parts;  /* number of those that are still to come */
    uint64_t kept_start_us; /* what the node has kept as that sum; 0: nothing */
    bool is_start_asked;
    bool lacks_start;
    enum { MIX_UNASKED, MIX_STARTS, MIX_OVER } mix; /* whether Mix has yet to start its project (N-2162) */
    enum { FLAME_UNASKED, FLAME_ASKED, FLAME_NO_RUNNER, FLAME_RUNNER } flame; /* N-7601 */
    struct callee_code code;
    struct call_batch batch;
    struct call_drain drain;
};

struct way_ctx {
    struct remote_calls *calls;
    enum call_way way;
};

/* The nodes that have said last that they are no FLAME runners, each as a hash of its name and creation (N-7601). */
struct known_nodes {
    uint64_t starts[1024];
    uint32_t count; /* of all that were ever added; the oldest gives way */
};

struct remote_calls {
    const struct node_identity *self;
    struct cluster *cluster;
    struct timers *timers;
    struct metrics *metrics;
    struct slots slots;
    struct call *free;
    struct pool_chunk *chunks;
    struct peer_table callees;
    struct way_ctx ways[CALL_WAYS];
    struct call_wrapper wrapper;
    struct node_watcher watcher; /* all zero: no node is asked for its status */
    struct known_nodes no_runners;
    bool has_released_own_node;  /* see remote_calls_release_own_node() */
    uint32_t closed;             /* nodes that have reached DRAIN_CLOSE, and get no new request */
    handle_t following_up;       /* the link of the awaited call whose callback runs, or HANDLE_NONE */
    handle_t encoding;           /* the call whose callback runs with CALL_ENCODING_PENDING, or HANDLE_NONE */
    uint32_t uncounted;          /* such calls in flight */
    bool spawn_wanted; /* somebody has asked for a SPAWN_REQUEST: ask each new link for its user process at once */

    struct buf pid;      /* our pid */
    struct buf rex_head; /* control message and message up to the tag */
    size_t rex_control;  /* bytes of the control message */
    char label[64];      /* of the next call; label_len 0: none */
    size_t label_len;
    struct buf ref_head; /* a reference of ours, without its three words */
    struct buf scratch;
    struct buf worker;   /* holds ran_by over SPAWN_REQUEST */
    struct slice ran_by; /* see remote_call_ran_by() */

    /* The call between begin and commit. */
    struct call *open;
    struct dist_link *open_link;
    struct buf *open_buf;
    uint32_t open_nargs;
    size_t open_elements;    /* where Tag, M, F and Args begin in open_buf; 0: not for a batch */
    struct slice open_label; /* of a call for a batch */
    size_t open_growth_limit; /* of call_ops.ask_encoding; 0: the call has not asked */
};

/* ---- call_drain.c ---- */

/* Asks the node to wait for our calls when it stops, unless it has been asked, the watcher wants no wait, or the node
 * neither is a member nor serves. */
void call_drain_enlist(struct callee *callee, const struct dist_link *l);
/* Asks a node where we have not enlisted whether it waits already, which its status does not show after SIGTERM. */
void call_drain_look(struct callee *callee, const struct dist_link *l);
/* Takes the status `stopping`. A node where we have not enlisted gets no further request. */
void call_drain_on_stop(struct callee *callee);
/* Notes a call that is being cancelled. If its function runs on, it is awaited until the call's timeout (E-2211). */
void call_drain_abandon(const struct call *call);
/* Takes the late answer of a call that was cancelled or has timed out. */
void call_drain_on_stale(struct callee *callee, int64_t tag);
/* Takes a message with the tag of the entry. False: it says that the node has refused the entry. */
bool call_drain_on_message(struct callee *callee, struct dist_link *l, struct slice message) MUST_CHECK;

/* ---- call_batch.c ---- */

/* Offers the open call to its node's batch. elements: its Tag, M, F and Args, inside the open packet of l. True: it is
 * taken and the packet aborted. False: the packet is still open, and a runner is started if the node lacks one. */
bool call_batch_take(struct call *call, struct dist_link *l, struct slice elements, struct slice label) MUST_CHECK;

/* ---- remote_call.c ---- */

/* Opens what remote_spawn() sends. The caller appends the list of arguments, and commits. NULL where that fails. */
struct buf *remote_spawn_begin(struct remote_calls *rc, handle_t link, struct slice leader, const char *module,
                               const char *function, uint32_t arity);

/* ---- call_status.c ---- */

/* Asks the node for its status from now on. */
void call_status_watch(struct remote_calls *rc, struct callee *callee);
/* Notes that the node has begun to stop, and tells the watcher the first time. */
void call_status_stops(struct callee *callee, const struct dist_link *l);
/* Notes the first call for a client, and hastens the next question, whose answer enlists us. */
void call_status_serves(struct callee *callee);
/* Returns the node's place in the choice of nodes. There must be a watcher. */
enum node_rank call_status_rank(const struct remote_calls *rc, struct callee *callee);
/* Whether the node has started and is in service. One that is not watched yet is asked now, and is not ready before it
 * has answered. No call may be open. */
bool call_status_ready(struct remote_calls *rc, struct callee *callee);
/* Is call_ops.node_state(). */
struct node_state call_status_state(struct remote_calls *rc, struct slice node);
/* As call_ops.node_may_be_runner(). */
bool call_status_may_be_runner(struct remote_calls *rc, struct slice node);

/* ---- call_record.c ---- */

/* What is known of the node at the other end of a link; NULL without memory. */
struct callee *callee_get(struct remote_calls *rc, handle_t link);
/* The function as callee_lacks() and struct call know it; 0 for a node that has had its time to start. */
uint64_t callee_function_key(const struct remote_calls *rc, const struct callee *callee, struct slice module,
                             struct slice function, uint32_t arity);
/* The node has said a moment ago that it does not have the function. */
bool callee_lacks(const struct remote_calls *rc, const struct callee *callee, uint64_t function);

/* NULL when as many calls are in flight as may be, or without memory: both are CALL_BUSY to the caller. */
struct call *call_new(struct remote_calls *rc, struct callee *callee, bool spawned);
/* Undoes call_new() at any stage. */
void call_drop(struct remote_calls *rc, struct call *call);
/* Counts the end of a call that had been given up. */
void call_count_stale(struct remote_calls *rc, const struct dist_link *l, int64_t tag);
/* The one way a committed call ends with its callback. */
void call_finish(struct remote_calls *rc, struct call *call, enum call_outcome outcome, struct slice value);
/* The handle as a non-negative 63-bit integer: one bit of the generation is lost, two billion calls of the same slot
 * remain between a call and its double. */
int64_t call_tag(handle_t h);
/* NULL: it has ended. */
struct call *call_by_tag(const struct remote_calls *rc, int64_t tag);
/* Stops a process that runs for the call, which may have ended. */
void call_kill_worker(struct remote_calls *rc, struct dist_link *l, struct slice worker, handle_t call);
/* Frees all records. */
void calls_fini(struct remote_calls *rc);

#endif
