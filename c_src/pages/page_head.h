/* page_head.h: writes the head of a client's request anew for a node, so that both read the same request (U-008). */
#ifndef BEAMGATE_PAGE_HEAD_H
#define BEAMGATE_PAGE_HEAD_H

#include "net/client_source.h"

enum { PAGE_SECRET_MAX = 64 };

/* All of a head that does not depend on the node. */
struct page_head {
    struct buf text;
    uint32_t method_len, path_len, target_len;
    uint32_t lines_at;                /* start of the header lines */
    uint32_t client_at, forwarded_at; /* offsets of the two descriptions of the client, after the common lines */
    bool chunked;                     /* whether the body is sent in chunks */
    bool has_body;
    bool is_secure, has_certificate;
    bool is_below_base; /* whether the application's sub-path has been taken off */
};

/* Fills *out, whose text the caller frees in any case. address_header is listen.client_address_header. h must have a
 * valid length. Returns false without memory. */
bool page_head_make(struct page_head *out, const struct http_head *h, const struct client_source *from,
                    const char *address_header, bool adds_forwarding) MUST_CHECK;
/* Takes the first len bytes off the path, of which at least "/" is left. */
void page_head_strip(struct page_head *head, uint32_t len);
/* Takes the header lines of a redirect for a head that has lost base. Puts base back if the redirect only leads from
 * http to https (U-2450). */
void page_head_mend_redirect(const struct page_head *head, struct slice base, struct buf *lines);
/* Appends the whole head for the listener with that secret, or for the endpoint's own port if the secret is empty. */
void page_head_put(const struct page_head *head, const char *secret, struct buf *out);
/* Appends the request that a listener answers with 204 if the secret is its own. */
void page_head_put_check(const char *secret, struct buf *out);

static inline struct slice page_head_method(const struct page_head *head)
{
    return slice_make(head->text.data, head->method_len);
}

static inline struct slice page_head_path(const struct page_head *head)
{
    return slice_make(head->text.data + head->method_len + 1, head->path_len);
}

/* Returns the path with its query. */
static inline struct slice page_head_target(const struct page_head *head)
{
    return slice_make(head->text.data + head->method_len + 1, head->target_len);
}

/* Returns the client's header lines that the node gets, each with its CRLF. */
static inline struct slice page_head_lines(const struct page_head *head)
{
    return slice_make(head->text.data + head->lines_at, head->client_at - head->lines_at);
}

#endif
