// Acknowledged calls wait for a node that restarts and boots, keep their order, and say what they waited for (E-174 to
// E-176, O-170, E-9901).
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const http = require("node:http");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { BeamNode, ROOT, Run, ctl, eventually, httpGet, freePort } = require("../harness");
const { Conn } = require("../client");
const { write: writeFile } = require("../support/manual");

const settings = (adminPort, more) => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1,
  reconnect_max_ms: 200}
listen: {address: 127.0.0.1, port: @PORT@}
admin: {port: ${adminPort}}
log: {access: true, level: debug}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
http_api: {path: /api}
mcp: {path: /mcp, functions: ["notes/*"]}
functions: [{match: notes/read, read_only: true}]
services: [{service: notes, nodes: [notes@127.0.0.1], module: SlowBoot.Notes, function: configs}]
${more}
`;
const SLOW_MS = 60; // of each user's first write, which would end last if the writes ran together
const ENDLESS = 99; // a value whose write never ends

let run, node, gateway, withWorkers;
const file = (name) => path.join(run.dir, name);

function startInBootScript() {
  const args = ["--name", "notes@127.0.0.1", "--boot", file("held")];
  const flags = ["--erl", `-start_epmd false +S 2 +sbwt none -pa ${ROOT}/build/erl`, "-e", "TestNode.main()"];
  node = run.add(new BeamNode("notes", "elixir", [...args, ...flags], { env: run.env, cwd: run.dir }));
}

const project = (name, options, application = "") => `defmodule ${name}.MixProject do
  use Mix.Project
  def project, do: [version: "0.1.0", prune_code_paths: false, ${options}]
  def application, do: [${application}]
end`;

// The project `held` starts when the gate opens. In the umbrella, `early` starts before it.
function startByMix(command, { isUmbrella = false, needsRepo = false } = {}) {
  const held = (more) => project("Held", `app: :held, ${more}`, 'mod: {SlowBoot, "gate"}');
  if (isUmbrella) {
    writeFile(run.dir, "mix.exs", project("Umbrella", 'apps_path: "apps"'));
    writeFile(run.dir, "apps/early/mix.exs", project("Early", "app: :early"));
    writeFile(run.dir, "apps/held/mix.exs", held("deps: [{:early, in_umbrella: true}]"));
  } else writeFile(run.dir, "mix.exs", held('aliases: [bare: "run --no-start"]'));
  const [program, ...words] = command.split(" ");
  const flags = ["--name", "notes@127.0.0.1", "--erl", `-start_epmd false +S 2 +sbwt none -pa ${ROOT}/build/erl`];
  const env = { ...run.env, ...(needsRepo && { NOTES_NEED_REPO: "1" }) };
  node = run.add(new BeamNode("notes", program, [...flags, ...words], { env, cwd: run.dir }));
}

async function waited(kind, at = gateway) {
  const { body } = await httpGet(at.adminPort, "/metrics");
  return Number(new RegExp(`^beamgate_wait_seconds_total{waited_for="${kind}"} (.+)`, "m").exec(body)[1]);
}

async function callsWaitForBoot(at, seconds = 0.5) {
  const until = (await waited("boot", at)) + seconds;
  await eventually(async () => (await waited("boot", at)) > until, "the calls wait for the boot");
}

async function startGateway(name, more = "") {
  const adminPort = await freePort();
  return Object.assign(await run.gateway(settings(adminPort, more), { name }), { adminPort });
}

function notesOf(user) {
  const lines = fs.readFileSync(file("notes"), "utf8").split("\n");
  return lines.filter((line) => line.startsWith(`${user} `)).map((line) => Number(line.split(" ")[1]));
}

const argsOf = (user, value) => ({ user, value, ms: { 1: SLOW_MS, [ENDLESS]: 600000 }[value] ?? 0 });

async function post(to, route, body, headers = {}) {
  const init = { method: "POST", headers: { "content-type": "application/json", ...headers } };
  const response = await fetch(`http://127.0.0.1:${to.port}${route}`, { ...init, body: JSON.stringify(body) });
  return { status: response.status, body: await response.text() };
}

// Each of these resolves with write(type, value), which resolves with whether the call was accepted or has succeeded.
async function byChannel(to, user) {
  const conn = await (await Conn.open(to, `user_id=${user}&vsn=2.0.0`)).join();
  let ref = 100;
  return async (type, value) => {
    const request = { service: "notes", request_type: type, request_id: `${user}${value}`, args: argsOf(user, value) };
    conn.send(["1", `${++ref}`, "api:lobby", "api", request]);
    for (let isRefused = false; ; ) {
      const [, its, , event, payload] = await conn.recvJson(60000, "a reply");
      if (payload.success === false) assert.equal((isRefused = payload.can_retry), true, JSON.stringify(payload));
      if (event === "phx_reply" && its === `${ref}`) return !isRefused;
    }
  };
}

