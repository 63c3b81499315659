/*
 * api_call.c: one call, between its HTTP client and its run in the pipeline.
 *
 * A call lives while it has a client or a run. The pipeline's callbacks only note what has come and put the call into
 * api->ready. Writing, cancelling and freeing happen from there before the loop waits again, so never below the
 * pipeline. When the client leaves the run is cancelled, unless it was answered with 202 or has an Idempotency-Key.
 */
#include "api_internal.h"

#include <stdlib.h>

#include "base/blob.h"
#include "base/gather.h"
#include "base/text.h"
#include "codec/topic.h"
#include "codec/transcode.h"
#include "functions/rules/json_schema.h"
#include "functions/services/executor.h"

enum { BEHIND_BYTES = 256 * 1024, KEEP_BYTES = 16 * 1024, SIGN_OF_LIFE_US = 15000000 };
enum { HASH_PIECE = 1024 * 1024, LINK_LOOK_US = 10000 };

static const char unavailable[] = "\"Service temporarily unavailable\"";
static const char internal[] = "\"Internal Server Error\"";

static struct api *api_of(const struct api_call *c)
{
    return c->endpoint->api;
}

void api_call_send(struct api_call *c)
{
    struct api *api = api_of(c);
    if (!list_linked(&c->ready))
        list_append(&api->ready, &c->ready);
    if (!timer_armed(&api->flush))
        (void)timer_arm_in(api->o.timers, &api->flush, 0); /* If that fails, the next call tries again. */
}

/* ---- the outcome ---- */

/* A request that has not run frees its key, so that the next try runs. What is kept begins with the code. */
static void settle_key(struct api_call *c, const struct api_outcome *outcome)
{
    struct api *api = api_of(c);
    bool may_have_run = outcome->code < API_INVALID || outcome->code >= API_INTERNAL;
    struct buf answer = {0};
    c->keyed = false;
    if (outcome->can_retry || !may_have_run) {
        idempotency_forget(&api->keys, &c->key);
        return;
    }
    buf_putc(&answer, (int)outcome->code);
    buf_add_slice(&answer, outcome->json);
    idempotency_finish(&api->keys, &c->key, api->o.timers->now_us, buf_ok(&answer) ? buf_slice(&answer) : SLICE_NONE);
    buf_fini(&answer);
}

static void set_outcome(struct api_call *c, enum api_code code, bool can_retry)
{
    c->outcome = (struct api_outcome){code, can_retry, c->large ? c->large->bytes : buf_slice(&c->result)};
    if (!buf_ok(&c->result))
        c->outcome = (struct api_outcome){API_INTERNAL, false, SLICE_LIT(internal)};
    c->ended = true;
    api_call_send(c);
}

void api_call_end(struct api_call *c, enum api_code code, const char *message)
{
    if (!c->ended)
        c->outcome = (struct api_outcome){code, false, slice_str(message)};
    c->ended = true;
    api_call_send(c);
}

/* ---- what the pipeline says ---- */

static int put_value(struct buf *out, struct slice term, struct slice json, struct term_structs *structs)
{
    const struct term_to_json_options options = {.structs = structs};
    size_t before = out->len;
    int rc = term.len ? term_to_json(term, out, &options, NULL) : BG_OK;
    if (!term.len)
        buf_add_slice(out, json.len ? json : SLICE_LIT("null"));
    if (rc == BG_OK && !buf_ok(out))
        rc = BG_ELIMIT;
    if (rc != BG_OK)
        buf_truncate(out, before);
    return rc;
}

static bool collect(struct api_call *c, struct slice json)
{
    if (!lasting_take(&api_of(c)->collected, c->asker->id, json.len + 1))
        return false;
    c->collected += json.len + 1;
    buf_putc(&c->result, c->result.len ? ',' : '[');
    buf_add_slice(&c->result, json);
    return buf_ok(&c->result);
}

/* The first item comes inside a Response of its own (E-146), whose JSON already has the texts of its structs. */
static int take_item(struct api_call *c, const struct response *resp, struct term_structs *structs)
{
    struct buf *json = &api_of(c)->scratch;
    struct slice text = resp->nested_term.len ? json_member(resp->result_json, SLICE_LIT("result")) : resp->result_json;
    buf_shrink(json, KEEP_BYTES);
    int rc = put_value(json, resp->result_term, text, structs);
    if (rc != BG_OK)
        return rc;
    if (json->len > c->result.limit || (c->format->collects && !collect(c, buf_slice(json))))
        return BG_ELIMIT;
    c->items++;
    if (c->format->item) {
        c->format->item(c, buf_slice(json), &c->out);
        api_call_send(c);
    }
    return BG_OK;
}

