/* polling.h: the application's own long polling (hosted_forward.c), and long polling on a path that the gateway shares
 * with the application (hosted_bridge.c). */
#ifndef BEAMGATE_HOSTED_POLLING_H
#define BEAMGATE_HOSTED_POLLING_H

#include "client.h"

/* Forwards a request that is no WebSocket handshake. See app_ops.request. */
handle_t forward_request(struct hosted *h, const struct app_request *req, bool *waits);
/* Implements app_ops.polls. */
enum app_poll forward_polls(void *hosted, const struct http_head *h);
/* Gives the application's response to the client of a ticket. With off_route a page becomes 404. */
void forward_response(struct hosted *h, uint64_t ticket, const struct item *response, bool off_route);
/* Answers with a status and no body. */
void forward_status(struct hosted *h, uint64_t ticket, unsigned status);
/* Ends a long-polling session of Phoenix on its node. It does nothing if pid is none. */
void session_disconnect(const struct app_node *n, struct remote_pid pid);
/* Starts a process with these ops, which monitors that session. Returns HANDLE_NONE if that fails. */
handle_t session_watch(const struct app_node *n, struct remote_pid pid, const struct process_ops *ops, void *owner);
/* Implements app_ops.poll_awaits_reply. */
bool forward_awaits_reply(void *hosted, handle_t asked);
/* Tells whether the session lacks the reply to a message, through whichever worker that has gone. */
bool session_awaits_reply(const struct poll_session *s);
/* Implements app_ops.release. */
bool session_release(struct hosted_client *c);
/* The client of a session has ended. */
void session_end(struct poll_session *s);
void sessions_fini(struct hosted *h);

/* Makes the client one for which the gateway polls the application. Returns false without memory. */
bool bridge_init(struct hosted_client *c) MUST_CHECK;
/* Sends the held messages, one request at a time. */
void bridge_flush(struct hosted_client *c);
/* Ends its requests and forgets its session. */
void bridge_stop(struct hosted_client *c);
/* Starts to poll in the next turn of the loop. */
void bridge_poll_soon(struct hosted_client *c);

#endif
