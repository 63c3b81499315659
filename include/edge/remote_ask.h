/*
 * remote_ask.h: functions of the services that decide about clients: the arguments that describe one, and the way the
 * question takes.
 */
#ifndef BEAMGATE_REMOTE_ASK_H
#define BEAMGATE_REMOTE_ASK_H

#include "codec/http_head.h"
#include "edge/edge.h"
#include "net/client_source.h"

/* One question. Its arguments are kept while it is with a node that has just come up and may not have the function yet. All
 * zero at first. */
struct remote_ask {
    struct buf *out; /* between begin and commit */
    size_t at;       /* where the arguments begin there */
    bool starting;
    uint32_t nargs;
    uint32_t asked; /* nodes that did not have it */
    struct buf args;
};

/* Opens a call of fn on the next of its nodes that takes it; as call_ops.ask(). *turn goes round among the nodes. */
struct buf *remote_ask_begin(const struct call_ops *call, const struct remote_function *fn, uint32_t *turn, uint32_t nargs,
                             struct remote_ask *ask, enum call_outcome *why);
/* Sends it, as call_ops.commit(). */
handle_t remote_ask_commit(const struct call_ops *call, const struct remote_function *fn, struct remote_ask *ask,
                           call_done_fn *done, void *owner, uint64_t tag);
/* After CALL_ABSENT: asks the next node the same. HANDLE_NONE when there is none: that was the answer. */
handle_t remote_ask_again(const struct call_ops *call, const struct remote_function *fn, uint32_t *turn,
                          struct remote_ask *ask, call_done_fn *done, void *owner, uint64_t tag);
void remote_ask_fini(struct remote_ask *ask);
/* Appends connect_info as Phoenix gives it (P-011): peer_data, x_headers, trace_context_headers, uri, user_agent,
 * sec_websocket_headers, auth_token. token empty: nil. */
void remote_put_connect_info(struct buf *out, const struct http_head *h, const struct client_source *from,
                             struct slice token);
/* One pair of it: the key and its value. False for a key that is not ours: nothing is written. */
bool remote_put_connect_value(struct buf *out, struct slice key, const struct http_head *h,
                              const struct client_source *from, struct slice token);
/* All headers as a list of pairs, their names in lower case. */
void remote_put_headers(struct buf *out, const struct http_head *h);
/* What the client calls this gateway, from the Host header. */
struct slice remote_host(const struct http_head *h, const struct client_source *from, int64_t *port);
/* The client's address as in inet:ip_address(). */
void remote_put_address(struct buf *out, const struct client_source *from);
/* Appends the %URI{} that URI.parse/1 makes of an Origin; text is one for origin_parse(). */
void remote_put_origin(struct buf *out, struct slice text);
/* For log lines: how a question ended that gave no answer. */
const char *remote_outcome_text(enum call_outcome outcome);

#endif
