/*
 * authenticate.c: see authenticate.h. Which Origins may connect (P-009), where a token is looked for, which way of
 * telling the user counts.
 *
 * Invariant: identity.user_id holds only what a method has accepted, at most USER_ID_MAX bytes. Why a client was
 * refused goes to the log and a counter, never to the client; tokens and keys go nowhere.
 */
#include "edge/auth/authenticate.h"

#include <stdio.h>

#include "base/log.h"
#include "base/recent_failures.h"
#include "base/text.h"
#include "codec/text/base64.h"
#include "codec/json/json.h"
#include "codec/text/origin.h"

/* --- origin (P-009) ----------------------------------------------------------------------------------------------- */

/* The header's only value. False when there is none; *twice when there are several, which no browser sends. */
static bool only_value(const struct http_head *h, const char *name, struct slice *value, bool *twice)
{
    uint32_t pos = 0;
    struct slice other;
    bool found = http_header_next(h, name, &pos, value);
    *twice = found && http_header_next(h, name, &pos, &other);
    return found;
}

static bool in_list(const struct socket_config *config, const struct origin *o)
{
    struct origin pattern;
    for (uint32_t i = 0; i < config->origins_count; i++)
        if (origin_parse_pattern(slice_str(config->origins[i]), &pattern) == BG_OK && origin_matches(o, &pattern))
            return true;
    return false;
}

/* Tells whether a stranger's page could have this Origin and a matching Host, by pointing its own name at the gateway
 * (DNS rebinding). With https, the browser would find no certificate for that name here. */
static bool may_be_rebound(const struct origin *o)
{
    static const struct origin local = {.host = {".localhost", sizeof(".localhost") - 1}};
    struct ip_address address;
    const bool is_domain = memchr(o->host.ptr, '.', o->host.len) && ip_parse(o->host, &address) != BG_OK;
    return is_domain && !origin_matches(o, &local) && slice_eq_nocase(o->scheme, SLICE_LIT("http"));
}

/* Such a page has no token, and an application checks the Origin itself. */
static bool admits_strangers(const struct socket_config *config)
{
    return config->auth_count == 0 || socket_config_believes_users(config) || socket_has_auth(config, AUTH_NONE) ||
           socket_has_auth(config, AUTH_REMOTE);
}

static bool origin_fits(const struct socket_config *config, const struct http_head *h, bool tls, const struct origin *o)
{
    struct origin host;
    struct slice named;
    bool twice;
    if (config->origin_check == ORIGIN_LIST)
        return in_list(config, o);
    if (config->origin_check == ORIGIN_SAME_HOST && config->host)
        return origin_parse_host(slice_str(config->host), &host) == BG_OK && origin_same_host(o, &host);
    if (!only_value(h, "host", &named, &twice) || twice || origin_parse_host(named, &host) != BG_OK)
        return false;
    return config->origin_check == ORIGIN_CONNECTION ? origin_matches_connection(o, &host, tls)
                                                     : origin_same_host(o, &host);
}

static void list_refused(const struct socket_config *config, struct metrics *m, enum outcome how, const char *class,
                         const char *reason)
{
    const struct failure_texts texts = {
        .class = slice_str(class), .function = slice_str(config->path), .reason = slice_str(reason)};
    (how == OUTCOME_FAILED ? recent_failure_add : recent_refusal_add)(m->failures, &texts);
}

static void tell_refused(const struct socket_config *config, struct metrics *m, struct slice origin, struct slice other,
                         const char *reason)
{
    char text[sizeof(((struct recent_failure *)0)->reason)];
    snprintf(text, sizeof(text), "%.*s: %s", (int)(origin.len < 128 ? origin.len : 128), origin.ptr, reason);
    list_refused(config, m, OUTCOME_REFUSED, "origin", text);
    metric_inc(m, METRIC_CLIENT_ORIGIN_REFUSED);
    log_limited(LOG_WARNING, "edge", "Origin is not allowed, refusing", "path=%s origin=%s compared_with=%s reason=\"%s\"",
                config->path, log_text(origin), other.ptr ? log_text(other) : NULL, reason);
}

