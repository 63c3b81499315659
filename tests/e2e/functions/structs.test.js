// Which encoder writes a struct: Nestru.Encoder for results, and the application's configured JSON library for results,
// broadcasts and presences alike. The cases run in order on one node.
"use strict";
const assert = require("node:assert/strict");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { ROOT, Run, config, eventually } = require("../harness");
const { Conn } = require("../client");

const STANDINS = path.join(ROOT, "tests", "gen_api", "standins.exs");
const STRUCTS = `
defmodule Shop.Product do
  @derive {Nestru.Encoder, only: [:name]}
  @derive Jason.Encoder
  defstruct name: "pen", cost: "secret"
end
defmodule Shop.HiddenByJason do
  @derive {Jason.Encoder, only: [:name]}
  @derive JSON.Encoder
  defstruct name: "ann", hash: "secret"
end
defmodule Shop.HiddenByJSON do
  @derive Jason.Encoder
  @derive {JSON.Encoder, only: [:name]}
  defstruct name: "ann", hash: "secret"
end
defmodule Shop.Row do
  @derive Jason.Encoder
  defstruct [:value]
end
defmodule Shop.Plain do
  defstruct password: "secret"
end
defmodule Shop.Deadline do
  defstruct [:day]
  defimpl Jason.Encoder do
    def encode(deadline, _), do: to_string(Date.day_of_year(deadline.day))
  end
end
defmodule Shop do
  def value, do: {:ok, :persistent_term.get(:value)}
end
names = ["value" | Enum.map(1..9, &"value#{&1}")]
TestService.Supporter.extra(Enum.map(names, &TestService.Supporter.fun(&1, :plain, [], mfa: {Shop, :value, []})))
TestService.Supporter.set_version("shop")
TestPubSub.start()
defmodule Shop.Presence do
  def fetch(_topic, all) do
    Map.new(all, fn {key, entry} -> {key, Map.put(entry, :user, :persistent_term.get(:value))} end)
  end
end
Agent.start(fn -> :ets.insert(:ets.new(Shop.Presence, [:named_table]), {:pool_size, 1}) end)`;
const SETTINGS = `
pubsub: {names: [MyApp.PubSub]}
presence: [{module: Shop.Presence, pubsub: MyApp.PubSub, topics: ["room:*"], fetch: true}]
`;

let run, svc, gateway, conn;

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  await svc.run(`Code.require_file("${STANDINS}"); :ok`);
  await svc.run(STRUCTS);
  const channels = 'channels:\n      - {topic: "news:*", broadcasts: true}\n      - {topic: "room:*", event: api}\n';
  gateway = await run.gateway(config().replace("channels:\n", channels) + SETTINGS);
  await gateway.waitLine(/node is a member of PubSub/);
  conn = await (await Conn.open(gateway)).join();
});
after(() => run?.stop());

const configure = (library) => svc.run(`Application.put_env(:phoenix, :json_library, ${library})`);

async function answer(expression, name = "value") {
  await svc.run(`:persistent_term.put(:value, ${expression})`);
  return (await conn.call(name)).push;
}

async function result(expression) {
  const push = await answer(expression);
  assert.equal(push.error, null, gateway.log(3));
  return push.result;
}

// Returns the line that the gateway logs about a result which it cannot send. The log takes only a few lines at a
// time about one function, so each refusal calls another.
let refusals = 0;
async function refusal(expression) {
  const push = await answer(expression, `value${++refusals}`);
  assert.equal(push.error, "Internal Server Error");
  const line = await gateway.waitLine(new RegExp(`request_id="${push.request_id}"`));
  assert.doesNotMatch(line, /secret/);
  return line;
}

// The client's own presence comes in the state or in a diff after it.
async function fetchedUser(room) {
  for (;;) {
    const payload = (await room.recvJson())[4];
    const user = (payload.joins ?? payload).u1?.user;
    if (user) return user;
  }
}

