// Hooks and encoders: what they hide of errors and streams, on which node they run, and while that node restarts.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { BeamNode, LINUX_ONLY, Run, ctl, eventually, freePort, httpGet } = require("../harness");
const { PATHS, call, compile, each, notes, startGateway, startNode } = require("../support/hooks_rig");

const CRASHES = {
  match: "{:ok, _} = Function.identity({:error, secret})",
  raise: "raise(secret)",
  exit: "GenServer.call(:nobody, secret)",
  declared_exit: "exit(%{key: secret})",
  link: "spawn_link(fn -> exit(secret) end) && Process.sleep(:infinity)",
};
const ERRORS = {
  known: ["{:conflict, String.t(), %{owner: String.t()}}", '{:conflict, "taken", %{owner: secret}}'],
  own: ["{:owned, String.t(), %{owner: String.t()}}", '{:owned, "taken", %{owner: secret}}'],
  fields: ["term", "%{email: [secret]}"],
};
const ON_CODE_NODE = {
  after: "after_execute: {Remote, :audit}",
  encoder: "result_encoder: {Remote, :encode, []}",
  before: "before_execute: {Remote, :before}",
  callback: "permission_callback: {Remote, :allowed?, []}",
};

const SERVICE = `defmodule Guards do
  def sign(_, _, response), do: %{response | result: [response.result, "#{node()}"]}
  def reword(%{user_id: "ada"}, _, response), do: response
  def reword(_, _, response), do: %{response | error: "Request failed"}
end

defmodule ByHand do
  def write(note) do
    File.write!("notes", "#{note}\\n", [:append, :raw])
    note
  end

  def await(note), do: write("#{note} on #{node()}") && SlowBoot.await(note) && note
  def feed(note, info), do: send(info.stream_pid, {:last_result, note}) && {:ok, :"$no_chunk"}

  def get_config do
    usual = %PhoenixGenApi.Structs.FunConfig{service: "safe", nodes: [node()], choose_node_mode: :random,
      timeout: 60_000, response_type: :sync, mfa: {ByHand, :write, []}, arg_types: %{"note" => :string},
      arg_orders: ["note"]}
    fed = %{request_type: "fed", response_type: :stream, request_info: true, mfa: {ByHand, :feed, []},
      result_encoder: {Map, :take, [[:id]]}}
    slow = %{request_type: "slow", mfa: {ByHand, :await, []}, after_execute: {Guards, :sign},
      timeout: :persistent_term.get(:timeout, 60_000)}
    {:ok, [Map.merge(usual, fed), Map.merge(usual, slow),
      ${each(ON_CODE_NODE, (name, field) => `Map.merge(usual, %{request_type: "${name}", ${field}}),`)}]}
  end
end

defmodule Safe do
  use Beamgate.Service, name: "safe", timeout: 120_000, include: [ByHand]
  @spec signed(String.t()) :: String.t()
  @expose allow: :any_authenticated, after_execute: {Guards, :sign}
  def signed(note), do: if(note == "#{node()}", do: note, else: exit(:wrong_node))
${each(CRASHES, (name, crash) => `@spec crash_${name}(String.t()) :: Enumerable.t(term)
    | {:error, {:exit, %{key: String.t()}}}
  @expose allow: :any_authenticated
  def crash_${name}(note), do: Stream.map([note], fn secret -> ${crash} end)`)}
${each(ERRORS, (name, [type, error]) => `@spec error_${name}(String.t()) :: {:error, ${type}}
  @expose allow: :any_authenticated, after_execute: {Guards, :reword}
  def error_${name}(note), do: with(secret <- note, do: {:error, ${error}})`)}
end`;

// As with a Repo, nothing works before the node has booted, or once its application stops.
const REMOTE = `defmodule Remote do
  def audit(_, _, _), do: with_repo(:ok)
  def encode(result), do: with_repo(result)
  def before(request, config), do: with_repo({:ok, request, config})
  def allowed?(_), do: with_repo(true)
  defp with_repo(value), do: Agent.get(SlowBoot.Repo, fn _ -> value end)

  def start_application do
    :ok = :application.load({:application, :remote, [mod: {Remote, []}]})
    :application.start(:remote)
  end

  def start(_, _), do: Agent.start_link(fn -> nil end)

  def stop(_) do
    Agent.stop(SlowBoot.Repo)
    IO.puts("the repo has stopped")
    SlowBoot.await("stop")
  end
end`;

let run, old;

before(async () => {
  run = await Run.start();
  await compile(run, { old: SERVICE, code: REMOTE });
  old = await startNode(run, "old");
});
after(() => run?.stop());

it("detail_error shows nothing of a crash in an exposed stream (E-204)", async () => {
  const gateway = await startGateway(run, "detailed", "requests: {detail_error: true}");
  for (const name of Object.keys(CRASHES)) {
    const answer = await call(gateway, "eve", `crash_${name}`, "secret");
    assert.equal(answer.error, "Internal Server Error: {:error, :rpc_exit}", name);
    assert.doesNotMatch(JSON.stringify(answer), /secret/);
  }
});

it("an after hook that changes an error removes its details, and one that leaves it keeps them (E-205)", async () => {
  const gateway = await startGateway(run, "usual");
  for (const name of Object.keys(ERRORS)) {
    const reworded = await call(gateway, "eve", `error_${name}`, "secret");
    assert.deepEqual([reworded.error, reworded.details], ["Request failed", undefined], name);
    assert.match(JSON.stringify((await call(gateway, "ada", `error_${name}`, "secret")).details), /secret/);
  }
});

