/*
 * config_schema.c: the one table of every option: key, member, range, default, check. config_read.c reads the file
 * along it.
 *
 * To add an option: a member in include/config/config.h, a row here and a row in docs/configuration.md (test_config fails
 * until that names it with its default and range). A row begins with LIVE_ when a part listed in reload.c takes the
 * new value at run time; its meaning in the documents then ends in "(live)". If leaving the option out lets more
 * clients or nodes in, it also belongs in config_is_guard().
 */
#include "config_schema.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdlib.h>

#include "codec/baggage.h"
#include "codec/ip_address.h"
#include "codec/http_head.h"
#include "auth/jwt.h"
#include "base/limit.h"
#include "base/text.h"
#include "cluster/discovery/node_pattern.h"
#include "cluster/dist/node_identity.h"
#include "functions/rules/node_selector.h"
#include "codec/origin.h"
#include "auth/phoenix_token.h"
#include "functions/rules/rate_limiter.h"
#include "messaging/relay/relay.h"
#include "functions/request/request.h"
#include "codec/topic.h"
#include "net/http_client.h"

/* ---- checks -------------------------------------------------------------------------------------------- */

/* A peer may say its port, for a cluster without epmd: name@host:port. */
static const char *check_seed(const char *text)
{
    struct node_address a;
    return node_address_parse(slice_str(text), &a) == BG_OK
               ? NULL
               : "is not a node name; write it as name@host or name@host:9100, an IPv6 address as name@fd00::1 or "
                 "name@[fd00::1]:9100";
}

/* Every other list of nodes also takes patterns (N-040). */
static const char *check_peer(const char *text)
{
    if (!node_is_pattern(slice_str(text)))
        return check_seed(text);
    return node_pattern_is_valid(slice_str(text))
               ? NULL
               : "is not a pattern for node names; write it as myapp*@*, and put a port into discovery.port";
}

static const char *check_dns_name(const char *text)
{
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
    struct in6_addr address;
    bool ok = text[strspn(text, allowed)] == '\0' || inet_pton(AF_INET6, text, &address) == 1;
    return ok && strlen(text) <= 255 ? NULL : "is not a DNS name; write it as myapp.internal, without scheme and port";
}

const char *config_check_node(const char *text)
{
    struct node_address a;
    if (node_address_parse(slice_str(text), &a) != BG_OK)
        return "is not a node name; write it as name@host, e.g. beamgate@127.0.0.1";
    return a.port ? "must not have a port" : NULL;
}

static const char *check_address(const char *text)
{
    struct in6_addr any;
    bool ok = inet_pton(AF_INET, text, &any) == 1 || inet_pton(AF_INET6, text, &any) == 1;
    return ok ? NULL : "is not an IP address; write 0.0.0.0 for all IPv4 or \"::\", in quotes, for all addresses";
}

static const char *check_range(const char *text)
{
    struct ip_range r;
    return ip_range_parse(slice_str(text), &r) == BG_OK
               ? NULL
               : "is not an address or range; write 10.0.0.1 or 10.0.0.0/8, with nothing behind the prefix";
}

static const char *check_tls_version(const char *text)
{
    return strcmp(text, "1.2") == 0 || strcmp(text, "1.3") == 0 ? NULL : "is not a version; use \"1.2\" or \"1.3\"";
}

static const char *check_path(const char *text)
{
    if (text[0] != '/')
        return "must begin with /";
    size_t n = strlen(text);
    if (n < 2 || text[n - 1] == '/')
        return "must name something and not end with /";
    return strpbrk(text, "?#% ") ? "must not hold ? # % or blanks" : NULL;
}

static const char *check_absolute(const char *text)
{
    return text[0] == '/' ? NULL : "must begin with /";
}

static const char *check_host(const char *text)
{
    struct origin o;
    bool ok = origin_parse_host(slice_str(text), &o) == BG_OK && !o.port;
    return ok ? NULL : "is not a host name; write it as in the address bar, without scheme and port";
}

static const char *check_auth_type(const char *text)
{
    return config_auth_type_known(text)
               ? NULL
               : "is not known; use phoenix_token, phoenix_encrypted, jwt, remote, param or none";
}

static const char *check_digest(const char *text)
{
    return phoenix_digest_known(text) ? NULL : "is not known; use sha256, sha384 or sha512";
}

static const char *check_algorithm(const char *text)
{
    return jwt_algorithm_known(text) ? NULL : "is not known; use HS256, HS384, HS512, RS256, RS384, RS512, PS256, PS384, "
                                              "PS512, ES256, ES384, ES512 or EdDSA";
}

static const char *check_origin(const char *text)
{
    static const char *const words[] = {"true", "false", "conn", "remote"};
    for (size_t i = 0; i < ARRAY_SIZE(words); i++)
        if (strcmp(text, words[i]) == 0)
            return NULL;
    return "is neither true, false, conn nor remote; a list of origins goes into origins";
}

static const char *check_origin_pattern(const char *text)
{
    struct origin o;
    return origin_parse_pattern(slice_str(text), &o) == BG_OK
               ? NULL
               : "is not an origin; write //example.com, //*.example.com or https://example.com:888";
}

/* P-050: a prefix ends in one *. Right behind {user_id} it would let user 1 into the topics of user 12. */
static const char *check_topic(const char *text)
{
    const char *star = strchr(text, '*'), *user = strstr(text, TOPIC_USER_ID);
    if (star && star[1] != '\0')
        return "may hold one * only, at its end";
    if (user && strstr(user + 1, TOPIC_USER_ID))
        return "may hold {user_id} only once";
    return user && user + strlen(TOPIC_USER_ID) == star ? "must have something between {user_id} and *, as in user:{user_id}:*"
                                                        : NULL;
}

static const char *check_socket_id(const char *text)
{
    const char *user = strstr(text, TOPIC_USER_ID);
    return user && !strstr(user + 1, TOPIC_USER_ID) ? NULL : "must hold {user_id} once, as in users_socket:{user_id}";
}

/* A module of Elixir, short enough for the group that is made of it. */
static const char *check_module(const char *text)
{
    bool ok = text[0] >= 'A' && text[0] <= 'Z' && strlen(text) < 200;
    for (const char *p = text; *p; p++)
        ok = ok && (isalnum((unsigned char)*p) || *p == '_' || *p == '.');
    return ok ? NULL : "is no module of Elixir; write it as MyApp.PubSub";
}

