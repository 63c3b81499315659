/*
 * request_record.h: the record of a request, and the contract between the state machine and its stages.
 *
 * Calls go one way, and never from one of these rows to a row above it:
 *   request.c                         the state machine, which runs the stages in their order
 *   call, then result or stream       the call, and what becomes of its result
 *   error                             typed errors
 *   answer                            the frames to the client
 *   lifecycle                         the one exit, which releases what the files below hold for a request
 *   order, line, share, backlog       places and queues
 *   large                             results that are converted on another thread
 *   after, structs, hook, raised, limit, native, choice, nodes, spec, link    questions and checks
 * Any of them may report (request_report.h). What waited goes back up only through a callback, mostly request.go_on.
 */
#ifndef BEAMGATE_REQUEST_RECORD_H
#define BEAMGATE_REQUEST_RECORD_H

#include "base/log.h"
#include "base/map.h"
#include "base/slots.h"
#include "codec/transcode.h"
#include "functions/request/request.h"
#include "functions/request/request_decode.h"
#include "functions/request/response.h"
#include "functions/rules/api_code.h"
#include "functions/rules/failure.h"
#include "functions/rules/function_times.h"
#include "functions/rules/node_json.h"
#include "functions/rules/node_selector.h"
#include "functions/rules/rate_limiter.h"
#include "functions/rules/telemetry.h"

enum {
    CANDIDATES_MAX = 32,         /* nodes tried for one request */
    TIMEOUT_INFINITY_MS = 25000, /* E-181 */
    REQUEST_KEEP_BYTES = 1024,   /* memory a pooled request keeps in each buffer */
    INSPECT_MAX = 2048,          /* bytes of an inspected reason */
    HOOK_ROLES_MAX = 256         /* roles that a hook may give; more are dropped, which only takes rights away */
};

/* Bytes of a request's text buffer. */
struct span {
    uint32_t at;
    uint32_t len;
};

/* What a client reads of an error beside its text, with typed_errors. */
struct error_type {
    uint32_t details_at; /* place of the details, as raw JSON, in the request's text */
    unsigned details_len : 17;
    unsigned status : 10; /* 0, like the code, unless the function has chosen it */
    unsigned code : 5;
};

/* Tells whether the error is an expected answer, and no failure of the service. */
static inline bool error_is_refusal(const struct error_type *type)
{
    return type->status < 500;
}

/* How the client is told of a failure. */
enum ending {
    ENDING_PLAIN,   /* failure.text, or else the text of the kind */
    ENDING_MORE,    /* the text of the kind, then failure.text */
    ENDING_OPAQUE,  /* the text of the kind, as for a failed call without a reason (E-201) */
    ENDING_REFUSED, /* nothing has run, and another try can help (E-138, E-185); the kind is ignored */
    ENDING_DENIED   /* denied, or nobody could say; no hook changes that (E-044) */
};

/* Whether an error is the function's own answer, and whether it means that nothing is wrong with the service. */
enum answer { ANSWER_NONE, ANSWER_EXPECTED, ANSWER_UNKNOWN };

/* What went wrong with a request, or with one try of it. */
struct failure {
    enum failure_kind kind;
    enum ending ending;
    enum answer answer;
    struct slice text;      /* for the client */
    const char *what;       /* for the log, when there is more to say than the kind: somebody has to look at it */
    struct slice reason;    /* the term that another node gave for it, */
    const char *words;      /* or our own; NULL: none */
    const struct mfa *hook; /* the hook or callback that has failed; NULL: none */
    struct slice node;      /* where, unless it is the node of the last call */
    struct slice service;   /* what was asked for, if no function was found */
    struct slice argument;  /* the name of the declared argument that is wrong */
};

