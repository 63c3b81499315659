// What happens around the soak's clients. An event gets the world, a source of chance, and the number of its try. It
// returns false if it has not happened, as when another event was in its way, and is then tried again. If it throws,
// the soak fails.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { POSIX, ctl, eventually, httpGet, sleep } = require("../../harness");
const { runnersOf } = require("../runners");
const { CLUB, Client, live } = require("./soak");
const { floodFromOneAddress } = require("./soak_costly");
const { deployUnderWriters } = require("./soak_deploys");
const { describe } = require("./soak_ledger");
const { sendPastLimits } = require("./soak_limits");
const { pause } = require("./soak_pace");
const { compareGateways } = require("./soak_pods");
const { restartSingleNode } = require("./soak_single");
const { metricsOf } = require("./soak_world");

const rpc = (module, name, args = "") => `:rpc.call(gw, ${module}, :${name}, [${args}], 5000)`;
const disconnect = async (node, gateway) => (await node.run(`Node.disconnect(:"${gateway.node}")`)) === "true";
const times = (count, make) => Array.from({ length: count }, (_, i) => make(i));
const QUESTIONS = ["health", "stats", "flows", "specs", "types", "services", "missing", "running", "avoided", "sticky"];

const tick = (world) =>
  world.nodes.steady.run(`TestPubSub.broadcast("${CLUB}", "tick", %{i: ${world.ticks++}, text: "${"x".repeat(100)}"})`);

// Lets a new user act by WebSocket, and leave.
async function visit(world, r, gateway, options, act) {
  const client = new Client(world.ledger, r, `guest${world.ledger.clients}`);
  if (!(await client.connect(gateway, { onlyCalls: true, ...options }))) return false;
  try {
    return await act(client);
  } finally {
    await client.leave();
  }
}

// Leaves calls running in the records of finished streams, beside a stream that runs and one whose function has not
// returned. `interrupt` must end those two, and no other call. Returns whether it has met them all.
async function interruptStreams(world, client, interrupt) {
  const gate = path.join(world.run.dir, `gate-${client.name}`);
  const given = { service: "steady", args: { gate } };
  await client.answers(times(8, () => client.send("stream", { service: "steady" })));
  const calls = ["held", "held", "held", "held_async"].map((name) => client.send(name, given));
  const streams = [client.send("held_stream", given), client.send("endless", { service: "steady", keeps: true })];
  const all = [...calls, ...streams];
  try {
    const hasBegun = (runs) => all.every((q) => runs[q.number] || q.outcome);
    await eventually(() => !client.isOpen() || hasBegun(world.ledger.runs()), "the held calls run");
    if (!client.isOpen() || all.some((q) => q.outcome)) return false;
    interrupt();
    await client.answers(streams);
    await sleep(300); // What has ended them may look again.
  } finally {
    fs.writeFileSync(gate, "");
  }
  await client.answers(calls);
  return calls.every((q) => q.outcome === "ok");
}

// The application's calls are served afterwards, since stopUnderRun() goes on with the same gateway (N-7500).
async function killWorkerUnderRun(gateway) {
  const workers = async () => (await ctl(gateway, "workers", "--json")).json;
  const [killed] = await workers();
  process.kill(killed.pid, "SIGKILL");
  const isSound = ({ pid, state }) => pid !== killed.pid && state === "ready";
  await eventually(async () => (await workers()).every(isSound), `${gateway.name} has a new worker`);
}

// No other gateway has the club's group, so a lone worker's successor can only find it in the log (R-8950).
async function killWorkerWithGroup(client, gateway) {
  const hasGroup = async () => (await ctl(gateway, "groups", "--json")).json?.some(({ group }) => group === "soak");
  client.joinClub();
  await eventually(hasGroup, `${gateway.name} has the club's group`);
  await killWorkerUnderRun(gateway);
  assert.ok(await hasGroup(), `a relay group outlives its worker\n${gateway.log(10)}`);
  return true;
}

async function stopUnderRun(world, r) {
  const gateway = world.underRun.exit ? await world.startUnderRun() : world.underRun;
  if (!POSIX && !(await visit(world, r, gateway, {}, (client) => killWorkerWithGroup(client, gateway)))) return false;
  const stop = () => {
    gateway.stopping = true;
    gateway.process.kill("SIGTERM");
  };
  const over = () => gateway.stopping || world.hasEnded;
  const others = times(2, (i) => new Client(world.ledger, r, `own${i}`));
  const traffic = others.map((client) => live(client, [gateway], over));
  let wereAnswered;
  while (!over()) {
    await sleep(1000);
    wereAnswered = await visit(world, r, gateway, {}, (client) => interruptStreams(world, client, stop));
  }
  await Promise.all(traffic);
  assert.ok(wereAnswered, `running calls have the whole drain\n${gateway.log(10)}`);
  await eventually(() => gateway.exit, `the end of ${gateway.name}`);
  await gateway.stop();
  assert.deepEqual(world.ledger.lostCalls(gateway).map(describe), []);
}

