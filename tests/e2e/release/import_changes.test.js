// `beamgate --import` carries over or names what a move would change (N-3510, N-3511). moving_guide.test.js and
// libraries.test.js have the real libraries.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { promisify } = require("node:util");
const { after, before, it } = require("node:test");
const yaml = require("js-yaml");
const { BINARY, Run } = require("../harness");
const { compileOld, compileStripped } = require("../support/old_gateway");

const GUARDS =
  "disabled check_permission permission_callback before_execute after_execute result_encoder arg_types mfa".split(" ");
const SOURCE = `defmodule Shop do
  def config(type, version), do: %PhoenixGenApi.Structs.FunConfig{service: "shop", request_type: type, version: version,
    nodes: {Old.Code, :nodes, []}, choose_node_mode: {:hash, "id"}, mfa: {Old.Code, :where, []}}
  def configs, do: {:ok, [config("get", "1.0.0"), config("read", nil)]}
end
defmodule Shop.Audit do
  def configs(service), do: {:ok, for(type <- ~w(${GUARDS.join(" ")}), version <- ["1.0.0", "2.0.0"],
    do: %{Shop.config(type, version) | service: service})}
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

// Imports while the old gateway's application has these settings.
async function importWith(application, settings) {
  await old.run(`:persistent_term.put(:usual, Application.get_all_env(:${application}))
    Application.put_all_env(${application}: ${settings})`);
  const restore = `for {key, _} <- ${settings}, do: Application.delete_env(:${application}, key)
    Application.put_all_env(${application}: :persistent_term.get(:usual))`;
  return importOld().finally(() => old.run(restore));
}

it("gives each setting to its own option (N-3512)", async () => {
  const { stdout } = await importWith("phoenix_gen_api", `[reject_config_downgrades: true, detail_error: false,
    allow_client_version: false, mfa_allowlist: [{Shop, :get}], worker_pool: [async_pool_size: 11, max_queue_size: 12],
    argument_handler: [string_max_bytes: 13, list_max_items: 14, map_max_items: 15],
    relay_limits: %{max_message_bytes: 16, max_recipients: 17},
    rate_limiter: [enabled: true, fail_open: false,
      api_limits: [%{service: "shop", request_type: "get", key: "id", max_requests: 18, window_ms: 19}]]]`);
  const written = yaml.load(stdout);
  for (const [section, options] of Object.entries({
    push: { reject_downgrades: true },
    requests: { detail_error: false, allow_client_version: false, async_limit: 11, async_queue: 12,
      string_max_bytes: 13, list_max_items: 14, map_max_items: 15 },
    relay_groups: { max_message_bytes: 16, max_recipients: 17 },
    rate_limiter: { enabled: true, fail_open: false,
      api_limits: [{ service: "shop", request_type: "get", key: "args.id", max_requests: 18, window_ms: 19 }] },
    security: { mfa_allowlist: ["Old.Code:nodes", "Shop.Chat:gateway_join", "Shop:get"] },
  }))
    assert.deepEqual(written[section], { ...written[section], ...options });
});

const originSockets = (checks) =>
  `[sockets: for({check, i} <- Enum.with_index(${checks}),
    do: {"/#{i}", Old.AdminSocket, websocket: [check_origin: check, max_frame_size: 2000]})]`;
const socketsOf = (text) => yaml.load(text).sockets.sort((a, b) => a.path.slice(1) - b.path.slice(1));

it("keeps each form of check_origin, and the limit on frames", async () => {
  const checks = '[["https://a.test/", "//b.test"], [], :conn, {Shop, :origin, [1]}]';
  const sockets = socketsOf((await importWith("old", originSockets(checks))).stdout);
  assert.deepEqual(sockets.map((s) => [s.check_origin ?? s.origins, s.origin_args, s.max_frame_bytes]), [
    [["https://a.test", "//b.test"], undefined, 2000],
    [["//shop.example"], undefined, 2000],
    ["conn", undefined, 2000],
    ["remote", [1], 2000],
  ]);
});

it("writes no argument that has a secret of any source", async () => {
  const names = ["MY_SECRET", "MY_TOKEN", "MY_KEY", "my_password", "MY_COOKIE", "DATABASE_URL", "MY_URL_PATH"];
  const values = names.map((_, i) => `value-0${i}`);
  await old.run(`System.put_env(Enum.zip(~w(${names.join(" ")}), ~w(${values.join(" ")})))
    Application.put_env(:phoenix_gen_api, :push_token, "short")
    Application.put_env(:old, :secret_key_base, "key-base")`);
  const secrets = [...values.slice(0, -1), run.cookie, "key-base"].map((text) => `"has ${text} in it"`);
  const hidden = [...secrets, '"short"', ':"key-base"'];
  const args = [...hidden, `"${values.at(-1)}"`, '"shorter"'];
  const checks = `[${args.map((arg) => `{Shop, :origin, [${arg}]}`)}]`;
  const written = socketsOf((await importWith("old", originSockets(checks))).stdout).map((s) => s.origin_args);
  assert.deepEqual(written, [...hidden.map(() => undefined), [values.at(-1)], ["shorter"]]);
});

it("names a failure without its values", async () => {
  const failure = await importWith("phoenix_gen_api", '[rate_limiter: [global_limits: "hunter2"]]').catch((e) => e);
  assert.deepEqual([failure.code, failure.stdout], [1, ""]);
  assert.match(failure.stderr, /its settings cannot be read "\w+"\n$/);
});

it("shuts the file for each guard that differs, in its own service and version", async () => {
  await old.run(`for service <- ["audit", "audit2"], config <- elem(Shop.Audit.configs(service), 1) do
    changed = Map.put(config, String.to_atom(config.request_type), {Old.Code, :allow, []})
    PhoenixGenApi.ConfigDb.add(if {service, config.version} == {"audit", "1.0.0"}, do: changed, else: config)
  end`);
  const { stderr } = await importWith("phoenix_gen_api", `[gen_api: [service_configs: for(name <- ["audit", "audit2"],
    do: %{service: name, nodes: [node()], module: Shop.Audit, function: :configs, args: [name]})]]`);
  const [shut, ...others] = stderr.match(/.*has another (?!connect).*/g);
  const expected = GUARDS.map((guard) => `"${guard}" of the service "audit" has another ${guard} on`);
  assert.deepEqual([shut.match(/"\w+" of the service.*? on\b/g), others], [expected.sort(), []]);
  assert.match(shut, /refused until you remove/);
});

it("proves nothing of a channel by a file that is not the code that runs", async () => {
  const channel = async () => socketsOf((await importWith("old", originSockets("[true]"))).stdout)[0].channels[0];
  assert.equal((await channel()).remove_this_line_when_done, undefined);
  await old.run(`defmodule Old.AdminChannel do
    def join(_topic, _payload, socket), do: {:ok, socket}
    def handle_in(_event, _payload, socket), do: {:stop, :denied, socket}
  end; :ok`);
  assert.equal((await channel()).remove_this_line_when_done, true);
});
