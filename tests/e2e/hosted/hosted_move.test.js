// A client that stays hears of its node's loss before another has taken it, so phoenix.js keeps its pushes.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Socket } = require("phoenix");
const WebSocket = require("ws");
const { ROOT, Run, eventually } = require("../harness");

const settings = (workers) => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", reconnect_max_ms: 200}
listen: {port: @PORT@}
workers: ${workers}
applications: [{nodes: [a@127.0.0.1], endpoint: App.Endpoint, on_node_loss: keep}]
`;
const CLIENTS = 6; // of each gateway
const sockets = [];
let run;

const startNode = () =>
  run.beam("a", { main: `Code.require_file("${ROOT}/tests/hosted/standin.exs"); TestNode.main()` });

// Each client pushes its topic as soon as it has had its first error.
function connect(gateway) {
  const options = { transport: WebSocket, timeout: 120000, reconnectAfterMs: () => 300 };
  const socket = new Socket(`ws://127.0.0.1:${gateway.port}/socket`, options);
  const channel = socket.channel(`room:${sockets.push(socket)}`);
  const client = { channel, echoes: [] };
  channel.onError((error) => {
    if (!client.hasJoined || "error" in client) return;
    client.error = error;
    channel.push("echo", { text: channel.topic }).receive("ok", ({ text }) => client.echoes.push(text));
  });
  socket.connect();
  channel.join().receive("ok", () => (client.hasJoined = true));
  return client;
}

before(async () => (run = await Run.start()));
after(() => {
  for (const socket of sockets) socket.disconnect();
  return run?.stop();
});

it("pushes outlast the restart of the only node, also with workers", async () => {
  const node = await startNode();
  const gateways = await Promise.all([1, 2].map((workers) => run.gateway(settings(workers), { name: `g${workers}` })));
  const clients = gateways.flatMap((gateway) => Array.from({ length: CLIENTS }, () => connect(gateway)));
  await eventually(() => clients.every((client) => client.hasJoined), "all have joined");
  await node.kill();
  await eventually(() => clients.every((client) => "error" in client), "all have heard of the loss");
  for (const { error } of clients) assert.deepEqual(error, { reason: "channel_crash" });
  await startNode();
  await eventually(() => clients.every((client) => client.echoes.length > 0), "all pushes have run");
  for (const { channel, echoes } of clients) assert.deepEqual(echoes, [channel.topic]);
});
