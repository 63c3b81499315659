// Joining a cluster that exists already: nodes that dial the gateway (N-7602), and what the gateway says about the
// things that can go wrong (N-7603 to N-7606).
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const { afterEach, beforeEach, describe, it } = require("node:test");
const { Certs, distFlags } = require("../certs");
const { BINARY, LINUX_ONLY, ROOT, Run, ctl, eventually, freePort, sleep } = require("../harness");
const pods = require("../support/pods");

const { API, SERVICE, callsGoTo, finding, findings, hasFinding, rowsOf, startPod } = pods;
let run;

beforeEach(async () => {
  run = await Run.start();
});
afterEach(() => run.stop());

const start = (options, more = "") => pods.startGateway(run, `${API}\n${SERVICE}\n${more}`, options);
const linesOf = (gateway, pattern) => gateway.lines.filter((line) => pattern.test(line));

async function callByHttp(gateway) {
  const request = { method: "POST", headers: { "content-type": "application/json" }, body: '{"key": "any"}' };
  const { status, body } = await gateway.get("/api/pods/free?user_id=ann", request);
  assert.equal(status, 200, body);
}

// Calls without a pause until stop(), which fails if a call has.
function keepCalling(gateway) {
  let goesOn = true;
  const calls = (async () => {
    while (goesOn) await callByHttp(gateway);
  })();
  calls.catch(() => {});
  return { stop: () => ((goesOn = false), calls) };
}

describe("nodes that dial a gateway with workers", { skip: LINUX_ONLY }, () => {
  const WORKERS = ["worker=1", "worker=2", "worker=3"];

  it("reach every worker, also after an upgrade", async () => {
    const [pod, gateway] = await Promise.all([startPod(run, 1), start({}, "workers: 3")]);
    await pods.connect(pod, gateway);
    await pods.hasPulled(gateway, [pod], WORKERS);
    await gateway.ready();
    assert.equal((await ctl(gateway, "upgrade")).code, 0);
    await callsGoTo(gateway, [pod]);
    await eventually(async () => (await findings(gateway)).length === 0, "health is ok");
  });

  it("reach every worker at once while an older node serves, and idle workers do not ask each other", async () => {
    const options = { discovery: "interval_ms: 3600000", node: 'gateways: ["gateway*@*"]' };
    const gateway = await start(options, "workers: 3");
    for (const pod of await Promise.all([startPod(run, 1), startPod(run, 2)])) {
      await pods.connect(pod, gateway);
      await pods.hasPulled(gateway, [pod], WORKERS);
      await sleep(1000); // The hurried rounds of workers without a node have ended.
    }
    const service = SERVICE.replace("pod*@*", "pod1@127.0.0.11");
    const idle = await pods.startGateway(run, `${API}\n${service}\nworkers: 2`, options);
    await idle.ready();
    const received = async () => (await rowsOf(idle, "stats")).beamgate.metrics.rpc_in_total;
    await eventually(async () => {
      const before = await received();
      await sleep(1000);
      return (await received()) === before;
    }, "a second passes without a question");
  });

  it("reach every worker after an outage, without waiting for the next round", async () => {
    const options = { discovery: "interval_ms: 3600000" };
    const gateway = await start(options, "workers: 3");
    for (const pod of await Promise.all([startPod(run, 1), startPod(run, 2)])) {
      await pods.connect(pod, gateway);
      await pods.hasPulled(gateway, [pod], WORKERS);
      await pod.kill();
    }
  });

  it("stay visitors for every worker if they are hidden (N-059)", async () => {
    const [pod, shell] = await Promise.all([startPod(run, 1), startPod(run, 2, { flags: "-hidden" })]);
    const gateway = await start({}, "workers: 3");
    await pods.connect(shell, gateway);
    await gateway.waitLine(/taken for a visitor/);
    // The other workers learn of this node from the worker that also has the visitor.
    await pods.connect(pod, gateway);
    await pods.hasPulled(gateway, [pod], WORKERS);
    assert.deepEqual(linesOf(gateway, /found a node.*pod2@/), []);
    await callsGoTo(gateway, [pod]);
  });
});

