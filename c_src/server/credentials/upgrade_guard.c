/*
 * upgrade_guard.c: see upgrade_guard.h. The spare asks the running workers as a visitor would, by a handshake on the
 * gateway's own port. That works whatever their release and configuration are.
 */
#include "upgrade_guard.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#include "../served_hosts.h"
#include "../workers/worker.h"
#include "acme/acme_state.h"
#include "base/log.h"
#include "base/text.h"
#include "codec/text/host_name.h"
#include "system/system.h"

enum { TIMEOUT_S = 10 };

enum visit_end { VISIT_ANSWERED, VISIT_REFUSED, VISIT_TIMED_OUT };

struct visit {
    int fd;
    struct tls_session *session;
    struct buf out;
};

/* Returns the parent's socket for `listen`, or -1. */
static int listening_socket(const struct server *s)
{
    const struct worker_board *board = s->worker->board;
    for (const struct worker_socket *each = board->sockets; each < board->sockets + board->sockets_count; each++)
        if (each->port == s->config->listen.port && strcmp(each->address, s->config->listen.address) == 0)
            return each->fd;
    return -1;
}

/* A connection to the address for "any" goes to loopback. Returns -1 on failure. */
static int connect_to(int listening)
{
    const struct timeval timeout = {.tv_sec = TIMEOUT_S};
    struct sockaddr_storage at = {0};
    socklen_t len = sizeof(at);
    if (getsockname(listening, (struct sockaddr *)&at, &len) != 0)
        return -1;
    int fd = system_socket(at.ss_family, SOCK_STREAM, SOCKET_BLOCKING);
    if (fd < 0)
        return -1;
    if (setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)) == 0 &&
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) == 0 &&
        connect(fd, (struct sockaddr *)&at, len) == 0)
        return fd;
    close(fd);
    return -1;
}

static void flush(struct visit *v)
{
    (void)send(v->fd, v->out.data, v->out.len, MSG_NOSIGNAL); /* A failure shows at the next read. */
    buf_reset(&v->out);
}

static ssize_t receive(const struct visit *v, char *data, size_t size)
{
    ssize_t got = 0;
    do
        got = recv(v->fd, data, size, 0);
    while (got < 0 && errno == EINTR);
    return got;
}

static enum visit_end shake_hands(struct visit *v)
{
    char data[TLS_RECORD_MAX];
    struct slice in = SLICE_NONE;
    while (tls_handshake(v->session, &in, &v->out, NULL) == BG_EMORE) {
        flush(v);
        ssize_t got = receive(v, data, sizeof(data));
        if (got <= 0)
            return got < 0 && errno == EAGAIN ? VISIT_TIMED_OUT : VISIT_REFUSED;
        in = slice_make(data, (size_t)got);
    }
    return VISIT_ANSWERED;
}

/* A worker counts a client that leaves without a request as one that has rejected the certificate. */
static void take_leave(struct visit *v)
{
    char data[TLS_RECORD_MAX];
    if (tls_write(v->session, SLICE_LIT("HEAD /health HTTP/1.0\r\n\r\n"), &v->out) != BG_OK)
        return;
    flush(v);
    while (receive(v, data, sizeof(data)) > 0)
        continue;
}

static enum visit_end visit(const struct server *s, struct tls_context *client, const char *host,
                            enum tls_standing *standing)
{
    struct visit v = {.fd = connect_to(listening_socket(s)), .session = tls_session_new(client, TLS_CONNECTING, host)};
    enum visit_end end = VISIT_REFUSED;
    if (is_on(s->config->listen.proxy_protocol))
        buf_puts(&v.out, "PROXY UNKNOWN\r\n");
    if (v.fd >= 0 && v.session)
        end = shake_hands(&v);
    if (end == VISIT_ANSWERED) {
        *standing = tls_peer_standing(v.session, slice_str(host), s->listeners[0].tls);
        take_leave(&v);
    }
    buf_fini(&v.out);
    tls_session_free(v.session);
    if (v.fd >= 0)
        close(v.fd);
    return end;
}

static bool has_any_certificate(const struct server *s)
{
    for (uint32_t i = 0; i < s->config->acme.hosts_count; i++)
        if (tls_context_shows(s->listeners[0].tls, slice_str(s->config->acme.hosts[i])).standing != TLS_UNUSABLE)
            return true;
    return false;
}

/* The spare cannot know from where the running workers have their certificate. */
static const char *remedy(const struct server *s, struct slice name)
{
    const struct acme_settings *acme = &s->config->acme;
    if (host_name_is_wildcard(name))
        return "keep its files as listen.tls_certificate and listen.tls_key, since acme gets no wildcard";
    if (!slice_among(name, (const char *const *)acme->hosts, acme->hosts_count))
        return "list it in acme.hosts and keep any listen.tls_certificate until acme has one, or remove the name";
    return "keep any files as listen.tls_certificate until acme has one as good; if acme.folder is new, copy the old "
           "folder there";
}

/* A port that refuses us does so at each upgrade, and one new or dead name must not block them all. */
static int check_host(const struct server *s, struct tls_context *client, struct slice name, struct err *e)
{
    char host[ACME_HOST_SIZE];
    slice_cstr(name, host, sizeof(host));
    if (host_name_is_wildcard(name)) /* Any name below it stands for all. */
        host[0] = '0';
    enum tls_standing ours = tls_context_shows(s->listeners[0].tls, slice_str(host)).standing, theirs = TLS_UNUSABLE;
    enum visit_end end = ours == TLS_TRUSTED ? VISIT_ANSWERED : visit(s, client, host, &theirs);
    if (end == VISIT_REFUSED && !has_any_certificate(s))
        return err_set(e, BG_EINVAL, 0,
                       "%.80s would have no certificate, and the port does not show this machine whether it has one; "
                       "keep any files as listen.tls_certificate beside acme, or restart",
                       host);
    if (end == VISIT_REFUSED)
        log_limited(LOG_WARNING, "acme", "cannot tell whether the upgrade takes a certificate from a name",
                    "host=%s reason=\"the port refuses a connection from this machine\" hint=\"%s\"", host,
                    "after the upgrade, check this name's certificate from another machine");
    if (end == VISIT_TIMED_OUT)
        return err_set(e, BG_EINVAL, 0,
                       "no worker has shown its certificate for %.100s, which the upgrade might take; "
                       "try again, or restart",
                       host);
    if (theirs <= ours)
        return BG_OK;
    return err_set(e, BG_EINVAL, 0, "%.*s would lose its %scertificate; %s", (int)name.len, name.ptr,
                   ours == TLS_UNUSABLE ? "" : "trusted ", remedy(s, name));
}

int upgrade_guard_check(const struct server *s, struct err *e)
{
    if (listening_socket(s) < 0) /* The upgrade fails when it comes to that port. */
        return BG_OK;
    struct tls_context *client = tls_context_new(&(struct tls_options){0}, e);
    int rc = client ? BG_OK : BG_EINVAL;
    struct served_host host;
    for (uint32_t n = 0; rc == BG_OK && served_host_at(s, n, &host); n++)
        if (!host.port || host.port == s->config->listen.port)
            rc = check_host(s, client, host.name, e);
    tls_context_free(client);
    if (rc != BG_OK)
        worker_send_text(s->worker->entry->channel_fd, WORKER_OBJECTS, slice_str(e->text));
    return rc;
}
