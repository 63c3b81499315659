// A node that stops in order waits for the files that it holds (F-1639). Calls run on all three nodes, and each node
// serves the pages of the host NAME.example.
// @posix
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const { after, before, it } = require("node:test");
const { Run, eventually, sleep } = require("../harness");
const desk = require("../support/helpdesk");
const { read } = require("../support/http_client");

const LINE = `${"x".repeat(999)}\n`;
// A node that waits for nothing has ended by then.
const STOP_MS = 1500;

let run, a, b, c, gateway;

const call = (...args) => desk.call(gateway, "ada", ...args);

before(async () => {
  run = await Run.start();
  [a, b, c] = await Promise.all([..."abc"].map((name) => desk.startDesk(run, name)));
  const all = { node: [a, b, c].map(({ node }) => node).join() };
  const settings = desk.settings(all, { "a.example": a, "b.example": b, "c.example": c });
  gateway = await run.gateway(`${settings}drain: {node_timeout_ms: 60000}\n`);
  for (const name of "abc") await gateway.waitLine(new RegExp(`ready for pages.*${name}@`));
});
after(() => run?.stop());

it("finishes a download whose bytes leave by another node", async () => {
  const downloads = [];
  await eventually(async () => {
    const { json: url } = await call("export", { kind: "gated", text: LINE, count: 100 });
    downloads.push(await desk.visit(gateway, "GET", url, { host: "c.example" }));
    return (await a.run("Helpdesk.count(:downloads)")) !== "0";
  }, "a download runs on a");
  const ends = Promise.all(downloads.map((response) => read(response).catch(({ message }) => ({ text: message }))));
  const stopped = a.kill("SIGTERM");
  await sleep(STOP_MS);
  fs.writeFileSync(`${run.dir}/gate`, "");
  for (const { text } of await ends) assert.ok(text === LINE.repeat(101), text.slice(0, 80));
  await stopped;
});

it("keeps a file for the call that follows its PUT, but does not wait long for an abandoned one", async () => {
  const file = { name: "a.txt", type: "text/plain", size: 4 };
  const ask = async () => (await call("attach", { id: 1, file })).json.details.upload_url;
  assert.equal((await desk.put(gateway, await ask(), "left", { host: "b.example" })).status, 200);
  const { pathname, search } = new URL(await ask());
  const options = { method: "PUT", headers: { host: "b.example", "content-length": 4 } };
  const request = http.request(`http://127.0.0.1:${gateway.port}${pathname}${search}`, options);
  request.write("12");
  await eventually(() => desk.temporaryFiles(run, b).length === 2, "the PUT has begun");
  const stopped = b.kill("SIGTERM");
  await sleep(STOP_MS);
  const [response] = await once(request.end("34"), "response");
  const { text: receipt } = await read(response);
  await sleep(300); // the client's round trip
  const { json } = await call("attach", { id: 1, file: { ...file, receipt } });
  assert.deepEqual([json.code, json.digest, json.node], [undefined, desk.digestOf("1234"), c.node]);
  await stopped;
});
