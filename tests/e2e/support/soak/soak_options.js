// What the soak does with each option. An option is drawn here, set by soak_config.js, or excused here;
// soak_options.test.js fails for one that is none of these.
"use strict";

const DEFAULT = undefined;
const SWITCH = [true, false];
const MiB = 1 << 20;

// The gateway with all features has each row's first value, and the seed deals the values to the others. `[]` means
// each entry of a list, and `[0]` its first. A function gets the gateway's place (see soak_config.js).
// No value may make an answer wrong on a slow machine. It may have calls refused with can_retry.
const DRAWN = {
  workers: [2, DEFAULT, DEFAULT],
  fleet: ["soak", "soak", DEFAULT],

  "node.call_way": ["batch", "erpc", "spawn", "rex"],
  "node.connect_services": SWITCH,
  "node.reconnect_min_ms": [50, DEFAULT],
  "node.reconnect_max_ms": [500, 1000],
  "discovery.interval_ms": [3000, DEFAULT],
  "discovery.prefer_listed": SWITCH,
  "discovery.avoid_runners": SWITCH,

  "listen.gzip": SWITCH,
  "listen.acme_webroot": [({ dir }) => dir, DEFAULT],
  "listeners[].tls_min_version": ["1.3", "1.2"],
  "listen.redirect_hosts": [["www.soak.test"], DEFAULT],
  "listen.hsts": ["max-age=60", DEFAULT],

  "sockets[].compress": SWITCH,
  "sockets[].long_poll_binary": SWITCH,
  "sockets[].long_poll_ms": [2000, 1500],
  "sockets[0].auth[0].close_on_expiry": [true, true, false],
  "sockets[0].auth[0].renewable": SWITCH,
  "sockets[0].auth[0].leeway_s": [0, 1],
  "sockets[1].serializer": ["toon", DEFAULT],
  "sockets[1].auth[0].cache_ms": [1000, 0],
  "sockets[].channels[0].require_user": [false, true], // The gateway with all features takes guests.
  "sockets[].channels[0].require_verified_user_id": SWITCH,
  "sockets[].channels[].functions": [["absent/*", "s*/*", "*/*"], DEFAULT], // Each gateway must offer every function.

  "applications[].require_endpoint": SWITCH,
  "applications[].rejoin_rate": [20, DEFAULT],
  "applications[0].access_log": SWITCH,
  "applications[0].asset_cache": SWITCH,
  "applications[0].down_page": ["@ROOT@/LICENSE", DEFAULT],
  "applications[0].strip_url_path": SWITCH,
  "applications[0].forwarded_headers": SWITCH,

  "services[].required": SWITCH,
  "pull.interval_ms": [2000, 4000],
  "pull.node_allowlist": [["*@127.0.0.1", "pod*@*"], DEFAULT],
  "push.reject_downgrades": SWITCH,
  "push.snapshot_file": [({ dir, name }) => `${dir}/${name}.pushed`, DEFAULT],
  "security.mfa_allowlist": [
    ["SoakService", "SoakService.Marked", "SoakService.Team", "SoakSingle", "SessionService", "PodService", "Helpdesk"],
    DEFAULT,
  ],
  "presence[].fetch": SWITCH,

  "requests.max_payload_bytes": [300000, 1000000],
  "requests.max_depth": [32, DEFAULT],
  "requests.max_keys": [100, 1000],
  "requests.max_in_flight": [600, DEFAULT],
  "requests.max_in_flight_per_client": [100, DEFAULT],
  "requests.max_kept_bytes": [16 * MiB, DEFAULT],
  "requests.async_limit": [40, DEFAULT],
  "requests.async_queue": [100, DEFAULT],
  "requests.queue_timeout_ms": [500, 600000],
  "requests.scope_check_interval_ms": [100, 1000, 0],
  "requests.auto_limit": SWITCH,
  "requests.breaker_threshold": [2, DEFAULT],
  "requests.breaker_cooldown_ms": [200, 1000],
  "requests.nodes_cache_ms": [50, DEFAULT],
  "requests.sort_nodes": SWITCH,
  "requests.buffer_streams": SWITCH,
  "requests.max_sticky": [8, 0, DEFAULT],
  "requests.hook_node": [DEFAULT, DEFAULT, ({ steadyNode }) => steadyNode],
  "requests.code_nodes": [({ steadyNode }) => [steadyNode], DEFAULT, DEFAULT],
  "requests.before_hook_ok": SWITCH,
  "requests.report_exceptions": SWITCH,
  "requests.retry_on_error": SWITCH,
  "requests.detail_error": SWITCH,
  "requests.pass_error_reason": SWITCH,
  "requests.typed_errors": SWITCH,
  "requests.declared_errors": SWITCH,
  "requests.spec_arguments": SWITCH,
  "requests.borrow_configs": [false, true],
  "requests.request_info": [["roles", "assigns", "ip_address"], DEFAULT],
  "requests.claims": [["aud"], DEFAULT],
  "requests.fallback_on_exit": [false, false, true], // With it, a call may run twice.
  "requests.allow_client_version": SWITCH,
  "requests.max_function_versions": [2, 0],

  "functions[].max_running_per_node": [3, 8, 0],
  "functions[].max_running": [4, 16, 0],
  "functions[].except": [["soak/bounded_none*", "steady/*"], DEFAULT],
  "functions[].read_only": SWITCH,

  "rate_limiter.enabled": [true, true, false],
  "rate_limiter.fail_open": SWITCH,
  "rate_limiter.cleanup_interval_ms": [500, DEFAULT],
  "rate_limiter.global_limits[].dry_run": [false, true],
  "rate_limiter.api_limits[].dry_run": [false, true],
  "limits.max_connections_per_user": [200, 0],
  "limits.max_unsent_bytes": [2 * MiB, 0, DEFAULT],
  "limits.dry_run": [["requests.max_depth", "requests.max_keys"], DEFAULT],
  "limits.messages_per_s": [DEFAULT, 10000],

  "http_api.openapi.public": SWITCH,
  "console.enabled": SWITCH,

  "opentelemetry.endpoint": [({ collector }) => collector, DEFAULT],
  "opentelemetry.one_in": [3, 0],
  "opentelemetry.ignore_parent": [false, true],
  "opentelemetry.max_per_s": [DEFAULT, 5],
  "log.slow_ms": [250, 0],
  "log.access": SWITCH,

  "drain.delay_ms": [100, 0],
  "drain.batch": [5, DEFAULT],
  "drain.interval_ms": [20, DEFAULT],
  "drain.node_stream_timeout_ms": [500, 1500],
  "drain.node_channel_timeout_ms": [20000, 20000, 0],
  "drain.node_notice": [true, true, DEFAULT],
  "drain.stream_timeout_ms": [500, 3000],
};

