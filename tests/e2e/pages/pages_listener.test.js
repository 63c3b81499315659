// The listener for pages on the node: what Bandit knows of the visitor, and what happens beside a version of a library
// that nobody has tested.
"use strict";
const assert = require("node:assert/strict");
const http = require("node:http");
const http2 = require("node:http2");
const { after, before, describe, it } = require("node:test");
const { tlsListener } = require("../certs");
const { ROOT, ctl, eventually } = require("../harness");
const { OWN_PORT } = require("../support/own_port");
const { COWBOY, release, startGateway, startNode, startRun, waiting } = require("../support/pages_rig");
const { BALANCER, visitAsStrangers } = require("../support/strangers");
const { ask } = require("../../hosted/table/page_rows");

const BANDIT = { skip: COWBOY && "it needs Bandit" };
const STAND_IN = { skip: Boolean(process.env.PHOENIX_APP) && "it changes the stand-in: make e2e T=pages_listener" };
const IS_ACCEPTOR = `&match?({:dictionary, %{"$process_label": {:beamgate, :page_acceptor}}},
  with({:dictionary, keys} <- Process.info(&1, :dictionary), do: {:dictionary, Map.new(keys)}))`;
let run, node, tls;

async function start(name, more = "") {
  const config = `listen: {port: @PORT@, http2: true, trusted_proxies: [${BALANCER}]}
applications: [{nodes: [app@127.0.0.1], endpoint: Pages.Endpoint, pages: true}]\n${more}`;
  const gateway = await startGateway(run, config, { name });
  await gateway.waitLine(/ready for pages/, 120000);
  return gateway;
}

before(async () => {
  run = await startRun();
  node = await startNode(run, "app");
  tls = await tlsListener(run);
});
after(() => run?.stop());

describe("with a tested Bandit", BANDIT, () => {
  let gateway;
  before(async () => (gateway = await start("tested", tls.settings)));
  after(() => gateway?.stop());

  it("the conn in Bandit's log has the visitor's address and scheme, and not the secret (U-002)", async () => {
    await node.run(":logger.add_handler(:conns, Pages, %{})");
    await ask(gateway.port, "/status/200");
    await ask(tls.port, "/raise", { tls: { ca: tls.ca } });
    await node.waitLine(/an intended crash/);
    const logged = (code) => node.run(`event = :persistent_term.get(:logged); conn = event.meta.conn; ${code}`);
    assert.equal(await logged("{conn.remote_ip, conn.scheme, conn.port}"), "{{127, 0, 0, 2}, :https, 443}");
    assert.equal(await logged('inspect(event, structs: false, limit: :infinity) =~ "beamgate-client"'), "false");
  });

  it("get_peer_data/1 gives the visitor in another process too (U-006)", async () => {
    assert.equal((await ask(gateway.port, "/task")).body, "127.0.0.2");
  });

  it("a task that outlives its request gets its own visitor, and leaves the next one alone (U-006)", async (t) => {
    // The first request comes on a new connection, and the second one reuses that.
    const gateway = await start("audit");
    t.after(() => gateway.stop());
    await ask(gateway.port, "/audit/first");
    await waiting(node, "first");
    const next = ask(gateway.port, "/wait/next", { localAddress: "127.0.0.3" });
    await waiting(node, "next");
    await release(node, "first");
    await eventually(async () => /"127\.0\.0\.2"/.test(await node.run('Pages.Routes.noted("first")')), "the address");
    await release(node, "next");
    assert.equal((await next).status, 200);
  });

  it("a node that computes starts many pages in one turn of its run queue, at normal priority (U-3100)", async () => {
    const PAGES = 400;
    const members = ':pg.get_local_members(:waiting, "busy")';
    // The pages are counted by :pg, which would itself need many turns for their joins.
    await node.run(":sys.replace_state(:waiting, &tap(&1, fn _ -> Process.flag(:priority, :high) end)); :ok");
    await node.run(`schedulers = :erlang.system_flag(:schedulers_online, 1)
      busy = for _ <- 1..300, do: spawn(fn -> Stream.run(Stream.cycle([1])) end)
      spawn(fn ->
        counts = Stream.repeatedly(fn -> :erlang.yield(); length(${members}) end)
        turns = counts |> Stream.take_while(&(&1 < ${PAGES})) |> Stream.dedup() |> Enum.count()
        for pid <- busy, do: Process.exit(pid, :kill)
        :erlang.system_flag(:schedulers_online, schedulers)
        IO.puts("turns: #{turns}")
      end)`);
    await node.freeze();
    const pages = Array.from({ length: PAGES }, () => ask(gateway.port, "/wait/busy"));
    await eventually(async () => (await gateway.gauge("pages_in_flight")) === PAGES, "all are on their way");
    node.thaw();
    const turns = Number((await node.waitLine(/^turns: /)).split(" ")[1]);
    const priorities = await node.run(`${members} |> Enum.map(&Process.info(&1, :priority)) |> Enum.uniq()`);
    await release(node, "busy");
    for (const { status } of await Promise.all(pages)) assert.equal(status, 200);
    assert.ok(turns < PAGES / 10, `pages have begun in ${turns} turns`);
    assert.equal(priorities, "[priority: :normal]");
  });

  it("a head that takes many reads arrives whole", async () => {
    const headers = Object.fromEntries([1, 2, 3, 4, 5, 6, 7, 8].map((n) => [`x-${n}`, `${n}`.repeat(9000)]));
    const post = { method: "POST", headers, body: "\r\nbeamgate-client: x\r\n\r\n" };
    const { body } = await ask(gateway.port, "/seen", post);
    for (const [name, value] of Object.entries(headers)) assert.ok(body.includes(`> ${name}: ${value}\n`), name);
    assert.match(body, /remote_ip: 127\.0\.0\.2/);
  });

  for (const [target, method] of [["/status/200", "GET"], ["/text", "HEAD"], ["/file/asset.js", "GET"]])
    it(`a header that is no iodata ends ${method} ${target} with an error`, async () => {
      assert.ok([500, 502].includes((await ask(gateway.port, `/no_iodata${target}`, { method })).status));
    });

  it("the listener's owner has a label, and answers sys messages", async () => {
    const answers = `for {{_, pid}, owner, _, _} when is_pid(pid) <- Supervisor.which_children(Pages.Endpoint),
      do: {elem(elem(Process.info(owner, :dictionary), 1)[:"$process_label"], 1), elem(:sys.get_status(owner), 0)}`;
    assert.equal(await node.run(answers.replace("\n", "")), "[page_owner: :status]");
    assert.equal((await ask(gateway.port, "/status/200")).status, 200);
  });
});

