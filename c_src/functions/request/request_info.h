/*
 * request_info.h: the keys of a function's request_info argument that describe its caller (E-1321), and those that tell
 * the producer of an @expose stream what the gateway wants from it.
 */
#ifndef BEAMGATE_REQUEST_INFO_H
#define BEAMGATE_REQUEST_INFO_H

#include "auth/session_token.h"
#include "record/request_record.h"

/* Returns how many map entries caller_put_pairs() will append: those that the options ask for, and one more if the
 * caller has a session token. */
static inline uint32_t caller_key_count(const struct gateway_options *o, const struct session *who)
{
    const bool has_token = session_token_of(who->assigns).len > 0;
    return !!(o->request_info & INFO_ROLES) + !!(o->request_info & INFO_ASSIGNS) +
           !!(o->request_info & INFO_IP_ADDRESS) + (o->set.claims_count > 0 ? 1U : 0U) + has_token;
}

/* Returns whether an exposed function's wrapper must confirm that the caller still has its roles. The application can
 * tell that only for a login of its own: a token's roles, such as MCP's scopes, need not be the user's (F-8653). */
static inline bool caller_roles_need_check(const struct fun_config *fc, const struct session *who)
{
    const bool may_read_roles = fc->exposure != NOT_EXPOSED && (fc->roles_count > 0 || fc->permission_callback.present);
    return may_read_roles && who->roles_count > 0 &&
           (who->is_from_application || session_token_of(who->assigns).len > 0);
}

/* Appends one map entry, whose value is the list of the caller's roles. */
void caller_put_roles(struct buf *out, const char *key, const struct session *who);
/* Appends the map entries that describe the caller. Their number is caller_key_count(). */
void caller_put_pairs(struct buf *out, const struct gateway_options *o, const struct session *who);

/* Returns how many map entries producer_put_pairs() will append. It is 0 unless the request is an @expose stream. */
uint32_t producer_key_count(const struct request *r);
/* Appends the map entries for the stream's producer. Their number is producer_key_count(). */
void producer_put_pairs(const struct request *r, const struct asked *a, struct buf *out);

#endif
