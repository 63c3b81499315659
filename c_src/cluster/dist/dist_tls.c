/*
 * dist_tls.c: see dist_tls.h. The distribution's own handshake begins at once, and waits in the link's output until
 * that of TLS is done. So nobody above knows of two handshakes, and one deadline holds for both.
 *
 * As in OTP, the side that connects checks that the certificate is for the host in the node's name, and the side that
 * accepts checks that a trusted authority has signed the caller's. Whether the caller may use its name is up to the
 * cookie.
 *
 * Invariants: nothing is encrypted before the peer's certificate has been accepted; a peer that does not read can make
 * us keep OWED_MAX bytes at most.
 */
#include "dist_tls.h"

#include <stdlib.h>

enum {
    PIECE = 256 * 1024, /* encrypted at once: the most that is held twice */
    OWED_MAX = 64 * 1024
};

struct dist_tls {
    struct tls_session *session;
    bool shaken;
    bool closed;
    bool has_ended; /* by the peer's close_notify */
    struct buf owed; /* what TLS itself has to say */
    char reason[TLS_REASON_MAX];
};

struct dist_tls *dist_tls_new(struct tls_context *context, enum tls_side side, const char *host)
{
    struct dist_tls *t = calloc(1, sizeof(*t));
    if (!t)
        return NULL;
    buf_init(&t->owed, OWED_MAX);
    t->session = tls_session_new(context, side, host);
    if (t->session)
        return t;
    free(t);
    return NULL;
}

void dist_tls_free(struct dist_tls *t)
{
    if (!t)
        return;
    tls_session_free(t->session);
    buf_fini(&t->owed);
    free(t);
}

static const char *keep_reason(struct dist_tls *t, const struct err *e)
{
    return slice_cstr(slice_str(e->text), t->reason, sizeof(t->reason));
}

bool dist_tls_shake(struct dist_tls *t, struct slice *in, const char **why)
{
    struct err e = {0};
    int rc = t->shaken ? BG_OK : tls_handshake(t->session, in, &t->owed, &e);
    if (rc != BG_OK && rc != BG_EMORE)
        *why = keep_reason(t, &e);
    t->shaken = rc == BG_OK;
    return t->shaken;
}

size_t dist_tls_read(struct dist_tls *t, struct slice *in, uint8_t *dst, size_t size, const char **why)
{
    struct err e = {0};
    long n = tls_read(t->session, in, &t->owed, dst, size, &e);
    if (n == BG_EGONE)
        t->has_ended = true;
    else if (n < 0)
        *why = keep_reason(t, &e);
    return n > 0 ? (size_t)n : 0;
}

size_t dist_tls_write(struct dist_tls *t, struct slice plain, struct buf *sealed, const char **why)
{
    bool must_wait = !t->shaken || tls_is_renegotiating(t->session);
    struct slice piece = slice_make(plain.ptr, must_wait ? 0 : plain.len < PIECE ? plain.len : PIECE);
    if (!buf_ok(&t->owed))
        *why = "peer does not read what TLS owes it";
    buf_reset(sealed);
    buf_add_slice(sealed, buf_slice(&t->owed));
    buf_fini(&t->owed);
    if (piece.len == 0 || tls_write(t->session, piece, sealed) == BG_OK)
        return piece.len;
    *why = "cannot encrypt: out of memory, or broken before";
    buf_reset(sealed);
    return 0;
}

bool dist_tls_has_ended(const struct dist_tls *t)
{
    return t->has_ended;
}

bool dist_tls_owes(const struct dist_tls *t)
{
    return t->owed.len || !buf_ok(&t->owed);
}

bool dist_tls_goodbye(struct dist_tls *t)
{
    if (t->closed)
        return false;
    t->closed = true;
    tls_close(t->session, &t->owed);
    return t->owed.len > 0;
}

bool dist_tls_to_blame(const struct dist_tls *t)
{
    return t && (!t->shaken || t->reason[0]);
}

const char *dist_tls_version(const struct dist_tls *t)
{
    return t ? tls_version(t->session) : "no";
}
