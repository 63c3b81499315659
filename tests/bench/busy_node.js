// A part of `make bench ONLY=overload`: what a node with one scheduler still serves beside 300 processes that compute.
// The gateway and its control get their loads at the same time. The argument is the start script of shop/.
"use strict";
const http = require("node:http");
const { text } = require("node:stream/consumers");
const { Conn } = require("../e2e/client");
const { Run, freePort, sleep } = require("../e2e/harness");
const { median, publish, startRelease } = require("./call_rig");

const [SECONDS, PATIENCE_MS, SOCKETS] = [8, 3000, 200];
const RATE = Number(process.env.RATE || 200);
const SLICE_US = Number(process.env.SLICE_US || 150); // On a core of its own, a turn of the run queue takes 45 ms.
const FLAGS = "-start_epmd false +S 1 +sbwt none +sbwtdcpu none +sbwtdio none";
const localAddress = (n) => `127.1.0.${(n % 250) + 1}`;

const settings = (way) => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", call_way: ${way}}
listen: {address: 127.0.0.1, port: @PORT@}
applications: [{nodes: [pooled1@127.0.0.1], endpoint: Shop.Endpoint, pages: true}]
services: [{service: pooled, nodes: [pooled1@127.0.0.1], module: Shop, function: configs}]
sockets: [{path: /calls, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
http_api: {path: /api, socket: /calls}
`;

// ---- the loads: each takes a server, and gives a function that tells whether attempt n got its own answer ----

function requests({ port }) {
  const agent = new http.Agent({ keepAlive: true });
  return (n, path, body) =>
    new Promise((resolve, reject) => {
      const post = body && { method: "POST", headers: { "content-type": "application/json" } };
      const options = { host: "127.0.0.1", port, path, agent, localAddress: localAddress(n), ...post };
      const request = http.request(options, (response) => resolve(text(response)));
      request.on("error", reject).end(JSON.stringify(body));
    });
}

function pages(server) {
  const ask = requests(server);
  return async (n) => (await ask(n, `/${n}`)) === `/${n}`;
}

function calls(server) {
  const ask = requests(server);
  return async (n) => JSON.parse(await ask(n, `/api/pooled/sound?user_id=u${n}`, { text: `${n}` })).text === `${n}`;
}

const open = (server, n) => Conn.open(server, "vsn=2.0.0", { localAddress: localAddress(n) });
const connects = (server) => async (n) => (await (await open(server, n)).close()).code === 1000;

async function messages(server) {
  const join = async (_, n) => (await open(server, n)).join("room:1");
  const conns = await Promise.all(Array.from({ length: SOCKETS }, join));
  return async (n) => {
    conns[n % SOCKETS].send(["1", `${n}`, "room:1", "echo", { n }]);
    return (await conns[n % SOCKETS].recvJson())[4].response.n === n;
  };
}

// Returns the times of the attempts that have succeeded in time.
async function offer(attempt) {
  const [began, times] = [performance.now(), []];
  for (let n = 0; n < RATE * SECONDS; n++) {
    const late = () => performance.now() - began - (n * 1000) / RATE;
    while (late() < 0) await sleep(10);
    const note = (isRight) => isRight && late() <= PATIENCE_MS && times.push(late());
    attempt(n).then(note, () => note(false));
  }
  await sleep(PATIENCE_MS);
  return times;
}

async function measure(run) {
  const own = { port: await freePort() };
  const env = { RELEASE_MODE: "interactive", POOLED_NODES: "1", SHOP_PORT: `${own.port}`, ERL_FLAGS: FLAGS };
  await startRelease(run, process.argv[2], "pooled1", env).waitLine(/the pool is ready/);
  const gateway = await run.gateway(settings("batch"));
  const byErpc = await run.gateway(settings("erpc"), { name: "erpc" });
  await gateway.waitLine(/ready for pages/);
  const loads = {
    "channel messages": [await messages(gateway), await messages(own)],
    "calls, against `erpc`": [calls(gateway), calls(byErpc)],
    connects: [connects(gateway), connects(own)],
    pages: [pages(gateway), pages(own)],
  };
  for (const attempt of Object.values(loads).flat()) await attempt(0); // The node loads its modules.
  await requests(own)(0, `/compute?${SLICE_US}`);
  const cell = (times) => `${(times.length / SECONDS / RATE).toFixed(2)} in ${(median(times) / 1000).toFixed(2)} s`;
  const rows = [];
  for (const [name, pair] of Object.entries(loads))
    rows.push([name, ...(await Promise.all(pair.map(offer))).map(cell)]);
  return rows;
}

async function main() {
  const run = await Run.start();
  const rows = await measure(run).finally(() => run.stop());
  publish(["share served beside 300 computing processes", "beamgate", "own port"], rows);
}

if (new RegExp(process.env.CASE ?? "").test("a node that computes")) main();