void edge_origin_refused(const struct socket_config *config, struct metrics *m, struct slice origin, const char *reason)
{
    tell_refused(config, m, origin, SLICE_NONE, reason);
}

/* Both sides of the comparison that failed, and what settles it. */
static void refuse_unlike(const struct socket_config *config, const struct http_head *h, bool tls, struct metrics *m,
                          struct slice origin)
{
    struct buf other;
    struct slice host = SLICE_LIT("");
    uint32_t pos = 0;
    buf_init(&other, 0);
    http_header_next(h, "host", &pos, &host);
    if (config->origin_check == ORIGIN_LIST) {
        for (uint32_t i = 0; i < config->origins_count; i++)
            buf_printf(&other, "%s%s", i ? ", " : "", config->origins[i]);
        tell_refused(config, m, origin, buf_slice(&other), "it is not in sockets[].origins");
    } else if (config->origin_check == ORIGIN_CONNECTION) {
        buf_printf(&other, "%s://%.*s", tls ? "https" : "http", (int)host.len, host.ptr);
        tell_refused(config, m, origin, buf_slice(&other),
                     "scheme, host or port differ: a proxy must pass on Host and X-Forwarded-Proto, and be in "
                     "listen.trusted_proxies");
    } else if (config->host) {
        tell_refused(config, m, origin, slice_str(config->host), "its host is not listen.host: set that, or sockets[].origins");
    } else {
        tell_refused(config, m, origin, host,
                     "its host is not that of the Host header: let the proxy pass that on (nginx: proxy_set_header "
                     "Host $host), or set "
                     "listen.host or sockets[].origins");
    }
    buf_fini(&other);
}

int edge_origin_check(const struct socket_config *config, const struct http_head *h, bool tls, struct metrics *m,
                      struct slice *origin)
{
    struct origin o;
    bool twice;
    if (config->origin_check == ORIGIN_ANY || !only_value(h, "origin", origin, &twice))
        return BG_OK;
    if (twice || origin_parse(*origin, &o) != BG_OK) {
        edge_origin_refused(config, m, *origin, twice ? "the header is there twice" : "it is not scheme://host:port");
        return BG_EINVAL;
    }
    if (config->origin_check == ORIGIN_FUNCTION)
        return BG_EMORE;
    if (!origin_fits(config, h, tls, &o)) {
        refuse_unlike(config, h, tls, m, *origin);
        return BG_EINVAL;
    }
    if (config->origin_check == ORIGIN_SAME_HOST && !config->host && admits_strangers(config) && may_be_rebound(&o)) {
        edge_origin_refused(config, m, *origin,
                            "anybody can point a domain here: name yours in listen.host or sockets[].origins");
        return BG_EINVAL;
    }
    return BG_OK;
}

/* --- where a token may be ------------------------------------------------------------------------------------------- */

void identity_init(struct identity *who)
{
    *who = (struct identity){0};
    buf_init(&who->user_id, HTTP_HEAD_MAX);
    buf_init(&who->roles, ROLES_BYTES_MAX);
    buf_init(&who->device_id, 8 * DEVICE_ID_MAX);
    buf_init(&who->assigns, ASSIGNS_MAX);
    buf_init(&who->token, TOKEN_MAX);
}

void identity_fini(struct identity *who)
{
    buf_fini(&who->user_id);
    buf_fini(&who->roles);
    buf_fini(&who->device_id);
    buf_fini(&who->assigns);
    buf_fini(&who->token);
}

