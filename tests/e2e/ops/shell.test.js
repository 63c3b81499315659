// What a person asks a gateway by rpc from a shell: the library's rules and examples, and OTP's functions (S-008).
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { Run, config } = require("../harness");
const { Conn } = require("../client");

let run, gateway, svc;
const GW = ':"beamgate@127.0.0.1"';

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  gateway = await run.gateway(`${config()}push: {token: "12345678"}\n`);
});
after(() => run?.stop());

const is = async (code, want = "true") => assert.equal(await svc.run(code), want);
const of = (module) => (fn, args = "") => `:rpc.call(${GW}, ${module}, :${fn}, [${args}])`;
const reason = (call) => `(case ${call} do {:badrpc, {:EXIT, {e, _}}} -> e end)`;

const FUN = `TestService.Supporter.fun("f", :echo, [{"msg", :string}],
  nodes: [:a@h, :b@h, :c@h], choose_node_mode: :hash)`;
const REQ = `%PhoenixGenApi.Structs.Request{request_type: "f", request_id: "req_123", service: "user_service",
  user_id: "u1", args: %{"msg" => "m"}}`;
const fun = (change) => `%{${FUN} | ${change}}`;

describe("the library's rules", () => {
  it("NodeSelector chooses as for a request (E-161..E-169, E-192)", async () => {
    const selector = of("PhoenixGenApi.NodeSelector");
    await is(selector("get_node", `${FUN}, ${REQ}`), "{:ok, :a@h}");
    const byArgument = fun('choose_node_mode: {:hash, "msg"}');
    await is(`nodes = [:a@h, :b@h, :c@h]; first = Enum.at(nodes, :erlang.phash2("m", 3))
      {:ok, [first | nodes -- [first]]} == ${selector("get_nodes", `${byArgument}, ${REQ}`)}`);
    const inTurn = `elem(${selector("get_node", `${fun("choose_node_mode: :round_robin")}, ${REQ}`)}, 1)`;
    await is(`${inTurn}; ${selector("reset_round_robin")}; for _ <- 1..4, do: ${inTurn}`, "[:a@h, :b@h, :c@h, :a@h]");
    await is(`${reason(selector("get_node", `${fun("nodes: :local")}, ${REQ}`))}.message`,
      '"invalid FunConfig: nodes :local cannot run on a native gateway; ' +
      'write nodes: [node()], or set requests.code_nodes"');
    await is(selector("resolve_nodes_list", fun("nodes: {M, :f, []}")),
      "{:error, {:dynamic_node_resolution_failed, :not_run_here}}");
    await is(selector("resolve_nodes_list", FUN), "{:ok, [:a@h, :b@h, :c@h]}");
    await is(`${selector("resolve_nodes", FUN)} == {:ok, ${FUN}}`);
    await is(selector("choose_node_valid?", FUN));
    await is(selector("choose_node_valid?", fun("choose_node_mode: :best")), "false");
    await is(`for n <- [1, 3, 9, 99], do: ${selector("calculate_backoff", "n, [jitter: false]")}`,
      "[100, 400, 5000, 5000]");
    await is(`${selector("calculate_backoff", "2")} in 100..300`);
    await is(selector("cleanup_sticky_table"), ":ok");
  });

  it("Permission says what a request would be told (E-050..E-055)", async () => {
    const permission = of("PhoenixGenApi.Permission");
    const check = (fn, mode, request = REQ) => permission(fn, `${request}, ${fun(`check_permission: ${mode}`)}`);
    const modes = ["false", ":any_authenticated", '{:arg, "msg"}', '{:role, ["admin"]}'];
    await is(`[${modes.map((mode) => check("check_permission", mode))}]`, "[true, true, false, false]");
    await is(check("check_permission", modes[3], `%{${REQ} | user_roles: ["admin"]}`));
    await is(check("check_permission!", "false"), "nil");
    await is(`e = ${reason(check("check_permission!", modes[2]))}; {e.__struct__, e.user_id, e.permission_mode}`,
      '{PhoenixGenApi.Permission.PermissionDenied, "u1", {:arg, "msg"}}');
    await is(`${reason(permission("check_permission", `${REQ}, ${fun("permission_callback: {M, :f, []}")}`))}.message`,
      '"a permission_callback runs on its service\'s node only"');
  });

  it("ArgumentHandler converts and refuses as for a request (E-100..E-104)", async () => {
    const handler = of("PhoenixGenApi.ArgumentHandler");
    await is(handler("convert_args!", `${FUN}, ${REQ}`), '["m"]');
    await is(handler("validate_args!", `${FUN}, ${REQ}`), ":ok");
    await is(`${reason(handler("convert_args!", `${FUN}, %{${REQ} | args: %{}}`))}.message`,
      '"missing or nil argument \\"msg\\" in \\"f\\""');
    await is(`${reason(handler("convert_args!", `${fun("timeout: 1")}, ${REQ}`))}.message =~ "FunConfig: timeout"`);
    const limits = ["string_max_bytes", "list_max_items", "map_max_items"].map((fn) => handler(fn));
    await is(`[${limits}]`, "[3000, 1000, 1000]");
  });

  it("Security tells what is allowed (S-080, S-082)", async () => {
    const security = of("PhoenixGenApi.Security");
    await is(security("admin_action_allowed?", ":enable_tracing"), "false");
    await is(reason(security("admin_action_allowed?", ":nonsense")), ":function_clause");
    await is(security("validate_mfa", "{M, :f, []}"), ":ok");
    await is(security("validate_mfa", "{:os, :cmd, []}"), "{:error, {:mfa_not_allowed, {:os, :cmd, []}}}");
  });
});

