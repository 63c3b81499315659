// A client polls on a path that the gateway shares with an application.
"use strict";
const assert = require("node:assert/strict");
const { randomBytes } = require("node:crypto");
const { after, before, it } = require("node:test");
// Phoenix's main branch serves only its own client.
const MAIN_CLIENT = process.env.PHOENIX === "main" && `${process.env.DEPS_DIR}/phoenix/priv/static/phoenix.cjs.js`;
const { LongPoll, Socket } = require(MAIN_CLIENT || "phoenix");
const { ROOT, Run, atLast, ctl, eventually, sleep, within } = require("../harness");
const { Conn } = require("../client");
const { random } = require("../support/attack");
const { NumberedConn } = require("../support/numbered_poller");
const { OWN_PORT, startCompared } = require("../support/own_port");
const { settled } = require("../support/phoenix_client");
const { PollConn, Poller } = require("../support/poller");

const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@}
applications: [{nodes: [a@127.0.0.1, b@127.0.0.1], endpoint: App.Endpoint, on_node_loss: keep}]
pubsub: {names: [App.PubSub]}
sockets:
  - {path: /socket, long_poll_binary: false, channels: [{topic: "api:*", broadcasts: true}]}
  - {path: /own, channels: [{topic: "api:*", broadcasts: true}]}
`;
const NO_REPLY_MS = 1;
const STAND_IN = { main: `Code.require_file("${ROOT}/tests/hosted/standin.exs"); TestNode.main()` };

let run, a, b, gateway, conn;
before(async () => {
  run = await Run.start();
  [a, b] = await Promise.all([run.beam("a", STAND_IN), run.beam("b", STAND_IN)]);
  await b.run("App.Endpoint.stop()");
  gateway = await run.gateway(SETTINGS);
});
after(() => {
  conn?.terminate();
  return run?.stop();
});

async function echoesBytes(t, server) {
  const socket = new Socket(`http://127.0.0.1:${server.port}/socket`, { transport: LongPoll, timeout: 60000 });
  t.after(() => socket.disconnect());
  socket.connect();
  const channel = socket.channel("room:bytes");
  assert.equal((await settled(channel.join()))[0], "ok");
  const heard = (event) => new Promise((resolve) => channel.on(event, resolve));
  const ways = {
    bin: async (payload) => (await settled(channel.push("bin", payload)))[1],
    push: (payload) => channel.push("push", payload, NO_REPLY_MS) && heard("pushed"),
    shout: (payload) => channel.push("shout", payload, NO_REPLY_MS) && heard("shout"),
  };
  for (const [way, echo] of Object.entries(ways))
    for (const size of [0, 1, 2, 3, 700001]) {
      const bytes = randomBytes(size);
      const answer = await within(atLast(60000), echo(new Uint8Array(bytes).buffer), way);
      assert.ok(bytes.equals(Buffer.from(answer)), `${way} of ${size} bytes`);
    }
}

it("phoenix.js gets binary replies, pushes and broadcasts, also in many pieces (L-060)", (t) =>
  echoesBytes(t, gateway));

it("it gets the same bytes as on the own port (L-060)", OWN_PORT, async (t) => {
  const app = await startCompared(run, "app");
  const canSendBytes = await app.run('Version.match?("#{Application.spec(:phoenix, :vsn)}", ">= 1.8.17")');
  if (canSendBytes !== "true") return t.skip("needs Phoenix 1.8.17 or later");
  await echoesBytes(t, app);
  const shared = SETTINGS.replace(/nodes: .*App.Endpoint/, `nodes: [${app.node}], endpoint: Compared.Endpoint`);
  await echoesBytes(t, await run.gateway(shared.replace(/^pubsub.*/m, ""), { name: "compared" }));
});

it("a binary broadcast on the gateway's own topic ends the channel without long_poll_binary (L-060)", async (t) => {
  const pollers = ["own", "socket"].map((path) => new Poller(gateway, "vsn=2.0.0", `/${path}/longpoll`));
  t.after(() => pollers.forEach((poller) => poller.close()));
  for (const poller of pollers) await (await poller.open()).join();
  await a.run(`TestPubSub.broadcast_in(App.PubSub.Adapter, "api:lobby", "e", {:binary, <<255>>})
    TestPubSub.broadcast_in(App.PubSub.Adapter, "api:lobby", "text")`);
  const frames = async (poller) => {
    const all = [];
    while (typeof all.at(-1) !== "string") all.push(...(await poller.request("GET")).json.messages);
    return all.map((frame) => frame.binary ?? JSON.parse(frame)[3]);
  };
  const binary = Buffer.from("\x02\x09\x01api:lobbye\xff", "latin1").toString("base64");
  assert.deepEqual(await Promise.all(pollers.map(frames)), [[binary, "text"], ["phx_error"]]);
});

