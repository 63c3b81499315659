/*
 * relay.h: relay groups, as PhoenixGenApi.Relay has them: who is in which group, and what he may do there (R-010..R-050).
 * One set of groups for all gateways: each has all records, decides by its own copy and tells the others.
 *
 * No I/O: who delivers messages, watches processes and talks to other gateways is relay_groups.c. It calls relay_work()
 * when there is work left, and sends what gathers in relay.news to the others.
 */
#ifndef BEAMGATE_RELAY_H
#define BEAMGATE_RELAY_H

#include "base/asker.h"
#include "base/map.h"
#include "base/metrics.h"
#include "base/slots.h"
#include "base/timers.h"
#include "codec/term/term.h"

enum relay_type { RELAY_PUBLIC, RELAY_PRIVATE, RELAY_STRICT_PRIVATE, RELAY_TYPES };
/* Who has created a group. The numbers are sent to other gateways. */
enum relay_origin { RELAY_BY_APPLICATION, RELAY_BY_REQUEST, RELAY_BY_JOIN, RELAY_ORIGINS };
enum relay_status { RELAY_ACTIVE, RELAY_PENDING, RELAY_MUTED, RELAY_GONE, RELAY_STATUSES };

/* How a function of the groups ends. X(id, word): the library's atom, or a further one of ours. */
#define RELAY_ANSWERS(X) \
    X(OK, "ok") \
    X(JOINED, "active")  /* {ok, active} */ \
    X(WAITS, "pending")  /* {ok, pending} */ \
    X(ALREADY_EXISTS, "already_exists") \
    X(NOT_FOUND, "not_found") \
    X(ACTOR_REQUIRED, "actor_required") \
    X(ALREADY_MEMBER, "already_member") \
    X(GROUP_FULL, "group_full") \
    X(REMOTE_PID, "remote_pid_not_allowed") \
    X(NO_MEMBER, "user_not_in_group") \
    X(NOT_ADMIN, "not_admin") \
    X(NOT_PENDING, "user_not_pending") \
    X(NOT_STRICT, "not_strict_private") \
    X(CANNOT_MUTE, "cannot_mute") \
    X(NOT_MUTED, "not_muted") \
    X(TOO_MANY, "too_many_groups") /* max_groups, or this client's share of them */ \
    X(NOT_READY, "not_ready") /* another gateway may have the group */ \
    X(NO_MEMORY, "system_limit")

enum relay_answer {
#define X(id, word) RELAY_##id,
    RELAY_ANSWERS(X)
#undef X
        RELAY_ANSWER_COUNT
};
extern const char *const relay_words[RELAY_ANSWER_COUNT];
extern const char *const relay_type_names[RELAY_TYPES];
extern const char *const relay_status_names[RELAY_STATUSES];
static inline bool relay_is_error(enum relay_answer a)
{
    return a > RELAY_WAITS;
}

/* What clients may ask for, as request types. */
#define RELAY_FUNCTION_ROWS(X) \
    X(SEND, "relay_msg") \
    X(CREATE, "create_group") \
    X(DELETE, "delete_group") \
    X(INFO, "group_info") \
    X(JOIN, "join_group") \
    X(LEAVE, "leave_group") \
    X(ACCEPT, "accept_member") \
    X(MUTE, "mute_member") \
    X(UNMUTE, "unmute_member")

enum relay_function {
#define X(id, name) RELAY_FN_##id,
    RELAY_FUNCTION_ROWS(X)
#undef X
    RELAY_FUNCTIONS
};
extern const char *const relay_functions[RELAY_FUNCTIONS];
/* The one of that name; RELAY_FUNCTIONS: there is none. */
enum relay_function relay_function_of(struct slice name);

/* When, in the order in which all gateways see changes: a counter that is above all seen, and who counted. */
struct relay_stamp {
    uint64_t counter : 48; /* 0: never */
    uint64_t gateway : 16; /* index into relay.gateways */
};

/* Connections of a member on another gateway. */
struct relay_place {
    struct relay_place *next;
    struct relay_stamp since; /* the newest, by that gateway's count: if the group was deleted later, they mean nothing */
    uint32_t ends;
    uint16_t telling; /* of the gateway when it told this */
};

/* What was decided about a user last. */
struct relay_said {
    struct relay_stamp stamp;
    int64_t joined_at_us; /* since 1970 */
    uint8_t status;       /* enum relay_status */
    bool admin;
    bool unbound; /* joined with nil: he stays without a connection, and has those of all his sockets */
};

