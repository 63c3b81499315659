// A hit of the cache is a page like any other, and equals what a node would give (U-2400). Searches pass failing nodes
// (U-040). Each case has gateways of its own.
// @timed follows the cache's real deadlines
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http2 = require("node:http2");
const { after, afterEach, before, it } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { TIMED, eventually } = require("../harness");
const { release, startGateway, startNode, startRun, waiting: isWaiting } = require("../support/pages_rig");
const { threshold } = require("../support/thresholds");
const { ask, begin, bodyOf } = require("../../hosted/table/page_rows");

const TRUST_MS = 3000;
const SEED = Number(process.env.SEED ?? 1);
const LARGE = 8e6;
const IMMUTABLE = `{"cache-control", "public, max-age=31536000, immutable"}`;
let run, nodes;
let started = 0;
const gateways = [];

const digested = (name, version = 0) => `${name}-${String(version).padStart(32, "0")}.js`;
const times = (count, fn) => Promise.all(Array.from({ length: count }, (_, i) => fn(i)));
const offer = (on, name, body) =>
  Promise.all(on.map((node) => node.run(`Pages.Routes.offer("${name}", [${IMMUTABLE}], ${body})`)));
const withdraw = (on, name) => Promise.all(on.map((node) => node.run(`Pages.Routes.withdraw("${name}")`)));
const asked = async (node, name) => Number(await node.run(`length(Pages.Routes.noted("${name}"))`));
const get = (gateway, name, options) => ask(gateway.port, `/assets/${name}`, options);
const told = ({ status, body }) => `${status} ${body}`;
const stall = (gateway, name) => begin(gateway.port, `/assets/${name}`).end().answered;
const connect = (gateway) => http2.connect(`http://127.0.0.1:${gateway.port}`).on("error", () => {});

async function byHttp2(session, target, headers = {}) {
  const stream = session.request({ ":path": target, ":authority": "shop.test", ...headers });
  const [head] = await once(stream, "response");
  return { status: head[":status"], body: String(await bodyOf(stream)) };
}

async function start(on, { cache = true, listen = "", top = "", ready = on.length } = {}) {
  const text = `${top}listen: {port: @PORT@, http2: true, ${listen}}
applications: [{nodes: [${on.map((node) => node.node)}], endpoint: Pages.Endpoint, pages: true, asset_cache: ${cache}}]
`;
  const gateway = await startGateway(run, text, { name: `gateway${started++}` });
  gateways.push(gateway);
  await eventually(() => gateway.count(/ready for pages/) >= ready, "all listeners are ready", 120000);
  return gateway;
}

before(async () => {
  run = await startRun();
  nodes = [await startNode(run, "app0"), ...(await times(2, (i) => startNode(run, `app${i + 1}`)))];
});

afterEach(() => Promise.all(gateways.splice(0).map((gateway) => gateway.stop())));
after(() => run?.stop());

it("slow clients of a large cached file take nothing from others, by either version of HTTP", async () => {
  const [gateway, name] = [await start([nodes[0]]), digested("game")];
  await offer([nodes[0]], name, `:binary.copy("x", ${LARGE})`);
  await get(gateway, name);
  const before = gateway.rss();
  const slow = await times(80, () => stall(gateway, name));
  const [greedy, other] = [connect(gateway), connect(gateway)];
  try {
    const head = { ":path": `/assets/${name}`, ":authority": "shop.test" };
    const heads = await times(100, () => once(greedy.request(head), "response"));
    assert.deepEqual(new Set(heads.map(([each]) => each[":status"])), new Set([200]));
    assert.equal((await byHttp2(other, "/text")).status, 200);
    assert.equal((await byHttp2(other, `/assets/${name}`)).body.length, LARGE);
    // A sanitizer keeps what has been freed.
    if (!process.env.E2E_SLOW) assert.ok(gateway.rss() - before < 12000, `it grew by ${gateway.rss() - before} KB`);
    assert.equal((await bodyOf(slow[0])).length, LARGE);
    assert.equal(await asked(nodes[0], name), 1);
  } finally {
    for (const each of [greedy, other, ...slow]) each.destroy();
  }
  await eventually(async () => (await gateway.gauge("pages_in_flight")) === 0, "the hits have ended");
});

it("a hit has the patience of any page, and counts in its address's share", async (t) => {
  const name = digested("film");
  await offer([nodes[0]], name, `:binary.copy("y", ${LARGE})`);
  const patient = await start([nodes[0]], { listen: "handshake_timeout_ms: 1000" });
  const strict = await start([nodes[0]], { top: "limits: {max_unread_ms: 2000, max_requests_per_address: 1}\n" });
  for (const gateway of [patient, strict]) await get(gateway, name);
  const [kept, dropped] = [await stall(patient, name), await stall(strict, name)];
  const refused = await get(strict, name);
  t.after(() => [kept, dropped].forEach((response) => response.destroy()));
  await sleep(2500);
  assert.equal((await bodyOf(kept)).length, LARGE);
  assert.equal(refused.status, 429);
  await strict.waitLine(/client reads too slowly/);
  await assert.rejects(bodyOf(dropped));
});

