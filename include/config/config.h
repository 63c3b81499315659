/*
 * config.h: the configuration file (YAML) as one checked struct, and the cookie from wherever it is
 * kept. The option table is in c_src/config/config_schema.c; docs/configuration.md explains every option.
 *
 * After config_load() every number is inside its range, every default is filled in and every text has
 * passed its check: readers of the struct check nothing again.
 */
#ifndef BEAMGATE_CONFIG_H
#define BEAMGATE_CONFIG_H

#include "base/buf.h"
#include "base/text.h"
#include "base/log.h"

/* After config_load() a switch is OFF or ON, unless it has no default. */
enum toggle { TOGGLE_UNSET, TOGGLE_OFF, TOGGLE_ON };

enum call_way_setting { CALL_WAY_ERPC, CALL_WAY_REX, CALL_WAY_SPAWN };

/* Texts are NULL where the file says nothing and there is no default. */
struct node_settings {
    char *name;
    char *cookie;
    char *cookie_file;
    char *listen_address; /* NULL: every address */
    uint16_t listen_port; /* 0: the kernel chooses */
    enum toggle epmd;
    uint32_t tick_interval_s;
    uint32_t handshake_timeout_s;
    uint32_t reconnect_min_ms;
    uint32_t reconnect_max_ms;
    uint32_t max_packet_bytes;
    uint32_t max_output_bytes;
    uint32_t max_pending;
    char **gateways; /* others, beside those that are found */
    uint32_t gateways_count;
    enum toggle connect_services;
    enum call_way_setting call_way;
    char *tls_certificate; /* files; NULL, and then the others too: links are plain */
    char *tls_key;
    char *tls_ca;          /* NULL: nodes are believed by the cookie alone */
    char *tls_min_version; /* 1.2 or 1.3 */
    enum toggle tls_check_host;
    enum toggle tls_require_certificate;
};

struct discovery_settings {
    char **dns;
    uint32_t dns_count;
    char **nodes; /* seeds */
    uint32_t nodes_count;
    uint16_t port; /* 0: epmd is asked */
    uint32_t interval_ms;
};

struct listen_settings {
    char *address;
    uint16_t port; /* 0: the kernel chooses */
    char *host;    /* NULL: what clients say in Host */
    uint32_t handshake_timeout_ms;
    uint32_t max_pending;
    uint32_t max_head_bytes;
    uint32_t max_headers;
    uint32_t keep_alive_ms;
    enum toggle gzip;
    enum toggle strict_http;
    enum toggle http2; /* Unset, it is on for ports with TLS if config_has_pages(). */
    char *tls_certificate; /* files; NULL, and then the others too: no TLS */
    char *tls_key;
    char *tls_client_ca;   /* NULL: clients show no certificate */
    char *tls_min_version; /* 1.2 or 1.3 */
    enum toggle proxy_protocol;
    char **trusted_proxies; /* each for ip_range_parse() */
    uint32_t trusted_proxies_count;
    char *client_address_header;
};

/* One more port; the members mean what they mean in listen_settings. */
struct listener_settings {
    char *address;
    uint16_t port;
    char *tls_certificate;
    char *tls_key;
    char *tls_client_ca;
    char *tls_min_version;
    enum toggle proxy_protocol;
};

/* What a topic keeps for clients that come back. */
struct history_settings {
    uint32_t size; /* messages; 0: none */
    uint32_t ttl_s;
    enum toggle last_only; /* each message replaces the one before; size does not count */
};

/* The relay group that clients join with a topic. */
struct relay_settings {
    char *group;  /* with {topic_rest}; NULL: none */
    char *create; /* the type of one that is not there yet; NULL: the join is refused */
};

struct channel_settings {
    char *topic;
    char *event;
    enum toggle override_user_id;
    enum toggle require_verified_user_id;
    enum toggle in_order;
    enum toggle require_user;
    char **roles;
    uint32_t roles_count;
    char *join_module;
    char *join_function;
    char **join_nodes;
    uint32_t join_nodes_count;
    uint32_t join_timeout_ms;
    char *join_roles_path;
    enum toggle broadcasts;
    struct history_settings history;
    struct relay_settings relay;
};

