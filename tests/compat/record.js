// Records what a release offers in offers.txt, and its files in releases/NAME: `make record-release`.
// Usage: node record.js NAME TREE PROGRAM, where TREE has the sources from which PROGRAM was built.
"use strict";
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { addLastRelease } = require("./offers");
const { Subject } = require("./probes");
const { optionProbes, optionRows } = require("./record_options");

const [name, tree, binary] = process.argv.slice(2);
const dir = path.join(__dirname, "releases", name);
const read = (...parts) => fs.readFileSync(path.join(tree, ...parts), "utf8");
// The releases of 0.1.0 have all headers in one folder.
const header = (name) => read("include", fs.existsSync(path.join(tree, "include/base")) ? "base" : "", name);
const unique = (items) => [...new Set(items)];

// Each flag of --help must stand in one of these. Those that the release does not know are left out.
const COMMAND_LINES = [
  "--help",
  "-h",
  "--version",
  "--check @FILE@ --cookie-file @DIR@/cookie",
  "--check=@FILE@ --cookie-file=@DIR@/cookie",
  "BEAMGATE_COOKIE=a BEAMGATE_PUSH_TOKEN=b @FILE@",
  "-c @FILE@ --cookie-file @DIR@/cookie",
  "--config @FILE@ --cookie-file @DIR@/cookie --name flag@127.0.0.1 --log-level debug",
  "--application app@127.0.0.1 --port @PORT@ --name trial@127.0.0.1",
  "--application app@127.0.0.1 --endpoint DemoWeb.Endpoint --port @PORT@ --address 127.0.0.1 --trusted-proxy 127.0.0.1",
  "--application app@127.0.0.1 --port @PORT@ --admin-port 0 --admin-address 127.0.0.1 --workers 2",
  "--application app@127.0.0.1 --port @PORT@ --pages --pages-ports 4100-4199 --access-log",
  "--application app@127.0.0.1 --port @PORT@ --pages --asset-cache --defaults 0.4 --drain-timeout-ms 1000",
  "--application app@127.0.0.1 --port @PORT@ --trusted-proxy private --client-address-header Fly-Client-IP",
  "--application app@127.0.0.1 --port @PORT@ --drain-delay-ms 10 --log-format json",
  "--service a=A.f --service-arg b --service-node svc@127.0.0.1 --auth param:u --topic a:* --port @PORT@",
  "--check --application app@127.0.0.1 --endpoint DemoWeb.Endpoint --pages --https shop.test --https www.shop.test",
  "--check --application app@127.0.0.1 --https a.test --ca-url https://127.0.0.1:1/ --redirect-host www.a.test",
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

const tool = (name, args) => `callTool ${JSON.stringify({ name: `user_service.${name}`, arguments: args })}`;
const MCP_PROBES = ["2025-11-25", "2026-07-28"].flatMap((revision) =>
  ["listTools {}", tool("echo", { msg: "m" }), tool("add", { a: 1, b: 2 }), tool("echo", {}), tool("stream", { n: 2 }),
    tool("fail_error", {}), tool("nothing", {})].map((call) => `mcp ${revision} ${call}`));

// For releases that have --pages, --import, typed errors and `ctl health --strict`.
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
  "--service a=A.f --service-node nobody@127.0.0.1 --auth param:u", "--application nobody@127.0.0.1",
  "--service a=Absent.f --service-node svc@127.0.0.1 --auth param:u",
].map((flags) => `health ${flags}`);

const TYPED_PROBES = [
  "function {:error, :not_found}", 'function {:error, %{email: ["is taken"]}}',
  'function {:error, %{"email" => ["is taken"]}}',
  ...["function", "hook", "callback"].flatMap((place) =>
    [`${place} raise TypedService.Gone, plug_status: 403`, `${place} true = false or false`]),
  "hook throw :no",
].map((line) => `typed ${line}`);

// For releases that have `beamgate run`: its flags, and the kind of command behind them.
const SUPERVISED_PROBES = [
  "-- release", "-- mix", "--defaults 0.4 --workers 2 --trusted-proxy private --asset-cache -- release",
  "--defaults 0.5 -- release",
].map((line) => `supervised ${line}`);

const FLEET_PROBES = ["pushed open", "pushed guarded", "ctl --json fleet"].map((probe) => `fleet ${probe}`);

