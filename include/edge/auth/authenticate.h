/*
 * authenticate.h: who may come in, decided once, from the upgrade request: is the page allowed (Origin), and who is
 * behind the socket (connect parameter, or a verified token). Nothing later asks again, but a socket may end with
 * its token (expiry.h), or renew it.
 */
#ifndef BEAMGATE_AUTHENTICATE_H
#define BEAMGATE_AUTHENTICATE_H

#include "auth/session_token.h"
#include "base/outcomes.h"
#include "codec/http/http_head.h"
#include "codec/http/traceparent.h"
#include "edge/edge.h"

enum { ASSIGNS_MAX = 16384, USER_ID_MAX = 1024, DEVICE_ID_MAX = 255, ROLES_MAX = 256, ROLES_BYTES_MAX = 16384 };

/* What an endpoint asks of tokens, beyond the rules of its socket. */
struct token_policy {
    const char *const *audiences; /* If there are any, a JWT must name one, in place of its method's audiences. */
    uint32_t audiences_count;
    bool ignores_query; /* A token in the URL is not looked at, except by a connect function. */
};

/* What is known about a client after its request was accepted. */
struct identity {
    struct buf user_id;      /* empty: nobody in particular */
    struct buf roles;        /* each followed by a zero byte */
    struct buf device_id;    /* raw JSON string; empty: requests say it */
    struct buf assigns;      /* the term that told who this is; empty: none did */
    const struct auth_method *ask; /* Its function decides; or it is a jwt method, whose keys are being fetched. */
    const struct token_policy *policy; /* The caller may set this. */
    enum token_verdict verdict; /* After a refusal it says what was wrong with the token; TOKEN_OK if there was none. */
    struct buf token;        /* for that function: what came in Authorization or the subprotocol */
    char traceparent[TRACEPARENT_LEN + 1]; /* of its requests that bring none; empty: none */
    uint64_t network;                      /* client_source_network() of the client, which the caller sets */
    uint64_t expires_ms;                   /* Unix time at which its sockets and streams end (P-086); 0: never */
    bool is_renewable;                     /* whether a fresh token may move that time (P-087) */
    bool has_claims;                       /* The assigns are the content of a token. */
    bool phoenix_subprotocol;              /* to be answered with sec-websocket-protocol: phoenix (P-015) */
};

/* Whether the request's Origin may open this socket (P-009): 0; BG_EMORE: socket_config.origin_function has to be asked
 * about *origin; or BG_EINVAL: counted and logged, the upgrade is refused with 403. tls: whether the client speaks TLS,
 * which is the scheme of its request. Without an Origin header the answer is 0: only browsers send one, and only they
 * act for somebody else. */
int edge_origin_check(const struct socket_config *config, const struct http_head *h, bool tls, struct metrics *m,
                      struct slice *origin) MUST_CHECK;
/* Counts and logs an Origin that is refused. */
void edge_origin_refused(const struct socket_config *config, struct metrics *m, struct slice origin, const char *reason);
/* Tells whether functions are told the assigns or claims of this client (E-1321), or the session among them. */
static inline bool identity_is_told(const struct socket_config *config, struct slice assigns, bool has_claims)
{
    return has_claims ? config->keeps_claims : config->keeps_assigns || session_token_of(assigns).len > 0;
}
/* Gives the session the assigns of an identity, as its claims or as its assigns, if functions are told them. */
static inline void identity_tell(const struct socket_config *config, struct slice assigns, bool has_claims, struct session *to)
{
    if (identity_is_told(config, assigns, has_claims))
        *(has_claims ? &to->claims : &to->assigns) = assigns;
}
void identity_init(struct identity *who);
void identity_fini(struct identity *who);
/* Fills *who (the caller's, initialised). now_ms: Unix time, by which tokens expire. 0; BG_EMORE: who->ask has to be
 * asked (connect.h); or BG_EINVAL: counted and logged; the upgrade is refused with 403 (P-007). A token that was shown
 * and is not right refuses the client, whatever comes after it: it is never taken for a user that it names, nor for
 * nobody. */
int edge_authenticate(const struct socket_config *config, const struct http_head *h, uint64_t now_ms, struct metrics *m,
                      struct identity *who) MUST_CHECK;
/* Decides about a client whose who->ask is a jwt method, with the keys that are known at now_ms. Returns BG_OK; BG_EMORE
 * while an issuer has not answered since the client came, at came_us; or BG_EINVAL. Unless it is BG_OK, who->verdict is
 * set, and *why for the caller's log. */
int edge_authenticate_again(const struct socket_config *config, uint64_t now_ms, uint64_t came_us, struct identity *who,
                            const char **why) MUST_CHECK;
/* Verifies a token by each of the socket's methods for tokens, and fills *who, which is initialised. who->expires_ms is
 * the token's, also without close_on_expiry. Returns NULL, or for the log why it is refused. A key that may be new is
 * fetched, but not awaited. */
const char *edge_verify_token(const struct socket_config *config, struct slice token, uint64_t now_ms,
                              struct identity *who);
/* Takes user, roles and device from what a function of the services has returned; none of them must be there. NULL, or
 * why it is not acceptable: then *who is empty. */
const char *identity_take_assigns(const struct auth_method *method, struct slice assigns, struct identity *who);
/* Does the same with the term by which a node tells the caller of connect/3 (H-201). nil is a guest. */
const char *identity_take_caller(struct slice caller, struct identity *who);
/* Takes the trace that the request names; edge_authenticate() does so too. */
void identity_take_trace(const struct http_head *h, struct identity *who);
/* Counts how a connect has ended, or with who->policy the admission of a call (O-162). */
void edge_count(const struct socket_config *config, const struct metrics *m, const struct identity *who,
                enum outcome how, const char *reason);
/* The same for an Origin that is not allowed. An empty one stands for the word of the Origin function. */
void edge_count_origin(const struct socket_config *config, const struct metrics *m, const struct identity *who,
                       enum outcome how, struct slice origin);
/* Counts and logs a client that is refused, or of which no service could tell. reason may hold what a service has said. */
void edge_refused(const struct socket_config *config, struct metrics *m, const struct identity *who, enum outcome how,
                  const char *reason);

#endif
