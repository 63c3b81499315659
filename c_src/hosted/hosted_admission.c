/* hosted_admission.c: asks a node to admit a client, and applies the answer and the socket's options. */
#include "move.h"
#include "outcome.h"
#include "polling.h"

#include <stdio.h>

#include "base/recent_failures.h"
#include "codec/text/origin.h"

enum { TIMEOUT_MS = 60000, FRAME_BYTES_MAX = 1 << 30, TIMEOUT_MAX_MS = (1 << 28) - 1, UPGRADE_HEADERS_MAX = 16 * 1024 };

static bool asks_for_quick_rejoin(struct hosted *h, struct slice query)
{
    buf_reset(&h->text);
    return http_query_get(query, "quick_rejoin", &h->text) == BG_OK && slice_is(buf_slice(&h->text), "true");
}

handle_t admit_request(struct hosted *h, const struct app_request *req)
{
    struct hosted_client *c = client_new(req->host, request_address(req));
    if (!c)
        return HANDLE_NONE;
    c->ticket = req->ticket;
    exchange_note_credentials(&c->x, req);
    c->quick = asks_for_quick_rejoin(h, req->head->query);
    c->off_route = !req->host->app->router && !host_has_route(req->host, req->head->path);
    c->request = request_save(req);
    c->asked = slots_add(&h->asked, &c->x);
    if (!c->request || c->asked == HANDLE_NONE || (req->wish == APP_POLLING && !bridge_init(c))) {
        client_end(c);
        return HANDLE_NONE;
    }
    exchange_admit(&c->x);
    return c->asked;
}

static uint64_t take_ticket(struct hosted_client *c)
{
    slots_remove(&client_part(c)->asked, c->asked);
    c->asked = HANDLE_NONE;
    return c->ticket;
}

static void turn_away(struct hosted_client *c, unsigned status);

/* Checks the caller that connect/3 has named, and keeps the first for moves. Returns NULL, or what is wrong. */
static const char *take_caller(struct hosted_client *c, const struct app_admission *a)
{
    struct identity who;
    identity_init(&who);
    const char *why = identity_take_caller(a->caller, &who);
    if (who.user_id.len && !a->id.len)
        log_limited(LOG_WARNING, "hosted", "a signed-in socket has no id, so a logout does not close it",
                    "path=%s hint=\"let id/1 return the session's live_socket_id\"", c->x.host->path);
    identity_fini(&who);
    if (why || c->state == CLIENT_CONNECTING)
        return why;
    return request_keep_caller(&c->request, a->caller) ? NULL : "there is no memory for the caller";
}

static void refuse_caller(struct hosted_client *c, struct app_node *n, const char *why)
{
    log_limited(LOG_WARNING, "hosted", "the caller of connect/3 cannot be taken, refusing", "path=%s reason=\"%s\"",
                c->x.host->path, why);
    admit_note_refusal(&c->x, n, 500, why);
    client_settle(c, n); /* So its process hears of the end. */
    turn_away(c, 500);
}

void admit_accepted(struct hosted_client *c, struct app_node *n, struct app_admission *a)
{
    bool moves = c->state == CLIENT_CONNECTING;
    const char *why = c->request->wants_caller ? take_caller(c, a) : NULL;
    if (why) {
        refuse_caller(c, n, why);
        return;
    }
    n->admits_browsers = n->admits_browsers || (c->request->origin_len && !c->bridge);
    count_connect(&c->x, n, 101, NULL);
    c->has_joined = false;
    client_settle(c, n);
    if (!moves) {
        a->client = c;
        app_clients_admit(client_part(c)->o.edge, take_ticket(c), a);
    } else if (c->request->wants_caller && !term_equal(request_caller(c->request), a->caller)) {
        log_limited(LOG_INFO, "hosted", "the next node names another caller, closing", "conn=%u path=%s",
                    c->transport->id, c->x.host->path);
        transport_close(c->transport, CLOSE_RESTART);
    } else if (edge_set_socket_id(c->transport, a->id) == BG_OK) {
        client_moved(c);
    } else {
        transport_close(c->transport, CLOSE_RESTART);
    }
}

void admit_note_refusal(struct exchange *x, struct app_node *n, unsigned status, const char *reason)
{
    struct metrics *m = x->host->app->h->o.metrics;
    char text[80];
    snprintf(text, sizeof(text), "the application has answered with status %u; its log says why", status);
    if (!reason && status < 500 && x->anonymous)
        count_anonymous_refusal(x);
    if (!reason)
        reason = n ? text : "no node has taken the client";
    const struct failure_texts texts = {.class = slice_str(status == 503 ? "unavailable" : "connect"),
                                        .function = slice_str(x->host->path),
                                        .node = slice_str(n ? n->at.name : ""),
                                        .reason = slice_str(reason)};
    metric_inc(m, METRIC_HOSTED_REFUSALS);
    count_connect(x, n, status, reason);
    (status >= 500 ? recent_failure_add : recent_refusal_add)(m->failures, &texts);
}

/* The gateway never invents the refusal of a join: a client that no node takes is closed, and connects again.
 */
static void turn_away(struct hosted_client *c, unsigned status)
{
    if (c->transport) {
        transport_close(c->transport, CLOSE_RESTART);
        return;
    }
    forward_status(client_part(c), take_ticket(c), status);
    client_end(c);
}

/* A node that is leaving has not failed. */
void admit_unanswered(struct hosted_client *c, struct app_node *n, unsigned status)
{
    admit_note_refusal(&c->x, status == 503 ? NULL : n, status, NULL);
    turn_away(c, status);
}

