// The :telemetry events, Logger metadata and log lines of exposed functions (F-1620..F-1623), and the codes of their
// arguments' faults (E-2080). `make phoenix` runs this with the real :telemetry.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { Run, eventually } = require("../harness");
const desk = require("../support/helpdesk");

// Keeps each event and each line of the log under its request's id.
const RECORDER = `defmodule Recorder do
  def start do
    {:ok, _} = Agent.start(fn -> [] end, name: Recorder)
    events = [[:beamgate, :stream, :exception] | for(last <- [:start, :stop, :exception], do: [:beamgate, :call, last])]
    :ok = :telemetry.attach_many(Recorder, events, &Recorder.event/4, nil)
    :ok = :logger.add_handler(:recorder, Recorder, %{})
  end

  def event([_ | name], measurements, metadata, _),
    do: keep(:event, metadata.request_id, Map.merge(metadata, %{name: Enum.join(name, "."), measured: measurements}))

  def log(%{msg: {:string, text}, meta: %{call: _} = meta}, _), do: keep(:line, meta[:request_id], to_string(text))
  def log(_, _), do: :ok
  def of(kind, id), do: for({^kind, ^id, value} <- Agent.get(Recorder, &Enum.reverse/1), do: value)
  defp keep(kind, id, value), do: Agent.update(Recorder, &[{kind, id, value} | &1])
end
Recorder.start()`;

let run, node, gateway;

const call = (user, id, name, args) => desk.call(gateway, user, name, args, { "x-request-id": id });
const pick = (id, code) => node.run(`for e <- Recorder.of(:event, "${id}"), do: ${code}`);
const lines = async (id) => JSON.parse(await node.run(`Recorder.of(:line, "${id}")`));
const LOGIN = { name: "ada", password: "hunter2" };

// Sends all calls at once, and returns the results in their order.
async function byChannel(user, ids) {
  const headers = { authorization: `Bearer ${encodeURIComponent(user)}.${desk.SECRET}` };
  const conn = await (await Conn.open(gateway, "vsn=2.0.0", { path: "/token_socket/websocket", headers })).join();
  const request = { service: "helpdesk", request_type: "log_in", args: LOGIN };
  for (const id of ids) conn.send(["1", "2", "api:lobby", "api", { ...request, request_id: id }]);
  const results = new Map();
  while (results.size < ids.length) {
    const [, , , event, response] = await conn.recvJson();
    if (event === "api") results.set(response.request_id, response.result);
  }
  conn.terminate();
  return ids.map((id) => results.get(id));
}

before(async () => {
  run = await Run.start();
  node = await desk.startDesk(run, "desk");
  await node.run(RECORDER, 60000);
  gateway = await run.gateway(desk.settings(node));
  await eventually(async () => (await call("ada", "first", "log_in", LOGIN)).status === 200, "the service is there");
});
after(() => run?.stop());

it("emits a span with the call's metadata", async () => {
  await call("ada", "r1", "log_in", LOGIN);
  const params = '%{"name" => "ada", "password" => "hunter2", "tries" => 1}';
  const facts = `{"helpdesk/log_in", {Helpdesk, :log_in, 3}, "ada", ${params}}`;
  assert.equal(await pick("r1", "{e.call, e.mfa, e.user_id, e.params}"), `[${facts}, ${facts}]`);
  assert.equal(
    await pick("r1", "{e.name, Enum.sort(Map.keys(e.measured)), e[:status]}"),
    '[{"call.start", [:monotonic_time, :system_time], nil}, {"call.stop", [:duration, :monotonic_time], :ok}]',
  );
});

it("covers the scope and the conversion, and has an error's code as its status", async () => {
  await node.run(':persistent_term.put({:state, "banned"}, :banned)');
  await call("banned", "r2", "crash", {});
  await call("ada", "r2", "log_in", { ...LOGIN, tries: 6 });
  await call("ada", "r2", "log_in", { name: "a", password: "a" });
  assert.equal(await pick("r2", "e[:status]"), "[nil, :unauthenticated, nil, :invalid_argument, nil, :not_found]");
});

it("gives the first step of an upload no failing status, and keeps a small file's bytes out (F-1637)", async () => {
  const file = { name: "a", size: 2, type: "" };
  await call("ada", "r11", "attach", { id: 1, file });
  await call("ada", "r11", "attach", { id: 1, file: { ...file, data: "aGk=" } });
  assert.equal(await pick("r11", "e[:status]"), "[nil, :continue, nil, :ok]");
  const keys = JSON.parse(await pick("r11", 'Map.keys(e.params["file"])'));
  assert.deepEqual(keys, Array(4).fill(Object.keys(file)));
});

it("names the scope function in the gateway's log when that has refused a caller (F-220)", async () => {
  const { json } = await call("banned", "r7", "crash", {});
  assert.deepEqual([json.code, json.details], ["unauthenticated", undefined]);
  await gateway.waitLine(/user="banned".*scope: \{Helpdesk, :for_caller, :returned, nil\}/);
});

