// What every end-to-end test leans on: a private epmd, BEAM nodes that can be told what to run, the gateway
// itself, and bounded waits. Everything lives in one folder per run and ends by pid with the run; nothing that
// the run did not start is touched. A run fails when the gateway ends unexpectedly or a sanitizer reports.
"use strict";
const { spawn, execFile, execFileSync } = require("node:child_process");
const dgram = require("node:dgram");
const fs = require("node:fs");
const http = require("node:http");
const net = require("node:net");
const os = require("node:os");
const path = require("node:path");
const { ALL_WATCHERS, isWatched, tracingVariables, withAllWatchers } = require("./support/watchers");

const ROOT = path.resolve(__dirname, "..", "..");
const BEAM_CODE = path.join(ROOT, "build", "erl");
const BINARY = path.resolve(ROOT, process.env.BEAMGATE || "build/gcc/beamgate");
// A sanitizer or valgrind build on a small machine needs more patience; every wait goes through patience().
const SLOW = Number(process.env.E2E_SLOW || 1);
const patience = (ms) => ms * SLOW;
// For what must happen sooner or later: who waits for an event loses nothing by waiting longer on a busy machine.
const atLast = (ms) => Math.max(patience(ms), 60000);

// With E2E_WORKERS=3 every gateway has so many workers, unless its configuration says otherwise.
const WORKERS = Number(process.env.E2E_WORKERS || 0);

// Whether the program was built with SYSTEM=posix. A case that needs more, such as workers, has `skip: LINUX_ONLY`.
const POSIX = path.dirname(BINARY).endsWith("-posix");
const LINUX_ONLY = POSIX && "the portable forms lack this: run it without SYSTEM=posix";

// Whether the program has sanitizers. Their allocator keeps what was freed, so no bound on memory holds then.
const SANITIZED = path.dirname(BINARY).endsWith("-san");

// Upper bounds on time are checked only with TIMED=1, which says that the test has the machine to itself.
const TIMED = Boolean(process.env.TIMED);

// For what must happen within ms, if the test has the machine to itself, and otherwise sooner or later.
const soon = (ms) => (TIMED ? patience(ms) : atLast(ms));

// Tests compile much Elixir and run it briefly, and the optimiser takes two fifths of that time. Whatever measures,
// such as a benchmark, keeps the VM's defaults.
const IS_UNTIMED_TEST = !TIMED && require.main?.filename.endsWith(".test.js");
const THRIFTY_VM = { ERL_COMPILER_OPTIONS: "no_ssa_opt", ERL_FLAGS: "+sbwt none +sbwtdcpu none +sbwtdio none" };

// A service that a test compiles without Mix then calls the runtime in build/erl, as a project's calls the package's.
process.env.SHARE_BEAMGATE_RUNTIME = "1";

const askVersion = (binary) => execFileSync(binary, ["--version"], { encoding: "utf8" });
let ownVersion;
const versionOf = (binary) => (binary === BINARY ? (ownVersion ??= askVersion(binary)) : askVersion(binary));

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

// Rejects with what (a text or a function that makes one) when the promise takes longer than ms.
function within(ms, promise, what) {
  let timer;
  const late = new Promise((_, reject) => {
    const text = () => `not within ${ms} ms: ${typeof what === "function" ? what() : what}`;
    timer = setTimeout(() => reject(new Error(text())), ms);
  });
  return Promise.race([promise, late]).finally(() => clearTimeout(timer));
}

// Polls until fn() gives something true; the last error tells why it never did. A long wait polls less often, since
// many probes start a program.
async function eventually(fn, what, ms = 10000) {
  const began = Date.now(), end = began + atLast(ms);
  let last;
  for (;;) {
    try {
      const value = await fn();
      if (value) return value;
      last = undefined;
    } catch (e) {
      last = e;
    }
    if (Date.now() > end) throw new Error(`never happened: ${what}${last ? ` (${last.message})` : ""}`);
    await sleep(Math.min(25 + (Date.now() - began) / 20, 200));
  }
}

