/*
 * poll_token.h: what a session of long polling is known by (L-020): its gateway, its place there, and a secret that
 * nobody can guess. The text has a beginning of its own, so that a user's token in a parameter of the same name is not
 * taken for it.
 *
 * Gateways with the same cookie sign their tokens, so that one knows another's without asking.
 */
#ifndef BEAMGATE_POLL_TOKEN_H
#define BEAMGATE_POLL_TOKEN_H

#include "codec/http/http_head.h"

enum { POLL_SECRET = 16, POLL_MAC = 16, POLL_TOKEN_LEN = 5 + 2 * (8 + 8 + POLL_SECRET + POLL_MAC) };

struct poll_token {
    uint64_t gateway;
    handle_t session;
    uint8_t secret[POLL_SECRET];
    uint8_t mac[POLL_MAC];
};

/* The number by which tokens name the gateway whose node has that name. */
uint64_t poll_gateway_id(struct slice key, struct slice node);
/* Fills t->mac, for a session on the socket with that path. */
void poll_token_sign(struct poll_token *t, struct slice key, struct slice path);
bool poll_token_is_signed(const struct poll_token *t, struct slice key, struct slice path);

void poll_token_put(struct buf *out, const struct poll_token *t);
/* BG_EINVAL: it is not one of ours. */
int poll_token_parse(struct slice text, struct poll_token *t) MUST_CHECK;
/* The one that a request shows: in the header x-phoenix-longpoll-token, else in the last parameter `token`. False:
 * none. */
bool poll_token_of(const struct http_head *h, struct poll_token *t) MUST_CHECK;

#endif
