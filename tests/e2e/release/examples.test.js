// Runs the command and the environment of each example in rel/ as a container would: as process 1 of user 10001 on a
// read-only root, in a network of its own. Kubernetes, Fly.io and Docker themselves are not run.
// @needs network namespaces
"use strict";
const { Platform, SERVICE, enterNamespaces } = require("../support/platform");

const skip = enterNamespaces();
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const yaml = require("js-yaml");
const { Conn } = require("../client");
const { BINARY, Child, ROOT, eventually, httpGet } = require("../harness");
const { OWN_IMAGE, phoenixToken, podCommand, publish, startContainer } = require("../support/containers");
const { block, output } = require("../support/manual");
const { QUICK, buildRelease } = require("../support/run_rig");

const STANDIN = `Code.require_file(${JSON.stringify(path.join(ROOT, "tests/hosted/standin.exs"))}); TestNode.main()`;
const example = (name) =>
  fs.readFileSync(path.join(ROOT, "rel", name), "utf8").replace("MyappWeb.Endpoint", "App.Endpoint");
let platform, release;

const container = (...args) => startContainer(platform, ...args);

const passes = (gateway, port, route) =>
  eventually(async () => gateway.exit || (await httpGet(port, route)).status === 200, route).then(
    () => assert.ok(!gateway.exit, gateway.log()),
    (error) => assert.fail(`${error.message}\n${gateway.log()}`),
  );

async function joinsRoom(port) {
  const conn = await Conn.open({ port }, "user=ann&vsn=2.0.0");
  conn.send(["1", "1", "room:1", "phx_join", {}]);
  assert.equal((await conn.recvJson())[4].status, "ok");
  await conn.close();
}

