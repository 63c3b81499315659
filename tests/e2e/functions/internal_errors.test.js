// Each 500 of an exposed function is one exception event on its node, with its reason (F-1624).
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { Conn } = require("../client");
const { Run, eventually, sleep } = require("../harness");
const desk = require("../support/helpdesk");
const { post } = require("../support/http_client");

const PASSWORD = "hunter2";
// Keeps the exception events as the manual's handler for trackers sees them.
const TRACKER = `defmodule Tracker do
  def start do
    {:ok, _} = Agent.start(fn -> [] end, name: Tracker)
    events = for part <- [:call, :result, :stream], do: [:beamgate, part, :exception]
    :ok = :telemetry.attach_many(Tracker, events, &Tracker.event/4, nil)
  end

  def event([_, part, _], _, %{mfa: {Failing, _, _}, user_id: "ada", params: %{}, traceparent: _} = e, _) do
    text = "#{part} #{e.call} #{Exception.format_banner(e.kind, e.reason, e.stacktrace)}"
    Agent.update(Tracker, &[{e.request_id, text} | &1])
  end

  def of(id), do: for({^id, text} <- Agent.get(Tracker, &Enum.reverse/1), do: text)
end
Tracker.start()`;

// The function, the event's part, and its reason.
const FAILURES = [
  ["raises", "call", /RuntimeError\) the reason/],
  ["exits", "call", /exit\) :the_reason/],
  ["text", "result", /an error: \{:error, "the reason"\}/],
  ["atom", "result", /an error: \{:error, :the_reason\}/],
  ["internal", "result", /an error: \{:error, :internal\}/],
  ["triple", "result", /an error: \{:error, :the_reason, 1\}/],
  ["multi", "result", /step :step has failed with "the reason"$/],
  ["thrown", "result", /an error: \{:error, "the reason"\}/],
  ["tuple", "result", /neither ok nor error: \{_, _\}/],
  ["struct", "result", /Failing.Opaque/],
  ["pid", "result", /cannot be sent.*pid/],
  ["linked", "result", /RuntimeError\) the reason/],
  ["killed", "result", /exit\) killed/],
  ["token", "result", /an error: \{:error, "no such \*+"\}/],
  ["linked_token", "result", /exit\) \{:unknown, "\*+"\}/],
  ["before", "result", /RuntimeError\) the reason/],
  ["callback", "result", /RuntimeError\) the reason/],
  ["encoder", "result", /RuntimeError\) the reason/],
  ["encoder_exits", "result", /exit\) :the_reason/],
  ["after_crashes", "result", /RuntimeError\) the reason/],
  ["after_refuses", "result", /after_execute.*\{:error, :the_reason\}/],
  ["both_crash", "call", /the first reason/],
  ["hook_after_404", "result", /RuntimeError\) the reason/],
];
const STREAMS = [
  ["raise", "stream", /RuntimeError\) the reason/],
  ["link", "stream", /RuntimeError\) the reason/],
  ["early_link", "result", /RuntimeError\) the reason/],
  ["throw", "call", /throw\) :the_reason/],
  ["pid", "result", /cannot be sent.*pid/],
];
const AUTHORIZATION = { authorization: `Bearer ada.${desk.SECRET}` };
let run, node;

const events = async (id) => JSON.parse(await node.run(`Tracker.of("${id}")`));

before(async () => {
  run = await Run.start();
  node = await desk.startDesk(run, "desk");
  await desk.compile(run, node, "failing.exs");
  await node.run(TRACKER, 60000);
});
after(() => run?.stop());

