/*
 * http_client.h: requests to one URL, one at a time, by libcurl on the event loop. Certificates are verified, redirects
 * are not followed, and the proxies of the environment are not used.
 */
#ifndef BEAMGATE_HTTP_CLIENT_H
#define BEAMGATE_HTTP_CLIENT_H

#include "base/buf.h"
#include "base/timers.h"
#include "cluster/dist/host_lookup.h"

struct http_client;

/* The outcome of a request. It is valid during the call of done(). */
struct http_client_answer {
    unsigned status;        /* It is 0 if no status line has arrived. */
    const char *error;      /* It is NULL if the whole answer has arrived. */
    struct slice body;      /* It is empty after an error. */
    uint64_t retry_after_s; /* It comes from Retry-After, and is 0 without that header. */
};

struct http_client_options {
    uv_loop_t *loop;
    struct timers *timers;
    const char *url;          /* http_client_url_valid() must accept it. */
    const char *ca_file;      /* These authorities are trusted in place of the system's, unless it is NULL. */
    size_t max_body_bytes;    /* A longer answer is an error. */
    uint64_t timeout_us;      /* It covers the whole request, from the name lookup on. */
    host_resolve_fn *resolve; /* NULL stands for getaddrinfo(). */
    /* It is called once for each request. It may send the next one, but must not free the client. */
    void (*done)(void *ctx, const struct http_client_answer *answer);
    void *ctx;
};

/* Returns whether url is an http or https URL in ASCII, without a user, a password or a fragment. */
bool http_client_url_valid(const char *url);
/* The options and their texts are copied. Returns NULL without memory. */
struct http_client *http_client_new(const struct http_client_options *o) MUST_CHECK;
/* Adds a header to all later requests. The caller has checked both parts. Returns BG_OK or BG_ENOMEM. */
int http_client_add_header(struct http_client *c, struct slice name, struct slice value) MUST_CHECK;
/* Starts a POST, or a GET if body.ptr is NULL. No request may be under way, and body must live until done() is called.
 * Returns BG_OK, or BG_ENOMEM, after which done() is not called. */
int http_client_send(struct http_client *c, struct slice body) MUST_CHECK;
/* Drops a request without calling done(), and waits for nothing. The loop must turn once more. NULL is allowed. */
void http_client_free(struct http_client *c);

#endif