describe("JsonConfig", () => {
  const examples = of("PhoenixGenApi.JsonConfig");

  it("makes example requests of what is registered (F-140, F-141, F-142, F-144)", async () => {
    await is(`for %{request_type: "get_user"} = c <- ${examples("export_service", '"user_service"')}, do: c.version`,
      '["2.0.0"]');
    await is(`${examples("generate", '"user_service", [format: :map, user_id: "u9"]')}["get_user - get_user"]`,
      '%{"data" => %{"args" => %{"user_id" => ""}, "device_id" => "device_1", "request_id" => "request_1", ' +
      '"request_type" => "get_user", "service" => "user_service", "user_id" => "u9", "version" => "2.0.0"}, ' +
      '"event" => "phoenix_gen_api"}');
    const options = '[format: :json, arg_values: %{"echo" => %{"msg" => "hey"}}, descriptions: %{"echo" => "says"}]';
    const json = JSON.parse(JSON.parse(await svc.run(examples("export_all", options))));
    assert.deepEqual(json["echo - says"].data.args, { msg: "hey" });
    assert.deepEqual(json["d_num - d_num"].data.args, { v: 18 });
    assert.equal(json["echo - says"].data.version, null);
    await is(`{k, v} = ${examples("export_single", FUN)}; {k, v["data"]["args"]}`, '{"f - f", %{"msg" => ""}}');
    await is(examples("generate", "[:nobody]"), "[]");
  });

  it("refuses what it does not know (F-143)", async () => {
    const message = (options) => `${reason(examples("generate", `"x", [${options}]`))}.message`;
    await is(message("format: :xml"), '"invalid format: :xml"');
    await is(message("descriptions: 1"), '"invalid descriptions option: 1"');
    await is(message("arg_values: :y"), '"invalid arg_values option: :y"');
  });
});