// Returns how many connections ten pages have used, after strangers have each got their own answers.
async function connectionsUsed(gateway) {
  const seen = new Set();
  for (let i = 0; i < 10; i++) seen.add((await ask(gateway.port, "/connection")).body);
  const { wrong } = await visitAsStrangers(gateway.port, 1, 24, (answers) => answers >= 200);
  assert.deepEqual(wrong.slice(0, 8), []);
  return seen.size;
}

async function claim(t, library, tested) {
  await node.run(`Logger.configure(level: :critical); Pages.claim(:${library}, "99.0.0")`);
  t.after(() => node.run(`Pages.claim(:${library}, "${tested}")`));
}

const ownPort = async () => Number(await node.run("{:ok, {_, port}} = Pages.Endpoint.server_info(:http); port"));

it("on the own port, the pages of a client share one connection", OWN_PORT, async (t) => {
  const [port, agent] = [await ownPort(), new http.Agent({ keepAlive: true, maxSockets: 1 })];
  t.after(() => agent.destroy());
  const seen = new Set();
  for (let i = 0; i < 10; i++) seen.add((await ask(port, "/connection", { agent })).body);
  assert.equal(seen.size, 1);
});

const FAILED_CHECK = /has failed the check for shared connections/;

for (const [library, tested] of [["bandit", "1.12.0"], ["thousand_island", "1.5.0"]])
  it(`beside ${library} 99, pages share connections after a check, without an alarm (U-2500)`, BANDIT, async (t) => {
    await claim(t, library, tested);
    const gateway = await start(library);
    assert.equal(await connectionsUsed(gateway), 1);
    assert.equal(gateway.count(new RegExp(`level=info.*newer than the tested.*${library} 99\\.0\\.0`)), 1);
    assert.equal(gateway.count(/level=warning part=(pages|hosted)/), 0, gateway.log());
    assert.doesNotMatch((await ctl(gateway, "health")).out, /version/);
    await gateway.stop();
    const acceptors = () => node.run(`Enum.count(Process.list(), ${IS_ACCEPTOR})`);
    await eventually(async () => (await acceptors()) === "0", "the check has left no listener");
  });

