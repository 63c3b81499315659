/*
 * tls.c: see tls.h. OpenSSL without a socket: a BIO of our own hands it the slice that the caller has received and
 * appends to the caller's buffer, so nothing is kept per connection but what OpenSSL itself keeps between records.
 *
 * Invariants: a session reads and writes only during a call of this file (bio is empty otherwise); OpenSSL's error
 * queue is empty before each of its calls, so that an error is never somebody else's; after a failure a session is not
 * used again (OpenSSL forbids it), it only answers that it is broken.
 *
 * What it deliberately refuses: TLS below 1.2, renegotiation by clients (a handshake costs us much more than them),
 * compression, ciphers without forward secrecy or authentication, and any protocol in ALPN but HTTP where that is
 * asked for. A key with a pass phrase would be asked for on a terminal: refused, too.
 */
#include "codec/tls/tls.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/sha.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <time.h>

#include "base/file.h"
#include "base/text.h"
#include "codec/text/ip_address.h"
#include "pem_form.h"
#include "tls_groups.h"
#include "tls_pair.h"

enum { TICKET_LIFE_S = 2 * 3600, CHAIN_DEPTH = 8, PEM_BYTES_MAX = 16 * 1024 * 1024 };

/* 1.2 only: what Mozilla's "intermediate" has, without finite-field Diffie-Hellman. 1.3 has no bad ones. */
static const char ciphers_1_2[] =
    "ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES256-GCM-SHA384:"
    "ECDHE-RSA-AES256-GCM-SHA384:ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305";

struct tls_context {
    struct tls_options o;
    BIO_METHOD *method;
    SSL_CTX *ctx;
    struct tls_context *alternative;               /* the next one of the same port, or NULL */
    struct tls_pair *pairs;                        /* its own certificate if it has one, and then the stored ones */
    const char *unread;                            /* see tls_context_unread() */
    bool reads_disk;                               /* whether it passes by the files that are in force */
    bool has_own;                                  /* whether the first pair is the certificate of ctx */
    unsigned char ca_digest[SHA256_DIGEST_LENGTH]; /* that of the CA file */
    int64_t tickets_since_s;                       /* when the keys of session tickets were made */
};

struct tls_session {
    SSL *ssl;
    bool broken;
    bool serves_http;
    struct slice *in; /* during a call only */
    struct buf *out;
};

/* --- the BIO ------------------------------------------------------------------------------------------------------ */

static int bio_read(BIO *b, char *dst, int n)
{
    struct tls_session *s = BIO_get_data(b);
    BIO_clear_retry_flags(b);
    if (n <= 0)
        return 0;
    if (!s->in || s->in->len == 0) {
        BIO_set_retry_read(b);
        return -1;
    }
    size_t take = s->in->len < (size_t)n ? s->in->len : (size_t)n;
    memcpy(dst, s->in->ptr, take);
    *s->in = slice_make(s->in->ptr + take, s->in->len - take);
    return (int)take;
}

static int bio_write(BIO *b, const char *src, int n)
{
    struct tls_session *s = BIO_get_data(b);
    BIO_clear_retry_flags(b);
    if (n <= 0)
        return 0;
    buf_add(s->out, src, (size_t)n);
    return buf_ok(s->out) ? n : -1;
}

static long bio_ctrl(BIO *b, int cmd, long num, void *ptr)
{
    (void)b;
    (void)num;
    (void)ptr;
    return cmd == BIO_CTRL_FLUSH || cmd == BIO_CTRL_DUP ? 1 : 0;
}

static BIO_METHOD *method_new(void)
{
    BIO_METHOD *m = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "beamgate");
    if (m && BIO_meth_set_read(m, bio_read) && BIO_meth_set_write(m, bio_write) && BIO_meth_set_ctrl(m, bio_ctrl))
        return m;
    BIO_meth_free(m);
    return NULL;
}

/* --- contexts ----------------------------------------------------------------------------------------------------- */

/* What OpenSSL has to say, or else `otherwise`. */
static const char *why(const char *otherwise)
{
    unsigned long first = ERR_peek_error();
    const char *text =
        ERR_SYSTEM_ERROR(first) ? strerror(ERR_GET_REASON(first)) : ERR_reason_error_string(ERR_peek_last_error());
    return text ? text : otherwise;
}

