/*
 * page.h: one request for a page, from its head to the end of its response.
 *
 *   request:   ARRIVING <--> BEGUN --> STREAMING --> STREAMED     a body that comes in several pieces
 *                  v
 *              WHOLE <--> SENT                                    no body, or one that leaves with the head
 *
 *   response:  AWAITED <--> HEAD --> BODY --> EARLY               passed on as it comes
 *                  |          +----> COLLECTED --> KEPT           by way of the cache; a hit begins at KEPT
 *                  +----------+----> ABANDONED
 *
 * An arrow to the left is a repeat on another connection. States may be skipped, and a page may end in any of them.
 */
#ifndef BEAMGATE_PAGE_H
#define BEAMGATE_PAGE_H

#include "pages_internal.h"

enum page_request {
    PAGE_ARRIVING,  /* nothing sent to the node; more of the body to come */
    PAGE_WHOLE,     /* nothing sent to the node; all of the body in `first` */
    PAGE_BEGUN,     /* head and `first` sent; more of the body to come */
    PAGE_SENT,      /* head and `first` sent, which is all */
    PAGE_STREAMING, /* further pieces sent, of which no copy is left for a repeat */
    PAGE_STREAMED   /* the last of these sent */
};

enum page_response {
    PAGE_AWAITED,   /* no byte from the node */
    PAGE_HEAD,      /* some bytes from the node, but no final head */
    PAGE_ABANDONED, /* client gone before the final head; the node still at work (U-022) */
    PAGE_BODY,      /* final head passed on, as in all further states unless gzip is awaited */
    PAGE_EARLY,     /* all of the response passed on, while the request's body still comes (U-2402) */
    PAGE_COLLECTED, /* body read into the cache at the node's pace, and sent from there */
    PAGE_KEPT       /* whole body in memory; no connection to a node */
};

/* What the cache and the search have to do with a page. */
struct page_asset {
    enum {
        ASSET_UNUSED, /* no cache, or no request for it */
        ASSET_WAITS,  /* waiting for the check that another page makes */
        ASSET_CHECKS, /* asking a node whether a kept answer still holds */
        ASSET_MISSES, /* asking a node for an answer that may be kept */
        ASSET_READS   /* a hit */
    } role;
    enum {
        ASSET_UNCHANGED,     /* the node's bytes */
        ASSET_GZIP_ACCEPTED, /* the same so far, for a client that would take them compressed */
        ASSET_GZIP_AWAITED,  /* nothing sent yet, not even the head */
        ASSET_GZIP           /* the compressed body */
    } coding;
    struct buf withheld_lines; /* the headers, while the compressed body is awaited */
    struct asset_fill *fill;   /* NULL unless the response is collected */
    struct asset_body *body;   /* NULL until all of it is in memory */
    struct asset_search search;
    struct timer patience;
};

struct page {
    struct page_app *app;
    struct list of_all, waiting;
    handle_t exchange;
    enum page_request request;
    enum page_response response;
    struct upstream *upstream;      /* NULL while the request waits */
    const struct page_node *failed; /* only for comparison: the node may have gone */
    struct page_head head;
    struct buf first; /* the piece of the body that goes with the head, kept for a repeat */
    struct http_reply reply;
    struct page_asset asset;
    struct buf logged; /* end of its line in the access log, once a node has answered */
    struct buf route;  /* name of its route, while that awaits the end of the response */
    uint64_t client;   /* hash of the client's address */
    uint64_t begun_us, wait_until_us;
    uint64_t asked_us;    /* start of the wait for an answer, which an upload puts off */
    uint64_t head_us;     /* time that the head of the response has taken */
    uint64_t sent_before; /* bytes that the connection had sent before this request */
    uint64_t ends_at;     /* count of received bytes at which the node's output ends, or 0 (U-031) */
    uint64_t bytes;       /* size of the response's body so far */
    unsigned status;      /* 0 until the client has got a final head */
    uint8_t tries, repeats;
    bool reads_only;     /* GET or HEAD */
    bool counted;        /* whether its outcome has been counted (O-162) */
    bool is_late;        /* whether its wait has been counted against a node */
    bool was_awaited;    /* whether its client has left only after a long wait */
    bool has_route;      /* whether the node has named its route */
    bool scheme_unknown; /* whether a trusted proxy has sent it without saying what the client spoke */
    bool paused;         /* whether the client has yet to take what it was given */
    char peer[IP_TEXT_MAX];
};

