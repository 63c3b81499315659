// Probes of what a release offers. A probe is one line, such as "ctl --json flows" or "rpc erlang", and observing it
// gives a list of results, such as "[].nodes: array". record.js keeps the results of a release; replay.js observes
// the same probes on today's program, which must give at least those results.
"use strict";
const { execFile } = require("node:child_process");
const crypto = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { Client, StreamableHTTPClientTransport } = require("@modelcontextprotocol/client");
const { Certs } = require("../e2e/certs");
const { Conn } = require("../e2e/client");
const { Child, ROOT, Run, atLast, eventually, freePort, httpGet } = require("../e2e/harness");
const { RECORD } = require("./offers");
const { health, importing, page, supervised, typed } = require("./own_gateways");

const STANDIN = path.join(ROOT, "tests", "hosted", "standin.exs");
const SERVICE = "svc@127.0.0.1";

// "PATH: TYPE" of everything in a JSON value. Of a null only the presence is told.
function fields(value, at = "") {
  if (value === null) return [at];
  const own = [at, `${at || "."}: ${Array.isArray(value) ? "array" : typeof value}`];
  if (typeof value !== "object") return own;
  const step = (key) => (Array.isArray(value) ? "[]" : `.${key}`);
  return [...own, ...Object.entries(value).flatMap(([key, inner]) => fields(inner, at + step(key)))];
}

// "PATH = VALUE" of every leaf of a JSON value.
function leaves(value, at = "") {
  if (value === null || typeof value !== "object") return [`${at} = ${JSON.stringify(value)}`];
  return Object.entries(value).flatMap(([key, inner]) => leaves(inner, `${at}.${key}`));
}

