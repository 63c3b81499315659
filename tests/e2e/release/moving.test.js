// Follows docs/moving.md from the import to the way back, with its commands as they stand on the page (N-075, E-048,
// E-049, E-180). The cases build on each other.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const crypto = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { BINARY, Child, Run, eventually, freePort, httpGet } = require("../harness");
const { Conn } = require("../client");
const { block } = require("../support/manual");
const { compileOld, elixirText, startOld } = require("../support/old_gateway");

const SECRET = "s".repeat(64), PUSH_TOKEN = "push-secret";
const ODD = 'a "b"\n# c: ${HOME} \u001b[2J é 😀';
const SETTINGS = `[
  gen_api: [pull_interval: 1000, service_configs: [%{service: "shop", nodes: [:"svc@127.0.0.1"], module: Shop,
    function: :configs, args: [${elixirText(ODD)}, ":colon", "5", "true", :"odd-atom?", Shop, 7, nil],
    version_module: Shop, version_function: :version, version_args: []}]],
  push_token: "${PUSH_TOKEN}",
  mfa_allowlist: [{Shop, :get}, {Old.Code, :where}, Old.Shared],
  admin_actions: [:push_config, :enable_tracing],
  request: [max_payload_bytes: 500_000],
  rate_limiter: [global_limits: [%{key: :ip_address, max_requests: 1, window_ms: 60_000}],
    api_limits: [%{service: "shop", request_type: "limited", key: :user_id, max_requests: 1, window_ms: 600_000}]]]`;
const SERVICE = `defmodule Shop do
  def get, do: "item"
  def get(_id), do: "Ada"
  def version, do: 1
  def allow(_request), do: true

  def configs(a, b, c, d, e, f, g, h) do
    :persistent_term.put(:arguments, [a, b, c, d, e, f, g, h])
    {:ok, configs()}
  end

  def configs do
    [config("shop", "limited", []),
     config("shop", "hooked", before_execute: {Old.Code, :log}, after_execute: {Old.Code, :mask}),
     config("shop", "encoded", result_encoder: {Old.Code, :encode}, nodes: {Old.Code, :nodes, []}),
     config("shop", "guarded", permission_callback: {Old.Code, :allow, []}),
     config("shop", "local", nodes: :local, mfa: {Old.Shared, :where, []})]
  end

  def push(version, types) do
    functions = for type <- types, do: config("users", type, arg_types: %{"id" => :string}, arg_orders: ["id"])
    push = PhoenixGenApi.ConfigPusher.from_service_config("users", [node()], functions, config_version: version)
    PhoenixGenApi.ConfigPusher.push(:"gateway@127.0.0.1", push)
  end

  defp config(service, type, fields) do
    base = [service: service, request_type: type, nodes: [node()], mfa: {Shop, :get, []}]
    more = [response_type: :sync, timeout: 30_000, choose_node_mode: :random]
    Map.merge(%PhoenixGenApi.Structs.FunConfig{}, Map.new(base ++ more ++ fields))
  end
end
Application.put_env(:phoenix_gen_api, :push_token, "${PUSH_TOKEN}")`;

let run, env, svc, old, code, beamgate, port, file, notes;

const here = (text) => text.replaceAll("10.0.0.4", "127.0.0.1");
const command = (text) => here(block("moving.md", "sh", text));
const shell = (script, more = {}) =>
  new Promise((resolve) => {
    execFile("sh", ["-ec", script], { env: { ...env, ...more }, cwd: run.dir }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, stdout, stderr }));
  });

async function startBeamgate(line) {
  beamgate = run.add(new Child("beamgate", "sh", ["-c", `exec env ${line}`], { env, cwd: run.dir }));
  await beamgate.waitLine(/msg="functions pulled".*service="shop"/);
  await beamgate.waitLine(/msg="functions pulled".*service="status"/);
  await eventually(async () => (await httpGet(port, "/ready")).status === 200, "beamgate is ready");
}

async function stopBeamgate() {
  assert.deepEqual(await beamgate.kill("SIGTERM"), { code: 0, signal: null }, beamgate.log());
}

// Signs a user's id as Phoenix.Token does.
function token(user) {
  const time = Buffer.alloc(6);
  time.writeUIntLE(Date.now(), 0, 6);
  const term = Buffer.concat([Buffer.from([131, 104, 3, 109, 0, 0, 0, user.length]), Buffer.from(user),
    Buffer.from([110, 6, 0]), time, Buffer.from([98, 0, 1, 81, 128])]);
  const signed = `SFMyNTY.${term.toString("base64url")}`;
  const key = crypto.pbkdf2Sync(SECRET, "user socket", 1000, 32, "sha256");
  return `${signed}.${crypto.createHmac("sha256", key).update(signed).digest("base64url")}`;
}

