// `make bench ONLY=lost_node`: what happens to the clients of a Phoenix application when its node dies. They join at an even pace
// first, then lose the node and join again on another, as phoenix.js does. The stand-in of the tests is the application. CLIENTS=10000
"use strict";
const os = require("node:os");
const path = require("node:path");
const WebSocket = require("ws");
const { ROOT, Run, config, eventually, sleep } = require("../e2e/harness");
const { watchTurns } = require("./turns");

const CLIENTS = Number(process.env.CLIENTS || 10000);
const PACE = 1000; // joins a second: applications[].rejoin_rate
const STANDIN = path.join(ROOT, "tests", "hosted", "standin.exs");
const LIMITS = "limits: {max_connections_per_address: 1000000, connects_per_s_per_address: 1000000}\n";
const seconds = (from) => (Date.now() - from) / 1000;

const crowd = { joined: 0, closed: 0, refused: 0, slowest: 0 };

class Client {
  constructor(port, i) {
    this.topic = `room:${i}`;
    this.ref = 0;
    this.ws = new WebSocket(`ws://127.0.0.1:${port}/socket/websocket?vsn=2.0.0&user=u${i}`, { perMessageDeflate: false });
    this.ws.on("message", (data) => this.hear(JSON.parse(data)));
    this.ws.on("close", () => crowd.closed++);
    this.open = new Promise((resolve, reject) => this.ws.on("open", resolve).on("error", reject));
  }

  join() {
    this.asked = Date.now();
    const ref = `${++this.ref}`;
    this.ws.send(JSON.stringify([ref, ref, this.topic, "phx_join", {}]));
  }

  hear([, , , event, payload]) {
    if (event === "phx_error") {
      crowd.joined--;
      setTimeout(() => this.join(), 1000); // the first wait of phoenix.js
    } else if (event === "phx_reply") {
      crowd.slowest = Math.max(crowd.slowest, Date.now() - this.asked);
      if (payload.status === "ok") crowd.joined++;
      else crowd.refused++;
    }
  }
}

const all = () => eventually(() => crowd.joined === CLIENTS, "all have joined", 120000);

(async () => {
  const run = await Run.start();
  const app = (name) => run.beam(name, { main: `Code.require_file(${JSON.stringify(STANDIN)}); TestNode.main()` });
  try {
    const gateway = await run.gateway(config("hosted.yml").replace(/limits:.*\n/, `    rejoin_rate: ${PACE}\n`) + LIMITS, { wait: false });
    os.setPriority(10); // clients and nodes take no processor from it, or its turns would look long
    const [first, peer] = [await app("app1"), await run.beam("peer")];
    await gateway.ready();
    const clients = [];
    while (clients.length < CLIENTS) {
      const some = Array.from({ length: Math.min(250, CLIENTS - clients.length) }, (_, i) => new Client(gateway.port, clients.length + i));
      await Promise.all(some.map((c) => c.open));
      clients.push(...some);
    }

    let from = Date.now();
    for (const [i, client] of clients.entries()) {
      while (seconds(from) * PACE < i) await sleep(1);
      client.join();
    }
    await all();
    const even = seconds(from);

    await app("app2");
    await gateway.waitLine(/ready for clients.*app2@/, 30000, 0);
    const stop = watchTurns(peer);
    crowd.slowest = 0;
    from = Date.now();
    await first.kill();
    await eventually(() => crowd.joined < CLIENTS, "they hear of it");
    await all();
    const back = seconds(from);
    console.log(`lost_node: ${CLIENTS} clients joined in ${even.toFixed(1)} s at an even pace of ${PACE} a second; when their node died,`);
    console.log(`  all were back after ${back.toFixed(1)} s, ${(back / even).toFixed(2)} times that (budget 2): ${crowd.closed} connections closed, ${crowd.refused} joins refused,`);
    console.log(`  slowest join ${crowd.slowest} ms, longest turn of the loop ${(await stop()).toFixed(1)} ms (budget 5)`);
    process.exitCode = crowd.closed ? 1 : 0;
  } finally {
    await run.stop();
  }
})().catch((e) => {
  console.error(e);
  process.exit(1);
});