static int take_part(struct api_call *c, const struct response *resp, struct term_structs *structs)
{
    int rc = resp->result_term.len || resp->result_json.len ? take_item(c, resp, structs) : BG_OK;
    if (rc != BG_OK || resp->has_more)
        return rc;
    buf_puts(&c->result, c->result.len ? "]" : "[]");
    set_outcome(c, API_OK, false);
    return BG_OK;
}

static int on_response(void *owner, struct slice request_id, const struct response *resp, struct term_structs *structs)
{
    struct api_call *c = owner;
    (void)request_id;
    c->responded = true;
    if (c->ended)
        return BG_OK;
    if (resp->error.ptr) {
        buf_reset(&c->result);
        c->bad_arguments = resp->failure == FAILURE_ARGUMENTS && resp->code == API_OK;
        set_outcome(c, api_take_error(resp, &c->result), resp->can_retry);
        return BG_OK;
    }
    if (resp->async && !c->replied) { /* This is the acknowledgement (E-136, E-145). */
        c->is_stream = resp->has_more;
        return BG_OK;
    }
    if (c->is_stream)
        return take_part(c, resp, structs);
    struct slice json = resp->result_json;
    if (resp->large)
        c->large = blob_keep(resp->large, &json);
    int rc = c->large ? BG_OK : put_value(&c->result, resp->result_term, json, structs);
    if (rc == BG_OK)
        set_outcome(c, API_OK, false);
    return rc;
}

/* What is wrong with the arguments of a sync function is said only in the reply (E-008). A function of type none gets
 * nothing but its reply (E-137). */
static void on_reply(void *owner, bool ok, struct slice text)
{
    struct api_call *c = owner;
    c->replied = true;
    c->detached = (c->detached && !c->is_stream) || !c->responded;
    if (!ok && c->bad_arguments) {
        buf_reset(&c->result);
        buf_add_slice(&c->result, text);
        set_outcome(c, API_INVALID, false);
    }
    if (c->detached)
        api_call_send(c);
}

static void on_done(void *owner)
{
    struct api_call *c = owner;
    c->run = HANDLE_NONE;
    api_call_end(c, c->detached && c->replied ? API_ACCEPTED : API_UNAVAILABLE, unavailable);
}

static bool is_behind(void *owner)
{
    const struct api_call *c = owner;
    const struct api *api = api_of(c);
    size_t unsent = c->out.len + (c->is_open ? http_server_stream_unsent(api->server, c->client) : 0);
    return unsent >= BEHIND_BYTES || unsent >= api->o.config->limits.max_buffered_bytes / 2;
}

/* ---- the client ---- */

static void forget_client(struct api_call *c)
{
    if (c->is_open)
        metric_dec(api_of(c)->o.metrics, METRIC_API_STREAMS);
    c->is_open = false;
    c->client = HANDLE_NONE;
    timer_disarm(api_of(c)->o.timers, &c->timer);
}

static void on_gone(void *ctx, uint64_t tag, struct slice unsent)
{
    (void)tag;
    (void)unsent;
    forget_client(ctx);
    api_call_send(ctx);
}

static struct http_response *begin_response(const struct api_call *c)
{
    struct api *api = api_of(c);
    struct http_response *res = &api->response;
    *res = (struct http_response){.status = 200, .keep = !api->draining, .headers = res->headers, .body = res->body};
    buf_add_slice(&res->headers, c->headers);
    return res;
}

static void end_response(struct http_response *res)
{
    buf_shrink(&res->headers, KEEP_BYTES);
    buf_shrink(&res->body, KEEP_BYTES);
}

static void drop_client(struct api_call *c)
{
    http_server_drop(api_of(c)->server, c->client);
    forget_client(c);
}

