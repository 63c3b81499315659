/*
 * openapi.c: builds, caches and serves the OpenAPI document. Every client is held until the document is current, and is
 * then sent it in pieces.
 */
#include "api/openapi.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "api_internal.h"
#include "base/text.h"
#include "functions/rules/config_walk.h"
#include "openapi_document.h"
#include "openapi_types.h"

enum {
    DOCUMENT_BYTES_MAX = 128 * 1024 * 1024,
    PIECE_BYTES = 64 * 1024,
    CLIENTS_A_TURN = 8,
    KEEP_US = 60000000, /* lifetime of a document that nobody asks for */
    LATE_US = 20000000, /* a reader's longest wait for documentation that has never come */
    LOOK_US = 250000,
    CONDITION_BYTES = 256,
    VERSION_BYTES = 17
};

struct document {
    struct buf text;
    uint64_t key;  /* stamp of all that the document was made from */
    uint64_t hash; /* of the text alone, so that all gateways give the same ETag */
    size_t paths;
    bool is_late;       /* whether the documentation of a function is still expected */
    bool lacks_service; /* whether a service was left out */
    char version[VERSION_BYTES];
};

struct reader {
    struct list link;
    struct openapi *api;
    struct http_server *server;
    handle_t held;
    bool streaming;
    size_t sent;
    uint64_t since_us;
    char if_none_match[CONDITION_BYTES];
};

struct openapi {
    struct openapi_options o;
    const struct channel_config *channel; /* whose rules the HTTP API has */
    struct document current;
    struct document next;
    struct config_walk walk;
    struct named_schemas named; /* for the next document */
    struct buf named_text;      /* their members, written with the function that first uses each */
    struct docs_waiter docs_waiter;
    bool docs_asked;
    struct list waiting; /* readers that wait for a current document */
    struct list ready;   /* readers that can get their answer or their next piece */
    struct list blocked; /* readers that have not yet taken their last piece */
    struct timer work;
    struct timer expiry;
};

static void schedule(struct openapi *api)
{
    timer_arm_in(api->o.timers, &api->work, 0);
}

/* ---- readers ---- */

static void on_gone(void *ctx, uint64_t tag, struct slice unsent)
{
    struct reader *r = ctx;
    (void)tag;
    (void)unsent;
    list_remove(&r->link);
    free(r);
}

static void on_writable(void *ctx)
{
    struct reader *r = ctx;
    list_remove(&r->link);
    list_append(&r->api->ready, &r->link);
    schedule(r->api);
}

static const struct http_exchange_events exchange_events = {.writable = on_writable, .gone = on_gone};

static void drop_readers(struct list *readers, bool only_streaming)
{
    struct list *it, *next;
    list_each_safe (it, next, readers) {
        const struct reader *r = container_of(it, struct reader, link);
        if (r->streaming || !only_streaming)
            http_exchange_drop(r->server, r->held);
    }
}

static void put_cors(const struct openapi_options *o, struct http_response *res)
{
    if (o->is_public)
        buf_puts(&res->headers, "access-control-allow-origin: *\r\naccess-control-expose-headers: *\r\n");
}

/* A generator would make an empty or untyped client of an incomplete document, and see no error. */
static void refuse_for_now(struct http_response *res, const char *why)
{
    res->status = 503;
    res->content_type = "application/json; charset=utf-8";
    buf_puts(&res->headers, "retry-after: 1\r\n");
    buf_printf(&res->body, "{\"code\":\"unavailable\",\"message\":\"%s\",\"can_retry\":true}", why);
}

/* Answers at once, and returns false, unless the document is to follow in pieces. */
static bool begin_answer(struct reader *r, const struct document *d)
{
    const struct openapi_options *o = &r->api->o;
    struct http_response res = {
        .status = 200, .content_type = "application/json; charset=utf-8", .cache_control = "no-cache"};
    res.keep = !http_server_is_draining(r->server);
    put_cors(o, &res);
    if (!buf_ok(&d->text)) {
        res.status = 500;
        buf_puts(&res.body,
                 "{\"code\":\"internal\",\"message\":\"the document is too large; narrow http_api.functions\"}");
    } else {
        buf_printf(&res.headers, "etag: %s\"%s\"\r\n", o->compressed ? "W/" : "", d->version);
        if (strstr(r->if_none_match, d->version) || strcmp(r->if_none_match, "*") == 0)
            res.status = 304;
        else if (d->text.len <= PIECE_BYTES)
            buf_add_slice(&res.body, buf_slice(&d->text));
        else
            r->streaming = true;
    }
    if (r->streaming)
        http_exchange_begin(r->server, r->held, &res);
    else
        http_exchange_answer(r->server, r->held, &res);
    buf_fini(&res.headers);
    buf_fini(&res.body);
    return r->streaming;
}

