/*
 * client_source.h: where a client comes from. The one place where limits, logs and sessions learn a client's address.
 */
#ifndef BEAMGATE_CLIENT_SOURCE_H
#define BEAMGATE_CLIENT_SOURCE_H

#include "base/metrics.h"
#include "base/outcomes.h"
#include "codec/http/http_head.h"
#include "codec/text/ip_address.h"

struct gate_address;

struct client_source {
    struct ip_address peer;    /* the other end of the TCP connection: a proxy's, where there is one */
    struct ip_address address; /* the client's own: peer, unless a proxy that is trusted names another */
    char text[IP_TEXT_MAX];    /* of address: for logs, the session and rate limits */
    bool kept;                 /* its connection has had an answer before */
    bool tls;                  /* the client speaks TLS, to us or to the trusted proxy */
    bool admin;                /* it came to a port for operators */
    bool shared;               /* whether it is a trusted proxy's connection, which many clients use */
    bool forwarded;            /* A trusted proxy has sent this request, so its forwarding headers count. */
    bool browses;              /* The gate counts it among the connections for pages of its address. */
    bool http2;                /* it speaks HTTP/2; before its first request: its listener allows that */
    uint16_t port;             /* the client's own; 0 where a header has named its address */
    uint16_t local_port;       /* of the listener */
    uint16_t https_redirect;   /* the port to which the listener sends plain requests; 0: none */
    struct slice certificate;  /* of the TLS peer, as DER, until the request is answered or upgraded; may be empty */
    uint64_t accepted_us;      /* when it came: what it has to say first counts from here */
    struct gate_address *at;   /* its place at the gate, once it is in; whoever has the connection gives it back */
};

/* From the peer's socket address: the client itself, without TLS. */
void client_source_init(struct client_source *from, const struct sockaddr *peer, uint64_t now_us);
/* Replaces the client's address, and forgets its port. */
void client_source_set(struct client_source *from, const struct ip_address *address);
/* The same for an address that a trusted proxy names. False: it is ignored, because no header makes a client local that
 * has come through the network. */
bool client_source_believe(struct client_source *from, const struct ip_address *address);
/* Where from->address is one of the trusted proxies': takes the client's address from the header of that name, the
 * rightmost that is not trusted, and from X-Forwarded-Proto whether it speaks TLS. The header Forwarded is read as
 * RFC 7239 says, and its proto goes first. No other header counts, because proxies pass on those that they do not set.
 * If all addresses are trusted, the client is the nearest one that is not loopback (N-8704). */
void client_source_forwarded(struct client_source *from, const struct http_head *h, const char *header,
                             const struct ip_range *trusted, uint32_t count);
/* Returns a hash of the client's IPv4 address or IPv6 network, which is the same in all workers. */
uint64_t client_source_network(const struct client_source *from);
/* Returns that hash as asker.network wants it: in 16 bits, and never 0. */
uint16_t client_source_short_network(const struct client_source *from);
/* Counts whether a new connection, or a request of a trusted proxy, got as far as the routes (O-162). */
void client_source_count(const struct client_source *from, const struct metrics *m, enum outcome how,
                         const char *reason);

#endif
