// A function works the same whatever way it came (pulled, pushed, pushed and then pulled, added by rpc, read from the
// snapshot of pushes) and whatever form its nodes have; and it outlives the node that brought it (E-160, S-016 to S-058).
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { Run, config, eventually } = require("../harness");
const { Conn } = require("../client");

let run, gateway, text, svc, svc2;
const GW = ":'beamgate@127.0.0.1'";

// What nodes may be (F-003), all of them meaning the node that says it; a function of each.
const FORMS = {
  atoms: "[node()]",
  strings: '["#{node()}"]',
  asked: "{TestService, :serving_nodes, [:here]}",
  connected: "{:erlang, :nodes, []}",
};
const funs = (service) => Object.entries(FORMS)
  .map(([type, nodes]) => `TestPusher.fun("${service}", "${type}", :where, [{"msg", :string}], [nodes: ${nodes}])`).join(", ");
const PULL = "module: TestService.Supporter, function: :get_config, args: [nil]";
const push = (node, service, more = "") =>
  node.run(`TestPusher.push(${GW}, TestPusher.config("${service}", "1", [${funs(service)}], [${more}]), [])`);

async function call(service, type) {
  const conn = await (await Conn.open(gateway)).join();
  const { push: answer } = await conn.call(type, { msg: "x" }, { service });
  await conn.close();
  return answer;
}
const runs = (service, type, where = /^svc2?@127/) =>
  eventually(async () => where.test((await call(service, type)).result), `${type} of ${service}`);

before(async () => {
  run = await Run.start();
  text = config().replace('nodes: ["svc@127.0.0.1"]', 'nodes: ["svc@127.0.0.1", "svc2@127.0.0.1"]') +
    `requests:\n  nodes_cache_ms: 100\npush:\n  snapshot_file: ${path.join(run.dir, "later", "pushes")}\n`;
  svc = await run.beam("svc");
  await svc.run(`TestService.Supporter.extra([${funs("user_service")}]); :ok`);
  gateway = await run.gateway(text);
});
after(() => run?.stop());

describe("functions", () => {
  const ways = {
    pulled: ["user_service", async () => {}],
    pushed: ["pushed", async () => assert.equal(await push(svc, "pushed"), "{:ok, :accepted}")],
    "pushed and pulled since": ["followed", async () => {
      assert.equal(await push(svc, "followed", PULL), "{:ok, :accepted}");
      await eventually(async () => (await call("followed", "plain")).success, "what only a pull brings");
    }],
    "added by rpc": ["added", async () =>
      assert.equal(await svc.run(`:rpc.call(${GW}, PhoenixGenApi.ConfigDb, :batch_add, [[${funs("added")}]])`), "{:ok, 4}")],
  };
  for (const [way, [service, bring]] of Object.entries(ways))
    it(`that are ${way} run, in whatever form they name their nodes`, async () => {
      await bring();
      for (const type of Object.keys(FORMS)) await runs(service, type);
    });

  it("with nodes :local are refused whatever way they come (E-180)", async () => {
    const local = 'TestPusher.fun("l", "l", :echo, [], nodes: :local, version: "1")';
    assert.match(await svc.run(`TestPusher.push(${GW}, TestPusher.config("l", "1", [${local}]), [])`), /all_invalid/);
    assert.equal(await svc.run(`:rpc.call(${GW}, PhoenixGenApi.ConfigDb, :add, [${local}])`), "{:error, :invalid_config}");
  });
});

