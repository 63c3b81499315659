/*
 * fleet.h: the messages between gateways that name one fleet (W-2600). A member is a gateway, and a peer is one of its
 * processes. Workers share their tables, so what is meant for a member goes to one of its peers.
 *
 * Pure: the server brings the messages, and gives the way to send them. No function waits for another member.
 */
#ifndef BEAMGATE_FLEET_H
#define BEAMGATE_FLEET_H

#include "base/timers.h"
#include "fleet/change_set.h"

struct fleet;

/* Members send these numbers to each other. */
enum fleet_table { FLEET_KEYS, FLEET_RATES, FLEET_PUSHES, FLEET_TABLES };
enum fleet_state { FLEET_STARTING, FLEET_READY, FLEET_DRAINING, FLEET_LEAVING };

/* What a peer tells the others each second. */
struct fleet_report {
    enum fleet_state state;
    bool stands_aside; /* whether a ready peer refuses clients for now, as when it is cut off */
    uint64_t clients;
    uint64_t requests_per_s;
    uint64_t errors; /* findings of the whole member, like the warnings */
    uint64_t warnings;
    struct slice findings;  /* texts of the first few, each with a newline */
    struct slice functions; /* of each service a line: a digest of 16 hexadecimal digits, then its name */
};

/* All slices are valid during the call. Bytes that come from a peer may be anything. */
struct fleet_ops {
    /* Sends a term. One that is not owed may be dropped when too much waits. */
    void (*send)(void *ctx, struct slice node, struct slice message, bool is_owed);
    /* Fills *r, whose slices stay valid until the next call. */
    void (*report)(void *ctx, struct fleet_report *r);
    /* Returns whether the gateway has all else that it needs to serve, or has given up waiting for it. */
    bool (*can_serve)(void *ctx);
    /* Returns whether all other gateways have been met. */
    bool (*has_met_all)(void *ctx);
    /* Hears of a peer's change that has been merged as news. */
    void (*changed)(void *ctx, struct change *c);
    /* Takes a call that only the gateways that run now have to make. entry is a checked term. */
    void (*passing)(void *ctx, struct slice entry);
    /* Takes rows of a table: new ones, or a page of a copy. */
    void (*take)(void *ctx, enum fleet_table table, struct slice rows, bool is_copy);
    /* Appends the page at cursor, which is 0 at first. Returns the next cursor, or 0 after the last page. If it fails
     * the buffer, no page is sent, and the peer asks again. */
    uint32_t (*page)(void *ctx, enum fleet_table table, uint32_t cursor, struct buf *rows);
    /* Returns whether a node or the configuration still lists a peer that was lost. NULL: always. */
    bool (*is_listed)(void *ctx, struct slice node);
};

/* Everything is borrowed. */
struct fleet_options {
    const char *member;  /* node name of the gateway, the same for its workers */
    const char *version; /* of the program */
    uint64_t runner;     /* number of this process in the rows of running keys */
    bool copies;         /* whether this process fetches the keys and the rates for its member */
    struct timers *timers;
    struct change_set *changes;
    const struct fleet_ops *ops;
    void *ctx;
};

/* Returns NULL without memory. */
struct fleet *fleet_new(const struct fleet_options *o) MUST_CHECK;
/* NULL is allowed. */
void fleet_free(struct fleet *f);
/* A peer has connected or gone. */
void fleet_meet(struct fleet *f, struct slice node, bool up);
/* Takes a peer's message, which is any checked term or empty. */
void fleet_hear(struct fleet *f, struct slice node, struct slice message);
/* Sends a report now, as when the gateway begins to leave. NULL is allowed. */
void fleet_report_now(struct fleet *f);
/* Returns whether this process has what the others have, or has waited long enough. It then stays so. True for NULL. */
bool fleet_has_caught_up(const struct fleet *f);
/* Returns whether the process with this number is connected. */
bool fleet_has_runner(const struct fleet *f, uint64_t runner);

/* These send to each other member that is connected. */
void fleet_tell_change(struct fleet *f, const struct change *c);
void fleet_tell_passing(struct fleet *f, struct slice entry);
void fleet_tell_rows(struct fleet *f, enum fleet_table table, struct slice rows);

/* A member for people. The slices are valid until the next message or timer. */
struct fleet_member {
    struct slice name;
    struct slice version;
    const char *state; /* starting, ready, unready, draining, leaving, missing or incompatible */
    bool is_self;
    bool is_heard;              /* false: the report is its last one */
    bool changes_differ;        /* between it and this process */
    struct slice other_service; /* the first service whose functions differ from ours; ptr NULL: none */
    struct fleet_report report; /* with the sums of its peers */
};

/* Walks the members, this one first: start with *pos = 0; false at the end. */
bool fleet_next_member(const struct fleet *f, size_t *pos, struct fleet_member *m);

#endif