// A node with TLS keeps the link of a worker that has ended for seconds. This proxy keeps it for good.
it("a new worker takes over the links that its predecessor has left (D-2901)", { skip: LINUX_ONLY }, async (t) => {
  const pod = await startPod(run, 1);
  const podPort = Number(await pod.run("elem(:erl_epmd.port_please(:pod1, {127, 0, 0, 1}), 1)"));
  const proxy = net.createServer((near) => {
    const far = net.connect(podPort, pod.address).on("error", () => {});
    near.on("error", () => {}).pipe(far, { end: false });
    far.on("data", (data) => near.write(data)).on("close", () => near.destroy());
  });
  await once(proxy.listen(0, pod.address), "listening");
  t.after(() => proxy.close());
  const service = SERVICE.replace("pod*@*", `${pod.node}:${proxy.address().port}`);
  const gateway = await pods.startGateway(run, `${API}\n${service}\nworkers: 1`);
  await gateway.waitLine(/all workers are ready/);
  const from = gateway.lines.length;
  process.kill((await rowsOf(gateway, "workers"))[0].pid, "SIGKILL");
  assert.match(await gateway.waitLine(/link up.*pod1@|seems to have our name/, undefined, from), /link up/);
  await callsGoTo(gateway, [pod]);
});

describe("two nodes with one name", () => {
  const NAME = "pod@127.0.0.1";

  it("are a finding while both run", async () => {
    const port = await freePort();
    const flags = `-erl_epmd_port ${port}`;
    const env = { ERL_EPMD_PORT: String(await freePort()) };
    const one = await startPod(run, 1, { name: NAME, flags, env });
    const gateway = await start({ listed: [one], discovery: `port: ${port}` });
    await gateway.ready();
    const other = await startPod(run, 2, { name: NAME, flags, env });
    gateway.dns.list(one, other);
    const { text } = await finding(gateway, "duplicate_name");
    const places = `${one.address}:${port} and ${other.address}:${port}`;
    assert.ok(text.startsWith(`Two nodes are named ${NAME}, at ${places},`), text);
    await other.kill();
    await eventually(async () => !(await hasFinding(gateway, "duplicate_name")), "the finding ends");
  });

  // Answers the gateway's probe as a node does, and has epmd list its port.
  async function pretend(t, address, name, creation) {
    const framed = (...parts) => {
      const body = Buffer.concat(parts.map((part) => Buffer.from(part)));
      return Buffer.concat([Buffer.from([body.length >> 8, body.length & 255]), body]);
    };
    const u32 = (n) => [n >>> 24, (n >>> 16) & 255, (n >>> 8) & 255, n & 255];
    const challenge = framed("N", Buffer.alloc(8), u32(1), u32(creation), framed(name));
    const answer = Buffer.concat([framed("sok"), challenge]);
    const server = net.createServer((socket) => socket.on("error", () => {}).resume().end(answer));
    await once(server.listen(0, address), "listening");
    const { port } = server.address();
    const epmd = net.connect(run.epmdPort, "127.0.0.1").on("error", () => {});
    epmd.write(framed("x", [port >> 8, port & 255, 77, 0, 0, 6, 0, 6], framed("pod-replica"), framed("")));
    await once(epmd, "data");
    t.after(() => server.close() && epmd.destroy());
  }

  it("are a finding if they have started in the same second, and one node with three addresses is none", async (t) => {
    const pod = await startPod(run, 1, { bind: "" });
    const addresses = [1, 2, 3].map((number) => ({ address: pods.addressOf(number) }));
    const gateway = await start({ listed: addresses });
    await gateway.ready();
    await gateway.dns.rounds(15);
    assert.deepEqual(await findings(gateway), []);
    await pretend(t, addresses[1].address, pod.node, Number(await pod.run(":erlang.system_info(:creation)")));
    await finding(gateway, "duplicate_name");
  });
});