/* One way to tell who a client is; which members count depends on type. */
struct auth_settings {
    char *type; /* phoenix_token, phoenix_encrypted, jwt, remote, param or none */
    char *param;
    char *secret;
    char *secret_file;
    char *salt;
    char *key_digest; /* how a Phoenix application derives its keys; 0: as by default */
    uint32_t key_iterations;
    uint32_t key_length;
    char *algorithm; /* of JWTs; NULL: what the keys in jwks_file are for */
    char *key_file;
    char *jwks_file;
    char *jwks_url;
    char *jwks_ca_file;
    uint32_t jwks_refresh_s; /* 0 stands for the default. */
    uint32_t jwks_max_age_s; /* With 0, keys that cannot be fetched again stay for good. */
    enum toggle jwks_proxy;
    char *issuer;
    char **audience;
    uint32_t audience_count;
    struct buf required_claims; /* It holds a map as a term, or nothing. */
    uint32_t leeway_s;
    char *user_id_path;
    char *roles_path;
    char *device_id_path;
    uint32_t max_age_s;
    char *module; /* of a remote function, as services have them */
    char *function;
    char **nodes;
    uint32_t nodes_count;
    uint32_t timeout_ms;
    uint32_t cache_ms;
};

/* What a client gets about whom a connect function has said {error, Reason}. */
struct refusal_settings {
    char *reason;
    uint32_t status;
    char *body; /* NULL: none */
};

struct socket_settings {
    char *path;
    char *user_id_param; /* NULL: sockets have no user id */
    struct auth_settings *auth; /* then there is no user_id_param */
    uint32_t auth_count;
    struct refusal_settings *refusals;
    uint32_t refusals_count;
    char *id;            /* with {user_id}; NULL: sockets have none */
    char *serializer;    /* json or toon */
    char *check_origin;  /* true, false, conn or remote */
    char **origins;      /* patterns for origin_parse_pattern(); when given, check_origin is true and they decide */
    uint32_t origins_count;
    char *origin_module; /* for check_origin remote */
    char *origin_function;
    struct buf origin_args; /* a list term; empty when not given */
    char **origin_nodes;
    uint32_t origin_nodes_count;
    uint32_t origin_timeout_ms;
    uint32_t origin_cache_ms;
    uint32_t timeout_ms;
    enum toggle long_poll;
    uint32_t long_poll_ms;
    enum toggle compress;
    uint32_t max_channels;
    uint32_t max_frame_bytes;
    uint32_t max_topic_bytes;
    struct channel_settings *channels;
    uint32_t channels_count;
};

/* Modules and functions hold the atom's text: 'Elixir.MyApp.Supporter', not MyApp.Supporter. */
struct service_settings {
    char *service;
    char **nodes; /* name@host, or name@host:port */
    uint32_t nodes_count;
    char *module;
    char *function;
    char *version_module;
    char *version_function;
    struct buf args;         /* a list term; empty when not given */
    struct buf version_args; /* the same */
    char *nodes_module;      /* NULL: nodes are the service's; else they are where this function is called */
    char *nodes_function;
    struct buf nodes_args;
    enum toggle required;
};

struct pull_settings {
    uint32_t timeout_ms;
    uint32_t interval_ms;
    char **node_allowlist;
    uint32_t node_allowlist_count;
};

/* Relay groups, of all gateways together. */
struct relay_groups_settings {
    char *trust_mode; /* legacy or strict */
    uint32_t max_groups;
    uint32_t max_members;
    uint32_t max_group_size; /* 0: no bound, as for the next two */
    uint32_t max_message_bytes;
    uint32_t max_recipients;
    enum toggle delete_empty;
    char *service; /* under which clients reach the functions below */
    char **client_functions;
    uint32_t client_functions_count;
};

/* Phoenix.PubSub servers of the services, whose broadcasts are heard. */
struct pubsub_settings {
    char **names; /* as in Elixir: MyApp.PubSub */
    uint32_t names_count;
    char **nodes; /* where it runs, beside those of the services */
    uint32_t nodes_count;
    uint32_t pool_size; /* without effect */
    uint32_t max_broadcast_bytes;
};

