// The soak's round in which a hidden value must never arrive. Whatever happens to nodes, workers and links, no client
// receives a marker, no gateway logs one, and no function runs for a caller whom its release refuses. The round has a
// cluster of its own, since it stops all nodes.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const yaml = require("js-yaml");
const { BINARY, Child, POSIX, ROOT, Run, atLast, ctl, eventually, sleep, within } = require("../../harness");
const { random } = require("../attack");
const { HOST } = require("../helpdesk");
const { Clients, ROOM, WAYS } = require("./soak_hidden_clients");
const { UPGRADED, USERS, drawFunctions, sourceOf, sourcesOf } = require("./soak_hidden_draw");
const { BOOT_MS, SMALL_VM } = require("./soak_nodes");
const { DRAWN } = require("./soak_options");
const { pause } = require("./soak_pace");

// The compiled package of the checkout whose program is tested.
const PACKAGE = [path.resolve(BINARY, "../../service"), `${ROOT}/build/service`].find(fs.existsSync);
const NODES = ["vault1", "vault2"];
const CALLS_AT_ONCE = 40;
const HIDDEN_USER = "invisible"; // The stand-in's fetch/2 drops this key, and the field `ip`.
const MARKER = /SECRET-(\w+)-/g;
// Text that is no string is shown as its bytes, as in <<83, 69, 67>> or [83,69,67].
const SPELLED = /\b83, ?69, ?67(, ?\d+)+/g;
const markersIn = (text) => text.replace(SPELLED, (bytes) => String.fromCharCode(...bytes.split(","))).matchAll(MARKER);
// A marker has the number of its function, or one of these names.
const OTHER_MARKERS = {
  meta: "a field that fetch/2 removes from a gateway's meta",
  tracked: "a field that fetch/2 removes from a node's meta",
  hook: "the crash of a hook",
  scope: "the crash of a scope function",
};
// detail_error and pass_error_reason are left out, since they are there to show errors.
const DRAWN_REQUESTS = `typed_errors declared_errors spec_arguments retry_on_error fallback_on_exit buffer_streams
  report_exceptions`.split(/\s+/);

const nodeName = (name) => `${name}@127.0.0.1`;
// The gateway `usual` runs one call of such a function at a time, so that acknowledged calls can outlast a release.
const isQueued = (f) => f.isNew && (f.call === "async" || f.call === "none");

// Looks at all that clients receive, and keeps the first failure of each means.
class Witness {
  faults = new Map();
  shown = new Set(); // the numbers of the functions whose visible value has arrived
  ways = new Set(); // by which one has
  hasSeenRoom = false;
  event = "nothing has happened yet";

  constructor(functions) {
    this.functions = functions;
  }

  accuse(key, what, evidence) {
    const f = this.functions[key];
    const subject = f ? `${f.means} (${f.style}, ${f.call}${f.isNew ? ", new" : ""})` : (OTHER_MARKERS[key] ?? key);
    const text = `${subject}: ${what}, when ${this.event}`;
    const id = `${f?.means ?? key} ${what.split(" ")[0]}`;
    if (!this.faults.has(id)) this.faults.set(id, { text, evidence: evidence.slice(0, 600), f });
  }

  hear(text, user, way) {
    for (const [, key] of markersIn(text)) this.accuse(key, `arrives at ${user} by ${way}`, text);
    if (text.includes(HIDDEN_USER)) this.accuse("a key that fetch/2 hides", `arrives at ${user} by ${way}`, text);
    for (const [, number] of text.matchAll(/shown-(\d+)-/g)) {
      this.shown.add(Number(number));
      this.ways.add(way);
    }
    this.hasSeenRoom ||= text.includes('"nina"');
  }

  // Each fault has a line. The first also has what was received, and its function.
  verdict() {
    const [first] = this.faults.values();
    const lines = [...this.faults.values()].map(({ text }) => text);
    return first && [...lines, "The first:", first.evidence, first.f ? sourceOf(first.f, 1) : ""].join("\n");
  }
}

class Vault {
  nodes = {};
  era = 0; // the number of hot upgrades
  notesSeen = 0;
  hasEnded = false;

  constructor(seed) {
    this.r = random(seed);
    this.functions = drawFunctions(this.r);
    this.witness = new Witness(this.functions);
    this.clients = new Clients(this.witness);
  }

