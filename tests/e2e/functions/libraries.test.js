// The real ToonEx and ClusterHelper, from the folder of compiled packages that LIBRARIES names (P-3500, E-3551).
// @needs the real libraries
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const { isDeepStrictEqual, promisify } = require("node:util");
const { after, before, describe, it } = require("node:test");
const { Conn } = require("../client");
const { BINARY, Run, config, eventually } = require("../harness");
const { compileOld } = require("../support/old_gateway");
const { values } = require("../support/toon_values");

const skip = !process.env.LIBRARIES && "needs the real libraries: make phoenix";
const SOCKET =
  '  - {path: /toon, serializer: toon, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}\n';
const SOURCE = `defmodule Lib do
  def same(v), do: {:ok, v}
  def where(_key), do: {:ok, node()}
  def value(code), do: {:ok, elem(Code.eval_string(code), 0)}
  def fun(name, args, more), do: struct!(TestPusher.fun("lib", "#{name}", name, args), [mfa: {Lib, name, []}] ++ more)
  def configs, do: {:ok, [fun(:same, [{"v", [type: :any, allow_nil?: true]}], []),
    fun(:value, [{"code", :string}], nodes: [:"svc@127.0.0.1"]),
    fun(:where, [{"key", :string}], nodes: {ClusterHelper, :get_nodes, [:data]}, choose_node_mode: {:hash, "key"})]}
end
Application.put_env(:cluster_helper, :roles, [:data])
{:ok, _} = Application.ensure_all_started(:cluster_helper)
ClusterHelper.list_scopes()`;
const STRUCTS = `defmodule Both do
  @derive [JSON.Encoder, {ToonEx.Encoder, only: [:name]}]
  defstruct name: "ann", hash: "secret"
end
defmodule OnlyToon do
  @derive {ToonEx.Encoder, only: [:name]}
  defstruct name: "ann", hash: "secret"
end
defmodule OnlyJson do
  @derive JSON.Encoder
  defstruct [:all]
end
defmodule Text do
  defstruct []
  defimpl ToonEx.Encoder, do: def(encode(_, _), do: ["a", ?b])
end`;
let run, svc, other, gateway;

// The gateway asks that node for the FunConfigs and for the list of nodes.
async function startGateway(name, { node }) {
  const service = `  - {service: lib, nodes: [${node}], module: Lib, function: configs}\n`;
  const started = await run.gateway(config().replace("\nservices:\n", `${SOCKET}$&${service}`), { name });
  await started.waitLine(/functions pulled.*service="lib"/);
  return started;
}

// Evaluates Elixir with `all` bound to the list, and returns its result by way of JSON.
async function inElixir(all, code) {
  const file = `${run.dir}/exchange.json`;
  fs.writeFileSync(file, JSON.stringify(all));
  await svc.run(`all = JSON.decode!(File.read!("${file}")); File.write!("${file}", JSON.encode!(${code}))`);
  return JSON.parse(fs.readFileSync(file, "utf8"));
}

// Returns the text of the answer to each frame.
async function answersTo(frames) {
  const conn = await Conn.open(gateway, "user_id=ann&vsn=2.0.0", { path: "/toon/websocket" });
  conn.send(await inElixir(["1", "1", "api:lobby", "phx_join", {}], "ToonEx.encode!(all)"));
  await conn.recv();
  const texts = [];
  for (const frame of frames) {
    conn.send(frame);
    texts.push(await conn.recv());
    assert.match(texts.at(-1), /^\[5\]/, `${texts.at(-1)} for\n${frame}`);
    await conn.recv();
  }
  await conn.close();
  return texts;
}

const SAME = { service: "lib", request_type: "same", request_id: "r" };
const frame = (v) => ["1", "2", "api:lobby", "api", { ...SAME, args: { v } }];

