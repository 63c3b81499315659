/*
 * http_head.h: the head of one HTTP/1.x request, as slices of the bytes it came in (RFC 9112), and its query
 * parameters. Strict: what is not clearly a request is refused, since these bytes come from strangers.
 */
#ifndef BEAMGATE_HTTP_HEAD_H
#define BEAMGATE_HTTP_HEAD_H

#include "base/buf.h"

/* These lie above what Bandit takes by default, but for the sum of a head's lines. */
enum { HTTP_HEAD_MAX = 512 * 1024, HTTP_HEADERS_MAX = 100, HTTP_TARGET_MAX = 10000, HTTP_LINE_MAX = 96 * 1024 };

struct http_header {
    struct slice name; /* as sent; compare with http_header_is() */
    struct slice value;
};

struct http_head {
    struct slice method;
    struct slice target;    /* as sent */
    struct slice authority; /* of an absolute target, where it counts in place of Host; else empty */
    struct slice path;  /* begins with '/' or is the '*' of OPTIONS, not decoded */
    struct slice base;  /* the application's sub-path, if that has been taken off `path`; else empty */
    struct slice query; /* behind the '?', not decoded; empty when there is none */
    int minor;          /* HTTP/1.minor: 0 or 1 */
    struct http_header headers[HTTP_HEADERS_MAX];
    uint32_t headers_count;
    bool odd_target;      /* It is '*', or has a '#', where path and query end. Only applications take such a target. */
    bool target_too_long; /* what BG_ELIMIT means */
};

/* Looks at the bytes received so far. 0: *h is filled and *used is the size of the head with its empty line;
 * BG_EMORE: go on reading; BG_EINVAL: no HTTP/1.x request, a malformed host, or HTTP/1.1 without exactly one Host;
 * BG_ELIMIT: longer than HTTP_HEAD_MAX, more than HTTP_HEADERS_MAX headers, a header line of more than HTTP_LINE_MAX bytes,
 * or a target of more than HTTP_TARGET_MAX bytes,
 * as h->target_too_long says. Empty lines in front of a request do not count (RFC 9112 section 2.2). */
int http_head_parse(struct slice bytes, struct http_head *h, size_t *used, struct err *e) MUST_CHECK;

/* Tells whether a token, such as a method or a header's name, may have the character (RFC 9110 section 5.6.2). */
bool http_is_token_char(unsigned char c);
/* Reads one header line, without its CRLF. Returns false if it is malformed. */
bool http_header_parse(struct slice line, struct http_header *out) MUST_CHECK;
/* Without the blanks and tabs around it (OWS, RFC 9110 section 5.6.3). */
struct slice http_trim(struct slice s);
/* Returns the value of the first of the header lines with that name, or SLICE_NONE. */
struct slice http_line_value(struct slice lines, struct slice name);
/* Takes the next part off a path; empty at its end. As Plug reads paths: parts between slashes, of which empty ones do not
 * count, so that /a, //a and /a/ are the same. */
struct slice http_path_part(struct slice *path);
/* The next value of a header that may come several times: start with *pos = 0. False at the end. */
bool http_header_next(const struct http_head *h, const char *name, uint32_t *pos, struct slice *value);
/* True when one of the comma-separated elements of any header `name` is `token`, in any case. */
bool http_header_has(const struct http_head *h, const char *name, const char *token);

/* The length of the body behind the head (RFC 9112 section 6.3). 0, with *len; BG_EMORE: it comes in
 * chunks (http_chunks.h); BG_EINVAL: two readers could find its end in two places, or it has another coding. */
int http_body_length(const struct http_head *h, size_t *len) MUST_CHECK;

/* Appends to out the value of a query parameter, %xx and + decoded. Of several the last counts, as in Plug. 0: found;
 * BG_EGONE: not there; BG_EINVAL: bad %xx, not UTF-8, or the name is used as name[...] (P-005); BG_ENOMEM: out has no
 * room. When it fails out may hold a part of a value. */
int http_query_get(struct slice query, const char *name, struct buf *out) MUST_CHECK;

/* Appends s with %xx and + decoded. BG_EINVAL on a % without two hex digits or when the result is not UTF-8; BG_ENOMEM
 * when out has no room. */
int http_url_decode(struct slice s, struct buf *out) MUST_CHECK;
/* Appends the path as a Phoenix router sees it. That decodes each segment as URI.decode/1 does, which leaves + and a
 * malformed escape as they are. An escaped slash stays within its segment, and so is not decoded here. */
void http_path_decode(struct slice path, struct buf *out);

#endif
