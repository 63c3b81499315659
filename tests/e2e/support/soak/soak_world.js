// The nodes and gateways of one round of the soak.
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const { Certs } = require("../../certs");
const { POSIX, ROOT, WORKERS, eventually, freePort, httpGet } = require("../../harness");
const { killTree } = require("../../../runner/process_tree");
const { startDesk } = require("../helpdesk");
const pages = require("../pages_rig");
const { clusterSettings, draw, ownSettings, textOf } = require("./soak_config");
const { CHANNEL, Gaps } = require("./soak_gaps");
const { Ledger } = require("./soak_ledger");
const { BOOT_MS, Boots, SMALL_VM } = require("./soak_nodes");
const { startPods } = require("./soak_pods");

const GATEWAYS = ["full", "left", "right"];

// A further gateway that comes and goes, for the readers of numbered messages.
const PASSING = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, long_poll_ms: 1000, channels: [${CHANNEL}]}]
pubsub: {names: [MyApp.PubSub], nodes: [news@127.0.0.1]}
`;

const requireFile = (name) => `Code.require_file("${ROOT}/tests/hosted/${name}")`;

class World {
  nodes = {};
  pushes = 0;
  ticks = 0;
  busy = new Set(); // the kinds of traffic that have not ended
  hasEnded = false;
  isDeploying = false;
  runs = 0; // gateways that were started under `beamgate run`

  constructor(seed) {
    this.seed = seed;
  }

  async start() {
    const run = (this.run = await pages.startRun());
    const certs = new Certs(run);
    this.authority = certs.authority();
    this.certificate = certs.leaf("soak", this.authority);
    this.collector = http.createServer((request, response) => request.resume().on("end", () => response.end()));
    await once(this.collector.listen(0, "127.0.0.1"), "listening");
    this.ledger = new Ledger(run.dir);
    [this.underRun] = await Promise.all([this.startUnderRun(), this.startNodes()]);
    this.gateways = this.ledger.gateways;
    for (const [number, name] of GATEWAYS.entries()) {
      const place = await this.place(name, this.nodes.steady.node);
      this.gateways.push(await this.startGateway(draw(clusterSettings(place), place, this.seed, number), place));
    }
    // A gateway with services is ready without an application.
    for (const gateway of this.gateways)
      for (const line of [/ready for clients.*app1@/, /ready for clients.*app2@/, /ready for pages.*pages@/])
        await gateway.waitLine(line);
    await eventually(() => this.push(), "the first push");
    this.gaps = new Gaps(run, this.boots, this.nodes.steady, this.gateways, PASSING);
    await this.gaps.start();
    this.noteProgress("all have started");
  }

  // A round may take any time, as long as it gets on.
  noteProgress(text) {
    this.progressAt = Date.now();
    console.log(`     progress: ${text}`);
  }

  async startNodes() {
    const { nodes } = this;
    this.boots = new Boots(this.run);
    nodes.pages = await pages.startNode(this.run, "pages", SMALL_VM); // The first may have to compile the stand-in.
    await Promise.all(["steady", "s1", "s2", "s3", "deployed", "single", "app1"].map((name) => this.startNode(name)));
    for (const name of ["desk", "front"]) {
      nodes[name] = await startDesk(this.run, name, SMALL_VM);
      await nodes[name].run("Logger.configure(level: :critical)");
    }
    for (const name of ["s3", "single"]) await this.boots.prepareSlow(name, nodes.steady);
    const spares = ["deployed", "app2", "app2", "news", "guest"]; // Two kinds of event end app2.
    await Promise.all([this.startNode("app2"), ...spares.map((name) => this.boots.prepare(name))]);
    await startPods(this.run);
    await nodes.pages.run("Logger.configure(level: :critical)");
    await nodes.steady.run("TestPubSub.start(2)");
    await nodes.s1.run("TestApp.Presence.start()");
    this.noteProgress("the nodes have started");
  }

  async startNode(name, duringBoot) {
    this.nodes[name] = await this.boots.start(name, duringBoot);
  }

  async place(name, steadyNode) {
    const [adminPort, tlsPort] = [await freePort(), await freePort()];
    const collector = `http://127.0.0.1:${this.collector.address().port}`;
    return { name, dir: this.run.dir, adminPort, tlsPort, certificate: this.certificate, collector, steadyNode };
  }

  async startGateway(settings, { name, adminPort, tlsPort }, options) {
    const gateway = await this.run.gateway(textOf(settings), { name, ...options });
    const tls = { port: tlsPort, ca: this.authority.pem };
    const hasWorkers = !POSIX && Boolean(settings.workers ?? WORKERS);
    return Object.assign(gateway, { settings, adminPort, tls, hasWorkers });
  }

  // Starts an application under `beamgate run`. Its node has the service `steady`, and no link to the cluster.
  async startUnderRun() {
    const number = GATEWAYS.length + this.runs++;
    const place = await this.place(`run${number}`, `own${number}@127.0.0.1`);
    const settings = draw(ownSettings(place), place, this.seed, number);
    const vm = `--name ${place.steadyNode} --erl "${SMALL_VM}"`;
    const via = ["sh", "-c", `exec "$0" run --config "$1" -- elixir ${vm} -pa "$CODE" -e "$MAIN"`];
    const MAIN = `SoakService.start(); ${requireFile("table/run_node.exs")}; Process.sleep(:infinity)`;
    const env = { MAIN, CODE: `${ROOT}/build/erl`, PHX_SERVER: "true" };
    const gateway = await this.startGateway(settings, place, { via, env, wait: false });
    await gateway.waitLine(/the port is open/, BOOT_MS);
    return Object.assign(gateway, { isAlone: true });
  }

  // Runs Elixir once for each gateway, whose name is `gw`. Returns whether no rpc has failed, as it may in an upgrade.
  async onAll(code, node = this.nodes.steady) {
    const names = this.gateways.map((gateway) => `:"${gateway.node}"`);
    const answers = `List.flatten(for gw <- [${names}] do\n${code}\nend)`;
    const isSound = "fn {:badrpc, _} -> false; {:error, _} -> false; _ -> true end";
    return (await node.run(`Enum.all?(${answers}, ${isSound})`, BOOT_MS)) === "true";
  }

  push() {
    const functions = 'SoakService.Supporter.functions("pushed", [node()])';
    const config = `TestPusher.config("pushed", "1.0.${++this.pushes}", ${functions})`;
    return this.onAll(`TestPusher.push(gw, ${config})`, this.nodes.s1);
  }

  // Returns the lines in which a gateway or worker has ended without being told to.
  aborts() {
    const isAbort = (line) => /broken invariant|level=error.*worker ended(?!.* signal=9)/.test(line);
    return this.run.children
      .filter((child) => child.sanitizerLog)
      .flatMap((gateway) => {
        const lines = gateway.lines.slice(gateway.linesSeen).filter(isAbort);
        gateway.linesSeen = gateway.lines.length;
        if (gateway.exit && !gateway.stopping) lines.push(`ended with ${JSON.stringify(gateway.exit)}`);
        return lines.map((line) => `${gateway.name}: ${line}`);
      });
  }

  // After a failure no drain is waited for, since clients and held calls may still be there.
  kill() {
    for (const child of this.run.children) {
      child.stopping = child.mayCrash = true;
      if (!child.exit) killTree(child.process.pid);
    }
    return Promise.all(this.run.children.map((child) => child.exited));
  }

  // Writes the output of each process, the gateways' files and the events into a folder that outlasts the round.
  // Returns the folder.
  keepLogs() {
    const folder = `${ROOT}/build/test-logs/soak-${this.seed}-${Date.now()}`;
    fs.mkdirSync(folder, { recursive: true });
    for (const { name, lines, file } of this.run.children) {
      fs.appendFileSync(`${folder}/${name}.log`, `${lines.join("\n")}\n`);
      if (file) fs.copyFileSync(file, `${folder}/${name}.yml`);
    }
    for (const { at, name } of this.events?.log ?? []) fs.appendFileSync(`${folder}/events.log`, `${at} ${name}\n`);
    return folder;
  }

  async stop() {
    try {
      await this.run?.stop();
    } finally {
      this.collector?.close();
      this.collector?.closeAllConnections();
    }
  }
}

// Returns the gateway's metrics of that type, each summed over its labels.
async function metricsOf(gateway, type) {
  const { status, body } = await httpGet(gateway.adminPort, "/metrics");
  assert.equal(status, 200);
  const sums = {};
  for (const [, name] of body.matchAll(new RegExp(`^# TYPE beamgate_(\\w+) ${type}$`, "gm"))) sums[name] = 0;
  for (const [, name, value] of body.matchAll(/^beamgate_(\w+).* (\S+)$/gm))
    if (name in sums) sums[name] += Number(value);
  return sums;
}

module.exports = { World, metricsOf };
