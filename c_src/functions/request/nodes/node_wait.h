/*
 * node_wait.h: a call's wait for a node (E-170 to E-176, E-9514). No other module begins such a wait, or writes
 * request.node_wait.
 *
 * A request first chooses its nodes, and then offers its call to each. Where it cannot go on, it waits in one of five
 * states. Every wait ends in request.go_on, and the request then looks at its nodes again:
 *
 *   +--> choose the nodes
 *   |       |-- their list or their offers are on the way -------------> NEWS ----+
 *   |       |-- the node of its key has not been heard from -----------> KEY -----+
 *   |       v                                                                     |
 *   +--> offer the call to a node                                                 |
 *   |       |-- the node boots ----------------------------------------> OUTAGE --+
 *   |       |-- earlier calls have waited, and must go first ----------> BEHIND --+
 *   |       |-- the node takes the call: it is sent                               |
 *   |       v                                                                     |
 *   |    no node has taken it                                                     |
 *   |       |-- a link, or an answer about its code, is on the way ----> NEWS ----+
 *   |       |-- acknowledged, and its nodes are busy ------------------> ROOM ----+
 *   |       |-- acknowledged, and its nodes are down ------------------> OUTAGE --+
 *   |       v                                                                     |
 *   |    it is retried, or fails                                                  |
 *   |                                                                             |
 *   +-----------------------------------------------------------------------------+
 *
 *   state    ends with                                  at the latest
 *   NEWS     the awaited list, or news of any node      after 2 s in all; for a list, at node_wait_deadline_us()
 *   KEY      a change of the nodes, or every 250 ms     at node_wait_deadline_us(); an acknowledged call waits on
 *   OUTAGE   a change of the nodes, or every 250 ms     after 30 s in all, and sooner in a stop
 *   BEHIND   the sending or the end of earlier calls    after 5 s, unless the call is acknowledged
 *   ROOM     a pause of 250 ms                          when its client would hear a refusal
 *
 * NEWS lasts up to 5 s if the node of the call's key is connected, but has not answered yet. A call is acknowledged
 * when its client has been told that it was accepted, as async and none calls and streams are before they run. Only
 * the first two wait in OUTAGE for 30 s. Other calls wait there only for a boot, until the node is 10 s old.
 *
 * A state has one or more reasons (enum awaited), which the log and the metrics name.
 */
#ifndef BEAMGATE_NODE_WAIT_H
#define BEAMGATE_NODE_WAIT_H

#include "../record/request_record.h"

/* The states from NODE_WAIT_OUTAGE on may last long. */
enum node_wait_state {
    NODE_WAIT_NONE,
    NODE_WAIT_NEWS,
    NODE_WAIT_KEY,
    NODE_WAIT_OUTAGE,
    NODE_WAIT_BEHIND,
    NODE_WAIT_ROOM
};

static inline enum node_wait_state node_wait_state(const struct request *r)
{
    static const enum node_wait_state of_reason[AWAITED_KINDS] = {
        [AWAITS_NODES_FUNCTION] = NODE_WAIT_NEWS, [AWAITS_OFFER] = NODE_WAIT_NEWS,
        [AWAITS_LINK] = NODE_WAIT_NEWS,           [AWAITS_SPEC] = NODE_WAIT_NEWS,
        [AWAITS_UNKNOWN_NODE] = NODE_WAIT_KEY,    [AWAITS_ANY_NODE] = NODE_WAIT_OUTAGE,
        [AWAITS_BOOT] = NODE_WAIT_OUTAGE,         [AWAITS_EARLIER_CALLS] = NODE_WAIT_BEHIND,
        [AWAITS_ROOM] = NODE_WAIT_ROOM,
    };
    return of_reason[r->wait.what];
}

/* These create and free gateway.node_waits. */
bool node_waits_init(struct gateway *gw) MUST_CHECK;
void node_waits_fini(struct gateway *gw);

/* ---- beginning a wait ---- */

/* Each node_wait_for_ function returns whether the request waits. */

/* NEWS: waits for a link, an offer or a @spec, as `what` says, unless the request has used up its time for news. */
bool node_wait_for_news(struct request *r, enum awaited what);
/* NEWS: waits among the waiters of a nodes function, until until_us at the latest. It fails only without memory. */
bool node_wait_for_list(struct request *r, struct list *waiters, uint64_t until_us) MUST_CHECK;
/* KEY: waits for the request's unknown nodes. If the request's deadline has passed, fills in *refusal instead. */
bool node_wait_for_key(struct request *r, struct failure *refusal) MUST_CHECK;
/* ROOM: pauses an acknowledged call that only busy nodes have kept from running, unless its client would hear a
 * refusal. */
