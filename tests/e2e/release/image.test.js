// Builds the Dockerfile by the manual's line, and runs in that image each command that an example has for it.
// examples.test.js has what buildah cannot give: process 1 and a read-only root. KEEP_IMAGE=1 uses the last image.
// @containers
// @unsanitized it runs the image's own program
"use strict";
const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const crypto = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const yaml = require("js-yaml");
const { childrenOf, killTree } = require("../../runner/process_tree");
const { Conn } = require("../client");
const { Child, ROOT, eventually, freePort, httpGet, linesOf } = require("../harness");
const { phoenixToken, podCommand, publish } = require("../support/containers");
const { block, fill, output, write } = require("../support/manual");
const { Platform, enterNamespaces } = require("../support/platform");

const FOLDER = path.join(ROOT, "build/containers");
const BUILD_LOG = path.join(FOLDER, "build.log");
const PATH = `${process.env.PATH}:/usr/sbin:/sbin`;
const BUILDAH = { env: { PATH, BUILDAH_ISOLATION: "chroot", CONTAINERS_STORAGE_CONF: `${FOLDER}/storage.conf` } };
const PAGES = `Code.require_file("${ROOT}/tests/hosted/table/pages_node.exs"); TestNode.main()`;

const buildah = (...args) => `${execFileSync("buildah", args, BUILDAH)}`.trim();
const example = (name) => yaml.loadAll(fs.readFileSync(path.join(ROOT, "rel", name), "utf8"));
const wordsOf = (line, env) => `${execFileSync("sh", ["-c", `printf '%s\\n' ${line}`], { env })}`.trim().split("\n");
const forPages = (words) => words.map((word) => word.replace("MyappWeb.Endpoint", "Pages.Endpoint"));

// The build needs the network, so it comes before the namespaces. Returns the reason for a skip.
function buildImage() {
  if (process.getuid() !== 0) return "buildah and debootstrap need root: run it as root";
  const lacking = ["buildah", "debootstrap"].find((tool) => spawnSync(tool, ["--version"], BUILDAH).error);
  if (lacking) return `needs ${lacking}: make deps`;
  if (process.env.TEST_PLATFORM || process.env.KEEP_IMAGE) return false;
  fs.mkdirSync(FOLDER, { recursive: true });
  const log = fs.openSync(BUILD_LOG, "w");
  const args = ["tests/containers/image.sh", ...wordsOf(linesOf("docs/install.md", "docker build")).slice(2)];
  const { status } = spawnSync("sh", args, { cwd: ROOT, stdio: ["ignore", log, log] });
  assert.equal(status, 0, fs.readFileSync(BUILD_LOG, "utf8").slice(-2000));
  return false;
}

const skip = buildImage() || enterNamespaces();
let platform;

const settingsOf = (image) => JSON.parse(buildah("inspect", "--type", "image", image)).Docker.config;
const descendants = (pid) => childrenOf(pid).flatMap((child) => [child, ...descendants(child)]);

// Returns a function that starts a command in a new container of the image, on that host.
function container(image, host, variables) {
  const name = buildah("from", "--pull-never", image);
  const env = Object.entries({ ...variables, ERL_EPMD_PORT: platform.run.epmdPort });
  const usual = ["--cap-drop=all", "--volume=/etc/resolv.conf:/etc/resolv.conf:ro"];
  return (command, more = []) => {
    const options = [...usual, ...env.map((pair) => `--env=${pair.join("=")}`), ...more];
    const [program, ...args] = [...host.via, "buildah", "run", ...options, name, "--", ...command];
    return platform.run.add(new Child("container", program, args, BUILDAH));
  };
}

async function stopsInOrder(gateway) {
  const statusOf = (pid) => fs.readFileSync(`/proc/${pid}/status`, "utf8");
  const pid = descendants(gateway.process.pid).find((one) => /^Name:\s+beamgate$/m.test(statusOf(one)));
  assert.match(statusOf(pid), /^Uid:\s+10001\s/m);
  process.kill(Number(pid), "SIGTERM");
  await output(gateway);
}

async function answerOf(host, port, route) {
  const near = await publish(host.ipv4, Number(port));
  const get = () => httpGet(near, route, { headers: { host: "shop.test" } });
  return (await eventually(() => get().then((answer) => answer.status === 200 && answer), route)).body;
}

const offerUsers = (node) =>
  node.run(`Code.compile_string(~S'''\n${block("services.md", "elixir", "defmodule MyApp.Supporter")}''')`);

async function getsAda(gateway, host, published, params) {
  await gateway.waitLine(/functions pulled/);
  const port = await publish(host.ipv4, Number(published.split(":").at(-1)));
  const conn = await (await Conn.open({ port }, `${params}&vsn=2.0.0`)).join();
  const request = { service: "users", request_type: "get_user", request_id: "1", args: { id: "1" } };
  conn.send(["1", "2", "api:lobby", "phoenix_gen_api", request]);
  assert.deepEqual((await conn.recvJson())[4].result, { id: "1", name: "Ada" });
  await conn.close();
}

