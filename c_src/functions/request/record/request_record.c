/* request_record.c: reads the caller's session, user and payload back from a struct request. */
#include "request_record.h"

#include <stdlib.h>

#include "base/text.h"
#include "functions/request/request_id.h"

/* A hook may return this many roles. Further ones are dropped, which is safe because it only takes rights away. */
enum { HOOK_ROLES_MAX = 256 };

/* The memory in which request_user() and request_session() return their results. */
struct caller_texts {
    struct buf user;             /* the unescaped user id */
    struct session hook_session; /* the session with the roles that a hook has set */
    struct slice hook_roles[HOOK_ROLES_MAX];
};

struct slice request_id_find(const struct gateway *gw, handle_t request)
{
    const struct request *r = request_find(gw, request);
    return r ? request_text(r, r->request_id) : SLICE_LIT("");
}

uint64_t encoding_timeout_us(const struct request *r)
{
    uint64_t least_us = (uint64_t)r->fc->hook_timeout_ms * 1000;
    uint64_t timeout_us = (uint64_t)(r->fc->timeout_ms ? r->fc->timeout_ms : TIMEOUT_INFINITY_MS) * 1000;
    bool has_used_time = r->tries.was_sent && !request_has_stream(r);
    uint64_t used_us = has_used_time ? r->gw->o.timers->now_us - r->tries.called_us : 0;
    return timeout_us > used_us + least_us ? timeout_us - used_us : least_us;
}

struct slice request_user(struct gateway *gw, const struct asked *a)
{
    if (a->overridden)
        return a->who->user_id;
    return a->f.user_id.ptr && json_kind(a->f.user_id) == JSON_STRING ? json_string_in(a->f.user_id, &gw->caller->user)
                                                                      : SLICE_NONE;
}

void request_take_session(const struct request *r, struct asked *a)
{
    /* If a before hook has replaced the request, the user that the hook has set stays. */
    bool overrides = r->override && !r->hook.request.len;
    a->overridden = overrides && a->who->user_id.len > 0;
    if (overrides && !a->overridden)
        a->f.user_id = SLICE_NONE;
    if (overrides && a->who->device_id.len > 0)
        a->f.device_id = a->who->device_id;
}

/* Reads the roles from the Request that a hook has returned, and returns their number. Only non-empty strings count, as
 * when PhoenixGenApi decodes a payload (E-024). */
static uint32_t read_roles(struct slice term, struct slice *roles)
{
    struct term_reader t = term_reader(term);
    struct slice item;
    uint32_t n, count = 0;
    if (term_peek(&t) != TERM_LIST || term_read_list(&t, &n) != BG_OK)
        return 0;
    for (; n > 0 && count < HOOK_ROLES_MAX && term_skip(&t, &item) == BG_OK; n--) {
        struct term_reader role = term_reader(item);
        if (term_peek(&role) == TERM_BINARY && term_text(item, &roles[count]) && roles[count].len > 0)
            count++;
    }
    return count;
}

static struct slice hooked_request(const struct request *r)
{
    return r->hook.request.len && buf_ok(&r->text) ? request_text(r, r->hook.request) : SLICE_NONE;
}

const struct session *request_session(const struct request *r)
{
    struct slice roles;
    struct gateway *gw = r->gw;
    const struct line *line = line_of(r);
    const struct session *who = line ? &line->who : gw->o.client.session(gw->o.client.ctx, r->channel);
    if (!who || !r->hook.request.len || !term_map_get(hooked_request(r), "user_roles", &roles))
        return who;
    gw->caller->hook_session = *who;
    gw->caller->hook_session.roles = gw->caller->hook_roles;
    gw->caller->hook_session.roles_count = read_roles(roles, gw->caller->hook_roles);
    return &gw->caller->hook_session;
}

enum liveness request_listener(const struct request *r)
{
    const struct client_ops *client = &r->gw->o.client;
    if (!request_is_promised(r))
        return LIVENESS_SHOWN;
    if (!answer_is_heard(r) || !request_session(r))
        return LIVENESS_UNKNOWN;
    return client->liveness ? client->liveness(client->ctx, r->channel) : LIVENESS_SHOWN;
}

void request_recall(const struct request *r, const struct session *who, struct asked *a)
{
    struct span payload = r->hook.request.len ? r->hook.payload : r->payload;
    *a = (struct asked){.payload = request_text(r, payload), .hooked = hooked_request(r), .who = who};
    request_fields_read(a->payload, &a->f);
    request_take_session(r, a);
}

/* ---- readings ---- */

/* Each reading is stored as the FunConfig's digest (8 bytes), the payload's length (4 bytes), and the payload. */

enum { READING_HEAD = 12 };

void gateway_put_reading(struct buf *readings, const struct fun_config *fc, struct slice payload)
{
    uint8_t head[READING_HEAD];
    put_be64(head, fc->digest);
    put_be32(head + 8, (uint32_t)payload.len);
    buf_add(readings, head, sizeof(head));
    buf_add_slice(readings, payload);
}

static bool find_reading(const struct request *r, const struct fun_config *fc, struct slice *payload)
{
    if (r->readings.len == 0 || !buf_ok(&r->text))
        return false;
    for (struct slice rest = request_text(r, r->readings); rest.len >= READING_HEAD;) {
        const uint8_t *head = (const uint8_t *)rest.ptr;
        *payload = slice_make(head + READING_HEAD, get_be32(head + 8));
        if (get_be64(head) == fc->digest)
            return true;
        rest = slice_drop(rest, READING_HEAD + payload->len);
    }
    return false;
}

bool reading_args(const struct request *r, const struct asked *a, const struct fun_config *fc, struct slice *args)
{
    struct request_fields fields;
    struct slice payload;
    *args = a->f.args;
    if (!find_reading(r, fc, &payload))
        return true;
    if (payload.len == 0)
        return false;
    request_fields_read(payload, &fields);
    *args = fields.args;
    return true;
}

/* The reading is copied to the end of request.text, because the payload must come after the request's other texts
 * there. */
bool reading_take(struct request *r, struct asked *a)
{
    struct slice payload;
    if (!find_reading(r, r->fc, &payload) || payload.len == 0 || slice_eq(payload, a->payload))
        return true;
    struct buf copy = {0};
    buf_add_slice(&copy, payload);
    bool is_copied = buf_ok(&copy);
    if (is_copied)
        r->payload = request_keep(r, buf_slice(&copy));
    buf_fini(&copy);
    if (!is_copied || !buf_ok(&r->text))
        return false;
    request_recall(r, a->who, a);
    return true;
}

bool caller_texts_init(struct gateway *gw)
{
    gw->caller = calloc(1, sizeof(*gw->caller));
    return gw->caller != NULL;
}

void caller_texts_fini(struct gateway *gw)
{
    buf_fini(&gw->caller->user);
    free(gw->caller);
}