static void open_stream(struct api_call *c)
{
    struct http_response *res = begin_response(c);
    bool strict = is_on(api_of(c)->o.config->listen.strict_http);
    res->content_type = c->format->events ? "text/event-stream" : "application/x-ndjson";
    if (strict)
        res->content_type =
            c->format->events ? "text/event-stream; charset=utf-8" : "application/x-ndjson; charset=utf-8";
    res->cache_control = c->format->tagged ? "private, no-store, no-transform" : "no-cache, no-transform";
    buf_puts(&res->headers, "x-accel-buffering: no\r\n");
    c->out.failed |= !buf_ok(&res->headers);
    if (buf_ok(&c->out))
        http_server_stream(api_of(c)->server, c->client, res, NULL);
    end_response(res);
    c->is_open = true;
    metric_inc(api_of(c)->o.metrics, METRIC_API_STREAMS);
}

static void send_items(struct api_call *c)
{
    if (!c->is_open)
        open_stream(c);
    if (!buf_ok(&c->out)) {
        drop_client(c);
        return;
    }
    http_server_stream_write(api_of(c)->server, c->client, buf_slice(&c->out));
    buf_shrink(&c->out, 0);
}

/* A stream that fails before its first item has a status of its own. */
static void send_outcome(struct api_call *c, const struct api_outcome *outcome)
{
    struct http_server *server = api_of(c)->server;
    bool has_items = c->is_open || c->out.len || !buf_ok(&c->out);
    if (has_items || (c->is_stream && c->format->item && outcome->code == API_OK)) {
        c->format->end(c, outcome, &c->out);
        send_items(c);
        http_server_stream_end(server, c->client);
    } else {
        struct http_response *res = begin_response(c);
        c->format->answer(c, outcome, res);
        if (buf_ok(&res->headers) && buf_ok(&res->body))
            http_server_release(server, c->client, res);
        else
            drop_client(c);
        end_response(res);
    }
    forget_client(c);
}

static void arm_timer(struct api_call *c)
{
    struct timers *timers = api_of(c)->o.timers;
    uint64_t due_us = c->format->events ? timers->now_us + SIGN_OF_LIFE_US : UINT64_MAX;
    if (c->deadline_us && c->deadline_us < due_us)
        due_us = c->deadline_us;
    if (due_us != UINT64_MAX && timer_arm(timers, &c->timer, due_us) != BG_OK)
        api_call_end(c, API_INTERNAL, internal);
}

/* A comment keeps proxies from closing a quiet event stream. */
static void on_timer(struct timer *t)
{
    struct api_call *c = container_of(t, struct api_call, timer);
    if (c->deadline_us && c->deadline_us <= api_of(c)->o.timers->now_us && !c->ended) {
        send_outcome(c, &(struct api_outcome){API_DEADLINE, false, SLICE_LIT("\"Connect-Timeout-Ms is over\"")});
    } else if (!c->ended) {
        if (c->is_stream)
            buf_puts(&c->out, ":\n\n");
        arm_timer(c);
    }
    api_call_send(c);
}

/* ---- life ---- */

static void call_free(struct api_call *c)
{
    struct api *api = api_of(c);
    if (c->run != HANDLE_NONE)
        executor_cancel(api->o.executor, c->run);
    if (c->keyed)
        settle_key(c, &(struct api_outcome){API_UNAVAILABLE, false, SLICE_LIT(unavailable)});
    if (c->collected)
        lasting_give(&api->collected, c->asker->id, c->collected);
    function_docs_cancel(&c->docs);
    list_remove(&c->all);
    list_remove(&c->ready);
    list_remove(&c->listens);
    gate_user_leave(api->gate, c->seat);
    gate_release(api->gate, c->asker, api->o.timers->now_us);
    buf_fini(&c->result);
    blob_unref(c->large);
    buf_fini(&c->out);
    free(c);
}

/* Hashes the next piece of a result that gets an ETag, under a key that is the same on all gateways. Returns true if
 * there is more. */
static bool hash_piece(struct api_call *c)
{
    if (!c->format->tagged || !c->ended || c->outcome.code != API_OK || c->is_stream)
        return false;
    struct slice rest = slice_drop(c->outcome.json, c->hashed);
    size_t len = rest.len < HASH_PIECE ? rest.len : HASH_PIECE;
    if (len)
        c->hash = hash_keyed((const uint64_t[]){c->hash, 0}, rest.ptr, len);
    c->hashed += len;
    return len < rest.len;
}

/* Tells whether the answer has to wait, and then has the call looked at again. A request is not accepted while its node
 * is being connected to, since that may fail. */
