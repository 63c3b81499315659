// A move that follows only docs/moving.md and the import's notes (N-3510, N-9800). The old gateway has a login, a hook,
// Presence, a terminate/2, and the rate limits, versions and relay groups of PhoenixGenApi's guide. In the end it is
// stopped, and clients see what they saw before. The cases build on each other.
// @needs the real PhoenixGenApi
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const { promisify } = require("node:util");
const { after, before, describe, it } = require("node:test");
const { Presence } = require("phoenix");
const { Conn } = require("../client");
const { BINARY, ROOT, Run, ctl, eventually, freePort, httpGet, sleep } = require("../harness");
const { block, fill, write } = require("../support/manual");
const { compileStripped, elixirText } = require("../support/old_gateway");
const { realNode } = require("../../gen_api/service");

const skip = !process.env.PHOENIX_GEN_API && "needs the real PhoenixGenApi: make phoenix";
const SERVICE = `defmodule Users do
  def answer(text), do: {:ok, text}
  def config(type, version), do: %PhoenixGenApi.Structs.FunConfig{service: "users", request_type: type,
    version: version, nodes: [node()], mfa: {Users, :answer, [version || type]}, timeout: 30_000,
    choose_node_mode: :random, response_type: :sync}
  def profile, do: %{config("profile", nil) | after_execute: {Guide.Staff, :mask}}
  def configs, do: {:ok, [config("report", nil), config("get", "1.0.0"), profile() | :persistent_term.get(:more, [])]}
end; :ok`;
const ROOM_FUNCTIONS = `def gateway_join("room:" <> _, _payload, client),
    do: {:ok, %{user_id: client.user_id, role: Guide.Staff.role(client.user_id)}}
  def gateway_leave(topic, _reason, assigns), do: Guide.Endpoint.broadcast(topic, "left", %{user: assigns.user_id})`;
const PRESENCE = `presence:
  - {module: Guide.Presence, pubsub: Guide.PubSub, topics: ["room:*"], meta: {role: "{join.role}"}}\n`;
const SECRET = "s".repeat(64);
const LONGEST_HEALTH_DELAY_MS = 32000;

const support = (name) => fs.readFileSync(`${__dirname}/../support/${name}`, "utf8");
let source = support("guide_gateway.exs");
let run, svc, old, file, beamgate, recorded;
let code; // the node that has the application's code
let unique = 0; // for topics and devices

const admin = (call) => code.run(`Guide.Admin.${call}`);
const exec = (program, args, env) => promisify(execFile)(program, args, { env: { ...run.env, ...env } });
const importOld = () =>
  exec(BINARY, ["--import", old.node, "--auth", "token:user socket", "--cookie-file", run.cookieFile]);

async function login(gateway, user) {
  const { status, body } = await httpGet(gateway.port, `/login/${user}`, { method: "POST" });
  assert.equal(status, 200);
  return body;
}

async function open(gateway, user, topic) {
  const conn = await Conn.open(gateway, `token=${await login(gateway, user)}&vsn=2.0.0`);
  return conn.join(topic);
}

async function deploy(name) {
  const port = await freePort();
  code = old = Object.assign(await realNode(run, name), { port });
  await compileStripped(run, old, source, "guide.ex");
  await old.run(`Code.prepend_path("${run.dir}/old"); Guide.start(${port}, "${SECRET}")`);
  await eventually(async () => (await old.run("PhoenixGenApi.ConfigDb.count()")) >= 5, "the library has pulled");
}

// Returns what the script of step 3 prints.
async function see(gateway) {
  const script = write(run.dir, "see.js", fill(block("moving.md", "js"), { "room:1": `room:${++unique}` }));
  const args = [script, `ws://127.0.0.1:${gateway.port}/socket`, await login(gateway, "ann")];
  const { stdout } = await exec(process.execPath, args, { NODE_PATH: `${ROOT}/node_modules` });
  return stdout.replaceAll(`room:${unique}`, "room");
}

// The script ends after a fixed time, in which a slow machine may not have shown all.
const seesAsBefore = (gateway) =>
  eventually(async () => assert.equal(await see(gateway), recorded) ?? true, "the script prints the same");

// Ann sees both roles, and hears of bob's leave and of cid's lost connection.
async function room(gateway) {
  const topic = `room:${++unique}`;
  const ann = await open(gateway, "ann", topic);
  const left = [];
  let there = {};
  const list = () => Presence.list(there, (_, { name, metas }) => `${name} ${metas.map(({ role }) => role)}`).sort();
  const until = async (want) => {
    while (`${list()}; ${left}` !== want) {
      const [, , , event, payload] = await ann.recvJson(0, `"${want}", not "${list()}; ${left}"`);
      if (event === "left") left.push(payload.user);
      else there = event === "presence_state" ? Presence.syncState(there, payload) : Presence.syncDiff(there, payload);
    }
  };
  const [bob, cid] = await Promise.all(["bob", "cid"].map((user) => open(gateway, user, topic)));
  await until("Ann dispatcher,Bob driver,Cid driver; ");
  bob.send(["1", "2", topic, "phx_leave", {}]);
  await until("Ann dispatcher,Cid driver; bob");
  cid.terminate();
  await until("Ann dispatcher; bob,cid");
  await Promise.all([ann.close(), bob.close()]);
}

