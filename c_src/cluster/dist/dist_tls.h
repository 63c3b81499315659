/*
 * dist_tls.h: TLS under a distribution link, as inet_tls_dist has it: bytes in, bytes out. Knows neither the link nor
 * its socket; dist_link.c moves the bytes.
 */
#ifndef BEAMGATE_DIST_TLS_H
#define BEAMGATE_DIST_TLS_H

#include "codec/tls/tls.h"

struct dist_tls;

/* Begins TLS on a new TCP connection. host: what the peer's certificate must be for; NULL: any host. NULL if out of
 * memory. */
struct dist_tls *dist_tls_new(struct tls_context *context, enum tls_side side, const char *host) MUST_CHECK;
/* t may be NULL. */
void dist_tls_free(struct dist_tls *t);
/* Takes bytes of the peer off *in for the handshake. True once it is done: the rest of *in is for dist_tls_read(). *why
 * is set if it has failed. */
bool dist_tls_shake(struct dist_tls *t, struct slice *in, const char **why);
/* Takes bytes of the peer off *in, and decrypts at most size bytes into dst. Returns how many; 0: *in is used up, or
 * the peer has ended the session, or it has failed and *why says so. */
size_t dist_tls_read(struct dist_tls *t, struct slice *in, uint8_t *dst, size_t size, const char **why);
/* Fills sealed with what to send next: what TLS itself has to say, then the beginning of plain, encrypted. Returns the
 * length of that beginning. *why is set if nothing can be sent any more. */
size_t dist_tls_write(struct dist_tls *t, struct slice plain, struct buf *sealed, const char **why);
/* True once the peer has ended the session in order. */
bool dist_tls_has_ended(const struct dist_tls *t);
/* True if TLS itself has something to say. */
bool dist_tls_owes(const struct dist_tls *t);
/* Nothing more will be written. True if the peer has yet to be told (close_notify). */
bool dist_tls_goodbye(struct dist_tls *t);
/* True during the handshake of TLS, and if TLS was what went wrong; t may be NULL. */
bool dist_tls_to_blame(const struct dist_tls *t);
/* "TLSv1.3"; "no" for NULL. */
const char *dist_tls_version(const struct dist_tls *t);

#endif
