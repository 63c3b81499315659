/*
 * sim_hosted.h: a whole gateway between the nodes of a Phoenix application and clients that use everything at a time:
 *   sim_beam.c     the nodes and their processes
 *   sim_app.c      the application that runs there, as far as a gateway can see it
 *   sim_visitor.c  the clients, and what each may be told
 *   sim_hosted.c   the gateway, what happens around it, and what must hold when all is quiet
 *
 * Whatever a client sends has a number of its own, which is its ref, and for a join the join_ref too. The frames of a
 * channel say which join they are for, which process has sent them, and how many it had sent before.
 */
#ifndef BEAMGATE_SIM_HOSTED_H
#define BEAMGATE_SIM_HOSTED_H

#include "hosted/hosted.h"
#include "messaging/relay/relay_groups.h"
#include "sim.h"
#include "sim_edge.h"

enum { HOSTING = 3, TOPICS = 3, VISITORS = 6, FEEDS = 2, CHANNELS_PER_CLIENT = 2 };

struct letter {
    size_t len;
    uint32_t worker; /* the process that works on a call... */
    handle_t link;   /* ...that came by this connection */
    char bytes[];
};

static inline struct slice letter_bytes(const struct letter *letter)
{
    return slice_make(letter->bytes, letter->len);
}

/* What waits, the oldest first. */
struct mail {
    struct letter **letter;
    uint32_t count;
};

/* A channel's process, or one that stands for a client on its node (H-066). */
struct beam_process {
    uint32_t number; /* the id of its pid: no other process of any node has it */
    bool forwards;   /* it is the latter */
    bool waits;      /* of these one that stands for the gateway itself: for an answer that never comes */
    uint32_t join;   /* 0: it waits for the join */
    bool alive;
    bool joined;
    bool decided;    /* how long the join takes */
    uint64_t busy_until_us;
    bool watches;    /* client */
    bool v1;
    uint32_t topic;
    uint32_t sent, heard; /* its frames, and how many of them its client has got */
    bool torn;            /* a connection was lost: frames may be missing */
    struct buf client;    /* the pid that gets its messages */
    struct buf watcher;   /* who monitors it, and the reference; empty: nobody */
    struct mail mail;
};

/* A node. The first HOSTING of them run the application. */
struct beam {
    struct hosting *w;
    struct dist_link *link;
    bool runs;
    bool hangs;
    bool open; /* its endpoint takes joins */
    uint32_t creation;
    struct mail in, out, calls;
    struct beam_process **process;
    uint32_t processes;
};

enum said_kind { SAID_JOIN, SAID_EVENT, SAID_LEAVE, SAID_REQUEST };

/* Something that a client has sent. */
struct said {
    enum said_kind kind;
    uint32_t visitor, visit, topic;
    uint32_t join;     /* the one for whose channel it is: its own number for a join */
    uint32_t answers;
    uint32_t results;  /* of a request */
    bool joined;       /* of a join: some process has accepted it... */
    bool accepted;     /* ...and the client knows */
    bool over;         /* and its channel has ended, or was given up */
    bool told;         /* by phx_close or phx_error */
    uint32_t forgiven; /* what was said to it up to here may have gone with its process */
};

struct conn {
    struct transport t;
    struct visitor *visitor;
};

struct visitor {
    struct conn *conn;      /* NULL: it is not in */
    uint64_t ticket;        /* the application is asked about it */
    uint32_t visit;         /* counts */
    enum serializer v;
    bool hosted;            /* the application knows it */
    bool reads;
    struct client_source from;
    uint32_t join[TOPICS];  /* the number of its last one; 0: it does not want the topic */
    uint32_t functions;     /* the same of the channel for functions, groups and broadcasts */
    uint32_t next[FEEDS];   /* of group messages and broadcasts */
};

struct hosting {
    struct sim *s;
    struct edge edge;
    struct process_table *processes;
    uint32_t processes_at_rest;
    struct dist_dispatch *dispatch;
    struct hosted *hosted;
    struct node_registry registry;
    struct relay_groups *groups;
    struct beam beam[SIM_NODES];
    uint32_t pids; /* given out, by all nodes */
    struct visitor visitor[VISITORS];
    struct said *said; /* of number i at i - 1 */
    uint32_t says;
    uint32_t fed[FEEDS]; /* messages so far */
    bool calm;           /* the application refuses nobody any more, and does so at once */
};

/* ---- sim_beam.c ---- */

void mail_put(struct mail *m, struct slice bytes);
/* The caller's, for free(). */
struct letter *mail_take(struct mail *m, uint32_t i);
void beam_start(struct beam *b);
/* All that it was is gone. */
void beam_die(struct beam *b);
void beam_free(struct beam *b);
/* The connection to the gateway is lost. */
void beam_cut_off(struct beam *b);
/* It takes one packet, or goes on with something that waits. False: there is nothing to do now. */
bool beam_work(struct beam *b);
struct beam_process *beam_process(const struct hosting *w, uint32_t number);
/* The living process of that join, or NULL. */
const struct beam_process *beam_process_of(const struct hosting *w, uint32_t join);

/* For the application: */
void beam_put_pid(const struct beam *b, struct buf *out, uint32_t number);
void beam_put_ref(const struct beam *b, struct buf *out, uint32_t number);
bool beam_is_here(const struct beam *b, struct slice pid);
/* A process of this node. NULL: it has ended. */
struct beam_process *beam_process_at(const struct beam *b, struct slice pid);
/* A control message to the gateway, and the message behind it unless that is empty. */
void beam_post(struct beam *b, enum dist_op op, const struct slice *terms, unsigned n, struct slice message);
/* From the process of that number. */
void beam_send(struct beam *b, uint32_t number, struct slice to, struct slice message);
struct beam_process *beam_process_new(struct beam *b, struct slice client);
void beam_process_end(struct beam *b, struct beam_process *p, struct slice reason);
/* Its messages go to that pid from now on, and it watches it. */
void beam_watch(struct beam *b, struct beam_process *p, struct slice pid);
void beam_unwatch(struct beam *b, struct beam_process *p);
/* watcher: a pid and a reference. p: whom pid stands for, or NULL. */
void beam_set_watcher(struct beam *b, struct beam_process *p, struct slice pid, struct slice watcher);

/* ---- sim_app.c ---- */

/* The process takes its next message. False: it is busy. */
bool app_take_message(struct beam *b, struct beam_process *p);
/* Call i of those that wait is run and answered. */
void app_run_call(struct beam *b, uint32_t i);
/* The node stops: its channels end in order, and it takes no others. */
void app_drain(struct beam *b);

/* ---- sim_visitor.c ---- */

struct said *said(struct hosting *w, uint32_t number);
void visitor_come(struct hosting *w, struct visitor *v);
void visitor_go(struct hosting *w, struct visitor *v);
/* It does something; what depends on what it has joined. */
void visitor_act(struct hosting *w, struct visitor *v);
/* Joins as many topics as it may. */
void visitor_want_all(struct hosting *w, struct visitor *v);
/* After each turn of the loop: those whose connection was closed are let go. */
void visitors_part(struct hosting *w);
/* All is quiet: it has got everything. */
void visitor_check(struct hosting *w, const struct visitor *v);
/* edge.admitted. */
void visitor_admitted(struct edge *ed, const struct guest_waiting *waiting, struct guest **g, struct slice id);

#endif
