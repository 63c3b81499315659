/*
 * move_rule.h: how a client of an application gets from one node to the next, while its connection stays open. The rule
 * only reads its arguments; the files that hosted/move.h names gather them and take the steps.
 *
 * A client's "socket" is its Phoenix socket, a process on a node. To "warn" a client is to send it phx_error, after
 * which it buffers its pushes and joins again. Its "turn" is the moment at which a stopping node's client is warned.
 * The "fence" is the gateway's last message to the old socket, which ends when it has handled everything before that.
 *
 *   NEW --> SETTLED -------------------------------------------+
 *              | the node stops in order                       | the node crashes or hangs
 *              v                                               |
 *        AWAITING_TURN ----------------+                       |
 *              | warned                | no turn in time:      |
 *              v                       | fenced, not warned    |
 *        AWAITING_REJOIN               |                       |
 *              | new join held, fenced |                       |
 *              v                       |                       |
 *           DRAINING <-----------------+                       |
 *              | the old socket has ended                      |
 *              v                                               |
 *       AWAITING_SHUTDOWN                                      |
 *              | the old application has ended                 v
 *              +------------- not warned yet ------------> NODE_LOST
 *              v                                               | warned, shortly before the pace reaches it
 *            QUEUED <------------------------------------------+
 *              | applications[].rejoin_rate allows it
 *              v
 *          CONNECTING --> SETTLED on the next node, which gets the held joins
 *
 * A client that gets no turn, such as a LiveView, skips from SETTLED to AWAITING_SHUTDOWN when Phoenix ends its socket.
 * A client that may not keep its connection, or that no node accepts, ends in CLOSING.
 *
 * The turns begin when the node's endpoint is about to stop, all at once. The old application then ends before its
 * clients join the next node, so that it can save its state first (H-7200). With drain.node_overlap, the turns begin at
 * the node's signal and keep the pace. Clients then skip AWAITING_SHUTDOWN, and miss fewer broadcasts (H-5300).
 */
#ifndef BEAMGATE_MOVE_RULE_H
#define BEAMGATE_MOVE_RULE_H

#include <stdbool.h>
#include <stdint.h>

/* A move leads down this list, may skip states, and ends with CLIENT_SETTLED or CLIENT_CLOSING. */
enum move_state {
    CLIENT_NEW,               /* no node has accepted it yet */
    CLIENT_SETTLED,           /* a node serves it */
    CLIENT_AWAITING_TURN,     /* its node is stopping, and serves it as usual */
    CLIENT_AWAITING_REJOIN,   /* it has been warned; the old socket takes the pushes that were already on their way */
    CLIENT_DRAINING,          /* its old channels work off their mailboxes, and get no more messages */
    CLIENT_AWAITING_SHUTDOWN, /* it has no socket, and its old application may still be saving its state */
    CLIENT_NODE_LOST,         /* it has no socket, and has not been warned */
    CLIENT_QUEUED,            /* it has been warned, and waits for the pace (hosted/move_pace.h) */
    CLIENT_CONNECTING,        /* it waits for connect/3 on another node */
    CLIENT_CLOSING            /* it has no socket, and is closed once its old channels have ended */
};

/* Whether a client may leave its stopping node yet. */
enum move_turn {
    TURN_AWAITED,
    TURN_GIVEN,  /* it may join on another node now */
    TURN_MISSED, /* its old socket ends in order, and it then waits as after a crash */
    TURN_NONE    /* the application's own drainer will end its socket */
};

#define MOVE_JOIN_US UINT64_C(2000000)    /* time to join after phx_error; phoenix.js pauses for a second */
#define MOVE_REJOIN_US UINT64_C(15000000) /* time to join after the move; Dart's client pauses for 10 s */
#define MOVE_REPLAY_US UINT64_C(8000000)  /* age at which a kept push is dropped; phoenix.js gives it up after 10 s */

/* The times without overlap. phoenix.js buffers a push for 10 s: the last two leave it 3 s for the pace. */
#define MOVE_FENCE_US UINT64_C(1000000)    /* replaces MOVE_JOIN_US, since all clients wait for the slowest */
#define MOVE_ENDPOINT_US UINT64_C(5000000) /* the endpoint's longest wait; beamgate_drain.erl has it too */
#define MOVE_SHUTDOWN_US UINT64_C(1500000) /* the clients' longest wait for the application's end, after that */

static inline bool move_has_socket(enum move_state state)
{
    return state >= CLIENT_SETTLED && state <= CLIENT_DRAINING;
}

/* Returns whether the client has begun to part from a socket that still runs. */
static inline bool move_is_parting(enum move_state state)
{
    return state == CLIENT_AWAITING_REJOIN || state == CLIENT_DRAINING;
}

/* ---- a client's next step ---- */

