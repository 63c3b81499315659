// Assets while nodes have different versions (U-040, U-041), and their cache (U-042 to U-044).
// tests/unit/pages/test_asset_cache.c has the rules for headers, and the bounds.
"use strict";
const assert = require("node:assert/strict");
const http = require("node:http");
const http2 = require("node:http2");
const { after, before, it } = require("node:test");
const { eventually } = require("../harness");
const { startGateway, startNode, startRun } = require("../support/pages_rig");
const { ask, begin, bodyOf } = require("../../hosted/table/page_rows");

const DIGEST = "0123456789abcdef0123456789abcdef";
const ONCE = `once-${DIGEST}.js`;
const IMMUTABLE = `{"cache-control", "public, max-age=31536000, immutable"}`;
let run, nodes, plain, cached;

const times = (count, fn) => Promise.all(Array.from({ length: count }, (_, i) => fn(i)));
const offer = (node, name, headers = IMMUTABLE, body = `"${name}"`) =>
  node.run(`Pages.Routes.offer("${name}", [${headers}], ${body})`);
const sum = (numbers) => numbers.reduce((a, b) => a + Number(b), 0);
const asked = async (name) =>
  sum(await Promise.all(nodes.map((node) => node.run(`length(Pages.Routes.noted("${name}"))`))));
const get = (gateway, name, options) => ask(gateway.port, `/assets/${name}`, options);
const listed = async (gateway) => JSON.parse((await gateway.ctl("assets", "--json")).out);

async function start(name, more, top = "") {
  const text = `${top}listen: {port: @PORT@, http2: true}
applications: [{nodes: [${nodes.map((node) => node.node)}], endpoint: Pages.Endpoint, pages: true, ${more}}]
`;
  const gateway = await startGateway(run, text, { name });
  const listeners = nodes.length * (top ? 2 : 1);
  await eventually(() => gateway.count(/ready for pages/) >= listeners, "all listeners are ready", 120000);
  return gateway;
}

before(async () => {
  run = await startRun();
  nodes = [await startNode(run, "app0"), ...(await times(2, (i) => startNode(run, `app${i + 1}`)))];
  plain = await start("plain", "");
  cached = await start("cached", "asset_cache: true, access_log: true, wait_ms: 100");
});

after(() => run?.stop());

it("a digested asset that one node of three has is served, by GET and HEAD", async () => {
  const names = [`app-${DIGEST}.css`, "chunk-A2B3C4D5.js", "index-Bx_3-a9d.js"];
  for (const [i, name] of names.entries()) {
    await offer(nodes[i], name);
    const answers = await times(30, (n) => get(plain, `${name}?vsn=d`, { method: n % 3 ? "GET" : "HEAD" }));
    for (const [n, { status, body }] of answers.entries()) assert.deepEqual([status, body], [200, n % 3 ? name : ""]);
  }
  assert.equal(await plain.gauge('pages_total{status="4xx"}'), 0);
});

it("an asset that no node has gets the application's 404, and other requests are never repeated", async () => {
  assert.equal((await get(plain, `none-${DIGEST}.js`)).body, "no such asset");
  assert.equal(await asked(`none-${DIGEST}.js`), 3);
  assert.equal((await get(plain, "user-settings.js")).status, 404);
  assert.equal((await get(plain, `post-${DIGEST}.js`, { method: "POST" })).status, 404);
  assert.deepEqual([await asked("user-settings.js"), await asked(`post-${DIGEST}.js`)], [1, 1]);
});

it("a flood of invented names does not multiply the load, and others still get their assets", async () => {
  const FLOOD = 600;
  const agent = new http.Agent({ keepAlive: true, maxSockets: 4 });
  const [before, began] = [await asked("assets"), Date.now()];
  const invent = (i) => get(plain, `x-${String(i).padStart(32, "0")}.js`, { agent, localAddress: "127.0.0.7" });
  assert.deepEqual(new Set((await times(FLOOD, invent)).map((answer) => answer.status)), new Set([404]));
  agent.destroy();
  const repeats = (await asked("assets")) - before - FLOOD;
  assert.ok(repeats <= 110 + (Date.now() - began) / 200, `${repeats} repeats`);
  await offer(nodes[2], `new-${DIGEST}.js`);
  for (let i = 0; i < 6; i++) assert.equal((await get(plain, `new-${DIGEST}.js`)).status, 200);
});

it("without the option nothing is kept", async () => {
  for (const node of nodes) await offer(node, "each.js");
  for (let i = 0; i < 3; i++) await get(plain, "each.js");
  assert.deepEqual([await asked("each.js"), await listed(plain)], [3, []]);
});

it("the node is asked once, and a hit has its headers but none of another request", async () => {
  for (const node of nodes) await offer(node, ONCE, `${IMMUTABLE}, {"content-type", "text/javascript"}`);
  const first = await get(cached, `${ONCE}?vsn=d`, { headers: { "X-Echo": "Ann's secret" } });
  const { headers, body } = await get(cached, `${ONCE}?vsn=d`);
  const { "x-request-id": id, "x-echo": echo, ...lasting } = first.headers;
  const { age, ...replayed } = headers;
  assert.deepEqual([body, replayed, echo], [ONCE, lasting, "Ann's secret"]);
  assert.match(`${id} ${age}`, /^\d+ \d+$/);
  assert.deepEqual([await asked(ONCE), await cached.gauge("asset_cache_hits_total")], [1, 1]);
  await cached.waitLine(new RegExp(`status=200 bytes=40 .* node=app\\S+ request_id="${id}" host="shop.test"$`));
  await cached.waitLine(/path="\/assets\/once-\w+.js" status=200 bytes=40 .* node=cache host="shop.test"$/);
});

