/* tls_pair.c: see tls_pair.h. */
#include "tls_pair.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <time.h>

#include "base/text.h"
#include "codec/text/origin.h"

/* ---- pairs ---- */

struct tls_validity tls_validity_of(const X509 *x, bool is_intermediate)
{
    struct tm begin, end;
    if (!x || ASN1_TIME_to_tm(X509_get0_notBefore(x), &begin) != 1 || ASN1_TIME_to_tm(X509_get0_notAfter(x), &end) != 1)
        return (struct tls_validity){.expires_s = INT64_MAX};
    int64_t expires_s = timegm(&end);
    return (struct tls_validity){expires_s, expires_s - timegm(&begin), is_intermediate};
}

/* Returns SLICE_NONE for a name of another kind. */
static struct slice dns_name(const GENERAL_NAMES *names, int place)
{
    const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, place);
    if (name->type != GEN_DNS)
        return SLICE_NONE;
    return slice_make(ASN1_STRING_get0_data(name->d.dNSName), (size_t)ASN1_STRING_length(name->d.dNSName));
}

static void note_first_name(struct tls_pair *pair)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(pair->leaf, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; !pair->first_name[0] && i < sk_GENERAL_NAME_num(names); i++) {
        struct slice name = dns_name(names, i);
        struct origin parsed;
        if (name.len && origin_parse_host(name, &parsed) == BG_OK && !memchr(name.ptr, '*', name.len))
            slice_cstr(parsed.host, pair->first_name, sizeof(pair->first_name));
    }
    GENERAL_NAMES_free(names);
}

bool tls_pair_any_name(const struct tls_pair *pair, bool (*test)(const void *ctx, struct slice name), const void *ctx)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(pair->leaf, NID_subject_alt_name, NULL, NULL);
    bool has_names = false, holds = false;
    for (int i = 0; !holds && i < sk_GENERAL_NAME_num(names); i++) {
        struct slice name = dns_name(names, i);
        has_names = has_names || name.len;
        holds = name.len && test(ctx, name);
    }
    GENERAL_NAMES_free(names);
    return holds || !has_names;
}

struct tls_pair *tls_pair_new(X509 *leaf, STACK_OF(X509) * chain, EVP_PKEY *key, const char *file)
{
    struct tls_pair *pair = calloc(1, sizeof(*pair) + strlen(file) + 1);
    if (!pair)
        return NULL;
    memcpy(pair->file, file, strlen(file) + 1);
    pair->leaf = X509_up_ref(leaf) ? leaf : NULL;
    pair->key = key && EVP_PKEY_up_ref(key) ? key : NULL;
    pair->chain = chain ? X509_chain_up_ref(chain) : NULL;
    if (!pair->leaf || (key && !pair->key) || (chain && !pair->chain)) {
        tls_pairs_free(pair);
        return NULL;
    }
    pair->validity = tls_validity_of(leaf, false);
    note_first_name(pair);
    return pair;
}

void tls_pairs_free(struct tls_pair *first)
{
    while (first) {
        struct tls_pair *next = first->next;
        X509_free(first->leaf);
        sk_X509_pop_free(first->chain, X509_free);
        EVP_PKEY_free(first->key);
        free(first);
        first = next;
    }
}

/* OpenSSL takes a name with a leading dot for all names below it. */
static bool has_name(const struct tls_pair *pair, struct slice host, unsigned flags)
{
    return host.len && host.ptr[0] != '.' && X509_check_host(pair->leaf, host.ptr, host.len, flags, NULL) == 1;
}

