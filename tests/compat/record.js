// Records what a release offers in record/, and the files that it stores in stored/NAME: `make record-release`.
// Usage: node record.js NAME TREE PROGRAM, where TREE has the sources from which PROGRAM was built.
"use strict";
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { RECORD, STORED, writeRecord } = require("./offers");
const { Subject } = require("./probes");
const { optionProbes, optionRows } = require("./record_options");

const [name, tree, binary] = process.argv.slice(2);
const stored = path.join(STORED, name);
const read = (...parts) => fs.readFileSync(path.join(tree, ...parts), "utf8");
const header = (name) => read("include/base", name);
const unique = (items) => [...new Set(items)];

const APPLICATION = "--application app@127.0.0.1 --endpoint DemoWeb.Endpoint --port @PORT@";
// Each flag of --help must stand in one of these.
const COMMAND_LINES = [
  "--help",
  "-h",
  "--version",
  "--check @FILE@ --cookie-file @DIR@/cookie",
  "--check=@FILE@ --cookie-file=@DIR@/cookie",
  "BEAMGATE_COOKIE=a BEAMGATE_PUSH_TOKEN=b @FILE@",
  "-c @FILE@ --cookie-file @DIR@/cookie",
  "--config @FILE@ --cookie-file @DIR@/cookie --name flag@127.0.0.1 --log-level debug",
  `${APPLICATION} --name trial@127.0.0.1`,
  `${APPLICATION} --address 127.0.0.1 --trusted-proxy 127.0.0.1`,
  `${APPLICATION} --admin-port 0 --admin-address 127.0.0.1 --workers 2`,
  `${APPLICATION} --pages --pages-ports 4100-4199 --access-log`,
  `${APPLICATION} --pages --asset-cache --drain-timeout-ms 1000`,
  `${APPLICATION} --trusted-proxy private --client-address-header Fly-Client-IP`,
  `${APPLICATION} --drain-delay-ms 10 --log-format json --prefer-listed`,
  "--service a=A.f --service-arg b --service-node svc@127.0.0.1 --auth param:u --topic a:* --port @PORT@",
  "--check --application app@127.0.0.1 --endpoint DemoWeb.Endpoint --pages --https shop.test --https www.shop.test",
  "--check --application app@127.0.0.1 --endpoint DemoWeb.Endpoint --https a.test " +
    "--ca-url https://127.0.0.1:1/ --redirect-host www.a.test",
  "ctl -s @DIR@/ctl.sock stats",
  "ctl --help",
  "BEAMGATE_SOCKET=@DIR@/ctl.sock ctl stats",
];

// What stands for the arguments and flags of ctl commands.
const CTL_VALUES = {
  SERVICE: "user_service", TYPE: "echo", JSON: '{"msg":"m"}', ID: "users:nobody", LEVEL: "info",
  NODE: "app@127.0.0.1",
  "--all": "", "--wait": "", "--by": "errors", "--seconds": "1", "--version": "0.0.0", "--value": "ann",
  "--user": "ann", "--client": "1", "--conn": "999", "--topic": "api:lobby", "--node": "app@127.0.0.1",
  "--roles": "a,b", "--timeout": "5000", "--service": "user_service", "--type": "echo", "--request-id": "r1",
};

// The OpenAPI document describes every function alike, so two of them stand for all.
const REPEATED = /^\.paths\.(?!\/http\/user_service\/(echo|stream)[.:])/;

// `ctl stats` shows a counter once it has counted. These count by chance, or while the probes are being found.
const CHANCE = /\.metrics\.(calls_(stale|timeout)|hosted_refusals|link_(downs|unknown|handshakes)|rpc_in_undef)_/;

const HTTP_PROBES = [
  'POST echo {"msg":"m"}', 'POST echo {"msg":"m"} Accept-Encoding:gzip', 'POST echo {"msg":1}', "POST echo {}",
  "POST echo {", 'POST echo {"msg":"m"} Content-Type:text/plain', "GET echo ", "POST nothing {}", "POST fail_error {}",
  "POST fail_raise {}", 'POST slow_timeout {"ms":5000}', 'POST dead_node {"msg":"m"}', 'POST notify {"msg":"m"}',
  'POST echo_async {"msg":"m"}', 'POST echo_async {"msg":"m"} Prefer:respond-async', "POST whoami {}",
  'POST get_user {"user_id":"1"} Api-Version:1.0.0', 'POST stream {"n":2}',
  'POST stream {"n":2} Accept:text/event-stream',
  'POST echo {"msg":"m"} Idempotency-Key:k', 'POST echo {"msg":"m"} Idempotency-Key:k X-Again:1',
  'POST echo {"msg":"n"} Idempotency-Key:k',
].map((line) => `http ${line}`.trim());

