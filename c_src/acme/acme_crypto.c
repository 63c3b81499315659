/* acme_crypto.c: see acme_crypto.h. */
#include "acme_crypto.h"

#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <time.h>

#include "codec/text/base64.h"

enum { P256_BYTES = 32, SIGNATURE_DER_MAX = 80 };

/* ---- encodings ---- */

bool acme_is_token(const char *text)
{
    size_t len = text ? strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_") : 0;
    return len > 0 && len < ACME_TOKEN_SIZE && text[len] == '\0';
}

static void put_base64url(struct buf *out, struct slice bytes)
{
    size_t start = out->len;
    base64_encode(bytes, out);
    while (out->len > start && out->data[out->len - 1] == '=')
        out->len--;
    for (size_t i = start; i < out->len; i++) {
        if (out->data[i] == '+')
            out->data[i] = '-';
        else if (out->data[i] == '/')
            out->data[i] = '_';
    }
}

static json_t *base64url_string(struct slice bytes)
{
    struct buf text = {0};
    put_base64url(&text, bytes);
    buf_putc(&text, '\0');
    json_t *string = buf_ok(&text) ? json_string((const char *)text.data) : NULL;
    buf_fini(&text);
    return string;
}

void acme_digest(struct slice bytes, char digest[ACME_DIGEST_SIZE])
{
    uint8_t hash[SHA256_DIGEST_LENGTH] = {0};
    struct buf text = {0};
    SHA256((const uint8_t *)bytes.ptr, bytes.len, hash);
    put_base64url(&text, slice_make(hash, sizeof(hash)));
    slice_cstr(buf_slice(&text), digest, ACME_DIGEST_SIZE);
    buf_fini(&text);
}

static int append(const char *text, size_t len, void *out)
{
    buf_add(out, text, len);
    return 0;
}

void acme_put_json(struct buf *out, const json_t *value, size_t flags)
{
    if (json_dump_callback(value, append, out, flags) != 0)
        out->failed = true;
}

/* Returns false if the text is empty or does not fit. */
static bool copy_text(BIO *from, char *to, size_t size)
{
    char *text = NULL;
    long len = BIO_get_mem_data(from, &text);
    if (len <= 0 || (size_t)len >= size)
        return false;
    slice_cstr(slice_make(text, (size_t)len), to, size);
    return true;
}

/* ---- keys and signatures ---- */

bool acme_key_generate(char key[ACME_KEY_SIZE])
{
    EVP_PKEY *pair = EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256");
    BIO *pem = BIO_new(BIO_s_mem());
    bool ok = pair && pem && PEM_write_bio_PrivateKey(pem, pair, NULL, NULL, 0, NULL, NULL) &&
              copy_text(pem, key, ACME_KEY_SIZE);
    BIO_free(pem);
    EVP_PKEY_free(pair);
    return ok;
}

static EVP_PKEY *read_key(const char *key)
{
    char pass_phrase[] = ""; /* Without one, OpenSSL would ask the terminal. */
    BIO *pem = BIO_new_mem_buf(key, -1);
    EVP_PKEY *pair = pem ? PEM_read_bio_PrivateKey(pem, NULL, NULL, pass_phrase) : NULL;
    BIO_free(pem);
    ERR_clear_error();
    return pair;
}

static json_t *coordinate(const EVP_PKEY *pair, const char *name)
{
    uint8_t bytes[P256_BYTES] = {0};
    BIGNUM *number = NULL;
    bool ok = pair && EVP_PKEY_get_bn_param(pair, name, &number) && BN_bn2binpad(number, bytes, P256_BYTES) > 0;
    BN_free(number);
    return ok ? base64url_string(slice_make(bytes, sizeof(bytes))) : NULL;
}

json_t *acme_key_jwk(const char *key)
{
    EVP_PKEY *pair = read_key(key);
    json_t *x = coordinate(pair, OSSL_PKEY_PARAM_EC_PUB_X), *y = coordinate(pair, OSSL_PKEY_PARAM_EC_PUB_Y);
    EVP_PKEY_free(pair);
    return json_pack("{ss ss so so}", "crv", "P-256", "kty", "EC", "x", x, "y", y);
}

bool acme_key_thumbprint(const char *key, char digest[ACME_DIGEST_SIZE])
{
    json_t *jwk = acme_key_jwk(key);
    struct buf text = {0};
    acme_put_json(&text, jwk, JSON_COMPACT | JSON_SORT_KEYS);
    acme_digest(buf_slice(&text), digest);
    bool ok = buf_ok(&text);
    buf_fini(&text);
    json_decref(jwk);
    return ok;
}

/* OpenSSL writes DER, whereas a JWS has the two numbers side by side. */
static json_t *signature_of(const char *key, struct slice text)
{
    uint8_t der[SIGNATURE_DER_MAX], raw[2 * P256_BYTES] = {0};
    const uint8_t *at = der;
    size_t len = sizeof(der);
    EVP_PKEY *pair = read_key(key);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    bool is_signed = pair && ctx && EVP_DigestSignInit(ctx, NULL, EVP_sha256(), NULL, pair) == 1 &&
                     EVP_DigestSign(ctx, der, &len, (const uint8_t *)text.ptr, text.len) == 1;
    ECDSA_SIG *numbers = is_signed ? d2i_ECDSA_SIG(NULL, &at, (long)len) : NULL;
    bool ok = numbers && BN_bn2binpad(ECDSA_SIG_get0_r(numbers), raw, P256_BYTES) > 0 &&
              BN_bn2binpad(ECDSA_SIG_get0_s(numbers), raw + P256_BYTES, P256_BYTES) > 0;
    ECDSA_SIG_free(numbers);
    EVP_MD_CTX_free(ctx);
    EVP_PKEY_free(pair);
    return ok ? base64url_string(slice_make(raw, sizeof(raw))) : NULL;
}