// The gateway that the probes are observed on. A line that ends with "# needs OPTION" is for releases that have it.
const gatewayConfig = (options) =>
  fs.readFileSync(path.join(__dirname, "gateway.yml"), "utf8")
    .replace(/^(.*?) +# needs (\S+)\n/gm, (_, line, option) => (options.includes(option) ? `${line}\n` : ""));

async function writeSnapshot(subject, inFleet) {
  await subject.boot(dir, { inFleet });
  const fun = (type, more) => `TestPusher.fun(:kept, "${type}", :echo, [{"msg", :string}], [${more}])`;
  const functions = [
    fun("open", 'version: "1.2.0"'),
    fun("guarded", 'check_permission: {:role, ["admin"]}'),
    fun("sticky", 'choose_node_mode: {:sticky, "msg"}, nodes: [node(), :"app@127.0.0.1"]'),
  ];
  const answer = await subject.svc.run(
    `TestPusher.push(:"${subject.gateway.node}", TestPusher.config(:kept, "1", [${functions}]))`);
  if (answer !== "{:ok, :accepted}") throw new Error(`the push failed: ${answer}`);
  await subject.gateway.stop();
  fs.copyFileSync(subject.fill("@DIR@/pushed"), path.join(dir, inFleet ? "fleet.snapshot" : "pushed.snapshot"));
  fs.rmSync(subject.fill("@DIR@/pushed"));
}

async function runProbes(subject) {
  const flags = (text) => text.match(/(?<![\w:-])--?[a-z][a-z-]*/g) ?? [];
  const help = (await subject.exec(["--help"])).out + (await subject.exec(["ctl", "--help"])).out.split("\n\n")[1];
  const lines = COMMAND_LINES.filter((line) => flags(line).every((flag) => flags(help).includes(flag)));
  const missing = flags(help).filter((flag) => !flags(`${lines} --json --socket --import`).includes(flag));
  if (missing.length) throw new Error(`no command line has ${missing}: see COMMAND_LINES in ${__filename}`);
  const hasImport = flags(help).includes("--import");
  const own = hasImport ? [...PAGE_PROBES, ...IMPORT_PROBES, ...HEALTH_PROBES, ...TYPED_PROBES] : [];
  return [...lines.map((line) => `run ${line}`), ...own, ...(help.includes("beamgate run") ? SUPERVISED_PROBES : [])];
}

// The paths that the sources name, on each port that answers them.
async function routeProbes(subject) {
  const folders = ["edge", "admin", "ops/admin"].map((folder) => path.join("c_src", folder));
  const sources = folders.filter((folder) => fs.existsSync(path.join(tree, folder))).flatMap((folder) =>
    fs.readdirSync(path.join(tree, folder)).filter((file) => file.endsWith(".c")).map((file) => read(folder, file)));
  const paths = unique(sources.join().match(/(?<=")\/[a-z.]*(?=")/g));
  paths.push("/http/openapi.json");
  const sockets = ["/api/longpoll?user_id=a&vsn=2.0.0", "/api/websocket?user_id=a&vsn=2.0.0 upgrade"];
  const ports = subject.config.includes("@ADMIN@") ? ["clients", "admin"] : ["clients"];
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
async function allProbes(subject, hasDefaults) {
  const ctl = (await ctlProbes(subject)).filter((probe) => probe !== "ctl --json drain");
  const ending = ctl.filter((probe) => / (disconnect|drain)\b/.test(probe));
  const others = ctl.filter((probe) => !ending.includes(probe));
  const routes = await routeProbes(subject);
  const ifConfigured = (section, probes) => (subject.config.includes(`\n${section}:`) ? probes : []);
  const withWorkers = [...others.filter((probe) => !/ --\w+=| upgrade/.test(probe)), ...routes, "ctl --json upgrade"];
  const portable = MCP_PROBES.map((probe) => probe.replace("user_service.", "user-service_"));
  // No "pushed" probe: without borrowing a snapshot serves only the start that pushed, and a replay has a new node.
  const withDefaults = [...HTTP_PROBES, ...portable, "route clients /http/openapi.json"];
  return unique([
    "example", ...(await runProbes(subject)), "pushed open", "pushed guarded",
    ...others, ...routes, ...ifConfigured("http_api", HTTP_PROBES), ...ifConfigured("mcp", MCP_PROBES),
    ...header("metrics.h").match(/(?<=^ +X\(\w+, ")\w+/gm).map((metric) => `metric ${metric}`),
    ...(await rpcProbes(subject)), ...ending,
    ...(ctl.includes("ctl --json workers") ? withWorkers.map((probe) => `workers ${probe}`) : []),
    ...(hasDefaults ? withDefaults.map((probe) => `defaults ${name.replace(/\.\d+$/, "")} ${probe}`) : []),
    ...(ctl.includes("ctl --json fleet") ? FLEET_PROBES : []),
  ]);
}

async function main() {
  if (fs.existsSync(dir)) throw new Error(`${dir} exists: a release is recorded once`);
  const rows = optionRows(read("docs", "configuration.md"));
  const subject = await Subject.start(path.resolve(binary));
  const record = new Map();
  try {
    fs.mkdirSync(dir, { recursive: true });
    fs.writeFileSync(path.join(dir, "example.yml"), read("rel", "beamgate.yml"));
    fs.writeFileSync(path.join(dir, "beamgate.service"), read("rel", "beamgate.service"));
    fs.writeFileSync(path.join(dir, "gateway.yml"), gatewayConfig(rows.map((row) => row.option)));
    if (rows.some((row) => row.option === "acme.hosts"))
      execFileSync(process.execPath, [path.join(__dirname, "record_acme.js"), path.join(dir, "acme"), binary]);
    const options = optionProbes(subject, rows, header("limit.h"));
    options.catch(() => {}); // it is awaited below
    await writeSnapshot(subject, false);
    if (rows.some((row) => row.option === "fleet")) await writeSnapshot(subject, true);
    await subject.boot(dir);
    await subject.makeBusy();
    for (const probe of await allProbes(subject, read("docs", "configuration.md").includes("| `defaults` |"))) {
      // The table of sticky nodes has a row only in some runs.
      const results = (await subject.observe(probe)).filter((result) => !/ sticky$/.test(probe) || result[0] !== "[");
      // A field's type tells that it is there; wrong usage is nothing that a release offers.
      const kept = results.filter((result) => !REPEATED.test(result) && !CHANCE.test(result))
        .filter((result) => !results.some((other) => other.startsWith(`${result}: `)));
      if (kept.length && !kept.includes("exit 2")) record.set(probe, kept);
    }
    for (const probe of await options) record.set(probe, ["exit 0"]);
    addLastRelease(record);
  } catch (error) {
    fs.rmSync(dir, { recursive: true });
    throw error;
  } finally {
    await subject.run.stop();
  }
  console.log(`${dir}: ${rows.length} options, ${record.size} probes, ${[...record.values()].flat().length} results`);
}

main();
