/*
 * hosted_request.c: a client's HTTP request as the map from which the module on the node makes a Plug.Conn. What the
 * client sent goes as it came, in binaries, but for header names, which Plug wants in lower case.
 */
#include "exchange.h"

#include <ctype.h>
#include <stdlib.h>
#include <strings.h>

#include "edge/auth/connect_info.h"
#include "net/forwarding.h"
#include "net/gate.h"

enum { SAVED_PAIRS = 7, OTHER_PAIRS = 4 };

static void put_pairs(struct buf *out, const struct http_head *h, const struct client_source *from)
{
    int64_t port;
    struct slice host = remote_host(h, from, &port);
    pair_atom(out, "scheme", from->tls ? "https" : "http");
    pair_key(out, "host");
    term_put_binary(out, host);
    pair_uint(out, "port", (uint64_t)port);
    pair_binary(out, "request_path", h->path);
    pair_key(out, "peer");
    term_put_map(out, 3);
    pair_key(out, "address");
    remote_put_address(out, from);
    pair_uint(out, "port", from->port);
    pair_binary(out, "ssl_cert", from->certificate.len ? from->certificate : SLICE_NONE);
    pair_key(out, "sock");
    term_put_map(out, 2);
    pair_key(out, "address"); /* The listener may have the wildcard address, so that is what is told. */
    term_put_tuple(out, 4);
    for (int i = 0; i < 4; i++)
        term_put_int(out, 0);
    pair_uint(out, "port", from->local_port);
    pair_atom(out, "ssl", "nil");
}

/* The gateway sets these itself when it polls for a client. */
static bool is_of_polling(struct slice name)
{
    static const char *const names[] = {"x-phoenix-longpoll-token", "content-type", "content-length"};
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        if (name.len == strlen(names[i]) && strncasecmp(name.ptr, names[i], name.len) == 0)
            return true;
    return false;
}

static void put_header(struct buf *out, const struct http_header *header, struct saved_request *head)
{
    term_put_tuple(out, 2);
    term_put_binary(out, header->name);
    for (size_t k = 1; buf_ok(out) && k <= header->name.len; k++)
        out->data[out->len - k] = (uint8_t)tolower(out->data[out->len - k]);
    term_put_binary(out, header->value);
    head->headers_count++;
}

/* An application with pages relies on the gateway's filter, and any of its routes can be reached this way (U-008). */
static void put_headers(struct buf *out, const struct app_request *req, struct saved_request *head)
{
    const struct app *app = req->host->app;
    bool adds = is_on(app->set->forwarded_headers), filters = adds || is_on(app->set->pages);
    struct http_header made[FORWARDING_HEADERS];
    for (uint32_t i = 0; i < req->head->headers_count; i++) {
        const struct http_header *header = &req->head->headers[i];
        if (req->wish == APP_POLLING && is_of_polling(header->name))
            continue;
        if (filters && forwarding_is_untrusted(header->name, req->from, app->h->o.client_address_header))
            continue;
        put_header(out, header, head);
        if (header->name.len == 6 && strncasecmp(header->name.ptr, "origin", 6) == 0) {
            head->origin_len = (uint32_t)header->value.len;
            head->origin_at = (uint32_t)out->len - head->origin_len;
        }
    }
    for (uint32_t i = 0, count = adds ? forwarding_make(req->head, req->from, made) : 0; i < count; i++)
        put_header(out, &made[i], head);
}

uint64_t request_address(const struct app_request *req)
{
    return req->from->at ? gate_asker(req->from->at)->id : 0;
}

static bool is_anonymous(const struct app_request *req)
{
    static const char *const names[] = {"cookie", "authorization", "sec-websocket-protocol", "x-phoenix-authtoken"};
    struct slice value;
    for (struct slice query = req->head->query; query.len;) {
        value = slice_split(&query, '&');
        struct slice key = slice_split(&value, '=');
        if (value.len && !slice_is(key, "vsn") && !poll_numbers_has_key(key))
            return false;
    }
    for (uint32_t i = 0, pos = 0; i < ARRAY_SIZE(names); i++, pos = 0)
        if (http_header_next(req->head, names[i], &pos, &value))
            return false;
    return !req->from->certificate.len;
}

