// The gateway as Observer and etop see it (D-1500, D-20..D-23), without the GUI: every tab's calls made from a real BEAM
// node, by rpc or spawn_link exactly as observer_wx makes them, and what Observer does with the answers. The GUI itself
// is `make observer`.
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { Run, config, eventually, patience } = require("../harness");
const { threshold } = require("../support/thresholds");
const { Conn } = require("../client");

const GW = ":'beamgate@127.0.0.1'";
const SLOW = patience(1);
let run, gateway, peer, client;

before(async () => {
  run = await Run.start();
  await run.beam("svc");
  // The client sends no heartbeats.
  gateway = await run.gateway(config().replace("user_id_param: user_id", "$&\n    timeout_ms: 3600000"));
  peer = await run.beam("peer");
  client = await Conn.open(gateway);
  await client.join("api:observer");
});
after(async () => {
  client?.terminate();
  await run?.stop();
});

const rpc = (m, f, args = "[]") => `:rpc.call(${GW}, ${m}, ${f}, ${args})`;
const is = async (code, want = "true") => assert.equal(await peer.run(code, 60000), want);

describe("System, Memory Allocators (D-20)", () => {
  it("answers sys_info with every key that the tab shows, as numbers or text", async () => {
    await is(`info = ${rpc(":observer_backend", ":sys_info")}
      keys = ~w(otp_release version system_architecture wordsize_external wordsize_internal smp_support threads
        thread_pool_size logical_processors logical_processors_online logical_processors_available schedulers
        schedulers_online uptime run_queue io_input io_output process_count process_limit port_count port_limit
        ets_count dist_buf_busy_limit total processes atom binary code ets)a
      Enum.reject(keys, &List.keymember?(info, &1, 0))`, "[]");
  });

  it("has no limit of 0: the tab divides each count by its limit", async () => {
    await is(`info = ${rpc(":observer_backend", ":sys_info")}
      for n <- [:process, :port, :ets, :atom], l = info[:"#{n}_limit"], l < 1, do: n`, "[]");
  });

  it("says how much malloc holds and uses, never nothing: Observer divides by it", async () => {
    await is(`[{:malloc, [{:instance, 0, [{:mbcs, [{:blocks, [{:malloc, [{:size, used, _, _}]}]},
        {:carriers_size, held, _, _}]}]}]}] = ${rpc(":observer_backend", ":sys_info")}[:alloc_info]
      used > 0 and held >= used`);
  });

  it("answers erlang:system_info by name, and badarg for what nobody knows", async () => {
    await is(`{${rpc(":erlang", ":system_info", "[:wordsize]")}, ${rpc(":erlang", ":system_info", "[:dirty_cpu_schedulers]")}}`,
      "{8, 0}");
    await is(`match?({:badrpc, {:EXIT, {:badarg, _}}}, ${rpc(":erlang", ":system_info", "[:no_such_item]")})`);
  });

  it("does not know what it has no answer for", async () => {
    await is(`match?({:badrpc, {:EXIT, {:undef, _}}}, ${rpc(":observer_backend", ":get_mnesia_loop", "[self(), 1]")})`);
  });
});

