/* request_spec.h: checks arguments and errors by the `@spec` that the node of a call has (E-1292, E-3201). */
#ifndef BEAMGATE_REQUEST_SPEC_H
#define BEAMGATE_REQUEST_SPEC_H

#include "../record/request_record.h"

enum spec_verdict {
    SPEC_FITS,   /* callable, with the numbers in request.args as the node's spec wants them */
    SPEC_WRONG,  /* refused, with the failure filled in and the details in the request */
    SPEC_ASKED,  /* the node's first answer under way; gateway_links_changed() follows it */
    SPEC_WAITS,  /* in link_wait(), for the node to confirm a refusal */
    SPEC_UNKNOWN /* no memory for the check */
};

/* Tells whether limits.dry_run names the checks, which then only count and log (E-2301). */
static inline bool specs_run_dry(const struct gateway *gw)
{
    return gw->o.limits && gw->o.limits->dry_run[LIMIT_SPEC_ARGUMENTS];
}

/* Tells whether spec_check() is to be called. */
static inline bool specs_are_wanted(const struct gateway *gw)
{
    return is_on(gw->o.set.spec_arguments) || specs_run_dry(gw);
}

/* Is for a request that is about to be called on the node. It never ends the request. */
enum spec_verdict spec_check(struct request *r, struct slice node, struct failure *f);
/* Is for a request whose function has returned an error. Returns true if the node's first answer about the module is
 * still to come: go_on is then called after it, or when the question has failed. */
bool spec_await_errors(struct request *r, go_on_fn *go_on) MUST_CHECK;
/* What a @spec spells out of an error's payload (E-3202). Each member has patterns for term_matches(), which are
 * borrowed until the loop turns, or is empty. */
struct spec_payload {
    struct slice message;
    struct slice details;
};

/* Tells whether the function's @spec on the node of its last call declares this error atom (E-3201). Only then is
 * *payload filled. */
bool spec_declares_error(struct request *r, struct slice atom, struct spec_payload *payload);
/* Forgets the specs of a node, whose next link may lead to other code, or with an empty name those of all nodes. */
void specs_forget(struct gateway *gw, struct slice node);

#endif