/* Takes the first element off a comma-separated list. */
static struct slice take_element(struct slice *list)
{
    const char *comma = list->len ? memchr(list->ptr, ',', list->len) : NULL;
    struct slice element = slice_make(list->ptr, comma ? (size_t)(comma - list->ptr) : list->len);
    *list = comma ? slice_make(comma + 1, list->len - element.len - 1) : SLICE_NONE;
    return http_trim(element);
}

struct offers {
    unsigned bearers, phoenix, others;
    struct slice token; /* of the last bearer, encoded */
};

static const char bearer[] = "base64url.bearer.phx.";

static void count_offers(const struct http_head *h, struct offers *o)
{
    uint32_t pos = 0;
    struct slice list;
    while (http_header_next(h, "sec-websocket-protocol", &pos, &list)) {
        while (list.len) {
            struct slice one = take_element(&list);
            if (slice_begins_nocase(one, bearer)) {
                o->bearers++;
                o->token = slice_make(one.ptr + sizeof(bearer) - 1, one.len - (sizeof(bearer) - 1));
            } else if (slice_is(one, "phoenix")) {
                o->phoenix++;
            } else if (one.len) {
                o->others++;
            }
        }
    }
}

/* P-013..P-016; with long polling there is no subprotocol, but a header (P-018). Appends the token; NULL, or why the client is
 * refused. */
static const char *take_offered_token(const struct http_head *h, const struct offers *o, struct buf *token)
{
    struct slice value;
    bool twice;
    if (!o->bearers && !o->phoenix && !o->others && only_value(h, "x-phoenix-authtoken", &value, &twice) && !twice)
        buf_add_slice(token, value);
    if (o->bearers == 1 && base64_decode(o->token, token) != BG_OK)
        return "token in the subprotocol is not base64";
    return !o->phoenix && (o->others || o->bearers > 1) ? "unknown subprotocol" : NULL;
}

/* --- user --------------------------------------------------------------------------------------------------------- */

/* One request being judged. */
struct inquiry {
    const struct socket_config *config;
    const struct http_head *h;
    uint64_t now_ms;
    struct identity *who;
    struct buf offered; /* the token of the subprotocol */
    struct buf token;
    struct buf scratch;
    const char *refusal; /* why a method has refused; NULL: none has */
    bool signed_by_known_key; /* The token was refused for its content, so other keys would not help. */
    bool unknown_key;         /* A method with an issuer has no key for the token. */
};

/* The user is what the connect parameter says. Of one that is refused nothing may stay, since a token that is tried
 * next appends its user to the same buffer. */
static int take_param(struct inquiry *q, const char *param)
{
    struct buf *user = &q->who->user_id;
    int rc = http_query_get(q->h->query, param, user);
    if (rc == BG_EGONE)
        return BG_EGONE;
    if (rc == BG_OK && user->len <= USER_ID_MAX && !(user->len && memchr(user->data, '\0', user->len)))
        return BG_OK;
    buf_reset(user);
    q->refusal = "the parameter is not acceptable";
    return BG_EINVAL;
}

/* The token that the client shows to a method: in its parameter, in Authorization, in the subprotocol. */
static bool find_token(struct inquiry *q, const char *param)
{
    struct slice value;
    bool twice;
    buf_reset(&q->token);
    if (param && http_query_get(q->h->query, param, &q->token) != BG_EGONE)
        return true;
    buf_reset(&q->token);
    if (only_value(q->h, "authorization", &value, &twice) && !twice && slice_begins_nocase(value, "Bearer "))
        buf_add_slice(&q->token, http_trim(slice_make(value.ptr + 7, value.len - 7)));
    else
        buf_add_slice(&q->token, buf_slice(&q->offered));
    return q->token.len > 0;
}

/* An empty text is no role. */
static int put_role_text(struct slice text, struct buf *roles, uint32_t *count)
{
    if (!text.len)
        return BG_OK;
    if (memchr(text.ptr, '\0', text.len) || utf8_valid_prefix(text.ptr, text.len) != text.len)
        return BG_EINVAL;
    buf_add_slice(roles, text);
    buf_putc(roles, '\0');
    return ++*count <= ROLES_MAX && buf_ok(roles) ? BG_OK : BG_ELIMIT;
}

