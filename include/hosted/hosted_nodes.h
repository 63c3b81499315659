/* hosted_nodes.h: lets another part of the gateway follow the nodes of the applications. */
#ifndef BEAMGATE_HOSTED_NODES_H
#define BEAMGATE_HOSTED_NODES_H

#include "base/outcomes.h"
#include "codec/http/http_head.h"
#include "hosted/hosted.h"

/* A node of an application. The pointer is valid from HOSTED_NODE_READY until HOSTED_NODE_GONE has been handled. */
struct app_node;

enum hosted_node_event {
    HOSTED_NODE_READY,  /* endpoint running; comes again if it runs again after HOSTED_NODE_CLOSED */
    HOSTED_NODE_CLOSED, /* endpoint or node stopping */
    HOSTED_NODE_GONE    /* collector ended; also for nodes that were never ready */
};

struct hosted_watcher {
    void *ctx;
    void (*event)(void *ctx, struct app_node *n, enum hosted_node_event event);
};

/* Sets the one watcher, which is copied. NULL removes it. */
void hosted_watch(struct hosted *h, const struct hosted_watcher *watcher);

/* What is known of a node. The slices are valid until the loop turns. */
struct app_node_info {
    uint32_t application; /* index in the configuration */
    struct slice name;
    struct slice endpoint;    /* text of an atom, or empty */
    struct dist_link *link;   /* NULL once the link has closed */
    bool demands_certificate; /* whether the node's own listener refuses clients without one */
};

struct app_node_info app_node_info(const struct app_node *n);
/* Tells whether new clients and requests may go there: it is ready, a member, and in service. It is cheap. */
bool app_node_takes_clients(const struct app_node *n);

enum { APP_NODE_RANKS = 4 };

/* Ranks the application's nodes for one page or client. */
void hosted_rank_nodes(struct hosted *h, uint32_t application);
/* Returns its rank, below APP_NODE_RANKS. The lowest is preferred, and the load decides among equals. Nodes that are
 * unlisted (N-7600), slow (H-090) or avoided (H-096) come last. */
uint32_t app_node_rank(const struct app_node *n);
/* Tells whether it is neither slow nor avoided. An unlisted node is sound, and may be the only one that has an asset.
 */
bool app_node_is_sound(const struct app_node *n);
/* Tells that the page or client goes to this node. */
void app_node_chosen(struct app_node *n);

struct attempt_end {
    enum outcome how;
    const char *reason; /* as for outcome_add() */
    uint64_t client;
    const char *node; /* name of a page's node, or NULL */
    uint64_t begun_us, took_us;
    bool late;      /* whether it has failed by having no end in time */
    bool is_static; /* whether a page is a file or an unknown path, whose success shows no application at work */
};

/* Counts the end of a page, for the application and for its node. n is NULL if no node has had it. */
void hosted_count_page(struct hosted *h, uint32_t application, struct app_node *n, const struct attempt_end *end);
/* Counts a page that still has no answer against its node, for the choice of nodes alone. */
void hosted_note_late_page(struct app_node *n, uint64_t client, uint64_t begun_us);
/* Tells whether any page but a static one has succeeded within the window of health, in any worker. */
bool hosted_pages_succeed(const struct hosted *h, uint32_t application);
/* Counts a page for the route that the node has named. */
void hosted_count_route(struct hosted *h, uint32_t application, struct slice route, const struct attempt_end *end);

/* Returns the index of the application that fits the request's host name and the port best, or -1 (H-011). Only those
 * with `pages` count. */
int hosted_application_for(const struct hosted *h, const struct http_head *head, uint16_t port);
/* Returns the sub-path that is taken off that application's requests, which may be empty. */
struct slice hosted_base(const struct hosted *h, uint32_t application);
/* Takes that application's sub-path off the path, which may become empty. Returns false if the path is not below it. */
bool hosted_take_base(const struct hosted *h, uint32_t application, struct slice *path);
/* Tells whether a path, as it is spelled, is a route of one of that application's sockets. This includes the sockets
 * that applications[].paths leaves out. */
bool hosted_is_socket_route(const struct hosted *h, uint32_t application, struct slice path);
/* Looks for that application's nodes without the usual pauses, because a request waits for one. */
void hosted_hasten(struct hosted *h, uint32_t application);

#endif
