// The second part of `make demo`: an application with two nodes, a client in one of its rooms, and a deploy that takes one
// node away.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { Socket, WebSocket } = require("./client");
const { BINARY, Child, ROOT, eventually, freePort, within } = require("../../tests/e2e/harness");

const STANDIN = path.join(ROOT, "tests", "hosted", "standin.exs");
const NODES = ["demo_app1@127.0.0.1", "demo_app2@127.0.0.1"];

const ok = (push) => new Promise((resolve, reject) => push.receive("ok", resolve).receive("error", (e) => reject(new Error(JSON.stringify(e)))));

async function startAll({ start, env, dir, cookieFile }) {
  const port = await freePort();
  const file = path.join(dir, "application.yml");
  const application = `{nodes: [${NODES.join(", ")}], endpoint: App.Endpoint}`;
  fs.writeFileSync(file, `node: {name: demo_front@127.0.0.1}\nlisten: {port: ${port}}\napplications: [${application}]\ndrain: {node_notice: true}\n`);
  const apps = {};
  for (const name of NODES)
    apps[name] = start(new Child(name, "elixir", ["--name", name, "--erl", "-start_epmd false", "-r", STANDIN, "--no-halt"], { env, cwd: dir, detached: true }));
  const gateway = start(new Child("front", BINARY, ["--cookie-file", cookieFile, file], { env, cwd: dir, detached: true }));
  for (const name of NODES) await gateway.waitLine(new RegExp(`ready for clients.*${name}`), 30000);
  return { port, apps };
}

// Says what happens; rejects when it is not what it should be.
async function deploy(demo) {
  const { say } = demo;
  say("\nA stand-in for a Phoenix application on two nodes, its clients connected to beamgate:");
  const { port, apps } = await startAll(demo);
  let closed = 0;
  class Counted extends WebSocket {
    constructor(...args) {
      super(...args);
      this.on("close", () => closed++);
    }
  }
  const socket = new Socket(`ws://127.0.0.1:${port}/socket`, { transport: Counted, params: { user: "ann" } });
  socket.connect();
  const channel = socket.channel("room:1", {});
  await within(10000, ok(channel.join()), "join of room:1");
  const where = async () => (await within(10000, ok(channel.push("where", {})), "an answer of the room")).node;
  const before = await where();
  say(`   ann is in room:1, which runs on ${before}`);
  const from = Date.now();
  let after = before;
  await apps[before].kill("SIGTERM");
  say(`   ${before} has been stopped with SIGTERM, as in a deploy. It gave notice, since drain.node_notice is on and its endpoint is its last child.`);
  await eventually(async () => channel.state === "joined" && (after = await where()) !== before, "the room is up on the other node");
  say(`   ${((Date.now() - from) / 1000).toFixed(1)} s later she is in room:1 again, now on ${after}. Her connection was never closed.`);
  assert.equal(closed, 0);
  socket.disconnect();
}

module.exports = { deploy };