// One after the other, so that the upgrade can finish.
async function replaceWorkers({ gateways, ledger }, r) {
  const gateway = r.pick(gateways.filter(({ hasWorkers }) => hasWorkers));
  const { json } = await ctl(gateway, "workers", "--json");
  let from = gateway.lines.length;
  ledger.killing = true;
  ledger.kills++;
  process.kill(r.pick(json).pid, "SIGKILL");
  await gateway.waitLine(/msg="ready"/, 30000, from);
  ledger.killing = false;
  await sleep(r.below(3000));
  from = gateway.lines.length;
  gateway.process.kill("SIGUSR2");
  assert.match(await gateway.waitLine(/upgrade (finished|failed|refused)/, 180000, from), /finished/);
}

// A starved machine stops its processes at any instruction, also inside a shared table (W-7502).
async function starve(pid, r) {
  const signal = (name) => {
    try {
      return process.kill(pid, name);
    } catch {
      return false; // Another event has ended the process.
    }
  };
  for (const ms of [...times(6, () => 60 + r.below(60)), 1100 + r.below(400)]) {
    if (!signal("SIGSTOP")) return false;
    await sleep(ms);
    signal("SIGCONT");
    await sleep(r.below(5));
  }
  return true;
}

async function starveWorker({ gateways }, r) {
  const { json } = await ctl(r.pick(gateways.filter(({ hasWorkers }) => hasWorkers)), "workers", "--json");
  const worker = r.pick((json ?? []).filter(({ state }) => state === "ready"));
  return Boolean(worker) && starve(worker.pid, r);
}

// E-2210
async function stopInOrder(world, r, tries) {
  const node = world.nodes.deployed;
  const enlisted = 'length(for {{:env, app, _}, {_, _, _, _}} <- :ets.tab2list(:ac_tab), "#{app}" =~ "drain", do: app)';
  await eventually(async () => Number(await node.run(enlisted)) >= world.gateways.length, "the node is in use");
  // A node that has just started is enlisted before it is ready, and calls that come in between all go to the other.
  const gateway = r.pick(world.gateways);
  const isReady = (row) => row.service === "deployed" && row.ready_nodes.includes(node.node);
  await eventually(async () => (await ctl(gateway, "--json", "services")).json?.some(isReady), "the node takes calls");
  return visit(world, r, gateway, {}, async (client) => {
    const calls = [];
    for (let i = 0; i < tries; i++) {
      calls.push(...times(16, () => client.send("deployed", { args: { ms: 2000 * tries } })));
      await sleep(200);
    }
    assert.equal((await node.kill("SIGTERM")).code, 0, node.log());
    await client.answers(calls);
    await world.startNode("deployed");
    return /the shutdown waits/.test(node.log(Infinity));
  });
}

