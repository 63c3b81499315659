// A gateway needs no `defaults`. The line only marks what a file was written for, and changes nothing.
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

function check(more, ...flags) {
  const file = `${run.dir}/checked.yml`;
  const text = FILE.replace("@NAME@", "a@127.0.0.1").replace("@COOKIE_FILE@", run.cookieFile).replace("@PORT@", 4000);
  fs.writeFileSync(file, `${text}${more}\n`);
  const { status, stderr } = spawnSync(BINARY, ["--check", file, ...flags], { env: run.env, encoding: "utf8" });
  return [status, stderr];
}

async function optionsWith(more) {
  const gateway = await run.gateway(FILE + more);
  const rows = (await ctl(gateway, "--json", "config")).json;
  await gateway.stop();
  const isOwn = ({ option }) => ["defaults", "listen.port"].includes(option);
  return Object.fromEntries(rows.filter((row) => !isOwn(row)).map(({ option, value }) => [option, value]));
}

before(async () => (run = await Run.start()));
after(() => run?.stop());

it("gives a file the same options with and without the line, and checks running streams", async () => {
  const usual = await optionsWith("");
  assert.equal(Number(usual["requests.scope_check_interval_ms"]), 300000);
  for (const release of ["1.3", "2.0"]) assert.deepEqual(await optionsWith(`defaults: ${release}\n`), usual, release);
});

it("says nothing about a missing line, nor about 1.3 or 2.0", () => {
  for (const line of ["", "defaults: 1.3", "defaults: 1.3.0", "defaults: 2.0"])
    assert.deepEqual(check(line), [0, ""], line);
});

it("refuses an older release, and names the page on upgrades", () => {
  for (const [status, said] of [check("defaults: 0.1"), check("defaults: 1.2"), check("", "--defaults", "1.2")]) {
    assert.equal(status, 78);
    assert.match(said, /docs\/upgrading\.md/);
  }
});

it("lets the flag win over the file's number", () => {
  assert.deepEqual(check("defaults: 0.4", "--defaults", "1.3"), [0, ""]);
});

it("takes a deleted option for an unknown key, and names its line", () => {
  for (const line of ["requests: {per_node_configs: true}", "security: {watch_files: true}"]) {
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
