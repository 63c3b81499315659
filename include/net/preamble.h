/*
 * preamble.h: what a connection says before HTTP: the header of the PROXY protocol, and the TLS handshake. A connection
 * that fails either, or takes too long, is counted and closed without a word.
 */
#ifndef BEAMGATE_PREAMBLE_H
#define BEAMGATE_PREAMBLE_H

#include "net/conn.h"

/* One of the two steps, for all listeners. */
struct preamble_step {
    struct conn_queue queue;
    /* The step is done, and the connection is the callee's. ctx is what the step was begun with. */
    void (*done)(void *ctx, struct conn *c);
};

/* Reads the PROXY header into c->from. The caller has checked that the peer is a trusted proxy. */
void preamble_read_proxy(struct preamble_step *step, struct conn *c, void *ctx);
/* Does the TLS handshake. t must outlive the connection. */
void preamble_shake(struct preamble_step *step, struct conn *c, struct tls_context *t, void *ctx);

#endif
