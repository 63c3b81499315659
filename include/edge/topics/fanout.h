/*
 * fanout.h: one message for many channels. Who gets the same messages is an audience: the channels that have joined a
 * topic, or a relay group.
 *
 * A message is delivered to those who were members when it came, once to each, in the order of the messages. Large
 * audiences are served a piece at a time, in turn with others, so that neither the loop nor a small audience waits.
 */
#ifndef BEAMGATE_FANOUT_H
#define BEAMGATE_FANOUT_H

#include "base/list.h"
#include "base/timers.h"
#include "codec/channel/channel_frame.h"
#include "codec/channel/position.h"
#include "net/client_buf.h"

struct fanout;
struct member;

enum message_kind {
    MESSAGE_BROADCAST, /* [null,ref,Topic,Event,Payload]: the same bytes for all */
    MESSAGE_BINARY,    /* the same with bytes as its payload: for V2 only (P-033) */
    MESSAGE_PUSH       /* [jr,null,topic,event,Payload] of each member's own channel */
};

/* One message; counted references. */
struct message {
    struct fanout *fanout;
    struct message *next; /* in its audience */
    uint32_t refs;
    uint32_t number;      /* in its audience */
    enum message_kind kind;
    bool kept;            /* by a history, whose memory it is then, and not that of what waits for clients */
    struct list in_history;
    struct position position; /* there, for members who want to know it (B-201) */
    uint64_t sent_us;
    struct shared_frames *frames[6]; /* made for the first who needs them */
    struct slice topic;   /* raw JSON; for MESSAGE_BINARY bare, as event */
    struct slice event;   /* empty for MESSAGE_PUSH: that of the member's channel */
    struct slice payload; /* raw JSON, or bytes */
};

struct fanout {
    struct timers *timers;
    struct metrics *metrics;
    struct client_bufs *bufs;
    /* Gives a member the messages from first to last that are for it: member_gets(). It ends no channel before it
     * returns. */
    void (*deliver)(void *ctx, const struct member *m, struct message *first, const struct message *last);
    void *ctx;
    struct list active; /* audiences with messages that are not delivered yet */
    size_t bytes;       /* of these messages */
    struct timer timer;
};

/* Embedded in its owner. */
struct audience {
    struct fanout *fanout;
    struct list members; /* the newest first */
    struct list active;
    struct message *first, *last; /* not delivered to all yet */
    const struct message *pass;   /* the last message of the pass under way; NULL: there is none */
    struct list *at;              /* whose turn is next in it */
    size_t bytes;                 /* of these messages */
    uint32_t count;               /* members */
    uint32_t sent;                /* messages so far */
};

/* A channel's place in one audience; embedded in its owner. All zero: in none. */
struct member {
    struct list node;
    struct audience *of;
    handle_t channel;
    uint32_t since;      /* it has the messages up to this one, or they came before it */
    bool wants_position;
    bool behind; /* it gets everything from the history for now */
    bool lost;   /* it has missed a message and gets no later one: see topics_lose_member() */
    struct list follower; /* in its topic, or among those who are lost */
};

void fanout_init(struct fanout *f, struct timers *ts, struct metrics *m, struct client_bufs *bufs,
                 void (*deliver)(void *ctx, const struct member *m, struct message *first, const struct message *last),
                 void *ctx);
void fanout_fini(struct fanout *f);

void audience_init(struct audience *a, struct fanout *f);
/* Forgets what is not delivered. Its members must have left. */
void audience_fini(struct audience *a);
/* m is in no audience. */
void audience_join(struct audience *a, struct member *m, handle_t channel);
/* Gives it now what it would get later: it is about to be closed. */
void audience_catch_up(struct member *m);
/* It has got all that was sent so far, and is behind no more. */
void audience_is_up_to_date(struct member *m);
/* Harmless when it is in none. */
void audience_leave(struct member *m);
/* All members of one go over to another, and get its messages from now on. */
void audience_move(struct audience *from, struct audience *to);
/* Whether everybody has been given all that was sent. */
static inline bool audience_is_served(const struct audience *a)
{
    return !a->first;
}

/* Texts are copied. The caller has a reference. NULL without memory: counted and logged. */
struct message *message_new(struct fanout *f, enum message_kind kind, struct slice topic, struct slice event,
                            struct slice payload) MUST_CHECK;
/* Gives a reference back. NULL is allowed. */
void message_unref(struct message *m);
/* What it takes. */
size_t message_size(const struct message *m);
/* A history keeps it from now on, or no more. */
void message_keep(struct message *m, bool kept);
/* Takes a reference until everybody has it. BG_ELIMIT: the audience has its share of the memory already, the message is
 * dropped: counted and logged. */
int audience_send(struct audience *a, struct message *m) MUST_CHECK;

/* Whether a message of its audience is for the member. */
static inline bool member_gets(const struct member *m, const struct message *msg)
{
    return (int32_t)(msg->number - m->since) > 0;
}
/* The frames of a broadcast for clients with this serializer, or those of a push behind its head, borrowed. NULL: there are
 * none for it, or no memory; a push is written whole then. */
struct shared_frames *message_frames(struct message *m, enum serializer v, bool with_position);
/* They stay only as long as a client waits for them. */
void message_forget_frames(struct message *m);

#endif
