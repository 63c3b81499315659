// Nodes with a loopback address each, and gateways with a DNS answer each (tests/torture/file_dns.c). Unlike
// platform.js, this needs no namespaces. The nodes share one epmd, so their names differ before the @ too.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const { Conn } = require("../client");
const { BeamNode, ROOT, ctl, eventually } = require("../harness");

const DNS_NAME = "pods.test";
const API =
  'sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api, in_order: false}]}]';
const SERVICE = 'services: [{service: pods, nodes: ["pod*@*"], module: PodService, function: get_config}]';
const KEYS = Array.from({ length: 60 }, (_, i) => `key ${i}`);
const PAGES = `Code.require_file("${ROOT}/tests/hosted/table/pages_node.exs")`;

const addressOf = (number) => `127.0.0.${10 + number}`;
const listensOn = (address) => `-kernel inet_dist_use_interface {${address.replaceAll(".", ",")}}`;

// Starts podNUMBER@ADDRESS. Its command line returns, as a release's does, so that it does not count as starting.
async function startPod(run, number, options = {}) {
  const { address = addressOf(number), name = `pod${number}@${address}`, first = ":ok", env = {} } = options;
  const { flags = "", bind = listensOn(address) } = options;
  const erl = `-start_epmd false +S 1 +sbwt none +sbwtdcpu none +sbwtdio none ${bind} ${flags}`;
  const main = `${first}; System.no_halt(true); spawn(&TestNode.main/0)`;
  const args = ["--name", name, "-pa", `${ROOT}/build/erl`, "--erl", erl, "-e", main];
  const pod = run.add(new BeamNode(name, "elixir", args, { env: { ...run.env, ...env }, cwd: run.dir }));
  await pod.waitLine(/=> ready/, 120000);
  return Object.assign(pod, { node: name, address });
}

const connect = async (from, to) => assert.equal(await from.run(`Node.connect(:"${to.node}")`), "true");

// What DNS tells one gateway.
class Dns {
  constructor(run, name) {
    const library = `${run.dir}/file_dns.so`;
    if (!fs.existsSync(library)) {
      execFileSync("cc", ["-shared", "-fPIC", "-o", library, `${ROOT}/tests/torture/file_dns.c`]);
    }
    this.file = `${run.dir}/${name}.dns`;
    this.log = `${this.file}.log`;
    this.env = { LD_PRELOAD: library, FILE_DNS: this.file, FILE_DNS_LOG: this.log };
    fs.writeFileSync(this.log, "");
  }

  list(...pods) {
    fs.writeFileSync(`${this.file}.next`, pods.map((pod) => pod.address).join("\n"));
    fs.renameSync(`${this.file}.next`, this.file);
  }

  fail() {
    fs.rmSync(this.file);
  }

  async rounds(count) {
    const wanted = fs.statSync(this.log).size + count;
    await eventually(() => fs.statSync(this.log).size >= wanted, `${count} further lookups`);
  }
}

let gateways = 0;

// Starts a gateway without waiting for its nodes. If `listed` is given, it looks for nodes in a DNS that lists those.
// `discovery` and `node` are added to the sections of those names. Health waits a tenth of its usual times.
async function startGateway(run, settings, { listed, discovery = "", interval = 200, node = "", ...options } = {}) {
  const name = `gateway${++gateways}`;
  const dns = listed && new Dns(run, name);
  dns?.list(...listed);
  const text = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", ${node}}
listen: {address: 127.0.0.1, port: @PORT@}
control: {socket: ${run.dir}/${name}.sock}
limits: {connects_per_s_per_address: 10000}
discovery: {${dns ? `dns: [${DNS_NAME}], interval_ms: ${interval}, ` : ""}${discovery}}
${settings}
`;
  const env = { ...dns?.env, BEAMGATE_TEST_HEALTH_STEP_MS: "200", ...options.env };
  const gateway = await run.gateway(text, { name, wait: false, ...options, env });
  await eventually(async () => (await ctl(gateway, "nodes")).code === 0, `${name} answers ctl`);
  return Object.assign(gateway, { dns });
}

const rowsOf = async (gateway, table) => (await ctl(gateway, table, "--json")).json;
const findings = async (gateway) => (await rowsOf(gateway, "health")).checks.beamgate.findings;
const finding = (gateway, check) =>
  eventually(async () => (await findings(gateway)).find((f) => f.check === check), `the finding ${check}`);
const hasFinding = async (gateway, check) => (await findings(gateway)).some((f) => f.check === check);
const namesOf = (pods) => pods.map((pod) => pod.node).sort();

// Calls the function with each of KEYS, and returns the nodes that have answered. No call may fail.
async function nodesOfKeys(gateway, type) {
  const conn = await (await Conn.open(gateway)).join();
  const nodes = [];
  for (const key of KEYS) {
    const { push } = await conn.call(type, { key }, { service: "pods" });
    assert.ok(push.success, JSON.stringify(push));
    nodes.push(push.result);
  }
  await conn.close();
  return nodes;
}

const distinct = (names) => [...new Set(names)].sort();
const workersOf = async (gateway) => distinct(await nodesOfKeys(gateway, "free"));

// Resolves when exactly these pods get the calls without a key.
const callsGoTo = (gateway, pods) =>
  eventually(
    async () => {
      assert.deepEqual(await workersOf(gateway), namesOf(pods));
      return true;
    },
    `calls go to ${namesOf(pods)}`,
  );

// Resolves when each worker of the gateway has pulled the functions of each pod.
async function hasPulled(gateway, pods, workers = [""]) {
  for (const worker of workers) {
    for (const pod of pods) await gateway.waitLine(new RegExp(`functions pulled.*node="${pod.node}".*${worker}$`));
  }
}

module.exports = {
  API,
  DNS_NAME,
  Dns,
  PAGES,
  SERVICE,
  addressOf,
  callsGoTo,
  connect,
  distinct,
  finding,
  findings,
  hasFinding,
  hasPulled,
  namesOf,
  nodesOfKeys,
  rowsOf,
  startGateway,
  startPod,
  workersOf,
};