it("a slow first client holds up neither the node nor the cache, and a crowd causes one check", async () => {
  const [gateway, node] = [await start([nodes[0]]), nodes[0]];
  await offer([node], "crowd.js", `:binary.copy("z", ${LARGE})`);
  const first = await stall(gateway, "crowd.js");
  await eventually(async () => (await gateway.gauge("asset_cache_bytes")) > LARGE, "the file is kept");
  await sleep(TRUST_MS);
  const began = Date.now();
  const crowd = await times(20, () => stall(gateway, "crowd.js"));
  const [checks, hasWaited] = [(await asked(node, "crowd.js")) - 1, Date.now() - began >= TRUST_MS];
  assert.ok(checks === 1 || (hasWaited && checks > 1), `${checks} checks`);
  for (const response of [first, crowd[0], crowd[19]])
    assert.ok((await bodyOf(response)).equals(Buffer.alloc(LARGE, "z")));
  for (const response of crowd) response.destroy();
});

it("a crowd that waits for one check goes on in several turns", async (t) => {
  const [gateway, node] = [await start([nodes[0]]), nodes[0]];
  const session = connect(gateway);
  t.after(() => session.destroy());
  await offer([node], "turns.js", '"kept"');
  await byHttp2(session, "/assets/turns.js");
  await sleep(TRUST_MS);
  const count = 2 * threshold("page_asset.c", "RESUMED_MAX") + 2;
  for (const answer of await times(count, () => byHttp2(session, "/assets/turns.js")))
    assert.equal(told(answer), "200 kept");
  if (TIMED) assert.equal(await asked(node, "turns.js"), 2, "one miss and one check");
});

it("a catch-all route of the next version replaces no digested file, but a guard ends one", async (t) => {
  const [old, next] = nodes;
  const answers = { index: `"<html>"`, login: "302", guard: "401" };
  const names = Object.keys(answers).map((name) => digested(name));
  const gateway = await start([old, next]);
  for (const name of names) await offer([old], name, `"script"`);
  for (const name of names) assert.equal(told(await get(gateway, name)), "200 script");
  for (const [name, body] of Object.entries(answers))
    await next.run(`Pages.Routes.offer("${digested(name)}", [], ${body})`);
  t.after(() => old.run("Application.start(:table)"));
  await old.run("Application.stop(:table)");
  const guarded = names.pop();
  for (const name of [...names, ...names]) assert.equal(told(await get(gateway, name)), "200 script", name);
  for (const name of [guarded, guarded]) assert.equal((await get(gateway, name)).status, 401);
  assert.ok((await asked(next, names[0])) > 0);
});

it("a deleted file goes without a request, and so does not come back in a deploy (U-2451)", async (t) => {
  const [old, next] = nodes;
  const [script, upload, thumbnail] = [digested("quiet"), "passport-Scan0001.jpg", "thumb-Scan0002.jpg"];
  const gateway = await start([old, next]);
  const listed = async () => (await gateway.ctl("assets", "--json")).out.includes(upload);
  for (const name of [thumbnail, script, upload]) await offer([old], name, `"${name}"`);
  for (const name of [thumbnail, script, upload, upload])
    assert.equal((await get(gateway, `${name}?vsn=d`)).body, name);
  await withdraw([old], upload);
  assert.ok(await listed());
  await sleep(60000);
  await eventually(async () => !(await listed()), "the upload has gone", 20000);
  assert.equal(await asked(old, script), 2);
  assert.equal(await asked(old, thumbnail), 1, "a picture without a hit is not audited (U-2480)");
  t.after(() => old.run("Application.start(:table)"));
  await old.run("Application.stop(:table)");
  assert.equal((await get(gateway, `${upload}?vsn=d`)).status, 404);
  assert.equal((await get(gateway, `${script}?vsn=d`)).body, script);
});

it("a node that fails, dies or hangs neither ends a search nor replaces its 404", async () => {
  const gateway = await start(nodes, { cache: false });
  const [broken, old] = [nodes[0], nodes[1]];
  // A page that waits on a node sends the next ones elsewhere, so that no search begins at the broken node.
  const waiting = times(nodes.length, () => ask(gateway.port, "/wait/busy").catch(() => {}));
  for (const node of nodes) await isWaiting(node, "busy");
  for (const node of nodes.slice(1)) await release(node, "busy");
  await eventually(async () => (await gateway.gauge("pages_in_flight")) === 1, "the others are free");
  for (const how of ["500", ":die", ":hang"]) {
    const [there, missing] = ["there", "missing"].map((name) => digested(name + how.replace(":", "")));
    await offer([old], there, `"found"`);
    for (const name of [there, missing]) await offer([broken], name, how);
    const seen = [];
    for (const name of [there, there, missing]) seen.push(told(await get(gateway, name)));
    assert.deepEqual(seen, ["200 found", "200 found", "404 no such asset"], how);
    assert.ok((await asked(broken, missing)) > 0);
  }
  for (const name of ["busy", "hang"]) await release(broken, name);
  await waiting;
});

