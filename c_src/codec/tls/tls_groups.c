/*
 * tls_groups.c: keeps clients from choosing a finite-field group, which costs the server up to 300 times as much as
 * X25519, and the client nothing.
 *
 * A fixed list of groups would override the operator's configuration, and drop the groups of a newer OpenSSL. So this
 * is a filter, in the callback that OpenSSL asks about each group.
 */
#include "tls_groups.h"

#include <openssl/err.h>

#include "base/buf.h"

typedef int security_fn(const SSL *ssl, const SSL_CTX *ctx, int op, int bits, int nid, void *other, void *ex);

/* OpenSSL's own callback, which is the same for all contexts. */
static security_fn *_Atomic openssl_security;

static bool is_about_group(int op)
{
    return op == SSL_SECOP_CURVE_SUPPORTED || op == SSL_SECOP_CURVE_SHARED || op == SSL_SECOP_CURVE_CHECK;
}

/* `id` has the two bytes by which TLS names the group. RFC 7919 reserves 256 to 511 for finite fields. */
static bool is_finite_field(const uint8_t *id)
{
    enum { FIRST = 256, LAST = 511 };
    return get_be16(id) >= FIRST && get_be16(id) <= LAST;
}

static int filter_groups(const SSL *ssl, const SSL_CTX *ctx, int op, int bits, int nid, void *other, void *ex)
{
    if (is_about_group(op) && is_finite_field(other))
        return 0;
    return openssl_security(ssl, ctx, op, bits, nid, other, ex);
}

/* Refuses every group, so that the trial ends before it has made a key. `found` points to a bool. */
static int look_for_other_group(const SSL *ssl, const SSL_CTX *ctx, int op, int bits, int nid, void *other, void *found)
{
    if (!is_about_group(op))
        return openssl_security(ssl, ctx, op, bits, nid, other, NULL);
    if (filter_groups(ssl, ctx, op, bits, nid, other, NULL))
        *(bool *)found = true;
    return 0;
}

/* OpenSSL 3.0 has no function that lists the configured groups. But it asks the callback about each of them when it
 * writes a client's hello, so this begins one that goes nowhere. */
bool tls_refuse_finite_field_groups(SSL_CTX *ctx)
{
    bool has_other_group = false;
    SSL *trial = SSL_new(ctx);
    BIO *nowhere = trial ? BIO_new(BIO_s_null()) : NULL;
    if (!nowhere) {
        SSL_free(trial);
        return false;
    }
    openssl_security = SSL_CTX_get_security_callback(ctx);
    SSL_set_bio(trial, nowhere, nowhere);
    SSL_set_security_callback(trial, look_for_other_group);
    SSL_set0_security_ex_data(trial, &has_other_group);
    (void)SSL_connect(trial);
    SSL_free(trial);
    ERR_clear_error();
    if (has_other_group)
        SSL_CTX_set_security_callback(ctx, filter_groups);
    return true;
}