it("HEAD, ranges, conditions, credentials and other keys go to the node", async () => {
  const headers = [{ Range: "bytes=0-1" }, { "If-None-Match": "x" }, { Authorization: "x" }, { Host: "b.test" }];
  for (const options of [{ method: "HEAD" }, ...headers.map((each) => ({ headers: each }))])
    assert.equal((await get(cached, `${ONCE}?vsn=d`, options)).headers.age, undefined);
  assert.equal((await get(cached, `${ONCE}?vsn=e`)).headers.age, undefined);
  assert.equal(await asked(ONCE), 7);
});

it("strangers on both versions of HTTP each get the variant that they ask for", async () => {
  for (const node of nodes) await offer(node, "varied.js", `${IMMUTABLE}, {"vary", "X-Echo"}`, ":echo");
  const session = http2.connect(`http://127.0.0.1:${cached.port}`);
  const byHttp2 = async (echo) => {
    const stream = session.request({ ":path": "/assets/varied.js", ":authority": "shop.test", "x-echo": echo });
    return String(await bodyOf(stream));
  };
  const byHttp1 = async (echo) => (await get(cached, "varied.js", { headers: { "X-Echo": echo } })).body;
  // The node does not get a header that Connection names, so its answer must not be kept for that header's value.
  await get(cached, "varied.js", { headers: { "X-Echo": "v0", Connection: "x-echo" } });
  const began = Date.now();
  for (let round = 0; round < 5; round++)
    await times(20, async (i) => assert.equal(await [byHttp1, byHttp2][i % 2](`v${i % 5}`), `v${i % 5}`));
  session.close();
  assert.ok((await asked("varied.js")) <= 21 + 5 * Math.floor((Date.now() - began) / 3000));
});

it("clients that do not read share one copy of a large asset, and get all of it later", async () => {
  const BYTES = 8e6;
  const name = `large-${DIGEST}.js`;
  for (const node of nodes) await offer(node, name, IMMUTABLE, `:binary.copy("x", ${BYTES})`);
  await get(cached, name);
  const before = cached.rss();
  const responses = await times(20, () => begin(cached.port, `/assets/${name}`).end().answered);
  // A sanitizer keeps what has been freed.
  if (!process.env.E2E_SLOW) assert.ok(cached.rss() - before < 20000, `it grew by ${cached.rss() - before} KB`);
  assert.match((await cached.ctl("clear-assets")).out, /removed: [1-9]/);
  assert.deepEqual([await listed(cached), await cached.gauge("asset_cache_bytes")], [[], 0]);
  for (const response of responses) assert.equal((await bodyOf(response)).length, BYTES);
  assert.equal(await asked(name), 1);
});

it("a successful DELETE ends an answer at once, and the log says why another is not kept", async () => {
  const name = `upload-${DIGEST}.js`;
  for (const node of nodes) await offer(node, name);
  await get(cached, name);
  await get(cached, name, { method: "DELETE" });
  for (const node of nodes) await node.run(`Pages.Routes.withdraw("${name}")`);
  assert.equal((await get(cached, name)).status, 404);
  for (const node of nodes) await offer(node, name);
  await get(cached, name, { headers: { "X-Mine": "immutable" } });
  await cached.waitLine(/an asset is not cached.* header="X-Mine"/);
});

it("a kept answer ends when its route begins to refuse", async () => {
  const name = "guarded.js";
  for (const node of nodes) await offer(node, name);
  await eventually(async () => "age" in (await get(cached, name)).headers, "it is kept");
  for (const node of nodes) await offer(node, name, "", "401");
  await eventually(async () => (await get(cached, name)).status === 401, "it is refused");
  assert.equal((await get(cached, name)).status, 401);
});

it("an answer that breaks off is not kept", async () => {
  for (const node of nodes) await offer(node, "broken.js", IMMUTABLE, ":broken");
  for (let i = 0; i < 2; i++) await assert.rejects(get(cached, "broken.js"), /aborted/);
  assert.deepEqual(await listed(cached), []);
});

it("workers list and empty their caches together, and an upgrade loses no asset", async () => {
  const gateway = await start("workers", "asset_cache: true", "workers: 2\n");
  const name = `app-${DIGEST}.css`;
  await eventually(async () => (await get(gateway, name)) && (await listed(gateway)).length === 2, "both have it");
  const [row] = await listed(gateway);
  assert.deepEqual([row.url, row.bytes], [`http://shop.test/assets/${name}`, name.length]);
  assert.deepEqual([row.encoding, row.application], ["identity", 0]);
  assert.match((await gateway.ctl("clear-assets")).out, /removed: 2/);
  let code;
  const upgrade = gateway.ctl("upgrade").then((result) => (code = result.code));
  while (code === undefined) assert.equal((await get(gateway, name)).body, name);
  assert.equal(await upgrade, 0);
  await gateway.stop();
});

it("an asset outlasts its node and all others, but none of a node that reloads code is kept", async () => {
  const name = `app-${DIGEST}.css`;
  await get(cached, name);
  for (const node of nodes) await node.run("Application.stop(:table)");
  assert.deepEqual([(await get(cached, name)).body, (await get(cached, "each.js")).status], [name, 503]);
  const from = cached.lines.length;
  await nodes[0].run(`config = Application.get_env(:table, Pages.Endpoint)
    Application.put_env(:table, Pages.Endpoint, [code_reloader: true] ++ config)
    Application.start(:table)`);
  await cached.waitLine(/ready for pages/, 0, from);
  for (const text of ["before", "after"]) {
    await offer(nodes[0], "edited.js", IMMUTABLE, `"${text}"`);
    assert.equal((await get(cached, "edited.js?vsn=d")).body, text);
  }
});
