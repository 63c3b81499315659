// The configurations of the soak's gateways: what its traffic needs, and a draw from soak_options.js.
"use strict";
const crypto = require("node:crypto");
const yaml = require("js-yaml");
const { CHANNEL } = require("./soak_gaps");
const { DRAWN } = require("./soak_options");
const { dnsOf, podService } = require("./soak_pods");
const { BALANCER } = require("../strangers");

const SECRET = "0123456789abcdef".repeat(4);
// Timeouts that no slow machine may reach.
const [MINUTE_MS, LONG_MS] = [60000, 600000];

const nodesNamed = (...names) => names.map((name) => `${name}@127.0.0.1`);

const service = (name, nodes) => ({
  service: name,
  nodes,
  module: "SoakService.Supporter",
  function: "get_config",
  args: [name, nodes.join(" ")],
  version_module: "SoakService.Supporter",
  version_function: "get_config_version",
});

// An id means the same user on all three sockets.
const withAllFunctions = (channel) => ({ ...channel, functions: ["*/*"] });

const socket = (nodes) => ({
  path: "/socket",
  id: "users:{user_id}",
  timeout_ms: LONG_MS, // The clients send no heartbeats.
  auth: [
    { type: "jwt", algorithm: "HS256", secret: SECRET, audience: "soak" },
    { type: "param", param: "user_id" },
    { type: "none" },
  ],
  channels: [
    { topic: "api:*", event: "api", in_order: false },
    { topic: "writes:*", event: "api" },
    {
      topic: "ordered:*",
      event: "api",
      in_order: true,
      join_module: "SoakService",
      join_function: "join",
      join_nodes: nodes,
      join_timeout_ms: MINUTE_MS,
    },
    {
      topic: "club:*",
      event: "api",
      broadcasts: true,
      history: { size: 100 },
      relay: { group: "{topic_rest}", create: "public" },
    },
    {
      topic: "seat:*",
      join_module: "SoakService",
      join_function: "take_seat",
      leave_function: "free_seat",
      join_nodes: nodes,
      join_timeout_ms: MINUTE_MS,
    },
    yaml.load(CHANNEL),
  ].map(withAllFunctions),
});

// A socket with a connect function cannot be the application's too.
const remoteSocket = (nodes) => ({
  ...socket(nodes),
  path: "/remote",
  auth: [{ type: "remote", module: "SoakService", function: "connect", nodes, timeout_ms: MINUTE_MS }],
});

const sessionSocket = () => ({
  path: "/session",
  timeout_ms: LONG_MS,
  origins: ["//shop.test"],
  auth: [{ type: "application" }],
  channels: [withAllFunctions({ topic: "api:*", event: "api", in_order: false })],
});

// What each gateway has. Its place is { name, dir, adminPort, tlsPort, certificate, collector, steadyNode }.
const ownSettings = (place) => ({
  node: { name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: "127.0.0.1" },
  listen: {
    address: "127.0.0.1",
    port: "@PORT@",
    http2: true,
    http2_idle_ms: LONG_MS,
    handshake_timeout_ms: LONG_MS,
    trusted_proxies: [BALANCER],
  },
  listeners: [{ port: place.tlsPort, tls_certificate: place.certificate.crt, tls_key: place.certificate.key }],
  sockets: [socket([place.steadyNode]), remoteSocket([place.steadyNode]), sessionSocket()],
  services: [service("steady", [place.steadyNode])],
  pull: { timeout_ms: MINUTE_MS },
  functions: [{ match: "soak/slow*" }, { match: "*/bounded*" }],
  rate_limiter: {
    global_limits: [{ key: "user_id", max_requests: 100000, window_ms: 60000 }],
    api_limits: [{ service: "soak", request_type: "limited", key: "user_id", max_requests: 1, window_ms: 5000 }],
  },
  http_api: { path: "/api" },
  mcp: { path: "/mcp", functions: ["soak/*", "steady/*"] },
  security: { admin_actions: ["enable_tracing", "disable_tracing"] },
  admin: { port: place.adminPort },
  control: { socket: `${place.dir}/${place.name}.sock` },
  drain: { timeout_ms: LONG_MS, node_timeout_ms: LONG_MS },
});

// What the gateways of the cluster have. The one under `beamgate run` knows only its own node.
const clusterSettings = (place) => ({
  ...ownSettings(place),
  discovery: { dns: dnsOf(place.name) },
  services: [
    service("steady", [place.steadyNode]),
    service("soak", nodesNamed("s1", "s2", "s3")),
    service("deployed", nodesNamed("steady", "deployed")),
    // The steady node may be drawn as a code node, which an exposed service's default nodes leave out.
    { otp_app: "sessions", nodes: nodesNamed("s1", "s2") },
    podService(),
    { service: "helpdesk", nodes: nodesNamed("desk"), module: "Helpdesk", function: "get_config" },
    { service: "single", nodes: nodesNamed("single"), module: "SoakSingle", function: "get_config" },
  ],
  applications: [
    {
      nodes: nodesNamed("pages"),
      endpoint: "Pages.Endpoint",
      hosts: ["*.test"],
      paths: ["/live"],
      pages: true,
      wait_ms: MINUTE_MS,
    },
    { nodes: nodesNamed("app1", "app2"), endpoint: "App.Endpoint", paths: ["/socket", "/session"] },
    { nodes: nodesNamed("front"), endpoint: "Helpdesk.Endpoint", hosts: ["desk.example"], pages: true },
  ],
  pubsub: { names: ["MyApp.PubSub"], nodes: [place.steadyNode] },
  presence: [
    {
      module: "TestApp.Presence",
      pubsub: "TestApp.PubSub",
      topics: ["club:*", "seat:*"],
      meta: { device: "{device_id}", seat: "{join.seat}" },
    },
  ],
});

function put(section, [step, ...rest], value) {
  const [, key, index] = /^(\w+)(?:\[(\d*)\])?$/.exec(step);
  if (rest.length === 0) section[key] = value;
  else if (index === undefined) put((section[key] ??= {}), rest, value);
  else section[key]?.forEach((entry, i) => (index === "" || Number(index) === i) && put(entry, rest, value));
}

// Adds the drawn options to the settings of gateway `number`. Number 0 has all features. The others get an option's
// values in turn, from a start that depends on its name alone, so that a new row changes no other draw.
function draw(settings, place, seed, number) {
  for (const [option, values] of Object.entries(DRAWN)) {
    const start = crypto.createHash("sha256").update(`${seed} ${option}`).digest().readUInt32BE();
    const value = values[number === 0 ? 0 : (start + number) % values.length];
    if (value !== undefined) put(settings, option.split("."), typeof value === "function" ? value(place) : value);
  }
  return settings;
}

// Returns the text for run.gateway().
const textOf = (settings) => yaml.dump(settings, { noRefs: true, lineWidth: -1 }).replace("'@PORT@'", "@PORT@");

module.exports = { LONG_MS, SECRET, clusterSettings, draw, ownSettings, textOf };
