// Results of the last release that today's program deliberately does not give. A row is
// { probe: /^ctl --json stats$/, result: /^\.old_field/, why: "..." }, with patterns for record/offers.txt.
// A break for users also stands in docs/upgrading.md. A row that nothing needs fails the test.
"use strict";

// The options that chose an older behaviour, or had no effect.
const DELETED = `per_node_configs strict tool_names stream_slow_calls field_errors fair_admission named_types
  declared_details exposed_guests refuse_extra_arguments strict_stream_checks strict_stream_encoders protect_calls
  avoid_bad_nodes final_rejections ash_errors short_stream_queue plain_decimals strict_http h2c endpoint_address
  forward_sigterm take_over_name when_cut_off watch_files trim_secret_file await_paths asset_gzip idempotency_by_value
  strict_pull outage_status max_in_flight_per_channel max_in_flight_per_socket max_in_flight_per_user transport
  ignore_callbacks max_socket_bytes pool_size`.split(/\s+/);

module.exports = [
  { probe: new RegExp(`^options .*"(${DELETED.join("|")})":`), result: /^exit /, why: "there is one behaviour" },
  { probe: /^metric hosted_orphans_total$/, result: /./, why: "it was always 0" },
  { probe: /\/metrics$/, result: /^beamgate_hosted_orphans_total$/, why: "it was always 0" },
  { probe: /\/metrics$/, result: /check="scope_check"/, why: "the check found only packages before 1.1" },
  { probe: /applications/, result: /\.children_after_endpoint$/, why: "why_no_notice replaces it" },
  {
    probe: /^mcp \S+ callTool \{"name":"user-service_echo","arguments":\{\}\}$/,
    result: /^\.content\.0\.text = /,
    why: "no break: the error's JSON has gained `issues`",
  },
  {
    probe: /^options (?!.*"jwt"[^}]*"audience").*"jwt".*"jwks_(file|url)"/,
    result: /^exit /,
    why: "a key set without an audience took tokens for other applications",
  },
  { probe: /^import /, result: /^defaults: 1\.3$/, why: "no break: a new file needs no such line" },
  { probe: /"node_overlap"/, result: /./, why: "drain.node_overlap lost confirmed writes, and is deleted" },
];
