// `make bench ONLY=tls`: what a call and a broadcast cost the gateway with TLS, in plain ones. One gateway has both
// ports, and the windows take turns, because the pace of a shared machine changes by the minute.
"use strict";
const { execFile } = require("node:child_process");
const path = require("node:path");
const { promisify } = require("node:util");
const { Certs } = require("../e2e/certs");
const { Run, config, eventually, freePort } = require("../e2e/harness");

const LOADGEN = path.join(path.dirname(process.env.BEAMGATE), "bench", "loadgen");
const ROUNDS = Number(process.env.ROUNDS || 5);
const HEARERS = Number(process.env.CLIENTS || 1000);
const median = (values) => [...values].sort((a, b) => a - b)[values.length >> 1];

const settings = (port, pair) => `${config().match(/^services:\n(?: .*\n|\n)+/m)[0]}
node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@, handshake_timeout_ms: 120000}
listeners: [{port: ${port}, tls_certificate: ${pair.crt}, tls_key: ${pair.key}}]
pubsub: {names: [MyApp.PubSub], nodes: [svc@127.0.0.1]}
sockets:
  - path: /socket
    user_id_param: user_id
    channels: [{topic: "api:*", event: api}, {topic: "news:*", broadcasts: true}]
limits: {connects_per_s_per_address: 1000000, max_connections_per_address: 100000, messages_per_s: 10000000,
  max_connections_per_user: 100000, bytes_per_s: 1000000000, bytes_per_s_per_address: 1000000000}
`;

// Returns the gateway's CPU time for each answer, in microseconds.
async function measure(gateway, where, load) {
  const args = ["--json", "--seconds", "1", "--warmup", "0.3", "--pid", `gateway=${gateway.process.pid}`];
  const { stdout } = await promisify(execFile)(LOADGEN, [...args, "--setup", "120", ...where, ...load]);
  return JSON.parse(stdout).gateway.us_per_request;
}

async function main(run) {
  const certs = new Certs(run);
  const [port, svc] = [await freePort(), await run.beam("svc")];
  await svc.run("TestPubSub.start()");
  const gateway = await run.gateway(settings(port, certs.leaf("bench", certs.authority())));
  await gateway.waitLine(/is a member of PubSub/);
  const joined = (n) => eventually(async () => ((await gateway.metric("channel_joined")) || 0) === n, `${n} channels`);
  const ways = { plain: ["--port", `${gateway.port}`], tls: ["--port", `${port}`, "--tls"] };
  const call = (where) => measure(gateway, where, ["--connections", "64"]);
  const broadcast = async (where) => {
    const say = 'TestPubSub.broadcast("news:1", "e", %{text: "The quick brown fox jumps over the lazy dog", n: n})';
    await svc.run(`Process.register(spawn(fn -> for n <- 1..100_000, do: (${say}; Process.sleep(50)) end), :speaker)`);
    const us = await measure(gateway, where, ["--mode", "hear", "--topic", "news:1", "--connections", `${HEARERS}`]);
    await svc.run("Process.exit(Process.whereis(:speaker), :kill)");
    return us;
  };
  const cases = [["a call, 64 clients", 1.6, call], [`a broadcast, for each of ${HEARERS}`, 1.4, broadcast]];
  console.log("tls: CPU time of the gateway, TLS 1.3 with ECDSA");
  for (const [what, budget, once] of cases) {
    const took = { plain: [], tls: [] };
    for (let round = 0; round < ROUNDS; round++) {
      for (const way of round % 2 ? ["tls", "plain"] : ["plain", "tls"]) {
        await joined(0);
        took[way].push(await once(ways[way]));
      }
    }
    const ratios = took.tls.map((us, i) => us / took.plain[i]);
    const spread = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
    console.log(`  ${what}: ${median(took.plain).toFixed(1)} us plain, ${median(took.tls).toFixed(1)} us with TLS, ` +
      `${median(ratios).toFixed(2)} times (${spread}; budget ${budget.toFixed(1)})`);
  }
}

Run.start()
  .then((run) => main(run).finally(() => run.stop()))
  .catch((e) => {
    console.error(e);
    process.exit(1);
  });
