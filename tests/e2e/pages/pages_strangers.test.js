// Nobody gets another visitor's data, whatever the application does (U-031). SEED=n repeats the choices, and
// STRANGERS_PAGES sets their number.
// @again with a fresh seed
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { COWBOY, release, startGateway, startNode, startRun, waiting } = require("../support/pages_rig");
const { BALANCER, visitAsStrangers } = require("../support/strangers");
const { ask, begin, bodyOf } = require("../../hosted/table/page_rows");

const SEED = Number(process.env.SEED || 1);
const PAGES = Number(process.env.STRANGERS_PAGES || 1200);
let run, node, port;

before(async () => {
  run = await startRun();
  node = await startNode(run, "app");
  await node.run("Logger.configure(level: :critical)");
  const gateway = await startGateway(
    run,
    `listen: {port: @PORT@, http2: true, trusted_proxies: [${BALANCER}]}
applications: [{nodes: [app@127.0.0.1], endpoint: Pages.Endpoint, pages: true}]
`,
  );
  port = gateway.port;
  await gateway.waitLine(/ready for pages/, 120000);
});

after(() => run?.stop());

it(`each of 24 strangers gets only its own status, cookies, body and messages, SEED=${SEED}`, async () => {
  const { answers, wrong } = await visitAsStrangers(port, SEED, 24, (answers) => answers >= PAGES);
  assert.deepEqual(wrong.slice(0, 8), [], `${wrong.length} of ${answers}: ${JSON.stringify(wrong.slice(0, 8))}`);
});

it("a whole response leaves its connection for the next request", { skip: COWBOY && "it needs Bandit" }, async () => {
  const post = { method: "POST", body: "x" };
  const seen = new Set();
  for (const [target, options] of [["/text"], ["/text", { method: "HEAD" }], ["/asset.js"], ["/upload", post]])
    for (let i = 0; i < 5; i++) {
      assert.equal((await ask(port, target, options)).status, 200);
      seen.add((await ask(port, "/connection")).body);
    }
  assert.match([...seen].join(" "), /^\[#Port<[\d.]+>\]$/);
});

// The body is never sent, so the node has read all that has come when it answers.
for (const framing of [{ "content-length": 4 }, { "transfer-encoding": "chunked" }]) {
  const title = `a request that still owes its body leaves no connection: ${Object.keys(framing)}`;
  it(title, { skip: COWBOY && "it needs Bandit" }, async () => {
    const request = begin(port, "/connection", { method: "POST", headers: { ...framing, connection: "keep-alive" } });
    request.flushHeaders();
    const used = String(await bodyOf(await request.answered));
    request.destroy();
    assert.match(used, /^\[#Port<[\d.]+>\]$/);
    assert.notEqual((await ask(port, "/connection")).body, used);
  });
}

it("a second answer is named in the node's log", { skip: COWBOY && "it needs Bandit" }, async () => {
  await node.run("Logger.configure(level: :warning)");
  assert.equal((await ask(port, "/stranger/twice/ann")).status, 302);
  await node.waitLine(/a request was answered twice/);
});

it("work after a response holds up nobody, and is not cut short", async () => {
  for (const method of ["GET", "HEAD", "POST"]) {
    assert.equal((await ask(port, `/linger/${method}`, { method })).status, 200);
    await waiting(node, method);
    for (let i = 0; i < 30; i++) assert.equal((await ask(port, "/status/200")).status, 200);
    assert.equal(await node.run(`length(:pg.get_local_members(:waiting, "${method}"))`), "1");
    await release(node, method);
  }
});
