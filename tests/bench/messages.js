// `make bench ONLY=messages`: large and typed messages by HTTP, refused forms and files, beside a controller on the
// application's own port, and ordered calls beside a channel there. The argument is the start script of the release of
// tests/bench/blog. BASELINE=program measures that gateway too.
// CASE=pattern chooses rows, and PUBLISH=1 rewrites them in the documents. ROUNDS=5
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { freePort } = require("../e2e/harness");
const rig = require("./call_rig");
const { cpuUs, inTurns, isWanted, peakKb, reportCost, untilIdle } = require("./costs");
const { startPipeline } = require("./pipeline");
const { startPosters } = require("./posters");
const { TRANSFERS, startTransfers } = require("./transfers");

const CLIENTS = 8;
const SERVICE = /service: bench_service\n(.*\n){4}/;

const times = (count, make) => Array.from({ length: count }, (_, n) => make(n));
const money = (n) => `${(n * 37) % 900}.${`${n % 100}`.padStart(2, "0")}`;
const line = (n) => ({ sku: `item-${n}`, count: 1 + (n % 7), price: money(n), tax: money(n + 3) });
const payment = (n) => ({
  amount: money(n),
  ...[
    { kind: "card", last_digits: "4242" },
    { kind: "cash", change: money(n + 1) },
    { kind: "transfer", due: "2026-04-30" },
    { kind: "voucher", code: `gift-${n}` },
  ][n % 4],
});

// A workload's name, function, arguments and budget, and its sizes, each with the number of calls in a round. The
// budgets are those of the larger sizes.
const KB = 1000;
const TEXTS = [[20, 2000], [200, 400], [700, 160], [2000, 64]];
const LISTS = [[10, 3000], [1000, 160]];
const WORKLOADS = [
  ["an argument of # KB", "take_text", (n) => ({ text: "A line of text. ".repeat((n * KB) / 16) }), 0.75, TEXTS],
  ["a result of # KB", "text", (n) => ({ count: n * KB }), 0.65, TEXTS],
  ["an argument of # maps with decimals", "take_lines", (n) => ({ lines: times(n, line) }), 0.75, LISTS],
  ["an argument of # tagged maps", "take_payments", (n) => ({ payments: times(n, payment) }), 0.9, LISTS],
  ["a permission callback with # maps", "take_permitted", (n) => ({ lines: times(n, line) }), null, LISTS],
  ["a result of # computed floats", "floats", (count) => ({ count }), 0.75, [[20, 3000], [5000, 400]]],
  ["a result of # maps with two datetimes", "times", (count) => ({ count }), 0.5, [[20, 3000], [700, 400]]],
];
// The number of a form's lines, which have two errors each, the calls in a round, and the budget.
const FORMS = [[0, 3000, 0.75], [40, 600, 1.6]];
// A file's size in words and in bytes, the transfers in a round, and the budget.
const FILES = {
  upload: [["3 KB", 3 * KB, 800, 1.3], ["40 KB", 40 * KB, 800, 1.8], ["10 MB", 10000 * KB, 16]],
  download: [["3 KB", 3 * KB, 800, 1.5], ["300 KB", 300 * KB, 800, 1.5], ["25 MB", 25000 * KB, 32, 1.3]],
};
const UNDER_WAY = 20;

async function startBlog(run) {
  const port = await freePort();
  const node = rig.startRelease(run, process.argv[2], "blog", { BLOG_PORT: port });
  const tokens = (await node.waitLine(/^tokens /)).split(" ").slice(1, 1 + CLIENTS);
  return Object.assign(node, { port, tokens });
}

function startGateway(run, name, binary) {
  const entry = "{service: messages, nodes: [blog@127.0.0.1], module: Blog.Messages, function: get_config}\n";
  const edit = (text) => text.replace(SERVICE, entry).replace("\nrequests:\n", "$&  max_payload_bytes: 4000000\n") +
    "http_api: {path: /api, socket: /verified}\n";
  return rig.startBeamgate(run, run.pair, name, edit, binary);
}

