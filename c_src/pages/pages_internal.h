/*
 * pages_internal.h: what the files of this folder share.
 *
 *   pages.c         the start and the end of the part, and which requests it takes
 *   page_node.c     a node's listener: its start, the check of its port, its leaving, and the choice among nodes
 *   page_pool.c     the connections to a listener
 *   page.c          the beginning and the end of one request; page.h has its states
 *   page_dispatch.c its wait for a node
 *   page_relay.c    its way to the node, and its response's way back
 *   page_asset.c    its use of the cache and of the search
 *   page_report.c   its outcome, and its line in the access log
 *   page_head.c     its head as the node gets it
 *   asset_search.c  the other nodes that are asked for a digested asset
 *   asset_audit.c   the questions whether nodes still have the digested assets that are kept
 *   asset_cache.c   the immutable answers that are kept
 *   asset_rules.c   what these read in paths and headers
 */
#ifndef BEAMGATE_PAGES_INTERNAL_H
#define BEAMGATE_PAGES_INTERNAL_H

#include "asset_cache.h"
#include "codec/http/http_reply.h"
#include "edge/page_ops.h"
#include "hosted/hosted_nodes.h"
#include "page_head.h"
#include "pages/pages.h"

enum { ASSET_SEARCH_NODES = 8, ASSET_SEARCH_SLOTS = 1024, ASSET_PROBES = 16 };

/* The request of an audit. */
struct asset_probe {
    struct pages *all; /* NULL while the slot is free */
    struct asset_audit audit;
    struct buf key;
    struct page_head head;
    uint64_t node;
};

/* What the searches for assets share. An allowance is used up until the time that stands here. */
struct asset_searches {
    uint64_t spent_until_us;
    uint64_t address_spent_until_us[ASSET_SEARCH_SLOTS];
    uint64_t found[ASSET_SEARCH_SLOTS]; /* hashes of paths that a search has found */
};

struct pages {
    struct pages_options o;
    struct page_ops ops;
    struct page_means edge;
    struct page_app *apps; /* by their indexes in the configuration */
    struct list requests;
    struct lasting shares; /* requests by address */
    struct asset_cache *assets;
    struct list awaiting_checks; /* requests that wait for another's check of a kept answer */
    struct timer checked;        /* armed when a check has ended */
    struct gzip_job *gzip_job;   /* NULL unless a file is being compressed */
    struct list awaiting_gzip;   /* requests that wait for their file to be compressed */
    struct timer compressed;     /* armed when a file has been */
    struct asset_searches searches;
    struct asset_probe probes[ASSET_PROBES];
    struct timer audits; /* running while digested answers are kept */
    struct timer drain;
    struct timer stalls;   /* running while there are requests */
    struct buf text, room; /* scratch space */
};

struct page_app {
    struct pages *all;
    const struct application_settings *set;
    uint32_t index;
    struct list nodes;                  /* with the one that was chosen last at the end */
    struct list waiting;                /* requests that wait for a node, oldest first */
    uint64_t slowest_us, slowest_at_us; /* the longest wait for an answer of late, and its end */
    struct buf down_page;               /* empty without one */
    struct timer retry;
};

/* ---- pages.c ---- */

/* Returns the application that gets the request's pages, or NULL. */
struct page_app *pages_application(struct pages *all, const struct http_head *h, uint16_t port);
/* Tells whether the path names a socket of the application, as it is or once it is decoded. */
bool pages_is_socket(const struct page_app *app, struct slice path);

/* ---- page_gzip.c ---- */

/* The function of the timer `compressed`. */
void page_gzip_resume(struct timer *t);
/* Lets go of the file that is being compressed. No page is left. */
void page_gzip_end(struct pages *all);

/* ---- page_node.c ---- */

enum listener_state {
    LISTENER_NONE,
    LISTENER_STARTING,
    LISTENER_UNCHECKED, /* port known, but without an answer since the start or the last failure */
    LISTENER_READY,
    LISTENER_LEAVING
};

struct page_node {
    struct page_app *app;
    struct list of_app;
    struct app_node *hosted; /* NULL once the node has gone; the record then ends with its last request */
    enum listener_state state;
    handle_t pid; /* our process, to which the listener's owner sends and with which it ends */
    handle_t call;
    struct buf owner; /* pid of the listener's owner, as a term */
    struct timer retry;
    char address[IP_TEXT_MAX];
    uint16_t port;
    int64_t started_ms; /* start of its emulator, since 1970 */
    uint64_t identity;  /* hash of its name and that start; never 0 once it is ready */
    bool reloads_code;
    char secret[PAGE_SECRET_MAX + 1]; /* empty if the port is the endpoint's own */
    struct list busy, settling, idle; /* connections; see page_pool.c */
    uint32_t busy_count, settling_count, idle_count;
    uint32_t answered_count;   /* busy connections whose response has begun */
    struct log_repeat trouble; /* with an empty reason while there is none */
    char name[NODE_NAME_MAX + 1];
};

