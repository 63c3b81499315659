// Long polling over two gateways: a session never goes on behind an answer that was lost between them (L-043, L-056).
// @quick
"use strict";
const assert = require("node:assert/strict");
const net = require("node:net");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { Run, config, eventually, freePort } = require("../harness");
const { Poller } = require("../support/poller");

const text = config().replace("channels:\n", 'channels:\n      - {topic: "news:*", broadcasts: true}\n');
let run, svc, owner, proxy;
let link; // what the owner sends on the newest connection: held is null, or collects it

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  const port = await freePort();
  owner = await run.gateway(text.replace("node:\n", `node:\n  listen_port: ${port}\n`), { name: "owner" });
  proxy = net.createServer((near) => {
    const far = net.connect(port, "127.0.0.1");
    const own = (link = { near, held: null, sent: "" });
    near.on("data", (bytes) => {
      own.sent += bytes.toString("latin1");
      far.write(bytes);
    });
    far.on("data", (bytes) => (own.held ? own.held.push(bytes) : near.write(bytes)));
    for (const [one, other] of [[near, far], [far, near]]) one.on("error", () => {}).on("close", () => other.end());
  });
  await new Promise((resolve) => proxy.listen(0, "127.0.0.1", resolve));
});
after(() => {
  proxy?.close();
  return run?.stop();
});

const say = (n) => svc.run(`:ok = :rpc.call(:"${owner.node}", Beamgate, :broadcast, ["news:1", "n", %{n: ${n}}])`);
const numbers = ({ messages }) => messages.map((message) => message[4].n);

// Returns a session of the owner whose GET waits at a new gateway, while the answer with message 1 is between the two.
async function answerOnItsWay(name, options) {
  const node = `node:\n  epmd: false\n  listen_port: ${await freePort()}
  gateways: ["${owner.node}:${proxy.address().port}"]\n`;
  const between = await run.gateway(text.replace("node:\n", node).replace(/^services:\n(?: .*\n)*/m, ""), { name });
  const poller = await (await new Poller(owner).open()).join("news:1");
  poller.to = between;
  await eventually(async () => (await poller.send([[null, "h", "phoenix", "heartbeat", {}]])) === 200, "they have met");
  poller.to = owner; // An answer through the other one would have to be confirmed over the link that is held (L-057).
  await poller.poll();
  poller.to = between;
  link.held = [];
  const waiting = poller.poll(options);
  poller.to = owner;
  await say(1);
  await eventually(() => Buffer.concat(link.held).includes('"status":200'), "the answer is on its way");
  return { between, poller, waiting };
}

function letThrough() {
  link.near.write(Buffer.concat(link.held));
  link.held = null;
}

it("an answer on its way reaches the client although the gateway in between stops", async () => {
  const { between, poller, waiting } = await answerOnItsWay("stops");
  const stopped = between.stop();
  await between.waitLine(/closing clients/);
  letThrough();
  assert.deepEqual(numbers(await waiting), [1]);
  await say(2);
  assert.deepEqual(numbers(await poller.poll()), [2]);
  poller.close();
  await stopped;
});

it("a session does not go on behind an answer whose GET was given up", async () => {
  const abort = new AbortController();
  const { between, poller, waiting } = await answerOnItsWay("stays", { signal: abort.signal });
  abort.abort();
  await assert.rejects(waiting);
  await eventually(() => link.sent.includes("gone"), "the owner is told");
  letThrough();
  await say(2);
  const { status, messages } = await poller.poll();
  assert.deepEqual([status, messages], [500, []]);
  poller.close();
  await between.stop();
});

// With LeakSanitizer, stop() fails if the user of the refused session is not freed.
it("a gateway that drains refuses a new session and keeps nothing of it", async () => {
  const gateway = await run.gateway(text, { name: "drains" });
  const busy = await (await Conn.open(gateway)).join();
  const poller = await new Poller(gateway).open();
  const payload = { service: "user_service", request_type: "slow_long", request_id: "1", args: { ms: 0 } };
  await svc.freeze(); // The drain lasts until this request is answered.
  busy.send(["1", "2", "api:lobby", "api", payload]);
  await busy.fence();
  const stopped = gateway.stop();
  await gateway.waitLine(/closing clients/);
  poller.token = null; // the next GET uses the kept connection
  assert.equal((await poller.poll().finally(() => svc.thaw())).status, 500);
  poller.close();
  await stopped;
});