/* What a stage returns. The state machine acts on it: it keeps a request that waits, and answers a failure. */
enum step {
    STEP_NEXT,
    STEP_WAITS,  /* wait for request.go_on, then the next stage */
    STEP_AGAIN,  /* wait for request.go_on, then this stage again */
    STEP_FAILED, /* with the failure filled in, whose texts last until the next stage runs */
    STEP_LEFT    /* only in request.c: handed on, so the record may be another request's */
};

struct request;
/* Continues a request after a wait. f is NULL unless the wait has failed. The request may have ended afterwards. */
typedef void go_on_fn(struct request *r, const struct failure *f);

/* Of a request on a channel with in_order, until it has had its reply. */
enum order { ORDER_NONE, ORDER_WAITS, ORDER_FIRST };

/* Of a request that runs beside its channel. */
enum place { PLACE_NONE, PLACE_AWAITED, PLACE_HELD };

/* The requests of one asker that wait for a place. There while he holds any of gateway.queue. */
struct waiting {
    struct asker *asker;
    struct list requests; /* the oldest first */
    struct list turn;     /* in gateway.turns while there are requests */
};

/* How far a request has got with the structs of its result: see request_structs.c. */
struct structs_state {
    uint8_t overrides : TERM_STRUCT_FORMS; /* result of term_structs.overridden, once known */
    bool overrides_known : 1;
    bool overrides_wanted : 1; /* whether the node must be asked for them before the result can be written */
    enum node_json_step step;  /* private to node_json_ask() */
};

/* The struct forms for which a node implements Nestru.Encoder. */
struct node_overrides {
    uint64_t node;       /* hash of the node's name */
    uint64_t expires_us; /* 0 after the node has been down */
    uint8_t forms;
};

struct request {
    struct list in_channel;
    struct list in_queue; /* linked while it waits for a place, in the list of its asker */
    struct list waits;    /* linked while it waits for a connection, or for nodes */
    union {
        go_on_fn *go_on;
        struct request *next_free; /* while it is in the pool */
    };
    uint64_t link_until_us;       /* how long it may; 0: it never has */
    struct request_list *waiting; /* the list of its channel, which outlives it */
    struct asker *asker;          /* so does he */
    size_t weight;                /* bytes of gateway.kept */
    struct gateway *gw;
    handle_t self; /* HANDLE_NONE for the spare, which only carries a refusal */
    handle_t channel;
    handle_t call;
    handle_t stream;
    struct timer timer; /* the end of the wait for a place, the pause before a retry, or the end of a stream */
    struct fun_config *fc;
    struct after_hook *after; /* call is its question; NULL: another, or none */
    uint8_t stage;            /* the next to run */
    bool dispatched;          /* async, stream and none have had their reply */
    bool runs;                /* beside its channel, and has begun */
    bool override;            /* E-002, the channel's rule */
    bool streaming;           /* the initial call has returned */
    bool producer_gone : 1;   /* before it has, or while its backlog waits */
    bool timed_out : 1;       /* while its backlog waits */
    bool stopped : 1;         /* a stream that its client has stopped before its turn */
    bool null_is_absent : 1;  /* E-2302, the channel's rule */
    unsigned order : 2;       /* enum order */
    bool after_asked : 1;     /* after_execute has been shown the answer */
    bool is_latest : 1;       /* no version of the client's */
    bool is_mixed : 1;        /* nodes that were chosen among different offers */
    unsigned restarts : 2;    /* times that it has begun again with another FunConfig */
    unsigned nodes_waits : 2; /* waits for a nodes function (E-160) */
    bool sent;                /* the function has been called on some node... */
    bool ran;                 /* ...and may have run there, although the call failed */
    bool failed;              /* answered with an error */
    bool told;                /* telemetry is told of it */
    uint8_t result;           /* enum request_result; while it runs, what it would be if it ended now */
    uint8_t place;            /* enum place */
    uint16_t lacking;         /* nodes of this round that do not have the function */
    uint8_t absent;           /* nodes that had only just come up and did not have what was asked */
    uint8_t pool;             /* of gateway.pools, once it waits for a place */
    uint32_t traced;          /* a bit for each trace that wants to see it */
    struct buf text;          /* raw JSON that must outlive the frame */
    struct span ref;
    struct span request_id;
    struct span request_type;
    struct span payload;     /* len 0: not kept; that of a hook has the span of the client's before it */
    uint32_t hooked_len;     /* of the Request that a hook gave, which follows payload; 0: none did */
    uint32_t epoch;          /* of the offers, when its FunConfig was looked up */
    struct span stream_pid;  /* of args: the stream's pid; len 0: the function is not told */
    struct buf args;         /* the call's argument terms, kept for the next node */
    struct backlog *backlog; /* NULL: no message of its stream waits */
    struct buf held;         /* see answer_hold() */
    struct large *large;     /* a large value that is held, see request_large.c; NULL: none */
    uint32_t structs_asked;
    struct structs_state json;
    uint16_t args_count;
    union {
        uint32_t called_us;   /* time of the last call, without the higher half: calls take under an hour */
        uint32_t left_config; /* after a restart, the lower half of its former FunConfig's digest */
    };
    uint32_t round; /* of retry, from 0 */
    uint16_t span;  /* its place in gateway.spans; 0: it is not sampled */
    uint8_t candidate_count;
    uint8_t candidate_next;
    uint16_t candidate[CANDIDATES_MAX]; /* indices into request_nodes(), in the order to try */
    uint32_t chunks;                    /* that a stream has sent */
    struct node_list *nodes;            /* what the config's {M, F, A} gave; NULL: the config's own list */
    uint64_t since_us;                  /* when it came, by the loop's clock */
    uint64_t came_us;                   /* this and what follows while told only */
    uint64_t step_us;                   /* when the hook was asked, or the task has begun */
    struct span facts;                  /* pairs of a map: whose request it is, and for what */
    union {
        struct error_type error; /* until the last answer is pushed */
        struct span failure;     /* then the text of the error, once failed */
    };
};

