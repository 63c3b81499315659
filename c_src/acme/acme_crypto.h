/* acme_crypto.h: the keys, signatures and encodings of ACME. All keys are P-256, and are passed as PEM. */
#ifndef BEAMGATE_ACME_CRYPTO_H
#define BEAMGATE_ACME_CRYPTO_H

#include <jansson.h>

#include "acme/acme_state.h"

/* Tells whether text, which may be NULL, is base64url that fits ACME_TOKEN_SIZE. That is a safe name for a file. */
bool acme_is_token(const char *text);
/* Writes the SHA-256 of the bytes as base64url. */
void acme_digest(struct slice bytes, char digest[ACME_DIGEST_SIZE]);
/* Appends the value with jansson's flags. For NULL, out fails. */
void acme_put_json(struct buf *out, const json_t *value, size_t flags);

/* Makes a key. Returns false without memory. */
bool acme_key_generate(char key[ACME_KEY_SIZE]) MUST_CHECK;
/* Returns a new reference to the public key as a JWK, or NULL if the key is unusable. */
json_t *acme_key_jwk(const char *key) MUST_CHECK;
/* Writes the thumbprint of RFC 7638. Returns false if the key is unusable. */
bool acme_key_thumbprint(const char *key, char digest[ACME_DIGEST_SIZE]) MUST_CHECK;
/* Appends a flattened JWS (RFC 7515), signed with ES256. If that is not possible, out fails. */
void acme_sign(const char *key, const json_t *header, struct slice payload, struct buf *out);
/* Returns a new string with the signing request for the hosts as base64url, or NULL. */
json_t *acme_csr(const char *key, const struct acme_target *t) MUST_CHECK;
/* Fills in the chain and the validity of c, if pem has only certificates, and the first is for c->key and all hosts.
 * Returns NULL, or what is wrong with it. */
const char *acme_chain_read(struct slice pem, const struct acme_target *t, struct acme_certificate *c) MUST_CHECK;
/* Tells whether the first certificate of a chain is for the host. */
bool acme_chain_has_host(const char *chain, const char *host);

#endif