it("a search does not ask a node that is avoided", async () => {
  const gateway = await start(nodes, { cache: false });
  await offer([nodes[0]], "failing", "500");
  await offer(nodes.slice(1), "failing", `"fine"`);
  const visit = () => times(10, () => get(gateway, "failing"));
  await eventually(async () => (await visit()) && gateway.count(/is avoided/), "the node is avoided");
  const name = digested("nowhere");
  for (let i = 0; i < 12; i++) assert.equal((await get(gateway, name)).status, 404);
  assert.ok((await asked(nodes[0], name)) <= 3);
});

it("a GET by HTTP/2 that ends with an empty frame is searched for, and one that stays open is answered", async () => {
  const [gateway, name] = [await start(nodes, { cache: false }), digested("late")];
  await offer([nodes[2]], name, `"late"`);
  const session = connect(gateway);
  const open = (target) => session.request({ ":path": target, ":authority": "shop.test" }, { endStream: false });
  try {
    for (let i = 0; i < 6; i++) {
      const stream = open(`/assets/${name}`);
      await new Promise((resolve) => session.ping(resolve) || session.once("connect", resolve));
      assert.equal(String(await bodyOf(stream.end())), "late");
    }
    const began = Date.now();
    assert.match(String(await bodyOf(open("/node"))), /^app/);
    if (TIMED) assert.ok(Date.now() - began < 14000, "the answer does not wait until the node gives up on the body");
  } finally {
    session.destroy();
  }
});

it("the same visitors get the same answers with the cache and without, through changes and deploys", async () => {
  let seed = SEED;
  const draw = (n) => (seed = (seed * 48271) % 2147483647) % n;
  const uploads = Array.from({ length: 8 }, (_, i) => `upload${i}.jpg`);
  const versions = [0, 1, 2];
  // The dashboard ignores its hash, and the logo its query, so each version answers for all others too.
  const ownOf = (version) => [digested("app", version), `logo.svg?vsn=${version}`, digested("dashboard", version)];
  const urls = [...uploads.map((name) => `${name}?vsn=d`), ...versions.flatMap(ownOf)];
  for (const version of versions) {
    const names = [digested("app", version), "logo.svg", ...versions.map((each) => digested("dashboard", each))];
    for (const name of names) await offer([nodes[version]], name, `"${name} of ${version}"`);
    if (version > 0) await nodes[version].run("Application.stop(:table)");
  }
  for (const name of uploads) await offer(nodes, name, `"${name}"`);
  const pair = [await start(nodes, { cache: false, ready: 1 }), await start(nodes, { ready: 1 })];
  const sessions = pair.map(connect);
  const visit = (i, url, isHttp2) => (isHttp2 ? byHttp2(sessions[i], `/assets/${url}`) : get(pair[i], url)).then(told);
  const everGiven = new Set();

  // While two versions run, either may answer. Afterwards only a digested file of an earlier one may differ.
  async function compare(running) {
    const visitors = Array.from({ length: 80 }, () => [urls[draw(urls.length)], draw(2) === 1]);
    for (let from = 0; from < visitors.length; from += 20) {
      const check = async ([url, isHttp2]) => {
        const [plain, cached] = await times(2, (i) => visit(i, url, isHttp2));
        const versionless = (text) => text.replace(new RegExp(` of [${running.join("")}]$`), "");
        const isEarlier = url.startsWith("app-") && plain.startsWith("404") && everGiven.has(cached);
        if (url.startsWith("app-") && cached.startsWith("200")) everGiven.add(cached);
        if (isEarlier) everGiven.add("an earlier file");
        else assert.equal(versionless(cached), versionless(plain), `${url} on ${running}, SEED=${SEED}`);
      };
      await Promise.all(visitors.slice(from, from + 20).map(check));
    }
  }

  async function changeUploads() {
    for (const name of uploads) {
      const what = draw(3);
      if (what === 0) await withdraw(nodes, name);
      if (what === 1) await offer(nodes, name, `String.duplicate("${draw(1e6)}", ${1 + draw(300)})`);
    }
    await sleep(TRUST_MS);
  }

  try {
    for (const version of versions) {
      if (version > 0) {
        await nodes[version].run("Application.start(:table)");
        await eventually(() => pair.every((each) => each.count(/ready for pages/) > version), "the new node is ready");
        await compare([version - 1, version]);
        await nodes[version - 1].run("Application.stop(:table)");
      }
      await compare([version]);
      await changeUploads();
      await compare([version]);
    }
    assert.ok(everGiven.has("an earlier file"));
    assert.ok((await pair[1].gauge("asset_cache_hits_total")) > 150);
  } finally {
    for (const session of sessions) session.destroy();
    for (const node of nodes) await node.run("Application.start(:table)");
  }
});
