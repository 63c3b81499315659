// `make bench ONLY=live`: pages with live results, beside the gateway, the package and the client of the last release.
//   CASE=pattern     only the scenes whose names match this regular expression
//   FOLLOWERS=5000   of the popular list
//   WORKERS=1        of the gateway that serves that list
//   CONTROL=0        leaves the last release out
//   BASELINE=program the last release, which is built otherwise
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const os = require("node:os");
const { Run, ctl, eventually, sleep } = require("../e2e/harness");
const { BoardSite, buildReleases } = require("../e2e/support/board_site");
const { allShow } = require("../e2e/support/followers");
const { startLine } = require("../e2e/support/till");
const { buildRelease } = require("./call_rig");

const { CASE = "", FOLLOWERS = 5000, WORKERS = 1, CONTROL = "1" } = process.env;
const WAIT_MS = 300000;
const WAYS = ["channel", "polling", "fetch"];
const RATE_LIMIT = "rate_limiter: {global_limits: [{key: user_id, max_requests: 200, window_ms: 60000}]}";
const NO_LIMITS = fs.readFileSync(`${__dirname}/beamgate-bench.yml`, "utf8").match(/^limits:[^]*/m)[0];

const times = (length, make) => Array.from({ length }, (_, n) => make(n));
const show = (tabs, title) => allShow(tabs, (shown) => (shown.title ?? shown) === title, title, WAIT_MS);
const saves = async (api, title) => !(await api.attempt("board/save", { title })).error;
const share = (outcomes) => `${outcomes.filter(Boolean).length} of ${outcomes.length}`;

async function secondsOf(work) {
  const begun = performance.now();
  await work();
  return ((performance.now() - begun) / 1000).toFixed(1);
}

async function rows(site) {
  const api = (await site.start({ more: RATE_LIMIT })).connect();
  const tabs = times(30, (row) => site.follow(api, "board/row", { row }));
  const outcomes = [];
  await show(tabs, "first");
  for (let row = 0; row < 15; row++) {
    await Promise.all([saves(api, `${row}:new`), sleep(1000)]);
    outcomes.push(tabs[row].shown === `${row}:new`);
  }
  return `${share(outcomes)} saves succeed and show`;
}

async function ownWrites(site) {
  const line = await startLine((await site.start({ more: RATE_LIMIT })).gateway.port, 20);
  const api = site.connect({ port: new URL(line.url).port });
  const tab = site.follow(api, "board/mine");
  async function msUntilShown(n) {
    await sleep(n * 1000);
    const begun = performance.now();
    assert.ok(await saves(api, `${n}`));
    while (!(Number(tab.shown.title) >= n)) await sleep(2);
    return performance.now() - begun;
  }
  await show([tab], "first");
  return `the slowest of 30 shows after ${Math.round(Math.max(...(await Promise.all(times(30, msUntilShown)))))} ms`;
}

async function popularList(site) {
  await site.start({ more: `${WORKERS > 1 ? `workers: ${WORKERS}` : ""}\n${NO_LIMITS}` });
  const [editor, bystander] = [site.connect({ user: "front" }), site.connect()];
  const [outcomes, seconds] = [[], []];
  while (site.tabs.length < FOLLOWERS)
    await show(times(250, () => site.follow(site.connect(), "board/front")), "first");
  for (const title of ["one", "two", "three"]) {
    await sleep(3000);
    assert.ok(await saves(editor, title));
    const saving = setInterval(() => outcomes.push(saves(bystander, title)), 250);
    seconds.push(await secondsOf(() => show(site.tabs, title)));
    clearInterval(saving);
  }
  return `${share(await Promise.all(outcomes))} saves succeed; all are current after ${seconds.join(", ")} s`;
}

async function tenTabs(site) {
  await site.start();
  for (let n = 0; n < 10; n++) {
    const api = site.connect({ user: "collector" });
    const tabs = times(100, (row) => site.follow(api, "board/row", { row }));
    await eventually(() => tabs.every((tab) => tab.shown || tab.isStale), "the rows", WAIT_MS);
  }
  const outcomes = [];
  for (let row = 0; row < 20; row++, await sleep(200)) outcomes.push(await saves(site.users[0], `${row}:new`));
  return `${share(outcomes)} saves succeed`;
}

// Twelve tabs of one user, by all transports. A further one that polls has been closed, and has missed some changes.
const deploy = (event, follows) => async (site) => {
  await site.start({ more: "workers: 2" });
  const apis = times(13, (n) => site.connect({ way: WAYS[(n + 1) % WAYS.length], user: "ann" }));
  await Promise.all(apis.map((api) => api.call("board/mine", {}, { retries: 9 })));
  if (follows) await show(apis.map((api) => site.follow(api, "board/mine")), "first");
  apis[0].abandon();
  for (let n = 0; n < 3; n++, await sleep(300)) assert.ok(await saves(apis[1], "next"));
  return `${await secondsOf(() => event(site))} s`;
};

async function upgrade({ gateway }) {
  void ctl(gateway, "upgrade").catch(() => {});
  await gateway.waitLine(/upgrade finished/, WAIT_MS);
}

const EVENTS = {
  "a gateway's stop": ({ gateway }) => gateway.stop(WAIT_MS),
  "a node's stop": ({ nodes }) => nodes[0].kill("SIGTERM", WAIT_MS),
  "an upgrade": upgrade,
};

async function frozenNode(site) {
  await site.start({ nodes: 2 });
  const tabs = times(40, (n) => site.follow(site.connect({ way: WAYS[n % 3], user: "front" }), "board/front"));
  await show(tabs, "first");
  site.nodes[0].process.kill("SIGSTOP");
  await site.nodes[1].run('Board.put(struct(Board.Scope, user: "front"), "next")');
  return `all are current after ${await secondsOf(() => show(tabs, "next"))} s`;
}

const SCENES = [
  ["30 live rows, with 200 calls a minute", rows],
  ["own writes, with a round trip of 40 ms", ownWrites],
  [`a bystander beside ${FOLLOWERS} followers`, popularList],
  ["ten tabs of 100 live rows", tenTabs],
  ...Object.entries(EVENTS).flatMap(([name, event]) => [
    [`${name} without followers`, deploy(event, false)],
    [`${name} with followers`, deploy(event, true)],
  ]),
  ["a frozen node", frozenNode],
];

async function main() {
  const baseline = CONTROL !== "0" && (process.env.BASELINE || buildRelease());
  const run = await Run.start();
  try {
    const releases = await buildReleases(run, baseline);
    for (const [name, scene] of SCENES.filter(([name]) => new RegExp(CASE).test(name))) {
      console.log(name);
      for (const version of baseline ? Object.keys(releases) : ["now"]) {
        const site = new BoardSite(run, releases[version]);
        console.log(`  ${version}: ${await scene(site)} (load ${os.loadavg()[0].toFixed(1)})`);
        await site.stop();
      }
    }
  } finally {
    await run.stop();
  }
}

// phoenix.js keeps the timers of channels that were never left.
main().then(() => process.exit(0));
