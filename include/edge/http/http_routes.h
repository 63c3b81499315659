/* http_routes.h: the table in which parts register their HTTP routes. Routes are tried in the order of registration. */
#ifndef BEAMGATE_HTTP_ROUTES_H
#define BEAMGATE_HTTP_ROUTES_H

#include "net/http_server.h"

struct http_request {
    const struct http_head *head;
    const struct client_source *from;
    bool again;                 /* second look at a held request, after http_exchange_resume() */
    struct http_server *server; /* for http_exchange_open(), if a route answers later */
    bool too_long;              /* body not read; seen only by routes with is_call, which refuse it */
};

/* ROUTE_NEXT leaves the request to later routes. ROUTE_ANSWERED means that the response is filled in, or that the
 * client is held. ROUTE_UPGRADE makes the client a WebSocket. */
enum route_result { ROUTE_NEXT, ROUTE_ANSWERED, ROUTE_UPGRADE };

/* A route is either a page, with path and get, or has a handler, which sees every path and method. */
struct http_route {
    const char *path;
    /* Answers GET and HEAD; the status is preset to 200. Other methods get 405. */
    void (*get)(void *ctx, const struct http_request *req, struct http_response *res);
    enum route_result (*handle)(void *ctx, const struct http_request *req, struct http_response *res);
    /* Returns how many bytes of body this request may have. Without this function it may have none. */
    size_t (*max_body)(void *ctx, const struct http_head *h);
    /* Tells whether this is a call with its own credentials, which does not count as a connect. May be NULL. */
    bool (*is_call)(void *ctx, const struct http_head *h);
    /* Tells whether it keeps this request, although it is no call, from an application with `pages`. May be NULL. */
    bool (*keeps)(void *ctx, const struct http_head *h);
    bool is_below_bases; /* whether it also gets the requests below an application's sub-path */
};

enum { HTTP_ROUTES_MAX = 32 };

/* A table that is all zero is empty. */
struct http_routes {
    struct http_route_entry {
        struct http_route route;
        void *ctx;
        bool admin_only;
    } entries[HTTP_ROUTES_MAX];
    uint32_t count;
    /* The check of every request on a port for operators, before any route, or NULL. It fills in a refusal. */
    bool (*admits_operator)(void *ctx, const struct http_head *h, struct http_response *res);
    void *admits_ctx;
};

/* Appends a route, whose functions are called with ctx. With admin_only it is served only on ports for operators. */
void http_routes_add(struct http_routes *r, struct http_route route, void *ctx, bool admin_only);
/* Returns true if the client becomes a WebSocket. A request that no route takes is answered with 404. */
bool http_routes_answer(const struct http_routes *r, const struct http_request *req, struct http_response *res);
/* Returns the size of the body that the first route with such a limit allows for this request, or 0. */
size_t http_routes_max_body(const struct http_routes *r, const struct http_head *h);
/* Tells whether some route says so of this request. */
bool http_routes_is_call(const struct http_routes *r, const struct http_head *h);
/* Tells whether the request is a call, or a route keeps it. All others yield to an application's pages (U-015). */
bool http_routes_keep(const struct http_routes *r, const struct http_head *h);
/* Removes the parts of base from the front of *path. Returns false if it does not begin with them. */
bool http_path_take(struct slice *path, const char *base);
/* Tells whether path consists of the parts of base followed by those of last. Empty parts do not count. */
bool http_path_is(struct slice path, const char *base, const char *last);

#endif
