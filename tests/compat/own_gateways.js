// The observers of probes.js that need a gateway or nodes of their own: pages, `run`, `--import`, errors and health.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { ROOT, eventually, freePort, httpGet } = require("../e2e/harness");
const { compileOld, startOld } = require("../e2e/support/old_gateway");
const { QUICK, buildRelease } = require("../e2e/support/run_rig");
const { writeFiles } = require("../hosted/table/page_rows");

const OLD_SETTINGS = `[
  gen_api: [pull_interval: 1000, service_configs: [%{service: "shop", nodes: [:"svc@127.0.0.1"], module: Shop,
    function: :configs, args: ["a", :b, 7]}]],
  push_token: "push-secret", mfa_allowlist: [{Shop, :get}], admin_actions: [:push_config],
  request: [max_payload_bytes: 500_000],
  rate_limiter: [global_limits: [%{key: :user_id, max_requests: 9, window_ms: 60_000}]]]`;

const TYPED_SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {port: @PORT@}
sockets: [{path: /api, user_id_param: user_id, channels: [{topic: "api:*"}]}]
http_api: {path: /http}
`;

async function startByFlags(s, name, flags, env = {}) {
  const [port, admin] = [await freePort(), await freePort()];
  const args = `--name ${name}@127.0.0.1 --port ${port} --admin-port ${admin} ${flags}`.split(" ");
  const child = s.spawn(name, args, { env: { ...s.run.env, ...env } });
  await child.waitLine(/msg="started"/);
  return { port, admin, child };
}

async function startPages(s) {
  writeFiles(s.run.dir);
  Object.assign(s.run.env, { PAGES_DIR: s.run.dir, PAGES_OWN_PORT: String(await freePort()) });
  const main = `Code.require_file("${ROOT}/tests/hosted/table/pages_node.exs"); TestNode.main()`;
  await s.run.beam("pages", { main });
  const gateway = await startByFlags(s, "front", "--application pages@127.0.0.1 --endpoint Pages.Endpoint --pages");
  await eventually(async () => (await httpGet(gateway.port, "/node")).status === 200, "the first page");
  return gateway;
}

// A request for a page: the method, the path, and headers as NAME:VALUE. A POST has a body.
async function page(s, line) {
  const { port } = await (s.front ??= startPages(s));
  const [method, target, ...more] = line.split(" ");
  const headers = { Host: "shop.test", ...Object.fromEntries(more.map((header) => header.split(":"))) };
  const got = await httpGet(port, target, { method, headers, body: method === "POST" ? "a body" : undefined });
  const names = ["content-type", "content-encoding", "content-range", "set-cookie"];
  const lines = got.body.length > 2000 ? [`${got.body.length} characters`] : got.body.split("\n");
  return [
    `status ${got.status}`,
    ...names.filter((name) => got.headers[name]).map((name) => `${name}: ${got.headers[name]}`),
    ...lines.filter((text) => !/^(peer_port|> x-request-id):/.test(text)).map((text) => JSON.stringify(text)),
  ];
}

// The flags of `beamgate run`, then "-- release" or "-- mix". The results tell what it serves, and how it stops.
async function supervised(s, line) {
  const { project, release } = (s.built ??= buildRelease(s.run));
  const words = line.split(" ");
  const command = words.pop() === "mix" ? ["mix", "phx.server"] : [path.join(release, "bin/server")];
  const port = await freePort();
  const own = { PORT: `${port}`, XDG_RUNTIME_DIR: fs.mkdtempSync(path.join(s.run.dir, "run-")) };
  const env = { ...s.run.env, ...QUICK, ...own, MIX_ENV: "prod", PHX_SERVER: "true" };
  const child = s.spawn("run", ["run", ...words, ...command], { env, cwd: project });
  const { status } = await eventually(() => child.exit ?? httpGet(port, "/text"), "the port opens");
  const config = (await s.exec(["ctl", "config"], own)).out.replace(/[ =:]+/g, " ");
  const { code } = await child.kill("SIGTERM");
  return [
    `status ${status}`,
    ...(config.match(/^(workers|node\.call_way|drain\.timeout_ms|applications\S*\.pages) \S+/gm) ?? []),
    `exit ${code}`,
    child.lines.find((text) => text === "application stopped in order"),
  ];
}

// The flags of an import from the stand-in for a PhoenixGenApi gateway. The results are the lines of its file.
async function importing(s, flags) {
  await (s.old ??= compileOld(s.run, s.svc).then(() => startOld(s.run, "old", OLD_SETTINGS)));
  const env = { RELEASE_COOKIE: s.run.cookie, SECRET_KEY_BASE: "s".repeat(64), BEAMGATE_PUSH_TOKEN: "push-secret" };
  const { code, out } = await s.exec(["--import", "old@127.0.0.1", ...flags.split(" ")], env);
  const check = await s.exec(["--check", s.write("imported.yml", out)], env);
  const lines = out.split("\n").map((line) => line.replace(/^[ -]+/, "").replace(s.run.dir, "@DIR@"));
  return [`exit ${code}`, `--check exit ${check.code}`, ...lines.filter((line) => !line.startsWith("#"))];
}

async function startTyped(s) {
  const gateway = await s.run.gateway(TYPED_SETTINGS, { name: "typed", binary: s.binary });
  const places = {
    function: "",
    hook: "before_execute: {Guard, :run}",
    callback: "permission_callback: {Guard, :run, []}",
  };
  const functions = Object.entries(places).map(([name, field]) =>
    `TestPusher.fun("typed", "${name}", :run, [{"code", :string}], [mfa: {TypedService, :run, []}, ${field}])`);
  await s.svc.run(`defmodule Guard, do: def(run(request, _config \\\\ nil), do: TypedService.run(request.args["code"]))
    {:ok, _} = TestPusher.push(:"${gateway.node}", TestPusher.config("typed", "1", [${functions}]))`);
  return gateway;
}

// A call by HTTP that fails: "function", "hook" or "callback", and the Elixir that runs there.
async function typed(s, line) {
  const { port } = await (s.typed ??= startTyped(s));
  const [, place, code] = /^(\S+) (.*)$/.exec(line);
  const request = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify({ code }) };
  const got = await httpGet(port, `/http/typed/${place}?user_id=ann`, request);
  return [`status ${got.status}`, `code ${JSON.parse(got.body).code}`];
}

// The flags of a gateway that has a fault. The results tell how health reports it.
async function health(s, flags, fields) {
  const env = { XDG_RUNTIME_DIR: fs.mkdtempSync(path.join(s.run.dir, "run-")) }; // so that ctl finds only this gateway
  const { admin, child } = await startByFlags(s, "ill", flags, env);
  const ctl = (...args) => s.exec(["ctl", ...args], env);
  const findings = await eventually(async () => {
    const all = JSON.parse((await httpGet(admin, "/findings.json")).body);
    return all.some((finding) => finding.severity === "error") && all;
  }, "a finding");
  const [plain, strict] = [await ctl("--json", "health"), await ctl("health", "--strict")];
  const gauge = /^beamgate_health_findings\{severity="error"\} [1-9]/m;
  await eventually(async () => gauge.test((await httpGet(admin, "/metrics")).body), "the gauge");
  await child.kill("SIGTERM");
  return [
    `exit ${plain.code}`,
    `--strict exit ${strict.code}`,
    ...fields(findings, "/findings.json"),
    ...fields(JSON.parse(plain.out).checks.beamgate.findings, "ctl findings"),
    ...findings.filter(({ severity }) => severity === "error").map(({ check }) => `error of ${check}`),
  ];
}

module.exports = { health, importing, page, supervised, typed };
