/*
 * presence_internal.h: what the two files of Presence share. presence.c speaks with other nodes and knows who is where;
 * presence_room.c speaks with the clients in one topic.
 */
#ifndef BEAMGATE_PRESENCE_INTERNAL_H
#define BEAMGATE_PRESENCE_INTERNAL_H

#include "base/asker.h"
#include "codec/term/phash2.h"
#include "edge/topics/fanout.h"
#include "messaging/presence/presence.h"
#include "messaging/presence/presence_replica.h"
#include "presence_periods.h"

struct tracker;

/* A node that is a member of the tracker's PubSub. */
struct tracker_node {
    struct list node;
    struct tracker *tracker;
    bool is_gateway;
    bool answered;   /* whether it runs the Presence module: */
    bool has_module;
    bool has_periods;
    uint32_t looks;  /* since it came */
    handle_t call;   /* asks for the pool's size, then for the periods */
    uint32_t pool_size; /* 0: not known */
    struct presence_periods periods;
    struct slice name;
};

/* A part of the topics, with a replica of its own (T-020). */
struct shard {
    struct tracker *tracker;
    struct presence_replica *replica;
    struct timer beat;
    uint64_t beat_us; /* when it last spoke */
    uint64_t news_us; /* and had something to say */
    bool full;        /* there was more to say */
    struct timer work; /* goes on with what is too much for one turn */
    char topic[320];
};

/* One Presence module. */
struct tracker {
    struct presences *of;
    const struct presence_settings *settings;
    char module[256]; /* the atom's text */
    char prefix[300]; /* of the topics of its shards */
    struct shard *shards;
    uint32_t shards_count;
    struct presence_periods periods; /* that suit all nodes */
    struct list nodes;
    struct map rooms; /* by topic */
    struct timer look;
};

struct presences {
    struct presences_options o;
    struct presence_budget budget;
    struct lasting shares; /* of its bytes, what our clients have */
    struct map channels; /* struct attendee, by its channel's handle */
    struct tracker *trackers;
    struct channel_watch watch;
    bool ended; /* goodbye is said */
    struct buf out;
    /* Of presence_room.c: */
    struct list due; /* rooms that have something to tell now */
    struct timer speak;
    struct buf text;
};

static inline struct shard *shard_of(const struct tracker *t, struct slice topic)
{
    return &t->shards[phash2_binary(topic) % t->shards_count];
}

/* The replica that knows who is in the topic. */
static inline struct presence_replica *tracker_replica(const struct tracker *t, struct slice topic)
{
    return shard_of(t, topic)->replica;
}

/* ---- presence_room.c: the clients in a topic ----------------------------------------------------------- */

struct room;

/* What all rooms share; ps->o must be set. */
void rooms_init(struct presences *ps);
/* After the last room has gone. */
void rooms_fini(struct presences *ps);
/* Makes it where there is none. NULL without memory. */
struct room *room_of(struct tracker *t, struct slice topic);
/* Only while somebody is in it. */
struct room *room_find(const struct tracker *t, struct slice topic);
/* A channel comes, and will be told who is there. */
void room_enter(struct room *r, struct member *m, handle_t channel);
/* The room goes with its last member. */
void room_leave(struct room *r, struct member *m);
/* Somebody is there or has gone, of whom those in the room are to be told. */
void room_changed(struct room *r, struct presence *p, bool joined);
/* There is an application to ask: those who were shown without its answer are told again. */
void room_enrich(struct room *r);
/* What they were told may no longer be right: everybody is told anew who is there. */
void room_renew(struct room *r);

#endif
