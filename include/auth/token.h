/*
 * token.h: what verifying a token can come to, and how a user is found in what a token holds. Whatever a token holds
 * is an external term here: a Phoenix.Token carries one, and the claims of others are turned into one.
 */
#ifndef BEAMGATE_TOKEN_H
#define BEAMGATE_TOKEN_H

#include "codec/term/term.h"

enum { TOKEN_MAX = 16384, TOKEN_DEPTH_MAX = 16, TOKEN_PATH_PARTS_MAX = 8 };

enum token_verdict {
    TOKEN_OK,
    TOKEN_MALFORMED,     /* not of the expected form, or longer than TOKEN_MAX */
    TOKEN_BAD_SIGNATURE, /* of somebody who does not have the key, or changed on the way */
    TOKEN_BAD_CONTENT,   /* signed, but not readable or not acceptable inside */
    TOKEN_EXPIRED,
    TOKEN_NO_MEMORY,
    TOKEN_NO_KEY, /* none of ours is for its algorithm and kid */
    TOKEN_NOT_YET,
    TOKEN_WRONG_ISSUER,
    TOKEN_WRONG_AUDIENCE,
    TOKEN_WRONG_CLAIM,
    TOKEN_TOO_DEEP,    /* Its claims have more than TOKEN_DEPTH_MAX levels. */
    TOKEN_TOO_LARGE,   /* It is compressed, and inflates beyond PHOENIX_TOKEN_INFLATED_MAX. */
    TOKEN_LOCAL,       /* Only the VM that has signed it can read it. */
    TOKEN_LACKS_SCOPE, /* It is right in everything but a required scope. */
    TOKEN_KEYS_UNKNOWN /* It cannot be judged, because the keys of an issuer could not be fetched. */
};

/* What a valid token holds. */
struct token_content {
    struct slice data;   /* a term */
    uint64_t expires_ms; /* first Unix time at which the token is refused; 0: never */
};

/* For log lines. */
const char *token_verdict_text(enum token_verdict v);

/* The value at a path of map keys joined by dots, each an atom or a binary ("user.id"); an empty path is the term
 * itself. A key may contain dots; where several readings fit, the one with the shorter first keys counts. False when
 * there is none. */
bool token_find(struct slice term, const char *path, struct slice *value);
/* Returns whether the path ends in scope or scp, whose strings are lists divided by spaces (RFC 8693 section 4.2). */
bool token_path_is_scope(const char *path);
/* Returns whether the text is one scope (RFC 6749 section 3.3). It then needs no escapes in a header or in JSON. */
bool token_is_scope(struct slice text);
/* Appends the text that a user id, or a role, is: of a binary its bytes, of an integer the decimal digits. BG_EINVAL
 * for other terms (an atom is no user), for what is empty, not UTF-8 or holds a zero byte. */
int token_put_id(struct slice term, struct buf *out) MUST_CHECK;

#endif
