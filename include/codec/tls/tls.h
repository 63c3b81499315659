/*
 * tls.h: TLS as a codec: bytes of the peer in, plaintext out, and the other way round. Who moves the bytes is the
 * caller's affair, so the clients' sockets and the links to nodes use the same code. The only file that knows OpenSSL's
 * SSL.
 *
 * A tls_context is made of files (certificate, key, CA) and may be loaded again while sessions run: those go on with
 * what they began with. A tls_session is one connection.
 */
#ifndef BEAMGATE_TLS_H
#define BEAMGATE_TLS_H

#include "base/buf.h"

struct tls_context;
struct tls_session;

enum tls_side { TLS_ACCEPTING, TLS_CONNECTING };
enum tls_version { TLS_1_2, TLS_1_3 };

/* Paths of PEM files. Texts are borrowed for as long as the context lives. */
struct tls_options {
    const char *certificate; /* the certificate, then those of its chain; NULL: none (only for connecting) */
    const char *key;         /* without a pass phrase */
    const char *ca;          /* who may sign the peer's certificate; NULL: the peer's is not looked at */
    bool peer_optional;      /* accepting, with ca: a peer without certificate comes in all the same */
    enum tls_version min_version;
    bool http;            /* ALPN: http/1.1 or nothing */
    bool http2;           /* with http: h2 is preferred */
    bool may_renegotiate; /* whether the peer may repeat the handshake of TLS 1.2, as nodes do */
    bool is_managed;      /* whether the gateway writes the certificate itself; handshakes fail until it is usable */
    bool prefers_trusted; /* whether a certificate that leads to a root of the system comes before others */
    bool is_incumbent;    /* whether the certificate gives way only to a trusted one, for as long as it is valid */
};

enum {
    TLS_RECORD_MAX = 16 * 1024, /* bytes of plaintext in one record */
    TLS_REASON_MAX = 192
};

/* Reads the files, in any thread. NULL with a text for the operator. */
struct tls_context *tls_context_new(const struct tls_options *o, struct err *e) MUST_CHECK;
/* Its sessions must be gone. NULL is allowed. */
void tls_context_free(struct tls_context *t);
/* Sessions that begin from now on use what `next` has read, with the same options. If `next` was made without
 * a certificate or without a CA, t keeps its own. It frees `next`. Session tickets stay valid unless the CA file has
 * changed. */
void tls_context_replace(struct tls_context *t, struct tls_context *next);
/* A client of t that asks for a name (SNI) gets the best certificate for it (W-2801), else t's own. `other` differs
 * only in certificate and key, and lives as long as t. */
void tls_context_add_alternative(struct tls_context *t, struct tls_context *other);
/* Gives t the certificate and key of a file on disk, if they serve one of the hosts better or longer than what t has.
 * They go with t's own certificate when that is replaced. A file that is no good is passed over. */
void tls_context_add_stored(struct tls_context *t, const char *path, char *const *hosts, uint32_t hosts_count);
enum { TLS_TICKET_KEYS_BYTES = 80, TLS_TICKET_KEYS_S = 6 * 3600 };
/* Uses these keys for session tickets, for TLS_TICKET_KEYS_S. Contexts that have the same
 * keys resume each other's sessions. */
void tls_context_set_ticket_keys(struct tls_context *t, const uint8_t keys[TLS_TICKET_KEYS_BYTES]);
/* Uses random keys for session tickets, which makes all earlier tickets invalid. */
void tls_context_renew_ticket_keys(struct tls_context *t);

/* The validity of the certificate in the chain that ends first. */
struct tls_validity {
    int64_t expires_s; /* seconds since 1970; INT64_MAX without a certificate */
    int64_t lifetime_s;
    bool is_of_intermediate;
};
struct tls_validity tls_context_validity(const struct tls_context *t);
/* Tells whether one of its certificates is for this host name or IP address. */
bool tls_context_covers(const struct tls_context *t, struct slice host);
/* Returns the certificate's first DNS name that is no wildcard; it is empty if there is none. */
struct slice tls_context_first_name(const struct tls_context *t);
bool tls_context_is_self_signed(const struct tls_context *t);
/* Tells whether there is a certificate, and its own validity has begun and not ended. */
bool tls_context_is_current(const struct tls_context *t);
/* Tells whether its file has a further certificate that is no root. */
bool tls_context_has_intermediate(const struct tls_context *t);
/* Returns why a part of the certificate's file was passed over, as a constant, or NULL if none was. */
const char *tls_context_unread(const struct tls_context *t);

/* What a certificate is worth to the clients of a host, in rising order. Without prefers_trusted none is trusted. */
enum tls_standing { TLS_UNUSABLE, TLS_UNTRUSTED, TLS_TRUSTED };
struct tls_shown {
    const char *file; /* NULL if no certificate has the host; valid until the context is replaced */
    struct tls_validity validity;
    enum tls_standing standing;
};
/* Returns what a client of the host gets from a context and its alternatives. */
struct tls_shown tls_context_shows(const struct tls_context *port, struct slice host);
/* Tells whether t, which is the port or an alternative, has a certificate, and each of its names has a better one. */
bool tls_context_is_superseded(const struct tls_context *port, const struct tls_context *t);

/* A session before its handshake. Accepting: name is NULL. Connecting: name is whom the peer's certificate must be for
 * (a host name or an IP address; also told to it as SNI), NULL for anybody. NULL without memory. */
struct tls_session *tls_session_new(struct tls_context *t, enum tls_side side, const char *name) MUST_CHECK;
void tls_session_free(struct tls_session *s);

/* Goes on with the handshake: takes bytes of the peer off *in and appends what goes to it to out. BG_OK: done, what is
 * left of *in is for tls_read(); BG_EMORE: more bytes are needed; BG_EINVAL: it failed, *e says why, send out and
 * close. */
int tls_handshake(struct tls_session *s, struct slice *in, struct buf *out, struct err *e) MUST_CHECK;
/* Decrypts: takes bytes off *in, and returns how many bytes of plaintext it has put into dst (at most size). 0: all of
 * *in is used up, and more is needed. BG_EGONE: the peer will send nothing more (close_notify). BG_EINVAL: broken, *e
 * says why, send out and close. Answers that TLS itself owes go to out. */
long tls_read(struct tls_session *s, struct slice *in, struct buf *out, void *dst, size_t size,
              struct err *e) MUST_CHECK;
/* Tells whether a renegotiation is under way, during which tls_write() must wait for further calls of tls_read(). */
bool tls_is_renegotiating(const struct tls_session *s);
/* Encrypts all of plain into out. BG_OK, or BG_ENOMEM: nothing more can be sent. */
int tls_write(struct tls_session *s, struct slice plain, struct buf *out) MUST_CHECK;
/* Tells the peer that nothing more follows (close_notify). */
void tls_close(struct tls_session *s, struct buf *out);
/* After the handshake: appends the peer's certificate as DER, if it has shown one. BG_OK or BG_ENOMEM. */
int tls_peer_certificate(const struct tls_session *s, struct buf *out) MUST_CHECK;
/* Connecting: returns what the certificate that the peer has shown is worth. It may read the system's roots, unless
 * `known` or an alternative has the same certificate. */
enum tls_standing tls_peer_standing(const struct tls_session *s, struct slice host, const struct tls_context *known);
/* "TLSv1.3", and the name of the cipher suite, for logs; constants. */
const char *tls_version(const struct tls_session *s);
const char *tls_cipher(const struct tls_session *s);

#endif