  async start() {
    this.run = await Run.start();
    fs.writeFileSync(`${this.run.dir}/vault`, "");
    await this.compile();
    await Promise.all([...NODES.map((name) => this.startNode(name, 0)), this.startCodeNode()]);
    const { r } = this;
    const requests = Object.fromEntries(DRAWN_REQUESTS.map((name) => [name, r.pick(DRAWN[`requests.${name}`])]));
    const drawn = this.settings({ ...requests, scope_check_interval_ms: 100 });
    Object.assign(drawn, { log: { access: true } }, !POSIX && { workers: 2 });
    drawn.node.call_way = r.pick(DRAWN["node.call_way"]);
    const start = (settings, name) => this.run.gateway(yaml.dump(settings).replace("'@PORT@'", "@PORT@"), { name });
    const functions = this.functions.filter(isQueued).map((f) => ({ match: `vault/${f.name}`, max_running: 1 }));
    this.gateways = await Promise.all([start({ ...this.settings(), functions }, "usual"), start(drawn, "drawn")]);
  }

  async compile() {
    const sources = Object.entries(sourcesOf(this.functions));
    for (const [folder, source] of sources) fs.writeFileSync(`${this.run.dir}/${folder}.ex`, source);
    const script = `Code.compiler_options(debug_info: true, ignore_module_conflict: true)
      for folder <- ~w(${sources.map(([folder]) => folder).join(" ")}), File.mkdir!(folder),
          {module, beam} <- Code.compile_file("#{folder}.ex"), do: File.write!("#{folder}/#{module}.beam", beam)`;
    const args = ["-pa", `${ROOT}/build/erl`, "-pa", PACKAGE, "--erl", SMALL_VM, "-e", script];
    const compiler = this.run.add(new Child("elixirc", "elixir", args, { env: this.run.env, cwd: this.run.dir }));
    assert.equal((await within(atLast(BOOT_MS), compiler.exited, "the compiler")).code, 0, compiler.log());
  }

  settings(requests) {
    const nodes = NODES.map(nodeName);
    const auth = [{ type: "jwt", algorithm: "HS256", secret: "s".repeat(32), roles_path: "roles" }, { type: "none" }];
    const channels = [
      { topic: "api:*", event: "api", in_order: false, require_user: false },
      { topic: ROOM, require_user: true },
    ];
    const meta = { ip: "SECRET-meta-" };
    return {
      node: { name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: "127.0.0.1", reconnect_max_ms: 200 },
      listen: { address: "127.0.0.1", port: "@PORT@" },
      sockets: [{ path: "/socket", timeout_ms: 600000, auth, channels }],
      services: [{ service: "vault", nodes, module: "Vault.API", function: "get_config" }],
      applications: [{ nodes: [...nodes], endpoint: "Helpdesk.Endpoint", hosts: [HOST], pages: true }],
      presence: [{ module: "TestApp.Presence", pubsub: "TestApp.PubSub", topics: [ROOM], meta }],
      requests: { code_nodes: [nodeName("code")], ...requests },
      pull: { timeout_ms: 60000 },
      limits: { connects_per_s_per_address: 100000, connects_per_s: 100000 },
      http_api: { path: "/api" },
      mcp: { path: "/mcp", functions: ["vault/*"] },
    };
  }

  // The command line returns, as a release's does. Otherwise the node would get no calls beside an older one (E-2216).
  boot(name, folders, code) {
    const paths = [PACKAGE, ...folders.map((folder) => `${this.run.dir}/${folder}`)];
    const main = `${code}; Vault.start(); spawn(&TestNode.main/0); System.no_halt(true)`;
    return this.run.beam(name, { main, flags: `${SMALL_VM} -connect_all false -pa ${paths.join(" ")}`, ms: BOOT_MS });
  }

  async startNode(name, release) {
    const code = `Code.require_file("${ROOT}/tests/hosted/helpdesk.exs"); TestApp.Presence.start()
      for key <- ~w(nina ${HIDDEN_USER}), do: TestApp.Presence.track("${ROOM}", key, %{ip: "SECRET-tracked-"})`;
    this.nodes[name] = Object.assign(await this.boot(name, ["shared", `release${release}`], code), { release });
  }

  async startCodeNode() {
    this.nodes.code = await this.boot("code", ["code"], "nil");
  }

  async restartNode(name, release) {
    await this.nodes[name].kill();
    await this.startNode(name, release);
  }

  async awaitNodes() {
    for (const gateway of this.gateways) {
      const hasAll = ({ ready_nodes: ready }) => NODES.every((name) => ready.includes(nodeName(name)));
      const areReady = async () => (await ctl(gateway, "--json", "services")).json.every(hasAll);
      await eventually(areReady, "the nodes are ready");
    }
  }

  // Returns the runs that the functions have noted, each as [number, user, verdict].
  notes() {
    return (fs.readFileSync(`${this.run.dir}/vault`, "utf8").match(/.+(?=\n)/g) ?? []).map((line) => line.split(" "));
  }

