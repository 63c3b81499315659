// `make bench ONLY=edge`: closing beside a crowd, a crowd that leaves, large messages and compression, each beside its
// budget. CASES=large runs some; BASELINE names another program to compare large messages with.
"use strict";
const fs = require("node:fs");
const { Run, sleep } = require("../e2e/harness");
const loads = require("./edge_loads");

const CROWD = Number(process.env.CLIENTS || 18000);
const ROUNDS = Number(process.env.ROUNDS || 5);
const settings = (socket = "", more = "") => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {address: 127.0.0.1, port: @PORT@, handshake_timeout_ms: 120000}
sockets: [{path: /socket, user_id_param: user_id, timeout_ms: 3600000,
  ${socket}channels: [{topic: "news:*", broadcasts: true}]}]
limits: {connects_per_s: 1000000, connects_per_s_per_address: 1000000, max_connections_per_address: 100000,
  messages_per_s: 10000000, bytes_per_s: 1000000000, bytes_per_s_per_address: 1000000000}
${more}\n`;
// The rows differ as those of a table do. They make 2 KB of JSON.
const ROWS = '%{rows: for(i <- 1..30, do: %{id: i, name: "User #{i * 7919}", email: "user#{i * 104729}@example.com"})}';

const targetOf = (gateway) => ({ port: gateway.port, pid: gateway.process.pid });
const files = (gateway) => fs.readdirSync(`/proc/${gateway.process.pid}/fd`).length;
const us = (value) => `${value.toFixed(1)} us`;
const say = (what, figure, budget, detail) => console.log(`  ${what}: ${figure} (${budget}); ${detail}`);

async function crowd(run) {
  const empty = await run.gateway(settings("compress: true, "), { name: "empty" });
  const full = await run.gateway(settings("compress: true, "), { name: "full" });
  const [rss, open] = [full.rss(), files(full)];
  const holder = await loads.holdCrowd(targetOf(full), CROWD, { topic: "news:1", compress: true });
  try {
    const kb = (full.rss() - rss) / CROWD;
    say("an idle joined client with compression", `${kb.toFixed(2)} KB`, "budget 3.6", `${CROWD} of them`);
    const connects = (gateway) => () => loads.connects(targetOf(gateway), 1000);
    const c = await loads.inTurns({ alone: connects(empty), beside: connects(full) }, ROUNDS);
    const times = `${(c.beside / c.alone).toFixed(2)} times that beside none`;
    say(`connect and close beside ${CROWD} clients`, times, "budget 1.3", `${us(c.beside)} and ${us(c.alone)}`);
    if (files(full) < open + CROWD) throw new Error("some of the crowd have been closed");
    let each;
    const wait = await loads.longestWait(targetOf(full), async () => {
      each = await loads.cost(targetOf(full), CROWD, async () => {
        holder.kill("SIGKILL");
        // Listing so many descriptors would delay the client that waits.
        while (fs.statSync(`/proc/${full.process.pid}/fd`).size > open + 200) await sleep(20);
        await sleep(1000);
      });
    });
    const figure = `${wait.toFixed(1)} ms`;
    say(`another client's longest wait while ${CROWD} leave`, figure, "budget 60, aim 20", `${us(each)} for each`);
  } finally {
    holder.kill("SIGKILL");
  }
}

async function large(run) {
  const cases = {};
  for (const [name, binary] of Object.entries({ ours: undefined, baseline: process.env.BASELINE })) {
    if (name === "baseline" && !binary) continue;
    const target = targetOf(await run.gateway(settings(), { name, binary }));
    const sockets = await loads.connectMany(target, 4);
    cases[name] = () => loads.exchanges(target, sockets, loads.LARGE, 500);
  }
  const c = await loads.inTurns(cases, ROUNDS);
  const figure = c.baseline ? `${(c.ours / c.baseline).toFixed(2)} of the baseline` : "no BASELINE to compare with";
  say("receiving 64 KB", figure, "aim 0.6 of 8d92644", Object.values(c).map(us).join(" and "));
}

async function compressed(run) {
  const svc = await run.beam("svc");
  await svc.run("TestPubSub.start()");
  const pubsub = "pubsub: {names: [MyApp.PubSub], nodes: [svc@127.0.0.1]}";
  const gateway = await run.gateway(settings("compress: true, ", pubsub));
  await gateway.waitLine(/is a member of PubSub/);
  const cases = {};
  for (const [name, compress] of Object.entries({ plain: false, compressed: true })) {
    const sockets = await loads.connectMany(targetOf(gateway), 1000, { topic: `news:${name}`, compress });
    const send = () => svc.run(`TestPubSub.broadcast("news:${name}", "e", ${ROWS})`);
    cases[name] = () => loads.broadcasts(targetOf(gateway), sockets, send, 15);
  }
  const c = await loads.inTurns(cases, ROUNDS);
  const figure = `${(c.compressed / c.plain).toFixed(2)} uncompressed ones`;
  say("a compressed broadcast of 2 KB to 1,000", figure, "budget 1.1", `${us(c.compressed)} and ${us(c.plain)} each`);
}

async function main() {
  console.log("edge: CPU time of the gateway, medians of rounds in turns");
  for (const [name, measure] of Object.entries({ crowd, large, compressed })) {
    if (!name.includes(process.env.CASES || "")) continue;
    const run = await Run.start();
    try {
      await measure(run);
    } finally {
      await run.stop();
    }
  }
}

if (require.main === module) main();

module.exports = { ROWS, settings };