// The series of a page for Prometheus, without their values and without those of labels that change by themselves.
const series = (page) =>
  page.match(/^[a-z].*(?= \S+$)/gm).map((name) => name.replace(/\b(le|version)="[^"]*"/g, "$1"));

// Deep merge, in which lists are merged item by item.
function merged(a, b) {
  if (typeof a !== "object" || typeof b !== "object") return b ?? a;
  const all = structuredClone(a);
  for (const [key, value] of Object.entries(b)) all[key] = merged(a[key], value);
  return all;
}

// ---- what the probes are observed on ----

// One program with a service node and an application node, and the files that configurations name as @DIR@/NAME.
class Subject {
  static async start(binary) {
    const run = await Run.start({ optimises: true });
    const subject = Object.assign(new Subject(), { binary, run, checks: 0 });
    const certs = new Certs(run);
    const leaf = certs.leaf("leaf", certs.authority());
    const key = crypto.createPublicKey(fs.readFileSync(leaf.key));
    const pairs = [["rsa", { modulusLength: 2048 }], ["ed25519"], ["ec", { namedCurve: "P-384" }]];
    const others = pairs.map((pair) => crypto.generateKeyPairSync(...pair).publicKey);
    const keys = [key, ...others, crypto.createSecretKey(crypto.randomBytes(64))];
    const files = {
      crt: fs.readFileSync(leaf.crt),
      key: fs.readFileSync(leaf.key),
      cookie: run.cookie,
      secret: "s".repeat(64),
      public: key.export({ type: "spki", format: "pem" }),
      jwks: JSON.stringify({ keys: keys.map((one, i) => ({ ...one.export({ format: "jwk" }), kid: `k${i}` })) }),
    };
    for (const [name, text] of Object.entries(files)) subject.write(name, text);
    const main = `Code.require_file(${JSON.stringify(STANDIN)}); TestNode.main()`;
    [subject.svc] = await Promise.all([run.beam("svc"), run.beam("app", { main })]);
    return subject;
  }

  write(name, content) {
    const file = path.join(this.run.dir, name);
    fs.writeFileSync(file, content, { mode: 0o600 });
    return file;
  }

  fill(text) {
    return text.replaceAll("@DIR@", this.run.dir);
  }

  // Starts the program with these arguments.
  spawn(name, args, options) {
    return this.run.add(new Child(name, this.binary, args, options));
  }

  // Runs the program to its end: {code, out}.
  exec(args, env = {}) {
    const options = { env: { ...this.run.env, ...env }, timeout: atLast(10000), maxBuffer: 1 << 26 };
    return new Promise((resolve) =>
      execFile(this.binary, args, options, (error, out) => resolve({ code: error?.code ?? 0, out })));
  }

  // Starts the gateway of the record, without a snapshot, and pushes the service `kept` to it.
  async boot({ withWorkers = false, inFleet = false } = {}) {
    fs.rmSync(this.fill("@DIR@/pushed"), { force: true });
    Object.assign(this, { withWorkers, inFleet });
    this.config = this.fill(fs.readFileSync(path.join(RECORD, "gateway.yml"), "utf8"));
    if (withWorkers) this.config += "workers: 1\n"; // With more, chance decides which worker's rows a page shows.
    if (inFleet) this.config += "fleet: shop\n";
    const admin = await freePort();
    this.gateway = await this.run.gateway(this.config.replace("@ADMIN@", admin), { binary: this.binary });
    this.ports = { clients: this.gateway.port, admin };
    await this.push();
  }

  async push() {
    const fun = (type, more) => `TestPusher.fun(:kept, "${type}", :echo, [{"msg", :string}], [${more}])`;
    const functions = [
      fun("open", 'version: "1.2.0"'),
      fun("guarded", 'check_permission: {:role, ["admin"]}'),
      fun("sticky", 'choose_node_mode: {:sticky, "msg"}, nodes: [node(), :"app@127.0.0.1"]'),
    ];
    const answer = await this.svc.run(
      `TestPusher.push(:"${this.gateway.node}", TestPusher.config(:kept, "1", [${functions}]))`);
    if (answer !== "{:ok, :accepted}") throw new Error(`the push failed: ${answer}`);
  }

  // Replaces the gateway, which may be draining, by one with other settings.
  async reboot(settings) {
    await (this.gateway.stopping ? this.gateway.exited : this.gateway.stop());
    await this.boot(settings);
    await this.makeBusy();
  }

  // Gives the gateway's tables rows, so that their fields show. That of sticky nodes stays empty.
  async makeBusy() {
    const api = { path: "/api/websocket" };
    const open = async () => (await Conn.open(this.gateway, "user_id=ann&vsn=2.0.0", api)).join();
    [this.client, this.busy] = [await open(), await open()]; // nobody reads the answers of the second
    for (const type of ["echo", "limited", "fail_raise"]) await this.client.call(type, { msg: "m" });
    await this.client.call("sticky", { msg: "m" }, { service: "kept" });
    await this.joinRooms();
  }

  async joinRooms() {
    const joins = [
      ["/socket/websocket", "user=bob", "room:1"],
      ["/api/websocket", "user_id=bob", "group:1"],
    ];
    for (const [socket, user, topic] of joins) {
      const conn = await eventually(() => Conn.open(this.gateway, `${user}&vsn=2.0.0`, { path: socket }), socket);
      conn.send(["1", "1", topic, "phx_join", {}]);
      await conn.recv();
      setInterval(() => conn.send([null, "0", "phoenix", "heartbeat", {}]), 10000).unref();
    }
  }

  // The distinct results of a probe, sorted.
  async observe(probe) {
    const [, kind, rest] = /^(\S+) ?(.*)$/.exec(probe);
    return [...new Set(await OBSERVERS[kind](this, this.fill(rest)))].filter(Boolean).sort();
  }
}

// ---- one observer for each kind of probe ----

const SMALLEST = {
  node: { name: "gw@127.0.0.1" },
  listen: { port: 0 },
  sockets: [{ path: "/s", channels: [{ topic: "a" }] }],
};

// Starts another gateway, and tells what its first log line about the start says.
async function started(s, args, env = {}) {
  const child = s.spawn("other", args, { env: { ...s.run.env, ...env } });
  const line = await child.waitLine(/msg="started"(?!.* worker=2$)/).catch(() => "");
  const { code } = await child.kill("SIGTERM");
  return [/ node=\S+/.exec(line)?.[0].trim(), `exit ${code}`];
}

// A command that runs until it is ended, while a client makes requests.
async function watched(s, args) {
  const child = s.spawn("ctl", args, { env: s.run.env });
  await eventually(async () => {
    await s.client.call("echo", { msg: "m" }, { request_id: "r1" });
    return child.exit || child.lines.length > 12;
  }, args.join(" "));
  const { code } = await child.kill("SIGINT");
  return { code, out: child.lines.filter((line) => line.startsWith("{")).join("\n") };
}

function documents(out) {
  try {
    return [JSON.parse(out)];
  } catch {
    return out.split("\n").filter((line) => /^[[{].*[\]}]$/.test(line)).map((line) => JSON.parse(line));
  }
}

const ECHO = { service: "user_service", request_type: "echo", request_id: "r", args: { msg: "m" } };
const REQUEST = ["1", "2", "api:lobby", "api", ECHO];

const OBSERVERS = {
  page,
  supervised,
  typed,
  import: importing,
  health: (s, flags) => health(s, flags, fields),

  // Options as JSON, which are added to the smallest file.
  async options(s, json) {
    const file = s.write(`check-${s.checks++}.yml`, JSON.stringify(merged(SMALLEST, JSON.parse(json))));
    return [`exit ${(await s.exec(["--check", file], { BEAMGATE_COOKIE: s.run.cookie })).code}`];
  },

  // The release's example file: checked as it is, and started on other ports.
  async example(s) {
    const file = path.join(RECORD, "example.yml");
    const cookie = ["--cookie-file", s.run.cookieFile];
    const copy = s.write("example.yml", fs.readFileSync(file, "utf8").replace(/^( +port:) \d+/gm, "$1 0"));
    const check = await s.exec(["--check", file, ...cookie]);
    return [`--check exit ${check.code}`, ...(await started(s, [copy, ...cookie, "--name", "example@127.0.0.1"]))];
  },

  // A command line, behind variables of the environment. One with --help, --version, --check or ctl ends by itself.
  async run(s, line) {
    const node = { name: "file@127.0.0.1", listen_address: "127.0.0.1" };
    const file = s.write("small.yml", JSON.stringify(merged(SMALLEST, { node })));
    const words = line.replace("@FILE@", file).replace("@PORT@", await freePort()).split(" ");
    const isVariable = (word) => /^[A-Z_]+=/.test(word);
    const env = Object.fromEntries(words.filter(isVariable).map((word) => word.split("=")));
    const args = words.filter((word) => !isVariable(word));
    if (!/--(help|version|check)|ctl /.test(line)) return started(s, args, env);
    return [`exit ${(await s.exec(args, env)).code}`];
  },

  // A function that a node has pushed.
  async pushed(s, type) {
    const { success, result, error } = (await s.client.call(type, { msg: "m" }, { service: "kept" })).push;
    return [JSON.stringify({ success, result, error })];
  },

  async route(s, line) {
    const [port, pathname, upgrade] = line.split(" ");
    const key = { "Sec-WebSocket-Version": 13, "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==" };
    const headers = upgrade ? { Connection: "Upgrade", Upgrade: "websocket", ...key } : {};
    const get = () => httpGet(s.ports[port], pathname, { headers });
    // The history shows a request only when its step of five seconds has ended.
    const isFilled = ({ status, body }) => status !== 200 || body.includes("mean_us");
    if (pathname === "/history.json") await eventually(() => get().then(isFilled), "the history has a request");
    // The routes cover only the last 20 seconds, which the probes before this one may have taken.
    if (pathname === "/routes.json") await s.joinRooms();
    const got = await get();
    const type = got.headers["content-type"]?.split(";")[0];
    const inside = type === "application/json" ? fields(JSON.parse(got.body)) : [];
    return [`status ${got.status}`, type, ...inside, ...(got.body.includes("# TYPE ") ? series(got.body) : [])];
  },

  // A request to the HTTP API: the method, a function of user_service, the body, and headers as NAME:VALUE.
  async http(s, line) {
    const [method, type, body, ...more] = line.split(" ");
    const own = Object.fromEntries(more.map((header) => header.split(":")));
    const headers = { "Content-Type": "application/json", "X-Request-Id": "r1", ...own };
    const got = await httpGet(s.ports.clients, `/http/user_service/${type}?user_id=ann`, { method, headers, body });
    const names = ["content-encoding", "x-request-id", "retry-after", "idempotent-replayed", "allow"];
    const mediaType = got.headers["content-type"]?.split(";")[0];
    const isJson = mediaType === "application/json" && got.body;
    const inside = isJson ? leaves(JSON.parse(got.body)) : [JSON.stringify(got.body)];
    return [`status ${got.status}`, mediaType, ...names.map((name) => `${name}: ${got.headers[name]}`), ...inside];
  },

  // A call of the official MCP client: the revision, the client's method, and its argument.
  async mcp(s, line) {
    const [revision, method, argument] = line.split(" ");
    const options = revision > "2026" ? { versionNegotiation: { mode: { pin: revision } } } : {};
    const client = new Client({ name: "probe", version: "1" }, options);
    const url = new URL(`http://127.0.0.1:${s.ports.clients}/mcp?user_id=ann`);
    const body = '{"jsonrpc":"2.0","id":1,"method":"tools/list"}';
    const list = { method: "POST", headers: { "content-type": "application/json" }, body };
    if (method === "listTools") await eventually(async () => (await fetch(url, list)).status !== 503, "the tools");
    await client.connect(new StreamableHTTPClientTransport(url));
    const result = await client[method](JSON.parse(argument)).catch(({ code }) => ({ code }));
    await client.close();
    return leaves(result).filter((leaf) => !/\.(version|request_id) = /.test(leaf));
  },

  // Another probe, on a gateway with workers. The first of them replaces the gateway.
  async workers(s, probe) {
    if (!s.withWorkers) await s.reboot({ withWorkers: true });
    return s.observe(probe);
  },

  // Another probe, on a member of a fleet. The first of them replaces the gateway.
  async fleet(s, probe) {
    if (!s.inFleet) await s.reboot({ inFleet: true });
    return s.observe(probe);
  },

  async ctl(s, line) {
    const args = ["ctl", "--socket", s.fill("@DIR@/ctl.sock"), ...line.split(" ")];
    s.gateway.stopping ||= args.includes("drain");
    if (/breakers|pools/.test(line)) await s.client.call("slow_timeout", { ms: 5000 }); // until the next answer
    const calls = args.includes("top") && setInterval(() => s.busy.send(REQUEST), 100);
    const { code, out } = await (args.includes("trace") ? watched(s, args) : s.exec(args));
    clearInterval(calls);
    return [`exit ${code}`, ...documents(out).flatMap((document) => fields(document))];
  },

  // A counter at 0 is shown only to Prometheus, and not all are. So this looks for the name in the program.
  metric(s, name) {
    s.program ??= fs.readFileSync(s.binary);
    return s.program.includes(`${name}\0`) ? ["in the program"] : [];
  },

  // The exported functions of a module that answer a call, whatever they think of nil as arguments.
  async rpc(s, module) {
    const names = await s.svc.run(`gw = :"${s.gateway.node}"; m = :"${module}"
      info = :rpc.call(gw, m, :module_info, [])
      for {f, n} <- (if is_list(info), do: info[:exports], else: []), f not in [:module_info, :__info__],
        not match?({:badrpc, {:EXIT, {:undef, _}}}, :rpc.call(gw, m, f, List.duplicate(nil, n), 300)),
        into: "", do: "#{f}/#{n} "`);
    return JSON.parse(names).split(" ");
  },
};

module.exports = { SERVICE, Subject, merged };
