// What the benchmarks of moves share: phoenix.js clients of the application Deployed, and runs that take turns.
"use strict";
const { once } = require("node:events");
const fs = require("node:fs");
const path = require("node:path");
const { Worker, isMainThread, parentPort } = require("node:worker_threads");
const { Socket } = require("phoenix");
const WebSocket = require("ws");
const { BINARY, Run, eventually, httpGet, needsDefaults, sleep } = require("../e2e/harness");

const RUNS = Number(process.env.RUNS || (process.env.QUICK ? 1 : 5));

// Returns the line of a gateway's file that turns the notice on. A program that needs `defaults` has no such option.
const noticeOf = ({ binary = BINARY }) => (needsDefaults(binary) ? "" : "drain: {node_notice: true}");

const serves = (port) => eventually(async () => (await httpGet(port, "/")).status === 200, `port ${port} serves`);

// Resolves with a joined channel, whose `joins` counts how often it has joined. write() adds the ids of
// answered pushes to its `confirmed`.
function join(port, topic, payload = {}, socketPath = "/live") {
  const socket = new Socket(`ws://127.0.0.1:${port}${socketPath}`, { transport: WebSocket, params: { user_id: "u" } });
  socket.connect();
  return joinOn(socket, topic, payload);
}

// The same on a socket that exists.
function joinOn(socket, topic, payload = {}) {
  const channel = Object.assign(socket.channel(topic, payload), { joins: 0, confirmed: [] });
  return new Promise((resolve) =>
    channel.join().receive("ok", () => {
      channel.joins++;
      resolve(channel);
    }),
  );
}

const haveRejoined = (channels) => eventually(() => channels.every((c) => c.joins > 1), "all have rejoined", 120000);

async function joinIdle(port, topics) {
  const first = await join(port, "idle");
  const others = Array.from({ length: topics - 1 }, (_, i) => joinOn(first.socket, `idle:${i}`));
  return [first, ...(await Promise.all(others))];
}

// The idle clients have a thread of their own, so that they do not delay what the writers hear.
function serveAsCrowd() {
  const channels = [];
  parentPort.on("message", async ({ port, more, topics = 1 }) => {
    if (port) channels.push(...(await Promise.all(Array.from({ length: more }, () => joinIdle(port, topics)))).flat());
    else await haveRejoined(channels);
    parentPort.postMessage("done");
  });
}

// Gives work() a function that adds {port, more, topics} idle clients, or with {} waits until all have rejoined.
function withCrowd(work) {
  const crowd = new Worker(__filename);
  function askCrowd(message) {
    crowd.postMessage(message);
    return once(crowd, "message");
  }
  return work(askCrowd).finally(() => crowd.terminate());
}

// Resolves with the number of its pushes, once each has had its reply or its timeout.
async function write(channel, name, ms, isOver, everyMs = 1000) {
  const pushes = [];
  for (await sleep(Math.random() * everyMs); !isOver(); await sleep(everyMs)) {
    const id = `${name} ${pushes.length}`;
    const push = channel.push("note", { id, ms }).receive("ok", () => channel.confirmed.push(id));
    pushes.push(new Promise((end) => ["ok", "error", "timeout"].forEach((how) => push.receive(how, end))));
  }
  return (await Promise.all(pushes)).length;
}

const disorderOf = (numbers) => numbers.filter((n, i) => i > 0 && n <= numbers[i - 1]).length;
const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);

// Returns the numbers of each writer's pushes, in the order in which they have run.
function runsOf(run, writers) {
  const lines = writers ? fs.readFileSync(path.join(run.dir, "ledger"), "utf8").split("\n") : [];
  const ofWriter = (i) => lines.filter((line) => line.startsWith(`w${i} `)).map((line) => Number(line.split(" ")[1]));
  return Array.from({ length: writers }, (_, i) => ofWriter(i));
}

async function inNewRun(work) {
  const run = await Run.start();
  return work(run).finally(() => run.stop());
}

// Resolves with each front's results. fronts has pairs of a name and what work() gets: null for Phoenix alone.
async function inTurns(what, fronts, work) {
  const results = fronts.map(() => []);
  for (let n = 0; n < RUNS; n++)
    for (const [i, [name, front]] of fronts.entries()) {
      results[i].push(await inNewRun((run) => work(run, front)));
      console.log(`${what}, ${name}: ${JSON.stringify(results[i].at(-1))}`);
    }
  return results;
}

if (!isMainThread) serveAsCrowd();

module.exports = { disorderOf, haveRejoined, inTurns, join, joinOn, noticeOf, runsOf, serves, sum, withCrowd, write };
