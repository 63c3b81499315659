// A gateway that stands still while a real node fills the link with PubSub broadcasts (D-27), and links that one side
// has given up. The cases mostly wait, so they run side by side, each with its own node and gateway.
// @timed bounds how long a node stalls
"use strict";
const assert = require("node:assert/strict");
const net = require("node:net");
const { describe, it } = require("node:test");
const { BeamNode, ROOT, Run, eventually, sleep } = require("../harness");
const { Certs, distFlags } = require("../certs");
const { Conn } = require("../client");
const { LINK_PEERS, losePackets } = require("../support/packet_loss");

const settings = (svc, more = "", name = "@NAME@") => `
node: {name: "${name}", cookie_file: "@COOKIE_FILE@", reconnect_max_ms: 500${more}}
listen: {port: @PORT@}
sockets:
  - {path: /socket, user_id_param: user_id,
     channels: [{topic: "news:*", broadcasts: true}, {topic: "api:*", event: api, in_order: false}]}
services:
  - {service: user_service, nodes: ["${svc}"], module: TestService.Supporter,
     function: get_config, args: [user_service]}
pubsub: {names: [MyApp.PubSub]}\n`;

// The gateway's script does not recognise the node's system as Linux.
const PLAY_MACOS = `rex = Process.whereis(:rex)
Process.unregister(:rex)
rename = &:erlang.binary_to_term(String.replace(:erlang.term_to_binary(&1), "linux", "other"))
serve = fn -> receive do: (request -> send(rex, rename.(request))) end
Process.register(spawn(fn -> Stream.run(Stream.repeatedly(serve)) end), :rex)`;

// A gateway replaces a link that a node still holds under its name only after it has had links for 30 s (D-2901).
const untilNameIsOwned = () => sleep(30000);

// Each gives a node, and the configuration of its gateway.
const LINKS = {
  plain: async (run) => [await run.beam("svc"), settings("svc@127.0.0.1")],
  async TLS(run) {
    const certs = new Certs(run);
    const ca = certs.authority();
    const [ours, theirs] = ["gw", "svc"].map((name) => certs.leaf(name, ca, { names: "DNS:127.0.0.1" }));
    const files = `, tls_certificate: ${ours.crt}, tls_key: ${ours.key}, tls_ca: ${ca.crt}`;
    return [await run.beam("svc", { flags: distFlags(run, "svc", theirs, ca) }), settings("svc@127.0.0.1", files)];
  },
  async IPv6(run) {
    const flags = "-start_epmd false -proto_dist inet6_tcp +sbwt none +sbwtdcpu none +sbwtdio none";
    const args = ["--name", "svc@::1", "-pa", `${ROOT}/build/erl`, "--erl", flags, "-e", "TestNode.main()"];
    const svc = run.add(new BeamNode("svc", "elixir", args, { env: run.env, cwd: run.dir }));
    await svc.waitLine(/=> ready/);
    return [svc, settings("svc@::1", "", "beamgate@::1")];
  },
  async "not on Linux"(run) {
    const [svc, text] = await LINKS.plain(run);
    await svc.run(PLAY_MACOS);
    return [svc, text];
  },
};

const isMember = async (svc) => (await svc.run("TestPubSub.members(MyApp.PubSub.Adapter)")).includes("beamgate");

async function newRun(t) {
  const run = await Run.start();
  t.after(() => run.stop());
  return run;
}

async function start(t, link) {
  const run = await newRun(t);
  const [svc, text] = await LINKS[link](run);
  await svc.run(`alias TestService.Supporter
    Supporter.extra([Supporter.fun("long", :slow, [{"ms", :num}], timeout: 60_000)])
    TestPubSub.start()`);
  const gateway = await run.gateway(text);
  await eventually(() => isMember(svc), "the gateway is in the PubSub");
  await eventually(async () => (await guards(svc)) === 1, "the link has its timeout, and then a guard");
  return { svc, gateway };
}

// Broadcasts 50 kB so many times. Resolves with the longest that one broadcast took, in ms, or with "stalled".
const broadcast = (svc, times) =>
  svc.run(`payload = %{text: String.duplicate("x", 50_000)}
    once = fn -> TestPubSub.broadcast("news:nobody", "big", payload) end
    task = Task.async(fn -> Enum.max(for _ <- 1..${times}, do: div(elem(:timer.tc(once), 0), 1000)) end)
    case Task.yield(task, 40_000), do: ({:ok, ms} -> ms; nil -> :stalled)`);

// Sends 20 MB to a pid of the gateway. Resolves with the time for all.
const fanOut = (svc) =>
  svc.run(`pid = :persistent_term.get(:gateway_pid)
    text = String.duplicate("x", 10_000)
    task = Task.async(fn -> :timer.tc(fn -> for _ <- 1..2000, do: send(pid, text) end) end)
    case Task.yield(task, 20_000), do: ({:ok, {us, _}} -> div(us, 1000); nil -> :stalled)`);

