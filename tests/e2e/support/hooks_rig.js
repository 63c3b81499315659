// What the tests of hooks and guards share: nodes with one release each of the service `safe`, and calls of it.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { Child, ROOT, atLast, within } = require("../harness");
const { Conn } = require("../client");

const PATHS = `-pa ${ROOT}/build/erl -pa ${ROOT}/build/service`;

const settings = (more) => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1,
  reconnect_max_ms: 200}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, timeout_ms: 600000, channels: [{topic: "api:*", event: api}]}]
services: [{service: safe, nodes: [old@127.0.0.1, new@127.0.0.1], module: Safe, function: get_config}]
${more}`;

const each = (table, write) => Object.entries(table).map(([name, value]) => write(name, value)).join("\n");

// Compiles each source into the run's folder of its name, and creates the file in which functions note their runs.
async function compile(run, sources) {
  fs.writeFileSync(`${run.dir}/notes`, "");
  for (const [name, text] of Object.entries(sources)) fs.writeFileSync(`${run.dir}/${name}.ex`, text);
  const script = `Code.compiler_options(debug_info: true, ignore_module_conflict: true)
    for folder <- ~w(${Object.keys(sources).join(" ")}), File.mkdir!(folder),
        {module, beam} <- Code.compile_file("#{folder}.ex"), do: File.write!("#{folder}/#{module}.beam", beam)`;
  const args = [...PATHS.split(" "), "-e", script];
  const compiler = run.add(new Child("elixirc", "elixir", args, { env: run.env, cwd: run.dir }));
  assert.equal((await within(atLast(60000), compiler.exited, "the compiler")).code, 0, compiler.log());
}

const notes = (run) => fs.readFileSync(`${run.dir}/notes`, "utf8").split("\n");

function startNode(run, name, release = name) {
  const main = "spawn(&TestNode.main/0); System.no_halt(true)";
  return run.beam(name, { main, flags: `${PATHS} -pa ${run.dir}/${release}` });
}

async function startGateway(run, name, more = "") {
  const gateway = await run.gateway(settings(more), { name });
  await gateway.waitLine(/functions pulled/);
  return gateway;
}

async function send(gateway, user, type, note) {
  const conn = await (await Conn.open(gateway, `user_id=${user}&vsn=2.0.0`)).join();
  conn.send(["1", "2", "api:lobby", "api", { service: "safe", request_type: type, request_id: "r", args: { note } }]);
  return conn;
}

async function lastAnswer(conn) {
  for (;;) {
    const [, , , event, response] = await conn.recvJson(60000, "an answer");
    if (event === "api" && (!response.success || (response.result && !response.has_more))) return response;
  }
}

const call = async (...args) => lastAnswer(await send(...args));

async function acknowledged(...args) {
  const conn = await send(...args);
  while ((await conn.recvJson())[3] !== "phx_reply");
  return conn;
}

module.exports = { PATHS, acknowledged, call, compile, each, lastAnswer, notes, send, startGateway, startNode };