// As eventually(), for a promise of promptness: with TIMED it fails after 15 s.
async function promptly(fn, what) {
  const began = Date.now();
  await eventually(fn, what);
  if (TIMED && Date.now() - began > patience(15000)) throw new Error(`only after ${Date.now() - began} ms: ${what}`);
}

// The ports that tests choose lie outside the range from which the kernel serves connections and listeners on port 0, so
// nobody gets one by chance before the test uses it. Browsers refuse 10080, and the benchmarks begin at 12000.
const PORTS = 1900;
const [KERNEL_FIRST, KERNEL_LAST] = fs.readFileSync("/proc/sys/net/ipv4/ip_local_port_range", "utf8").match(/\d+/g);
const FIRST_PORT = KERNEL_FIRST < 10100 + PORTS && KERNEL_LAST < 65536 - PORTS ? 65536 - PORTS : 10100;

// Claims a TCP port among all tests on this machine by binding the UDP port of the same number until this process ends.
// free_port() of tests/support/erl_rig.h does the same.
const claimPort = (port) =>
  new Promise((resolve) => {
    const claim = dgram.createSocket("udp4").once("error", () => claim.close(() => resolve(false)));
    claim.unref().bind(port, "127.0.0.1", () => resolve(true));
  });

const canListen = (port) =>
  new Promise((resolve) => {
    const server = net.createServer().once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });

// A TCP port that is free, and that no other call gets while this process lives, here or in another test run.
async function freePort() {
  const start = Math.floor(Math.random() * PORTS);
  for (let i = 0; i < PORTS; i++) {
    const port = FIRST_PORT + ((start + i) % PORTS);
    if ((await claimPort(port)) && (await canListen(port))) return port;
  }
  throw new Error(`all ports from ${FIRST_PORT} to ${FIRST_PORT + PORTS - 1} are taken`);
}

// One child process with its output kept, line by line.
class Child {
  constructor(name, command, args, options) {
    this.name = name;
    this.lines = [];
    this.exit = null;
    this.waiting = new Set();
    this.process = spawn(command, args, { stdio: ["pipe", "pipe", "pipe"], ...options });
    this.process.stdin.on("error", () => {});
    for (const stream of [this.process.stdout, this.process.stderr]) this.collect(stream);
    this.exited = new Promise((resolve) => {
      this.process.once("error", (e) => this.ended(resolve, { error: e }));
      this.process.once("close", (code, signal) => this.ended(resolve, { code, signal }));
    });
  }

  collect(stream) {
    let rest = "";
    stream.setEncoding("utf8");
    stream.on("data", (text) => {
      const parts = (rest + text).split("\n");
      rest = parts.pop();
      for (const line of parts) this.line(line);
    });
    stream.on("end", () => rest && this.line(rest));
  }

  line(line) {
    this.lines.push(line);
    for (const check of [...this.waiting]) check();
  }

  ended(resolve, how) {
    this.exit ??= how;
    for (const check of [...this.waiting]) check();
    resolve(this.exit);
  }

  log(last = 60) {
    return this.lines.slice(-last).map((l) => `  ${this.name}| ${l}`).join("\n");
  }

  // The first line from index from on that matches.
  waitLine(pattern, ms = 15000, from = 0) {
    const found = () => {
      while (from < this.lines.length && !pattern.test(this.lines[from])) from++;
      return this.lines[from];
    };
    const promise = new Promise((resolve, reject) => {
      const check = () => {
        const line = found();
        if (line !== undefined) {
          this.waiting.delete(check);
          resolve(line);
        } else if (this.exit) {
          this.waiting.delete(check);
          reject(new Error(`${this.name} ended (${JSON.stringify(this.exit)}) before ${pattern}\n${this.log()}`));
        }
      };
      this.waiting.add(check);
      check();
    });
    return within(atLast(ms), promise, () => `${pattern} in the output of ${this.name}\n${this.log()}`);
  }

  // Resolves when each of its threads stands still, which takes a busy machine some milliseconds; thaw() goes on.
  async freeze() {
    const tasks = `/proc/${this.process.pid}/task`;
    const isStopped = (task) => /^State:\s+T/m.test(fs.readFileSync(`${tasks}/${task}/status`, "utf8"));
    this.process.kill("SIGSTOP");
    await eventually(() => fs.readdirSync(tasks).every(isStopped), `${this.name} stands still`);
  }