/* A Phoenix application whose channels are served here. */
struct application_settings {
    char **nodes; /* name@host, or name@host:port */
    uint32_t nodes_count;
    char *endpoint; /* the atom's text; NULL: the only one there is */
    char **paths;   /* of its sockets; none: all */
    uint32_t paths_count;
    uint32_t rejoin_rate;
    char **rejoin_topics; /* patterns: joined again for the client */
    uint32_t rejoin_topics_count;
    char **hosts; /* it serves only requests with one of these in Host; none: all */
    uint32_t hosts_count;
    uint32_t port;      /* it serves only the listener with this port; 0: all */
    char *on_node_loss; /* auto, keep or close */
    enum toggle pages;  /* Its other HTTP requests are passed on too. */
    char *pages_ports;  /* Its nodes listen for them on one of these ports, as in 4100-4199; NULL means any. */
    enum toggle pages_plain; /* Pages may go to nodes without TLS although the links use it. */
    enum toggle access_log;
    uint32_t wait_ms; /* A page waits so long for a ready node. */
    /* These three are deprecated and have no effect. */
    uint32_t max_socket_bytes;
    char *transport; /* gateway or node */
    enum toggle ignore_callbacks;
};

/* Who is there, in the topics of one Presence module. */
struct presence_settings {
    char *module; /* as in Elixir: MyAppWeb.Presence */
    char *pubsub; /* its Phoenix.PubSub, likewise */
    char **topics;
    uint32_t topics_count;
    char *key;       /* with {user_id} or {device_id} */
    struct buf meta; /* a map term with atoms as keys; empty when not given */
    enum toggle fetch;
};

struct requests_settings {
    uint32_t max_in_flight;
    uint32_t max_in_flight_per_client;
    uint32_t max_in_flight_per_channel; /* deprecated, as the next two: they only bound max_in_flight_per_client */
    uint32_t max_in_flight_per_socket;
    uint32_t max_in_flight_per_user;
    uint32_t max_kept_bytes;
    uint32_t max_payload_bytes;
    uint32_t max_result_bytes;
    uint32_t max_depth;
    uint32_t max_keys;
    uint32_t async_limit;
    uint32_t async_queue;
    uint32_t queue_timeout_ms;
    uint32_t max_sticky;
    uint32_t breaker_threshold;
    uint32_t breaker_cooldown_ms;
    uint32_t nodes_cache_ms;
    uint32_t stream_grace_ms;
    uint32_t max_stream_backlog_bytes; /* 0: max_result_bytes */
    char *hook_node; /* NULL: hooks run where the call does */
    char **code_nodes;
    uint32_t code_nodes_count;
    enum toggle before_hook_ok;
    enum toggle report_exceptions;
    enum toggle retry_on_error;
    enum toggle detail_error;
    enum toggle pass_error_reason;
    enum toggle typed_errors;
    enum toggle named_types;
    char **request_info;
    uint32_t request_info_count;
    char **claims;
    uint32_t claims_count;
    enum toggle fallback_on_exit;
    uint32_t string_max_bytes;
    uint32_t list_max_items;
    uint32_t map_max_items;
    enum toggle allow_client_version;
    uint32_t max_function_versions; /* 0: none is evicted */
};

/* key: as rate_key_parse() reads it. */
struct global_limit_settings {
    char *key;
    uint32_t max_requests;
    uint32_t window_ms;
    enum toggle dry_run;
};

struct api_limit_settings {
    char *service;
    char *request_type;
    char *key;
    uint32_t max_requests;
    uint32_t window_ms;
    enum toggle dry_run;
};

struct rate_limiter_settings {
    enum toggle enabled;
    enum toggle fail_open;
    uint32_t max_bytes;
    uint32_t cleanup_interval_ms;
    struct global_limit_settings *global_limits;
    uint32_t global_limits_count;
    struct api_limit_settings *api_limits;
    uint32_t api_limits_count;
};