describe("OTP's functions", () => {
  const [erlang, os, ets, application, sys] = [":erlang", ":os", ":ets", ":application", ":sys"].map(of);

  it("tell the host and its time as a BEAM beside the gateway does", async () => {
    await is(`{${os("type")}, ${os("version")}, ${of(":inet")("gethostname")}} ==
      {:os.type(), :os.version(), {:ok, elem(:net.gethostname(), 1)}}`);
    await is(`List.to_integer(${os("getpid")})`, String(gateway.process.pid));
    const near = (seconds, now = "System.os_time(:second)") => is(`abs(${seconds} - ${now}) < 60`);
    for (const clock of [os, erlang]) {
      await near(clock("system_time", ":second"));
      await near(`div(${clock("system_time")}, 1_000_000_000)`);
      await near(`div(:timer.now_diff(${clock("timestamp")}, {0, 0, 0}), 1_000_000)`);
      await is(reason(clock("system_time", ":fortnight")), ":badarg");
    }
    const dates = { erlang: ["localtime", "universaltime"], calendar: ["local_time", "universal_time"] };
    const seconds = (date) => `:calendar.datetime_to_gregorian_seconds(${date})`;
    for (const [module, names] of Object.entries(dates))
      for (const fn of names) await near(seconds(of(`:${module}`)(fn)), seconds(`:${module}.${fn}()`));
  });

  it("tell the numbers and switches of the configuration, and no text", async () => {
    await is(`{:ok, pull} = ${application("get_env", ":beamgate, :pull")}; pull[:interval_ms]`, "1000");
    await is(`${application("get_env", ":beamgate, :console, 7")}`, "[enabled: true]");
    await is(application("get_env", ":beamgate, :no_such"), ":undefined");
    await is(application("get_env", ":other, :limits, 7"), "7");
    await is(application("get_all_env", ":other"), "[]");
    await is(`values = for {_, options} <- ${application("get_all_env", ":beamgate")}, {_, v} <- options, do: v
      length(values) > 20 and Enum.all?(values, &(is_integer(&1) or is_boolean(&1))) and 12_345_678 not in values`);
    await is(`[{:beamgate, _, _}] = all = ${application("loaded_applications")}
      all == ${application("which_applications", "1000")}`);
    await is(`all = ${of(":code")("all_loaded")}; all == Enum.uniq(all) and {Beamgate, :preloaded} in all`);
  });

  it("tell memory, statistics and the system's numbers", async () => {
    await is(`m = ${erlang("memory")}; m[:total] > 1_000_000 and m[:total] == m[:processes] + m[:system]`);
    await is(`[total: t, ets: e] = ${erlang("memory", "[:total, :ets]")}; t > e and ${erlang("memory", ":ets")} == e`);
    await is(`{{:input, i}, {:output, o}} = ${erlang("statistics", ":io")}; i > 0 and o > 0`);
    await is(`{up, _} = ${erlang("statistics", ":wall_clock")}; {cpu, _} = ${erlang("statistics", ":runtime")}
      up > cpu`);
    await is(erlang("system_info", ":schedulers_online"), "1");
    await is(`List.to_string(${erlang("system_info", ":otp_release")}) =~ "beamgate"`);
    for (const fn of ["memory", "statistics", "system_info"]) await is(reason(erlang(fn, ":no")), ":badarg");
  });

  it("show a channel's process, and that it has ended", async () => {
    const conn = await (await Conn.open(gateway)).join("api:shell");
    await is(`[pid] = for p <- ${erlang("processes")},
        {:label, "api:shell" <> _} <- [${erlang("process_info", "p, :label")}], do: p
      :persistent_term.put(:channel, pid)
      info = ${erlang("process_info", "pid")}
      state = ${sys("get_state", "pid")}
      {:status, ^pid, _, _} = ${sys("get_status", "pid")}
      {info[:status], info[:registered_name], ${erlang("is_process_alive", "pid")}, state.topic,
        ${erlang("process_info", "pid, :parent")} == {:parent, state.socket}}`,
    '{:waiting, nil, true, "api:shell", true}');
    await is(`${sys("get_state", `{:rex, ${GW}}, 1000`)}.kind`, ":rex");
    await conn.close();
    await is(`pid = :persistent_term.get(:channel); ref = Process.monitor(pid)
      receive do {:DOWN, ^ref, _, _, _} -> :ok end
      {${erlang("is_process_alive", "pid")}, ${erlang("process_info", "pid")}, ${reason(sys("get_state", "pid"))}}`,
    "{false, :undefined, :noproc}");
  });

  it("give the objects of a table by key, and all of them", async () => {
    const table = "PhoenixGenApi.ConfigDb";
    await is(`list = ${ets("tab2list", table)}
      {key, config} = List.last(list)
      {length(list) == ${ets("info", `${table}, :size`)}, ${ets("lookup", `${table}, key`)} == [{key, config}],
        ${ets("member", `${table}, key`)}, ${ets("lookup", `${table}, :no`)}, ${ets("member", `${table}, :no`)}}`,
    "{true, true, true, [], false}");
    await is(`${ets("whereis", table)} in ${ets("all")}`);
    await is(`{${ets("whereis", ":no")}, ${reason(ets("tab2list", ":no"))}}`, "{:undefined, :badarg}");
  });

  it("do not cut a table that is too large for one answer", async () => {
    const db = of("PhoenixGenApi.ConfigDb");
    await is(`for n <- 1..5001, do: :ok = ${db("add", fun('request_type: "t#{n}", service: "many"'))}
      {${ets("tab2list", "PhoenixGenApi.ConfigDb")}, ${ets("member", 'PhoenixGenApi.ConfigDb, {"many", "t7", nil}')}}`,
    "{{:badrpc, {:EXIT, :system_limit}}, true}");
  });
});