static int put_role(struct slice term, struct buf *roles, uint32_t *count)
{
    struct slice text;
    int64_t number = 0;
    char digits[24];
    if (term_is_nil(term))
        return BG_OK;
    if (term_as_atom(term, &text) || term_as_binary(term, &text))
        return put_role_text(text, roles, count);
    if (!term_as_int(term, &number))
        return BG_EINVAL;
    snprintf(digits, sizeof(digits), "%lld", (long long)number);
    return put_role_text(slice_str(digits), roles, count);
}

/* Roles are one role, a list, a string of scopes, or the keys of a map whose values are neither false nor nil. */
static int take_roles(struct slice data, const char *path, struct buf *roles)
{
    struct slice at, role, value;
    uint32_t n = 0, count = 0;
    int rc = BG_OK;
    if (!path)
        return BG_OK;
    if (!token_find(data, path, &at)) {
        log_debug("edge", "the client has nothing at roles_path", "roles_path=%s", log_text(slice_str(path)));
        return BG_OK;
    }
    if (token_path_is_scope(path) && term_as_binary(at, &value)) {
        while (rc == BG_OK && value.len)
            rc = put_role_text(slice_split(&value, ' '), roles, &count);
        return rc;
    }
    struct term_reader r = term_reader(at);
    bool map = term_peek(&r) == TERM_MAP;
    if ((map ? term_read_map(&r, &n) : term_read_list(&r, &n)) != BG_OK)
        return put_role(at, roles, &count);
    for (; rc == BG_OK && n > 0; n--) {
        if (term_skip(&r, &role) != BG_OK || (map && term_skip(&r, &value) != BG_OK))
            return BG_EINVAL;
        if (!map || !(term_is_nil(value) || term_is_atom(value, "false")))
            rc = put_role(role, roles, &count);
    }
    return rc;
}

/* As requests will carry it. */
static int take_device(struct slice data, const char *path, struct identity *who)
{
    struct slice at;
    struct buf text;
    if (!path || !token_find(data, path, &at) || term_is_nil(at))
        return BG_OK;
    buf_init(&text, DEVICE_ID_MAX);
    int rc = token_put_id(at, &text);
    if (rc == BG_OK)
        rc = json_put_string(&who->device_id, buf_slice(&text));
    buf_fini(&text);
    return rc;
}

static void forget(struct identity *who)
{
    buf_reset(&who->user_id);
    buf_reset(&who->roles);
    buf_reset(&who->device_id);
    buf_reset(&who->assigns);
    who->has_claims = false;
    who->expires_ms = 0;
    who->is_renewable = false;
}

static const char *take_rest(const struct auth_method *method, struct slice data, struct identity *who)
{
    if (take_device(data, method->device_id_path, who) != BG_OK)
        return "the device is not acceptable";
    int rc = take_roles(data, method->roles_path, &who->roles);
    if (rc != BG_OK)
        return rc == BG_ELIMIT ? "there are more than 256 roles, or 16 KiB of them" : "the roles are not acceptable";
    buf_add_slice(&who->assigns, data);
    return buf_ok(&who->assigns) ? NULL : "there is too much in it";
}

static const char *take_identity(const struct auth_method *method, const struct token_content *content,
                                 struct identity *who)
{
    struct slice at, data = content->data;
    bool found = token_find(data, method->user_id_path, &at) && token_put_id(at, &who->user_id) == BG_OK &&
                 who->user_id.len <= USER_ID_MAX;
    who->has_claims = found;
    who->expires_ms = method->close_on_expiry ? content->expires_ms : 0;
    who->is_renewable = method->is_renewable && who->expires_ms;
    return found ? take_rest(method, data, who) : "token names no user (see user_id_path)";
}

