/*
 * entrance.h: the ways in: the listening sockets, and what happens to a connection from there until the HTTP server
 * has it. Here is decided whether there is room, and who the client is.
 */
#ifndef BEAMGATE_ENTRANCE_H
#define BEAMGATE_ENTRANCE_H

#include "edge/edge.h"
#include "net/http_server.h"

struct entrance;

struct entrance_options {
    uv_loop_t *loop;
    struct timers *timers;
    struct metrics *metrics;
    const struct listener_config *listeners; /* at least one */
    uint32_t listeners_count;
    const struct ip_range *trusted; /* proxies */
    uint32_t trusted_count;
    const char *client_address_header; /* They name the client in this header; NULL stands for X-Forwarded-For. */
    struct client_limits *limits;
    struct gate *gate;
    struct http_server *http;
    struct conns *conns;
    /* Clients that others hold and that count towards LIMIT_CONNECTIONS. */
    uint32_t (*others)(void *ctx);
    void *ctx;
};

/* Listens everywhere, or nowhere: NULL with a text for the operator. */
struct entrance *entrance_new(const struct entrance_options *o, struct err *e) MUST_CHECK;
/* Implements edge_pause_accepting(). */
void entrance_pause(struct entrance *en, uint64_t pause_us);
/* Lets nobody in from now on but operators (the other ports are closed). */
void entrance_stop(struct entrance *en);
/* Closes the connections on their way to HTTP that are quiet, see conn_is_quiet(). */
void entrance_drop_quiet(struct entrance *en);
/* Runs the loop until its handles are closed. Not from a callback. NULL is allowed. */
void entrance_free(struct entrance *en);
/* A request has been read from a client: where it came by way of a trusted proxy, its own address is found, and it is
 * counted at the gate only now. So is a further request of a connection, unless it is known, that is, of a client who is in
 * already. It counts among the connections for pages if the request is for one. False: it is refused there. */
bool entrance_identify(struct entrance *en, const struct http_head *h, struct client_source *from, bool known,
                       bool is_page) MUST_CHECK;
/* Has new connections count as those for pages until they ask for something else (U-014). */
void entrance_expect_pages(struct entrance *en);
/* Tells whether clients and the connections for their pages may take one more descriptor (U-035). */
bool entrance_has_descriptor(const struct entrance *en);
/* Clients on their way to HTTP. */
uint32_t entrance_count(const struct entrance *en);
/* The port of listener i. */
uint16_t entrance_port(const struct entrance *en, uint32_t i);
/* See edge_untrusted_proxy(). */
const struct untrusted_proxy *entrance_untrusted_proxy(const struct entrance *en);

#endif