for (const way of ["batch", "spawn"])
  describe(`with call_way: ${way}`, () => {
    let gateway;
    const call = (name, id = name) =>
      post(gateway, `/api/failing/${name}`, { password: PASSWORD }, { ...AUTHORIZATION, "x-request-id": way + id });

    // Returns the last response to a request by a channel.
    async function push(request_type, args, id) {
      const options = { path: "/token_socket/websocket", headers: AUTHORIZATION };
      const conn = await (await Conn.open(gateway, "vsn=2.0.0", options)).join();
      conn.send(["1", "2", "api:lobby", "api", { service: "failing", request_type, request_id: way + id, args }]);
      let response;
      do response = (await conn.recvJson())[4];
      while (response.success !== false);
      conn.terminate();
      return response;
    }

    // Returns the answer once an event has come. A gateway sends 20 reports a second, so these calls come in groups.
    let count = 0;
    async function reported(id, send) {
      if (++count % 18 === 0) await sleep(1000);
      const answer = await send();
      await eventually(async () => (await events(way + id)).length > 0, `${id} has an event`);
      return answer;
    }

    before(async () => {
      const file = desk.settingsFor(node, "Failing").replace("listen_address:", `call_way: ${way}, $&`);
      gateway = await run.gateway(file, { name: way });
      await eventually(async () => (await call("not_found")).json.message === "not_found", "the service is there");
    });
    after(() => gateway?.stop());

    it("reports each 500 once, with a reason that neither the client nor the gateway's log gets", async () => {
      const made = [];
      for (const [name, part, reason] of FAILURES) {
        const { status, json } = await reported(name, () => call(name));
        assert.equal(status, 500, name);
        made.push([name, `${part} failing/${name} `, reason, json]);
      }
      for (const [how, part, reason] of STREAMS) {
        const id = `stream_${how}`;
        made.push([id, `${part} failing/stream `, reason, await reported(id, () => push("stream", { how }, id))]);
      }
      const later = await reported("later", () => push("later", { password: PASSWORD }, "later"));
      made.push(["later", "result failing/later ", /the reason/, later]);

      for (const [id, start, reason, answer] of made) {
        const all = await events(way + id);
        assert.ok(all.length === 1 && all[0].startsWith(start) && reason.test(all[0]), `${id}: ${all.join("\n")}`);
        assert.doesNotMatch(all[0], new RegExp(`${PASSWORD}|${desk.SECRET}`));
        assert.equal(answer.code, "internal", id);
        assert.doesNotMatch(JSON.stringify(answer), /the.reason|hunter2/, id);
      }
      assert.doesNotMatch(gateway.log(10000), new RegExp(`the reason|${PASSWORD}|${desk.SECRET}`));
    });

    it("reports no other answer, and no stream that a deploy stops", async () => {
      const names = ["not_found", "thrown_value", "unavailable"];
      assert.deepEqual(await Promise.all(names.map(async (name) => (await call(name)).status)), [404, 200, 503]);
      await push("stream", { how: "stop" }, "stop");
      await reported("last", () => call("text", "last"));
      for (const id of [...names, "stop"]) assert.deepEqual(await events(way + id), [], id);
    });
  });

it("leaves the values of the caller's session in an error that the function declares", async () => {
  const gateway = await run.gateway(desk.settingsFor(node, "Failing"), { name: "declared" });
  const owner = "own.ada.lovelace@example.com";
  const call = () => post(gateway, "/api/failing/taken", {}, { authorization: `Bearer ${owner}` });
  await eventually(async () => (await call()).status === 409, "the service is there");
  const { message, details } = (await call()).json;
  assert.deepEqual([message, details], [`${owner} is a member`, { owner }]);
  await gateway.stop();
});

it("logs a call that has outlasted its timeout as such", async () => {
  await node.run("Logger.configure(level: :info); Beamgate.Logger.install()");
  const gateway = await run.gateway(desk.settingsFor(node, "Failing"));
  const call = (name) => post(gateway, `/api/failing/${name}`, { password: "" }, AUTHORIZATION);
  await eventually(async () => (await call("slow")).status === 504, "the call times out");
  await node.waitLine(/CALL failing\/slow ok in \d+ms, after its timeout/);
  await call("not_found");
  await node.waitLine(/CALL failing\/not_found not_found in \S+$/);
});