describe("a function that its module does not have", () => {
  // With its argument, the function needs one parameter.
  const wrong = (service) => `[TestPusher.fun("${service}", "gone", :no_such_function, [{"msg", :string}], []),
    TestPusher.fun("${service}", "arity", :where, [{"msg", :string}], [request_info: true]),
    TestPusher.fun("${service}", "right", :where, [{"msg", :string}], [])]`;

  it("is told when it arrives, pushed or pulled, not when it is called first", async () => {
    const from = gateway.lines.length;
    assert.equal(await svc.run(`TestPusher.push(${GW}, TestPusher.config("wrong", "1", ${wrong("wrong")}), [])`), "{:ok, :accepted}");
    await gateway.waitLine(/functions do not exist.*service="wrong".*count=2 /, 10000, from);
    await svc.run(`TestService.Supporter.extra([${funs("user_service")}] ++ ${wrong("user_service")})
      TestService.Supporter.set_version("wrong")`);
    await gateway.waitLine(/functions do not exist.*service="user_service".*first="TestService\./, 10000, from);
  });
});

describe("a snapshot that could not be written", () => {
  it("is written once it can be, without another push; its functions run after a restart", async () => {
    await gateway.waitLine(/pushed functions not written/);
    fs.mkdirSync(path.join(run.dir, "later"));
    await eventually(() => fs.existsSync(path.join(run.dir, "later", "pushes")), "it is written", 20000);
    gateway.stopping = true;
    await gateway.kill("SIGKILL");
    gateway = await run.gateway(text);
    for (const service of ["pushed", "followed"]) for (const type of Object.keys(FORMS)) await runs(service, type);
  });
});

describe("when the node that brought them dies", () => {
  it("the service's other node answers for them", async () => {
    svc2 = await run.beam("svc2");
    await svc2.run(`TestService.Supporter.extra([${funs("user_service")}]); :ok`);
    for (const service of ["pushed", "followed"])
      assert.equal(await push(svc2, service, service === "followed" ? PULL : ""), "{:ok, :skipped, :version_matches}");
    await svc.kill();
    for (const service of ["user_service", "pushed", "followed"]) await runs(service, "asked", /^svc2@/);
  });
});

describe("a node whose application starts seconds after it has joined the cluster", () => {
  it("is asked until its functions are there, not once in a minute (S-050)", async () => {
    const row = "services:\n  - {service: late, nodes: [late@127.0.0.1], module: LateSupporter, function: get_config}\n";
    const other = await run.gateway(text.replace(/^services:\n(?: .*\n|\n)*/m, row).replace("interval_ms: 1000", "interval_ms: 30000")
      .replace(/^push:\n.*\n/m, ""), { name: "patient", wait: false });
    const late = await run.beam("late");
    await other.waitLine(/functions not pulled.*service="late".*undef/);
    await late.run(`Process.sleep(2000)
      defmodule LateSupporter do
        def get_config, do: {:ok, [TestPusher.fun("late", "where", :where, [{"msg", :string}], [])]}
      end
      :ok`);
    await other.waitLine(/functions pulled.*service="late".*count=1/, 5000);
    await other.stop();
  });
});

describe("a service that is set up as AshPhoenixGenApi describes it", () => {
  // Its supporter names the gateway in nodes, and no arguments for functions that take one (K-032, K-033).
  const supporter = (types) => `Code.compiler_options(ignore_module_conflict: true)
    defmodule AshSupporter do
      def get_config(_remote), do: {:ok, for(t <- ${types}, do: TestPusher.fun("ash", t, :where, [{"msg", :string}],
        nodes: {TestService, :serving_nodes, [:here]}))}
      def get_config_version(_remote), do: {:ok, ${JSON.stringify(types)}}
    end
    :ok`;
  it("works from the first push to a changed function", async () => {
    await svc2.run(supporter('["first"]'));
    assert.equal(await svc2.run(`{:ok, funs} = AshSupporter.get_config(nil)
      TestPusher.push(${GW}, TestPusher.config("ash", "1", funs, nodes: [${GW}], module: AshSupporter, function: :get_config,
        version_module: AshSupporter, version_function: :get_config_version), [])`), "{:ok, :accepted}");
    await runs("ash", "first");
    await svc2.run(supporter('["first", "second"]'));
    await runs("ash", "second");
  });
});