_Static_assert(sizeof(struct request) <= 512, "100,000 in flight take 50 MB, texts and terms not counted");

/* The requests in order of a channel that has ended, with a copy of its session. */
struct line {
    struct request_list waiting;
    struct list all; /* in gateway.lines */
    struct line_owner owner;
    uint32_t unfinished;
    uint64_t key[2];    /* of its socket and topic, in gateway.newest_lines */
    handle_t successor; /* the first request of the channel that was joined in its place */
    size_t bytes;
    struct session who;
    struct slice roles[]; /* followed by the texts of the session */
};

struct gateway {
    struct gateway_options o;
    const struct native_ops *native; /* NULL: there are none */
    struct node_selector *selector;
    struct breakers *breakers;
    struct function_times *times;
    struct open_spans *spans; /* NULL: nobody wants any */
    struct node_exports *exports;
    struct slots requests;
    struct request *pool;
    uint32_t pooled;
    struct request spare; /* for the answer to a request that found no place */
    struct common in_flight;
    struct common kept;          /* bytes of requests that wait for something */
    struct common places;        /* for work beside the channels */
    struct common queue;         /* for such a place */
    struct list turns;           /* of askers whose requests are in the queue, the next one first */
    struct asker others;         /* those who are no clients, all together */
    struct telemetry *telemetry; /* never NULL */
    struct telemetry nobody;     /* when the options name none */
    struct list after_hooks;     /* all that run, */
    struct lasting after_alone;  /* and those of them that no request waits for */
    uint32_t traces_on;          /* a bit for each trace */
    struct trace_filter traces[TRACES_MAX];
    struct gateway_pool pools[2]; /* the same by kind: async and none, stream */
    go_on_fn *resume;             /* the way back into the state machine */
    struct map node_lists;        /* answers of {M, F, A}, see request_nodes.c */
    struct map node_questions;    /* the questions that are under way */
    struct map specs;             /* by node and module, see request_spec.c */
    size_t specs_bytes;
    struct list lines;
    struct map newest_lines; /* by socket and topic, while they have requests that owe their reply */
    struct list for_link;    /* requests, see request_link.c */
    struct timer link_timer;
    struct list backlogs; /* that wait for their client or for the next turn, see request_backlog.c */
    struct timer backlog_timer;
    struct blob *backlog_blob;     /* has the large message that a backlog is passing on; else NULL */
    struct list conversions;       /* that wait for their turn, see request_large.c */
    struct conversion *converting; /* NULL: none runs */
    bool queue_held;             /* nothing is taken from the queue: it is being run already, or a channel is ending */
    struct term_structs structs; /* of the result that is being written */
    struct slice structs_json;   /* what structs.text goes through */
    handle_t structs_failed;     /* the request whose structs its node has just failed to encode */
    struct err structs_error;    /* the reason for that */
    struct node_overrides overrides[256];
    uint32_t overrides_count;
    struct log_limit log_limit; /* of lines about requests that were refused */
    uint32_t reports;           /* exceptions reported in the second that ends at reports_until_us */
    uint64_t reports_until_us;
    /* texts of the request that is being decoded, with escapes resolved, and the text of its error */
    struct buf service;
    struct buf type;
    struct buf version;
    struct buf user;
    struct buf message;
    struct session hook_session; /* what request_session() gives for a request whose hook gave roles */
    struct slice hook_roles[HOOK_ROLES_MAX];
};