const char *identity_take_assigns(const struct auth_method *method, struct slice assigns, struct identity *who)
{
    struct slice at;
    const char *why = NULL;
    if (term_peek(&(struct term_reader){(const uint8_t *)assigns.ptr, (const uint8_t *)slice_end(assigns)}) != TERM_MAP)
        why = "the assigns are no map";
    else if (token_find(assigns, method->user_id_path, &at) && !term_is_nil(at) &&
             (token_put_id(at, &who->user_id) != BG_OK || who->user_id.len > USER_ID_MAX))
        why = "the user is not acceptable";
    else
        why = take_rest(method, assigns, who);
    if (why)
        forget(who);
    return why;
}

const char *identity_take_caller(struct slice caller, struct identity *who)
{
    static const struct auth_method paths = {
        .user_id_path = "user_id", .roles_path = "roles", .device_id_path = "device_id"};
    struct slice value;
    if (!caller.len)
        return "the node has not told the caller; is this a Phoenix.Socket?";
    if (term_is_nil(caller))
        return NULL;
    if (!term_map_get(caller, "user_id", &value))
        return "the assign caller must be a map with :user_id, and no struct";
    if (term_map_get(caller, "session", &value) && !term_is_nil(value) && term_kind(value) != TERM_BINARY)
        return "the session of the assign caller must be a binary";
    return identity_take_assigns(&paths, caller, who);
}

static enum token_verdict verify_jwt(const struct auth_method *m, const struct identity *who, struct slice token,
                                     uint64_t now_ms, struct buf *scratch, struct token_content *content)
{
    struct jwt_rules rules = m->jwt_rules;
    if (who->policy && who->policy->audiences_count) {
        rules.audiences = who->policy->audiences;
        rules.audiences_count = who->policy->audiences_count;
    }
    return jwt_verify(m->jwt_keys, &rules, token, now_ms, scratch, content);
}

static enum token_verdict verify(struct inquiry *q, const struct auth_method *m, struct token_content *content)
{
    struct slice token = buf_slice(&q->token);
    if (m->type == AUTH_JWT)
        return verify_jwt(m, q->who, token, q->now_ms, &q->scratch, content);
    return (m->type == AUTH_PHOENIX_TOKEN ? phoenix_token_verify : phoenix_token_decrypt)(
        &m->key, token, q->now_ms, m->max_age_s, &q->scratch, content);
}

/* An issuer may also replace a key and keep its id, or name none. */
static bool may_need_new_key(enum token_verdict v)
{
    return v == TOKEN_NO_KEY || v == TOKEN_BAD_SIGNATURE;
}

static const char *token_param(const struct inquiry *q, const struct auth_method *method)
{
    return q->who->policy && q->who->policy->ignores_query ? NULL : method->param;
}

/* Of several methods, the one that has verified the signature knows best what is wrong with a token. */
static void note_verdict(struct identity *who, enum token_verdict v)
{
    if (who->verdict == TOKEN_OK || (who->verdict != TOKEN_LACKS_SCOPE && v != TOKEN_MALFORMED && !may_need_new_key(v)))
        who->verdict = v == TOKEN_OK ? TOKEN_BAD_CONTENT : v;
}

static int check_token(struct inquiry *q, const struct auth_method *method, struct token_content *content)
{
    enum token_verdict v = verify(q, method, content);
    const char *why = v == TOKEN_OK ? take_identity(method, content, q->who) : token_verdict_text(v);
    if (!why)
        return BG_OK;
    const bool is_verified = v != TOKEN_MALFORMED && !may_need_new_key(v);
    /* Of several methods, the one whose token it was gives the reason. */
    if (!q->refusal || is_verified || (v != TOKEN_MALFORMED && !q->signed_by_known_key))
        q->refusal = q->token.len > TOKEN_MAX || !buf_ok(&q->token) ? "the token is longer than 16 KiB" : why;
    note_verdict(q->who, v);
    q->unknown_key = q->unknown_key || (v == TOKEN_NO_KEY && method->key_source);
    q->signed_by_known_key = q->signed_by_known_key || is_verified;
    forget(q->who);
    return BG_EINVAL;
}