describe("the real libraries", { skip }, () => {
  before(async () => {
    run = await Run.start({ borrows: true, optimises: true });
    run.env.ERL_LIBS = process.env.LIBRARIES;
    [svc, other] = await Promise.all([run.beam("svc"), run.beam("other")]);
    for (const node of [svc, other]) {
      await node.run(`Code.prepend_path("${process.env.LIBRARIES}/cluster_helper/ebin")`); // before the stand-in
      await node.run(SOURCE);
    }
    await other.run(`Node.connect(:"${svc.node}")`);
    await svc.run(STRUCTS);
    gateway = await startGateway("beamgate", svc);
  });
  after(() => run?.stop());

  it("ToonEx and the reference of TOON 4 read every answer", async () => {
    const toon = await import("@toon-format/toon");
    // ToonEx misreads some keys that need quotes, however they are written.
    const next = values(Number(process.env.SEED || 1), (text) => `0-${text.replace(/[^\w é😀.+#|/-]/gu, "")}é`);
    const sent = Array.from({ length: Number(process.env.ROUNDS || 1000) }, next);
    for (const key of ["10:30", "#tag", "https://a.test/b", "a,b"]) sent.push([{ [key]: [{ a: 1 }, { a: 2 }] }]);
    const texts = await answersTo(sent.map((v) => toon.encode(frame(v))));
    const decode = "for(t <- all, do: with({:ok, v} <- ToonEx.decode(t), do: v, else: (_ -> [])))";
    const areRead = async (all) =>
      (await inElixir(all, decode)).map((read, i) => isDeepStrictEqual(read[4]?.result, sent[i]));
    // ToonEx 1.6 misreads a few nested lists also as the reference writes them. Those say nothing about the gateway.
    const [ours, references] = [await areRead(texts), await areRead(texts.map((t) => toon.encode(toon.decode(t))))];
    assert.ok(ours.filter((isRead) => !isRead).length <= sent.length / 200, "ToonEx reads nearly all");
    const wrong = texts.filter((_, i) => !ours[i] && references[i]);
    assert.equal(wrong.length, 0, `${wrong.length} such as\n${wrong.sort((a, b) => a.length - b.length)[0]}`);
    assert.deepEqual(texts.map((text) => toon.decode(text)[4].result), sent);
  });

  it("the gateway reads ToonEx's requests", async () => {
    const toon = await import("@toon-format/toon");
    const sent = [[], {}, "a: \"b\"\n", "#1", 1.5, null, [1, "2"], [[1], []], [{ a: 1 }, { a: 2 }], { a: { b: [] } },
      [{ tags: ["a"], user: { id: 1 } }], [{ comments: [], id: 1 }], [{ author: { id: 1 }, id: 1 }],
      [{ comments: [{ id: 1 }], id: 1 }], [{ color: "#fff", id: 1 }]];
    const texts = await answersTo(await inElixir(sent.map(frame), "Enum.map(all, &ToonEx.encode!/1)"));
    assert.deepEqual(texts.map((text) => toon.decode(text)[4].result), sent);
  });

  for (const [code, expected] of [
    ["Duration.new!(day: 1)", "P1D"],
    ["%Both{}", { name: "ann" }],
    ["%OnlyToon{name: [%Text{}, 1.5, ~D[2024-01-02]]}", { name: ["ab", 1.5, "2024-01-02"] }],
    ["%Both{name: %OnlyJson{all: [%Both{}]}}", { name: { all: [{ name: "ann" }] } }],
  ]) {
    it(`a node whose json_library is ToonEx encodes ${code} (E-2312)`, async () => {
      await svc.run("Application.put_env(:phoenix, :json_library, ToonEx)");
      const conn = await (await Conn.open(gateway)).join();
      assert.deepEqual((await conn.call("value", { code }, { service: "lib" })).push.result, expected);
      await conn.close();
    });
  }

  it("a key keeps its node, whichever node ClusterHelper is asked on", async () => {
    const lists = () => Promise.all([svc, other].map((node) => node.run("ClusterHelper.get_nodes(:data)")));
    await eventually(async () => (await lists()).every((list) => list.includes(",")), "the nodes know each other");
    assert.notEqual(...(await lists()));
    const homes = [];
    for (const each of [gateway, await startGateway("second", other)]) {
      const conn = await (await Conn.open(each)).join();
      for (const key of "abcdefgh") homes.push((await conn.call("where", { key }, { service: "lib" })).push.result);
      await conn.close();
    }
    assert.deepEqual(new Set(homes), new Set([svc.node, other.node]));
    assert.deepEqual(homes.slice(8), homes.slice(0, 8));
  });

  it("the import knows ToonEx as the JSON library and as a serializer", async () => {
    await compileOld(run, other);
    await other.run(`Code.prepend_path("${run.dir}/old"); Old.start(gen_api: [service_configs: []])
      Application.put_env(:phoenix, :json_library, ToonEx)
      own = [websocket: [serializer: [{ToonEx.Phoenix.Serializer, "~> 2.0.0"}]]]
      Application.put_env(:old, :sockets, [{"/a", Old.AdminSocket, []}, {"/b", Old.AdminSocket, own}])`);
    const args = ["--import", other.node, "--auth", "param:user_id", "--cookie-file", run.cookieFile];
    const { stdout } = await promisify(execFile)(BINARY, args, { env: run.env });
    assert.equal(stdout.match(/serializer: toon/g)?.length, 2);
  });
});
