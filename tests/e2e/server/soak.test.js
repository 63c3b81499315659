// Everything at once, for SOAK_SECONDS: a fleet of gateways, one for each way to call, service nodes, clients that call every kind
// of function, and around them all that an operator and a cluster do: pulls, pushes, reloads, telemetry, traces, questions
// of other nodes, users thrown out, links cut, nodes killed or stopped in order, slow and greedy clients. Every answer is checked (soak.js),
// and so is that no broadcast is missed without a word (soak_gaps.js);
// afterwards no function has run twice for one request, and every gauge is back at zero. SEED=n repeats the choices.
// @slow takes much CPU or time
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { ROOT, WORKERS, config, eventually, patience, sleep, within } = require("../harness");
const { random } = require("../support/attack");
const { Conn } = require("../client");
const { CLUB, Client, KINDS, Ledger, live } = require("../support/soak");
const { runnersOf } = require("../support/runners");
const { callByHttp } = require("../support/soak_http");
const { CHANNEL, Gaps } = require("../support/soak_gaps");
const { visitApplication } = require("../support/soak_hosted");
const pages = require("../support/pages_rig");
const { BALANCER, visitAsStrangers } = require("../support/strangers");

const SECONDS = Number(process.env.SOAK_SECONDS || 15);
const SEED = Number(process.env.SEED || 1);
const NODES = ["s1", "s2", "s3"];
const names = NODES.map((n) => `${n}@127.0.0.1`);
const WAYS = { beamgate: "erpc", spawning: "spawn", batching: "batch" };
const GATEWAYS = Object.keys(WAYS).map((n) => `:"${n}@127.0.0.1"`);

let run, gaps;
const nodes = {};
const gateways = [];

const configOf = (way, dir) =>
  config()
    .replace("listen_address: 127.0.0.1", `listen_address: 127.0.0.1\n  call_way: ${way}`)
    .replace("  port: @PORT@", `$&\n  http2: true\n  trusted_proxies: [${BALANCER}]`)
    .replace("user_id_param: user_id", 'user_id_param: user_id\n    compress: true\n    id: "users:{user_id}"')
    // Clients must last through the checks at the end, although they send no heartbeats and the test may stand still.
    .replace("    channels:\n", "    long_poll_ms: 2000\n    timeout_ms: 600000\n$&")
    .replace("channels:\n", `channels:
      - ${CHANNEL}
      - {topic: "ordered:*", event: api, in_order: true}
      - {topic: "club:*", event: api, broadcasts: true, history: {size: 100}, relay: {group: "{topic_rest}", create: public}}\n`)
    .replace("service: user_service", "service: soak")
    .replaceAll("TestService", "SoakService")
    .replace("[user_service]", JSON.stringify([names.join(" ")]))
    .replace('["svc@127.0.0.1"]', JSON.stringify(names)) +
  `requests: {max_in_flight_per_client: 500}
fleet: soak
control: {socket: "${path.join(dir, way)}.sock"}
http_api: {path: /api}
mcp: {path: /mcp, functions: ["soak/*"]}
security: {admin_actions: [enable_tracing, disable_tracing]}
applications:
  - {nodes: [pages@127.0.0.1], endpoint: Pages.Endpoint, hosts: [shop.test], paths: [/live], pages: true, wait_ms: 60000}
  - {nodes: ["app1@127.0.0.1", "app2@127.0.0.1"], endpoint: App.Endpoint}
pubsub: {names: [MyApp.PubSub], nodes: [ops@127.0.0.1]}
presence: [{module: TestApp.Presence, pubsub: TestApp.PubSub, topics: ["club:*"], meta: {device: "{device_id}"}, fetch: true}]
push: {snapshot_file: "${path.join(dir, way)}.pushed"}
rate_limiter:
  global_limits: [{key: user_id, max_requests: 100000, window_ms: 60000}]
  api_limits: [{service: soak, request_type: limited, key: user_id, max_requests: 5, window_ms: 1000}]
`;

