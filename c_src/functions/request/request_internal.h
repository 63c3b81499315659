/*
 * request_internal.h: the request pipeline's own structures, shared by the files it is made of:
 *   request.c         the record's life, the stages, and the way from a payload to a call
 *   request_answer.c  frames to the client and the ways to end a request
 *   request_result.c  what the service has to say about a result before it is one of these frames
 *   request_structs.c  the structs in a result, which its node encodes
 *   request_log.c     lines about requests
 *   request_hook.c    questions to the service node: hooks and permission callbacks
 *   request_after.c   the after hook, which may outlast its request
 *   request_terms.c   the structs that are shown there
 *   request_nodes.c   nodes that are a question to the service
 *   request_limit.c   the rate limiter's answer
 *   request_share.c   what it takes of what all share: places, memory, its turn
 *   request_order.c   waiting for the earlier requests of its channel
 *   request_line.c    the same after the channel has ended
 *   request_call.c    the call: nodes in order, retry
 *   request_link.c    waiting for a node that is being connected
 *   request_native.c  functions that need no node
 *   request_stream.c  what follows a call that answers in pieces
 *   request_backlog.c the pieces that wait for their turn, or for the client
 *   request_trace.c   telling an operator what becomes of it
 *   request_span.c    the same for a distributed trace
 *   request_telemetry.c  the same as telemetry events
 * Nobody else includes it.
 */
#ifndef BEAMGATE_REQUEST_INTERNAL_H
#define BEAMGATE_REQUEST_INTERNAL_H

#include "base/log.h"
#include "base/map.h"
#include "base/slots.h"
#include "codec/transcode.h"
#include "functions/request/request.h"
#include "functions/request/request_decode.h"
#include "functions/request/response.h"
#include "functions/rules/failure.h"
#include "functions/rules/function_times.h"
#include "functions/rules/node_selector.h"
#include "functions/rules/rate_limiter.h"
#include "functions/rules/telemetry.h"

enum {
    CANDIDATES_MAX = 32,         /* nodes tried for one request */
    TIMEOUT_INFINITY_MS = 25000, /* E-181 */
    REQUEST_KEEP_BYTES = 1024,   /* memory a pooled request keeps in each buffer */
    INSPECT_MAX = 2048,          /* bytes of an inspected reason */
    HOOK_ROLES_MAX = 64          /* roles that a hook may give; more are dropped, which only takes rights away */
};

/* Bytes of a request's text buffer. */
struct span {
    uint32_t at;
    uint32_t len;
};

/* What went wrong with a request, or with one try of it. */
struct failure {
    enum failure_kind kind;
    const char *what;    /* for the log, when there is more to say than the kind: somebody has to look at it */
    struct slice reason; /* the term that another node gave for it, */
    const char *words;   /* or our own; NULL: none */
    struct slice node;   /* where, unless it is the node of the last call */
};

struct breakers;
struct starting_nodes;
struct node_list;
struct backlog;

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

/* What a request holds while the service is asked about it, or until its turn comes: see request_result.c. */
enum held_kind {
    HELD_RESULT,      /* the term of the answer */
    HELD_ERROR,       /* its text */
    HELD_ERROR_RETRY, /* the same, can_retry */
    HELD_CALLED,      /* what the initial call of a stream returned */
    HELD_MESSAGE      /* what the stream's producer sent */
};

/* How it went on. */
enum delivery {
    DELIVERED,
    DELIVERY_WAITS, /* the service has been asked: it comes again when the answer is there */
    DELIVERY_ENDED  /* the request has ended, its record may be another's */
};

/* How far a request has got with the structs of its result: see request_structs.c. */
struct structs_state {
    uint8_t overrides : TERM_STRUCT_FORMS; /* What term_structs.overridden returns, once it is known. */
    bool overrides_known : 1;
    bool overrides_wanted : 1; /* The node must be asked for them before the result can be written. */
    bool with_source;          /* This belongs to node_json_ask(). */
};

/* The struct forms for which a node implements Nestru.Encoder. */
struct node_overrides {
    uint64_t node;       /* The hash of its name. */
    uint64_t expires_us; /* It is 0 after the node has been down. */
    uint8_t forms;
};