describe("Load Charts (D-20, D-22)", () => {
  it("sends stats for 30 s, each with a greater total, and stops at exit", async () => {
    const code = `me = self()
      Process.flag(:trap_exit, true)
      pid = Node.spawn_link(${GW}, :observer_backend, :fetch_stats, [me, 500])
      {n, _} = Enum.reduce(1..60, {0, {0, 0}}, fn _, {n, {a0, t0}} ->
        receive do
          {:stats, 1, [{1, a, t}], {{:input, i}, {:output, o}}, mem}
              when t > t0 and a >= a0 and a - a0 <= t - t0 and is_integer(i) and is_integer(o) ->
            true = Keyword.keys(mem) -- [:total, :processes, :atom, :binary, :code, :ets] == [:processes_used, :system, :atom_used]
            {n + 1, {a, t}}
        after 10_000 -> {n, {a0, t0}} end
      end)
      send(pid, :exit)
      stopped = receive do {:EXIT, ^pid, r} -> r after 30_000 -> :still_there end
      # What was sent before the end has come before the EXIT.
      for _ <- 1..100, do: (receive do {:stats, _, _, _, _} -> :ok after 0 -> :ok end)
      later = receive do {:stats, _, _, _, _} -> :more after 1200 -> :quiet end
      {n, stopped, later}`;
    assert.equal(await peer.run(code, 120000), "{60, :normal, :quiet}");
  });

  it("stops when the one it reports to ends, also when nobody is linked with it", async () => {
    await is(`before = ${rpc(":erlang", ":system_info", "[:process_count]")}
      me = self()
      pids = for _ <- 1..20, do: spawn(fn ->
        send(me, {:worker, Node.spawn(${GW}, :observer_backend, :fetch_stats, [self(), 100])})
        receive do :go -> :ok end end)
      refs = for _ <- pids, do: (receive do {:worker, worker} -> Process.monitor(worker) end)
      during = ${rpc(":erlang", ":system_info", "[:process_count]")}
      Enum.each(pids, &send(&1, :go))
      for ref <- refs, do: (receive do {:DOWN, ^ref, _, _, _} -> :ok end)
      {during - before, ${rpc(":erlang", ":system_info", "[:process_count]")} - before}`, "{20, 0}");
  });

  it("stops when the connection is lost", async () => {
    const count = `${rpc(":erlang", ":system_info", "[:process_count]")}`;
    const before = await peer.run(count);
    await is(`me = self()
      spawn(fn -> Node.spawn(${GW}, :observer_backend, :fetch_stats, [self(), 100])
        receive do {:stats, _, _, _, _} -> send(me, :running) end
        Process.sleep(:infinity) end)
      receive do :running -> Node.disconnect(${GW}) end`);
    await eventually(async () => (await peer.run(count)) === before, "the worker is gone");
  });
});

// As observer_pro_wx collects rows: chunks until the worker's EXIT over the link.
const PROCS = `collect = fn collect, pid, acc -> receive do
        {:procs_info, ^pid, rows} -> collect.(collect, pid, acc ++ rows)
        {:EXIT, ^pid, :normal} -> acc
      after 30_000 -> :late end end
      Process.flag(:trap_exit, true)
      procs = fn -> collect.(collect, Node.spawn_link(${GW}, :observer_backend, :procs_info, [self()]), []) end`;

// pid: the process of the channel of that topic.
const channel = (topic) => `pid = Enum.find(:rpc.call(${GW}, :erlang, :processes, []), fn p ->
        match?("${topic}" <> _, :rpc.call(${GW}, :proc_lib, :get_label, [p])) and
        match?({:initial_call, {_, :"channel api:*", _}}, :rpc.call(${GW}, :erlang, :process_info, [p, :initial_call])) end)`;
const CHANNEL = channel("api:observer");