static bool postpone(struct api_call *c)
{
    struct api *api = api_of(c);
    bool connecting = c->detached && c->replied && !c->ended && executor_awaits_link(api->o.executor, c->run);
    if (c->client == HANDLE_NONE || !(connecting || hash_piece(c)))
        return false;
    if (timer_arm_in(api->o.timers, &c->timer, connecting ? LINK_LOOK_US : 0) != BG_OK)
        drop_client(c);
    return c->client != HANDLE_NONE;
}

static void flush_call(struct api_call *c)
{
    static const struct api_outcome accepted = {.code = API_ACCEPTED};
    if (postpone(c))
        return;
    bool goes_on = c->detached && c->replied && !c->ended;
    const struct api_outcome *outcome = goes_on ? &accepted : c->ended ? &c->outcome : NULL;
    if (outcome && c->keyed)
        settle_key(c, outcome);
    if (outcome && c->client != HANDLE_NONE)
        send_outcome(c, outcome);
    else if (c->client != HANDLE_NONE && (c->out.len || !buf_ok(&c->out)))
        send_items(c);
    if (c->client == HANDLE_NONE && !goes_on && !c->keyed)
        call_free(c);
}

static void on_flush(struct timer *t)
{
    struct api *api = container_of(t, struct api, flush);
    while (!list_empty(&api->ready))
        flush_call(container_of(list_pop(&api->ready), struct api_call, ready));
}

static struct api_call *call_new(const struct api_visit *v, const struct api_order *order)
{
    const struct session *who = &v->who;
    uint32_t roles = 0;
    for (size_t i = 0; i < v->role_texts.len; i++)
        roles += v->role_texts.ptr[i] == '\0';
    size_t texts = who->user_id.len + who->ip_address.len + who->device_id.len + who->traceparent.len +
                   v->role_texts.len + v->id.len + v->res->headers.len + order->notes[0].len + order->notes[1].len;
    texts += who->claims.len + who->assigns.len;
    struct api_call *c = malloc(sizeof(*c) + roles * sizeof(struct slice) + texts);
    if (!c)
        return NULL;
    char *at = (char *)(c->roles + roles);
    *c = (struct api_call){
        .endpoint = v->endpoint, .format = order->format, .detached = order->detached, .timer.fn = on_timer};
    c->who.user_id = slice_keep(&at, who->user_id);
    c->who.ip_address = slice_keep(&at, who->ip_address);
    c->who.device_id = slice_keep(&at, who->device_id);
    c->who.traceparent = slice_keep(&at, who->traceparent);
    c->who.claims = slice_keep(&at, who->claims);
    c->who.assigns = slice_keep(&at, who->assigns);
    c->who.roles = c->roles;
    for (struct slice rest = slice_keep(&at, v->role_texts); c->who.roles_count < roles;)
        c->roles[c->who.roles_count++] = slice_split(&rest, '\0');
    c->id = slice_keep(&at, v->id);
    c->headers = slice_keep(&at, buf_slice(&v->res->headers));
    c->notes[0] = slice_keep(&at, order->notes[0]);
    c->notes[1] = slice_keep(&at, order->notes[1]);
    c->result.limit = v->endpoint->api->o.config->requests.max_result_bytes;
    c->modern = order->modern;
    list_init(&c->ready);
    list_init(&c->listens);
    list_append(&v->endpoint->api->calls, &c->all);
    return c;
}

struct api_call *api_call_open(const struct api_visit *v, const struct api_order *order)
{
    struct api *api = v->endpoint->api;
    struct api_call *c = call_new(v, order);
    if (c && c->who.user_id.len) {
        c->asker = gate_hold_user(api->gate, c->who.user_id);
    } else if (c) {
        c->asker = gate_asker(v->req->from->at);
        gate_hold(c->asker);
    }
    if (c && c->asker)
        c->client = http_server_hold(api->server, on_gone, c, 0);
    if (!c || c->client == HANDLE_NONE) {
        if (c)
            call_free(c);
        api_refuse(v, API_UNAVAILABLE, failure_rows[FAILURE_UNAVAILABLE].text);
        return NULL;
    }
    c->who.client = c->asker->id;
    c->deadline_us = order->timeout_ms ? api->o.timers->now_us + (uint64_t)order->timeout_ms * 1000 : 0;
    http_server_hold_seated(api->server, c->client);
    gather_asked(api->o.gather, handle_index(c->client));
    arm_timer(c);
    return c;
}

