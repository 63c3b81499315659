/*
 * topics.h: the topics on which clients hear broadcasts (channel_config.broadcasts): who has joined them, and their
 * history where one is configured.
 */
#ifndef BEAMGATE_TOPICS_H
#define BEAMGATE_TOPICS_H

#include "base/map.h"
#include "edge/topics/history.h"

struct topic;

/* What the configuration says about the history of a topic, as it stands between the quotes of its raw JSON. */
typedef struct history_limits history_limits_fn(void *ctx, struct slice topic);

struct topics {
    struct fanout *fanout;
    struct histories histories;
    history_limits_fn *limits; /* NULL: no topic has a history */
    void *ctx;
    struct map by_name;
    struct buf name;    /* of the topic that is asked for, as raw JSON */
    struct timer sweep; /* looks for histories that are over */
    struct list followed; /* topics that may have followers */
    struct list lost;     /* members that have missed a message, until they leave */
    struct timer *tell;   /* is armed while there are such members; its owner ends their channels (B-210) */
};

/* fanout and tell are borrowed. max_history_bytes: of all histories together. limits: NULL if no topic has a history. */
void topics_init(struct topics *ts, struct fanout *fanout, struct timer *tell, size_t max_history_bytes,
                 history_limits_fn *limits, void *ctx);
/* Every member must have left. */
void topics_fini(struct topics *ts);

/* The channel hears what is broadcast on the topic, raw JSON, from now on. BG_ENOMEM. */
int topics_join(struct topics *ts, struct slice topic, struct member *m, handle_t channel) MUST_CHECK;
/* Harmless when it has left. */
void topics_leave(struct topics *ts, struct member *m);
/* The member, which has joined, gets positions. It is lost at the next gap of its topic's history. */
void topics_follow(struct topics *ts, struct member *m);
/* The member, which has joined, has missed a message. It gets no later one, and is put on ts->lost. */
void topics_lose_member(struct topics *ts, struct member *m);
/* The history of the member's topic, or NULL. */
struct history *topics_history(const struct member *m);

/* Whether a broadcast on this topic, a text, would reach anybody, now or later. */
bool topics_has(struct topics *ts, struct slice topic);
/* Sends [null,null,Topic,Event,Payload] to everybody on the topic. topic and event: texts; payload: JSON, or with binary
 * bytes. BG_EGONE: there is nobody; BG_ELIMIT or BG_ENOMEM: dropped, counted and logged, and the members are lost. */
int topics_broadcast(struct topics *ts, struct slice topic, struct slice event, struct slice payload, bool binary);
/* A broadcast on this topic, a text, was dropped: its members are lost, and clients that come back are told so. */
void topics_gap(struct topics *ts, struct slice topic);
/* Likewise for a broadcast whose topic is not known. */
void topics_lose_all(struct topics *ts);

/* Walks the histories: start with *pos = 0; NULL at the end. *name: raw JSON, borrowed. If topics come and go meanwhile,
 * some may be left out or named twice. */
struct history *topics_next_history(const struct topics *ts, size_t *pos, struct slice *name);
/* Calls fill with the history of that topic, raw JSON, which begins if need be; not at all if none is configured, or
 * without memory. */
void topics_fill(struct topics *ts, struct slice name, void (*fill)(void *ctx, struct history *h), void *ctx);

#endif
