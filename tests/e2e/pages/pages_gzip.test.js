// The cache compresses text files (U-2801), and a file stands in for an application that is down (U-2802).
// @all-watchers
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const zlib = require("node:zlib");
const { Certs } = require("../certs");
const { eventually, freePort, httpGet } = require("../harness");
const { visit } = require("../support/keys_rig");
const { startGateway, startNode, startRun } = require("../support/pages_rig");
const { begin, bodyOf } = require("../../hosted/table/page_rows");

const IMMUTABLE = "public, max-age=31536000, immutable";
const DOWN = `<!doctype html><h1>Gleich zurück</h1>${"<!-- a picture -->".repeat(20000)}`;
let run, node, gateway;

const script = (name, lines) => Array.from({ length: lines }, (_, i) => `${name}(${i + 1});`).join("");

// Bandit compresses no file. `body` is its bytes, or the number of its lines.
function offer(name, body, more = {}) {
  const usual = { "cache-control": IMMUTABLE, "content-type": "text/javascript; charset=utf-8", etag: '"a"' };
  const list = Object.entries({ ...usual, ...more }).map(([key, value]) => `{"${key}", ${JSON.stringify(value)}}`);
  fs.writeFileSync(`${run.dir}/${name}`, typeof body === "number" ? script(name, body) : body);
  return node.run(`Pages.Routes.offer("${name}", [${list}], {:file, "${name}"})`);
}

async function get(name, headers = { "accept-encoding": "br, gzip" }, method = "GET", { port } = gateway) {
  const response = await begin(port, `/assets/${name}`, { headers, method }).end().answered;
  const bytes = await bodyOf(response);
  const isPacked = response.headers["content-encoding"] === "gzip";
  const text = String(isPacked ? zlib.gunzipSync(bytes) : bytes);
  return { status: response.statusCode, headers: response.headers, size: bytes.length, isPacked, text };
}

before(async () => {
  run = await startRun();
  node = await startNode(run, "app");
  fs.writeFileSync(`${run.dir}/down.html`, DOWN);
  const shared = `endpoint: Pages.Endpoint, pages: true, down_page: ${run.dir}/down.html`;
  gateway = await startGateway(
    run,
    `listen: {port: @PORT@}
applications:
  - {nodes: [${node.node}], ${shared}, asset_cache: true, hosts: [shop.test]}
  - {nodes: [gone@127.0.0.1], ${shared}, wait_ms: 0, hosts: [down.test]}
`,
  );
  await gateway.waitLine(/ready for pages/);
});
after(() => run?.stop());

it("a miss, a hit and a check all give the compressed file, which is kept once", async () => {
  await offer("app", 20000, { "accept-ranges": "bytes" });
  const answers = [await get("app"), await get("app?alias")];
  for (const isHit of [true, false])
    await eventually(async () => {
      answers.push(await get("app"));
      return "age" in answers.at(-1).headers === isHit;
    }, "a hit, and then a check");
  const wanted = script("app", 20000);
  for (const { headers, text, size } of answers) {
    assert.ok(text === wanted && size < wanted.length / 3);
    assert.deepEqual([headers.etag, headers.vary, headers["accept-ranges"]], ['W/"a"', "accept-encoding", undefined]);
    assert.equal(Number(headers["content-length"]), size);
  }
  const overhead = (await gateway.gauge("asset_cache_bytes")) - wanted.length - answers[0].size;
  assert.ok(overhead > 0 && overhead < 4096, `${overhead}`);
  await gateway.ctl("clear-assets");
  assert.equal(await gateway.gauge("asset_cache_bytes"), 0);
});

it("each of many clients gets its own file in a coding that it accepts, while others leave", async () => {
  const files = [500, 3000, 30000, 100000].map((lines, i) => ({ name: `f${i}`, lines, text: script(`f${i}`, lines) }));
  for (const { name, lines } of files) await offer(name, lines);
  const client = async (_, i) => {
    const [{ name, text }, accepted] = [files[i % 4], ["gzip", "identity", "gzip;q=0, br"][i % 3]];
    const leaving = begin(gateway.port, `/assets/${name}`, { headers: { "accept-encoding": "gzip" } });
    leaving.end(() => leaving.destroy());
    const answer = await get(name, { "accept-encoding": accepted });
    assert.ok(answer.text === text, name);
    assert.equal(answer.isPacked, accepted === "gzip");
  };
  await Promise.all(Array.from({ length: 24 }, client));
  await eventually(async () => (await gateway.gauge("pages_in_flight")) === 0, "no page is left");
});