const tool = (name, args) => `callTool ${JSON.stringify({ name: `user-service_${name}`, arguments: args })}`;
const MCP_PROBES = ["2025-11-25", "2026-07-28"].flatMap((revision) =>
  ["listTools {}", tool("echo", { msg: "m" }), tool("add", { a: 1, b: 2 }), tool("echo", {}), tool("stream", { n: 2 }),
    tool("fail_error", {}), tool("nothing", {})].map((call) => `mcp ${revision} ${call}`));

const PAGE_PROBES = [
  "GET /seen/a%20b?c=d Cookie:a=1", "GET /seen X-Forwarded-For:10.1.1.1 X-Forwarded-Proto:https", "POST /upload",
  "DELETE /seen", "GET /text", "HEAD /text", "GET /cookies", "GET /hints", "GET /status/204", "GET /status/302",
  "GET /nothing", "GET /raise", "GET /die/a", "GET /range Range:bytes=2-9", "GET /file/asset.js", "GET /health",
  "GET /live/dashboard",
].map((line) => `page ${line}`);
const IMPORT_PROBES = [
  "--auth token:salt", "--auth remote:Old.Code.allow --topic api:* --cookie-file @DIR@/cookie",
  "--auth param:id --port 4010 --address 127.0.0.2 --trusted-proxy 10.0.0.0/8 --name new@127.0.0.1", "--port 4010",
].map((flags) => `import ${flags}`);
const HEALTH_PROBES = [
  "--service a=A.f --service-node nobody@127.0.0.1 --auth param:u",
  "--application nobody@127.0.0.1 --endpoint DemoWeb.Endpoint",
  "--service a=Absent.f --service-node svc@127.0.0.1 --auth param:u",
].map((flags) => `health ${flags}`);

const TYPED_PROBES = [
  "function {:error, :not_found}", 'function {:error, %{email: ["is taken"]}}',
  'function {:error, %{"email" => ["is taken"]}}',
  ...["function", "hook", "callback"].flatMap((place) =>
    [`${place} raise TypedService.Gone, plug_status: 403`, `${place} true = false or false`]),
  "hook throw :no",
].map((line) => `typed ${line}`);

// The flags of `beamgate run`, and the kind of command behind them.
const SUPERVISED_PROBES = [
  "-- release", "-- mix", "--workers 2 --trusted-proxy private --asset-cache -- release",
].map((line) => `supervised ${line}`);

const FLEET_PROBES = ["pushed open", "pushed guarded", "ctl --json fleet"].map((probe) => `fleet ${probe}`);

async function writeSnapshot(subject, inFleet) {
  await subject.boot({ inFleet });
  await subject.gateway.stop();
  fs.copyFileSync(subject.fill("@DIR@/pushed"), path.join(stored, inFleet ? "fleet.snapshot" : "pushed.snapshot"));
}

async function runProbes(subject) {
  const flags = (text) => text.match(/(?<![\w:-])--?[a-z][a-z-]*/g) ?? [];
  const help = (await subject.exec(["--help"])).out + (await subject.exec(["ctl", "--help"])).out.split("\n\n")[1];
  const missing = flags(help).filter((flag) => !flags(`${COMMAND_LINES} --json --socket --import`).includes(flag));
  if (missing.length) throw new Error(`no command line has ${missing}: see COMMAND_LINES in ${__filename}`);
  const own = [...PAGE_PROBES, ...IMPORT_PROBES, ...HEALTH_PROBES, ...TYPED_PROBES, ...SUPERVISED_PROBES];
  return [...COMMAND_LINES.map((line) => `run ${line}`), ...own];
}

// The paths that the sources name, on each port that answers them.
async function routeProbes(subject) {
  const sources = ["c_src/edge", "c_src/ops/admin", "c_src/ops/console"]
    .filter((folder) => fs.existsSync(path.join(tree, folder)))
    .flatMap((folder) => fs.readdirSync(path.join(tree, folder), { recursive: true })
      .filter((file) => file.endsWith(".c")).map((file) => read(folder, file)));
  const paths = unique(sources.join().match(/(?<=")\/[a-z.]*(?=")/g));
  paths.push("/http/openapi.json");
  const sockets = ["/api/longpoll?user_id=a&vsn=2.0.0", "/api/websocket?user_id=a&vsn=2.0.0 upgrade"];
  const ports = ["clients", "admin"];
  const probes = [];
  for (const probe of ports.flatMap((port) => [...paths, ...sockets].map((route) => `route ${port} ${route}`)))
    if ((await subject.observe(probe)).some((result) => /^status [12]/.test(result))) probes.push(probe);
  return probes;
}

