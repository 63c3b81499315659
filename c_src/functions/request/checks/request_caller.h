/* request_caller.h: the keys of request_info that tell a function who calls it (E-1321). */
#ifndef BEAMGATE_REQUEST_CALLER_H
#define BEAMGATE_REQUEST_CALLER_H

#include "../record/request_record.h"
#include "auth/session_token.h"

/* Returns how many keys the options ask for, with that of the caller's session. */
static inline uint32_t caller_key_count(const struct gateway_options *o, const struct session *who)
{
    const bool has_token = session_token_of(who->assigns).len > 0;
    return !!(o->request_info & INFO_ROLES) + !!(o->request_info & INFO_ASSIGNS) +
           !!(o->request_info & INFO_IP_ADDRESS) + (o->set.claims_count > 0 ? 1U : 0U) + has_token;
}

/* Appends so many pairs of a map. */
void caller_put_pairs(struct buf *out, const struct gateway_options *o, const struct session *who);
/* Returns the token of the caller's session, also after the client has left; or an empty slice. */
struct slice caller_session_token(const struct request *r);

#endif
