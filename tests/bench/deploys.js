// `make bench ONLY=deploys`: a release is replaced DEPLOYS=20 times, each time by a new VM with a new name, while
// clients call a function and POST a page. That runs behind beamgate, and meanwhile in another cluster behind the
// Elixir gateway and nginx. The argument is the release's start script. It rewrites its table in docs/performance.md.
"use strict";
const fs = require("node:fs");
const http = require("node:http");
const path = require("node:path");
const { Conn } = require("../e2e/client");
const { Run, eventually, freePort, httpGet, sleep } = require("../e2e/harness");
const { server, startNginx } = require("../e2e/support/servers");
const { measure, publish, startRelease } = require("./call_rig");

const DEPLOYS = Number(process.env.DEPLOYS || (process.env.QUICK ? 2 : 20));
const CLIENTS = 20; // of each kind
const OVERLAP_MS = 1000; // from the new node's first page to the old one's SIGTERM

// From 10 ms to 5 s, with as many in each power of ten.
const duration = () => Math.round(10 * 500 ** Math.random());

// ---- the fronts, which resolve with the ports for calls and for pages ----

async function beamgate(run) {
  const settings = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {address: 127.0.0.1, port: @PORT@}
discovery: {dns: [localhost]}
applications: [{nodes: ["app*@*"], endpoint: Deployed.Endpoint, pages: true}]
services: [{service: deployed, nodes: ["app*@*"], module: Deployed, function: configs}]
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
`;
  const { port } = await run.gateway(settings);
  return { calls: port, pages: port };
}

// The nodes take two ports in turn, and nginx tries the other one when one refuses.
async function elixirAndNginx(run, nodePorts) {
  const [calls, pages] = [await freePort(), await freePort()];
  const upstreams = nodePorts.map((port) => `server 127.0.0.1:${port} max_fails=0;`).join(" ");
  startNginx(
    run,
    `events {}
http { upstream app { ${upstreams} keepalive 64; }
  server { listen 127.0.0.1:${pages}; proxy_http_version 1.1; proxy_set_header Connection "";
    location / { proxy_pass http://app; } } }`,
  );
  startRelease(run, process.argv[2], "gateway", { DEPLOYED_GATEWAY: "1" });
  const helper = await run.beam("helper");
  const ask = (mfa) => helper.run(`:rpc.call(:"gateway@127.0.0.1", ${mfa})`);
  const connects = async () => (await ask('Node, :connect, [:"app0@127.0.0.1"]')) === "true";
  await eventually(connects, "the gateway has a node");
  await ask("PhoenixGenApi.ConfigPuller, :pull, []");
  await eventually(async () => /^{:ok/.test(await ask('PhoenixGenApi.ConfigDb, :get, ["deployed", "work"]')), "a pull");
  await ask(`Compatibility.Gateway, :listen, [${calls}]`);
  return { calls, pages };
}

// ---- the clients, which resolve with whether they got the right answer ----

function caller(port, user) {
  let conn;
  return async (id, last) => {
    if (last) return conn?.terminate();
    try {
      conn ??= await (await Conn.open({ port }, `user_id=${user}&vsn=2.0.0`)).join();
      return (await conn.call("work", { id, ms: duration() }, { service: "deployed" }, 60000)).push.result === id;
    } catch {
      conn = conn?.terminate();
      return false;
    }
  };
}

function poster(port) {
  const agent = new http.Agent({ keepAlive: true });
  return (id, last) =>
    new Promise((resolve) => {
      if (last) return resolve(agent.destroy());
      const options = { host: "127.0.0.1", port, path: `/${id}/${duration()}`, method: "POST", agent };
      const answered = (response) => response.resume().on("close", () => resolve(response.statusCode === 200));
      return http.request(options, answered).on("error", () => resolve(false)).end();
    });
}

// Returns the cells of a row: sent, lost, and run twice.
function count(run, outcomes) {
  const noted = new Map();
  for (const line of fs.readFileSync(path.join(run.dir, "ledger"), "utf8").split("\n"))
    noted.set(line, (noted.get(line) ?? 0) + 1);
  const ids = [...outcomes.keys()];
  const lost = ids.filter((id) => !outcomes.get(id) || !noted.has(`ended ${id}`));
  const twice = ids.filter((id) => noted.get(`began ${id}`) > 1);
  return [ids, lost, twice].map((list) => list.length.toLocaleString("en-US"));
}

async function deploys(run, startFronts) {
  const nodePorts = [await freePort(), await freePort()];
  async function startNode(n) {
    const node = startRelease(run, process.argv[2], `app${n}`, { DEPLOYED_PORT: `${nodePorts[n % 2]}` });
    await eventually(async () => (await httpGet(nodePorts[n % 2], "/")).status === 200, `node ${n} serves`);
    return node;
  }
  let [node, going] = [await startNode(0), true];
  const ports = await startFronts(run, nodePorts);
  await eventually(async () => (await httpGet(ports.pages, "/")).status === 200, "the front serves");
  const outcomes = { call: new Map(), page: new Map() };
  async function client(kind, name, send) {
    for (let n = 0; going; n++) {
      const isAnswered = await send(`${name}-${n}`);
      outcomes[kind].set(`${name}-${n}`, isAnswered);
      if (!isAnswered) await sleep(duration()); // Else quick refusals would swell the count.
    }
    await send("", true);
  }
  const clients = Array.from({ length: CLIENTS }, (_, i) => [
    client("call", `c${i}`, caller(ports.calls, `c${i}`)),
    client("page", `p${i}`, poster(ports.pages)),
  ]);
  for (let n = 1; n <= DEPLOYS; n++) {
    const old = node;
    node = await startNode(n);
    await sleep(OVERLAP_MS);
    await old.kill("SIGTERM");
  }
  going = false;
  await Promise.all(clients.flat());
  return [count(run, outcomes.call), count(run, outcomes.page)];
}

measure(async (run) => {
  if (!server("nginx")) return console.log("deploys: not measured; it needs nginx");
  const other = await Run.start();
  const both = [deploys(run, beamgate), deploys(other, elixirAndNginx)];
  await Promise.allSettled(both);
  await other.stop();
  const [ours, theirs] = await Promise.all(both);
  if (process.env.KEEP) console.log(run.children.find((child) => child.name === "beamgate").log(1000));
  console.log(`deploys: ${DEPLOYS} of them; nothing may be lost or run twice behind beamgate\n`);
  return publish(
    ["during the deploys", "sent", "lost", "run twice"],
    [
      ["calls through beamgate", ...ours[0]],
      ["calls through the Elixir gateway", ...theirs[0]],
      ["POSTs through beamgate", ...ours[1]],
      ["POSTs through nginx", ...theirs[1]],
    ],
  );
});