void acme_sign(const char *key, const json_t *header, struct slice payload, struct buf *out)
{
    struct buf head = {0}, input = {0};
    json_t *jws = NULL;
    acme_put_json(&head, header, JSON_COMPACT);
    put_base64url(&input, buf_slice(&head));
    buf_putc(&input, '.');
    put_base64url(&input, payload);
    if (buf_ok(&head) && buf_ok(&input))
        jws = json_pack("{so so so}", "protected", base64url_string(buf_slice(&head)), "payload",
                        base64url_string(payload), "signature", signature_of(key, buf_slice(&input)));
    acme_put_json(out, jws, JSON_COMPACT);
    json_decref(jws);
    buf_fini(&input);
    buf_fini(&head);
}

/* ---- certificates ---- */

static bool add_names(X509_REQ *request, const struct acme_target *t)
{
    STACK_OF(X509_EXTENSION) *all = NULL;
    struct buf text = {0};
    for (uint32_t i = 0; i < t->hosts_count; i++)
        buf_printf(&text, "%sDNS:%s", i ? "," : "", t->hosts[i]);
    buf_putc(&text, '\0');
    X509_EXTENSION *names =
        buf_ok(&text) ? X509V3_EXT_nconf_nid(NULL, NULL, NID_subject_alt_name, (const char *)text.data) : NULL;
    bool ok = names && X509v3_add_ext(&all, names, -1) && X509_REQ_add_extensions(request, all);
    sk_X509_EXTENSION_pop_free(all, X509_EXTENSION_free);
    X509_EXTENSION_free(names);
    buf_fini(&text);
    return ok;
}

json_t *acme_csr(const char *key, const struct acme_target *t)
{
    uint8_t *der = NULL;
    EVP_PKEY *pair = read_key(key);
    X509_REQ *request = X509_REQ_new();
    bool is_signed = pair && request && X509_REQ_set_pubkey(request, pair) && add_names(request, t) &&
                     X509_REQ_sign(request, pair, EVP_sha256()) > 0;
    int len = is_signed ? i2d_X509_REQ(request, &der) : 0;
    json_t *text = len > 0 ? base64url_string(slice_make(der, (size_t)len)) : NULL;
    OPENSSL_free(der);
    X509_REQ_free(request);
    EVP_PKEY_free(pair);
    return text;
}

static int64_t seconds_of(const ASN1_TIME *time)
{
    struct tm tm;
    return ASN1_TIME_to_tm(time, &tm) == 1 ? (int64_t)timegm(&tm) : -1;
}

static bool has_host(X509 *leaf, const char *host)
{
    return X509_check_host(leaf, host, 0, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT, NULL) == 1;
}

static const char *read_leaf(X509 *leaf, const struct acme_target *t, struct acme_certificate *c)
{
    EVP_PKEY *pair = read_key(c->key);
    bool has_our_key = pair && X509_check_private_key(leaf, pair) == 1;
    EVP_PKEY_free(pair);
    if (!has_our_key)
        return "is for another key";
    for (uint32_t i = 0; i < t->hosts_count; i++)
        if (!has_host(leaf, t->hosts[i]))
            return "lacks one of the hosts";
    c->not_before = seconds_of(X509_get0_notBefore(leaf));
    c->not_after = seconds_of(X509_get0_notAfter(leaf));
    return c->not_before >= 0 && c->not_after > c->not_before ? NULL : "is never valid";
}

/* Returns false if there is no further block. *certificate is NULL if the block is something else. */
static bool next_block(BIO *pem, X509 **certificate)
{
    char *name = NULL, *header = NULL;
    uint8_t *der = NULL;
    long len = 0;
    *certificate = NULL;
    if (!PEM_read_bio(pem, &name, &header, &der, &len))
        return ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE;
    const uint8_t *at = der;
    if (strcmp(name, PEM_STRING_X509) == 0)
        *certificate = d2i_X509(NULL, &at, len);
    OPENSSL_free(name);
    OPENSSL_free(header);
    OPENSSL_free(der);
    return true;
}

/* A key in the chain could take the place of ours (RFC 8555, section 11.4). */
const char *acme_chain_read(struct slice pem, const struct acme_target *t, struct acme_certificate *c)
{
    BIO *in = BIO_new_mem_buf(pem.ptr, (int)pem.len), *out = BIO_new(BIO_s_mem());
    const char *problem = in && out ? NULL : "cannot be read";
    X509 *each = NULL;
    for (bool is_leaf = true; !problem && next_block(in, &each); is_leaf = false) {
        if (!each || !PEM_write_bio_X509(out, each))
            problem = "has a part that is not a certificate";
        else if (is_leaf)
            problem = read_leaf(each, t, c);
        X509_free(each);
    }
    if (!problem && !copy_text(out, c->chain, sizeof(c->chain)))
        problem = "is empty or too long";
    BIO_free(in);
    BIO_free(out);
    ERR_clear_error();
    return problem;
}

bool acme_chain_has_host(const char *chain, const char *host)
{
    BIO *in = BIO_new_mem_buf(chain, -1);
    X509 *leaf = NULL;
    bool has = in && next_block(in, &leaf) && leaf && has_host(leaf, host);
    X509_free(leaf);
    BIO_free(in);
    ERR_clear_error();
    return has;
}