  thaw() {
    this.process.kill("SIGCONT");
  }

  async kill(signal = "SIGKILL", ms = 15000) {
    if (!this.exit) this.process.kill(signal);
    return within(atLast(ms), this.exited, () => `end of ${this.name} after ${signal}\n${this.log()}`);
  }
}

// A BEAM node running TestNode (or another main): run() evaluates Elixir there and gives what inspect() prints.
class BeamNode extends Child {
  constructor(name, command, args, options) {
    super(name, command, args, options);
    this.answers = new Map();
    this.count = 0;
  }

  line(line) {
    const m = /=> (\d+) (ok|error) (\S*)$/.exec(line);
    const answer = m && this.answers.get(m[1]);
    if (!answer) return super.line(line);
    this.answers.delete(m[1]);
    const value = Buffer.from(m[3], "base64").toString();
    if (m[2] === "ok") answer.resolve(value);
    else answer.reject(new Error(`${this.name}: ${value}`));
  }

  // Nobody answers any more.
  ended(resolve, how) {
    super.ended(resolve, how);
    for (const { reject } of this.answers.values()) reject(new Error(`${this.name} has ended`));
    this.answers.clear();
  }

  run(code, ms = 10000) {
    if (this.exit) return Promise.reject(new Error(`${this.name} has ended`));
    const id = String(++this.count);
    const promise = new Promise((resolve, reject) => this.answers.set(id, { resolve, reject }));
    this.process.stdin.write(`${id} ${Buffer.from(code).toString("base64")}\n`);
    return within(atLast(ms), promise, () => `answer of ${this.name} to ${code}\n${this.log(10)}`);
  }
}

class Gateway extends Child {
  get url() {
    return `ws://127.0.0.1:${this.port}/socket`;
  }

  get(pathname, options = {}) {
    return httpGet(this.port, pathname, options);
  }

  // A reload is over when every worker has logged it.
  async waitLine(pattern, ms, from = 0) {
    const line = await super.waitLine(pattern, ms, from);
    for (let n = 1; n <= WORKERS && line.includes("configuration reloaded"); n++)
      await super.waitLine(new RegExp(`configuration reloaded.* worker=${n}$`), ms, from);
    return line;
  }