void exchange_note_credentials(struct exchange *x, const struct app_request *req)
{
    struct slice value;
    uint32_t pos = 0;
    x->anonymous = is_anonymous(req);
    x->lacks_cookie = !http_header_next(req->head, "cookie", &pos, &value);
}

/* The gateway numbers its own polls, and Phoenix would move the state of a resumable socket to a process that the
 * gateway does not know (A-7101). */
static void put_client_query(struct buf *out, const struct app_request *req)
{
    if (req->wish == APP_FORWARD)
        buf_add_slice(out, req->head->query);
    else
        poll_numbers_strip(out, req->head->query);
}

struct saved_request *request_save(const struct app_request *req)
{
    struct buf *bytes = &req->host->app->h->text;
    struct saved_request head = {.wants_caller = req->wants_caller};
    buf_reset(bytes);
    put_pairs(bytes, req->head, req->from);
    head.pairs_len = (uint32_t)bytes->len;
    put_headers(bytes, req, &head);
    head.headers_len = (uint32_t)bytes->len - head.pairs_len;
    put_client_query(bytes, req);
    head.query_len = (uint32_t)bytes->len - head.pairs_len - head.headers_len;
    struct saved_request *saved = buf_ok(bytes) ? malloc(sizeof(*saved) + bytes->len) : NULL;
    if (saved) {
        *saved = head;
        memcpy(saved->bytes, bytes->data, bytes->len);
    }
    return saved;
}

static size_t caller_offset(const struct saved_request *saved)
{
    return (size_t)saved->pairs_len + saved->headers_len + saved->query_len;
}

bool request_keep_caller(struct saved_request **saved, struct slice caller)
{
    struct saved_request *grown = realloc(*saved, sizeof(*grown) + caller_offset(*saved) + caller.len);
    if (!grown)
        return false;
    memcpy(grown->bytes + caller_offset(grown), caller.ptr, caller.len);
    grown->caller_len = (uint32_t)caller.len;
    *saved = grown;
    return true;
}

struct slice request_caller(const struct saved_request *saved)
{
    return slice_make(saved->bytes + caller_offset(saved), saved->caller_len);
}

static void put_query(struct buf *out, struct slice query, const struct request_extra *extra)
{
    struct buf whole;
    if (!extra->token.len) {
        term_put_binary(out, query);
        return;
    }
    buf_init(&whole, 0);
    buf_add_slice(&whole, query);
    buf_puts(&whole, query.len ? "&token=" : "token="); /* Of equal parameters Plug takes the last. */
    buf_add_slice(&whole, extra->token);
    poll_number_put(&whole, slice_is(extra->method, "GET") ? POLL_GET : POLL_POST, extra->number);
    term_put_binary(out, buf_slice(&whole));
    out->failed = out->failed || !buf_ok(&whole);
    buf_fini(&whole);
}

void request_put(struct buf *out, const struct saved_request *saved, const struct request_extra *extra)
{
    const char *headers = saved->bytes + saved->pairs_len;
    uint32_t headers_count = saved->headers_count + (extra->content_type.len > 0);
    term_put_map(out, SAVED_PAIRS + OTHER_PAIRS + saved->wants_caller);
    if (saved->wants_caller)
        pair_atom(out, "wants_caller", "true");
    buf_add(out, saved->bytes, saved->pairs_len);
    pair_binary(out, "method", extra->method);
    pair_key(out, "query_string");
    put_query(out, slice_make(headers + saved->headers_len, saved->query_len), extra);
    pair_key(out, "body");
    term_put_binary(out, extra->body);
    pair_key(out, "req_headers");
    term_put_list(out, headers_count);
    buf_add(out, headers, saved->headers_len);
    if (extra->content_type.len) {
        term_put_tuple(out, 2);
        term_put_text(out, "content-type");
        term_put_binary(out, extra->content_type);
    }
    if (headers_count)
        term_put_nil(out);
}