async function limitsAndVersions(gateway) {
  await admin('reset("ann")');
  const conn = await open(gateway, "ann");
  const device_id = `d${++unique}`;
  const call = async (type, version) => {
    const { push } = await conn.call(type, {}, { service: "users", version, device_id });
    return push.result ?? push.error;
  };
  assert.equal(await call("report"), "report");
  assert.match(await call("report"), /^Rate limit exceeded/);
  assert.match(await admin('check("ann")'), /rate_limited/);
  await admin('reset("ann")');
  assert.equal(await call("report"), "report");
  await admin("limit(%{key: :device_id, max_requests: 1, window_ms: 600_000})");
  assert.equal(await call("get", "2.0.0"), "2.0.0");
  assert.match(await call("get", "2.0.0"), /^Rate limit exceeded/);
  await admin("unlimit(:device_id)");
  await admin('disable("2.0.0")');
  assert.match(await call("get", "2.0.0"), /disabled/);
  assert.equal(await call("get", "1.0.0"), "1.0.0");
  assert.match(await admin("latest()"), /version: "1.0.0"/);
  await admin('enable("2.0.0")');
  assert.equal(await call("get", "2.0.0"), "2.0.0");
  await conn.close();
}

// Only what ann says as an accepted member may reach bob, who still hears when he is muted.
async function chat(gateway, request_type, pid) {
  for (const type of ["public", "strict_private"]) {
    const group = `${type}_${++unique}`;
    assert.equal(await admin(`create("${group}", :${type}, ${pid})`), ":ok");
    const [ann, bob] = await Promise.all(["ann", "bob"].map((user) => open(gateway, user, `chat:${group}`)));
    const request = { service: "chat", request_type, request_id: "r" };
    const say = async (message) => {
      ann.send(["1", "2", `chat:${group}`, "chat", { ...request, args: { group_id: group, message } }]);
      while ((await ann.recvJson())[3] !== "phx_reply");
    };
    if (type !== "public") {
      assert.equal(await admin(`accept("${group}", "bob")`), ":ok");
      await say("too early");
      assert.equal(await admin(`accept("${group}", "ann")`), ":ok");
      assert.equal(await admin(`mute("${group}", "bob")`), ":ok");
    }
    await say("Hello");
    const { from_user_id, message } = (await bob.recvJson())[4].result;
    assert.deepEqual([from_user_id, message], ["ann", "Hello"]);
    await Promise.all([ann.close(), bob.close()]);
  }
}

async function startBeamgate(options) {
  beamgate = await run.gateway(file, { ...options, wait: false }); // The application gets /ready, like all pages.
  for (const name of ["users", "chat"]) await beamgate.waitLine(new RegExp(`functions pulled.*service="${name}"`));
  await code.run(`:persistent_term.put(:gateway, :"${beamgate.node}")`);
  await eventually(() => login(beamgate, "ann"), "the login");
}

async function worksOnBeamgate() {
  await limitsAndVersions(beamgate);
  for (const type of ["say", "send_message"]) await chat(beamgate, type, "nil");
  await room(beamgate);
  await seesAsBefore(beamgate);
}

