/*
 * http_client.h: requests to a URL, one at a time, by libcurl on the event loop. Certificates are verified, redirects
 * are not followed, and compressed answers are inflated.
 */
#ifndef BEAMGATE_HTTP_CLIENT_H
#define BEAMGATE_HTTP_CLIENT_H

#include "base/buf.h"
#include "base/timers.h"
#include "cluster/dist/host_lookup.h"

struct http_client;

/* The outcome of a request. It is valid during the call of done(). */
struct http_client_answer {
    unsigned status;        /* 0 if no status line has arrived */
    const char *error;      /* NULL if the whole answer has arrived */
    bool untrusted;         /* whether the error is that the server's certificate could not be verified */
    struct slice head;      /* the lines before the body, for http_client_header() */
    struct slice body;      /* empty after an error */
    uint64_t retry_after_s; /* from Retry-After; 0 without that header */
};

struct http_client_options {
    uv_loop_t *loop;
    struct timers *timers;
    const char *url;          /* one that http_client_url_valid() accepts */
    const char *ca_file;      /* authorities to trust in place of the system's, or NULL */
    bool proxy;               /* whether https URLs go through HTTPS_PROXY, unless NO_PROXY lists their host */
    size_t max_body_bytes;    /* limit above which an answer is an error */
    uint64_t timeout_us;      /* for the whole request, from the name lookup on */
    host_resolve_fn *resolve; /* NULL: getaddrinfo() */
    /* Called once for each request. May send the next one, but must not free the client. */
    void (*done)(void *ctx, const struct http_client_answer *answer);
    void *ctx;
};

/* Loads libcurl, where the program is not linked with it; only the first success blocks. Returns NULL, or a text that
 * begins with "needs libcurl" and lives until the next call. Without libcurl no URL is valid and no client is made. */
const char *http_client_unavailable(void);
/* Returns whether url is an http or https URL in ASCII, without a user, a password or a fragment. */
bool http_client_url_valid(const char *url);
/* Returns whether HTTPS_PROXY is unset, or names a proxy that can be used. */
bool http_client_proxy_valid(void);
/* Returns whether a list as in NO_PROXY has the host: as *, by its name or address, or by a domain above it. */
bool http_client_host_listed(struct slice list, struct slice host);
/* Returns BG_OK if the file holds a certificate in PEM form. Otherwise e names the file and the reason. It blocks. */
int http_client_check_ca_file(const char *path, struct err *e) MUST_CHECK;
/* The options are copied, and ca_file must outlive the client. Returns NULL without memory. */
struct http_client *http_client_new(const struct http_client_options *o) MUST_CHECK;
/* Sends later requests to a copy of url, which http_client_url_valid() must accept. No request may be under way.
 * Returns BG_OK, or BG_ENOMEM, after which it must succeed before the next request. */
int http_client_set_url(struct http_client *c, const char *url) MUST_CHECK;
/* Adds a header to all later requests. The caller has checked both parts. Returns BG_OK or BG_ENOMEM. */
int http_client_add_header(struct http_client *c, struct slice name, struct slice value) MUST_CHECK;
/* Starts a POST, or a GET if body.ptr is NULL. No request may be under way, and body must live until done() is called.
 * Returns BG_OK, or BG_ENOMEM, after which done() is not called. */
int http_client_send(struct http_client *c, struct slice body) MUST_CHECK;
/* Returns the value of the answer's first header of that name, or SLICE_NONE. */
struct slice http_client_header(const struct http_client_answer *answer, const char *name);
/* Drops a request without calling done(), and waits for nothing. The loop must turn once more. NULL is allowed. */
void http_client_free(struct http_client *c);

#endif
