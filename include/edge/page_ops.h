/* page_ops.h: how the edge hands over the HTTP requests that are for no socket and no route of the gateway. */
#ifndef BEAMGATE_PAGE_OPS_H
#define BEAMGATE_PAGE_OPS_H

#include "net/http_server.h"

struct edge;
struct entrance;

struct page_ops {
    void *ctx;
    /* Tells whether an application takes this request, which came to the listener with that port. */
    bool (*takes)(void *ctx, const struct http_head *h, uint16_t port);
    /* Serves http_handlers.streamed for such a request. */
    void (*begin)(void *ctx, const struct http_head *h, const struct client_source *from);
};

/* Parts of the edge, valid until edge_free(). */
struct page_means {
    struct http_server *http;
    struct conns *conns;
    const struct entrance *entrance;
};

/* ops is borrowed until the next call. NULL removes it. */
struct page_means edge_set_pages(struct edge *ed, const struct page_ops *ops);

#endif