describe("the library's guide", { skip }, () => {
  before(async () => {
    run = await Run.start({ optimises: true });
    run.env.SECRET_KEY_BASE = SECRET;
    svc = await realNode(run, "svc");
    await svc.run(SERVICE);
    await deploy("gateway");
    await old.run(`:ok = PhoenixGenApi.ConfigDb.add(:erpc.call(:"${svc.node}", Users, :config, ["get", "2.0.0"]))`);
  });
  after(() => run?.stop());

  it("works on the Elixir gateway", async () => {
    await limitsAndVersions(old);
    await chat(old, "say", "spawn(Process, :sleep, [:infinity])");
    await room(old);
    const isWhole = (text) => /result: 'masked'[^]*role: 'dispatcher'/.test(text);
    await eventually(async () => isWhole((recorded = await see(old))), "the script shows the hook and the role");
  });

  it("works side by side after the changes that the notes ask for", async () => {
    const { stdout, stderr: notes } = await importOld();
    const note = (pattern) => pattern.exec(notes) ?? assert.fail(`no ${pattern} in\n${notes}`);
    assert.deepEqual(notes.match(/(?<=^- ")\S+(?=" calls )/gm), ["Guide", "Guide.Admin", "Guide.ChatChannel"]);
    for (const [, module, name] of note(/"Guide.Admin" calls (.*) an rpc/)[1].matchAll(/"([\w.]+)\.(\w+)"/g)) {
      const rpc = `:erpc.call(:persistent_term.get(:gateway), ${module}, :${name}, [$1])`;
      source = source.replace(new RegExp(`${module}.${name}\\((.*)\\)`), rpc);
    }
    note(/Keep a ConfigDb.add at the application's start/);
    note(/Relay groups are not copied.*nil for the pid/);
    note(/join\/3 of "Guide.ChatChannel".*gateway_join\/3/);
    source = source.replace("# GATEWAY_JOIN", 'def gateway_join("chat:" <> _, _payload, _client), do: {:ok, %{}}');
    note(/join\/3 of "Guide.RoomChannel".*gateway_join\/3/);
    note(/"Guide.RoomChannel" tracks its clients in "Guide.Presence".*`presence`/);
    note(/terminate\/2 of "Guide.RoomChannel" will not run.*`leave_function`/);
    assert.doesNotMatch(notes, /"Compatibility.Channel"/);
    source = source.replace("# ROOM_FUNCTIONS", ROOM_FUNCTIONS);
    const [, applications] = note(/add this line to the file: (.*)/);
    const [, version] = note(/Only the gateway has version (\S+) of "get".*supporter/);
    await svc.run(`:persistent_term.put(:more, [Users.config("get", ${version})])`);
    const [, line] = note(/uncomment this line of the channel: (.*)/);
    const [, action] = note(/needs (\w+) in security.admin_actions/);
    file = fill(`${stdout}security: {admin_actions: [${action}]}\n`, {
      [`# ${line}`]: line,
      [`# ${applications}`]: applications,
      "port: 4001": "port: @PORT@",
    });
    await old.kill();
    await deploy("gateway");
    await startBeamgate();
    assert.notEqual(await see(beamgate), recorded, "the comparison of step 3 finds that Presence is missing");
    await beamgate.stop();
    const joinModule = "join_module: Guide.RoomChannel\n";
    file = fill(file, { [joinModule]: `${joinModule}        leave_function: gateway_leave\n` }) + PRESENCE;
    await startBeamgate();
    await worksOnBeamgate();
  });

  it("works after the switch", async () => {
    await beamgate.stop();
    await old.kill();
    await deploy("code");
    file = file.replace(/\$\{OLD_GATEWAY:-[^}]*\}/g, old.node).replace("beamgate@", "gateway@");
    file += `workers: 1\ncontrol: {socket: ${run.dir}/gateway.sock}\n`;
    await startBeamgate({ name: "gateway" });
    await worksOnBeamgate();
  });

  it("works after the copy is retired, and is healthy", async () => {
    const moved = ["Presence", "Staff", "Login", "Admin", "Chat"].map(
      (name) => new RegExp(`^defmodule Guide.${name} do$[^]*?^end\n`, "m").exec(source)[0],
    );
    await svc.run(`Code.compile_string(${elixirText(moved.join("") + support("guide_service.exs"))})
      :persistent_term.put(:gateway, :"${beamgate.node}")
      Users.Web.start(${await freePort()}, "${SECRET}")`);
    const edited = fill(fs.readFileSync(beamgate.file, "utf8").replace(/^ +code_nodes: .*\n/m, ""), {
      [old.node]: svc.node,
      "Guide.RoomChannel": "Users.Rooms",
      "Guide.ChatChannel": "Users.Rooms",
      "Guide.Endpoint": "Users.Endpoint",
      "module: PhoenixGenApi.ConfigDb": "module: Users.Web",
      "function: get_all_functions": "function: chat_configs",
    });
    fs.writeFileSync(beamgate.file, edited);
    const command = async (...args) => {
      const { code: exit, out, err } = await ctl(`${run.dir}/gateway.sock`, ...args);
      assert.equal(exit, 0, `${out}${err}\n${beamgate.log()}`);
    };
    await command("upgrade");
    const staying = await open(beamgate, "dan");
    await old.kill();
    const settled = sleep(LONGEST_HEALTH_DELAY_MS);
    code = svc;
    await worksOnBeamgate();
    await settled;
    await command("health", "--strict");
    assert.equal((await staying.call("profile", {}, { service: "users" })).push.result, "masked");
    await staying.close();
  });

  it("has FunConfigs that the library refuses, and the import shuts the file for them", async () => {
    await beamgate.stop();
    await deploy("again");
    await svc.run(':persistent_term.put(:more, [%{Users.config("all", nil) | choose_node_mode: nil}])');
    await svc.run(`alias PhoenixGenApi.ConfigPusher
      configs = [%{Users.config("read", "1.0.0") | service: "posts", choose_node_mode: nil}]
      push = ConfigPusher.from_service_config("posts", [node()], configs, config_version: "1")
      {:error, _} = ConfigPusher.push(:"${old.node}", push)`);
    const { stderr } = await importOld();
    for (const name of ['"all" of the service "users"', '"read" of the service "posts"'])
      assert.match(stderr, new RegExp(`${name} is not served by the old gateway.*refused until you remove`));
  });
});