struct move_facts {
    enum move_state state;
    enum move_turn turn;
    uint64_t now_us;
    uint64_t join_end_us;   /* end of the wait for its joins, once it parts */
    uint64_t stop_end_us;   /* end of its node's wait, unless it is settled */
    uint64_t rejoin_end_us; /* end of the wait for the joins that it owes since its last move */
    bool overlaps;          /* whether its node stops by the rule of drain.node_overlap */
    bool may_part;          /* whether it is a WebSocket that may keep its connection, and has no LiveView */
    bool has_unwarned;      /* whether it has a channel that it must join again, and knows nothing of that */
    bool awaits_join;       /* whether a warned channel lacks its new join, or a join on the old socket its reply */
    bool is_sending;        /* whether a message of the client has arrived in part */
    bool has_kept_push;     /* whether a push waits for its topic's next join */
    bool has_held_push;     /* whether one waits for the next socket, as a LiveView's event does */
    bool owes_joins;        /* whether it has neither joined nor left a topic that a move has cost it */
};

enum move_action {
    MOVE_WAIT,
    MOVE_FENCE,    /* let the old socket end behind the messages that it has been sent */
    MOVE_RECONNECT /* close the connection, as Phoenix would have, once its calls have their answers */
};

struct move_step {
    enum move_state state;
    enum move_action action;
    bool warns;           /* whether its unwarned channels get phx_error, before the action */
    uint64_t join_end_us; /* the new value of that time */
    uint64_t until_us;    /* when to decide again; 0 if only an event changes the result */
};

/* Returns the next step. It may be asked at any time, and keeps the state of a client without a socket. */
struct move_step move_decide(const struct move_facts *f);

/* Returns until when a client that parts may return to its own node, for want of a successor (H-5301). */
uint64_t move_return_end_us(uint64_t join_end_us, uint64_t stop_end_us);

/* ---- where a client's message goes ---- */

enum move_message { SENT_HEARTBEAT, SENT_JOIN, SENT_LEAVE, SENT_PUSH };

/* What the gateway knows of the message's topic. */
enum move_topic {
    MOVE_TOPIC_UNKNOWN,
    MOVE_TOPIC_SERVED,    /* joined, and after a move the client has to join it again */
    MOVE_TOPIC_REPEATED,  /* the gateway repeats its join after a move (H-091) */
    MOVE_TOPIC_LOST,      /* it has ended with the old socket */
    MOVE_TOPIC_SUPERSEDED /* a later join or leave is held */
};

enum move_route {
    ROUTE_SEND,          /* to its socket */
    ROUTE_AFTER_CONNECT, /* to its next socket, as soon as there is one */
    ROUTE_AFTER_JOIN,    /* to its next socket, behind the topic's next join (H-5310) */
    ROUTE_ANSWER,        /* the gateway answers */
    ROUTE_DROP
};

/* Returns the state by which a topic's messages go. One that awaits its old channel's end stays behind (H-5307). */
enum move_state move_state_of_topic(enum move_state state, bool awaits_channel);
/* is_replayable says that the message is for the topic's channel, whose pushes may follow its next join. */
enum move_route move_route(enum move_state state, enum move_message message, enum move_topic topic, bool is_replayable);

/* ---- the turns of a stopping node's clients ---- */

enum move_turns {
    TURNS_PAUSED, /* nobody is told */
    TURNS_RUNNING,
    TURNS_OVER
};

/* Returns how the turns of one socket's clients stand. */
enum move_turns move_turns(bool has_successor, bool is_time_over);
/* Returns how long the turns may take with overlap. The rest of the node's wait is for the last client's join and
 * mailboxes. */
uint32_t move_turns_ms(uint32_t channel_timeout_ms, uint32_t node_timeout_ms);
/* Returns how long an endpoint may wait for its channels, after its node has waited so long for calls. */
uint64_t move_endpoint_wait_us(uint64_t waited_us, uint32_t node_timeout_ms);
/* Returns the time of the next turn, after one that was due at due_us. A late timer is made up for, a pause is not. */
uint64_t move_next_turn_us(uint64_t due_us, uint64_t now_us, uint64_t interval_us);

/* The pace of a socket's own `drainer`, which counts channels. */
struct move_batches {
    uint64_t size;
    uint64_t interval_us; /* 0: no pace */
    uint64_t channels;    /* those that are still on the node, LiveViews too */
    uint64_t room;        /* what is left of the current batch */
    uint64_t next_us;     /* time of the next batch */
};

/* Returns whether the drainer would end all that are left at once. */
bool move_batches_take_all(const struct move_batches *b);
/* Returns whether a batch has room now or may still begin. Phoenix begins its own batches when the node's wait ends, so
 * the pause behind a batch must end by end_us. */
bool move_batches_remain(const struct move_batches *b, uint64_t now_us, uint64_t end_us);
/* Counts a client with so many channels and returns true, if the pace lets it have its turn now. */
bool move_batches_take(struct move_batches *b, uint32_t channels, uint64_t now_us, uint64_t end_us);

#endif
