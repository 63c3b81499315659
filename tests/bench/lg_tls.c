/* lg_tls.c: TLS for the load generator's connections. It is for measuring only, and verifies no certificate. */
#include <errno.h>
#include <fcntl.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/time.h>

#include "loadgen.h"

enum { RECORD_MAX = 16 * 1024 };

static SSL_CTX *context(void)
{
    static SSL_CTX *ctx;
    if (ctx)
        return ctx;
    ctx = SSL_CTX_new(TLS_client_method());
    if (!ctx || signal(SIGPIPE, SIG_IGN) == SIG_ERR)
        return NULL;
    SSL_CTX_set_mode(ctx, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_read_ahead(ctx, 1);
    return ctx;
}

bool conn_shake(struct conn *c)
{
    static const struct timeval patience = {.tv_sec = 10};
    SSL_CTX *ctx = context();
    c->ssl = ctx ? SSL_new(ctx) : NULL;
    return c->ssl && setsockopt(c->fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience)) == 0 &&
           fcntl(c->fd, F_SETFL, 0) == 0 && SSL_set_fd(c->ssl, c->fd) == 1 && SSL_connect(c->ssl) == 1 &&
           fcntl(c->fd, F_SETFL, O_NONBLOCK) == 0;
}

static ssize_t failed(const struct conn *c)
{
    int why = SSL_get_error(c->ssl, 0);
    errno = why == SSL_ERROR_WANT_READ || why == SSL_ERROR_WANT_WRITE ? EAGAIN : ECONNRESET;
    return -1;
}

ssize_t conn_send(struct conn *c, const void *p, size_t n)
{
    size_t done = 0;
    if (!c->ssl)
        return send(c->fd, p, n, MSG_NOSIGNAL);
    return SSL_write_ex(c->ssl, p, n, &done) == 1 ? (ssize_t)done : failed(c);
}

/* epoll knows nothing of what OpenSSL has read ahead, so that is taken too. */
ssize_t conn_recv(struct conn *c, void *p, size_t n)
{
    size_t have = 0, got = 0;
    if (!c->ssl)
        return recv(c->fd, p, n, 0);
    while (SSL_read_ex(c->ssl, (char *)p + have, n - have, &got) == 1) {
        have += got;
        if (!SSL_has_pending(c->ssl) || n - have < RECORD_MAX)
            break;
    }
    return have ? (ssize_t)have : failed(c);
}

void conn_forget_tls(struct conn *c)
{
    SSL_free(c->ssl);
    c->ssl = NULL;
}
