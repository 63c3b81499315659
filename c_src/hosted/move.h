/*
 * move.h: the parts of a move (hosted/move_rule.h has its rule, and hosted/move_pace.h its pace).
 *
 *   hosted_stop.c     gives the clients of a stopping node their turns
 *   hosted_move.c     takes each client's steps
 *   hosted_route.c    sends, holds or keeps its messages meanwhile
 *   hosted_parting.c  tells a client while its old socket still runs, and adapts that socket's frames
 *   hosted_linger.c   follows the channels that outlast that socket, and whose topics wait for them
 *   hosted_rejoin.c   remembers the joins that a move has cost a client, and the pushes that have missed them
 */
#ifndef BEAMGATE_HOSTED_MOVE_H
#define BEAMGATE_HOSTED_MOVE_H

#include "topics.h"

/* Only hosted_rejoin.c writes it. All zero is a valid start. */
struct rejoins {
    struct hosted_channel *lost; /* channels that the client has neither joined again nor left */
    uint32_t lost_bytes;
    struct client_buf *pushes; /* pushes that no node has seen, or NULL */
};

/* What a client has from the stop or loss of its node until it has joined again. hosted_move.c owns it. */
struct move {
    struct hosted_client *client;
    struct timer timer;
    struct list of_stop; /* in a list of its node's stop, while one of them waits for the other */
    struct list lingers; /* only hosted_linger.c writes it */
    struct rejoins rejoins;
    struct pace_place place;
    uint64_t join_end_us;   /* as in move_facts */
    uint64_t rejoin_end_us; /* as in move_facts */
    uint32_t held_credit;   /* how much of its window the held messages have taken since it got its socket */
    enum move_turn turn;
    bool holds_push;   /* whether client->held has a push */
    bool is_announced; /* whether it has had the event `moved` for this move */
};

/* The clients of one socket that await their turn. Only hosted_stop.c writes it. */
struct turn_queue {
    struct turn_queue *next;
    struct hosted_path *host;
    struct list clients;
    struct move_batches batches;
};

/* A node that waits for its clients. hosted_stop.c owns it, and hosted_move.c links the clients. */
struct node_stop {
    struct app_node *node;
    struct timer timer;
    struct timer deadline; /* at end_us */
    struct timer shutdown; /* armed while clients must wait for the application's end (H-7203) */
    struct list arrived;   /* clients in CLIENT_AWAITING_TURN that are in no queue yet */
    struct list parting; /* clients from CLIENT_AWAITING_REJOIN until their socket ends; with overlap, until the next */
    struct list drained; /* clients in CLIENT_AWAITING_SHUTDOWN */
    struct list lingers; /* former sockets whose channels are still busy */
    struct turn_queue *queues;
    uint64_t since_us, turns_end_us, end_us;
    bool overlaps;       /* drain.node_overlap */
    bool has_taken_back; /* whether a client has returned to the node, for want of a successor */
    bool has_paused;     /* whether a client has waited for its turn for want of a successor */
    bool has_warned;     /* whether the log has said that the time for turns is too short */
};

/* ---- hosted_stop.c ---- */

/* Takes a question of the waiting node. Returns whether it must wait on for clients. */
bool stop_awaits_clients(struct app_node *n, const struct hosted_wait *wait);
/* Ends or shortens the wait of the clients in CLIENT_AWAITING_SHUTDOWN. */
void stop_take_shutdown_step(struct node_stop *stop, enum shutdown_step step);
/* Frees n->stop, if there is one, after the node has lost its clients. */
void stop_free(struct app_node *n);

/* ---- hosted_move.c ---- */

/* Lets a settled client wait for its turn, if its node has a stop and the rule can serve it. */
void move_enlist(struct hosted_client *c);
/* Takes a client in CLIENT_AWAITING_TURN out of its queue. */
void move_take_turn(struct hosted_client *c, enum move_turn turn);
/* Decides the client's next step in the next turn of the loop. It must have a move. */
static inline void move_look_soon(struct hosted_client *c)
{
    timer_arm_in(client_part(c)->o.timers, &c->move->timer, 0);
}
/* The old socket of a client in CLIENT_DRAINING has ended with all its channels. */
void move_socket_ended(struct hosted_client *c);
/* It has ended, but the channels of these topics have not. topics is the term of ITEM_BUSY, which the node repeats. */
void move_channels_busy(struct hosted_client *c, struct slice topics);
/* Lets a client in CLIENT_AWAITING_SHUTDOWN go on, and takes it from its stop's list. */
void move_shutdown_ended(struct hosted_client *c);
/* Tells whether a push of the client is still on its way to a channel, or through one that is ending. */
bool move_has_pushes(const struct hosted_client *c);
/* Ends the move, if there is one, of a client that is ending. */
void move_cancel(struct hosted_client *c);
/* Another node has admitted it. c may have ended when this returns. */
void client_moved(struct hosted_client *c);
/* No node takes it on this connection, which is closed once its old channels have ended. c may have ended when this
 * returns. */
