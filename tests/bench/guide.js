// `make bench ONLY=guide`: the guide's application with its session and PostgreSQL, beside a controller, a channel and
// a LiveView. The arguments are the start scripts of tests/bench/guide with this package and with the last release's.
//   PUBLISH=1          rewrites those rows that the manual has
//   CASE=pattern       only the rows that match this regular expression
//   ROUNDS=5           of each row of CPU or time
//   TABS=5000          idle tabs
//   FOLLOWERS=10000    tabs that hear of a change
//   CALLS=2000         calls in a round
//   EXPORT=1500000     rows of the large export; the others have a tenth
//   BASELINE=program   the last release, which is built otherwise
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { eventually, freePort, httpGet, sleep } = require("../e2e/harness");
const rig = require("./call_rig");
const { LAST_RELEASE, cpuUs, inTurns, isWanted, peakKb, reportCost, sum, untilIdle } = require("./costs");
const { costOfUnreadRow } = require("./guide_client");
const { USERS, logIn, openTabs } = require("./guide_tabs");
const { connect } = require("./posters");
const { withPostgres } = require("./postgres");

const SIZES = { TABS: 5000, FOLLOWERS: 10000, CALLS: 2000, EXPORT: 1500000 };
const [TABS, FOLLOWERS, CALLS, EXPORT] = Object.entries(SIZES).map(([name, size]) => Number(process.env[name] || size));
const [NOW, OLD] = process.argv.slice(2);
const REST_MS = 17000; // A channel and a LiveView hibernate after 15 s.
const RECEIVE_BUFFER_BYTES = 9216; // Each socket of the node has one.
const WAITING_CALLS = 10000;
const LIVE_CHANGES = 5; // in a round
const SLOW_BYTES_PER_S = 2e6;
const LIMITS = fs.readFileSync(`${__dirname}/beamgate-bench.yml`, "utf8").match(/^limits:[^]*/m)[0];
let started = 0;

function settings(node, channel) {
  const modules = { blog: "Guide.Blog", reports: "Guide.Reports" };
  const services = Object.entries(modules).map(([service, module]) =>
    `{service: ${service}, module: ${module}, function: get_config, nodes: [${node}]}`);
  return `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
applications: [{nodes: [${node}], endpoint: Guide.Endpoint}]
sockets:
  - {path: /socket, auth: [{type: application}], timeout_ms: 3600000,
     channels: [{topic: "api:*", event: api${channel}}]}
services: [${services.join(", ")}]
${LIMITS}`;
}

// Starts a node and its gateway. `ours` and `own` each have a port, and the processes that serve it.
async function startSite(run, { script = NOW, binary, channel = "" } = {}) {
  const [name, port] = [`guide${++started}`, await freePort()];
  const node = rig.startRelease(run, script, name, { GUIDE_PORT: port, GUIDE_DATABASE: run.database });
  await node.waitLine(/the guide is ready/, 300000);
  const options = { name: `${name}_gateway`, binary };
  const gateway = await run.gateway(settings(`${name}@127.0.0.1`, channel), options);
  await gateway.waitLine(/ready for clients/);
  const site = { node, gateway, tabs: [], sessions: await logIn(port) };
  site.get = async (path) => JSON.parse((await httpGet(port, path, { ms: 60000 })).body);
  site.ours = { site, port: gateway.port, processes: [gateway, node] };
  site.own = { site, port, processes: [node] };
  run.sites.push(site);
  return site;
}

const startLastRelease = (run, options) =>
  startSite(run, { ...options, script: OLD, binary: process.env.BASELINE || rig.buildRelease() });

async function stopSites(run) {
  for (const { tabs, gateway, node } of run.sites.splice(0)) {
    for (const tab of tabs) tab.close();
    await gateway.stop();
    await node.kill();
  }
}

async function open(side, kind, count, sessions = side.site.sessions) {
  const tabs = await openTabs(kind, side.port, sessions, count);
  side.site.tabs.push(...tabs);
  return tabs;
}

// Resolves with the CPU time of a side for one of so many things that the work does.
async function cpuOf({ processes }, count, work) {
  const before = cpuUs(processes);
  await work();
  return (cpuUs(processes) - before) / count;
}

// Starts step(n) at a steady rate, and resolves when all have ended.
async function paced(count, perSecond, step) {
  const [begun, steps] = [performance.now(), []];
  for (let n = 0; n < count; n++) {
    const earlyMs = begun + (n * 1000) / perSecond - performance.now();
    if (earlyMs > 0) await sleep(earlyMs);
    steps.push(step(n));
  }
  await Promise.all(steps);
}

