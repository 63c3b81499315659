/*
 * poll_forward.h: requests of long polling that a load balancer has sent to another gateway than the one that has their
 * session (L-024). The gateway that gets one passes it on over the distribution, and gives the client the answer that
 * comes back; so no proxy has to know who belongs where.
 *
 * A request from elsewhere looks like one that is held here: it has a handle, and is answered once.
 */
#ifndef BEAMGATE_POLL_FORWARD_H
#define BEAMGATE_POLL_FORWARD_H

#include "codec/channel/poll_numbers.h"
#include "codec/channel/poll_token.h"
#include "net/http_server.h"

struct poll_forwards;

enum poll_kind { POLL_FETCHES, POLL_SENDS_LINES, POLL_SENDS_FRAME };

/* A request of a session, without its body. */
struct poll_request {
    enum poll_kind kind;
    struct slice path; /* of the socket */
    const struct poll_token *token;
    struct poll_number number;
};

struct poll_forward_options {
    struct http_server *const *http;
    struct timers *timers;
    struct slice key;  /* the cookie, by which gateways know each other's tokens */
    struct slice node; /* this gateway's */
    uint32_t wait_ms;  /* the longest time that an answer may take */
    /* Sends a term to the gateway on that node, which hands it to poll_forwards_hear(). False: it does not reach it.
     * NULL: there are no others. */
    bool (*tell)(void *ctx, struct slice node, struct slice msg);
    void *tell_ctx;
    void *ctx;
    /* A request from another gateway, for poll_far_answer() now or later. */
    void (*request)(void *ctx, const struct poll_request *req, handle_t far);
    /* The client of a fetch has gone. unsent: the body of an answer with give_back that it has not got; else empty, and
     * far was its handle, or HANDLE_NONE if the fetch had been answered and that answer is lost. */
    void (*gone)(void *ctx, const struct poll_token *token, handle_t far, struct slice unsent);
    /* The end of a poll_far_recall(). If the other gateway has not answered in time, is_late is true. */
    void (*recalled)(void *ctx, const struct poll_token *token, bool is_late);
};

/* The options are copied, what they point to is borrowed. NULL without memory. */
struct poll_forwards *poll_forwards_new(const struct poll_forward_options *o) MUST_CHECK;
/* NULL is allowed. */
void poll_forwards_free(struct poll_forwards *f);
/* A term from the gateway on that node. */
void poll_forwards_hear(struct poll_forwards *f, struct slice node, struct slice msg);
/* There is a gateway on that node, or no longer. */
void poll_forwards_met(struct poll_forwards *f, struct slice node, bool up);

/* The number of this gateway in tokens. */
uint64_t poll_forwards_self(const struct poll_forwards *f);
/* Whether the token is that of another gateway that is there, for the socket with that path. */
bool poll_forwards_knows(const struct poll_forwards *f, struct slice path, const struct poll_token *token);
/* From within http_handlers.request(): passes the request on and holds its client, or fills res. False: it cannot be.
 */
bool poll_forward(struct poll_forwards *f, const struct poll_request *req, struct http_response *res) MUST_CHECK;
/* This gateway drains: who waits here for another's messages gets those that are on their way, or is told to
 * ask again, elsewhere. */
void poll_forwards_leave(struct poll_forwards *f);

/* Whether a handle is that of a request from another gateway, and not http_server's. */
static inline bool poll_is_far(handle_t h)
{
    return h & ((handle_t)1 << 31);
}

/* Like the functions of http_server.h, for such a handle. After an answer with give_back the handle stays valid for
 * poll_far_recall() or poll_far_forget(), one of which must follow. */
void poll_far_answer(struct poll_forwards *f, handle_t far, const struct http_response *res);
struct slice poll_far_body(const struct poll_forwards *f, handle_t far);
/* Has the other gateway give the answer back through gone(), unless its client has taken it (L-057). If the result is
 * true, recalled() follows after that; otherwise nothing can come back any more. */
bool poll_far_recall(struct poll_forwards *f, handle_t far) MUST_CHECK;
void poll_far_forget(struct poll_forwards *f, handle_t far);

#endif
