/*
 * dist_dial.c: see dist_dial.h. A host may have several addresses and a node listens on some of them: each is tried in
 * turn.
 *
 * Invariant: fn is called at most once for each dist_dial_new() and dist_dial_next(), and never after a cancel.
 * It keeps no time: whoever dials sets the deadline and cancels.
 */
#include "cluster/dist/dist_dial.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdlib.h>

#include "cluster/dist/epmd.h"

struct dist_dial {
    uv_loop_t *loop;
    struct host_lookups *hosts;
    dist_dial_fn *fn;
    void *ctx;
    char alive[NODE_NAME_MAX + 1];
    char host[NODE_NAME_MAX + 1];
    uint16_t port; /* given by the caller, or 0 */
    struct host_addresses addresses;
    unsigned next;
    const char *why; /* of the last address that failed */
    struct host_lookup resolve;
    struct epmd_lookup *lookup;
};

static void set_port(struct sockaddr_storage *a, uint16_t port)
{
    if (a->ss_family == AF_INET6)
        ((struct sockaddr_in6 *)a)->sin6_port = htons(port);
    else
        ((struct sockaddr_in *)a)->sin_port = htons(port);
}

static const char no_files[] = "no file descriptor is free";

const char *dist_dial_why(int status)
{
    return status == UV_EMFILE || status == UV_ENFILE ? no_files : uv_strerror(status);
}

/* The words for an operator, by what went wrong last. */
static const char *hint_for(const struct dist_dial *d)
{
    if (strcmp(d->why, no_files) == 0)
        return "raise LimitNOFILE in the systemd unit, or ulimit -n";
    if (d->addresses.count == 0)
        return "check the part behind the @ of its name, and DNS";
    return d->port ? "is the node running, and the port right?" : "is the node running, and its epmd reachable?";
}

static void give_up(struct dist_dial *d)
{
    dist_dial_fn *fn = d->fn;
    void *ctx = d->ctx;
    const char *why = d->why, *hint = hint_for(d);
    dist_dial_cancel(d);
    fn(ctx, BG_EGONE, NULL, why, hint);
}

static void looked_up(void *ctx, int rc, const struct epmd_answer *a, const char *why)
{
    struct dist_dial *d = ctx;
    d->lookup = NULL;
    if (rc == BG_OK && a->highest >= 6) {
        struct sockaddr_storage *addr = &d->addresses.at[d->next - 1];
        set_port(addr, a->port);
        d->fn(d->ctx, BG_OK, (struct sockaddr *)addr, NULL, NULL);
        return;
    }
    dist_dial_next(d, rc == BG_OK ? "the node is older than OTP 23" : why);
}

void dist_dial_next(struct dist_dial *d, const char *why)
{
    d->why = why;
    while (d->next < d->addresses.count) {
        struct sockaddr_storage *addr = &d->addresses.at[d->next++];
        if (d->port) {
            set_port(addr, d->port);
            d->fn(d->ctx, BG_OK, (struct sockaddr *)addr, NULL, NULL);
            return;
        }
        set_port(addr, epmd_port());
        d->lookup = epmd_lookup_new(d->loop, (struct sockaddr *)addr, slice_str(d->alive), looked_up, d);
        if (d->lookup)
            return;
        d->why = errno == EMFILE || errno == ENFILE ? no_files : "its epmd cannot be reached";
    }
    give_up(d);
}

static void resolved(struct host_lookup *q, const struct host_addresses *found, const char *why)
{
    struct dist_dial *d = container_of(q, struct dist_dial, resolve);
    d->addresses = *found;
    dist_dial_next(d, why);
}

struct dist_dial *dist_dial_new(uv_loop_t *loop, struct host_lookups *hosts, struct slice alive, struct slice host,
                                uint16_t port, dist_dial_fn *fn, void *ctx)
{
    struct dist_dial *d = calloc(1, sizeof(*d));
    if (!d)
        return NULL;
    d->loop = loop;
    d->hosts = hosts;
    d->fn = fn;
    d->ctx = ctx;
    d->port = port;
    d->resolve.fn = resolved;
    slice_cstr(alive, d->alive, sizeof(d->alive));
    slice_cstr(host, d->host, sizeof(d->host));
    if (host_lookup_begin(hosts, slice_str(d->host), &d->resolve) == BG_OK)
        return d;
    free(d);
    return NULL;
}

bool dist_dial_has_spare(const struct dist_dial *d)
{
    return host_lookup_last(d->hosts, slice_str(d->host)) != NULL;
}

bool dist_dial_is_resolving(const struct dist_dial *d)
{
    return list_linked(&d->resolve.waits);
}

void dist_dial_late(struct dist_dial *d)
{
    const char *why = "its epmd does not answer in time";
    epmd_lookup_cancel(d->lookup);
    d->lookup = NULL;
    if (dist_dial_is_resolving(d)) {
        const struct host_addresses *last = host_lookup_last(d->hosts, slice_str(d->host));
        host_lookup_cancel(&d->resolve);
        if (last)
            d->addresses = *last;
        why = "its host name is not resolved in time";
    }
    dist_dial_next(d, why);
}

void dist_dial_cancel(struct dist_dial *d)
{
    if (!d)
        return;
    epmd_lookup_cancel(d->lookup);
    host_lookup_cancel(&d->resolve);
    free(d);
}
