// Nothing that clients and services send as a value stands in the log at its usual level (docs/monitoring.md, "The log"). One
// word goes wherever a secret may be, and every way to fail with it is gone; each must leave its line, and none the word.
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { Run, config, eventually, freePort, httpGet } = require("../harness");
const { Conn } = require("../client");

const SECRET = "hunter2";
const HOWS = ["error", "text", "raise", "match", "clause", "key", "exit", "tuple", "pid", "throw"];

// Each function fails with what it was given.
const CODE = `
defmodule Leaky do
  defstruct [:password]
  def connect(%{"how" => how} = params, _info), do: fail(how, params)
  def join(_topic, %{"how" => how} = payload, _socket), do: fail(how, payload)
  def origin?(uri), do: raise(ArgumentError, uri.host)
  def error(how, secret), do: fail(how, secret)
  def hook(request, _config), do: fail(request.args["how"], request)
  def hook(request, _config, _response), do: fail(request.args["how"], request)
  def allowed?(request), do: fail(request.args["how"], request)
  def encode(result), do: raise(inspect(result))
  def nodes, do: {:error, "${SECRET}"}
  def version, do: raise("${SECRET}")
  def configs(how), do: fail(how, "${SECRET}")
  def fail("ok", value), do: {:ok, value}
  def fail("error", value), do: {:error, %Leaky{password: value}}
  def fail("text", value), do: {:error, inspect(value)}
  def fail("raise", value), do: raise(inspect(value))
  def fail("match", value), do: :nothing = Process.get(:nothing, value)
  def fail("clause", value), do: String.upcase({value})
  def fail("key", value), do: Map.fetch!(%{value => 1}, :other)
  def fail("exit", value), do: exit({:shutdown, value})
  def fail("throw", value), do: throw(value)
  def fail("tuple", value), do: {:what, value, 1}
  def fail("pid", value), do: {:ok, %{value: value, pid: self()}}
end
import TestService.Supporter, only: [fun: 4]
args = [{"how", :string}, {"secret", :string}]
TestService.Supporter.extra(
  for {name, more} <- [
    plain: [],
    before: [before_execute: {Leaky, :hook}],
    after: [after_execute: {Leaky, :hook}],
    allowed: [permission_callback: {Leaky, :allowed?, []}],
    nodes: [nodes: {Leaky, :nodes, []}]
  ], how <- ~w(${HOWS.join(" ")}), do: fun("#{name}_#{how}", :plain, args, [mfa: {Leaky, :error, []}] ++ more))
TestService.Supporter.set_version("leaky")`;

const services = ["error", "text", "raise", "match", "exit", "throw", "tuple"]
  .map((how) => `  - {service: "leaky_${how}", nodes: ["svc@127.0.0.1"], module: Leaky, function: configs, args: ["${how}"]}\n`)
  .join("") + `  - {service: "leaky_version", nodes: ["svc@127.0.0.1"], module: Leaky, function: configs, args: ["text"],\n` +
  `     version_module: Leaky, version_function: version}\n`;
const remote = (what, name) => `${what}module: Leaky, ${what}function: ${name}, ${what}nodes: ["svc@127.0.0.1"]`;
const sockets = `  - path: /leaky
    auth: [{type: remote, ${remote("", "connect")}}]
    channels: [{topic: "api:*", event: api}]
  - path: /joins
    user_id_param: user_id
    channels: [{topic: "room:*", event: api, ${remote("join_", "join")}}]
  - path: /origin
    user_id_param: user_id
    check_origin: remote
    ${remote("origin_", "origin?").replaceAll(", ", "\n    ")}
    channels: [{topic: "api:*", event: api}]
`;

describe("a secret that clients and services send", () => {
  let run, svc, gateway, conn, admin;

  before(async () => {
    run = await Run.start();
    svc = await run.beam("svc");
    await svc.run(CODE);
    admin = await freePort();
    gateway = await run.gateway(`${config()}admin: {port: ${admin}}\n`.replace("services:\n", `services:\n${services}`).replace("sockets:\n", `sockets:\n${sockets}`));
    conn = await (await Conn.open(gateway)).join();
  });
  after(() => run?.stop());

  // What is done must be told, in a line that matches, without the secret.
  async function leaves(line, fn) {
    const from = gateway.lines.length;
    await fn();
    await gateway.waitLine(line, 10000, from);
  }
  const refused = (query, options) => assert.rejects(Conn.open(gateway, query, options), /refused: (403|503)/);

  it("is not in the lines about connecting", async () => {
    for (const how of ["error", "text", "raise", "throw", "tuple"])
      await leaves(/authentication failed/, () => refused(`vsn=2.0.0&how=${how}&token=${SECRET}`, { path: "/leaky/websocket" }));
    await leaves(/vsn is neither/, () => refused(`vsn=9&token=${SECRET}`));
  });

  it("is not in the lines about joining", async () => {
    const c = await Conn.open(gateway, "user_id=u1&vsn=2.0.0", { path: "/joins/websocket" });
    for (const how of ["text", "error", "raise", "tuple"])
      await leaves(how === "text" ? /./ : /join function/, async () => {
        c.send(["1", "1", "room:1", "phx_join", { how, token: SECRET }]);
        await c.recvJson(5000, how);
        if (how === "text") await refused("vsn=9");
      });
    await leaves(/malformed message/, () => c.send(`["1","1","room:1","phx_join",{"token":"${SECRET}"`));
  });

  it("is not in the lines about requests", async () => {
    for (const type of ["plain", "before", "after", "allowed", "nodes"])
      for (const how of HOWS) await conn.call(`${type}_${how}`, { how, secret: SECRET });
    // What is thrown is a result (E-183).
    for (const how of HOWS.filter((h) => h !== "throw")) await gateway.waitLine(new RegExp(`request_type="plain_${how}"`));
  });

  it("is not in the lines about functions that cannot be fetched", async () => {
    for (const how of ["error", "text", "raise", "match", "exit", "throw", "tuple", "version"])
      await gateway.waitLine(new RegExp(`functions not pulled.*service="leaky_${how}"`));
  });

  it("is in no finding, and nowhere else on the admin port", async () => {
    const page = async (name) => (await httpGet(admin, name)).body;
    await eventually(async () => /leaky_/.test(await page("/findings.json")), "the findings about pulls");
    for (const name of ["/findings.json", "/failures.json", "/failed.json", "/nodes.json", "/ready", "/metrics"])
      assert.doesNotMatch(await page(name), new RegExp(SECRET), name);
  });

  it("is in no other line either", () => assert.deepEqual(gateway.lines.filter((l) => l.includes(SECRET)), []));
});