// Calls that only this node can run are under way, and more come while it is away.
function killNode(world, r) {
  const gateway = world.gateways.find(({ hasWorkers }) => !hasWorkers) ?? r.pick(world.gateways);
  return visit(world, r, gateway, {}, async (client) => {
    times(3, () => client.send("lonely", { args: { ms: 2000 } }));
    await sleep(500);
    await world.nodes.s3.kill();
    const metrics = async () => (await httpGet(gateway.adminPort, "/metrics")).body;
    await eventually(async () => !/link_up\{node="s3@.* [1-9]/.test(await metrics()), "the gateway has lost the node");
    for (const q of times(5, () => client.send("lonely_none"))) q.findsNoLink = true;
    await world.startNode("s3");
  });
}

async function callByRpc({ gateways, ledger, nodes }, r) {
  const q = ledger.begin("after", {}, r.pick(gateways), r, { service: "steady" });
  const fields = `service: "steady", request_type: "after", request_id: "r", user_id: "u1", args: %{"v" => "${q.v}"}`;
  const call = rpc("PhoenixGenApi.Executor", "execute!", `%PhoenixGenApi.Structs.Request{${fields}}`);
  const answer = await nodes.steady.run(`gw = :"${q.gateway.node}"
    case ${call} do
      {:badrpc, _} -> :badrpc
      %{can_retry: true} -> :refused
      response -> response.result || response.error
    end`);
  q.mustNotRun = answer === ":refused";
  if (q.mustNotRun || answer === ":badrpc") return false;
  assert.equal(answer, `["a", "${q.v}"]`);
  return true;
}

// A deploy promises nothing if its successor fails meanwhile, so the application's nodes have one event at a time.
async function onApplication(world, event) {
  while (world.isDeploying) await sleep(200);
  world.isDeploying = true;
  try {
    return await event(world);
  } finally {
    world.isDeploying = false;
  }
}

// A gateway that is a quarter full lets no acknowledged call wait for a boot (E-9510), and the soak's limits are small.
// So the only node does not boot while a client fills the gateways.
const inTurn = (event) => (world, r) => {
  const result = Promise.resolve(world.lastTurn).then(() => event(world, r));
  world.lastTurn = result.catch(() => {});
  return result;
};

// These cost much CPU, so each happens once in a round of the gate.
const RARE = {
  ...(!POSIX && { "a worker is killed, and all are upgraded": replaceWorkers }),
  "an application under `beamgate run` stops while calls run": stopUnderRun,
  "a node stops in order, and waits for its calls": stopInOrder,
  "a token expires while calls run": (world, r, tries) => {
    const gateway = r.pick(world.gateways.filter(({ settings }) => settings.sockets[0].auth[0].close_on_expiry));
    return visit(world, r, gateway, { lifeS: 2 ** tries }, (client) => interruptStreams(world, client, () => {}));
  },
  "a node is killed, and boots slowly": killNode,
  "a service's only node stops and boots slowly": inTurn(restartSingleNode),
  "gateways with different DNS answers get the same calls": compareGateways,
  "a node of the application stops in order under writers": (world) => onApplication(world, deployUnderWriters),
  "a node of the application ends its channels, or dies": (world, r) =>
    onApplication(world, async () => {
      if (r.chance(0.7)) await world.nodes.app2.run(r.pick(["App.Endpoint.stop()", "System.stop()"])).catch(() => {});
      await sleep(r.below(1000));
      await world.nodes.app2.kill();
      await world.startNode("app2");
    }),
  "a client does not read for a while": (world, r) =>
    visit(world, r, r.pick(world.gateways), { compresses: false }, async (client) => {
      client.conn.ws.pause();
      const large = () => client.send("large", { service: "soak", args: { n: 300000 } });
      const calls = times(30, large);
      await sleep(700);
      calls.push(...times(5, large), client.send("stream", { service: "soak", args: { bytes: 300000 } }));
      await sleep(700);
      client.conn.ws.resume();
      await client.answers(calls.slice(0, 10 + r.below(50)));
    }),
  "an address needs more than its share of the CPU": floodFromOneAddress,
  "a client sends input past the limits": async (world, r) =>
    (await Promise.all(world.gateways.map((gateway) => visit(world, r, gateway, {}, sendPastLimits)))).every(Boolean),
  "a client takes all that it may, and leaves": inTurn(async (world, r) => {
    const take = async (client) => {
      times(20, () => client.send("bounded_none", { service: "steady", args: { ms: 100 } }));
      times(150, () => client.send(r.pick(["slow", "slow_async"]), { service: "steady", args: { ms: 700 } }));
      await sleep(1000);
    };
    return !(await Promise.all(world.gateways.map((gateway) => visit(world, r, gateway, {}, take)))).includes(false);
  }),
  "a function collapses, and gets a limit": async (world, r) => {
    const gateway = r.pick(world.gateways.filter(({ settings }) => settings.requests.auto_limit));
    const crowd = async (client) => {
      for (let i = 0; i < 5; i++) await client.answers(times(12, () => client.send("late")));
    };
    await Promise.all(times(6, () => visit(world, r, gateway, {}, crowd)));
    return (await metricsOf(gateway, "gauge").catch(() => ({}))).load_auto_limit > 0;
  },
};

// These happen again and again.
const FREQUENT = {
  "a link is cut": ({ nodes, gateways }, r) => disconnect(r.pick([nodes.s1, nodes.s2]), r.pick(gateways)),
  "the link to a node of the application is cut": (world, r) =>
    !world.isDeploying && disconnect(world.nodes.app1, r.pick(world.gateways)),
  "a runner is killed": async ({ nodes, ledger }, r) => {
    const node = r.pick([nodes.s1, nodes.s2]);
    const kill = () => node.run(`for pid <- ${runnersOf("")}, do: Process.exit(pid, :kill)`);
    return (await ledger.killRunners(node.name, kill)) !== "[]";
  },
  "a node hangs while calls time out": (world, r) =>
    visit(world, r, r.pick(world.gateways), {}, async (client) => {
      await world.nodes.s2.freeze();
      times(15, () => client.send("late"));
      await sleep(r.below(2000));
      world.nodes.s2.thaw();
    }),
  ...(!POSIX && { "a worker is starved": starveWorker }),
  "the node whose calls must not fail is starved": ({ nodes }, r) => starve(nodes.steady.process.pid, r),
  "a node calls a function": callByRpc,
  "a node has another release": ({ nodes }, r) =>
    r.pick([nodes.s1, nodes.s2]).run(`SoakService.Supporter.set_version("${r.below(100)}")`),
  "functions are pushed": (world) => world.push(),
  "the configuration is read again": ({ gateways }, r) => {
    const gateway = r.pick(gateways);
    const text = fs.readFileSync(gateway.file, "utf8").replace(/(?<=max_running\w*: )\d+/g, () => 4 * r.below(4));
    fs.writeFileSync(`${gateway.file}.new`, text);
    fs.renameSync(`${gateway.file}.new`, gateway.file);
    return ctl(gateway, "reload").then(({ code }) => code === 0);
  },
  "there is news for everybody": async (world) => {
    for (let i = 0; i < 10; i++) await tick(world);
  },
  "a user is disconnected": (world, r) => world.onAll(rpc("Beamgate", "disconnect", `"users:u${r.below(6)}"`)),
  "telemetry handlers come": (world) =>
    world.onAll(rpc("PhoenixGenApi.Telemetry", "attach_all", '"soak", &SoakService.handle_event/4')),
  "telemetry handlers go": (world) => world.onAll(rpc("PhoenixGenApi.Telemetry", "detach_all", '"soak"')),
  "requests are traced": (world, r) =>
    world.onAll(`[${rpc("PhoenixGenApi.Tracer", "clear")}, ${rpc("PhoenixGenApi.Tracer", "set_enabled", "true")},
      ${rpc("PhoenixGenApi.Tracer", "enable_user_id", `"u${r.below(6)}"`)}]`),
  "a node asks": (world, r) => world.onAll(rpc("PhoenixGenApi.Diagnostics", r.pick(["health_check", "statistics"]))),
  "an operator asks": async ({ gateways }, r) => {
    const gateway = r.pick(gateways);
    const answers = await Promise.all(times(4, () => ctl(gateway, r.pick(QUESTIONS))));
    return answers.every(({ out }) => out !== "");
  },
  "somebody looks at the processes": (world) =>
    world.onAll(`with pids when is_list(pids) <- ${rpc(":erlang", "processes")},
      do: Enum.each(Enum.take_random(pids, 20), &${rpc(":erlang", "process_info", "&1")})`),
};

// Makes events happen in an order from the seed, several at a time but never two of a kind, until over() says so.
class Events {
  missing = new Set(Object.keys({ ...RARE, ...FREQUENT }));
  underWay = new Set();
  log = [];

  constructor(world, over) {
    Object.assign(this, { world, over });
  }

  // Those that have not happened yet go first.
  async lane(table, r, repeats) {
    while (!this.over()) {
      const free = Object.keys(table).filter((name) => !this.underWay.has(name));
      const name = r.pick(free.filter((one) => this.missing.has(one))) ?? (repeats && r.pick(free));
      const isNew = this.missing.has(name);
      if (name) await this.play(name, table[name], r);
      await (isNew ? sleep(200) : pause(r.below(1500)));
    }
  }

  async play(name, event, r) {
    const entry = { name, at: new Date().toISOString() };
    this.log.push(entry);
    this.underWay.add(name);
    const tries = this.log.filter((one) => one.name === name && !one.hasHappened).length;
    entry.hasHappened = (await event(this.world, r, tries)) !== false;
    this.underWay.delete(name);
    const isFirst = entry.hasHappened && this.missing.delete(name);
    if (isFirst && name in RARE) this.world.noteProgress(name);
  }

  // With `isLong`, rare events are repeated too.
  run(newRandom, isLong) {
    const rare = times(5, (i) => this.lane(RARE, newRandom(), isLong && i === 0));
    return Promise.all([...rare, ...times(2, () => this.lane(FREQUENT, newRandom(), true))]);
  }

  // These leave each gateway's processes alive.
  runFrequent(newRandom) {
    return Promise.all(times(2, () => this.lane(FREQUENT, newRandom(), true)));
  }

  toString() {
    const lines = this.log.slice(-8).map(({ at, name }) => `  ${at} ${name}`);
    const list = (names) => [...names].join("; ");
    return [`missing: ${list(this.missing)}`, `under way: ${list(this.underWay)}`, ...lines].join("\n");
  }
}

module.exports = { Events, tick };
