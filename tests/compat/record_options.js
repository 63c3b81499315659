// Finds the probes for the options of a release. Its docs/configuration.md names them, with their ranges and words.
// For each value this looks for the smallest surroundings in which the release's own --check accepts it.
"use strict";
const { SERVICE, merged } = require("./probes");

const nodes = [SERVICE];
const tls = { tls_certificate: "@DIR@/crt", tls_key: "@DIR@/key" };
const further = { certificate: "@DIR@/crt", key: "@DIR@/key" };
const limit = { key: "user_id", max_requests: 1, window_ms: 1000 };
const service = { service: "a", nodes, module: "A", function: "f" };
const socket = (options) => ({ sockets: [options] });
const auth = (method) => socket({ auth: [method] });
const channel = (options) => socket({ user_id_param: "u", channels: [options] });
const remote = { type: "remote", module: "A", function: "f", nodes };

// What options need beside them. An option that fits none of these ends the recording: add what it needs.
const SURROUNDINGS = [
  { node: { ...tls, tls_ca: "@DIR@/crt" } },
  { node: { reconnect_min_ms: 1, reconnect_max_ms: 3600000 } },
  { listen: tls },
  { listen: { ...tls, tls_certificates: [further] } },
  { listen: { trusted_proxies: ["127.0.0.1"] } },
  { listeners: [{ port: 4001 }] },
  { listeners: [{ port: 4001, ...tls }], listen: { trusted_proxies: ["127.0.0.1"] } },
  { listeners: [{ port: 4001, ...tls, tls_certificates: [further] }] },
  socket({ user_id_param: "u" }),
  socket({ check_origin: "remote", origin_module: "A", origin_function: "f", origin_nodes: nodes }),
  socket({ auth: [remote], refusals: [{ reason: "a", status: 429 }] }),
  auth({ type: "none" }),
  auth({ type: "param", param: "u" }),
  auth({ type: "phoenix_token", salt: "s" }),
  auth({ type: "phoenix_token", salt: "s", secret_file: "@DIR@/secret" }),
  auth({ type: "jwt", algorithm: "ES256" }),
  auth({ type: "jwt" }),
  auth({ type: "jwt", jwks_file: "@DIR@/jwks", audience: ["a"] }),
  auth({ type: "jwt", secret_file: "@DIR@/secret" }),
  channel({ join_module: "A", join_function: "f", join_nodes: nodes }),
  channel({ broadcasts: true, history: { size: 1 } }),
  channel({ require_user: true, relay: { group: "g" } }),
  { services: [service] },
  { services: [{ nodes }] },
  { services: [{ ...service, version_module: "A", version_function: "v" }] },
  { services: [{ ...service, nodes_module: "A", nodes_function: "n" }] },
  { functions: [{ match: "a/*", read_only: true }] },
  { push: { allow: [{ service: "a", nodes }] } },
  { applications: [{ nodes }] },
  { applications: [{ nodes, endpoint: "A", pages: true }] },
  { pubsub: { names: ["A"] } },
  { pubsub: { names: ["A"] }, presence: [{ module: "A", pubsub: "A", topics: ["a"] }] },
  { rate_limiter: { global_limits: [limit] } },
  { rate_limiter: { api_limits: [{ ...limit, service: "a", request_type: "a" }] } },
  { http_api: { path: "/h" } },
  { http_api: { path: "/h", openapi: { title: "A" } } },
  { mcp: { path: "/m", functions: ["a/*"] } },
  { mcp: { path: "/m", functions: ["a/*"], resource: "https://a.example/m",
    authorization_servers: ["https://a.example"] },
  ...auth({ type: "jwt", jwks_file: "@DIR@/jwks", audience: ["a"] }) },
  auth({ type: "jwt", jwks_url: "https://127.0.0.1:1/keys", audience: ["a"] }),
  { opentelemetry: { endpoint: "https://127.0.0.1:4318" } },
  { acme: { hosts: ["a.example"], url: "https://127.0.0.1:1/directory" } },
  { admin: { port: 9568 } },
  { opentelemetry: { endpoint: "http://127.0.0.1:4318" } },
];

