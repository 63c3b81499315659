// Two nodes that cannot connect to each other, behind a gateway with two workers that asks them to (N-058).
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Run, eventually } = require("../harness");
const { startWorkers } = require("../support/workers_rig");

const SETTINGS = `node:
  {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1, connect_services: true}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*"}]}]
discovery: {nodes: [a@127.0.0.1, b@127.0.0.1]}
`;
// The tracer's mailbox keeps each call with its time.
const TRACE = `Process.register(spawn(fn -> Process.sleep(:infinity) end), :tracer)
:erlang.trace(:new_processes, true, [:call, :monotonic_timestamp, {:tracer, Process.whereis(:tracer)}])
:erlang.trace_pattern({:net_kernel, :connect_node, 1}, true, [])`;
const TIMES = `{:messages, calls} = Process.info(Process.whereis(:tracer), :messages)
Enum.map_join(calls, ",", &(div(elem(&1, 4), 1_000_000)))`;

let run, gateway, a, b;

async function findings() {
  const all = JSON.parse((await gateway.ctl("health")).out).checks.beamgate.findings;
  return all.filter((finding) => finding.check === "mesh").map((finding) => finding.text);
}

before(async () => {
  run = await Run.start();
  [a, b] = await Promise.all([run.beam("a"), run.beam("b")]);
  await a.run(`Node.set_cookie(:"${b.node}", :another)`);
  gateway = await startWorkers(run, 2, { edit: (text) => SETTINGS + text.slice(text.indexOf("workers: 2")) });
  await gateway.whole();
  await eventually(async () => (await a.run("length(Node.list(:hidden))")) === "2", "both workers are connected");
  await a.run(TRACE);
});
after(() => run?.stop());

it("one worker asks for the connection, once in five seconds", async () => {
  const spansTwoRounds = async () => {
    const times = JSON.parse(await a.run(TIMES)).split(",");
    return times.length >= 3 && times.at(-1) - times.at(-3) > 7500;
  };
  await eventually(spansTwoRounds, "three attempts in a row span two rounds");
});

it("health names the nodes until they can connect", async () => {
  const found = await eventually(async () => (await findings())[0], "the finding");
  assert.match(found, /^The node [ab]@127.0.0.1 cannot connect to [ab]@127.0.0.1/);
  await a.run(`Node.set_cookie(:"${b.node}", Node.get_cookie())`);
  await eventually(async () => (await findings()).length === 0, "the finding is cured");
  assert.equal(await a.run("Node.list()"), `[:"${b.node}"]`);
});
