/* api_access.c: decides who may call, by the rules of the endpoint's socket and channel, and answers for CORS. */
#include "api_internal.h"

#include "api_request.h"
#include "base/text.h"
#include "cluster/discovery/node_pattern.h"

static const char methods[] = "allow: POST, OPTIONS\r\n";

void api_put_outcome(const struct api_endpoint *endpoint, const struct api_outcome *outcome, struct slice id,
                     struct http_response *res)
{
    res->status = api_outcome_status(outcome);
    if (outcome->code == API_ACCEPTED)
        return;
    res->content_type = "application/json";
    if (outcome->code == API_OK) {
        buf_add_slice(&res->body, outcome->json);
        return;
    }
    api_put_error(&res->body, outcome, id);
    if (outcome->can_retry)
        buf_printf(&res->headers, "retry-after: %u\r\n", api_retry_after(outcome));
    if (res->status == api_status(API_UNAUTHENTICATED))
        buf_add_slice(&res->headers, buf_slice(&endpoint->challenge));
}

void api_put_on_one_line(struct buf *out, struct slice json)
{
    size_t at = out->len;
    buf_add_slice(out, json);
    for (; at < out->len; at++)
        if (out->data[at] == '\n' || out->data[at] == '\r')
            out->data[at] = ' ';
}

bool api_refuse(const struct api_visit *v, enum api_code code, const char *message)
{
    struct buf json = {0};
    json_put_text(&json, slice_str(message));
    const struct api_outcome error = {code, code == API_UNAVAILABLE || code == API_EXHAUSTED,
                                      buf_ok(&json) ? buf_slice(&json) : SLICE_LIT("\"\"")};
    metric_inc(v->endpoint->api->o.metrics, METRIC_API_REFUSED);
    api_put_outcome(v->endpoint, &error, v->id, v->res);
    buf_fini(&json);
    return false;
}

static bool refuse_undecided(const struct api_visit *v)
{
    return api_refuse(v, API_UNAVAILABLE, failure_rows[FAILURE_UNAVAILABLE].text);
}

/* A proxy's id is taken, so that its log and ours can be joined. */
static void choose_id(struct api_visit *v)
{
    struct api *api = v->endpoint->api;
    v->id = api_header(v->req->head, "x-request-id");
    if (!api_is_id(v->id, API_ID_MAX)) {
        const uint64_t halves[2] = {api->id_base, api->id_count++};
        for (unsigned i = 0; i < sizeof(v->id_room); i++)
            v->id_room[i] = "0123456789abcdef"[halves[i / 16] >> (60 - i % 16 * 4) & 15];
        v->id = slice_make(v->id_room, sizeof(v->id_room));
    }
    buf_puts(&v->res->headers, "x-request-id: ");
    buf_add_slice(&v->res->headers, v->id);
    buf_puts(&v->res->headers, "\r\n");
}

/* Credentials are not allowed, since no method of authentication reads cookies. */
static bool admit_origin(const struct api_visit *v)
{
    struct slice origin = api_header(v->req->head, "origin");
    if (!origin.ptr)
        return true;
    enum caller_verdict verdict = caller_check_origin(v->endpoint->api->o.edge, v->endpoint->socket, v->req);
    if (verdict == CALLER_REFUSED) {
        gate_note_refusal(v->endpoint->api->gate, v->req->from, v->endpoint->api->o.timers->now_us);
        return api_refuse(v, API_DENIED, "this Origin is not allowed");
    }
    if (verdict != CALLER_ACCEPTED)
        return verdict == CALLER_UNDECIDED && refuse_undecided(v);
    buf_printf(&v->res->headers,
               "access-control-allow-origin: %.*s\r\nvary: origin\r\n"
               "access-control-expose-headers: x-request-id, retry-after, www-authenticate, idempotent-replayed\r\n",
               (int)origin.len, origin.ptr);
    return true;
}

/* A page that may call may also send whatever headers it likes. */
static bool admit_method(const struct api_visit *v)
{
    const struct http_head *h = v->req->head;
    if (slice_is(h->method, "POST"))
        return true;
    buf_puts(&v->res->headers, methods);
    if (!slice_is(h->method, "OPTIONS"))
        return api_refuse(v, API_METHOD, "use POST");
    struct slice wanted = api_header(h, "access-control-request-headers");
    v->res->status = 204;
    buf_puts(&v->res->headers, "access-control-allow-methods: POST\r\naccess-control-max-age: 7200\r\n");
    if (wanted.len)
        buf_printf(&v->res->headers, "access-control-allow-headers: %.*s\r\n", (int)wanted.len, wanted.ptr);
    return false;
}

