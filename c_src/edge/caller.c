/*
 * caller.c: checks the Origin and the credentials of a call by HTTP. Calls share the questions and the caches of the
 * sockets.
 */
#include "edge_internal.h"

#include "base/text.h"

enum { VERIFIED_US = 1000000, CREDENTIALS_MAX = 8192 };

/* The policy tells edge_count() that it is a call. */
static enum caller_verdict refuse_origin(const struct edge *ed, const struct socket_config *config,
                                         const struct http_request *req, enum outcome how, struct slice origin)
{
    static const struct token_policy any;
    const struct identity who = {.policy = &any, .network = client_source_network(req->from)};
    edge_count_origin(config, ed->o.metrics, &who, how, origin);
    return how == OUTCOME_FAILED ? CALLER_UNDECIDED : CALLER_REFUSED;
}

/* The checks run in order, so a request that comes back from its connect function has passed the Origin. */
enum caller_verdict caller_check_origin(struct edge *ed, const struct socket_config *config,
                                        const struct http_request *req)
{
    struct slice origin;
    uint64_t tag;
    if (req->again && (ed->decided || ed->origin == ORIGIN_ALLOWED))
        return CALLER_ACCEPTED;
    if (req->again)
        return refuse_origin(ed, config, req, ed->origin == ORIGIN_UNDECIDED ? OUTCOME_FAILED : OUTCOME_REFUSED,
                             SLICE_NONE);
    int rc = edge_origin_check(config, req->head, req->from->tls, ed->o.metrics, &origin);
    if (rc != BG_EMORE)
        return rc == BG_OK ? CALLER_ACCEPTED : refuse_origin(ed, config, req, OUTCOME_REFUSED, origin);
    rc = origin_checks_ask(ed->origins, config, origin, &tag);
    if (rc != BG_EMORE)
        return rc == BG_OK ? CALLER_ACCEPTED : CALLER_UNDECIDED;
    handle_t client = http_exchange_open(ed->http, &admission_origin_events, ed, tag);
    origin_checks_hold(ed->origins, tag, client);
    return client == HANDLE_NONE ? CALLER_UNDECIDED : CALLER_WAITS;
}

static void put_counted(struct buf *out, struct slice text)
{
    buf_add(out, &text.len, sizeof(text.len));
    buf_add_slice(out, text);
}

static void take_counted(struct slice *from, struct buf *out)
{
    size_t len;
    memcpy(&len, from->ptr, sizeof(len));
    buf_add(out, from->ptr + sizeof(len), len);
    *from = slice_drop(*from, sizeof(len) + len);
}

/* The arguments of a GET are left out, so that they do not make each call a miss. A name with an escape or a bracket
 * may stand for any other. */
static void put_parameters(struct buf *out, const struct socket_config *config, struct slice query)
{
    while (query.len) {
        struct slice pair = slice_split(&query, '&');
        struct slice value = pair;
        struct slice name = slice_split(&value, '=');
        bool counts = config->user_id_param && slice_is(name, config->user_id_param);
        for (size_t i = 0; i < name.len; i++)
            counts = counts || name.ptr[i] == '%' || name.ptr[i] == '+' || name.ptr[i] == '[' || name.ptr[i] & 0x80;
        for (uint32_t i = 0; i < config->auth_count; i++)
            counts = counts || (config->auth[i].param && slice_is(name, config->auth[i].param));
        if (counts) {
            buf_putc(out, '&');
            put_counted(out, pair);
        }
    }
}

/* Appends all that edge_authenticate() looks at to tell who calls. */
static void put_credentials(struct buf *out, const struct socket_config *config, const struct http_head *h,
                            const struct token_policy *policy)
{
    const struct slice names[] = {SLICE_LIT("authorization"), SLICE_LIT("x-phoenix-authtoken"),
                                  SLICE_LIT("sec-websocket-protocol")};
    const void *const rules[] = {config, policy};
    buf_add(out, (const void *)rules, sizeof(rules));
    put_parameters(out, config, h->query);
    for (uint32_t i = 0; i < h->headers_count; i++) {
        for (size_t k = 0; k < ARRAY_SIZE(names); k++) {
            if (!slice_eq_nocase(h->headers[i].name, names[k]))
                continue;
            buf_putc(out, (int)k);
            put_counted(out, h->headers[i].value);
        }
    }
}

static void remember(struct edge *ed, struct buf *credentials, const struct identity *who, bool with_claims)
{
    struct buf known = {0};
    buf_add(&known, &who->expires_ms, sizeof(who->expires_ms));
    put_counted(&known, buf_slice(&who->user_id));
    put_counted(&known, buf_slice(&who->roles));
    put_counted(&known, buf_slice(&who->device_id));
    put_counted(&known, with_claims ? buf_slice(&who->assigns) : SLICE_NONE);
    if (buf_ok(&known))
        yes_cache_keep(&ed->verified, credentials, buf_slice(&known), SLICE_NONE, ed->o.timers->now_us + VERIFIED_US);
    buf_fini(&known);
}