const byHttp = (to, user) => async (type, value) =>
  (await post(to, `/api/notes/${type}?user_id=${user}`, argsOf(user, value))).status < 300;

const byMcp = (to, user) => async (type, value) => {
  const params = { name: `notes_${type}`, arguments: argsOf(user, value) };
  const { body } = await post(to, `/mcp?user_id=${user}`, { jsonrpc: "2.0", id: 1, method: "tools/call", params });
  return !JSON.parse(body).result.isError;
};

async function loseNode(...gateways) {
  const from = gateways.map((each) => each.lines.length);
  await node.kill();
  for (const [i, each] of gateways.entries()) {
    const failures = () => each.lines.slice(from[i]).filter((line) => line.includes("cannot connect")).length;
    await eventually(() => failures() >= (each === withWorkers ? 2 : 1), "the node is known to be gone");
  }
}

before(async () => {
  run = await Run.start();
  node = await run.beam("notes");
  await node.run(`SlowBoot.write_script("${file("held")}", :await, ["${file("gate")}"])`);
  fs.writeFileSync(file("notes"), "");
  [gateway, withWorkers] = await Promise.all([startGateway("alone"), startGateway("many", "workers: 2")]);
});
after(() => run?.stop());

it("writes outlast a restart and its boot, and each user's last write wins", async () => {
  const writers = {
    ann: await byChannel(gateway, "ann"),
    bob: byHttp(gateway, "bob"),
    cy: byMcp(gateway, "cy"),
    di: await byChannel(withWorkers, "di"),
  };
  const each = (act) => Promise.all(Object.entries(writers).map(([user, write]) => act(write, user)));
  await each((write) => eventually(() => write("sync", 0), "the service answers"));
  await loseNode(gateway, withWorkers);
  // Only a channel acknowledges a call that has no node. The others are told to try again.
  const hasChannel = (user) => user === "ann" || user === "di";
  await each(async (write, user) => {
    for (const value of [1, 2]) assert.equal(await write("none", value), hasChannel(user), user);
  });

  startInBootScript();
  await callsWaitForBoot(gateway);
  const waitsOf = (user) => gateway.lines.filter((line) => line.match(`waits for a node.*"${user}"`));
  const acknowledgements = [];
  await each(async (write, user) => {
    for (const value of hasChannel(user) ? [3] : [1, 2, 3]) {
      acknowledgements.push(write("none", value));
      if (hasChannel(user)) await acknowledgements.at(-1);
      else await eventually(() => waitsOf(user).length >= value, "it waits");
    }
    assert.equal(await write("sync", 4), false, user);
    assert.deepEqual(notesOf(user), [0]);
  });

  fs.writeFileSync(file("gate"), "");
  assert.ok((await Promise.all(acknowledgements)).every(Boolean));
  await each(async (write, user) => {
    await eventually(() => write("sync", 4), "the confirmed write succeeds");
    assert.deepEqual(notesOf(user), [0, 1, 2, 3, 4], user);
  });
  assert.ok((await waited("any_node")) > 0);
  await gateway.waitLine(/msg="request".* waited_ms=\d+\.\d waited_for=(boot|earlier_calls)/);
  assert.match(
    (await httpGet(withWorkers.adminPort, "/metrics")).body,
    /^beamgate_request_wait_seconds_total{service="notes",request_type="none"} \d/m,
  );
});

it("HTTP and MCP acknowledge a write only when it is sent, and a beacon's write runs", async () => {
  await loseNode(gateway, withWorkers);
  const from = withWorkers.lines.length;
  assert.ok(await (await byChannel(gateway, "probe"))("none", 0));
  startInBootScript();
  await callsWaitForBoot(gateway);
  await eventually(() => withWorkers.lines.slice(from).filter((l) => /link up.*notes@/.test(l)).length > 1, "links");
  const users = Array.from({ length: 12 }, (_, i) => `user${i}`);
  const acknowledged = [];
  const writes = users.map(async (user, i) => {
    assert.ok(await [byHttp, byMcp][i % 2](i < 4 ? gateway : withWorkers, user)("none", 2), user);
    acknowledged.push(user);
  });
  const headers = { "content-type": "application/json" };
  const url = `http://127.0.0.1:${withWorkers.port}/api/notes/none?user_id=beacon`;
  const beacon = http.request(url, { method: "POST", headers }).on("error", () => {});
  await new Promise((resolve) => beacon.end(JSON.stringify(argsOf("beacon", 2)), resolve));
  const detached = await post(gateway, "/api/notes/async?user_id=job", argsOf("job", 2), { prefer: "respond-async" });
  assert.equal(detached.status, 202);
  await callsWaitForBoot(withWorkers, 4);
  beacon.destroy();
  await callsWaitForBoot(withWorkers, 2);
  const early = [...acknowledged];
  fs.writeFileSync(file("gate"), "");
  await Promise.all(writes);
  assert.deepEqual(early, []);
  for (const user of [...users, "beacon", "job"]) await eventually(() => notesOf(user).length === 1, `${user}'s write`);
});