const KEEP_PID = `:persistent_term.put(:gateway_pid,
  Enum.find(:pg.get_members(Phoenix.PubSub, MyApp.PubSub.Adapter), &(node(&1) != node())))`;

const GUARDS = `for pid <- Process.list(), {:dictionary, keys} <- [Process.info(pid, :dictionary)],
  {:"$process_label", {:beamgate, :link_guard, _}} <- keys, do: pid`;
const guards = async (svc) => Number(await svc.run(`length((${GUARDS}))`));

async function hearsBroadcasts(gateway, svc) {
  const conn = await (await Conn.open(gateway)).join("news:1");
  const members = await svc.run(`TestPubSub.broadcast("news:1", "back", %{})
    TestPubSub.members(MyApp.PubSub.Adapter)`);
  const frame = await conn.recv().catch(String);
  assert.match(frame, /"news:1","back"/, `${frame}\nmembers: ${members}\n${gateway.log(100)}`);
  await conn.close();
}

// Outside Linux the node keeps the old link until the gateway dials, so its pg may still list the member of that link.
// That member is gone once pg has answered the gateway's new greeting.
async function comesBack(gateway, svc) {
  const lost = gateway.lines.indexOf(await gateway.waitLine(/link down/));
  await gateway.waitLine(/node is a member of PubSub/, 10000, lost);
  await eventually(async () => (await gateway.metric("link_ups_total")) > 1 && isMember(svc), "it is back");
  await hearsBroadcasts(gateway, svc);
}

