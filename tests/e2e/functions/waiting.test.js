// What waits in the gateway: the chunks of a stream for their JSON (E-154), and calls in order for those of a
// channel that has ended (E-9500).
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { ROOT, Run } = require("../harness");
const { Conn } = require("../client");

const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api, in_order: true}]}]
services: [{service: table, nodes: [svc@127.0.0.1], module: Table, function: configs}]
`;
const CHUNKS = 2000;
const SERVICE = `defmodule Table do
  import Shop.Service
  import PhoenixGenApi.Structs.StreamHelper

  def products(info) do
    for i <- 1..${CHUNKS}, do: send_result(stream(info), %Shop.Product{name: i})
    send_complete(stream(info))
  end

  def note(name) do
    if name == "held", do: soon(fn -> get(:released) != [] end, 10_000)
    add(:order, name)
    get(:order)
  end

  def configs do
    {:ok, [config("products", :products, response_type: :stream, request_info: true),
           config("note", :note, arg_types: %{"name" => :string}, arg_orders: ["name"], timeout: 120_000)]}
  end
end
Shop.Service.start()`;

let run, svc, gateway;

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  for (const file of ["standins.exs", "lib/service.ex"])
    await svc.run(`Code.require_file("${ROOT}/tests/gen_api/${file}"); :ok`);
  await svc.run(SERVICE);
  gateway = await run.gateway(SETTINGS);
});
after(() => run?.stop());

const request = (request_type, request_id, args) => ({ service: "table", request_type, request_id, args });

async function nextFrame(conn, fits) {
  for (;;) {
    const frame = await conn.recvJson(60000, "a frame");
    if (fits(frame)) return frame;
  }
}

it("the structs of chunks that wait are encoded in a few calls, and arrive in order", async () => {
  const conn = await (await Conn.open(gateway)).join("api:a");
  const before = await gateway.metric("calls_total");
  conn.send(["1", "2", "api:a", "api", request("products", "r")]);
  const names = [];
  await nextFrame(conn, ([, , , event, chunk]) => {
    if (chunk.result?.name) names.push(chunk.result.name);
    return event === "api" && !chunk.has_more;
  });
  assert.deepEqual(
    names,
    Array.from({ length: CHUNKS }, (_, i) => i + 1),
  );
  const calls = (await gateway.metric("calls_total")) - before;
  assert.ok(calls < CHUNKS / 20, `${calls} calls`);
});

describe("a channel that is joined again waits for the calls of its predecessors", () => {
  for (const how of ["a leave", "a second join"])
    it(`after ${how}, and no other channel does`, async () => {
      await svc.run("Shop.Service.reset()");
      const conn = await Conn.open(gateway);
      const note = (ref, topic, name) => conn.send([ref, name, topic, "api", request("note", name, { name })]);
      const answer = async (name) => (await nextFrame(conn, (frame) => frame[4].request_id === name))[4].result;
      const generations = [["held", "first"], [], ["second", "third"], ["last"]];
      for (const [i, names] of generations.entries()) {
        if (i > 0 && how === "a leave") conn.send([`${i - 1}`, "leave", "api:a", "phx_leave", {}]);
        conn.send([`${i}`, "join", "api:a", "phx_join", {}]);
        for (const name of names) note(`${i}`, "api:a", name);
      }
      conn.send(["b", "join", "api:b", "phx_join", {}]);
      note("b", "api:b", "other topic");
      assert.deepEqual(await answer("other topic"), ["other topic"]);
      const stranger = await (await Conn.open(gateway)).join("api:a");
      stranger.send(["1", "2", "api:a", "api", request("note", "r", { name: "other socket" })]);
      await nextFrame(stranger, (frame) => frame[4].request_id === "r");

      await svc.run("Shop.Service.add(:released, 1)");
      assert.deepEqual(await answer("last"), ["other topic", "other socket", ...generations.flat()]);
      note("3", "api:a", "afterwards");
      assert.equal((await answer("afterwards")).at(-1), "afterwards");
    });
});