describe("Processes (D-21, D-22)", () => {
  it("lists every process with name or kind, and says when that was all", async () => {
    await is(`${PROCS}
      rows = procs.()
      true = Enum.all?(rows, fn {:etop_proc_info, p, mem, reds, name, 0, about, queue} ->
        node(p) == ${GW} and mem > 0 and reds >= 0 and queue >= 0 and (is_atom(name) or match?({:beamgate, _, 1}, name)) and
          (is_list(about) or about == {:beamgate, :wait, 1}) end)
      names = Enum.map(rows, &elem(&1, 4))
      [:beamgate, :beamgate_clients, :beamgate_cluster, :beamgate_config, :net_kernel, :rex, :user,
        {:beamgate, :"channel api:*", 1}, {:beamgate, :"socket /socket", 1}, {:beamgate, :"link peer@127.0.0.1", 1}] -- names`,
      "[]");
  });

  it("says of a channel its topic and user, and counts its client's messages as work", async () => {
    await is(`${PROCS}
      row = fn -> Enum.find(procs.(), &(elem(&1, 4) == {:beamgate, :"channel api:*", 1})) end
      {List.to_string(elem(row.(), 6)), elem(row.(), 3)}`, `{"api:observer user u1", 0}`);
    client.send(["1", "9", "api:observer", "api", {}]);
    await client.fence();
    await is(`${PROCS}
      Enum.find(procs.(), &(elem(&1, 4) == {:beamgate, :"channel api:*", 1})) |> elem(3)`, "1");
  });

  it("counts the messages of a process as reductions", async () => {
    await is(`${PROCS}
      reds = fn -> Enum.find(procs.(), &(elem(&1, 4) == :rex)) |> elem(3) end
      a = reds.()
      for _ <- 1..5, do: :gen_server.call({:rex, ${GW}}, {:call, :erlang, :node, [], self()})
      reds.() - a`, "5");
  });

  it("answers the process window", async () => {
    await is(`pid = ${rpc(":erlang", ":whereis", "[:rex]")}
      items = ~w(binary catchlevel current_function error_handler garbage_collection group_leader heap_size
        initial_call last_calls links memory message_queue_len monitored_by monitors priority reductions
        registered_name sequential_trace_token stack_size status suspending total_heap_size trace trap_exit)a
      info = :rpc.call(${GW}, :erlang, :process_info, [pid, items])
      {Keyword.keys(info) == items, info[:registered_name], info[:status], is_pid(info[:group_leader]),
        Keyword.keys(info[:garbage_collection]), :rpc.call(${GW}, :erlang, :process_info, [pid, :messages]),
        :rpc.call(${GW}, :proc_lib, :translate_initial_call, [pid])}`,
      "{true, :rex, :waiting, true, [:min_heap_size, :fullsweep_after], {:messages, []}, {:beamgate, :rex, 1}}");
  });

  // As observer_procinfo: not proc_lib's own initial call, then the module's attributes, then get_status.
  it("shows the state of a process in the words of its trade (sys:get_status)", async () => {
    await is(`${CHANNEL}
      {:beamgate, _, 1} = :rpc.call(${GW}, :proc_lib, :translate_initial_call, [pid])
      {:behaviour, [_]} = List.keyfind(:rpc.call(${GW}, :beamgate, :module_info, [:attributes]), :behaviour, 0)
      {:status, ^pid, {:module, _}, [_, _, parent, _, [{:header, _}, {:data, _}, {:data, [{'State', state}]}]]} =
        :rpc.call(${GW}, :sys, :get_status, [pid, 200])
      ^state = %{:sys.get_state(pid) | messages: state.messages}
      {:status, ^pid, _, _} = :sys.get_status(pid)
      {state.kind, state.topic, state.user_id, state.address, state.socket == parent, is_integer(state.client_messages)}`,
      `{:channel, "api:observer", "u1", "127.0.0.1", true, true}`);
    await is(`s = :sys.get_state({:beamgate_config, ${GW}}); s.functions > 5 and s.kind == :config`);
    await is(`link = Enum.find(${rpc(":erlang", ":processes")}, fn p ->
        match?({:initial_call, {:beamgate, :"link peer@127.0.0.1", 1}}, :rpc.call(${GW}, :erlang, :process_info, [p, :initial_call])) end)
      s = :sys.get_state(link); {s.node, s.bytes_in > 0, s.connected_by}`, '{"peer@127.0.0.1", true, :them}');
  });

  it("refuses what would change a process by sys, and answers for one that has ended", async () => {
    await is(`${CHANNEL}
      {:error, {:unknown_system_msg, :suspend}} = :sys.suspend(pid)
      {:error, {:unknown_system_msg, {:terminate, :x}}} = :sys.terminate(pid, :x)
      gone = Node.spawn(${GW}, :erlang, :node, [])
      Process.sleep(50)
      {:badrpc, {:EXIT, {:noproc, _}}} = :rpc.call(${GW}, :sys, :get_status, [gone, 200])
      pid in ${rpc(":erlang", ":processes")}`, "true");
  });

  it("takes a message, and ends a client's connection when its process is killed", async () => {
    const victim = await Conn.open(gateway);
    await victim.join("api:victim");
    await is(`${channel("api:victim")}
      send(pid, {:hello, self()})
      :rpc.call(${GW}, :erlang, :garbage_collect, [pid])`);
    const { closed } = victim;
    await is(`${channel("api:victim")}
      socket = :sys.get_state(pid).socket
      refs = for p <- [pid, socket], do: Process.monitor(p)
      Process.exit(socket, :kill)
      for r <- refs do receive do {:DOWN, ^r, _, _, reason} -> reason after 30_000 -> :late end end`,
      "[shutdown: :closed, shutdown: :closed]");
    assert.equal((await closed).code, 1011);
  });

  it("shows links and monitors as they are", async () => {
    await is(`pid = ${rpc(":erlang", ":whereis", "[:user]")}
      Process.link(pid); Process.monitor(pid)
      me = self()
      Process.sleep(100)
      info = :rpc.call(${GW}, :erlang, :process_info, [pid, [:links, :monitored_by]])
      Process.unlink(pid)
      {me in info[:links], me in info[:monitored_by]}`, "{true, true}");
  });

  it("says undefined of a process that has ended", async () => {
    await is(`pid = Node.spawn(${GW}, :erlang, :node, [])
      Process.sleep(100)
      {:rpc.call(${GW}, :erlang, :process_info, [pid, :memory]), :rpc.call(${GW}, :erlang, :garbage_collect, [pid])}`,
      "{:undefined, false}");
  });
});