// ---- Tabs

// A control that takes more than it has to would flatter the gateway. Both figures are for one tab.
function assertLeanControl({ hibernating, binary }) {
  assert.ok(hibernating >= 1.99, `only ${hibernating} of a control's two processes hibernate`);
  assert.ok(binary < 1.5 * RECEIVE_BUFFER_BYTES, `a control keeps ${binary} bytes in binaries`);
}

// The first tabs load code and fill caches, so they are not counted.
async function measureTabKb(run, kind, where) {
  const site = await startSite(run);
  const used = async () => ({ ...(await site.get("/memory")), gateway: site.gateway.rss() * 1024 });
  await open(site[where], kind, 200);
  await sleep(REST_MS);
  const before = await used();
  await open(site[where], kind, TABS);
  await sleep(REST_MS);
  const after = await used();
  const tab = Object.fromEntries(Object.keys(after).map((key) => [key, (after[key] - before[key]) / TABS]));
  await stopSites(run);
  if (where === "own") assertLeanControl(tab);
  return (tab.total + (where === "ours" ? tab.gateway : 0)) / 1024;
}

const tabKb = new Map();
async function tabMemory(run, ...sides) {
  for (const side of sides) if (!tabKb.has(`${side}`)) tabKb.set(`${side}`, await measureTabKb(run, ...side));
  return [sides.map((side) => tabKb.get(`${side}`))];
}

// A tab's process has hibernated before its next heartbeat, and a round includes as many hibernations as wakings.
async function heartbeatsOf(side, kind) {
  const tabs = await open(side, kind, TABS);
  const perSecond = Math.min(333, TABS / 7);
  let beaten = 0;
  const beat = (count) => paced(count, perSecond, () => tabs[beaten++ % TABS].push("phoenix", "heartbeat"));
  return async () => {
    await beat(perSecond * 6);
    return cpuOf(side, Math.ceil(perSecond * 4), () => beat(perSecond * 4));
  };
}

async function heartbeats(run) {
  const ours = await heartbeatsOf((await startSite(run)).ours, "stream");
  const control = await heartbeatsOf((await startSite(run)).own, "channel");
  await sleep(REST_MS);
  return inTurns(ours, control);
}

// The sides follow each other, since the sockets of both might exceed the limit of open files.
async function changesOf(run, kind, where, pauseMs) {
  const site = await startSite(run);
  const tabs = await open(site[where], kind, FOLLOWERS);
  const change = async () => {
    await Promise.all([...tabs.map((tab) => tab.next(() => true)), site.get(`/change/${kind}`)]);
    await sleep(pauseMs);
  };
  await sleep(REST_MS);
  await change();
  const costs = [];
  while (costs.length < rig.ROUNDS) costs.push(await cpuOf(site[where], FOLLOWERS, change));
  await stopSites(run);
  return costs;
}

const changes = (pauseMs) => async (run) => {
  const ours = await changesOf(run, "stream", "ours", pauseMs);
  return (await changesOf(run, "channel", "own", pauseMs)).map((control, n) => [ours[n], control]);
};

// Each user has one tab with 50 posts. `show` resolves when a tab has what it needs to show the next change.
async function liveChangesOf(side, kind, page, show) {
  const tabs = await open(side, kind, USERS, await logIn(side.site.own.port, 50, page));
  async function change() {
    for (let n = 0; n < LIVE_CHANGES; n++) {
      await sleep(200);
      await Promise.all([...tabs.map(show), side.site.get("/change/stream")]);
    }
  }
  await untilIdle(side.processes);
  await change();
  await untilIdle(side.processes);
  return () => cpuOf(side, LIVE_CHANGES * USERS, change);
}

async function fetchAtNotice(tab) {
  await tab.next(([, , , , push]) => push.has_more);
  assert.equal((await tab.call("blog/list_posts")).length, 50);
}

const takeDiff = (tab) => tab.next(([, , , event]) => event === "diff");

const liveChanges = (way) => async (run) => inTurns(
  await liveChangesOf((await startSite(run)).ours, "follower", "/posts", fetchAtNotice),
  await liveChangesOf((await startSite(run)).own, "view", `/table/${way}`, takeDiff),
);

// ---- Calls

// Each resolves with a function for each session, which lists its posts.
const CALLERS = {
  exposed: async (site, sessions) =>
    (await open(site.ours, "caller", USERS, sessions)).map((tab) => () => tab.call("blog/list_posts")),
  channel: async (site, sessions) =>
    (await open(site.own, "channel", USERS, sessions))
      .map((tab, n) => () => tab.push(`posts:${sessions[n].id}`, "list_posts")),
  controller: (site, sessions) => Promise.all(sessions.map(async ({ cookie }) => {
    const request = `GET /list_posts HTTP/1.1\r\nHost: localhost\r\nCookie: ${cookie}\r\n\r\n`;
    const get = await connect(site.own.port, request);
    site.tabs.push(get);
    return async () => JSON.parse(await get());
  })),
};