struct limits_settings {
    uint32_t max_connections;
    uint32_t max_connections_per_address;
    uint32_t max_requests_per_address;
    uint32_t max_connections_per_user;
    uint32_t connects_per_s;
    uint32_t connects_per_s_per_address;
    uint32_t messages_per_s;
    uint32_t bytes_per_s;
    uint32_t bytes_per_s_per_address;
    uint32_t message_timeout_ms;
    uint32_t flood_ms;
    uint32_t joins_per_s;
    char **dry_run; /* names for limit_by_option() */
    uint32_t dry_run_count;
    uint32_t max_buffered_bytes;
    uint32_t max_unread_ms;
    uint32_t max_history_bytes;
    uint32_t max_presence_bytes;
    uint32_t max_functions;
    uint32_t max_processes;
};

/* What the file says about the functions that fit a pattern. */
struct function_settings {
    char *match; /* SERVICE/FUNCTION, with * for any characters */
    enum toggle read_only; /* It has no default. */
    char *description; /* It may be NULL. */
};

/* How the OpenAPI document is published. Each text may be NULL. */
struct openapi_settings {
    enum toggle public;
    char *title;
    char *version;
    char *server;
};

/* Functions by plain HTTP. */
struct http_api_settings {
    char *path;       /* NULL: it is off */
    char *socket;     /* the path of one; NULL: the first */
    char *channel;    /* the topic of one of its channels; NULL: the first */
    char **functions; /* SERVICE/FUNCTION, with * for any characters; none: all */
    uint32_t functions_count;
    uint32_t idempotency_ttl_ms;
    uint32_t idempotency_max_bytes;
    enum toggle idempotency_by_value;
    struct openapi_settings openapi;
};

/* Functions as tools of the Model Context Protocol. The first members mean what they mean in http_api_settings. */
struct mcp_settings {
    char *path;
    char *socket;
    char *channel;
    char **functions; /* there is at least one */
    uint32_t functions_count;
    char *text; /* json or toon */
    char *instructions;
    char *resource; /* the URL by which clients know the endpoint; NULL: no metadata is served */
    char **authorization_servers;
    uint32_t authorization_servers_count;
    char **scopes;
    uint32_t scopes_count;
    char **audience; /* Without any, a JWT must name the resource. */
    uint32_t audience_count;
    char *tool_names; /* dotted or portable */
    enum toggle strict;
};

struct console_settings {
    enum toggle enabled;
    char *phoenix_js;
};

/* The port for operators. */
struct admin_settings {
    char *address;
    uint16_t port; /* 0: none */
    char *token_file; /* NULL: whoever reaches the port may use it */
};

/* Where spans go. */
struct opentelemetry_settings {
    char *endpoint;        /* This is the base URL. Without either URL there are no traces. */
    char *traces_endpoint; /* This is the whole URL, and goes before the other. */
    char *headers;         /* baggage.h reads them; NULL: none */
    char *ca_file;
    char *service_name;
    char *resource_attributes; /* as baggage.h reads them; NULL: none */
    uint32_t one_in;
    enum toggle ignore_parent;
    uint32_t max_per_s;
};

struct log_settings {
    char *level;
    char *format; /* logfmt or json */
    uint32_t slow_ms; /* 0: no request is too slow */
    enum toggle access;
};

/* The socket of `beamgate ctl`. */
struct control_settings {
    char *socket; /* NULL: where systemd says, or none; see ctl_socket_path() */
    char *group;  /* NULL: only our own user and root may use it */
    uint32_t max_clients;
};

struct drain_settings {
    uint32_t delay_ms;
    uint32_t batch;
    uint32_t interval_ms;
    uint32_t timeout_ms;
};

/* One row of push.allow; * in a text stands for any characters. */
struct allow_settings {
    char *service;
    char **nodes;
    uint32_t nodes_count;
};

struct push_settings {
    enum toggle enabled;
    char *token; /* from wherever it is kept, after config_push_token(); NULL: none asked for */
    char *token_file;
    uint32_t max_services;
    enum toggle reject_downgrades;
    char *snapshot_file; /* NULL: none */
    struct allow_settings *allow;
    uint32_t allow_count;
};

/* Entries as in the file: MyApp.Users or MyApp.Users:get_user; see config_mfa_rule(). */
struct security_settings {
    char **mfa_allowlist;
    uint32_t mfa_allowlist_count;
    char **admin_actions; /* S-080: what other nodes may do beside asking */
    uint32_t admin_actions_count;
};