describe("Applications (D-21)", () => {
  const start = `{:ok, srv} = :rpc.call(${GW}, :appmon_info, :start_link2, [self(), self(), []])`;

  it("delivers one application and its tree, whose root is one of its processes", async () => {
    await is(`${start}
      :gen_server.cast(srv, {self(), :app_ctrl, ${GW}, true, []})
      app = receive do {:delivery, ^srv, :app_ctrl, ${GW}, [{root, :beamgate, {:beamgate, _, _}}]} -> root
        after 30_000 -> nil end
      :gen_server.cast(srv, {self(), :app, :beamgate, true, []})
      {root, names, edges, []} = receive do {:delivery, ^srv, :app, :beamgate, t} -> t after 30_000 -> nil end
      strings = Enum.map(names, &elem(&1, 1))
      unreached = Enum.reject(strings, fn n -> n == root or List.keymember?(edges, n, 1) end)
      {is_pid(app), root in strings, Enum.uniq(strings) == strings, unreached, Enum.all?(edges, fn {a, _} -> a in strings end)}`,
      "{true, true, true, [], true}");
  });

  it("draws a channel under its socket, and a link under the cluster", async () => {
    await is(`${start}
      :gen_server.cast(srv, {self(), :app, :beamgate, true, []})
      {root, _, edges, []} = receive do {:delivery, ^srv, :app, :beamgate, t} -> t after 30_000 -> nil end
      above = Map.new(edges, fn {a, b} -> {to_string(b), to_string(a)} end)
      up = fn up, n -> [n | if(above[n], do: up.(up, above[n]), else: [])] end
      find = fn prefix -> Enum.find(Map.keys(above), &String.starts_with?(&1, prefix)) end
      chain = fn prefix -> Enum.map(up.(up, find.(prefix)), &hd(String.split(&1, " "))) end
      {to_string(root), chain.("channel api:observer"), chain.("link"), chain.("beamgate_config")}`,
      '{"beamgate", ["channel", "socket", "beamgate_clients", "beamgate"], ["link", "beamgate_cluster", "beamgate"], ["beamgate_config", "beamgate"]}');
  });

  it("delivers again only when the tree changed, and stops with its client", async () => {
    await is(`${start}
      :gen_server.cast(srv, {self(), :app, :beamgate, true, []})
      receive do {:delivery, ^srv, :app, :beamgate, _} -> :ok after 30_000 -> exit(:first) end
      quiet = receive do {:delivery, ^srv, _, _, _} -> false after 4500 -> true end
      Process.monitor(srv)
      Process.exit(srv, :shutdown)
      ended = receive do {:DOWN, _, _, ^srv, _} -> true after 30_000 -> false end
      {quiet, ended}`, "{true, true}");
  });
});

