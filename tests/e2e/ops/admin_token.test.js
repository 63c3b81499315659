// With admin.token_file, each page and socket of the admin port needs exactly that token, and no other port has them.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { Run, httpGet } = require("../harness");
const { startAlone } = require("../support/keys_rig");

const TOKEN = "the-token-of-the-operators-of-this-gateway";
const REPORTS = "applications channels failed failures findings functions history nodes releases routes sockets";
const PAGES = ["/", "/metrics", "/live.js", ...REPORTS.split(" ").map((name) => `/${name}.json`)];
const basic = (text) => `Basic ${Buffer.from(text).toString("base64")}`;
const RIGHT = [`Bearer ${TOKEN}`, basic(`anybody:${TOKEN}`)];
const NEAR_MISSES = ["", TOKEN.slice(0, -1), TOKEN.slice(1), `${TOKEN}s`, TOKEN.toUpperCase()];
const WRONG = [
  ...NEAR_MISSES.flatMap((token) => [`Bearer ${token}`, basic(`anybody:${token}`)]),
  ...[undefined, TOKEN, basic(TOKEN), basic(`${TOKEN}:`), "Basic !"],
];
let run;

before(async () => (run = await Run.start()));
after(() => run?.stop());

const headersOf = (authorization) => (authorization ? { authorization } : {});
const statusOf = async (port, page, authorization) =>
  (await httpGet(port, page, { headers: headersOf(authorization) })).status;

it("only the probes need no token", async () => {
  fs.writeFileSync(`${run.dir}/token`, TOKEN, { mode: 0o600 });
  const { port, adminPort } = await startAlone(run, "", { admin: `token_file: ${run.dir}/token` });
  for (const page of ["/health", "/ready"]) assert.equal(await statusOf(adminPort, page), 200, page);
  for (const page of PAGES) {
    for (const right of RIGHT) assert.equal(await statusOf(adminPort, page, right), 200, page);
    assert.equal(await statusOf(port, page, RIGHT[0]), 404, page);
  }
  for (const page of [...PAGES, "/s/longpoll?user=ann", "/health/../metrics", "/healthy", "/ready.json"])
    for (const wrong of WRONG) assert.equal(await statusOf(adminPort, page, wrong), 401, `${page} with ${wrong}`);

  assert.equal((await httpGet(adminPort, "/metrics", { method: "POST", body: "a body" })).status, 401);
  for (const page of ["/nothing", "/nothing/websocket"]) assert.equal(await statusOf(adminPort, page), 401, page);
  const metrics = async () => (await httpGet(adminPort, "/metrics", { headers: headersOf(RIGHT[0]) })).body;
  const refusals = async () => Number(/^beamgate_admin_refused_total (\d+)/m.exec(await metrics())[1]);
  assert.ok(!(await metrics()).includes(TOKEN));

  const open = (headers, origin) =>
    Conn.open({ port: adminPort }, "user=ann&vsn=2.0.0", { path: "/s/websocket", headers, origin });
  const earlier = await refusals();
  for (const right of RIGHT) await (await open(headersOf(right))).close();
  for (const wrong of WRONG) await assert.rejects(open(headersOf(wrong)), { status: 401 });
  assert.equal(await refusals(), earlier + WRONG.length);

  // A browser adds the token by itself, also for another site's page. It has none for a name that was bound anew.
  await (await open(headersOf(RIGHT[1]), `http://127.0.0.1:${adminPort}`)).close();
  await assert.rejects(open(headersOf(RIGHT[1]), "http://evil.example"), { status: 403 });
  const host = `other.example:${adminPort}`;
  await assert.rejects(open({ host }, `http://${host}`), { status: 401 });
});