/* An argument that must equal the user (E-052) is filled in when the caller leaves it out. */
static void put_args(struct buf *out, const struct api_order *order, struct slice user)
{
    const struct arg_spec *own = order->fc && user.len ? json_schema_user_arg(order->fc) : NULL;
    struct slice args = order->args.len ? order->args : SLICE_LIT("{}");
    if (own && !json_member(args, own->name).ptr) {
        buf_putc(out, '{');
        json_put_text(out, own->name);
        buf_putc(out, ':');
        json_put_text(out, user);
        args = slice_drop(args, 1);
        if (*json_skip_space(args.ptr, slice_end(args)) != '}')
            buf_putc(out, ',');
    }
    buf_add_slice(out, args);
}

static void put_payload(struct buf *out, const struct api_visit *v, const struct api_order *order)
{
    buf_puts(out, "{\"service\":");
    json_put_text(out, order->service);
    buf_puts(out, ",\"request_type\":");
    json_put_text(out, order->function);
    if (order->version.ptr) {
        buf_puts(out, ",\"version\":");
        json_put_text(out, order->version);
    }
    buf_puts(out, ",\"request_id\":\"");
    buf_add_slice(out, v->id);
    buf_puts(out, "\",\"args\":");
    put_args(out, order, v->who.user_id);
    buf_putc(out, '}');
}

void api_call_start(const struct api_visit *v, const struct api_order *order)
{
    static const struct executor_ops ops = {on_response, on_reply, on_done, is_behind, true};
    struct api *api = v->endpoint->api;
    put_payload(&api->payload, v, order);
    struct api_call *c = api_call_open(v, order);
    if (c && buf_ok(&api->payload)) {
        metric_inc(api->o.metrics, v->endpoint->calls);
        c->run = executor_run_for(api->o.executor, c->asker, buf_slice(&api->payload), &c->who, &v->endpoint->rules,
                                  &ops, c);
    }
    buf_shrink(&api->payload, KEEP_BYTES);
    if (c && c->run == HANDLE_NONE) {
        api_call_end(c, API_UNAVAILABLE, unavailable);
        c->outcome.can_retry = true;
    }
    if (order->key && c) {
        c->key = *order->key;
        c->keyed = true;
    } else if (order->key) {
        idempotency_forget(&api->keys, order->key);
    }
}

/* Tells whether the sockets of the call's user have this id. */
static bool has_id(const struct api_call *c, struct slice id)
{
    const char *template = c->endpoint->socket->id;
    const char *user = template ? strstr(template, TOPIC_USER_ID) : NULL;
    return user && slice_take(&id, slice_make(template, (size_t)(user - template))) &&
           slice_take(&id, c->who.user_id) && slice_is(id, user + strlen(TOPIC_USER_ID));
}

/* Streams end when their user is disconnected. Other calls end soon by themselves. */
static uint32_t on_disconnect(void *ctx, struct slice id, struct slice user)
{
    struct api *api = ctx;
    uint32_t count = 0;
    for (struct list *at = api->calls.next; at != &api->calls; at = at->next) {
        struct api_call *c = container_of(at, struct api_call, all);
        if (!c->is_stream || c->ended || !c->who.user_id.len ||
            !(id.ptr ? has_id(c, id) : slice_eq(user, c->who.user_id)))
            continue;
        api_call_end(c, API_UNAUTHENTICATED, "\"the user was disconnected\"");
        count++;
    }
    return count;
}

void api_calls_init(struct api *api)
{
    list_init(&api->calls);
    list_init(&api->ready);
    api->flush.fn = on_flush;
    lasting_init(&api->collected, api->o.config->requests.max_kept_bytes);
    api->watch = (struct caller_watch){on_disconnect, api};
    caller_set_watch(api->o.edge, &api->watch);
}

void api_calls_fini(struct api *api)
{
    caller_set_watch(api->o.edge, NULL);
    while (!list_empty(&api->calls)) {
        struct api_call *c = container_of(list_pop(&api->calls), struct api_call, all);
        drop_client(c);
        call_free(c);
    }
    timer_disarm(api->o.timers, &api->flush);
    lasting_fini(&api->collected);
}