/* Who is shown is known by it, so it must name somebody; what clients say about themselves is not asked for (T-062). */
static const char *check_presence_key(const char *text)
{
    return strstr(text, "{user_id}") || strstr(text, "{device_id}") ? NULL : "must hold {user_id} or {device_id}";
}

static const char *check_atom(const char *text)
{
    char atom[256 * 4];
    return config_atom(slice_str(text), atom, sizeof(atom)) == BG_OK
               ? NULL
               : "is not a name; write MyApp.Supporter, :my_mod or my_mod";
}

/* Services know these names as atoms or as texts. Refusing the colon makes the reader try the name without it. */
static const char *check_bare_name(const char *text)
{
    return text[0] == ':' && (isalpha((unsigned char)text[1]) || text[1] == '"') ? "must not begin with a colon" : NULL;
}

/* name@host with *, which need not be written twice for any node. */
static const char *check_node_pattern(const char *text)
{
    for (const char *p = text; *p; p++)
        if (!isalnum((unsigned char)*p) && !strchr(p == text ? "@*-_." : "@*-_.:%", *p))
            return "is no node name with *; letters, digits, - _ . : @ and * are allowed";
    return strchr(text, '@') || strchr(text, '*') ? NULL : "is not a node name; write it as name@host or *@host";
}

static const char *check_mfa_rule(const char *text)
{
    char module[CONFIG_ATOM_SIZE], function[CONFIG_ATOM_SIZE];
    return config_mfa_rule(slice_str(text), module, function) == BG_OK
               ? NULL
               : "is no module or function; write MyApp.Users, or MyApp.Users:get_user for one function";
}

/* S-080. config_allows() asks for them by these names. */
static const char *check_admin_action(const char *text)
{
    static const char *const actions[] = {"change_detail_error", "update_rate_limit_config", "push_config",
                                          "enable_tracing", "disable_tracing", "relay"};
    for (size_t i = 0; i < ARRAY_SIZE(actions); i++)
        if (strcmp(text, actions[i]) == 0)
            return NULL;
    return "is no admin action; use change_detail_error, update_rate_limit_config, push_config, enable_tracing, "
           "disable_tracing or relay";
}

const char *config_check_level(const char *text)
{
    enum log_level level;
    return log_level_parse(slice_str(text), &level) == BG_OK ? NULL
                                                            : "is not a level; use debug, info, warning or error";
}

const char *config_check_endpoint(const char *text)
{
    return http_client_url_valid(text) ? NULL : "is not an http:// or https:// URL without a user or password";
}

static const char *check_header_name(const char *text)
{
    return config_is_header_name(slice_str(text)) ? NULL : "is not the name of a header";
}

const char *config_check_name(const char *text)
{
    return text[0] ? NULL : "is empty";
}

enum { ATTRIBUTES_MAX = 4096 };

const char *config_check_attributes(const char *text)
{
    struct slice rest = slice_str(text), key;
    struct buf value;
    bool twice = false;
    int rc;
    buf_init(&value, 0);
    while (!twice && (rc = baggage_next(&rest, &key, &value)) == BG_OK)
        twice = baggage_get(rest, key, &value);
    buf_fini(&value);
    if (twice)
        return "has a name twice";
    if (rc != BG_EGONE)
        return "is no list of attributes; write deployment.environment=production,region=eu";
    return strlen(text) > ATTRIBUTES_MAX ? "is longer than 4096 bytes" : NULL;
}

static const char *check_log_format(const char *text)
{
    return strcmp(text, "logfmt") == 0 || strcmp(text, "json") == 0 ? NULL : "is not a format; use logfmt or json";
}

/* Their state is not in the join alone: a client that did not join itself again would go on with a wrong one (H-092). */
static const char *check_rejoin_topic(const char *text)
{
    static const char *const never[] = {"lv:", "lvu:", "__absinthe__"};
    for (size_t i = 0; i < ARRAY_SIZE(never); i++)
        if (strncmp(text, never[i], strlen(never[i])) == 0)
            return "must be joined by the client itself";
    if (strcmp(text, "*") == 0 || strstr(text, TOPIC_USER_ID))
        return "must begin with the topic's own words, as in ticker:*";
    return check_topic(text);
}

static const char *check_transport(const char *text)
{
    return strcmp(text, "gateway") == 0 || strcmp(text, "node") == 0 ? NULL : "is neither gateway nor node";
}

static const char *check_node_loss(const char *text)
{
    bool known = strcmp(text, "auto") == 0 || strcmp(text, "keep") == 0 || strcmp(text, "close") == 0;
    return known ? NULL : "is none of auto, keep and close";
}

static const char *check_port_range(const char *text)
{
    unsigned first, last;
    return config_port_range(text, &first, &last) ? NULL : "is neither a port nor a range such as 4100-4199";
}

static const char *check_workers(const char *text)
{
    unsigned n;
    bool is_count = slice_decimal(slice_str(text), CONFIG_WORKERS_MAX, &n) && n > 0;
    return is_count || strcmp(text, "auto") == 0 ? NULL : "is neither auto nor a number from 1 to 128";
}

static const char *check_rate_key(const char *text)
{
    struct rate_key key;
    return rate_key_parse(slice_str(text), &key) == BG_OK ? NULL
                                                         : "is not a key; use user_id, device_id, ip_address or args.NAME";
}

static const char *check_limit(const char *text)
{
    return limit_by_option(slice_str(text)) != LIMIT_COUNT || config_is_deprecated_limit(text)
               ? NULL
               : "is not a limit; docs/limits.md lists those that can run dry, as max_connections_per_user";
}

/* */
static const char *check_trust_mode(const char *text)
{
    return strcmp(text, "legacy") == 0 || strcmp(text, "strict") == 0 ? NULL : "is not known; use legacy or strict";
}

static const char *check_relay_type(const char *text)
{
    for (int i = 0; i < RELAY_TYPES; i++)
        if (strcmp(text, relay_type_names[i]) == 0)
            return NULL;
    return "is no type of relay groups; use public, private or strict_private";
}

static const char *check_relay_function(const char *text)
{
    return relay_function_of(slice_str(text)) != RELAY_FUNCTIONS
               ? NULL
               : "is not known; use relay_msg, create_group, delete_group, group_info, join_group, leave_group, accept_member, "
                 "mute_member or unmute_member";
}

/* ---- from rows to tables ------------------------------------------------------------------------------- */