function busy(callers) {
  let left = CALLS;
  return Promise.all(callers.map(async (call) => {
    while (left-- > 0) await call();
  }));
}

// A caller has one call under way at a time.
function steady(callers) {
  const last = [];
  return paced(CALLS, 200, (n) => (last[n % USERS] = Promise.resolve(last[n % USERS]).then(callers[n % USERS])));
}

// Resolves with the CPU time for a call, and with percentiles of the milliseconds until its answer.
async function costOfCalls(side, callers, load) {
  const times = [];
  const timed = (call) => async () => {
    const begun = performance.now();
    await call();
    times.push(performance.now() - begun);
  };
  const cpu = await cpuOf(side, CALLS, () => load(callers.map(timed)));
  times.sort((a, b) => a - b);
  return { cpu, p50: times[times.length >> 1], p99: times[Math.floor(times.length * 0.99)] };
}

// Takes a comparison whose costs have several figures. The rows for these figures share one run of it.
function figuresOf(compare) {
  let rounds;
  return (figure) => async (run) => (rounds ??= await compare(run)).map((round) => round.map((cost) => cost[figure]));
}

const calls = (posts, load, control) => figuresOf(async (run) => {
  const site = await startSite(run);
  const sessions = await logIn(site.own.port, posts);
  const [ours, theirs] = [await CALLERS.exposed(site, sessions), await CALLERS[control](site, sessions)];
  for (const [n, call] of ours.entries()) assert.deepEqual(await call(), await theirs[n]());
  assert.equal((await ours[0]()).length, posts);
  await busy([...ours, ...theirs]);
  await untilIdle(site.ours.processes);
  return inTurns(() => costOfCalls(site.ours, ours, load), () => costOfCalls(site.own, theirs, load));
});

// Resolves with the node's memory in use. The calls come in groups that Ecto's pool can serve.
async function waitingMb(run, site) {
  const tabs = await open(site.ours, "caller", 100);
  await tabs[0].call("blog/list_posts");
  await untilIdle(site.ours.processes);
  for (let sent = tabs.length; sent <= WAITING_CALLS; sent += tabs.length) {
    for (const tab of tabs) tab.request("blog/wait");
    await eventually(async () => (await site.get("/waiting")) === sent, `${sent} calls wait`);
  }
  const { total } = await site.get("/memory");
  await stopSites(run);
  return total / 2 ** 20;
}

// A hundred calls of each tab run at once.
async function waitingCalls(run) {
  const options = { channel: ", in_order: false" };
  const ours = await waitingMb(run, await startSite(run, options));
  return [[ours, await waitingMb(run, await startLastRelease(run, options))]];
}

// ---- Exports

// Resolves with the count of the rows that arrive, and the stream's error. Parsing each would make a quick reader
// the slowest part.
function read(tab, name, rows, bytesPerSecond = Infinity) {
  const begun = performance.now();
  let [count, bytes] = [0, 0];
  tab.request(`blog/${name}`, { rows });
  return new Promise((resolve) => {
    tab.listener = (data) => {
      if (data.includes("The title of post")) count++;
      else if (JSON.parse(data)[4].has_more === false) resolve({ count, error: JSON.parse(data)[4].error });
      bytes += data.length;
      const earlyMs = begun + (bytes * 1000) / bytesPerSecond - performance.now();
      if (earlyMs > 20 && !tab.ws.isPaused) {
        tab.ws.pause();
        setTimeout(() => tab.ws.resume(), earlyMs);
      }
    };
  });
}

async function slowExport(run, rows) {
  const site = await startSite(run);
  const [tab] = await open(site.ours, "caller", 1);
  const { count, error } = await read(tab, "export", rows, SLOW_BYTES_PER_S);
  const mb = sum(site.ours.processes.map(peakKb)) / 1024;
  await stopSites(run);
  console.log(`  ${count} of ${rows} rows reach a reader of 2 MB/s${count < rows ? `: MISSED, ${error}` : ""}`);
  return mb;
}

// `readAll` resolves with the count of the rows that it has got.
async function quickExportOf(side, readAll) {
  const rows = EXPORT / 10;
  await readAll(rows / 10);
  await untilIdle(side.processes);
  return () => cpuOf(side, rows, async () => assert.equal(await readAll(rows), rows));
}

