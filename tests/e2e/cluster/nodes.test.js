// Nodes as a living set: whoever is named for a call is connected, whatever form the name has and whenever the node comes.
// The configuration names svc only; svc2 and svc3 are known from what svc offers.
// @partly-timed
// @again a case needs root
// @posix
"use strict";
const assert = require("node:assert/strict");
const dgram = require("node:dgram");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { BeamNode, ROOT, Run, config, eventually, promptly } = require("../harness");
const { Conn } = require("../client");

let run, gateway, svc, svc2, conn;
let version = 100;

const FORMS = {
  atoms: '[:"svc2@127.0.0.1"]',
  strings: '["svc2@127.0.0.1"]',
  mfa: "{TestService, :named, []}",
  random: '[:"svc2@127.0.0.1", :"svc@127.0.0.1"], choose_node_mode: :random',
  hash: '[:"svc2@127.0.0.1", :"svc@127.0.0.1"], choose_node_mode: {:hash, "v"}',
  sticky: '[:"svc2@127.0.0.1", :"svc@127.0.0.1"], choose_node_mode: {:sticky, "v"}',
  turns: '[:"svc2@127.0.0.1", :"svc@127.0.0.1"], choose_node_mode: :round_robin',
};

before(async () => {
  run = await Run.start({ borrows: true });
  svc = await run.beam("svc");
  // The shared client sends no heartbeats, and a node's start can take minutes.
  gateway = await run.gateway(config().replace("user_id_param: user_id", "$&\n    timeout_ms: 3600000"));
  conn = await (await Conn.open(gateway)).join();
});
after(() => run?.stop());

async function offer(functions) {
  await svc.run(`TestService.Supporter.extra([${functions.join(", ")}]); TestService.Supporter.set_version("${++version}")`);
}

const where = (name, nodes) => `TestService.Supporter.fun("${name}", :where, [{"v", :string}], nodes: ${nodes})`;
const offered = (name) => eventually(async () => (await conn.call(name, { v: "1" })).push.error !== `unsupported function: ${name} version latest`, `${name} is offered`);

describe("a node that only a FunConfig names", () => {
  it("is connected by the first request, which waits for it (E-181)", async () => {
    svc2 = await run.beam("svc2");
    await offer([where("second", FORMS.atoms), where("marker", '[:"svc@127.0.0.1"]')]);
    await offered("marker");
    const { push } = await conn.call("second", { v: "x" });
    assert.equal(push.result, "svc2@127.0.0.1", JSON.stringify(push));
  });

  it("is used again as soon as it is back", async () => {
    await svc2.kill();
    assert.equal((await conn.call("second", { v: "x" })).push.success, false);
    svc2 = await run.beam("svc2");
    await promptly(async () => (await conn.call("second", { v: "x" })).push.success, "svc2 answers again");
  });

  for (const [form, nodes] of Object.entries(FORMS))
    it(`is reached when named by ${form}`, async () => {
      await svc2.kill();
      await eventually(() => gateway.lines.some((l) => /link down.*svc2/.test(l)), "the link is down");
      await offer([where(`by_${form}`, nodes), where(`marker_${form}`, '[:"svc@127.0.0.1"]')]);
      await offered(`marker_${form}`);
      svc2 = await run.beam("svc2");
      let n = 0;
      await eventually(async () => {
        const { push } = await conn.call(`by_${form}`, { v: `${n++}` });
        return push.result === "svc2@127.0.0.1";
      }, `svc2 answers ${form}`);
    });

  // The longer the code path, the longer a node looks for a module that is not loaded yet; the module's own place comes last.
  it("starts, however many requests wait for it", async () => {
    await svc2.kill();
    const names = Array.from({ length: 20 }, (_, i) => `awaited${i}`);
    await offer([...names.map((name) => where(name, FORMS.atoms)), where("marker_awaited", '[:"svc@127.0.0.1"]')]);
    await offered("marker_awaited");
    const places = Array.from({ length: 4000 }, (_, i) => `lib${i}`);
    for (const place of places) fs.mkdirSync(path.join(run.dir, place));
    const crowd = await Promise.all(names.map(async (name) => (await Conn.open(gateway, `user_id=${name}&vsn=2.0.0`)).join()));
    let n = 0;
    const ask = (c, i) => c.send(["1", `${++n}`, "api:lobby", "api", { service: "user_service", request_type: names[i], request_id: `${n}`, args: { v: "x" } }]);
    const calling = setInterval(() => crowd.forEach(ask), 40);
    try {
      // With this code path, a busy machine needs more than a minute even when nobody calls.
      svc2 = await run.beam("svc2", { flags: `-pz ${places.join(" ")}`, ms: 240000 });
    } finally {
      clearInterval(calling);
    }
    await eventually(async () => (await conn.call(names[0], { v: "x" })).push.success, "svc2 answers");
  });

  it("is given up when no call names it any more", async () => {
    await svc2.kill();
    const from = gateway.lines.length;
    await offer([]);
    await gateway.waitLine(/node is not needed any more.*svc2/, 20000, from);
  });
});