static int no_pass_phrase(char *dst, int size, int writing, void *ctx)
{
    (void)dst;
    (void)size;
    (void)writing;
    (void)ctx;
    return -1;
}

/* A client that offers none of ours is told so (RFC 7301); one that offers nothing speaks HTTP/1.1. */
static int choose_alpn(SSL *ssl, const unsigned char **out, unsigned char *out_len, const unsigned char *in,
                       unsigned in_len, void *ctx)
{
    const struct tls_options *o = ctx;
    const char *ours = o->http2 ? "\x02h2\x08http/1.1\x08http/1.0" : "\x08http/1.1\x08http/1.0";
    unsigned char *chosen;
    (void)ssl;
    if (SSL_select_next_proto(&chosen, out_len, (const unsigned char *)ours, (unsigned)strlen(ours), in, in_len) !=
        OPENSSL_NPN_NEGOTIATED)
        return SSL_TLSEXT_ERR_ALERT_FATAL;
    *out = chosen;
    return SSL_TLSEXT_ERR_OK;
}

static bool use_chain(struct tls_context *t, BIO *pem)
{
    SSL_CTX *ctx = t->ctx;
    char *text = NULL;
    const long len = BIO_get_mem_data(pem, &text);
    size_t count = 1;
    X509 *x = PEM_read_bio_X509_AUX(pem, NULL, no_pass_phrase, NULL);
    bool good = x && SSL_CTX_use_certificate(ctx, x) == 1;
    X509_free(x);
    while (good && (x = PEM_read_bio_X509(pem, NULL, no_pass_phrase, NULL)) != NULL) {
        good = SSL_CTX_add1_chain_cert(ctx, x) == 1;
        X509_free(x);
        count++;
    }
    t->unread = good ? pem_form_unread(slice_make(text, (size_t)len), count) : NULL;
    return good && ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE; /* That is how the text ends. */
}

static bool is_key_of_issuer(const struct tls_context *t, const EVP_PKEY *key)
{
    STACK_OF(X509) *chain = NULL;
    SSL_CTX_get0_chain_certs(t->ctx, &chain);
    for (int i = 0; i < sk_X509_num(chain); i++)
        if (X509_check_private_key(sk_X509_value(chain, i), key) == 1)
            return true;
    return false;
}

/* Returns NULL if the text is no key, or that of the certificate. */
static const char *mismatch(const struct tls_context *t, struct slice text)
{
    BIO *pem = BIO_new_mem_buf(text.ptr, (int)text.len);
    EVP_PKEY *key = pem ? PEM_read_bio_PrivateKey(pem, NULL, no_pass_phrase, NULL) : NULL;
    X509 *leaf = SSL_CTX_get0_certificate(t->ctx);
    const char *problem = NULL;
    if (key && is_key_of_issuer(t, key))
        problem = "the certificate's chain is in the wrong order; put this key's certificate first, then its issuers";
    else if (key && (!leaf || X509_check_private_key(leaf, key) != 1))
        problem = "key values mismatch; give the key for which the certificate was issued";
    EVP_PKEY_free(key);
    BIO_free(pem);
    return problem;
}

static bool use_key(struct tls_context *t, BIO *pem)
{
    EVP_PKEY *key = PEM_read_bio_PrivateKey(pem, NULL, no_pass_phrase, NULL);
    /* A key of another type would make OpenSSL turn away from the chain, which mismatch() still needs. */
    X509 *leaf = SSL_CTX_get0_certificate(t->ctx);
    bool fits = key && leaf && X509_check_private_key(leaf, key) == 1;
    bool good = fits && SSL_CTX_use_PrivateKey(t->ctx, key) == 1 && SSL_CTX_check_private_key(t->ctx) == 1;
    EVP_PKEY_free(key);
    return good;
}

/* A ticket resumes a session only under the authorities that have let its client in. */
static bool bind_tickets(struct tls_context *t, BIO *authorities)
{
    char *text = NULL;
    long len = BIO_get_mem_data(authorities, &text);
    return EVP_Digest(text, (size_t)len, t->ca_digest, NULL, EVP_sha256(), NULL) == 1 &&
           SSL_CTX_set_session_id_context(t->ctx, t->ca_digest, sizeof(t->ca_digest)) == 1;
}