describe("links", { concurrency: true }, () => {
  for (const link of Object.keys(LINKS))
    it(`a frozen gateway stalls a node for less than 10 s, and comes back: ${link} (D-27)`, async (t) => {
      const { svc, gateway } = await start(t, link);
      if (link === "not on Linux") await untilNameIsOwned();
      await gateway.freeze();
      const longest = await broadcast(svc, 2000).finally(() => gateway.thaw());
      assert.ok(Number(longest) > 2000 && Number(longest) < 10000, `the longest broadcast: ${longest}`);
      t.diagnostic(`stalled for ${longest} ms`);
      await comesBack(gateway, svc);
      assert.doesNotMatch(gateway.log(1000), /cannot set a timeout/);
    });

  for (const link of ["plain", "TLS"])
    it(`a process that goes on sending to a frozen gateway waits less than 10 s in all: ${link} (D-27)`, async (t) => {
      const { svc, gateway } = await start(t, link);
      await svc.run(KEEP_PID);
      const from = svc.lines.length;
      await gateway.freeze();
      const total = await fanOut(svc).finally(() => gateway.thaw());
      assert.ok(Number(total) > 2000 && Number(total) < 10000, `all sends: ${total}`);
      t.diagnostic(`stalled for ${total} ms`);
      await comesBack(gateway, svc);
      await eventually(async () => (await guards(svc)) === 1, "only the new link has a guard");
      assert.doesNotMatch(svc.lines.slice(from).join("\n"), /error|crash|warning/i);
    });

  for (const link of ["plain", "TLS"])
    it(`eight seconds of lost packets end no call or stream on a link that is not full: ${link} (D-27)`, async (t) => {
      const { svc, gateway } = await start(t, link);
      const conn = await (await Conn.open(gateway)).join();
      const request = (type, args) => ({ service: "user_service", request_type: type, request_id: type, args });
      conn.send(["1", "2", "api:lobby", "api", request("stream_ticks", { ms: 250 })]);
      conn.send(["1", "3", "api:lobby", "api", request("long", { ms: 2000 })]);
      const ticks = [];
      let call;
      const hear = async () => {
        const [, , , event, response] = await conn.recvJson(30000);
        if (event !== "api") return;
        assert.equal(response.success, true, JSON.stringify(response));
        if (response.request_id === "long") call = response.result;
        else if (response.result?.tick) ticks.push(response.result.tick);
      };
      while (!ticks.length) await hear();
      assert.equal(await svc.run(losePackets(LINK_PEERS, 8000), 30000), "1");
      while (!call || ticks.length < 40) await hear();
      await conn.close();
      assert.deepEqual(ticks, Array.from(ticks.keys(), (i) => i + 1));
      assert.doesNotMatch(gateway.log(1000), /link down/);
    });

  it("a frozen gateway holds up no process of a node that broadcasts to hosted clients (A-033, A-034)", async (t) => {
    const run = await newRun(t);
    const main = `Code.require_file("${ROOT}/tests/hosted/standin.exs"); TestNode.main()`;
    const app = await run.beam("app", { main });
    const gateway = await run.gateway(`node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", reconnect_max_ms: 500}
listen: {port: @PORT@}\napplications: [{nodes: [app@127.0.0.1], endpoint: App.Endpoint}]\n`);
    const join = async () => {
      const conn = await Conn.open(gateway, "vsn=2.0.0");
      conn.send(["1", "1", "room:all", "phx_join", {}]);
      assert.equal((await conn.recvJson())[4].status, "ok");
    };
    await Promise.all(Array.from({ length: 50 }, join));
    await eventually(async () => (await guards(app)) === 1, "the link has its timeout, and then a guard");
    await gateway.freeze();
    // Each client is also sent texts of its own, so that the link fills. It ends when the node has cut the link.
    const outcome = await app.run(`channels = :pg.get_members(:channels, "room:all")
      sockets = Enum.filter(Process.list(), &match?({_, :serve, 3}, :proc_lib.translate_initial_call(&1)))
      50 = length(sockets)
      rounds = Stream.take_while(1..3000, fn _ -> Process.sleep(10); Enum.any?(sockets, &Process.alive?/1) end)
      suspended = for n <- rounds do
        App.Endpoint.broadcast("room:all", "n", %{n: n, text: String.duplicate("x", 10_000)})
        if n <= 10, do: for(pid <- sockets, do: send(pid, {:socket_push, :binary, :rand.bytes(50_000)}))
        Enum.count(sockets ++ channels, &(Process.info(&1, :status) == {:status, :suspended}))
      end
      {Enum.sum(suspended), Enum.count(sockets, &Process.alive?/1)}`, 60000).finally(() => gateway.thaw());
    assert.equal(outcome, "{0, 0}");
    await eventually(() => gateway.lines.filter((l) => l.includes("ready for clients")).length === 2, "it is back");
    await join();
  });

  it("the node keeps no process for a gateway that stays away (D-27)", async (t) => {
    const { svc, gateway } = await start(t, "plain");
    await gateway.stop();
    const reasons = await svc.run(`for pid <- (${GUARDS}), ref = Process.monitor(pid) do
      receive do: ({:DOWN, ^ref, _, _, reason} -> reason), after: (20_000 -> :alive) end`);
    assert.equal(reasons, "[:normal]");
  });

  it("a gateway that keeps a link full for longer, but goes on reading, keeps it (D-27)", async (t) => {
    const { svc, gateway } = await start(t, "plain");
    await gateway.freeze();
    let done = false;
    const load = broadcast(svc, 10000).finally(() => (done = true));
    try {
      for (let i = 0; i < 5 && !done; i++) {
        await sleep(1400);
        gateway.thaw();
        // A busy machine may not run it at once. Each answer takes turns of its loop, in which it reads the link, too.
        // A turn reads 256 KiB, and Linux opens the window again only for some megabytes.
        for (let n = 0; n < 16; n++) await gateway.get("/health");
        await gateway.freeze();
      }
    } finally {
      gateway.thaw();
    }
    assert.ok(Number(await load) > 500, "the link was full");
    await hearsBroadcasts(gateway, svc);
    assert.doesNotMatch(gateway.log(1000), /link down/);
  });

  it("a gateway that dials another gateway has no timeout to warn of (D-27)", async (t) => {
    const run = await newRun(t);
    const svc = await run.beam("svc");
    const other = await run.gateway(settings(svc.node), { name: "other" });
    const gateway = await run.gateway(settings(svc.node, `, gateways: ["${other.node}"]`));
    await gateway.waitLine(/link up.*other@/);
    await eventually(async () => (await guards(svc)) === 2, "both have set the timeout on the real node");
    await sleep(1000);
    assert.doesNotMatch(gateway.log(1000) + other.log(1000), /cannot set a timeout/);
  });

  it("a node that still holds the gateway's old link is not taken for a clash of names", async (t) => {
    const run = await newRun(t);
    const svc = await run.beam("svc");
    const port = Number(await svc.run('elem(:erl_epmd.port_please(~c"svc", {127, 0, 0, 1}), 1)'));
    const pairs = [];
    let open = true;
    const proxy = net.createServer((near) => {
      if (!open) return near.destroy();
      const far = net.connect(port, "127.0.0.1");
      pairs.push([near, far]);
      for (const [from, to] of [[near, far], [far, near]]) from.on("error", () => {}).pipe(to, { end: false });
    });
    await new Promise((resolve) => proxy.listen(0, "127.0.0.1", resolve));
    t.after(() => {
      proxy.close();
      for (const socket of pairs.flat()) socket.destroy();
    });
    const gateway = await run.gateway(settings(`svc@127.0.0.1:${proxy.address().port}`));
    await untilNameIsOwned();
    const from = gateway.lines.length;
    open = false;
    pairs[0][0].destroy(); // the node's half stays
    await sleep(6000);
    open = true;
    await gateway.waitLine(/link up/, 10000, from);
    assert.doesNotMatch(gateway.log(1000), /have our name/);
  });
});
