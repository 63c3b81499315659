// A gateway is safe with no option that says so.
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { BINARY, Child, ROOT, Run, ctl, eventually, freePort } = require("../harness");

const FILE = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*"}]}]
`;
let run;

function check(more) {
  const file = `${run.dir}/checked.yml`;
  const text = FILE.replace("@NAME@", "a@127.0.0.1").replace("@COOKIE_FILE@", run.cookieFile).replace("@PORT@", 4000);
  fs.writeFileSync(file, `${text}${more}\n`);
  const { status, stderr } = spawnSync(BINARY, ["--check", file], { env: run.env, encoding: "utf8" });
  return [status, stderr];
}

before(async () => (run = await Run.start()));
after(() => run?.stop());

it("checks running streams", async () => {
  const gateway = await run.gateway(FILE);
  const rows = (await ctl(gateway, "--json", "config")).json;
  await gateway.stop();
  assert.equal(Number(rows.find(({ option }) => option === "requests.scope_check_interval_ms").value), 300000);
});

it("warns of a socket that believes its clients, also if it admits guests", async () => {
  const auth = "auth: [{type: param, param: user_id}, {type: none}]";
  const gateway = await run.gateway(FILE.replace("user_id_param: user_id", auth));
  await gateway.stop();
  assert.match(gateway.lines.join("\n"), /believes whatever user a client names/);
});

it("takes a deleted option for an unknown key, and names its line", () => {
  for (const line of ["defaults: 1.3", "security: {watch_files: true}"]) {
    const [status, said] = check(line);
    assert.equal(status, 78, line);
    assert.match(said, /checked\.yml:4: .*unknown/);
  }
});

it("admits nobody to a socket that it shares with an application, until it can ask that one (H-057)", async () => {
  const applications = "applications: [{nodes: [app@127.0.0.1], endpoint: App.Endpoint, wait_ms: 0}]\n";
  const gateway = await run.gateway(FILE + applications, { name: "sharing", wait: false });
  await gateway.waitLine(/msg="started"/);
  await assert.rejects(Conn.open(gateway, "user_id=stranger&vsn=2.0.0"), { status: 503 });
  await run.beam("app", { main: `Code.require_file("${ROOT}/tests/hosted/standin.exs"); TestNode.main()` });
  await gateway.waitLine(/ready for clients/);
  await assert.rejects(Conn.open(gateway, "user_id=stranger&reject=1&vsn=2.0.0"), { status: 403 });
  await (await Conn.open(gateway, "user_id=ann&user=ann&vsn=2.0.0")).close();
});

it("answers the running calls of a node that gets SIGTERM, with only flags", async () => {
  const [port, node] = [await freePort(), await run.beam("svc")];
  await node.run(`defmodule Gate do
    def get_config, do: {:ok, [TestPusher.fun("gate", "pass", :pass, [], mfa: {Gate, :pass, []}, timeout: 300_000)]}
    def pass, do: :ets.insert(Gate, {self()}) && receive(do: (:go -> {:ok, true}))
  end
  Agent.start(fn -> :ets.new(Gate, [:named_table, :public]) end)`);
  const flags = `--service gate=Gate.get_config --service-node ${node.node} --auth param:user_id --port ${port}`;
  const gateway = run.add(new Child("flags", BINARY, flags.split(" "), { env: run.env }));
  await gateway.waitLine(/msg="ready"/);
  const conns = await Promise.all(Array.from({ length: 20 }, async () => (await Conn.open({ port })).join()));
  const request = { service: "gate", request_type: "pass", request_id: "1" };
  for (const conn of conns) conn.send(["1", "2", "api:lobby", "phoenix_gen_api", request]);
  await eventually(async () => (await node.run(":ets.info(Gate, :size)")) === "20", "all calls run");
  node.process.kill("SIGTERM");
  await gateway.waitLine(/node is stopping/);
  await node.run("for {pid} <- :ets.tab2list(Gate), do: send(pid, :go)");
  for (const conn of conns) assert.equal((await conn.recvJson())[4].result, true);
  await node.exited;
});