static bool use_authorities(struct tls_context *t, BIO *pem)
{
    SSL_CTX *ctx = t->ctx;
    bool good = bind_tickets(t, pem), any = false;
    STACK_OF(X509_INFO) *all = PEM_X509_INFO_read_bio(pem, NULL, no_pass_phrase, NULL);
    X509_STORE *store = SSL_CTX_get_cert_store(ctx);
    for (int i = 0; good && i < sk_X509_INFO_num(all); i++) {
        const X509_INFO *each = sk_X509_INFO_value(all, i);
        any = any || each->x509;
        if (each->x509)
            good = X509_STORE_add_cert(store, each->x509) == 1 && SSL_CTX_add_client_CA(ctx, each->x509) == 1;
        if (each->crl && good)
            good = X509_STORE_add_crl(store, each->crl) == 1;
    }
    sk_X509_INFO_pop_free(all, X509_INFO_free);
    return good && any;
}

static const char *explain(const struct tls_context *t, struct slice text, enum pem_wanted wanted)
{
    const char *of_openssl = why("not usable");
    const char *problem = wanted == PEM_KEY && text.len ? mismatch(t, text) : NULL;
    problem = problem ? problem : pem_form_problem(text, wanted);
    return problem ? problem : of_openssl;
}

/* OpenSSL is given no path, so that a worker can use the files that are in force (struct file_set). */
static int load(struct tls_context *t, const char *what, const char *path, bool (*use)(struct tls_context *t, BIO *pem),
                struct err *e)
{
    struct buf text = {0};
    struct err reason;
    int rc = t->reads_disk ? file_read_disk(path, PEM_BYTES_MAX, &text, NULL, &reason)
                           : file_read(path, PEM_BYTES_MAX, &text, NULL, &reason);
    BIO *pem = rc == BG_OK ? BIO_new_mem_buf(text.data, (int)text.len) : NULL;
    if (!pem || !use(t, pem))
        rc = err_set(e, BG_EINVAL, 0, "%s %s: %s", what, path,
                     rc == BG_OK ? explain(t, buf_slice(&text), use == use_key ? PEM_KEY : PEM_CERTIFICATE)
                                 : reason.text);
    ERR_clear_error();
    BIO_free(pem);
    file_wipe(&text);
    return rc;
}

static int note_own_pair(struct tls_context *t, struct err *e)
{
    STACK_OF(X509) *chain = NULL;
    X509 *leaf = SSL_CTX_get0_certificate(t->ctx);
    SSL_CTX_get0_chain_certs(t->ctx, &chain);
    t->pairs = tls_pair_new(leaf, chain, SSL_CTX_get0_privatekey(t->ctx), t->o.certificate);
    if (!t->pairs)
        return err_set(e, BG_ENOMEM, 0, "no memory for TLS");
    t->has_own = true;
    t->pairs->is_incumbent = t->o.is_incumbent;
    t->pairs->is_trusted = t->o.prefers_trusted && tls_chain_is_trusted(leaf, chain);
    return BG_OK;
}

/* A managed file is only a copy, which the running gateway repairs. */
static int load_certificate(struct tls_context *t, struct err *e)
{
    const struct tls_options *o = &t->o;
    if (!o->certificate)
        return BG_OK;
    int rc = load(t, "certificate", o->certificate, use_chain, e);
    if (rc == BG_OK)
        rc = load(t, "key", o->key, use_key, e);
    if (rc == BG_OK)
        return note_own_pair(t, e);
    return o->is_managed ? BG_OK : rc;
}

static int load_ca(struct tls_context *t, struct err *e)
{
    const struct tls_options *o = &t->o;
    SSL_CTX *ctx = t->ctx;
    if (!o->ca)
        return BG_OK;
    if (load(t, "CA file", o->ca, use_authorities, e) != BG_OK)
        return BG_EINVAL;
    SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER | (o->peer_optional ? 0 : SSL_VERIFY_FAIL_IF_NO_PEER_CERT), NULL);
    SSL_CTX_set_verify_depth(ctx, CHAIN_DEPTH);
    return BG_OK;
}

/* Tickets are the only way to resume: they cost us no memory. One is enough, since a client resumes one connection.
 * Only the ports for clients filter their groups: a node may be configured with any. */
