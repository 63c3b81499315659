// What the gateway answers to Phoenix LiveDashboard (O-2801..O-2807), without the dashboard: the calls that the real
// one was seen to make, and the rows of the gateway's own page. The real one is driven by dashboard_browser.
// @all-watchers
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { ROOT, Run, ctl, eventually } = require("../harness");
const { Conn } = require("../client");
const { PollConn } = require("../support/poller");
const { CALLS, MARKUP, RECORDED, SECRET, connect, gatewayConfig, startScene } = require("../../dashboard/scene");

const GW = ':"beamgate@127.0.0.1"';
const MODULE = "Phoenix.LiveDashboard.SystemInfo";
let run, gateway, clients, web;

before(async () => {
  run = await Run.start();
  [{ gateway, clients }, web] = await Promise.all([startScene(run), run.beam("web")]);
  const page = ["dashboard/tables.ex", "dashboard.ex"].map((file) => path.join(ROOT, "erl_src/lib/beamgate", file));
  const files = [CALLS, ...page];
  await web.run(`Enum.each(${JSON.stringify(files)}, &Code.require_file/1); true = Node.connect(${GW})`);
});
after(async () => {
  for (const client of Object.values(clients ?? {})) client.terminate();
  await run?.stop();
});

const ask = (name, args, node = GW) => `:erpc.call(${node}, ${MODULE}, :${name}_callback, [${args}])`;
const found = (search) => `elem(${ask("processes", `${JSON.stringify(search)}, :memory, :desc, 5000, nil`)}, 0)`;
const is = async (code, expected = "true") => assert.equal(await web.run(code), expected);
const kindsOf = (search) => `Enum.sort(for p <- ${found(search)}, do: hd(String.split(p[:name_or_initial_call])))`;

describe("the recorded calls (O-2801)", () => {
  for (const [version, calls] of Object.entries(JSON.parse(fs.readFileSync(RECORDED)))) {
    it(`answers those of the ${version} version in the shapes that it has drawn`, async () => {
      assert.ok(Object.keys(calls).length > 40);
      for (const [call, shapes] of Object.entries(calls)) {
        const source = JSON.stringify(call.replace('"bob"', '"alice"'));
        const shape = JSON.parse(await web.run(`DashboardCalls.replay(${GW}, "alice", ${source})`));
        assert.ok(shapes.includes(shape), `${call} answers\n${shape}\nand not one of\n${shapes.join("\n")}`);
      }
      assert.deepEqual(gateway.lines.filter((line) => line.includes("LiveDashboard")), []);
    });
  }
});

describe("the facts are Observer's (O-2802)", () => {
  it("lists the same processes, sockets and tables", async () => {
    await is(`rows = for p <- ${found("")}, p[:name_or_initial_call] != "rpc", do: p[:pid]
      {length(rows) > 20, length(rows -- :rpc.call(${GW}, :erlang, :processes, []))}`, "{true, 0}");
    await is(`{rows, 7} = ${ask("sockets", "nil, :module, :asc, 50")}
      ports = :rpc.call(${GW}, :observer_backend, :get_port_list, [])
      Map.new(rows, &{&1[:port], &1[:connected]}) == Map.new(ports, &{&1[:port_id], &1[:connected]})`);
    await is(`{rows, _} = ${ask("ets", "nil, :size, :asc, 50")}
      tables = :rpc.call(${GW}, :observer_backend, :get_table_list, [:ets, []])
      Map.new(rows, &{&1[:name], &1[:size]}) == Map.new(tables, &{inspect(&1[:name]), &1[:size]})`);
  });

  it("sorts sockets by each column, and shows the first of all", async () => {
    for (const column of ["module", "state", "send_oct", "recv_oct", "local_address", "foreign_address"]) {
      await is(`for direction <- [:asc, :desc], uniq: true do
          {all, 7} = ${ask("sockets", `nil, :${column}, direction, 50`)}
          {[first], 7} = ${ask("sockets", `nil, :${column}, direction, 1`)}
          cells = Enum.map(all, & &1[:${column}])
          cells == Enum.sort(cells, direction) and hd(cells) != List.last(cells) and first[:port] == hd(all)[:port]
        end`, "[true]");
    }
  });

  it("has the windows of what has ended, or is another node's, say so", async () => {
    const client = await connect(gateway, "leaver");
    await web.run(`{[socket], 1} = ${ask("sockets", '"leaver", :module, :asc, 50')}
      :persistent_term.put(:gone, socket)`);
    await client.close();
    const of = (key) => `:persistent_term.get(:gone)[:${key}]`;
    const windows = `{${ask("process_info", of("connected"))}, ${ask("socket_info", of("port"))}}`;
    await eventually(async () => (await web.run(windows)) === "{:error, :error}", "the windows are empty");
    await is(`{${ask("ets_info", "make_ref()")}, ${ask("app_tree", ":kernel")},
      ${ask("socket_info", "hd(Port.list())")}}`, "{:error, :error, :error}");
  });

  it("names who monitors a process as text, since a link to a node without the dashboard crashes it", async () => {
    await is(`[row | _] = ${found("émile")}
      Process.monitor(row[:pid])
      {:ok, info} = ${ask("process_info", "row[:pid]")}
      {info[:monitored_by] == ["#{inspect(self())} on #{node()}"], info[:status].user_id}`, '{true, "Émile"}');
  });
});

