// A node that writes the dates and decimals of a plain result gives the gateway's own answer, byte for byte (F-7603).
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Run, eventually } = require("../harness");
const desk = require("../support/helpdesk");
const { post } = require("../support/http_client");

const SEED = Number(process.env.SEED ?? 1);
const COUNT = 300;
// Lists and maps lie on both sides of the search's depth, 5, and of a record's size, 32.
const DRAWN = `defmodule Drawn do
  def scalar do
    micro = {Enum.random([0, 7, 999_999]), Enum.random(0..6)}
    moment = %{~U[2026-03-01 10:00:00Z] | year: Enum.random([-1, 0, 999, 2026, 9999]), microsecond: micro}
    zoned = %{moment | time_zone: "Europe/Berlin", zone_abbr: "CET", utc_offset: 3600}
    decimal = %{__struct__: Decimal, sign: Enum.random([1, -1]), coef: Enum.random([0, 5, 12345, 10 ** 40, :NaN]),
                exp: Enum.random(-8..2)}
    Enum.random([moment, moment, zoned, DateTime.to_naive(moment), DateTime.to_date(moment), DateTime.to_time(moment),
                 decimal, decimal, MapSet.new([moment]), nil, 1, "a", [], %{}])
  end

  def value(0), do: if(:rand.uniform(300) == 1, do: Enum.random([{1}, [scalar() | 1], self()]), else: scalar())

  def value(depth) do
    case :rand.uniform(5) do
      1 -> Map.new(1..Enum.random([32, 33]), &{"k#{&1}", value(0)})
      2 -> %{~D[2026-03-01] => value(depth - 1)}
      3 -> %{id: value(0), inner: value(depth - 1)}
      _ -> for _ <- 0..:rand.uniform(2), do: value(depth - 1)
    end
  end

  # This supporter gives an exposed function a hook or an encoder that its wrapper knows nothing of.
  def get_config do
    {:ok, all} = Helpdesk.get_config()
    stored = %{Enum.find(all, &(&1.request_type == "stored")) | service: "added"}
    {:ok, [%{stored | request_type: "hook", after_execute: {Drawn, :after_call}},
           Map.merge(stored, %{request_type: "encoder", result_encoder: {Drawn, :years, []}})]}
  end

  def after_call(_request, _config, response), do: %{response | result: years(response.result)}
  def years(items), do: Enum.map(items, & &1.on.year)
end
:rand.seed(:exsss, ${SEED})
for n <- 1..${COUNT}, value = [Drawn.value(:rand.uniform(7))],
  do: :ets.insert(Helpdesk, {n, Enum.random([value, {:ok, value}, %{a: value}, {:error, :not_found, value}])})
:ets.insert(Helpdesk, {0, [%{on: ~D[2026-03-01]}]})`;

let run, node, gateway;

const ask = (name, key) => desk.call(gateway, "ada", name, { key }, { "x-request-id": "r" });

before(async () => {
  run = await Run.start();
  node = await desk.startDesk(run, "desk");
  await node.run(DRAWN, 60000);
  const added = `services: [{service: added, nodes: [${node.node}], module: Drawn, function: get_config}, `;
  gateway = await run.gateway(`${desk.settings(node).replace("services: [", added)}workers: 2\n`);
  await eventually(async () => (await ask("stored", 0)).status === 200, "the service is there");
});
after(() => run?.stop());

it(`gives drawn results the same answer as the gateway writes (seed ${SEED})`, async () => {
  const statuses = new Set();
  for (let key = 1; key <= COUNT; key++) {
    const [byNode, byGateway] = await Promise.all([ask("stored", key), ask("stored_with_hook", key)]);
    assert.deepEqual([byNode.status, byNode.text], [byGateway.status, byGateway.text], `value ${key}`);
    statuses.add(byNode.status);
  }
  assert.deepEqual([...statuses].sort(), [200, 404, 500]);
  const differs = (name) => `Enum.count(1..${COUNT}, fn key ->
    {:ok, all} = Process.get(:all) || tap(Helpdesk.get_config(), &Process.put(:all, &1))
    {module, wrapper, _} = Enum.find(all, &(&1.request_type == "${name}")).mfa
    apply(module, wrapper, [key, %{user_id: "ada"}]) != :ets.lookup_element(Helpdesk, key, 2) end)`;
  assert.ok(Number(await node.run(differs("stored"))) > COUNT / 4);
  assert.equal(await node.run(differs("stored_with_hook")), "0");
});

it("leaves the structs to a hook, an encoder and a caller by rpc", async () => {
  const authorization = `Bearer ada.${desk.SECRET}`;
  for (const name of ["hook", "encoder"]) {
    const answer = () => post(gateway, `/api/added/${name}`, { key: 0 }, { authorization });
    await eventually(async () => (await answer()).status !== 404, "the function is there");
    assert.deepEqual((await answer()).json, [2026]);
  }
  const request = `%{__struct__: PhoenixGenApi.Structs.Request, request_id: "r", user_id: "ada", service: "helpdesk",
    request_type: "stored", args: %{"key" => 0}}`;
  const response = `:rpc.call(:"${gateway.node}", PhoenixGenApi.Executor, :execute!, [${request}])`;
  assert.equal(await node.run(`${response}.result`), "[%{on: ~D[2026-03-01]}]");
});