describe("a second gateway of the same name", () => {
  it("ends with exit code 1, and nobody notices (D-07)", async () => {
    const before = await gateway.metric("link_downs_total");
    const second = await run.gateway(config(), { wait: false });
    const exit = await second.exited;
    second.stopping = true;
    assert.equal(exit.code, 1, second.log());
    assert.ok(second.lines.some((l) => l.includes("node name is taken")), second.log());
    assert.ok(!second.lines.some((l) => l.includes("link up")), second.log());
    assert.equal(await gateway.metric("link_downs_total"), before);
  });

  for (const signal of ["SIGTERM", "SIGHUP", "SIGUSR1"])
    it(`ends in the same way if it gets ${signal} meanwhile`, async () => {
      const second = await run.gateway(config(), { wait: false });
      second.stopping = true;
      await second.waitLine(/node name is taken/);
      second.process.kill(signal);
      assert.equal((await second.exited).code, 1, second.log());
    });
});

describe("a node with an IPv6 address for a name", () => {
  it("is connected and serves", async () => {
    const args = ["--name", "six@::1", "-pa", `${ROOT}/build/erl`, "--erl", "-start_epmd false -proto_dist inet6_tcp", "-e", "TestNode.main()"];
    const six = run.add(new BeamNode("six", "elixir", args, { env: run.env, cwd: run.dir }));
    await six.waitLine(/=> ready/, 30000);
    const text = config().replace('nodes: ["svc@127.0.0.1"]', 'nodes: ["six@::1"]').replace('"@NAME@"', '"gw6@::1"');
    const gw6 = await run.gateway(text, { name: "gw6" });
    const client = await (await Conn.open(gw6)).join();
    assert.equal((await client.call("echo", { msg: "v6" })).push.result, "v6");
  });
});

describe("a name server that never answers", () => {
  const ADDRESS = "127.0.0.66";
  let server, skip;
  const asked = new Set();
  before(async () => {
    server = dgram.createSocket("udp4", (question) => asked.add(question.toString("latin1").match(/host\d+/)?.[0]));
    const port = await new Promise((resolve) => server.once("error", resolve).bind(53, ADDRESS, () => resolve(null)));
    if (process.getuid() !== 0) skip = "needs root: make test-more";
    else if (port) skip = `not possible: ${port.message}`;
  });
  after(() => server.close());

  it("keeps no other node waiting, at the start and when that comes back", async (t) => {
    if (skip) return t.skip(skip);
    const resolv = path.join(run.dir, "resolv.conf");
    fs.writeFileSync(resolv, `nameserver ${ADDRESS}\noptions timeout:30 attempts:5\n`); // 150 s for each host
    const silent = Array.from({ length: 10 }, (_, i) => `"svc@host${i}.example.com"`);
    const text = config().replace('nodes: ["svc@127.0.0.1"]', `nodes: [${silent}, "svc@127.0.0.1"]`);
    const mount = 'mount --bind "$0" /etc/resolv.conf && exec "$@"';
    const asking = await run.gateway(text, { name: "asking", via: ["unshare", "--mount", "sh", "-c", mount, resolv] });
    const client = await (await Conn.open(asking)).join();
    const works = async () => (await client.call("echo", { msg: "x" })).push.success;
    await eventually(works, "svc serves");
    await eventually(() => asked.size === silent.length, "each host is asked for");
    await svc.kill();
    svc = await run.beam("svc");
    await eventually(works, "svc serves again");
    await asking.stop();
  });
});