  // Resolves once /ready says 200, and the log up to that has been read.
  async ready(ms = 20000) {
    const check = async () => {
      if (this.exit) return true;
      return (await this.get("/ready")).status === 200;
    };
    await eventually(check, `${this.name} ready\n${this.log()}`, ms).catch((e) => {
      throw new Error(`${e.message}\n${this.log()}`);
    });
    if (this.exit) throw new Error(`${this.name} ended: ${JSON.stringify(this.exit)}\n${this.log()}`);
    await this.waitLine(/msg"?[=:]"?ready"?[ ,]/);
    return this;
  }

  // What the gateway logs about itself on SIGUSR1: {connections: 3, ..., requests_total: 17}; what is not there is 0.
  // A test whose own file has workers sets `workers` here too, so that each is awaited.
  async state() {
    const from = this.lines.length;
    for (const pid of WORKERS || this.workers > 1 ? this.pids().slice(1) : [this.process.pid]) {
      const own = this.lines.length;
      process.kill(pid, "SIGUSR1");
      await this.waitLine(/state"?[ ,]"?msg"?[=:]"end"/, 5000, own);
    }
    const byWorker = new Map();
    for (const line of this.lines.slice(from)) {
      const worker = / worker=(\d+)$/.exec(line)?.[1];
      const own = byWorker.get(worker) ?? byWorker.set(worker, new Map()).get(worker);
      const metric = /name=(\w+) value=(\d+)/.exec(line);
      if (metric) own.set(metric[1], Number(metric[2]));
      else if (line.includes("uptime_s=")) for (const m of line.matchAll(/(\w+)=(\d+)/g)) own.set(m[1], Number(m[2]));
    }
    const values = new Map();
    for (const [name, value] of [...byWorker.values()].flatMap((own) => [...own])) {
      const isCopy = /^(configs|functions|services_missing|rate_limit_values|uptime_s)$/.test(name);
      values.set(name, isCopy ? Math.max(values.get(name) || 0, value) : (values.get(name) || 0) + value);
    }
    return values;
  }

  async metric(name) {
    return (await this.state()).get(name) || 0;
  }

  rss() {
    const kb = (pid) => Number(/VmRSS:\s+(\d+) kB/.exec(fs.readFileSync(`/proc/${pid}/status`, "utf8"))[1]);
    return this.pids().reduce((sum, pid) => sum + kb(pid), 0);
  }

  // The process, and the workers that it has started last.
  pids() {
    const started = this.lines.map((line) => /msg="worker started" worker=(\d+) pid=(\d+)/.exec(line))
      .filter((m) => m && !(WORKERS && m[1] > WORKERS)); // The spare of an upgrade has ended.
    return [this.process.pid, ...new Map(started.map((m) => [m[1], Number(m[2])])).values()];
  }

  // Ends it as an operator would and holds it to a clean end: exit code 0 and no sanitizer report.
  async stop(ms = 20000) {
    this.stopping = true;
    const exit = await this.kill("SIGTERM", ms);
    const report = this.sanitizerReport();
    if (report) throw new Error(`${this.name}: sanitizer report\n${report}`);
    if (exit.code !== 0) throw new Error(`${this.name} ended with ${JSON.stringify(exit)}\n${this.log()}`);
  }

  sanitizerReport() {
    const dir = path.dirname(this.sanitizerLog);
    const base = path.basename(this.sanitizerLog);
    const files = fs.readdirSync(dir).filter((f) => f.startsWith(base));
    const text = files.map((f) => fs.readFileSync(path.join(dir, f), "utf8")).join("\n");
    const runtime = this.lines.filter((l) => /runtime error:|ERROR: (Address|Leak)Sanitizer/.test(l)).join("\n");
    return (text + runtime).trim();
  }
}

// What a page shows to be typed: its indented lines from the one that begins so to the next empty one.
function linesOf(page, start) {
  const text = fs.readFileSync(path.join(ROOT, page), "utf8"), at = text.indexOf(`\n    ${start}`);
  if (at < 0) throw new Error(`${page} has no line ${start}`);
  return text.slice(at + 1).split("\n\n")[0].replace(/^ {4}/gm, "");
}

function httpGet(port, pathname, { method = "GET", headers = {}, body, ms = 5000 } = {}) {
  const promise = new Promise((resolve, reject) => {
    const options = { host: "127.0.0.1", port, path: pathname, method, headers, agent: false };
    const request = http.request(options, (response) => {
      const chunks = [];
      response.on("data", (c) => chunks.push(c));
      response.on("end", () =>
        resolve({
          status: response.statusCode,
          headers: response.headers,
          body: Buffer.concat(chunks).toString(),
        }),
      );
    });
    request.on("upgrade", (response, socket) => {
      socket.destroy();
      resolve({ status: response.statusCode, headers: response.headers, body: "" });
    });
    request.on("error", reject);
    request.end(body);
  });
  return within(atLast(ms), promise, `${method} ${pathname}`);
}

// The socket that the gateway's file names, or else its log.
async function controlSocket(gateway) {
  const named = gateway.file && /^control:[\s{]+socket: *"?([^\s",}]+)/m.exec(fs.readFileSync(gateway.file, "utf8"));
  return named?.[1] ?? / path="?([^\s"]+)/.exec(await gateway.waitLine(/using the default control socket/))[1];
}

// Runs `beamgate ctl` against a gateway, or against the control socket at a path. Resolves with {code, out, err}, and
// with --json also with the parsed output as json.
async function ctl(target, ...args) {
  const socket = typeof target === "string" ? target : await controlSocket(target);
  const options = { env: { ...process.env, COLUMNS: "" }, timeout: atLast(20000), maxBuffer: 1 << 26 };
  const result = await new Promise((resolve) =>
    execFile(BINARY, ["ctl", "-s", socket, ...args], options, (error, out, err) =>
      resolve({ code: error ? (error.code ?? error.signal) : 0, out, err })));
  return { ...result, json: args.includes("--json") && result.out ? JSON.parse(result.out) : undefined };
}

