/*
 * request_share.h: accounts for what a request uses of the resources that all clients share: the in-flight limit,
 * memory, and the slots ("places") of the pools for async requests and streams.
 */
#ifndef BEAMGATE_REQUEST_SHARE_H
#define BEAMGATE_REQUEST_SHARE_H

#include "../record/request_record.h"

/* Returns NULL if the client may have one more request in flight, with a payload of `bytes` bytes. Otherwise counts the
 * refusal, and returns its reason as a string constant. */
const char *share_why_no_record(const struct gateway *gw, const struct request_list *waiting, const struct session *who,
                                size_t bytes);
/* share_enter() counts the request as in flight and adds it to its channel's list. share_leave() undoes that. Calling
 * either twice is harmless. */
void share_enter(struct request *r);
void share_leave(struct request *r);
/* Moves a request in flight to share_abandoned(). It still counts against the quota of its user or address, but no
 * longer for its channel or socket. */
void share_abandon(struct request *r);
/* Returns the requests in REQUEST_ABANDONED. */
const struct request_list *share_abandoned(const struct gateway *gw);
/* Recounts the memory that a request in flight uses. Call this whenever its buffers have changed. */
void share_weigh(struct request *r);

/* Tells that memory which hangs on the request has changed its size. It counts from the next share_weigh() on. */
static inline void share_attach(struct request *r, size_t bytes_before, size_t bytes)
{
    r->share.attached += (uint32_t)(bytes - bytes_before);
}

/* Returns how much memory all requests use, and may use. */
const struct common *share_memory(const struct gateway *gw);
/* Counts memory that belongs to no request against the asker's quota, when its size changes. */
void share_keep_for(struct gateway *gw, struct asker *a, size_t bytes_before, size_t bytes);

/* Returns whether the quota of the request's client has room for that many more bytes. */
static inline bool share_has_memory(const struct request *r, size_t bytes)
{
    return asker_fits(r->asker, share_memory(r->gw), bytes);
}

/* Takes a slot of the request's pool, or else reserves room in the pool's queue (E-210). Returns false without memory.
 * may_wait_first says that the request may first have to wait for something else, so it takes no slot yet.
 * share_why_no_room() must have returned NULL. */
bool share_reserve(struct request *r, bool may_wait_first) MUST_CHECK;
/* Returns NULL if share_reserve() may be called. Otherwise returns a text that names the limit which is reached.
 * `bytes` is the size of the request's payload. */
const char *share_why_no_room(struct request *r, bool may_wait_first, size_t bytes);
/* Returns whether there is plenty of capacity: at least three quarters are free of the pool's queue, of the gateway's
 * limits on requests and memory, and of the client's own in-flight limit. */
bool share_is_ample(const struct request *r);
/* Gives the request's slot to another request while this one waits for something else, and reserves room in the queue
 * for a later share_start(). If the queue is full, the request keeps its slot. */
void share_step_back(struct request *r);
/* Returns whether share_start() would continue the request without waiting. */
bool share_can_start(const struct request *r);
/* Calls go_on when the request has a slot of its pool, which may be at once. After requests.queue_timeout_ms, calls
 * go_on with a failure instead, but only if request_listener() shows that the client would receive the error. Otherwise
 * the request keeps waiting. */
void share_start(struct request *r, go_on_fn *go_on);
/* Releases the request's pool slot before the request ends. This may start other requests. */
void share_place_free(struct request *r);
/* Releases the pool slot or queue entry of a request that ends, and sends its last telemetry event, the end of its
 * task. */
void share_release(struct request *r);
/* Starts queued requests for as long as there are free slots. Does nothing while the queue is held. */
void share_queue_run(struct gateway *gw);
/* Sets whether queued requests must stay in their queue, because many requests are ending together. */
void share_hold_queue(struct gateway *gw, bool is_held);

/* Returns whether the request would get a slot of its pool without being queued. Call share_why_no_room() first, which
 * selects the pool. */
bool share_has_free_place(const struct request *r);
/* Returns how many other requests the client has in flight. Its requests in other workers are counted only roughly, and
 * only if it has many in this worker. gateway_options.limits must not be NULL. */
size_t share_others_in_flight(const struct request *r);
/* Returns whether the client has used half of max_in_flight_per_client. */
bool share_uses_half_its_limit(const struct request *r);

/* Returns the one quota for all requests that do not come from a client. */
struct asker *share_asker_of_rpc(const struct gateway *gw);
/* Keeps a client's quota record (its asker) alive after the channel has closed, until asker_let_go(). */
void asker_hold(struct gateway *gw, struct asker *a);
void asker_let_go(struct gateway *gw, struct asker *a);

/* These create and free gateway.shares. */
bool share_init(struct gateway *gw) MUST_CHECK;
void share_fini(struct gateway *gw);

#endif
