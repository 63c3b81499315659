/*
 * observer_internal.h: what the files of this folder share.
 */
#ifndef BEAMGATE_OBSERVER_INTERNAL_H
#define BEAMGATE_OBSERVER_INTERNAL_H

#include "base/list.h"
#include "base/map.h"
#include "cluster/otp/rpc_args.h"
#include "codec/text/ip_address.h"
#include "codec/term/term_pairs.h"
#include "ops/facts/fact_tables.h"
#include "ops/facts/usage.h"
#include "ops/observer/observer.h"

/* Bounds: Observer draws what it is given, and whoever asks must not hold the loop. */
enum {
    PROCESSES_A_TURN = 250,   /* rows of one chunk; the next chunk goes a millisecond later */
    PROCESSES_SHOWN = 100000, /* rows of one refresh of the Processes tab */
    PROCESSES_ETOP = 20000,   /* etop takes one message only, which is gathered in as many chunks */
    TREE_NODES = 500,         /* processes drawn in the application's tree */
    TREE_DEPTH = 8,           /* processes above each other that one of them may bring into it */
    PORTS_SHOWN = 300,        /* clients in the Ports tab, whose grid Observer fills cell by cell */
    TABLE_ROWS_SHOWN = 5000,  /* objects of one table */
    TABLE_ROWS_A_TURN = 100,
    OBSERVER_WORKERS = 256    /* charts, chunked answers and application views at once */
};

/* The gateway's parts, drawn as processes, each under the first. */
enum observer_part { PART_ROOT, PART_CLIENTS, PART_CLUSTER, PART_CONFIG, OBSERVER_PARTS };

struct observer {
    const struct facts *facts;
    struct process_table *processes;
    struct cluster *cluster;
    struct timers *timers;
    handle_t part[OBSERVER_PARTS];
    struct list links;   /* their processes: observer_parts.c */
    struct list workers; /* observer_workers.c */
    uint32_t worker_count;
    struct list shown; /* observer_work.c, with the next two */
    struct map shown_by_key;
    struct timer unwatched;
};

/* Registers the parts: 0, or a negative code when there is no room for them. */
int observer_start_parts(struct observer *o) MUST_CHECK;
void observer_end_links(struct observer *o);
/* The process of a link that is up; that of the cluster when it has none. */
handle_t observer_link_process(const struct observer *o, const struct dist_link *l);

/* Gives a process to the pages, calls and applications' channels of this moment, and ends those of the others. */
void observer_look_at_work(struct observer *o);
/* Ends all of these processes. */
void observer_forget_work(struct observer *o);

void observer_put_pid(const struct observer *o, struct buf *b, handle_t p);
/* {beamgate, Function, 1}: there is no such module. */
void observer_put_function(struct buf *b, const char *function);
/* The value of {Name, Value} in a list of such pairs; false when there is none. */
bool observer_item(struct slice items, struct slice name, struct slice *value);
/* Appends [{Name, Value}] of those pairs for a list of names. error:badarg when one is not there. */
enum rpc_outcome observer_copy_items(struct slice items, struct slice names, struct buf *out);
/* [{total, Bytes}, ...] as erlang:memory(). */
void observer_put_memory(const struct observer *o, struct buf *b);
/* The machine and its system, as a string. */
void observer_put_architecture(struct buf *b);
uint64_t observer_port_limit(void);

/* What malloc has given out, and what it has taken from the system for that. */
struct observer_heap {
    uint64_t used_bytes;
    uint64_t held_bytes;
};
struct observer_heap observer_heap(void);

#define OBSERVER_DESCRIPTION "Phoenix channels without a BEAM"
/* {App, Description, Version} of the one application. */
void observer_put_application(struct buf *b);

/* Appends up to max rows {etop_proc_info, ...} from *pos on; returns how many: fewer than max when those were all.
 * Observer shows in the last column what a process is about; etop wants a function there. */
uint32_t observer_put_processes(const struct observer *o, struct buf *b, uint32_t *pos, uint32_t max, bool for_etop);
/* {beamgate, 'Kind Group', 1} */
void observer_put_initial_call(const struct process_usage *u, struct buf *b);
/* False when the term is no pid of this node; *p is HANDLE_NONE when the process is gone. */
bool observer_read_pid(const struct observer *o, struct slice term, handle_t *p);
/* [{Item, Value}] of all that Observer's window of a process asks for. p must be alive. */
void observer_put_process_items(const struct observer *o, handle_t p, struct buf *b);
/* The process above p in the tree; HANDLE_NONE for the root. */
handle_t observer_parent_of(const struct observer *o, handle_t p);

/* The processes that the application's tree has room for. The first is the root, and each comes after its parent. */
struct observer_tree {
    struct observer_box {
        handle_t process;
        handle_t parent;
    } boxes[TREE_NODES];
    unsigned count;
    char rest[48]; /* the text of one more box under the clients, for all that have none; "": there are none */
};
void observer_choose_tree(const struct observer *o, struct observer_tree *t);
/* {RootName, [{Pid, Name}], [{Parent, Child}], []}: the tree of the application. */
void observer_put_tree(const struct observer *o, struct buf *b);

/* One end of a connection; port 0: there is none. */
struct end {
    struct ip_address ip;
    uint16_t port;
};
enum { END_TEXT_MAX = IP_TEXT_MAX + 8 };
/* 127.0.0.1:4711 or [::1]:4711; "" where there is none. */
void observer_end_text(const struct end *e, char text[END_TEXT_MAX]);

/* One row of the Ports and Sockets tabs. */
struct port {
    uint32_t id;
    int fd;           /* -1: not told */
    const char *name; /* what it is: the configuration's word or a node's name */
    const char *rest; /* or NULL: not a socket, but this text about those that have no row */
    bool is_listener;
    handle_t owner;
    uint64_t input;
    uint64_t output;
    size_t queued;
    struct end local;
    struct end remote;
};
typedef void observer_port_fn(void *ctx, const struct port *p);
/* Calls fn for the listeners and the links to other nodes. */
void observer_each_own_port(const struct observer *o, observer_port_fn *fn, void *ctx);
/* A client's row, without its bytes and ends. */
struct port observer_client_port(const struct observer *o, const struct edge_client *c);
/* Adds these to a client's row, by three system calls. Other rows stay as they are. */
void observer_ask_kernel(struct port *p);
void observer_put_port_id(const struct observer *o, struct buf *b, uint32_t id);
/* False when the term is no port of this node. */
bool observer_read_port_id(const struct observer *o, struct slice term, uint32_t *id);

/* The table that exists now under the name that this term is, or NULL; and how many exist. */
const struct fact_table *observer_table_of(const struct observer *o, struct slice name);
uint32_t observer_table_count(const struct facts *f);
/* Appends the pairs of ets:info/1, which counts memory in words. */
void observer_put_table_info(const struct observer *o, const struct fact_table *t, struct buf *b);
/* Appends the next objects from *pos on, [[Object], ...], and tells how many; false: these were all. */
bool observer_put_objects(const struct observer *o, const struct fact_table *t, struct fact_position *pos,
                          uint32_t *count, struct buf *b);

/* Ends all, before the process table goes. */
void observer_end_workers(struct observer *o);

rpc_fn observer_process_info, observer_process_list, observer_registered, observer_is_alive,
    observer_initial_call, observer_label, observer_get_status;
rpc_fn observer_port_list, observer_socket_list, observer_socket_info;
rpc_fn observer_table_list, observer_table_info, observer_table_item;
rpc_fn observer_fetch_stats, observer_procs_info, observer_etop_collect, observer_get_table, observer_start_appmon;

#endif