static bool set_policy(const struct tls_options *o, SSL_CTX *ctx)
{
    static const unsigned char id[] = "beamgate";
    SSL_CTX_set_options(ctx, SSL_OP_NO_COMPRESSION | SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
    SSL_CTX_set_options(ctx, o->may_renegotiate ? SSL_OP_ALLOW_CLIENT_RENEGOTIATION : SSL_OP_NO_RENEGOTIATION);
    SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_timeout(ctx, TICKET_LIFE_S);
    SSL_CTX_set_default_passwd_cb(ctx, no_pass_phrase);
    return SSL_CTX_set_min_proto_version(ctx, o->min_version == TLS_1_3 ? TLS1_3_VERSION : TLS1_2_VERSION) == 1 &&
           SSL_CTX_set_cipher_list(ctx, ciphers_1_2) == 1 && SSL_CTX_set_num_tickets(ctx, 1) == 1 &&
           SSL_CTX_set_session_id_context(ctx, id, sizeof(id) - 1) == 1 &&
           (!o->http || tls_refuse_finite_field_groups(ctx));
}

static struct tls_choice choose(const struct tls_context *port, struct slice host)
{
    struct tls_choice choice = {.host = host};
    for (const struct tls_context *t = port; t; t = t->alternative)
        tls_choice_consider(&choice, t->pairs);
    return choice;
}

/* An operator has chosen which certificate comes first, but a managed one may be a staging server's. */
static struct tls_choice choose_without_name(const struct tls_context *port)
{
    const struct tls_context *t = port;
    while (!t->pairs && t->alternative)
        t = t->alternative;
    if (!t->pairs)
        return (struct tls_choice){0};
    const struct tls_choice choice = choose(port, slice_str(t->pairs->first_name));
    bool may_replace_first = choice.best && port->o.is_managed;
    return choice.best == t->pairs || may_replace_first ? choice : (struct tls_choice){.best = t->pairs};
}

static bool offer(SSL *ssl, const struct tls_pair *pair)
{
    return !pair || SSL_use_cert_and_key(ssl, pair->leaf, pair->key, pair->chain, 1) == 1;
}

static int choose_certificate(SSL *ssl, int *alert, void *ctx)
{
    const struct tls_context *port = ctx;
    struct tls_choice choice = choose(port, slice_optional(SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name)));
    int answer = choice.best ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_NOACK;
    if (!choice.best)
        choice = choose_without_name(port);
    SSL_certs_clear(ssl);
    if (offer(ssl, tls_choice_second(&choice)) && offer(ssl, choice.best))
        return answer;
    *alert = SSL_AD_INTERNAL_ERROR;
    return SSL_TLSEXT_ERR_ALERT_FATAL;
}

static void set_callbacks(struct tls_context *t)
{
    bool has_stored = t->pairs && (t->pairs->next || !t->has_own);
    if (t->o.http)
        SSL_CTX_set_alpn_select_cb(t->ctx, choose_alpn, &t->o);
    if (t->alternative || has_stored) {
        SSL_CTX_set_tlsext_servername_callback(t->ctx, choose_certificate);
        SSL_CTX_set_tlsext_servername_arg(t->ctx, t);
    }
}

static int read_files(struct tls_context *t, struct err *e)
{
    int rc;
    ERR_clear_error();
    t->ctx = SSL_CTX_new(TLS_method());
    if (!t->ctx || !set_policy(&t->o, t->ctx))
        rc = err_set(e, BG_ENOMEM, 0, "TLS cannot be set up: %s", why("no memory"));
    else if ((rc = load_certificate(t, e)) == BG_OK)
        rc = load_ca(t, e);
    ERR_clear_error();
    return rc;
}

struct tls_context *tls_context_new(const struct tls_options *o, struct err *e)
{
    struct tls_context *t = calloc(1, sizeof(*t));
    if (t)
        t->method = method_new();
    if (!t || !t->method) {
        free(t);
        err_set(e, BG_ENOMEM, 0, "no memory for TLS");
        return NULL;
    }
    t->o = *o;
    if (read_files(t, e) != BG_OK) {
        tls_context_free(t);
        return NULL;
    }
    set_callbacks(t);
    t->tickets_since_s = time(NULL);
    return t;
}

