/*
 * host_lookup.h: the addresses of hosts, asked of the system in threads of its own: a name server that does not answer
 * holds up nobody but those who need that very name.
 */
#ifndef BEAMGATE_HOST_LOOKUP_H
#define BEAMGATE_HOST_LOOKUP_H

#include <netdb.h>
#include <uv.h>

#include "base/list.h"

enum { HOST_ADDRESSES_MAX = 8, HOST_EACH_MAX = 1024 };

/* IPv4 first, because a BEAM listens on IPv4 unless told otherwise (-proto_dist inet6_tcp). No port is set. */
struct host_addresses {
    unsigned count;
    struct sockaddr_storage at[HOST_ADDRESSES_MAX];
};

/* This reason says that a name server has answered, and knows no address. */
#define HOST_UNKNOWN "host name is not known"

struct host_lookups;
typedef int host_resolve_fn(const char *host, const char *service, const struct addrinfo *wanted, struct addrinfo **found);

/* resolve: getaddrinfo, but for tests; it may block. NULL without memory. */
struct host_lookups *host_lookups_new(uv_loop_t *loop, host_resolve_fn *resolve) MUST_CHECK;
/* Waits for no thread; the loop must turn once more. NULL is allowed. */
void host_lookups_free(struct host_lookups *hs);

/* Part of the asker's own record. */
struct host_lookup {
    struct list waits;
    /* a->count 0: there is none, and why, a constant, says the reason. a is valid during the call. */
    void (*fn)(struct host_lookup *q, const struct host_addresses *a, const char *why);
    /* NULL, or is given each address of a fresh answer before fn is called, up to HOST_EACH_MAX. It must not begin or
     * cancel a lookup. Who sets it is never given the addresses of an earlier answer. */
    void (*each)(struct host_lookup *q, const struct sockaddr *address);
};

/* fn comes once, never before this returns. One question at a time is asked for each host; who asks while one is late is
 * given the addresses that were good the last time. An address needs no question. BG_ENOMEM: fn does not come. */
int host_lookup_begin(struct host_lookups *hs, struct slice host, struct host_lookup *q) MUST_CHECK;
/* fn will not be called. Harmless when it was, or when q is all zero. */
void host_lookup_cancel(struct host_lookup *q);
/* The addresses that were good the last time, or NULL: for who will not wait any longer. Valid until the loop turns. */
const struct host_addresses *host_lookup_last(const struct host_lookups *hs, struct slice host);

#endif
