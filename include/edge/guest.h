/*
 * guest.h: clients whose channels live elsewhere. A part above the edge knows whose a path is, says who may connect
 * there, and gets what these clients send for topics that no channel of ours has. What goes back to a client is written
 * into its transport.
 *
 * The life of a guest: connect(), edge_admit(), begin(), message()*, end().
 */
#ifndef BEAMGATE_GUEST_H
#define BEAMGATE_GUEST_H

#include "edge/upgrade.h"
#include "net/transport.h"

struct guest;      /* a client, as that part sees it */
struct guest_host; /* whom a path belongs to */

/* What the edge has for a guest that is in. */
struct guest_seat {
    struct transport *transport; /* until end() */
    handle_t process;            /* stands for the client; the host may adopt it, and the edge ends it after end() */
};

struct guest_ops {
    void *ctx;
    /* Whose the path of an upgrade request is; NULL: nobody's. *config: how the edge treats who connects there; it
     * lives as long as the edge. */
    struct guest_host *(*find)(void *ctx, struct slice path, const struct socket_config **config);
    /* May this client come in? edge_admit() is the answer, never before this returns. Returns what forget() knows it
     * by; HANDLE_NONE: it is refused with *status. */
    handle_t (*connect)(void *ctx, struct guest_host *host, const struct http_head *h, const struct client_source *from,
                        uint64_t ticket, unsigned *status);
    /* It has gone before the answer. */
    void (*forget)(void *ctx, handle_t asked);
    void (*begin)(struct guest *g, const struct guest_seat *seat);
    /* Names in f are raw JSON, as channel_frame_normalize() leaves them; event: its text. */
    void (*message)(struct guest *g, const struct channel_frame *f, struct slice event);
    /* Whatever a client with SERIALIZER_OWN sends, in place of message(). */
    void (*bytes)(struct guest *g, bool binary, struct slice message);
    /* Adds to what is shown of the client. */
    void (*show)(const struct guest *g, struct edge_client *to);
    /* The last call for each guest that was admitted, also for one that never began. */
    void (*end)(struct guest *g);
    /* Whether its application uses the PubSub of that name. For an application without one the answer is `otherwise`. */
    bool (*listens)(const struct guest *g, struct slice pubsub, bool otherwise);
    /* Whether a path that find() does not know may still be a host's, because an application has not told its paths yet. */
    bool (*may_be_ours)(void *ctx);
};

/* ---- for the edge: who waits for an answer ---- */

struct guests {
    const struct guest_ops *ops; /* NULL: all channels are ours */
    struct slots waiting;
};

struct guest_waiting {
    struct upgrade up;
    char key[64]; /* up.key points here: the request head has gone */
    handle_t client;
    handle_t asked; /* what connect() returned */
};

void guests_init(struct guests *gs);
/* Forgets who waits. */
void guests_fini(struct guests *gs);
/* Asks up->host. The ticket, and up has been taken over; HANDLE_NONE: the client is refused with *status. */
uint64_t guests_ask(struct guests *gs, const struct http_head *h, const struct client_source *from, struct upgrade *up,
                    unsigned *status) MUST_CHECK;
/* Who waits, for http_server_release(). HANDLE_NONE forgets the question. */
void guests_hold(struct guests *gs, uint64_t ticket, handle_t client);
/* The client has gone. Harmless on a stale ticket. */
void guests_forget(struct guests *gs, uint64_t ticket);
/* The answer has come: the caller's, for guests_free(). NULL: nobody waits any more. */
struct guest_waiting *guests_take(struct guests *gs, uint64_t ticket);
void guests_free(struct guest_waiting *w);

#endif