// Resolves with a writer for each gateway, which has written these values while the node was gone.
async function writeWithoutNode(user, values) {
  const writers = await Promise.all([gateway, withWorkers].map((to) => byChannel(to, user)));
  await loseNode(gateway, withWorkers);
  for (const write of writers) for (const value of values) assert.ok(await write("none", value));
  return writers;
}

it("a read passes writes that catch up, and health tells of those that their node takes along", async () => {
  const writers = await writeWithoutNode("gil", [2, ENDLESS, ENDLESS]);
  node = await run.beam("notes");
  await eventually(() => notesOf("gil").length === 2, "the first writes have run");
  for (const write of writers) assert.ok(await write("read", 0));
  await loseNode(gateway, withWorkers);
  node = await run.beam("notes");
  const tellsOfLoss = async (at) => /went\s+away\s+while/.test((await ctl(at, "health")).out);
  assert.ok(await tellsOfLoss(gateway));
  await eventually(() => tellsOfLoss(withWorkers), "the worker has shared its finding, as it does once a second");
  for (const write of writers) await eventually(() => write("read", 0), "the node is back");
});

// Holds an umbrella where `early` runs and no application is starting. The gate then stays open for `held`.
const BETWEEN_APPLICATIONS =
  'Application.start(:early);IO.puts("waits\\sfor\\sgate");SlowBoot.await("gate");File.touch!("gate")';

for (const [user, command, isUmbrella] of [
  ["hal", "elixir -S mix run --no-halt"],
  ["ike", "iex -S mix"],
  ["jo", "elixir -S mix run --no-halt", true],
  ["kit", `elixir -S mix do compile + eval ${BETWEEN_APPLICATIONS} + run --no-halt`, true],
]) {
  it(`writes wait until Mix has started its ${isUmbrella ? "umbrella" : "project"}: ${command}`, async () => {
    await writeWithoutNode(user, [2]);
    startByMix(command, { isUmbrella, needsRepo: true });
    await node.waitLine(/^waits for gate/);
    await Promise.all([gateway, withWorkers].map((each) => callsWaitForBoot(each, 1)));
    fs.writeFileSync(file("gate"), "");
    await eventually(() => notesOf(user).length === 2, "both writes have run");
  });
}

for (const [command, isUmbrella] of [
  ["elixir -S mix bare --no-halt"],
  ["iex -S mix compile"],
  ["elixir -S mix do compile + eval Application.start(:early);Process.sleep(:infinity)", true],
]) {
  it(`no write waits for an application that Mix will not start: ${command}`, async () => {
    await loseNode(gateway);
    startByMix(command, { isUmbrella });
    const earlier = await waited("boot");
    await eventually(() => byHttp(gateway, "ida")("none", 2), "the write is sent");
    assert.ok((await waited("boot")) - earlier < 29, "it was sent only at its deadline");
  });
}

it("a stop does not wait long for a service that is down, and counts the call as lost", async () => {
  const write = await byChannel(gateway, "ed");
  await loseNode(gateway);
  assert.ok(await write("none", 1));
  await gateway.stop();
  assert.equal(gateway.exit.code, 0, gateway.log());
  assert.match(gateway.log(), /acknowledged calls have found no node before the stop" lost=1 service="notes"/);
  assert.match(gateway.log(), /no node before the stop.* hint=".*with retry, an earlier try may have run/);
});

it("a worker that an upgrade replaces waits on", async () => {
  const write = await byChannel(withWorkers, "flo");
  for (const value of [1, 2]) assert.ok(await write("none", value));
  const from = withWorkers.lines.length;
  const upgrade = ctl(withWorkers, "upgrade");
  await withWorkers.waitLine(/upgrade/, 60000, from);
  node = await run.beam("notes");
  await eventually(() => notesOf("flo").length === 2, "both writes have run");
  assert.deepEqual(notesOf("flo"), [1, 2]);
  assert.equal((await upgrade).code, 0);
});
