/*
 * request_spec.h: checks a call's arguments and errors against the function's `@spec`, which is fetched from the node
 * that runs the call (E-1292, E-3201).
 */
#ifndef BEAMGATE_REQUEST_SPEC_H
#define BEAMGATE_REQUEST_SPEC_H

#include "../record/request_record.h"

enum spec_verdict {
    /* The call may be sent. The numbers in request.args have been converted to the types that the @spec wants. */
    SPEC_FITS,
    SPEC_WRONG, /* The arguments are wrong. The failure is filled in, and the details are in the request. */
    SPEC_ASKED, /* The node has not sent the module's specs yet. gateway_links_changed() is called when it does. */
    /* The cached spec refuses the call, and the request waits in node_wait_for_news() for the node's current spec. */
    SPEC_WAITS,
    SPEC_UNKNOWN /* There was no memory for the check. */
};

/* Returns whether limits.dry_run includes the @spec checks. They then only count and log, and refuse nothing
 * (E-2301). */
static inline bool specs_run_dry(const struct gateway *gw)
{
    return gw->o.limits && gw->o.limits->dry_run[LIMIT_SPEC_ARGUMENTS];
}

/* Returns whether arguments are checked against the @spec, so that spec_check() must be called. */
static inline bool specs_are_wanted(const struct gateway *gw)
{
    return is_on(gw->o.set.spec_arguments) || specs_run_dry(gw);
}

/* Checks the request's arguments against the @spec on this node, just before the call is sent there. It never ends the
 * request. */
enum spec_verdict spec_check(struct request *r, struct slice node, struct failure *f);
/* Call this when the request's function has returned an error. Returns true if the node has not sent the module's specs
 * yet. The request then waits, and go_on is called when they have arrived or the attempt has failed. */
bool spec_await_errors(struct request *r, go_on_fn *go_on) MUST_CHECK;
/* The types that a @spec gives for the message and the details of one error (E-3202). Each member holds patterns for
 * term_matches(), or is empty. They are valid until control returns to the event loop. */
struct spec_payload {
    struct slice message;
    struct slice details;
};

/* Returns whether the function's @spec, on the node of the request's last call, declares this error atom (E-3201).
 * *payload is filled in only if it does. */
bool spec_declares_error(struct request *r, struct slice atom, struct spec_payload *payload);
/* Returns why the specs of that node are not known, or NULL if they are, or if the node has gone. */
const char *spec_why_unread(struct request *r);
/* Forgets the cached specs of a node, because it may run other code when it reconnects. An empty name means all
 * nodes. */
void specs_forget(struct gateway *gw, struct slice node);

/* These create and free gateway.specs. */
bool specs_init(struct gateway *gw) MUST_CHECK;
void specs_fini(struct gateway *gw);

#endif
