// `ctl`, the log, the console and health name the cause of a developer's mistake (S-057, P-057, E-201).
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { BINARY, Run, ctl, eventually, freePort, httpGet } = require("../harness");
const { start, write } = require("../support/manual");

const SERVICE = `defmodule Shop do
  defstruct [:name]
  def first, do: "first"
  def second, do: "second"
  def one(id), do: id
  def two(_, _), do: :ok
  def item, do: %Shop{name: "pen"}
  def triple, do: {:ok, 1, 2}
  def find, do: {:error, :not_found}
  def slow, do: Process.sleep(:infinity)
  def allow(_request), do: raise("no such tenant")
  def audit(_request, _config, response), do: response

  def fun(service, type, function, args \\\\ [], more \\\\ []),
    do: TestPusher.fun(service, type, function, args, [mfa: {Shop, function, []}] ++ more)

  def configs("shop") do
    {:ok, [
      fun("shop", "one", :one, [{"id", :string}]),
      fun("shop", "one", :one, [{"id", :string}]),
      fun("shop", "one", :one, [{"id", :string}], version: "2.0.0"),
      fun("shop", "two", :two, [{"id", :string}]),
      fun("shop", "item", :item),
      fun("shop", "triple", :triple),
      fun("shop", "audited", :triple, [], after_execute: {Shop, :audit}),
      fun("shop", "slow", :slow, [], timeout: 100),
      fun("shop", "asked", :first, [], permission_callback: {Shop, :allow, []}),
      fun("shop", "unheard", :triple, [], response_type: :none),
      fun("shop", "find", :find)
    ]}
  end

  def configs("user"), do: {:ok, [fun("users", "get_user", :first)]}
  def configs("copied"), do: {:ok, copied("copied")}
  def configs("refused"), do: {:ok, [fun("refused", "pay", :one, [{"amount", :integer}])]}
  def configs("moved"), do: {:ok, for(n <- [node(), :gone@localhost], do: fun("moved", "get", :first, [], nodes: [n]))}
  def configs("mended") do
    more = :persistent_term.get(:mended, check_permission: {:role, "admin"})
    {:ok, [fun("mended", "sound", :first), fun("mended", "delete", :first, [], more)]}
  end

  def configs("raising"), do: raise("the database is away")

  def copied(service),
    do: [fun(service, "list", :first, [], check_permission: {:role, ["admin"]}), fun(service, "list", :second)]
end
:ok`;
const SERVICES = ["shop", "user", "copied", "mended", "moved", "refused", "raising"];
const BASE = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
`;
const entry = (name) => `{service: ${name}, nodes: [app@127.0.0.1], module: Shop, function: configs, args: [${name}]}`;

let run, app, gateway, admin;

before(async () => {
  run = await Run.start();
  app = await run.beam("app");
  await app.run(SERVICE);
  admin = await freePort();
  const more = `control: {socket: ${run.dir}/ctl.sock}\nadmin: {port: ${admin}}\n`;
  gateway = await run.gateway(`${BASE}${more}services: [${SERVICES.map(entry)}]`);
});
after(() => run?.stop());

const lines = (pattern) => gateway.lines.filter((line) => pattern.test(line));

it("ctl call prints the cause of each failure", async () => {
  for (const [call, cause] of [
    [["shop", "two", '{"id":"1"}'], /Service temporarily unavailable: .*:undef.*Shop.*two/],
    [["shop", "item"], /Internal Server Error: result cannot be sent: .*Shop/],
    [["shop", "triple"], /Unexpected execution result: .*\{:ok, 1, 2\}/],
    [["shop", "audited"], /Unexpected execution result: .*\{:ok, 1, 2\}/],
    [["refused", "pay"], /: its FunConfig was refused: .*unknown type :integer/],
    [["raising", "any"], /: the service cannot be pulled: .*the database is away/],
    [["users", "get_user"], /latest: no function has the service "users"; services with .*\buser\b/],
    [["shop", "asked"], /Permission denied: permission_callback failed.*no such tenant/],
    [["shop", "slow"], /^beamgate ctl: Call timed out: .* allows 100 ms\n$/],
    [["shop", "unheard"], /Unexpected execution result: .*\{:ok, 1, 2\}/],
    [["shop", "three"], /latest: `beamgate ctl flows` shows the functions/],
    [["shop", "one"], /^beamgate ctl: missing or nil argument "id" in "one"\n$/],
    [["shop", "find"], /^beamgate ctl: not_found\n$/],
  ]) {
    const { code, err } = await ctl(gateway, "call", ...call);
    assert.match(err, cause);
    assert.equal(code, 1);
  }
});

it("ctl call blames a refusal only while the service offers that FunConfig", async () => {
  const said = async (...more) => (await ctl(gateway, "call", "mended", "delete", ...more)).err;
  assert.match(await said(), /its FunConfig was refused: check_permission/);
  assert.doesNotMatch(await said("--version", "9.9.9"), /refused/);
  await app.run(':persistent_term.put(:mended, request_type: "renamed")');
  assert.equal((await ctl(gateway, "pull", "mended")).code, 0);
  assert.match(await said(), /unsupported function: .*`beamgate ctl flows` shows/);
  for (const fields of ["[]", 'check_permission: {:role, "admin"}']) {
    await app.run(`:persistent_term.put(:mended, ${fields})`);
    await ctl(gateway, "pull", "mended");
  }
  assert.match(await said(), /its FunConfig was refused: check_permission/, "also of a function that has served");
});

it("a client is told none of that", async () => {
  const conn = await (await Conn.open(gateway)).join();
  for (const type of ["two", "item", "triple", "audited"]) {
    await ctl(gateway, "call", "shop", type);
    const { push } = await conn.call(type, type === "two" ? { id: "1" } : {}, { service: "shop" });
    assert.doesNotMatch(JSON.stringify(push), /reason|Shop|1, 2/);
  }
  await conn.close();
});

it("the log names a service that a client has misspelt, and an argument that is too many", async () => {
  const text = `${BASE}services: [${entry("shop")}]`;
  const quiet = await run.gateway(text, { name: "quiet" }); // The lines about refusals have one rate limit.
  const conn = await (await Conn.open(quiet)).join();
  await conn.call("one", {}, { service: "shpo", request_id: "typo" });
  await conn.call("one", { id: "1", full: "a secret" }, { service: "shop", request_id: "extra" });
  await conn.close();
  assert.match(await quiet.waitLine(/request_id="typo"/), / service="shpo" request_type="one".* reason="no FunConfig/);
  assert.match(await quiet.waitLine(/request_id="extra"/), / reason="extra arguments for \\"one\\""/);
  await quiet.stop();
});

it("the console lists a function's own error under its code", async () => {
  const conn = await (await Conn.open(gateway)).join();
  await conn.call("find", {}, { service: "shop", request_id: "own" });
  await conn.close();
  const { refused } = JSON.parse((await httpGet(admin, "/failures.json")).body);
  const row = refused.find((it) => it.request_id === "own");
  assert.deepEqual([row.class, row.reason], ["not_found", "function returned an error: {:error, :not_found}"]);
});

it("ctl pull names the FunConfigs that it refuses, and fails", async () => {
  const { code, out } = await ctl(gateway, "pull", "refused");
  assert.match(out, /^refused: 0 functions; refused pay \(.*"amount": unknown type :integer; use one of .*:num /);
  assert.equal(code, 1);
  const sound = await ctl(gateway, "--json", "pull", "shop");
  assert.deepEqual([sound.code, sound.json], [0, { shop: "10 functions" }]);
});

it("a FunConfig that names another service is logged once, with both names", async () => {
  assert.equal((await ctl(gateway, "pull", "user")).code, 0);
  await gateway.state();
  const logged = lines(/names another service/).filter((line) => !/ worker=(?!1$)/.test(line));
  assert.equal(logged.length, 1, gateway.log());
  assert.match(logged[0], /level=warning.* service="user" named="users"/);
});

it("a FunConfig that a later one replaces is in the log, in ctl failed and in ctl pull", async () => {
  const replaced = /Shop\.second serves in place of Shop\.first/;
  const pulled = await ctl(gateway, "pull", "copied");
  assert.match(pulled.out, replaced);
  assert.equal(pulled.code, 1);
  assert.match((await ctl(gateway, "--json", "failed", "copied")).out, replaced);
  await gateway.waitLine(/same request_type.*"copied".* request_type="list" serves="Shop.second" dropped="Shop.first"/);
  assert.deepEqual(lines(/same request_type.*"shop"/), [], "neither an equal copy nor another version conflicts");
  assert.match((await ctl(gateway, "pull", "moved")).out, /refused get \(a later FunConfig has the same/);
  assert.equal((await ctl(gateway, "call", "copied", "list")).out, '"second"\n');
});

it("a push has such a conflict logged too", async () => {
  const push = `TestPusher.push(:"${gateway.node}", TestPusher.config("pushed", "1", Shop.copied("pushed")))`;
  assert.equal(await app.run(push), "{:ok, :accepted}");
  await gateway.state();
  assert.ok(lines(/same request_type.* service="pushed"/).length, gateway.log());
});

it("an unknown event is in the log and in the console, with the event that the channel has", async () => {
  const conn = await (await Conn.open(gateway)).join();
  conn.send(["1", "2", "api:lobby", "phoenix_gen_api", {}]);
  assert.equal((await conn.recvJson())[3], "phx_error");
  await conn.close();
  const { body } = await httpGet(admin, "/failures.json");
  assert.match(body, /unknown event \\"phoenix_gen_api\\": this channel's event is \\"api\\"/);
  await gateway.waitLine(/unknown event.* event="phoenix_gen_api" expected="api"/);
});

it("the log of a supporter that raises points to the command that has the message", async () => {
  const [, command] = /beamgate ctl (\w+)/.exec(await gateway.waitLine(/functions not pulled.*"raising"/)) ?? [];
  assert.equal(command, "services");
  assert.match((await ctl(gateway, "--json", command)).out, /the database is away/);
});

it("health writes a missing function as Elixir does, and ctl missing waits for the node's answer", async () => {
  assert.deepEqual((await ctl(gateway, "--json", "missing")).json.map((row) => row.function), ["Elixir.Shop:two/1"]);
  assert.match((await ctl(gateway, "health")).out, /The function Shop\.two\/1 of shop is missing/);
});

it("with frequent pulls, a @spec is read again without a call, so that the first after recompile has it", async () => {
  const eager = await run.gateway(`${BASE}pull: {interval_ms: 1000}\nservices: [${entry("shop")}]`, { name: "eager" });
  assert.equal((await ctl(eager, "call", "shop", "one", '{"id":"1"}')).code, 0);
  const module = await app.run('hd(for {m, _} <- :code.all_loaded(), "#{m}" =~ "beamgate_docs_code", do: m)');
  const STAMP = `{${module}, :read, 1}`;
  assert.equal(await app.run(`:erlang.trace_pattern(${STAMP}, true, [:call_count])`), "1");
  const count = () => app.run(`elem(:erlang.trace_info(${STAMP}, :call_count), 1)`);
  await eventually(async () => (await count()) > 0, "the node is asked");
  await eager.stop();
});

it("health names a wrong cookie at once", async () => {
  const cookie = write(run.dir, "other.cookie", "another");
  const text = `${BASE.replace("@COOKIE_FILE@", cookie)}control: {socket: ${run.dir}/stranger.sock}\n`;
  const stranger = await run.gateway(`${text}services: [${entry("shop")}]`, { name: "stranger", wait: false });
  await stranger.waitLine(/cannot connect.*cookie/);
  const health = await eventually(async () => (await ctl(stranger, "health")).out, "an answer");
  assert.match(health, /app@127.0.0.1 is not connected \(it likely has another cookie\)\. Give both the same cookie/);
  assert.match((await ctl(stranger, "pull")).out, /likely has another cookie/);
  assert.match((await ctl(stranger, "call", "shop", "one")).err, /likely has another cookie/);
  await stranger.stop();
});

it("a function that is written with its arity gets advice about that", () => {
  const text = `${BASE.replace("@PORT@", 0)}services: [${entry("shop").replace("configs", "get_config/0")}]`;
  const { stderr } = spawnSync(BINARY, ["--check", write(run.dir, "arity.yml", text)], { encoding: "utf8" });
  assert.match(stderr, /"get_config\/0" is not a name; leave out the arity/);
});

it("run with a service says at once that it waits for an endpoint", async () => {
  const flags = "--service shop=Shop.configs --auth param:user_id";
  const child = start(run, `beamgate run ${flags} -- true`);
  await child.exited;
  assert.match(child.log(), /the port opens when the command's Phoenix endpoint serves.*without run/);
});