it("keeps the token out of a crash's event, also without its prefix, and in a stream (F-1622)", async () => {
  await node.run(':persistent_term.put({:state, "outage"}, :outage)');
  for (const [user, name] of [["ada", "crash"], ["outage", "crash"], ["ada", "crash_later"]])
    await call(user, "r3", name, {});
  const names = ["start", "exception", "start", "exception", "start", "stop"].map((name) => `call.${name}`);
  assert.deepEqual(JSON.parse(await pick("r3", "e.name")), [...names, "stream.exception"]);
  const forms = `["${desk.SECRET}", "ada.", "${[...Buffer.from(desk.SECRET)].join(", ")}"]`;
  const shown = `for e <- Recorder.of(:event, "r3"), e[:kind] == :error,
    do: {Exception.normalize(:error, e.reason, e.stacktrace).__struct__,
         :binary.match(:erlang.term_to_binary(e), ${forms})}`;
  assert.equal(await node.run(shown), `[${Array(3).fill("{KeyError, :nomatch}").join(", ")}]`);
  await node.waitLine(/key :tenant not found/);
  assert.doesNotMatch(node.log(1000) + gateway.log(1000), new RegExp(desk.SECRET));
});

it("shows only plain words of a crash that follows a reading of the token, in whatever spelling (F-1622)", async () => {
  await node.run(':persistent_term.put({:state, "own"}, :store_is_down)');
  await call("own", "r8", "fail", { message: "" });
  const given = 'for %{reason: {:noproc, {GenServer, :call, [_, all, _]}}} <- Recorder.of(:event, "r8"), one <- all';
  const shown = JSON.parse(await node.run(`${given}, do: to_string(one)`));
  assert.deepEqual(shown.map((text) => text.replace(/[*\s]/g, "")), ["", "", "", "", "", "thestorehasno"]);
  // A scope that has returned is done with the token.
  await node.run(':persistent_term.put({:state, "own"}, :decodes)');
  await call("own", "r9", "fail", { message: "ticket 12 has no owner" });
  assert.equal(await pick("r9", "e[:reason] && e.reason.message"), '[nil, "ticket 12 has no owner"]');
  await node.waitLine(/ticket 12 has no owner/);
  assert.doesNotMatch(node.log(1000) + gateway.log(1000), new RegExp(desk.SECRET));
});

it("keeps a token that the scope has taken out of an encoded session out of a later crash (F-1622)", async () => {
  await node.run(':persistent_term.put({:state, "own"}, :keeps)');
  await call("own", "r10", "fail", { message: "" });
  const shown = await node.run('inspect(for %{reason: _} = e <- Recorder.of(:event, "r10"), do: e)');
  assert.match(shown, /name: \\"own\\"/);
  assert.doesNotMatch(shown, new RegExp(desk.SECRET));
});

it("gives each call of a batch its own Logger metadata, without an id that could forge a line (F-1621)", async () => {
  const forged = [..." \n\x1b\u0085\u00a0\u2028\u202e\u3000"].map((separator) => `1${separator}admin`);
  forged.push("user_id=admin");
  const ids = ["é-1", ...forged, "bGFzdA=="];
  const common = { call: "helpdesk/log_in", tries: 1 };
  const expected = ids.map((id) => ({ ...common, user_id: "ada", ...(!forged.includes(id) && { request_id: id }) }));
  assert.deepEqual(await byChannel("ada", ids), expected);
  assert.deepEqual(await byChannel("bob role=admin", ["r4"]), [{ ...common, request_id: "r4" }]);
});

it("logs calls only once Beamgate.Logger is installed, with filtered parameters", async () => {
  await node.run("Logger.configure(level: :debug)");
  await call("ada", "r5", "log_in", LOGIN);
  assert.equal(await node.run("{Beamgate.Logger.install(), Beamgate.Logger.install()}"), "{:ok, :ok}");
  await call("ada", "r5", "log_in", { ...LOGIN, name: "a\nb" });
  await node.run("Logger.configure(level: :info)");
  await call("ada", "r5", "crash", {});
  assert.deepEqual((await lines("r5")).map((line) => line.replace(/ in \d+(ms|µs)$/, "")), [
    'Processing with Helpdesk.log_in/3\n  Parameters: %{"name" => "a\\nb", "password" => "[FILTERED]", "tries" => 1}',
    "CALL helpdesk/log_in ok",
    "CALL helpdesk/crash raised KeyError",
  ]);
});

it("gives the faults that only the node finds their codes", async () => {
  const issues = async (name, args) => (await call("ada", "r6", name, args)).json.issues;
  const number = (path, side, bound) => ({
    path,
    code: "number",
    message: `must be ${side} than or equal to %{number}`,
    params: { number: bound, kind: `${side}_than_or_equal_to` },
  });
  assert.deepEqual(await issues("log_in", { name: 1, tries: 6 }), [
    { path: "name", code: "cast", message: "is invalid", params: { type: "string" } },
    { path: "password", code: "required", message: "can't be blank", params: {} },
    number("tries", "less", 5),
  ]);
  assert.deepEqual(await issues("attach", { id: 1, file: { name: "a", type: "", size: -1 } }), [
    number("file.size", "greater", 0),
  ]);
});
