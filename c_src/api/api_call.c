/*
 * api_call.c: one call, between its HTTP client and its run in the pipeline.
 *
 * A call lives while it has a client or a run. The pipeline's callbacks only note what has come and put the call into
 * api->ready. Writing, cancelling and freeing happen from there before the loop waits again, so never below the
 * pipeline. When the client leaves the run is cancelled, unless it has an Idempotency-Key. After a 202 the pipeline
 * sees to the request alone.
 */
#include "api_internal.h"

#include <stdlib.h>

#include "api_payload.h"
#include "auth/id_template.h"
#include "base/blob.h"
#include "base/gather.h"
#include "base/text.h"
#include "codec/term/transcode.h"
#include "functions/services/executor.h"

enum { BEHIND_BYTES = 256 * 1024, KEEP_BYTES = 16 * 1024, SIGN_OF_LIFE_US = 15000000 };
enum { LARGE_BYTES = 256 * 1024, HASH_PIECE = 1024 * 1024, LINK_LOOK_US = 10000, BOOT_LOOK_US = 100000 };
enum { LOCK_LOOK_US = 10000 };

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

/* Tells whether the call's last step has failed because another worker holds the lock of the keys (W-7503). */
static bool awaits_lock(const struct api_call *c)
{
    return c->key.name && shared_table_is_stalled(api_of(c)->keys.table);
}

/* A request that has not run frees its key, so that the next try runs. Returns false if it must be called again. */
static bool settle_key(struct api_call *c, const struct api_outcome *outcome)
{
    struct api *api = api_of(c);
    const bool is_refusal = outcome->code >= API_INVALID && outcome->code < API_INTERNAL;
    enum idempotency_state state = IDEMPOTENCY_ANSWERED;
    if (outcome->can_retry || is_refusal || c->has_not_run)
        idempotency_forget(&api->keys, &c->key);
    else
        state = idempotency_finish(&api->keys, &c->key, api->o.timers->now_us, (uint8_t)outcome->code, outcome->json);
    if (state != IDEMPOTENCY_ANSWERED)
        return false;
    c->key.name = 0;
    return true;
}

static void set_outcome(struct api_call *c, enum api_code code, bool can_retry)
{
    if (!c->large && code == API_OK && c->result.len >= LARGE_BYTES)
        c->large = blob_take(&c->result);
    c->outcome = (struct api_outcome){code, can_retry, c->large ? c->large->bytes : buf_slice(&c->result)};
    if (!buf_ok(&c->result))
        c->outcome = (struct api_outcome){API_INTERNAL, false, SLICE_LIT(internal)};
    c->state = CALL_ENDED;
    api_call_send(c);
}

void api_call_end(struct api_call *c, enum api_code code, const char *message)
{
    if (!api_call_has_ended(c)) {
        c->outcome = (struct api_outcome){code, false, slice_str(message)};
        c->state = CALL_ENDED;
    }
    api_call_send(c);
}

/* Other calls end soon by themselves. A token may expire before the call is known to be a stream (P-086). */
static void end_expired_stream(struct api_call *c)
{
    if (c->is_stream && c->token_expired)
        api_call_end(c, API_UNAUTHENTICATED, "\"the token has expired\"");
}

static void on_token_expired(void *owner)
{
    struct api_call *c = owner;
    c->token_expired = true;
    end_expired_stream(c);
}