describe("calls of modules that the gateway lacks", () => {
  const WARNING = /level=warning.*keeps calling a module/;

  it("are named in the log if a library repeats them, and not if a tool or a person makes them", async () => {
    const hidden = { name: "tool@127.0.0.12", flags: "-hidden" };
    const [pod, tool] = await Promise.all([startPod(run, 1), startPod(run, 2, hidden)]);
    const gateway = await start({ listed: [pod] });
    await gateway.ready();
    const call = (node, times, module, name = "put") =>
      node.run(`for _ <- 1..${times},
        do: {:badrpc, {:EXIT, {:undef, _}}} = :rpc.call(:"${gateway.node}", ${module}, :${name}, [1])`);
    await call(tool, 20, "IEx.Autocomplete");
    await call(pod, 20, ":observer_backend");
    await call(pod, 20, "PhoenixGenApi.ConfigDb");
    await call(pod, 20, "Ecto.Repo", "all_running");
    await call(pod, 4, "Mistyped");
    await call(pod, 20, "Cachex.Router");
    await gateway.stop();
    const warnings = linesOf(gateway, WARNING);
    assert.equal(warnings.length, 1, warnings.join("\n"));
    assert.match(warnings[0], /node="pod1@127.0.0.11" module="?Elixir.Cachex.Router"? hint=.*docs\/cluster.md/);
  });
});

describe("a node in DNS that refuses the gateway", () => {
  async function isShownAsRefusing(gateway, pod, reason) {
    const said = `at ${pod.address}:\\d+ refuses the gateway \\(${reason}`;
    assert.match((await finding(gateway, "refusing_node")).text, new RegExp(said));
    assert.match((await finding(gateway, "pattern")).text, new RegExp(`likely cause: the node ${said}`));
    assert.doesNotMatch((await gateway.get("/ready")).body, /likely cause/, "the public learns no address (N-054)");
    const row = (await rowsOf(gateway, "nodes")).find((r) => r.node.startsWith(pod.address));
    assert.match(row.reason, new RegExp(`^refuses the gateway: ${reason}`));
    assert.equal(linesOf(gateway, /level=warning.*discovery.dns refuses the gateway/).length, 1);
    assert.deepEqual(linesOf(gateway, /port scan|need discovery.port/), []);
  }

  it("by net_kernel:allow is shown as refusing, until it allows it", async () => {
    const pod = await startPod(run, 1, { first: ":net_kernel.allow([:friend@nowhere])" });
    const gateway = await start({ listed: [pod] });
    await isShownAsRefusing(gateway, pod, "peer does not allow this node");
    await pod.run(`:net_kernel.allow([:"${gateway.node}"])`);
    await gateway.ready();
    assert.equal(await hasFinding(gateway, "refusing_node"), false);
  });

  it("for want of TLS is shown as refusing", async () => {
    const certs = new Certs(run);
    const ca = certs.authority();
    const pod = await startPod(run, 1, { flags: distFlags(run, "pod", certs.leaf("pod", ca), ca) });
    await isShownAsRefusing(await start({ listed: [pod] }), pod, "peer refuses a connection without TLS");
  });

  it("because only the gateway has TLS is shown as refusing", async () => {
    const certs = new Certs(run);
    const ca = certs.authority();
    const { crt, key } = certs.leaf("gateway", ca);
    const node = `tls_certificate: ${crt}, tls_key: ${key}, tls_ca: ${ca.crt}, handshake_timeout_s: 2`;
    const pod = await startPod(run, 1);
    await isShownAsRefusing(await start({ listed: [pod], node }), pod, "peer does not answer the handshake of TLS");
  });

  it("is not assumed of a node that stops during the handshake", async () => {
    const address = pods.addressOf(1);
    const stopping = net.createServer((socket) => {
      stopping.close();
      socket.destroy();
    });
    await once(stopping.listen(0, address), "listening");
    const gateway = await start({ listed: [{ address }], discovery: `port: ${stopping.address().port}` });
    await gateway.waitLine(/level=warning.*no node at an address/);
    assert.deepEqual(linesOf(gateway, /refuses the gateway/), []);
  });

  it("is not assumed where nothing listens, and then no port is asked for that is set already", async () => {
    const gateway = await start({ listed: [{ address: pods.addressOf(1) }], discovery: `port: ${await freePort()}` });
    assert.doesNotMatch(await gateway.waitLine(/level=warning.*no node at an address/), /need discovery.port/);
    assert.match((await finding(gateway, "pattern")).text, /no node answers/);
  });
});