// Options that name a file get one that fits, since the --check of a release may not read it.
const FILES = {
  tls_certificate: "crt", tls_ca: "crt", tls_client_ca: "crt", tls_key: "key", key_file: "public", jwks_file: "jwks",
  secret_file: "secret", token_file: "secret", cookie_file: "cookie", phoenix_js: "secret", snapshot_file: "new",
  jwks_ca_file: "crt", ca_file: "crt", certificate: "crt", down_page: "secret",
};
const TEXTS = ["A", "f", SERVICE, "127.0.0.1", "//a", "s".repeat(64), "http://127.0.0.1:4318", "a=b", "root",
  "/h", "/s", "a", "a/*", "https://127.0.0.1:1/m", "2", "max-age=60"];

// {a: {b: [{c: value}]}} for the path a.b[].c
const placed = (option, value) =>
  option.split(".").reduceRight((inner, key) => ({
    [key.replace("[]", "")]: key.endsWith("[]") ? [inner] : inner,
  }), value);

// The first probe in which the release accepts the value, or undefined.
async function accepted(subject, option, value) {
  const own = placed(option, value);
  // The surroundings that have the option's own section or list, such as sockets[].auth[].
  const parent = option.split(".").slice(0, -1).map((key) => `"${key.replace("[]", "")}":`);
  const near = SURROUNDINGS.filter((around) => parent.every((key) => JSON.stringify(around).includes(key)));
  for (const around of [{}, ...near]) {
    const probe = `options ${JSON.stringify(merged(around, own))}`;
    if ((await subject.observe(probe))[0] === "exit 0") return probe;
  }
}

// The values to try: each of `all`, or else the first of `any` that is accepted, or else each of `words`.
function valuesOf({ option, kind, fallback, meaning }, limitNames) {
  const words = [...`${kind} ${fallback} ${meaning}`.matchAll(/`([^`]+)`/g)].map((match) => match[1]);
  const file = option.endsWith("certificates[].key") ? "key" : FILES[option.split(".").at(-1)];
  if (file) return { all: [`@DIR@/${file}`] };
  if (option.endsWith(".key_iterations")) return { all: [1, 1000] }; // the largest value takes seconds to check
  const numbers = (text) => text.match(/\d+/g)?.map(Number);
  if (kind.startsWith("number")) return { all: numbers(kind), any: numbers(fallback) };
  if (kind === "true or false") return { all: [true, false] };
  if (kind === "list of values") return { all: [[":a", "b", 5, 1.5, true, "nil"]] };
  if (kind === "names with values") return { all: [{ a: "b", c: 5 }] };
  const shape = (texts) => (kind.startsWith("list") ? texts.map((text) => [text]) : texts);
  const limits = option === "limits.dry_run" ? limitNames.flatMap((name) => [name, name.split(".").at(-1)]) : [];
  const keys = /_limits\[\]\.key$/.test(option) ? ["user_id", "device_id", "ip_address", "args.a"] : [];
  return { any: shape(TEXTS), words: shape([...new Set([...words, ...limits, ...keys])]) };
}

async function probesOf(subject, row, limitNames) {
  const { all = [], any = [], words = [] } = valuesOf(row, limitNames);
  const probes = [];
  for (const value of all) probes.push(await accepted(subject, row.option, value));
  for (const value of any) if (!probes.some(Boolean)) probes.push(await accepted(subject, row.option, value));
  // An option that takes no free text takes certain words.
  if (!probes.some(Boolean)) for (const value of words) probes.push(await accepted(subject, row.option, value));
  return probes.filter(Boolean);
}

// The rows of the manual's tables of options.
function optionRows(manual) {
  const row = /^\| `(\w+(?:\[\])?\.[\w.[\]]+|workers|fleet)` \| ([^|]*) \| ([^|]*) \|(.*)$/gm;
  return [...manual.matchAll(row)].map(([, option, kind, fallback, meaning]) => ({ option, kind, fallback, meaning }))
    .filter(({ kind }) => /^(text|string|number|true|one of|list|names)/.test(kind));
}

// The probes that the release accepts. limitsHeader is its limit.h, which names the values of limits.dry_run.
async function optionProbes(subject, rows, limitsHeader) {
  const names = rows.map((row) => row.option);
  const limitNames = names.filter((name) => limitsHeader.includes(`"${name}"`));
  const probes = [];
  const left = rows.entries();
  const work = async () => {
    for (const [i, row] of left) probes[i] = await probesOf(subject, row, limitNames);
  };
  await Promise.all([work(), work(), work(), work()]);
  const lacking = names.filter((_, i) => !probes[i].length);
  if (lacking.length) throw new Error(`no value is accepted of ${lacking}: see SURROUNDINGS in ${__filename}`);
  return probes.flat();
}

module.exports = { optionProbes, optionRows };