void move_turn_away(struct hosted_client *c);
/* The callback of app->moves: closes, tells and moves the clients whose time has come. */
void app_pace_moves(struct timer *t);
/* Lets a client without a socket go on, since it has sent a message that waits. has_channel is for its topic. */
void move_hasten(struct hosted_client *c, bool has_channel);

/* ---- hosted_route.c ---- */

/* Sends the socket of a client that is not parting the joins that the gateway repeats and the held messages, except
 * those of topics that wait for an old channel. c may have ended when this returns. */
void route_resume(struct hosted_client *c);

/* ---- hosted_linger.c ---- */

/* Hears that old channels of the client have ended. join_end_us is that of the move in which it has left them. */
typedef void channels_ended_fn(struct hosted_client *c, uint64_t join_end_us);
/* Takes over the request of a client in CLIENT_DRAINING, whose socket has ended. topics is the term of ITEM_BUSY.
 * Returns false without memory. */
bool linger_begin(struct hosted_client *c, struct slice topics, channels_ended_fn *ended) MUST_CHECK;
/* Tells whether the messages of a topic, which is JSON, wait for an old channel. The client must have a move. */
bool linger_has_topic(const struct hosted_client *c, struct slice topic);
/* Takes a frame for an exchange that is not upgraded. It is dropped unless that is of a former socket. */
void linger_take_frame(struct exchange *x, enum frame_type type, struct slice payload);
/* Ends the wait of the client's topics whose old channels have ended, and returns whether there were any. */
bool linger_release(struct hosted_client *c);
/* The node of this stop is lost, and with it all its channels. */
void linger_lose_node(struct node_stop *stop);
/* Takes a client that is ending from its old channels, for which their node waits on. It must have a move. */
void linger_cancel(struct hosted_client *c);

/* ---- hosted_parting.c ---- */

/* These two give the facts has_unwarned and awaits_join. */
bool parting_has_unwarned(const struct hosted_client *c);
bool parting_awaits_join(const struct hosted_client *c);
/* Sends phx_error for the channels of has_unwarned, which stay. */
void parting_warn(struct hosted_client *c);
/* Writes or drops a frame of the old socket that a parting client must not get as it is, and then returns true. */
bool parting_take_frame(struct hosted_client *c, enum frame_type type, struct slice payload);
/* Takes a frame of a channel whose socket has ended. The client gets only the replies, unless it has not been told
 * of that channel's end. */
void parting_take_late_frame(struct hosted_client *c, enum frame_type type, struct slice payload);

/* ---- hosted_rejoin.c ---- */

/* Ends a channel of a client that has lost its socket, with phx_error unless it has had that. */
void rejoin_lose(struct hosted_channel *ch);
/* Returns the lost channel of a topic, or NULL. */
struct hosted_channel *rejoin_find(const struct hosted_client *c, struct slice topic);
/* Tells whether the client has sent neither a join nor a leave for one of its lost channels. It must have a move. */
bool rejoin_is_owed(const struct hosted_client *c);
/* Tells whether a push with this join_ref is for that channel, and may follow its topic's next join. */
bool rejoin_may_replay(const struct hosted_channel *ch, struct slice join_ref);
/* Keeps a push for its topic's next join. Returns false if there is no room. */
bool rejoin_keep(struct hosted_client *c, enum frame_type type, struct slice push) MUST_CHECK;
/* Takes a join or a leave of a topic, after topics_note(). joined is the new channel, or NULL for a leave. Appends the
 * pushes that must follow the join to replays, for flow_next(), and drops the topic's other pushes. */
void rejoin_settle(struct hosted_client *c, struct slice topic, const struct hosted_channel *joined,
                   struct buf *replays);
/* Forgets all lost channels, and drops their pushes. */
void rejoin_forget(struct hosted_client *c);

#endif
