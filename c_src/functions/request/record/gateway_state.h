/*
 * gateway_state.h: struct gateway, which joins the modules of the request path. It has what all of them may use, and a
 * pointer to the state of each. Only the module's own source or internal header defines that state, so no other module
 * can touch it. gateway.c creates and frees the modules.
 */
#ifndef BEAMGATE_GATEWAY_STATE_H
#define BEAMGATE_GATEWAY_STATE_H

#include "base/slots.h"
#include "functions/request/request.h"

struct request;
struct failure;
/* The callback that resumes a request after a wait. f is NULL unless the wait has failed. The request may have ended by
 * the time the callback returns. */
typedef void go_on_fn(struct request *r, const struct failure *f);

struct gateway {
    struct gateway_options o;
    struct slots requests; /* all requests, by handle */
    struct breakers *breakers;
    struct node_exports *exports;
    struct function_times *times;
    struct telemetry *telemetry; /* never NULL */
    struct buf message;          /* room for the text of the failure that is being answered */
    go_on_fn *resume;            /* resumes a request in the state machine, for the modules below request.c */

    /* How far a stop or an upgrade has got. */
    bool is_draining;       /* whether it has begun to close the clients; set by gateway_drain_twins() */
    bool has_ended_streams; /* whether gateway_streams_down() has ended all streams */
    bool is_ending;         /* whether no more calls are started; set by gateway_lines_end() */

    /* The modules' own state, from the lowest to the highest. */
    struct caller_texts *caller;          /* record/request_record.c */
    struct wait_totals *waits;            /* record/request_state.c */
    struct request_logs *logs;            /* report/request_log.c */
    struct traces *traces;                /* report/request_trace.c */
    struct open_spans *spans;             /* report/request_span.c; NULL: distributed tracing is off */
    struct exception_reports *exceptions; /* report/request_exception.c */
    struct losses *losses;                /* report/request_outcome.c */
    struct shares *shares;                /* quotas/request_share.c */
    struct lines *lines;                  /* quotas/channel_order.c */
    struct slow_clients *slow_clients;    /* quotas/request_pace.c */
    struct function_loads *functions;     /* load/request_function.c */
    const struct native_ops *native;      /* nodes/request_native.c; NULL: no function runs in the gateway itself */
    struct routing *routing;              /* nodes/nodes_internal.h */
    struct node_waits *node_waits;        /* nodes/node_wait_internal.h */
    struct node_sort_notes *node_sort;    /* nodes/node_sort.c */
    struct specs *specs;                  /* checks/request_spec.c */
    struct after_hooks *after_hooks;      /* answer/request_after.c */
    struct backlogs *backlogs;            /* answer/request_backlog.c */
    struct struct_encoding *structs;      /* answer/request_structs.c */
    struct conversions *conversions;      /* answer/request_held.c */
    struct records *records;              /* answer/request_lifecycle.c */
    struct function_names *names;         /* request.c */
};

#endif