// Each time its tab is turned to Observer starts one more; when it is turned away it only takes the list of applications back,
// since it ends none that runs on a hidden node.
describe("Applications, turned to again and again (D-22)", () => {
  it("has a view while the tab is there, and none when its client has ended", async () => {
    const count = rpc(":erlang", ":system_info", "[:process_count]");
    await is(`before = ${count}
      for _ <- 1..300 do
        {:ok, srv} = ${rpc(":appmon_info", ":start_link2", "[self(), self(), []]")}
        tell = fn what, on -> :gen_server.cast(srv, {self(), what, if(what == :app, do: :beamgate, else: ${GW}), on, []}) end
        for what <- [:app_ctrl, :app] do
          tell.(what, true)
          receive do {:delivery, ^srv, ^what, _, _} -> :ok after 30_000 -> exit(what) end
        end
        Process.monitor(srv)
        tell.(:app_ctrl, false)
        receive do {:DOWN, _, _, ^srv, :normal} -> :ok after 30_000 -> exit(:late) end
      end
      other = spawn(fn -> Process.sleep(:infinity) end)
      {:ok, theirs} = ${rpc(":appmon_info", ":start_link2", "[self(), other, []]")}
      Process.monitor(theirs)
      Process.exit(other, :kill)
      {receive do {:DOWN, _, _, ^theirs, _} -> :ended after 30_000 -> :late end, ${count} - before}`, "{:ended, 0}");
  });
});

describe("Ports, Sockets (D-21)", () => {
  it("shows listeners, links and clients' sockets with addresses and bytes", async () => {
    await is(`rows = ${rpc(":observer_backend", ":get_port_list")}
      by = fn name -> Enum.filter(rows, &(&1[:registered_name] == name and &1[:name] == 'tcp_inet')) end
      [node_port] = by.(:nodes)
      [listen] = by.(:clients)
      [link] = by.(node())
      [ws] = by.(:websocket)
      inet = ws[:inet]
      moved = fn row -> s = row[:inet][:statistics]; s[:recv_oct] > 0 and is_integer(s[:recv_oct]) and s[:send_oct] > 0 and is_integer(s[:send_oct]) end
      {Enum.all?(rows, &(is_port(&1[:port_id]) and is_pid(&1[:connected]))), is_integer(node_port[:inet][:local_port]),
        listen[:inet][:local_port] == ${gateway.port}, moved.(link), moved.(ws), inet[:local_port] == ${gateway.port}, inet[:remote_address]}`,
      "{true, true, true, true, true, true, {127, 0, 0, 1}}");
  });

  it("says whose they are: the client's own process, the link's", async () => {
    await is(`rows = ${rpc(":observer_backend", ":get_port_list")}
      kind = fn name -> row = Enum.find(rows, &(&1[:registered_name] == name)); :sys.get_state(row[:connected]).kind end
      {kind.(:websocket), kind.(node()), kind.(:clients), kind.(:nodes)}`,
      "{:socket, :link, :clients, :cluster}");
  });

  // As observer_sock_wx reads them: every key of the map must be there.
  it("shows the same in the Sockets tab", async () => {
    await is(`rows = ${rpc(":observer_backend", ":get_socket_list")}
      ws = Enum.find(rows, &match?(%{fd: fd} when fd >= 0, &1))
      keys = ~w(id id_str kind fd owner domain type protocol rstates wstates monitored_by statistics options)a
      {Enum.all?(rows, fn r -> Enum.all?(keys, &Map.has_key?(r, &1)) end), ws.domain, ws.protocol, ws.statistics[:read_byte] > 0,
        List.starts_with?(ws.raddress, '127.0.0.1:'), length(rows) == ${rpc(":observer_backend", ":socket_info")}[:num_sockets]}`,
      "{true, :inet, :tcp, true, true, true}");
  });
});