// Each command with its required arguments, and with each optional one and each flag.
async function ctlProbes(subject) {
  const valueOf = (word) => CTL_VALUES[word] ?? assertKnown(word);
  const help = (await subject.exec(["ctl", "--help"])).out;
  const probes = [];
  for (const command of help.match(/(?<=^ {2})[a-z][a-z-]*/gm)) {
    const own = (await subject.exec(["ctl", command, "--help"])).out;
    const words = /^Usage: beamgate ctl \S+(.*)$/m.exec(own)[1].replace("[OPTIONS]", "").match(/\S+/g) ?? [];
    const all = words.map((word) => valueOf(word.replace(/[[\]]/g, "")));
    const required = all.filter((_, i) => !words[i].startsWith("["));
    const withValue = (flag) => (own.includes(`${flag}=`) ? `${flag}=${valueOf(flag)}` : flag);
    const flags = (own.match(/(?<=^ +)--[a-z-]+/gm) ?? []).map(withValue);
    const before = command === "disconnect" ? [] : all; // it takes an id or a flag
    const lines = [required, all, ...flags.map((flag) => [...before, flag])];
    probes.push(...lines.map((line) => ["ctl", "--json", command, ...line].join(" ")));
  }
  return probes;
}

function assertKnown(word) {
  throw new Error(`no value for ${word}: see CTL_VALUES in ${__filename}`);
}

// The modules that the gateway has, among the names in its program and those of OTP and Elixir.
async function rpcProbes(subject) {
  const names = unique(fs.readFileSync(binary, "latin1").match(/(?<=\0)(Elixir\.[\w.]+|[a-z_]{2,40})(?=\0)/g));
  const modules = await subject.svc.run(`otp = for {name, _, _} <- :code.all_available(), do: List.to_atom(name)
    for m <- Enum.sort(Enum.uniq(otp ++ ~w(${names.join(" ")})a)),
      :rpc.call(:"${subject.gateway.node}", :erlang, :module_loaded, [m]), into: "", do: Atom.to_string(m) <> " "`);
  return JSON.parse(modules).trim().split(" ").map((module) => `rpc ${module}`);
}

// The order counts: calls by rpc change the gateway, a disconnect ends its client, and a drain ends it.
async function allProbes(subject) {
  const ctl = (await ctlProbes(subject)).filter((probe) => probe !== "ctl --json drain");
  const ending = ctl.filter((probe) => / (disconnect|drain)\b/.test(probe));
  const others = ctl.filter((probe) => !ending.includes(probe));
  const routes = await routeProbes(subject);
  const withWorkers = [...others.filter((probe) => !/ --\w+=| upgrade/.test(probe)), ...routes, "ctl --json upgrade"];
  return unique([
    "example", ...(await runProbes(subject)), "pushed open", "pushed guarded",
    ...others, ...routes, ...HTTP_PROBES, ...MCP_PROBES,
    ...header("metrics.h").match(/(?<=^ +X\(\w+, ")\w+/gm).map((metric) => `metric ${metric}`),
    ...(await rpcProbes(subject)), ...ending,
    ...withWorkers.map((probe) => `workers ${probe}`), ...FLEET_PROBES,
  ]);
}

async function main() {
  if (fs.existsSync(stored)) throw new Error(`${stored} exists: a release is recorded once`);
  const rows = optionRows(read("docs", "configuration.md"));
  const subject = await Subject.start(path.resolve(binary));
  const record = new Map();
  try {
    for (const folder of [RECORD, stored]) fs.mkdirSync(folder, { recursive: true });
    fs.writeFileSync(path.join(RECORD, "example.yml"), read("rel", "beamgate.yml"));
    fs.writeFileSync(path.join(RECORD, "beamgate.service"), read("rel", "beamgate.service"));
    fs.copyFileSync(path.join(__dirname, "gateway.yml"), path.join(RECORD, "gateway.yml"));
    execFileSync(process.execPath, [path.join(__dirname, "record_acme.js"), path.join(stored, "acme"), binary]);
    const options = optionProbes(subject, rows, header("limit.h"));
    options.catch(() => {}); // it is awaited below
    await writeSnapshot(subject, false);
    await writeSnapshot(subject, true);
    await subject.boot();
    await subject.makeBusy();
    for (const probe of await allProbes(subject)) {
      // The table of sticky nodes has a row only in some runs.
      const results = (await subject.observe(probe)).filter((result) => !/ sticky$/.test(probe) || result[0] !== "[");
      // A field's type tells that it is there; wrong usage is nothing that a release offers.
      const kept = results.filter((result) => !REPEATED.test(result) && !CHANCE.test(result))
        .filter((result) => !results.some((other) => other.startsWith(`${result}: `)));
      if (kept.length && !kept.includes("exit 2")) record.set(probe, kept);
    }
    for (const probe of await options) record.set(probe, ["exit 0"]);
    writeRecord(name, record);
  } catch (error) {
    fs.rmSync(stored, { recursive: true });
    throw error;
  } finally {
    await subject.run.stop();
  }
  console.log(`${name}: ${rows.length} options, ${record.size} probes, ${[...record.values()].flat().length} results`);
}

main();