struct relay_member {
    struct relay_group *group;
    handle_t self;
    struct relay_said said;
    struct relay_place *places;
    struct relay_stamp since;   /* the same of his connections here: private, */
    void *wide;                 /* the running part's, of who is `unbound` */
    void *ends;                 /* the running part's list of them, */
    uint32_t own;               /* and how many these are */
    uint32_t all;               /* on all gateways */
    uint32_t counted;           /* private: of these, in group->ends */
    uint32_t absent_s;          /* private: since when he is no member, in seconds of the timers' clock */
    uint32_t kept_s;            /* private: until then he needs no connection, because his gateway has gone */
    bool there : 1;             /* is a member */
    bool counted_active : 1;    /* private, as the next */
    bool counted_admin : 1;     /* an active one */
    uint32_t len;
    char user[];
};

/* Connections of a group's users on another gateway, whether they receive or not. */
struct relay_away {
    uint32_t gateway;
    uint32_t ends;
};

struct relay_group {
    handle_t self;
    struct relay_stamp created; /* counter 0: members of it were heard of, but not the group itself */
    struct relay_stamp deleted; /* members who joined before are none */
    struct relay_stamp newest;  /* private: of its members' records */
    struct map users;           /* all records, also of those who are no members any more */
    struct list ending;         /* private: linked while it is taken apart, */
    size_t ended;               /* and where in users that has come to */
    struct relay_away *away;    /* private: see relay_is_at() */
    uint32_t away_count;
    bool away_unknown;          /* there was no memory for one */
    uint64_t owner;             /* private: the client whose share it takes; 0: none */
    void *run;                  /* the running part's, */
    uint64_t sent_us;           /* and when it last took a message for the group from a sender; 0: never */
    uint32_t members;
    uint32_t active;
    uint32_t admins;   /* active ones */
    uint32_t ends;     /* connections of all who receive, on all gateways */
    uint32_t absent_s; /* private: as for members */
    uint8_t type;      /* enum relay_type */
    uint8_t origin;    /* enum relay_origin; it never changes between the application and clients */
    bool fleeting : 1; /* without members it is not there */
    bool there : 1;    /* to users of the groups */
    uint32_t len;
    char id[];
};

struct relay_gateway {
    char *name;
    uint32_t len;
    uint16_t telling; /* changes with each beginning of a full report, and when the gateway is lost */
    bool in_report;   /* places told before it hold until it ends */
    uint16_t lost_telling; /* It was this when the link ended, */
    uint32_t kept_s;       /* and the members of that telling stay until this second. */
};

enum {
    RELAY_GATEWAYS_MAX = 1024,
    RELAY_RETURN_S = 30,     /* a member who has lost his connection with its gateway stays so long */
    RELAY_FORGET_S = 600,    /* what is deleted or gone is remembered so long */
    RELAY_TEXT_MAX = 65535   /* bytes of a group's or user's id */
};

struct relay_options {
    struct slice self; /* this gateway's node name; borrowed */
    const struct timers *timers;
    struct metrics *metrics;
    uint32_t max_groups;
    uint32_t max_members;       /* of all groups together */
    uint32_t max_group_size;    /* these three as in the library's relay_limits; 0: no bound */
    uint32_t max_message_bytes;
    uint32_t max_recipients;
    bool strict;       /* relay_trust_mode: strict */
    bool delete_empty; /* every group ends with its last member, not only those that a join has made */
    /* A member with m->ends or m->wide, or who is `unbound`, has changed: relay_receives() says whether his connections get
     * messages. m->own 0: they mean nothing any more and are forgotten now, without a word to this module. His group may be
     * another record than before. */
    void (*settled)(void *ctx, struct relay_member *m);
    /* The group's memory goes: so must run. */
    void (*ended)(void *ctx, struct relay_group *g);
    /* There is news, or relay_work(): to be looked at soon, in a later turn of the loop. NULL: nobody has to be told. */
    void (*wake)(void *ctx);
    void *ctx;
};

struct relay {
    struct relay_options o;
    /* All private but count, joined, kept_s, tells and news. */
    struct slots groups;  /* records of all kinds */
    struct slots members; /* likewise */
    struct map by_id[2];  /* the application's groups, and those of clients: an id may have a record in each */
    struct relay_gateway *gateways; /* the first is this one */
    uint32_t gateways_count;
    uint32_t count;  /* groups that are there */
    uint32_t joined; /* members of all of them */
    uint64_t clock;  /* the greatest counter seen */
    struct lasting owned; /* groups made by clients */
    struct list ending;
    struct relay_walk {
        uint32_t at, left; /* the next slot, and how many are left */
    } over_members, over_groups;
    uint32_t spare_member, spare_group; /* where to look next for a record that makes room */
    uint32_t kept_s; /* relay_look() is due at this second of the timers, when the last member of R-119 goes */
    bool tells;      /* there are other gateways: changes go to news */
    struct buf news; /* the elements of a list of records, one after another */
    uint32_t news_count;
};