/* A request while it is being worked on: what the record does not keep. Slices point into the frame, or into
 * the record's text once the request has waited. */
struct asked {
    struct request_fields f;
    struct slice payload;
    struct slice hooked; /* if not empty, the request as a term; payload then only shows it to the rules */
    const struct session *who;
    bool overridden; /* E-002: the session's user id takes the place of the payload's */
};

/* Fills in a stage's failure. */
static inline enum step step_failed(struct failure *f, struct failure why)
{
    *f = why;
    return STEP_FAILED;
}

/* Returns bytes that were kept, or "null" if they had found no memory. */
static inline struct slice request_text(const struct request *r, struct span s)
{
    return (size_t)s.at + s.len <= r->text.len ? slice_make(r->text.data + s.at, s.len) : SLICE_LIT("null");
}

/* Keeps a copy of the bytes as long as the request. */
static inline struct span request_keep(struct request *r, struct slice raw)
{
    struct span s = {(uint32_t)r->text.len, (uint32_t)raw.len};
    buf_add_slice(&r->text, raw);
    return s;
}

/* Keeps the details of an error, which have at most ERROR_DETAILS_MAX bytes. */
static inline void request_keep_details(struct request *r, struct slice json, struct error_type *type)
{
    type->details_at = request_keep(r, json).at;
    type->details_len = (buf_ok(&r->text) ? json.len : 0) & 0x1ffff;
}

/* Returns the request behind a call's or a stream's tag, or NULL when it has ended. */
static inline struct request *request_find(const struct gateway *gw, uint64_t tag)
{
    return slots_get(&gw->requests, tag);
}

/* Returns the line that the request is in, or NULL while it has its channel. */
static inline struct line *line_of(const struct request *r)
{
    return r->waiting->left ? container_of(r->waiting, struct line, waiting) : NULL;
}

/* Returns the channel's session, with the roles of the before hook if it gave any (E-042), or NULL when the channel has
 * gone. It is valid until the next call. */
const struct session *request_session(const struct request *r);
/* Lets the session stand in for the payload: its user, also when it has none (E-002), and its device if it has one. */
void request_take_session(const struct request *r, struct asked *a);
/* Fills *a as it was when the request came in, from the payload that is kept or from what a hook put in its place. */
void request_recall(const struct request *r, const struct session *who, struct asked *a);
/* Returns the user id as permissions and hooks see it, which is empty unless it is a string (E-051). */
struct slice request_user(struct gateway *gw, const struct asked *a);

#endif