describe("search (O-2803)", () => {
  it("finds a user's socket and channels, also where the row has no room for the user", async () => {
    await is(kindsOf("alice"), '["channel", "channel", "socket"]');
    await is(kindsOf("user alice"), '["channel", "channel", "socket"]');
    await is(`elem(${ask("sockets", '"alice", :module, :asc, 50')}, 1)`, "1");
  });

  it("takes the id after `user` as a whole", async (t) => {
    const others = await Promise.all(["1", "12", "21"].map((user) => connect(gateway, user, "api:lobby")));
    t.after(() => Promise.all(others.map((client) => client.close())));
    await is(kindsOf("user 1"), '["channel", "socket"]');
    await is(kindsOf("user 1 "), '["channel", "socket"]');
    await is(`elem(${ask("sockets", '"user 1", :module, :asc, 50')}, 1)`, "1");
  });

  it("finds an application's client by the whole id of its socket, which may be a secret", async (t) => {
    const file = JSON.stringify(path.join(ROOT, "tests/hosted/standin_sockets.exs"));
    await run.beam("app", { main: `Code.require_file(${file}); TestNode.main()` });
    const front = await run.gateway(`node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {address: 127.0.0.1, port: @PORT@}
applications: [{nodes: [app@127.0.0.1], endpoint: App.Endpoint}]\n`, { name: "front" });
    const client = await Conn.open(front, "user=Token123&vsn=2.0.0");
    t.after(() => client.close().then(() => front.stop()));
    client.send(["1", "1", "room:1", "phx_join", {}]);
    await client.fence();
    const onFront = (code) => code.replaceAll(GW, `:"${front.node}"`);
    await eventually(() => web.run(onFront(kindsOf("room:1"))).then((kinds) => kinds !== "[]"), "the join");
    for (const search of ["token123", "user token123", "user:token123", "user user:token123"]) {
      await is(onFront(kindsOf(search)), '["app_channel", "socket"]');
      await is(onFront(`elem(${ask("sockets", `"${search}", :module, :asc, 50`)}, 1)`), "1");
    }
    for (const part of ["token12", "oken123", "user:t"]) await is(onFront(kindsOf(part)), "[]");
    const windows = `for p <- ${found("")}, do: {p, ${ask("process_info", "p[:pid]")}}`;
    assert.doesNotMatch(await web.run(onFront(windows)), /Token123/);
  });

  it("finds a client that polls, which has no TCP socket", async () => {
    const poller = await PollConn.open(gateway, "user_id=polly&vsn=2.0.0");
    await is(`{[row], 1} = ${ask("sockets", '"polly", :foreign_address, :asc, 50')}
      {:ok, window} = ${ask("socket_info", "row[:port]")}
      {window[:module], window[:foreign_address]}`, '{"longpoll", "*:*"}').finally(() => poller.terminate());
  });

  it("finds a user whose name has capitals beyond ASCII", () => is(kindsOf("émile"), '["channel", "socket"]'));

  it("finds a pid as the dashboard prints it", () =>
    is(`[row | _] = ${found("alice")}
      {rows, 1, _} = ${ask("processes", "to_string(:erlang.pid_to_list(row[:pid])), :memory, :desc, 50, nil")}
      hd(rows)[:pid] == row[:pid]`));
});

describe("what it shows (O-2804)", () => {
  const everything = `rows = ${found("")}
    {rows, for(p <- rows, do: ${ask("process_info", "p[:pid]")}), ${ask("app_tree", ":beamgate")},
     ${ask("info", '["WATCHED_SECRET"], :beamgate')}, ${ask("sockets", "nil, :module, :asc, 50")},
     Beamgate.Dashboard.Tables.read()}`;

  it("has no secret", async () => {
    const shown = await web.run(everything);
    assert.ok(shown.includes("alice"));
    assert.doesNotMatch(shown, new RegExp(`${SECRET}|${run.cookie}`));
  });

  it("makes no atom of a client's text", async () => {
    assert.ok((await web.run(everything)).includes(JSON.stringify(MARKUP)));
    await is(`atoms = for i <- 0..(:erlang.system_info(:atom_count) - 1), do: :erlang.binary_to_term(<<131, 75, i::24>>)
      of_clients = Enum.filter(atoms, &(Atom.to_string(&1) =~ ~r/onerror|Émile|<b>bold/))
      {String.to_atom("channel api:" <> "*") in atoms, of_clients}`, "{true, []}");
  });
});