/* Checking a signature can cost ten times as much as the call, so a token is checked once a second. Only a token gives
 * assigns. */
static int authenticate(struct edge *ed, const struct socket_config *config, const struct http_head *h,
                        struct identity *who)
{
    struct buf credentials = {.limit = CREDENTIALS_MAX};
    struct slice known;
    int rc;
    if (config->auth_count)
        put_credentials(&credentials, config, h, who->policy);
    bool has_key = credentials.len && buf_ok(&credentials);
    if (has_key && yes_cache_find(&ed->verified, buf_slice(&credentials), ed->o.timers->now_us, &known)) {
        memcpy(&who->expires_ms, known.ptr, sizeof(who->expires_ms));
        known = slice_drop(known, sizeof(who->expires_ms));
        take_counted(&known, &who->user_id);
        take_counted(&known, &who->roles);
        take_counted(&known, &who->device_id);
        take_counted(&known, &who->assigns);
        who->has_claims = true;
        identity_take_trace(h, who);
        rc = buf_ok(&who->user_id) && buf_ok(&who->roles) && buf_ok(&who->device_id) && buf_ok(&who->assigns)
                 ? BG_OK
                 : BG_ENOMEM;
    } else {
        rc = edge_authenticate(config, h, (uint64_t)clock_wall_ms(), ed->o.metrics, who);
        if (rc == BG_OK && has_key && who->assigns.len)
            remember(ed, &credentials, who, config->keeps_claims);
    }
    buf_fini(&credentials);
    return rc;
}

static enum caller_verdict ask_function(struct edge *ed, const struct socket_config *config,
                                        const struct http_request *req, struct identity *who)
{
    struct upgrade up = {.calls = true, .tls = req->from->tls, .config = config, .who = *who};
    uint64_t tag;
    int rc = connects_ask(ed->connects, req->head, req->from, &up, &tag);
    *who = up.who;
    if (rc != BG_EMORE)
        return rc == BG_OK ? CALLER_ACCEPTED : CALLER_UNDECIDED;
    handle_t client = http_exchange_open(ed->http, &admission_connect_events, ed, tag);
    connects_hold(ed->connects, tag, client);
    return client == HANDLE_NONE ? CALLER_UNDECIDED : CALLER_WAITS;
}

/* Missing keys are not the client's fault, so it must not be told to throw its token away. */
static enum caller_verdict refused(const struct identity *who)
{
    return who->verdict == TOKEN_KEYS_UNKNOWN ? CALLER_UNDECIDED : CALLER_REFUSED;
}

static enum caller_verdict decide(struct edge *ed, const struct socket_config *config, const struct http_request *req,
                                  struct identity *who, const struct refusal **refusal)
{
    struct upgrade *up = req->again ? ed->decided : NULL;
    *refusal = up ? up->refusal : NULL;
    if (up && !ed->accepted) {
        who->verdict = up->who.verdict;
        return up->undecided ? CALLER_UNDECIDED : refused(who);
    }
    if (up) {
        identity_fini(who);
        *who = up->who;
        identity_init(&up->who);
        return CALLER_ACCEPTED;
    }
    int rc = authenticate(ed, config, req->head, who);
    if (rc == BG_EMORE)
        return ask_function(ed, config, req, who);
    return rc == BG_OK ? CALLER_ACCEPTED : refused(who);
}

enum caller_verdict caller_authenticate(struct edge *ed, const struct socket_config *config,
                                        const struct http_request *req, struct identity *who,
                                        const struct refusal **refusal)
{
    who->network = client_source_network(req->from);
    enum caller_verdict verdict = decide(ed, config, req, who, refusal);
    if (verdict == CALLER_ACCEPTED)
        edge_count(config, ed->o.metrics, who, OUTCOME_OK, NULL);
    return verdict;
}

void caller_decided(struct edge *ed, handle_t client, struct upgrade *up, bool accepted)
{
    ed->decided = up;
    ed->accepted = accepted;
    http_exchange_resume(ed->http, client);
    ed->decided = NULL;
    if (accepted) /* The route has taken it, unless the client has gone. */
        identity_fini(&up->who);
}

void caller_set_watch(struct edge *ed, const struct caller_watch *w)
{
    ed->caller_watch = w;
}

uint32_t caller_disconnect(struct edge *ed, struct slice id, struct slice user)
{
    return ed->caller_watch ? ed->caller_watch->disconnect(ed->caller_watch->ctx, id, user) : 0;
}

struct expiries *caller_expiries(struct edge *ed)
{
    return &ed->phoenix.expiries;
}

struct gate *caller_gate(struct edge *ed)
{
    return ed->gate;
}