// Reasons, each with its options. `a.{b c}` stands for a.b and a.c.
const EXCUSED = {
  "It needs an authority and a network namespace; acme.test.js renews under calls.": [
    "acme.{hosts url ca_file folder publish_development}",
  ],
  "It is a name, a text or a place: the same code runs with each value.": [
    "node.{cookie listen_port}",
    "listen.{host visitors_as_loopback ready_path client_address_header}",
    "listeners[].address",
    "sockets[].auth[].{user_id_path roles_path device_id_path}",
    "sockets[].channels[].{result_event join_roles_path}",
    "sockets[].refusals[].{reason status body}",
    "applications[].{port pages_ports}",
    "services[].version_args",
    "relay_groups.service",
    "presence[].key",
    "functions[].description",
    "http_api.{socket channel openapi.title openapi.version openapi.server}",
    "mcp.{socket channel instructions resource authorization_servers}",
    "console.phoenix_js",
    "admin.address",
    "opentelemetry.{traces_endpoint headers ca_file service_name resource_attributes}",
  ],
  "With a shorter time, the machine's speed would decide what happens.": [
    "node.{tick_interval_s handshake_timeout_s}",
    "listen.keep_alive_ms",
    "sockets[].channels[].history.ttl_s",
    "requests.stream_grace_ms",
    "limits.{message_timeout_ms flood_ms max_unread_ms}",
    "http_api.idempotency_ttl_ms",
  ],
  "Reaching this limit closes a connection or drops data, which the soak takes for a fault.": [
    "node.{max_packet_bytes max_output_bytes max_pending}",
    "listen.{max_pending max_head_bytes max_headers}",
    "sockets[].{max_channels max_frame_bytes max_topic_bytes}",
    "push.max_services",
    "pubsub.max_broadcast_bytes",
    "relay_groups.{max_groups max_members max_group_size max_message_bytes max_recipients}",
    "requests.{max_result_bytes max_stream_backlog_bytes}",
    "rate_limiter.max_bytes",
    "limits.{max_connections max_connections_per_address max_requests_per_address connects_per_s}",
    "limits.{connects_per_s_per_address bytes_per_s bytes_per_s_per_address joins_per_s}",
    "limits.{max_buffered_bytes max_history_bytes max_presence_bytes max_functions max_processes}",
    "http_api.idempotency_max_bytes",
    "control.max_clients",
  ],
  "It is a check of one message, which keeps no state.": [
    "requests.{string_max_bytes list_max_items map_max_items}",
    "sockets[].channels[].{roles override_user_id}",
    "push.{token token_file allow[].service allow[].nodes}",
    "relay_groups.{trust_mode client_functions}",
    "http_api.functions",
    "mcp.{scopes audience}",
    "admin.token_file",
    "control.group",
  ],
  "It decides who may connect, and nothing afterwards. The soak's clients have a JWT or a name.": [
    "sockets[].auth[].{secret_file salt key_digest key_iterations key_length key_file}",
    "sockets[].auth[].{issuer required_claims max_age_s}",
    "sockets[].auth[].{jwks_file jwks_url jwks_ca_file jwks_refresh_s jwks_max_age_s jwks_proxy}",
    "sockets[].{user_id_param check_origin}",
    "sockets[].{origin_module origin_function origin_args origin_nodes origin_timeout_ms origin_cache_ms}",
    "listeners[].{tls_client_ca proxy_protocol https_redirect tls_certificates[].certificate tls_certificates[].key}",
  ],
  "The first port stays plain; the second has TLS.": [
    "listen.{tls_certificate tls_key tls_client_ca tls_min_version proxy_protocol}",
    "listen.{https_redirect tls_certificates[].certificate tls_certificates[].key}",
  ],
  "The gateways share one cluster, whose nodes have fixed names, epmd and plain links.": [
    "node.{epmd gateways tls_certificate tls_key tls_ca tls_min_version tls_check_host tls_require_certificate}",
    "discovery.{nodes port}",
    "services[].{nodes_module nodes_function nodes_args}",
    "applications[].pages_plain",
  ],
  "Clients move between the gateways, and expect the same protocol of each.": [
    "sockets[].{long_poll channels[].history.last_only}",
    "applications[].{on_node_loss rejoin_topics}",
    "relay_groups.delete_empty",
    "push.enabled",
    "mcp.text",
  ],
  "The soak waits for lines of the log.": ["log.{level format}"],
};

module.exports = { DRAWN, EXCUSED };