static bool refuse_stranger(const struct api_visit *v, const struct refusal *how)
{
    const struct api *api = v->endpoint->api;
    gate_note_refusal(api->gate, v->req->from, api->o.timers->now_us);
    enum api_code code = how ? API_DENIED : API_UNAUTHENTICATED;
    if (how && (how->status == 401 || how->status == 429))
        code = how->status == 401 ? API_UNAUTHENTICATED : API_EXHAUSTED;
    api_refuse(v, code, how && how->body ? how->body : failure_rows[how ? FAILURE_DENIED : FAILURE_NO_USER].text);
    if (how)
        v->res->status = how->status;
    return false;
}

static bool has_role(const struct api_visit *v, struct slice role)
{
    for (struct slice rest = v->role_texts; rest.len;)
        if (slice_eq(slice_split(&rest, '\0'), role))
            return true;
    return false;
}

/* Whoever could not join the channel, or would have each request refused there, does not get in here either. */
static bool admit_to_channel(const struct api_visit *v)
{
    const struct channel_config *ch = v->endpoint->channel;
    if (!v->who.user_id.len && (ch->require_user || ch->rules.require_verified_user_id))
        return refuse_stranger(v, NULL);
    for (uint32_t i = 0; i < ch->roles_count; i++)
        if (has_role(v, slice_str(ch->roles[i])))
            return true;
    return ch->roles_count == 0 || api_refuse(v, API_DENIED, failure_rows[FAILURE_DENIED].text);
}

static bool admit_user(struct api_visit *v)
{
    struct api *api = v->endpoint->api;
    struct identity *who = &api->who;
    const struct refusal *refusal;
    identity_fini(who);
    identity_init(who);
    who->audience = v->endpoint->audience;
    enum caller_verdict verdict = caller_authenticate(api->o.edge, v->endpoint->socket, v->req, who, &refusal);
    if (verdict == CALLER_REFUSED)
        return refuse_stranger(v, refusal);
    if (verdict != CALLER_ACCEPTED)
        return verdict == CALLER_UNDECIDED && refuse_undecided(v);
    v->who = (struct session){.user_id = buf_slice(&who->user_id),
                              .ip_address = slice_str(v->req->from->text),
                              .device_id = buf_slice(&who->device_id),
                              .traceparent = slice_str(who->traceparent)};
    identity_tell(v->endpoint->socket, buf_slice(&who->assigns), who->has_claims, &v->who);
    v->role_texts = buf_slice(&who->roles);
    return admit_to_channel(v);
}

bool api_admit(struct api_visit *v, struct api_endpoint *endpoint, const struct http_request *req,
               struct http_response *res)
{
    struct api *api = endpoint->api;
    *v = (struct api_visit){.endpoint = endpoint, .req = req, .res = res};
    api->server = req->server;
    res->keep = !api->draining;
    choose_id(v);
    if (!req->again &&
        !gate_may_request(api->gate, req->from, http_server_body(req->server).len, api->o.timers->now_us))
        return api_refuse(v, API_EXHAUSTED, "this address sends too much, or was refused too often");
    return admit_origin(v) && admit_method(v) && admit_user(v);
}

/* In a dry run of a bound on nesting or keys, the body is read again with the largest bounds. */
enum api_code api_read_body(const struct api_visit *v, struct slice *json, struct err *e)
{
    struct api *api = v->endpoint->api;
    struct slice body = http_server_body(v->req->server);
    struct json_limits limits = api->o.json;
    *json = SLICE_NONE;
    if (body.len == 0)
        return API_OK;
    if (!api_is_json(v->req->head)) {
        err_set(e, BG_EINVAL, 0, "Content-Type must be application/json");
        return API_MEDIA_TYPE;
    }
    int rc = api_check_json(body, &limits, json, e);
    bool deep = rc == BG_ELIMIT && strstr(e->text, json_too_deep);
    if ((deep || (rc == BG_ELIMIT && strstr(e->text, json_too_many_keys))) &&
        !limit_refuse(api->o.limits, deep ? LIMIT_DEPTH : LIMIT_KEYS, 0, v->who.ip_address)) {
        limits.max_depth = deep ? JSON_DEPTH_MAX : limits.max_depth;
        limits.max_keys = deep ? limits.max_keys : 0;
        rc = api_check_json(body, &limits, json, e);
    }
    return rc == BG_OK ? API_OK : API_INVALID;
}

size_t api_max_body(const struct api_endpoint *endpoint)
{
    size_t payload = endpoint->api->o.json.max_payload;
    return endpoint->socket->max_frame_bytes < payload ? endpoint->socket->max_frame_bytes : payload;
}

/* The two halves are matched apart, so a star never stands for the slash between them. */
bool api_is_listed(char *const *patterns, uint32_t count, struct slice service, struct slice function)
{
    for (uint32_t i = 0; i < count; i++) {
        struct slice rest = slice_str(patterns[i]);
        struct slice first = slice_split(&rest, '/');
        if (node_glob(first, service) && node_glob(rest, function))
            return true;
    }
    return false;
}