it("requests that arrive together share one compilation of the encoder (E-231)", async () => {
  await svc.run(":persistent_term.put(:value, %Shop.Row{value: 1})");
  const clients = await Promise.all([1, 2, 3, 4, 5, 6].map(async () => (await Conn.open(gateway)).join()));
  const answers = await Promise.all(clients.map((client) => client.call("value")));
  for (const { push } of answers) assert.deepEqual(push.result, { value: 1 });
  assert.deepEqual(svc.lines.filter((line) => /warning.*redefining|beamgate_json/.test(line)), []);
});

it("Nestru.Encoder decides about a result, at every depth (E-2311)", async () => {
  await configure("Jason");
  assert.deepEqual(await result("%Shop.Product{}"), { name: "pen" });
  assert.deepEqual(await result("%Shop.Row{value: [%Shop.Product{}]}"), { value: [{ name: "pen" }] });
  assert.deepEqual(await result("%Shop.Product{name: MapSet.new([%Shop.Product{}])}"), { name: [{ name: "pen" }] });
});

it("results, broadcasts and presences use the configured JSON library (E-2312)", async () => {
  const news = await (await Conn.open(gateway)).join("news:1");
  for (const library of ["Jason", "JSON"]) {
    const user = `%Shop.HiddenBy${library}{}`;
    await configure(library);
    assert.deepEqual(await result(user), { name: "ann" });
    await svc.run(`TestPubSub.broadcast("news:1", "e", %{user: ${user}})`);
    assert.deepEqual((await news.recvJson())[4], { user: { name: "ann" } });
    const room = await (await Conn.open(gateway)).join(`room:${library}`);
    assert.deepEqual(await fetchedUser(room), { name: "ann" });
  }
});

it("without a configured library, nothing is shown that one of them hides (E-2312)", async () => {
  await svc.run("Application.delete_env(:phoenix, :json_library)");
  assert.deepEqual(await result("%Shop.Row{value: 1}"), { value: 1 });
  for (const library of ["Jason", "JSON"])
    assert.match(await refusal(`%Shop.HiddenBy${library}{}`), /config :phoenix, :json_library/);
});

it("the log gives the encoder's own reason, without values (E-231)", async () => {
  await configure("Jason");
  const line = await refusal("[%Shop.Row{}, %Shop.Plain{}]");
  assert.match(line, /Jason.Encoder is not implemented for Shop.Plain/);
  assert.doesNotMatch(line, /Shop.Row/);
  assert.match(await refusal('%Shop.Row{value: {"secret"}}'), /Shop.Row: Jason.Encoder is not implemented for a tuple/);
  assert.match(await refusal('%Shop.Deadline{day: "secret"}'), /Shop.Deadline: FunctionClauseError in .*day_of_year/);
  assert.match(await refusal("%{%Shop.Plain{} => 1}"), /String.Chars is not implemented for Shop.Plain/);
});

it("a map key is written as String.Chars writes it (E-227)", async () => {
  const berlin = `%{~U[2026-03-01 10:00:00Z] | time_zone: "Europe/Berlin", zone_abbr: "CET", utc_offset: 3600}`;
  const keys = ["~D[2026-03-01]", "~T[10:00:00.120]", "~N[2026-03-01 10:00:00]", "~U[2026-03-01 10:00:00Z]", berlin];
  for (const key of [...keys, 'URI.parse("/a?b")', '["a", ?b]'])
    assert.deepEqual(await result(`%{${key} => 2}`), { [JSON.parse(await svc.run(`to_string(${key})`))]: 2 });
});

it("a node that implements Nestru.Encoder for dates decides about them (E-2311)", async () => {
  const dates = "[~D[2026-03-01], ~T[10:00:00], %Shop.Deadline{day: ~D[2026-02-01]}]";
  assert.deepEqual(await result(dates), ["2026-03-01", "10:00:00", 32]);
  await svc.run(`defimpl Nestru.Encoder, for: Date do
    def gather_fields_from_struct(date, _), do: {:ok, "#{date.year}"}
  end; :ok`);
  await svc.run(`Node.disconnect(:"${gateway.node}")`);
  await eventually(async () => (await answer("1")).success, "the node is connected again");
  assert.deepEqual(await result(dates), ["2026", "10:00:00", 32]);
});