// Each is the condition under which the changed Bandit writes a response in two parts.
const SPLITS = { "every response": "true", "large responses": "byte_size(bytes) > 1_000_000" };

for (const [what, condition] of Object.entries(SPLITS))
  it(`beside a newer Bandit that splits ${what}, no connection serves two requests (U-2500)`, STAND_IN, async (t) => {
    const write = "state.transport.send(state.socket, [\\\"HTTP/1.";
    const compile = (replacement) =>
      node.run(`file = File.read!("${ROOT}/tests/hosted/standin/bandit.exs")
        [_, adapter] = String.split(file, "defmodule Bandit.Adapter")
        Code.compile_string("defmodule Bandit.Adapter" <> String.replace(adapter, "${write}", "${replacement}"))`);
    await node.run(`Code.put_compiler_option(:ignore_module_conflict, true)
      defmodule Split do
        def send(state, data) do
          bytes = IO.iodata_to_binary(data)
          parts = if ${condition}, do: Tuple.to_list(:erlang.split_binary(bytes, byte_size(bytes) - 1)), else: [bytes]
          Enum.reduce(parts, :ok, fn part, _ -> state.transport.send(state.socket, part) end)
        end
      end`);
    await compile(write.replace("state.transport.send(state.socket", "Split.send(state"));
    t.after(() => compile(write));
    await claim(t, "bandit", "1.12.0");
    const gateway = await start(what.split(" ")[0]);
    assert.equal(gateway.count(FAILED_CHECK), 1);
    assert.equal(await connectionsUsed(gateway), 10);
    await gateway.stop();
  });

const restartWith = (key, options) =>
  node.run(`config = Application.get_env(:table, Pages.Endpoint)
    Application.put_env(:table, Pages.Endpoint, put_in(config[:http][:${key}], ${options}))
    {Application.stop(:table), Application.start(:table)}`);

describe("where the endpoint has disabled HTTP/2 (U-037)", BANDIT, () => {
  const headers = (count) => Object.fromEntries(Array.from({ length: count }, (_, i) => [`x-${i}`, "v"]));
  before(() => restartWith("http_2_options", "enabled: false"));

  async function statusByHttp2(port, count) {
    const session = http2.connect(`http://127.0.0.1:${port}`).on("error", () => {});
    const stream = session.request({ ":path": "/status/200", ...headers(count) }).resume();
    const status = await new Promise((resolve) => {
      stream.on("response", (head) => resolve(head[":status"]));
      for (const end of ["error", "close"]) stream.on(end, () => resolve("closed"));
    });
    session.destroy();
    return status;
  }

  it("its own port serves no request that exceeds its limits for HTTP/1", OWN_PORT, async () => {
    const port = await ownPort();
    const status = async (count) => (await ask(port, "/status/200", { headers: headers(count) })).status;
    assert.deepEqual([await status(40), await status(70), await statusByHttp2(port, 70)], [200, 431, "closed"]);
  });

  it("those limits hold for HTTP/2 through the gateway", async () => {
    const gateway = await start("without");
    assert.deepEqual([await statusByHttp2(gateway.port, 40), await statusByHttp2(gateway.port, 70)], [200, 431]);
    await gateway.stop();
  });
});

describe("where the endpoint's listener takes two connections", BANDIT, () => {
  const LIMITED = "num_acceptors: 1, num_connections: 2, max_connections_retry_count: 0";
  before(() => restartWith("thousand_island_options", LIMITED));

  // Returns the status of a page that is asked for while two others wait.
  async function third(port, name) {
    const slow = [1, 2].map(() => ask(port, `/wait/${name}`));
    await waiting(node, name, 2);
    const { status } = await ask(port, "/status/200").catch(() => ({ status: "closed" }));
    await release(node, name);
    await Promise.all(slow);
    return status;
  }

  it("its own port refuses a third", OWN_PORT, async () => assert.equal(await third(await ownPort(), "own"), "closed"));

  it("the gateway serves a third, and its log says so once", async () => {
    const gateway = await start("limited");
    assert.equal(await third(gateway.port, "behind"), 200);
    assert.equal(gateway.count(/level=warning.*num_connections does not apply/), 1, gateway.log());
    await gateway.stop();
  });
});
