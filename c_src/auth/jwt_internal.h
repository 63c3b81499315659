/*
 * jwt_internal.h: what jwt.c (tokens) and jwks.c (where keys come from) share. Nobody else includes it.
 */
#ifndef BEAMGATE_JWT_INTERNAL_H
#define BEAMGATE_JWT_INTERNAL_H

#include <openssl/evp.h>

#include "auth/jwt.h"

struct jwt_algorithm {
    const char *name;
    const EVP_MD *(*digest)(void); /* NULL: the key has its own */
    int key_type;                  /* EVP_PKEY_..., or EVP_PKEY_HMAC for a secret */
    bool pss;
    const char *curve;       /* OpenSSL has this name for the curve of an EC key. */
    size_t coordinate_bytes; /* A coordinate on it, and each half of a signature, is so long. */
};

struct jwt_key {
    const struct jwt_algorithm *alg;
    EVP_PKEY *pkey; /* NULL for a secret */
    char *kid;      /* NULL: it has none */
    uint8_t *secret;
    size_t secret_len;
};

struct jwt_keys {
    bool any_kid; /* a single key of the operator's, for every token */
    uint32_t count;
    uint32_t skipped; /* So many signature keys of the set cannot be used. */
    struct err first_skipped;
    struct jwt_key key[];
};

/* Whether no object in a JSON text names a member twice, at whatever depth: two readers of a token must not see two
 * users in it, and RFC 7519 section 4 allows to refuse it. The text is checked and not deep. */
bool jwt_names_unique(struct slice text);

#endif
