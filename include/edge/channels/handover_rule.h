/*
 * handover_rule.h: the next step of a client that leaves, in a stop (P-083), an upgrade (P-085), or because its token
 * has expired (P-086). The rule only reads its arguments; handover.c gathers them and takes the step.
 */
#ifndef BEAMGATE_HANDOVER_RULE_H
#define BEAMGATE_HANDOVER_RULE_H

#include <stdbool.h>
#include <stdint.h>

/* A client only moves down this list, and may skip states. */
enum handover_state {
    HANDOVER_STAYING,       /* its turn has not come */
    HANDOVER_SERVING,       /* served until it is idle */
    HANDOVER_KEEPING_ORDER, /* the same, except for calls that would be acknowledged and then wait */
    HANDOVER_REFUSING,      /* new requests are refused */
    HANDOVER_ANNOUNCED,     /* it has been sent the notice, phx_error; requests that cross it are served */
    HANDOVER_CLOSING        /* it has been sent the notice, and new requests are refused */
};

/* The times and choices of a stop. All are 0 before it. */
struct handover_stop {
    uint64_t serve_streams_until_us; /* from then on, a client with a stream has its requests refused too */
    uint64_t end_streams_us;         /* from then on, its streams are interrupted although it calls nothing */
    uint64_t reply_patience_us;      /* how long a client may wait for an application's reply */
};

/* The times of one client. In a stop it has none until HANDOVER_BEGIN, and all are 0. */
struct handover_times {
    uint64_t begun_us;
    uint64_t patience_us;   /* how long it is served while it is busy */
    uint64_t notice_end_us; /* end of the wait for it to read the notice */
    uint64_t order_end_us;  /* end of the time for its last answers, if `none` calls kept it beyond the patience */
};

struct handover_facts {
    enum handover_state state;
    uint64_t now_us;
    struct handover_times times;
    struct handover_stop stop;
    bool is_stopping;
    bool has_expired;
    bool polls;
    bool has_channels;     /* of the gateway */
    bool awaits_answer;    /* to a call, a stream or a join */
    bool has_calls;        /* of any kind, so also `none` calls */
    bool has_unsent_calls; /* that are acknowledged, and have yet to reach a node */
    bool has_stream;
    bool has_refused; /* whether a request has been refused because the client is leaving */
    bool has_application;
    bool has_live_views;
    bool has_application_channels; /* other than LiveViews, whose clients buffer nothing after the notice */
    bool ends_with_endpoint;       /* app_channels.end_with_endpoint */
    bool awaits_reply;             /* from the application */
    bool is_application_told;      /* whether the application's channels have had the notice */
};

enum handover_action {
    HANDOVER_WAIT,
    HANDOVER_BEGIN,            /* give it times, with a patience that ends at until_us */
    HANDOVER_TELL_APPLICATION, /* send the notice for the application's channels only, and wait */
    HANDOVER_END_APPLICATION,  /* the same, and end those channels */
    HANDOVER_ANNOUNCE,         /* send the notice, which it may take until until_us to read */
    HANDOVER_CLOSE,            /* tell it that no request without a reply has run, and close */
    HANDOVER_GIVE_UP           /* close without that promise */
};

struct handover_step {
    enum handover_state state;
    enum handover_action action;
    uint64_t until_us;     /* when to decide again; 0 if the client is closed, or has no times */
    uint64_t order_end_us; /* the new value of that time */
    bool ends_streams;
    bool releases_session; /* whether a session that the application polls itself is let go, in place of the action */
};

/* Returns the next step of a client whose turn has come. It may be asked at any time. */
struct handover_step handover_decide(const struct handover_facts *f);
/* Returns whether the client waits for its turn, or for something that runs. Reading the notice is neither. */
bool handover_is_work(const struct handover_facts *f);
/* Returns whether the stop only finishes the client's calls, and leaves its close to its Phoenix endpoint (P-7211). */
bool handover_leaves_to_endpoint(const struct handover_facts *f);

static inline bool handover_refuses(enum handover_state state)
{
    return state == HANDOVER_REFUSING || state == HANDOVER_CLOSING;
}

static inline bool handover_is_announced(enum handover_state state)
{
    return state >= HANDOVER_ANNOUNCED;
}

#endif