bool node_wait_for_room(struct request *r) MUST_CHECK;
/* OUTAGE: lets an acknowledged call that no node has taken outlast the restart of its nodes. */
bool node_wait_for_any(struct request *r) MUST_CHECK;
/* OUTAGE: the same for an acknowledged call whose second checks have said neither yes nor no. */
bool node_wait_for_verdict(struct request *r) MUST_CHECK;
/* Call this when a call has begun to wait in NEWS or ROOM for a node that will soon take calls. If it is acknowledged,
 * its client's later calls queue up behind it: in NEWS until it is sent, and in ROOM until it has ended. */
void node_wait_hold_later_calls(struct request *r);

enum clearance {
    CLEARANCE_GIVEN,
    CLEARANCE_WAITS,  /* The call waits, and request.go_on resumes it. */
    CLEARANCE_REFUSED /* The caller must fail the call with node_wait_backlog_first. */
};

/* Decides whether the call may be sent to this node now. If not, the call either waits, in OUTAGE or BEHIND, or is to
 * be refused. */
enum clearance node_wait_clear(struct request *r, struct slice node);
/* The same, as far as the node's boot is concerned (E-9510). node_wait_clear() includes it, so call this only before a
 * hook or a callback. */
enum clearance node_wait_for_short_boot(struct request *r, struct slice node);
extern const struct failure node_wait_backlog_first;
extern const struct failure node_wait_no_node;

/* ---- time ---- */

/* Returns whether the request may still wait for news. */
static inline bool node_wait_has_time(const struct request *r)
{
    return r->node_wait.news_until_us == 0 || r->gw->o.timers->now_us < r->node_wait.news_until_us;
}

/* Gives the request its whole time for news again, because it is about to ask other nodes, or another question. */
static inline void node_wait_reset_time(struct request *r)
{
    r->node_wait.news_until_us = 0;
}

/* Call this when the function may have run. A retry gets the whole time of an outage again. */
static inline void node_wait_note_run(struct request *r)
{
    r->node_wait.outage_until_us = 0;
}

/* Returns the one deadline for all of the request's waits for its nodes. It counts from the first wait, or from now if
 * there has been none. */
uint64_t node_wait_deadline_us(const struct request *r);

/* ---- looking ahead, without waiting ---- */

/* Returns whether the request should wait for another node that is almost ready, rather than use this node now
 * (E-2215). */
bool node_wait_is_better_than(const struct request *r, struct slice node);
/* Returns whether a call that is not acknowledged yet would have to wait for a node or its boot, while too much
 * capacity is in use to let it wait. */
bool node_wait_lacks_room(const struct request *r);
/* Returns whether the call would have to wait: for a usable node, for a node's boot, or for its client's earlier
 * calls. */
bool node_wait_is_ahead(const struct request *r);
/* Returns the node that would get the call now, or an empty slice if the call would have to wait for one. */
struct slice node_wait_ready_node(const struct request *r);
/* Returns whether one of the call's nodes is being connected, or has yet to say what it offers. */
bool node_wait_has_coming_node(const struct request *r);
/* Returns whether an async call that is not acknowledged yet could be refused right after that, since no node can take
 * it now. */
bool node_wait_would_fail(const struct request *r);
/* Returns whether the function of an acknowledged async or none call has meanwhile been redefined as a stream. The call
 * can then no longer be run. */
bool node_wait_has_become_stream(const struct request *r);

/* ---- events ---- */

/* Call these for a call that is in its client's queue (request.node_wait.queue): when it has been sent, and when it
 * ends. The second is also for a call with races_in. */
void node_wait_note_sent(struct request *r);
void node_wait_note_end(struct request *r);
/* Wakes the waiting calls in the next iteration of the event loop. gateway_links_changed() does so at once. */
void node_wait_note_offers(struct gateway *gw);
/* Call this when a connection to a node is closed, so that a mere reconnect can be told from a restart. */
void node_wait_note_link_closed(struct gateway *gw);
/* Returns whether gateway_begin_stop() has shortened the waits. */
bool node_wait_is_stopping(const struct gateway *gw);
/* Logs how many acknowledged calls were lost during the shutdown. Nothing else would show the total: the lines for
 * single calls are rate-limited, and the metrics end with the process. */
void node_wait_report_stop(const struct gateway *gw);

#endif
