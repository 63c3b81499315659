/*
 * presence_replica_internal.h: the replica, as the files that make it up see it. Each calls only those below it:
 *   presence_replica.c  the whole, and who joins and leaves here
 *   presence_hear.c     what other nodes tell
 *   presence_tell.c     what they are told
 *   presence_store.c    who is in a topic
 * Nobody else includes it.
 */
#ifndef BEAMGATE_PRESENCE_REPLICA_INTERNAL_H
#define BEAMGATE_PRESENCE_REPLICA_INTERNAL_H

#include "base/map.h"
#include "codec/term/term.h"
#include "messaging/presence/presence_replica.h"

#define TRACKER_STATE "Elixir.Phoenix.Tracker.State"

/* Presences of one node, by their clocks. */
struct holding {
    struct map by_clock;
    struct list all;
};

/* Another node. */
struct other {
    struct list node;
    struct holding has;
    int64_t vsn;
    uint64_t clock; /* what we know of it */
    uint64_t heard_us;
    bool partial; /* something had no room */
    uint32_t name_len;
    char name[];
};

struct presence_replica {
    struct presence_replica_options o;
    struct buf me;      /* {Node, Vsn} */
    uint64_t clock;
    uint64_t told;      /* the last clock that a heartbeat has told */
    struct holding has; /* those whom heartbeats have told */
    struct list untold; /* the others of has.by_clock, in the order of their clocks */
    struct buf goners;  /* struct goner: of those told, in the order of their clocks */
    struct list others;
    uint32_t others_count;
    struct list letters; /* messages that are taken in piece by piece, and those behind them */
    struct list leaving; /* presences of nodes that have gone, which nobody has been told yet */
    struct map topics;
    uint32_t seen;       /* number of the message at hand */
    uint32_t refs;       /* references made so far */
    struct buf out;
    struct buf text;     /* key and meta as JSON */
    struct buf value;
};

/* ---- presence_store.c */

/* Whether a term is {Pid, Topic, Key, Meta}: 0 or BG_EINVAL. */
int presence_check_value(struct slice value) MUST_CHECK;
void holding_init(struct holding *h);
struct presence *holding_get(const struct holding *h, uint64_t clock);
/* Returns the topic of a value that has passed presence_check_value(). */
struct slice presence_value_topic(struct slice value);
/* Somebody joins, and stands behind the others in among. NULL: with *rc BG_EINVAL, no client can be told of it; BG_ELIMIT
 * or BG_ENOMEM. */
struct presence *holding_add(struct presence_replica *r, struct holding *h, struct list *among, uint64_t clock,
                             struct slice value, int *rc);
void holding_leave(struct presence_replica *r, struct holding *h, struct presence *p);
/* All leave. They are told to clients piece by piece: see presence_leaving(). */
void holding_empty(struct presence_replica *r, struct holding *h);
/* Tells of as many of them as there is work left, which it counts down. */
void presence_leaving(struct presence_replica *r, uint32_t *work);

/* ---- presence_hear.c */

/* Forgets the other nodes. */
void presence_forget_others(struct presence_replica *r);

/* ---- presence_tell.c */

/* Asks a node for all behind the clock that is known. NULL: who it is. */
void presence_ask(struct presence_replica *r, struct slice node, const struct other *who);
/* The answer to such a question. about_us: it was about this node, else it says nothing. */
void presence_answer(struct presence_replica *r, struct slice node, struct slice ref, bool about_us);
void presence_tell_everybody(struct presence_replica *r, struct slice node);

#endif
