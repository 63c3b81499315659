/*
 * executor.h: requests that come on no channel: by rpc, by the command line, or by HTTP. They run through the same
 * pipeline as the others, on a channel of their own that is no WebSocket's: its process in the process table.
 */
#ifndef BEAMGATE_EXECUTOR_H
#define BEAMGATE_EXECUTOR_H

#include "cluster/otp/rpc_later.h"
#include "functions/request/request.h"
#include "functions/request/response.h"

struct executor;

enum { EXECUTOR_RUNS_MAX = 10000 }; /* at once, without those of clients; beside them the pipeline's own limits hold */

/* What the asker hears, in this order, some of it before executor_run() returns. */
struct executor_ops {
    /* One Response: the answer, or the acknowledgement of async and stream and later their parts. request_id: raw
     * JSON. BG_OK, or BG_EMORE as response_put() gives it: then it comes again. */
    int (*response)(void *owner, struct slice request_id, const struct response *resp, struct term_structs *structs);
    /* Once, behind the first Response if there is one (E-004..E-007). ok: the request was accepted or answered, text is
     * its request type; else text is why it was not run. text: raw JSON. */
    void (*reply)(void *owner, bool ok, struct slice text);
    /* Last, in a later turn of the loop: nothing follows, the handle is stale. Not after executor_cancel(). */
    void (*done)(void *owner);
    /* As in client_ops. NULL: it never is. */
    bool (*is_behind)(void *owner);
    /* It wants only the JSON of a result, so a large one may come as result_json in place of its term. */
    bool takes_json;
};

/* Runs payload (raw JSON, checked; copied where it must be) as who, whose roles count as authenticated, with rules.
 * Everything of who is copied. Returns the run's handle, a process of this node; HANDLE_NONE without memory or room:
 * then nothing is called. */
handle_t executor_run(struct executor *ex, struct slice payload, const struct session *who,
                      const struct channel_rules *rules, const struct executor_ops *ops, void *owner) MUST_CHECK;
/* The same for a client. The request counts in the share of asker, and is run also after executor_close(). Nothing of who
 * is copied: it must last until the run has ended, as must asker. */
handle_t executor_run_for(struct executor *ex, struct asker *asker, struct slice payload, const struct session *who,
                          const struct channel_rules *rules, const struct executor_ops *ops, void *owner) MUST_CHECK;
/* The run ends with the process pid of that link's node: it is dropped, and done is called. False: it cannot be
 * watched. */
bool executor_watch(struct executor *ex, handle_t run, struct dist_link *l, struct slice pid) MUST_CHECK;
/* Its asker has left, as a client leaves a channel: no operation is called from now on. Harmless on a stale handle, like
 * the next two. */
void executor_cancel(struct executor *ex, handle_t run);
/* The same for a client that has been told that its call is accepted, which therefore runs (E-216). The acknowledgement
 * of a run of executor_run_for() promises nothing before this. */
void executor_detach(struct executor *ex, handle_t run);
/* As gateway_admits_guest(). */
bool executor_admits_guest(const struct executor *ex, struct slice service, struct slice type, struct slice version);
/* As gateway_note_unanswered(). */
void executor_note_unanswered(struct executor *ex, handle_t run, enum unanswered why);
/* Whether its request waits for a connection to a node, which takes two seconds at most. False on a stale handle. */
bool executor_awaits_link(const struct executor *ex, handle_t run);
/* Is gateway_defer_ack() for its request. False on a stale handle. */
bool executor_defer_ack(struct executor *ex, handle_t run);
/* Ends its stream (E-152): false when it has none. request_id: raw JSON. */
bool executor_stop_stream(struct executor *ex, handle_t run, struct slice request_id);

/* clients: the edge's, for channels that are no runs. The gateway is made of executor_client_ops() and given afterwards;
 * nothing runs before. NULL without memory. */
struct executor *executor_new(struct process_table *processes, struct timers *timers, struct client_ops clients) MUST_CHECK;
/* What the gateway is given as its clients: these runs, and behind them the edge's channels. */
struct client_ops executor_client_ops(struct executor *ex);
void executor_set_gateway(struct executor *ex, struct gateway *gw);
/* Before the end. From now on new requests are to be tried again elsewhere; those that run go on. */
void executor_close(struct executor *ex);
uint32_t executor_count(const struct executor *ex);
/* Drops all runs; done is called for each. */
void executor_end_all(struct executor *ex);
/* The same, before the gateway goes. NULL is fine. */
void executor_free(struct executor *ex);

/* rpc_executor.c: requests that other nodes hand over by rpc. */
struct executor_api {
    struct executor *executor;
    struct rpc_later *later;
    struct cluster *cluster;
    struct process_table *processes;
    struct list handed_over; /* made by rpc_executor(); what is in it goes with the executor's runs */
};
struct rpc_group rpc_executor(struct executor_api *a);

#endif