static int take_token(struct inquiry *q, const struct auth_method *method)
{
    struct token_content content = {0};
    return find_token(q, token_param(q, method)) ? check_token(q, method, &content) : BG_EGONE;
}

/* With a parameter, the function is asked only about clients that show a token there or elsewhere. */
static int take_remote(struct inquiry *q, const struct auth_method *method)
{
    if (!find_token(q, method->param) && method->param)
        return BG_EGONE;
    find_token(q, NULL);
    buf_add_slice(&q->who->token, buf_slice(&q->token));
    q->who->ask = method->original ? method->original : method;
    return buf_ok(&q->who->token) ? BG_EMORE : BG_EINVAL;
}

/* The parameter has the roles with commas between them. */
static int take_param_roles(struct inquiry *q, const char *param)
{
    uint32_t count = 0;
    buf_reset(&q->scratch);
    int rc = http_query_get(q->h->query, param, &q->scratch);
    for (struct slice list = buf_slice(&q->scratch); rc == BG_OK && list.len;)
        rc = put_role_text(take_element(&list), &q->who->roles, &count);
    if (rc == BG_OK || rc == BG_EGONE)
        return BG_OK;
    forget(q->who);
    q->refusal = "the roles are not acceptable";
    return BG_EINVAL;
}

/* BG_OK: this is the client. BG_EMORE: a function has to be asked. BG_EGONE: it shows nothing to this method.
 * BG_EINVAL: refusal says what is wrong. */
static int try_method(struct inquiry *q, const struct auth_method *method)
{
    if (method->type == AUTH_NONE || method->type == AUTH_APPLICATION) /* The latter's user comes in app_clients_admit(). */
        return BG_OK;
    if (method->type == AUTH_REMOTE)
        return take_remote(q, method);
    if (method->type != AUTH_PARAM)
        return take_token(q, method);
    int rc = take_param(q, method->param);
    if (rc == BG_OK && q->who->user_id.len == 0)
        return BG_EGONE;
    return rc == BG_OK && method->roles_path ? take_param_roles(q, method->roles_path) : rc;
}

static bool is_token(const struct auth_method *method)
{
    return method->type < AUTH_PARAM;
}

/* An issuer that cannot be asked may have begun to use a new key. */
static bool may_have_other_keys(const struct auth_method *m, bool is_unanswered)
{
    return !m->jwt_keys || is_unanswered;
}

/* A signature is not checked twice: without keys, only the form of the token is. */
static bool may_be_of_issuer(struct inquiry *q, const struct auth_method *m)
{
    struct token_content content;
    return jwt_verify(NULL, &m->jwt_rules, buf_slice(&q->token), q->now_ms, &q->scratch, &content) == TOKEN_NO_KEY;
}

/* All methods have refused. Only now are issuers asked, so that the tokens of one issuer cause no fetches at another.
 */
static int ask_issuers(struct inquiry *q)
{
    for (uint32_t i = 0; i < q->config->auth_count && !q->signed_by_known_key; i++) {
        const struct auth_method *m = &q->config->auth[i];
        if (!m->key_source || !find_token(q, token_param(q, m)) || !may_be_of_issuer(q, m))
            continue;
        m->key_source->refresh(m->key_source);
        if (may_have_other_keys(m, q->unknown_key && m->key_source->is_down)) {
            q->who->verdict = TOKEN_KEYS_UNKNOWN;
            q->refusal = token_verdict_text(TOKEN_KEYS_UNKNOWN);
        }
        if (m->key_source->awaited && !q->who->ask && q->unknown_key) {
            q->who->ask = m;
            buf_add_slice(&q->who->token, buf_slice(&q->token));
        }
    }
    return q->who->ask ? BG_EMORE : BG_EINVAL;
}

