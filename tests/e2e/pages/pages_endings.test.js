// A response that breaks off never looks complete (U-2401), and an early one does not cut its request (U-2402).
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http2 = require("node:http2");
const net = require("node:net");
const { after, before, it } = require("node:test");
const { eventually } = require("../harness");
const { startGateway, startNode, startRun } = require("../support/pages_rig");
const { ask, begin, bodyOf } = require("../../hosted/table/page_rows");

let run, node, gateway;
let count = 0;

async function start(name) {
  const text = `listen: {port: @PORT@, http2: true}
applications: [{nodes: [${node.node}], endpoint: Pages.Endpoint, pages: true}]
`;
  const started = await startGateway(run, text, { name });
  await started.waitLine(/ready for pages/, 120000);
  return started;
}

before(async () => {
  run = await startRun();
  node = await startNode(run, "app");
  gateway = await start("beamgate");
});

after(() => run?.stop());

// Each returns the body as a stream, which fails unless the client takes the response for complete.
const clients = {
  "HTTP/1.0": (port, target) => {
    const socket = net.connect({ host: "127.0.0.1", port });
    socket.write(`GET ${target} HTTP/1.0\r\nHost: shop.test\r\n\r\n`);
    return once(socket, "data").then(() => socket);
  },
  "HTTP/1.1": (port, target) => begin(port, target).end().answered,
  "HTTP/2": async (port, target) => {
    const session = http2.connect(`http://127.0.0.1:${port}`).on("error", () => {});
    const stream = session.request({ ":path": target });
    stream.on("close", () => session.destroy());
    return once(stream, "response").then(() => stream);
  },
};

async function endOf(open, from, end) {
  const name = `stream${count++}`;
  const body = await open(from.port, `/stream/${name}?text%2Fplain`);
  const closed = new Promise((resolve) => {
    body.on("error", () => resolve("broken")).on("close", () => resolve("whole"));
  });
  const arrived = once(body, "data");
  await ask(gateway.port, `/go/${name}/half`);
  await arrived;
  await (end?.(name) ?? ask(gateway.port, `/go/${name}/end`));
  const seen = await closed;
  return body.rstCode ? "broken" : seen;
}

for (const [version, open] of Object.entries(clients)) {
  it(`by ${version} a client can tell a whole stream from one whose process or gateway is killed`, async () => {
    assert.equal(await endOf(open, gateway), "whole");
    assert.equal(await endOf(open, gateway, (name) => ask(gateway.port, `/go/${name}/die`)), "broken");
    const doomed = await start(`doomed${count}`);
    assert.equal(await endOf(open, doomed, () => Object.assign(doomed, { stopping: true }).kill("SIGKILL")), "broken");
  });
}

it("a client of HTTP/1.0 gets neither the node's interim responses nor its chunks", async () => {
  const requests = [
    "GET /hints HTTP/1.0\r\nHost: shop.test\r\n\r\n",
    "GET /process?chunks HTTP/1.0\r\nHost: shop.test\r\n\r\n",
    "POST /upload HTTP/1.0\r\nHost: shop.test\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\nhi",
  ];
  for (const request of requests) {
    const socket = net.connect({ host: "127.0.0.1", port: gateway.port });
    socket.write(request);
    const text = String(Buffer.concat(await socket.toArray()));
    assert.deepEqual(text.match(/^HTTP\/\S+ \d+/gm), ["HTTP/1.0 200"], text);
    assert.doesNotMatch(text, /transfer-encoding|\r\n0\r\n\r\n$/i);
  }
});

it("an application that answers first gets all of the body afterwards", async () => {
  const [PART, session] = [Buffer.alloc(150000), http2.connect(`http://127.0.0.1:${gateway.port}`)];
  const [headers, kept] = [{ "content-length": 2 * PART.length }, { connection: "keep-alive" }];
  const requests = {
    first: () => begin(gateway.port, "/accept/first", { method: "POST", headers: { ...headers, ...kept } }),
    second: () => session.request({ ":method": "POST", ":path": "/accept/second", ...headers }),
  };
  try {
    for (const [name, open] of Object.entries(requests)) {
      const request = open();
      request.write(PART);
      const [response] = await once(request, "response");
      await new Promise((resolve) => request.end(PART, resolve));
      assert.equal(String(await bodyOf(name === "first" ? response : request)), "accepted");
      const noted = await eventually(async () => (await ask(gateway.port, `/noted/${name}`)).body, "it has read");
      assert.equal(noted, String(2 * PART.length));
    }
  } finally {
    session.destroy();
  }
  await eventually(async () => (await gateway.gauge("pages_in_flight")) === 0, "the pages have ended");
});
