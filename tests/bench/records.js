// `make bench ONLY=records`: Ecto records through the gateway, beside a controller on the application's own port. The
// arguments are the start scripts of three releases: tests/gen_api, and tests/bench/blog without and with Nestru. With
// PUBLISH=1, it rewrites its rows in the manual. CASE=pattern chooses rows. ROUNDS=5
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { freePort } = require("../e2e/harness");
const rig = require("./call_rig");
const { LAST_RELEASE, cpuUs, inTurns, isWanted, peakKb, proc, report, reportCost, sum, untilIdle } = require("./costs");
const { startPosters } = require("./posters");
const { withPostgres } = require("./postgres");

const { ROUNDS } = rig;
const [PLAIN, WITH_NESTRU] = process.argv.slice(3);
const SERVICE = /service: bench_service\n(.*\n){4}/;
let started = 0;

async function startBlog(run, script, env = {}) {
  const [name, port] = [`blog${++started}`, await freePort()];
  const node = rig.startRelease(run, script, name, { BLOG_PORT: port, ...env });
  const tokens = (await node.waitLine(/^tokens /)).split(" ").slice(1);
  return Object.assign(node, { port, tokens, node: `${name}@127.0.0.1` });
}

function startGateway(run, blog, { binary, service = "blog", supporter = "Blog, function: get_config" } = {}) {
  const entry = `{service: ${service}, nodes: [${blog.node}], module: ${supporter}}\n`;
  const edit = (text) => `${text.replace(SERVICE, entry)}http_api: {path: /api, socket: /verified}\n`;
  return rig.startBeamgate(run, run.pair, `gateway${++started}`, edit, binary);
}

// Returns the CPU time of these processes for one POST to the first, and the answer.
async function costOfPost(processes, blog, { name, count, calls, clients = 64 }) {
  const posters = await startPosters(processes[0].port, `/api/blog/${name}`, blog.tokens.slice(0, clients), { count });
  await posters.load(calls / 8);
  await untilIdle(processes);
  const before = cpuUs(processes);
  await posters.load(calls);
  const us = (cpuUs(processes) - before) / calls;
  posters.close();
  return { us, json: posters.json };
}

// Each of the following comparisons resolves with a list of rounds, [ours, the control's].
async function besideController(run, load, script = PLAIN, env = {}) {
  const blog = await startBlog(run, script, env);
  const gateway = await startGateway(run, blog);
  const rounds = await inTurns(() => costOfPost([gateway, blog], blog, load), () => costOfPost([blog], blog, load));
  for (const [ours, control] of rounds) assert.deepEqual(ours.json, control.json);
  return rounds.map((round) => round.map(({ us }) => us));
}

async function byChannel(servers, blog, args) {
  rig.inTurns(servers, blog, args, 1);
  await untilIdle([blog]);
  const costOf = ({ gateway, node }) => gateway.us_per_request + node.us_per_request;
  return rig.inTurns(servers, blog, args).map((round) => round.map(costOf));
}

async function besideElixir(run) {
  const blog = await startBlog(run, WITH_NESTRU);
  const supporter = "bench_service, function: configs, args: [1]";
  const gateway = await startGateway(run, blog, { service: "bench_service", supporter });
  const elixir = await rig.startElixir(run, await run.beam("asker"), run.pair, "elixir", blog.node);
  return byChannel([gateway, elixir], blog, ["--payload-template", "list_users"]);
}

async function besideLastRelease(run, name) {
  const binary = process.env.BASELINE || rig.buildRelease();
  assert.ok(binary, `this needs a git clone, or release ${LAST_RELEASE} in BASELINE`);
  const blog = await startBlog(run, PLAIN);
  const gateways = [await startGateway(run, blog), await startGateway(run, blog, { binary })];
  return byChannel(gateways, blog, ["--service", "blog", "--payload-template", name]);
}

// The processes are new, so that they have no freed memory to use again.
async function costOfRecord(run, name, count) {
  const blog = await startBlog(run, PLAIN);
  const both = [await startGateway(run, blog), blog];
  await costOfPost(both, blog, { name, count: 1, calls: 64 });
  for (const child of both) fs.writeFileSync(proc(child, "clear_refs"), "5");
  const atRestKb = sum(both.map(peakKb));
  const { us } = await costOfPost(both, blog, { name, count, calls: 320000 / count });
  const kb = sum(both.map(peakKb)) - atRestKb;
  await both[0].stop();
  await blog.kill();
  return { us: us / count, kb: kb / count };
}

// Two rows share these rounds.
const sizes = {};
async function besideShorterList(run, name, figure) {
  sizes[name] ??= await inTurns(() => costOfRecord(run, name, 5000), () => costOfRecord(run, name, 500));
  return sizes[name].map((round) => round.map((cost) => cost[figure]));
}

const fifty = (name) => ({ name, count: 50, calls: 1500 });
const ONE = { name: "post", count: 1, calls: 8000 };
const onPostgres = (run) =>
  withPostgres((dir) => besideController(run, { ...fifty("stored"), calls: 600 }, PLAIN, { BLOG_DATABASE: dir }));

const beside = (load, release) => (run) => besideController(run, load, release);

// A workload, the alternative, the budget, how to measure, and the unit.
const ROWS = [
  ["CPU for 50 Ecto records by `fields`", "controller", 0.42, beside(fifty("selected"))],
  ["CPU for 500 Ecto records by `fields`", "controller", 0.6, beside({ name: "selected", count: 500, calls: 256 })],
  ["CPU for 5,000 Ecto records by `fields`", "controller", 0.7, beside({ name: "selected", count: 5000, calls: 64 })],
  ["CPU for 50 Ecto records by `fields`, with their query", "controller", null, onPostgres],
  ["CPU for 50 Ecto records by their JSON encoder", "controller", null, beside(fifty("posts"))],
  ["CPU for 50 Ecto records by their encoder, beside Nestru", "controller", null, beside(fifty("posts"), WITH_NESTRU)],
  ["CPU for 50 maps with dates and decimals", "controller", 0.75, beside(fifty("maps"))],
  ["CPU for one Ecto record", "controller", 0.35, beside(ONE)],
  ["CPU for one Ecto record, one busy client", "controller", 0.9, beside({ ...ONE, calls: 3000, clients: 1 })],
  ["CPU for 50 Nestru structs of a FunConfig", "Elixir gateway", 0.35, besideElixir],
  ...[["selected", "`fields`"], ["posts", "its encoder"]].flatMap(([name, way]) => [
    [`CPU for a record among 5,000, by ${way}`, "among 500", 1.3, (run) => besideShorterList(run, name, "us")],
    [`peak memory of one among 5,000, by ${way}`, "among 500", 1.3, (run) => besideShorterList(run, name, "kb"), "KB"],
  ]),
  ["an echo", LAST_RELEASE, 1.03, (run) => besideLastRelease(run, "echo")],
  ["50 maps of strings", LAST_RELEASE, 1.03, (run) => besideLastRelease(run, "list_users")],
];

rig.measure(async (run) => {
  run.pair = rig.certificate(run);
  console.log(`records: CPU of gateway and node for a call, 64 busy clients, medians of ${ROUNDS} rounds in turns\n`);
  for (const [what, control, budget, compare, unit = "µs"] of ROWS) {
    if (!isWanted(what)) continue;
    const firstChild = run.children.length;
    const rounds = await compare(run);
    for (const child of run.children.slice(firstChild).reverse().filter(({ exit }) => !exit))
      await (child.stop ? child.stop() : child.kill());
    if (control === LAST_RELEASE) report(what, rounds, budget, unit);
    else reportCost(what, control, rounds, budget, unit);
  }
});