void tls_context_free(struct tls_context *t)
{
    if (!t)
        return;
    SSL_CTX_free(t->ctx); /* Its sessions hold on to it. */
    BIO_meth_free(t->method);
    tls_pairs_free(t->pairs);
    free(t);
}

/* This and the next fail only without memory, where going on would trust the wrong peers. */
static void copy_certificate(const struct tls_context *from, const struct tls_context *to)
{
    X509 *x = SSL_CTX_get0_certificate(from->ctx);
    EVP_PKEY *key = SSL_CTX_get0_privatekey(from->ctx);
    STACK_OF(X509) *chain = NULL;
    SSL_CTX_get0_chain_certs(from->ctx, &chain);
    if (x && key)
        assert_always(SSL_CTX_use_cert_and_key(to->ctx, x, key, chain, 1) == 1);
}

static void copy_ca(const struct tls_context *from, const struct tls_context *to)
{
    STACK_OF(X509_NAME) *names = SSL_dup_CA_list(SSL_CTX_get_client_CA_list(from->ctx));
    assert_always(names && SSL_CTX_set_session_id_context(to->ctx, from->ca_digest, sizeof(from->ca_digest)) == 1);
    SSL_CTX_set_client_CA_list(to->ctx, names);
    SSL_CTX_set1_cert_store(to->ctx, SSL_CTX_get_cert_store(from->ctx));
    SSL_CTX_set_verify(to->ctx, SSL_CTX_get_verify_mode(from->ctx), NULL);
    SSL_CTX_set_verify_depth(to->ctx, CHAIN_DEPTH);
}

static void swap_pairs(struct tls_context *t, struct tls_context *next)
{
    struct tls_pair *old = t->pairs;
    t->pairs = next->pairs;
    t->has_own = next->has_own;
    next->pairs = old;
}

void tls_context_replace(struct tls_context *t, struct tls_context *next)
{
    uint8_t keys[TLS_TICKET_KEYS_BYTES];
    SSL_CTX *old = t->ctx;
    if (next->o.certificate)
        swap_pairs(t, next);
    else
        copy_certificate(t, next);
    if (next->o.ca)
        memcpy(t->ca_digest, next->ca_digest, sizeof(t->ca_digest));
    else if (t->o.ca)
        copy_ca(t, next);
    if (SSL_CTX_get_tlsext_ticket_keys(old, keys, sizeof(keys)) == 1)
        SSL_CTX_set_tlsext_ticket_keys(next->ctx, keys, sizeof(keys));
    OPENSSL_cleanse(keys, sizeof(keys));
    t->ctx = next->ctx;
    next->ctx = old;
    tls_context_free(next);
    set_callbacks(t);
}

void tls_context_add_alternative(struct tls_context *t, struct tls_context *other)
{
    struct tls_context *last = t;
    while (last->alternative)
        last = last->alternative;
    last->alternative = other;
    set_callbacks(t);
}

static const struct tls_pair *find_same(const struct tls_context *port, const X509 *leaf)
{
    for (const struct tls_context *t = port; t; t = t->alternative)
        for (const struct tls_pair *pair = t->pairs; pair; pair = pair->next)
            if (X509_cmp(pair->leaf, leaf) == 0)
                return pair;
    return NULL;
}

static bool improves(const struct tls_context *t, const struct tls_pair *pair, char *const *hosts, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        if (tls_pair_improves_on(pair, t->pairs, slice_str(hosts[i])))
            return true;
    return false;
}

/* Reading the roots takes time, so that is done only for a pair that would be of use if it were trusted. */
static bool is_worth_keeping(const struct tls_context *t, struct tls_pair *pair, char *const *hosts, uint32_t count)
{
    pair->is_trusted = true;
    if (find_same(t, pair->leaf) || !improves(t, pair, hosts, count))
        return false;
    pair->is_trusted = t->o.prefers_trusted && tls_chain_is_trusted(pair->leaf, pair->chain);
    return improves(t, pair, hosts, count);
}