/* A stream has ended well, and its last item is among the collected ones. */
static void take_collected(struct api_call *c)
{
    buf_puts(&c->collected, c->collected.len ? "]" : "[]");
    buf_fini(&c->result);
    c->result = c->collected;
    buf_init(&c->collected, 0);
    set_outcome(c, API_OK, false);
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

void api_call_put_item(struct api_call *c, struct slice json, struct buf *out)
{
    if (c->format->collects) {
        buf_putc(&c->collected, c->collected.len ? ',' : '[');
        buf_add_slice(&c->collected, json);
    }
    if (c->format->item)
        c->format->item(c, json, out);
}

static bool take_quota(struct api_call *c, size_t bytes)
{
    if (c->quota + bytes > c->result.limit || !lasting_take(&api_of(c)->collected, c->asker->id, bytes))
        return false;
    c->quota += bytes;
    return true;
}

/* The first item comes inside a Response of its own (E-146), whose JSON already has the texts of its structs. The
 * pipeline gives no item while a large one is under way, since is_behind() then holds. */
static int take_item(struct api_call *c, const struct response *resp, struct term_structs *structs)
{
    struct buf *scratch = &api_of(c)->scratch;
    struct slice json = resp->nested_term.len ? json_member(resp->result_json, SLICE_LIT("result")) : resp->result_json;
    buf_shrink(scratch, KEEP_BYTES);
    int rc = resp->large ? BG_OK : put_value(scratch, resp->result_term, json, structs);
    if (rc != BG_OK)
        return rc;
    json = resp->large ? json : buf_slice(scratch);
    if (c->item || json.len > c->result.limit || (c->format->collects && !take_quota(c, json.len + 1)))
        return BG_ELIMIT;
    c->items++;
    c->item = json.len >= LARGE_BYTES ? blob_keep(resp->large, &json) : NULL;
    if (!c->item)
        api_call_put_item(c, json, &c->out);
    api_call_send(c);
    return BG_OK;
}

static int take_part(struct api_call *c, const struct response *resp, struct term_structs *structs)
{
    int rc = resp->result_term.len || resp->result_json.len ? take_item(c, resp, structs) : BG_OK;
    if (rc == BG_OK && !resp->has_more) {
        c->state = CALL_COLLECTING;
        api_call_send(c);
    }
    return rc;
}

/* A deploy takes away nodes, producers and, for a moment, pushed functions. Before its first item, a stream also fails
 * while its application is still starting. */
static bool is_final(const struct api_call *c, const struct response *resp)
{
    enum api_code code = api_code_of(resp->failure);
    if (resp->status)
        return true;
    if (resp->can_retry || resp->failure == FAILURE_PRODUCER_GONE || resp->failure == FAILURE_UNSUPPORTED)
        return false;
    return api_status(code) == 500 ? c->items > 0 : api_status(code) < 500;
}

static int on_response(void *owner, struct slice request_id, const struct response *resp, struct term_structs *structs)
{
    struct api_call *c = owner;
    (void)request_id;
    if (api_call_has_ended(c))
        return BG_OK;
    if (c->state == CALL_STARTED)
        c->state = CALL_RESPONDED;
    if (resp->error.ptr) {
        buf_reset(&c->result);
        c->is_final = is_final(c, resp);
        c->has_not_run = resp->has_not_run;
        set_outcome(c, api_take_error(resp, &c->result), resp->can_retry);
        if (resp->failure == FAILURE_ARGUMENTS && resp->code == API_OK)
            c->state = CALL_BAD_ARGUMENTS;
        return BG_OK;
    }
    if (resp->async && c->state == CALL_RESPONDED) { /* the acknowledgement (E-136, E-145) */
        c->is_stream = resp->has_more;
        end_expired_stream(c);
        return BG_OK;
    }
    if (resp->is_start) {
        buf_printf(&c->out, "event: start\ndata: %.*s\n\n", (int)resp->result_json.len, resp->result_json.ptr);
        api_call_send(c);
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
    if (c->state < CALL_RUNNING)
        c->state = c->state == CALL_STARTED || (c->may_detach && !c->is_stream) ? CALL_DETACHED : CALL_RUNNING;
    if (!ok && c->state == CALL_BAD_ARGUMENTS) {
        buf_reset(&c->result);
        buf_add_slice(&c->result, text);
        set_outcome(c, API_INVALID, false);
    }
    if (c->state == CALL_DETACHED)
        api_call_send(c);
}

static void on_done(void *owner)
{
    struct api_call *c = owner;
    c->run = HANDLE_NONE;
    api_call_end(c, c->state == CALL_DETACHED ? API_ACCEPTED : API_UNAVAILABLE, unavailable);
}

static bool is_behind(void *owner)
{
    const struct api_call *c = owner;
    const struct api *api = api_of(c);
    size_t unsent = c->out.len + (c->is_open ? http_exchange_unsent(api->server, c->client) : 0);
    return c->item || c->text || unsent >= BEHIND_BYTES || unsent >= api->o.config->limits.max_buffered_bytes / 2;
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
    struct api_call *c = ctx;
    executor_note_unanswered(api_of(c)->o.executor, c->run, UNANSWERED_LEFT);
    forget_client(c);
    api_call_send(c);
}

static void on_writable(void *ctx)
{
    api_call_send(ctx);
}

static const struct http_exchange_events exchange_events = {.writable = on_writable, .gone = on_gone};

static struct http_response *begin_response(const struct api_call *c)
{
    struct api *api = api_of(c);
    struct http_response *res = &api->response;
    *res = (struct http_response){.status = 200, .headers = res->headers, .body = res->body};
    res->keep = !http_server_is_draining(api->server);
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
    http_exchange_drop(api_of(c)->server, c->client);
    forget_client(c);
}

static void open_stream(struct api_call *c)
{
    struct http_response *res = begin_response(c);
    res->content_type = c->format->events ? "text/event-stream; charset=utf-8" : "application/x-ndjson; charset=utf-8";
    res->cache_control = c->format->tagged ? "private, no-store, no-transform" : "no-cache, no-transform";
    buf_puts(&res->headers, "x-accel-buffering: no\r\n");
    c->out.failed |= !buf_ok(&res->headers);
    if (buf_ok(&c->out))
        http_exchange_begin(api_of(c)->server, c->client, res);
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
    http_exchange_write(api_of(c)->server, c->client, buf_slice(&c->out), false);
    buf_shrink(&c->out, 0);
}

/* Whether the response is written in parts, unless the call fails early. */
static bool is_streamed(const struct api_call *c)
{
    return c->has_become_stream || (c->is_stream && c->format->item);
}

/* A stream that fails before its first item has a status of its own. */
bool api_call_ends_stream(const struct api_call *c, const struct api_outcome *outcome)
{
    const bool has_begun = c->is_open || c->has_become_stream || c->out.len || !buf_ok(&c->out);
    return has_begun || (is_streamed(c) && outcome->code == API_OK);
}

static void send_outcome(struct api_call *c, const struct api_outcome *outcome)
{
    struct http_server *server = api_of(c)->server;
    if (api_call_ends_stream(c, outcome)) {
        if (c->state != CALL_FORMATTED)
            c->format->end(c, outcome, &c->out);
        send_items(c);
        http_exchange_write(server, c->client, SLICE_NONE, true);
    } else {
        struct http_response *res = begin_response(c);
        c->format->answer(c, outcome, res);
        if (buf_ok(&res->headers) && buf_ok(&res->body))
            http_exchange_answer(server, c->client, res);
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
    static const char late[] = "\"Connect-Timeout-Ms is over\"";
    if (api_call_has_ended(c))
        return;
    bool is_late = c->deadline_us && c->deadline_us <= api_of(c)->o.timers->now_us;
    bool has_had_items = c->format->item && c->items > 0;
    if (is_late && !has_had_items)
        executor_note_unanswered(api_of(c)->o.executor, c->run, UNANSWERED_DEADLINE);
    if (!is_late) {
        c->has_become_stream = c->may_become_stream;
        if (c->is_stream || c->has_become_stream)
            buf_puts(&c->out, ":\n\n");
        arm_timer(c);
    } else if (c->is_stream) { /* An item may be half sent. */
        api_call_end(c, API_DEADLINE, late);
    } else { /* An Idempotency-Key still waits for the real outcome. */
        send_outcome(c, &(struct api_outcome){API_DEADLINE, false, SLICE_LIT(late)});
    }
    api_call_send(c);
}

static void on_step(struct timer *t)
{
    api_call_send(container_of(t, struct api_call, step));
}

/* ---- life ---- */

static void call_free(struct api_call *c)
{
    struct api *api = api_of(c);
    if (c->run != HANDLE_NONE)
        executor_cancel(api->o.executor, c->run);
    const struct api_outcome lost = {API_UNAVAILABLE, false, SLICE_LIT(unavailable)};
    while (c->key.name && c->state != CALL_REPLAYING && !settle_key(c, c->large ? &c->outcome : &lost))
        if (awaits_lock(c))
            break; /* Only a worker that ends frees such a call, and its keys then count as abandoned (W-059). */
    if (c->quota)
        lasting_give(&api->collected, c->asker->id, c->quota);
    if (c->format->release)
        c->format->release(c);
    free(c->context);
    expiry_free(c->expiry);
    timer_disarm(api->o.timers, &c->step);
    list_remove(&c->all);
    list_remove(&c->ready);
    list_remove(&c->unformatted);
    gate_release(api->gate, c->asker, api->o.timers->now_us);
    buf_fini(&c->result);
    blob_unref(c->large);
    blob_unref(c->item);
    blob_unref(c->text);
    buf_fini(&c->collected);
    buf_fini(&c->out);
    free(c);
}

/* Hashes the next piece of a result that gets an ETag, under a key that is the same on all gateways. Returns true if
 * there is more. */
static bool hash_piece(struct api_call *c)
{
    if (!c->format->tagged || !api_call_has_ended(c) || c->outcome.code != API_OK || c->is_stream)
        return false;
    struct slice rest = slice_drop(c->outcome.json, c->done);
    size_t len = rest.len < HASH_PIECE ? rest.len : HASH_PIECE;
    if (len)
        c->hash = hash_keyed((const uint64_t[]){c->hash, 0}, rest.ptr, len);
    c->done += len;
    return len < rest.len;
}

/* Sends the next piece of a large text in a stream, when the client has taken the last one. */
static void send_piece(struct api_call *c)
{
    struct http_server *server = api_of(c)->server;
    struct slice piece = slice_drop(c->text->bytes, c->done);
    if (!c->is_open)
        open_stream(c);
    if (!buf_ok(&c->out) || http_exchange_unsent(server, c->client))
        return;
    piece.len = piece.len < LARGE_BYTES ? piece.len : LARGE_BYTES;
    http_exchange_write(server, c->client, piece, false);
    c->done += piece.len;
    if (c->done < c->text->bytes.len)
        return;
    blob_unref(c->text);
    c->text = NULL;
}

static void replay_piece(struct api_call *c)
{
    uint8_t code = 0;
    enum idempotency_state state = idempotency_read_on(&api_of(c)->keys, &c->key, &code, &c->result);
    if (state == IDEMPOTENCY_MORE || state == IDEMPOTENCY_LOCKED)
        return;
    c->key.name = 0;
    if (state == IDEMPOTENCY_ANSWERED)
        set_outcome(c, (enum api_code)code, false);
    else
        api_call_end(c, API_CONFLICT, "\"this request has run, but its answer is no longer kept\"");
}

/* Has the call looked at again after that time. Returns false, and drops the client, if that cannot be. */
static bool step_again(struct api_call *c, uint64_t after_us)
{
    bool armed = timer_arm_in(api_of(c)->o.timers, &c->step, after_us) == BG_OK;
    if (!armed)
        drop_client(c);
    return armed;
}

/* Does the next step of what takes several turns of the loop. Returns false if none is left. A request is not accepted
 * while its node is being connected to, since that may fail. */
static bool take_step(struct api_call *c)
{
    struct api *api = api_of(c);
    if (c->state == CALL_DETACHED && executor_defer_ack(api->o.executor, c->run))
        return step_again(c, BOOT_LOOK_US);
    bool connecting = c->state == CALL_DETACHED && executor_awaits_link(api->o.executor, c->run);
    bool sends = c->text && is_streamed(c);
    if (sends) {
        send_piece(c);
    } else if (c->state == CALL_REPLAYING) {
        replay_piece(c);
        return step_again(c, awaits_lock(c) ? LOCK_LOOK_US : 1);
    } else if (c->item || (c->large && c->format->result && c->state == CALL_ENDED)) {
        c->state = c->item ? c->state : CALL_FORMATTED;
        api_large_format(c);
        return true;
    } else if (!connecting && !hash_piece(c)) {
        return false;
    }
    bool waits = connecting || (sends && http_exchange_unsent(api->server, c->client)); /* on_writable() is sooner. */
    return step_again(c, waits ? LINK_LOOK_US : 1);
}

static void flush_call(struct api_call *c)
{
    static const struct api_outcome accepted = {.code = API_ACCEPTED};
    if (api_large_has(c))
        return;
    if (c->state == CALL_COLLECTING && !c->item)
        take_collected(c);
    if (c->client != HANDLE_NONE && !buf_ok(&c->out))
        drop_client(c);
    if (c->client != HANDLE_NONE && take_step(c))
        return;
    bool goes_on = c->state == CALL_DETACHED;
    const struct api_outcome *outcome = goes_on ? &accepted : api_call_has_ended(c) ? &c->outcome : NULL;
    while (outcome && c->key.name && !settle_key(c, outcome))
        if (step_again(c, awaits_lock(c) ? LOCK_LOOK_US : 1))
            return;
    if (outcome && c->client != HANDLE_NONE)
        send_outcome(c, outcome);
    else if (c->client != HANDLE_NONE && c->out.len)
        send_items(c);
    if (goes_on)
        executor_detach(api_of(c)->o.executor, c->run);
    if (c->client == HANDLE_NONE && (!c->key.name || c->state == CALL_REPLAYING))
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
                   v->role_texts.len + v->id.len + v->res->headers.len;
    texts += who->claims.len + who->assigns.len;
    struct api_call *c = malloc(sizeof(*c) + roles * sizeof(struct slice) + texts);
    if (!c) {
        free(order->context);
        return NULL;
    }
    char *at = (char *)(c->roles + roles);
    *c = (struct api_call){.endpoint = v->endpoint,
                           .format = order->format,
                           .context = order->context,
                           .may_detach = order->may_detach,
                           .may_become_stream = order->may_become_stream,
                           .timer.fn = on_timer,
                           .step.fn = on_step};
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
    c->result.limit = v->endpoint->api->o.config->requests.max_result_bytes;
    list_init(&c->ready);
    list_init(&c->unformatted);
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
    if (c && v->expires_ms)
        c->expiry = expiry_new(caller_expiries(api->o.edge), v->expires_ms, on_token_expired, c);
    if (c && c->asker && (c->expiry || !v->expires_ms))
        c->client = http_exchange_open(api->server, &exchange_events, c, 0);
    if (!c || c->client == HANDLE_NONE) {
        if (c)
            call_free(c);
        api_refuse(v, API_UNAVAILABLE, failure_rows[FAILURE_UNAVAILABLE].text);
        return NULL;
    }
    if (c->asker->is_user)
        c->asker->network =
            socket_config_believes_users(v->endpoint->socket) ? client_source_short_network(v->req->from) : 0;
    c->who.client = c->asker->id;
    c->deadline_us = order->timeout_ms ? api->o.timers->now_us + (uint64_t)order->timeout_ms * 1000 : 0;
    http_exchange_park(api->server, c->client, HTTP_PARK_COUNTED);
    gather_asked(api->o.gather, handle_index(c->client));
    arm_timer(c);
    return c;
}

void api_call_replay(const struct api_visit *v, const struct api_order *order, uint8_t code, struct buf *kept,
                     bool more)
{
    buf_puts(&v->res->headers, "idempotent-replayed: true\r\n");
    struct api_call *c = api_call_open(v, order);
    if (!c)
        return;
    c->result = *kept;
    buf_init(kept, 0);
    if (!more) {
        set_outcome(c, (enum api_code)code, false);
        return;
    }
    c->key = *order->key;
    c->state = CALL_REPLAYING;
    api_call_send(c);
}

void api_call_start(const struct api_visit *v, const struct api_order *order)
{
    static const struct executor_ops ops = {on_response, on_reply, on_done, is_behind, true};
    struct api *api = v->endpoint->api;
    struct channel_rules rules = v->endpoint->rules;
    struct buf readings = {0};
    api_payload_put(&api->payload, v, order);
    api_payload_put_readings(&readings, v, order, buf_slice(&api->payload));
    rules.readings = buf_slice(&readings);
    rules.may_detach = order->may_detach;
    struct api_call *c = api_call_open(v, order);
    if (c && buf_ok(&api->payload) && buf_ok(&readings)) {
        metric_inc(api->o.metrics, v->endpoint->calls);
        c->run = executor_run_for(api->o.executor, c->asker, buf_slice(&api->payload), &c->who, &rules, &ops, c);
    }
    buf_shrink(&api->payload, KEEP_BYTES);
    buf_fini(&readings);
    if (c && c->run == HANDLE_NONE) {
        api_call_end(c, API_UNAVAILABLE, unavailable);
        c->outcome.can_retry = true;
    }
    if (order->key && c)
        c->key = *order->key;
    else if (order->key)
        idempotency_forget(&api->keys, order->key);
}

/* Tells whether a socket of the same caller has this id. Without memory to compare, the answer is yes. */
static bool has_id(const struct api_call *c, struct slice id)
{
    struct buf own = {0};
    id_template_fill(&own, c->endpoint->socket->id, c->who.user_id, c->who.assigns);
    const bool is_same = !buf_ok(&own) || (own.len && slice_eq(buf_slice(&own), id));
    buf_fini(&own);
    return is_same;
}

/* Streams end when their user is disconnected. Other calls end soon by themselves. */
static uint32_t on_disconnect(void *ctx, struct slice id, struct slice user)
{
    struct api *api = ctx;
    uint32_t count = 0;
    for (struct list *at = api->calls.next; at != &api->calls; at = at->next) {
        struct api_call *c = container_of(at, struct api_call, all);
        if (!c->is_stream || api_call_has_ended(c))
            continue;
        const bool is_named = id.ptr ? has_id(c, id) : user.len && slice_eq(user, c->who.user_id);
        if (!is_named)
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
    list_init(&api->unformatted);
    api->flush.fn = on_flush;
    lasting_init(&api->collected, api->o.config->requests.max_kept_bytes);
    api->watch = (struct caller_watch){on_disconnect, api};
    caller_set_watch(api->o.edge, &api->watch);
}

void api_calls_fini(struct api *api)
{
    caller_set_watch(api->o.edge, NULL);
    api_large_fini(api);
    while (!list_empty(&api->calls)) {
        struct api_call *c = container_of(list_pop(&api->calls), struct api_call, all);
        drop_client(c);
        call_free(c);
    }
    timer_disarm(api->o.timers, &api->flush);
    lasting_fini(&api->collected);
}