const char *const config_call_way[] = {[CALL_WAY_ERPC] = "erpc", [CALL_WAY_REX] = "rex", [CALL_WAY_SPAWN] = "spawn"};

enum { MiB = 1024 * 1024, TEXT_MAX = 1024, ITEMS_MAX = 10000 };

/* Rows: TEXT(struct, member, required, max bytes, default, check)   NUMBER(struct, member, required, min, max, default)
 *       SWITCH(struct, member, default)   WORD(struct, member)   SECTION(struct, member, required)
 *       SECTIONS/TEXTS(struct, member, required, check)   TERMS/PAIRS(struct, member). The key is the member's name.
 * LIVE_TEXT, LIVE_NUMBER, ...: the same for what a reload can change; see reload.c. All that is inside a
 * live list is live too. */
#define AT(s, m) .key = #m, .offset = offsetof(struct s, m), .size = sizeof(((struct s *)0)->m)
#define LIST_AT(s, m) \
    .key = #m, .offset = offsetof(struct s, m), .size = sizeof(*((struct s *)0)->m), \
    .count_offset = offsetof(struct s, m##_count)
#define TEXT_RULE(s, m, rq, most, def, chk, lv) \
    {.kind = OPT_TEXT, AT(s, m), .min = 1, .max = (most), .text_fallback = (def), .check = (chk), .required = (rq), \
     .live = (lv)},
#define NUMBER_RULE(s, m, rq, lo, hi, def, lv) \
    {.kind = OPT_NUMBER, AT(s, m), .min = (lo), .max = (hi), .fallback = (def), .required = (rq), .live = (lv)},
#define SWITCH_RULE(s, m, def, lv) {.kind = OPT_SWITCH, AT(s, m), .fallback = (def), .live = (lv)},
#define SECTIONS_RULE(s, m, rq, lv) \
    {.kind = OPT_SECTIONS, LIST_AT(s, m), .min = 1, .max = ITEMS_MAX, .child = &m##_section, .required = (rq), \
     .live = (lv)},
#define TEXTS_RULE(s, m, rq, chk, lv) \
    {.kind = OPT_TEXTS, LIST_AT(s, m), .min = 1, .max = ITEMS_MAX, .check = (chk), .required = (rq), .live = (lv)},
#define RULE_TEXT(s, m, req, most, def, chk) TEXT_RULE(s, m, req, most, def, chk, false)
#define RULE_NUMBER(s, m, req, lo, hi, def) NUMBER_RULE(s, m, req, lo, hi, def, false)
#define RULE_SWITCH(s, m, def) SWITCH_RULE(s, m, def, false)
#define RULE_WORD(s, m) {.kind = OPT_WORD, AT(s, m)},
#define RULE_SECTION(s, m, req) {.kind = OPT_SECTION, AT(s, m), .child = &m##_section, .required = (req)},
#define RULE_SECTIONS(s, m, req) SECTIONS_RULE(s, m, req, false)
#define RULE_TEXTS(s, m, req, chk) TEXTS_RULE(s, m, req, chk, false)
#define RULE_TEXT_OR_TEXTS(s, m) {.kind = OPT_TEXTS, LIST_AT(s, m), .min = 1, .max = ITEMS_MAX, .single = true},
#define RULE_TERMS(s, m) {.kind = OPT_TERMS, AT(s, m), .max = 255},
#define RULE_PAIRS(s, m) {.kind = OPT_PAIRS, AT(s, m), .max = 32},
#define RULE_LIVE_TEXT(s, m, req, most, def, chk) TEXT_RULE(s, m, req, most, def, chk, true)
#define RULE_LIVE_NUMBER(s, m, req, lo, hi, def) NUMBER_RULE(s, m, req, lo, hi, def, true)
#define RULE_LIVE_SWITCH(s, m, def) SWITCH_RULE(s, m, def, true)
#define RULE_LIVE_SECTIONS(s, m, req) SECTIONS_RULE(s, m, req, true)
#define RULE_LIVE_TEXTS(s, m, req, chk) TEXTS_RULE(s, m, req, chk, true)

#define TABLES(name, ROWS) \
    static const struct option name##_options[] = {ROWS(RULE)}; \
    static const struct section name##_section = {name##_options, ARRAY_SIZE(name##_options)}

/* ---- the options --------------------------------------------------------------------------------------- */

/* The bounds of time and size are where a value stops making sense, not what is advisable. */
#define NODE(R) \
    R##_TEXT(node_settings, name, false, 255, NULL, config_check_node) \
    R##_TEXT(node_settings, cookie, false, 512, NULL, NULL) \
    R##_TEXT(node_settings, cookie_file, false, TEXT_MAX, NULL, NULL) \
    R##_TEXT(node_settings, listen_address, false, 64, NULL, check_address) \
    R##_NUMBER(node_settings, listen_port, false, 0, 65535, 0) \
    R##_SWITCH(node_settings, epmd, TOGGLE_ON) \
    R##_NUMBER(node_settings, tick_interval_s, false, 1, 3600, 15) \
    R##_NUMBER(node_settings, handshake_timeout_s, false, 1, 600, 7) \
    R##_NUMBER(node_settings, reconnect_min_ms, false, 10, 3600000, 100) \
    R##_NUMBER(node_settings, reconnect_max_ms, false, 10, 3600000, 10000) \
    R##_NUMBER(node_settings, max_packet_bytes, false, 65536, 1024 * MiB, 64 * MiB) \
    R##_NUMBER(node_settings, max_output_bytes, false, 65536, 1024 * MiB, 64 * MiB) \
    R##_NUMBER(node_settings, max_pending, false, 1, 65535, 256) \
    R##_LIVE_TEXTS(node_settings, gateways, false, check_peer) \
    R##_LIVE_SWITCH(node_settings, connect_services, TOGGLE_OFF) \
    R##_WORD(node_settings, call_way) \
    R##_TEXT(node_settings, tls_certificate, false, TEXT_MAX, NULL, NULL) \
    R##_TEXT(node_settings, tls_key, false, TEXT_MAX, NULL, NULL) \
    R##_TEXT(node_settings, tls_ca, false, TEXT_MAX, NULL, NULL) \
    R##_TEXT(node_settings, tls_min_version, false, 3, "1.2", check_tls_version) \
    R##_SWITCH(node_settings, tls_check_host, TOGGLE_ON) \
    R##_SWITCH(node_settings, tls_require_certificate, TOGGLE_ON)
TABLES(node, NODE);

#define DISCOVERY(R) \
    R##_LIVE_TEXTS(discovery_settings, dns, false, check_dns_name) \
    R##_LIVE_TEXTS(discovery_settings, nodes, false, check_seed) \
    R##_LIVE_NUMBER(discovery_settings, port, false, 0, 65535, 0) \
    R##_LIVE_NUMBER(discovery_settings, interval_ms, false, 100, 3600000, 5000)
TABLES(discovery, DISCOVERY);

/* Of every port. */
#define PORT(R, s) \
    R##_TEXT(s, tls_certificate, false, TEXT_MAX, NULL, NULL) \
    R##_TEXT(s, tls_key, false, TEXT_MAX, NULL, NULL) \
    R##_TEXT(s, tls_client_ca, false, TEXT_MAX, NULL, NULL) \
    R##_TEXT(s, tls_min_version, false, 3, "1.2", check_tls_version) \
    R##_SWITCH(s, proxy_protocol, TOGGLE_OFF)

#define LISTEN(R) \
    R##_TEXT(listen_settings, address, false, 64, "127.0.0.1", check_address) \
    R##_NUMBER(listen_settings, port, true, 0, 65535, 0) \
    R##_TEXT(listen_settings, host, false, 255, NULL, check_host) \
    R##_LIVE_NUMBER(listen_settings, handshake_timeout_ms, false, 100, 600000, 10000) \
    R##_LIVE_NUMBER(listen_settings, max_pending, false, 1, 1000000, 4096) \
    R##_LIVE_NUMBER(listen_settings, max_head_bytes, false, 256, HTTP_HEAD_MAX, HTTP_HEAD_MAX) \
    R##_LIVE_NUMBER(listen_settings, max_headers, false, 5, HTTP_HEADERS_MAX, HTTP_HEADERS_MAX) \
    R##_NUMBER(listen_settings, keep_alive_ms, false, 1000, 3600000, 75000) \
    R##_SWITCH(listen_settings, gzip, TOGGLE_OFF) \
    R##_SWITCH(listen_settings, strict_http, TOGGLE_OFF) \
    R##_SWITCH(listen_settings, http2, TOGGLE_UNSET) \
    PORT(R, listen_settings) \
    R##_TEXT(listen_settings, client_address_header, false, 64, "X-Forwarded-For", check_header_name) \
    R##_TEXTS(listen_settings, trusted_proxies, false, check_range)
TABLES(listen, LISTEN);

#define LISTENERS(R) \
    R##_TEXT(listener_settings, address, false, 64, "127.0.0.1", check_address) \
    R##_NUMBER(listener_settings, port, true, 0, 65535, 0) \
    PORT(R, listener_settings)
TABLES(listeners, LISTENERS);

#define HISTORY(R) \
    R##_NUMBER(history_settings, size, false, 0, 10000, 0) \
    R##_NUMBER(history_settings, ttl_s, false, 1, 86400, 300) \
    R##_SWITCH(history_settings, last_only, TOGGLE_OFF)
TABLES(history, HISTORY);

#define RELAY(R) \
    R##_TEXT(relay_settings, group, false, TEXT_MAX, NULL, NULL) \
    R##_TEXT(relay_settings, create, false, 16, NULL, check_relay_type)
TABLES(relay, RELAY);

#define CHANNELS(R) \
    R##_TEXT(channel_settings, topic, true, TEXT_MAX, NULL, check_topic) \
    R##_TEXT(channel_settings, event, false, 255, "phoenix_gen_api", NULL) \
    R##_SWITCH(channel_settings, override_user_id, TOGGLE_ON) \
    R##_SWITCH(channel_settings, require_verified_user_id, TOGGLE_ON) \
    R##_SWITCH(channel_settings, in_order, TOGGLE_OFF) \
    R##_SWITCH(channel_settings, require_user, TOGGLE_OFF) \
    R##_TEXTS(channel_settings, roles, false, check_bare_name) \
    R##_TEXT(channel_settings, join_module, false, 255, NULL, check_atom) \
    R##_TEXT(channel_settings, join_function, false, 255, NULL, check_atom) \
    R##_LIVE_TEXTS(channel_settings, join_nodes, false, check_peer) \
    R##_NUMBER(channel_settings, join_timeout_ms, false, 10, 60000, 5000) \
    R##_TEXT(channel_settings, join_roles_path, false, 255, "roles", NULL) \
    R##_SWITCH(channel_settings, broadcasts, TOGGLE_OFF) \
    R##_SECTION(channel_settings, history, false) \
    R##_SECTION(channel_settings, relay, false)
TABLES(channels, CHANNELS);

#define AUTH(R) \
    R##_TEXT(auth_settings, type, true, 32, NULL, check_auth_type) \
    R##_TEXT(auth_settings, param, false, 64, NULL, NULL) \
    R##_TEXT(auth_settings, secret, false, TEXT_MAX, NULL, NULL) \
    R##_TEXT(auth_settings, secret_file, false, TEXT_MAX, NULL, NULL) \
    R##_TEXT(auth_settings, salt, false, 255, NULL, NULL) \
    R##_TEXT(auth_settings, key_digest, false, 16, NULL, check_digest) \
    R##_NUMBER(auth_settings, key_iterations, false, 0, 10000000, 0) \
    R##_NUMBER(auth_settings, key_length, false, 0, PHOENIX_TOKEN_KEY_MAX, 0) \
    R##_TEXT(auth_settings, algorithm, false, 16, NULL, check_algorithm) \
    R##_TEXT(auth_settings, key_file, false, TEXT_MAX, NULL, NULL) \
    R##_TEXT(auth_settings, jwks_file, false, TEXT_MAX, NULL, NULL) \
    R##_TEXT(auth_settings, jwks_url, false, TEXT_MAX, NULL, config_check_endpoint) \
    R##_TEXT(auth_settings, jwks_ca_file, false, TEXT_MAX, NULL, NULL) \
    R##_NUMBER(auth_settings, jwks_refresh_s, false, 0, 86400, 0) \
    R##_NUMBER(auth_settings, jwks_max_age_s, false, 0, 1000000000, 0) \
    R##_SWITCH(auth_settings, jwks_proxy, TOGGLE_OFF) \
    R##_TEXT(auth_settings, issuer, false, TEXT_MAX, NULL, NULL) \
    R##_TEXT_OR_TEXTS(auth_settings, audience) \
    R##_PAIRS(auth_settings, required_claims) \
    R##_NUMBER(auth_settings, leeway_s, false, 0, 3600, 0) \
    R##_TEXT(auth_settings, user_id_path, false, 255, NULL, NULL) \
    R##_TEXT(auth_settings, roles_path, false, 255, NULL, NULL) \
    R##_TEXT(auth_settings, device_id_path, false, 255, NULL, NULL) \
    R##_NUMBER(auth_settings, max_age_s, false, 0, 1000000000, 0) \
    R##_TEXT(auth_settings, module, false, 255, NULL, check_atom) \
    R##_TEXT(auth_settings, function, false, 255, NULL, check_atom) \
    R##_LIVE_TEXTS(auth_settings, nodes, false, check_peer) \
    R##_NUMBER(auth_settings, timeout_ms, false, 10, 60000, 5000) \
    R##_NUMBER(auth_settings, cache_ms, false, 0, 3600000, 0)
TABLES(auth, AUTH);

#define REFUSALS(R) \
    R##_TEXT(refusal_settings, reason, true, 255, NULL, check_bare_name) \
    R##_NUMBER(refusal_settings, status, true, 400, 599, 0) \
    R##_TEXT(refusal_settings, body, false, TEXT_MAX, NULL, NULL)
TABLES(refusals, REFUSALS);

#define SOCKETS(R) \
    R##_TEXT(socket_settings, path, true, 255, NULL, check_path) \
    R##_TEXT(socket_settings, user_id_param, false, 64, NULL, NULL) \
    R##_SECTIONS(socket_settings, auth, false) \
    R##_SECTIONS(socket_settings, refusals, false) \
    R##_TEXT(socket_settings, id, false, 255, NULL, check_socket_id) \
    R##_TEXT(socket_settings, serializer, false, 16, "json", config_check_mcp_text) \
    R##_TEXT(socket_settings, check_origin, false, 8, "true", check_origin) \
    R##_TEXTS(socket_settings, origins, false, check_origin_pattern) \
    R##_TEXT(socket_settings, origin_module, false, 255, NULL, check_atom) \
    R##_TEXT(socket_settings, origin_function, false, 255, NULL, check_atom) \
    R##_TERMS(socket_settings, origin_args) \
    R##_LIVE_TEXTS(socket_settings, origin_nodes, false, check_peer) \
    R##_NUMBER(socket_settings, origin_timeout_ms, false, 10, 60000, 5000) \
    R##_NUMBER(socket_settings, origin_cache_ms, false, 0, 3600000, 0) \
    R##_NUMBER(socket_settings, timeout_ms, false, 1000, 86400000, 60000) \
    R##_SWITCH(socket_settings, long_poll, TOGGLE_ON) \
    R##_NUMBER(socket_settings, long_poll_ms, false, 500, 15000, 10000) \
    R##_SWITCH(socket_settings, compress, TOGGLE_OFF) \
    R##_NUMBER(socket_settings, max_channels, false, 1, 100000, 100) \
    R##_NUMBER(socket_settings, max_frame_bytes, false, 1024, 1024 * MiB, 10000000) \
    R##_NUMBER(socket_settings, max_topic_bytes, false, 16, 65535, 1024) \
    R##_SECTIONS(socket_settings, channels, true)
TABLES(sockets, SOCKETS);

#define SERVICES(R) \
    R##_TEXT(service_settings, service, true, 255, NULL, check_bare_name) \
    R##_TEXTS(service_settings, nodes, false, check_peer) \
    R##_TEXT(service_settings, nodes_module, false, 255, NULL, check_atom) \
    R##_TEXT(service_settings, nodes_function, false, 255, NULL, check_atom) \
    R##_TERMS(service_settings, nodes_args) \
    R##_TEXT(service_settings, module, true, 255, NULL, check_atom) \
    R##_TEXT(service_settings, function, true, 255, NULL, check_atom) \
    R##_TERMS(service_settings, args) \
    R##_TEXT(service_settings, version_module, false, 255, NULL, check_atom) \
    R##_TEXT(service_settings, version_function, false, 255, NULL, check_atom) \
    R##_TERMS(service_settings, version_args) \
    R##_SWITCH(service_settings, required, TOGGLE_OFF)
TABLES(services, SERVICES);

#define PULL(R) \
    R##_LIVE_NUMBER(pull_settings, timeout_ms, false, 100, 600000, 5000) \
    R##_LIVE_NUMBER(pull_settings, interval_ms, false, 1000, 86400000, 30000) \
    R##_LIVE_TEXTS(pull_settings, node_allowlist, false, check_node_pattern)
TABLES(pull, PULL);

#define ALLOW(R) \
    R##_TEXT(allow_settings, service, true, 512, NULL, check_bare_name) \
    R##_TEXTS(allow_settings, nodes, true, check_node_pattern)
TABLES(allow, ALLOW);

#define PUSH(R) \
    R##_SWITCH(push_settings, enabled, TOGGLE_ON) \
    R##_LIVE_TEXT(push_settings, token, false, CONFIG_TOKEN_MAX, NULL, NULL) \
    R##_LIVE_TEXT(push_settings, token_file, false, TEXT_MAX, NULL, NULL) \
    R##_LIVE_NUMBER(push_settings, max_services, false, 1, 100000, 1000) \
    R##_LIVE_SWITCH(push_settings, reject_downgrades, TOGGLE_OFF) \
    R##_TEXT(push_settings, snapshot_file, false, TEXT_MAX, NULL, check_absolute) \
    R##_LIVE_SECTIONS(push_settings, allow, false)
TABLES(push, PUSH);

#define PUBSUB(R) \
    R##_TEXTS(pubsub_settings, names, false, check_module) \
    R##_LIVE_TEXTS(pubsub_settings, nodes, false, check_peer) \
    R##_NUMBER(pubsub_settings, max_broadcast_bytes, false, 1024, 64 * MiB, 256 * 1024) \
    R##_NUMBER(pubsub_settings, pool_size, false, 1, 64, 1)
TABLES(pubsub, PUBSUB);

#define RELAY_GROUPS(R) \
    R##_TEXT(relay_groups_settings, trust_mode, false, 8, "legacy", check_trust_mode) \
    R##_NUMBER(relay_groups_settings, max_groups, false, 1, 10000000, 100000) \
    R##_NUMBER(relay_groups_settings, max_members, false, 1, 100000000, 1000000) \
    R##_NUMBER(relay_groups_settings, max_group_size, false, 0, 100000000, 0) \
    R##_NUMBER(relay_groups_settings, max_message_bytes, false, 0, 1024 * MiB, MiB / 2) \
    R##_NUMBER(relay_groups_settings, max_recipients, false, 0, 100000000, 0) \
    R##_SWITCH(relay_groups_settings, delete_empty, TOGGLE_OFF) \
    R##_TEXT(relay_groups_settings, service, false, 255, "relay", check_bare_name) \
    R##_TEXTS(relay_groups_settings, client_functions, false, check_relay_function)
TABLES(relay_groups, RELAY_GROUPS);

#define PRESENCE(R) \
    R##_TEXT(presence_settings, module, true, 255, NULL, check_module) \
    R##_TEXT(presence_settings, pubsub, true, 255, NULL, check_module) \
    R##_TEXTS(presence_settings, topics, true, check_topic) \
    R##_TEXT(presence_settings, key, false, 255, "{user_id}", check_presence_key) \
    R##_PAIRS(presence_settings, meta) \
    R##_SWITCH(presence_settings, fetch, TOGGLE_OFF)
TABLES(presence, PRESENCE);

#define SECURITY(R) \
    R##_LIVE_TEXTS(security_settings, mfa_allowlist, false, check_mfa_rule) \
    R##_TEXTS(security_settings, admin_actions, false, check_admin_action)
TABLES(security, SECURITY);

static const char *check_info_key(const char *text)
{
    char *const name = (char *)text;
    return info_keys(&name, 1) ? NULL : "is neither roles, assigns nor ip_address; claims go into requests.claims";
}

static const char *check_claim(const char *text)
{
    return text[0] ? NULL : "is empty; name a claim, as tenant or org.id";
}

#define REQUESTS(R) \
    R##_NUMBER(requests_settings, max_in_flight, false, 1, GATEWAY_IN_FLIGHT_MAX, 100000) \
    R##_LIVE_NUMBER(requests_settings, max_in_flight_per_client, false, 1, 1000000, 1000) \
    R##_LIVE_NUMBER(requests_settings, max_in_flight_per_channel, false, 0, 1000000, 0) \
    R##_LIVE_NUMBER(requests_settings, max_in_flight_per_socket, false, 0, 1000000, 0) \
    R##_LIVE_NUMBER(requests_settings, max_in_flight_per_user, false, 0, 1000000, 0) \
    R##_NUMBER(requests_settings, max_kept_bytes, false, MiB, 2147483648, 256 * MiB) \
    R##_NUMBER(requests_settings, max_payload_bytes, false, 64, 1024 * MiB, 1000000) \
    R##_NUMBER(requests_settings, max_result_bytes, false, 1024, 1024 * MiB, 64 * MiB) \
    R##_NUMBER(requests_settings, max_depth, false, 4, 256, 64) \
    R##_NUMBER(requests_settings, max_keys, false, 16, 1000000, 10000) \
    R##_NUMBER(requests_settings, async_limit, false, 1, 1000000, 1000) \
    R##_NUMBER(requests_settings, async_queue, false, 1, 1000000, 10000) \
    R##_NUMBER(requests_settings, queue_timeout_ms, false, 1, 86400000, 10000) \
    R##_NUMBER(requests_settings, breaker_threshold, false, 1, 1000000, 5) \
    R##_NUMBER(requests_settings, breaker_cooldown_ms, false, 1, 3600000, 5000) \
    R##_NUMBER(requests_settings, nodes_cache_ms, false, 1, 3600000, 7000) \
    R##_NUMBER(requests_settings, max_sticky, false, 1, 100000000, NODE_STICKY_MAX) \
    R##_NUMBER(requests_settings, stream_grace_ms, false, 1, 86400000, 5000) \
    R##_NUMBER(requests_settings, max_stream_backlog_bytes, false, 0, 1024 * MiB, 0) \
    R##_TEXT(requests_settings, hook_node, false, 255, NULL, config_check_node) \
    R##_LIVE_TEXTS(requests_settings, code_nodes, false, check_peer) \
    R##_SWITCH(requests_settings, before_hook_ok, TOGGLE_OFF) \
    R##_SWITCH(requests_settings, report_exceptions, TOGGLE_OFF) \
    R##_SWITCH(requests_settings, retry_on_error, TOGGLE_OFF) \
    R##_SWITCH(requests_settings, detail_error, TOGGLE_OFF) \
    R##_SWITCH(requests_settings, pass_error_reason, TOGGLE_OFF) \
    R##_SWITCH(requests_settings, typed_errors, TOGGLE_OFF) \
    R##_SWITCH(requests_settings, named_types, TOGGLE_OFF) \
    R##_TEXTS(requests_settings, request_info, false, check_info_key) \
    R##_TEXTS(requests_settings, claims, false, check_claim) \
    R##_SWITCH(requests_settings, fallback_on_exit, TOGGLE_OFF) \
    R##_SWITCH(requests_settings, allow_client_version, TOGGLE_ON) \
    R##_NUMBER(requests_settings, max_function_versions, false, 0, 127, 0) \
    R##_NUMBER(requests_settings, string_max_bytes, false, 1, 1024 * MiB, 3000) \
    R##_NUMBER(requests_settings, list_max_items, false, 1, 10000000, 1000) \
    R##_NUMBER(requests_settings, map_max_items, false, 1, 10000000, 1000)
TABLES(requests, REQUESTS);

#define GLOBAL_LIMITS(R) \
    R##_TEXT(global_limit_settings, key, true, RATE_KEY_TEXT_MAX, NULL, check_rate_key) \
    R##_NUMBER(global_limit_settings, max_requests, true, 0, RATE_REQUESTS_MAX, 0) \
    R##_NUMBER(global_limit_settings, window_ms, true, 1, RATE_WINDOW_MAX_MS, 0) \
    R##_SWITCH(global_limit_settings, dry_run, TOGGLE_OFF)
TABLES(global_limits, GLOBAL_LIMITS);

#define API_LIMITS(R) \
    R##_TEXT(api_limit_settings, service, true, RATE_TEXT_MAX, NULL, check_bare_name) \
    R##_TEXT(api_limit_settings, request_type, true, RATE_TEXT_MAX, NULL, check_bare_name) \
    R##_TEXT(api_limit_settings, key, true, RATE_KEY_TEXT_MAX, NULL, check_rate_key) \
    R##_NUMBER(api_limit_settings, max_requests, true, 0, RATE_REQUESTS_MAX, 0) \
    R##_NUMBER(api_limit_settings, window_ms, true, 1, RATE_WINDOW_MAX_MS, 0) \
    R##_SWITCH(api_limit_settings, dry_run, TOGGLE_OFF)
TABLES(api_limits, API_LIMITS);

#define RATE_LIMITER(R) \
    R##_SWITCH(rate_limiter_settings, enabled, TOGGLE_ON) \
    R##_SWITCH(rate_limiter_settings, fail_open, TOGGLE_ON) \
    R##_NUMBER(rate_limiter_settings, max_bytes, false, RATE_BYTES_MIN, 2048u * MiB, 64 * MiB) \
    R##_LIVE_NUMBER(rate_limiter_settings, cleanup_interval_ms, false, 100, 86400000, 60000) \
    R##_LIVE_SECTIONS(rate_limiter_settings, global_limits, false) \
    R##_LIVE_SECTIONS(rate_limiter_settings, api_limits, false)
TABLES(rate_limiter, RATE_LIMITER);

#define LIMITS(R) \
    R##_NUMBER(limits_settings, max_connections, false, 1, 1000000, 50000) \
    R##_LIVE_NUMBER(limits_settings, max_connections_per_address, false, 1, 1000000, 1000) \
    R##_LIVE_NUMBER(limits_settings, max_requests_per_address, false, 1, 1000000, 1000) \
    R##_LIVE_NUMBER(limits_settings, max_connections_per_user, false, 1, 1000000, 100) \
    R##_LIVE_NUMBER(limits_settings, connects_per_s, false, 1, 1000000, 5000) \
    R##_LIVE_NUMBER(limits_settings, connects_per_s_per_address, false, 1, 1000000, 100) \
    R##_LIVE_NUMBER(limits_settings, messages_per_s, false, 1, 10000000, 500) \
    R##_LIVE_NUMBER(limits_settings, bytes_per_s, false, 1024, 1000000000, 4 * MiB) \
    R##_LIVE_NUMBER(limits_settings, bytes_per_s_per_address, false, 1024, 1000000000, 16 * MiB) \
    R##_LIVE_NUMBER(limits_settings, message_timeout_ms, false, 1000, 3600000, 60000) \
    R##_LIVE_NUMBER(limits_settings, flood_ms, false, 1000, 3600000, 10000) \
    R##_LIVE_NUMBER(limits_settings, joins_per_s, false, 1, 1000000, 100) \
    R##_LIVE_TEXTS(limits_settings, dry_run, false, check_limit) \
    R##_NUMBER(limits_settings, max_buffered_bytes, false, 65536, 1024 * MiB, 8 * MiB) \
    R##_NUMBER(limits_settings, max_unread_ms, false, 1000, 3600000, 30000) \
    R##_NUMBER(limits_settings, max_history_bytes, false, 65536, 1024 * MiB, 64 * MiB) \
    R##_NUMBER(limits_settings, max_presence_bytes, false, 65536, 1024 * MiB, 64 * MiB) \
    R##_NUMBER(limits_settings, max_functions, false, 1, 1000000, 100000) \
    R##_NUMBER(limits_settings, max_processes, false, 16, 10000000, 1000000)
TABLES(limits, LIMITS);

#define APPLICATIONS(R) \
    R##_LIVE_TEXTS(application_settings, nodes, true, check_peer) \
    R##_TEXT(application_settings, endpoint, false, 255, NULL, check_atom) \
    R##_TEXTS(application_settings, paths, false, check_path) \
    R##_TEXTS(application_settings, hosts, false, check_host) \
    R##_NUMBER(application_settings, port, false, 0, 65535, 0) \
    R##_SWITCH(application_settings, pages, TOGGLE_OFF) \
    R##_TEXT(application_settings, pages_ports, false, 16, NULL, check_port_range) \
    R##_SWITCH(application_settings, pages_plain, TOGGLE_OFF) \
    R##_SWITCH(application_settings, access_log, TOGGLE_OFF) \
    R##_NUMBER(application_settings, wait_ms, false, 0, 600000, 5000) \
    R##_TEXT(application_settings, on_node_loss, false, 16, "auto", check_node_loss) \
    R##_NUMBER(application_settings, rejoin_rate, false, 1, 1000000, 1000) \
    R##_TEXTS(application_settings, rejoin_topics, false, check_rejoin_topic) \
    R##_NUMBER(application_settings, max_socket_bytes, false, 1024, 16 * MiB, 65536) \
    R##_TEXT(application_settings, transport, false, 16, "gateway", check_transport) \
    R##_SWITCH(application_settings, ignore_callbacks, TOGGLE_OFF)
TABLES(applications, APPLICATIONS);

#define FUNCTIONS(R) \
    R##_TEXT(function_settings, match, true, TEXT_MAX, NULL, config_check_function_pattern) \
    R##_SWITCH(function_settings, read_only, TOGGLE_UNSET) \
    R##_TEXT(function_settings, description, false, TEXT_MAX, NULL, NULL)
TABLES(functions, FUNCTIONS);

#define OPENAPI(R) \
    R##_SWITCH(openapi_settings, public, TOGGLE_OFF) \
    R##_LIVE_TEXT(openapi_settings, title, false, 255, NULL, NULL) \
    R##_LIVE_TEXT(openapi_settings, version, false, 255, NULL, NULL) \
    R##_LIVE_TEXT(openapi_settings, server, false, 255, NULL, config_check_server_url)
TABLES(openapi, OPENAPI);

#define HTTP_API(R) \
    R##_TEXT(http_api_settings, path, false, 255, NULL, check_path) \
    R##_TEXT(http_api_settings, socket, false, 255, NULL, check_path) \
    R##_TEXT(http_api_settings, channel, false, 255, NULL, check_topic) \
    R##_LIVE_TEXTS(http_api_settings, functions, false, config_check_function_pattern) \
    R##_NUMBER(http_api_settings, idempotency_ttl_ms, false, 100, 86400000, 600000) \
    R##_NUMBER(http_api_settings, idempotency_max_bytes, false, 65536, 1024 * MiB, 64 * MiB) \
    R##_SWITCH(http_api_settings, idempotency_by_value, TOGGLE_OFF) \
    R##_SECTION(http_api_settings, openapi, false)
TABLES(http_api, HTTP_API);

#define MCP(R) \
    R##_TEXT(mcp_settings, path, false, 255, NULL, check_path) \
    R##_TEXT(mcp_settings, socket, false, 255, NULL, check_path) \
    R##_TEXT(mcp_settings, channel, false, 255, NULL, check_topic) \
    R##_LIVE_TEXTS(mcp_settings, functions, false, config_check_function_pattern) \
    R##_TEXT(mcp_settings, text, false, 16, "json", config_check_mcp_text) \
    R##_TEXT(mcp_settings, instructions, false, TEXT_MAX, NULL, NULL) \
    R##_TEXT(mcp_settings, tool_names, false, 16, "dotted", config_check_tool_names) \
    R##_SWITCH(mcp_settings, strict, TOGGLE_OFF) \
    R##_TEXTS(mcp_settings, scopes, false, config_check_scope) \
    R##_TEXT_OR_TEXTS(mcp_settings, audience) \
    R##_TEXT(mcp_settings, resource, false, 255, NULL, config_check_public_url) \
    R##_TEXTS(mcp_settings, authorization_servers, false, config_check_public_url)
TABLES(mcp, MCP);

#define CONSOLE(R) \
    R##_SWITCH(console_settings, enabled, TOGGLE_OFF) \
    R##_TEXT(console_settings, phoenix_js, false, TEXT_MAX, NULL, NULL)
TABLES(console, CONSOLE);

#define ADMIN(R) \
    R##_TEXT(admin_settings, address, false, 64, "127.0.0.1", check_address) \
    R##_NUMBER(admin_settings, port, false, 0, 65535, 0) \
    R##_TEXT(admin_settings, token_file, false, TEXT_MAX, NULL, NULL)
TABLES(admin, ADMIN);

#define OPENTELEMETRY(R) \
    R##_TEXT(opentelemetry_settings, endpoint, false, 255, NULL, config_check_endpoint) \
    R##_TEXT(opentelemetry_settings, traces_endpoint, false, TEXT_MAX, NULL, config_check_endpoint) \
    R##_TEXT(opentelemetry_settings, headers, false, ATTRIBUTES_MAX, NULL, NULL) \
    R##_TEXT(opentelemetry_settings, ca_file, false, TEXT_MAX, NULL, NULL) \
    R##_TEXT(opentelemetry_settings, service_name, false, 255, "beamgate", NULL) \
    R##_TEXT(opentelemetry_settings, resource_attributes, false, ATTRIBUTES_MAX, NULL, config_check_attributes) \
    R##_NUMBER(opentelemetry_settings, one_in, false, 0, 1000000000, 0) \
    R##_SWITCH(opentelemetry_settings, ignore_parent, TOGGLE_OFF) \
    R##_NUMBER(opentelemetry_settings, max_per_s, false, 1, 100000, 100)
TABLES(opentelemetry, OPENTELEMETRY);

#define LOG(R) \
    R##_LIVE_TEXT(log_settings, level, false, 16, "info", config_check_level) \
    R##_LIVE_TEXT(log_settings, format, false, 16, "logfmt", check_log_format) \
    R##_LIVE_NUMBER(log_settings, slow_ms, false, 0, 3600000, 0) \
    R##_LIVE_SWITCH(log_settings, access, TOGGLE_OFF)
TABLES(log, LOG);

#define DRAIN(R) \
    R##_LIVE_NUMBER(drain_settings, delay_ms, false, 0, 600000, 0) \
    R##_LIVE_NUMBER(drain_settings, batch, false, 1, 100000, 200) \
    R##_LIVE_NUMBER(drain_settings, interval_ms, false, 1, 60000, 100) \
    R##_LIVE_NUMBER(drain_settings, timeout_ms, false, 100, 3600000, 25000)
TABLES(drain, DRAIN);

#define CONTROL(R) \
    R##_TEXT(control_settings, socket, false, 107, NULL, check_absolute) \
    R##_TEXT(control_settings, group, false, 32, NULL, NULL) \
    R##_NUMBER(control_settings, max_clients, false, 1, 1000, 8)
TABLES(control, CONTROL);

#define TOP(R) \
    R##_TEXT(server_config, workers, false, 16, NULL, check_workers) \
    R##_SECTION(server_config, node, false) \
    R##_SECTION(server_config, discovery, false) \
    R##_SECTION(server_config, listen, true) \
    R##_SECTIONS(server_config, listeners, false) \
    R##_SECTIONS(server_config, sockets, false) \
    R##_SECTIONS(server_config, applications, false) \
    R##_LIVE_SECTIONS(server_config, services, false) \
    R##_SECTION(server_config, pull, false) \
    R##_SECTION(server_config, push, false) \
    R##_SECTION(server_config, pubsub, false) \
    R##_SECTION(server_config, relay_groups, false) \
    R##_SECTIONS(server_config, presence, false) \
    R##_SECTION(server_config, security, false) \
    R##_SECTION(server_config, requests, false) \
    R##_SECTION(server_config, rate_limiter, false) \
    R##_SECTION(server_config, limits, false) \
    R##_LIVE_SECTIONS(server_config, functions, false) \
    R##_SECTION(server_config, http_api, false) \
    R##_SECTION(server_config, mcp, false) \
    R##_SECTION(server_config, console, false) \
    R##_SECTION(server_config, admin, false) \
    R##_SECTION(server_config, opentelemetry, false) \
    R##_SECTION(server_config, log, false) \
    R##_SECTION(server_config, drain, false) \
    R##_SECTION(server_config, control, false)
static const struct option top_options[] = {TOP(RULE)};
const struct section config_section = {top_options, ARRAY_SIZE(top_options)};

bool config_is_guard(const char *key)
{
    static const char *const guards[] = {
        "auth", "roles", "require_user", "join_module", "join_function", "join_nodes", "origins", "host", "paths", "functions",
        "mfa_allowlist", "allow", "cookie", "cookie_file", "token", "token_file", "secret", "secret_file", "issuer",
        "audience", "node_allowlist", "required_claims", "jwks_ca_file", "ca_file",
        "max_age_s", "listen_address", "tls_certificate", "tls_key", "tls_ca", "tls_client_ca"};
    for (size_t i = 0; i < ARRAY_SIZE(guards); i++)
        if (strcmp(key, guards[i]) == 0)
            return true;
    return false;
}
