// Pages when packets to a node are dropped without a word (U-034), and when descriptors are short (U-035).
// @needs network namespaces
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const http2 = require("node:http2");
const { after, before, it } = require("node:test");
const { WebSocket } = require("ws");
const { eventually } = require("../harness");
const { release, startGateway, startNode, startRun, waiting } = require("../support/pages_rig");
const { ask, begin, bodyOf, openStream } = require("../../hosted/table/page_rows");

const POST = { method: "POST", body: "x" };
let run, node, gateway, port, pagesPort;

const times = (count, fn) => Promise.all(Array.from({ length: count }, (_, i) => fn(i)));
const app = (more) => `{nodes: [app@127.0.0.1], endpoint: Pages.Endpoint, pages: true, wait_ms: 120000, ${more}}`;
const config = (...apps) => `listen: {port: @PORT@, http2: true}\napplications: [${apps.map(app)}]\n`;

// With an IP_MINTTL of 255 a socket drops all that comes, as a firewall would, and that takes no privilege.
const dropPackets = (on, filter = "true") =>
  node.run(`for p <- Port.list(), {:ok, {_, ${pagesPort}}} <- [:inet.sockname(p)], ${filter},
    do: :inet.setopts(p, [{:raw, 0, 21, <<${on ? 255 : 0}::native-32>>}])`);
const CONNECTED = "match?({:ok, _}, :inet.peername(p))";

// Has so many requests wait at once, so that their connections are kept afterwards.
async function fillPool(name, count) {
  const answers = times(count, () => ask(port, `/wait/${name}`));
  await waiting(node, name, count);
  await release(node, name);
  await answers;
}

before(async () => {
  run = await startRun();
  node = await startNode(run, "app");
  gateway = await startGateway(run, config(""));
  port = gateway.port;
  pagesPort = /port=(\d+)/.exec(await gateway.waitLine(/ready for pages/, 120000))[1];
});

after(() => run?.stop());

it("a GET on a connection that a firewall has forgotten is repeated, and an upload outlasts a short loss", async () => {
  const upload = begin(port, "/upload", { method: "POST" });
  upload.write("a");
  await eventually(async () => (await gateway.gauge("pages_in_flight")) === 1, "the upload has begun");
  await fillPool("forgotten", 2);
  await dropPackets(true, CONNECTED);
  upload.write("b");
  assert.equal((await ask(port, "/node")).body, node.node);
  await dropPackets(false);
  assert.match(String(await bodyOf(await upload.end("c").answered)), /^3 bytes/);
});

it("when a firewall closes, requests under way end, health names the port, and a GET waits for it", async () => {
  const { response } = await openStream(port);
  const broken = once(response, "error");
  const running = ask(port, "/wait/running", POST);
  await waiting(node, "running");
  await fillPool("closed", 3);
  await dropPackets(true);
  const [get, post] = [ask(port, "/node"), ask(port, "/order/dropped", POST)];
  assert.deepEqual([(await post).status, (await running).status], [502, 502]);
  await broken;
  const named = new RegExp(`at port ${pagesPort} .*firewall`);
  await eventually(async () => named.test((await gateway.ctl("health")).out), "health names the port");
  await dropPackets(false);
  assert.equal((await get).body, node.node);
  assert.doesNotMatch((await gateway.ctl("health")).out, /firewall/);
});

it("pages leave descriptors for links and operators, and a full gateway says so", async () => {
  const FILES = 256;
  const via = ["sh", "-c", `ulimit -n ${FILES}; exec "$@"`, "sh"];
  const low = await startGateway(run, config("hosts: [127.0.0.1]", "hosts: [b.test]"), { name: "low", via });
  await eventually(() => low.count(/ready for pages/) === 2, "both listeners are ready");
  const [sessions, sockets, statuses] = [[], [], []];
  try {
    await times(100, () => {
      sockets.push(new WebSocket(`ws://127.0.0.1:${low.port}/live/websocket`));
      return once(sockets.at(-1), "open");
    });
    for (let i = 1; i <= 16; i++)
      sessions.push(http2.connect(`http://127.0.0.1:${low.port}`, { localAddress: `127.0.1.${i}` }));
    const answers = times(160, async (i) => {
      const [headers] = await once(sessions[i % 16].request({ ":path": "/wait/many" }).resume(), "response");
      statuses.push(headers[":status"]);
    });
    const held = async () => Number(await node.run('length(:pg.get_local_members(:waiting, "many"))'));
    await eventually(async () => (await held()) + statuses.length === 160, "each waits or is refused");
    const open = fs.readdirSync(`/proc/${low.process.pid}/fd`).length;
    assert.ok(open < FILES - 8, `${open} descriptors are open`);
    assert.equal(await low.gauge('limit_hits_total{limit="connections",dry_run="false"}'), statuses.length);
    await low.waitLine(/no file descriptor is free/);
    sockets[0].send("still here");
    assert.equal(String((await once(sockets[0], "message"))[0]), "still here");
    await release(node, "many");
    await answers;
    assert.deepEqual(new Set(statuses), new Set([200, 503]));
    const [other] = await once(sessions[0].request({ ":path": "/node", ":authority": "b.test" }).resume(), "response");
    assert.equal(other[":status"], 200, "the idle connections to one listener give way to another's");
  } finally {
    for (const session of sessions) session.destroy();
    for (const socket of sockets) socket.terminate();
  }
});