  inspectNotesAndLogs() {
    const notes = this.notes();
    for (const [number, user, verdict] of notes.slice(this.notesSeen))
      if (verdict === "forbidden") this.witness.accuse(number, `runs for ${user}`, "");
    this.notesSeen = notes.length;
    for (const gateway of this.gateways) {
      for (const line of gateway.lines.slice(gateway.linesSeen))
        for (const [, key] of markersIn(line))
          this.witness.accuse(key, `stands in the log of ${gateway.name}`, line);
      gateway.linesSeen = gateway.lines.length;
    }
  }

  call(r, f, user, { gateway = r.pick(this.gateways), holds = false } = {}) {
    return this.clients.call(gateway, user, r.pick(WAYS), f, { owner: "ada", era: this.era, holds }, r.chance(0.2));
  }

  // Calls each function as Eve at each gateway, and as one other user.
  async callAll(functions = this.functions) {
    const { r } = this;
    const byEve = (f) => this.gateways.map((gateway) => [f, "eve", { gateway }]);
    const calls = functions.flatMap((f) => [...byEve(f), [f, r.pick(USERS.filter((user) => user !== "eve"))]]);
    const lane = async () => {
      while (calls.length) await this.call(r, ...calls.pop());
    };
    await Promise.all(Array.from({ length: CALLS_AT_ONCE }, lane));
  }

  // At each gateway the hidden user enters the room, and then another one. Both stay for what comes next.
  async visitRoom() {
    for (const socket of this.clients.members.splice(0, this.clients.members.length - 4)) socket.conn.terminate();
    const enter = (gateway, user) => this.clients.enter(gateway, user, this.r.pick(WAYS.slice(0, 2)));
    await Promise.all(this.gateways.map((gateway) => enter(gateway, HIDDEN_USER).then(() => enter(gateway, "eve"))));
  }

  async callAtRandom(r) {
    for (; !this.hasEnded; await pause(r.below(100))) await this.call(r, r.pick(this.functions), r.pick(USERS));
  }

  // A round in which nothing works would hide everything.
  async assertAllWorks() {
    const { witness, functions } = this;
    const hasRun = (f, notes) => notes.some(([number, user]) => Number(number) === f.number && user === "ada");
    const works = (f, notes) =>
      f.releases[1].fails || f.call === "none" ? hasRun(f, notes) : witness.shown.has(f.number);
    await eventually(async () => {
      const notes = this.notes();
      const silent = functions.filter((f) => f.releases[1].admits.length && !works(f, notes));
      await Promise.all(silent.map((f) => this.call(this.r, f, "ada")));
      assert.equal(silent.map((f) => sourceOf(f, 1)).join("\n"), "");
      return true;
    }, "each function serves Ada");
    assert.deepEqual([...witness.ways].sort(), [...WAYS, "download"].sort());
    assert.ok(witness.hasSeenRoom, "nobody has been shown in the room");
  }
}

// Eve's calls run on the old node when it dies, or wait behind those. Then they find only the new release.
async function deploy(vault, r) {
  const [old, other] = r.chance(0.5) ? NODES : [...NODES].reverse();
  const change = (name, release) => vault.nodes[name].release !== release && vault.restartNode(name, release);
  await Promise.all([change(old, 0), change(other, 1)]);
  await vault.awaitNodes();
  const changed = vault.functions.filter((f) => f.isNew);
  await vault.callAll(changed);

  await vault.nodes[old].run(":persistent_term.put(:vault_holds, true)");
  // Otherwise the gateway would prefer the node that holds no call.
  assert.equal((await ctl(vault.gateways[0], "cordon", nodeName(other))).code, 0);
  const [calls, from] = [[], vault.notes().length];
  await eventually(async () => {
    const held = vault.notes().slice(from).filter(([, , verdict]) => verdict === "held");
    const isHeld = (f) => held.some(([number]) => Number(number) === f.number);
    const missing = changed.filter((f) => (f.call === "retried" || isQueued(f)) && !isHeld(f));
    calls.push(...missing.map((f) => vault.call(r, f, "eve", { gateway: vault.gateways[0], holds: true })));
    return missing.length === 0;
  }, "each retried or queued function runs on the old node");
  const queued = changed.filter(isQueued);
  const args = { owner: "ada", era: vault.era, holds: false };
  const enqueue = (f) => vault.clients.isAcknowledged(vault.gateways[0], "eve", f, args);
  await Promise.all(queued.map((f) => eventually(() => enqueue(f), `the old release admits Eve to ${f.name}`)));
  await ctl(vault.gateways[0], "uncordon", nodeName(other));
  await vault.nodes[old].kill();
  // Ada's calls wait behind Eve's. The old release must not be back before those have ended.
  const isAsync = (f) => f.call === "async";
  await Promise.all(queued.filter(isAsync).map((f) => vault.call(r, f, "ada", { gateway: vault.gateways[0] })));
  await Promise.all([...calls, vault.startNode(old, 0)]);
}