/* Implements hosted_watcher.event. */
void page_nodes_event(void *pages, struct app_node *hosted, enum hosted_node_event event);
bool page_node_is_ready(const struct page_node *n);
/* Tells whether it is ready, and neither slow nor avoided. */
bool page_node_is_sound(const struct page_node *n);
/* Returns the ready node with the fewest requests that wait for their answer, or NULL. A slow node, and the one to
 * avoid, come last. */
struct page_node *page_node_choose(struct page_app *app, const struct page_node *avoid);
/* Takes the result of a check of its port, or of a connect that has failed. why is NULL for success. */
void page_node_reached(struct page_node *n, const char *why);
/* Has the listener, if there is one, give its requests the signal that their server stops (U-3000). */
void page_node_announce_stop(struct page_node *n);
/* Called when the node's last busy connection has been released. n may have been freed when this returns. */
void page_node_drained(struct page_node *n);
/* The node must have no request. */
void page_node_free(struct page_node *n);

/* ---- asset_search.c ---- */

struct asset_search {
    const struct page_node *asked[ASSET_SEARCH_NODES]; /* only to compare: they may be gone; the first has said 404 */
    uint8_t count, repeats;
    bool is_over; /* whether the next answer goes to the client, whatever it is */
};

/* Takes n's status for a GET or HEAD of that path, or 0 if n gives none. Returns true if the request is to go to
 * asset_search_next(). */
bool asset_search_goes_on(struct page_app *app, struct asset_search *s, const struct page_node *n, unsigned status,
                          struct slice path, uint64_t client);
/* Returns a sound node that has not been asked. Without one the search is over, and the result is its first node, or
 * NULL if that is not ready. */
struct page_node *asset_search_next(const struct page_app *app, struct asset_search *s);
/* Takes the status that the client has got, or 0, and charges a search that has failed. */
void asset_search_end(struct pages *pages, const struct asset_search *s, struct slice path, uint64_t client,
                      unsigned status);

/* ---- asset_audit.c ---- */

/* Called when an answer has been kept. */
void asset_audits_start(struct pages *all);
/* Takes the node's status and header lines, or 0 without an answer, and frees the slot. */
void asset_probe_end(struct asset_probe *probe, unsigned status, struct slice lines);

/* ---- page_pool.c ---- */

struct page;

enum { PAGE_NOTICE_BYTES = 9 }; /* what a listener may put before a status line (U-031) */

struct upstream {
    struct conn *conn;
    struct page_node *node;
    struct list link;          /* in one of the node's three lists */
    struct page *page;         /* NULL unless the connection is busy */
    uint64_t delivered;        /* lower bound of the bytes that the node has acknowledged */
    uint32_t stalled_s;        /* time in which the node was seen to acknowledge nothing (U-034) */
    struct asset_probe *probe; /* NULL unless the connection is an audit's */
    bool connecting;
    bool answered; /* whether it is among node->answered_count */
    bool orphan;   /* whether its listener is not watched any more */
};

/* Returns a busy connection for the request, which may still be connecting: a kept one unless `fresh`. With `verify`
 * the kernel is asked whether a kept one is still open. NULL means that no connection can be opened, as errno says. */
struct upstream *pool_take(struct page_node *n, struct page *p, bool fresh, bool verify) MUST_CHECK;
/* What becomes of a connection after a request. One that settles is closed when the node has closed it (U-031). */
enum upstream_end { UPSTREAM_CLOSE, UPSTREAM_SETTLE, UPSTREAM_KEEP };
/* Takes the connection from its request. It and its node may have been freed when this returns. */
void pool_release(struct upstream *u, enum upstream_end end);
/* Tries the node's port. page_node_reached() follows, perhaps at once, unless pool_close_idle() comes first. */
void pool_check(struct page_node *n);
/* Sends the probe's request on a connection of its own. If this returns true, asset_probe_end() follows. */
bool pool_probe(struct page_node *n, struct asset_probe *probe) MUST_CHECK;
/* Closes all connections that have no request. */
void pool_close_idle(struct page_node *n);
/* The callback of all->stalls. */
void pool_find_stalls(struct timer *t);

/* ---- page.c, and the files that page.h names ---- */

/* Implements page_ops.begin. */
void page_begin(void *pages, const struct http_head *h, const struct client_source *from);
/* Something has happened on the request's connection, which is established or has failed. */
void page_progress(struct page *p);
/* The request's connection has become an orphan, so its node may hang. */
void page_orphaned(struct page *p);
/* The request's connection has stalled for another second. Nothing is freed before this returns. */
void page_stalled(struct page *p);
/* The callback of app->retry: it gives the waiting requests to nodes, or refuses those that are overdue. */
void page_retry_waiting(struct timer *t);
/* The callback of all->checked. */
void page_asset_resume(struct timer *t);
/* The callback of all->drain. */
void page_end_event_streams(struct timer *t);
/* Ends every request without an answer. */
void page_end_all(struct pages *all);

#endif