void tls_context_add_stored(struct tls_context *t, const char *path, char *const *hosts, uint32_t hosts_count)
{
    struct tls_context stored = {.o = {.certificate = path, .key = path}, .reads_disk = true};
    struct tls_pair **end = &t->pairs;
    while (*end)
        end = &(*end)->next;
    if (read_files(&stored, NULL) == BG_OK && is_worth_keeping(t, stored.pairs, hosts, hosts_count))
        *end = stored.pairs;
    else
        tls_pairs_free(stored.pairs);
    SSL_CTX_free(stored.ctx);
    set_callbacks(t);
}

struct tls_shown tls_context_shows(const struct tls_context *port, struct slice host)
{
    const struct tls_pair *best = choose(port, host).best;
    return best ? (struct tls_shown){best->file, best->validity, tls_pair_standing(best, host)} : (struct tls_shown){0};
}

struct own_pair {
    const struct tls_context *port;
    const struct tls_pair *pair;
};

static bool is_offered(const void *ctx, struct slice name)
{
    const struct own_pair *own = ctx;
    const struct tls_choice choice = choose(own->port, name);
    bool is_for_rsa_clients =
        tls_choice_second(&choice) == own->pair && tls_pair_standing(own->pair, name) != TLS_UNUSABLE;
    return !choice.best || choice.best == own->pair || is_for_rsa_clients;
}

bool tls_context_is_superseded(const struct tls_context *port, const struct tls_context *t)
{
    return t->has_own && !tls_pair_any_name(t->pairs, is_offered, &(struct own_pair){port, t->pairs});
}

static bool is_self_signed(X509 *x)
{
    return x && (X509_get_extension_flags(x) & EXFLAG_SS);
}

/* A root in the file does not count, since peers use their own copy. */
struct tls_validity tls_context_validity(const struct tls_context *t)
{
    struct tls_validity first = tls_validity_of(SSL_CTX_get0_certificate(t->ctx), false);
    STACK_OF(X509) *chain = NULL;
    SSL_CTX_get0_chain_certs(t->ctx, &chain);
    for (int i = 0; i < sk_X509_num(chain); i++) {
        X509 *x = sk_X509_value(chain, i);
        const struct tls_validity each = tls_validity_of(x, true);
        bool hides_expired_leaf = !first.is_of_intermediate && first.expires_s < time(NULL);
        if (each.expires_s < first.expires_s && !is_self_signed(x) && !hides_expired_leaf)
            first = each;
    }
    return first;
}

bool tls_context_covers(const struct tls_context *t, struct slice host)
{
    char text[TLS_HOST_BYTES];
    X509 *x = SSL_CTX_get0_certificate(t->ctx);
    struct ip_address unused;
    if (x && ip_parse(host, &unused) == BG_OK)
        return X509_check_ip_asc(x, slice_cstr(host, text, sizeof(text)), 0) == 1;
    for (const struct tls_pair *pair = t->pairs; pair; pair = pair->next)
        if (tls_pair_has_host(pair, host))
            return true;
    return false;
}

struct slice tls_context_first_name(const struct tls_context *t)
{
    return slice_str(t->pairs ? t->pairs->first_name : "");
}

bool tls_context_is_self_signed(const struct tls_context *t)
{
    return is_self_signed(SSL_CTX_get0_certificate(t->ctx));
}

bool tls_context_is_current(const struct tls_context *t)
{
    const struct tls_validity v = tls_validity_of(SSL_CTX_get0_certificate(t->ctx), false);
    int64_t now = time(NULL);
    return v.expires_s - v.lifetime_s <= now && now <= v.expires_s;
}

const char *tls_context_unread(const struct tls_context *t)
{
    return t->unread;
}

bool tls_context_has_intermediate(const struct tls_context *t)
{
    STACK_OF(X509) *chain = NULL;
    SSL_CTX_get0_chain_certs(t->ctx, &chain);
    for (int i = 0; i < sk_X509_num(chain); i++)
        if (!is_self_signed(sk_X509_value(chain, i)))
            return true;
    return false;
}

void tls_context_set_ticket_keys(struct tls_context *t, const uint8_t keys[TLS_TICKET_KEYS_BYTES])
{
    uint8_t copy[TLS_TICKET_KEYS_BYTES];
    memcpy(copy, keys, sizeof(copy));
    SSL_CTX_set_tlsext_ticket_keys(t->ctx, copy, sizeof(copy));
    OPENSSL_cleanse(copy, sizeof(copy));
    t->tickets_since_s = time(NULL);
}