async function exportByStream(site, name) {
  const [tab] = await open(site.ours, "caller", 1);
  return quickExportOf(site.ours, async (rows) => (await read(tab, name, rows)).count);
}

const exportByController = ({ own, sessions: [{ cookie }] }, chunk) => quickExportOf(own, async (rows) => {
  const { body } = await httpGet(own.port, `/export/${rows}/${chunk}`, { headers: { cookie }, ms: 300000 });
  return body.split("\n").length - 1;
});

const exportBesideRelease = (name) => async (run) =>
  inTurns(await exportByStream(await startSite(run), name), await exportByStream(await startLastRelease(run), name));

const exportBesideController = (chunk) => async (run) => {
  const site = await startSite(run);
  return inTurns(await exportByStream(site, "export_posts"), await exportByController(site, chunk));
};

async function unreadRows(run) {
  const { ours, sessions } = await startSite(run);
  const among = (rows) => () => costOfUnreadRow(ours.port, sessions[0], rows);
  await among(15000)();
  return inTurns(among(150000), among(15000));
}

const steadyCalls = calls(5, steady, "controller");
const [STREAM, LIVE, CHANNEL] = [["stream", "ours"], ["live", "ours"], ["channel", "own"]];
const LIVE_TAB = "memory of an idle tab with a live result";
const memory = (...sides) => (run) => tabMemory(run, ...sides);
const largeExport = async (run) => [[await slowExport(run, EXPORT), await slowExport(run, EXPORT / 10)]];

// A workload, the alternative, the budget, how to measure, and the unit.
const ROWS = [
  ["memory of an idle tab with a stream", "channel", null, memory(STREAM, CHANNEL), "KB"],
  [LIVE_TAB, "channel", null, memory(LIVE, CHANNEL), "KB"],
  [`${LIVE_TAB}, beside a LiveView`, "LiveView", null, memory(LIVE, ["view", "own"]), "KB"],
  [`${LIVE_TAB}, beside a LiveView behind beamgate`, "LiveView", null, memory(LIVE, ["view", "ours"]), "KB"],
  ["CPU for an idle tab's heartbeat", "channel", null, heartbeats],
  ["CPU for each follower of a change", "broadcast", null, changes(1000)],
  ["CPU for each follower of a rare change", "broadcast", null, changes(6000)],
  ["CPU for 5 posts with the session", "controller", null, calls(5, busy, "controller")("cpu")],
  ["CPU for 50 posts with the session", "controller", null, calls(50, busy, "controller")("cpu")],
  ["CPU for 50 posts, beside a channel", "channel", null, calls(50, busy, "channel")("cpu")],
  ["CPU for 5 posts, 200 calls a second", "controller", null, steadyCalls("cpu")],
  ["p50 latency of 5 posts, 200 calls a second", "controller", null, steadyCalls("p50"), "ms"],
  ["p99 latency of 5 posts, 200 calls a second", "controller", null, steadyCalls("p99"), "ms"],
  ["CPU for a change of 50 live posts, beside a generated LiveView", "LiveView", null, liveChanges("reload")],
  ["CPU for a change of 50 live posts, beside a hand-tuned LiveView", "LiveView", null, liveChanges("insert")],
  ["peak memory of a large export to a slow reader", "a tenth of it", 1.2, largeExport, "MB"],
  ["CPU for an exported row, beside a chunk for each row", "controller", null, exportBesideController(1)],
  ["CPU for an exported row, beside chunks of 100 rows", "controller", null, exportBesideController(100)],
  ["CPU for an exported record by `fields`", LAST_RELEASE, 1.05, exportBesideRelease("export_posts")],
  ["CPU for an exported map with two dates", LAST_RELEASE, null, exportBesideRelease("export")],
  ["the client's CPU for a row among 150,000 unread ones", "among 15,000", 2, unreadRows],
  ["the node's memory with 10,000 waiting calls", LAST_RELEASE, 1.2, waitingCalls, "MB"],
];

async function measureRows(run, database) {
  Object.assign(run, { database, sites: [] });
  console.log(`guide: gateway and node together, medians of ${rig.ROUNDS} rounds\n`);
  for (const [what, control, budget, compare, unit = "µs"] of ROWS) {
    if (!isWanted(what)) continue;
    reportCost(what, control, await compare(run), budget, unit);
    await stopSites(run);
  }
}

// A tab's listener throws when it gets an error, and the servers must end then too.
const failed = new Promise((_, reject) => process.on("uncaughtException", reject));
rig.measure((run) => withPostgres((database) => Promise.race([measureRows(run, database), failed])));