/* One answer decides about a client. The fetch that later clients have asked for is not its own. */
static bool owes_answer(const struct key_source *source, uint64_t came_us)
{
    return source->awaited && source->answered_us <= came_us;
}

int edge_authenticate_again(const struct socket_config *config, uint64_t now_ms, uint64_t came_us, struct identity *who,
                            const char **why)
{
    struct buf scratch;
    struct token_content content;
    bool awaited = false, has_key = false, unknown = false;
    buf_init(&scratch, TOKEN_MAX);
    *why = token_verdict_text(TOKEN_NO_KEY);
    who->verdict = TOKEN_NO_KEY;
    for (uint32_t i = 0; *why && i < config->auth_count; i++) {
        const struct auth_method *m = &config->auth[i];
        if (!m->key_source)
            continue;
        awaited = awaited || owes_answer(m->key_source, came_us);
        forget(who);
        enum token_verdict v = verify_jwt(m, who, buf_slice(&who->token), now_ms, &scratch, &content);
        has_key = has_key || v != TOKEN_NO_KEY;
        unknown = unknown || may_have_other_keys(m, m->key_source->is_down || owes_answer(m->key_source, came_us));
        note_verdict(who, v);
        if (v != TOKEN_NO_KEY)
            *why = v == TOKEN_OK ? take_identity(m, &content, who) : token_verdict_text(v);
    }
    buf_fini(&scratch);
    if (!*why)
        return BG_OK;
    forget(who);
    if (unknown && who->verdict == TOKEN_NO_KEY) {
        who->verdict = TOKEN_KEYS_UNKNOWN;
        *why = token_verdict_text(TOKEN_KEYS_UNKNOWN);
    }
    return awaited && !has_key ? BG_EMORE : BG_EINVAL;
}

static bool any_method_accepts(struct inquiry *q)
{
    for (uint32_t i = 0; i < q->config->auth_count; i++) {
        struct token_content content = {0};
        if (is_token(&q->config->auth[i]) && check_token(q, &q->config->auth[i], &content) == BG_OK) {
            q->who->expires_ms = content.expires_ms;
            return true;
        }
    }
    return false;
}

const char *edge_verify_token(const struct socket_config *config, struct slice token, uint64_t now_ms,
                              struct identity *who)
{
    struct inquiry q = {.config = config, .now_ms = now_ms, .who = who, .refusal = token_verdict_text(TOKEN_MALFORMED)};
    buf_init(&q.token, TOKEN_MAX);
    buf_init(&q.scratch, TOKEN_MAX);
    buf_add_slice(&q.token, token);
    const bool is_accepted = q.token.len > 0 && any_method_accepts(&q);
    const bool may_lack_key = q.token.len > 0 && !is_accepted && !q.signed_by_known_key;
    for (uint32_t i = 0; may_lack_key && i < config->auth_count; i++) {
        const struct auth_method *m = &config->auth[i];
        if (m->key_source && may_be_of_issuer(&q, m))
            m->key_source->refresh(m->key_source);
    }
    buf_fini(&q.token);
    buf_fini(&q.scratch);
    return is_accepted ? NULL : q.refusal;
}

static int try_all(struct inquiry *q, const struct offers *offers)
{
    bool wants_token = false;
    for (uint32_t i = 0; i < q->config->auth_count; i++)
        wants_token = wants_token || is_token(&q->config->auth[i]);
    if (wants_token && (q->refusal = take_offered_token(q->h, offers, &q->offered)) != NULL)
        return BG_EINVAL;
    for (uint32_t i = 0; i < q->config->auth_count; i++) {
        const struct auth_method *method = &q->config->auth[i];
        int rc = is_token(method) || !q->refusal ? try_method(q, method) : BG_EGONE;
        if (rc == BG_OK || rc == BG_EMORE)
            return rc;
    }
    return ask_issuers(q);
}