// Compiles the stand-in's long polling again, from a source that this pipe has changed.
const compile = (change) =>
  a.run(`Code.put_compiler_option(:ignore_module_conflict, true)
    file = File.read!("${ROOT}/tests/hosted/standin/endpoint.exs")
    [source] = Regex.run(~r/^defmodule StandIn.LongPoll do.*?^end/ms, file)
    source ${change} |> Code.compile_string() |> length()`);

it("a client gets no error page of the application, at which phoenix.js would stop (L-032)", async (t) => {
  t.after(() => compile(""));
  // Phoenix answers so when connect/3 raises.
  await compile(`|> String.replace(":gone -> open(conn, route)",
    ":gone -> if route, do: send_resp(conn, 500, StandIn.Json.encode(%{errors: %{}})), else: open(conn, route)")`);
  const { status, text } = await new Poller(gateway, "vsn=2.0.0").request("GET");
  assert.deepEqual([status, text], [500, ""]);
});

it("each client keeps one session with a Phoenix that numbers its messages (A-7100)", async (t) => {
  t.after(() => compile(""));
  await a.run(`Code.require_file("${ROOT}/tests/hosted/numbered_polls.exs"); apply(StandIn.NumberedPolls, :start, [])`);
  await compile(`|> String.replace("encode(data)", "encode(StandIn.NumberedPolls.number(data))")
    |> String.replace("Transport.origin_allowed?(conn, route)", "StandIn.NumberedPolls.accepts?(conn, token)")`);
  const joinRooms = async (_, client) => {
    // Every other client has numbers of its own, and loses answers.
    const dice = random(client + 1);
    const polling = await (client % 2
      ? NumberedConn.open(gateway, "vsn=2.0.0&phx:ack=7&phx:seq=7", { loses: () => dice.chance(0.3) })
      : PollConn.open(gateway, "vsn=2.0.0"));
    t.after(() => polling.terminate());
    const topics = Array.from({ length: 12 }, (_, room) => `room:${client}-${room}`);
    for (const topic of topics) polling.send(["0", "0", topic, "phx_join", {}]);
    for (const topic of topics) assert.match(await polling.inbox.take(), new RegExp(`"${topic}","phx_reply".*"ok"`));
  };
  await Promise.all(Array.from({ length: 10 }, joinRooms));
});

it("the application does not learn that a client wants to resume (A-7101)", async () => {
  await a.run(`Code.put_compiler_option(:ignore_module_conflict, true)
    Code.compile_string("defmodule App.Gate, do: def(pass(params), do: :persistent_term.put(:params, params))"); :ok`);
  for (const [name, way] of Object.entries({ Conn, PollConn })) {
    const client = await way.open(gateway, `phx%3Aresumable=1&vsn=2.0.0&way=${name}&phx%3Aresume=1`);
    assert.equal(await a.run(":persistent_term.get(:params)"), `%{"vsn" => "2.0.0", "way" => "${name}"}`);
    client.terminate();
  }
});

it("health names a Phoenix that refuses numbered polls, until a poll succeeds (A-3000)", async () => {
  const isNamed = async () => /Long polling fails on \/socket/.test((await ctl(gateway, "health")).out);
  await compile(`|> String.replace("messages: []}", "messages: [], last: 0}")
    |> String.replace("case ask(token, :poll) do",
      "case (if token, do: :refused, else: :gone) do\\n:refused -> json(conn, %{status: 410})")`);
  const refused = await PollConn.open(gateway, "vsn=2.0.0");
  assert.match(await refused.inbox.take(), /polls no more/);
  await gateway.waitLine(/refuses the first poll.*status=410.*newer long polling/);
  await eventually(isNamed, "health names it");
  await compile("");
  const served = await PollConn.open(gateway, "vsn=2.0.0");
  served.send(["0", "0", "room:1", "phx_join", {}]);
  await eventually(async () => !(await isNamed()), "the finding is over");
  served.terminate();
});

it("the client moves even if its node is slow to say that it stops", async () => {
  conn = await PollConn.open(gateway, "vsn=2.0.0");
  conn.send(["0", "0", "room:1", "phx_join", {}]);
  assert.equal(JSON.parse(await conn.inbox.take())[4].status, "ok");
  await b.run("App.Endpoint.start()");
  await gateway.waitLine(/ready for clients.*node=b@/);

  await a.run(":sys.suspend(:rex); App.Endpoint.stop()"); // The gateway asks rex for the description.
  await sleep(1000);
  await a.run(":sys.resume(:rex)");
  assert.equal(await conn.inbox.take(), '["0","0","room:1","phx_error",{"reason":"channel_crash"}]');
});
