// A call that waits, or is repeated, passes the guard of the release that runs it in the end.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { BeamNode, Run, eventually } = require("../harness");
const { PATHS, acknowledged, compile, each, lastAnswer, notes, send } = require("../support/hooks_rig");
const { startGateway, startNode } = require("../support/hooks_rig");

const GUARDS = {
  hook: "allow: :any_authenticated, before_execute: {Guards, :before}",
  callback: "allow: {:callback, {Guards, :allowed?, []}}",
};

// The two releases differ only in the module Rule.
const release = (admitted) => `defmodule Rule, do: def(admits?(user), do: user in ~w(${admitted}))

defmodule Guards do
  def allowed?(%{user_id: "bob"}) do
    ByHand.write("asked when #{elem(:init.get_status(), 1)}")
    if File.exists?("no database"), do: exit(:noproc), else: true
  end

  def allowed?(request), do: Rule.admits?(request.user_id)
  def before(request, config), do: if(allowed?(request), do: {:ok, request, config}, else: {:error, :forbidden})

  def charge(request, config) do
    ByHand.write("charge for #{request.user_id}")
    {:ok, put_in(request.args["note"], request.args["note"] <> " paid"), config}
  end
end

defmodule ByHand do
  def write(note) do
    File.write!("notes", "#{note}\\n", [:append, :raw])
    if node() == :"old@127.0.0.1" and note =~ "held", do: Process.sleep(:infinity)
    if note =~ "endless", do: Process.sleep(:infinity)
    note
  end
end

defmodule Safe do
  use Beamgate.Service, name: "safe", timeout: 120_000
  @spec charged(String.t()) :: String.t()
  @expose ${GUARDS.callback}, before_execute: {Guards, :charge}, response_type: :async
  def charged(note), do: ByHand.write(note)
${each(GUARDS, (name, guard) => `@spec retried_${name}(String.t()) :: String.t()
  @expose ${guard}, retry: 5
  def retried_${name}(note), do: ByHand.write(note)
  @spec queued_${name}(String.t()) :: String.t()
  @expose ${guard}, response_type: :async
  def queued_${name}(note), do: ByHand.write(note)`)}
end`;

let run, old, next;

before(async () => {
  run = await Run.start();
  await compile(run, { old: release("ada eve"), new: release("ada") });
  old = await startNode(run, "old");
});
after(() => run?.stop());

it("a call that moves to another release passes that release's guard, or is told and counted as lost", async () => {
  const bounds = Object.keys(GUARDS).map((guard) => `{match: safe/queued_${guard}, max_running: 1}`);
  const gateway = await startGateway(run, "deploy", `functions: [${bounds}]`);
  const calls = [];
  for (const guard of Object.keys(GUARDS)) {
    await acknowledged(gateway, "ada", `queued_${guard}`, `held first ${guard}`);
    await eventually(() => notes(run).includes(`held first ${guard}`), "the only place is taken");
    await (await acknowledged(gateway, "eve", `queued_${guard}`, `left ${guard}`)).close();
    for (const user of ["eve", "ada"]) {
      calls.push([user, await acknowledged(gateway, user, `queued_${guard}`, `queued ${user} ${guard}`)]);
      calls.push([user, await send(gateway, user, `retried_${guard}`, `held ${user} ${guard}`)]);
      await eventually(() => notes(run).includes(`held ${user} ${guard}`), "the call runs on the old node");
    }
  }
  next = await startNode(run, "new");
  await gateway.waitLine(/functions pulled.*new@127/, 60000);
  const from = notes(run).length - 1;
  await old.kill();

  for (const [user, conn] of calls) {
    const answer = await lastAnswer(conn);
    assert.equal(answer.success, user === "ada", JSON.stringify(answer));
    if (user === "eve") assert.match(answer.error, /Permission denied|forbidden/);
  }
  assert.deepEqual(notes(run).slice(from).filter((note) => /eve|left/.test(note)), []);
  assert.equal(await gateway.metric("requests_acknowledged_lost_total"), 4);
  await gateway.waitLine(/level=warning.*an acknowledged call is given up.*request_type="queued_/);
});

it("an acknowledged call waits while the guard of another release boots or crashes (E-9518)", async () => {
  const guards = Object.keys(GUARDS);
  const bounds = guards.map((guard) => `{match: safe/queued_${guard}, max_running: 1}`);
  const gateway = await startGateway(run, "patient", `functions: [${bounds}, {match: safe/charged, max_running: 1}]`);
  await acknowledged(gateway, "ada", "charged", "endless bill");
  await eventually(() => notes(run).includes("endless bill paid"), "the only place is taken");
  await (await acknowledged(gateway, "bob", "charged", "bill")).close();
  for (const guard of guards) {
    await acknowledged(gateway, "ada", `queued_${guard}`, `endless ${guard}`);
    await eventually(() => notes(run).includes(`endless ${guard}`), "the only place is taken");
    for (const n of [1, 2]) await (await acknowledged(gateway, "bob", `queued_${guard}`, `job ${guard} ${n}`)).close();
  }
  await next.run(`SlowBoot.write_script("${run.dir}/slow", :start, [nil, "booted"])`);
  const flags = `-start_epmd false +S 2 ${PATHS} -pa ${run.dir}/old`;
  const args = ["--name", "old@127.0.0.1", "--boot", `${run.dir}/slow`, "--erl", flags, "-e", "TestNode.main()"];
  run.add(new BeamNode("slow", "elixir", args, { env: run.env, cwd: run.dir }));
  await gateway.waitLine(/functions pulled.*old@127/, 60000);
  const from = notes(run).length - 1;
  const since = (start) => notes(run).slice(from).filter((note) => note.startsWith(start));
  fs.writeFileSync(`${run.dir}/no database`, "");
  await next.kill();

  await gateway.waitLine(/an acknowledged call (is given up|waits for a node.*still boots)/);
  assert.deepEqual(since("asked"), []);
  fs.writeFileSync(`${run.dir}/booted`, "");
  await eventually(() => since("asked").length > 16, "the guards are asked again", 20000);
  assert.deepEqual(since("job"), []);
  fs.rmSync(`${run.dir}/no database`);
  await eventually(() => since("job").length >= 4, "the calls run", 20000);
  assert.deepEqual(since("job").sort(), guards.flatMap((guard) => [`job ${guard} 1`, `job ${guard} 2`]).sort());
  // The hook has said yes while the callback crashed. It has run once on this release, and its change has stayed.
  await eventually(() => since("bill").length, "the charged call runs", 20000);
  assert.deepEqual([...since("charge"), ...since("bill")], ["charge for bob", "bill paid"]);
  assert.equal(await gateway.metric("requests_acknowledged_lost_total"), 0);
});