// A gateway of its own, with more than are shown.
describe("Ports, Sockets of many clients (D-21)", () => {
  const [MANY, SHOWN] = [400, 300];
  const BUSY = ":'busy@127.0.0.1'";
  const ask = (f) => `:rpc.call(${BUSY}, :observer_backend, ${f}, [])`;
  const opened = [];
  let busy;
  before(async () => {
    const limits = "limits:\n  max_connections_per_address: 100000\n  connects_per_s_per_address: 100000\n";
    busy = await run.gateway(config() + limits, { name: "busy" });
    await peer.run(`Node.connect(${BUSY})`);
    for (let i = 0; i < MANY; i += 50)
      opened.push(...(await Promise.all(Array.from({ length: 50 }, (_, n) => Conn.open(busy, `user_id=u${i + n}&vsn=2.0.0`)))));
  });
  after(async () => {
    for (const c of opened) c.terminate();
    await busy?.stop();
  });

  it("lists their processes in several chunks, each once", async () => {
    assert.ok(MANY > threshold("observer_internal.h", "PROCESSES_A_TURN"));
    await is(`${PROCS.replace(GW, BUSY)}
      pids = Enum.map(procs.(), &elem(&1, 1))
      {length(pids) > ${MANY}, Enum.uniq(pids) == pids}`, "{true, true}");
  });

  it("shows some of them, and how many there are more", async () => {
    await is(`rows = ${ask(":get_port_list")}
      [cut] = Enum.filter(rows, &(&1[:name] == '${MANY - SHOWN} clients more'))
      {cut[:id], Enum.count(rows, &(&1[:registered_name] == :websocket)), length(Enum.uniq_by(rows, & &1[:port_id])) == length(rows)}`,
      `{0, ${SHOWN}, true}`);
    await is(`rows = ${ask(":get_socket_list")}
      [cut] = Enum.filter(rows, &(&1.id_str == '${MANY - SHOWN} clients more'))
      {cut.fd, Enum.count(rows, &(&1.fd >= 0)), length(Enum.uniq_by(rows, & &1.id)) == length(rows)}`, `{-1, ${SHOWN}, true}`);
  });
});

// As observer_tv_table reads the objects of a table.
const TABLE = `collect = fn collect, pid, acc -> receive do
        {^pid, :"$end_of_table"} -> acc
        {^pid, rows} -> collect.(collect, pid, acc ++ rows)
      after 30_000 -> :late end end
      read = fn table ->
        collect.(collect, :rpc.call(${GW}, :observer_backend, :get_table, [self(), table, :ets]), []) |> Enum.map(&hd/1) end`;

describe("Table Viewer (D-21)", () => {
  it("lists the stores of functions as tables", async () => {
    await is(`opts = [sys_hidden: true, unread_hidden: true]
      tables = ${rpc(":observer_backend", ":get_table_list", "[:ets, opts]")}
      {Enum.map(tables, & &1[:name]), Enum.all?(tables, &(is_integer(&1[:size]) and is_integer(&1[:memory]))),
        ${rpc(":observer_backend", ":get_table_list", "[:mnesia, opts]")}}`,
      "{[PhoenixGenApi.ConfigDb, PhoenixGenApi.ConfigFailed, :phoenix_gen_api_sticky_nodes, :rate_limiter_global, " +
        ":rate_limiter_api, :beamgate_limits, :beamgate_services, :beamgate_missing, :beamgate_clients, " +
        ":beamgate_links, :beamgate_breakers, " +
        ":phoenix_gen_api_relay_groups, :beamgate_pools, :beamgate_running, :beamgate_avoided, " +
        ":beamgate_nodes, :beamgate_functions, " +
        ":beamgate_findings, :beamgate_config], true, []}");
  });

  it("shows what the gateway serves and is connected to", async () => {
    await is(`${TABLE}
      {Enum.map(read.(:beamgate_clients), &{tuple_size(&1), elem(&1, 2), elem(&1, 4)}),
        Enum.map(read.(:beamgate_services), &elem(&1, 0)), List.keymember?(read.(:beamgate_links), :"svc@127.0.0.1", 0),
        Enum.map(read.(:beamgate_pools), &elem(&1, 0)), read.(:beamgate_breakers)}`,
      '{[{6, "127.0.0.1", 1}], ["user_service"], true, [:async, :stream], []}');
  });

  it("counts just the tables that it lists, and has no limit of them", async () => {
    await is(`info = ${rpc(":observer_backend", ":sys_info")}
      {length(${rpc(":observer_backend", ":get_table_list", "[:ets, []]")}) == info[:ets_count], info[:ets_limit]}`, "{true, nil}");
  });

  it("sends the objects of a table and its end; nobody can change them", async () => {
    await is(`${TABLE}
      rows = read.(PhoenixGenApi.ConfigDb)
      {length(rows) > 0 and length(rows) == ${rpc(":ets", ":info", "[PhoenixGenApi.ConfigDb, :size]")},
        Enum.all?(rows, fn {{s, t, _v}, %{__struct__: PhoenixGenApi.Structs.FunConfig}} -> is_binary(s) and is_binary(t) end),
        ${rpc(":ets", ":info", "[PhoenixGenApi.ConfigDb, :keypos]")},
        match?({:badrpc, {:EXIT, {:undef, _}}}, ${rpc(":ets", ":insert", "[PhoenixGenApi.ConfigDb, {1, 2}]")})}`,
      "{true, true, 1, true}");
  });
});