/* Only the application knows why it has refused. The Origin is suspected if the socket's list lacks its host, and the
 * node has admitted no browser (H-095). */
static bool note_origin(const struct hosted_client *c, struct app_node *n)
{
    struct slice text = slice_make(c->request->bytes + c->request->origin_at, c->request->origin_len);
    const struct node_socket *socket = n->learnt ? node_socket(n, c->x.host) : NULL;
    struct origin origin;
    char host[sizeof(n->refused.host)], allowed[sizeof(n->refused.allowed)];
    log_limited(
        LOG_INFO, "hosted", "the application has refused a client",
        "path=%s origin=%s hint=\"its log says why; check_origin and url of the endpoint decide about the Origin\"",
        c->x.host->path, log_text(text));
    if (n->admits_browsers || !socket || origin_parse(text, &origin) != BG_OK)
        return false;
    slice_cstr(origin.host, host, sizeof(host));
    slice_cstr(item_text(socket->term, "origins"), allowed, sizeof(allowed));
    if (strcmp(allowed, "any") == 0 || strstr(allowed, host))
        return false;
    memcpy(n->refused.host, host, sizeof(host));
    memcpy(n->refused.allowed, allowed, sizeof(allowed));
    n->refused.at_us = client_part(c)->o.timers->now_us;
    return true;
}

void admit_refused(struct hosted_client *c, struct app_node *n, const struct item *response)
{
    static const char origin[] = "the Origin is not allowed; check the endpoint's url (PHX_HOST) and check_origin";
    bool is_origin = response->number == 403 && c->request->origin_len && note_origin(c, n);
    admit_note_refusal(&c->x, n, (unsigned)response->number, is_origin ? origin : NULL);
    if (!c->transport)
        forward_response(client_part(c), take_ticket(c), response, c->off_route);
    turn_away(c, (unsigned)response->number); /* The ticket is used, so this only ends it. */
}

static uint32_t bounded(uint32_t value, uint32_t most)
{
    return value < most ? value : most;
}

static uint32_t size_limit(struct slice options, const char *key, uint32_t fallback)
{
    uint32_t most = item_number(options, key, fallback);
    return most ? bounded(most, FRAME_BYTES_MAX) : FRAME_BYTES_MAX;
}

/* Cowboy applies max_frame_size to the whole message. Bandit, which is known by its code for idle clients, applies it
 * to each frame with its header, and has limits of their own for fragments and for inflating. */
static void take_limits(struct slice options, struct app_admission *a)
{
    bool bandit = item_number(options, "timeout_code", CLOSE_PROTOCOL) == CLOSE_PROTOCOL;
    uint32_t frame = size_limit(options, "max_frame_size", HOSTED_FRAME_CEILING);
    struct slice value;
    a->wire.limit = term_map_get(options, "max_frame_size", &value) ? LIMIT_FRAME_SIZE : LIMIT_FRAME_CEILING;
    a->max_message_bytes = frame;
    if (!bandit)
        return;
    uint32_t header = frame >= 65536 + 14 ? 14 : frame >= 126 + 8 ? 8 : 6;
    a->wire.frame_bytes = frame > header ? frame - header : frame;
    uint32_t fallback = frame > HOSTED_FRAME_CEILING ? frame : HOSTED_FRAME_CEILING;
    a->wire.fragmented_bytes = size_limit(options, "max_fragmented_message_size", fallback);
    a->wire.inflate_ratio = (uint16_t)bounded(item_number(options, "max_inflate_ratio", 0), UINT16_MAX);
    if (a->wire.fragmented_bytes > frame)
        a->max_message_bytes = a->wire.fragmented_bytes;
}

static enum serializer serializer_of(struct slice options)
{
    struct slice module = item_text(options, "serializer");
    if (slice_is(module, "Elixir.Phoenix.Socket.V2.JSONSerializer"))
        return SERIALIZER_V2;
    return slice_is(module, "Elixir.Phoenix.Socket.V1.JSONSerializer") ? SERIALIZER_V1 : SERIALIZER_OWN;
}

void admit_upgraded(struct hosted_client *c, struct app_node *n, const struct item *it)
{
    enum serializer v = serializer_of(it->options);
    bool changed = c->transport && v != c->told_serializer;
    struct app_admission a = {
        .id = item_text(it->options, "id"),
        .caller = it->caller,
        .timeout_ms = bounded(item_number(it->options, "timeout", TIMEOUT_MS), TIMEOUT_MAX_MS),
        .own_serializer = v == SERIALIZER_OWN && item_text(it->options, "serializer").len > 0,
        .compress = slice_is(item_text(it->options, "compress"), "true"),
    };
    struct buf headers;
    buf_init(&headers, UPGRADE_HEADERS_MAX);
    take_limits(it->options, &a);
    c->any_text = slice_is(item_text(it->options, "validate_text"), "false");
    c->pid = item_pid(it);
    c->told_serializer = (uint8_t)v;
    if (!c->transport)
        c->serializer = (uint8_t)v;
    if (!changed && item_put_headers(it->headers, &headers)) {
        a.headers = buf_slice(&headers);
        admit_accepted(c, n, &a);
    } else {
        log_limited(LOG_WARNING, "hosted", "an upgrade cannot be passed on", "path=%s reason=\"%s\"", c->x.host->path,
                    changed ? "the next node has another serializer" : "its headers are not valid");
        if (!buf_ok(&headers))
            exchange_report(&c->x, c->transport, LIMIT_UPGRADE_HEADERS);
        client_settle(c, n); /* So its process hears of the end. */
        admit_unanswered(c, n, 500);
    }
    buf_fini(&headers);
}