enum { CONFIG_WORKERS_MAX = 128 };

struct server_config {
    char *workers; /* "auto" or a number; NULL: one process */
    struct node_settings node;
    struct discovery_settings discovery;
    struct listen_settings listen;
    struct listener_settings *listeners; /* besides listen */
    uint32_t listeners_count;
    struct socket_settings *sockets;
    uint32_t sockets_count;
    struct application_settings *applications;
    uint32_t applications_count;
    struct service_settings *services;
    uint32_t services_count;
    struct pull_settings pull;
    struct push_settings push;
    struct pubsub_settings pubsub;
    struct relay_groups_settings relay_groups;
    struct presence_settings *presence;
    uint32_t presence_count;
    struct security_settings security;
    struct requests_settings requests;
    struct rate_limiter_settings rate_limiter;
    struct limits_settings limits;
    struct function_settings *functions;
    uint32_t functions_count;
    struct http_api_settings http_api;
    struct mcp_settings mcp;
    struct console_settings console;
    struct admin_settings admin;
    struct opentelemetry_settings opentelemetry;
    struct log_settings log;
    struct drain_settings drain;
    struct control_settings control;
};

static inline bool is_on(enum toggle t)
{
    return t == TOGGLE_ON;
}

/* Tells whether one of the applications has `pages`. */
static inline bool config_has_pages(const struct server_config *c)
{
    bool has = false;
    for (uint32_t i = 0; i < c->applications_count; i++)
        has = has || is_on(c->applications[i].pages);
    return has;
}

/* Reads a port, or a range of them as in 4100-4199. Returns false if the text is neither. */
static inline bool config_port_range(const char *text, unsigned *first, unsigned *last)
{
    const char *dash = strchr(text, '-');
    return slice_decimal(slice_make(text, strcspn(text, "-")), UINT16_MAX, first) &&
           slice_decimal(slice_str(dash ? dash + 1 : text), UINT16_MAX, last) && *first > 0 && *first <= *last;
}

/* Port i of listeners_count + 1: listen is the first. */
struct listener_settings config_listener(const struct server_config *c, uint32_t i);

/* Every message for the operator, one a line, "FILE:LINE: text" (no line number where none applies). */
struct config_report {
    struct buf text;
    struct buf advice; /* notes that only --check prints; they are neither errors nor warnings */
    unsigned errors;
    unsigned warnings;
};

void config_report_init(struct config_report *r);
void config_report_fini(struct config_report *r);
/* Adds one message of the caller's: an error, or a warning. */
void config_note(struct config_report *r, bool error, const char *name, const char *text);

/* Reads and checks the file, with ${NAME} taken from the environment. NULL when it is not usable: then report says
 * why, all problems at once up to a bound. The caller frees the result with config_free(). */
struct server_config *config_load(const char *path, struct config_report *report) MUST_CHECK;
/* The same for text in memory; name stands for the file in messages. */
struct server_config *config_parse(const char *name, struct slice text, struct config_report *report) MUST_CHECK;
void config_free(struct server_config *c);

/* OpenTelemetry's variables OTEL_...; NULL or empty: not set. They count where the file leaves an option at its default. */
struct otel_environment {
    const char *(*get)(const char *name); /* It returns a variable, as getenv() does. With NULL none is set. */
};

/* What the command line and the environment say; NULL where they say nothing. */
struct config_overrides {
    const char *name;        /* --name */
    const char *cookie_file; /* --cookie-file */
    const char *cookie;      /* the environment's BEAMGATE_COOKIE */
    const char *push_token;  /* the environment's BEAMGATE_PUSH_TOKEN */
    const char *log_level;   /* --log-level */
    const char *default_cookie_file; /* read when nothing else names a cookie */
    struct otel_environment otel;
};

/* Puts them in place of what the file says. BG_OK, or BG_EINVAL with every problem reported. Of otel what is of no use is
 * only a warning. */
int config_override(struct server_config *c, const struct config_overrides *o, struct config_report *report) MUST_CHECK;