it("the plain answer tells a CDN that there is another", async () => {
  await offer("both", 1000);
  for (const kind of ["miss", "hit"]) assert.equal((await get("both", {})).headers.vary, "accept-encoding", kind);
});

it("a file that breaks off before it is compressed gives 502", async () => {
  const lines = `{"cache-control", "${IMMUTABLE}"}, {"content-type", "text/css"}, {"content-length", "5000"}`;
  await node.run(`Pages.Routes.offer("cut", [${lines}], :broken)`);
  assert.equal((await get("cut")).status, 502);
});

it("gzip, the down page, SNI and the redirect work with workers, and after an upgrade", async () => {
  const [certs, secure, plain] = [new Certs(run), await freePort(), await freePort()];
  const ca = certs.authority();
  const pairs = ["shop", "down"].map((name) => certs.leaf(name, ca, { names: `DNS:${name}.test` }));
  const shared = `endpoint: Pages.Endpoint, pages: true, down_page: ${run.dir}/down.html`;
  const text = `workers: 2
drain: {delay_ms: 0}
listen: {port: @PORT@}
listeners:
  - {port: ${secure}, tls_certificates: [${pairs.map(({ crt, key }) => `{certificate: ${crt}, key: ${key}}`)}]}
  - {port: ${plain}, https_redirect: 443}
applications:
  - {nodes: [${node.node}], ${shared}, asset_cache: true, hosts: [shop.test]}
  - {nodes: [gone@127.0.0.1], ${shared}, wait_ms: 0, hosts: [down.test]}
`;
  const front = await startGateway(run, text, { name: "front" });
  await offer("front", 1000);
  await eventually(() => front.count(/ready for pages/) >= 2, "both workers have the node");
  const client = async (name) => {
    const host = `${name}.test`;
    assert.equal((await visit(secure, { servername: host })).name, name);
    assert.equal((await httpGet(plain, "/a", { headers: { host } })).headers.location, `https://${host}/a`);
    const answer = await get("front", { Host: host, "accept-encoding": "gzip" }, "GET", front);
    assert.ok(name === "down" ? answer.text === DOWN : answer.isPacked && answer.text === script("front", 1000), name);
  };
  const clients = () => Promise.all(Array.from({ length: 12 }, (_, i) => client(i % 2 ? "shop" : "down")));
  await clients();
  assert.equal((await front.ctl("upgrade")).code, 0);
  await clients();
  await front.stop();
});

it("leaves alone what is small, no text, coded, private, marked, or does not shrink", async () => {
  const rows = [
    [10],
    [1000, { "content-type": "image/png" }],
    [1000, { "content-encoding": "br" }],
    [1000, { "cache-control": "private" }],
    [1000, { "cache-control": `${IMMUTABLE}, no-transform` }],
    [crypto.createHash("shake128", { outputLength: 3000 }).digest()],
  ];
  for (const [i, row] of rows.entries()) {
    await offer(`plain${i}`, ...row);
    for (const { status, isPacked, headers } of [await get(`plain${i}`), await get(`plain${i}`)])
      assert.deepEqual([status, isPacked, headers.etag], [200, false, '"a"'], `row ${i}`);
  }
});

it("the down page replaces the gateway's own 502 and 503, and a reload reads it again", async () => {
  const down = (method) => get("any", { Host: "down.test" }, method);
  const { status, headers, text } = await down();
  assert.deepEqual([status, headers["cache-control"], headers["retry-after"]], [503, "no-store", "5"]);
  assert.ok(text === DOWN && headers["content-type"].startsWith("text/html"));
  assert.equal((await down("HEAD")).size, 0);
  for (const content of ["soon", ""]) {
    fs.writeFileSync(`${run.dir}/down.html`, content);
    await gateway.ctl("reload");
    assert.equal((await down()).text, "soon");
  }
  await node.run('Pages.Routes.offer("dies", [], :die); Pages.Routes.offer("busy", [], 503)');
  const told = [await get("dies"), await get("busy")].map((answer) => `${answer.status} ${answer.text}`);
  assert.deepEqual(told, ["502 soon", "503 "]);
});
