// `beamgate --import` carries over or names what a move would change (N-3510, N-3511). moving_guide.test.js and
// libraries.test.js have the real libraries.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { promisify } = require("node:util");
const { after, before, it } = require("node:test");
const { BINARY, Run } = require("../harness");
const { compileOld, compileStripped } = require("../support/old_gateway");

const SOURCE = `defmodule Shop do
  def config(type, version), do: %PhoenixGenApi.Structs.FunConfig{service: "shop", request_type: type, version: version,
    nodes: {Old.Code, :nodes, []}, choose_node_mode: {:hash, "id"}, mfa: {Old.Code, :where, []}}
  def configs, do: {:ok, [config("get", "1.0.0"), config("read", nil)]}
end
defmodule Shop.Admin, do: def(off, do: PhoenixGenApi.ConfigDb.disable("shop", "get", nil))
defmodule Shop.Rooms do
  def enter(id), do: PhoenixGenApi.Relay.join_group(id, "ann", self())
  def say(request), do: PhoenixGenApi.Relay.handle_relay(request)
end
defmodule Shop.Chat do
  use Phoenix.Channel
  use PhoenixGenApi, event: "chat"
  def join("chat:" <> id, _payload, socket), do: Shop.Rooms.enter(id) && {:ok, socket}
end
defmodule Shop.Socket do
  def __channel__("chat:" <> _), do: {Shop.Chat, []}
  def __channel__(_), do: nil
  def id(_socket), do: nil
end
defmodule Shop.Toon do
  def encode_to_iodata!([nil, nil, topic, event, %{}]),
    do: "[5]:\\n  - null\\n  - null\\n  - #{topic}\\n  - #{event}\\n  -"
  def encode!(m), do: {:socket_push, :text, encode_to_iodata!([m.join_ref, m.ref, m.topic, m.event, m.payload])}
end
defmodule Shop.Binary, do: def(encode!(message), do: {:socket_push, :binary, :erlang.term_to_binary(message)})`;
let run, old, file, notes;

function importOld() {
  const args = ["--import", old.node, "--auth", "param:user_id", "--cookie-file", run.cookieFile];
  return promisify(execFile)(BINARY, args, { env: run.env });
}

before(async () => {
  run = await Run.start({ optimises: true });
  old = await run.beam("old");
  await compileOld(run, old);
  await old.run(`Code.prepend_path("${run.dir}/old")`);
  await compileStripped(run, old, SOURCE, "shop.ex");
  await old.run(`service = %{service: "shop", nodes: [node()], module: Shop, function: :configs, args: []}
    Old.start(gen_api: [service_configs: [service]])
    for version <- ["1.0.0", "2.0.0"], do: PhoenixGenApi.ConfigDb.add(Shop.config("get", version))
    Application.put_env(:phoenix, :json_library, Shop.Toon)
    own = &[websocket: [serializer: [{&1, "~> 2.0.0"}]]]
    Application.put_env(:old, :sockets, [{"/library", Shop.Socket, longpoll: true},
      {"/own", Old.AdminSocket, own.(Shop.Toon)}, {"/binary", Old.AdminSocket, own.(Shop.Binary)}])`);
  ({ stdout: file, stderr: notes } = await importOld());
});
after(() => run?.stop());

const socket = (path) => new RegExp(`- path: ${path}\n( {4}.*\n)*`).exec(file)[0];

it("writes TOON for a JSON library or a serializer that speaks it, and shuts a socket with another format", () => {
  for (const path of ["/library", "/own"]) {
    assert.match(socket(path), /serializer: toon/);
    assert.doesNotMatch(socket(path), /remove_this_line/);
  }
  assert.match(notes, /"\/library" speaks TOON, with which beamgate has no long polling/);
  assert.match(socket("/binary"), /remove_this_line/);
  assert.match(notes, /"\/binary" speaks neither.* come from "Shop.Binary".*keeps any serializer/);
});

it("names the modules that call the library's state, also those that are not loaded", () => {
  assert.deepEqual(notes.match(/(?<=^- ")\S+(?=" calls )/gm), ["Old", "Shop.Admin", "Shop.Rooms"]);
  assert.match(notes, /"Shop.Admin" calls "PhoenixGenApi.ConfigDb.disable".*rpc/);
});

it("proposes `relay` for a channel that joins a group, and gives clients no new way to send", () => {
  assert.match(socket("/library"), /# relay: \{group: "\{topic_rest\}"\}/);
  assert.doesNotMatch(socket("/own"), /relay/);
  assert.match(file, /# To let them send, add relay_msg, and set `service`.*\n *client_functions: \[leave_group\]/);
  assert.match(notes, /relay_msg to relay_groups.client_functions.*relay_groups.service/);
});

it("lists above `code_nodes` the code for which the old application must stay", () => {
  const [comment] = /(^ *#.*\n)+(?= *code_nodes:)/m.exec(file);
  assert.match(comment, /The old application must run for this code/);
  assert.match(comment, /# - the join\/3 of "Shop.Chat"/);
  assert.match(comment, /# - "Old.Code.nodes"/);
});

it("shuts the file for a function that the library has refused, and names a version that would be lost", () => {
  assert.match(notes, /"read" of the service "shop" is not served by the old gateway.*refused until you remove/);
  assert.equal(notes.match(/Unless clients may call such a function/g).length, 1);
  assert.match(notes, /Only the gateway has version "2.0.0" of "get"/);
});

it("keeps the library's order of nodes until the switch", () => {
  assert.match(file, /sort_nodes: false/);
  assert.match(notes, /After the switch, set requests.sort_nodes to true, on all gateways together/);
});

it("sets `client_functions` for a FunConfig of handle_relay, whose calls would fail without it (R-076)", async () => {
  await old.run("File.rm!(:code.which(Shop.Rooms))");
  assert.doesNotMatch((await importOld()).stdout, /client_functions/);
  await old.run(`relay = %{Shop.config("say", "1.0.0") | nodes: :local, mfa: {PhoenixGenApi.Relay, :handle_relay, []}}
    PhoenixGenApi.ConfigDb.add(relay)`);
  assert.match((await importOld()).stdout, /handle_relay.*\n *client_functions: \[leave_group\]/);
});
