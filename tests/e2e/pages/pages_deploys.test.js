// Pages while nodes start, stop and die, and while the gateway's two workers are replaced (U-009 to U-011).
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const { after, before, it } = require("node:test");
const { Certs, distFlags } = require("../certs");
const { eventually } = require("../harness");
const { COWBOY, release, startGateway, startNode, startRun, waiting } = require("../support/pages_rig");
const { threshold } = require("../support/thresholds");
const { ask, begin, bodyOf, openStream, unique } = require("../../hosted/table/page_rows");

let run, gateway, port, a, b;

const readyCount = (node) => gateway.count(new RegExp(`ready for pages.* node=${node.node}`));
const noted = async (node, name) => JSON.parse(await node.run(`Enum.join(Pages.Routes.noted("${name}"), " ")`));

// Six clients post numbered orders without a pause. stop() returns what became of them.
function postOrders() {
  const agent = new http.Agent({ keepAlive: true });
  const load = { name: unique(), answers: [], going: true };
  let next = 0;
  const clients = Array.from({ length: 6 }, async () => {
    while (load.going) {
      const order = ask(port, `/order/${load.name}`, { method: "POST", body: String(next++), agent });
      load.answers.push(await order.then(({ status, body }) => (status === 200 ? body : status), String));
    }
  });
  load.reaches = (node) => {
    const from = load.answers.length;
    return eventually(() => load.answers.slice(from).filter((n) => n === node.node).length > 10, `${node.node} works`);
  };
  load.stop = async () => {
    load.going = false;
    await Promise.all(clients);
    agent.destroy();
    return load.answers.filter((answer) => answer !== a.node && answer !== b.node);
  };
  return load;
}

before(async () => {
  run = await startRun();
  gateway = await startGateway(
    run,
    `workers: 2
listen: {port: @PORT@}
discovery: {nodes: [app_a@127.0.0.1, app_b@127.0.0.1], interval_ms: 200}
applications: [{nodes: ["app_*@*"], endpoint: Pages.Endpoint, pages: true, wait_ms: 120000}]
`,
  );
  port = gateway.port;
});

after(() => run?.stop());

it("a POST waits for the first node", async () => {
  const early = http.request({ host: "127.0.0.1", port, path: "/order/early", method: "POST", agent: false });
  const answer = new Promise((resolve, reject) => early.on("response", resolve).on("error", reject).end("first"));
  await eventually(async () => (await gateway.gauge("pages_in_flight")) === 1, "it waits");
  assert.equal((await gateway.admin("/ready")).status, 503);
  [a, b] = await Promise.all([startNode(run, "app_a"), startNode(run, "app_b")]);
  assert.equal((await answer).resume().statusCode, 200);
  assert.equal((await noted(a, "early")) + (await noted(b, "early")), "first");
  await eventually(() => readyCount(a) === 2 && readyCount(b) === 2, "both workers have both nodes");
});

it("six restarts of an application lose no POST, and run none twice", async () => {
  const load = postOrders();
  try {
    for (const node of [a, b, a, b, a, b]) {
      await load.reaches(node);
      const readies = () => gateway.count(new RegExp(`ready for (pages|clients).* node=${node.node}`));
      const before = readies();
      await node.run("{Application.stop(:table), Application.start(:table)}");
      await eventually(() => readies() >= before + 4, "both workers have the node again");
      await load.reaches(node);
    }
  } finally {
    assert.deepEqual(await load.stop(), []);
  }
  const ran = `${await noted(a, load.name)} ${await noted(b, load.name)}`.split(" ");
  assert.deepEqual([ran.length, new Set(ran).size], [load.answers.length, load.answers.length]);
});

it("a cordoned node gets no pages, and they wait while all are", async () => {
  assert.equal((await gateway.ctl("cordon", a.node)).out, "ok\n");
  for (let i = 0; i < 10; i++) assert.equal((await ask(port, "/node")).body, b.node);
  assert.match((await gateway.ctl("cordon", b.node)).out, /^ok, but an application has no ready node/);
  // One of the two workers has more of them than go on in a turn.
  const pages = Array.from({ length: 2 * threshold("page_dispatch.c", "BATCH") + 1 }, () => ask(port, "/node"));
  await eventually(async () => (await gateway.gauge("pages_in_flight")) === pages.length, "they wait");
  await gateway.ctl("uncordon", a.node);
  for (const { body } of await Promise.all(pages)) assert.equal(body, a.node);
  await gateway.ctl("uncordon", b.node);
});