/* BG_ENOMEM; relay_fini() follows in any case. */
int relay_init(struct relay *r, const struct relay_options *o) MUST_CHECK;
/* Calls neither settled nor ended, but for run. */
void relay_fini(struct relay *r);

/* --- what the library's functions do: R-010..R-017 --- */

/* How a member is connected. */
enum relay_end {
    RELAY_END_NONE,  /* nil: not at all, or wherever he is */
    RELAY_END_HERE,  /* one more process of this node */
    RELAY_END_AWAY,  /* one more process of another node */
    RELAY_END_KNOWN  /* a process that is his already */
};

struct relay_new {
    enum relay_type type;
    enum relay_origin origin; /* a group that a join creates ends with its last member */
    uint64_t client; /* who asks, for his share; 0: a node */
};

/* Group and user ids are any bytes. Where *m is filled, the caller adds the connection to (*m)->ends: it is counted.
 * The application's group replaces one that a join has created. */
enum relay_answer relay_create(struct relay *r, struct slice group, const struct relay_new *new, struct slice user,
                               enum relay_end end, struct relay_member **m);
/* actor: ptr NULL: nobody is named. */
enum relay_answer relay_delete(struct relay *r, struct slice group, struct slice actor);
enum relay_answer relay_join(struct relay *r, struct slice group, struct slice user, enum relay_end end,
                             struct relay_member **m);
enum relay_answer relay_leave(struct relay *r, struct slice group, struct slice user);
enum relay_answer relay_accept(struct relay *r, struct slice group, struct slice actor, struct slice user);
enum relay_answer relay_mute(struct relay *r, struct slice group, struct slice actor, struct slice user);
enum relay_answer relay_unmute(struct relay *r, struct slice group, struct slice actor, struct slice user);
/* A connection was added, or lost, for another reason than these: the caller has changed m->ends already. */
void relay_end_added(struct relay *r, struct relay_member *m);
void relay_end_lost(struct relay *r, struct relay_member *m);

#define RELAY_PENDING_TEXT "Pending membership: wait for acceptance"
/* NULL when the user may send so many bytes to the group, else the error for him. *g: the group. */
const char *relay_refusal(const struct relay *r, struct slice group, struct slice user, size_t bytes,
                          struct relay_group **g);

/* The group, or NULL. */
struct relay_group *relay_group(const struct relay *r, struct slice id);
/* The member, or NULL. */
struct relay_member *relay_member(const struct relay_group *g, struct slice user);
static inline struct slice relay_group_id(const struct relay_group *g)
{
    return slice_make(g->id, g->len);
}
static inline struct slice relay_user(const struct relay_member *m)
{
    return slice_make(m->user, m->len);
}
static inline bool relay_receives(const struct relay_member *m)
{
    return m->there && m->said.status != RELAY_PENDING;
}
/* Whether he still is a member: of a deleted group that is yet to be taken apart he is not. */
bool relay_is_current(const struct relay *r, const struct relay_member *m);
/* Whether users of the group are connected to that gateway, as far as is known. */
bool relay_is_at(const struct relay *r, const struct relay_group *g, struct slice gateway);
/* Walks the groups that exist: start with *pos = 0; NULL at the end. */
struct relay_group *relay_next_group(const struct relay *r, uint32_t *pos);

/* --- several gateways: R-100..R-106; relay_records.c --- */

/* Applies a list of records that another gateway has told. BG_EINVAL: one of them is none, the rest is dropped. */
int relay_take(struct relay *r, struct slice gateway, struct slice records) MUST_CHECK;
/* Everything that this gateway knows, in pieces: appends about max records from *at on, which begins all zero, as one list.
 * False: that was the last piece. */
struct relay_report {
    uint32_t group, member;
};
bool relay_report(const struct relay *r, struct relay_report *at, uint32_t max, struct buf *out);
/* Another gateway begins, or ends, to tell all that it has: connections that it did not tell again are gone. */
void relay_report_begins(struct relay *r, struct slice gateway);
void relay_report_ends(struct relay *r, struct slice gateway);
/* The link to it has ended. */
void relay_gateway_away(struct relay *r, struct slice gateway);
/* It is back before it was lost for good. If it has restarted, it knows nothing of its members, who stay for the rest of
 * their time. */
void relay_gateway_back(struct relay *r, struct slice gateway, bool restarted);
/* It is lost for good: nobody is connected there. */
void relay_gateway_lost(struct relay *r, struct slice gateway);

/* Has relay_work() look at every record, and forget what is old. To be called about every minute. */
void relay_look(struct relay *r);
/* Does what was left for later, about max records of it. False: nothing is left. */
bool relay_work(struct relay *r, uint32_t max);

#endif