const connect = (user, options) => Conn.open({ port }, `token=${token(user)}&vsn=2.0.0`, options);

async function answers(user, calls) {
  const conn = await (await connect(user)).join();
  const all = [];
  for (const [service, type, args] of calls) {
    const { push } = await conn.call(type, args, { service });
    all.push(push.result ?? push.error);
  }
  await conn.close();
  return all;
}

async function checkCalls(codeNode) {
  const calls = [["shop", "hooked"], ["shop", "encoded"], ["shop", "guarded"], ["shop", "local"], ["status", "where"]];
  assert.deepEqual(await answers("ada", [...calls, ["users", "get", { id: "1" }]]),
    [`item, masked on ${codeNode}`, `item, encoded on ${codeNode}`, "item", codeNode, codeNode, "Ada"]);
  assert.deepEqual(await answers("bob", [["shop", "guarded"]]), ["Permission denied"]);
}

before(async () => {
  run = await Run.start({ optimises: true });
  port = await freePort();
  Object.assign(run.env, { SECRET_KEY_BASE: SECRET, SHOP_API_KEY: "key-of-the-shop" });
  fs.mkdirSync(path.join(run.dir, "bin"));
  fs.symlinkSync(BINARY, path.join(run.dir, "bin", "beamgate"));
  env = { ...run.env, PATH: `${run.dir}/bin:${run.env.PATH}`, RELEASE_COOKIE: run.cookie,
    BEAMGATE_PUSH_TOKEN: PUSH_TOKEN };
  svc = await run.beam("svc");
  await compileOld(run, svc);
  await svc.run(SERVICE);
  old = await startOld(run, "gateway", SETTINGS);
  await old.run('Enum.each(:erpc.call(:"svc@127.0.0.1", Shop, :configs, []), &PhoenixGenApi.ConfigDb.add/1)');
  assert.equal(await svc.run('Shop.push("1", ["get"])'), "{:ok, :accepted}");
});
after(() => run?.stop());

it("the import prints a file that passes the check, shows no secret and changes nothing", async () => {
  const STATE = `{Application.get_all_env(:phoenix_gen_api), Enum.sort(:ets.tab2list(PhoenixGenApi.ConfigDb)),
    Node.list(),
    (for {module, _} <- :code.all_loaded(), to_string(module) =~ "beamgate", do: module)}`;
  const state = await old.run(STATE);
  const result = await shell(`${command("--import")}\n${command("--check")}`);
  assert.deepEqual([result.code, result.stdout], [0, "beamgate.yml: good\n"], result.stderr);
  file = fs.readFileSync(path.join(run.dir, "beamgate.yml"), "utf8");
  notes = result.stderr;
  for (const secret of [SECRET, PUSH_TOKEN, run.cookie, "\u001b"])
    assert.ok(!(file + notes).includes(secret), secret);
  assert.equal(await old.run(STATE), state);
  await eventually(async () => (await old.run("Node.list(:hidden)")) === "[]", "the import has left");
});

it("it finds topics, events and the channels' options in stripped bytecode", () => {
  const channels = file.split("    channels:\n")[1].split(/^\w/m)[0].split("      - ").slice(1);
  const brief = channels.map((text) =>
    text.replace(/ +(in_order|join_(function|nodes|roles_path)): .*\n/g, "").trim().split(/\n +/));
  assert.deepEqual(brief, [
    ['topic: "user:*"', "event: phoenix_gen_api", "broadcasts: true", "join_module: Old.UserChannel"],
    ['topic: "public:secret*"', "broadcasts: true", "join_module: Old.RoomChannel"],
    ['topic: "public:*"', 'event: "it\'s \\"$${HOME}\\""', "broadcasts: false", "override_user_id: false",
      "require_verified_user_id: false"],
    ['topic: "api:shop:*"', "event: api", "broadcasts: true"],
    ['topic: "api:lobby"', "event: api", "broadcasts: true"],
  ]);
});

it("it carries the settings over, and lists what it cannot", () => {
  for (const line of ['id: "users_socket:{user_id}"', "long_poll: false", "timeout_ms: 45000", "names: [Shop.PubSub]",
    "port: 4001", "max_age_s: 0",
    "version_function: version", "admin_actions: [push_config, enable_tracing]", "max_payload_bytes: 500000",
      "connect_services: true",
    "fallback_on_exit: true", "retry_on_error: true", "report_exceptions: true", "typed_errors: false",
    "spec_arguments: false", "borrow_configs: true"])
    assert.ok(file.includes(` ${line}\n`), line);
  assert.doesNotMatch(file, /^defaults:/m);
  for (const note of [/socket "\/live"/, /"Old.RoomChannel" does not call/, /event "message:new"/,
    /"Old.PublicChannel" intercepts/, /"Old.PublicChannel" serves guests.*\{type: none\}/,
    /join\/3 of "Old.UserChannel"/, /limits by ip_address/, /services push: "users"/, /pushes of "users"/,
      /"Old.Code.mask"/, /permission callback "Old.Code.allow" on its service/])
    assert.match(notes, note);
});