static void serve(struct openapi *api, struct reader *r)
{
    if (r->streaming || begin_answer(r, &api->current)) {
        struct slice piece = slice_drop(buf_slice(&api->current.text), r->sent);
        piece.len = piece.len < PIECE_BYTES ? piece.len : PIECE_BYTES;
        r->sent += piece.len;
        http_exchange_write(r->server, r->held, piece, false);
        if (r->sent < api->current.text.len) {
            list_append(http_exchange_unsent(r->server, r->held) ? &api->blocked : &api->ready, &r->link);
            return;
        }
        http_exchange_write(r->server, r->held, SLICE_NONE, true);
    }
    free(r);
}

/* ---- the document ---- */

static struct function_list own_list(const struct openapi *api)
{
    const struct http_api_settings *s = &(*api->o.live)->http_api;
    return (struct function_list){s->functions, s->functions_count};
}

bool openapi_offers(const void *openapi, const struct fun_config *fc)
{
    const struct openapi *api = openapi;
    const struct function_list own = own_list(api);
    return function_list_has(&own, fc) && function_list_has(&api->channel->functions, fc);
}

static uint64_t hash_info(uint64_t hash, const struct openapi_settings *s)
{
    return api_hash_text(api_hash_text(api_hash_text(hash, s->title), s->version), s->server);
}

/* A document depends on the functions, their documentation, and the options that a reload may change. */
static uint64_t current_key(const struct openapi *api)
{
    const struct http_api_settings *s = &(*api->o.live)->http_api;
    const struct function_list own = own_list(api);
    uint64_t key = hash_info(function_docs_generation(api->o.docs) + api_marks_hash(*api->o.live), &s->openapi);
    return function_list_hash(&own, function_list_hash(&api->channel->functions, key));
}

static void add_function(void *ctx, const struct fun_config *fc, bool latest)
{
    struct openapi *api = ctx;
    struct document *d = &api->next;
    if (!latest || !buf_ok(&d->text) || !openapi_offers(api, fc))
        return;
    bool is_left_out = function_docs_leave_out(api->o.docs, fc);
    d->lacks_service |= is_left_out;
    d->is_late |= function_docs_state(api->o.docs, fc) == DOCS_LATE;
    if (d->is_late || is_left_out)
        return;
    const struct named_schema *last_named = api->named.last;
    size_t start = d->text.len;
    buf_puts(&d->text, d->paths++ ? ",\n" : "\n");
    openapi_put_path(&d->text, &api->o, fc, &api->named);
    openapi_put_named(&api->named_text, &api->named, last_named);
    d->hash = hash_keyed((const uint64_t[]){d->hash, 0}, d->text.data + start, d->text.len - start);
}

static void forget_named(struct openapi *api)
{
    named_schemas_fini(&api->named);
    buf_fini(&api->named_text);
    api->named_text = (struct buf){0};
}

static void begin_document(struct openapi *api)
{
    struct document *d = &api->next;
    *d = (struct document){.key = current_key(api)};
    d->hash = hash_keyed((const uint64_t[]){0, 0}, BEAMGATE_VERSION, strlen(BEAMGATE_VERSION));
    buf_init(&d->text, DOCUMENT_BYTES_MAX);
    openapi_put_head(&d->text, &api->o);
    d->text.failed |= config_walk_begin(&api->walk, api->o.db) != BG_OK;
}

/* Only one document is kept. Whoever is still reading one with another text loses the connection, and can ask again. */
static void end_document(struct openapi *api)
{
    struct document *d = &api->next;
    const struct openapi_settings *info = &(*api->o.live)->http_api.openapi;
    config_walk_end(&api->walk);
    for (const struct named_schema *s = api->named.first; s; s = s->next)
        d->hash = hash_keyed((const uint64_t[]){d->hash, 0}, s->schema.ptr, s->schema.len);
    d->hash = hash_info(d->hash, info);
    (void)snprintf(d->version, sizeof(d->version), "%016" PRIx64, d->hash);
    openapi_put_info(&d->text, info, d->version);
    openapi_put_tail(&d->text, &api->o, buf_slice(&api->named_text));
    d->text.failed |= !buf_ok(&api->named_text);
    forget_named(api);
    if (d->hash != api->current.hash || !buf_ok(&d->text)) {
        drop_readers(&api->ready, true);
        drop_readers(&api->blocked, true);
    }
    buf_fini(&api->current.text);
    api->current = *d;
    *d = (struct document){0};
}

static bool is_being_made(const struct openapi *api)
{
    return api->next.text.limit > 0;
}

static void abandon_document(struct openapi *api)
{
    config_walk_end(&api->walk);
    forget_named(api);
    buf_fini(&api->next.text);
    api->next = (struct document){0};
}

/* Readers wait for a while if documentation may still come. Otherwise the document would be empty. */
static void await_docs(struct openapi *api, bool is_late)
{
    struct http_response res = {.keep = true};
    put_cors(&api->o, &res);
    refuse_for_now(&res, "a node has not given the documentation of its functions yet");
    while (!list_empty(&api->waiting)) {
        struct reader *r = container_of(api->waiting.next, struct reader, link);
        if (is_late && api->o.timers->now_us - r->since_us < LATE_US)
            break;
        list_pop(&api->waiting);
        http_exchange_answer(r->server, r->held, &res);
        free(r);
    }
    buf_fini(&res.headers);
    buf_fini(&res.body);
    api->docs_asked = false;
    if (!list_empty(&api->waiting))
        timer_arm_in(api->o.timers, &api->work, LOOK_US);
}

