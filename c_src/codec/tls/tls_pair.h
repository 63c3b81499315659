/* tls_pair.h: a certificate with its key, and which of a port's pairs a client gets. */
#ifndef BEAMGATE_TLS_PAIR_H
#define BEAMGATE_TLS_PAIR_H

#include <openssl/x509.h>

#include "codec/tls/tls.h"

enum { TLS_HOST_BYTES = 256 };

struct tls_pair {
    struct tls_pair *next;
    X509 *leaf;
    STACK_OF(X509) * chain; /* may be NULL */
    EVP_PKEY *key;
    struct tls_validity validity;    /* that of the leaf */
    bool is_trusted;                 /* whether it leads to a root of the system; false where nobody has asked */
    bool is_incumbent;               /* as in struct tls_options */
    char first_name[TLS_HOST_BYTES]; /* its first DNS name that is no wildcard, or "" */
    char file[];
};

/* Takes its own references. Returns NULL without memory. */
struct tls_pair *tls_pair_new(X509 *leaf, STACK_OF(X509) * chain, EVP_PKEY *key, const char *file) MUST_CHECK;
/* Frees the pair and those after it. NULL is allowed. */
void tls_pairs_free(struct tls_pair *first);
/* Tells whether the pair is for the host, also by a wildcard. */
bool tls_pair_has_host(const struct tls_pair *pair, struct slice host);
/* Returns what the pair is worth to a client of this host. */
enum tls_standing tls_pair_standing(const struct tls_pair *pair, struct slice host);
/* Tells whether the pair would serve the host better or longer than each of a list. */
bool tls_pair_improves_on(const struct tls_pair *pair, const struct tls_pair *list, struct slice host);
/* Tells whether `test` holds for one of the pair's DNS names, or whether it has none. */
bool tls_pair_any_name(const struct tls_pair *pair, bool (*test)(const void *ctx, struct slice name), const void *ctx);

/* x may be NULL. */
struct tls_validity tls_validity_of(const X509 *x, bool is_intermediate);
/* Tells whether the chain leads to a root of the system, whatever the time is. It reads files. */
bool tls_chain_is_trusted(X509 *leaf, STACK_OF(X509) * chain);

/* The best pairs for a host among those considered so far. All but the host is zero at first. */
struct tls_choice {
    struct slice host;
    const struct tls_pair *best;
    const struct tls_pair *best_rsa, *best_other; /* the best with each kind of key */
    unsigned rsa_rank, other_rank;
};

/* Considers a list of pairs. Current ones come first, then trusted ones, then untrusted incumbents, then those that are
 * not about to expire, then those with the name itself rather than a wildcard, then earlier ones. */
void tls_choice_consider(struct tls_choice *choice, const struct tls_pair *list);
/* Returns the pair that is offered beside the best, for clients that cannot use that one's key, or NULL. */
const struct tls_pair *tls_choice_second(const struct tls_choice *choice);

#endif