// The running parts of one test file.
class Run {
  constructor(dir) {
    this.dir = dir;
    this.children = [];
    this.cookie = `cookie${process.pid}${Math.floor(Math.random() * 1e9)}`;
  }

  // borrows: whether its FunConfigs name nodes that offer nothing themselves, which by default get no calls.
  // optimises: whether its nodes compile as a user's do, and not as cheaply as they can.
  static async start({ borrows = false, optimises = !IS_UNTIMED_TEST } = {}) {
    const run = new Run(fs.mkdtempSync(path.join(os.tmpdir(), "beamgate-e2e-")));
    run.borrows = borrows;
    run.epmdPort = await freePort();
    run.env = { ...process.env, ERL_EPMD_PORT: String(run.epmdPort), ERL_EPMD_ADDRESS: "", HOME: run.dir };
    delete run.env.KUBERNETES_SERVICE_HOST; // It changes a default, and CI may run in a pod.
    run.env.XDG_RUNTIME_DIR = run.dir; // for the default control socket
    run.env.XDG_CACHE_HOME = path.join(run.dir, "cache"); // for the programs that Mix builds
    delete run.env.ERL_EPMD_ADDRESS;
    for (const name of Object.keys(run.env)) if (/^(ERL_|ELIXIR_ERL_)(?!EPMD)/.test(name)) delete run.env[name];
    // A compiler that a test starts without the run's variables gets these too.
    for (const env of [run.env, process.env])
      for (const [name, value] of Object.entries(THRIFTY_VM)) {
        if (optimises) delete env[name];
        else env[name] = value;
      }
    run.cookieFile = path.join(run.dir, ".erlang.cookie");
    fs.writeFileSync(run.cookieFile, run.cookie, { mode: 0o400 });
    await run.startEpmd();
    return run;
  }

  add(child) {
    this.children.push(child);
    return child;
  }

  async startEpmd() {
    this.epmd = this.add(new Child("epmd", "epmd", ["-port", String(this.epmdPort)], { env: this.env }));
    await eventually(() => this.epmdNames() !== null, "epmd answers");
    return this.epmd;
  }

  // The names that epmd knows, or null when it does not answer.
  epmdNames() {
    try {
      const options = { env: this.env, encoding: "utf8", stdio: ["ignore", "pipe", "ignore"], timeout: 5000 };
      return [...execFileSync("epmd", ["-names"], options).matchAll(/^name (\S+) at port (\d+)$/gm)].map((m) => m[1]);
    } catch {
      return null;
    }
  }

  // A node NAME@127.0.0.1. main: the Elixir expression it runs; flags: more emulator flags; ms: its time to start.
  async beam(name, { main = "TestNode.main()", flags = "", ready = /=> ready/, elixir = "elixir", ms = 30000 } = {}) {
    // Schedulers that spin while they wait double the time that a node needs to start on a busy machine.
    const erl = `-start_epmd false +sbwt none +sbwtdcpu none +sbwtdio none ${flags}`;
    const args = ["--name", `${name}@127.0.0.1`, "-pa", BEAM_CODE, "--erl", erl, "-e", main];
    const node = this.add(new BeamNode(name, elixir, args, { env: this.env, cwd: this.dir }));
    node.node = `${name}@127.0.0.1`;
    await node.waitLine(ready, ms);
    return node;
  }

