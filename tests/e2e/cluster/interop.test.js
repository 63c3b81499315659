// The gateway among nodes of other OTP releases than the one that is installed, each brought by tests/interop/otp.sh or skipped
// with the reason why not. `make interop ROUNDS=100` breaks and makes their links for longer.
// @timed bounds the time of a call; needs other releases of OTP
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { ROOT, Run, asLibrary, config, eventually, patience } = require("../harness");
const { Certs, distFlags } = require("../certs");
const { Conn } = require("../client");
const { passesNodeTests } = require("../support/node_tests");
const { tellsChannelsApart } = require("../support/old_gateway");
const { awaitRunner } = require("../support/runners");
const { callsWithoutAlias } = require("../support/without_alias");

const ROUNDS = Number(process.env.ROUNDS || 10);
const GW = ':"beamgate@127.0.0.1"';
const GROUPS = ["MyApp.PubSub.Adapter", "MyApp.PubSub.Adapter_2"];

function among(release) {
  const got = spawnSync("sh", [path.join(ROOT, "tests/interop/otp.sh"), release], { encoding: "utf8" });
  const skip = got.status === 0 ? false : got.stdout.trim();
  const elixir = path.join(ROOT, `build/otp${release}/elixir`);

  describe(`OTP ${release}`, { skip }, () => {
    let run, gateway, svc, text;
    before(async () => {
      run = await Run.start({ optimises: true });
      svc = await run.beam("svc", { elixir });
      await svc.run("TestPubSub.start(2)");
      text = `${asLibrary(config()).replace("    channels:\n", '    channels:\n      - {topic: "news:*", broadcasts: true}\n')}
pubsub: {names: [MyApp.PubSub]}\n`;
      gateway = await run.gateway(text.replace("node:\n", "node:\n  call_way: erpc\n")); // Later gateways use batches.
    });
    after(() => run?.stop());
    const isMember = async (group) => (await svc.run(`TestPubSub.members(${group})`)).includes("beamgate");

    it(`is OTP ${release}`, async () => {
      assert.equal(await svc.run("System.otp_release()"), `"${release}"`);
    });

    it("passes the tests of the gateway's code for nodes (D-27)", () => passesNodeTests(run, elixir));

    it("gets its replies without ALIAS_SEND (D-14)", () => callsWithoutAlias(run, elixir));

    it("is imported with the library's own channels open, and all others shut (N-075)", () => tellsChannelsApart(run, elixir));

    it("runs the build's bytecode, or else compiles the source (E-231)", async (t) => {
      await svc.run(`Code.require_file("${ROOT}/tests/gen_api/standins.exs")
        defmodule Row, do: (@derive Jason.Encoder; defstruct id: 1)
        defmodule Rows, do: def(one, do: {:ok, struct(Row)})`);
      const fun = 'TestPusher.fun("rows", "one", :one, [], mfa: {Rows, :one, []})';
      await svc.run(`TestPusher.push(${GW}, TestPusher.config("rows", "1", [${fun}]), [])`);
      const conn = await (await Conn.open(gateway)).join();
      assert.deepEqual((await conn.call("one", {}, { service: "rows" })).push.result, { id: 1 }, gateway.log());
      // OTP promises that bytecode loads on two later releases.
      const built = /built_with_otp=(\d+)/.exec(gateway.log(1000))?.[1];
      assert.ok(!built || release < built || release - built > 2, gateway.log());
      t.diagnostic(built ? "compiled" : "bytecode");
      await svc.run(`:rpc.call(${GW}, PhoenixGenApi.ConfigReceiver, :delete_pushed_service, ["rows"])`);
      await conn.close();
    });

    it("serves functions: sync, async, none, errors, timeouts (E-135..E-137, E-201)", async () => {
      const conn = await (await Conn.open(gateway)).join();
      assert.equal((await conn.call("echo", { msg: "é😀" })).push.result, "é😀");
      assert.deepEqual((await conn.call("get_user", { user_id: "1" })).push.result, {
        id: "1",
        name: "User Number 1",
        v: 2,
        email: "user1@example.com",
      });
      for (const type of ["fail_error", "fail_raise", "fail_exit"]) {
        assert.equal((await conn.call(type)).push.error, "Internal Server Error", type);
      }
      // The node has just come up: it may have the function soon.
      assert.equal((await conn.call("no_such_fun")).push.error, "Service temporarily unavailable");
      assert.equal((await conn.call("fail_throw")).push.result, "boom");
      assert.equal((await conn.call("slow_timeout", { ms: 1000 })).push.error, "Internal Server Error");
      await conn.close();
    });

    it("has the gateway in its pg, and broadcasts go both ways, also after pg or PubSub was started anew (G-002, B-003, B-025)", async () => {
      const conn = await (await Conn.open(gateway)).join("news:1");
      await svc.run('TestPubSub.subscribe("news:1")');
      const restarts = [":ok", "TestPubSub.restart_scope()", "TestPubSub.restart_workers()"];
      for (const [i, restart] of restarts.entries()) {
        await svc.run(restart);
        for (const group of GROUPS) {
          await eventually(() => isMember(group), `in ${group}`);
          await svc.run(`TestPubSub.broadcast_in(${group}, "news:1", "e", %{text: "é"})`);
          assert.deepEqual(await conn.recvJson(), [null, null, "news:1", "e", { text: "é" }]);
        }
        assert.equal(await svc.run(`:rpc.call(${GW}, Beamgate, :broadcast, ["news:1", "back", %{i: ${i}}])`), ":ok");
        assert.equal((await conn.recvJson())[3], "back");
        await eventually(async () => (await svc.run('length(TestPubSub.heard("news:1"))')) === String(i + 1), `heard after ${restart}`);
      }
      await conn.close();
    });

    it("may ping, call, monitor and spawn into the gateway (D-01)", async () => {
      assert.equal(await svc.run(`Node.ping(${GW})`), ":pong");
      assert.equal(await svc.run(`:rpc.call(${GW}, :erlang, :node, [])`), ':"beamgate@127.0.0.1"');
      assert.equal(await svc.run(`:sys.get_state({:rex, ${GW}}).kind`), ":rex");
      const undef = await svc.run(`:rpc.call(${GW}, :no_module, :no_function, [1])`);
      assert.equal(undef, "{:badrpc, {:EXIT, {:undef, [{:no_module, :no_function, [1], []}]}}}");
      const code = `{pid, ref} = Node.spawn_monitor(${GW}, :no_module, :no_function, [])
        receive do {:DOWN, ^ref, :process, ^pid, {:undef, _}} -> :undef after 3000 -> :nothing end`;
      assert.equal(await svc.run(code), ":undef");
      assert.equal(
        await svc.run(`try do GenServer.call({:nobody, ${GW}}, :hello, 5000) catch :exit, {r, _} -> r end`),
        ":noproc",
      );
    });

    it("pushes its functions as any service does, term for term (S-110..S-123)", async () => {
      const fun = (type, more = "[]") => `TestPusher.fun("pushed", "${type}", :echo, [{"msg", :string}], ${more})`;
      const push = (version, funs, opts = "[]") =>
        svc.run(`TestPusher.push(${GW}, TestPusher.config("pushed", "${version}", [${funs}]), ${opts})`);
      const receiver = (fn, args) => svc.run(`:rpc.call(${GW}, PhoenixGenApi.ConfigReceiver, :${fn}, [${args}])`);
      const bad = fun("bad", 'version: "1.0.0", timeout: 1');
      assert.equal(await push("1", fun("a")), "{:ok, :accepted}", "S-110");
      assert.equal(await push("1", fun("a")), "{:ok, :skipped, :version_matches}", "S-111");
      assert.equal(await push("1", fun("a"), "[force: true]"), "{:ok, :accepted}", "S-112");
      assert.equal(await push("", fun("a")), '{:error, {:validation_failed, ["config_version must be a non-empty string"]}}', "S-113");
      assert.equal(await receiver("push", ":x, []"), "{:error, :invalid_push_config_data}", "S-114");
      assert.equal(await push("2", `${fun("a", 'version: "1.0.0"')}, ${bad}`), "{:ok, :accepted}", "S-116");
      const verify = (service, version) => svc.run(`TestPusher.verify(${GW}, "${service}", "${version}")`);
      assert.equal(await verify("pushed", "2"), "{:ok, :matched}", "S-119");
      assert.equal(await verify("pushed", "9"), '{:ok, :mismatch, "2"}', "S-119");
      assert.equal(await verify("nobody", "2"), "{:error, :not_found}", "S-119");
      assert.equal(await push("4", fun("a").replace('"pushed"', '"other"')),
        '{:error, {:validation_failed, ["all fun_configs must have the same service name as the push config"]}}', "S-120");
      assert.equal(await receiver("push", `TestPusher.config("pushed", "2", [${fun("a")}])`), "{:ok, :skipped, :version_matches}", "S-121");
      assert.match(await receiver("no_such", "1"), /^\{:badrpc, \{:EXIT, \{:undef, \[/, "S-122");
      const old = `Map.drop(${fun("old", 'version: "0.0.0"')}, ~w(permission_callback hook_timeout result_encoder)a)`;
      assert.equal(await push("5", old), "{:ok, :accepted}", "S-123");
      // These come last, since they end the node's offer (S-201).
      assert.match(await push("3", bad), /^\{:error, \{:all_invalid, \["invalid FunConfig: request_type=/, "S-117");
      assert.equal(await push("3", fun("a", "mfa: {:os, :cmd, []}")), "{:error, :batch_add_failed}", "S-118");
      assert.equal(await receiver("delete_pushed_service", '"pushed"'), ":ok");
    });

    // An OTP 29 node sends them also to those who have not said that they know them.
    if (release >= 29)
      it("costs a function its answer, not the node its link, when there is a native record in it (D-10)", async () => {
        await svc.run(`defmodule Records do
          def returned, do: {:ok, :records.create(__MODULE__, :point, [x: 1], %{is_exported: true})}
          def thrown, do: exit(returned())
        end`);
        const funs = ["returned", "thrown"].map((f) => `TestPusher.fun("records", "${f}", :echo, [], mfa: {Records, :${f}, []})`);
        assert.equal(await svc.run(`TestPusher.push(${GW}, TestPusher.config("records", "1", [${funs}]))`), "{:ok, :accepted}");
        const [conn, downs] = [await (await Conn.open(gateway)).join(), await gateway.metric("link_downs_total")];
        for (const type of ["returned", "thrown"]) {
          const { push } = await conn.call(type, {}, { service: "records" });
          assert.equal(push.error, "Result too large", type);
        }
        assert.equal(await gateway.metric("link_downs_total"), downs);
        assert.equal(await svc.run(`:rpc.call(${GW}, PhoenixGenApi.ConfigReceiver, :delete_pushed_service, ["records"])`), ":ok");
        await conn.close();
      });

    it("is refused without the token (S-115)", async () => {
      const text = config().replace(/^services:\n(?: .*\n|\n)*/m, "") + 'push:\n  token: "open sesame"\n';
      const guarded = await run.gateway(text, { name: "guarded" });
      const push = `TestPusher.push(:"guarded@127.0.0.1", TestPusher.config("s", "1", [TestPusher.fun("s", "a", :echo, [{"msg", :string}])]))`;
      assert.equal(await svc.run(push), "{:error, :invalid_push_token}");
      await guarded.stop();
    });

    it("calls the library's API by its own names (E-081, S-073, O-113)", async () => {
      const rpc = (module, fn, args) => `:rpc.call(${GW}, ${module}, :${fn}, [${args}])`;
      const is = async (code, want) => assert.equal(await svc.run(code), want);
      const request = `%PhoenixGenApi.Structs.Request{request_type: "echo", request_id: "r", service: "user_service", args: %{"msg" => "hi"}, user_id: "u"}`;
      await is(`${rpc("PhoenixGenApi.Executor", "execute!", request)}.result`, '"hi"');
      await is(`${rpc("PhoenixGenApi.ConfigDb", "count", "")} > 50`, "true");
      await is(`{:ok, c} = ${rpc("PhoenixGenApi.ConfigDb", "get", '"user_service", "echo"')}; {c.__struct__, c.mfa}`,
        "{PhoenixGenApi.Structs.FunConfig, {TestService, :echo, []}}");
      await is(`${rpc("PhoenixGenApi.RateLimiter", "get_configured_limits", "")} == %{global: [], api: []}`, "true");
      await is(`${rpc("PhoenixGenApi.Diagnostics", "health_check", "")}.checks.phoenix_gen_api.mode`, ":gateway");
      await is(`length(${rpc("PhoenixGenApi.Telemetry", "list_events", "")})`, "41");
      await is(`GenServer.call({PhoenixGenApi.ConfigReceiver, ${GW}}, :get_all_pushed_services)`, "%{}");
      await is(rpc(":erlang", "function_exported", "PhoenixGenApi.ConfigDb, :get, 3"), "true");
      await is(`gl = Process.group_leader(); {:ok, io} = StringIO.open(""); Process.group_leader(self(), io)
        answer = ${rpc("PhoenixGenApi", "cache_status", "")}; Process.group_leader(self(), gl)
        {answer, StringIO.contents(io) |> elem(1) |> String.split("\\n") |> Enum.at(1)}`,
        '{:ok, "=== ConfigDb Cache Status ==="}');
    });

    it("answers in batches as it does by erpc (E-188)", async () => {
      const batching = await run.gateway(asLibrary(config()), { name: "batching" });
      const record = release >= 29 ? ":records.create(__MODULE__, :point, [x: 1], %{is_exported: true})" : ":é";
      await svc.run(`defmodule Newest, do: def(term, do: {:ok, ${record}})`);
      const pushed = 'TestPusher.config("newest", "1", [TestPusher.fun("newest", "term", :term, [], mfa: {Newest, :term, []})])';
      const calls = ["values", "list_users", "fail_raise", "fail_exit", "fail_throw"].map((type) => [type, {}]);
      calls.push(["big", { n: 100000 }], ["term", {}, "newest"]);
      const answers = [[], []];
      for (const [i, each] of [gateway, batching].entries()) {
        await svc.run(`TestPusher.push(:"${each.node}", ${pushed}, [])`);
        const conn = await (await Conn.open(each)).join();
        if (each === batching) await awaitRunner(svc, "batching", () => conn.call("values"));
        for (const [type, args, service = "user_service"] of calls)
          answers[i].push(await conn.call(type, args, { service, request_id: type }));
        await conn.close();
      }
      assert.deepEqual(answers[1], answers[0]);
      assert.equal(answers[1].filter(({ push }) => push.success).length, release >= 29 ? 4 : 5);
      await batching.stop();
    });

    it("attaches handlers of telemetry events, which run there (O-033)", async () => {
      const rpc = (fn, args) => svc.run(`:rpc.call(${GW}, PhoenixGenApi, :${fn}, [${args}])`);
      await svc.run("{:ok, _} = Agent.start(fn -> [] end, name: :tap); defmodule Tap, do: (def h(e, _, md, c), do: Agent.update(:tap, &[{List.last(e), md.request_id, c} | &1]))");
      assert.equal(await rpc("attach_telemetry", '"capture", &Tap.h/4, :captured'), ":ok");
      assert.equal(await rpc("attach_telemetry", '"closure", fn e, m, md, _ -> Tap.h(e, m, md, :bound) end'), ":ok");
      const conn = await (await Conn.open(gateway)).join();
      await conn.call("echo", { msg: "x" }, { request_id: "tapped" });
      await eventually(async () => (await svc.run("Enum.count(Agent.get(:tap, & &1), &(elem(&1, 0) == :stop))")) === "2", "both are called");
      assert.equal(await svc.run("Enum.sort(for {:stop, id, c} <- Agent.get(:tap, & &1), do: {c, id})"), '[bound: "tapped", captured: "tapped"]');
      for (const id of ["capture", "closure"]) assert.equal(await rpc("detach_telemetry", `"${id}"`), ":ok");
      await conn.close();
    });

    it(`leaves the node's pg and PubSub alone when its link breaks ${ROUNDS} times (G-300)`, async () => {
      const processes = () => svc.run("{TestPubSub.scope(), TestPubSub.workers()}");
      const [first, printed] = [await processes(), svc.lines.length];
      const breaks = {
        cut: () => svc.run(`Node.disconnect(${GW})`),
        stop: () => gateway.stop(),
        kill: () => gateway.kill(),
      };
      for (let round = 0; round < ROUNDS; round++) {
        const [how, from] = [Object.keys(breaks)[round % 3], gateway.lines.length];
        gateway.stopping = how !== "cut";
        await breaks[how]();
        if (how === "cut") await gateway.waitLine(/link up/, 5000, from);
        else gateway = await run.gateway(text);
        for (const group of GROUPS) await eventually(() => isMember(group), `round ${round}, ${how}: in ${group}`);
      }
      assert.equal(await processes(), first);
      assert.deepEqual(svc.lines.slice(printed), [], "the node has logged nothing");
    });

    it("has its calls answered when it is killed, and is found again", async () => {
      const conn = await (await Conn.open(gateway)).join();
      // Until the node is known to have the module, a request in flight is not yet a call.
      assert.equal((await conn.call("echo", { msg: "x" })).push.result, "x");
      const answer = conn.call("slow_long", { ms: 15000 });
      await eventually(async () => (await gateway.metric("requests_in_flight")) === 1, "in flight");
      const began = Date.now();
      await svc.kill();
      assert.equal((await answer).push.error, "Internal Server Error");
      assert.ok(Date.now() - began < patience(5000));
      svc = await run.beam("svc", { elixir });
      await eventually(async () => (await conn.call("echo", { msg: "x" })).push.success, "calls work again");
      await conn.close();
    });

    it("links to and from an OTP 25 node at the same time", async () => {
      const peer = await run.beam("peer25");
      assert.equal(await peer.run(`Node.ping(${GW})`), ":pong");
      assert.equal(await svc.run(`Node.ping(${GW})`), ":pong");
    });
  });

  describe(`OTP ${release} over TLS`, { skip }, () => {
    let run;
    before(async () => (run = await Run.start()));
    after(() => run?.stop());

    it("serves the gateway and calls it, both verified", async () => {
      const certs = new Certs(run);
      const ca = certs.authority();
      // A host that is an address: OTP 25 looks for it among the DNS names, OTP 27 among the addresses.
      const names = "DNS:127.0.0.1,IP:127.0.0.1";
      const [ours, theirs] = ["gw", "svc"].map((name) => certs.leaf(name, ca, { names }));
      const svc = await run.beam("svc", { elixir, flags: distFlags(run, "svc", theirs, ca) });
      const files = `node:\n  tls_certificate: ${ours.crt}\n  tls_key: ${ours.key}\n  tls_ca: ${ca.crt}\n`;
      const gateway = await run.gateway(config().replace("node:\n", files));
      assert.ok(gateway.lines.some((l) => /link up.*node="svc@127.0.0.1".*tls=TLSv1\.[23]/.test(l)), gateway.log());
      const conn = await (await Conn.open(gateway)).join();
      assert.equal((await conn.call("add", { a: 19, b: 23 })).push.result, 42);
      await svc.run(`Node.disconnect(${GW})`);
      assert.equal(await svc.run(`Node.ping(${GW})`), ":pong");
      assert.equal(await svc.run(`:rpc.call(${GW}, :erlang, :node, [])`), ':"beamgate@127.0.0.1"');
      await conn.close();
    });
  });
}

for (const release of (process.env.OTP || "26 27 28 29").split(" ")) among(release);