bool tls_pair_has_host(const struct tls_pair *pair, struct slice host)
{
    return has_name(pair, host, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
}

static enum tls_standing standing_now(const struct tls_pair *pair)
{
    const struct tls_validity v = pair->validity;
    int64_t now = time(NULL);
    if (now < v.expires_s - v.lifetime_s || now >= v.expires_s)
        return TLS_UNUSABLE;
    return pair->is_trusted ? TLS_TRUSTED : TLS_UNTRUSTED;
}

enum tls_standing tls_pair_standing(const struct tls_pair *pair, struct slice host)
{
    return tls_pair_has_host(pair, host) ? standing_now(pair) : TLS_UNUSABLE;
}

bool tls_pair_improves_on(const struct tls_pair *pair, const struct tls_pair *list, struct slice host)
{
    enum tls_standing standing = tls_pair_standing(pair, host);
    for (const struct tls_pair *other = list; other; other = other->next)
        if (tls_pair_standing(other, host) >= standing && other->validity.expires_s >= pair->validity.expires_s)
            return false;
    return standing != TLS_UNUSABLE;
}

/* ---- the system's roots ---- */

static bool verifies(X509_STORE *roots, X509 *leaf, STACK_OF(X509) * chain)
{
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    bool good = check && X509_STORE_CTX_init(check, roots, leaf, chain) == 1;
    if (good) {
        X509_STORE_CTX_set_flags(check, X509_V_FLAG_NO_CHECK_TIME);
        good = X509_verify_cert(check) == 1;
    }
    X509_STORE_CTX_free(check);
    return good;
}

/* The portable program's OpenSSL may look elsewhere than the system's. */
static bool load_bundle(X509_STORE *roots)
{
    const char *const bundles[] = {getenv(X509_get_default_cert_file_env()), X509_get_default_cert_file(),
                                   "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"};
    for (size_t i = 0; i < ARRAY_SIZE(bundles); i++)
        if (bundles[i] && X509_STORE_load_file(roots, bundles[i]) == 1)
            return true;
    return false;
}

/* The folder is asked first: it is searched by a hash, whereas a bundle must be parsed whole. */
bool tls_chain_is_trusted(X509 *leaf, STACK_OF(X509) * chain)
{
    const char *folder = getenv(X509_get_default_cert_dir_env());
    X509_STORE *roots = X509_STORE_new();
    bool is_trusted =
        roots &&
        ((X509_STORE_load_path(roots, folder ? folder : "/etc/ssl/certs") == 1 && verifies(roots, leaf, chain)) ||
         (load_bundle(roots) && verifies(roots, leaf, chain)));
    X509_STORE_free(roots);
    ERR_clear_error();
    return is_trusted;
}

/* ---- the choice ---- */

/* A client's clock may be ahead of ours, and a handshake takes time. */
static bool is_about_to_expire(const struct tls_pair *pair)
{
    enum { MARGIN_MAX_S = 3600 };
    int64_t margin_s = pair->validity.lifetime_s / 10 < MARGIN_MAX_S ? pair->validity.lifetime_s / 10 : MARGIN_MAX_S;
    return pair->validity.expires_s - time(NULL) <= margin_s;
}

/* Returns 0 for a pair without the host. */
static unsigned rank_of(const struct tls_pair *pair, struct slice host)
{
    bool is_exact = has_name(pair, host, X509_CHECK_FLAG_NO_WILDCARDS);
    if (!is_exact && !tls_pair_has_host(pair, host))
        return 0;
    enum tls_standing standing = standing_now(pair);
    bool holds_its_place = pair->is_incumbent && standing == TLS_UNTRUSTED;
    return 1 + 8 * (unsigned)standing + (holds_its_place ? 4 : 0) + (is_about_to_expire(pair) ? 0 : 2) + is_exact;
}

void tls_choice_consider(struct tls_choice *choice, const struct tls_pair *list)
{
    for (const struct tls_pair *pair = list; pair; pair = pair->next) {
        unsigned rank = rank_of(pair, choice->host);
        bool is_rsa = EVP_PKEY_get_base_id(pair->key) == EVP_PKEY_RSA;
        if (rank > choice->rsa_rank && rank > choice->other_rank)
            choice->best = pair;
        if (is_rsa && rank > choice->rsa_rank) {
            choice->best_rsa = pair;
            choice->rsa_rank = rank;
        } else if (!is_rsa && rank > choice->other_rank) {
            choice->best_other = pair;
            choice->other_rank = rank;
        }
    }
}

/* OpenSSL takes RSA only for a client that can use nothing else. So a lesser RSA pair does no harm beside the best,
 * whereas a lesser pair of another kind would displace it. */
const struct tls_pair *tls_choice_second(const struct tls_choice *choice)
{
    if (choice->best != choice->best_rsa)
        return choice->best_rsa;
    return choice->other_rank == choice->rsa_rank ? choice->best_other : NULL;
}
