/* fake_authority.h: an ACME server without I/O. It checks no signature; pebble does that. */
#ifndef BEAMGATE_FAKE_AUTHORITY_H
#define BEAMGATE_FAKE_AUTHORITY_H

#include <jansson.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "acme/acme_attempt.h"
#include "base/text.h"

#define CA "https://ca.test/"

static char fake_host[] = "example.test";
static char *const fake_hosts[] = {fake_host};
static const struct acme_target fake_target = {CA "directory", fake_hosts, 1};

struct fake_authority {
    int64_t now, lifetime_s;
    bool (*validates)(const char *host); /* NULL: each name leads to the gateway */
    unsigned orders, issued;
    /* the last order */
    size_t names_count;
    char names[ACME_HOSTS_MAX][64];
    const char *statuses[ACME_HOSTS_MAX]; /* those of its authorizations */
    bool is_finalized;
    char body[16384], chain[8192];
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

static inline void fake_take_order(struct fake_authority *ca, struct slice jws)
{
    uint8_t text[sizeof(ca->body)] = {0}, payload[sizeof(ca->body)] = {0};
    json_t *all = json_loadb(jws.ptr, jws.len, 0, NULL);
    size_t len = 0;
    for (const char *c = json_string_value(json_object_get(all, "payload")); *c; c++)
        text[len++] = *c == '-' ? '+' : *c == '_' ? '/' : (uint8_t)*c;
    while (len % 4)
        text[len++] = '=';
    assert_always(EVP_DecodeBlock(payload, text, (int)len) > 0);
    json_t *order = json_loads((const char *)payload, 0, NULL), *names = json_object_get(order, "identifiers");
    ca->names_count = json_array_size(names);
    for (size_t i = 0; i < ca->names_count; i++) {
        const char *name = json_string_value(json_object_get(json_array_get(names, i), "value"));
        slice_cstr(slice_str(name), ca->names[i], sizeof(ca->names[i]));
        ca->statuses[i] = "pending";
    }
    ca->is_finalized = false;
    ca->orders++;
    json_decref(order);
    json_decref(all);
}

static inline const char *fake_order_status(const struct fake_authority *ca)
{
    const char *status = ca->is_finalized ? "valid" : "ready";
    for (size_t i = 0; i < ca->names_count; i++) {
        if (strcmp(ca->statuses[i], "invalid") == 0)
            return "invalid";
        status = strcmp(ca->statuses[i], "pending") == 0 ? "pending" : status;
    }
    return ca->names_count ? status : "invalid";
}

static inline void fake_finalize(struct fake_authority *ca, const char *key)
{
    struct buf names = {0};
    for (size_t i = 0; i < ca->names_count; i++)
        buf_printf(&names, "%sDNS:%s", i ? "," : "", ca->names[i]);
    buf_putc(&names, '\0');
    fake_issue(ca, key, (const char *)names.data);
    ca->is_finalized = true;
    buf_fini(&names);
}

static inline json_t *fake_order(const struct fake_authority *ca)
{
    json_t *names = json_array(), *authorizations = json_array();
    for (size_t i = 0; i < ca->names_count; i++) {
        json_array_append_new(names, json_pack("{ss}", "value", ca->names[i]));
        json_array_append_new(authorizations, json_sprintf(CA "authorization/%zu", i));
    }
    return json_pack("{ss so so ss ss}", "status", fake_order_status(ca), "identifiers", names, "authorizations",
                     authorizations, "finalize", CA "finalize", "certificate", CA "chain");
}

static inline json_t *fake_authorization(const struct fake_authority *ca, size_t i)
{
    return json_pack("{ss s{ss} s[{ss} {ss ss ss so}]}", "status", ca->statuses[i], "identifier", "value", ca->names[i],
                     "challenges", "type", "dns-01", "type", "http-01", "status", "pending", "token", "t0ken", "url",
                     json_sprintf(CA "challenge/%zu", i));
}

/* Tells whether the URL is the prefix and then the place of one of the order's names. */
static inline bool fake_is_for_name(const struct fake_authority *ca, const char *url, const char *prefix, unsigned *i)
{
    struct slice rest = slice_str(url);
    return slice_take(&rest, slice_str(prefix)) && slice_decimal(rest, ACME_HOSTS_MAX, i) && *i < ca->names_count;
}

/* Answers a request. The challenge and the key are taken from the state as it is on disk. */
static inline struct acme_answer fake_answer(struct fake_authority *ca, const struct acme_step *step,
                                             const struct acme_state *disk)
{
    struct acme_answer answer = {.status = 200, .nonce = SLICE_LIT("nonce"), .location = SLICE_LIT(CA "order")};
    const char *url = step->url;
    unsigned i = 0;
    if (strcmp(url, CA "new-order") == 0 && step->body.len) {
        fake_take_order(ca, step->body);
    } else if (fake_is_for_name(ca, url, CA "challenge/", &i)) {
        bool has_proof = strncmp(disk->order.proof, "t0ken.", 6) == 0;
        ca->statuses[i] = has_proof && (!ca->validates || ca->validates(ca->names[i])) ? "valid" : "invalid";
    } else if (strcmp(url, CA "finalize") == 0 && disk->order.key[0] && strcmp(fake_order_status(ca), "ready") == 0) {
        fake_finalize(ca, disk->order.key);
    }
    json_t *body = NULL;
    if (strcmp(url, CA "directory") == 0)
        body = json_pack("{ss ss ss}", "newNonce", CA "nonce", "newAccount", CA "account", "newOrder", CA "new-order");
    else if (fake_is_for_name(ca, url, CA "authorization/", &i))
        body = fake_authorization(ca, i);
    else
        body = fake_order(ca);
    answer.body = slice_make(ca->body, json_dumpb(body, ca->body, sizeof(ca->body), JSON_COMPACT));
    json_decref(body);
    if (strcmp(url, CA "chain") == 0)
        answer.body = slice_str(ca->chain);
    return answer;
}

#endif
