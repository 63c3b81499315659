// Rate limits, versions and relay groups, used as in PhoenixGenApi's guide, work after a move that follows only
// docs/moving.md and the import's notes (N-3510). The cases build on each other.
// @slow needs the real PhoenixGenApi
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const { promisify } = require("node:util");
const { after, before, describe, it } = require("node:test");
const { Conn } = require("../client");
const { BINARY, Run, eventually, freePort } = require("../harness");
const { compileStripped } = require("../support/old_gateway");
const { realNode } = require("../../gen_api/service");

const skip = !process.env.PHOENIX_GEN_API && "needs the real PhoenixGenApi: make phoenix";
const SERVICE = `defmodule Users do
  def answer(text), do: {:ok, text}
  def config(type, version), do: %PhoenixGenApi.Structs.FunConfig{service: "users", request_type: type,
    version: version, nodes: [node()], mfa: {Users, :answer, [version || type]}, timeout: 30_000,
    choose_node_mode: :random, response_type: :sync}
  def configs, do: {:ok, [config("report", nil), config("get", "1.0.0") | :persistent_term.get(:more, [])]}
end; :ok`;
let source = fs.readFileSync(`${__dirname}/../support/guide_gateway.exs`, "utf8");
let run, svc, old, file, beamgate;

const admin = (call) => old.run(`Guide.Admin.${call}`);
const open = async (gateway, user, topic) => (await Conn.open(gateway, `user_id=${user}&vsn=2.0.0`)).join(topic);
const importOld = () =>
  promisify(execFile)(BINARY, ["--import", old.node, "--auth", "param:user_id", "--cookie-file", run.cookieFile], {
    env: run.env,
  });

async function deploy(name) {
  const port = await freePort();
  old = Object.assign(await realNode(run, name), { port });
  await compileStripped(run, old, source, "guide.ex");
  await old.run(`Code.prepend_path("${run.dir}/old"); Guide.start(${port})`);
  await eventually(async () => (await old.run("PhoenixGenApi.ConfigDb.count()")) >= 4, "the library has pulled");
}

async function limitsAndVersions(gateway) {
  const conn = await open(gateway, "ann");
  const call = async (type, version) => {
    const { push } = await conn.call(type, {}, { service: "users", version, device_id: "d" });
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
    const group = `${request_type}_${type}`;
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

async function worksOnBeamgate(options) {
  beamgate = await run.gateway(file, options);
  for (const name of ["users", "chat"]) await beamgate.waitLine(new RegExp(`functions pulled.*service="${name}"`));
  await old.run(`:persistent_term.put(:gateway, :"${beamgate.node}")`);
  await limitsAndVersions(beamgate);
  for (const type of ["say", "send_message"]) await chat(beamgate, type, "nil");
}

describe("the library's guide", { skip }, () => {
  before(async () => {
    run = await Run.start({ optimises: true });
    svc = await realNode(run, "svc");
    await svc.run(SERVICE);
    await deploy("gateway");
    await old.run(`:ok = PhoenixGenApi.ConfigDb.add(:erpc.call(:"${svc.node}", Users, :config, ["get", "2.0.0"]))`);
  });
  after(() => run?.stop());

  it("works on the Elixir gateway", async () => {
    await limitsAndVersions(old);
    await chat(old, "say", "spawn(Process, :sleep, [:infinity])");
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
    const [, version] = note(/Only the gateway has version (\S+) of "get".*supporter/);
    await svc.run(`:persistent_term.put(:more, [Users.config("get", ${version})])`);
    const [, line] = note(/uncomment this line of the channel: (.*)/);
    const [, action] = note(/needs (\w+) in security.admin_actions/);
    file = `${stdout}security: {admin_actions: [${action}]}\n`.replace(`# ${line}`, line);
    file = file.replace("port: 4001", "port: @PORT@");
    await old.kill();
    await deploy("gateway");
    await worksOnBeamgate();
  });

  it("works after the switch", async () => {
    await beamgate.stop();
    await old.kill();
    await deploy("code");
    await worksOnBeamgate({ name: "gateway", args: ["--name", "gateway@127.0.0.1"], env: { OLD_GATEWAY: old.node } });
  });

  it("has FunConfigs that the library refuses, and the import shuts the file for them", async () => {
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
