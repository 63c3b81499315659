/* fake_authority.h: an ACME server for one host and without I/O. It checks no signature; pebble does that. */
#ifndef BEAMGATE_FAKE_AUTHORITY_H
#define BEAMGATE_FAKE_AUTHORITY_H

#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "acme/acme_attempt.h"

#define CA "https://ca.test/"

static char fake_host[] = "example.test";
static char *const fake_hosts[] = {fake_host};
static const struct acme_target fake_target = {CA "directory", fake_hosts, 1};

struct fake_authority {
    int64_t now, lifetime_s;
    const char *status; /* that of the last order */
    unsigned orders, issued;
    char body[1024], chain[2048];
};

/* Makes ca->chain for a key in PEM, and names such as "DNS:example.test". */
static inline void fake_issue(struct fake_authority *ca, const char *key, const char *names)
{
    BIO *in = BIO_new_mem_buf(key, -1), *out = BIO_new(BIO_s_mem());
    EVP_PKEY *pair = PEM_read_bio_PrivateKey(in, NULL, NULL, NULL);
    X509 *leaf = X509_new();
    X509_EXTENSION *extension = X509V3_EXT_nconf_nid(NULL, NULL, NID_subject_alt_name, names);
    ASN1_TIME_set(X509_getm_notBefore(leaf), ca->now);
    ASN1_TIME_set(X509_getm_notAfter(leaf), ca->now + ca->lifetime_s);
    assert_always(pair && X509_set_version(leaf, 2) && X509_add_ext(leaf, extension, -1));
    assert_always(X509_set_pubkey(leaf, pair) && X509_sign(leaf, pair, EVP_sha256()) && PEM_write_bio_X509(out, leaf));
    ca->chain[BIO_read(out, ca->chain, sizeof(ca->chain) - 1)] = '\0';
    ca->issued++;
    X509_EXTENSION_free(extension);
    X509_free(leaf);
    EVP_PKEY_free(pair);
    BIO_free(in);
    BIO_free(out);
}

/* Answers a request. The challenge and the key are taken from the state as it is on disk. */
static inline struct acme_answer fake_answer(struct fake_authority *ca, const char *url, const struct acme_state *disk)
{
    struct acme_answer answer = {.status = 200, .nonce = SLICE_LIT("nonce"), .location = SLICE_LIT(CA "order")};
    if (strcmp(url, CA "new-order") == 0) {
        ca->orders++;
        ca->status = "pending";
    } else if (strcmp(url, CA "challenge") == 0) {
        ca->status = strncmp(disk->order.proof, "t0ken.", 6) == 0 ? "ready" : "invalid";
    } else if (strcmp(url, CA "finalize") == 0 && disk->order.key[0]) {
        fake_issue(ca, disk->order.key, "DNS:example.test");
        ca->status = "valid";
    }
    const char *status = ca->status ? ca->status : "invalid";
    if (strcmp(url, CA "directory") == 0)
        (void)snprintf(ca->body, sizeof(ca->body), "{\"newNonce\":\"%s\",\"newAccount\":\"%s\",\"newOrder\":\"%s\"}",
                       CA "nonce", CA "account", CA "new-order");
    else if (strcmp(url, CA "authorization") == 0)
        (void)snprintf(ca->body, sizeof(ca->body),
                       "{\"status\":\"%s\",\"challenges\":[{\"type\":\"dns-01\"},"
                       "{\"type\":\"http-01\",\"status\":\"pending\",\"token\":\"t0ken\",\"url\":\"%s\"}]}",
                       strcmp(status, "ready") == 0 ? "valid" : status, CA "challenge");
    else
        (void)snprintf(ca->body, sizeof(ca->body),
                       "{\"status\":\"%s\",\"authorizations\":[\"%s\"],\"finalize\":\"%s\",\"certificate\":\"%s\"}",
                       status, CA "authorization", CA "finalize", CA "chain");
    answer.body = slice_str(strcmp(url, CA "chain") == 0 ? ca->chain : ca->body);
    return answer;
}

#endif