// Reading channels is most of an import's work, so a case that is not about them takes this socket, which has one.
async function useSmallSocket(t) {
  await old.run('Application.put_env(:old, :sockets, [{"/socket", Old.AdminSocket, []}])');
  t.after(() => old.run("Application.delete_env(:old, :sockets)"));
}

// Imports from a gateway whose endpoint has these settings.
async function importWith(settings) {
  await old.run(`Application.put_all_env(old: ${settings})`);
  const result = await shell("beamgate --import gateway@127.0.0.1 --auth param:id | tee x.yml; beamgate --check x.yml");
  await old.run(`for {key, _} <- ${settings}, do: Application.delete_env(:old, key)`);
  return result;
}

it("--auth opens one socket", async () => {
  const result = await importWith('[sockets: [{"/admin", Old.AdminSocket, []}, {"/socket", Old.Socket, []}]]');
  assert.equal(result.code, 78);
  assert.equal(result.stdout.match(/type: param/g).length, 1);
  assert.match(result.stderr, /socket "\/admin" has another connect\/3[^]*sockets\[1\].auth/);
});

it("the endpoint's guards are kept or named", async (t) => {
  await useSmallSocket(t);
  const socket = (options) => `[sockets: [{"/socket", Old.AdminSocket, [${options}]}]]`;
  for (const [settings, ...expected] of [
    ["[http: [ip: :loopback]]", /address: "127.0.0.1"/],
    ['[http: [ip: {:local, "/run/old.sock"}]]', /address: "127.0.0.1"/],
    ["[http: [thousand_island_options: [transport_options: [ip: {127, 0, 0, 2}]]]]", /address: "127.0.0.2"/],
    ["[http: [ip: :any]]", /address: "0.0.0.0"/],
    ["[https: [thousand_island_options: [transport_options: [verify: :verify_peer]]]]", /listen.tls_client_ca/],
    [socket("longpoll: [check_origin: false]"), /origins: \[\/\/shop.example\]/, /different Origins/],
    [socket("websocket: [check_origin: false], longpoll: true"), /origins: \[\/\/shop.example\]/],
    [socket("websocket: [check_origin: false]"), /check_origin: false/],
  ]) {
    const result = await importWith(settings);
    for (const text of expected) assert.match(result.stdout + result.stderr, text, settings);
  }
});

it("without --auth the file is refused", async () => {
  const result = await shell("beamgate --import gateway@127.0.0.1 > open.yml; beamgate --check open.yml");
  assert.equal(result.code, 78);
  assert.match(result.stderr, /refused until it says who may connect[^]*open.yml:\d+: sockets\[0\].auth/);
});

it("an argument that the file cannot hold, or that is a secret, is left to the user", async (t) => {
  await useSmallSocket(t);
  assert.equal((await importWith("[]")).code, 0, "only the argument makes the check fail");
  for (const argument of ["%{a: 1}", `"${PUSH_TOKEN}"`, `"${SECRET}"`, ':"an atom"', `"Bearer ${PUSH_TOKEN}"`,
    `":${SECRET}"`, 'System.get_env("SHOP_API_KEY")']) {
    await old.run(`Application.put_env(:phoenix_gen_api, :gen_api, service_configs:
      [%{service: "s", nodes: ["a@127.0.0.1"], module: A, function: :b, args: [${argument}]}])`);
    const result = await shell(`beamgate --import gateway@127.0.0.1 --auth param:id > odd.yml
      cat odd.yml; beamgate --check odd.yml`);
    assert.equal(result.code, 78);
    assert.match(result.stderr, /an argument of "A.b" cannot stand in the file/);
    assert.ok(![PUSH_TOKEN, SECRET].some((secret) => (result.stdout + result.stderr).includes(secret)));
  }
});