/* Does a piece of the work towards a current document. Returns true when there is one. */
static bool update_document(struct openapi *api)
{
    if (!is_being_made(api)) {
        if (api->current.text.len && api->current.key == current_key(api))
            return true;
        begin_document(api);
    }
    bool more = config_walk_step(&api->walk, add_function, api);
    bool is_late = api->next.is_late;
    if (is_late || (!more && api->next.lacks_service && api->next.paths == 0)) {
        abandon_document(api);
        await_docs(api, is_late);
        return false;
    }
    if (!more)
        end_document(api);
    return !more;
}

static void on_docs(struct docs_waiter *w)
{
    struct openapi *api = container_of(w, struct openapi, docs_waiter);
    api->docs_asked = true;
    schedule(api);
}

static void on_work(struct timer *t)
{
    struct openapi *api = container_of(t, struct openapi, work);
    if (!api->docs_asked && !list_empty(&api->waiting))
        api->docs_asked = function_docs_refresh(api->o.docs, &api->docs_waiter);
    if (api->docs_asked && update_document(api)) {
        api->docs_asked = false;
        list_append_all(&api->ready, &api->waiting);
    }
    for (int i = 0; i < CLIENTS_A_TURN && !list_empty(&api->ready); i++)
        serve(api, container_of(list_pop(&api->ready), struct reader, link));
    if (api->docs_asked || !list_empty(&api->ready))
        schedule(api);
    timer_arm_in(api->o.timers, &api->expiry, KEEP_US);
}

static void on_expiry(struct timer *t)
{
    struct openapi *api = container_of(t, struct openapi, expiry);
    if (list_empty(&api->ready) && list_empty(&api->blocked))
        buf_fini(&api->current.text);
    else
        timer_arm_in(api->o.timers, t, KEEP_US);
}

/* ---- the route ---- */

static enum route_result on_request(void *ctx, const struct http_request *req, struct http_response *res)
{
    struct openapi *api = ctx;
    const struct http_head *h = req->head;
    if (!http_path_is(h->path, api->o.path, "openapi.json"))
        return ROUTE_NEXT;
    put_cors(&api->o, res);
    if (api->o.is_public && slice_is(h->method, "OPTIONS")) {
        res->status = 204;
        buf_puts(&res->headers, "access-control-allow-headers: authorization, *\r\n");
        return ROUTE_ANSWERED;
    }
    if (!slice_is(h->method, "GET") && !slice_is(h->method, "HEAD")) {
        res->status = 405;
        buf_puts(&res->headers, "allow: GET, HEAD\r\n");
        return ROUTE_ANSWERED;
    }
    if (api->o.is_loading(api->o.ctx)) {
        refuse_for_now(res, "the functions have not been pulled yet");
        return ROUTE_ANSWERED;
    }
    http_server_expect_half_close(req->server);
    struct reader *r = calloc(1, sizeof(*r));
    handle_t held = r ? http_exchange_open(req->server, &exchange_events, r, 0) : HANDLE_NONE;
    if (held == HANDLE_NONE) {
        free(r);
        res->status = 503;
        return ROUTE_ANSWERED;
    }
    *r = (struct reader){.api = api, .server = req->server, .held = held, .since_us = api->o.timers->now_us};
    struct slice condition;
    uint32_t pos = 0;
    if (http_header_next(h, "if-none-match", &pos, &condition))
        slice_cstr(condition, r->if_none_match, sizeof(r->if_none_match));
    http_exchange_park(req->server, held, HTTP_PARK_WITH_BODY);
    list_append(&api->waiting, &r->link);
    schedule(api);
    return ROUTE_ANSWERED;
}

struct openapi *openapi_new(const struct openapi_options *o, struct http_routes *routes)
{
    struct openapi *api = calloc(1, sizeof(*api));
    if (!api)
        return NULL;
    api->o = *o;
    api->channel = socket_channel(o->socket, (*o->live)->http_api.channel);
    api->docs_waiter.ready = on_docs;
    api->work.fn = on_work;
    api->expiry.fn = on_expiry;
    list_init(&api->waiting);
    list_init(&api->ready);
    list_init(&api->blocked);
    http_routes_add(routes, (struct http_route){.handle = on_request}, api, o->admin_only);
    return api;
}

void openapi_free(struct openapi *api)
{
    if (!api)
        return;
    drop_readers(&api->waiting, false);
    drop_readers(&api->ready, false);
    drop_readers(&api->blocked, false);
    timer_disarm(api->o.timers, &api->work);
    timer_disarm(api->o.timers, &api->expiry);
    function_docs_cancel(&api->docs_waiter);
    abandon_document(api);
    buf_fini(&api->current.text);
    free(api);
}
