// A small container platform for tests: hosts with a network namespace each, a bridge between them, and a name server.
// The test file itself runs in a namespace of its own, so nothing leaves the test and no epmd listens on its loopback.
//
//     const skip = enterNamespaces(); // first in the file; it says why the tests cannot run, if so
//     const platform = await Platform.start();
//     const node = await platform.node("kubernetes"); // listed under SERVICE
//     const gateway = await platform.run.gateway(text); // with discovery: {dns: [SERVICE]}
"use strict";
const { execFile, spawnSync } = require("node:child_process");
const crypto = require("node:crypto");
const dgram = require("node:dgram");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const { promisify } = require("node:util");
const { BeamNode, Child, ROOT, Run, eventually } = require("../harness");

const SERVICE = "myapp.internal";
const COMMON_PORT = 6789;
const ENV = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin:/sbin` };
const exec = (program, ...args) => promisify(execFile)(program, args, { env: ENV });
const shell = (script, via = []) => exec(...via, "sh", "-ec", script);

// Runs this program again in new namespaces and ends with it. Returns false in there, or the reason for a skip.
function enterNamespaces() {
  if (process.env.TEST_PLATFORM) return false;
  const flags = [...(process.getuid() === 0 ? [] : ["--map-root-user"]), "--net", "--mount"];
  const trial = "ip link add b0 type bridge; ip link add type veth; ip address add fd77::1/64 dev b0; " +
    "mount --bind /dev/null /etc/resolv.conf; unshare --uts nsenter --version";
  const tried = spawnSync("unshare", [...flags, "sh", "-ec", trial], { env: ENV, encoding: "utf8" });
  if (tried.status !== 0) return `needs namespaces (${tried.error?.message ?? tried.stderr.trim()}): run it as root`;
  const args = [...flags, process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const stdio = process.execArgv.some((flag) => flag.endsWith("reporter.js")) ? [0, 1, 2, 3] : "inherit";
  process.exit(spawnSync("unshare", args, { env: { ...ENV, TEST_PLATFORM: "1" }, stdio }).status ?? 1);
}

function addressBytes(address) {
  if (net.isIPv4(address)) return Buffer.from(address.split(".").map(Number));
  const [head, tail] = address.split("::").map((part) => part.split(":").map((group) => group.padStart(4, "0")));
  return Buffer.from(head.join("") + tail.join("").padStart(32 - 4 * head.length, "0"), "hex");
}

// Answers A and AAAA questions, over TCP if the answer is long. `mode` is "answer", "fail" or "hang".
class NameServer {
  constructor() {
    this.records = new Map();
    this.asked = new Set();
    this.rounds = []; // the times at which a lookup of SERVICE began
    this.mode = "answer";
  }

  add(name, address) {
    this.records.set(name, (this.records.get(name) ?? new Set()).add(address));
  }

  remove(name, address) {
    this.records.get(name)?.delete(address);
  }

  answer(question, limit) {
    const labels = [];
    let at = 12;
    for (; question[at]; at += question[at] + 1) {
      labels.push(question.toString("latin1", at + 1, at + 1 + question[at]));
    }
    const name = labels.join(".");
    const type = question.readUInt16BE(at + 1);
    this.asked.add(name);
    if (name === SERVICE && type === 1 && limit === 512) this.rounds.push(Date.now());
    const known = this.mode === "answer" ? [...(this.records.get(name) ?? [])] : [];
    const records = known.filter((address) => type === (net.isIPv4(address) ? 1 : 28)).map(addressBytes)
      .map((bytes) => Buffer.concat([Buffer.from([0xc0, 12, 0, type, 0, 1, 0, 0, 0, 0, 0, bytes.length]), bytes]));
    const head = Buffer.from(question.subarray(0, at + 5));
    const isCut = head.length + Buffer.concat(records).length > limit;
    const code = this.mode === "fail" ? 2 : known.length ? 0 : 3;
    head.writeUInt16BE(0x8580 | (isCut ? 0x200 : 0) | code, 2);
    head.fill(0, 6, 12).writeUInt16BE(isCut ? 0 : records.length, 6);
    return Buffer.concat([head, ...(isCut ? [] : records)]);
  }

  serve(socket) {
    let rest = Buffer.alloc(0);
    socket.unref().on("error", () => {}).on("data", (data) => {
      rest = Buffer.concat([rest, data]);
      while (rest.length >= 2 && rest.length >= 2 + rest.readUInt16BE(0)) {
        const answer = this.answer(rest.subarray(2), 65535);
        socket.write(Buffer.concat([Buffer.from([answer.length >> 8, answer.length & 255]), answer]));
        rest = rest.subarray(2 + rest.readUInt16BE(0));
      }
    });
  }

  async listen(address) {
    const udp = dgram.createSocket("udp4").unref().on("message", (question, from) => {
      if (this.mode !== "hang") udp.send(this.answer(question, 512), from.port, from.address);
    });
    await new Promise((resolve) => udp.bind(53, address, resolve));
    const tcp = net.createServer((socket) => this.serve(socket)).unref();
    await new Promise((resolve) => tcp.listen(53, address, resolve));
  }
}

// How each platform names a node, and under which address it lists it (N-003, N-004, N-006, N-007).
const STYLES = {
  fly: (host, release) => ({
    name: ["--name", `myapp-${release}@${host.ipv6}`], flags: "-proto_dist inet6_tcp", address: host.ipv6,
  }),
  kubernetes: (host) => ({ name: ["--name", `myapp@${host.ipv4}`] }),
  container: () => ({ name: ["--sname", "myapp"] }),
  "no epmd": (host) => ({
    name: ["--name", `myapp@${host.ipv4}`], flags: `-erl_epmd_port ${COMMON_PORT}`, epmd: false,
  }),
};

class Platform {
  static async start() {
    if (!process.env.TEST_PLATFORM) throw new Error("enterNamespaces() must come first");
    const platform = new Platform();
    // Packets to 10.78.0.0/16 vanish, like those to a pod that has gone (N-028).
    await shell(`ip link set lo up; ip link add hub address 02:00:00:00:00:01 type bridge; ip link set hub up
      ip address add 10.77.0.1/16 dev hub; ip address add fd77::1/64 dev hub nodad
      ip link add void type veth peer name sink; ip link set void arp off up; ip link set sink up
      ip route add 10.78.0.0/16 dev void`);
    platform.run = await Run.start();
    await platform.run.epmd.kill();
    const resolver = path.join(platform.run.dir, "resolv.conf");
    fs.writeFileSync(resolver, "nameserver 10.77.0.1\noptions timeout:1 attempts:1\n");
    await exec("mount", "--bind", resolver, "/etc/resolv.conf");
    platform.dns = new NameServer();
    await platform.dns.listen("10.77.0.1");
    platform.hosts = 1;
    return platform;
  }

  // Returns a host with new addresses and a name that DNS does not know. `via` is a command that runs a program there.
  async host({ epmd = true } = {}) {
    const n = ++this.hosts;
    const name = `c${crypto.randomBytes(5).toString("hex")}`;
    const script = `hostname ${name}; echo made; exec cat`;
    const holder = this.run.add(new Child(name, "unshare", ["--net", "--uts", "sh", "-ec", script]));
    await holder.waitLine(/^made$/);
    const via = ["nsenter", "--net", "--uts", "--target", String(holder.process.pid)];
    const host = { name, via, ipv4: `10.77.${n >> 8}.${n & 255}`, ipv6: `fd77::${n.toString(16)}`, children: [holder] };
    await shell(`ip link add v${n} type veth peer name eth0 netns ${holder.process.pid}
      ip link set v${n} master hub up`);
    await shell(`ip link set lo up; ip address add ${host.ipv4}/16 dev eth0
      ip address add ${host.ipv6}/64 dev eth0 nodad; ip link set eth0 up`, via);
    if (epmd) {
      host.children.push(this.run.add(new Child("epmd", via[0], [...via.slice(1), "epmd"], { env: this.run.env })));
      await eventually(() => shell(`epmd -port ${this.run.epmdPort} -names`, via), `epmd answers on ${name}`);
    }
    return host;
  }

  // Starts a node that runs TestNode on the host. `name` is ["--name", NAME], ["--sname", NAME] or [].
  async beam(host, { name, flags = "", main = "TestNode.main()", env = {} }) {
    const erl = `+S 2 +sbwt none +sbwtdcpu none +sbwtdio none -start_epmd false ${flags}`;
    const code = path.join(ROOT, "build", "erl");
    const args = [...host.via.slice(1), "elixir", ...name, "-pa", code, "--erl", erl, "-e", main];
    const options = { env: { ...this.run.env, ...env }, cwd: this.run.dir };
    const node = this.run.add(new BeamNode(name[1] ?? "node", host.via[0], args, options));
    node.node = /=> ready (\S+)/.exec(await node.waitLine(/=> ready/, 30000))[1];
    return Object.assign(node, { host, address: host.ipv4 });
  }

  // Starts a node on a new host, in one of the STYLES, and lists it in DNS unless `listed` is false.
  async node(style, { release = "1", listed = true, ...more } = {}) {
    const host = await this.host({ epmd: STYLES[style]({}).epmd });
    const { address = host.ipv4, ...how } = STYLES[style](host, release);
    const node = Object.assign(await this.beam(host, { ...how, ...more }), { address });
    if (listed) this.dns.add(SERVICE, address);
    return node;
  }

  // Ends the node and its host as a deploy does.
  async remove(node, signal = "SIGTERM") {
    this.dns.remove(SERVICE, node.address);
    await node.kill(signal);
    await Promise.all(node.host.children.map((child) => child.kill()));
  }

  // Starts a gateway on the host, whose address replaces @IP@. Its port is also open on the test's own loopback.
  async gateway(host, text, options = {}) {
    const settings = text.replaceAll("@IP@", host.ipv4);
    const gateway = await this.run.gateway(settings, { ...options, via: host.via, wait: false });
    const forward = (near) => {
      const far = net.connect(gateway.port, host.ipv4);
      for (const [from, to] of [[near, far], [far, near]]) from.unref().on("error", () => to.destroy()).pipe(to);
    };
    await new Promise((resolve) => net.createServer(forward).unref().listen(gateway.port, "127.0.0.1", resolve));
    return options.wait === false ? gateway : gateway.ready();
  }

  stop() {
    return this.run.stop();
  }
}

module.exports = { COMMON_PORT, Platform, SERVICE, STYLES, enterNamespaces, shell };