void tls_context_renew_ticket_keys(struct tls_context *t)
{
    uint8_t keys[TLS_TICKET_KEYS_BYTES];
    random_bytes(keys, sizeof(keys));
    tls_context_set_ticket_keys(t, keys);
    OPENSSL_cleanse(keys, sizeof(keys));
}

/* Who gets hold of a ticket key reads what was sent under its tickets: so no key is old. Clients with older tickets do
 * a whole handshake. */
static void renew_old_ticket_keys(struct tls_context *t)
{
    int64_t now = time(NULL);
    if (now - t->tickets_since_s >= TLS_TICKET_KEYS_S || now < t->tickets_since_s)
        tls_context_renew_ticket_keys(t);
}

/* --- sessions ----------------------------------------------------------------------------------------------------- */

/* A BEAM takes the address in a node's name for a DNS name, so that is how its certificate has it: as good as an IP
 * address to us. */
static int forgive_address(int ok, X509_STORE_CTX *store)
{
    if (ok || X509_STORE_CTX_get_error(store) != X509_V_ERR_IP_ADDRESS_MISMATCH)
        return ok;
    char *address = X509_VERIFY_PARAM_get1_ip_asc(X509_STORE_CTX_get0_param(store));
    ok = address && X509_check_host(X509_STORE_CTX_get0_cert(store), address, 0, 0, NULL) == 1;
    OPENSSL_free(address);
    if (ok)
        X509_STORE_CTX_set_error(store, X509_V_OK);
    return ok;
}