/* A browser that has offered protocols takes an answer without one for a refusal (P-017). */
static int ask(struct inquiry *q)
{
    const char *param = q->config->user_id_param;
    struct offers offers = {0};
    count_offers(q->h, &offers);
    q->who->phoenix_subprotocol = offers.phoenix > 0;
    if (q->config->auth_count)
        return try_all(q, &offers);
    return !param || take_param(q, param) != BG_EINVAL ? BG_OK : BG_EINVAL;
}

/* Of which trace the client is a part: a page says it in a parameter, a proxy in the header. One that nobody records says
 * nothing about the requests of a client that may stay for days. */
void identity_take_trace(const struct http_head *h, struct identity *who)
{
    struct trace_context c;
    struct slice value;
    struct buf param;
    bool twice;
    buf_init(&param, HTTP_HEAD_MAX);
    bool found = http_query_get(h->query, "traceparent", &param) == BG_OK && traceparent_parse(buf_slice(&param), &c) == BG_OK;
    if (!found && only_value(h, "traceparent", &value, &twice) && !twice)
        found = traceparent_parse(value, &c) == BG_OK;
    if (found && c.sampled)
        traceparent_print(&c, who->traceparent);
    buf_fini(&param);
}

void edge_count(const struct socket_config *config, const struct metrics *m, const struct identity *who,
                enum outcome how, const char *reason)
{
    const struct attempt a = {
        .kind = who->policy ? ATTEMPT_CALLER : ATTEMPT_CONNECT, .name = slice_str(config->path), .client = who->network};
    outcome_add(m->outcomes, &a, how, reason);
}

void edge_count_origin(const struct socket_config *config, const struct metrics *m, const struct identity *who,
                       enum outcome how, struct slice origin)
{
    char reason[OUTCOME_REASON_BYTES];
    if (origin.len)
        snprintf(reason, sizeof(reason), "the Origin %.*s is not allowed; see sockets[].origins and listen.host",
                 (int)(origin.len < 128 ? origin.len : 128), origin.ptr);
    else
        snprintf(reason, sizeof(reason), "the Origin function %s", how == OUTCOME_FAILED ? "gives no answer" : "says no");
    edge_count(config, m, who, how, reason);
}

static const char no_token[] = "no token (see param)";

void edge_refused(const struct socket_config *config, struct metrics *m, const struct identity *who, enum outcome how,
                  const char *reason)
{
    if (reason == no_token) /* Scanners and logged-out tabs are refused all day. */
        outcome_add_anonymous(who->policy ? NULL : m->outcomes);
    else
        edge_count(config, m, who, how, reason);
    list_refused(config, m, how, "authentication", reason);
    metric_inc(m, METRIC_CLIENT_AUTH_REFUSED);
    const char *missing = reason == no_token && config->auth_count ? config->auth[0].param : NULL;
    log_limited(LOG_INFO, "edge", "authentication failed, refusing", "path=%s reason=%s missing_param=%s", config->path,
                log_long_text(slice_str(reason)), missing);
}

int edge_authenticate(const struct socket_config *config, const struct http_head *h, uint64_t now_ms, struct metrics *m,
                      struct identity *who)
{
    struct inquiry q = {.config = config, .h = h, .now_ms = now_ms, .who = who};
    buf_init(&q.offered, TOKEN_MAX);
    buf_init(&q.token, HTTP_HEAD_MAX);
    buf_init(&q.scratch, TOKEN_MAX);
    int rc = ask(&q);
    buf_fini(&q.offered);
    buf_fini(&q.token);
    buf_fini(&q.scratch);
    identity_take_trace(h, who);
    if (rc == BG_EINVAL)
        edge_refused(config, m, who, OUTCOME_REFUSED, q.refusal ? q.refusal : no_token);
    return rc;
}