describe("when all nodes have gone", () => {
  for (const [signal, text, reason] of [
    ["SIGTERM", /^All nodes have stopped. The last one, pod2@\S+, stopped at (.*) UTC/, "it has stopped"],
    ["SIGKILL", /^All nodes have stopped or .* pod2@\S+, was lost without notice at (.*) UTC/, "its link was lost"],
  ]) {
    it(`by ${signal}, the first finding says so, and when`, async () => {
      const [one, two] = await Promise.all([startPod(run, 1), startPod(run, 2)]);
      const services = SERVICE.replace("}]", '}, {service: absent, nodes: ["absent@*"], module: A, function: f}]');
      const gateway = await pods.startGateway(run, `${API}\n${services}`, { listed: [one, two], interval: 1000 });
      await callsGoTo(gateway, [one, two]);
      await finding(gateway, "pull"); // An older error does not keep the first place.
      await one.kill(signal);
      await callsGoTo(gateway, [two]);
      assert.equal(await hasFinding(gateway, "no_nodes"), false);
      gateway.dns.list();
      await gateway.dns.rounds(2);
      const before = Date.now();
      await two.kill(signal);
      await gateway.waitLine(new RegExp(`cannot connect.*node="${two.node}" reason="${reason}, and no source`));
      await finding(gateway, "no_nodes");
      const [first] = await findings(gateway);
      assert.match(first.text, text);
      const at = Date.parse(`${text.exec(first.text)[1]} UTC`);
      assert.ok(before - 2000 <= at && at <= Date.now() + 1000, first.text);

      gateway.dns.list(await startPod(run, 3));
      await eventually(async () => !(await hasFinding(gateway, "no_nodes")), "the finding ends");
    });
  }
});

it("a node whose host name leads to this machine is not taken for one on another host", async () => {
  const pod = await startPod(run, 1, { name: `pod1@${pods.DNS_NAME}` });
  const gateway = await pods.startGateway(run, `${API}\n${SERVICE.replace("pod*@*", pod.node)}`, { listed: [pod] });
  await gateway.ready();
  assert.deepEqual(linesOf(gateway, /other hosts/), []);
});

it("`beamgate run` with TLS between nodes needs no pages_plain, and a separate gateway still does", async () => {
  const certs = new Certs(run);
  const ca = certs.authority();
  const pair = certs.leaf("own", ca, { names: "DNS:127.0.0.1,IP:127.0.0.1" });
  const text = `node: {tls_certificate: ${pair.crt}, tls_key: ${pair.key}, tls_ca: ${ca.crt}}
listen: {address: 127.0.0.1, port: @PORT@}`;
  const vm = `--name own@127.0.0.1 --erl "-start_epmd false ${distFlags(run, "own", pair, ca)}"`;
  const via = ["sh", "-c", `exec "$0" run --config "$1" -- elixir ${vm} -e "$MAIN"`];
  const MAIN = `Code.require_file("${ROOT}/tests/hosted/table/run_node.exs"); Process.sleep(:infinity)`;
  const gateway = await run.gateway(text, { via, env: { MAIN, PHX_SERVER: "true" }, wait: false });
  await gateway.waitLine(/the port is open/, 120000);
  assert.equal((await gateway.get("/node")).body, "own@127.0.0.1");

  fs.appendFileSync(gateway.file, "applications: [{nodes: [web@127.0.0.1], endpoint: Web, pages: true}]\n");
  assert.match(spawnSync(BINARY, ["--check", gateway.file], { env: run.env }).stderr.toString(), /set pages_plain/);
});

it("the manual's steps change the cookie without a lost call", { skip: LINUX_ONLY }, async () => {
  const all = await Promise.all([startPod(run, 1), startPod(run, 2)]);
  const gateway = await start({ listed: all }, "workers: 2\nhttp_api: {path: /api}");
  await gateway.ready();
  await callsGoTo(gateway, all);
  const calls = keepCalling(gateway);
  for (const pod of all) await pod.run("Node.set_cookie(:the_next_cookie)");
  fs.rmSync(run.cookieFile);
  fs.writeFileSync(run.cookieFile, "the_next_cookie", { mode: 0o400 });
  const { code, err } = await ctl(gateway, "upgrade");
  assert.equal(code, 0, err);
  await calls.stop();
  await callsGoTo(gateway, all);
});
