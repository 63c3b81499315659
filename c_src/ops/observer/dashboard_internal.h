/*
 * dashboard_internal.h: what the files for LiveDashboard share. They know no fact of their own: each reads what
 * observer_internal.h offers, and gives it the shape that the dashboard draws.
 */
#ifndef BEAMGATE_DASHBOARD_INTERNAL_H
#define BEAMGATE_DASHBOARD_INTERNAL_H

#include <locale.h>

#include "observer_internal.h"
#include "ops/observer/dashboard.h"

#define DASHBOARD_MODULE "Elixir.Phoenix.LiveDashboard.SystemInfo"

enum {
    DASHBOARD_ROWS_MAX = 5000,   /* rows of one answer: the most that the dashboard offers to show */
    DASHBOARD_LISTS_MAX = 64,    /* lists that wait for their turn */
    DASHBOARD_STEP = 100,        /* processes that a list looks at between two readings of the clock */
    DASHBOARD_VIEWERS_MAX = 16,  /* Processes pages whose last refresh is remembered */
    DASHBOARD_UNKNOWN_KEPT = 32, /* unknown calls that are not logged again */
    DASHBOARD_SEARCH_MAX = 1024  /* bytes of a search, and of a text, that are compared */
};

/* An open Processes page. Its column Reductions has the work since its last refresh. */
struct dashboard_viewer {
    uint64_t serial;  /* its number in the reference that the page keeps; 0: an unused record */
    uint64_t seen_us; /* the time of its last refresh */
    struct buf marks; /* the work of each process then, by the index of its handle */
    struct timer forget;
};

struct dashboard {
    struct observer *observer;
    struct rpc_later *later;
    struct timers *timers;
    locale_t unicode; /* the source of lower case beyond ASCII; 0 on a system without C.UTF-8 */

    struct list lists; /* those under way, of which the first is worked on */
    uint32_t lists_count;
    struct timer next_turn;

    struct dashboard_viewer viewers[DASHBOARD_VIEWERS_MAX];
    uint64_t last_serial;

    uint64_t unknown[DASHBOARD_UNKNOWN_KEPT]; /* hashes of the calls that were logged last */
    uint32_t unknown_count;
};

/* ---- dashboard.c ---- */

/* Ends a call of a known function whose arguments are not understood: error:badarg, and a line in the log. */
enum rpc_outcome dashboard_not_understood(struct dashboard *d, const struct rpc_call *call, struct buf *out);
/* Appends an atom's text as Elixir prints it: :beamgate, PhoenixGenApi.ConfigDb. */
void dashboard_add_atom_text(struct buf *text, struct slice atom);
/* Appends {Key, Value} from a list of such pairs, if it has that key. */
void dashboard_copy_item(struct buf *out, struct slice items, const char *key);

/* ---- dashboard_list.c: searches, sorts and cuts a list, a part in each turn of the loop ---- */

/* The place of a row in the order: by its number, then by its text. */
struct dashboard_key {
    uint64_t number;
    char text[END_TEXT_MAX];
};

struct dashboard_list;
struct dashboard_row;

struct dashboard_list_kind {
    const char *const *columns; /* those by which it can be sorted, ended by NULL */
    /* Looks at the next few things from l->position on, and offers those that match. False: these were the last. */
    bool (*step)(struct dashboard_list *l);
    /* Appends the function's value; NULL: {Rows, Count}. */
    void (*put_answer)(const struct dashboard_list *l, struct buf *out);
};

/* What a caller wants of a list. */
struct dashboard_query {
    struct slice search; /* empty: all rows */
    unsigned column;     /* an index into the kind's columns */
    bool is_descending;
    uint32_t limit;
    uint64_t subject; /* a number for the kind's own use: a viewer's serial, a port's id */
};

struct dashboard_list {
    struct list queue;
    struct dashboard *dashboard;
    const struct dashboard_list_kind *kind;
    struct dashboard_query query; /* its search lies in `search` */
    handle_t waiter;
    bool has_begun;             /* false during the first step */
    uint32_t position;          /* the kind's place in its walk */
    uint32_t count;             /* all rows that were offered */
    struct dashboard_row *rows; /* the first of them in the order */
    uint32_t rows_count;
    struct buf search;
    struct buf text;  /* room for the kind to make a text in */
    struct buf lower; /* room for a text in lower case */
};

/* Reads the arguments `search, sort_by, sort_dir, limit`. False if they are not that. */
bool dashboard_read_query(const struct dashboard_list_kind *kind, const struct rpc_call *call,
                          struct dashboard_query *q);
/* Queues the list, whose answer ends the call. exit:system_limit if the call cannot wait, or too many do. */
enum rpc_outcome dashboard_list_begin(struct dashboard *d, const struct dashboard_list_kind *kind,
                                      const struct dashboard_query *q, const struct rpc_call *call, struct buf *out);
/* Both of these, for a function that has no further argument. */
enum rpc_outcome dashboard_list_call(struct dashboard *d, const struct dashboard_list_kind *kind,
                                     const struct rpc_call *call, struct buf *out);
/* Counts a row. If it is among the first so far, returns the buffer to which the caller appends its term; else NULL. */
struct buf *dashboard_list_offer(struct dashboard_list *l, const struct dashboard_key *key);
/* For put_answer: the term of one of the rows, and the list of all. */
struct slice dashboard_list_row(const struct dashboard_list *l, uint32_t index);
void dashboard_list_put_rows(const struct dashboard_list *l, struct buf *out);
/* Frees all lists without an answer. */
void dashboard_lists_end(struct dashboard *d);

/* ---- dashboard_search.c ---- */

/* Appends UTF-8 text in lower case. Other bytes stay as they are. */
void dashboard_add_lower(const struct dashboard *d, struct buf *out, struct slice text);
/* Whether the list's search is a part of the text, in either case. True without a search. */
bool dashboard_finds(struct dashboard_list *l, struct slice text);
/* Whether it is a part of the process's pid. */
bool dashboard_finds_pid(struct dashboard_list *l, handle_t p);
/* Whether it has the form `user ID`, which means that user's rows and no others. */
bool dashboard_names_user(const struct dashboard_list *l);
/* Whether it finds the user of the client to which the process belongs (O-2803). */
bool dashboard_finds_user(struct dashboard_list *l, handle_t p);

/* ---- dashboard_viewers.c ---- */

/* The viewer of that serial, for a refresh. If there is none, a new one takes the record that was used longest ago. */
struct dashboard_viewer *dashboard_viewer(struct dashboard *d, uint64_t serial);
/* Remembers the work that a process has done, and returns how much of it is new to the viewer. */
uint32_t dashboard_new_work(struct dashboard_viewer *v, handle_t p, uint64_t work);
void dashboard_viewers_end(struct dashboard *d);

/* ---- the pages and their windows ---- */

/* Appends what a process is called: its name or its kind, and what it is about. */
void dashboard_add_process_name(struct buf *text, const struct process_usage *u);
/* Appends the struct that the dashboard draws as a link to a process, with its name. */
void dashboard_put_process_link(const struct observer *o, struct buf *out, handle_t p);

rpc_fn dashboard_processes, dashboard_process_info;
rpc_fn dashboard_sockets, dashboard_socket_info;
rpc_fn dashboard_tables, dashboard_table_info;
rpc_fn dashboard_applications, dashboard_application_tree;

#endif