describe("the examples for containers", { skip }, () => {
  before(async () => {
    platform = await Platform.start();
  });
  after(() => platform?.stop());

  // Starts the application's own container.
  async function application(words, env) {
    release ??= buildRelease(platform.run).release;
    const host = await platform.host({ epmd: false });
    const command = words.map((word) => word.replace("/app/", "/run/app/"));
    const variables = { ...QUICK, LANG: "C.UTF-8", RELEASE: release, ...env(host) };
    const child = container(host, command, variables);
    await child.waitLine(/the port is open/);
    return Object.assign(child, { host });
  }

  it("rel/fly.toml: two machines in a cluster each serve their own node, behind Fly's proxy", async () => {
    const text = example("fly.toml");
    const [command, PORT] = [/^app = "(\/.*)"/m.exec(text)[1], /^PORT = "(.*)"/m.exec(text)[1]];
    assert.equal(/^internal_port = (\d+)/m.exec(text)[1], PORT);
    const env = (host) => ({ PORT, FORCE_SSL: "true", ENV_SH: `export ERL_AFLAGS="-proto_dist inet6_tcp"
      export RELEASE_DISTRIBUTION=name RELEASE_NODE=myapp-01JABC@${host.ipv6}` });
    const machines = [await application(command.split(" "), env), await application(command.split(" "), env)];
    const nameOf = ({ host }) => `myapp-01JABC@${host.ipv6}`;
    const join = `true = Node.connect(:"${nameOf(machines[1])}")`;
    assert.equal((await machines[0].exec(["/run/app/bin/myapp", "rpc", join])).code, 0);
    const headers = { "x-forwarded-proto": "https", "fly-client-ip": "203.0.113.7", "x-forwarded-for": "198.51.100.1" };
    for (const machine of machines) {
      const port = await publish(machine.host.ipv6, Number(PORT));
      for (let i = 0; i < 4; i++) assert.equal((await httpGet(port, "/node", { headers })).body, nameOf(machine));
      assert.match((await httpGet(port, "/seen", { headers })).body, /remote_ip: 203\.0\.113\.7/);
      assert.equal((await machine.exec(["beamgate", "ctl", "health", "--strict"])).code, 0);
    }
    for (const machine of machines) await machine.stop();
  });

  it("rel/compose.yml and the guide's line: a release whose short name no resolver knows", async () => {
    const { command, ports } = yaml.load(example("compose.yml")).services.web;
    const line = JSON.parse(block("phoenix.md", "dockerfile").replace("CMD", ""));
    for (const [words, scheme] of [[command, "http"], [line, "https"]]) {
      const app = await application(words, () => ({}));
      const port = await publish(app.host.ipv4, Number(ports[0].split(":")[1]));
      const { body } = await httpGet(port, "/seen", { headers: { "x-forwarded-proto": "https" } });
      assert.match(body, new RegExp(`^url: ${scheme}:`, "m"));
      await app.stop();
    }
  });

  it("--application completes a short name as --sname does, where /etc/hosts says localhost", async () => {
    const hosts = path.join(platform.run.dir, "hosts");
    fs.writeFileSync(hosts, "127.0.0.1 localhost box\n");
    const script = `hostname box; mount --bind "$1" /etc/hosts; "$0" --check --application myapp --endpoint E
      erl -noinput -sname myapp -dist_listen false -start_epmd false -eval 'io:format("~s~n", [node()]), halt().'`;
    const words = ["--mount", "--uts", "sh", "-ec", script, BINARY, hosts];
    const both = await output(platform.run.add(new Child("names", "unshare", words, { env: platform.run.env })));
    assert.deepEqual(both.match(/myapp@\w+/g), ["myapp@localhost", "myapp@localhost"]);
  });

  it("rel/kubernetes.yml: both replicas serve a Deployment, find each other, and stop on SIGTERM", async () => {
    const objects = yaml.loadAll(example("kubernetes.yml"));
    const headless = objects.find((o) => o.spec.clusterIP === "None").metadata.name;
    const { replicas, template } = objects.find((o) => o.kind === "Deployment").spec;
    const [pod] = template.spec.containers;
    const portOf = (name) => pod.ports.find((p) => p.name === name).containerPort;
    const node = await platform.node("kubernetes", { main: STANDIN, listed: false });
    platform.dns.add(headless, node.address);
    const gateways = [];
    for (let i = 0; i < replicas; i++) {
      const host = await platform.host({ epmd: false });
      const { command, env } = podCommand(pod, host, platform.run.cookie);
      const gateway = container(host, command, { ...OWN_IMAGE, ...env });
      for (const { httpGet: probe } of [pod.livenessProbe, pod.readinessProbe])
        await passes(gateway, await publish(host.ipv4, portOf(probe.port)), probe.path);
      await joinsRoom(await publish(host.ipv4, portOf("clients")));
      gateways.push(gateway);
    }
    await gateways[1].waitLine(/link up.*node="beamgate@/);
    assert.equal((await gateways[0].exec(["beamgate", "ctl", "applications"])).code, 0);
    for (const gateway of gateways) await gateway.stop();
    await platform.remove(node, "SIGKILL");
  });

  it("rel/fly-separate.toml: the release's gateway serves nodes with IPv6 and the image in their names", async () => {
    const text = example("fly-separate.toml");
    const command = /^gateway = """([^]*?)"""/m.exec(text)[1].replace(/\\\n\s*/g, "").replaceAll("/app/", "/run/app/");
    const [, port] = /^internal_port = (\d+)/m.exec(text);
    const DNS_CLUSTER_QUERY = /^DNS_CLUSTER_QUERY = "(.*)"/m.exec(text)[1];
    assert.equal(DNS_CLUSTER_QUERY, SERVICE);
    const node = await platform.node("fly", { main: STANDIN, release: "01JABC" });
    const host = await platform.host({ epmd: false });
    platform.dns.add(SERVICE, host.ipv6); // Fly lists the machines of all process groups
    const env = { DNS_CLUSTER_QUERY, FLY_PRIVATE_IP: host.ipv6, RELEASE_COOKIE: platform.run.cookie };
    const gateway = container(host, ["sh", "-c", `exec ${command}`], env);
    const near = await publish(host.ipv4, Number(port));
    await passes(gateway, await publish(host.ipv6, 9568), "/ready");
    await joinsRoom(near);
    assert.equal((await gateway.exec(["beamgate", "ctl", "applications"])).code, 0);
    await gateway.stop();
    await platform.remove(node, "SIGKILL");
  });

  it("rel/compose.yml: a client with a token calls a node that has a short name", async () => {
    const { services } = yaml.load(example("compose.yml"));
    const { command, environment, ports, healthcheck } = services.beamgate;
    const secrets = { RELEASE_COOKIE: platform.run.cookie, SECRET_KEY_BASE: crypto.randomBytes(48).toString("base64") };
    const interpolate = ([name, value]) => [name, value.replace(/\$\{(\w+):\?\}/, (_, secret) => secrets[secret])];
    const node = await platform.node("container", { listed: false });
    await node.run(`Code.compile_string(~S'''\n${block("services.md", "elixir", "defmodule MyApp.Supporter")}''')`);
    platform.dns.add(Object.keys(services)[1], node.address);
    const host = await platform.host({ epmd: false });
    const env = Object.fromEntries(Object.entries(environment).map(interpolate));
    const gateway = container(host, ["beamgate", ...command], { ...OWN_IMAGE, ...env });
    const port = await publish(host.ipv4, Number(ports[0].split(":")[1]));
    await passes(gateway, port, "/ready");
    await gateway.waitLine(new RegExp(`msg="started".* node=beamgate@${host.ipv4} `));

    await assert.rejects(Conn.open({ port }), { status: 403 });
    const token = phoenixToken(secrets.SECRET_KEY_BASE, "user socket");
    const conn = await (await Conn.open({ port }, `token=${token}&vsn=2.0.0`)).join();
    const request = { service: "users", request_type: "get_user", request_id: "1", args: { id: "1" } };
    conn.send(["1", "2", "api:lobby", "phoenix_gen_api", request]);
    assert.deepEqual((await conn.recvJson())[4].result, { id: "1", name: "Ada" });
    await conn.close();
    assert.equal((await gateway.exec(healthcheck.test.slice(1))).code, 0);
    await gateway.stop();
  });
});
