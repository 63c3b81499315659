/*
 * presence_replica.h: who is in which topic, on all nodes: this node's part in the protocol of Phoenix.Tracker (T-022 to
 * T-060), for one shard. Pure: messages and the time come from the caller, and what is to be sent goes to it.
 *
 * Each node is believed about itself only, so nothing has to be merged: what a node says of others is passed over. That is
 * enough, since every node speaks for itself.
 */
#ifndef BEAMGATE_PRESENCE_REPLICA_H
#define BEAMGATE_PRESENCE_REPLICA_H

#include "base/buf.h"
#include "base/list.h"

/* What the presences of all shards may cost. */
struct presence_budget {
    size_t bytes; /* held now */
    size_t message_bytes; /* of messages that are not taken in yet; apart, since they may tell who has left */
    size_t max_bytes;     /* of each of the two; a message that is alone may be larger */
    uint64_t refused;   /* presences of other nodes that had no room */
    uint64_t malformed; /* messages found to be so in presence_replica_work() */
};

/* What clients are shown of a presence. */
enum presence_view {
    PRESENCE_AS_TRACKED,
    PRESENCE_AS_FETCHED, /* the meta that fetch/2 has returned */
    PRESENCE_REF_ONLY,   /* no meta but phx_ref */
    PRESENCE_HIDDEN      /* fetch/2 has dropped its key */
};

/* Somebody in a topic. What the slices point to lives as long as this does. */
struct presence {
    struct slice topic; /* text */
    struct slice key;   /* JSON, a string: by it clients know who it is (T-004) */
    struct slice meta;  /* JSON, an object with phx_ref (T-003) */
    struct slice value; /* {Pid, Topic, Key, Meta}, as between nodes */
    uint64_t clock;     /* of its node, when it joined: by it nodes know it */
    /* These are the caller's. */
    struct buf extra; /* set by presence_extra(): the fetched meta, then the entry's other members, each behind a comma */
    uint32_t fetched_meta_len;
    enum presence_view view;
    bool asked;           /* its room is asking fetch/2 about it */
    bool answered;        /* its view is what fetch/2 has said last */
    bool shown_unfetched; /* clients may know it as it was before fetch/2 answered */
    /* The rest is private. */
    struct presence_budget *budget;
    struct list in_topic;
    struct list of_node;
    uint32_t seen;
    uint32_t refs;
    size_t size;
};

/* It stays, also when it has left, until the last who holds it lets go. */
static inline struct presence *presence_hold(struct presence *p)
{
    p->refs++;
    return p;
}
void presence_release(struct presence *p);
/* Keeps a copy of text with it, in place of what was there. False: there is no room, and it has none. */
bool presence_extra(struct presence *p, struct slice text);
/* False once it has left. */
static inline bool presence_is_there(const struct presence *p)
{
    return list_linked(&p->in_topic);
}
/* Warns that a presence in the topic is not shown for want of memory. */
void presence_log_no_room(const struct presence_budget *b, struct slice topic);

struct presence_replica;

struct presence_replica_options {
    struct slice node; /* our name, an atom's text. Borrowed */
    uint32_t creation;
    int64_t vsn; /* greater than 0, and another at each start */
    uint64_t silence_us; /* a node that is not heard for that long has gone (T-025) */
    struct presence_budget *budget; /* shared and borrowed */
    /* Somebody has joined or left a topic: on this node, from within join and leave, or on another. */
    void (*changed)(void *ctx, struct presence *p, bool joined);
    /* A message for the replica of one other node. Valid during the call. */
    void (*send)(void *ctx, struct slice node, struct slice msg);
    void *ctx;
};

/* NULL without memory. */
struct presence_replica *presence_replica_new(const struct presence_replica_options *o) MUST_CHECK;
/* Forgets everybody without a word. NULL is allowed. */
void presence_replica_free(struct presence_replica *r);

/* Replaces presence_replica_options.silence_us. */
void presence_replica_set_silence(struct presence_replica *r, uint64_t silence_us);

/* Somebody joins here. pid: the term of a process of its own (T-055). key: text. meta: a map term with phx_ref. NULL: no
 * room, or meta has no phx_ref. */
struct presence *presence_replica_join(struct presence_replica *r, struct slice pid, struct slice topic, struct slice key,
                                       struct slice meta) MUST_CHECK;
/* The same for one of another replica of this node, as it is there. */
struct presence *presence_replica_adopt(struct presence_replica *r, const struct presence *p) MUST_CHECK;
/* Whoever joined here with that clock leaves; harmless when there is nobody. */
void presence_replica_leave(struct presence_replica *r, uint64_t clock);

/* Whether there are changes here that the other nodes have not been told. */
bool presence_replica_has_news(const struct presence_replica *r);
/* Writes the message that tells them: PRESENCE_CHANGES_MAX at most, since each becomes one frame for their clients; without
 * news a sign of life. To be sent to all. False without memory: nothing is lost, ask again. */
enum { PRESENCE_CHANGES_MAX = 1000 };
bool presence_replica_heartbeat(struct presence_replica *r, struct buf *out) MUST_CHECK;
/* Writes that this node goes for good (T-058). To be sent to all. */
void presence_replica_goodbye(const struct presence_replica *r, struct buf *out);

/* A node is there: both sides tell each other everything (T-056). */
void presence_replica_greet(struct presence_replica *r, struct slice node);
/* A message from that node: a checked term. BG_OK: it is taken in, or kept; BG_EINVAL: it is malformed, or speaks for another
 * node, and changes nothing; BG_ELIMIT: too many nodes or bytes; BG_ENOMEM. */
int presence_replica_receive(struct presence_replica *r, struct slice node, struct slice msg, uint64_t now_us) MUST_CHECK;
/* Large messages, and nodes with many users that go, are dealt with piece by piece. While it is busy, presence_replica_work()
 * wants to be called in each turn of the loop. */
bool presence_replica_busy(const struct presence_replica *r);
void presence_replica_work(struct presence_replica *r);
/* To be called every few seconds: forgets nodes that are silent, and asks those anew of which something had no room. */
void presence_replica_look(struct presence_replica *r, uint64_t now_us);

/* Who is in a topic: the first with p NULL, then the next, those with the same key together. NULL at the end. */
struct presence *presence_replica_next(const struct presence_replica *r, struct slice topic, const struct presence *p);

#endif
