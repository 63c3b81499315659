/*
 * permission.h: may this client call this function (E-050..E-055)? Pure: what a callback says is asked elsewhere.
 */
#ifndef BEAMGATE_PERMISSION_H
#define BEAMGATE_PERMISSION_H

#include "functions/rules/fun_config.h"

enum permission {
    PERMISSION_DENIED,
    PERMISSION_ALLOWED,
    PERMISSION_ASK /* fc->permission_callback decides, and only exactly `true` allows (E-055) */
};

/* user_id: of the authenticated session, or what E-002 leaves in force; empty when there is none. roles: of the
 * session, never of the payload (E-024 want). args: the request's arguments as a raw, checked JSON object, or empty for
 * none. */
enum permission permission_check(const struct fun_config *fc, struct slice user_id, const struct slice *roles,
                                 uint32_t roles_count, struct slice args);

/* Writes into text, cut to size, why permission_check() has denied a request of this user. The text holds nothing that
 * the client has sent. */
void permission_explain(const struct fun_config *fc, struct slice user_id, char *text, size_t size);

/* Appends who may call the function, in a few words for an operator. The channel's own rules come on top. */
void permission_describe(const struct fun_config *fc, struct buf *out);

/* Anybody may call it: then nobody need be looked at. */
static inline bool permission_is_free(const struct fun_config *fc)
{
    return fc->permission == PERMIT_ALL && !fc->permission_callback.present;
}

#endif