// A third gateway that comes and goes, for the readers of numbered messages.
const PASSING = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, long_poll_ms: 1000, channels: [${CHANNEL}]}]
pubsub: {names: [MyApp.PubSub], nodes: [news@127.0.0.1]}
`;

const TAP = `defmodule Tap do
  def start, do: spawn(fn -> Process.register(self(), Tap); count(0) end) && :ok
  defp count(n), do: receive(do: ({:count, pid} -> send(pid, n) && count(n); _ -> count(n + 1)))
  def handle(_event, _measurements, metadata, _config), do: send(Tap, metadata)
end
Tap.start()`;

async function startNode(name) {
  nodes[name] = await run.beam(name);
  await nodes[name].run("SoakService.start()");
}

// A node of a Phoenix application, as the stand-in has it.
async function startApp(name) {
  const file = JSON.stringify(path.join(ROOT, "tests", "hosted", "standin.exs"));
  nodes[name] = await run.beam(name, { main: `Code.require_file(${file}); TestNode.main()` });
}

before(async () => {
  run = await pages.startRun({ borrows: true });
  await Promise.all([...[...NODES, "d1", "d2"].map(startNode), ...["app1", "app2"].map(startApp)]);
  nodes.pages = await pages.startNode(run, "pages");
  await nodes.pages.run("Logger.configure(level: :critical)");
  nodes.ops = await run.beam("ops");
  await nodes.ops.run(TAP);
  await nodes.ops.run("TestPubSub.start(2)");
  await nodes.s1.run("TestApp.Presence.start()");
  for (const [name, way] of Object.entries(WAYS)) gateways.push(await run.gateway(configOf(way, run.dir), { name }));
  // A gateway with services is ready without an application.
  for (const gw of gateways) for (const app of ["app1", "app2"]) await gw.waitLine(new RegExp(`ready for clients.*${app}@`), 30000);
  for (const gw of gateways) await gw.waitLine(/ready for pages/, 30000);
  await push(1);
  await eventually(() => gateways.some((gw) => gw.lines.some((l) => l.includes("found another gateway"))), "the gateways know each other");
  gaps = new Gaps(run, nodes.ops, gateways, PASSING);
  await gaps.start();
});
after(() => run?.stop());

const onAll = (code) => Promise.all(GATEWAYS.map((gw) => nodes.ops.run(code.replaceAll("GW", gw))));
const push = (version) =>
  Promise.all(GATEWAYS.map((gw) => nodes.s1.run(`TestPusher.push(${gw}, TestPusher.config("pushed", "${version}",
    SoakService.Supporter.functions("pushed", [node()]), nodes: [node()]), [])`)));
const rpc = (module, f, args) => `:rpc.call(GW, ${module}, :${f}, [${args}], 5000)`;

let ticks = 0;
const tick = () => nodes.ops.run(`TestPubSub.broadcast("${CLUB}", "tick", %{i: ${ticks++}, text: String.duplicate("x", 100)})`);

// What happens around the clients. Each is done again and again, in an order made by the seed.
const EVENTS = {
  "a link is cut": (r) => nodes[r.pick(["s1", "s2"])].run(`Node.disconnect(${r.pick(GATEWAYS)})`),
  "a runner is killed": (r) => nodes[r.pick(["s1", "s2"])].run(`for pid <- ${runnersOf("batching")}, do: Process.exit(pid, :kill)`),
  "a node is killed and comes back": async () => {
    await nodes.s3.kill();
    await startNode("s3");
  },
  "the link to a node of the application is cut": (r) => nodes.app1.run(`Node.disconnect(${r.pick(GATEWAYS)})`),
  "a node of the application is deployed, or dies": async (r) => {
    if (r.chance(0.7)) await nodes.app2.run("App.Endpoint.stop()").catch(() => {});
    await sleep(r.below(1000));
    await nodes.app2.kill();
    await startApp("app2");
  },
  "the services have a new version": (r) => nodes[r.pick(["s1", "s2"])].run(`SoakService.Supporter.set_version("${r.below(100)}")`),
  "functions are pushed": (r) => push(r.below(1000)),
  "the configuration is read again": async (r) => {
    const gw = r.pick(gateways);
    const text = fs.readFileSync(gw.file, "utf8").replace(/max_in_flight_per_client: \d+/, `max_in_flight_per_client: ${400 + r.below(200)}`);
    fs.writeFileSync(gw.file, text);
    gw.process.kill("SIGHUP");
  },
  "there is news for everybody": async () => {
    for (let i = 0; i < 20; i++) await tick();
  },
  "a user is disconnected": (r) => onAll(rpc("Beamgate", "disconnect", `"users:u${r.below(6)}"`)),
  "telemetry handlers come": () => onAll(rpc("PhoenixGenApi.Telemetry", "attach_all", '"soak", &Tap.handle/4')),
  "telemetry handlers go": () => onAll(rpc("PhoenixGenApi.Telemetry", "detach_all", '"soak"')),
  "requests are traced": () => onAll(rpc("PhoenixGenApi.Diagnostics", "start_trace", "%{user_id: \"u1\"}")),
  "somebody asks": () => onAll(`{${rpc("PhoenixGenApi.Diagnostics", "health", "")}, ${rpc("PhoenixGenApi.Diagnostics", "statistics", "")}}`),
  "somebody looks at the processes": () => onAll(`for p <- ${rpc(":erlang", "processes", "")}, do: :rpc.call(GW, :erlang, :process_info, [p, :links])`),
  "a client does not read": async (r) => {
    const slow = await (await Conn.open(r.pick(gateways), "user_id=slow&vsn=2.0.0")).join();
    slow.ws._socket.pause();
    for (let i = 0; i < 50; i++) slow.send(["1", `${i}`, "api:lobby", "api", { service: "soak", request_type: "large", request_id: `s${i}`, args: { v: `slow${SEED}${r.below(1e9)}`, n: 200000 } }]);
    await sleep(1500);
    slow.terminate();
  },
  "a client takes all it may": async (r) => {
    const greedy = await (await Conn.open(r.pick(gateways), "user_id=greedy&vsn=2.0.0")).join();
    for (let i = 0; i < 1000; i++) greedy.send(["1", `${i}`, "api:lobby", "api", { service: "soak", request_type: "slow_async", request_id: `g${i}`, args: { v: `greedy${SEED}_${r.below(1e9)}_${i}_${Date.now()}`, ms: 2000 } }]);
    await sleep(1500);
    greedy.terminate();
  },
};

// With E2E_WORKERS, workers are killed and upgraded as well, one after the other so that an upgrade can finish.
async function replaceWorkers(ledger, r, over) {
  const done = { kills: 0, upgrades: 0 };
  while (WORKERS && !(over() && done.upgrades)) {
    const gw = r.pick(gateways);
    await sleep(r.below(3000));
    let from = gw.lines.length;
    ledger.killing = true;
    ledger.kills = ++done.kills;
    process.kill(r.pick(gw.pids().slice(1)), "SIGKILL");
    await gw.waitLine(/msg="ready"/, 30000, from);
    ledger.killing = false;
    await sleep(r.below(3000));
    from = gw.lines.length;
    ledger.upgrading = true;
    gw.process.kill("SIGUSR2");
    assert.match(await gw.waitLine(/upgrade (finished|failed|refused)/, 180000, from), /finished/);
    ledger.upgrading = false;
    done.upgrades++;
  }
  return done;
}

// The two nodes of the function `deployed` take turns at an orderly stop, until one has had to wait (E-2210).
async function deployNodes(r, over) {
  const enlisted = `length(for {{:env, app, _}, {_, _, _, _}} <- :ets.tab2list(:ac_tab), "#{app}" =~ "drain", do: app)`;
  const done = { stops: 0, waits: 0 };
  while (!(over() && (done.waits || done.stops > 10))) {
    const name = `d${1 + (done.stops++ % 2)}`;
    await eventually(async () => Number(await nodes[name].run(enlisted)) >= gateways.length, `${name} is in use`);
    await sleep(r.below(3000));
    await nodes[name].kill("SIGTERM");
    assert.equal(nodes[name].exit.code, 0, nodes[name].log());
    done.waits += /the shutdown waits/.test(nodes[name].log());
    await startNode(name);
  }
  return done;
}

// Events by chance, several at a time but never two of a kind. One that fails is no fault of the gateway's, as long as most do not.
async function shake(r, over, log) {
  const underWay = new Set();
  const one = async () => {
    while (!over()) {
      const name = r.pick(Object.keys(EVENTS).filter((n) => !underWay.has(n)));
      underWay.add(name);
      const how = await within(patience(60000), EVENTS[name](r), name).then(() => "done", (e) => e.message.slice(0, 3000));
      underWay.delete(name);
      log.push(`${name}: ${how}`);
      await sleep(r.below(500));
    }
  };
  await Promise.all([one(), one(), one()]);
}

// Nothing breaks any more: everybody sees the same people, as the node does, and gets each message of everybody.
async function club(all) {
  const onNode = () => nodes.s1.run(`for {user, _} <- TestApp.Presence.list("${CLUB}"), do: user`);
  await eventually(async () => {
    const there = JSON.parse(await onNode()).sort().join(" ");
    return there.split(" ").length === all.length && all.every((c) => c.list() === there);
  }, "all see who is there", 60000).catch(async (e) => assert.fail(`${e.message}\non the node: ${await onNode()}\n${all.map((c) => `${c.user}: ${c.list()}`).join("\n")}`));
  await eventually(() => all.every((c) => c.inRoom), "all are in the application's room", 30000);
  await eventually(() => all.every((c) => ![...c.echoes.values()].includes("due")), "the room has answered what it was asked");
  const ledgers = [...new Set(all.map((c) => c.ledger))];
  const echoes = () => ledgers.reduce((sum, one) => sum + one.echoes, 0);
  const answered = echoes() + 10 * all.length;
  for (const c of all) for (let i = 0; i < 10; i++) c.echo();
  await eventually(() => echoes() === answered, "the room answers all, and well");
  const before = all.map((c) => c.messages);
  for (let i = 0; i < 10; i++) {
    await tick();
    for (const c of all) c.say();
  }
  const due = 10 * (all.length + 1);
  await eventually(() => all.every((c, i) => c.messages - before[i] >= due), "all hear everything")
    .catch((e) => assert.fail(`${e.message}: ${due}, but ${all.map((c, i) => `${c.user} ${c.messages - before[i]}`)}`));
}

// Gauges that say what is held for somebody: nothing is when nobody is there.
const HELD = ["requests_in_flight", "client_connected", "channel_joined", "client_buffered_bytes", "client_users", "api_streams",
  "pages_in_flight"];

it(`serves its clients whatever happens around them, SEED=${SEED}`, { timeout: patience(SECONDS * 1000 + 180000) }, async (t) => {
  const ledger = Object.assign(new Ledger(), { gateways });
  const log = [];
  const end = Date.now() + SECONDS * 1000;
  let isReplacing = true;
  const over = () => Date.now() > end && !isReplacing;
  const clients = [];
  for (let i = 0; i < 12; i++)
    clients.push(await new Client(ledger, random(SEED * 100 + i), `u${i >> 1}`).connect(gateways[i % gateways.length]));
  const told = () => `${ledger.violations.slice(0, 10).join("\n")}\n${ledger}\nevents:\n${log.slice(-40).join("\n")}`;
  const randoms = Array.from({ length: 7 }, (_, i) => random(SEED * 100 + 50 + i));
  const callers = [0, 1, 2, 3].map((i) => callByHttp(ledger, random(SEED * 100 + 70 + i), `u${i}`, over));
  const hosted = { frames: 0, moved: 0, closed: 0 };
  const visitors = [0, 1, 2].map((i) => visitApplication(ledger, hosted, i, random(SEED * 100 + 80 + i), over));
  const strangers = gateways.map((gw, i) => visitAsStrangers(gw.port, SEED + i, 8, over, 200));
  const replaced = replaceWorkers(ledger, random(SEED * 100 + 90), () => Date.now() > end);
  const deployed = deployNodes(random(SEED * 100 + 91), () => Date.now() > end);
  const both = Promise.all([replaced, deployed]).finally(() => (isReplacing = false));
  const parts = { clients: clients.map((c) => live(c, over)), callers, visitors, strangers,
    events: [shake(random(SEED), over, log)], gaps: [gaps.live(randoms, over)], replacements: [both] };
  await Promise.all(Object.entries(parts).map(([name, all]) =>
    within(patience(SECONDS * 1000 + 170000), Promise.all(all), `the end of the ${name}`)));
  t.diagnostic(`orderly stops: ${JSON.stringify(await deployed)}`);
  assert.ok((await deployed).waits > 0, "a node has waited for calls");
  if (WORKERS) t.diagnostic(`workers: ${JSON.stringify(await replaced)}`);
  const counts = JSON.stringify(gaps.counts);
  assert.deepEqual(gaps.violations.slice(0, 10), [], counts);
  assert.ok(gaps.counts.told > 0 && gaps.counts.recovered + gaps.counts.moved > 0, counts);
  t.diagnostic(`numbered messages: ${counts}`);
  t.diagnostic(`clients of the application alone: ${JSON.stringify(hosted)}; ${ledger.compressing} other connections compressed`);
  assert.ok(hosted.frames > 0, told());
  // A worker that is killed takes its connections with it, but nobody may get a wrong answer.
  for (const { answers, wrong } of await Promise.all(strangers)) {
    assert.deepEqual(wrong.filter(({ error }) => !(WORKERS && error)).slice(0, 5), []);
    assert.ok(answers > 2 * wrong.length, `${wrong.length} of ${answers} pages have failed`);
    t.diagnostic(`pages of strangers: ${answers}`);
  }

  await eventually(() => clients.every((c) => c.conn.ws.readyState !== 1 || !c.due()), "every request answered", 30000)
    .catch((e) => assert.fail(`${e.message}\n${clients.map((c) => c.due()).filter(Boolean).join("\n")}\n${told()}`));
  assert.equal(ledger.violations.length, 0, told());
  assert.ok(log.filter((l) => l.endsWith(": done")).length > log.length / 2, told());
  assert.ok(ledger.total("ok") > 3 * ledger.total("excused"), `most requests succeed\n${told()}`);
  t.diagnostic(`${ledger.total("ok")} ok, ${ledger.total("error")} errors as promised, ${ledger.total("excused")} excused, ${ledger.echoes} echoes of the application, ${ledger.rejoins} rejoins, ${log.length} events\n${ledger}`);
  if (process.env.SOAK_LOG) for (const gw of gateways) fs.writeFileSync(`${process.env.SOAK_LOG}.${gw.name}`, gw.lines.join("\n"));

  // The dust settles: now nothing is excused.
  await eventually(async () => (await nodes.ops.run(`length(Node.list())`)) !== null, "nodes");
  const calm = new Ledger();
  Object.assign(calm, { shaking: false, clients: clients.length, gateways });
  const last = await Promise.all(gateways.map((gw) => new Client(calm, random(SEED), "calm").connect(gw)));
  const kinds = Object.keys(KINDS).filter((k) => k !== "limited");
  await eventually(async () => {
    const before = calm.total("excused");
    for (const c of last) for (const k of kinds) c.send(k);
    await eventually(() => last.every((c) => !c.due()), `answers: ${last.map((c) => c.due())}`, 10000);
    return calm.total("excused") === before;
  }, "every kind of function works again", 20000).catch((e) => assert.fail(`${e.message}\n${calm}\n${gateways.map((gw) => gw.log(5)).join("\n")}\n${log.filter((l) => !l.endsWith(": done")).join("\n")}`));
  assert.deepEqual(calm.violations, []);
  await club([...last, ...clients.filter((c) => c.conn.ws.readyState === 1)]);
  assert.deepEqual(calm.violations, []);
  for (const c of [...last, ...clients]) await c.leave();

  const twice = await nodes.ops.run(`nodes = [${names.map((n) => `:"${n}"`)}]
    nodes |> Enum.flat_map(&:rpc.call(&1, SoakService, :ran, [])) |> Enum.frequencies() |> Enum.filter(&(elem(&1, 1) > 1)) |> Enum.take(5)`, 30000);
  assert.equal(twice, "[]", "no function runs twice for one request");
  for (const gw of gateways) {
    for (const gauge of HELD) await eventually(async () => (await gw.metric(gauge)) === 0, `${gauge} of ${gw.name} is back at 0`, 10000);
    await gw.stop();
  }
});
