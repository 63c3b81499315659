// A project from the last release's installer, in tests/data/released_project: its sources, its generated client,
// and calls.json, whose rows are [method, function, arguments, the release's answer].
// To record the client and the answers: BEAMGATE=PROGRAM node project.js TREE
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const vm = require("node:vm");
const { WebSocket } = require("ws");
const { ROOT, Run, freePort, httpGet } = require("../e2e/harness");
const { output, start, write } = require("../e2e/support/manual");
const { JSON_STAND_IN, dependency, precompile } = require("../e2e/support/mix_project");
const { spySocket } = require("../e2e/support/phoenix_client");
const { QUICK } = require("../e2e/support/run_rig");
const { compileClient } = require("../e2e/support/till");

const PROJECT = path.join(ROOT, "tests/data/released_project");
const read = (name) => fs.readFileSync(path.join(PROJECT, name), "utf8");
const recordedCalls = () => JSON.parse(read("calls.json"));

function startMix(run, task, MIX_ENV) {
  const cwd = path.join(run.dir, "shop"), STAND_IN = path.join(ROOT, "tests/hosted/standin/load.exs");
  const env = { ...QUICK, MIX_ENV, MIX_BUILD_PATH: `${cwd}/_build/test`, MIX_DEPS_PATH: undefined, STAND_IN };
  return start(run, `mix ${task}`, { cwd, env });
}

// Copies the project, with the package of that tree. Resolves with a function that runs a task of Mix there.
async function copyProject(run, tree = ROOT) {
  const cwd = path.join(run.dir, "shop");
  fs.cpSync(PROJECT, cwd, { recursive: true });
  dependency(cwd, "", tree);
  write(cwd, "lib/json.ex", JSON_STAND_IN.slice(JSON_STAND_IN.indexOf("defmodule Jason")));
  await precompile(run, cwd, "_build/test");
  return (task) => output(startMix(run, task, "test"), 300000);
}

// Of an error, programs can rely on the code and on the keys of the details.
async function answerOf(client, [method, name, args]) {
  try {
    if (method === "call") return { result: await client.call(name, args) };
    if (method === "live") for await (const first of client.live(name, args)) return { first };
    const items = [];
    for await (const item of client[method](name, args)) items.push(item);
    return { items };
  } catch ({ code, details }) {
    return { code, details: Object.keys(details ?? {}) };
  }
}

async function connectBySession(run) {
  const port = await freePort();
  const dev = startMix(run, `beamgate.dev --port ${port} --admin-port ${await freePort()}`, "dev");
  await dev.waitLine(/ready for pages/, 300000);
  await dev.waitLine(/msg="ready"/);
  const headers = { cookie: `session:user_token=${(await httpGet(port, "/log-in/1")).body}` };
  class WithCookie extends WebSocket {
    constructor(url, protocols) {
      super(url, protocols, { headers });
    }
  }
  const options = { transport: WithCookie, params: { _csrf_token: "csrf" } };
  return spySocket({ url: `ws://127.0.0.1:${port}/api_socket` }, options).socket;
}

// Returns the rows of calls.json with today's answers.
async function observe(run) {
  const socket = await connectBySession(run);
  const channel = socket.channel("api:lobby");
  channel.join();
  const client = vm.runInThisContext(compileClient(read("beamgate.ts"))).createClient(channel);
  const rows = [];
  for (const row of recordedCalls()) rows.push([...row.slice(0, 3), await answerOf(client, row)]);
  socket.disconnect();
  return rows;
}

async function record(run, tree) {
  const mix = await copyProject(run, tree);
  for (const task of ["compile --warnings-as-errors", "test"]) await mix(task);
  await mix(`beamgate.types --output '${PROJECT}/beamgate.ts'`);
  const rows = (await observe(run)).map((row) => JSON.stringify(row));
  fs.writeFileSync(path.join(PROJECT, "calls.json"), `[\n${rows.join(",\n")}\n]\n`);
}

if (require.main === module) Run.start().then((run) => record(run, process.argv[2]).finally(() => run.stop()));

module.exports = { PROJECT, copyProject, observe, recordedCalls };