describe("a shell", () => {
  it("gets the application, the processes and their names", async () => {
    await is(`[{:beamgate, _, _}] = ${rpc(":application", ":which_applications")}
      {${rpc(":erlang", ":whereis", "[:beamgate]")} in ${rpc(":erlang", ":processes")}, :beamgate in ${rpc(":erlang", ":registered")}}`,
      "{true, true}");
  });

  it("has no way to read secrets, or to end or change the node", async () => {
    await is(`for {m, f, a} <- [{:init, :stop, []}, {:erlang, :halt, []}, {:erlang, :get_cookie, []}, {:os, :getenv, []},
          {:os, :cmd, ['id']}, {:erlang, :trace, [:all, true, [:call]]}, {:code, :load_binary, [:x, 'x', ""]}],
        not match?({:badrpc, {:EXIT, {:undef, _}}}, :rpc.call(${GW}, m, f, a)), do: {m, f}`, "[]");
  });
});

describe("tools", () => {
  it("loads the modules and exports the functions that Observer looks for, and no others", async () => {
    await is(`{${rpc(":code", ":ensure_loaded", "[:observer_backend]")}, ${rpc(":code", ":ensure_loaded", "[:lists]")},
      ${rpc(":erlang", ":function_exported", "[:observer_backend, :procs_info, 1]")},
      ${rpc(":erlang", ":function_exported", "[:observer_backend, :procs_info, 9]")}}`,
      "{{:module, :observer_backend}, {:error, :nofile}, true, false}");
  });

  it("etop with tracing off prints its processes (D-23)", async (t) => {
    if ((await peer.run(":code.which(:etop)")) === ":non_existing")
      return t.skip("not installed: etop, which Debian's erlang-observer has");
    if ((await peer.run("System.otp_release()")) === '"27"')
      return t.skip("not possible: the etop of OTP 27 traces every other node, also with tracing off");
    const out = await peer.run(`{:ok, io} = StringIO.open("")
      spawn(fn -> Process.group_leader(self(), io)
        :etop.start([{:node, ${GW}}, {:tracing, :off}, {:interval, 1}, {:output, :text}, {:lines, 50}]) end)
      Enum.find(1..${400 * SLOW}, fn _ -> # The rule under the second table has been printed.
        Process.sleep(50)
        length(Regex.scan(~r/^=+$/m, elem(StringIO.contents(io), 1))) >= 4
      end)
      :etop.stop()
      {_, text} = StringIO.contents(io)
      text`, 30000);
    assert.match(out, /net_kernel/);
    assert.match(out, /beamgate:'channel/);
  });

  it("answers whoever wants to trace or to run code here: it cannot be", async () => {
    await is(`Process.flag(:trap_exit, true)
      ended = fn pid -> receive do {:EXIT, ^pid, {:undef, _}} -> :undef after 30_000 -> :silent end end
      {ended.(Node.spawn_link(${GW}, :observer_backend, :ttb_init_node, ['f', [], []])),
        ended.(Node.spawn_link(${GW}, fn -> :ok end)),
        match?({:badrpc, {:EXIT, {:undef, _}}}, ${rpc(":erlang", ":trace", "[:all, true, [:call]]")}),
        match?({:error, _}, :dbg.n(${GW}))}`, "{:undef, :undef, true, true}");
  });

  it("knows one application, also for the Log menu's block_call", async () => {
    await is(`[{:beamgate, _, vsn}] = :rpc.block_call(${GW}, :application, :which_applications, []); is_list(vsn)`);
  });
});