static inline struct pages *part_of(const struct page *p)
{
    return p->app->all;
}

static inline bool page_head_is_sent(const struct page *p)
{
    return p->request != PAGE_ARRIVING && p->request != PAGE_WHOLE;
}

/* Tells whether all of the body has been read from the client. */
static inline bool page_body_has_ended(const struct page *p)
{
    return p->request == PAGE_WHOLE || p->request == PAGE_SENT || p->request == PAGE_STREAMED;
}

/* ---- page.c: each of these frees the page ---- */

/* Ends the page, and gives its connection back. A response that is not complete breaks off. */
void page_finish(struct page *p, enum upstream_end end);
/* Answers with that status and the gateway's own text. */
void page_refuse(struct page *p, unsigned status);
/* Logs and counts a failure. The client gets the status, or its response breaks off. */
void page_fail(struct page *p, unsigned status, const char *why);

/* ---- page_asset.c ---- */

/* Answers a new page from the cache, lets it wait for a check, or dispatches it. The page may be gone afterwards. */
void page_asset_begin(struct page *p);
/* Returns the node that a check or a search asks next, or NULL for any. */
struct page_node *page_asset_node(struct page *p);
/* Takes the node's final head, or NULL if it gives none or no node is ready. Returns true if the client is served by
 * the cache or another node instead; the page may then be gone. */
bool page_asset_turns_away(struct page *p, const struct http_exchange_head *head);
/* Takes the head that the client is about to get. The response may become PAGE_COLLECTED. */
void page_asset_take_head(struct page *p, const struct http_exchange_head *head);
/* Takes the orderly end of the node's response. */
void page_asset_take_end(struct page *p);
/* Goes on with a response that is PAGE_COLLECTED or PAGE_KEPT. The latter may be gone afterwards. */
void page_send_kept(struct page *p);
/* Begins the response of a page that is PAGE_KEPT with these header lines. The page may be gone afterwards. */
void page_respond_kept(struct page *p, struct slice lines);
/* Gives up all that the page has of the cache. It may be called again. */
void page_asset_end(struct page *p);

/* ---- page_gzip.c ---- */

/* Takes the header lines and the length of an answer for the cache or from it. The page may become ASSET_GZIP_AWAITED.
 */
void page_gzip_consider(struct page *p, struct slice lines, size_t length);
/* Returns the lines with which such an answer leaves uncompressed. They are in the part's text, before and after. */
struct slice page_gzip_plain_lines(const struct page *p, size_t length);
/* Answers such a page, which is PAGE_KEPT, as soon as its body is compressed. The page may be gone afterwards. */
void page_gzip_respond(struct page *p);

/* ---- page_dispatch.c ---- */

/* Gives a page without a connection to a node, or lets it wait for one. The page may be gone afterwards. */
void page_dispatch(struct page *p);

/* ---- page_relay.c: for a page that has a connection ---- */

/* Sends the node what it has not got of the request, as far as the node takes it. */
void page_send_request(struct page *p);
/* The same once the head is sent. A page whose response is PAGE_EARLY may be gone afterwards. */
void page_progress_request(struct page *p);
/* Gives the connection back, if there is one, so that the request can be made anew. */
void page_leave_node(struct page *p, bool has_answered);
/* Reads from the node unless the page is paused. */
void page_adjust_reading(struct page *p);

/* ---- page_report.c ---- */

/* Counts the page's outcome, unless it has one. */
void page_count(struct page *p, struct attempt_end end);
/* Takes the head of the node's response: counts it as the outcome if it decides that. is_whole tells whether all of
 * the body has come with it. */
void page_count_response(struct page *p, struct slice headers, bool is_whole);
/* Takes the leaving of the client. The page's outcome is still open. */
void page_note_departure(struct page *p);
/* Counts a page whose client has left, by the node's final head. A status of 0 means that none will come. */
void page_count_abandoned(struct page *p, unsigned status, struct slice headers);
/* Lists a failure in the console. */
void page_list_failure(const struct page *p, const char *class, const char *reason, struct slice request_id);
/* Takes the status that the client gets. */
void page_note_status(struct page *p, unsigned status);
/* Keeps what the access log tells of the node and its response. */
void page_note_response(struct page *p, struct slice headers);
/* Writes the page's line of the access log. */
void page_log_access(struct page *p);

#endif
