// A release's project with `@expose`, in tests/data/projects: its sources, the client that the release has generated,
// and calls.json, whose rows are [method, function, arguments, the release's answer].
// To record the client and the answers: BEAMGATE=PROGRAM node project.js RELEASE TREE
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const vm = require("node:vm");
const { WebSocket } = require("ws");
const { ROOT, Run, freePort, httpGet } = require("../e2e/harness");
const { output, start, write } = require("../e2e/support/manual");
const { JSON_STAND_IN, dependency } = require("../e2e/support/mix_project");
const { spySocket } = require("../e2e/support/phoenix_client");
const { QUICK } = require("../e2e/support/run_rig");
const { compileClient } = require("../e2e/support/till");

const PROJECTS = path.join(ROOT, "tests/data/projects");
const read = (release, name) => fs.readFileSync(path.join(PROJECTS, release, name), "utf8");
const callsOf = (release) => JSON.parse(read(release, "calls.json"));

// From 1.0.0 on, a project is what the release's generator has made of tests/generated_app, with a mix.exs of its own.
const isGenerated = (release) => fs.existsSync(path.join(PROJECTS, release, "mix.exs"));

function startMix(run, task, MIX_ENV) {
  const cwd = path.join(run.dir, "desk"), STAND_IN = path.join(ROOT, "tests/hosted/standin/load.exs");
  const env = { ...QUICK, MIX_ENV, MIX_BUILD_PATH: `${cwd}/_build/test`, MIX_DEPS_PATH: undefined, STAND_IN };
  return start(run, `mix ${task}`, { cwd, env });
}

// Copies the project, with the package of that tree. Returns a function that runs a task of Mix there.
function copyProject(run, release, tree = ROOT) {
  const cwd = path.join(run.dir, "desk");
  fs.cpSync(path.join(PROJECTS, release), cwd, { recursive: true });
  const entry = dependency(cwd, "runtime: false", tree);
  if (isGenerated(release)) {
    write(cwd, "lib/json.ex", JSON_STAND_IN.slice(JSON_STAND_IN.indexOf("defmodule Jason")));
  } else {
    write(cwd, "lib/json.ex", JSON_STAND_IN);
    write(cwd, "mix.exs", `defmodule Desk.MixProject do
      use Mix.Project
      def project, do: [app: :desk, version: "0.1.0", deps: [${entry}]]
    end`);
  }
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

// Like a release, the node lacks the package.
async function connectAsClaimedUser(run, release) {
  await run.beam("desk", { flags: `-pa ${run.dir}/desk/_build/test/lib/desk/ebin` });
  const gateway = await run.gateway(read(release, "beamgate.yml").replace("4000", "@PORT@"));
  return spySocket(gateway, { params: { user_id: "ada" } }).socket;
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
async function observe(run, release) {
  const socket = await (isGenerated(release) ? connectBySession(run) : connectAsClaimedUser(run, release));
  const channel = socket.channel("api:lobby");
  channel.join();
  const client = vm.runInThisContext(compileClient(read(release, "beamgate.ts"))).createClient(channel);
  const rows = [];
  for (const row of callsOf(release)) rows.push([...row.slice(0, 3), await answerOf(client, row)]);
  socket.disconnect();
  return rows;
}

async function record(run, release, tree) {
  const mix = copyProject(run, release, tree);
  for (const task of ["compile --warnings-as-errors", "test"]) await mix(task);
  await mix(`beamgate.types --output '${PROJECTS}/${release}/beamgate.ts'`);
  const rows = (await observe(run, release)).map((row) => JSON.stringify(row));
  fs.writeFileSync(path.join(PROJECTS, release, "calls.json"), `[\n${rows.join(",\n")}\n]\n`);
}

if (require.main === module) Run.start().then((run) => record(run, ...process.argv.slice(2)).finally(() => run.stop()));

module.exports = { callsOf, copyProject, observe, releases: fs.readdirSync(PROJECTS) };