it("a node that is away, has another cookie or is no gateway gets an error and no file", async () => {
  for (const [args, more, exit, text] of [
    ["nobody@127.0.0.1", {}, 1, /cannot import from nobody@127.0.0.1: .*not registered[^]*Is the node running/],
    ["gateway@127.0.0.1", { RELEASE_COOKIE: "wrong-cookie" }, 1, /Is the cookie the node's/],
    ["svc@127.0.0.1", {}, 1, /runs no PhoenixGenApi gateway.*phoenix-gen-api.md/],
    ["gateway@", {}, 2, /write --import as in/],
    ["gateway@127.0.0.1 --auth token", {}, 2, /write --auth as/],
    ["gateway@127.0.0.1 --workers 2", {}, 2, /--workers does not go with --import/],
    ["gateway@127.0.0.1 > /dev/full", {}, 1, /cannot be written/],
  ]) {
    const result = await shell(`beamgate --import ${args}`, more);
    assert.deepEqual([result.code, result.stdout], [exit, ""], args);
    assert.match(result.stderr, text);
    assert.ok(!result.stderr.includes(more.RELEASE_COOKIE ?? run.cookie));
  }
});

it("side by side, the old gateway runs its own code, and the pushes are copied", async () => {
  fs.writeFileSync(path.join(run.dir, "beamgate.yml"), file.replace("port: 4001", `port: ${port}`));
  await startBeamgate(command("beamgate beamgate.yml"));
  assert.equal(await old.run(/rpc '([^]*)'/.exec(command("bin/gateway rpc"))[1]), "[ok: :accepted]");
  await checkCalls(old.node);
  const result = await shell(command("ctl call"));
  assert.equal(result.code, 0, result.stdout + result.stderr);
  assert.match(result.stdout, /Ada/);
  assert.equal((await shell("beamgate ctl --json missing")).stdout.trim(), "[]");
});

it("the supporter gets its arguments as they were", async () => {
  const expected = `[${elixirText(ODD)}, ":colon", "5", "true", :"odd-atom?", Shop, 7, nil]`;
  assert.equal(await svc.run(":persistent_term.get(:arguments)"), await svc.run(expected));
});

it("tokens, Origins, joins and rate limits guard what they guarded", async () => {
  await assert.rejects(Conn.open({ port }, "token=wrong&vsn=2.0.0"), { status: 403 });
  await assert.rejects(connect("ada", { origin: "https://other.example" }), { status: 403 });
  const conn = await connect("ada", { origin: "https://shop.example" });
  const joins = { "user:ada": "ok", "user:bob": "error", "api:shop:1": "ok", "api:other": "error", "room:1": "error",
    "public:1": "ok", "public:secret:1": "error" };
  for (const [topic, status] of Object.entries(joins)) {
    conn.send(["1", "1", topic, "phx_join", {}]);
    assert.equal((await conn.recvJson())[4].status, status, topic);
  }
  await conn.close();
  const [first, second] = await answers("ada", [["shop", "limited"], ["shop", "limited"]]);
  assert.equal(first, "item");
  assert.match(second, /^Rate limit exceeded/);
});

it("after the switch beamgate has the old name, keeps the pushes and takes new ones", async () => {
  code = await startOld(run, "code", SETTINGS);
  await stopBeamgate();
  await old.kill();
  await startBeamgate(here("OLD_GATEWAY=code@10.0.0.4 beamgate --name gateway@10.0.0.4 beamgate.yml"));
  await checkCalls(code.node);
  await stopBeamgate();
  const edited = file.replace("port: 4001", `port: ${port}`).replace(/\$\{OLD_GATEWAY:-[^}]*\}/g, code.node);
  fs.writeFileSync(path.join(run.dir, "beamgate.yml"), edited.replace("beamgate@", "gateway@"));
  await startBeamgate("beamgate beamgate.yml");
  await checkCalls(code.node);
  assert.equal(await svc.run('Shop.push("2", ["get", "find"])'), "{:ok, :accepted}");
  assert.deepEqual(await answers("ada", [["users", "find", { id: "1" }]]), ["Ada"]);
});

it("while the code node is down, the calls that need its hook or encoder are refused, and health says so", async () => {
  await code.kill();
  await eventually(async () => {
    const refused = await answers("ada", [["shop", "hooked"], ["shop", "encoded"]]);
    assert.deepEqual(refused, Array(2).fill("Service temporarily unavailable"));
    return true;
  }, "the calls are refused");
  const health = async () => (await shell("beamgate ctl health")).stdout;
  await eventually(async () => /error: No node of requests.code_nodes/.test(await health()), "health has an error");
  code = await startOld(run, "code", SETTINGS);
  await eventually(async () => !/code_nodes/.test(await health()), "it is cured");
});

it("going back frees the name for the old gateway", async () => {
  await stopBeamgate();
  old = await startOld(run, "gateway", SETTINGS);
  assert.equal(await svc.run('Shop.push("2", ["get"])'), "{:ok, :accepted}");
});