  // Starts the gateway with the configuration text; @PORT@, @NAME@ and @COOKIE_FILE@ are filled in. via: a command that
  // becomes the program which it is given.
  async gateway(config, { name = "beamgate", wait = true, args = [], env = {}, via = [], binary = BINARY } = {}) {
    const port = await freePort();
    const file = path.join(this.dir, `${name}-${port}.yml`);
    let text = config
      .replaceAll("@PORT@", String(port))
      .replaceAll("@NAME@", `${name}@127.0.0.1`)
      .replaceAll("@COOKIE_FILE@", this.cookieFile)
      .replaceAll("@ROOT@", ROOT);
    if (!text.endsWith("\n")) text += "\n"; // Tests append lines to the file.
    if (this.borrows) text = withRequests(text, "borrow_configs: true");
    const watched = isWatched(text, { env: { ...this.env, ...env }, via });
    if (watched && ALL_WATCHERS) text = withAllWatchers(text);
    fs.writeFileSync(file, WORKERS && !/^workers:/m.test(text) ? `${text}\nworkers: ${WORKERS}\n` : text);
    const sanitizerLog = path.join(this.dir, `sanitizer-${name}-${port}`);
    const options = {
      env: {
        ...this.env,
        ASAN_OPTIONS: `log_path=${sanitizerLog}:detect_leaks=1:abort_on_error=0:verify_asan_link_order=0`,
        UBSAN_OPTIONS: `log_path=${sanitizerLog}:print_stacktrace=1`,
        ...(watched && (await tracingVariables())),
        ...env,
      },
      cwd: this.dir,
    };
    const [program, ...rest] = [...via, binary, ...args, file];
    const gateway = this.add(new Gateway(name, program, rest, options));
    Object.assign(gateway, { port, file, node: `${name}@127.0.0.1`, sanitizerLog });
    if (wait) await gateway.ready();
    if (wait && watched && ALL_WATCHERS) await this.followTrace(gateway);
    return gateway;
  }

  // Runs `ctl trace` until the gateway ends. Its rows are not kept.
  async followTrace(gateway) {
    const args = ["ctl", "-s", await controlSocket(gateway), "trace"];
    this.add(new Child("trace", BINARY, args, { env: this.env })).line = () => {};
  }

  // Ends everything, gateways first and properly.
  async stop() {
    const errors = [];
    for (const child of this.children.filter((c) => c instanceof Gateway)) {
      const report = child.sanitizerReport();
      if (child.exit && !child.stopping) errors.push(`${child.name} ended by itself: ${JSON.stringify(child.exit)}\n${child.log()}`);
      if (child.exit && report) errors.push(`${child.name}: sanitizer report\n${report}`);
      if (!child.exit) await child.stop().catch((e) => errors.push(e.message));
    }
    for (const child of this.children) await child.kill("SIGKILL").catch((e) => errors.push(e.message));
    // A parent replaces a worker that crashes, so only the log shows it. A test that wants a crash sets mayCrash.
    for (const child of this.children.filter((c) => !c.mayCrash)) {
      const crashes = child.lines.filter((line) => /\bpart(=|":")crash\b|\.[ch]:\d+:\d+: runtime error:/.test(line));
      if (crashes.length) errors.push(`${child.name} has crashed:\n${crashes.join("\n")}`);
    }
    if (!process.env.E2E_KEEP) fs.rmSync(this.dir, { recursive: true, force: true });
    else console.error(`kept: ${this.dir}`);
    if (errors.length) throw new Error(errors.join("\n"));
  }
}

const config = (name = "beamgate-test.yml") => fs.readFileSync(path.join(__dirname, "support", name), "utf8");

// Returns the configuration with more settings under `requests`, which commas separate.
function withRequests(text, settings) {
  if (!/^requests:/m.test(text)) return `${text}\nrequests: {${settings}}\n`;
  return text.replace(/^requests: \{/m, `$&${settings}, `).replace(/^requests:$/m, `$&\n  ${settings.replaceAll(", ", "\n  ")}`);
}

// Returns the configuration with the errors of PhoenixGenApi, for tests that compare with that library's frames.
const untypedErrors = (text) => withRequests(text, "typed_errors: false");

// Returns the configuration with those options of `--import` that choose PhoenixGenApi's errors, arguments and nodes.
const asLibrary = (text) =>
  withRequests(untypedErrors(text), "spec_arguments: false, borrow_configs: true, sort_nodes: false");

module.exports = { BINARY, BeamNode, Child, LINUX_ONLY, POSIX, ROOT, Run, SANITIZED, TIMED, WORKERS, asLibrary, atLast, config, ctl, eventually, freePort, httpGet, linesOf, patience, promptly, sleep, soon, untypedErrors, versionOf, withRequests, within };