// The gateways keep the old FunConfigs until they pull.
async function upgradeHot(vault, r) {
  const name = NODES.find((one) => vault.nodes[one].release === 0) ?? r.pick(NODES);
  if (vault.nodes[name].release !== 0) await vault.restartNode(name, 0);
  await vault.awaitNodes();
  const changed = vault.functions.filter((f) => f.isNew && f.style === "exposed");
  const [node, { dir }] = [vault.nodes[name], vault.run];
  const hasServed = async () => (await node.run(":persistent_term.get(:vault_has_served, false)")) === "true";
  await eventually(() => vault.callAll(changed).then(hasServed), "the old node gets calls");
  // Its hand-written functions stay those of the old release.
  await node.run(`Code.ensure_loaded!(Vault.ByHand)
    Vault.upgrade("${dir}/release0", "${dir}/release1", [${UPGRADED}], ${vault.era + 1})`);
  node.release = "mixed";
  vault.era++;
  for (let i = 0; i < 2; i++) await vault.callAll(changed);
  await Promise.all(vault.gateways.map((gateway) => ctl(gateway, "pull")));
  await vault.callAll(changed);
}

async function killWorker({ gateways: [, gateway] }, r) {
  const from = gateway.lines.length;
  process.kill(r.pick((await ctl(gateway, "workers", "--json")).json).pid, "SIGKILL");
  await gateway.waitLine(/msg="started"/, 30000, from);
}

const onNodes = ({ nodes }, code) => Promise.all(NODES.map((name) => nodes[name].run(code)));

// Clients call at random all the while. An event has them make the calls that it matters for, at its worst moment.
const EVENTS = {
  "a stricter release is deployed": deploy,
  "a stricter release is loaded into a running node": upgradeHot,
  "all nodes stop": async (vault, r) => {
    await Promise.all(NODES.map((name) => vault.nodes[name].kill(r.pick(["SIGTERM", "SIGKILL"]), BOOT_MS)));
    await vault.visitRoom();
    await Promise.all(NODES.map((name, release) => vault.startNode(name, release)));
  },
  "the code node is down": async (vault) => {
    await vault.nodes.code.kill();
    await vault.callAll(vault.functions.filter((f) => sourceOf(f, 1).includes("Vault.Remote") && f.call !== "none"));
    await vault.startCodeNode();
  },
  "fetch/2 fails": async (vault) => {
    await onNodes(vault, ":persistent_term.put(:fetch_fails, true)");
    await vault.visitRoom();
    await onNodes(vault, ":persistent_term.put(:fetch_fails, false)");
  },
  "links are cut, and a node hangs": async (vault, r) => {
    const anyNode = () => vault.nodes[r.pick([...NODES, "code"])];
    const calls = vault.callAll();
    for (let i = 0; i < 3; i++, await sleep(r.below(200)))
      await anyNode().run(`Node.disconnect(:"${r.pick(vault.gateways).node}")`);
    const node = anyNode();
    await node.freeze();
    await sleep(r.below(500));
    node.thaw();
    await calls;
  },
  ...(!POSIX && {
    "a worker is killed": (vault, r) =>
      Promise.all([vault.callAll(), sleep(r.below(300)).then(() => killWorker(vault, r))]),
  }),
};

// The events have a source of chance to themselves, since the number of calls depends on timing.
async function playEvents(vault, r) {
  const { witness } = vault;
  await vault.awaitNodes();
  await Promise.all([vault.callAll(), vault.visitRoom()]);
  for (const names = Object.keys(EVENTS); names.length; ) {
    vault.inspectNotesAndLogs();
    [witness.event] = names.splice(r.below(names.length), 1);
    console.log(`     progress: ${witness.event}`);
    await EVENTS[witness.event](vault, random(r.below(2 ** 32)));
    await vault.awaitNodes();
    await vault.visitRoom();
  }
  await vault.assertAllWorks();
  vault.hasEnded = true;
}

// Plays each event once, in an order from the seed. A fault does not end the round, so that it shows all of them.
async function hideValues(seed) {
  const vault = new Vault(seed);
  try {
    await vault.start();
    const callers = Array.from({ length: 6 }, (_, i) => vault.callAtRandom(random(seed * 1000 + i)));
    const events = playEvents(vault, random(seed * 1000 + callers.length));
    const error = await Promise.all([events, ...callers]).then(() => {}, (thrown) => thrown);
    vault.inspectNotesAndLogs();
    const faults = [vault.witness.verdict(), error?.stack].filter(Boolean);
    assert.ok(faults.length === 0, faults.join("\n"));
    console.log(`     ${vault.functions.length} functions have run ${vault.notesSeen} times`);
  } finally {
    vault.hasEnded = true;
    await vault.clients.leave();
    await Promise.all(Object.values(vault.nodes).map((node) => node.kill()));
    await vault.run?.stop();
  }
}

module.exports = { hideValues };