it("the GETs of a node that hangs go to the other", async () => {
  const before = readyCount(a);
  await a.freeze();
  const answers = await Promise.all(Array.from({ length: 12 }, () => ask(port, "/node"))).finally(() => a.thaw());
  assert.deepEqual(new Set(answers.map((answer) => answer.body)), new Set([b.node]));
  await eventually(() => readyCount(a) === before + 2, "both workers have the node again");
});

it("an upgrade of the workers loses no page, and ends their listeners", async () => {
  const agent = new http.Agent({ keepAlive: false });
  const statuses = new Set();
  let going = true;
  const client = async () => {
    while (going) statuses.add((await ask(port, "/order/upgrade", { method: "POST", body: "x", agent })).status);
  };
  const clients = Promise.all([client(), client()]);
  const { code } = await gateway.ctl("upgrade");
  going = false;
  await clients;
  assert.deepEqual([code, ...statuses], [0, 200]);
  const owners = `Enum.count(Supervisor.which_children(Pages.Endpoint), &(inspect(elem(&1, 0)) =~ "beamgate_pages"))`;
  for (const node of [a, b]) await eventually(async () => (await node.run(owners)) === "2", "two listeners are left");
});

it("after SIGTERM a node finishes its POST, and no other is lost", async () => {
  const slow = [];
  const members = 'length(:pg.get_local_members(:waiting, "slow"))';
  while ((await a.run(members)) === "0") slow.push(ask(port, "/wait/slow", { method: "POST" }));
  const load = postOrders();
  try {
    await load.reaches(a);
    const from = gateway.lines.length;
    a.process.kill("SIGTERM");
    await gateway.waitLine(/is leaving.* node=app_a.* in_flight=[1-9]/, 0, from);
    await release(a, "slow");
    await a.exited;
    await load.reaches(b);
  } finally {
    assert.deepEqual(await load.stop(), []);
  }
  await release(b, "slow");
  assert.deepEqual(new Set((await Promise.all(slow)).map((answer) => answer.status)), new Set([200]));
});

it("a stream that never ends holds up a stopping endpoint only for its shutdown_timeout", async () => {
  const restart = async () => {
    const before = readyCount(b);
    await b.run("{Application.stop(:table), Application.start(:table)}");
    await eventually(() => readyCount(b) === before + 2, "both workers have the node again");
  };
  if (!COWBOY)
    await b.run(`config = Application.get_env(:table, Pages.Endpoint)
      config = put_in(config[:http][:thousand_island_options][:shutdown_timeout], 300)
      Application.put_env(:table, Pages.Endpoint, config)`);
  await restart();
  const { response } = await openStream(port);
  await Promise.all([once(response, "error"), restart()]);
});

it("a repeated request gets the part of its body that came while it waited", async () => {
  const repeats = await gateway.gauge("page_repeats_total");
  const request = begin(port, "/upload/repeated", { headers: { "Content-Length": 2 } });
  request.write("a");
  await eventually(async () => (await noted(b, "repeated")) === "begun", "the node has it");
  const before = readyCount(b);
  await b.run("Application.stop(:table)");
  await eventually(async () => (await gateway.gauge("page_repeats_total")) > repeats, "it waits");
  request.end("b");
  await b.run("Application.start(:table)");
  assert.match(String(await bodyOf(await request.answered)), /^2 bytes/);
  await eventually(() => readyCount(b) === before + 2, "both workers have the node again");
});

it("when a node is killed, its GET goes to the next one and its POST gets 502", async () => {
  const [get, post] = [ask(port, "/wait/killed"), ask(port, "/wait/killed", { method: "POST" })];
  await waiting(b, "killed", 2);
  a = await startNode(run, "app_a");
  await b.kill();
  assert.equal((await post).status, 502);
  await waiting(a, "killed");
  await release(a, "killed");
  assert.equal((await get).body, a.node);
});

it("with pages_plain, pages reach a node whose link uses TLS (U-007)", async () => {
  const certs = new Certs(run);
  const ca = certs.authority();
  const pair = certs.leaf("both", ca, { names: "DNS:127.0.0.1,IP:127.0.0.1" });
  const node = await startNode(run, "secure", distFlags(run, "secure", pair, ca));
  const config = `listen: {port: @PORT@}
applications: [{nodes: [${node.node}], endpoint: Pages.Endpoint, pages: true, pages_plain: true, wait_ms: 120000}]
`;
  const tls = `, tls_certificate: ${pair.crt}, tls_key: ${pair.key}, tls_ca: ${ca.crt}`;
  const second = await startGateway(run, config, { name: "second", node: tls });
  assert.equal((await ask(second.port, "/node")).body, node.node);
});