describe("a call that the gateway does not know (O-2805)", () => {
  it("gets an error, and one line in the log however often it is made", async () => {
    const thrice = (name, args) => `for _ <- 1..3, uniq: true do
        {:badrpc, {:EXIT, {reason, _}}} = :rpc.call(${GW}, ${MODULE}, :${name}, [${args}]); reason end`;
    await is(thrice("future_callback", "1"), "[:undef]");
    await is(thrice("usage_callback", ":more"), "[:undef]");
    await is(thrice("ets_callback", "nil, :future_column, :asc, 50"), "[:badarg]");
    await web.run(`:rpc.call(${GW}, Other, :other, []); :rpc.call(${GW}, ${MODULE}, :last, [])`);
    await gateway.waitLine(/function="last"/);
    const logged = gateway.lines.filter((line) => line.includes("LiveDashboard made a call"));
    assert.deepEqual(logged.map((line) => /function="(\w+)" arity=(\d)/.exec(line).slice(1).join("/")),
      ["future_callback/1", "usage_callback/1", "ets_callback/4", "last/0"]);
  });
});

describe("the gateway's own page (O-2807)", () => {
  const READ = "Beamgate.Dashboard.Tables.read(60_000)";

  it("compiles without LiveDashboard, and without a warning", async () => {
    await is("{Code.ensure_loaded?(Phoenix.LiveDashboard), Beamgate.Dashboard.menu_link(%{}, %{})}",
      '{false, {:ok, "beamgate"}}');
    assert.deepEqual(web.lines.filter((line) => /warning/.test(line)), []);
  });

  it("merges a gateway and two workers, names a silent one, and says when there is none", async () => {
    const second = await run.gateway(gatewayConfig("workers: 2\n"), { name: "second" });
    const workers = [':"second@127.0.0.1"', ':"second-w2@127.0.0.1"'];
    for (const worker of workers) {
      await is(`{[%{} | _], _} = ${ask("memory_allocators", "nil", worker)}
        node(hd(elem(${ask("processes", "nil, :memory, :desc, 1, nil", worker)}, 0))[:pid])`, worker);
    }
    const other = await connect(second, "bob", "api:lobby");
    for (const client of [clients.alice, other]) await client.call("get_user", { user_id: "1" });
    await other.call("get_user", {});
    other.terminate();

    const select = `Beamgate.Dashboard.Tables.select(t.functions,
      %{search: nil, sort_by: :calls, sort_dir: :desc, limit: 1})`;
    await is(`t = ${READ}; {[top], count} = ${select}
      {Beamgate.Dashboard.Tables.coverage(t), top.request_type, top.calls, top.failures, count > 50}`,
    '{"3 gateways", "get_user", 3, 1, true}');
    await is(`t = ${READ}
      {for(s <- t.services, do: {s.service, s.gateways}), for(%{node: "svc@127.0.0.1"} = n <- t.nodes, do: n.state),
       Enum.any?(t.findings, &match?(%{severity: "error", check: "refused_config"}, &1))}`,
    '{[{"user_service", "all"}], ["up"], true}');

    // The page is read all through an upgrade, in which each worker is replaced.
    let upgraded;
    const upgrade = ctl(second, "upgrade").then((result) => (upgraded = result));
    while (!upgraded) await is(`${GW} in ${READ}.gateways`);
    assert.equal((await upgrade).code, 0, upgraded.err);

    await second.stop();
    await eventually(async () => (await web.run("length(Node.list(:hidden))")) === "1", "the workers have left");
    await gateway.freeze();
    const coverage = "Beamgate.Dashboard.Tables.coverage(Beamgate.Dashboard.Tables.read(50))";
    const silent = await web.run(coverage).finally(() => gateway.thaw());
    assert.equal(silent, '"0 gateways; no answer from beamgate@127.0.0.1"');

    // It stops while lists wait.
    await web.run(`list = fn -> :rpc.call(${GW}, ${MODULE}, :sockets_callback, ["a", :module, :asc, 50]) end
      for _ <- 1..60, do: spawn(fn -> Enum.find(Stream.repeatedly(list), &match?({:badrpc, _}, &1)) end)`);
    for (const client of Object.values(clients)) client.terminate();
    await gateway.stop();
    await eventually(async () => /no gateway is connected/.test(await web.run(`${READ}.findings`)), "the page says so");
  });
});
