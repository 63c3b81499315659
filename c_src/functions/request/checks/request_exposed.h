/* request_exposed.h: what the gateway checks only for FunConfigs with the mark of @expose (F-261 to F-263). */
#ifndef BEAMGATE_REQUEST_EXPOSED_H
#define BEAMGATE_REQUEST_EXPOSED_H

#include "../record/request_record.h"
#include "base/text.h"

/* Returns whether the request is a guest's on a channel for users, and its present FunConfig is not for anyone. */
static inline bool exposed_bars_guest(const struct request *r)
{
    return r->is_only_for_anyone && r->fc->exposure != EXPOSED_TO_ANYONE;
}

/* Returns whether the request's function needs a user, whatever its permission would say. */
static inline bool exposed_needs_user(const struct request *r)
{
    return r->fc->exposure == EXPOSED_RESTRICTED && is_on(r->gw->o.set.exposed_guests);
}

/* Returns whether the function has no arguments, and refuses those that it is sent. */
static inline bool exposed_refuses_arguments(const struct gateway *gw, const struct fun_config *fc)
{
    return fc->args_count == 0 && fc->exposure != NOT_EXPOSED && is_on(gw->o.set.refuse_extra_arguments);
}

/* A wrapper of @expose names all wrong fields, which is of use only to a client that gets its answer (F-221). */
static inline bool exposed_leaves_refusal_to_node(const struct request *r)
{
    const bool calls_wrapper =
        r->fc->exposure != NOT_EXPOSED && slice_begins(r->fc->mfa.function, SLICE_LIT("exposed_"));
    const bool sends_paths = is_on(r->gw->o.set.field_errors) && is_on(r->gw->o.set.typed_errors);
    const bool is_only_acknowledged =
        r->fc->response_type == RESPONSE_NONE || (r->fc->response_type == RESPONSE_ASYNC && r->may_detach);
    return calls_wrapper && sends_paths && !is_only_acknowledged;
}

/* Returns whether args_build_for_wrapper() applies. No node can be chosen by a wrong key. */
static inline bool exposed_marks_wrong_arguments(const struct request *r)
{
    return exposed_leaves_refusal_to_node(r) && r->fc->choose_key.len == 0;
}

#endif