/* An IP address is no name: it is not sent as SNI (RFC 6066), and compared with the certificate's IP addresses. */
static bool expect(SSL *ssl, const char *name)
{
    X509_VERIFY_PARAM *param = SSL_get0_param(ssl);
    if (X509_VERIFY_PARAM_set1_ip_asc(param, name) == 1) {
        SSL_set_verify(ssl, SSL_get_verify_mode(ssl), forgive_address);
        return true;
    }
    X509_VERIFY_PARAM_set_hostflags(param, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    return SSL_set_tlsext_host_name(ssl, name) == 1 && X509_VERIFY_PARAM_set1_host(param, name, 0) == 1;
}

static bool session_start(struct tls_session *s, struct tls_context *t, enum tls_side side, const char *name)
{
    BIO *bio = BIO_new(t->method);
    if (!bio)
        return false;
    BIO_set_data(bio, s);
    BIO_set_init(bio, 1);
    SSL_set_bio(s->ssl, bio, bio);
    if (side == TLS_ACCEPTING) {
        s->serves_http = t->o.http;
        SSL_set_accept_state(s->ssl);
        return true;
    }
    SSL_set_connect_state(s->ssl);
    return !name || expect(s->ssl, name);
}

struct tls_session *tls_session_new(struct tls_context *t, enum tls_side side, const char *name)
{
    struct tls_session *s = calloc(1, sizeof(*s));
    if (!s)
        return NULL;
    renew_old_ticket_keys(t);
    ERR_clear_error();
    s->ssl = SSL_new(t->ctx);
    if (s->ssl && session_start(s, t, side, name))
        return s;
    ERR_clear_error();
    tls_session_free(s);
    return NULL;
}

void tls_session_free(struct tls_session *s)
{
    if (!s)
        return;
    SSL_free(s->ssl);
    free(s);
}

/* Clearing costs as much as a small record does, even when the queue is empty. */
static void clear_errors(void)
{
    if (ERR_peek_error())
        ERR_clear_error();
}

static void enter(struct tls_session *s, struct slice *in, struct buf *out)
{
    s->in = in;
    s->out = out;
    clear_errors();
}

static void leave(struct tls_session *s)
{
    s->in = NULL;
    s->out = NULL;
    clear_errors();
}

/* A refused certificate is told by its own reason, everything else by OpenSSL's. */
static int broken(struct tls_session *s, struct err *e)
{
    long verdict = SSL_get_verify_result(s->ssl);
    s->broken = true;
    if (verdict != X509_V_OK && SSL_get_verify_mode(s->ssl) != SSL_VERIFY_NONE)
        return err_set(e, BG_EINVAL, 0, "certificate of the peer: %s", X509_verify_cert_error_string(verdict));
    return err_set(e, BG_EINVAL, 0, "TLS: %s", why("broken off"));
}

/* OpenSSL recognises such a request, and sends no alert. */
static void answer_plain_http(const struct tls_session *s, struct buf *out)
{
    if (s->serves_http && ERR_GET_REASON(ERR_peek_error()) == SSL_R_HTTP_REQUEST)
        buf_puts(out, "HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\ncontent-length: 31\r\n"
                      "connection: close\r\n\r\nThis port speaks only https://\n");
}

int tls_handshake(struct tls_session *s, struct slice *in, struct buf *out, struct err *e)
{
    if (s->broken)
        return err_set(e, BG_EINVAL, 0, "TLS: broken");
    enter(s, in, out);
    int n = SSL_do_handshake(s->ssl), rc = BG_OK;
    if (n != 1)
        rc = SSL_get_error(s->ssl, n) == SSL_ERROR_WANT_READ ? BG_EMORE : broken(s, e);
    if (s->broken)
        answer_plain_http(s, out);
    leave(s);
    return rc;
}

long tls_read(struct tls_session *s, struct slice *in, struct buf *out, void *dst, size_t size, struct err *e)
{
    size_t got = 0;
    if (s->broken)
        return err_set(e, BG_EINVAL, 0, "TLS: broken");
    enter(s, in, out);
    long rc = 0;
    if (SSL_read_ex(s->ssl, dst, size, &got) == 1) {
        rc = (long)got;
    } else {
        int kind = SSL_get_error(s->ssl, 0);
        if (kind == SSL_ERROR_ZERO_RETURN)
            rc = BG_EGONE;
        else if (kind != SSL_ERROR_WANT_READ)
            rc = broken(s, e);
    }
    leave(s);
    return rc;
}

bool tls_is_renegotiating(const struct tls_session *s)
{
    return !s->broken && SSL_version(s->ssl) == TLS1_2_VERSION && SSL_in_init(s->ssl);
}

int tls_write(struct tls_session *s, struct slice plain, struct buf *out)
{
    size_t done = 0;
    if (plain.len == 0)
        return BG_OK;
    if (s->broken)
        return BG_ENOMEM;
    enter(s, NULL, out);
    bool wrote = SSL_write_ex(s->ssl, plain.ptr, plain.len, &done) == 1 && done == plain.len;
    s->broken = !wrote;
    leave(s);
    return wrote ? BG_OK : BG_ENOMEM;
}

void tls_close(struct tls_session *s, struct buf *out)
{
    if (s->broken || !SSL_is_init_finished(s->ssl))
        return;
    enter(s, NULL, out);
    SSL_shutdown(s->ssl);
    leave(s);
}

int tls_peer_certificate(const struct tls_session *s, struct buf *out)
{
    const X509 *x = SSL_get0_peer_certificate(s->ssl);
    if (!x)
        return BG_OK;
    int len = i2d_X509(x, NULL);
    uint8_t *dst = len > 0 ? buf_reserve(out, (size_t)len) : NULL;
    if (!dst || i2d_X509(x, &dst) != len)
        return BG_ENOMEM;
    out->len += (size_t)len;
    return BG_OK;
}

enum tls_standing tls_peer_standing(const struct tls_session *s, struct slice host, const struct tls_context *known)
{
    STACK_OF(X509) *chain = SSL_get_peer_cert_chain(s->ssl); /* For a client it begins with the leaf. */
    X509 *leaf = sk_X509_value(chain, 0);
    const struct tls_pair *same = leaf ? find_same(known, leaf) : NULL;
    if (same)
        return tls_pair_standing(same, host);
    struct tls_pair *shown = leaf ? tls_pair_new(leaf, NULL, NULL, "") : NULL;
    enum tls_standing standing = shown ? tls_pair_standing(shown, host) : TLS_UNUSABLE;
    tls_pairs_free(shown);
    return standing != TLS_UNUSABLE && tls_chain_is_trusted(leaf, chain) ? TLS_TRUSTED : standing;
}

const char *tls_version(const struct tls_session *s)
{
    return SSL_get_version(s->ssl);
}

const char *tls_cipher(const struct tls_session *s)
{
    return SSL_get_cipher_name(s->ssl);
}