// Returns the CPU time of these processes for one of the clients' calls.
async function costOfLoad(processes, clients, calls) {
  await clients.load(calls / 4);
  await untilIdle(processes);
  const before = cpuUs(processes);
  await clients.load(calls);
  const us = (cpuUs(processes) - before) / calls;
  clients.close();
  return us;
}

// Returns the CPU time of these processes for one POST to the first, and the answer.
async function costOfPost(processes, tokens, { name, args, calls, status }) {
  const posters = await startPosters(processes[0].port, `/api/messages/${name}`, tokens, args, status);
  return { us: await costOfLoad(processes, posters, calls), json: posters.json };
}

// On both sides, the bytes go to the application's own port.
async function measureFiles(run, gateway, blog) {
  for (const [direction, { exposed, controller }] of Object.entries(TRANSFERS))
    for (const [size, length, count, budget] of FILES[direction]) {
      const what = `CPU to ${direction} a file of ${size}`, bytes = Buffer.alloc(length, "A line of text. ");
      if (!isWanted(what)) continue;
      fs.writeFileSync(`${run.dir}/${length}.bin`, bytes);
      const cost = (processes, transfer) => () =>
        costOfLoad(processes, startTransfers(processes[0].port, blog.tokens, transfer, bytes), count);
      const rounds = await inTurns(cost([gateway, blog], exposed), cost([blog], controller));
      reportCost(what, "controller", rounds, budget, "µs");
    }
}

async function measureForms(gateway, blog) {
  for (const [lines, calls, budget] of FORMS) {
    const what = `CPU for a changeset with ${3 + 2 * lines} errors`;
    if (!isWanted(what)) continue;
    const order = { title: "a", discount: 100, lines: times(lines, () => ({ sku: "", count: 0 })) };
    const post = { name: "take_order", args: { order }, calls, status: 422 };
    const cost = (processes) => costOfPost(processes, blog.tokens, post);
    const rounds = await inTurns(() => cost([gateway, blog]), () => cost([blog]));
    for (const [ours, control] of rounds) assert.deepEqual(ours.json.details, control.json.errors);
    reportCost(what, "controller", rounds.map((round) => round.map(({ us }) => us)), budget, "µs");
  }
}

async function measureOrder(gateway, blog) {
  for (const [name, kind] of [["write", "ordered writes"], ["read", "calls with `read_only`"]]) {
    const what = `CPU for a call, one client with ${UNDER_WAY} ${kind} under way`;
    if (!isWanted(what)) continue;
    const cost = (processes) => async () =>
      costOfLoad(processes, await startPipeline(processes[0].port, blog.tokens[0], name, UNDER_WAY), 8000);
    reportCost(what, "channel", await inTurns(cost([gateway, blog]), cost([blog])), null, "µs");
  }
}

async function measureAll(gateway, blog) {
  for (const [title, name, argsOf, budget, sizes] of WORKLOADS)
    for (const [index, [size, calls]] of sizes.entries()) {
      const what = `CPU for ${title.replace("#", size.toLocaleString("en"))}`;
      if (!isWanted(what)) continue;
      const cost = (processes) => costOfPost(processes, blog.tokens, { name, args: argsOf(size), calls });
      const rounds = await inTurns(() => cost([gateway, blog]), () => cost([blog]));
      for (const [ours, control] of rounds) assert.deepEqual(ours.json, control.json);
      reportCost(what, "controller", rounds.map((round) => round.map(({ us }) => us)), index ? budget : null, "µs");
    }
  console.log(`  the gateway's peak memory: ${Math.round(peakKb(gateway) / 1024)} MB`);
}

rig.measure(async (run) => {
  run.pair = rig.certificate(run);
  const blog = await startBlog(run);
  console.log(`messages: CPU of gateway and node, ${CLIENTS} busy clients, medians of ${rig.ROUNDS} rounds\n`);
  const gateway = await startGateway(run, "gateway");
  await measureAll(gateway, blog);
  await measureForms(gateway, blog);
  await measureFiles(run, gateway, blog);
  await measureOrder(gateway, blog);
  if (!process.env.BASELINE) return;
  console.log("\nThe same with the program of BASELINE:\n");
  delete process.env.PUBLISH;
  await measureAll(await startGateway(run, "baseline", process.env.BASELINE), blog);
});