it("a stream without a first value gives its encoder nothing (E-1461)", async () => {
  const { result, error } = await call(await startGateway(run, "fed"), "eve", "fed", "the last chunk");
  assert.deepEqual([result, error], ["the last chunk", null]);
});

for (const [option, value, types] of [
  ["code_nodes", "[code@127.0.0.1]", Object.keys(ON_CODE_NODE)],
  ["hook_node", "code@127.0.0.1", ["after", "before"]],
]) {
  it(`a call waits while the node of ${option} boots, and is refused while it stops (E-8653)`, async () => {
    const port = await freePort();
    const gateway = await startGateway(run, option, `admin: {port: ${port}}\nrequests: {${option}: ${value}}`);
    const callAll = (phase) => Promise.all(types.map((type) => call(gateway, type, type, `${option} ${phase}`)));
    await old.run(`SlowBoot.write_script("${run.dir}/held", :start, [nil, "boot"])`);
    const flags = `-start_epmd false +S 2 ${PATHS} -pa ${run.dir}/code`;
    const args = ["--name", "code@127.0.0.1", "--boot", `${run.dir}/held`, "--erl", flags, "-e", "TestNode.main()"];
    const code = run.add(new BeamNode("code", "elixir", args, { env: run.env, cwd: run.dir }));
    try {
      await gateway.waitLine(/(connected|up).*code@127/, 60000);
      let hasAnswers = false;
      const booting = callAll("boots").finally(() => (hasAnswers = true));
      const metrics = async () => (await httpGet(port, "/metrics")).body;
      const waitedS = async () => Number(/wait_seconds_total{waited_for="boot"} (.+)/.exec(await metrics())[1]);
      await eventually(async () => hasAnswers || (await waitedS()) > 0.5, "the calls wait");
      fs.writeFileSync(`${run.dir}/boot`, "");
      assert.deepEqual((await booting).map(({ error }) => error), types.map(() => null));

      await code.waitLine(/=> ready/, 60000);
      await code.run("Remote.start_application()");
      const stopped = code.kill("SIGTERM", 60000);
      await code.waitLine(/the repo has stopped/, 60000);
      await gateway.waitLine(/node is stopping.*code@127/);
      const answers = await callAll("stops");
      fs.writeFileSync(`${run.dir}/stop`, "");
      await stopped;
      assert.deepEqual(answers.map((answer) => answer.can_retry), types.map(() => true));
      assert.ok(!notes(run).includes(`${option} stops`));
    } finally {
      await code.kill();
    }
  });
}

it("an after hook runs on the node that has run the function (E-046)", async () => {
  const other = await startNode(run, "new", "old");
  try {
    const gateway = await startGateway(run, "fallback", "requests: {fallback_on_exit: true}");
    for (const name of ["old", "new"]) await gateway.waitLine(new RegExp(`functions pulled.*${name}@127`), 60000);
    for (let i = 0; i < 16; i++) {
      const node = `${i % 2 ? "old" : "new"}@127.0.0.1`;
      const answer = await eventually(async () => (await call(gateway, "ada", "signed", node)).result, "a result");
      assert.deepEqual(answer, [node, node]);
    }
  } finally {
    await other.kill();
  }
});

const OFFER_CHANGES = {
  "offers another timeout": async (gateway) => {
    await old.run(":persistent_term.put(:timeout, 90_000)");
    assert.equal((await ctl(gateway, "pull")).code, 0);
  },
  "is taken out of the service": async (gateway) => {
    fs.writeFileSync(gateway.file, fs.readFileSync(gateway.file, "utf8").replace("old@127.0.0.1, ", ""));
    assert.equal((await ctl(gateway, "reload")).code, 0);
  },
};

for (const [what, change] of Object.entries(OFFER_CHANGES))
  it(`an after hook runs on the node that has run the function, if that ${what} meanwhile (E-046)`, async () => {
    const name = what.split(" ")[0];
    const gateway = await startGateway(run, name);
    const answer = call(gateway, "ada", "slow", name);
    await eventually(() => notes(run).includes(`${name} on old@127.0.0.1`), "the call runs");
    await change(gateway);
    fs.writeFileSync(`${run.dir}/${name}`, "");
    const { result, error } = await answer;
    assert.deepEqual([result, error], [[name, "old@127.0.0.1"], null]);
  });

it("`ctl upgrade` prints only the errors that health has gained (S-208)", { skip: LINUX_ONLY }, async () => {
  const security = "security: {mfa_allowlist: [Safe, ByHand, Guards, Remote, Map]}";
  const gateway = await startGateway(run, "upgraded", `workers: 2\n${security}`);
  const errors = async () => (await ctl(gateway, "health")).out.match(/(?<=error: ).*/g) ?? [];
  await eventually(async () => (await errors()).filter((text) => /Remote/.test(text)).length === 4, "old errors");
  const before = await errors();
  fs.writeFileSync(gateway.file, fs.readFileSync(gateway.file, "utf8").replace("Guards, ", ""));
  const { code, err } = await ctl(gateway, "upgrade");
  const gained = (await errors()).filter((text) => !before.includes(text));
  assert.equal(code, 0);
  assert.match(gained.join(), /has refused \d+ of the FunConfigs/);
  assert.deepEqual(err.match(/(?<=health has a new error: ).*/g), gained);
});