struct request {
    struct list in_channel;
    struct list in_queue;         /* linked while it waits for a place, in the list of its asker */
    struct list waits;            /* linked while it waits for a connection, with go_on when there may be one, or for nodes */
    union {
        void (*go_on)(struct request *r);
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
    uint8_t stage;      /* the next to run */
    bool dispatched;    /* async, stream and none have had their reply */
    bool runs;          /* beside its channel, and has begun */
    bool override;      /* E-002, the channel's rule */
    bool hooked;        /* a hook took the place of the payload, and of the session's user */
    bool roles_given;   /* and of its roles */
    bool streaming;     /* the initial call has returned */
    bool producer_gone : 1; /* before it has, or while its backlog waits */
    bool timed_out : 1;     /* while its backlog waits */
    bool stopped : 1;       /* a stream that its client has stopped before its turn */
    unsigned order : 2;     /* enum order */
    bool sent;          /* the function has been called on some node... */
    bool ran;           /* ...and may have run there, although the call failed */
    bool failed;        /* answered with an error */
    bool after_asked;   /* after_execute has been shown the answer */
    bool told;          /* telemetry is told of it */
    uint8_t result;     /* enum request_result; while it runs, what it would be if it ended now */
    uint8_t place;      /* enum place */
    uint16_t lacking;   /* nodes of this round that do not have the function */
    uint8_t absent;     /* nodes that had only just come up and did not have what was asked */
    uint8_t pool;       /* of gateway.pools, once it waits for a place */
    uint32_t traced;    /* a bit for each trace that wants to see it */
    struct buf text;    /* raw JSON that must outlive the frame */
    struct span ref;
    struct span request_id;
    struct span request_type;
    struct span payload; /* len 0: not kept */
    struct span roles;   /* roles_given: the term that the hook gave */
    struct span stream_pid; /* of args: the stream's pid; len 0: the function is not told */
    struct buf args;     /* the call's argument terms, kept for the next node */
    struct backlog *backlog; /* NULL: no message of its stream waits */
    struct buf held;     /* entries of request_result.c, */
    size_t held_at;      /* of which those before this have been delivered */
    uint32_t structs_asked;
    struct structs_state json;
    uint16_t args_count;
    uint32_t called_us; /* when the last call was sent, without the higher half: calls take less than an hour */
    uint32_t round; /* of retry, from 0 */
    uint16_t span; /* its place in gateway.spans; 0: it is not sampled */
    uint8_t candidate_count;
    uint8_t candidate_next;
    uint16_t candidate[CANDIDATES_MAX]; /* indices into request_nodes(), in the order to try */
    uint32_t chunks;                    /* that a stream has sent */
    struct node_list *nodes;            /* what the config's {M, F, A} gave; NULL: the config's own list */
    uint64_t since_us; /* when it came, by the loop's clock */
    uint64_t came_us; /* this and what follows while told only */
    uint64_t step_us;    /* when the hook was asked, or the task has begun */
    struct span facts;   /* pairs of a map: whose request it is, and for what */
    struct span failure; /* the text of the error, once failed */
};

_Static_assert(sizeof(struct request) <= 512, "100,000 in flight take 50 MB, texts and terms not counted");

/* The requests in order of a channel that has ended, with a copy of its session. */
struct line {
    struct request_list waiting;
    struct list all; /* in gateway.lines */
    struct line_owner owner;
    uint32_t unfinished;
    size_t bytes;
    struct session who;
    struct slice roles[]; /* The texts of the session follow. */
};

struct gateway {
    struct gateway_options o;
    const struct native_ops *native; /* NULL: there are none */
    struct node_selector *selector;
    struct breakers *breakers;
    struct function_times *times;
    struct open_spans *spans; /* NULL: nobody wants any */
    struct starting_nodes *starting;
    struct slots requests;
    struct request *pool;
    uint32_t pooled;
    struct request spare;    /* for the answer to a request that found no place */
    struct common in_flight;
    struct common kept;   /* bytes of requests that wait for something */
    struct common places; /* for work beside the channels */
    struct common queue;  /* for such a place */
    struct list turns;    /* of askers whose requests are in the queue, the next one first */
    struct asker others;  /* those who are no clients, all together */
    struct telemetry *telemetry; /* never NULL */
    struct telemetry nobody;     /* when the options name none */
    struct list after_hooks;     /* all that run, */
    struct lasting after_alone;  /* and those of them that no request waits for */
    uint32_t traces_on; /* a bit for each trace */
    struct trace_filter traces[TRACES_MAX];
    struct gateway_pool pools[2]; /* the same by kind: async and none, stream */
    struct map node_lists; /* answers of {M, F, A}, see request_nodes.c */
    struct map node_questions; /* those that are under way */
    struct list lines;
    struct list for_link; /* requests, see request_link.c */
    struct timer link_timer;
    struct list backlogs; /* that wait for their client or for the next turn, see request_backlog.c */
    struct timer backlog_timer;
    bool queue_held; /* nothing is taken from the queue: it is being run already, or a channel is ending */
    struct term_structs structs; /* of the result that is being written */
    handle_t structs_failed;     /* The request whose structs its node has just failed to encode, */
    struct err structs_error;    /* and the reason. */
    struct node_overrides overrides[256];
    uint32_t overrides_count;
    struct log_limit log_limit;  /* of lines about requests that were refused */
    /* Texts of the request being decoded, escapes resolved, and the text of its error. */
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
    const struct session *who;
    bool overridden; /* E-002: the session's user id takes the place of the payload's */
};

/* request.c */
struct slice request_text(const struct request *r, struct span s);
struct span request_keep(struct request *r, struct slice raw);
/* From now on the request waits: it is in its channel's list, and when a is given the payload is kept. */
void request_wait(struct request *r, const struct asked *a);
/* Whose request it is: the channel's session, with the roles of the before hook if it gave any (E-042). NULL when the
 * channel has gone. Valid until the next call. */
const struct session *request_session(const struct request *r);
/* Fills *a as it was when the request came in, from the payload that is kept (request_wait), or from what a hook put in
 * its place. */
void request_recall(const struct request *r, const struct session *who, struct asked *a);
/* Goes on with the next stage after a wait. */
void request_resume(struct request *r);
/* The one exit: whoever calls it has sent the terminal answer, or knows that nobody is there to get it. */
void request_finish(struct request *r);
/* The request behind a call's or a stream's tag; NULL when it has ended. */
struct request *request_find(const struct gateway *gw, uint64_t tag);
/* Whether a request that has not begun names a function that answers in pieces. */
bool request_names_stream(const struct request *r);
/* The user id as permissions and hooks see it: text, empty when there is none or it is no string (E-051). */
struct slice request_user(struct gateway *gw, const struct asked *a);

/* request_answer.c. Those called finish_… send the terminal answer and end the request. */
/* Pushes one Response. Not 0: it cannot be sent, and nothing was. */
int request_push(struct request *r, const struct response *resp, struct err *e);
void request_reply_ok(const struct request *r);
/* Not run at all: an error push, and a reply with status error and the reason (E-003, E-007, E-008). */
void finish_not_run(struct request *r, enum failure_kind why, struct slice reason);
/* An error Response with the text of its kind, and the reply with status ok where it is still owed (E-005). */
void finish_error(struct request *r, enum failure_kind why);
/* The same when there is more to say than the kind; text: for the client in place of that of the kind, unless it is
 * empty. */
void finish_failure(struct request *r, const struct failure *f, struct slice text);
/* The text of the kind, and more behind it. */
void finish_with_more(struct request *r, const struct failure *f, struct slice more);
/* Nothing has run, and trying again can help: there is no room now (E-138), or nobody to call (E-185). f: what has led
 * to it, or NULL. */
void finish_refused(struct request *r, const struct failure *f);
/* Denied, or nobody could say: no hook changes that (E-044). */
void finish_denied(struct request *r, const struct failure *f);
/* {error, Reason} (E-201, E-204); from_service: the function returned it, so its text may be meant for the client. */
void finish_returned(struct request *r, const struct failure *f, struct slice reason, bool from_service);
/* {error, Reason} sent to a stream: the same, with the bare reason as detail (E-148). */
void finish_stream_failure(struct request *r, const struct failure *f, struct slice reason);
/* result_encoder has failed (O-153). */
void finish_not_encoded(struct request *r, const struct failure *f, struct slice reason);

/* request_result.c. The finish_… of it may wait for the service before they answer and end the request. */
/* What the function returned; one that cannot be sent becomes an error (E-010 want). */
void finish_value(struct request *r, struct slice value);
/* The one answer to a request that is not a stream's piece, or a stream's error. */
void finish_response(struct request *r, const struct response *resp);
/* Answers without asking any hook. */
void finish_at_once(struct request *r, const struct response *resp);
/* Delivers it, now or when its service has said what is missing, and then what is held behind it. */
void result_deliver(struct request *r, enum held_kind kind, struct slice bytes);
void result_forget(struct request *r);
/* after_execute has answered, or not. */
void result_hooked(struct request *r, enum call_outcome outcome, struct slice value);
/* Goes on with what is held, after a node has answered. The request may have ended when it returns. */
void result_go_on(struct request *r);
/* The node that ran the function. If none did, since a hook has answered, it is the one that would have been first. Empty
 * when there is no such node. */
struct slice result_node(const struct request *r);

/* request_structs.c */
/* Must be called before a result of r is written with gateway.structs. */
void structs_ready(struct request *r);
/* Writing gave BG_EMORE: asks the node, and calls result_go_on() when it has answered. False: the structs cannot be
 * encoded, and *e says why. */
bool result_ask_structs(struct request *r, struct err *e) MUST_CHECK;
/* The node may come back with other code. */
void structs_node_down(struct gateway *gw, struct slice node);

/* request_log.c: one line about this request, found by the id that its client knows. Of a reason the line has the
 * shape, at debug all of it. */
/* The request fails of it, unless a hook changes that: the line has its class, and so have metrics. */
void request_log_failed(struct request *r, const struct failure *f);
/* What every line about a request has: whose it is, for what, where and how long. Valid until the next call. */
const char *request_log_facts(const struct request *r, struct slice node);
/* It has ended, and took log_requests_from_us or more. */
void request_log_ended(const struct request *r);
/* It goes on. */
void request_log(const struct request *r, const struct failure *f);

/* request_hook.c */
/* E-040..E-046: asks before_execute, which there is. False: the request waits or has been answered. */
bool hook_before(struct request *r, const struct asked *a);
/* Opens a call of a hook with own arguments before its own. NULL: nobody takes it; *coming: its node is being
 * connected. */
struct buf *hook_begin(const struct request *r, const struct mfa *hook, uint32_t own, bool *coming);
/* E-055..E-060: asks permission_callback. False: the request waits or has been answered. */
bool permission_ask(struct request *r, const struct asked *a);

/* request_after.c */
/* E-044: shows after_execute the answer. waits: result_hooked() is told what it says; false when it cannot be asked, or
 * need not be. */
bool after_ask(struct request *r, const struct response *resp, bool waits);
/* The request ends while its after hook runs, which goes on. False: there is none, or no room for it. */
bool after_leave(struct request *r);
void after_hooks_forget(struct gateway *gw);

/* request_terms.c */
/* The value as a term, nil when there is none or it cannot be one. */
void put_raw_or_nil(struct buf *out, struct slice raw, const struct json_limits *lim);
/* The request's args, a map where there are none (E-023). */
void put_args(struct buf *out, const struct asked *a, const struct json_limits *lim);
/* %Request{} (F-100), with the user and the roles of the session (E-024 want). */
void put_request(struct buf *out, const struct asked *a, const struct json_limits *lim);
/* %Response{} (F-110). */
void put_response(struct buf *out, const struct request *r, const struct response *resp);

/* request_limit.c */
/* E-070..E-077: asks the rate limiter, which there is. False: the request has been answered. */
bool limit_rate(struct request *r, const struct asked *a);

/* request_share.c */
/* Whether the asker may have one more in flight, with a payload of so many bytes. */
bool share_has_room(const struct gateway *gw, const struct request_list *waiting, const struct session *who, size_t bytes);
/* It is in flight, in its channel's list, and no longer. */
void share_enter(struct request *r);
void share_leave(struct request *r);
/* After what it keeps has changed, while it is in flight. */
void share_weigh(struct request *r);
/* E-210: sees to it that it will have a place beside the channel, now or later. False: there is no room for more. */
bool share_reserve(struct request *r) MUST_CHECK;
/* Begins its call at once, or when its turn comes; every way out has answered or waits. */
void share_start(struct request *r);
/* It goes on without its place: that may start others. */
void share_place_free(struct request *r);
/* Gives back whatever a request that ends still has, and tells the end of its task: the last to tell of it. */
void share_release(struct request *r);
/* Starts others in the places that are free. */
void share_queue_run(struct gateway *gw);
/* Between the two, places that become free are not given out. */
void share_queue_hold(struct gateway *gw);
void share_queue_go(struct gateway *gw);

/* request_order.c */
/* E-012: the request takes its place behind the others of its channel. False: it waits or has been answered. */
bool order_enter(struct request *r, const struct asked *a);
/* It has had its reply, or ends: the next one goes on. Must be called while it is still in its channel's list. */
void order_leave(struct request *r);

/* request_line.c */
/* The line that the request is in; NULL while it has its channel. */
static inline struct line *line_of(const struct request *r)
{
    return r->waiting->left ? container_of(r->waiting, struct line, waiting) : NULL;
}
/* One of its requests has finished and needs its asker no more. The last one frees the line. */
void line_release(struct gateway *gw, struct line *line);

/* request_call.c */
/* Begins the call; every way out has answered or waits. */
void call_begin(struct request *r);
/* Gives up the call or question that is under way, if there is one. */
void call_cancel(struct request *r);
/* breaker_options.changed; ctx: the gateway. */
void call_breaker_changed(void *ctx, struct slice node, bool open);
/* Node i of the candidates. */
struct slice call_node_name(const struct request *r, uint32_t i);
/* The node of the call that was sent last. */
struct slice call_node_now(const struct request *r);

/* request_native.c */
/* The gateway's own function of that name, or NULL. */
struct fun_config *native_find(const struct gateway *gw, struct slice service, struct slice type);
/* Whether it has hooks or callbacks, which need one of its nodes. */
bool native_asks(const struct fun_config *fc);
/* Runs it, and answers. */
void native_run(struct request *r, const struct asked *a);

/* request_link.c */
/* None of its nodes is connected, but one is being so (CALL_CONNECTING): go_on is called when there is news of any
 * connection, or the time for waiting is over. False: it has waited long enough. */
bool link_wait(struct request *r, void (*go_on)(struct request *r));
/* The same for a stage, which runs again. */
bool link_wait_with(struct request *r, const struct asked *a);
/* It waits no more. */
void link_release(struct request *r);
void on_link_late(struct timer *t);

/* request_nodes.c */
/* E-160: finds out the nodes of a config that gives them as {M, F, A}. False: the request waits or has been answered. */
bool nodes_resolve(struct request *r, const struct asked *a);
/* The nodes the request may be called on. */
const struct slice *request_nodes(const struct request *r, uint32_t *count);
void node_list_unref(struct node_list *l);
void node_lists_forget(struct gateway *gw);
/* Nobody waits for them any more. */
void node_questions_forget(struct gateway *gw);

/* request_stream.c */
/* Opens the stream's process. False: there is no room, the request has been answered. */
bool stream_open(struct request *r);
/* Its first call is about to begin: from now on the config's timeout runs. */
void stream_begin(struct request *r);
/* The initial call returned a value: from now on the stream runs. */
void stream_called(struct request *r, struct slice value);
/* Pass on that value (E-146), and a message of the producer. */
enum delivery stream_first(struct request *r, struct slice value);
enum delivery stream_take(struct request *r, struct slice msg);
/* Nothing waits for the service any more. */
void stream_caught_up(struct request *r);
/* Its backlog has been passed on. The request may have ended afterwards. */
void stream_backlog_sent(struct request *r);
/* The call of a stream goes to a node. One whose call was sent before gets another pid: nothing that the producer of
 * the earlier one still sends can reach this one. False: there is no room for it. */
bool stream_calling(struct request *r) MUST_CHECK;
/* The client wants no more: the request ends with an empty last chunk (E-152). */
void stream_stop(struct request *r);
/* Ends its stream. */
void stream_release(struct request *r);

/* request_backlog.c */
void backlogs_init(struct gateway *gw);
/* Whether a message of the stream may be passed on now, without waiting in the backlog. */
bool backlog_is_clear(const struct request *r);
/* Keeps a message until its turn comes; last: the stream ends with it. Returns NULL, or for the log why it cannot. */
const char *backlog_add(struct request *r, struct slice msg, bool last) MUST_CHECK;
/* Whether it holds the stream's last message. */
bool backlog_has_end(const struct request *r);
/* Passes on some of what waits, and the rest later. The request may have ended afterwards. */
void backlog_send(struct request *r);
/* Bytes of memory that it takes. */
size_t backlog_weight(const struct request *r);
void backlog_forget(struct request *r);

/* request_trace.c: called only when there is somebody to tell. */
/* A request has come in: which traces want it. */
void trace_match(struct request *r, const struct asked *a);
/* Its config is known. */
void trace_found(struct request *r, const struct asked *a);
/* It is called on node, with the arguments in r->args. */
void trace_call(const struct request *r, struct slice node);
/* That call has ended, with value if there is one. */
void trace_result(const struct request *r, struct slice node, enum call_outcome outcome, struct slice value);
/* A Response of so many bytes goes to the client. */
void trace_send(const struct request *r, const struct response *resp, size_t bytes);
void trace_end(const struct request *r);

/* request_span.c: called only for requests that are sampled (r->span), but for the first two. */
struct open_spans *open_spans_new(void);
/* A request has come in: whether it is sampled. Only where gw->spans is there. */
void span_begin(struct request *r, const struct asked *a);
/* What the called function may say it is part of. */
void span_put_parent(const struct request *r, struct buf *out);
/* A call is about to begin; it has been sent; it has ended, with the class of its failure or NULL. */
void span_calling(const struct request *r);
void span_called(const struct request *r);
void span_returned(const struct request *r, const char *error);
void span_end(struct request *r);

/* request_telemetry.c: called only for requests that are told of (r->told), but for the first two. */
/* It cannot be decoded, and why. */
void tell_undecoded(const struct request *r, struct slice reason);
/* A request that can be read: the first event, if anybody wants any. */
void tell_start(struct request *r, const struct asked *a);
/* It has its Response, as the library's executor means it: a result, an acknowledgement or an error. */
void tell_stop(const struct request *r);
/* It was not run because of its arguments, which raises in the library. */
void tell_exception(const struct request *r, struct slice reason);
/* A stream has had its last word; or, with text, has failed. */
void tell_stream_end(const struct request *r, struct slice text, enum failure_kind why);
/* Its user may not; or, when f says more, nobody could say whether he may. */
void tell_denied(const struct request *r, const struct failure *f);
/* Why it failed, kept for tell_task_end(). */
void tell_failed(struct request *r, struct slice text);
/* Another round begins in so many ms; r->round is that of the one that failed. */
void tell_retry(const struct request *r, uint64_t backoff_ms);
/* No round is left. */
void tell_exhausted(const struct request *r, struct slice reason);
/* What the rate limiter said; value: what the limit that refused has counted. */
void tell_limit(const struct request *r, enum rate_verdict verdict, const struct rate_result *res, struct slice value,
                uint64_t since_us);
/* The before hook is asked, and has answered: value is the reason unless it returned. */
void tell_hook_start(struct request *r);
void tell_hook_end(const struct request *r, enum call_outcome outcome, struct slice value);
/* The same for the after hook, which may outlast the request. */
void tell_after_start(const struct request *r);
void tell_after_end(struct telemetry *t, const struct fun_config *fc, uint64_t since_us, enum call_outcome outcome,
                    struct slice value);
/* It has got a place of those beside the channel, and gives it back. */
void tell_task_start(struct request *r);
void tell_task_end(const struct request *r);
/* The breaker of the node has opened, or is closed again. */
void tell_breaker(const struct gateway *gw, struct slice node, bool open);

#endif
