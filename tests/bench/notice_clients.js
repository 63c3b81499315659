// The phoenix.js clients of notices.js: writers, who edit a room, and a crowd that only joins.
"use strict";
const { once } = require("node:events");
const { Worker, isMainThread, parentPort } = require("node:worker_threads");
const { Socket } = require("phoenix");
const WebSocket = require("ws");
const { eventually, sleep } = require("../e2e/harness");

const EDIT_EVERY_MS = 250;

// Resolves with a joined channel, whose `joins` counts how often it has joined. onJoin() runs at each join's reply.
function joinOn(socket, topic, payload = {}) {
  const channel = Object.assign(socket.channel(topic, payload), { joins: 0, onJoin: () => {} });
  return new Promise((resolve) =>
    channel.join().receive("ok", () => {
      channel.joins++;
      channel.onJoin();
      resolve(channel);
    }),
  );
}

// The same on a new socket. Each of its connections goes to the port that portOf() returns, as behind a balancer.
function join(portOf, topic, payload, socketPath = "/socket") {
  const socket = new Socket(socketPath, { transport: WebSocket });
  socket.endPointURL = () => `ws://127.0.0.1:${portOf()}${socketPath}/websocket?vsn=2.0.0`;
  socket.connect();
  return joinOn(socket, topic, payload);
}

const haveRejoined = (channels) => eventually(() => channels.every((c) => c.joins > 1), "all have rejoined", 120000);

// Edits until isOver(), and resolves with the ids of its edits. Those that get a reply are added to `confirmed`. A
// writer that `repeats` sends those edits again that were unanswered when it lost its channel.
async function write(channel, name, { isOver, repeats, confirmed }) {
  const ids = [];
  const unanswered = new Set();
  function send(id) {
    if (channel.canPush()) unanswered.add(id);
    channel.push("edit", { id }).receive("ok", () => confirmed.add(id));
  }
  if (repeats) channel.onJoin = () => [...unanswered].filter((id) => !confirmed.has(id)).forEach(send);
  for (await sleep(Math.random() * EDIT_EVERY_MS); !isOver(); await sleep(EDIT_EVERY_MS)) {
    ids.push(`${name} ${ids.length}`);
    send(ids.at(-1));
  }
  return ids;
}

// The crowd has a thread of its own, so that it does not delay the writers.
function serveAsCrowd() {
  const channels = [];
  let target;
  parentPort.on("message", async ({ port, more = 0 }) => {
    target = port ?? target;
    channels.push(...(await Promise.all(Array.from({ length: more }, () => join(() => target, "idle")))));
    if (!port) await haveRejoined(channels);
    parentPort.postMessage("done");
  });
}

// Gives work() a function. With {port, more} that leads the crowd to a port and adds clients. With {} it waits until
// all have rejoined.
function withCrowd(work) {
  const crowd = new Worker(__filename);
  function askCrowd(message) {
    crowd.postMessage(message);
    return once(crowd, "message");
  }
  return work(askCrowd).finally(() => crowd.terminate());
}

if (!isMainThread) serveAsCrowd();

module.exports = { haveRejoined, join, joinOn, withCrowd, write };