describe("the image", { skip }, () => {
  let application;
  before(async () => {
    platform = await Platform.start();
    const env = { PAGES_OWN_PORT: await freePort() };
    application = await platform.node("kubernetes", { main: PAGES, env, listed: false });
    platform.dns.add("myapp-nodes", application.address);
  });
  after(async () => {
    for (const child of platform.run.children)
      if (child.name === "container" && !child.exit) killTree(child.process.pid);
    await platform.stop();
    buildah("rm", "--all");
  });

  it("makes its user without a warning", () => {
    assert.doesNotMatch(fs.readFileSync(BUILD_LOG, "utf8"), /useradd.*warning/);
  });

  it("serves pages by the line of deploy.md on an exposed port, and passes its own health check", async () => {
    const host = await platform.host({ epmd: false });
    const env = { RELEASE_COOKIE: platform.run.cookie, DNS_CLUSTER_QUERY: "myapp-nodes" };
    const start = container("beamgate", host, env);
    const gateway = start(forPages(wordsOf(linesOf("docs/deploy.md", "beamgate --application"))));
    const [, port] = / port=(\d+)/.exec(await gateway.waitLine(/listening for clients/));
    const { ExposedPorts, Healthcheck } = settingsOf("beamgate");
    assert.ok(ExposedPorts[`${port}/tcp`], `port ${port} is exposed`);
    assert.equal(await answerOf(host, port, "/node"), application.node);
    await output(start(["sh", "-c", Healthcheck.Test[1]]));
    await stopsInOrder(gateway);
  });

  it("serves pages by rel/kubernetes.yml, and passes its probes", async (t) => {
    const [pod] = example("kubernetes.yml").find(({ kind }) => kind === "Deployment").spec.template.spec.containers;
    const portOf = (name) => pod.ports.find((port) => port.name === name).containerPort;
    const host = await platform.host({ epmd: false });
    const { command, env } = podCommand(pod, host, platform.run.cookie);
    const start = container(pod.image, host, { ...env, ERL_EPMD_RELAXED_COMMAND_CHECK: "1" });
    // buildah gives the container no process namespace, with which its epmd would end.
    t.after(() => start(["epmd", "-kill"]).exited);
    const gateway = start(forPages(command));
    await gateway.waitLine(/listening for clients/);
    for (const { httpGet: probe } of [pod.livenessProbe, pod.readinessProbe])
      await answerOf(host, portOf(probe.port), probe.path);
    assert.equal(await answerOf(host, portOf("clients"), "/node"), application.node);
    await output(start(pod.lifecycle.preStop.exec.command));
    await stopsInOrder(gateway);
  });

  it("serves a call by rel/compose.yml, and passes its health check", async () => {
    const { image, command, environment, ports, healthcheck } = example("compose.yml")[0].services.beamgate;
    const secrets = { RELEASE_COOKIE: platform.run.cookie, SECRET_KEY_BASE: crypto.randomBytes(32).toString("hex") };
    const node = await platform.node("container", { listed: false });
    await offerUsers(node);
    platform.dns.add("myapp", node.address);
    const host = await platform.host({ epmd: false });
    const start = container(image, host, { ...environment, ...secrets });
    const gateway = start([...settingsOf(image).Entrypoint, ...command]);
    await getsAda(gateway, host, ports[0], `token=${phoenixToken(secrets.SECRET_KEY_BASE, "user socket")}`);
    await output(start(healthcheck.test.slice(1)));
    await stopsInOrder(gateway);
  });

  it("serves a developer's node by the manual's docker run line", async () => {
    const words = wordsOf(fill(linesOf("docs/install.md", "docker run"), { "docker run": "" }), platform.run.env);
    const valuesOf = (flag) => words.filter((_, i) => words[i - 1] === flag);
    const [image, ...args] = words.slice(words.indexOf("beamgate"));
    const node = await platform.beam(await platform.host(), { name: ["--name", "app@127.0.0.1"] });
    await offerUsers(node);
    platform.dns.add("host.docker.internal", node.address);
    const host = await platform.host({ epmd: false });
    const start = container(image, host, Object.fromEntries(valuesOf("-e").map((pair) => pair.split("="))));
    const gateway = start([...settingsOf(image).Entrypoint, ...args]);
    await getsAda(gateway, host, valuesOf("-p")[0], "user_id=42");
    await stopsInOrder(gateway);
  });

  it("names the user who may not read a mounted cookie, and a missing /dev", async () => {
    const host = await platform.host({ epmd: false });
    const command = ["beamgate", "--application", "app@127.0.0.1", "--endpoint", "App.Endpoint"];
    const cookie = write(platform.run.dir, "cookie", "secret");
    const start = container("beamgate", host, {});
    const denied = start([...command, "--cookie-file", "/cookie"], [`--volume=${cookie}:/cookie`]);
    await denied.waitLine(/Permission denied for user 10001/);

    const root = buildah("mount", buildah("from", "--pull-never", "beamgate"));
    fs.rmSync(path.join(root, "dev"), { recursive: true });
    const bare = new Child("chroot", "chroot", [root, ...command], { env: { PATH, RELEASE_COOKIE: "secret" } });
    await platform.run.add(bare).waitLine(/cannot start.*\/dev\/urandom/);
  });
});
