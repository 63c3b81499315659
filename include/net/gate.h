/*
 * gate.h: who is here: connections counted by address and by user, and how often an address connects. What it counts
 * it finds again by hash, in tables with a bound, so that a million addresses cost no more than the bound.
 *
 * An IPv4 address counts by itself, an IPv6 address with its whole /64: that is what one customer has.
 */
#ifndef BEAMGATE_GATE_H
#define BEAMGATE_GATE_H

#include "base/asker.h"
#include "base/limit.h"
#include "net/client_source.h"

struct gate;

/* A user with at least one socket, or one hold. */
struct gate_user {
    struct asker asker;
    uint32_t sockets;
    uint32_t holds;
    uint16_t len;
    char id[];
};

/* The user that an asker stands for; NULL: it is none. */
static inline struct gate_user *gate_user_of(struct asker *a)
{
    return a && a->is_user ? container_of(a, struct gate_user, asker) : NULL;
}

/* limits is borrowed; so is what they are logged to. NULL without memory. */
struct gate *gate_new(struct client_limits *limits) MUST_CHECK;
/* Everybody must have left. */
void gate_free(struct gate *g);

/* One has been admitted. Returns how long accepting has to pause, in microseconds; 0: not at all. */
uint64_t gate_pause_us(struct gate *g, uint64_t now_us);
/* Takes back what gate_pause_us() has counted, for a proxy's connection whose client is then refused. */
void gate_uncount_connect(struct gate *g);
/* A client comes in from from->address, and gets from->at. False: refused, counted and logged. */
bool gate_enter(struct gate *g, struct client_source *from, uint64_t now_us) MUST_CHECK;
/* The same for somebody who has been in a moment ago: he does not connect anew. */
bool gate_return(struct gate *g, struct client_source *from, uint64_t now_us) MUST_CHECK;
/* The address as one who asks, as long as somebody from there is in. */
struct asker *gate_asker(struct gate_address *at);
/* Keeps the asker of a user or an address, with or without connections, until gate_release(). A hold counts as no
 * connection. Both do nothing for NULL. */
void gate_hold(struct asker *a);
void gate_release(struct gate *g, struct asker *a, uint64_t now_us);
/* Returns the asker of a user, with a hold; NULL without memory. id has at most UINT16_MAX bytes. */
struct asker *gate_hold_user(struct gate *g, struct slice id) MUST_CHECK;
/* Requests that carry their own credentials do not count as connects, unless these are refused: then say so here. */
void gate_note_refusal(struct gate *g, const struct client_source *from, uint64_t now_us);
/* Counts the bytes of such a request. False, counted and logged: its address has sent too much, or was refused too
 * often. */
bool gate_may_request(struct gate *g, const struct client_source *from, size_t bytes, uint64_t now_us) MUST_CHECK;
/* What has come from there, for LIMIT_ADDRESS_BYTES: a new connection is no new start. */
struct token_bucket *gate_bytes(struct gate_address *at);
/* The part of gate_take_bytes() for workers: every few KiB it tells the others, and learns what they have taken. */
uint64_t gate_settle_bytes(const struct client_limits *l, struct token_bucket *bytes, uint64_t now_us, uint32_t n);
/* Takes n bytes from the bucket of gate_bytes(). Returns the address's debt in microseconds. */
static inline uint64_t gate_take_bytes(const struct client_limits *l, struct token_bucket *bytes, uint64_t now_us,
                                       uint32_t n)
{
    uint64_t debt_us = token_bucket_take(bytes, &l->rate[LIMIT_ADDRESS_BYTES], now_us, n);
    return l->shared ? gate_settle_bytes(l, bytes, now_us, n) : debt_us;
}
/* The way back; NULL for NULL. */
struct gate_address *gate_address_of(struct token_bucket *bytes);
/* It leaves. Harmless when it is not in. */
void gate_leave(struct gate *g, struct client_source *from, uint64_t now_us);

/* A socket of a user opens; ip is for the log. The user lives until as many gate_user_leave(). NULL: refused, counted
 * and logged. id has at most UINT16_MAX bytes. */
struct gate_user *gate_user_enter(struct gate *g, struct slice id, struct slice ip) MUST_CHECK;
/* NULL is fine. */
void gate_user_leave(struct gate *g, struct gate_user *u);

#endif
