/*
 * pages.h: passes the HTTP requests that are for no socket and no route of the gateway to the nodes of an application,
 * and their responses back (U-). They travel as HTTP to a second listener there, never over the distribution.
 */
#ifndef BEAMGATE_PAGES_H
#define BEAMGATE_PAGES_H

#include "hosted/hosted.h"
#include "pages/cached_asset.h"

struct pages;

struct pages_options {
    uv_loop_t *loop;
    struct edge *edge;
    struct hosted *hosted;
    struct process_table *processes;
    struct remote_calls *calls;
    struct timers *timers;
    struct metrics *metrics;
    struct client_limits *limits;
    const struct application_settings *applications;
    uint32_t applications_count;
    const char *client_address_header;
    bool requires_bandit; /* whether an endpoint on another server gets no pages (N-3500) */
};

/* The options are copied, and what they point to is borrowed. Returns NULL without memory. */
struct pages *pages_new(const struct pages_options *o) MUST_CHECK;
/* Ends all requests. It is called before edge_free() and hosted_free(). NULL is allowed, here and below. */
void pages_free(struct pages *all);
/* Reads each application's down_page again. One that cannot be read is logged, and stays as it was. */
void pages_read_down_pages(struct pages *all);
/* The gateway stops. After so long, the responses to GET that are server-sent events break off: they may never end, and
 * their clients connect again by themselves. */
void pages_drain(struct pages *all, uint32_t after_ms);
/* The applications stop after this gateway's drain, as under `beamgate run`. Their pages hear of that now. */
void pages_announce_stop(struct pages *all);
/* Ends the requests that still run. Those without a response get 502. all may be NULL. */
void pages_give_up(struct pages *all);
/* Tells whether the application with this index has `pages`, and no node that takes them. */
bool pages_are_lacking(const struct pages *all, uint32_t application);
/* Tells whether that node takes the pages of the application with this index. all may be NULL. */
bool pages_node_is_ready(const struct pages *all, uint32_t application, struct slice node);
/* Returns how many pages of that application are on the node. */
uint32_t pages_in_flight_on(const struct pages *all, uint32_t application, struct slice node);

/* Counts the application's pages that wait too long (O-2750). It is to be called each second; all must not be NULL. */
void pages_review(struct pages *all, uint32_t application);

/* The pages that have waited far longer than any that was answered of late. The texts are those of the oldest, and are
 * valid until the loop turns. */
struct overdue_pages {
    uint32_t count;
    uint64_t after_us; /* the wait from which a page is among them */
    struct slice method, path;
    const char *node;
};

/* Returns false if that application has none. It is to be called after pages_review(). */
bool pages_find_overdue(struct pages *all, uint32_t application, struct overdue_pages *to);

/* A page in flight. The texts are valid during the call. */
struct shown_page {
    handle_t exchange;
    struct slice method, path;
    const char *peer;
    const char *node; /* NULL while the page waits for one */
    uint64_t begun_us;
};

typedef void shown_page_fn(void *ctx, const struct shown_page *page);
/* Calls fn for the oldest pages in flight, at most max times. */
void pages_each(const struct pages *all, uint32_t max, shown_page_fn *fn, void *ctx);

/* A node that takes sockets but no pages. The texts are valid until the loop turns. */
struct pages_trouble {
    struct slice node;
    const char *address; /* with port, unless that is 0: what the gateway cannot reach */
    uint16_t port;
    const char *reason;
};

/* Walks those nodes: start with *pos = 0. Returns false at the end. */
bool pages_next_trouble(const struct pages *all, size_t *pos, struct pages_trouble *to);

/* Walks the cache of assets: start with *pos = 0. Returns false at the end. */
bool pages_next_asset(const struct pages *all, size_t *pos, struct cached_asset *to);
/* Empties that cache, and returns how many answers it had. */
uint32_t pages_clear_assets(struct pages *all);

#endif