/* The cookie, in this order: --cookie-file, the environment, node.cookie_file, node.cookie, the default file. Never
 * written to the report or a log. BG_OK with cookie filled and terminated; BG_EINVAL when there is none
 * or its file is unusable: reported with what to do. A file that others can read is a warning.
 * file, where not NULL, is the configuration file's name for the message. */
int config_cookie(const struct server_config *c, const struct config_overrides *o, const char *file, char *cookie,
                  size_t size, struct config_report *report) MUST_CHECK;

/* Removes a UTF-8 byte order mark, and turns ASCII that was saved as UTF-16 with a mark back into ASCII. */
void config_drop_byte_order_mark(struct buf *text);

/* The bytes of a file that holds a secret, without byte order mark and final line end, into *secret (initialised).
 * BG_EINVAL when it is unusable or empty: reported. A file that others can read is a warning. */
int config_secret_file(const char *path, struct buf *secret, struct config_report *report) MUST_CHECK;

enum { CONFIG_TOKEN_MAX = 512 }; /* bytes of a push token */
/* Puts the push token into c->push.token, from, in this order: the environment, push.token_file, push.token. Never
 * written to the report or a log. BG_OK also when there is none; BG_EINVAL when it is unusable: reported. */
int config_push_token(struct server_config *c, const struct config_overrides *o,
                      struct config_report *report) MUST_CHECK;

/* One option of the table, for the tests that hold the documentation against it. */
struct config_option {
    char path[96]; /* sockets[].timeout_ms */
    const char *kind; /* "string", "number", "true or false", "one of", "list of strings", "list of values" */
    uint64_t min, max; /* numbers: value; texts: bytes; lists: items */
    char fallback[64]; /* the default as it would be written; empty: none */
    bool required;
    bool live; /* a reload can change it */
};

/* The options in the order of the table: start with *pos = 0; false at the end. */
bool config_next_option(size_t *pos, struct config_option *o);

/* Calls fn for each option whose value differs, in the order of the table. path: as in messages, of the list itself
 * where its length differs, valid during the call. live: a running gateway can take the new value. */
typedef void config_diff_fn(void *ctx, const char *path, bool live);
void config_diff(const struct server_config *a, const struct server_config *b, config_diff_fn *fn, void *ctx);

/* The value of one option as text: empty where there is none, "[hidden]" of a secret. is_default: it is what holds when the
 * file says nothing. Valid during the call. */
typedef void config_value_fn(void *ctx, struct slice path, struct slice value, bool is_default);
/* Calls fn for the next options that are in force: a section, or an item of a list. start is the configuration of the start,
 * live the newest, whose live options count. Start with both positions 0; false at the end. */
bool config_next_values(const struct server_config *start, const struct server_config *live, size_t *at, size_t *item,
                        config_value_fn *fn, void *ctx);

/* What a reload has to say; paths of options, one a line. */
struct reload_report {
    struct config_report messages; /* as of config_load() */
    struct buf changed;            /* taken */
    struct buf restart;            /* of the file, but not taken before a restart */
    unsigned changed_count;
    unsigned restart_count;
};
void reload_report_init(struct reload_report *r);
void reload_report_fini(struct reload_report *r);

bool config_same_service(const struct service_settings *a, const struct service_settings *b);

/* Writes the atom a name in the file stands for: MyApp.Supporter gives Elixir.MyApp.Supporter, :my_mod and
 * my_mod give my_mod. BG_EINVAL when it names no atom or is too long. */
int config_atom(struct slice text, char *atom, size_t size) MUST_CHECK;

/* Takes an entry of security.mfa_allowlist apart: MyApp.Users is a module, MyApp.Users:get_user one function of it,
 * each as config_atom() knows it. *function is empty for a module. BG_EINVAL when it is neither. */
enum { CONFIG_ATOM_SIZE = 256 * 4 };
int config_mfa_rule(struct slice text, char module[CONFIG_ATOM_SIZE], char function[CONFIG_ATOM_SIZE]) MUST_CHECK;

/* S-080: whether other nodes may do this (enable_tracing, ...; see config_schema.c). c NULL: no. Who has a shell on the
 * machine needs no such leave: the command line does not ask. */
bool config_allows(const struct server_config *c, const char *action);

#endif
