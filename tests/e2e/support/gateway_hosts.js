// Gateways on hosts of their own, before one node that has pages and functions, and ways to break their network.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { ROOT, eventually, freePort, httpGet } = require("../harness");
const { Platform, shell } = require("./platform");

const MAIN = `Code.require_file("${ROOT}/tests/hosted/table/pages_node.exs"); TestNode.main()`;
const NOWHERE = "02:00:00:00:00:99";

const proxiesPage = fs.readFileSync(path.join(ROOT, "docs/proxies.md"), "utf8");
const example = (language) => new RegExp(`\`\`\`${language}\n([^]*?)\`\`\``).exec(proxiesPage)[1];

async function startCluster() {
  const platform = await Platform.start();
  const env = { PAGES_DIR: platform.run.dir, PAGES_OWN_PORT: `${await freePort()}` };
  platform.app = await platform.node("kubernetes", { main: MAIN, env });
  return platform;
}

// Starts a gateway with the settings of docs/proxies.md on a new host. `more` is added to its file.
async function addGateway(platform, options = {}) {
  const { name = "beamgate@@IP@", more = "", wait = true, binary, host = await platform.host() } = options;
  const nodes = `nodes: [${platform.app.node}]`;
  const settings = example("yaml").replace("10.0.0.5", "@IP@").replace("4000", "@PORT@")
    .replace("10.0.0.1", "10.77.0.1");
  const text = `${binary ? settings.replace(/.*ready_path.*\n/, "") : settings}
node: {name: "${name}", cookie_file: "@COOKIE_FILE@"}
control: {socket: ${platform.run.dir}/${host.name}.sock}
applications: [{${nodes}, endpoint: Pages.Endpoint, pages: true}]
services: [{service: user_service, ${nodes}, module: TestService.Supporter, function: get_config, args: [user_service]}]
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api, in_order: false}]}]
http_api: {path: /api}
${more}\n`;
  const gateway = await platform.gateway(host, text, { name: host.name, wait: false, ...(binary && { binary }) });
  const readyPath = /ready_path: (\S+)/.exec(settings)[1];
  Object.assign(gateway, { host, probe: () => gateway.get(readyPath) });
  gateway.isReady = async () => (await gateway.probe()).status === 200;
  await gateway.waitLine(/msg="started"/);
  if (wait) await gateway.waitLine(/ready for pages/).then(() => binary || eventually(gateway.isReady, "it is ready"));
  return gateway;
}

// Makes all packets between the hosts vanish without an error. Resolves with a function that ends this. The test's own
// namespace is the host {ipv4: "10.77.0.1", via: [], device: "hub"}.
async function separate(host, others) {
  const pairs = others.flatMap((other) => [[host, other], [other, host]]);
  const forEach = (command) =>
    Promise.all(pairs.map(([from, to]) => shell(`ip neighbour ${command(to)} dev ${from.device ?? "eth0"}`, from.via)));
  await forEach((to) => `replace ${to.ipv4} lladdr ${NOWHERE} nud permanent`);
  return () => forEach((to) => `delete ${to.ipv4}`);
}

const call = (port, type, args) =>
  httpGet(port, `/api/user_service/${type}?user_id=u`,
    { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(args) });

module.exports = { addGateway, call, example, separate, startCluster };
